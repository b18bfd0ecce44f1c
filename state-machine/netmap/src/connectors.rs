//! App connectors: the split DNS routes that lead a viewer's queries for an app's domains to them.
//!
//! A client asks all resolvers of a domain at once and takes the first answer. If no connector of an app is online, the
//! offline ones stay listed: its domains then fail instead of leaving the viewer directly, and other names still resolve.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use ::policy::{CompiledPolicy, ConnectorApp};
use state_machine::{Node, NodeId, ServerName, State};
use tailcfg::DnsResolver;

use crate::{atlas::Viewer, field_inputs::FieldInputs, node_routes};

/// With this capability a connector withdraws the routes of a domain that leaves the policy (`appc`, `updateDomains`).
pub(crate) const STORE_ROUTES: &str = "store-appc-routes";

/// For a connector that has not reported its port yet. Queries fail as they do for one that is offline; without any
/// resolver, clients would answer that the names do not exist.
const DISCARD_PORT: u16 = 9;

/// Domains times connectors in one map. Beyond it each app lists fewer of its connectors, and at least one.
const RESOLVERS_MAX: usize = 20_000;

/// A connector of some app.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Connector {
    health: ConnectorHealth,
    /// For viewers with IPv4, and for those without.
    resolvers: [Option<Arc<str>>; 2],
}

/// Viewers get the healthiest connectors of an app.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ConnectorHealth {
    Offline,
    /// It has just lost its stream or has just started, or fails its probes.
    Doubtful,
    Responding,
}

impl Connector {
    pub fn of(state: &State, policy: &CompiledPolicy, row: &Node) -> Option<Connector> {
        policy.class_of(row.id.0).filter(|class| policy.is_connector_class(*class))?;
        let [port4, port6] = tailcfg::peer_api_ports(&row.hostinfo.raw);
        let hides_ipv4 = node_routes::hides_ipv4(row.ipv6.is_some(), &policy.attributes(row.id.0));
        let ipv4 = row.ipv4.filter(|_| !hides_ipv4).map(|address| resolver_url(address.into(), port4));
        let ipv6 = row.ipv6.map(|address| resolver_url(address.into(), port6));
        let health = match state.is_online(row.id) && row.may_serve() {
            false => ConnectorHealth::Offline,
            true if state.responds(row.id) && port4.or(port6).is_some() => ConnectorHealth::Responding,
            true => ConnectorHealth::Doubtful,
        };
        Some(Connector { health, resolvers: [ipv4.or_else(|| ipv6.clone()), ipv6] })
    }
}

/// Clients dial `http://` resolvers through the tailnet (`resolver/forwarder.go`, `send`).
fn resolver_url(address: IpAddr, port: Option<u16>) -> Arc<str> {
    format!("http://{}/dns-query", SocketAddr::new(address, port.unwrap_or(DISCARD_PORT))).into()
}

/// An app that a class of viewers may use.
pub(crate) struct AppRoute {
    pub app: Arc<ConnectorApp>,
    resolvers: Vec<Arc<str>>,
    /// Whether a connector is online.
    pub is_available: bool,
}

/// Whether they give the same DNS routes.
impl PartialEq for AppRoute {
    fn eq(&self, other: &AppRoute) -> bool {
        self.resolvers == other.resolvers
            && (Arc::ptr_eq(&self.app, &other.app) || self.app.domains == other.app.domains)
    }
}

/// The apps of a class.
pub(crate) fn apps_of(inputs: &FieldInputs, class: &Viewer) -> Vec<AppRoute> {
    let apps = inputs.rules.compiled.apps_of_class(class.class);
    let domains: usize = apps.iter().map(|(app, _)| app.domains.len()).sum();
    let listed_max = (RESOLVERS_MAX / domains.max(1)).max(1);
    let route = |(app, permitted): &(Arc<ConnectorApp>, Vec<u64>)| {
        let connectors = permitted.iter().filter_map(|id| inputs.connectors.get(&NodeId(*id)));
        let usable =
            connectors.filter_map(|one| Some((one.health, one.resolvers[usize::from(class.only_ipv6)].as_ref()?)));
        let best = usable.clone().map(|(health, _)| health).max();
        AppRoute {
            app: app.clone(),
            resolvers: usable
                .filter(|(health, _)| Some(*health) == best)
                .take(listed_max)
                .map(|(_, url)| url.clone())
                .collect(),
            is_available: best > Some(ConnectorHealth::Offline),
        }
    };
    apps.iter().map(route).collect()
}

/// Adds the domains of apps to split DNS.
///
/// They replace configured resolvers for the same domain, which would otherwise race the connectors; a connector has
/// those resolvers itself, so they still give the answer. Zones that clients answer themselves stay.
///
/// The server's name, if it is in such a domain, keeps the configured resolvers. Without any, it gets a record instead.
pub(crate) fn add_routes(
    routes: &mut BTreeMap<String, Vec<DnsResolver>>,
    apps: &[AppRoute],
    server: Option<&ServerName>,
) {
    let mut of_apps: BTreeMap<&str, Vec<DnsResolver>> = BTreeMap::new();
    for AppRoute { app, resolvers, .. } in apps {
        for domain in app.domains.iter().map(|domain| suffix_of(domain)).filter(|domain| tailcfg::is_plain(domain)) {
            let listed = of_apps.entry(domain).or_default();
            // Without `use_with_exit_node`, an exit node would take the queries.
            listed.extend(resolvers.iter().map(|url| DnsResolver { addr: url.to_string(), use_with_exit_node: true }));
        }
    }
    for (domain, mut resolvers) in of_apps {
        resolvers.sort_by(|one, other| one.addr.cmp(&other.addr));
        resolvers.dedup();
        if routes.get(domain).is_none_or(|configured| !configured.is_empty()) {
            routes.insert(domain.to_owned(), resolvers);
        }
    }
    if let Some(server) = server {
        let own = Vec::from_iter(server.resolvers.iter().filter_map(|address| DnsResolver::new(address)));
        routes.extend((!own.is_empty()).then(|| (server.host.clone(), own)));
    }
}

/// A route of split DNS covers a domain with all names below it.
pub(crate) fn suffix_of(domain: &str) -> &str {
    domain.strip_prefix("*.").unwrap_or(domain).trim_end_matches('.')
}
