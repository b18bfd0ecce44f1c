//! `/api/v1/cluster/nodes`: nodes that fit a search, sorted, a page at a time, with counts.
//!
//! Ten thousand nodes are looked through for each answer; only the page that is shown is written.

use std::{
    borrow::Cow,
    cmp::Ordering,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use api::types::Moment;
use axum::Json as Reply;
use ipnet::IpNet;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use state_machine::{Node, NodeId, PreAuthKeyId, State, Timestamp, UserId};

use crate::{
    context::Api,
    named::Named,
    request::{Query, Shared, number},
    status::ApiError,
    users,
};

const LIMIT: usize = 100;
const LIMIT_MAX: usize = 1_000;
const FACETS_MAX: usize = 500;
/// A key that ends within this time counts as expiring.
const EXPIRES_SOON: Duration = Duration::from_secs(14 * 24 * 3600);

/// A node, as shown in a list.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct NodeRow {
    id: String,
    name: String,
    hostname: String,
    /// The owner. Null for a tagged node.
    user: Option<Named>,
    tags: BTreeSet<String>,
    addresses: Vec<String>,
    os: String,
    client_version: String,
    online: bool,
    #[serde(with = "Moment")]
    last_seen: Option<Timestamp>,
    #[serde(with = "Moment")]
    created_at: Option<Timestamp>,
    #[serde(with = "Moment")]
    expiry: Option<Timestamp>,
    expired: bool,
    ephemeral: bool,
    unapproved: bool,
    /// Whether the node's user is suspended.
    suspended: bool,
    /// Whether tailnet lock is enabled, and no trusted key has signed the node.
    locked_out: bool,
    /// Whether the node has a trusted key of tailnet lock.
    signing: bool,
    offered_routes: BTreeSet<IpNet>,
    approved_routes: BTreeSet<IpNet>,
    served_routes: BTreeSet<IpNet>,
    /// Whether the node is a subnet router that is connected but fails its health probes. Another router takes over its
    /// routes, if there is one.
    unresponsive: bool,
    /// Whether several machines use the node's keys, usually because a machine was cloned.
    duplicated: bool,
    /// The number of warnings that the client reports.
    warnings: usize,
}

impl NodeRow {
    pub(super) fn of(state: &State, node: &Node, duplicated: &BTreeSet<NodeId>, now: Timestamp) -> NodeRow {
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
            last_seen: state.last_seen(node.id, now),
            created_at: Some(node.created_at),
            expiry: node.expiry,
            expired: state.is_expired(node.id),
            ephemeral: node.ephemeral,
            unapproved: node.unapproved,
            suspended: node.suspended,
            locked_out: node.locked_out,
            signing: crate::lock::is_signing(state, node),
            offered_routes: node.hostinfo.routable_ips.clone(),
            approved_routes: node.approved_routes.clone(),
            served_routes: super::v1::served(state, node),
            unresponsive: state.is_online(node.id) && state.presence(node.id).is_some_and(|it| it.unresponsive),
            duplicated: duplicated.contains(&node.id),
            warnings: health::nodes::of(state, node).len(),
        }
    }
}

fn owner<'a>(state: &'a State, node: &Node) -> Option<&'a state_machine::User> {
    node.user.filter(|_| !node.is_tagged()).and_then(|id| state.user(id)).map(|user| &**user)
}

/// A page of nodes.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NodePage {
    revision: String,
    /// The total number of matching nodes.
    total: usize,
    counts: NodeCounts,
    nodes: Vec<NodeRow>,
    #[serde(skip_serializing_if = "Option::is_none")]
    facets: Option<Facets>,
}

/// The number of matching nodes in each state, ignoring the state filter.
#[derive(Debug, Default, Serialize, JsonSchema)]
struct NodeCounts {
    all: usize,
    online: usize,
    offline: usize,
    expired: usize,
    expiring: usize,
    unapproved: usize,
    unsigned: usize,
    routes: usize,
    warnings: usize,
}

impl NodeCounts {
    fn of(&mut self, state: NodeState) -> &mut usize {
        match state {
            NodeState::Online => &mut self.online,
            NodeState::Offline => &mut self.offline,
            NodeState::Expired => &mut self.expired,
            NodeState::Expiring => &mut self.expiring,
            NodeState::Unapproved => &mut self.unapproved,
            NodeState::Unsigned => &mut self.unsigned,
            NodeState::Routes => &mut self.routes,
            NodeState::Warnings => &mut self.warnings,
        }
    }
}

/// The values by which the list can be filtered, the most frequent first.
#[derive(Debug, Serialize, JsonSchema)]
struct Facets {
    users: Vec<UserCount>,
    tags: Vec<Count>,
    systems: Vec<Count>,
}

#[derive(Debug, Serialize, JsonSchema)]
struct UserCount {
    #[serde(flatten)]
    user: Named,
    count: usize,
}

#[derive(Debug, Serialize, JsonSchema)]
struct Count {
    name: String,
    count: usize,
}

/// A state of a node. A node can be in several states at once.
#[derive(Clone, Copy, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum NodeState {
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

