//! `/api/v1/cluster/nodes`: nodes that fit a search, sorted, a page at a time, with counts.
//!
//! Ten thousand nodes are looked through for each answer; only the page that is shown is written.

use std::{
    borrow::Cow,
    cmp::Ordering,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use api::types::moment;
use axum::Json as Reply;
use ipnet::IpNet;
use serde::Serialize;
use state_machine::{Node, NodeId, PreAuthKeyId, State, Timestamp, UserId};

use super::Named;
use crate::{
    Api,
    request::{Query, Shared, number},
    status::ApiError,
    v1::{users, warnings},
};

const LIMIT: usize = 100;
const LIMIT_MAX: usize = 1_000;
const FACETS_MAX: usize = 500;
/// A key that ends within this time counts as expiring.
const EXPIRES_SOON: Duration = Duration::from_secs(14 * 24 * 3600);

/// A node as a row of a list.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct NodeRow {
    id: String,
    name: String,
    hostname: String,
    /// The owner; none: it belongs to its tags.
    user: Option<Named>,
    tags: BTreeSet<String>,
    addresses: Vec<String>,
    os: String,
    client_version: String,
    online: bool,
    #[serde(with = "moment")]
    last_seen: Option<Timestamp>,
    #[serde(with = "moment")]
    created_at: Option<Timestamp>,
    #[serde(with = "moment")]
    expiry: Option<Timestamp>,
    expired: bool,
    ephemeral: bool,
    unapproved: bool,
    /// Its user is suspended.
    suspended: bool,
    offered_routes: BTreeSet<IpNet>,
    approved_routes: BTreeSet<IpNet>,
    served_routes: BTreeSet<IpNet>,
    /// How many its client reports.
    warnings: usize,
}

impl NodeRow {
    pub(super) fn of(state: &State, node: &Node) -> NodeRow {
        let expired = state.is_expired(node.id);
        let primary = state.primaries().iter().filter(|(_, by)| **by == node.id).map(|(route, _)| *route);
        let exit = node.enabled_routes().filter(|route| route.prefix_len() == 0);
        let (v4, v6) = (node.ipv4.map(|address| address.to_string()), node.ipv6.map(|address| address.to_string()));
        NodeRow {
            id: node.id.to_string(),
            name: node.given_name.clone(),
            hostname: node.hostname.clone(),
            user: owner(state, node).map(Named::user),
            tags: node.tags.clone(),
            addresses: v4.into_iter().chain(v6).collect(),
            os: node.hostinfo.os.clone(),
            client_version: node.hostinfo.ipn_version.clone(),
            online: state.is_online(node.id),
            last_seen: state.presence(node.id).and_then(|presence| presence.last_seen),
            created_at: Some(node.created_at),
            expiry: node.expiry,
            expired,
            ephemeral: node.ephemeral,
            unapproved: node.unapproved,
            suspended: node.suspended,
            offered_routes: node.hostinfo.routable_ips.clone(),
            approved_routes: node.approved_routes.clone(),
            served_routes: if expired { BTreeSet::new() } else { primary.chain(exit).collect() },
            warnings: warnings::of(node).len(),
        }
    }
}

fn owner<'a>(state: &'a State, node: &Node) -> Option<&'a state_machine::User> {
    node.user.filter(|_| !node.is_tagged()).and_then(|id| state.user(id)).map(|user| &**user)
}

/// A page of them.
#[derive(Debug, Serialize)]
pub(crate) struct NodePage {
    revision: String,
    /// How many fit.
    total: usize,
    counts: NodeCounts,
    nodes: Vec<NodeRow>,
    #[serde(skip_serializing_if = "Option::is_none")]
    facets: Option<Facets>,
}

/// How many fit apart from the wanted state, by state.
#[derive(Debug, Default, Serialize)]
struct NodeCounts {
    all: usize,
    #[serde(flatten)]
    by_state: BTreeMap<&'static str, usize>,
}

/// What a list can be narrowed by, the most frequent first.
#[derive(Debug, Serialize)]
struct Facets {
    users: Vec<UserCount>,
    tags: Vec<Count>,
    systems: Vec<Count>,
}

#[derive(Debug, Serialize)]
struct UserCount {
    #[serde(flatten)]
    user: Named,
    count: usize,
}

