//! Injects faults and repairs them.

use std::time::Duration;

use super::{host::Machine, member::MemberCommand, run::Simulation, trace, wide_area::Conditions};
use crate::nemesis::{Fault, FaultTarget, ScheduledFault};

/// What ends a fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Repair {
    /// Two hosts reach each other again, unless another fault still separates them.
    Reconnect(String, String),
    /// The second host receives from the first again.
    ReconnectOneWay(String, String),
    /// What was held between two hosts arrives.
    Release(String, String),
    /// A fault of its own: the next cut of a flapping link.
    Cut(String, String, Duration),
    /// Segments between two hosts are as fast as ever.
    Hasten(String, String),
    FastDisk(u64),
    /// The clock runs as well as before.
    SteadyClock(u64),
    /// A fault of its own: the power fails while this member's disk is behind; for so long.
    PowerOff(u64, Duration),
    /// This device is switched on again.
    SwitchOn(u64),
    /// The relay traffic ends.
    FreeUplink,
}

/// As the network was built.
const LATENCY: Duration = Duration::from_millis(2);

impl Simulation<'_> {
    pub fn member_of(&self, target: FaultTarget) -> u64 {
        let leader = self.leader();
        match target {
            FaultTarget::Leader(otherwise) => leader.unwrap_or(otherwise),
            FaultTarget::Member(member) => member,
            FaultTarget::Follower => leader.unwrap_or(1) % self.plan.founders() + 1,
            FaultTarget::BusiestWithGoDevices => self.busiest_with_go_devices(),
            FaultTarget::DialledAgain => self.shared.dialled_again.get().expect("the fault has waited for it"),
        }
    }

    pub fn waits_for_target(&self, strike: &ScheduledFault) -> bool {
        strike.whom == FaultTarget::DialledAgain && self.shared.dialled_again.get().is_none()
    }

    pub fn inject(&mut self, strike: &ScheduledFault) {
        let (leader, member) = (self.leader(), self.member_of(strike.whom));
        // Machines without a running or stopping member are skipped.
        let lives = self.shared.up.borrow().contains_key(&member) || self.shared.stopping.borrow().contains(&member);
        if !lives && !matches!(strike.fault, Fault::KillAll { .. }) {
            return;
        }
        let phase = self.phase(leader);
        tracing::info!(at = ?self.net.elapsed(), member, ?strike, phase, "fault injected");
        trace::event("fault", member, format!("{strike:?} {phase}").as_bytes());
        *self.coverage.entry(format!("{} / {phase}", strike.fault.kind())).or_default() += 1;
        self.struck.push(strike.number);
        self.expect_liveness_after(&strike.fault);
        self.land(member, &strike.fault);
    }

    /// What was going on when a fault was injected, for the coverage table.
    fn phase(&self, leader: Option<u64>) -> &'static str {
        let statuses = self.statuses();
        match () {
            () if statuses.values().any(|status| status.joint) => "voters changing",
            () if statuses.values().any(|status| !status.learners.is_empty()) => "member joining",
            () if leader.is_none() => "no leader",
            () if !self.down.is_empty() => "member down",
            () if !self.repairs.is_empty() => "other trouble",
            () => "whole",
        }
    }

    fn land(&mut self, member: u64, fault: &Fault) {
        let now = self.net.elapsed();
        let machine = self.machines[&member].clone();
        match *fault {
            Fault::PowerLoss { torn, down } => {
                let seed = self.random();
                self.power_off(member, Some(now + down), |machine| machine.disk.power_loss(seed, torn));
            }
            Fault::SlowDiskPowerLoss { sync, after, down } => {
                machine.disk.slow_down(sync);
                self.repairs.push((now + after, Repair::PowerOff(member, down)));
            }
            Fault::Kill { down } => self.crash(member, Some(now + down), |machine| machine.disk.thaw()),
            Fault::KillAll { down } => {
                let members: Vec<u64> = self.shared.up.borrow().keys().copied().collect();
                for (place, member) in members.into_iter().enumerate() {
                    let back = now + down + Duration::from_millis(37 * place as u64);
                    self.crash(member, Some(back), |machine| machine.disk.thaw());
                }
            }
            Fault::Isolate { devices, lasting } => {
                for other in self.other_members(member) {
                    self.cut(machine.name.clone(), other, now + lasting);
                }
                if devices {
                    self.hold_devices(&machine, now + lasting);
                }
                self.partitions += 1;
            }
            Fault::Divide { lasting } => {
                let other = self.neighbour(member);
                self.cut(machine.name.clone(), other, now + lasting);
                self.partitions += 1;
            }
            Fault::OneWay { deaf, lasting } => {
                for other in self.other_members(member) {
                    let (from, to) = match deaf {
                        true => (other, machine.name.clone()),
                        false => (machine.name.clone(), other),
                    };
                    // The network cannot hold a link and cut one of its ways at once.
                    if self.repairs.iter().any(|(_, repair)| repair.holds(&from, &to)) {
                        continue;
                    }
                    self.net.partition_oneway(from.clone(), to.clone());
                    self.repairs.push((now + lasting, Repair::ReconnectOneWay(from, to)));
                }
                self.partitions += 1;
            }
            Fault::Hold { lasting } => {
                for other in self.other_members(member) {
                    self.hold(machine.name.clone(), other, now + lasting);
                }
                self.hold_devices(&machine, now + lasting);
            }
            Fault::Flap { times, each } => {
                let other = self.neighbour(member);
                for turn in 0..times {
                    let begin = now + each * (2 * turn);
                    let cut = Repair::Cut(machine.name.clone(), other.clone(), begin + each);
                    self.repairs.push((begin, cut));
                }
                self.partitions += 1;
            }
            Fault::Slow { latency, lasting } => {
                for other in self.other_members(member) {
                    self.net.set_link_max_message_latency(machine.name.clone(), other.clone(), latency);
                    self.repairs.push((now + lasting, Repair::Hasten(machine.name.clone(), other)));
                }
            }
            Fault::SlowDisk { sync, lasting } => {
                machine.disk.slow_down(sync);
                self.repairs.push((now + lasting, Repair::FastDisk(member)));
            }
            Fault::SetClock { by_ms } => machine.clock.jump(by_ms),
            Fault::Drift { ppm, lasting } => {
                machine.clock.drift(now, ppm);
                self.repairs.push((now + lasting, Repair::SteadyClock(member)));
            }
            Fault::HandOver => _ = self.send(member, MemberCommand::HandOver),
            Fault::DeviceOff { device, down } => {
                let device = *self.devices.keys().nth(device as usize % self.devices.len()).expect("there are devices");
                self.switch_off(device, down);
            }
            Fault::Distance { round_trip } => self.change_network(|now| (now.round_trip, now.far) = (round_trip, None)),
            Fault::FarMember { round_trip } => {
                self.change_network(|now| (now.round_trip, now.far) = (LATENCY, Some((member, round_trip))));
            }
            Fault::Drain { draining } => {
                let id = self.shared.up.borrow()[&member].cluster.me();
                let command = state_machine::Command::SetMemberDraining { id, draining };
                self.send(member, MemberCommand::Propose(Box::new(command)));
            }
            Fault::PartialPartition { lasting } => {
                let after = |steps: u64| (member + steps - 1) % 5 + 1;
                self.crash(after(1), Some(now + lasting), |machine| machine.disk.thaw());
                for other in [after(2), after(3)] {
                    self.cut(machine.name.clone(), format!("hs{other}"), now + lasting);
                }
                self.partitions += 1;
            }
            Fault::LargeWrite { bytes, uplink_kbit } => {
                self.change_network(|now| now.uplink_kbit = uplink_kbit);
                let seed = self.random().into();
                self.send(member, MemberCommand::SetLargePolicy { bytes, seed });
            }
            Fault::FullUplink { lasting } => {
                self.change_network(|now| now.congested = Some(member));
                self.repairs.push((now + lasting, Repair::FreeUplink));
            }
            Fault::OtherDisksSlow { sync, lasting } => {
                for (other, machine) in self.machines.iter().filter(|(other, _)| **other != member) {
                    machine.disk.slow_down(sync);
                    self.repairs.push((now + lasting, Repair::FastDisk(*other)));
                }
            }
        }
    }

    fn change_network(&self, change: impl FnOnce(&mut Conditions)) {
        self.wide_area.as_ref().expect("only runs across clouds have these faults").change(change);
    }

    /// A device loses power: its connections are not closed, and what is sent to it is lost. It returns after `down`.
    pub fn switch_off(&mut self, device: u64, down: Duration) {
        if self.shared.devices.borrow().get(&device).is_none_or(|device| device.off) {
            return;
        }
        trace::event("switched off", device, &[]);
        let name = self.devices[&device].name.clone();
        let members = self.other_members(0);
        for member in &members {
            self.net.partition(name.clone(), member.clone());
        }
        self.net.crash(name.clone());
        if let Some(device) = self.shared.devices.borrow_mut().get_mut(&device) {
            device.switch_off();
        }
        let until = self.net.elapsed() + down;
        for member in members {
            self.repairs.push((until, Repair::Reconnect(name.clone(), member)));
        }
        self.repairs.push((until, Repair::SwitchOn(device)));
    }

    pub fn other_members(&self, member: u64) -> Vec<String> {
        self.machines.values().filter(|machine| machine.number != member).map(|machine| machine.name.clone()).collect()
    }

    fn neighbour(&self, member: u64) -> String {
        format!("hs{}", member % self.machines.len() as u64 + 1)
    }

    /// False: the member is busy or down.
    pub fn send(&self, member: u64, command: MemberCommand) -> bool {
        let up = self.shared.up.borrow();
        up.get(&member).is_some_and(|running| running.errands.try_send(command).is_ok())
    }

    /// A machine without power closes no connection: they stay open at the other end.
    fn power_off(&mut self, member: u64, until: Option<Duration>, lose: impl FnOnce(&Machine)) {
        let name = self.machines[&member].name.clone();
        let others: Vec<String> = self
            .other_members(member)
            .into_iter()
            .chain(self.devices.values().map(|device| device.name.clone()))
            .collect();
        for other in &others {
            self.net.partition(name.clone(), other.clone());
        }
        self.crash(member, until, lose);
        for other in others {
            let until = self.net.elapsed();
            self.repairs.push((until, Repair::Reconnect(name.clone(), other)));
        }
    }

    /// `until`: when the machine comes back; `None`: when [`Simulation::bring_back`] is called.
    pub fn crash(&mut self, member: u64, until: Option<Duration>, lose: impl FnOnce(&Machine)) {
        if !self.down.contains_key(&member) {
            self.take_down(member, until, lose);
            self.crashes += 1;
        }
    }

    /// The machine goes down, for whatever reason.
    pub fn take_down(&mut self, member: u64, until: Option<Duration>, lose: impl FnOnce(&Machine)) {
        let machine = self.machines[&member].clone();
        // First nothing reaches the disk any more, then the member goes: closing a database must not save anything.
        machine.disk.freeze();
        drop(self.shared.up.borrow_mut().remove(&member));
        self.shared.stopping.borrow_mut().remove(&member);
        self.shared.stopped.borrow_mut().remove(&member);
        self.disturb(Duration::ZERO);
        self.net.crash(machine.name.clone());
        lose(&machine);
        self.down.insert(member, until);
    }

    pub fn cut(&mut self, one: String, other: String, until: Duration) {
        self.disturb(Duration::ZERO);
        self.net.partition(one.clone(), other.clone());
        self.repairs.push((until, Repair::Reconnect(one, other)));
    }

    fn hold(&mut self, one: String, other: String, until: Duration) {
        // The network cannot hold and cut a link at once; what is cut stays cut.
        if self.repairs.iter().any(|(_, repair)| repair.parts(&one, &other)) {
            return;
        }
        self.net.hold(one.clone(), other.clone());
        self.repairs.push((until, Repair::Release(one, other)));
    }

    fn hold_devices(&mut self, machine: &Machine, until: Duration) {
        let devices: Vec<String> = self.devices.values().map(|device| device.name.clone()).collect();
        for device in devices {
            self.hold(machine.name.clone(), device, until);
        }
    }

    /// Repairs what is due; `all`: everything.
    pub fn repair_due(&mut self, all: bool) {
        let now = self.net.elapsed();
        let ended = std::mem::take(&mut *self.shared.ended.borrow_mut());
        for machine in ended {
            self.down.remove(&machine);
            self.crash(machine, None, |machine| machine.disk.thaw());
            // The machine runs on without its member, and resets connections that are still used.
            self.shared.idle.borrow_mut().insert(machine);
            self.net.bounce(self.machines[&machine].name.clone());
        }
        self.restart_stopped();
        let is_due = |until: &Option<Duration>| until.is_some_and(|until| all || until <= now);
        let due: Vec<u64> = self.down.iter().filter(|(_, until)| is_due(until)).map(|(member, _)| *member).collect();
        for member in due {
            self.bring_back(member);
        }
        if self.repairs.iter().all(|(until, _)| !all && *until > now) {
            return;
        }
        let (due, later): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.repairs).into_iter().partition(|(until, _)| all || *until <= now);
        self.repairs = later;
        for (_, repair) in due {
            self.repair(repair, all);
        }
    }

    pub fn bring_back(&mut self, member: u64) {
        self.down.remove(&member);
        self.shared.idle.borrow_mut().remove(&member);
        trace::event("restart", member, &[]);
        *self.shared.restarts.borrow_mut().entry(member).or_default() += 1;
        self.net.bounce(self.machines[&member].name.clone());
    }

    fn repair(&mut self, repair: Repair, all: bool) {
        trace::event("repair", 0, format!("{repair:?}").as_bytes());
        let now = self.net.elapsed();
        self.disturb(Duration::ZERO);
        match repair {
            Repair::Reconnect(one, other) => {
                if !self.repairs.iter().any(|(_, later)| later.parts(&one, &other)) {
                    self.net.repair(one, other);
                }
            }
            Repair::ReconnectOneWay(from, to) => {
                if !self.repairs.iter().any(|(_, later)| later.parts(&from, &to)) {
                    self.net.repair(from, to);
                }
            }
            Repair::Release(one, other) => {
                self.net.release(one.clone(), other.clone());
                // Releasing also repairs; what was cut meanwhile is cut again.
                if self.repairs.iter().any(|(_, later)| later.parts(&one, &other)) {
                    self.net.partition(one, other);
                }
            }
            Repair::Cut(one, other, until) if !all => self.cut(one, other, until),
            Repair::Cut(..) => {}
            Repair::Hasten(one, other) => {
                if !self.repairs.iter().any(|(_, later)| *later == Repair::Hasten(one.clone(), other.clone())) {
                    self.net.set_link_max_message_latency(one, other, LATENCY);
                }
            }
            Repair::FastDisk(member) => self.machines[&member].disk.slow_down(Duration::ZERO),
            Repair::FreeUplink => self.change_network(|now| now.congested = None),
            Repair::SteadyClock(member) => self.machines[&member].clock.drift(now, 0),
            Repair::PowerOff(member, down) => {
                self.machines[&member].disk.slow_down(Duration::ZERO);
                // The member may be down meanwhile for another reason; then there is no power to lose.
                if !all && self.shared.up.borrow().contains_key(&member) {
                    let seed = self.random();
                    self.power_off(member, Some(now + down), |machine| machine.disk.power_loss(seed, false));
                }
            }
            Repair::SwitchOn(device) => {
                if let Some(device) = self.shared.devices.borrow_mut().get_mut(&device) {
                    device.off = false;
                }
                self.net.bounce(self.devices[&device].name.clone());
            }
        }
    }
}

impl Repair {
    /// Whether two hosts are separated until this is done.
    pub fn parts(&self, one: &str, other: &str) -> bool {
        match self {
            Repair::Reconnect(a, b) | Repair::ReconnectOneWay(a, b) => {
                (a == one && b == other) || (a == other && b == one)
            }
            _ => false,
        }
    }

    /// Whether traffic between two hosts is held until this is done.
    pub fn holds(&self, one: &str, other: &str) -> bool {
        matches!(self, Repair::Release(a, b) if (a == one && b == other) || (a == other && b == one))
    }
}