fn states(state: &State, node: &Node, now: Timestamp) -> impl Iterator<Item = NodeState> {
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

/// Filters and sort order for searching nodes.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct SearchQuery {
    /// Words that must all occur in the node's names, addresses, tags, note, operating system or user.
    search: String,
    state: Option<NodeState>,
    /// List only the nodes of this user (name or id).
    user: Option<String>,
    tag: Option<String>,
    os: Option<String>,
    /// The id of the pre-auth key with which the node was registered.
    pre_auth_key: Option<u64>,
    /// Comma-separated node ids.
    ids: Option<String>,
    sort: Sort,
    order: Order,
    offset: u64,
    /// The page size. The default is 100, and the maximum is 1,000.
    limit: Option<u64>,
    /// Also count the users, tags and operating systems of all nodes.
    facets: bool,
}

#[derive(Clone, Copy, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum Sort {
    #[default]
    Name,
    Owner,
    Address,
    System,
    Expires,
    Seen,
    Created,
}

#[derive(Clone, Copy, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum Order {
    #[default]
    Asc,
    Desc,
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
    fn of(state: &State, query: &SearchQuery) -> Result<Filter, ApiError> {
        let id = |text: &str| number("node", text).map(NodeId);
        let ids = query.ids.as_ref().map(|text| text.split(',').map(id).collect::<Result<_, _>>()).transpose()?;
        let user = |text: &str| match text.parse() {
            Ok(id) => Ok(UserId(id)),
            Err(_) => users::find(state, text).map(|user| user.id),
        };
        Ok(Filter {
            words: query.search.to_lowercase().split_whitespace().map(Into::into).collect(),
            ids,
            user: query.user.as_deref().map(user).transpose()?,
            tag: query.tag.clone(),
            os: query.os.clone(),
            pre_auth_key: query.pre_auth_key.map(PreAuthKeyId),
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

fn sort_key<'a>(state: &'a State, node: &'a Node, sort: Sort) -> SortKey<'a> {
    let time = |at: Option<Timestamp>, otherwise: u128| SortKey::Number(at.map_or(otherwise, |at| at.0.into()));
    match sort {
        Sort::Owner if node.is_tagged() => {
            SortKey::Text(node.tags.iter().map(String::as_str).collect::<Vec<_>>().join(",").into())
        }
        Sort::Owner => SortKey::Text(owner(state, node).map_or("", |user| &user.name).to_lowercase().into()),
        Sort::Address => SortKey::Number(match (node.ipv4, node.ipv6) {
            (Some(address), _) => address.to_bits().into(),
            (None, address) => address.map_or(u128::MAX, std::net::Ipv6Addr::to_bits),
        }),
        Sort::System => SortKey::Pair(&node.hostinfo.os, &node.hostinfo.ipn_version),
        // Never is later than any moment, and who is online was seen last.
        Sort::Expires => time(node.expiry, u128::MAX),
        Sort::Seen if state.is_online(node.id) => SortKey::Number(u128::MAX),
        Sort::Seen => time(state.presence(node.id).and_then(|presence| presence.last_seen), 0),
        Sort::Created => time(Some(node.created_at), 0),
        Sort::Name => SortKey::Text(node.given_name.as_str().into()),
    }
}

/// `GET /cluster/nodes`.
pub(crate) async fn list(Shared(api): Shared<Api>, query: Query<SearchQuery>) -> Result<Reply<NodePage>, ApiError> {
    let state = api.read(&query).await?;
    page(&state, &query, &api.backend.raft_view().duplicated_nodes(), api.now()).map(Reply)
}

fn page(
    state: &State,
    query: &SearchQuery,
    duplicated: &BTreeSet<NodeId>,
    now: Timestamp,
) -> Result<NodePage, ApiError> {
    let filter = Filter::of(state, query)?;
    let count = |number: u64| usize::try_from(number).unwrap_or(usize::MAX);
    let (offset, limit) = (count(query.offset), query.limit.map_or(LIMIT, count).min(LIMIT_MAX));

    let (mut counts, mut text) = (NodeCounts::default(), String::new());
    let mut found: Vec<(SortKey, &Node)> = Vec::new();
    let seen = || state.nodes().values();
    for node in seen().filter(|node| filter.fits(state, node, &mut text)) {
        counts.all += 1;
        let mut is_wanted = query.state.is_none();
        for is_in in states(state, node, now) {
            *counts.of(is_in) += 1;
            is_wanted |= query.state == Some(is_in);
        }
        if is_wanted {
            found.push((sort_key(state, node, query.sort), node));
        }
    }
    let total = found.len();
    let compare = |(a, one): &(SortKey, &Node), (b, other): &(SortKey, &Node)| -> Ordering {
        let order = if query.order == Order::Desc { b.cmp(a) } else { a.cmp(b) };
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
        counts,
        nodes: found.iter().skip(offset).map(|(_, node)| NodeRow::of(state, node, duplicated, now)).collect(),
        facets: query.facets.then(|| facets(state, seen().map(|node| &**node))),
    })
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
