//! Parses an ACL or a grant.

use std::{collections::BTreeMap, sync::Arc};

use serde_json::Value;

use super::{
    alias::{self, Alias, AliasError, DefinedNames},
    document::{Rule, Section, Target, Traffic},
    fields::{ObjectFields, entries, list},
    ports::{self, PolicyPorts, WITH_PORTS},
    postures,
    read::PolicyReader,
    tree::{LocatedValue, TreeValue},
};
use crate::{
    attribute_effects::{APP_CONNECTORS, is_own_capability},
    compile::filter::{COUNTERPARTS, FILE_SEND, FILE_SHARING_TARGET},
    edition::PolicyEdition,
    error::ReadError,
};

/// `{"action": "accept", "proto": "tcp", "src": […], "dst": ["host:ports"]}`.
pub(crate) fn acl(
    reader: &mut PolicyReader,
    names: &DefinedNames,
    index: usize,
    value: &LocatedValue,
) -> Result<Rule, ReadError> {
    let mut fields = reader.fields(value, "an ACL")?;
    match fields.text("action")? {
        Some(("accept", _)) => {}
        Some((action, _)) if reader.edition >= PolicyEdition::Second && action.eq_ignore_ascii_case("accept") => {}
        Some((action, at)) => {
            return Err(ReadError::new(at, format!("action={action:?} is not supported"))
                .hint("write \"accept\": traffic that no rule accepts is denied"));
        }
        None if reader.edition >= PolicyEdition::Third && !entries(value, "an ACL")?.is_empty() => {
            reader.warn(
                value.at,
                "an ACL without an action is treated as accept, as in Headscale: add \"action\": \"accept\"".into(),
            );
        }
        None => {
            return Err(ReadError::new(value.at, "action=\"\" is not supported").hint("write \"action\": \"accept\""));
        }
    }
    let given = (fields.take("proto")?, fields.take("protocol")?);
    let protocol = protocol(reader.edition, given.0.or(given.1))?;
    let sources = sources(reader, names, &mut fields, ["src", "users"])?;
    let mut targets = Vec::new();
    let mut given = fields.texts("dst")?;
    given.extend(fields.texts("ports")?);
    for (word, at) in given {
        targets.push(target(reader, names, word, at, protocol)?);
    }
    let postures = postures::of_rule(reader, &names.postures, &mut fields)?;
    fields.finish()?;
    let traffic = vec![Traffic { protocol, ports: Vec::new() }];
    let rule = Rule {
        at: value.at,
        section: Section::Acls,
        index,
        sources,
        targets,
        traffic,
        app: Arc::default(),
        via: Vec::new(),
        postures,
    };
    // `*` as a source means users' nodes here: tagged nodes have no `autogroup:self`.
    check_self_targets(&rule, |alias| *alias == Alias::Wildcard)?;
    Ok(rule)
}

