//! Members join, leave and are replaced while faults are injected.

use std::{collections::BTreeSet, time::Duration};

use state_machine::{MemberId, MemberState};

use super::{
    disk::DiskImage,
    member::MemberCommand,
    plan::{SeedClass, SimulationPlan},
    run::Simulation,
    scripts, trace,
};

/// Between two attempts at the same command.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// When the first change begins, since the start of the fault phase.
const FIRST_CHANGE: Duration = Duration::from_secs(2);

/// The wanted members, and what is still to be done for that.
#[derive(Default)]
pub struct Membership {
    /// Completed changes.
    pub changes: u64,
    gone: BTreeSet<u64>,
    wanted: MembershipChange,
    asked: Duration,
    wiped: Option<u64>,
    old_day: Option<(u64, DiskImage)>,
    grown: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
enum MembershipChange {
    #[default]
    Nothing,
    /// Members are added on these machines.
    Add(Vec<u64>),
    /// These members are removed.
    Remove(Vec<u64>),
    /// The member of this machine has lost its data folder and is replaced.
    Replace(u64),
}

impl Membership {
    /// Whether the cluster has begun to grow, or a machine was wiped.
    pub fn has_begun(&self) -> bool {
        self.grown || self.wiped.is_some()
    }

    /// The machines on which members should run.
    pub fn expected(&self, founders: u64) -> BTreeSet<u64> {
        let all = if self.grown { 5 } else { founders };
        (1..=all).filter(|machine| !self.gone.contains(machine)).collect()
    }
}

impl Simulation<'_> {
    /// Begins the changes of this run's class, and continues pending ones.
    pub fn change_membership(&mut self, since_storm: Duration) {
        if since_storm >= FIRST_CHANGE && self.membership.wanted == MembershipChange::Nothing {
            match self.plan.class {
                SeedClass::Churn if !self.membership.grown => {
                    self.membership.grown = true;
                    self.membership.wanted = MembershipChange::Add(vec![4, 5]);
                }
                SeedClass::Churn if self.membership.gone.is_empty() && since_storm >= FIRST_CHANGE * 4 => {
                    let first =
                        if self.plan.script.is_some() { scripts::REMOVED } else { u64::from(self.random()) % 5 + 1 };
                    self.remove_members([first, first % 5 + 1]);
                }
                SeedClass::Rough if self.membership.wiped.is_none() && self.down.is_empty() => self.wipe(),
                _ => {}
            }
        }
        self.push();
    }

    /// After the fault phase: pending changes must complete (restarts, too), and an old data folder must be refused.
    pub fn finish_changes(&mut self, time_limit: Duration) -> Result<(), String> {
        if self.plan.class == SeedClass::Churn && self.membership.gone.is_empty() && self.membership.grown {
            self.finish(time_limit)?;
            self.remove_members([4, 5]);
        }
        self.finish(time_limit)?;
        match self.membership.old_day.take() {
            Some((machine, day)) => self.put_back(machine, &day, time_limit),
            None => Ok(()),
        }
    }

    fn remove_members(&mut self, machines: [u64; 2]) {
        self.shared.leaving.borrow_mut().extend(machines);
        self.membership.gone.extend(machines);
        self.membership.wanted = MembershipChange::Remove(machines.to_vec());
    }

    fn finish(&mut self, time_limit: Duration) -> Result<(), String> {
        let end = self.net.elapsed() + time_limit;
        while self.membership.wanted != MembershipChange::Nothing || self.rolling.is_under_way() {
            self.step()?;
            self.repair_due(false);
            self.push();
            self.roll();
            if self.net.elapsed() > end {
                return Err(format!(
                    "membership changes complete: not after the fault phase: {:?}, {:?}: {}",
                    self.membership.wanted,
                    self.rolling,
                    self.describe()
                ));
            }
        }
        Ok(())
    }

