//! Events about the cluster that no entry of its log tells: how its members are, what waits, what nodes report.
//!
//! | event | when | data |
//! |---|---|---|
//! | `status` | first; when the verdict, the leader or the state of a member or link changed; every five seconds | as `/cluster/status`, and `relays` |
//! | `waiting` | behind the first; when a number changed | logins, nodes and SSH connections that wait |
//! | `nodes` | at most once a second | ids of nodes whose own reports, or what members found out about them, changed what lists show |
//! | `services` | at most once a second | names of services whose offers or hosts changed without an entry in the audit log |

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use api::{
    cluster::{ClusterStatus, ClusterVerdict, LinkState},
    types::Time,
};
use axum::response::sse::Event;
use imbl::ordmap::DiffItem;
use schemars::JsonSchema;
use serde::Serialize;
use state_machine::{MemberState, Node, NodeId, SshCheckResult, State, Timestamp};
use tokio::time::{Instant, sleep_until};

use crate::{context::Api, logins::waiting as logins, services, status::ApiError};

const LOOK_EVERY: Duration = Duration::from_secs(1);
const STATUS_EVERY: Duration = Duration::from_secs(5);
/// Without `alive`: proxies close a stream that is silent for longer than a minute.
const ALIVE_SECS: u64 = 15;
const ALIVE_SECS_MAX: u64 = 60;

const KINDS: [&str; 8] = ["change", "online", "presence", "reset", "status", "waiting", "nodes", "services"];

/// Which events a client wants; by default those of the log.
#[derive(Clone, Debug)]
pub(crate) struct EventKinds(BTreeSet<&'static str>);

impl EventKinds {
    /// `?kinds=change,status`.
    pub fn of(kinds: Option<&str>) -> Result<EventKinds, ApiError> {
        let Some(text) = kinds else {
            return Ok(EventKinds(["change", "online", "presence", "reset"].into()));
        };
        let known = |text: &str| {
            let kind = KINDS.into_iter().find(|kind| *kind == text.trim());
            kind.ok_or_else(|| {
                ApiError::invalid(format!(
                    "kinds contains the unknown event {text:?}; the valid events are {}",
                    KINDS.join(", ")
                ))
            })
        };
        let mut kinds: BTreeSet<&'static str> = text.split(',').map(known).collect::<Result<_, _>>()?;
        // Whoever follows changes must learn that some are missing.
        if kinds.contains("change") {
            kinds.insert("reset");
        }
        Ok(EventKinds(kinds))
    }

    pub fn has(&self, kind: &str) -> bool {
        self.0.contains(kind)
    }

    /// Whether there are some that [`LiveEvents`] makes.
    pub fn are_live(&self) -> bool {
        ["status", "waiting", "nodes", "services"].iter().any(|kind| self.has(kind))
    }
}

/// `?alive=SECS`: how long the stream is silent at most.
pub(crate) fn keep_alive(alive: Option<u64>) -> Result<Duration, ApiError> {
    match alive.unwrap_or(ALIVE_SECS) {
        secs @ 1..=ALIVE_SECS_MAX => Ok(Duration::from_secs(secs)),
        secs => Err(ApiError::invalid(format!("alive is {secs}; it must be 1 to {ALIVE_SECS_MAX} seconds"))),
    }
}

/// The cluster status and the responding member's current time, which a browser can use instead of its own clock.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct TimedStatus {
    #[serde(flatten)]
    pub status: ClusterStatus,
    #[serde(with = "Time")]
    pub now: Timestamp,
}

impl TimedStatus {
    pub fn of(api: &Api) -> TimedStatus {
        let raft_view = api.backend.raft_view();
        TimedStatus { now: raft_view.now, status: health::status(&api.backend.latest(), &raft_view) }
    }

    /// What is worth an event at once.
    fn mark(&self) -> StatusMark {
        let members = self.status.members.iter();
        StatusMark {
            verdict: self.status.verdict,
            leader: self.status.leader.clone(),
            members: members.map(|one| (one.state.clone(), one.role.clone(), one.draining, one.disk_full)).collect(),
            links: self.status.links.iter().map(|link| link.state).collect(),
        }
    }
}

#[derive(Debug, PartialEq)]
struct StatusMark {
    verdict: ClusterVerdict,
    leader: Option<String>,
    members: Vec<(String, String, bool, bool)>,
    links: Vec<LinkState>,
}

/// A list of node ids.
#[derive(Serialize, JsonSchema)]
pub(super) struct NodeIds {
    pub nodes: Vec<String>,
}

/// A list of service names.
#[derive(Serialize, JsonSchema)]
pub(super) struct ServiceNames {
    services: BTreeSet<String>,
}

/// The cluster status, as sent in the event stream.
#[derive(Serialize, JsonSchema)]
pub(super) struct StatusEvent {
    #[serde(flatten)]
    status: TimedStatus,
    /// Relay usage, by member name.
    relays: BTreeMap<String, RelayUse>,
}

/// A member's DERP region and the number of online nodes that use it as their home region.
#[derive(Serialize, JsonSchema)]
struct RelayUse {
    region: u32,
    nodes: usize,
}

