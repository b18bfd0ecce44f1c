//! Parses an entry of `nodeAttrs`, and warns about each part of it that has no effect.

use std::sync::Arc;

use ipnet::IpNet;

use super::{
    alias::{self, Alias, DefinedNames},
    app_connectors,
    document::NodeAttributes,
    fields::ObjectFields,
    read::PolicyReader,
    rules::{self, AppPlace},
    tree::LocatedValue,
};
use crate::{
    app_connector::ConnectorApp,
    attribute_effects::{AttributeEffect, NextDns, Requirement, SUGGEST_EXIT_NODE, effect_of, nearest_attribute},
    edition::PolicyEdition,
    error::{ReadError, or_convert},
    ranges::overlap,
};

/// `{"target": […], "attr": […], "app": {…}, "ipPool": […]}`. Adds the apps that it defines to `apps`.
pub(crate) fn entry(
    reader: &mut PolicyReader,
    names: &DefinedNames,
    value: &LocatedValue,
    apps: &mut Vec<ConnectorApp>,
) -> Result<NodeAttributes, ReadError> {
    let mut fields = reader.fields(value, "an entry of nodeAttrs")?;
    let mut targets = Vec::new();
    for (word, at) in fields.texts("target")? {
        let wrong = |message: String| ReadError::new(at, message);
        match reader.alias(names, word, at) {
            Ok(alias @ (Alias::SelfNodes | Alias::Internet | Alias::AnyAddress | Alias::Service(_))) => {
                return Err(wrong(format!("{alias} not valid as a target of nodeAttrs")));
            }
            Ok(alias) => targets.push(alias),
            Err(error) => return Err(ReadError { hint: error.hint, ..wrong(error.message) }),
        }
    }
    let targets: Arc<[Alias]> = targets.into();
    if targets.is_empty() {
        reader.warn(value.at, "this entry of nodeAttrs has no effect: it has no target".into());
    }
    let attributes = attributes(reader, &mut fields, &targets)?;
    let capabilities = fields.take("app")?;
    let app = rules::app(reader, capabilities, AppPlace::NodeAttributes)?;
    if let Some(capabilities) = capabilities {
        app_connectors::read(reader, names, (capabilities, &targets), apps)?;
    }
    let pools = pools(reader, &mut fields, &targets)?;
    fields.finish()?;
    Ok(NodeAttributes { at: value.at, targets, attributes, app, pools })
}

fn attributes(
    reader: &mut PolicyReader,
    fields: &mut ObjectFields,
    targets: &[Alias],
) -> Result<Vec<String>, ReadError> {
    let given = fields.texts("attr")?;
    let first_profile = given.iter().filter_map(|(word, _)| NextDns::profile_in(word)).min();
    let is_for_all = targets.contains(&Alias::Wildcard);
    let mut attributes = Vec::new();
    for &(word, at) in &given {
        if word.trim().is_empty() {
            return Err(ReadError::new(at, "attr values cannot be empty"));
        }
        if word.contains(['"', '\\']) || word.chars().any(char::is_control) {
            return Err(ReadError::new(
                at,
                format!("attr {word:?}: quotes, backslashes and control characters are not allowed"),
            ));
        }
        match effect_of(word) {
            Some(AttributeEffect::Harms(why)) if reader.edition >= PolicyEdition::Third => {
                return Err(
                    ReadError::new(at, format!("attr {word:?} is not allowed: {why}")).hint(or_convert("remove it"))
                );
            }
            Some(AttributeEffect::Harms(_)) => {
                reader.withheld.push((at, word.to_owned()));
                continue;
            }
            Some(AttributeEffect::Works) => {}
            Some(AttributeEffect::Needs(requirement)) => reader.require(at, format!("attr {word:?}"), requirement),
            Some(AttributeEffect::Nothing(why)) => {
                reader.warn(at, format!("attr {word:?} has no effect in hsraft: {why}"))
            }
            None if reader.has_room_for_warnings() => reader.warn(at, unknown(word)),
            None => {}
        }
        if word == SUGGEST_EXIT_NODE && !is_for_all {
            let why = "clients are always offered every approved exit node that they are allowed to use";
            reader.warn(at, format!("attr {word:?} is not needed in hsraft: {why}"));
        }
        if let Some((profile, first)) = NextDns::profile_in(word).zip(first_profile) {
            if profile != first {
                reader.warn(
                    at,
                    format!("attr {word:?} has no effect: a node can have only one profile, and {first} is used"),
                );
            } else if !NextDns::is_usable(profile) {
                let why = "clients accept only hexadecimal IDs such as abc123, so their queries to NextDNS fail";
                reader.warn(at, format!("attr {word:?} is not a valid NextDNS profile: {why}"));
            }
        }
        if word == crate::DISABLE_HYBRID_HANDSHAKES {
            reader
                .warn(at, format!("attr {word:?} turns off post-quantum WireGuard for all nodes, whatever its target"));
        }
        attributes.push(word.to_owned());
    }
    Ok(attributes)
}

fn unknown(word: &str) -> String {
    match nearest_attribute(word) {
        Some(known) => format!("attr {word:?} is unknown and has no effect: did you mean {known:?}?"),
        None => format!(
            "attr {word:?} is unknown: it is sent to the nodes, but has no effect in this server or in Tailscale 1.106; \
             name your own attributes like example.com/cap/name"
        ),
    }
}

fn pools(reader: &mut PolicyReader, fields: &mut ObjectFields, targets: &[Alias]) -> Result<Vec<IpNet>, ReadError> {
    let given = fields.texts("ipPool")?;
    let mut pools = Vec::new();
    for &(word, at) in &given {
        let net = alias::net(word).ok_or_else(|| ReadError::new(at, format!("ipPool: {word:?}: invalid prefix")))?;
        if reader.edition >= PolicyEdition::Second {
            check_pool(&net).map_err(|what| {
                let hint = "use a part of 100.64.0.0/10 without 100.100.0.0/24, 100.100.100.0/24 and 100.115.92.0/23";
                ReadError::new(at, format!("IPPool({}): {what}", word.trim())).hint(hint)
            })?;
        }
        reader.require(at, format!("ipPool {word:?}"), Requirement::Prefix(net));
        pools.push(net);
    }
    if let Some(Alias::Nets(named)) = targets.iter().find(|target| matches!(target, Alias::Nets(_)))
        && let Some((_, at)) = given.first()
    {
        reader.warn(
            *at,
            format!(
                "ipPool: {:?} is an address, which cannot match a node that has not been assigned one yet",
                named.name
            ),
        );
    }
    Ok(pools)
}

/// Pools must be inside the range that clients accept, and outside the addresses that Tailscale reserves ("Reserved IP
/// addresses" in its documentation).
fn check_pool(net: &IpNet) -> Result<(), &'static str> {
    let known = |text: &str| text.parse::<IpNet>().expect("a prefix");
    if ["100.100.0.0/24", "100.100.100.0/24", "100.115.92.0/23"].iter().any(|reserved| overlap(&known(reserved), net)) {
        return Err("network within reserved range");
    }
    match ["100.64.0.0/10", "fd7a:115c:a1e0::/48"].iter().any(|tailnet| known(tailnet).contains(net)) {
        true => Ok(()),
        false => Err("network outside of 100.64.0.0/10"),
    }
}
