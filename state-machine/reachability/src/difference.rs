//! What one source may do at one node under one policy and not under the other.

use std::collections::{BTreeMap, BTreeSet};

use api::policy::{Access, AccessKind};
use policy::{PolicyPorts, Ranges, SshRule};

use super::{
    inbound::{ICMP, ICMPV6, Inbound, Service, TCP, UDP, ssh_login},
    link::Link,
    network::{Client, Families, union},
    places,
};

const SSH_PORT: u16 = 22;

/// Protocol → ports, ascending.
type Traffic = BTreeMap<u8, Vec<PolicyPorts>>;

/// What one source may do at one node under one policy.
pub(super) struct Permissions<'a> {
    receiver: &'a Client,
    services: BTreeMap<&'a Service, Ranges>,
    ssh_rules: Vec<&'a SshRule>,
    /// The destinations whose packets get to the receiver.
    now: Ranges,
    /// Those that would without other routers.
    at_most: Ranges,
}

impl<'a> Permissions<'a> {
    pub fn of(receiver: &'a Client, inbound: &'a Inbound, link: &Link) -> Permissions<'a> {
        let (own, routed) = (link.receiver.own.of(&receiver.addresses()), &link.receiver.routed);
        Permissions {
            receiver,
            services: link.services(inbound),
            ssh_rules: link.ssh_rules(inbound),
            now: if link.standby { Ranges::default() } else { union([own.clone(), routed.now.clone()]) },
            at_most: union([own, routed.at_most.clone()]),
        }
    }

    /// How many services it has. Comparing takes time in proportion to the square.
    pub fn services(&self) -> usize {
        self.services.len()
    }

    /// A quick test: `false` does not mean that they differ in effect.
    pub fn is_identical(&self, other: &Permissions) -> bool {
        (&self.services, &self.now, &self.at_most) == (&other.services, &other.now, &other.at_most)
            && self.ssh_rules.is_empty()
            && other.ssh_rules.is_empty()
    }

    /// What is allowed here and not there, for a source that has addresses of these families.
    pub fn beyond(&self, other: &Permissions, families: Families) -> Vec<Access> {
        let mut beyond = self.traffic_beyond(other, families);
        beyond.extend(self.logins_beyond(other));
        for service in self.services.keys() {
            let Service::App { name, value } = service else { continue };
            for (standby, addresses) in self.destinations_beyond(other, |it| it == *service) {
                let (kind, name, value) = (AccessKind::App, name.clone(), value.clone());
                let app = Access { kind, standby, name, value, ..Access::default() };
                let places = places::of_destinations(&addresses, self.receiver, families);
                beyond.extend(places.into_iter().map(|to| Access { to, ..app.clone() }));
            }
        }
        beyond.sort();
        beyond
    }

    fn destinations(&self, is_meant: impl Fn(&Service) -> bool) -> Ranges {
        union(self.services.iter().filter(|(service, _)| is_meant(service)).map(|(_, at)| at.clone()))
    }

    /// Where such services can be used here and not there: now, and on standby.
    fn destinations_beyond(&self, other: &Permissions, is_meant: impl Fn(&Service) -> bool) -> [(bool, Ranges); 2] {
        let (here, there) = (self.destinations(&is_meant), other.destinations(&is_meant));
        let now = here.both(&self.now).without(&there.both(&other.now));
        let standby = here.both(&self.at_most).without(&there.both(&other.at_most)).without(&now);
        [(false, now), (true, standby)]
    }

    fn traffic_beyond(&self, other: &Permissions, families: Families) -> Vec<Access> {
        // Now and on standby: sets of destinations that do not overlap, each with all its traffic.
        let mut parts: [Vec<(Ranges, Traffic)>; 2] = Default::default();
        for (protocol, ports) in port_spans(self.services.keys().chain(other.services.keys()).copied()) {
            let is_meant = |service: &Service| service.accepts(protocol, Some(ports.first));
            for (standby, addresses) in self.destinations_beyond(other, is_meant) {
                add_traffic(&mut parts[usize::from(standby)], addresses, protocol, ports);
            }
        }
        let mut beyond = Vec::new();
        for (standby, pinged) in self.destinations_beyond(other, |service| service.accepts(ICMP, None)) {
            let parts = &mut parts[usize::from(standby)];
            let only_pinged = pinged.without(&union(parts.iter().map(|(addresses, _)| addresses.clone())));
            add_traffic(parts, only_pinged, ICMP, PolicyPorts::ALL);
            for (addresses, traffic) in parts.iter() {
                for to in places::of_destinations(addresses, self.receiver, families) {
                    beyond.extend(lines(traffic).map(|line| Access { standby, to: to.clone(), ..line }));
                }
            }
        }
        beyond
    }

    /// How a login as `user` is allowed, without the name.
    fn login(&self, user: &str) -> Option<Access> {
        let rule = ssh_login(self.ssh_rules.iter().copied(), user)?;
        let open = self.destinations(|service| service.accepts(TCP, Some(SSH_PORT))).both(&self.now);
        (!open.both(&self.receiver.addresses()).is_empty()).then(|| Access {
            kind: AccessKind::Ssh,
            check: rule.check,
            recorders: rule.recorders.iter().map(|recorder| recorder.ip().to_string()).collect(),
            enforced: rule.enforce_recorder,
            environment: rule.accept_env.iter().cloned().collect::<BTreeSet<_>>().into_iter().collect(),
            ..Access::default()
        })
    }

    pub fn logins_beyond(&self, other: &Permissions) -> Vec<Access> {
        let beyond = |user: &str| self.login(user).filter(|login| other.login(user).as_ref() != Some(login));
        let named = self.ssh_rules.iter().chain(&other.ssh_rules).flat_map(|rule| rule.users.keys());
        let anybody = beyond("*");
        let (mut logins, mut except) = (Vec::new(), Vec::new());
        for user in named.filter(|user| *user != "*").collect::<BTreeSet<_>>() {
            let login = beyond(user);
            if user == "root" || login != anybody {
                except.extend((user != "root").then(|| user.clone()));
                logins.extend(login.map(|login| Access { name: user.clone(), ..login }));
            }
        }
        logins.extend(anybody.map(|login| Access { name: "*".to_owned(), except, ..login }));
        logins
    }
}

