//! Follows a connection to a domain through the app connectors that resolve it.

use std::{net::IpAddr, sync::Arc};

use api::policy::{AccessExplanation, ConnectionEnd};
use ipnet::IpNet;
use policy::{ConnectorApp, PolicyNode, Ranges, RuleExplanation};
use state_machine::{Node, NodeId, State};

use super::{
    delivery::{Packet, condition},
    inbound::FilterReader,
    network::{Client, INTERNET, Network},
    rules::located,
};

/// The apps whose connectors learn the addresses of this name (`appc/observe.go`, `ObserveDNSResponse`).
pub(super) fn apps_of<'a>(state: &'a State, name: &str) -> Vec<&'a ConnectorApp> {
    let matches = |domain: &String| {
        let domain = domain.trim_end_matches('.').to_lowercase();
        match domain.strip_prefix('*') {
            Some(suffix) => name.ends_with(suffix),
            None => domain == name,
        }
    };
    let apps = state.policy_in_force().into_iter().flat_map(|policy| policy.connector_apps());
    apps.filter(|app| app.domains.iter().any(matches)).collect()
}

/// A connection to a name that an app has.
pub(super) struct DomainQuestion<'a> {
    pub source: &'a Node,
    pub domain: &'a str,
    pub protocol: Option<u8>,
    pub port: Option<u16>,
}

impl DomainQuestion<'_> {
    /// Members cannot resolve the name as a connector does, so the answer holds for a typical public address.
    pub fn answer(&self, state: &State, network: &Network) -> AccessExplanation {
        let apps = apps_of(state, self.domain);
        let from = self.source.ipv4.map(IpAddr::V4).or(self.source.ipv6.map(IpAddr::V6));
        let from = from.unwrap_or(IpAddr::from([0; 4]));
        let packet = Packet { from, to: typical_address(network, from), protocol: self.protocol, port: self.port };
        let client = network.clients.get(&self.source.id.0);
        let permitted = client.map(|client| network.compiled.apps_of_class(client.class));
        let permitted = permitted.iter().flat_map(|all| all.iter()).filter(|(app, _)| apps.contains(&&**app));
        let mut permitted: Vec<&Node> = permitted.flat_map(|(_, ids)| ids).filter_map(|id| node(state, *id)).collect();
        permitted.sort_by_key(|connector| connector.id);
        permitted.dedup_by_key(|connector| connector.id);

        let resolving = permitted.iter().filter(|it| state.is_online(it.id) && state.responds(it.id));
        let resolving =
            resolving.filter(|it| client.is_some_and(Client::uses_ipv4) && network.clients[&it.id.0].uses_ipv4());
        let (mut rules, mut through) = (Vec::new(), Vec::new());
        for connector in resolving {
            let accepting = rules_after_learning(network, self.source.id.0, connector.id.0, packet);
            through.extend((!accepting.is_empty()).then(|| connector.given_name.clone()));
            rules.extend(accepting);
        }
        rules.sort_by_key(|rule| rule.at);
        rules.dedup();
        let allowed = !rules.is_empty();
        if !allowed {
            rules = packet.closest_rules(network, "route");
        }
        let mut notes = Vec::from_iter(condition(state, self.source));
        notes.extend(apps.iter().map(|app| format!("{} belongs to the app {}", self.domain, app.name)));
        notes.extend(self.obstacles(state, network, &apps, &permitted, packet.to));
        AccessExplanation {
            allowed,
            source: ConnectionEnd { name: self.source.given_name.clone(), address: from.to_string() },
            destination: ConnectionEnd { name: self.domain.to_owned(), address: String::new() },
            port: self.port,
            rules: located(state, rules, Some(self.source)),
            through,
            apps: apps.iter().map(|app| app.name.clone()).collect(),
            notes,
            ..AccessExplanation::default()
        }
    }

    fn obstacles(
        &self,
        state: &State,
        network: &Network,
        apps: &[&ConnectorApp],
        permitted: &[&Node],
        address: IpAddr,
    ) -> Vec<String> {
        let (name, domain) = (&self.source.given_name, self.domain);
        let Some(client) = network.clients.get(&self.source.id.0) else { return Vec::new() };
        let nodes = || network.compiled.tailnet().nodes.values();
        let only = if !nodes().any(|node| apps.iter().any(|app| app.has_connector(node))) {
            "the app has no connector; on a node with its tag, run: tailscale set --advertise-connector".to_owned()
        } else if network.compiled.is_connector_class(client.class) {
            format!("{name} is a connector itself, so it reaches {domain} directly")
        } else if permitted.is_empty() {
            format!("no rule lets {name} use a connector of the app, so it reaches {domain} directly")
        } else if !client.uses_ipv4() {
            format!("connectors answer DNS queries only over IPv4, which {name} does not use")
        } else {
            let note = |connector: &&Node| connector_note(state, network, connector, address);
            return permitted.iter().map(note).collect();
        };
        vec![only]
    }
}

