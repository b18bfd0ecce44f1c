//! Warnings of `hsraft status` about users, nodes, relays, services and apps that do not work.

use std::collections::BTreeSet;

use raft::ClientNotice;
use state_machine::{Feature, NodeId, State, counted};

use super::view::RaftView;
use crate::{nodes::warnings::first_few, policies::warnings::inactive_connectors};

pub(super) fn warnings(state: &State, raft_view: &RaftView) -> Vec<String> {
    let duplicated = raft_view.duplicated_nodes().into_iter().filter_map(|id| state.node(id)).map(|node| {
        format!(
            "node {} ({}) is running on more than one machine, probably because a machine was cloned, and peers can \
             reach only one of them; on each copy, stop tailscaled, delete tailscaled.state, start tailscaled and log \
             in again",
            node.id, node.given_name
        )
    });
    duplicated
        .chain(client_notices(state, raft_view))
        .chain(super::relay_hosts::warnings(state, raft_view.now))
        .chain(super::urls::warnings(state))
        .chain(
            super::delivery::of(state, raft_view, state.revision().0)
                .warning("recent changes")
                .filter(|_| raft_view.leader.is_some()),
        )
        .chain(crate::users::checks::warnings(state, raft_view.now))
        .chain(crate::federation::rules::warnings(state, raft_view.now))
        .chain(crate::lock::warnings(state))
        .chain(upkeep(state))
        .collect()
}

/// One line for a notice, however many members have it.
fn client_notices(state: &State, raft_view: &RaftView) -> Vec<String> {
    let notices = BTreeSet::from_iter(raft_view.reports().flat_map(|(_, report)| &report.client_notices));
    let named = |id: &NodeId| state.node(*id).map(|node| format!("node {id} ({})", node.given_name));
    let line = |notice: &ClientNotice| match notice {
        ClientNotice::Reconnects { node } => Some(format!(
            "{} reconnects just after each first map, so it may not be able to read it, and then keeps its old peers \
             and rules; check the tailscaled log on the node, and update its client",
            named(node)?
        )),
        ClientNotice::RulesOmitted { node, rule, nodes } => Some(format!(
            "the rules for {}{} exceed the limit of a map, so {rule} and possibly later rules are left out, and what \
             they allow is blocked; see the sizes with: hsraft policy get | hsraft policy check -",
            named(node)?,
            if *nodes > 1 { format!(" and {}", counted(nodes - 1, "other node")) } else { String::new() }
        )),
        ClientNotice::Throttled { source, activity } => Some(format!(
            "{source} exceeds the limit for {activity}, and is being throttled; if you do not know why, block the \
             address, expire the key or delete the node"
        )),
        ClientNotice::Unknown => None,
    };
    notices.into_iter().filter_map(line).map(|line| api::terminal::clean_line(&line)).collect()
}

/// What clients cannot use now.
pub(super) fn outages(state: &State) -> Vec<String> {
    let regions = state.derp_regions().values().filter(|region| region.down).map(|region| {
        format!(
            "external DERP region {} ({}) does not respond, so clients use the other regions; start its relay, or \
             remove it from derp.paths or derp.urls",
            region.id,
            api::terminal::clean_line(&region.code)
        )
    });
    regions.chain(no_relay(state)).chain(unserved_services(state)).chain(apps(state)).collect()
}

fn upkeep(state: &State) -> impl Iterator<Item = String> {
    let pools = state.nearly_full_pools().into_iter().map(|(pool, left)| {
        format!("the address pool {pool} is nearly full ({left} free); widen it, or delete unused nodes")
    });
    let audit = state.is_audit_log_nearly_full().then(|| {
        "the audit log is nearly full, and will then discard changes before cluster.audit_retention has passed; export \
         it, and shorten the retention or raise cluster.audit_rows"
            .to_owned()
    });
    let restore = state.restored_at().map(|at| {
        format!(
            "the cluster was restored at {at} with its earlier sealing, recovery and token keys, which former members \
             have too; repeat any revocations that the restore undid, then run: hsraft key rotate --sealing-key"
        )
    });
    first_few(pools).into_iter().chain(audit).chain(restore)
}

pub(crate) fn unserved_services(state: &State) -> Vec<String> {
    let is_served = |name: &String| state.is_service_available(name);
    let unserved = state.services().keys().filter(|name| !is_served(name));
    first_few(unserved.map(|name| format!("no host serves {name}; see: hsraft services show {name}")))
}

pub(crate) fn apps(state: &State) -> Vec<String> {
    let Some(policy) = state.policy_in_force().filter(|it| !it.connector_apps().is_empty()) else { return Vec::new() };
    if !state.has(Feature::AppConnectors) {
        return Vec::from_iter(inactive_connectors(policy, state));
    }
    let nodes = state.nodes().values().filter(|node| node.hostinfo.is_app_connector() && !state.is_expired(node.id));
    let working = nodes.filter(|node| node.may_serve() && state.responds(node.id));
    let working: Vec<_> = working.filter_map(|node| state.in_inventory(node)).collect();
    let unserved = policy.connector_apps().iter().filter(|app| !working.iter().any(|node| app.has_connector(node)));
    first_few(unserved.map(|app| {
        format!(
            "the app {} has no online connector; start one, or on a node that matches {}, run: tailscale set \
             --advertise-connector",
            api::terminal::clean_line(&app.name),
            app.connectors.join(" or ")
        )
    }))
}

fn no_relay(state: &State) -> Option<String> {
    let has_relay = state.active_members().any(|member| member.relay.is_some())
        || state.other_regions().any(|region| region.nodes.iter().any(|node| !node.stun_only));
    let text = "the DERP map has no relay, so tailscale up does not finish on clients; set derp.server.enabled: true \
                with an https server_url or cluster.self_signed_certificate: true, add a relay host, or \
                add a DERP map to derp.urls or derp.paths";
    (!has_relay).then(|| text.to_owned())
}
