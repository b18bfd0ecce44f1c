//! The cluster itself: members, join tokens, certificates, backups, drills, webhooks, the audit log and events.

mod audit;
mod backup;
pub mod certificates;
mod clock;
mod delivery;
mod discovery;
pub mod drills;
mod events;
mod history;
pub(crate) mod live;
mod members;
mod overview;
mod raft_backend;
pub(crate) mod raise;
mod relay_hosts;
mod relays;
pub mod tokens;
pub mod upgrade;
mod urls;
pub mod verify;
pub mod webhooks;

use state_machine::access::Scope::{Cluster, Devices};

use crate::{
    permission::{ANY_KEY, read, write},
    readiness,
    route::{Route, routes},
};

pub(crate) const ROUTES: &[Route] = routes! {
    GET "/api/v1/health" => readiness::database, ANY_KEY, "Health", "Check whether this member can read the current state";
    GET "/api/v1/cluster/members" => members::list, read(Cluster).or_drill_token(), "ListMembers", "List members and their state";
    DELETE "/api/v1/cluster/members/{member}" => members::remove, write(Cluster), "RemoveMember", "Remove a member permanently";
    POST "/api/v1/cluster/members/{member}/role" => members::set_role, write(Cluster), "SetMemberRole", "Promote a member to voter or demote it to learner";
    POST "/api/v1/cluster/members/{member}/draining" => members::set_draining, write(Cluster), "SetMemberDraining", "Drain a member or return it to service";
    POST "/api/v1/cluster/transfer-leader" => members::transfer_leader, write(Cluster), "TransferLeader", "Transfer leadership to a given member or to the most up-to-date one";
    GET "/api/v1/cluster/status" => members::status, read(Cluster).or_drill_token(), "ClusterStatus", "Show cluster health; works without a quorum";
    GET "/api/v1/cluster/history" => history::list, read(Cluster), "ListHistory", "List findings, leaders, restarts and outages of tagged nodes in a range of time";
    GET "/api/v1/cluster/overview" => overview::show, read(Cluster), "ShowOverview", "Show the progress of the set-up, and the number of online nodes over time";
    GET "/api/v1/cluster/delivery" => delivery::show, read(Cluster), "DeliveryStatus", "Count the online nodes that have not received a change yet";
    POST "/api/v1/cluster/connect" => members::connect, write(Cluster), "ConnectMember", "Tell this member the new address of another one; without a quorum, only on its Unix socket";
    GET "/api/v1/cluster/clock" => clock::status, write(Cluster), "ClockStatus", "Compare cluster time with the clocks, and list what a reset would make valid again";
    POST "/api/v1/cluster/clock/reset" => clock::reset, write(Cluster), "ResetClock", "Set cluster time back to the clocks if it is ahead, and return the status before that";
    GET "/api/v1/cluster/relays" => relays::list, read(Cluster), "ListRelays", "List the DERP relays with their addresses and keys";
    GET "/api/v1/cluster/relay-hosts" => relay_hosts::list, read(Cluster), "ListRelayHosts", "List the hosts that run only a relay";
    POST "/api/v1/cluster/relay-hosts" => relay_hosts::create, write(Cluster).only_proposes(), "CreateRelayHost", "Create the token with which a relay host joins; it is shown only once";
    DELETE "/api/v1/cluster/relay-hosts/{name}" => relay_hosts::delete, write(Cluster).only_proposes(), "DeleteRelayHost", "Delete a relay host or its unused token";
    GET "/api/v1/cluster/urls" => urls::list, read(Cluster), "ListUrls", "List the server URLs in use, and the nodes that do not use the current one";
    GET "/api/v1/cluster/audit" => audit::list, read(Cluster), "ListAudit", "List entries of the hash-chained audit log";
    GET "/api/v1/cluster/events" => events::follow, read(Cluster), "FollowEvents", "Stream changes as server-sent events; the event id is the log index, and Last-Event-ID resumes the stream";
    GET "/api/v1/cluster/prometheus/nodes" => discovery::nodes, read(Devices), "DiscoverNodes", "List nodes as targets for Prometheus (http_sd_configs)";
    GET "/api/v1/cluster/prometheus/members" => discovery::members, read(Cluster), "DiscoverMembers", "List members as targets for Prometheus (http_sd_configs)";
    GET "/api/v1/cluster/tokens" => tokens::list, read(Cluster), "ListJoinTokens", "List join tokens";
    POST "/api/v1/cluster/tokens" => tokens::create, write(Cluster).only_proposes(), "CreateJoinToken", "Create a join token; it is shown only once";
    DELETE "/api/v1/cluster/tokens/{token}" => tokens::revoke, write(Cluster).only_proposes(), "RevokeJoinToken", "Revoke a join token";
    GET "/api/v1/cluster/upgrade" => upgrade::status, read(Cluster), "UpgradeStatus", "Show the versions of the members and the feature level of the cluster";
    POST "/api/v1/cluster/upgrade/finalize" => upgrade::finalize, write(Cluster), "FinalizeUpgrade", "Finalize an upgrade: raise the feature level to the highest that all members support";
    // URLs of receivers may be secrets.
    GET "/api/v1/cluster/webhooks" => webhooks::list, write(Cluster), "ListWebhooks", "List webhooks";
    POST "/api/v1/cluster/webhooks" => webhooks::create, write(Cluster), "CreateWebhook", "Create a webhook; its signing secret is shown only once";
    POST "/api/v1/cluster/webhooks/{webhook}/test" => webhooks::test, write(Cluster), "TestWebhook", "Send a test event to a webhook";
    DELETE "/api/v1/cluster/webhooks/{webhook}" => webhooks::delete, write(Cluster).only_proposes(), "DeleteWebhook", "Delete a webhook";
    GET "/api/v2/tailnet/{tailnet}/webhooks" => webhooks::v2::list, write(Cluster), "ListWebhookEndpoints", "List webhooks";
    POST "/api/v2/tailnet/{tailnet}/webhooks" => webhooks::v2::create, write(Cluster), "CreateWebhookEndpoint", "Create a webhook; its signing secret is shown only once";
    GET "/api/v2/webhooks/{endpointId}" => webhooks::v2::one, write(Cluster), "GetWebhookEndpoint", "Show a webhook";
    PATCH "/api/v2/webhooks/{endpointId}" => webhooks::v2::change, write(Cluster), "ChangeWebhookEndpoint", "Replace the subscriptions of a webhook";
    DELETE "/api/v2/webhooks/{endpointId}" => webhooks::delete, write(Cluster).only_proposes(), "DeleteWebhookEndpoint", "Delete a webhook";
    POST "/api/v2/webhooks/{endpointId}/test" => webhooks::test, write(Cluster), "TestWebhookEndpoint", "Send a test event to a webhook";
    POST "/api/v2/webhooks/{endpointId}/rotate" => webhooks::v2::rotate, write(Cluster), "RotateWebhookSecret", "Replace the signing secret of a webhook; it is shown only once";
    GET "/api/v1/cluster/certificates" => certificates::status, read(Cluster), "ListCertificates", "List member, CA and server certificates";
    POST "/api/v1/cluster/certificates/client" => certificates::set_client_certificate, write(Cluster), "GiveCertificate", "Set the certificate that all members serve to clients";
    POST "/api/v1/cluster/certificates/renew" => certificates::renew, write(Cluster), "RenewCertificate", "Renew the certificate of a member now";
    POST "/api/v1/cluster/certificates/rotate" => certificates::rotate, write(Cluster), "RotateAuthority", "Rotate the cluster CA";
    POST "/api/v1/cluster/secrets/reseal" => certificates::reseal, write(Cluster), "ResealSecrets", "Rotate the data key and re-encrypt all secrets";
    POST "/api/v1/cluster/secrets/sealing-key" => certificates::rotate_sealing_key, write(Cluster), "RotateSealingKey", "Rotate the sealing key on every member; the new recovery key is shown only once";
    POST "/api/v1/cluster/recovery-key" => backup::create_key, write(Cluster), "CreateRecoveryKey", "Create the recovery key, which decrypts backups; it is shown only once";
    POST "/api/v1/cluster/recovery-key/confirm" => backup::confirm_key, write(Cluster), "ConfirmRecoveryKey", "Confirm that the recovery key has been saved";
    // Holds hashes of every secret.
    GET "/api/v1/cluster/backup" => backup::save, write(Cluster), "SaveBackup", "Create a full backup and return its file name and base64-encoded contents";
    POST "/api/v1/cluster/verify" => verify::compare, write(Cluster), "CompareStates", "Compare the states of all members";
    POST "/api/v1/cluster/skip-entry" => verify::skip_entry, write(Cluster), "SkipEntry", "Continue without the log entry that the members cannot apply; only on a member's Unix socket";
    GET "/api/v1/cluster/scrub" => verify::scrub, read(Cluster), "ScrubStatus", "Show the progress of disk verification on this member";
    POST "/api/v1/cluster/scrub" => verify::begin_scrub, write(Cluster), "BeginScrub", "Verify the disk of this member";
    GET "/api/v1/cluster/drill" => drills::look, read(Cluster).or_drill_token(), "DrillStatus", "Show the drill running on this member";
    POST "/api/v1/cluster/drill" => drills::begin, write(Cluster).during_drills(), "BeginDrill", "Start a drill on this member";
    DELETE "/api/v1/cluster/drill" => drills::stop, write(Cluster).during_drills(), "StopDrill", "Stop any drill on this member";
    DELETE "/api/v1/cluster/drill/{drill}" => drills::end, write(Cluster).during_drills(), "EndDrill", "End the drill with the given id";
    POST "/api/v1/cluster/drill/{drill}/faults" => drills::inject, write(Cluster).during_drills(), "InjectFault", "Inject a fault for a limited time";
    DELETE "/api/v1/cluster/drill/{drill}/faults" => drills::heal, write(Cluster).during_drills(), "HealFaults", "Heal all faults of a drill";
    POST "/api/v1/cluster/drill/{drill}/writes" => drills::writes::add, write(Cluster).only_proposes().or_drill_token(), "AddDrillWrite", "Make a test write, which changes nothing in the tailnet";
    GET "/api/v1/cluster/drill/{drill}/writes" => drills::writes::list, read(Cluster).or_drill_token(), "ListDrillWrites", "List the test writes of a drill with a linearizable read";
    POST "/api/v1/cluster/drill/{drill}/result" => drills::writes::record, write(Cluster).only_proposes().or_drill_token(), "RecordDrill", "Record a drill in the audit log, and delete its test writes";
};
