//! Learns which services a node offers (c2n `GET /vip-services`).
//!
//! A Hostinfo carries only a hash of the list. The node's map stream asks for the list while the stored one has another
//! hash, so an answer that is lost, or that arrives while the cluster has no leader, is requested again.

use std::{sync::Arc, time::Duration};

use imbl::ordmap::DiffItem;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use state_machine::{Node, NodeId, NodeReport, OfferedService, OfferedServices, State};
use tailcfg::PingRequest;
use tokio::time::{Instant, sleep};

use super::{Control, c2n, proposals::may_write};

/// The name of the question in the URL of its answer.
pub const TOPIC: &str = "services";
/// Until an unanswered question is repeated: the first delay, and the longest.
const BACKOFF: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));
/// So many questions without a result take half a minute, which is longer than an election.
const WARN_AFTER: u32 = 5;
/// Trying each service costs the square of their number. A node with more ports than this is asked instead.
const INFERRED_PORTS_MAX: usize = 128;
/// Between two comparisons of states.
const GAP: Duration = Duration::from_millis(10);

/// Tells map streams when their node has changed. Rounds of deltas would do so too, but up to seconds later.
pub async fn watch_nodes(control: Arc<Control>) {
    let mut states = control.cluster.watch();
    let mut known = states.borrow_and_update().clone();
    while states.changed().await.is_ok() {
        let state = states.borrow_and_update().clone();
        for change in known.nodes().diff(state.nodes()) {
            if let DiffItem::Update { new: (id, _), .. } = change {
                control.streams.notify_node_changed(*id);
            }
        }
        known = state;
        sleep(GAP).await;
    }
}

/// When a stream's node is asked.
#[derive(Default)]
pub struct ServicePolls(Option<Unanswered>);

struct Unanswered {
    hash: String,
    questions: u32,
    again_at: Instant,
}

impl ServicePolls {
    /// When to call [`ServicePolls::question`] again, unless the node changes before.
    pub fn again_at(&self) -> Option<Instant> {
        self.0.as_ref().map(|open| open.again_at)
    }

    /// The question to send now, if any.
    pub fn question(&mut self, control: &Control, node: NodeId) -> Option<PingRequest> {
        let state = control.cluster.latest();
        let node = state.node(node);
        let open = self.ask(node.and_then(|node| missing_hash(&state, node)), Instant::now())?;
        let node = node?;
        if open.questions == WARN_AFTER + 1 {
            tracing::warn!(
                node = %node.id,
                name = node.given_name,
                "a node does not tell which services it offers, so changes to them have no effect; look for c2n in its \
                 client's log, and use a standard build of Tailscale 1.86 or later"
            );
        }
        Some(c2n::question(control, node.id, &format!("{TOPIC}/{}", fingerprint(&open.hash)), "/vip-services"))
    }

    fn ask(&mut self, missing: Option<String>, now: Instant) -> Option<&Unanswered> {
        let known = self.0.take().filter(|open| Some(&open.hash) == missing.as_ref());
        let open = self.0.insert(known.unwrap_or(Unanswered { hash: missing?, questions: 0, again_at: now }));
        if now < open.again_at {
            return None;
        }
        open.again_at = now + BACKOFF.0.saturating_mul(2_u32.saturating_pow(open.questions)).min(BACKOFF.1);
        open.questions = open.questions.saturating_add(1);
        Some(open)
    }
}

/// The hash in the node's Hostinfo, if its list is not stored. A node that may not write is asked when it is admitted.
fn missing_hash(state: &State, node: &Node) -> Option<String> {
    let hash = node.hostinfo.services_hash();
    let is_missing = !hash.is_empty() && !node.offered.is_for(&hash);
    (is_missing && may_write(state, node)).then_some(hash)
}

/// Stands for a hash in a URL: the client chose that text.
fn fingerprint(hash: &str) -> String {
    hex::encode(&Sha256::digest(hash)[..8])
}

/// Stores the answer to the question about the hash with the fingerprint `asked`.
pub async fn take_answer(control: &Control, node: NodeId, asked: &str, response: &[u8]) {
    let Some(answer) = c2n::json_of::<Answer>(response) else {
        return tracing::debug!(%node, "cannot read a node's list of services");
    };
    // An answer about an earlier hash would bring back a list that the node has replaced. One to the question about the
    // present hash is at least as new as the Hostinfo, whatever its own hash is.
    let is_current = |hash: &str| hash == answer.services_hash || fingerprint(hash) == asked;
    let is_awaited = |state: &State| {
        state.node(node).and_then(|node| missing_hash(state, node)).is_some_and(|hash| is_current(&hash))
    };
    // The question, or a newer hash, may be known only to a member that is ahead of this one.
    let state = control.state_with(is_awaited).await;
    let Some(node) = state.node(node).filter(|_| is_awaited(&state)) else { return };
    let services = from_wire(answer);
    if services == node.offered {
        return;
    }
    let report = NodeReport { node: node.id, node_key: node.node_key, services: Some(services), ..Default::default() };
    if let Err(error) = control.report(report).await {
        tracing::debug!(node = %node.id, %error, "cannot record a node's services");
    }
}

