//! `/api/v1/cluster`: members, leadership, join tokens, backups, questions about policies, SSH checks. Ours; Headscale has
//! one process.

pub mod addresses;
mod audit;
mod backup;
pub mod certificates;
mod discovery;
pub mod drills;
mod events;
mod members;
mod raft_backend;
mod relays;
mod tolerance;

pub mod policy;
pub mod ssh_checks;
pub mod tokens;
pub mod upgrade;
pub mod users;
pub mod verify;
pub mod view;
pub mod webhooks;

use crate::{
    access::{
        Scope::{Cluster, Devices, Policy, Routes, Users},
        read, write,
    },
    console,
    openapi::{LIST, NONE, REPLY},
    route::{Route, routes},
};

/// Every path below `/api/v1/cluster`.
pub(crate) const ROUTES: &[Route] = routes! {
    GET "/cluster/members" => members::list, read(Cluster), "ListMembers", "List members and their state", &[("all", "boolean")], &[], REPLY;
    DELETE "/cluster/members/{member}" => members::remove, write(Cluster), "RemoveMember", "Remove a member permanently", &[("riskQuorum", "boolean")], &[], NONE;
    POST "/cluster/members/{member}/role" => members::set_role, write(Cluster), "SetMemberRole", "Make a member a voter or a learner", &[], &[("role", "string"), ("force", "boolean")], NONE;
    POST "/cluster/members/{member}/draining" => members::set_draining, write(Cluster), "SetMemberDraining", "Drain a member: its clients reconnect elsewhere", &[], &[("draining", "boolean")], NONE;
    POST "/cluster/transfer-leader" => members::transfer_leader, write(Cluster), "TransferLeader", "Transfer leadership to a member, or to the one with the newest log", &[], &[("to", "string")], NONE;
    GET "/cluster/status" => members::status, read(Cluster), "ClusterStatus", "Show the health of the cluster; works without a quorum", &[], &[], REPLY;
    GET "/cluster/relays" => relays::list, read(Cluster), "ListRelays", "List the relays of the DERP map with their addresses and keys", &[], &[], REPLY;
    GET "/cluster/audit" => audit::list, read(Cluster), "ListAudit", "List the audit log: who changed what, when and from where; hash-chained", &[("after", "integer"), ("limit", "integer"), ("before", "integer"), ("by", "string"), ("what", "string"), ("object", "string"), ("id", "string"), ("search", "string")], &[], REPLY;
    GET "/cluster/events" => events::follow, read(Cluster), "FollowEvents", "Stream changes as server-sent events with the log index as id; Last-Event-ID resumes", &[("after", "integer"), ("kinds", "string"), ("alive", "integer")], &[], ("", "text/event-stream");
    GET "/cluster/prometheus/nodes" => discovery::nodes, read(Devices), "DiscoverNodes", "List nodes as targets for Prometheus (http_sd_configs)", &[("port", "count"), ("user", "string"), ("tag", "string"), ("online", "boolean")], &[], LIST;
    GET "/cluster/prometheus/members" => discovery::members, read(Cluster), "DiscoverMembers", "List members as targets for Prometheus (http_sd_configs)", &[("port", "count")], &[], LIST;
    GET "/cluster/tokens" => tokens::list, read(Cluster), "ListJoinTokens", "List join tokens", &[], &[], REPLY;
    POST "/cluster/tokens" => tokens::create, write(Cluster), "CreateJoinToken", "Create a join token; it is shown only once", &[], &[("ttlSecs", "integer"), ("name", "string"), ("role", "string"), ("uses", "integer"), ("from", "string[]")], REPLY;
    DELETE "/cluster/tokens/{token}" => tokens::revoke, write(Cluster), "RevokeJoinToken", "Revoke a join token", &[], &[], NONE;
    GET "/cluster/upgrade" => upgrade::status, read(Cluster), "UpgradeStatus", "Show the versions of the members and the feature level of the cluster", &[], &[], REPLY;
    POST "/cluster/upgrade/finalize" => upgrade::finalize, write(Cluster), "FinalizeUpgrade", "Raise the feature level to the highest that all members support", &[], &[("now", "boolean"), ("admins", "string[]")], REPLY;
    POST "/cluster/policy/check" => policy::check, read(Policy), "CheckPolicyHere", "Show warnings about the current policy", &[], &[("policy", "string")], REPLY;
    GET "/cluster/policy/why" => policy::why, read(Policy), "ExplainAccess", "Explain whether one node can reach another, and by which rule", &[("src", "string"), ("dst", "string"), ("proto", "string")], &[], REPLY;
    GET "/cluster/policy/reach" => policy::reach, read(Policy), "NodeReach", "Show which nodes reach a node and which it reaches, and with what", &[("node", "string")], &[], REPLY;
    POST "/cluster/policy/impact" => policy::impact, read(Policy), "PolicyImpact", "Compare the access under another policy with the current one", &[], &[("policy", "string")], REPLY;
    POST "/cluster/policy/rollback" => policy::rollback, write(Policy), "RollBackPolicy", "Restore an earlier policy as a new version", &[], &[("number", "integer")], (".", "Policy");
    GET "/cluster/logins" => console::logins::list, read(Devices), "ListLogins", "List logins that wait for approval", &[], &[], REPLY;
    GET "/cluster/routes" => console::routes::list, read(Routes), "ListRoutes", "List routes by prefix, with the nodes that offer and serve them", &[], &[], REPLY;
    GET "/cluster/nodes" => console::nodes::list, read(Devices).own(), "FindNodes", "List nodes: filtered, sorted and in pages, with counts", &[("search", "string"), ("state", "string"), ("user", "string"), ("tag", "string"), ("os", "string"), ("preAuthKey", "string"), ("ids", "string"), ("sort", "string"), ("order", "string"), ("offset", "integer"), ("limit", "integer"), ("facets", "boolean")], &[], REPLY;
    GET "/cluster/nodes/{node}" => console::node::one, read(Devices).own(), "ShowNode", "Show all that is known of a node", &[], &[], REPLY;
    POST "/cluster/nodes/change" => console::change_nodes::change, write(Devices).or(Routes).own(), "ChangeNodes", "Make one change to many nodes, or restore what an earlier one changed", &[], &[("nodes", "string[]"), ("change", "object"), ("restore", "object[]")], REPLY;
    GET "/cluster/nodes/waiting" => addresses::waiting, read(Devices).delegated(), "ListWaitingNodes", "List nodes that wait for approval", &[], &[], REPLY;
    POST "/cluster/nodes/{node}/addresses" => addresses::set_addresses, write(Devices), "SetNodeAddresses", "Set the addresses of a node", &[], &[("addresses", "string[]")], REPLY;
    POST "/cluster/nodes/{node}/approval" => addresses::approve, write(Devices).delegated(), "SetNodeApproval", "Approve a node, or withdraw its approval", &[], &[("approved", "boolean")], REPLY;
    GET "/cluster/users/ranges" => addresses::ranges, read(Users), "ListUserRanges", "List the address ranges of users", &[], &[], REPLY;
    POST "/cluster/users/{user}/ranges" => addresses::set_ranges, write(Users), "SetUserRanges", "Set the address ranges of a user", &[], &[("ranges", "string[]")], REPLY;
    POST "/cluster/users/{user}/role" => users::set_role, write(Users), "SetUserRole", "Set the role of a user, and what a delegated administrator manages", &[], &[("role", "string"), ("users", "string[]"), ("tags", "string[]")], REPLY;
    POST "/cluster/users/{user}/suspend" => users::suspend, write(Users).delegated(), "SuspendUser", "Take all access from a user, and list the keys that the user created for programs", &[], &[("expireKeys", "boolean")], REPLY;
    POST "/cluster/users/{user}/restore" => users::restore, write(Users).delegated(), "RestoreUser", "Give a suspended user the access back", &[], &[], REPLY;
    // URLs of receivers may be secrets.
    GET "/cluster/webhooks" => webhooks::list, write(Cluster), "ListWebhooks", "List webhooks", &[], &[], REPLY;
    POST "/cluster/webhooks" => webhooks::create, write(Cluster), "CreateWebhook", "Create a webhook; its signing secret is shown only once", &[], &[("url", "string"), ("events", "string[]")], REPLY;
    POST "/cluster/webhooks/{webhook}/test" => webhooks::test, write(Cluster), "TestWebhook", "Send a test event to a webhook", &[], &[], REPLY;
    DELETE "/cluster/webhooks/{webhook}" => webhooks::delete, write(Cluster), "DeleteWebhook", "Delete a webhook", &[], &[], NONE;
    GET "/cluster/ssh-checks" => ssh_checks::list, read(Devices), "ListSshChecks", "List pending SSH connections", &[], &[], REPLY;
    POST "/cluster/ssh-checks/{check}/approve" => ssh_checks::approve, write(Devices), "ApproveSshCheck", "Approve an SSH connection", &[], &[], NONE;
    POST "/cluster/ssh-checks/{check}/reject" => ssh_checks::reject, write(Devices), "RejectSshCheck", "Reject an SSH connection", &[], &[], NONE;
    GET "/cluster/certificates" => certificates::status, read(Cluster), "ListCertificates", "List the certificates of members and of the client ports", &[], &[], REPLY;
    POST "/cluster/certificates/client" => certificates::set_client_certificate, write(Cluster), "GiveCertificate", "Set the certificate that all members serve to clients", &[], &[("chain", "string"), ("key", "string")], REPLY;
    POST "/cluster/certificates/renew" => certificates::renew, write(Cluster), "RenewCertificate", "Renew the certificate of a member now", &[], &[("member", "string")], REPLY;
    POST "/cluster/certificates/rotate" => certificates::rotate, write(Cluster), "RotateAuthority", "Replace the members' certificate authority", &[], &[], REPLY;
    POST "/cluster/secrets/reseal" => certificates::reseal, write(Cluster), "ResealSecrets", "Encrypt all secrets with a new data key", &[], &[], REPLY;
    POST "/cluster/secrets/sealing-key" => certificates::rotate_sealing_key, write(Cluster), "RotateSealingKey", "Replace the sealing key of every member; the new recovery key is shown only once", &[], &[], REPLY;
    POST "/cluster/recovery-key" => backup::create_key, write(Cluster), "CreateRecoveryKey", "Create the key that decrypts backups; it is shown only once", &[], &[], REPLY;
    POST "/cluster/recovery-key/confirm" => backup::confirm_key, write(Cluster), "ConfirmRecoveryKey", "Confirm that the recovery key is written down", &[], &[("key", "string")], NONE;
    // Holds hashes of every secret.
    GET "/cluster/backup" => backup::save, write(Cluster), "SaveBackup", "Create a full backup: its file name, and its bytes in base64", &[], &[], REPLY;
    POST "/cluster/verify" => verify::compare, write(Cluster), "CompareStates", "Compare the states of all members", &[], &[], REPLY;
    GET "/cluster/scrub" => verify::scrub, read(Cluster), "ScrubStatus", "Show the progress of the disk verification of this member", &[], &[], REPLY;
    POST "/cluster/scrub" => verify::begin_scrub, write(Cluster), "BeginScrub", "Verify the disk of this member", &[], &[], REPLY;
    GET "/cluster/drill" => drills::look, read(Cluster), "DrillStatus", "Show the drill running on this member", &[], &[], REPLY;
    POST "/cluster/drill" => drills::begin, write(Cluster), "BeginDrill", "Start a drill on this member", &[], &[("id", "string"), ("forSecs", "integer"), ("despiteFreeze", "boolean")], NONE;
    DELETE "/cluster/drill" => drills::stop, write(Cluster), "StopDrill", "Stop any drill on this member", &[], &[], NONE;
    DELETE "/cluster/drill/{drill}" => drills::end, write(Cluster), "EndDrill", "End a drill", &[], &[], NONE;
    POST "/cluster/drill/{drill}/faults" => drills::inject, write(Cluster), "InjectFault", "Inject a fault for a limited time", &[], &[("kind", "string"), ("forMs", "integer"), ("members", "string[]"), ("delayMs", "integer")], NONE;
    DELETE "/cluster/drill/{drill}/faults" => drills::heal, write(Cluster), "HealFaults", "Heal all faults of a drill", &[], &[], NONE;
};