/// For each protocol but ICMP, the spans of ports within which no service begins or ends, ascending.
fn port_spans<'a>(services: impl Iterator<Item = &'a Service>) -> Vec<(u8, PolicyPorts)> {
    let mut starts: BTreeMap<u8, BTreeSet<u32>> = BTreeMap::new();
    for service in services {
        let Service::Ports { protocol, ports } = service else { continue };
        let protocols = protocol.map_or(vec![TCP, UDP], |protocol| vec![protocol]);
        for protocol in protocols.into_iter().filter(|protocol| !matches!(*protocol, ICMP | ICMPV6)) {
            // Nothing listens on port 0, so `*` and `1-65535` are the same.
            starts.entry(protocol).or_default().extend([u32::from(ports.first.max(1)), u32::from(ports.last) + 1]);
        }
    }
    let spans = starts.iter().flat_map(|(protocol, starts)| {
        let span = |(first, next): (&u32, &u32)| PolicyPorts { first: *first as u16, last: (next - 1) as u16 };
        starts.iter().zip(starts.iter().skip(1)).map(span).map(move |ports| (*protocol, ports))
    });
    spans.collect()
}

/// Adds ports that are higher than all of their protocol so far, and splits the parts that get them only in part.
fn add_traffic(parts: &mut Vec<(Ranges, Traffic)>, mut addresses: Ranges, protocol: u8, ports: PolicyPorts) {
    if addresses.is_empty() {
        return;
    }
    let extended = |mut traffic: Traffic| {
        let spans = traffic.entry(protocol).or_default();
        match spans.last_mut() {
            Some(before) if before.last + 1 == ports.first => before.last = ports.last,
            _ => spans.push(ports),
        }
        traffic
    };
    for (part, traffic) in std::mem::take(parts) {
        let (inside, outside) = (part.both(&addresses), part.without(&addresses));
        addresses = addresses.without(&part);
        parts.extend((!outside.is_empty()).then(|| (outside, traffic.clone())));
        parts.extend((!inside.is_empty()).then(|| (inside, extended(traffic))));
    }
    parts.extend((!addresses.is_empty()).then(|| (addresses, extended(Traffic::new()))));
}

/// An entry for each protocol; one for both TCP and UDP if they have the same ports.
fn lines(traffic: &Traffic) -> impl Iterator<Item = Access> + '_ {
    let together = traffic.get(&TCP) == traffic.get(&UDP);
    traffic.iter().filter(move |(protocol, _)| !together || **protocol != UDP).map(move |(protocol, spans)| {
        let protocols = if together && *protocol == TCP { vec![TCP, UDP] } else { vec![*protocol] };
        let word = |span: &PolicyPorts| match span {
            PolicyPorts { first: 1, last: u16::MAX } => PolicyPorts::ALL.to_string(),
            span => span.to_string(),
        };
        Access {
            kind: AccessKind::Traffic,
            protocols: protocols.into_iter().map(policy::protocol_name).collect(),
            ports: spans.iter().map(word).collect::<Vec<_>>().join(","),
            ..Access::default()
        }
    })
}
