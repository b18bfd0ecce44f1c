//! Why a connection to a service gets to a host, or does not.

use state_machine::{HostStatus, Node, NodeId, Service, State};

use super::{
    delivery::Packet,
    inbound::{ICMP, ICMPV6},
};
use crate::services::advice;

/// A service may have hundreds of hosts.
const HOSTS_SHOWN: usize = 5;

pub(super) fn undefined(state: &State, name: &str) -> Vec<String> {
    let offering = state.nodes().values().filter(|node| node.offered.services.contains_key(name));
    let offering = offering.take(HOSTS_SHOWN).map(|node| format!("{} offers it", node.given_name));
    [format!("{name} is not defined; run: hsraft services create {name}")].into_iter().chain(offering).collect()
}

/// Why no host serves it; empty if one does.
pub(super) fn unserved(state: &State, service: &Service) -> Vec<String> {
    let (name, hosts) = (&service.name, state.service_hosts(&service.name));
    if is_served(state, name) {
        return Vec::new();
    }
    if hosts.is_empty() {
        return vec![format!("no node offers {name}; on a tagged node, run: tailscale serve --service={name} TARGET")];
    }
    let reasons = hosts.iter().filter(|host| host.status != HostStatus::Serving).filter_map(|host| {
        let node = state.node(host.node)?;
        Some(format!("{} {}", node.given_name, advice(service, node, host)))
    });
    [format!("no host serves {name}")].into_iter().chain(reasons.take(HOSTS_SHOWN)).collect()
}

pub(super) fn is_served(state: &State, service: &str) -> bool {
    state.is_service_available(service)
}

/// `None` if the host listens for such packets; its filter does not depend on that.
pub(super) fn closed_port(state: &State, host: NodeId, service: &str, packet: Packet) -> Option<String> {
    let host: &Node = state.node(host)?;
    let ports = &host.offered.services.get(service)?.ports;
    let listens = |protocol| {
        matches!(protocol, ICMP | ICMPV6)
            || packet.port.map_or(!ports.is_empty(), |port| state_machine::ports_include(ports, protocol, port))
    };
    let offered = if ports.is_empty() { "no port".to_owned() } else { format!("only {}", ports.join(", ")) };
    (!packet.protocols().into_iter().any(listens))
        .then(|| format!("{} offers {offered} for {service}", host.given_name))
}
