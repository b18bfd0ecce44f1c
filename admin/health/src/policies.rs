//! Findings about the policy in force.

use std::collections::BTreeSet;

use policy::{FailedTest, Policy, name_key};
use state_machine::{Finding, NodeId, ServerName, State, findings};

use crate::view::optional;

pub(crate) fn all(state: &State) -> Vec<Finding> {
    let Some(policy) = state.policy_in_force() else {
        return Vec::from_iter(state.policy().map(|_| findings::policy_unreadable()));
    };
    let outdated = Vec::from_iter(policy.outdated().iter().map(ToString::to_string));
    let outdated = (!outdated.is_empty()).then(|| findings::policy_outdated(outdated.join("; ")));
    let found = outdated.into_iter().chain(loss_warning(state, policy));
    found.chain(unverified_users(state, policy)).chain(apps_around_server(state, policy)).collect()
}

fn unverified_users(state: &State, policy: &Policy) -> Vec<Finding> {
    let unmatched = policy.user_names().filter(|name| name.contains('@') && state.users_called(name).next().is_none());
    let unmatched = BTreeSet::from_iter(unmatched);
    let users =
        state.users().values().filter(|user| !unmatched.is_empty() && unmatched.contains(&name_key(&user.name)));
    users.map(|user| findings::policy_names_unverified_user(&user.name, user.id)).collect()
}

/// The apps whose connectors get the queries for the server's name, because maps have no way to exempt it.
pub fn apps_around_server(state: &State, policy: &Policy) -> Vec<Finding> {
    let server = ServerName::of(state.settings(), state.members().values());
    let Some(server) = server.filter(|server| server.resolvers.is_empty() && server.addresses.is_empty()) else {
        return Vec::new();
    };
    let found = policy.connector_apps().iter().filter_map(|app| {
        let domain = app.domains.iter().find(|domain| server.is_within(domain))?;
        Some(findings::app_covers_server(&app.name, domain, &server.host))
    });
    found.collect()
}

/// The tests that a change of nodes or users has made false. It can take a second, so only the leader runs it.
pub fn failed_tests(state: &State) -> Vec<Finding> {
    let Some(policy) = state.policy_in_force().filter(|policy| policy.has_tests()) else { return Vec::new() };
    let names = |id| state.node(NodeId(id)).map(|node| node.given_name.clone());
    let mut failed = policy.failed_tests(&state.inventory_for(policy), &names);
    failed.dedup_by(|next, first| next.name == first.name);
    let finding = |FailedTest { name, message, connection }| {
        let Some(it) = connection else { return findings::policy_test_cannot_run(name, message) };
        let (from, to, rule) = it.example.map(|it| (it.from, it.to, optional(it.rule))).unwrap_or_default();
        findings::policy_test_fails(name, it.source, it.target, it.result, from, to, rule)
    };
    findings::first_few(failed.into_iter().map(finding))
}

/// Who loses which access under this policy when the upgrade is finalized: in one line, for the status and for checks of a policy.
pub fn loss_warning(state: &State, policy: &Policy) -> Option<Finding> {
    const SHOWN: usize = 3;
    let mut losses = state.describe_upgrade_losses(policy);
    if losses.len() > SHOWN {
        losses[SHOWN] = format!("and {} more", losses.len() - SHOWN);
        losses.truncate(SHOWN + 1);
    }
    (!losses.is_empty()).then(|| findings::upgrade_removes_access(losses.join("; ")))
}
