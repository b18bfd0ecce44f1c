//! `/api/v1/cluster/events`: what changes, while it changes, as server-sent events with the log index as id.
//!
//! | event | id | data |
//! |---|---|---|
//! | `change` | the index of the entry that made it | the record of the audit log: who, what, before, after |
//! | `online` | the index of the state it was read from | ids of all nodes that are online; once, at the beginning |
//! | `presence` | the same | one node that came or went since |
//! | `reset` | the same | changes since `Last-Event-ID` are not available any more: read everything again |
//!
//! `?kinds=` chooses among them, and among those of `live.rs` about members and nodes.
//!
//! Ids are the same on all members, so a client that loses its member continues at another one with `Last-Event-ID` (or
//! `?after=`) and misses no change. Nothing is buffered per client: each reads the states of this member at its own
//! pace.

use std::{
    collections::{BTreeSet, VecDeque},
    convert::Infallible,
    sync::Arc,
};

use api::{cluster::AuditRecord, types::Moment};
use axum::{
    http::{HeaderMap, HeaderName, HeaderValue, StatusCode},
    response::{
        IntoResponse, Response,
        sse::{Event, KeepAlive, Sse},
    },
};
use futures::{StreamExt, stream};
use imbl::ordmap::DiffItem;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;
use state_machine::{AuditRow, NodeId, State, Timestamp};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::{
    cluster::live::{EventKinds, LiveEvents, NodeIds, ServiceNames, StatusEvent, Waiting, keep_alive},
    context::Api,
    request::{Query, Shared, number},
    signature::{Output, Signature},
    status::ApiError,
};

/// Selects the events to stream.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct EventsQuery {
    /// The id of the last event that was received; the header `Last-Event-ID` takes precedence.
    after: Option<u64>,
    /// Comma-separated event names. The default is `change`, `online`, `presence` and `reset`.
    kinds: Option<String>,
    /// The maximum interval between messages, in seconds. The default is 15.
    #[schemars(range(min = 1, max = 60))]
    alive: Option<u64>,
}

/// The stream.
pub(crate) struct Events(Response);

impl IntoResponse for Events {
    fn into_response(self) -> Response {
        self.0
    }
}

impl Output for Events {
    /// OpenAPI 3.1 has no word for the events of a stream, so their data is described by an extension.
    fn describe(signature: &mut Signature<'_>) {
        let events = json!({
            "change": signature.schema::<AuditRecord>(),
            "online": signature.schema::<NodeIds>(),
            "presence": signature.schema::<PresenceEvent>(),
            "reset": signature.schema::<ResetEvent>(),
            "status": signature.schema::<StatusEvent>(),
            "waiting": signature.schema::<Waiting>(),
            "nodes": signature.schema::<NodeIds>(),
            "services": signature.schema::<ServiceNames>(),
        });
        signature.reply::<String>(StatusCode::OK, "text/event-stream")["x-events"] = events;
    }
}

/// A node came online or went offline.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct PresenceEvent {
    node: String,
    /// The node's name. Null if the node was deleted.
    name: Option<String>,
    online: bool,
    #[serde(with = "Moment")]
    last_seen: Option<Timestamp>,
}

/// The changes since the requested event are no longer available.
#[derive(Serialize, JsonSchema)]
struct ResetEvent {
    after: u64,
}

