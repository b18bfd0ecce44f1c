//! Which nodes a search finds, for the console, the command line and the API alike.

use std::{collections::BTreeSet, time::Duration};

use schemars::JsonSchema;
use serde::Deserialize;
use state_machine::{ClientVersion, Node, NodeId, PreAuthKeyId, State, Timestamp, UserId};

use crate::{request::number, status::ApiError, users};

/// A key that ends within this time counts as expiring.
const EXPIRES_SOON: Duration = Duration::from_secs(14 * 24 * 3600);

pub(super) fn owner<'a>(state: &'a State, node: &Node) -> Option<&'a state_machine::User> {
    node.user.filter(|_| !node.is_tagged()).and_then(|id| state.user(id)).map(|user| &**user)
}

/// A state of a node. A node can be in several states at once.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum NodeState {
    Online,
    Offline,
    Expired,
    Expiring,
    Unapproved,
    /// The node is locked out by tailnet lock.
    Unsigned,
    /// The node advertises routes that are not approved.
    Routes,
    Warnings,
}

pub(super) fn states(state: &State, node: &Node, now: Timestamp) -> impl Iterator<Item = NodeState> {
    let expired = state.is_expired(node.id);
    [
        (if state.is_online(node.id) { NodeState::Online } else { NodeState::Offline }, true),
        (NodeState::Expired, expired),
        (NodeState::Expiring, !expired && node.expiry.is_some_and(|expiry| expiry <= now.after(EXPIRES_SOON))),
        (NodeState::Unapproved, node.unapproved),
        (NodeState::Unsigned, node.locked_out),
        (NodeState::Routes, node.hostinfo.routable_ips.iter().any(|route| !node.approved_routes.contains(route))),
        (NodeState::Warnings, !node.debug_flags.is_empty() || !node.health.is_empty()),
    ]
    .into_iter()
    .filter_map(|(state, is_so)| is_so.then_some(state))
}

/// A search as it was asked for.
#[derive(Default)]
pub(super) struct Criteria<'a> {
    pub search: &'a str,
    pub state: Option<NodeState>,
    pub user: Option<&'a str>,
    pub tag: Option<&'a str>,
    pub os: Option<&'a str>,
    pub version: Option<&'a str>,
    /// In seconds.
    pub offline_for: Option<u64>,
    pub pre_auth_key: Option<u64>,
    pub ids: Option<&'a str>,
}

#[derive(Debug)]
enum Versions {
    /// With a dot at the end, so that 1.10 is not the start of 1.106.
    StartingWith(String),
    Before(ClientVersion),
}

impl Versions {
    fn parse(text: &str) -> Result<Versions, ApiError> {
        let version = ClientVersion::parse(text.strip_prefix('<').unwrap_or(text));
        let why = || ApiError::invalid(format!("version is {text:?}; use a value such as 1.98, 1.98.2 or <1.98"));
        let version = version.ok_or_else(why)?;
        Ok(if text.starts_with('<') { Versions::Before(version) } else { Versions::StartingWith(format!("{text}.")) })
    }

    fn include(&self, version: &str) -> bool {
        match self {
            Versions::StartingWith(start) => format!("{}.", version.replace(['-', '+'], ".")).starts_with(start),
            Versions::Before(limit) => ClientVersion::parse(version).is_some_and(|version| version < *limit),
        }
    }
}

/// What a node must have.
#[derive(Debug)]
pub(super) struct Filter {
    /// In small letters.
    words: Vec<String>,
    state: Option<NodeState>,
    ids: Option<BTreeSet<NodeId>>,
    user: Option<UserId>,
    tag: Option<String>,
    os: Option<String>,
    versions: Option<Versions>,
    offline_for: Option<Duration>,
    pre_auth_key: Option<PreAuthKeyId>,
    now: Timestamp,
}

