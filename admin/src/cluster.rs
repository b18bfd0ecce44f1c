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
pub mod verify;
pub mod view;
pub mod webhooks;

use crate::{
    access::Permission::{Read, ReadOwn, ReadOwnNode, Write, WriteOwn},
    console,
    openapi::{LIST, NONE, REPLY},
    route::{Route, routes},
};

/// Every path below `/api/v1/cluster`.
pub(crate) const ROUTES: &[Route] = routes! {
    GET "/cluster/members" => members::list, Read, "ListMembers", "List members and their state", &[("all", "boolean")], &[], REPLY;
    DELETE "/cluster/members/{member}" => members::remove, Write, "RemoveMember", "Remove a member permanently", &[("riskQuorum", "boolean")], &[], NONE;
    POST "/cluster/members/{member}/role" => members::set_role, Write, "SetMemberRole", "Make a member a voter or a learner", &[], &[("role", "string"), ("force", "boolean")], NONE;
    POST "/cluster/members/{member}/draining" => members::set_draining, Write, "SetMemberDraining", "Drain a member: its clients reconnect elsewhere", &[], &[("draining", "boolean")], NONE;
    POST "/cluster/transfer-leader" => members::transfer_leader, Write, "TransferLeader", "Transfer leadership to a member, or to the one with the newest log", &[], &[("to", "string")], NONE;
    GET "/cluster/status" => members::status, Read, "ClusterStatus", "Show the health of the cluster; works without a quorum", &[], &[], REPLY;
    GET "/cluster/relays" => relays::list, Read, "ListRelays", "List the relays of the DERP map with their addresses and keys", &[], &[], REPLY;
    GET "/cluster/audit" => audit::list, Read, "ListAudit", "List the audit log: who changed what, when and from where; hash-chained", &[("after", "integer"), ("limit", "integer"), ("before", "integer"), ("by", "string"), ("what", "string"), ("object", "string"), ("id", "string"), ("search", "string")], &[], REPLY;
    GET "/cluster/events" => events::follow, Read, "FollowEvents", "Stream changes as server-sent events with the log index as id; Last-Event-ID resumes", &[("after", "integer"), ("kinds", "string"), ("alive", "integer")], &[], ("", "text/event-stream");
    GET "/cluster/prometheus/nodes" => discovery::nodes, Read, "DiscoverNodes", "List nodes as targets for Prometheus (http_sd_configs)", &[("port", "count"), ("user", "string"), ("tag", "string"), ("online", "boolean")], &[], LIST;
    GET "/cluster/prometheus/members" => discovery::members, Read, "DiscoverMembers", "List members as targets for Prometheus (http_sd_configs)", &[("port", "count")], &[], LIST;
    GET "/cluster/tokens" => tokens::list, Read, "ListJoinTokens", "List join tokens", &[], &[], REPLY;
    POST "/cluster/tokens" => tokens::create, Write, "CreateJoinToken", "Create a join token; it is shown only once", &[], &[("ttlSecs", "integer"), ("name", "string"), ("role", "string"), ("uses", "integer"), ("from", "string[]")], REPLY;
    DELETE "/cluster/tokens/{token}" => tokens::revoke, Write, "RevokeJoinToken", "Revoke a join token", &[], &[], NONE;
    GET "/cluster/upgrade" => upgrade::status, Read, "UpgradeStatus", "Show the versions of the members and the feature level of the cluster", &[], &[], REPLY;
    POST "/cluster/upgrade/finalize" => upgrade::finalize, Write, "FinalizeUpgrade", "Raise the feature level to the highest that all members support", &[], &[("now", "boolean")], REPLY;
    POST "/cluster/policy/check" => policy::check, Read, "CheckPolicyHere", "Show warnings about the current policy", &[], &[("policy", "string")], REPLY;
    GET "/cluster/policy/why" => policy::why, Read, "ExplainAccess", "Explain whether one node can reach another, and by which rule", &[("src", "string"), ("dst", "string"), ("proto", "string")], &[], REPLY;
    GET "/cluster/policy/reach" => policy::reach, Read, "NodeReach", "Show which nodes reach a node and which it reaches, and with what", &[("node", "string")], &[], REPLY;
    POST "/cluster/policy/impact" => policy::impact, Read, "PolicyImpact", "Compare the access under another policy with the current one", &[], &[("policy", "string")], REPLY;
    POST "/cluster/policy/rollback" => policy::rollback, Write, "RollBackPolicy", "Restore an earlier policy as a new version", &[], &[("number", "integer")], (".", "Policy");
    GET "/cluster/logins" => console::logins::list, Read, "ListLogins", "List logins that wait for approval", &[], &[], REPLY;
    GET "/cluster/routes" => console::routes::list, Read, "ListRoutes", "List routes by prefix, with the nodes that offer and serve them", &[], &[], REPLY;
    GET "/cluster/nodes" => console::nodes::list, ReadOwn("user"), "FindNodes", "List nodes: filtered, sorted and in pages, with counts", &[("search", "string"), ("state", "string"), ("user", "string"), ("tag", "string"), ("os", "string"), ("preAuthKey", "string"), ("ids", "string"), ("sort", "string"), ("order", "string"), ("offset", "integer"), ("limit", "integer"), ("facets", "boolean")], &[], REPLY;
    GET "/cluster/nodes/{node}" => console::node::one, ReadOwnNode, "ShowNode", "Show all that is known of a node", &[], &[], REPLY;
    POST "/cluster/nodes/change" => console::change_nodes::change, WriteOwn, "ChangeNodes", "Make one change to many nodes, or restore what an earlier one changed", &[], &[("nodes", "string[]"), ("change", "object"), ("restore", "object[]")], REPLY;
    GET "/cluster/nodes/waiting" => addresses::waiting, Read, "ListWaitingNodes", "List nodes that wait for approval", &[], &[], REPLY;
    POST "/cluster/nodes/{node}/addresses" => addresses::set_addresses, Write, "SetNodeAddresses", "Set the addresses of a node", &[], &[("addresses", "string[]")], REPLY;
    POST "/cluster/nodes/{node}/approval" => addresses::approve, Write, "SetNodeApproval", "Approve a node, or withdraw its approval", &[], &[("approved", "boolean")], REPLY;
    GET "/cluster/users/ranges" => addresses::ranges, Read, "ListUserRanges", "List the address ranges of users", &[], &[], REPLY;
    POST "/cluster/users/{user}/ranges" => addresses::set_ranges, Write, "SetUserRanges", "Set the address ranges of a user", &[], &[("ranges", "string[]")], REPLY;
    // URLs of receivers may be secrets.
    GET "/cluster/webhooks" => webhooks::list, Write, "ListWebhooks", "List webhooks", &[], &[], REPLY;
    POST "/cluster/webhooks" => webhooks::create, Write, "CreateWebhook", "Create a webhook; its signing secret is shown only once", &[], &[("url", "string"), ("events", "string[]")], REPLY;
    POST "/cluster/webhooks/{webhook}/test" => webhooks::test, Write, "TestWebhook", "Send a test event to a webhook", &[], &[], REPLY;
    DELETE "/cluster/webhooks/{webhook}" => webhooks::delete, Write, "DeleteWebhook", "Delete a webhook", &[], &[], NONE;
    GET "/cluster/ssh-checks" => ssh_checks::list, Read, "ListSshChecks", "List pending SSH connections", &[], &[], REPLY;
    POST "/cluster/ssh-checks/{check}/approve" => ssh_checks::approve, Write, "ApproveSshCheck", "Approve an SSH connection", &[], &[], NONE;
    POST "/cluster/ssh-checks/{check}/reject" => ssh_checks::reject, Write, "RejectSshCheck", "Reject an SSH connection", &[], &[], NONE;
    GET "/cluster/certificates" => certificates::status, Read, "ListCertificates", "List the certificates of members and of the client ports", &[], &[], REPLY;
    POST "/cluster/certificates/client" => certificates::set_client_certificate, Write, "GiveCertificate", "Set the certificate that all members serve to clients", &[], &[("chain", "string"), ("key", "string")], REPLY;
    POST "/cluster/certificates/renew" => certificates::renew, Write, "RenewCertificate", "Renew the certificate of a member now", &[], &[("member", "string")], REPLY;
    POST "/cluster/certificates/rotate" => certificates::rotate, Write, "RotateAuthority", "Replace the members' certificate authority", &[], &[], REPLY;
    POST "/cluster/secrets/reseal" => certificates::reseal, Write, "ResealSecrets", "Encrypt all secrets with a new data key", &[], &[], REPLY;
    POST "/cluster/secrets/sealing-key" => certificates::rotate_sealing_key, Write, "RotateSealingKey", "Replace the sealing key of every member; the new recovery key is shown only once", &[], &[], REPLY;
    POST "/cluster/recovery-key" => backup::create_key, Write, "CreateRecoveryKey", "Create the key that decrypts backups; it is shown only once", &[], &[], REPLY;
    POST "/cluster/recovery-key/confirm" => backup::confirm_key, Write, "ConfirmRecoveryKey", "Confirm that the recovery key is written down", &[], &[("key", "string")], NONE;
    // Holds hashes of every secret.
    GET "/cluster/backup" => backup::save, Write, "SaveBackup", "Create a full backup: its file name, and its bytes in base64", &[], &[], REPLY;
    POST "/cluster/verify" => verify::compare, Write, "CompareStates", "Compare the states of all members", &[], &[], REPLY;
    GET "/cluster/scrub" => verify::scrub, Read, "ScrubStatus", "Show the progress of the disk verification of this member", &[], &[], REPLY;
    POST "/cluster/scrub" => verify::begin_scrub, Write, "BeginScrub", "Verify the disk of this member", &[], &[], REPLY;
    GET "/cluster/drill" => drills::look, Read, "DrillStatus", "Show the drill running on this member", &[], &[], REPLY;
    POST "/cluster/drill" => drills::begin, Write, "BeginDrill", "Start a drill on this member", &[], &[("id", "string"), ("forSecs", "integer"), ("despiteFreeze", "boolean")], NONE;
    DELETE "/cluster/drill" => drills::stop, Write, "StopDrill", "Stop any drill on this member", &[], &[], NONE;
    DELETE "/cluster/drill/{drill}" => drills::end, Write, "EndDrill", "End a drill", &[], &[], NONE;
    POST "/cluster/drill/{drill}/faults" => drills::inject, Write, "InjectFault", "Inject a fault for a limited time", &[], &[("kind", "string"), ("forMs", "integer"), ("members", "string[]"), ("delayMs", "integer")], NONE;
    DELETE "/cluster/drill/{drill}/faults" => drills::heal, Write, "HealFaults", "Heal all faults of a drill", &[], &[], NONE;
};