#[derive(Debug, Serialize)]
struct Count {
    name: String,
    count: usize,
}

/// The states a node can be in; several at once.
const STATES: [&str; 7] = ["online", "offline", "expired", "expiring", "unapproved", "routes", "warnings"];

fn is_in(state: &State, node: &Node, now: Timestamp) -> [bool; STATES.len()] {
    let (online, expired) = (state.is_online(node.id), state.is_expired(node.id));
    let offers_more = node.hostinfo.routable_ips.iter().any(|route| !node.approved_routes.contains(route));
    [
        online,
        !online,
        expired,
        !expired && node.expiry.is_some_and(|expiry| expiry <= now.after(EXPIRES_SOON)),
        node.unapproved,
        offers_more,
        !node.debug_flags.is_empty() || !node.health.is_empty(),
    ]
}

/// What a node must have, apart from its state.
struct Filter {
    /// In small letters.
    words: Vec<String>,
    ids: Option<BTreeSet<NodeId>>,
    user: Option<UserId>,
    tag: Option<String>,
    os: Option<String>,
    pre_auth_key: Option<PreAuthKeyId>,
}

impl Filter {
    fn of(state: &State, query: &Query) -> Result<Filter, ApiError> {
        let id = |text: &str| number("node", text).map(NodeId);
        let ids = query.get("ids").map(|text| text.split(',').map(id).collect::<Result<_, _>>()).transpose()?;
        let user = |text: &str| match text.parse() {
            Ok(id) => Ok(UserId(id)),
            Err(_) => users::find(state, text).map(|user| user.id),
        };
        Ok(Filter {
            words: query.get("search").unwrap_or_default().to_lowercase().split_whitespace().map(Into::into).collect(),
            ids,
            user: query.get("user").map(user).transpose()?,
            tag: query.get("tag").map(Into::into),
            os: query.get("os").map(Into::into),
            pre_auth_key: query
                .get("preAuthKey")
                .map(|text| number("pre-auth key", text))
                .transpose()?
                .map(PreAuthKeyId),
        })
    }

