//! Why a connection is let through, or not.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use api::policy::{AccessExplanation, ConnectionEnd};
use state_machine::{ApplyContext, Command, Node, Service, State, Timestamp};

use super::{
    delivery::{Delivery, Packet, node_at, service_at},
    domains::{self, DomainQuestion},
    network::Network,
    rules::located,
    service_notes,
};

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
    let question =
        Question { target: find_target(state, target)?, source: find_source(state, source)?, protocol, port };
    let mut answer = question.answer(state, network)?;
    if let Some((at, note)) = question.change_by_expiry(state, &answer) {
        answer.until = Some(at);
        answer.notes.push(note);
    }
    Ok(answer)
}

struct Question<'a> {
    source: AccessParty<'a>,
    target: Target<'a>,
    protocol: Option<u8>,
    port: Option<u16>,
}

enum Target<'a> {
    Party(AccessParty<'a>),
    UndefinedService(String),
    /// Of an app connector.
    Domain(String),
}

impl Question<'_> {
    fn source_node<'s>(&self, state: &'s State) -> Option<&'s Node> {
        node_at(state, *self.source.addresses().first()?)
    }

    fn answer(&self, state: &State, network: &Network) -> Result<AccessExplanation, String> {
        let Question { protocol, port, .. } = *self;
        match &self.target {
            Target::Party(target) => self.follow(state, network, target),
            Target::Domain(domain) => {
                let source =
                    self.source_node(state).ok_or("only nodes use app connectors; name a node as the source")?;
                Ok(DomainQuestion { source, domain, protocol, port }.answer(state, network))
            }
            Target::UndefinedService(name) => Ok(AccessExplanation {
                source: self.source.addresses().first().map(|it| self.source.end(*it)).unwrap_or_default(),
                destination: ConnectionEnd { name: name.clone(), address: String::new() },
                port,
                notes: service_notes::undefined(state, name),
                ..AccessExplanation::default()
            }),
        }
    }

    fn follow(&self, state: &State, network: &Network, target: &AccessParty) -> Result<AccessExplanation, String> {
        let Question { protocol, port, .. } = *self;
        let packets =
            same_family(&self.source, target).into_iter().map(|(from, to)| Packet { from, to, protocol, port });
        // Programs try both families, so the first one that arrives is the answer.
        let deliveries = packets.map(|packet| Delivery::of(state, network, packet));
        let Delivery { packet, mut rules, through, apps, capabilities, lacks_host, mut notes } = deliveries
            .min_by_key(|it| (it.rules.is_empty(), it.capabilities.is_empty()))
            .ok_or("the source and the destination have no address family in common")?;
        let allowed = !rules.is_empty();
        if !allowed {
            rules = packet.closest_rules(network, if lacks_host { "host" } else { "route" });
        }
        if capabilities.contains(policy::FILE_SEND) && node_at(state, packet.to).is_some() {
            notes.push(
                "the source can send files to the destination with Taildrop, which needs no open port".to_owned(),
            );
        }
        Ok(AccessExplanation {
            allowed,
            source: self.source.end(packet.from),
            destination: target.end(packet.to),
            port,
            rules: located(state, rules, self.source_node(state)),
            through,
            apps: apps.into_iter().collect(),
            capabilities: capabilities.into_iter().collect(),
            until: None,
            coverage: None,
            notes,
        })
    }

    /// The first expiry of the source's attributes after which the answer is another, and a sentence about it.
    fn change_by_expiry(&self, state: &State, now: &AccessExplanation) -> Option<(Timestamp, String)> {
        let (source, policy) = (self.source_node(state)?, state.policy_in_force()?);
        let met = |state: &State| {
            let postures = policy.postures_of(&state.posture_attributes(state.node(source.id)?));
            Some(postures.into_iter().map(|(_, failure)| failure.is_none()).collect::<Vec<_>>())
        };
        let expiries: BTreeSet<Timestamp> = source.attributes.values().filter_map(|it| it.expiry).collect();
        let (mut later, context) = (state.clone(), ApplyContext { at: state.now(), revision: state.revision() });
        for at in expiries {
            let before = met(&later);
            let expiring = source.attributes.iter().filter(|(_, attribute)| attribute.expiry == Some(at));
            let names: Vec<&str> = expiring.map(|(name, _)| name.as_str()).collect();
            for name in &names {
                later
                    .apply(context, Command::DeleteNodeAttribute { node: source.id, name: (*name).to_owned() })
                    .ok()?;
            }
            // Most attributes decide no posture, and compiling the policy again is what costs.
            if met(&later) == before {
                continue;
            }
            let then = self.answer(&later, &Network::of(&later)).ok()?;
            let change = match (now.allowed, then.allowed) {
                (true, false) => "this access ends",
                (false, true) => "this access begins",
                _ if then.capabilities != now.capabilities => "the capabilities change",
                _ => continue,
            };
            let second = Timestamp(at.0 - at.0 % 1000).to_string().replace('T', " ").replace('Z', " UTC");
            return Some((at, format!("{change} at {second}, with the expiry of {}", names.join(", "))));
        }
        None
    }
}

