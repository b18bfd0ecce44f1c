//! Why a connection is let through, or not.

use std::{collections::BTreeMap, net::IpAddr};

use api::policy::{AccessExplanation, ConnectionEnd, MatchedRule};
use policy::{Policy, RuleExplanation};
use state_machine::{Node, State};

use super::{
    delivery::{Delivery, Packet, node_at},
    network::Network,
};
use crate::users;

/// Evaluates the current policy. `Err` describes an error in the question.
pub(super) fn answer(
    state: &State,
    network: &Network,
    source: &str,
    target: &str,
    protocol: Option<&str>,
) -> Result<AccessExplanation, String> {
    let protocol = protocol.map(read_protocol).transpose()?;
    let (target, port) = split_port(target)?;
    let target = find(state, target)?;
    let source = find(state, source)?;
    let packets = same_family(&source, &target).into_iter().map(|(from, to)| Packet { from, to, protocol, port });
    // Programs try both families, so the first one that arrives is the answer.
    let delivery = packets.map(|packet| Delivery::of(state, network, packet)).min_by_key(|it| it.rules.is_empty());
    let Delivery { packet, mut rules, through, notes } =
        delivery.ok_or("the source and the destination have no address family in common")?;
    let allowed = !rules.is_empty();
    if !allowed {
        rules = network.compiled.why(packet.from, packet.to, port, protocol).rules;
        rules.iter_mut().filter(|rule| rule.misses.is_empty()).for_each(|rule| rule.misses.push("route"));
    }
    let text = state.policy_in_force().map_or("", Policy::text);
    Ok(AccessExplanation {
        allowed,
        source: source.end(packet.from),
        destination: target.end(packet.to),
        port,
        rules: rules.into_iter().map(|rule| located(rule, text)).collect(),
        through,
        notes,
    })
}

fn located(rule: RuleExplanation, text: &str) -> MatchedRule {
    MatchedRule {
        line: match rule.rule.contains('[') {
            true => text.bytes().take(rule.at as usize).filter(|byte| *byte == b'\n').count() + 1,
            false => 0,
        },
        rule: rule.rule,
        shown: rule.shown,
        misses: rule.misses.into_iter().map(ToOwned::to_owned).collect(),
    }
}

/// A node or address that the user named.
enum AccessParty<'a> {
    Node(&'a Node),
    Address(IpAddr),
}

impl AccessParty<'_> {
    fn addresses(&self) -> Vec<IpAddr> {
        match self {
            AccessParty::Node(node) => node.ipv4.map(IpAddr::V4).into_iter().chain(node.ipv6.map(IpAddr::V6)).collect(),
            AccessParty::Address(address) => vec![*address],
        }
    }

    fn end(&self, address: IpAddr) -> ConnectionEnd {
        let name = match self {
            AccessParty::Node(node) => node.given_name.clone(),
            AccessParty::Address(_) => String::new(),
        };
        ConnectionEnd { name, address: address.to_string() }
    }
}

/// A node by address, id, name or full name; the first node of a user or tag; else an address outside.
fn find<'a>(state: &'a State, word: &str) -> Result<AccessParty<'a>, String> {
    let word = word.trim().trim_matches(['[', ']']);
    if let Ok(address) = word.parse::<IpAddr>() {
        // A requested address is used as it is.
        return Ok(node_at(state, address)
            .filter(|node| node.ipv4.is_none() || node.ipv6.is_none())
            .map_or(AccessParty::Address(address), AccessParty::Node));
    }
    let name = word.trim_end_matches('.').to_lowercase();
    let label = name.strip_suffix(&format!(".{}", state.settings().base_domain)).unwrap_or(&name);
    if let Some(node) = state.node_by_name(label) {
        return Ok(AccessParty::Node(node));
    }
    if let Some(node) = word.parse().ok().and_then(|id| state.node(state_machine::NodeId(id))) {
        return Ok(AccessParty::Node(node));
    }
    if let Some(node) = state.nodes().values().find(|node| word.starts_with("tag:") && node.tags.contains(word)) {
        return Ok(AccessParty::Node(node));
    }
    // The first node of each user with that name or mail address.
    let mut found = BTreeMap::new();
    for node in state.nodes().values().filter(|node| !node.is_tagged()) {
        let Some(user) = node.user.and_then(|user| state.user(user)) else { continue };
        if user.name == word.trim_end_matches('@') || (!user.email.is_empty() && user.email == word) {
            found.entry(user.id).or_insert((user, node));
        }
    }
    match found.values().collect::<Vec<_>>()[..] {
        [(_, node)] => Ok(AccessParty::Node(node)),
        [] => {
            Err(format!("{word:?} is not a node, an address, or a user or tag that has a node; see: hsraft nodes list"))
        }
        ref several => {
            let named = several.iter().map(|(user, node)| format!("{} ({})", users::view(user).name, node.given_name));
            let named = named.collect::<Vec<_>>().join(", ");
            Err(format!("{word:?} matches several users; specify a node of the intended user: {named}"))
        }
    }
}

/// `host`, `host:port`, `[v6]:port`; several colons without brackets are an address.
fn split_port(text: &str) -> Result<(&str, Option<u16>), String> {
    let text = text.trim();
    if text.parse::<IpAddr>().is_ok() {
        return Ok((text, None));
    }
    let (host, port) = match text.rsplit_once(':') {
        Some((host, port)) if !text.ends_with(']') && host != "tag" => (host, port),
        _ => return Ok((text, None)),
    };
    if port == "*" {
        return Ok((host, None));
    }
    match port.parse() {
        Ok(0) => Err("the port must be at least 1".to_owned()),
        Ok(port) => Ok((host, Some(port))),
        // `tag:web` and the like.
        Err(_) if host == "tag" || host == "autogroup" || host == "group" => Ok((text, None)),
        Err(_) => Err(format!("{port:?} is not a port; use a destination such as {host}:443")),
    }
}

fn read_protocol(word: &str) -> Result<u8, String> {
    match word.to_lowercase().as_str() {
        "tcp" => Ok(6),
        "udp" => Ok(17),
        "icmp" => Ok(1),
        "icmpv6" | "ipv6-icmp" => Ok(58),
        "sctp" => Ok(132),
        number => number.parse().map_err(|_| format!("{word:?} is not a protocol; use tcp, udp, icmp or a number")),
    }
}

/// Packets do not change their family on the way. IPv4 comes first.
fn same_family(source: &AccessParty, target: &AccessParty) -> Vec<(IpAddr, IpAddr)> {
    let sources = source.addresses();
    let with_source = |to: IpAddr| Some((*sources.iter().find(|from| from.is_ipv4() == to.is_ipv4())?, to));
    target.addresses().into_iter().filter_map(with_source).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_stand_behind_the_last_colon() {
        for (text, host, port) in [
            ("web1", "web1", None),
            ("web1:443", "web1", Some(443)),
            ("web1:*", "web1", None),
            ("100.64.0.1:22", "100.64.0.1", Some(22)),
            ("fd7a::1", "fd7a::1", None),
            ("[fd7a::1]:22", "[fd7a::1]", Some(22)),
            ("[fd7a::1]", "[fd7a::1]", None),
            ("tag:web", "tag:web", None),
            ("tag:web:443", "tag:web", Some(443)),
        ] {
            assert_eq!(split_port(text).unwrap(), (host, port), "{text}");
        }
        for text in ["web1:ssh", "web1:0", "web1:70000"] {
            assert!(split_port(text).is_err(), "{text}");
        }
    }
}