    fn fits(&self, state: &State, node: &Node, text: &mut String) -> bool {
        self.ids.as_ref().is_none_or(|ids| ids.contains(&node.id))
            && (self.user.is_none() || (!node.is_tagged() && node.user == self.user))
            && self.tag.as_ref().is_none_or(|tag| node.tags.contains(tag))
            && self.os.as_ref().is_none_or(|os| node.hostinfo.os == *os)
            && (self.pre_auth_key.is_none() || node.pre_auth_key == self.pre_auth_key)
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

/// What a list is sorted by.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum SortKey<'a> {
    Number(u128),
    Text(Cow<'a, str>),
    /// A name, and behind it another.
    Pair(&'a str, &'a str),
}

const SORTS: [&str; 7] = ["name", "owner", "address", "system", "expires", "seen", "created"];

fn sort_key<'a>(state: &'a State, node: &'a Node, sort: &str) -> SortKey<'a> {
    let time = |at: Option<Timestamp>, otherwise: u128| SortKey::Number(at.map_or(otherwise, |at| at.0.into()));
    match sort {
        "owner" if node.is_tagged() => {
            SortKey::Text(node.tags.iter().map(String::as_str).collect::<Vec<_>>().join(",").into())
        }
        "owner" => SortKey::Text(owner(state, node).map_or("", |user| &user.name).to_lowercase().into()),
        "address" => SortKey::Number(match (node.ipv4, node.ipv6) {
            (Some(address), _) => address.to_bits().into(),
            (None, address) => address.map_or(u128::MAX, std::net::Ipv6Addr::to_bits),
        }),
        "system" => SortKey::Pair(&node.hostinfo.os, &node.hostinfo.ipn_version),
        // Never is later than any moment, and who is online was seen last.
        "expires" => time(node.expiry, u128::MAX),
        "seen" if state.is_online(node.id) => SortKey::Number(u128::MAX),
        "seen" => time(state.presence(node.id).and_then(|presence| presence.last_seen), 0),
        "created" => time(Some(node.created_at), 0),
        _ => SortKey::Text(node.given_name.as_str().into()),
    }
}

/// `GET /cluster/nodes`.
pub(crate) async fn list(Shared(api): Shared<Api>, query: Query) -> Result<Reply<NodePage>, ApiError> {
    let state = api.read(&query).await?;
    page(&state, &query, api.now()).map(Reply)
}

fn page(state: &State, query: &Query, now: Timestamp) -> Result<NodePage, ApiError> {
    let filter = Filter::of(state, query)?;
    let wanted = query.get("state").map(|text| one_of("state", text, &STATES)).transpose()?;
    let sort = SORTS[query.get("sort").map(|text| one_of("sort", text, &SORTS)).transpose()?.unwrap_or_default()];
    let is_descending = match query.get("order") {
        None | Some("asc") => false,
        Some("desc") => true,
        Some(other) => return Err(ApiError::invalid(format!("order is {other:?}; it can be asc or desc"))),
    };
    let count = |name: &str| query.get(name).map(|text| number(name, text)).transpose();
    let offset = count("offset")?.map_or(0, |offset| usize::try_from(offset).unwrap_or(usize::MAX));
    let limit = count("limit")?.map_or(LIMIT, |limit| usize::try_from(limit).unwrap_or(usize::MAX).min(LIMIT_MAX));

    let (mut all, mut counts, mut text) = (0, [0; STATES.len()], String::new());
    let mut found: Vec<(SortKey, &Node)> = Vec::new();
    let seen = || state.nodes().values();
    for node in seen().filter(|node| filter.fits(state, node, &mut text)) {
        let states = is_in(state, node, now);
        all += 1;
        for (count, is_so) in counts.iter_mut().zip(states) {
            *count += usize::from(is_so);
        }
        if wanted.is_none_or(|wanted| states[wanted]) {
            found.push((sort_key(state, node, sort), node));
        }
    }
    let total = found.len();
    let compare = |(a, one): &(SortKey, &Node), (b, other): &(SortKey, &Node)| -> Ordering {
        let order = if is_descending { b.cmp(a) } else { a.cmp(b) };
        order.then(one.id.cmp(&other.id))
    };
    // What lies behind the page need not be sorted.
    let end = offset.saturating_add(limit);
    if end < total {
        found.select_nth_unstable_by(end, compare);
        found.truncate(end);
    }
    found.sort_unstable_by(compare);
    Ok(NodePage {
        revision: state.revision().to_string(),
        total,
        counts: NodeCounts { all, by_state: STATES.into_iter().zip(counts).collect() },
        nodes: found.iter().skip(offset).map(|(_, node)| NodeRow::of(state, node)).collect(),
        facets: query.is_true("facets").then(|| facets(state, seen().map(|node| &**node))),
    })
}

/// The place of a text among those that are possible.
fn one_of(name: &str, text: &str, possible: &[&str]) -> Result<usize, ApiError> {
    let place = possible.iter().position(|known| *known == text);
    place.ok_or_else(|| ApiError::invalid(format!("{name} is {text:?}; it can be {}", possible.join(", "))))
}

fn facets<'a>(state: &'a State, nodes: impl Iterator<Item = &'a Node>) -> Facets {
    let (mut users, mut tags, mut systems) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
    for node in nodes {
        if let Some(user) = node.user.filter(|_| !node.is_tagged()) {
            *users.entry(user).or_default() += 1;
        }
        for tag in &node.tags {
            *tags.entry(tag.as_str()).or_default() += 1;
        }
        if !node.hostinfo.os.is_empty() {
            *systems.entry(node.hostinfo.os.as_str()).or_default() += 1;
        }
    }
    let count = |(name, count): (&str, usize)| Count { name: name.to_owned(), count };
    let users = most_frequent(users).into_iter();
    Facets {
        users: users.filter_map(|(id, count)| Some(UserCount { user: Named::user(state.user(id)?), count })).collect(),
        tags: most_frequent(tags).into_iter().map(count).collect(),
        systems: most_frequent(systems).into_iter().map(count).collect(),
    }
}

fn most_frequent<K>(counts: BTreeMap<K, usize>) -> Vec<(K, usize)> {
    let mut counts: Vec<(K, usize)> = counts.into_iter().collect();
    counts.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    counts.truncate(FACETS_MAX);
    counts
}
