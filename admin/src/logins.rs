//! Logins and SSH connections that wait for approval.

mod ssh_checks;
pub(crate) mod v1;
pub(crate) mod waiting;

use state_machine::access::Scope::Devices;

use crate::{
    permission::{read, write},
    route::{Route, routes},
};

pub(crate) const ROUTES: &[Route] = routes! {
    POST "/api/v1/node/register" => v1::register_by_key, write(Devices).delegated(), "RegisterNode", "Register a node whose login is pending";
    POST "/api/v1/debug/node" => v1::create_debug_node, write(Devices), "DebugCreateNode", "Create a pending login without a client, for tests";
    POST "/api/v1/auth/register" => v1::register, write(Devices).delegated(), "AuthRegister", "Register a node whose login is pending";
    POST "/api/v1/auth/approve" => v1::approve, write(Devices), "AuthApprove", "Approve a pending SSH connection";
    POST "/api/v1/auth/reject" => v1::reject, write(Devices), "AuthReject", "Reject a pending login or SSH connection";
    GET "/api/v1/cluster/logins" => waiting::list, read(Devices), "ListLogins", "List pending logins";
    GET "/api/v1/cluster/logins/{login}" => waiting::one, read(Devices).own(), "GetLogin", "Show a pending login, by the id in its link";
    POST "/api/v1/cluster/logins/{login}/claim" => waiting::claim, write(Devices).own(), "ClaimLogin", "Register the device of a pending login as the caller's own";
    GET "/api/v1/cluster/ssh-checks" => ssh_checks::list, read(Devices), "ListSshChecks", "List pending SSH connections";
    POST "/api/v1/cluster/ssh-checks/{check}/approve" => ssh_checks::approve, write(Devices), "ApproveSshCheck", "Approve an SSH connection";
    POST "/api/v1/cluster/ssh-checks/{check}/reject" => ssh_checks::reject, write(Devices), "RejectSshCheck", "Reject an SSH connection";
};
