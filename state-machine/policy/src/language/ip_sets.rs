//! The section `ipsets`: sets of addresses, which may contain each other.

use std::{collections::BTreeMap, net::IpAddr};

use super::{
    alias::{Alias, DefinedNames},
    fields::{entries, texts},
    read::PolicyReader,
    tree::{LocatedKey, LocatedValue},
};
use crate::{
    budget::SET_PREFIXES_MAX,
    edition::PolicyEdition,
    error::ReadError,
    prefixes::Prefixes,
    ranges::{INTERNET, Ranges, RangesBuilder},
};

/// The maximum nesting of sets.
const DEPTH_MAX: usize = 20;

/// How many prefixes all sets together may copy from other sets.
const COPIED_MAX: usize = 100_000;

/// `"ipset:name": ["add 10.0.0.0/8", "remove host:x", "100.64.0.1", "add ipset:other"]`.
pub(crate) fn ip_sets(
    reader: &PolicyReader,
    names: &DefinedNames,
    value: Option<&LocatedValue>,
) -> Result<BTreeMap<String, Prefixes>, ReadError> {
    let given = value.map_or(Ok(&[][..]), |value| entries(value, "ipsets"))?;
    let by_name = given.iter().map(|(key, value)| (key.name.as_str(), value)).collect();
    let (edition, room) = (reader.edition, if reader.has_budget { SET_PREFIXES_MAX } else { usize::MAX });
    let mut sets = Sets { edition, names, by_name, read: BTreeMap::new(), open: Vec::new(), copied: 0, room };
    for (LocatedKey { at, name }, _) in given {
        if name.strip_prefix("ipset:").is_none_or(str::is_empty) {
            return Err(ReadError::new(*at, format!("ipsets[{name:?}]: names must start with \"ipset:\"")));
        }
        sets.read(name)?;
    }
    Ok(sets.read.into_iter().map(|(name, nets)| (name.to_owned(), nets)).collect())
}

struct Sets<'a> {
    edition: PolicyEdition,
    names: &'a DefinedNames,
    by_name: BTreeMap<&'a str, &'a LocatedValue>,
    read: BTreeMap<&'a str, Prefixes>,
    /// The sets that are being resolved, to detect cycles.
    open: Vec<&'a str>,
    copied: usize,
    /// How many more prefixes the sets may have.
    room: usize,
}

impl<'a> Sets<'a> {
    fn read(&mut self, set: &'a str) -> Result<(), ReadError> {
        let Some(value) = self.by_name.get(set).copied().filter(|_| !self.read.contains_key(set)) else {
            return Ok(());
        };
        self.open.push(set);
        let (mut ranges, mut is_internet) = (RangesBuilder::default(), false);
        for (entry, at) in texts(value, set)? {
            let (remove, word) = match entry.trim().split_once(' ') {
                Some(("add", word)) => (false, word.trim()),
                Some(("remove", word)) => (true, word.trim()),
                _ => (false, entry.trim()),
            };
            let operand = self.operand(set, entry, word, at)?;
            if word == "autogroup:internet" {
                is_internet = !remove;
            }
            is_internet |= !remove && self.read.get(word).is_some_and(Prefixes::is_internet);
            match remove {
                false => ranges.add(&operand),
                true => ranges.remove(&operand),
            }
        }
        self.open.pop();
        let nets: Prefixes = ranges.finish().each_prefix().take(self.room.saturating_add(1)).collect();
        self.room = self.room.checked_sub(nets.len()).ok_or_else(|| {
            let message = format!("ipsets[{set:?}]: all sets together expand to more than {SET_PREFIXES_MAX} prefixes");
            ReadError::new(value.at, message).hint("one range or removal can take 250 prefixes: write prefixes instead")
        })?;
        self.read.insert(set, if is_internet { nets.of_internet() } else { nets });
        Ok(())
    }

    fn operand(&mut self, set: &str, entry: &str, word: &'a str, at: u32) -> Result<Ranges, ReadError> {
        let wrong = |what: &str| ReadError::new(at, format!("ipsets[{set:?}]: {entry:?}: {what}"));
        if self.edition >= PolicyEdition::Second && word.starts_with("ipset:") {
            return self.other(word).map_err(|why| match why {
                NestedSetError::Fault(fault) => fault,
                NestedSetError::Wrong(what) => wrong(what),
            });
        }
        match (word.split_once('-'), self.names.alias(word)) {
            (_, Ok((Alias::Nets(nets), _))) => Ok(Ranges::of(&nets.nets)),
            (_, Ok((Alias::Internet, _))) if self.edition >= PolicyEdition::Fifth => Ok(INTERNET.clone()),
            (Some((first, last)), _) => {
                let ends = (first.trim().parse::<IpAddr>(), last.trim().parse::<IpAddr>());
                let (Ok(first), Ok(last)) = ends else { return Err(wrong("invalid address")) };
                Ranges::between(first, last).ok_or_else(|| wrong("the range ends before it begins"))
            }
            _ => Err(wrong("invalid address").hint("write add or remove, then an address, a prefix or host:name")),
        }
    }

    fn other(&mut self, set: &'a str) -> Result<Ranges, NestedSetError> {
        if !self.by_name.contains_key(set) {
            return Err(NestedSetError::Wrong("ipset not found"));
        }
        if self.open.contains(&set) {
            return Err(NestedSetError::Wrong("the set would contain itself"));
        }
        if self.open.len() >= DEPTH_MAX {
            return Err(NestedSetError::Wrong("ipsets are nested too deeply"));
        }
        self.read(set).map_err(NestedSetError::Fault)?;
        let nets = self.read.get(set).map(|nets| &nets[..]).unwrap_or_default();
        self.copied += nets.len();
        match self.copied > COPIED_MAX {
            true => Err(NestedSetError::Wrong("ipsets refer to each other too often")),
            false => Ok(Ranges::of(nets)),
        }
    }
}

/// Why a nested set cannot be used.
enum NestedSetError {
    /// It has an error itself.
    Fault(ReadError),
    /// It is not allowed here.
    Wrong(&'static str),
}
