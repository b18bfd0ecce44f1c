//! Why a connection to a service gets to a host, or does not.

use state_machine::{HostStatus, Node, NodeId, Service, ServiceHost, State};

use super::{
    delivery::Packet,
    inbound::{ICMP, ICMPV6},
};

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

/// Continues a sentence that begins with the name of the node.
pub fn advice(service: &Service, node: &Node, host: &ServiceHost) -> String {
    let (name, id) = (&service.name, node.id);
    match host.status {
        HostStatus::Serving => String::new(),
        HostStatus::Standby => {
            format!("is a standby; it gets clients when another host stops, or after: hsraft services rebalance {name}")
        }
        HostStatus::NotApproved => format!(
            "is not approved; add one of its tags to autoApprovers.services in the policy, or run: hsraft services \
             approve {name} {}",
            node.given_name
        ),
        HostStatus::NotTagged => format!(
            "has no tag, and only tagged nodes can host a service; run: hsraft nodes tag --identifier {id} --tags TAG"
        ),
        HostStatus::NotOffered => {
            format!("does not offer the service; on the node, run: tailscale serve --service={name} TARGET")
        }
        HostStatus::Drained => format!("is drained; to resume, run on the node: tailscale serve advertise {name}"),
        HostStatus::Misconfigured if host.ports.is_empty() => {
            format!("offers no port; on the node, run: tailscale serve --service={name} TARGET")
        }
        HostStatus::Misconfigured => format!(
            "offers {}, but the service requires {}; add the missing ports on the node with tailscale serve, or run: \
             hsraft services update {name} --port PORT",
            host.ports.join(", "),
            service.ports.join(", ")
        ),
        HostStatus::Offline => "is offline; check tailscaled on the node".to_owned(),
        HostStatus::Unresponsive => "does not answer probes; check the node and its network".to_owned(),
        HostStatus::Expired => "has an expired key; on the node, run: tailscale up --force-reauth".to_owned(),
        HostStatus::LockedOut => "is locked out by tailnet lock; see: hsraft nodes lock status".to_owned(),
        HostStatus::Excluded => {
            format!("is awaiting approval as a node; run: hsraft nodes approve --identifier {id}")
        }
    }
}
