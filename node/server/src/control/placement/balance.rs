//! Spreads clients over the members again, after one has returned or was added.
//!
//! Clients stay where they are for days, so a member with more than its share ends a few streams at a time. Where those
//! clients go is up to their dial plan, DNS or the load balancer. If they do not reach the members that lack clients,
//! further attempts become rare.

use std::{collections::BTreeMap, time::Duration};

use state_machine::{MemberId, State};
use tokio::time::Instant;

/// A member may have so many per cent more than the average.
const TOLERANCE_PERCENT: usize = 5;
/// Each client that moves needs a full map. This is one a second, or all within half an hour in a large tailnet.
const BATCH_MIN: usize = 10;
const BATCHES_MAX: usize = 500;
/// After so many clients it is checked whether a quarter of them has arrived where they should.
const TRIAL_CLIENTS: usize = 50;
/// After the first trial that failed; twice as long after each further one.
const PAUSE_MIN: Duration = Duration::from_secs(600);
const PAUSE_MAX: Duration = Duration::from_secs(24 * 3600);

/// The number of map streams at each member that takes clients.
pub type Loads = BTreeMap<MemberId, usize>;

/// How many of so many streams may end in one round.
pub fn batch(streams: usize) -> usize {
    BATCH_MIN.max(streams / BATCHES_MAX)
}

pub fn loads(state: &State) -> Loads {
    let serving = state.active_members().filter(|member| !member.silent && !member.draining && !member.relay_down);
    let mut loads: Loads = serving.map(|member| (member.id, 0)).collect();
    for session in state.presences().values().filter_map(|presence| presence.session) {
        loads.entry(session.member).and_modify(|load| *load += 1);
    }
    loads
}

#[derive(Default)]
pub struct Rebalancer {
    members: Vec<MemberId>,
    trial: Option<Trial>,
    /// The next pauses, and the end of the last one.
    pause: Option<(world::Backoff, Instant)>,
}

struct Trial {
    /// Of the members that lacked clients at its start.
    loads: Loads,
    moved: usize,
}

impl Rebalancer {
    /// How many clients should leave now, and the members that lack clients.
    pub fn plan(
        &mut self,
        me: MemberId,
        loads: &Loads,
        imbalance_min: usize,
        now: Instant,
    ) -> Option<(usize, Vec<MemberId>)> {
        let (own, least) = (*loads.get(&me)?, *loads.values().min()?);
        let average = loads.values().sum::<usize>() / loads.len();
        let excess = own.saturating_sub(average + average * TOLERANCE_PERCENT / 100);
        let is_balanced = excess == 0 || own - least < imbalance_min;
        if is_balanced || !loads.keys().eq(&self.members) {
            // After a change, wait once: clients of the member that has left are still arriving.
            *self = Rebalancer { members: loads.keys().copied().collect(), ..Rebalancer::default() };
            return None;
        }
        if let Some(trial) = self.trial.take_if(|trial| trial.moved >= TRIAL_CLIENTS) {
            let arrived: usize = trial.loads.iter().map(|(member, was)| loads[member].saturating_sub(*was)).sum();
            let mut pauses = self.pause.take().map_or_else(|| world::Backoff::new(PAUSE_MIN, PAUSE_MAX), |(it, _)| it);
            let pause = pauses.next_pause();
            self.pause = (arrived * 4 < trial.moved).then_some((pauses, now + pause));
            if self.pause.is_some() {
                tracing::info!(
                    "moved clients do not reach the members that have fewer; trying again in {} minutes. Check DNS or \
                     the load balancer, or set cluster.rebalance_clients to false",
                    pause.as_secs() / 60
                );
            }
        }
        if self.pause.as_ref().is_some_and(|(_, until)| now < *until) {
            return None;
        }
        let lacking: Loads = loads.iter().filter(|(_, load)| **load < average).map(|(id, load)| (*id, *load)).collect();
        let targets = lacking.keys().copied().collect();
        self.trial.get_or_insert(Trial { loads: lacking, moved: 0 });
        Some((excess.min(batch(own)), targets))
    }

    pub fn note_moved(&mut self) {
        self.trial.iter_mut().for_each(|trial| trial.moved += 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs the rebalancers of all members for a day. `goes_to` says where the n-th client that a member moves arrives.
    /// Returns the final loads, and how many clients were moved.
    fn simulate(start: &[usize], goes_to: impl Fn(usize, usize) -> usize) -> (Vec<usize>, usize) {
        let (mut counts, mut moved, begun) = (start.to_vec(), 0, Instant::now());
        let mut rebalancers: Vec<Rebalancer> = counts.iter().map(|_| Rebalancer::default()).collect();
        for step in 0..8640 {
            let loads: Loads = (0..).map(MemberId).zip(counts.iter().copied()).collect();
            for (member, rebalancer) in rebalancers.iter_mut().enumerate() {
                let plan =
                    rebalancer.plan(MemberId(member as u64), &loads, 100, begun + Duration::from_secs(10 * step));
                for _ in 0..plan.map_or(0, |(count, _)| count) {
                    rebalancer.note_moved();
                    counts[member] -= 1;
                    counts[goes_to(member, moved)] += 1;
                    moved += 1;
                }
            }
        }
        (counts, moved)
    }

    #[test]
    fn a_member_that_has_returned_gets_its_share() {
        assert_eq!(simulate(&[5000, 5000, 0], |_, _| 2), (vec![3499, 3499, 3002], 3002));
        let (loads, _) = simulate(&[4000, 4000, 4000, 0, 0, 0], |_, nth| nth % 6);
        assert!(loads.iter().all(|load| (1890..=2100).contains(load)), "{loads:?}");
    }

    #[test]
    fn small_differences_move_nobody() {
        for loads in [[99, 0, 0], [3450, 3300, 3250], [0, 0, 0]] {
            assert_eq!(simulate(&loads, |_, _| 2).1, 0, "{loads:?}");
        }
    }

    #[test]
    fn attempts_become_rare_if_clients_do_not_reach_the_empty_member() {
        assert_eq!(simulate(&[5000, 0, 0], |member, _| member).1, 8 * TRIAL_CLIENTS);
        assert_eq!(simulate(&[5000, 5000, 0], |member, _| 1 - member).1, 2 * 8 * TRIAL_CLIENTS);
    }
}
