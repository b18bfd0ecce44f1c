//! The section `autoApprovers`: whose routes and services need no approval by hand.

use std::collections::BTreeMap;

use ipnet::IpNet;

use super::{
    alias::{self, Alias, DefinedNames},
    document::Document,
    fields::{entries, texts},
    names,
    read::PolicyReader,
    tree::{LocatedKey, LocatedValue},
};
use crate::{edition::PolicyEdition, error::ReadError};

/// `{"routes": {prefix: […]}, "exitNode": […], "services": {service or tag: […]}}`.
pub(crate) fn read(
    reader: &mut PolicyReader,
    names: &DefinedNames,
    value: &LocatedValue,
    document: &mut Document,
) -> Result<(), ReadError> {
    let mut fields = reader.fields(value, "autoApprovers")?;
    let mut routes: BTreeMap<IpNet, Vec<Alias>> = BTreeMap::new();
    for (key, value) in fields.take("routes")?.map_or(Ok(&[][..]), |value| entries(value, "routes"))? {
        let what = format!("autoApprovers.routes[{:?}]", key.name);
        let Some(net) = alias::net(key.name.trim()) else {
            return Err(
                ReadError::new(key.at, format!("{what}: invalid prefix")).hint("write a prefix, such as 10.0.0.0/8")
            );
        };
        for (word, at) in texts(value, &key.name)? {
            routes.entry(net).or_default().push(names::owner(reader, names, word, at, &what)?);
        }
    }
    document.approvers = routes.into_iter().collect();
    for (word, at) in fields.texts("exitNode")? {
        document.exit_approvers.push(names::owner(reader, names, word, at, "autoApprovers.exitNode")?);
    }
    match fields.take("services")? {
        None => {}
        Some(value) if reader.edition < PolicyEdition::Third => document.ignored_service_approvers = Some(value.at),
        Some(value) => {
            for (key, value) in entries(value, "services")? {
                let approvers = service_approvers(reader, names, key, value)?;
                document.service_approvers.entry(key.name.trim().to_owned()).or_default().extend(approvers);
            }
        }
    }
    fields.finish()
}

fn service_approvers(
    reader: &mut PolicyReader,
    names: &DefinedNames,
    key: &LocatedKey,
    value: &LocatedValue,
) -> Result<Vec<Alias>, ReadError> {
    let what = format!("autoApprovers.services[{:?}]", key.name);
    let parse = |word: &str, at: u32| match names.alias(word) {
        Ok((alias, _)) => Ok(alias),
        Err(error) => Err(ReadError { hint: error.hint, ..ReadError::new(at, format!("{what}: {}", error.message)) }),
    };
    if !["svc:", "tag:"].iter().any(|prefix| key.name.trim().starts_with(prefix)) {
        return Err(ReadError::new(key.at, format!("{what}: expected a service or a tag of services"))
            .hint("write \"svc:web\": [\"tag:web\"]"));
    }
    reader.mention(&parse(&key.name, key.at)?, key.at);
    let mut approvers = Vec::new();
    for (word, at) in texts(value, &key.name)? {
        match parse(word, at)? {
            alias @ (Alias::Tag(_) | Alias::Tagged) => {
                reader.mention(&alias, at);
                approvers.push(alias);
            }
            // They are not recorded as mentions: a stored policy names the same users at every feature level.
            Alias::User(_) | Alias::Domain(_) | Alias::Group(_) | Alias::Member | Alias::Role(_) => {
                reader.warn(at, format!("{what}: {word:?} approves no host: only tagged nodes can host a service"));
            }
            _ => return Err(ReadError::new(at, format!("{what}: {word:?} is not allowed here")).hint("use tags")),
        }
    }
    Ok(approvers)
}
