//! Members are restarted as planned, one after the other, as the runbook for upgrades says: drained, stopped, started,
//! undrained. During faults a round must complete; after recovery it must fail no write.

use std::{collections::VecDeque, time::Duration};

use rand::{RngExt, SeedableRng, rngs::SmallRng};
use state_machine::{Command, MemberId};

use super::{host::derive_seed, member::MemberCommand, run::Simulation, trace};

/// Between two attempts at the same command.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// Between two checks of the progress.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// What an operator waits after `drain`, so that clients can move.
const DRAIN_PAUSE: Duration = Duration::from_secs(1);
/// Downtime while the program is replaced, in milliseconds.
const DOWNTIME_MS: std::ops::Range<u64> = 20..1500;

/// A round of planned restarts.
#[derive(Debug, Default)]
pub struct RollingRestart {
    /// Machines still to come, the one at work first.
    left: VecDeque<u64>,
    stage: RestartStep,
    asked: Duration,
    looked: Duration,
    /// Members that were restarted as planned.
    pub restarted: u64,
}

#[derive(Clone, Copy, Debug, Default)]
enum RestartStep {
    #[default]
    Drain,
    /// Marked as drained since then.
    Stop(Duration),
    /// Away; the machine had been started so often before.
    Back(u64),
    Undrain,
}

impl RollingRestart {
    pub fn is_under_way(&self) -> bool {
        !self.left.is_empty()
    }
}

/// When the round of the fault phase begins.
pub fn starts_at(seed: u64) -> Duration {
    Duration::from_millis(seeded_rng(seed).random_range(1000..8000))
}

fn seeded_rng(seed: u64) -> SmallRng {
    SmallRng::seed_from_u64(derive_seed(seed, 8))
}

impl Simulation<'_> {
    /// Begins a round over all machines on which members should run.
    pub fn begin_restarts(&mut self) {
        let machines: Vec<u64> = self.membership.expected(self.plan.founders()).into_iter().collect();
        let first = seeded_rng(self.plan.seed).random_range(0..machines.len());
        self.rolling.left = machines[first..].iter().chain(&machines[..first]).copied().collect();
        self.rolling.stage = RestartStep::Drain;
        trace::event("rolling restart", 0, format!("{:?}", self.rolling.left).as_bytes());
    }

    /// Continues the round that is under way.
    pub fn roll(&mut self) {
        let now = self.net.elapsed();
        let Some(machine) = self.rolling.left.front().copied().filter(|_| now >= self.rolling.looked + POLL_INTERVAL)
        else {
            return;
        };
        self.rolling.looked = now;
        // Members that are being removed, or have not joined yet, are skipped.
        let Some(member) =
            self.active(machine).filter(|_| self.membership.expected(self.plan.founders()).contains(&machine))
        else {
            return self.next_member();
        };
        let drained = self.is_drained(member);
        match self.rolling.stage {
            RestartStep::Drain if drained => self.rolling.stage = RestartStep::Stop(now),
            RestartStep::Drain => self.ask_any_member(Command::SetMemberDraining { id: member, draining: true }),
            RestartStep::Stop(since) if now < since + DRAIN_PAUSE => {}
            RestartStep::Stop(_) => {
                let lives = self.lives(machine);
                // A member that is down already is restarted by the fault that stopped it.
                if self.down.contains_key(&machine) || self.send(machine, MemberCommand::Stop) {
                    self.rolling.stage = RestartStep::Back(lives);
                }
            }
            RestartStep::Back(lives) if self.lives(machine) > lives && self.votes(machine) => {
                self.rolling.stage = RestartStep::Undrain;
            }
            RestartStep::Back(_) => {}
            RestartStep::Undrain if drained => {
                self.ask_any_member(Command::SetMemberDraining { id: member, draining: false })
            }
            RestartStep::Undrain => {
                self.rolling.restarted += 1;
                trace::event("restarted as planned", machine, &[]);
                self.next_member();
            }
        }
    }

    fn next_member(&mut self) {
        self.rolling.left.pop_front();
        self.rolling.stage = RestartStep::Drain;
        self.rolling.asked = Duration::ZERO;
    }

    fn lives(&self, machine: u64) -> u64 {
        self.shared.restarts.borrow().get(&machine).copied().unwrap_or(0)
    }

    fn is_drained(&self, member: MemberId) -> bool {
        let up = self.shared.up.borrow();
        let newest = up.values().map(|running| running.cluster.latest()).max_by_key(|state| state.revision());
        newest.is_some_and(|state| state.member(member).is_some_and(|member| member.draining))
    }

    fn ask_any_member(&mut self, command: Command) {
        let now = self.net.elapsed();
        if now < self.rolling.asked + RETRY_INTERVAL && self.rolling.asked != Duration::ZERO {
            return;
        }
        self.rolling.asked = now;
        let up: Vec<u64> = self.shared.up.borrow().keys().copied().collect();
        if let Some(by) = up.get(self.random() as usize % up.len().max(1)) {
            self.send(*by, MemberCommand::Propose(Box::new(command)));
        }
    }

    /// Processes that ended as planned: their machines start them again after a while.
    pub fn restart_stopped(&mut self) {
        let stopped = std::mem::take(&mut *self.shared.stopped.borrow_mut());
        for machine in stopped {
            let pause = Duration::from_millis(
                seeded_rng(derive_seed(self.plan.seed, self.lives(machine))).random_range(DOWNTIME_MS),
            );
            self.take_down(machine, Some(self.net.elapsed() + pause), |machine| machine.disk.thaw());
        }
    }

    /// After recovery: all members are restarted, and clients of other members may notice a pause at most.
    pub fn restart_after_recovery(&mut self, time_limit: Duration) -> Result<(), String> {
        // What the fault phase left unfinished is not this round's fault.
        self.run_for(DRAIN_PAUSE)?;
        self.wait_for("the cluster is not healthy", time_limit, |simulation| {
            let all_back = simulation.down.values().all(Option::is_none);
            simulation.leader().is_some() && all_back && simulation.repairs.is_empty()
        })?;
        self.run_for(DRAIN_PAUSE)?;
        let before = self.rolling.restarted;
        self.begin_restarts();
        let end = self.net.elapsed() + time_limit;
        while let Some(machine) = self.rolling.left.front().copied() {
            self.shared.history.borrow_mut().watch_restart_of(machine);
            self.step()?;
            self.repair_due(false);
            self.roll();
            if self.net.elapsed() > end {
                return Err(format!(
                    "hs{machine} is not restarted, though the cluster is healthy: {}",
                    self.describe()
                ));
            }
        }
        self.shared.history.borrow_mut().restarts_are_over();
        match self.rolling.restarted - before {
            restarted if restarted == self.membership.expected(self.plan.founders()).len() as u64 => Ok(()),
            restarted => Err(format!("only {restarted} members were restarted as planned")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rounds_begin_at_moments_of_their_own() {
        let moments: std::collections::BTreeSet<Duration> = (0..20).map(starts_at).collect();
        assert!(moments.len() > 15, "{moments:?}");
        assert_eq!(starts_at(5), starts_at(5));
    }
}
