//! Members that are wrong rather than dead, one failure at a time, with the limits that the manual states for them.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use raft::backup::{BackupRepository, ReplayStart, replay};
use state_machine::Command;

use super::{
    clock::EPOCH_MS,
    edge::{self, Direction},
    host::Machine,
    member::{self, CLIENT_PORT, MemberCommand, PEER_PORT},
    run::Simulation,
    trace,
};
use crate::{nemesis::FaultTarget, workload::device};

pub const HOUR_MS: i64 = 3_600_000;
pub const DAY_MS: i64 = 24 * HOUR_MS;
pub const YEAR_MS: i64 = 365 * DAY_MS;

const WRITES_RESUME_WITHIN: Duration = Duration::from_secs(5);
const CLIENTS_LEAVE_WITHIN: Duration = Duration::from_secs(15);
const NAMED_WITHIN: Duration = Duration::from_secs(30);
const HEALTHY_WITHIN: Duration = Duration::from_secs(60);
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// Clones run on machines with numbers from here on.
const FIRST_SPARE_MACHINE: u64 = 50;

/// Steps of clocks are in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PartialFailure {
    ClockStep(i64),
    BootWithClock(i64),
    /// All clocks are this far ahead for a while, and then corrected.
    AllClocksAhead(i64),
    /// All machines are suspended for this long. Their monotonic clocks do not notice.
    LongPause(i64),
    DiskFull,
    DiskHangs,
    PeerPortClosed(Direction),
    ClientPortClosed,
    AddressChanges,
    /// All members stop, and start at other addresses. DNS follows later.
    AllAddressesChange,
    /// The machine boots from a snapshot of its disk, and gets its network some seconds later.
    OldCopy,
    /// A snapshot of an idle member is booted on another machine.
    SecondProcess,
    /// Each of the above is as likely; the seed also chooses the member.
    Any,
}