fn node(state: &State, id: u64) -> Option<&Node> {
    state.node(NodeId(id)).map(|node| &**node).filter(|node| !state.is_expired(node.id))
}

fn connector_note(state: &State, network: &Network, connector: &Node, address: IpAddr) -> String {
    let name = &connector.given_name;
    let facts = &network.compiled.tailnet().nodes[&connector.id.0];
    let user = facts.user.and_then(|user| network.compiled.tailnet().users.get(&user)).map(|user| &**user);
    if let Some(condition) = condition(state, connector) {
        condition
    } else if !network.clients[&connector.id.0].uses_ipv4() {
        format!("{name} does not use IPv4, which a connector needs to answer DNS queries")
    } else if !state.responds(connector.id) {
        format!("{name} does not answer probes")
    } else if state.policy_in_force().is_some_and(|policy| policy.auto_approves(facts, user, &address.into())) {
        format!("{name} resolves it and routes its addresses")
    } else {
        format!("{name} resolves it, but its addresses are routed only once approved; see autoApprovers.routes")
    }
}

/// A public address in the family of `like` that no rule or route singles out, if there is one.
///
/// A set that has most of the internet singles out what it omits, and any other set what it has.
fn typical_address(network: &Network, like: IpAddr) -> IpAddr {
    let share = |set: &Ranges| set.prefixes().iter().map(|net| 0.5_f64.powi(net.prefix_len().into())).sum::<f64>();
    let public = INTERNET.of_families(like.is_ipv4(), like.is_ipv6());
    let half = share(&public) / 2.0;
    let routes = network.compiled.tailnet().nodes.values().flat_map(|node| node.routes.chunks(1));
    let sets = network.compiled.named_sets().chain(routes).map(|set| Ranges::of(set).both(&public));
    let singled_out: Vec<Ranges> =
        sets.map(|set| if share(&set) > half { public.without(&set) } else { set }).collect();
    let typical = public.without(&Ranges::default().with(&singled_out));
    typical.ends().first().or(public.ends().first()).map_or(like, |(_, last)| *last)
}

/// The rules that let the packet in once the connector serves a route to its destination.
fn rules_after_learning(network: &Network, source: u64, connector: u64, packet: Packet) -> Vec<RuleExplanation> {
    let (mut tailnet, route) = (network.compiled.tailnet().clone(), IpNet::from(packet.to));
    let mut learned = PolicyNode::clone(&tailnet.nodes[&connector]);
    learned.routes.insert(learned.routes.partition_point(|earlier| *earlier < route), route);
    tailnet.nodes.insert(connector, Arc::new(learned));
    tailnet.primaries.insert(route, connector);
    let compiled = network.compiled.moved(tailnet, &[connector]);
    match compiled.routes(source, connector).contains(&route) {
        true => FilterReader::default().accepting(&compiled, connector, packet),
        false => Vec::new(),
    }
}
