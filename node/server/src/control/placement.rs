//! Moves clients to the member that their dial plan begins with, by ending a few map streams at a time.
//!
//! A stream is misplaced if this host also has the node's home relay, because an idle client learns of a dead relay only
//! from a map; or if this member has more than its share (`placement/balance.rs`).

mod balance;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use balance::{Loads, Rebalancer};
use derp::Relay;
use netmap::DialPlans;
use raft::Cluster;
use state_machine::{MemberId, NodeId};
use tailcfg::DiscoKey;
use tokio::time::{Instant, sleep};

use crate::{
    control::{first_maps::FirstMaps, serves_others, streams::OpenStreams},
    observe::metrics::Metrics,
    options::ServerLimits,
};

/// A new client may change its home a few times.
const ROUNDS_TO_SETTLE: u32 = 3;
/// Before this member moves the same client again; twice as long each time.
const REST_MIN: Duration = Duration::from_secs(3600);
const REST_MAX: Duration = Duration::from_secs(24 * 3600);

pub async fn run(
    cluster: Cluster,
    streams: Arc<OpenStreams>,
    first_maps: FirstMaps,
    limits: ServerLimits,
    metrics: Metrics,
    relay: Option<Relay>,
) {
    let me = cluster.me();
    let (mut placement, first_maps_wait) = (Placement::default(), first_maps.is_waited_for());
    loop {
        sleep(limits.rebalance_every).await;
        let movable = streams.movable();
        if movable.is_empty() || !cluster.quorum().can_commit() || *first_maps_wait.borrow() {
            continue;
        }
        let state = cluster.latest();
        let plans = DialPlans::of(&state);
        let nodes = movable.iter().filter_map(|(id, _)| state.node(*id));
        let clients = Vec::from_iter(nodes.map(|node| Client {
            node: node.id,
            process: node.disco_key,
            first: plans.first_member(node),
            home: plans.home_member(node),
            uses_own_relay: relay.as_ref().is_some_and(|relay| relay.is_home_of(&node.node_key)),
            serves_others: serves_others(&state, node.id),
        }));
        for (node, what) in placement.round(me, &balance::loads(&state), &clients, limits.imbalance_min, Instant::now())
        {
            tracing::debug!(%node, ?what, "moving a client to another member");
            match (what, &relay, state.node(node)) {
                (Move::Relay, Some(relay), Some(node)) => relay.close_home_connections(&node.node_key),
                _ => streams.send_away(node),
            }
            metrics.clients_rebalanced.inc();
        }
    }
}

/// A client with a map stream at this member.
#[derive(Clone, Copy)]
struct Client {
    node: NodeId,
    /// Changes when the client restarts, and so forgets its dial plan.
    process: DiscoKey,
    first: Option<MemberId>,
    home: Option<MemberId>,
    /// Whether it calls a connection to this member's relay its home.
    uses_own_relay: bool,
    serves_others: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Move {
    Stream,
    /// It has stayed with its region's backup relay since the owner restarted.
    Relay,
}

impl Client {
    /// What takes its stream and its relay apart, if they are together and there is a member to go to.
    fn separation(&self, me: MemberId, loads: &Loads) -> Option<Move> {
        let (what, to) = match self.home? {
            home if home == me => (Move::Stream, self.first?),
            home => self.uses_own_relay.then_some((Move::Relay, home))?,
        };
        (to != me && loads.contains_key(&to)).then_some(what)
    }
}

#[derive(Default)]
struct Placement {
    members: Vec<MemberId>,
    rebalancer: Rebalancer,
    /// For how many rounds stream and relay have been together.
    together: BTreeMap<NodeId, u32>,
    moved: BTreeMap<NodeId, LastMove>,
}

struct LastMove {
    process: DiscoKey,
    rests_until: Instant,
    rests: world::Backoff,
}

impl Placement {
    /// `clients`: the newest first, which are those that came from a member that failed.
    fn round(
        &mut self,
        me: MemberId,
        loads: &Loads,
        clients: &[Client],
        imbalance_min: usize,
        now: Instant,
    ) -> Vec<(NodeId, Move)> {
        if !loads.keys().eq(&self.members) {
            *self = Placement { members: loads.keys().copied().collect(), ..Placement::default() };
        }
        self.moved.retain(|_, last| now < last.rests_until + REST_MAX);
        let rests = |it: &Client| {
            self.moved.get(&it.node).is_some_and(|last| last.process == it.process && now < last.rests_until)
        };

        let mut moves = Vec::from_iter(clients.iter().filter_map(|it| Some((it, it.separation(me, loads)?))));
        self.together =
            moves.iter().map(|(it, _)| (it.node, self.together.get(&it.node).map_or(0, |rounds| rounds + 1))).collect();
        moves.retain(|(it, _)| self.together[&it.node] >= ROUNDS_TO_SETTLE && !rests(it));
        moves.sort_by_key(|(it, _)| !it.serves_others);
        moves.truncate(balance::batch(clients.len()));

        if moves.is_empty()
            && let Some((count, targets)) = self.rebalancer.plan(me, loads, imbalance_min, now)
        {
            let may_move =
                |it: &&Client| !rests(it) && !it.serves_others && it.first.is_none_or(|first| targets.contains(&first));
            moves.extend(clients.iter().filter(may_move).take(count).map(|it| (it, Move::Stream)));
            moves.iter().for_each(|_| self.rebalancer.note_moved());
        }
        for (client, _) in &moves {
            let earlier = self.moved.remove(&client.node).map(|last| last.rests);
            let mut rests = earlier.unwrap_or_else(|| world::Backoff::new(REST_MIN, REST_MAX));
            self.moved.insert(
                client.node,
                LastMove { process: client.process, rests_until: now + rests.next_pause(), rests },
            );
        }
        moves.into_iter().map(|(client, what)| (client.node, what)).collect()
    }
}