/// A node, service or address that the user named.
pub(super) enum AccessParty<'a> {
    Node(&'a Node),
    /// With the address by which it was named, if any.
    Service(&'a Service, Option<IpAddr>),
    Address(IpAddr),
}

impl AccessParty<'_> {
    fn addresses(&self) -> Vec<IpAddr> {
        let (ipv4, ipv6) = match self {
            AccessParty::Node(node) => (node.ipv4, node.ipv6),
            AccessParty::Service(service, None) => (service.ipv4, service.ipv6),
            AccessParty::Service(_, Some(address)) | AccessParty::Address(address) => return vec![*address],
        };
        ipv4.map(IpAddr::V4).into_iter().chain(ipv6.map(IpAddr::V6)).collect()
    }

    fn end(&self, address: IpAddr) -> ConnectionEnd {
        let name = match self {
            AccessParty::Node(node) => node.given_name.clone(),
            AccessParty::Service(service, _) => service.name.clone(),
            AccessParty::Address(_) => String::new(),
        };
        ConnectionEnd { name, address: address.to_string() }
    }
}

fn find_source<'a>(state: &'a State, word: &str) -> Result<AccessParty<'a>, String> {
    match find(state, word) {
        Ok(party @ (AccessParty::Node(_) | AccessParty::Address(_))) => Ok(party),
        Err(error) if !word.trim().starts_with("svc:") => Err(error),
        _ => Err(format!("{word:?} is a service, which is never a source; name one of its hosts")),
    }
}

fn find_target<'a>(state: &'a State, word: &str) -> Result<Target<'a>, String> {
    let name = word.trim().trim_end_matches('.').to_lowercase();
    find(state, word).map(Target::Party).or_else(|error| match &name {
        _ if name.starts_with("svc:") => match policy::check_service_name(&name) {
            Ok(()) => Ok(Target::UndefinedService(name)),
            Err(why) => Err(format!("{word:?} is not a service: {why}")),
        },
        _ if !name.contains('.') || name.contains(['@', ':']) => Err(error),
        _ if domains::apps_of(state, &name).is_empty() => Err(format!(
            "{word:?} is not a node, a service or a domain of an app connector; for any other host, use its address"
        )),
        _ => Ok(Target::Domain(name)),
    })
}

/// A node or service by address, name or full name; a node by id; else an address outside.
pub(super) fn find_one<'a>(state: &'a State, word: &str) -> Option<AccessParty<'a>> {
    let word = word.trim().trim_matches(['[', ']']);
    if let Ok(address) = word.parse::<IpAddr>() {
        if let Some(service) = service_at(state, address) {
            return Some(AccessParty::Service(service, Some(address)));
        }
        // A requested address is used as it is.
        return Some(
            node_at(state, address)
                .filter(|node| node.ipv4.is_none() || node.ipv6.is_none())
                .map_or(AccessParty::Address(address), AccessParty::Node),
        );
    }
    let name = word.trim_end_matches('.').to_lowercase();
    let label = name.strip_suffix(&format!(".{}", state.settings().base_domain)).unwrap_or(&name);
    if let Some(node) = state.node_by_name(label) {
        return Some(AccessParty::Node(node));
    }
    if let Some(service) = state.service_by_label(api::services::label(label)) {
        return Some(AccessParty::Service(service, None));
    }
    Some(AccessParty::Node(state.node(state_machine::NodeId(word.parse().ok()?))?))
}

/// The same, or the first node of a user or tag.
fn find<'a>(state: &'a State, word: &str) -> Result<AccessParty<'a>, String> {
    if let Some(party) = find_one(state, word) {
        return Ok(party);
    }
    let word = word.trim().trim_matches(['[', ']']);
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
            let named = several.iter().map(|(user, node)| format!("{} ({})", user.shown_name(), node.given_name));
            let named = named.collect::<Vec<_>>().join(", ");
            Err(format!("{word:?} matches several users; specify a node of the intended user: {named}"))
        }
    }
}

/// `host`, `host:port`, `[v6]:port`; several colons without brackets are an address.
pub(super) fn split_port(text: &str) -> Result<(&str, Option<u16>), String> {
    let text = text.trim();
    if text.parse::<IpAddr>().is_ok() {
        return Ok((text, None));
    }
    let (host, port) = match text.rsplit_once(':') {
        Some((host, port)) if !text.ends_with(']') && !["tag", "svc", "group", "autogroup"].contains(&host) => {
            (host, port)
        }
        _ => return Ok((text, None)),
    };
    if port == "*" {
        return Ok((host, None));
    }
    match port.parse() {
        Ok(0) => Err("the port must be at least 1".to_owned()),
        Ok(port) => Ok((host, Some(port))),
        Err(_) => Err(format!("{port:?} is not a port; use a destination such as {host}:443")),
    }
}

pub(super) fn read_protocol(word: &str) -> Result<u8, String> {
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
            ("svc:web", "svc:web", None),
            ("svc:web:443", "svc:web", Some(443)),
        ] {
            assert_eq!(split_port(text).unwrap(), (host, port), "{text}");
        }
        for text in ["web1:ssh", "web1:0", "web1:70000"] {
            assert!(split_port(text).is_err(), "{text}");
        }
    }
}