/// `{"src": […], "dst": […], "ip": ["tcp:443"], "app": {…}, "via": ["tag:router"]}`.
pub(crate) fn grant(
    reader: &mut PolicyReader,
    names: &DefinedNames,
    index: usize,
    value: &LocatedValue,
) -> Result<Rule, ReadError> {
    let mut fields = reader.fields(value, "a grant")?;
    let sources = sources(reader, names, &mut fields, ["src", "src"])?;
    let mut targets = Vec::new();
    for (word, at) in fields.texts("dst")? {
        targets.push(Target { alias: destination(reader, names, word, at, Section::Grants)?, ports: Vec::new() });
    }
    let mut traffic: Vec<Traffic> = Vec::new();
    for (word, at) in fields.texts("ip")? {
        let (protocol, ports) = traffic_of(reader.edition, word).map_err(|message| ReadError::new(at, message))?;
        if lacks_ports(protocol, &ports) {
            let effect = "clients ignore ports for ICMP, and block other such protocols";
            reader.warn(at, format!("ip={word:?}: this protocol has no ports: {effect}; use * as the port"));
        }
        match traffic.iter_mut().find(|traffic| traffic.protocol == protocol) {
            Some(traffic) => traffic.ports.extend(ports),
            None => traffic.push(Traffic { protocol, ports }),
        }
    }
    let app = Arc::new(app(reader, fields.take("app")?, AppPlace::Grant)?);
    if traffic.is_empty() && app.is_empty() {
        return Err(ReadError::new(value.at, "ip and app can not both be empty")
            .hint("write \"ip\": [\"*\"] to allow everything"));
    }
    if !app.is_empty() && targets.iter().any(|target| target.alias == Alias::Internet) {
        return Err(ReadError::new(value.at, "cannot use app grants with autogroup:internet"));
    }
    let mut via = Vec::new();
    for (word, at) in fields.texts("via")? {
        match names.tag_owners.contains_key(word) {
            true => via.push(word.to_owned()),
            false if word.starts_with("tag:") => {
                return Err(ReadError::new(at, format!("via: tag {word:?} not found")));
            }
            false => return Err(ReadError::new(at, format!("via can only be a tag, not {word:?}"))),
        }
    }
    if !via.is_empty() && !app.is_empty() {
        reader.warn(value.at, "app has no effect in a grant with via: move it to a separate grant".into());
    }
    let postures = postures::of_rule(reader, &names.postures, &mut fields)?;
    fields.finish()?;
    let rule = Rule { at: value.at, section: Section::Grants, index, sources, targets, traffic, app, via, postures };
    check_self_targets(&rule, |_| false)?;
    check_service_targets(reader, &rule)?;
    Ok(rule)
}

/// A service is reached at its hosts, and is not a node.
fn check_service_targets(reader: &mut PolicyReader, rule: &Rule) -> Result<(), ReadError> {
    let mut targets = rule.targets.iter().map(|target| &target.alias);
    let Some(service) = targets.find(|alias| matches!(alias, Alias::Service(_))) else { return Ok(()) };
    if !rule.via.is_empty() {
        return Err(ReadError::new(rule.at, format!("via cannot be used with the service {service}"))
            .hint("move the service to a grant without via"));
    }
    if let Some((name, _)) = COUNTERPARTS.iter().find(|(name, _)| rule.app.contains_key(*name)) {
        reader.warn(rule.at, format!("app {name:?} has no effect for the service {service}: it works between nodes"));
    }
    Ok(())
}

/// `autogroup:self` needs sources that are nodes of users.
fn check_self_targets(rule: &Rule, also: impl Fn(&Alias) -> bool) -> Result<(), ReadError> {
    let has_self = |alias: &Alias| {
        matches!(
            alias,
            Alias::User(_) | Alias::Domain(_) | Alias::OidcGroup(_) | Alias::Group(_) | Alias::Member | Alias::Role(_)
        )
    };
    let used = rule.targets.iter().any(|target| target.alias == Alias::SelfNodes);
    match !used || rule.sources.iter().all(|alias| has_self(alias) || also(alias)) {
        true => Ok(()),
        false => {
            let message = "autogroup:self can only be used with users, groups, or supported autogroups";
            Err(ReadError::new(rule.at, message).hint("write \"src\": [\"autogroup:member\"]"))
        }
    }
}

