//! Lists of nodes: written while they are read, in pages if requested.
//!
//! Ten thousand nodes are ten megabytes of JSON. They are written a few at a time, as fast as the caller reads them, so
//! that the first bytes leave at once, the whole list is never in memory, and other requests are served in between.

use std::{convert::Infallible, ops::Bound, sync::Arc};

use api::types::Node;
use axum::{
    body::{Body, Bytes},
    http::header,
    response::{IntoResponse, Response},
};
use futures::StreamExt;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use state_machine::{NodeId, State, Timestamp};

use super::filter::{Criteria, Filter, NodeState};
use crate::{status::ApiError, users};

/// Nodes that are written at a time: some sixty kilobytes.
const AT_A_TIME: usize = 64;

/// `lastSeen` of connected nodes moves in such steps, so that consoles that poll the list mostly get 304.
const LAST_SEEN_STEP_MS: u64 = 30_000;

/// The requested nodes of one state, in the order of their ids.
pub struct NodePages {
    state: Arc<State>,
    filter: Filter,
    /// The last one that was read, or behind which reading begins.
    after: NodeId,
    /// How many may still come; none: all.
    left: Option<u64>,
    /// When connected nodes were last seen.
    now: Timestamp,
}

/// Filters and paging options for listing nodes.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct NodeListQuery {
    /// List only the nodes of this user (name or id).
    pub user: Option<String>,
    /// Not in Headscale: words that must all occur in the node's names, addresses, tags, note, operating system or user.
    pub search: Option<String>,
    /// Not in Headscale: list only nodes in this state.
    pub state: Option<NodeState>,
    /// Not in Headscale: list only nodes with this tag.
    pub tag: Option<String>,
    /// Not in Headscale: list only nodes with this operating system.
    pub os: Option<String>,
    /// Not in Headscale: a client version such as `1.98` or `1.98.2`, or with a leading `<`, all older ones.
    pub version: Option<String>,
    /// Not in Headscale: list only nodes that have been offline for at least this many seconds.
    pub offline_for: Option<u64>,
    /// Not in Headscale: the page size.
    #[schemars(range(min = 1))]
    pub limit: Option<u64>,
    /// Not in Headscale: the `next` value of the previous page.
    pub after: u64,
}

/// The nodes that a query asks for.
pub fn asked(state: Arc<State>, query: &NodeListQuery, now: Timestamp) -> Result<NodePages, ApiError> {
    let owner = query.user.as_ref().map(|text| users::find(&state, text)).transpose()?.map(|user| user.id.to_string());
    if query.limit == Some(0) {
        return Err(ApiError::invalid(
            "limit is 0; set it to the number of nodes per page, or omit it to list all nodes",
        ));
    }
    let now = Timestamp(now.0 - now.0 % LAST_SEEN_STEP_MS).max(state.now());
    let criteria = Criteria {
        search: query.search.as_deref().unwrap_or_default(),
        state: query.state,
        user: owner.as_deref(),
        tag: query.tag.as_deref(),
        os: query.os.as_deref(),
        version: query.version.as_deref(),
        offline_for: query.offline_for,
        ..Criteria::default()
    };
    Ok(NodePages {
        filter: Filter::of(&state, &criteria, now)?,
        state,
        after: NodeId(query.after),
        left: query.limit,
        now,
    })
}

impl NodePages {
    /// The next node, whether the caller may see it or not.
    fn peek(&self) -> Option<&Arc<state_machine::Node>> {
        let behind = (Bound::Excluded(self.after), Bound::Unbounded);
        let mut text = String::new();
        self.state
            .nodes()
            .range(behind)
            .map(|(_, node)| node)
            .find(|node| self.filter.fits(&self.state, node, &mut text))
    }

    /// Everything that the list depends on.
    pub fn version(&self) -> String {
        let NodePages { state, filter, after, left, now } = self;
        let program = env!("CARGO_PKG_VERSION");
        format!("{program} {} {} {now} {filter:?} {after} {left:?}", state.cluster_id(), state.revision())
    }

    /// `{"nodes": […]}`; with `next`, the id to go on after, when a page ends before the list does.
    pub fn written(self, name: &str) -> Response {
        self.written_as(name, |node| node)
    }

    /// The same with each node in another form.
    pub fn written_as<T: Serialize + 'static>(mut self, name: &str, form: fn(Node) -> T) -> Response {
        let mut first = format!("{{\"{name}\":[").into_bytes();
        let whole = self.write_some(&mut first, true, form);
        // A short list has a length, as every other answer.
        let body = match whole {
            true => Body::from(first),
            false => {
                let begun = futures::stream::once(async { Ok::<_, Infallible>(Bytes::from(first)) });
                let rest = futures::stream::unfold(Some(self), move |pages| async move {
                    let mut pages = pages?;
                    let mut piece = Vec::new();
                    let whole = pages.write_some(&mut piece, false, form);
                    Some((Ok(Bytes::from(piece)), (!whole).then_some(pages)))
                });
                Body::from_stream(begun.chain(rest))
            }
        };
        ([(header::CONTENT_TYPE, "application/json")], body).into_response()
    }

    /// Writes some nodes, and the end of the list when there are no more: then the answer is true.
    fn write_some<T: Serialize>(&mut self, piece: &mut Vec<u8>, mut first: bool, form: fn(Node) -> T) -> bool {
        for node in self.by_ref().take(AT_A_TIME) {
            if !std::mem::take(&mut first) {
                piece.push(b',');
            }
            serde_json::to_writer(&mut *piece, &form(node)).expect("nodes can be written as JSON");
        }
        let more = self.peek().is_some();
        if more && self.left != Some(0) {
            return false;
        }
        piece.push(b']');
        if more {
            piece.extend_from_slice(format!(",\"next\":\"{}\"", self.after).as_bytes());
        }
        piece.push(b'}');
        true
    }
}

