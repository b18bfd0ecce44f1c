//! Problems of nodes, as sentences: those that clients report about their machines, and those that the server finds.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use ipnet::IpNet;
use state_machine::{DnsNames, Node, NodeId, State};
use tailcfg::Omission;

use super::offer_warnings;

/// Flags of `tailcfg.MapRequest.DebugFlags`, with what to do about them.
const FLAGS: [(&str, &str); 3] = [
    (
        "warn-ip-forwarding-off",
        "IP forwarding is disabled, so the node's routes do not work; on Linux, run: sysctl -w net.ipv4.ip_forward=1 \
         net.ipv6.conf.all.forwarding=1",
    ),
    (
        "warn-router-unhealthy",
        "the operating system rejects Tailscale's routes or firewall rules; check the tailscaled log on the node",
    ),
    (
        "warn-etc-apt-source-disabled",
        "a system upgrade disabled the Tailscale package repository, so the client receives no updates; enable it in \
         /etc/apt/sources.list.d",
    ),
];

/// The meaning of a flag; unknown flags are quoted.
fn in_words(flag: &str) -> String {
    FLAGS.iter().find(|(known, _)| *known == flag).map_or_else(|| quoted(flag), |(_, words)| (*words).to_owned())
}

/// A node can say anything, so its text must not look like the server's advice, and cannot end its own quotation.
fn quoted(text: &str) -> String {
    format!("the client reports: \"{}\"", api::terminal::clean_line(text).replace('"', "'"))
}

/// A sentence each.
pub fn of(state: &State, node: &Node) -> Vec<String> {
    crate::lock::problem_of(state, node).map(|it| it.text()).into_iter().chain(without_lock(state, node)).collect()
}

pub(super) fn without_lock(state: &State, node: &Node) -> Vec<String> {
    // Everything with a flag is also in the client's own list of warnings.
    let is_new = |name: &str| !node.debug_flags.contains(&format!("warn-{name}"));
    let health = node.health.iter().filter(|(name, _)| is_new(name)).map(|(_, text)| quoted(text));
    node.debug_flags.iter().map(|flag| in_words(flag)).chain(health).chain(found_by_server(state, node)).collect()
}

fn found_by_server(state: &State, node: &Node) -> Vec<String> {
    let conflict = node.ipv4.zip(node.conflicting_cloud_service()).map(|(address, service)| {
        format!(
            "its address {address} is also used by {service}, so its peers there cannot reach that service; assign \
             another address with: hsraft nodes set-ip --identifier {} ADDRESS",
            node.id
        )
    });
    let omissions = Omission::all_in(&node.hostinfo.raw).into_iter().map(|it| offer_warnings::omission(node, &it));
    omissions.chain(conflict).chain(routes_without_rule(state, node)).chain(offer_warnings::of(state, node)).collect()
}

/// Automatic approvals outlive their rule, as in Headscale.
fn routes_without_rule(state: &State, node: &Node) -> Option<String> {
    let routes = Some(state.routes_without_rule(node)).filter(|routes| !routes.is_empty() && !state.is_subset())?;
    Some(format!(
        "an earlier policy approved {}, which the current one does not; to keep or withdraw that, run: hsraft nodes \
         approve-routes --identifier {} --routes ROUTES",
        route_list(&routes),
        node.id
    ))
}

/// The same for all nodes, after a change of the policy.
pub(crate) fn outlived_approvals(state: &State) -> impl Iterator<Item = String> {
    state.nodes().values().filter_map(|node| {
        Some(format!("node {} ({}): {}", node.id, node.given_name, routes_without_rule(state, node)?))
    })
}

/// The routes that a node has lost with its user or tags.
pub(crate) fn ended_approvals(before: &State, after: &State, id: NodeId) -> Option<String> {
    let (old, new) = before.node(id).zip(after.node(id))?;
    withdrawn_routes(old, new).filter(|_| (old.user, &old.tags) != (new.user, &new.tags))
}

pub(crate) fn withdrawn_routes(old: &Node, new: &Node) -> Option<String> {
    let routes = Some(&old.approved_routes - &new.approved_routes).filter(|routes| !routes.is_empty())?;
    Some(format!("node {} ({}) is no longer approved for {}", new.id, new.given_name, route_list(&routes)))
}

