//! The ports of services, in the syntax of `tailcfg.ProtoPortRange`: `tcp:443`, `udp:5000-5010`, `53`, `*`.

use crate::{Reason, model::Service, reason};

/// The names that clients accept, with IANA's protocol numbers (`types/ipproto`).
const PROTOCOLS: [(&str, u8); 17] = [
    ("icmp", 1),
    ("icmpv4", 1),
    ("igmp", 2),
    ("ipv4", 4),
    ("ip-in-ip", 4),
    ("tcp", 6),
    ("egp", 8),
    ("igp", 9),
    ("udp", 17),
    ("dccp", 33),
    ("gre", 47),
    ("esp", 50),
    ("ah", 51),
    ("icmpv6", 58),
    ("ipv6-icmp", 58),
    ("tsmp", 99),
    ("sctp", 132),
];

/// Ordered by the first port.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct PortRange {
    first: u16,
    last: u16,
    /// 0: any.
    protocol: u8,
}

fn parse(text: &str) -> Option<PortRange> {
    fn number<T: std::str::FromStr>(digits: &str) -> Option<T> {
        digits.parse().ok().filter(|_| digits.len() <= 5 && !digits.starts_with('+'))
    }
    let (protocol, ports) = text.split_once(':').unwrap_or(("*", text));
    let named = || PROTOCOLS.iter().find(|(name, _)| name.eq_ignore_ascii_case(protocol)).map(|(_, number)| *number);
    let protocol = if protocol == "*" { 0 } else { named().or_else(|| number(protocol))? };
    if ports == "*" {
        return Some(PortRange { first: 1, last: u16::MAX, protocol });
    }
    let (first, last) = ports.split_once('-').unwrap_or((ports, ports));
    let (first, last) = (number(first)?, number(last)?);
    (0 < first && first <= last).then_some(PortRange { first, last, protocol })
}

/// Checks the ports of a definition.
pub(crate) fn check(ports: &[String]) -> Result<(), Reason> {
    if ports == [Service::ANY_HOST] {
        return Ok(());
    }
    match ports.iter().find(|port| parse(port).is_none()) {
        Some(port) if port == Service::ANY_HOST => Err(reason::port_not_alone(port)),
        Some(port) => Err(reason::port_syntax(&port[..port.floor_char_boundary(32)])),
        None => Ok(()),
    }
}

/// Whether a host with these ports may serve a service with those. A required port without a protocol is met by any
/// protocol, because `tailscale serve` offers only TCP.
pub(crate) fn covers(offered: &[String], required: &[String]) -> bool {
    if required == [Service::ANY_HOST] {
        return true;
    }
    let mut offered: Vec<PortRange> = offered.iter().filter_map(|port| parse(port)).collect();
    offered.sort_unstable();
    let is_covered = |wanted: PortRange| {
        let fits =
            |range: &&PortRange| range.protocol == wanted.protocol || range.protocol == 0 || wanted.protocol == 0;
        let extend = |next: u32, range: &PortRange| match u32::from(range.first) <= next {
            true => next.max(u32::from(range.last) + 1),
            false => next,
        };
        offered.iter().filter(fits).fold(u32::from(wanted.first), extend) > u32::from(wanted.last)
    };
    !offered.is_empty() && required.iter().all(|port| parse(port).is_some_and(is_covered))
}

/// Whether a list of ports includes a port of a protocol, which is given by its number.
pub fn ports_include(ports: &[String], protocol: u8, port: u16) -> bool {
    let mut ranges = ports.iter().filter_map(|text| parse(text));
    ranges.any(|range| [0, protocol].contains(&range.protocol) && (range.first..=range.last).contains(&port))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(text: &str) -> Vec<String> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn ports_have_the_syntax_of_clients() {
        check(&list("* 53 80-90 tcp:443 UDP:1-65535 sctp:* *:7 132:9")).unwrap();
        check(&list("do-not-validate")).unwrap();
        for bad in ["tcp", "tcp:", ":80", "tcp:0", "tcp:65536", "tcp:9-8", "1-2-3", "http:80", "256:1", "+80", "80,81"]
        {
            assert!(check(&list(bad)).is_err(), "{bad}");
        }
        assert!(check(&list("tcp:80 do-not-validate")).unwrap_err().to_string().contains("cannot be combined"));
    }

    #[test]
    fn a_port_is_included_for_its_protocol() {
        let includes = |protocol, port| ports_include(&list("tcp:80-81 53"), protocol, port);
        assert!(includes(6, 81) && includes(17, 53) && !includes(17, 80) && !includes(6, 82));
    }

    #[test]
    fn a_host_must_serve_every_port() {
        for (offered, required, expected) in [
            ("tcp:80 tcp:443", "tcp:443", true),
            ("tcp:80", "tcp:80 tcp:443", false),
            ("tcp:83-90 tcp:80-82", "tcp:81-85", true),
            ("tcp:80-82 tcp:84-90", "tcp:81-85", false),
            ("tcp:53", "udp:53", false),
            ("tcp:443", "443", true),
            ("*", "udp:53 tcp:* *", true),
            ("tcp:80", "*", false),
            ("tcp:80", "", true),
            ("", "", false),
            ("nonsense", "", false),
            ("", "do-not-validate", true),
        ] {
            assert_eq!(covers(&list(offered), &list(required)), expected, "{offered} for {required}");
        }
    }
}