/// `GET /events`: from now on, or after `Last-Event-ID`.
pub(crate) async fn follow(
    Shared(api): Shared<Api>,
    headers: HeaderMap,
    query: Query<EventsQuery>,
) -> Result<Events, ApiError> {
    let received = headers.get("last-event-id").and_then(|value| value.to_str().ok()).filter(|text| !text.is_empty());
    let after = received.map(|text| number("event", text)).transpose()?.or(query.after);
    let (kinds, alive) = (EventKinds::of(query.kinds.as_deref())?, keep_alive(query.alive)?);
    let mut states = api.backend.watch();
    // Includes what another member reported a moment ago.
    api.read(&query).await?;
    let state = states.borrow_and_update().clone();
    let follower = EventStream::begin(states, state, after, kinds.clone(), api.options.leaving.clone());
    let changes = stream::unfold(follower, |mut follower| async move { Some((follower.next().await?, follower)) });
    let events = match kinds.are_live() {
        false => changes.boxed(),
        true => {
            let mut live = LiveEvents::begin(api, kinds);
            let first = live.take_ready();
            let later = stream::unfold(live, |mut live| async move { Some((live.next().await?, live)) });
            stream::iter(first).chain(stream::select(changes, later)).boxed()
        }
    };
    let events = events.map(Ok::<_, Infallible>);
    let mut answer = Sse::new(events).keep_alive(KeepAlive::new().interval(alive)).into_response();
    // nginx would gather answers before it passes them on.
    let name = HeaderName::from_static("x-accel-buffering");
    answer.headers_mut().insert(name, HeaderValue::from_static("no"));
    Ok(Events(answer))
}

/// A client of the event stream.
struct EventStream {
    states: watch::Receiver<Arc<State>>,
    /// What they know.
    seen: Arc<State>,
    /// The number of the last record it received.
    record: u64,
    waiting: VecDeque<(&'static str, Event)>,
    kinds: EventKinds,
    leaving: CancellationToken,
}

impl EventStream {
    fn begin(
        states: watch::Receiver<Arc<State>>,
        state: Arc<State>,
        after: Option<u64>,
        kinds: EventKinds,
        leaving: CancellationToken,
    ) -> EventStream {
        let log = state.audit_log();
        let last = log.get_max().map_or(0, |(number, _)| *number);
        let id = state.revision().0;
        let mut waiting = VecDeque::new();
        if let Some(after) = after {
            let later: Vec<&AuditRow> =
                log.iter().rev().map(|(_, row)| &**row).take_while(|row| index(row) > after).collect();
            // Discarded entries may be later, too. And an id from the future is another cluster's.
            let has_gap = later.iter().any(|row| state.follows_discarded_entries(row));
            match has_gap || after > id {
                true => waiting.push_back(event("reset", id, &ResetEvent { after })),
                false => waiting.extend(later.into_iter().rev().map(change)),
            }
        }
        let online: Vec<String> = state.online().map(|node| node.to_string()).collect();
        waiting.push_back(event("online", id, &NodeIds { nodes: online }));
        EventStream { states, seen: state, record: last, waiting, kinds, leaving }
    }

    /// The next event; `None` when there will be no more here.
    async fn next(&mut self) -> Option<Event> {
        loop {
            while let Some((kind, event)) = self.waiting.pop_front() {
                if self.kinds.has(kind) {
                    return Some(event);
                }
            }
            tokio::select! { biased;
                () = self.leaving.cancelled() => return None,
                changed = self.states.changed() => changed.ok()?,
            }
            let state = self.states.borrow_and_update().clone();
            self.compare(state);
        }
    }

    fn compare(&mut self, state: Arc<State>) {
        for (number, row) in state.audit_log().range(self.record + 1..) {
            self.record = *number;
            self.waiting.push_back(change(row));
        }
        let mut migrated = BTreeSet::new();
        for item in self.seen.presences().diff(state.presences()) {
            let (DiffItem::Add(node, _) | DiffItem::Remove(node, _) | DiffItem::Update { new: (node, _), .. }) = item;
            migrated.insert(*node);
        }
        // A node whose key expires is offline, with its stream open.
        for item in self.seen.expired().diff(state.expired()) {
            let (DiffItem::Add(node, _) | DiffItem::Remove(node, _) | DiffItem::Update { new: (node, _), .. }) = item;
            migrated.insert(*node);
        }
        for node in migrated {
            let online = state.is_online(node);
            if self.seen.is_online(node) != online {
                self.waiting.push_back(event("presence", state.revision().0, &presence(&state, node, online)));
            }
        }
        self.seen = state;
    }
}

fn presence(state: &State, node: NodeId, online: bool) -> PresenceEvent {
    PresenceEvent {
        node: node.to_string(),
        name: state.node(node).map(|node| node.given_name.clone()),
        online,
        last_seen: state.presence(node).and_then(|presence| presence.last_seen),
    }
}

fn event(kind: &'static str, id: u64, data: &impl Serialize) -> (&'static str, Event) {
    (kind, Event::default().event(kind).id(id.to_string()).data(json!(data).to_string()))
}

fn change(row: &AuditRow) -> (&'static str, Event) {
    ("change", Event::default().event("change").id(index(row).to_string()).data(&*row.text))
}

/// The log index of a record.
fn index(row: &AuditRow) -> u64 {
    #[derive(Deserialize)]
    struct Place {
        index: u64,
    }
    serde_json::from_str::<Place>(&row.text).map_or(0, |place| place.index)
}

#[cfg(test)]
mod tests {
    use axum::{
        body::{Body, BodyDataStream},
        http::Request,
    };
    use state_machine::{ClientRegistration, Command, PreAuthKey, SessionId};
    use tower::ServiceExt;