/// An app connector has thousands.
fn route_list(routes: &BTreeSet<IpNet>) -> String {
    const SHOWN_MAX: usize = 20;
    let shown = Vec::from_iter(routes.iter().take(SHOWN_MAX).map(ToString::to_string)).join(", ");
    match routes.len().saturating_sub(SHOWN_MAX) {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

/// `hsraft status` shows no more warnings of one kind.
const IN_STATUS_MAX: usize = 5;

/// The warnings of `hsraft status` about what the server finds.
pub(crate) fn for_status(state: &State) -> Vec<String> {
    let of_nodes = state.nodes().values().flat_map(|node| {
        found_by_server(state, node)
            .into_iter()
            .map(move |warning| format!("node {} ({}): {warning}", node.id, node.given_name))
    });
    [first_few(of_nodes), first_few(dns_warnings(state).into_iter())].concat()
}

pub(crate) fn first_few(mut warnings: impl Iterator<Item = String>) -> Vec<String> {
    let mut shown: Vec<String> = warnings.by_ref().take(IN_STATUS_MAX).collect();
    if let (Some(last), more @ 1..) = (shown.last_mut(), warnings.count()) {
        *last += &format!(" (and {more} more like this)");
    }
    shown
}

/// Aliases without an answer, and names that hide a node.
fn dns_warnings(state: &State) -> Vec<String> {
    let names = DnsNames::of(state.settings());
    let no_target = |alias: &String| {
        let target = state.settings().dns_aliases.get(alias).map_or("", String::as_str);
        format!(
            "the DNS alias {alias} does not resolve: {target} is neither a node nor another entry in dns.extra_records"
        )
    };
    let missing = names.of_nodes.iter().filter(|(name, _)| state.node_by_name(name).is_none());
    let unanswered =
        missing.flat_map(|(_, aliases)| aliases).filter(|alias| state.settings().dns_aliases.contains_key(*alias));
    let node_called = |name: &str| {
        let label = name.strip_suffix(&state.settings().base_domain)?.strip_suffix('.')?;
        state.node_by_name(label)
    };
    let is_other = |node: &Node, address: &IpAddr| {
        node.ipv4.map(IpAddr::from) != Some(*address) && node.ipv6.map(IpAddr::from) != Some(*address)
    };
    let by_records =
        names.records.iter().filter_map(|(name, address)| node_called(name).filter(|node| is_other(node, address)));
    let by_aliases = names.of_nodes.iter().flat_map(|(target, aliases)| {
        aliases.iter().filter_map(|alias| node_called(alias)).filter(move |node| node.given_name != *target)
    });
    let hidden: BTreeMap<_, _> = by_records.chain(by_aliases).map(|node| (node.id, &node.given_name)).collect();
    let hidden = hidden.into_iter().map(|(id, name)| {
        format!(
            "an entry in dns.extra_records has the same name as node {id} ({name}) and hides it; rename one of them"
        )
    });
    unanswered.chain(&names.unresolved).map(no_target).chain(hidden).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_thing_is_told_once() {
        let text = |text: &str| text.to_owned();
        let node = Node {
            debug_flags: [text("warn-ip-forwarding-off"), text("warn-new")].into(),
            health: [
                (text("ip-forwarding-off"), text("Subnet routing is off")),
                (text("dns"), text("DNS is \"slow\"")),
            ]
            .into(),
            ..Node::default()
        };
        let quoted = ["the client reports: \"warn-new\"", "the client reports: \"DNS is 'slow'\""];
        assert_eq!(of(&State::default(), &node), [FLAGS[0].1, quoted[0], quoted[1]]);
    }

    #[test]
    fn the_server_adds_what_it_finds() {
        let mut node = Node { ipv4: Some([100, 100, 2, 136].into()), ..Node::default() };
        node.hostinfo.raw = r#"{"OmittedByServer":{"RoutableIPs":76},"OS":"linux"}"#.into();
        let warnings = of(&State::default(), &node);
        assert!(warnings[0].starts_with("the server ignores at least 76 of the advertised routes"), "{warnings:?}");
        assert!(warnings[1].contains("Alibaba Cloud's DNS resolvers"), "{warnings:?}");
        let shown = first_few((0..8).map(|number| number.to_string()));
        assert_eq!(shown, ["0", "1", "2", "3", "4 (and 3 more like this)"]);
    }
}