impl Iterator for NodePages {
    type Item = Node;

    fn next(&mut self) -> Option<Node> {
        if self.left == Some(0) {
            return None;
        }
        let node = self.peek()?.clone();
        self.after = node.id;
        self.left = self.left.map(|left| left - 1);
        Some(super::v1::view(&self.state, &node, self.now))
    }
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;
    use state_machine::{ClientRegistration, Command, PreAuthKey, UserId};

    use super::*;
    use crate::{
        fake_cluster::FakeCluster,
        request::{from_pairs, pairs},
    };
    use api::types::Nodes;

    /// User ann with every third node, the rest of tags.
    fn tailnet(nodes: u16) -> Arc<State> {
        let cluster = FakeCluster::new();
        let [name, empty] = ["ann", ""].map(str::to_owned);
        let user =
            Command::CreateUser { name, display_name: empty.clone(), email: empty.clone(), profile_pic_url: empty };
        cluster.apply(user).unwrap();
        for (prefix, tags) in [("a", vec![]), ("t", vec!["tag:x".to_owned()])] {
            let key = PreAuthKey {
                prefix: prefix.repeat(12),
                reusable: true,
                user: Some(UserId(1)),
                tags: tags.into_iter().collect(),
                ..PreAuthKey::default()
            };
            cluster.apply(Command::CreatePreAuthKey { key }).unwrap();
        }
        for number in 1..=nodes {
            let mut key = [1; 32];
            key[..2].copy_from_slice(&number.to_be_bytes());
            let client = ClientRegistration {
                machine_key: tailcfg::MachineKey(key),
                node_key: tailcfg::NodeKey(key),
                hostname: format!("n{number}"),
                ..ClientRegistration::default()
            };
            let prefix = if number % 3 == 0 { "a" } else { "t" }.repeat(12);
            cluster.apply(Command::RegisterWithKey { client, prefix, secret_sha256: [0; 32] }).unwrap();
        }
        crate::backend::Backend::latest(&*cluster)
    }

    async fn read(state: &Arc<State>, query: &str) -> (Vec<u64>, Option<u64>) {
        let response = asked(state.clone(), &from_pairs(&pairs(query)).unwrap(), state.now()).unwrap().written("nodes");
        let body = response.into_body().collect().await.unwrap().to_bytes();
        let nodes: Nodes = serde_json::from_slice(&body).unwrap();
        let next = serde_json::from_slice::<serde_json::Value>(&body).unwrap().get("next").cloned();
        assert_eq!(next.as_ref().map(|next| next.is_string()), next.as_ref().map(|_| true));
        (nodes.nodes.iter().map(|node| node.id).collect(), nodes.next)
    }

    #[tokio::test]
    async fn pages_make_the_whole() {
        for count in [0, 1, 63, 64, 65, 200] {
            let state = tailnet(count);
            let all: Vec<u64> = (1..=u64::from(count)).collect();
            assert_eq!(read(&state, "").await, (all.clone(), None), "{count}");
            for limit in ["1", "7", "64", "1000"] {
                let (mut seen, mut after) = (Vec::new(), 0);
                loop {
                    let (page, next) = read(&state, &format!("limit={limit}&after={after}")).await;
                    assert!(page.len() as u64 <= limit.parse().unwrap());
                    seen.extend(page);
                    match next {
                        Some(next) => after = next,
                        None => break,
                    }
                }
                assert_eq!(seen, all, "{count} by {limit}");
            }
            let own: Vec<u64> = all.iter().copied().filter(|id| id % 3 == 0).collect();
            assert_eq!(read(&state, "user=ann").await, (own.clone(), None));
            let (page, next) = read(&state, "user=ann&limit=2").await;
            assert_eq!(page, own[..own.len().min(2)]);
            assert_eq!(next.is_some(), own.len() > 2);
        }
    }

    #[test]
    fn a_page_of_nothing_is_not_asked_for() {
        for (name, value) in [("limit", "0"), ("limit", "-1"), ("limit", "many"), ("after", "x"), ("user", "nobody")] {
            let query = from_pairs(&pairs(&format!("{name}={value}")));
            assert!(query.and_then(|query| asked(tailnet(1), &query, Timestamp(0))).is_err(), "{name}={value}");
        }
    }
}
