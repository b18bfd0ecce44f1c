//! Findings about the tailnet: nodes, routes, relays, services and apps that do not work.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use api::urls::UrlList;
use policy::is_exit_route;
use state_machine::{DnsNames, Finding, Member, Node, NodeId, State, Timestamp, findings};

use crate::{
    delivery, lock, nodes, policies, users,
    view::{RaftView, flag, some_names},
};

/// A relay host renews its certificate earlier than this.
const RELAY_CERTIFICATE_MARGIN: Duration = Duration::from_secs(90 * 86_400);

/// None of them affects the verdict.
pub fn all(state: &State, view: &RaftView) -> Vec<Finding> {
    [of_streams(state, view), of_state(state, view.now)].concat()
}

/// Those that can begin without a change of the state.
pub fn of_streams(state: &State, view: &RaftView) -> Vec<Finding> {
    let duplicated = view.duplicated_nodes().into_iter().filter_map(|id| state.node(id));
    let duplicated = duplicated.map(|node| findings::node_duplicated(&node.given_name, node.id));
    findings::first_few(duplicated.chain(delivery::finding(state, view)))
}

/// This reads every node several times.
pub fn of_state(state: &State, now: Timestamp) -> Vec<Finding> {
    let found = relays(state, now)
        .chain(urls(state))
        .chain(users::all(state, now))
        .chain(lock::all(state))
        .chain(capacity(state))
        .chain(unserved_services(state))
        .chain(apps(state))
        .chain(routes(state))
        .chain(state.nodes().values().flat_map(|node| nodes::for_status(state, node, now)))
        .chain(dns(state))
        .chain(names_off_pattern(state))
        .chain(policies::all(state));
    findings::first_few(found)
}

fn relays(state: &State, now: Timestamp) -> impl Iterator<Item = Finding> {
    let hosts = state.relay_hosts().values().filter_map(move |host| {
        let (name, joined) = (&host.name, host.joined.as_ref()?);
        match joined.report.certificate_expires_at {
            _ if host.down => Some(findings::relay_host_down(name, joined.address)),
            end if end < now.after(RELAY_CERTIFICATE_MARGIN) => {
                Some(findings::relay_host_certificate_expiring(name, joined.address, end))
            }
            _ => None,
        }
    });
    let regions = state.derp_regions().values().filter(|region| region.down);
    let has_relay = state.active_members().any(|member| member.relay.is_some())
        || state.other_regions().any(|region| region.nodes.iter().any(|node| !node.stun_only));
    let has_pins = state.active_members().any(|member| member.relay.as_ref().is_some_and(|relay| relay.pin.is_some()))
        || state.other_regions().any(|region| region.nodes.iter().any(|it| it.cert_name.starts_with("sha256-raw:")));
    let regions = regions.map(|region| findings::region_down(region.id, &region.code));
    hosts
        .chain(has_pins.then(|| old_clients(state)).flatten())
        .chain(regions)
        .chain((!has_relay).then(findings::no_relay))
}

/// Those that cannot use a relay with a pinned certificate.
pub fn old_clients(state: &State) -> Option<Finding> {
    let old = state.nodes().values().filter(|node| !node.accepts_pins() && !state.is_expired(node.id));
    let old = Vec::from_iter(old.map(|node| &*node.given_name));
    (!old.is_empty()).then(|| findings::clients_without_pins(old.len(), some_names(old)))
}

/// What depends on an address in the server's URLs.
fn urls(state: &State) -> Vec<Finding> {
    let (mut found, settings) = (Vec::new(), state.settings());
    for used in UrlList::counts(state).urls.iter().filter(|_| state.active_members().count() > 1) {
        let Some(ip) = address_in(&used.url) else { continue };
        let has_it = |it: &Member| {
            it.addresses.contains(&ip) || it.peer_address.parse().is_ok_and(|it: SocketAddr| it.ip() == ip)
        };
        let host = state
            .active_members()
            .find(|it| has_it(it))
            .map_or_else(|| ip.to_string(), |it| format!("{} ({ip})", it.name));
        if used.url != settings.server_url {
            found.push(findings::old_url_is_address(host, used.nodes, flag(settings.dial_plan)));
            continue;
        }
        let row = state.certificates().get(&ip.to_string());
        let renews = row.is_some_and(|row| row.request.directory != api::certificates::MANUAL_CERTIFICATE);
        found.push(findings::server_url_is_address(host, flag(settings.dial_plan), flag(renews)));
        let without = state.active_members().filter(|it| settings.dial_plan && it.addresses.is_empty());
        found.extend(without.map(|it| findings::member_address_unknown(&it.name)));
    }
    found
}

