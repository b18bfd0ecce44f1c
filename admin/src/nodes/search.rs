//! `/api/v1/cluster/nodes`: nodes that fit a search, sorted, a page at a time, with counts.
//!
//! Ten thousand nodes are looked through for each answer; only the page that is shown is written.

use std::{
    borrow::Cow,
    cmp::Ordering,
    collections::{BTreeMap, BTreeSet},
};

use api::types::Moment;
use axum::Json as Reply;
use ipnet::IpNet;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use state_machine::{ClientVersion, Node, NodeId, State, Timestamp};

use super::filter::{Criteria, Filter, NodeState, owner, states};
use crate::{
    context::Api,
    named::Named,
    request::{Query, Shared},
    status::ApiError,
};

const LIMIT: usize = 100;
const LIMIT_MAX: usize = 1_000;
const FACETS_MAX: usize = 500;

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
    /// Client versions, by their first two numbers.
    versions: Vec<Count>,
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
    /// A client version such as `1.98` or `1.98.2`, or with a leading `<`, all older ones.
    version: Option<String>,
    /// List only the nodes that have been offline for at least this many seconds.
    offline_for: Option<u64>,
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
    let criteria = Criteria {
        search: &query.search,
        user: query.user.as_deref(),
        tag: query.tag.as_deref(),
        os: query.os.as_deref(),
        version: query.version.as_deref(),
        offline_for: query.offline_for,
        pre_auth_key: query.pre_auth_key,
        ids: query.ids.as_deref(),
        // The counts are of all states.
        state: None,
    };
    let filter = Filter::of(state, &criteria, now)?;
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
    let mut versions = BTreeMap::new();
    for node in nodes {
        let version = &node.hostinfo.ipn_version;
        if let Some((end, _)) = version.match_indices('.').nth(1).filter(|_| ClientVersion::parse(version).is_some()) {
            *versions.entry(&version[..end]).or_default() += 1;
        }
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
        versions: most_frequent(versions).into_iter().map(count).collect(),
    }
}

fn most_frequent<K>(counts: BTreeMap<K, usize>) -> Vec<(K, usize)> {
    let mut counts: Vec<(K, usize)> = counts.into_iter().collect();
    counts.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    counts.truncate(FACETS_MAX);
    counts
}
