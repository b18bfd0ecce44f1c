//! Which clients a member without a quorum sends away, and when.
//!
//! Each client that comes back costs a full map, which grows with the tailnet. So the first round takes as many as a
//! fixed number of bytes allows. If most of them stay away, a better member exists and the rest follow. If they come
//! back, only a few are sent from then on, at growing intervals.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use state_machine::NodeId;
use tokio::time::Instant;
use world::Backoff;

/// Peers in all the maps of the first round: about 50 MB, and all of a member's clients in a tailnet of 1,000 nodes.
const FIRST_ROUND_PEERS: usize = 400_000;
/// Clients of a later round.
const SAMPLE: usize = 8;
/// A client that finds no other member is back within this time: a dial to a vanished host takes 10 s.
const BACK_WITHIN: Duration = Duration::from_secs(13);
/// A round is not judged so soon after one of its clients came back.
const STILL_RETURNING: Duration = Duration::from_secs(5);
/// After clients came back: the first pause, and the longest.
const PAUSE: (Duration, Duration) = (Duration::from_secs(15), Duration::from_secs(45));
/// Where no member has a quorum and all are cut from each other, clients stay away too. They do not all move more often.
const ALL_MOVE_EVERY: Duration = Duration::from_secs(600);

pub struct Schedule {
    sent_at: BTreeMap<NodeId, Instant>,
    /// How many of the clients that were not sent away lately go next.
    size: usize,
    next_at: Instant,
    pauses: Backoff,
    trial: Option<Trial>,
    came_back: bool,
    all_moved_at: Option<Instant>,
}

/// A round whose result is not known yet.
struct Trial {
    sent: BTreeSet<NodeId>,
    stayed_here: usize,
    most_back: usize,
}

impl Schedule {
    pub fn new(nodes: usize, now: Instant) -> Schedule {
        let size = FIRST_ROUND_PEERS / nodes.max(1);
        Schedule {
            sent_at: BTreeMap::new(),
            size,
            next_at: now,
            pauses: Backoff::new(PAUSE.0, PAUSE.1),
            trial: None,
            came_back: false,
            all_moved_at: None,
        }
    }

    /// Judges the last round once its time is over. `in_company`: another member without a quorum sends its clients too.
    pub fn observe(&mut self, connected: &BTreeSet<NodeId>, in_company: bool, now: Instant) {
        let Some(trial) = &mut self.trial else { return };
        // Other clients that arrive have found no better member either; among few, that may be chance.
        let back = match in_company || trial.sent.len() > SAMPLE {
            true => connected.len().saturating_sub(trial.stayed_here).min(trial.sent.len()),
            false => trial.sent.intersection(connected).count(),
        };
        // An overloaded member takes its clients back slowly, and must not send all the others after them.
        if back > trial.most_back {
            trial.most_back = back;
            self.next_at = self.next_at.max(now + STILL_RETURNING);
        }
        let Some(Trial { sent, .. }) = self.trial.take_if(|_| now >= self.next_at) else { return };
        self.came_back = back * 2 >= sent.len();
        if !self.came_back {
            (self.size, self.pauses) = (usize::MAX, Backoff::new(PAUSE.0, PAUSE.1));
            if self.all_moved_at.is_none_or(|at| now >= at + ALL_MOVE_EVERY) {
                self.all_moved_at = Some(now);
                self.sent_at.clear();
            }
        } else {
            // Some clients may reach a member that the others cannot.
            self.size = 2 * (sent.len() - back);
            self.next_at = now + self.pauses.next_pause();
        }
    }

    /// Whether most clients of the last round that was judged found no other member.
    pub fn clients_came_back(&self) -> bool {
        self.came_back
    }