impl Simulation<'_> {
    /// Runs those of the script.
    pub fn run_partial_failures(&mut self) -> Result<(), String> {
        for (target, failure) in self.plan.script.clone().into_iter().flat_map(|script| script.partial_failures) {
            self.shared.backups.as_ref().inspect(|backups| backups.make_reliable());
            // Long enough for a backup, and for the first probes of every port.
            self.run_for(Duration::from_secs(11))?;
            self.expect_healthy()?;
            let (target, failure) = if failure == PartialFailure::Any { self.draw() } else { (target, failure) };
            let (victim, before_ms) = (self.member_of(target), self.majority_time_ms());
            let role = if self.leader() == Some(victim) { "leader" } else { "follower" };
            let what = format!("{failure:?} at hs{victim}, the {role}");
            tracing::info!(at = ?self.net.elapsed(), what, "fault injected");
            trace::event("fault", victim, what.as_bytes());
            *self.coverage.entry(format!("{failure:?} / {role}")).or_default() += 1;
            self.disturb(Duration::ZERO);
            let result = self.fail(victim, failure).and_then(|()| self.expect_recovery(before_ms));
            result.map_err(|broken| format!("{broken} ({what})"))?;
        }
        Ok(())
    }

    /// The time on the clocks of most members, to within their usual errors.
    pub fn majority_time_ms(&self) -> u64 {
        (EPOCH_MS + self.net.elapsed().as_millis() as u64).saturating_add_signed(self.common_step_ms)
    }

    fn draw(&mut self) -> (FaultTarget, PartialFailure) {
        use PartialFailure::*;
        let long = [8 * HOUR_MS, 25 * DAY_MS, YEAR_MS][self.random() as usize % 3];
        let step = [5_000, -5_000, long, -long, long, -(EPOCH_MS as i64)][self.random() as usize % 6];
        let all = [
            ClockStep(step),
            BootWithClock(step),
            AllClocksAhead(long),
            LongPause(long),
            DiskFull,
            DiskHangs,
            PeerPortClosed(Direction::Inbound),
            PeerPortClosed(Direction::Outbound),
            ClientPortClosed,
            AddressChanges,
            AllAddressesChange,
            OldCopy,
            SecondProcess,
        ];
        let target = [FaultTarget::Leader(1), FaultTarget::Follower][self.random() as usize % 2];
        (target, all[self.random() as usize % all.len()])
    }

    /// Injects the failure, checks how the cluster copes, and ends it.
    fn fail(&mut self, victim: u64, failure: PartialFailure) -> Result<(), String> {
        let machine = self.machines[&victim].clone();
        let name = &machine.name;
        match failure {
            PartialFailure::ClockStep(by_ms) | PartialFailure::BootWithClock(by_ms) => {
                if failure == PartialFailure::BootWithClock(by_ms) {
                    self.restart(victim);
                }
                machine.clock.jump(by_ms);
                self.expect_cause(victim, &format!("the clock of {name} is"))?;
                self.expect_tolerance(victim)?;
                machine.clock.jump(-by_ms);
            }
            PartialFailure::AllClocksAhead(by_ms) => {
                self.step_all_clocks(by_ms)?;
                self.step_all_clocks(-by_ms)?;
                self.expect_cause(0, "hsraft cluster clock reset")?;
                self.send(victim, MemberCommand::Propose(Box::new(Command::ResetClock)));
            }
            PartialFailure::LongPause(by_ms) => self.step_all_clocks(by_ms)?,
            PartialFailure::DiskFull => {
                machine.disk.set_full(true);
                self.expect_clients_to_leave(victim)?;
                self.expect_cause(victim, &format!("the disk of {name} is almost full"))?;
                self.expect_tolerance(victim)?;
                machine.disk.set_full(false);
            }
            PartialFailure::DiskHangs => {
                machine.disk.slow_down(Duration::from_secs(100_000));
                self.expect_cause(victim, &format!("the disk of {name} has not completed a write"))?;
                self.expect_tolerance(victim)?;
                // It loses what it has applied and not synced, which must not make it an old copy.
                machine.disk.slow_down(Duration::ZERO);
                let (back, seed) = (self.net.elapsed() + Duration::from_secs(1), self.random());
                self.crash(victim, Some(back), |machine| machine.disk.power_loss(seed, false));
            }
            PartialFailure::PeerPortClosed(direction) => {
                edge::close_port(victim, PEER_PORT, direction);
                self.expect_clients_to_leave(victim)?;
                let cause = match direction {
                    Direction::Inbound => "no member can connect to it",
                    Direction::Outbound => "cannot connect to any member",
                };
                self.expect_cause(victim, &format!("{name} is running, but {cause}"))?;
                self.expect_tolerance(victim)?;
            }
            PartialFailure::ClientPortClosed => {
                edge::close_port(victim, CLIENT_PORT, Direction::Inbound);
                self.expect_cause(victim, &format!("the client port of {name}"))?;
            }
            PartialFailure::AddressChanges => {
                edge::change_address(victim);
                self.while_writes_go_on(victim, NAMED_WITHIN, "addresses are found", Self::knows_all_addresses)?;
                edge::update_dns();
            }
            PartialFailure::AllAddressesChange => {
                for member in 1..=self.plan.machines() {
                    self.restart(member);
                    edge::change_address(member);
                }
                self.disturb(HEALTHY_WITHIN);
                self.run_for(Duration::from_secs(10))?;
                edge::update_dns();
                self.wait_for("addresses are found", HEALTHY_WITHIN, Self::knows_all_addresses)?;
                self.undisturbed_from = self.net.elapsed();
            }
            PartialFailure::OldCopy => self.boot_old_copy(&machine)?,
            PartialFailure::SecondProcess => self.boot_clone(&machine)?,
            PartialFailure::Any => unreachable!("it was drawn"),
        }
        edge::open_all_ports();
        Ok(())
    }

    fn restart(&mut self, member: u64) {
        self.crash(member, Some(self.net.elapsed() + Duration::from_secs(1)), |machine| machine.disk.thaw());
    }

    fn step_all_clocks(&mut self, by_ms: i64) -> Result<(), String> {
        self.machines.values().for_each(|machine| machine.clock.jump(by_ms));
        self.common_step_ms += by_ms;
        // Long enough for a backup at the new time.
        let until = self.net.elapsed() + Duration::from_secs(12);
        self.while_writes_go_on(0, HEALTHY_WITHIN, "time passes", |this| this.net.elapsed() >= until)
    }

    fn boot_old_copy(&mut self, machine: &Machine) -> Result<(), String> {
        let (victim, image) = (machine.number, machine.disk.snapshot());
        self.run_for(Duration::from_secs(4))?;
        self.restart(victim);
        machine.disk.put_back(Some(&image));
        self.shared.offline_copy.set(Some(victim));
        for other in self.other_members(victim) {
            self.cut(machine.name.clone(), other, self.net.elapsed() + Duration::from_secs(5));
        }
        self.expect_cause(victim, &format!("{} was started from an old copy", machine.name))?;
        if self.shared.offline_copy.take().is_some() {
            return Err("a rollback is noticed: the copy is still running".into());
        }
        self.replace(victim, HEALTHY_WITHIN)
    }

    fn boot_clone(&mut self, original: &Arc<Machine>) -> Result<(), String> {
        self.shared.quiet.set(true);
        self.run_for(Duration::from_secs(3))?;
        let number = FIRST_SPARE_MACHINE + self.coverage.values().sum::<u64>();
        let spare = Machine::new(&format!("hs{number}"), number, self.plan.seed).across(self.wide_area.clone());
        spare.disk.put_back(Some(&original.disk.snapshot()));
        spare.clock.jump(self.common_step_ms);
        let (name, victim) = (spare.name.clone(), original.number);
        let (spare, original, shared) = (Arc::new(spare), original.clone(), self.shared.clone());
        self.net.host(name.clone(), move || member::run_clone(spare.clone(), original.clone(), shared.clone()));
        self.wait_for("a second process stops", NAMED_WITHIN, |this| this.shared.clone_stopped.take())?;
        self.net.crash(name);
        self.shared.quiet.set(false);
        // Harm to the original would show at its next start.
        self.restart(victim);
        Ok(())
    }

    fn knows_all_addresses(&self) -> bool {
        let up = self.shared.up.borrow();
        let is_known = |(machine, running): (&u64, &member::RunningMember)| {
            let (state, me) = (running.cluster.latest(), running.cluster.me());
            let advertised = state.member(me).map(|member| member.peer_address.clone());
            edge::changed_address(*machine).is_none_or(|ip| advertised == Some(format!("{ip}:{PEER_PORT}")))
        };
        up.len() == self.machines.len() && up.iter().all(is_known)
    }

    fn verdicts(&self) -> BTreeMap<u64, node::Verdict> {
        self.shared.up.borrow().iter().map(|(member, running)| (*member, node::verdict(&running.cluster))).collect()
    }

    /// Waits for `done`, and for long enough to see that every member but the victim keeps acknowledging writes.
    fn while_writes_go_on(
        &mut self,
        victim: u64,
        within: Duration,
        invariant: &str,
        done: impl Fn(&Self) -> bool,
    ) -> Result<(), String> {
        let (begun, mut last_writes) = (self.net.elapsed(), BTreeMap::new());
        loop {
            let now = self.net.elapsed();
            for (member, count) in self.acknowledged().into_iter().filter(|(member, _)| *member != victim) {
                if now - *last_writes.entry((member, count)).or_insert(now) > WRITES_RESUME_WITHIN {
                    return Err(format!("writes resume in time: not at hs{member}: {:?}", self.verdicts()));
                }
            }
            match done(self) {
                true if now > begun + WRITES_RESUME_WITHIN + LOOK_EVERY * 2 => return Ok(()),
                false if now > begun + within => {
                    return Err(format!("{invariant}: not within {within:?}: {:?}", self.verdicts()));
                }
                _ => self.run_for(LOOK_EVERY)?,
            }
        }
    }

    /// Every other member gives this as its only reason, within [`NAMED_WITHIN`] of the failure.
    fn expect_cause(&mut self, victim: u64, cause: &str) -> Result<(), String> {
        let within = (self.undisturbed_from + NAMED_WITHIN).saturating_sub(self.net.elapsed());
        let is_named =
            |verdict: &node::Verdict| matches!(&verdict.findings[..], [finding] if finding.to_string().contains(cause));
        self.while_writes_go_on(victim, within, "the cause is named", |this| {
            this.verdicts().iter().all(|(member, verdict)| *member == victim || is_named(verdict))
        })
    }

    fn expect_clients_to_leave(&mut self, victim: u64) -> Result<(), String> {
        self.while_writes_go_on(victim, CLIENTS_LEAVE_WITHIN, "clients leave a stale member", |this| {
            let devices = this.shared.devices.borrow();
            !devices.iter().any(|(number, state)| device::is_go(*number) && state.connected == Some(victim))
        })
    }

    /// Stops as many further members as the most confident one says that the cluster tolerates, the leader first.
    fn expect_tolerance(&mut self, victim: u64) -> Result<(), String> {
        let tolerated = self.verdicts().values().filter_map(|verdict| verdict.can_lose).max().unwrap_or_default();
        let mut others: Vec<u64> = self.machines.keys().copied().filter(|member| *member != victim).collect();
        others.sort_by_key(|member| Some(*member) != self.leader());
        others.truncate(tolerated as usize);
        others.iter().for_each(|member| self.crash(*member, None, |machine| machine.disk.thaw()));
        // A victim with a closed port may win an election, and then has to hand over.
        self.disturb(WRITES_RESUME_WITHIN * 2);
        self.run_for(Duration::from_secs(1))?;
        let before = self.acknowledged();
        let invariant = format!("the stated tolerance is true: no write after {tolerated} more failed");
        self.wait_for(&invariant, WRITES_RESUME_WITHIN * 2, |this| this.acknowledged() != before)?;
        others.into_iter().for_each(|member| self.bring_back(member));
        Ok(())
    }

    fn expect_healthy(&mut self) -> Result<(), String> {
        let until = self.net.elapsed() + HEALTHY_WITHIN;
        while self.verdicts().values().filter(|verdict| verdict.is_healthy()).count() < self.machines.len() {
            if self.net.elapsed() > until {
                return Err(format!("the cluster heals: not within a minute: {:?}", self.verdicts()));
            }
            self.run_for(LOOK_EVERY)?;
        }
        Ok(())
    }

    /// `before_ms`: when the failure began.
    fn expect_recovery(&mut self, before_ms: u64) -> Result<(), String> {
        self.expect_healthy()?;
        self.wait_for("certificates are valid", NAMED_WITHIN, |this| {
            let is_valid =
                |it: raft::MemberCertificate| (it.not_before_ms..it.not_after_ms).contains(&this.majority_time_ms());
            this.shared
                .up
                .borrow()
                .values()
                .all(|running| running.cluster.own_report().certificate.is_some_and(is_valid))
        })?;
        let Some(backups) = &self.shared.backups else { return Ok(()) };
        let cluster_id = self.shared.up.borrow()[&1].cluster.cluster_id().to_owned();
        let repository = BackupRepository::new(Arc::new(backups.image()), cluster_id, self.machines[&1].disk.clone());
        // One full backup of each hour is kept.
        let until_ms = before_ms + HOUR_MS as u64;
        let restored = futures::executor::block_on(replay(&repository, Some(until_ms), ReplayStart::Newest));
        restored.map(drop).map_err(|error| format!("a restorable backup remains: {error}"))
    }
}
