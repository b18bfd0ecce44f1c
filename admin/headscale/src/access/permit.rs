//! What one rule lets some sources do at one destination, and the difference between two lists of that.

use std::{collections::BTreeSet, rc::Rc};

use policy::PolicyPorts;

use super::sets::{AddressSets, EMPTY, SetId};

pub(super) const TCP: u8 = 6;
pub(super) const UDP: u8 = 17;
const ICMP: [u8; 2] = [1, 58];

/// Stands for the SSH users whom no rule names.
pub(super) const OTHER_LOGIN: &str = "*";

/// Stands for the local part of the source's mail address, if no rule names it. One login for each user would make the
/// comparison quadratic.
pub(super) const OWN_LOGIN: &str = "localpart:";

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Permit {
    pub sources: SetId,
    pub service: Service,
    /// `acls[3]`.
    pub rule: Rc<str>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Service {
    /// Ports of a protocol, from 1 on.
    Ports(u8, PolicyPorts),
    Ping,
    /// An SSH login as this user.
    Login {
        user: Rc<str>,
        check: bool,
    },
    /// Only in differences: the login is possible on both sides, but on one of them only after a check.
    UncheckedLogin(Rc<str>),
}

impl Service {
    /// The services of an entry of a packet filter.
    pub fn of_traffic(protocol: Option<u8>, ports: PolicyPorts) -> Vec<Service> {
        let ports = PolicyPorts { first: ports.first.max(1), ..ports };
        match protocol {
            _ if ports.first > ports.last => vec![Service::Ping],
            None => vec![Service::Ports(TCP, ports), Service::Ports(UDP, ports)],
            Some(protocol) if ICMP.contains(&protocol) => vec![Service::Ping],
            Some(protocol) => vec![Service::Ports(protocol, ports)],
        }
    }
}

/// What `permits` allow and `others` do not.
pub(super) fn difference(sets: &mut AddressSets, permits: &[Permit], others: &[Permit]) -> Vec<Permit> {
    let same: BTreeSet<(SetId, &Service)> = others.iter().map(|other| (other.sources, &other.service)).collect();
    let mut found = Vec::new();
    for permit in permits {
        let mut add = |sources, service| {
            found.extend((sources != EMPTY).then(|| Permit { sources, service, rule: permit.rule.clone() }));
        };
        match &permit.service {
            Service::Login { user, check } => {
                let checked =
                    |list| sources_of(list, |s| matches!(s, Service::Login { user: u, check: true } if u == user));
                let allowed = sources_of(others, |s| matches!(s, Service::Login { user: u, .. } if u == user));
                add(sets.difference(permit.sources, allowed), Service::Login { user: user.clone(), check: false });
                // A rule with a check comes before those without.
                let (here, there) = (checked(permits), checked(others));
                if !check && here != there {
                    let (unchecked, there) = (sets.difference(permit.sources, here), sets.union(there));
                    add(sets.intersection(unchecked, there), Service::UncheckedLogin(user.clone()));
                }
            }
            service if same.contains(&(permit.sources, service)) => {}
            // A client answers pings from every source that any entry of its filter lets in.
            Service::Ping => {
                let any = sources_of(others, |service| matches!(service, Service::Ports(..) | Service::Ping));
                add(sets.difference(permit.sources, any), Service::Ping);
            }
            Service::Ports(protocol, ports) => {
                for (ports, covering) in port_ranges(*protocol, *ports, others) {
                    add(sets.difference(permit.sources, covering), Service::Ports(*protocol, ports));
                }
            }
            Service::UncheckedLogin(_) => {}
        }
    }
    found
}

fn sources_of(permits: &[Permit], wanted: impl Fn(&Service) -> bool) -> BTreeSet<SetId> {
    permits.iter().filter(|permit| wanted(&permit.service)).map(|permit| permit.sources).collect()
}

/// Cuts ports into ranges that none of the permits divides, each with the sources that are allowed there.
fn port_ranges(protocol: u8, ports: PolicyPorts, permits: &[Permit]) -> Vec<(PolicyPorts, Vec<SetId>)> {
    let overlapping = permits.iter().filter_map(|permit| match permit.service {
        Service::Ports(p, other) if p == protocol && other.first <= ports.last && ports.first <= other.last => {
            Some((other, permit.sources))
        }
        _ => None,
    });
    let overlapping: Vec<(PolicyPorts, SetId)> = overlapping.collect();
    let cuts = overlapping.iter().flat_map(|(other, _)| [other.first, other.last.wrapping_add(1)]);
    let firsts: BTreeSet<u16> = cuts.chain([ports.first]).filter(|port| ports.contains(*port)).collect();
    let lasts = firsts.iter().skip(1).map(|next| next - 1).chain([ports.last]);
    let covering =
        |port: u16| overlapping.iter().filter(|(other, _)| other.contains(port)).map(|(_, set)| *set).collect();
    firsts.iter().zip(lasts).map(|(first, last)| (PolicyPorts { first: *first, last }, covering(*first))).collect()
}

/// `tcp,udp:22`, `icmp`, `ssh as root`.
pub(super) fn describe(services: &BTreeSet<Service>) -> Vec<String> {
    let mut joined: Vec<(u8, PolicyPorts)> = Vec::new();
    let mut others = Vec::new();
    let login = |user: &str| match user {
        OTHER_LOGIN => "any other user".to_owned(),
        OWN_LOGIN => "the local part of the email address".to_owned(),
        user => user.to_owned(),
    };
    for service in services {
        match (service, joined.last_mut()) {
            (Service::Ports(protocol, ports), Some((p, last))) if p == protocol && ports.first - 1 <= last.last => {
                last.last = last.last.max(ports.last);
            }
            (Service::Ports(protocol, ports), _) => joined.push((*protocol, *ports)),
            (Service::Ping, _) => others.push("icmp".to_owned()),
            (Service::Login { user, .. }, _) => others.push(format!("ssh as {}", login(user))),
            (Service::UncheckedLogin(user), _) => others.push(format!("ssh as {} without a check", login(user))),
        }
    }
    let ports = joined.iter().filter_map(|(protocol, ports)| {
        let name = match *protocol {
            UDP if joined.contains(&(TCP, *ports)) => return None,
            TCP if joined.contains(&(UDP, *ports)) => "tcp,udp".to_owned(),
            protocol => policy::protocol_name(protocol),
        };
        let is_all = ports.first == 1 && ports.last == u16::MAX;
        Some(format!("{name}:{}", if is_all { PolicyPorts::ALL } else { *ports }))
    });
    ports.chain(others).collect()
}