    /// The clients to send away now, those first that have waited longest.
    pub fn choose(&mut self, connected: &BTreeSet<NodeId>, now: Instant) -> BTreeSet<NodeId> {
        if now < self.next_at || self.trial.is_some() || connected.is_empty() {
            return BTreeSet::new();
        }
        self.sent_at.retain(|_, at| now < *at + ALL_MOVE_EVERY);
        let mut queue: Vec<_> = connected.iter().map(|node| (self.sent_at.get(node).copied(), *node)).collect();
        queue.sort_unstable();
        let fresh = queue.iter().take_while(|(sent_at, _)| sent_at.is_none()).count();
        let sent: BTreeSet<_> = queue.iter().take(fresh.min(self.size).max(SAMPLE)).map(|(_, node)| *node).collect();
        self.sent_at.extend(sent.iter().map(|node| (*node, now)));
        self.trial = Some(Trial { stayed_here: connected.len() - sent.len(), sent: sent.clone(), most_back: 0 });
        self.next_at = now + BACK_WITHIN;
        sent
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The rounds of an hour, as second and number of clients, at a member with a third of the nodes. `stays_away` gets
    /// the second and the node.
    fn rounds(nodes: u64, stays_away: impl Fn(u64, NodeId) -> bool) -> Vec<(u64, usize)> {
        let start = Instant::now();
        let mut schedule = Schedule::new(nodes as usize, start);
        let mut connected: BTreeSet<NodeId> = (0..nodes / 3).map(NodeId).collect();
        let mut rounds = Vec::new();
        for second in 0..3600 {
            let now = start + Duration::from_secs(second);
            schedule.observe(&connected, false, now);
            let sent = schedule.choose(&connected, now);
            if !sent.is_empty() {
                connected.retain(|node| !sent.contains(node) || !stays_away(second, *node));
                rounds.push((second, sent.len()));
            }
        }
        rounds
    }

    #[tokio::test]
    async fn all_clients_leave_when_a_better_member_exists() {
        assert_eq!(rounds(1_000, |_, _| true), [(0, 333)]);
        assert_eq!(rounds(10_000, |_, _| true), [(0, 40), (13, 3_293)]);
    }

    #[tokio::test]
    async fn few_clients_are_sent_once_they_came_back() {
        let sent = rounds(1_000, |_, _| false);
        assert_eq!(sent[..5], [(0, 333), (28, 8), (71, 8), (129, 8), (187, 8)]);
        assert!(sent[1..].iter().all(|(_, clients)| *clients == SAMPLE));
    }

    #[tokio::test]
    async fn a_quorum_that_returns_elsewhere_is_found() {
        let sent = rounds(10_000, |second, _| second >= 900);
        let (last, _) = sent.last().unwrap();
        assert!((900..900 + 13 + 45 + 13).contains(last), "{sent:?}");
        let moved: usize = sent.iter().filter(|(second, _)| *second >= 900).map(|(_, clients)| clients).sum();
        assert_eq!(moved, 3_333);
    }

    #[tokio::test]
    async fn clients_that_return_slowly_are_not_taken_for_gone() {
        let start = Instant::now();
        let mut schedule = Schedule::new(1_000, start);
        assert_eq!(schedule.choose(&(0..1_000).map(NodeId).collect(), start).len(), 400);
        for second in 1..120 {
            let (now, back) = (start + Duration::from_secs(second), (0..400).take(5 * second as usize));
            let connected = back.chain(400..1_000).map(NodeId).collect();
            schedule.observe(&connected, false, now);
            assert!(schedule.choose(&connected, now).len() <= SAMPLE, "at {second} s");
        }
    }

    #[tokio::test]
    async fn clients_of_another_member_without_a_quorum_count_as_returned() {
        let (start, nodes) = (Instant::now(), |range: std::ops::Range<u64>| range.map(NodeId).collect::<BTreeSet<_>>());
        let mut schedule = Schedule::new(10_000, start);
        assert_eq!(schedule.choose(&nodes(0..1_000), start), nodes(0..40));
        schedule.observe(&nodes(40..1_040), true, start + BACK_WITHIN);
        assert_eq!(schedule.choose(&nodes(40..1_040), start + BACK_WITHIN), nodes(0..0));
    }
}