/// The list with this hash, if it is `stored` with one service, or all, drained or advertised.
///
/// This spares a drain the question, the connection for its answer and a second commit: six round trips. If a client
/// computes its hash in another way, nothing matches and it is asked.
pub fn infer(stored: &OfferedServices, hash: &str) -> Option<OfferedServices> {
    let ports: usize = stored.services.values().map(|offer| offer.ports.len().max(1)).sum();
    if hash.is_empty() || stored.is_for(hash) || !(1..=INFERRED_PORTS_MAX).contains(&ports) {
        return None;
    }
    let with = |is_active: &dyn Fn(&String, bool) -> bool| {
        let mut services = stored.services.clone();
        services.iter_mut().for_each(|(name, offer)| offer.active = is_active(name, offer.active));
        OfferedServices { hash: hash.to_owned(), services, omitted: 0 }
    };
    let all = [false, true].into_iter().map(|active| with(&|_, _| active));
    let one = stored.services.keys().map(|toggled| with(&|name, active| active != (name == toggled)));
    all.chain(one).find(|candidate| client_hash(candidate) == hash)
}

/// The hash that a client reports for a list (`ipn/ipnlocal/serve.go`, `vipServiceHash`).
fn client_hash(offered: &OfferedServices) -> String {
    let to_wire = |(name, offer): (&String, &OfferedService)| WireService {
        name: name.clone(),
        ports: Some(offer.ports.clone()).filter(|ports| !ports.is_empty()),
        active: offer.active,
    };
    let list: Vec<_> = offered.services.iter().map(to_wire).collect();
    hex::encode(Sha256::digest(serde_json::to_string(&list).expect("text and booleans make JSON") + "\n"))
}

/// `tailcfg.C2NVIPServicesResponse`.
#[derive(Deserialize)]
struct Answer {
    #[serde(rename = "VIPServices")]
    services: Option<Vec<WireService>>,
    #[serde(rename = "ServicesHash")]
    services_hash: String,
}

/// `tailcfg.VIPService`.
#[derive(Default, Deserialize, Serialize)]
#[serde(rename_all = "PascalCase", default)]
struct WireService {
    name: String,
    ports: Option<Vec<String>>,
    active: bool,
}

fn from_wire(answer: Answer) -> OfferedServices {
    let offers =
        answer.services.into_iter().flatten().map(|WireService { name, ports, active }| {
            (name, OfferedService { ports: ports.unwrap_or_default(), active })
        });
    OfferedServices { hash: answer.services_hash, services: offers.collect(), omitted: 0 }.bounded()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_question_is_repeated_with_backoff_and_a_new_hash_is_asked_for_at_once() {
        let (mut polls, start) = (ServicePolls::default(), Instant::now());
        let mut is_asked =
            |hash: Option<&str>, secs| polls.ask(hash.map(str::to_owned), start + Duration::from_secs(secs)).is_some();
        let asked_at: Vec<u64> = (0..200).filter(|secs| is_asked(Some("a"), *secs)).collect();
        assert_eq!(asked_at, [0, 1, 3, 7, 15, 31, 63, 123, 183]);
        let later = [Some("b"), Some("b"), None, Some("b"), None].map(|hash| is_asked(hash, 200));
        assert_eq!(later, [true, false, false, true, false]);
        assert_eq!(polls.again_at(), None);
    }

    #[test]
    fn a_drain_is_inferred_from_the_hash_and_other_changes_are_not() {
        let list = |offers: &[(&str, &str, bool)]| {
            let offer = |&(name, port, active): &(&str, &str, bool)| {
                (name.to_owned(), OfferedService { ports: vec![port.to_owned()], active })
            };
            let offered = OfferedServices { services: offers.iter().map(offer).collect(), ..Default::default() };
            OfferedServices { hash: client_hash(&offered), ..offered }
        };
        // As reported by tailscaled 1.102.
        assert!(list(&[("svc:web", "tcp:7", true)]).hash.starts_with("fcaacd14"));

        let three = |[a, b, c]: [bool; 3]| list(&[("svc:a", "*", a), ("svc:b", "tcp:80", b), ("svc:c", "tcp:1-9", c)]);
        let stored = three([true, true, false]);
        for next in [[true, false, false], [true; 3], [false; 3]].map(three) {
            assert_eq!(infer(&stored, &next.hash), Some(next));
        }
        for hash in [&stored.hash, &three([true, false, true]).hash, &list(&[("svc:a", "*", true)]).hash, ""] {
            assert_eq!(infer(&stored, hash), None);
        }
    }

    #[test]
    fn answers_are_read_as_go_writes_them_and_bounded() {
        let read = |list| from_wire(serde_json::from_value(json!({"VIPServices": list, "ServicesHash": "h"})).unwrap());
        assert_eq!(read(json!(null)), OfferedServices { hash: "h".into(), ..OfferedServices::default() });
        let offered =
            read(json!([{"Name": "svc:a", "Ports": null, "Active": true}, {"Name": "svc:b", "Ports": ["*"]}]));
        assert_eq!(offered.services["svc:a"], OfferedService { ports: vec![], active: true });
        assert_eq!(offered.services["svc:b"], OfferedService { ports: vec!["*".into()], active: false });
        let offered = read((0..5_000).map(|nth| json!({"Name": format!("svc:a{nth}")})).collect());
        assert_eq!(offered.services.len(), OfferedServices::SERVICES_MAX);
        assert_eq!(offered.omitted as usize, 5_000 - OfferedServices::SERVICES_MAX);
    }
}
