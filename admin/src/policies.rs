//! The policy, its earlier versions, and questions about it.

mod document;
mod forms;
mod overview;
pub(crate) mod questions;
pub(crate) mod v1;
mod v2;

use state_machine::access::Scope::Policy;

use crate::{
    permission::{read, write},
    route::{Route, routes},
};

pub(crate) const ROUTES: &[Route] = routes! {
    GET "/api/v1/policy" => v1::latest_rest, read(Policy), "GetPolicy", "Show the current policy, or an earlier version";
    PUT "/api/v1/policy" => v1::set, write(Policy), "SetPolicy", "Set the policy";
    // Read-only, but expensive.
    POST "/api/v1/policy/check" => v1::check, read(Policy), "CheckPolicy", "Validate a policy without setting it";
    GET "/api/v1/policy/history" => v1::history, read(Policy), "PolicyHistory", "List the versions of the policy, newest first";
    POST "/api/v1/cluster/policy/check" => questions::check, read(Policy), "CheckPolicyHere", "Validate a policy and list its warnings";
    GET "/api/v1/cluster/policy/why" => questions::why, read(Policy), "ExplainAccess", "Explain whether one node can reach another, and by which rule";
    GET "/api/v1/cluster/policy/reach" => questions::reach, read(Policy), "NodeReach", "Show which nodes can reach a node, which nodes it can reach, and on which ports";
    GET "/api/v1/cluster/policy/destinations" => questions::destinations, read(Policy).own(), "ListDestinations", "List what a node can connect to, as its user may see it";
    POST "/api/v1/cluster/policy/access" => questions::review, read(Policy), "ReviewAccess", "Show who reaches a node, user, group, tag, service or subnet, and what it reaches";
    POST "/api/v1/cluster/policy/access/csv" => questions::export, read(Policy), "ExportAccess", "Export the access to and from a subject as CSV";
    POST "/api/v1/cluster/policy/matrix" => questions::matrix, read(Policy), "AccessMatrix", "Show the access between all groups and tags";
    POST "/api/v1/cluster/policy/edit" => forms::edit, read(Policy), "EditPolicy", "Return a policy with one group, tag or grant changed, without setting it";
    GET "/api/v1/cluster/policy/overview" => overview::show, read(Policy), "PolicyOverview", "List the groups of each user, the address pools and the apps";
    POST "/api/v1/cluster/policy/impact" => questions::impact, read(Policy), "PolicyImpact", "Show how access would change under another policy";
    POST "/api/v1/cluster/policy/rollback" => questions::rollback, write(Policy), "RollBackPolicy", "Restore an earlier policy as a new version";
    GET "/api/v2/tailnet/{tailnet}/acl" => v2::show, read(Policy), "V2GetPolicy", "Show the policy, with an ETag; application/hujson returns the original text";
    POST "/api/v2/tailnet/{tailnet}/acl" => v2::set, write(Policy), "V2SetPolicy", "Set the policy from the request body; If-Match protects against concurrent changes";
    POST "/api/v2/tailnet/{tailnet}/acl/validate" => v2::validate, read(Policy), "V2ValidatePolicy", "Validate a policy, or run a list of tests";
};

/// The answers name services and attributes, and are not filtered. OAuth clients cannot use `/api/v1`.
#[cfg(test)]
#[test]
fn every_role_that_may_ask_may_read_services_and_attributes() {
    use state_machine::{
        Role::*,
        access::{Rights, Scope},
    };
    let questions = ROUTES.iter().filter(|route| route.template().contains("/cluster/policy/"));
    // The destinations of a node are only what its own map contains.
    for route in questions.filter(|route| !route.template().ends_with("/destinations")) {
        for rights in [Owner, Admin, NetworkAdmin, ItAdmin, Auditor, DelegatedAdmin, Member].map(Rights::of_role) {
            let own = Some(state_machine::UserId(1));
            let rights = Rights { own, delegation: Some(Default::default()), ..rights };
            let reads = rights.read.has(Scope::Services) && rights.read.has(Scope::DeviceAttributes);
            assert!(reads || route.permission.admit(&rights).is_err(), "{}", route.template());
        }
    }
}