/// By the names of the members that run one.
fn relays(state: &State) -> BTreeMap<String, RelayUse> {
    let homes: Vec<u32> = state.online().filter_map(|id| Some(state.node(id)?.home_derp)).collect();
    let members = state.members().values().filter(|one| one.state == MemberState::Active && one.relay.is_some());
    let usage = |region: u32| RelayUse { region, nodes: homes.iter().filter(|home| **home == region).count() };
    members.map(|one| (one.name.clone(), usage(one.region_id))).collect()
}

/// The number of items that are awaiting approval.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct Waiting {
    logins: usize,
    nodes: usize,
    ssh_checks: usize,
}

impl Waiting {
    fn of(state: &State) -> Waiting {
        let now = state.now();
        let checks = state.ssh_checks().values();
        Waiting {
            logins: logins::waiting(state).count(),
            nodes: state.nodes().values().filter(|node| node.unapproved).count(),
            ssh_checks: checks.filter(|one| one.result == SshCheckResult::Waiting && one.expires_at > now).count(),
        }
    }
}

/// Looks once a second what changed.
pub(crate) struct LiveEvents {
    api: Api,
    kinds: EventKinds,
    seen: Arc<State>,
    last_sent: Option<(StatusMark, Instant)>,
    waiting: Option<Waiting>,
    duplicated: BTreeSet<NodeId>,
    events: VecDeque<Event>,
    look_at: Instant,
}

impl LiveEvents {
    /// With the first events ready.
    pub fn begin(api: Api, kinds: EventKinds) -> LiveEvents {
        let (seen, look_at) = (api.backend.latest(), Instant::now() + LOOK_EVERY);
        let duplicated = api.backend.raft_view().duplicated_nodes();
        let mut live = LiveEvents {
            api,
            kinds,
            seen,
            duplicated,
            last_sent: None,
            waiting: None,
            events: VecDeque::new(),
            look_at,
        };
        live.look();
        live
    }

    /// Those that are ready.
    pub fn take_ready(&mut self) -> VecDeque<Event> {
        std::mem::take(&mut self.events)
    }

    /// The next one; `None` when this member stops.
    pub async fn next(&mut self) -> Option<Event> {
        let leaving = self.api.options.leaving.clone();
        loop {
            if let Some(event) = self.events.pop_front() {
                return Some(event);
            }
            leaving.run_until_cancelled(sleep_until(self.look_at)).await?;
            self.look_at = Instant::now() + LOOK_EVERY;
            self.look();
        }
    }

    fn look(&mut self) {
        if self.kinds.has("status") {
            let status = TimedStatus::of(&self.api);
            let mark = status.mark();
            let is_news = self
                .last_sent
                .as_ref()
                .is_none_or(|(last_sent, at)| *last_sent != mark || at.elapsed() >= STATUS_EVERY);
            if is_news {
                self.last_sent = Some((mark, Instant::now()));
                let relays = relays(&self.api.backend.latest());
                self.push_event("status", &StatusEvent { status, relays });
            }
        }
        let state = self.api.backend.latest();
        if self.kinds.has("waiting") && (self.waiting.is_none() || !Arc::ptr_eq(&state, &self.seen)) {
            let waiting = Waiting::of(&state);
            if self.waiting.replace(waiting) != Some(waiting) {
                self.push_event("waiting", &waiting);
            }
        }
        if self.kinds.has("nodes") {
            let duplicated = self.api.backend.raft_view().duplicated_nodes();
            let mut changed = reported(&self.seen, &state);
            changed.extend(probed(&self.seen, &state));
            changed.extend(duplicated.symmetric_difference(&self.duplicated));
            self.duplicated = duplicated;
            if !changed.is_empty() {
                self.push_event("nodes", &NodeIds { nodes: changed.iter().map(ToString::to_string).collect() });
            }
        }
        if self.kinds.has("services") {
            let services = services::with_changed_hosts(&self.seen, &state);
            if !services.is_empty() {
                self.push_event("services", &ServiceNames { services });
            }
        }
        self.seen = state;
    }

    fn push_event(&mut self, kind: &str, data: &impl Serialize) {
        let data = serde_json::to_string(data).expect("plain values become JSON");
        self.events.push_back(Event::default().event(kind).data(data));
    }
}

/// Nodes that told something new which lists show. What people change is in the log.
fn reported(before: &State, after: &State) -> BTreeSet<NodeId> {
    let is_news = |old: &Node, new: &Node| {
        old.home_derp != new.home_derp
            || old.debug_flags != new.debug_flags
            || old.health != new.health
            || old.lock_head != new.lock_head
            || (&old.hostinfo.routable_ips, &old.hostinfo.os, &old.hostinfo.ipn_version)
                != (&new.hostinfo.routable_ips, &new.hostinfo.os, &new.hostinfo.ipn_version)
    };
    let changes = before.nodes().diff(after.nodes());
    let news = changes.filter_map(|change| match change {
        DiffItem::Update { old: (_, old), new: (id, new) } if is_news(old, new) => Some(*id),
        _ => None,
    });
    news.collect()
}

/// Routers that stopped answering probes, or answer again.
fn probed(before: &State, after: &State) -> Vec<NodeId> {
    let changes = before.presences().diff(after.presences());
    let news = changes.filter_map(|change| match change {
        DiffItem::Update { old: (_, old), new: (id, new) } if old.unresponsive != new.unresponsive => Some(*id),
        _ => None,
    });
    news.collect()
}