fn address_in(url: &str) -> Option<IpAddr> {
    let ip: IpAddr = url::Url::parse(url).ok()?.host_str()?.trim_matches(['[', ']']).parse().ok()?;
    (!ip.is_loopback()).then_some(ip)
}

fn capacity(state: &State) -> impl Iterator<Item = Finding> {
    let pools =
        state.nearly_full_pools().into_iter().map(|(pool, left)| findings::address_pool_nearly_full(pool, left));
    let audit = state.is_audit_log_nearly_full().then(findings::audit_log_nearly_full);
    pools.chain(audit).chain(state.restored_at().map(findings::restored_with_old_keys))
}

pub fn unserved_services(state: &State) -> impl Iterator<Item = Finding> {
    state.services().keys().filter(|name| !state.is_service_available(name)).map(findings::service_unserved)
}

pub fn apps(state: &State) -> Vec<Finding> {
    let Some(policy) = state.policy_in_force().filter(|it| !it.connector_apps().is_empty()) else { return Vec::new() };
    let nodes = state.nodes().values().filter(|node| node.hostinfo.is_app_connector() && !state.is_expired(node.id));
    let working = nodes.filter(|node| node.may_serve() && state.responds(node.id));
    let working: Vec<_> = working.filter_map(|node| state.in_inventory(node)).collect();
    let unserved = policy.connector_apps().iter().filter(|app| !working.iter().any(|node| app.has_connector(node)));
    unserved.map(|app| findings::app_unserved(&app.name, app.connectors.join(" or "))).collect()
}

/// Subnets without a router, and the lack of any exit node. What connectors have learned belongs to their apps.
fn routes(state: &State) -> Vec<Finding> {
    let works = |node: &&Node| {
        !state.is_expired(node.id) && state.presence(node.id).is_some_and(|it| it.online && !it.unresponsive)
    };
    let names = |nodes: &[&Node]| some_names(nodes.iter().map(|node| &*node.given_name));
    let mut routers = BTreeMap::<_, Vec<&Node>>::new();
    let of_apps = BTreeSet::<NodeId>::from_iter(
        state.nodes().values().filter(|it| it.hostinfo.is_app_connector()).map(|it| it.id),
    );
    for (route, id) in state.subnet_routers().filter(|(_, id)| !of_apps.contains(id)) {
        routers.entry(route).or_default().extend(state.node(id).map(|node| &**node));
    }
    let unserved = routers.iter().filter(|(_, nodes)| !nodes.iter().any(works));
    let exits = state.nodes().values().filter(|node| node.enabled_routes().any(|route| is_exit_route(&route)));
    let exits = Vec::from_iter(exits.map(|node| &**node));
    let no_exit = (!exits.is_empty() && !exits.iter().any(works)).then(|| findings::no_exit_node(names(&exits)));
    unserved.map(|(route, nodes)| findings::route_unserved(route, names(nodes))).chain(no_exit).collect()
}

/// `node.tagged_name_pattern`, which must match the whole name.
pub fn name_pattern(text: &str) -> Result<regex_lite::Regex, regex_lite::Error> {
    let build = |text: &str| regex_lite::RegexBuilder::new(text).size_limit(NAME_PATTERN_BYTES_MAX).build();
    // Alone first: inside the group, an unbalanced parenthesis could pass.
    build(text).and_then(|_| build(&format!("^(?:{text})$")))
}

/// Once compiled. Matching takes time in proportion to it, for every node.
const NAME_PATTERN_BYTES_MAX: usize = 32 << 10;

fn names_off_pattern(state: &State) -> Option<Finding> {
    let pattern = name_pattern(Some(&state.settings().tagged_name_pattern).filter(|text| !text.is_empty())?).ok()?;
    let tagged = state.nodes().values().filter(|node| node.is_tagged() && !node.ephemeral);
    let names = Vec::from_iter(tagged.map(|node| node.given_name.as_str()).filter(|name| !pattern.is_match(name)));
    let shown = names.iter().take(5).copied().chain((names.len() > 5).then_some("…"));
    (!names.is_empty()).then(|| findings::node_names_off_pattern(names.len(), Vec::from_iter(shown).join(", ")))
}

/// Aliases without an answer, and names that hide a node.
fn dns(state: &State) -> Vec<Finding> {
    let names = DnsNames::of(state.settings());
    let no_target = |alias: &String| {
        let target = state.settings().dns_aliases.get(alias).map_or("", String::as_str);
        findings::dns_alias_unresolved(alias, target)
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
    let hidden = hidden.into_iter().map(|(id, name)| findings::dns_record_hides_node(name, id));
    unanswered.chain(&names.unresolved).map(no_target).chain(hidden).collect()
}