    use std::time::Duration;

    use super::*;
    use crate::fake_cluster::FakeCluster;
    use serde_json::Value;

    struct Reader {
        body: BodyDataStream,
        rest: String,
    }

    impl Reader {
        async fn open(cluster: &Arc<FakeCluster>, last: &str) -> Reader {
            let request = Request::get("/api/v1/cluster/events").header("last-event-id", last);
            let request = request.body(Body::empty()).unwrap();
            let answer = cluster.router(true).oneshot(request).await.unwrap();
            assert_eq!(answer.status(), 200);
            assert_eq!(answer.headers()["content-type"], "text/event-stream");
            Reader { body: answer.into_body().into_data_stream(), rest: String::new() }
        }

        /// Kind, id and data of the next event.
        async fn next(&mut self) -> (String, u64, Value) {
            loop {
                if let Some((one, rest)) = self.rest.split_once("\n\n") {
                    let field = |name: &str| one.lines().find_map(|line| line.strip_prefix(name)).unwrap().to_owned();
                    let data = serde_json::from_str(&field("data: ")).unwrap();
                    let received = (field("event: "), field("id: ").parse().unwrap(), data);
                    self.rest = rest.to_owned();
                    return received;
                }
                let piece = tokio::time::timeout(Duration::from_secs(5), self.body.next()).await.unwrap().unwrap();
                self.rest += std::str::from_utf8(&piece.unwrap()).unwrap();
            }
        }
    }

    fn user(name: &str) -> Command {
        Command::CreateUser {
            name: name.into(),
            display_name: String::new(),
            email: String::new(),
            profile_pic_url: String::new(),
        }
    }

    #[tokio::test]
    async fn whoever_comes_back_misses_nothing() {
        let cluster = FakeCluster::new();
        cluster.apply(user("ann")).unwrap();
        let mut reader = Reader::open(&cluster, "").await;
        let (kind, start, data) = reader.next().await;
        assert_eq!((kind.as_str(), &data), ("online", &json!({ "nodes": [] })));
        cluster.apply(user("bob")).unwrap();
        let (kind, first, data) = reader.next().await;
        assert_eq!((kind.as_str(), &data["what"], first), ("change", &json!("create user"), start + 1));
        // Gone for a while.
        drop(reader);
        for name in ["carl", "dora"] {
            cluster.apply(user(name)).unwrap();
        }
        let mut reader = Reader::open(&cluster, &first.to_string()).await;
        for (offset, name) in [(1, "carl"), (2, "dora")] {
            let (kind, id, data) = reader.next().await;
            assert_eq!((kind.as_str(), id), ("change", first + offset));
            assert_eq!(data["changes"][0]["after"]["name"], name);
        }
        assert_eq!(reader.next().await.0, "online");
    }