fn sources(
    reader: &mut PolicyReader,
    names: &DefinedNames,
    fields: &mut ObjectFields,
    spellings: [&'static str; 2],
) -> Result<Vec<Alias>, ReadError> {
    let mut words = fields.texts(spellings[0])?;
    if spellings[0] != spellings[1] {
        words.extend(fields.texts(spellings[1])?);
    }
    let mut sources = Vec::new();
    for (word, at) in words {
        match reader.alias(names, word, at) {
            Ok(Alias::SelfNodes | Alias::Internet) => {
                let message = format!("{word:?} not valid on the src side of a rule");
                return Err(ReadError::new(at, message));
            }
            Ok(Alias::Service(_)) => {
                return Err(ReadError::new(at, format!("{word:?} not valid on the src side of a rule"))
                    .hint("a service opens no connections: use the tag of its hosts"));
            }
            Ok(alias) => sources.push(alias),
            Err(AliasError { message, hint }) => {
                return Err(ReadError { hint, ..ReadError::new(at, format!("src={message}")) });
            }
        }
    }
    Ok(sources)
}

/// What `dst` may contain.
fn destination(
    reader: &mut PolicyReader,
    names: &DefinedNames,
    word: &str,
    at: u32,
    section: Section,
) -> Result<Alias, ReadError> {
    let alias = reader.alias(names, word, at).map_err(|AliasError { message, hint }| {
        let message = format!("dst={word:?}: {message}");
        ReadError { hint, ..ReadError::new(at, message) }
    })?;
    match &alias {
        Alias::AnyAddress => return Err(ReadError::new(at, "cannot use autogroup:danger-all as a dst")),
        Alias::Nets(nets) if nets.nets.has_exit_route() => {
            // Headscale refuses only the prefix itself, and only in grants.
            let is_allowed = section == Section::Acls || names.hosts.contains_key(word.trim());
            if !is_allowed || reader.edition < PolicyEdition::Third {
                let message = format!("dst {word:?}: to allow all IP addresses, use \"*\" or \"autogroup:internet\"");
                return Err(ReadError::new(at, message));
            }
            let includes = "includes all nodes and subnets; to allow only exit nodes, use autogroup:internet";
            reader.warn(at, format!("dst {word:?} {includes}"));
        }
        _ => {}
    }
    Ok(alias)
}

/// `host:ports`. The last colon is the separator, because tags and addresses contain colons as well.
fn target(
    reader: &mut PolicyReader,
    names: &DefinedNames,
    word: &str,
    at: u32,
    protocol: Option<u8>,
) -> Result<Target, ReadError> {
    let (host, ports) = word.trim().rsplit_once(':').unwrap_or((word, ""));
    let host = alias::without_brackets(reader.edition, host);
    let ports = ports::parse_list(reader.edition, ports).map_err(|message| {
        ReadError::new(at, format!("dst={word:?}: {message}"))
            .hint("write ports after the last colon: \"tag:server:22,80-90\" or \"tag:server:*\"")
    })?;
    if lacks_ports(protocol, &ports) {
        let message = format!("dst={word:?}: protocol {} has no ports", ports::protocol_name(protocol.unwrap_or(0)));
        return Err(ReadError::new(at, message).hint("write * for the ports"));
    }
    Ok(Target { alias: destination(reader, names, &host, at, Section::Acls)?, ports })
}

/// `*`, `443`, `tcp:443`, `udp:53-54`, `icmp:*`.
fn traffic_of(edition: PolicyEdition, word: &str) -> Result<(Option<u8>, Vec<PolicyPorts>), String> {
    let (protocol, ports) = match word.trim().rsplit_once(':') {
        Some((protocol, ports)) => (ports::parse_protocol(edition, protocol)?, ports),
        None => (None, word.trim()),
    };
    let ports = ports::parse_list(edition, ports)?;
    match lacks_ports(protocol, &ports) && edition < PolicyEdition::Third {
        true => Err(format!("ip={word:?}: this protocol has no ports: write * for them")),
        false => Ok((protocol, ports)),
    }
}

/// Whether ports are given for a protocol that has none.
fn lacks_ports(protocol: Option<u8>, ports: &[PolicyPorts]) -> bool {
    protocol.is_some_and(|protocol| !WITH_PORTS.contains(&protocol)) && ports != [PolicyPorts::ALL]
}

fn protocol(edition: PolicyEdition, value: Option<&LocatedValue>) -> Result<Option<u8>, ReadError> {
    match value {
        None => Ok(None),
        Some(LocatedValue { tree: TreeValue::Text(word), at }) => {
            let known = "write tcp, udp, icmp, sctp or a number up to 255";
            ports::parse_protocol(edition, word).map_err(|message| ReadError::new(*at, message).hint(known))
        }
        Some(LocatedValue { tree: TreeValue::Number(number), at }) => match number.as_u64() {
            Some(number @ 0..=255) if number > 0 || edition < PolicyEdition::Second => Ok(Some(number as u8)),
            _ => Err(ReadError::new(*at, format!("unknown protocol {number}"))),
        },
        Some(value) => Err(ReadError::new(value.at, format!("proto must be a string, not {}", value.kind()))),
    }
}

/// Capabilities under tailscale.com that policies may grant (`tailcfg.PeerCapability…`).
const TAILSCALE_CAPABILITIES: [&str; 9] = [
    "tailscale.com/cap/drive",
    "tailscale.com/cap/kubernetes",
    "tailscale.com/cap/relay",
    "tailscale.com/cap/tsidp",
    "tailscale.com/cap/webui",
    "tailscale.com/cap/golink",
    "tailscale.com/cap/secrets",
    "tailscale.com/cap/tailsql",
    APP_CONNECTORS,
];

/// Whether a capability of a grant lets its sources send files to its destinations. Clients have one name for each end
/// of a transfer, and both are needed, so either stands for both; unlike the other names, they are URLs.
pub fn is_taildrop_capability(name: &str) -> bool {
    [FILE_SEND, FILE_SHARING_TARGET].iter().any(|url| name == *url || url.strip_prefix("https://") == Some(name))
}

/// Where `app` is written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum AppPlace {
    Grant,
    NodeAttributes,
}