    /// Asks some member for what is wanted, again and again, and notices when it is done.
    fn push(&mut self) {
        let now = self.net.elapsed();
        if self.membership.wanted == MembershipChange::Nothing || now < self.membership.asked + RETRY_INTERVAL {
            return;
        }
        self.membership.asked = now;
        let up: Vec<u64> = self.shared.up.borrow().keys().copied().collect();
        let Some(by) = up.get(self.random() as usize % up.len().max(1)).copied() else { return };
        match self.membership.wanted.clone() {
            MembershipChange::Nothing => {}
            MembershipChange::Add(machines) => {
                let pinned = |machine: &u64| self.shared.objects.borrow().join_tokens.contains_key(machine);
                if machines.iter().all(|machine| self.votes(*machine)) {
                    self.done(machines.len() as u64);
                } else if self.shared.objects.borrow().shared_token.is_none() {
                    self.send(by, MemberCommand::ShareJoinToken(machines));
                } else if let Some(machine) = machines.iter().find(|machine| !pinned(machine)).copied() {
                    self.send(by, MemberCommand::CreateJoinToken { machine, replaces: String::new() });
                }
            }
            MembershipChange::Remove(machines) => {
                let here = machines.iter().filter_map(|machine| Some((*machine, self.active(*machine)?)));
                match here.collect::<Vec<_>>().first().copied() {
                    None => {
                        // Their processes have ended, or will as soon as they learn of it.
                        if machines.iter().all(|machine| !self.shared.up.borrow().contains_key(machine)) {
                            for machine in machines.iter().copied() {
                                // One that was down all the time stays so.
                                self.down.insert(machine, None);
                            }
                            self.done(machines.len() as u64);
                        }
                    }
                    // A member is not asked to remove itself.
                    Some((machine, member)) if machine != by => _ = self.send(by, MemberCommand::Remove(member)),
                    Some(_) => {}
                }
            }
            MembershipChange::Replace(machine) => {
                let pinned = self.shared.objects.borrow().join_tokens.contains_key(&machine);
                if !pinned {
                    self.send(by, MemberCommand::CreateJoinToken { machine, replaces: format!("hs{machine}") });
                } else if self.down.contains_key(&machine) {
                    self.bring_back(machine);
                } else if self.votes(machine) {
                    self.done(1);
                }
            }
        }
    }

    fn done(&mut self, changes: u64) {
        trace::event("seats", 0, format!("{:?}", self.membership.wanted).as_bytes());
        self.membership.changes += changes;
        self.membership.wanted = MembershipChange::Nothing;
    }

    /// Whether the member on this machine runs, votes, and is known to by itself.
    pub fn votes(&self, machine: u64) -> bool {
        let up = self.shared.up.borrow();
        up.get(&machine).is_some_and(|running| {
            let status = running.cluster.status();
            status.voters.contains(&status.me) && !status.joint
        })
    }

    /// The member of this name, as long as the member that knows most has it.
    pub fn active(&self, machine: u64) -> Option<MemberId> {
        let up = self.shared.up.borrow();
        let state = up.values().map(|running| running.cluster.latest()).max_by_key(|state| state.revision())?;
        let name = format!("hs{machine}");
        let mut members = state.members().values();
        members.find(|member| member.state == MemberState::Active && member.name == name).map(|member| member.id)
    }

    /// A machine loses its disk, and its member must be replaced; a copy of another machine is kept for later.
    fn wipe(&mut self) {
        let victim = u64::from(self.random()) % SimulationPlan::FOUNDERS + 1;
        let other = victim % SimulationPlan::FOUNDERS + 1;
        if !self.is_whole(SimulationPlan::FOUNDERS) {
            return;
        }
        self.membership.wiped = Some(victim);
        let soon = self.net.elapsed() + Duration::from_millis(50);
        self.crash(other, Some(soon), |machine| machine.disk.thaw());
        self.membership.old_day = Some((other, self.machines[&other].disk.copy()));
        self.crash(victim, None, |machine| machine.disk.thaw());
        self.empty(victim);
    }

    fn empty(&mut self, machine: u64) {
        self.machines[&machine].disk.put_back(None);
        let mut objects = self.shared.objects.borrow_mut();
        objects.join_tokens.remove(&machine);
        objects.empty_handed.insert(machine);
        self.membership.wanted = MembershipChange::Replace(machine);
        trace::event("wiped", machine, &[]);
    }

    /// A machine is restored from an old image. Its member must detect that, and is then replaced.
    fn put_back(&mut self, machine: u64, day: &DiskImage, time_limit: Duration) -> Result<(), String> {
        self.run_for(Duration::from_secs(2))?;
        // A new leader can discard the end of the previous change. Until it repeats it, both old voters are needed.
        let end = self.net.elapsed() + time_limit;
        while !self.is_whole(SimulationPlan::FOUNDERS) {
            self.step()?;
            self.repair_due(false);
            if self.net.elapsed() > end {
                return Err(format!("membership changes complete: not at all members: {}", self.describe()));
            }
        }
        self.crash(machine, None, |machine| machine.disk.thaw());
        self.machines[&machine].disk.put_back(Some(day));
        trace::event("put back", machine, &[]);
        self.shared.rolled_back.borrow_mut().insert(machine, false);
        self.bring_back(machine);
        let end = self.net.elapsed() + time_limit;
        while self.shared.rolled_back.borrow().get(&machine) == Some(&false) {
            self.step()?;
            self.repair_due(false);
            if self.net.elapsed() > end {
                return Err(format!("hs{machine}, restored to an earlier state, neither starts nor refuses"));
            }
        }
        self.repair_due(false);
        self.shared.rolled_back.borrow_mut().remove(&machine);
        self.replace(machine, time_limit)
    }

    /// Wipes a machine that is down, and waits until a new member votes there.
    pub fn replace(&mut self, machine: u64, time_limit: Duration) -> Result<(), String> {
        self.empty(machine);
        self.finish(time_limit)
    }
}