    #[tokio::test]
    async fn nodes_come_and_go() {
        let cluster = FakeCluster::new();
        let tags = ["tag:x".to_owned()].into();
        let key = PreAuthKey { prefix: "k".repeat(12), tags, ..PreAuthKey::default() };
        cluster.apply(Command::CreatePreAuthKey { key }).unwrap();
        let client = ClientRegistration {
            machine_key: tailcfg::MachineKey([1; 32]),
            node_key: tailcfg::NodeKey([1; 32]),
            hostname: "web".into(),
            ..ClientRegistration::default()
        };
        cluster.apply(Command::RegisterWithKey { client, prefix: "k".repeat(12), secret_sha256: [0; 32] }).unwrap();
        let mut reader = Reader::open(&cluster, "").await;
        reader.next().await;
        let change = state_machine::PresenceChange { node: NodeId(1), session: SessionId(1), here: true };
        cluster.apply(Command::Presence { member: state_machine::MemberId(1), changes: vec![change] }).unwrap();
        let (kind, id, data) = reader.next().await;
        assert_eq!((kind.as_str(), id), ("presence", cluster.latest().revision().0));
        assert_eq!((&data["node"], &data["name"], &data["online"]), (&json!("1"), &json!("web"), &json!(true)));
        let mut second = Reader::open(&cluster, "").await;
        assert_eq!(second.next().await.2, json!({ "nodes": ["1"] }));
    }

    use crate::backend::Backend;

    #[tokio::test]
    async fn what_is_not_kept_is_not_passed_over() {
        let cluster = FakeCluster::new();
        let settings = state_machine::Settings { audit_rows: 3, ..(**cluster.latest().settings()).clone() };
        cluster.apply(Command::ApplySettings { settings }).unwrap();
        for number in 0..9 {
            cluster.advance(std::time::Duration::from_secs(400 * 86_400));
            cluster.apply(user(&format!("user{number}"))).unwrap();
        }
        let now = cluster.latest().revision().0;
        for (last, kind) in [(1, "reset"), (now + 5, "reset"), (now - 1, "change"), (now, "online")] {
            assert_eq!(Reader::open(&cluster, &last.to_string()).await.next().await.0, kind, "{last}");
        }
        let request = Request::get("/api/v1/cluster/events?after=x").body(Body::empty()).unwrap();
        assert_eq!(cluster.router(true).oneshot(request).await.unwrap().status(), 400);
    }

    #[tokio::test]
    async fn targets_are_told_as_prometheus_reads_them() {
        let cluster = FakeCluster::new();
        let ask = async |path: &str| {
            let request = Request::get(format!("/api/v1/cluster/prometheus/{path}")).body(Body::empty()).unwrap();
            let answer = cluster.router(true).oneshot(request).await.unwrap();
            let status = answer.status().as_u16();
            let bytes = http_body_util::BodyExt::collect(answer.into_body()).await.unwrap().to_bytes();
            (status, serde_json::from_slice::<Value>(&bytes).unwrap())
        };
        let (_, received) = ask("members").await;
        assert_eq!(received[0]["targets"], json!(["10.0.0.1:9090"]));
        assert_eq!(received[0]["labels"]["__meta_hsraft_member_name"], "hs1");
        let key = PreAuthKey {
            prefix: "k".repeat(12),
            tags: ["tag:web".to_owned(), "tag:x".to_owned()].into(),
            ..PreAuthKey::default()
        };
        cluster.apply(Command::CreatePreAuthKey { key }).unwrap();
        let client = ClientRegistration {
            machine_key: tailcfg::MachineKey([1; 32]),
            node_key: tailcfg::NodeKey([1; 32]),
            hostname: "web".into(),
            ..ClientRegistration::default()
        };
        cluster.apply(Command::RegisterWithKey { client, prefix: "k".repeat(12), secret_sha256: [0; 32] }).unwrap();
        let (_, received) = ask("nodes?port=9101&tag=tag:web&online=false").await;
        assert_eq!(received[0]["targets"], json!(["100.64.0.1:9101"]));
        assert_eq!(received[0]["labels"]["__meta_hsraft_node_tags"], ",tag:web,tag:x,");
        for empty in ["nodes?tag=tag:none", "nodes?online=true"] {
            assert_eq!(ask(empty).await, (200, json!([])), "{empty}");
        }
        for wrong in ["nodes?port=0", "nodes?port=70000", "nodes?online=maybe", "nodes?user=nobody", "members?port=x"] {
            assert!((400..500).contains(&ask(wrong).await.0), "{wrong}");
        }
    }
}