impl Filter {
    pub fn of(state: &State, criteria: &Criteria<'_>, now: Timestamp) -> Result<Filter, ApiError> {
        let id = |text: &str| number("node", text).map(NodeId);
        let user = |text: &str| match text.parse() {
            Ok(id) => Ok(UserId(id)),
            Err(_) => users::find(state, text).map(|user| user.id),
        };
        let tag = |tag: &str| if tag.starts_with("tag:") { tag.to_owned() } else { format!("tag:{tag}") };
        Ok(Filter {
            words: criteria.search.to_lowercase().split_whitespace().map(Into::into).collect(),
            state: criteria.state,
            ids: criteria.ids.map(|text| text.split(',').map(id).collect::<Result<_, _>>()).transpose()?,
            user: criteria.user.map(user).transpose()?,
            tag: criteria.tag.map(tag),
            os: criteria.os.map(str::to_owned),
            versions: criteria.version.map(Versions::parse).transpose()?,
            offline_for: criteria.offline_for.map(Duration::from_secs),
            pre_auth_key: criteria.pre_auth_key.map(PreAuthKeyId),
            now,
        })
    }

    pub fn fits(&self, state: &State, node: &Node, text: &mut String) -> bool {
        // A node that has never connected has been offline since it was created.
        let offline_for = || self.now.since(state.last_seen(node.id, self.now).unwrap_or(node.created_at));
        self.ids.as_ref().is_none_or(|ids| ids.contains(&node.id))
            && (self.user.is_none() || (!node.is_tagged() && node.user == self.user))
            && self.tag.as_ref().is_none_or(|tag| node.tags.contains(tag))
            && self.os.as_ref().is_none_or(|os| node.hostinfo.os.eq_ignore_ascii_case(os))
            && self.versions.as_ref().is_none_or(|versions| versions.include(&node.hostinfo.ipn_version))
            && self.offline_for.is_none_or(|least| !state.is_online(node.id) && offline_for() >= least)
            && (self.pre_auth_key.is_none() || node.pre_auth_key == self.pre_auth_key)
            && self.state.is_none_or(|wanted| states(state, node, self.now).any(|is_in| is_in == wanted))
            && self.has_words(state, node, text)
    }

    /// `text` is used again for each node.
    fn has_words(&self, state: &State, node: &Node, text: &mut String) -> bool {
        use std::fmt::Write;
        if self.words.is_empty() {
            return true;
        }
        text.clear();
        let mut add = |part: &str| {
            match part.is_ascii() {
                true => text.push_str(part),
                false => text.push_str(&part.to_lowercase()),
            }
            text.push('\n');
        };
        for part in [&node.given_name, &node.hostname, &node.note, &node.hostinfo.os, &node.hostinfo.ipn_version] {
            add(part);
        }
        node.tags.iter().for_each(|tag| add(tag));
        if let Some(user) = owner(state, node) {
            add(&user.name);
            add(&user.display_name);
            add(&user.email);
        }
        text.make_ascii_lowercase();
        // Formatting numbers costs more than all the rest, and most words cannot be part of one.
        let is_numeric = |word: &str| word.bytes().all(|byte| byte.is_ascii_hexdigit() || b".:".contains(&byte));
        if self.words.iter().any(|word| !is_numeric(word) && !text.contains(word.as_str())) {
            return false;
        }
        let _ = writeln!(text, "{}", node.id);
        if let Some(address) = node.ipv4 {
            let _ = writeln!(text, "{address}");
        }
        if let Some(address) = node.ipv6 {
            let _ = writeln!(text, "{address}");
        }
        self.words.iter().all(|word| text.contains(word.as_str()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_is_compared_by_its_numbers() {
        let finds = |text: &str| Versions::parse(text).ok().map(|it| it.include("1.106.5-t0123abcde"));
        assert_eq!(["1.106", "1.106.5", "<1.108", "<1.106.6"].map(finds), [Some(true); 4]);
        assert_eq!(["1.10", "1.106.50", "<1.106", "<1.98"].map(finds), [Some(false); 4]);
        assert_eq!(["", "new", ">1.2", "<"].map(finds), [None; 4]);
        assert!(!Versions::parse("<1.98").ok().unwrap().include(""), "an unknown version is not an old one");
    }
}