/// `{domain/path: [value, …]}`.
pub(crate) fn app(
    reader: &mut PolicyReader,
    given: Option<&LocatedValue>,
    place: AppPlace,
) -> Result<BTreeMap<String, Vec<Value>>, ReadError> {
    let mut app = BTreeMap::new();
    for (key, value) in given.map_or(Ok(&[][..]), |value| entries(value, "app"))? {
        let mut name = key.name.as_str();
        if is_taildrop_capability(name) && reader.edition >= PolicyEdition::Third {
            if place == AppPlace::NodeAttributes {
                return Err(ReadError::new(key.at, format!("app {name:?} is not valid in nodeAttrs"))
                    .hint("move it to a grant from the senders to the receivers"));
            }
            name = FILE_SEND;
        } else if let Err(what) = check_capability(name) {
            let is_plain = !name.is_empty() && !name.contains(|c: char| c.is_control() || c == '"' || c == '\\');
            let headscale_accepts =
                place == AppPlace::Grant && !name.contains("://") && !name.starts_with("tailscale.com/");
            if reader.edition < PolicyEdition::Third || !is_plain || !headscale_accepts {
                return Err(ReadError::new(key.at, format!("{name:?}: {what}")));
            }
            reader.warn(key.at, format!("{name:?} is granted, but Tailscale would reject it: {what}"));
        } else if name == APP_CONNECTORS {
            if place == AppPlace::Grant {
                reader.warn(key.at, format!("app {name:?} has no effect in a grant: move it to nodeAttrs"));
            }
        } else if place == AppPlace::NodeAttributes && !is_own_capability(name) {
            reader.warn(key.at, format!("app {name:?} has no effect in nodeAttrs: move it to a grant"));
        }
        let values = match value.is_null() {
            true => Vec::new(),
            false => list(value, name)?.iter().map(LocatedValue::to_json).collect(),
        };
        app.insert(name.to_owned(), values);
    }
    Ok(app)
}

fn check_capability(name: &str) -> Result<(), &'static str> {
    let (domain, path) = name.split_once('/').unwrap_or((name, ""));
    let is_domain = domain.contains('.') && domain.bytes().all(|c| c.is_ascii_alphanumeric() || b"-.".contains(&c));
    let is_path = !path.is_empty() && !path.bytes().any(|c| c.is_ascii_whitespace() || b"\"\\".contains(&c));
    if !is_domain || !is_path {
        return Err("capability name must have the form {domain}/{path}");
    }
    let is_tailscale = domain == "tailscale.com" || domain.ends_with(".tailscale.com");
    if is_tailscale && !TAILSCALE_CAPABILITIES.contains(&name) {
        return Err("capability name must not be in the tailscale.com domain");
    }
    Ok(())
}
