//! Warnings about a policy, for the replies of all handlers that change it or what it names.

use std::collections::BTreeSet;

use health::policies::{apps_around_server, loss_warning};
use policy::{ParsedPolicy, Policy, PolicyWarning, TailnetSettings, UnmatchedKind, UnmatchedName, is_exit_route};
use state_machine::{Settings, State};

/// More are not of use to anybody.
const ABSENT_SHOWN: usize = 20;

/// Warnings about a policy: outdated syntax, entries without effect, and names that match nothing. Tags without nodes are usual in a growing
/// tailnet.
pub(crate) fn policy_warnings(parsed: &ParsedPolicy, state: &State) -> Vec<String> {
    let mut absent = parsed.policy.absent(&state.inventory_to_check(&parsed.policy));
    absent.retain(|name| name.kind != UnmatchedKind::Tag);
    parsed
        .warnings
        .iter()
        .chain(&parsed.policy.ineffective_with(&tailnet_settings(state.settings())))
        .chain(&exit_node_warnings(&parsed.policy, state))
        .map(ToString::to_string)
        .chain(shown(&absent))
        .chain(apps_around_server(state, &parsed.policy).iter().map(ToString::to_string))
        .chain(apps_over_split_dns(&parsed.policy, state))
        .chain(loss_warning(state, &parsed.policy).map(|it| it.to_string()))
        .collect()
}

/// The clients of an app ask its connectors instead of the name servers that are configured for the same domain.
fn apps_over_split_dns(policy: &Policy, state: &State) -> Vec<String> {
    let domains =
        policy.connector_apps().iter().flat_map(|app| &app.domains).map(|domain| domain.trim_start_matches("*."));
    let shared = BTreeSet::from_iter(domains.filter(|domain| state.settings().split_dns.contains_key(*domain)));
    shared
        .into_iter()
        .map(|domain| format!("{domain} has split DNS servers, but the clients of an app ask its connectors instead"))
        .collect()
}

/// Only in a tailnet that has an exit node.
fn exit_node_warnings(policy: &Policy, state: &State) -> Vec<PolicyWarning> {
    let routes = state.nodes().values().flat_map(|node| node.enabled_routes());
    let (exit_routes, subnets): (Vec<_>, Vec<_>) = routes.partition(is_exit_route);
    if exit_routes.is_empty() { Vec::new() } else { policy.rules_without_exit_node(&subnets) }
}

fn tailnet_settings(settings: &Settings) -> TailnetSettings {
    TailnetSettings {
        resolvers: settings.nameservers.iter().chain(settings.split_dns.values().flatten()).cloned().collect(),
        prefixes: settings.prefix_v4.map(Into::into).into_iter().chain(settings.prefix_v6.map(Into::into)).collect(),
        node_certificates: !settings.node_certificates.is_off(),
    }
}

fn shown(absent: &[UnmatchedName]) -> Vec<String> {
    let mut shown: Vec<String> = absent.iter().take(ABSENT_SHOWN).map(ToString::to_string).collect();
    if absent.len() > ABSENT_SHOWN {
        shown.push(format!("and {} more names match nothing", absent.len() - ABSENT_SHOWN));
    }
    shown
}

/// Names in the current policy that match nothing since a change.
pub(crate) fn new_policy_warnings(before: &State, after: &State) -> Vec<String> {
    let Some(policy) = after.policy_in_force() else { return Vec::new() };
    let known: BTreeSet<String> = policy.absent(&before.inventory()).into_iter().map(|absent| absent.name).collect();
    let mut absent = policy.absent(&after.inventory());
    absent.retain(|name| !known.contains(&name.name));
    shown(&absent).into_iter().map(|absent| format!("current policy, {absent}")).collect()
}
