//! Fault injection: what goes wrong, when, and for how long.
//!
//! The whole schedule is drawn from the seed before the run, so that single faults can be left out when a run is made
//! shorter (`cargo sim --minimise`). Only the target of a fault may depend on the run: most interesting faults hit
//! leaders. Faults overlap, except across clouds, where each lasts long enough to show whether the cluster copes with it.

use std::{collections::BTreeSet, time::Duration};

use rand::{RngExt, SeedableRng, rngs::SmallRng};

use crate::sim::wide_area::Conditions;

/// Which member a fault hits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultTarget {
    /// The leader at that moment; without one, the member with this number.
    Leader(u64),
    Member(u64),
    /// The member after the leader.
    Follower,
    /// The member that holds the most map streams of Go devices.
    BusiestWithGoDevices,
    /// The fault waits until a Go device has finished another handshake with the member that holds its stream.
    DialledAgain,
}

/// One thing that goes wrong.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The machine loses power; `torn`: files keep a random part of what was not synced. Connections are not closed.
    PowerLoss { torn: bool, down: Duration },
    /// `kill -9`; the page cache survives, and connections are reset.
    Kill { down: Duration },
    /// The disk becomes slow, and before it has caught up the power fails; the machine is back at once.
    SlowDiskPowerLoss { sync: Duration, after: Duration, down: Duration },
    /// All members are killed at once and restarted one after the other.
    KillAll { down: Duration },
    /// The member and the others cannot reach each other: segments are lost. `devices`: traffic with devices is held.
    Isolate { devices: bool, lasting: Duration },
    /// This member and the next cannot reach each other.
    Divide { lasting: Duration },
    /// Segments from the member are lost (or, with `deaf`, those to it); the other direction works.
    OneWay { deaf: bool, lasting: Duration },
    /// Everything from and to the member waits and then arrives at once: a machine that was paused, as others see it.
    Hold { lasting: Duration },
    /// The link to the next member comes and goes.
    Flap { times: u32, each: Duration },
    /// Segments from and to the member take long and overtake each other, as with loss and retransmission.
    Slow { latency: Duration, lasting: Duration },
    /// Syncs take so long.
    SlowDisk { sync: Duration, lasting: Duration },
    /// A clock is set.
    SetClock { by_ms: i64 },
    /// A clock runs wrong, in millionths.
    Drift { ppm: i64, lasting: Duration },
    /// A planned change of leadership.
    HandOver,
    /// An operator drains the member, or ends that.
    Drain { draining: bool },
    /// A device loses power and comes back; its connections are not closed. Counted from the first.
    DeviceOff { device: u64, down: Duration },
    /// From now on all members are this far apart.
    Distance { round_trip: Duration },
    /// From now on this member is far from the others, which are on one LAN.
    FarMember { round_trip: Duration },
    /// Of five members one is down, and this one is cut from two others: it keeps one.
    PartialPartition { lasting: Duration },
    /// From now on uplinks are this slow, and a policy of this size is set at the member.
    LargeWrite { bytes: usize, uplink_kbit: u64 },
    /// Relay traffic fills the member's uplink.
    FullUplink { lasting: Duration },
    /// Syncs take so long at all other members.
    OtherDisksSlow { sync: Duration, lasting: Duration },
}

impl Fault {
    /// For the table of what was exercised.
    pub fn kind(&self) -> &'static str {
        match self {
            Fault::PowerLoss { torn: true, .. } => "power loss, torn",
            Fault::PowerLoss { .. } => "power loss",
            Fault::Kill { .. } => "kill",
            Fault::SlowDiskPowerLoss { .. } => "power loss, slow disk",
            Fault::KillAll { .. } => "kill all",
            Fault::Isolate { .. } => "isolate",
            Fault::Divide { .. } => "divide",
            Fault::OneWay { .. } => "one-way cut",
            Fault::Hold { .. } => "hold",
            Fault::Flap { .. } => "flap",
            Fault::Slow { .. } => "slow network",
            Fault::SlowDisk { .. } => "slow disk",
            Fault::Drain { .. } => "drain",
            Fault::SetClock { .. } => "clock jump",
            Fault::Drift { .. } => "clock drift",
            Fault::HandOver => "hand-over",
            Fault::DeviceOff { .. } => "device off",
            Fault::Distance { .. } => "distance",
            Fault::FarMember { .. } => "far member",
            Fault::PartialPartition { .. } => "partial partition",
            Fault::LargeWrite { .. } => "large write",
            Fault::FullUplink { .. } => "full uplink",
            Fault::OtherDisksSlow { .. } => "other disks slow",
        }
    }
}

/// A fault and its time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScheduledFault {
    /// Its number in the schedule of the seed.
    pub number: usize,
    /// Since the start of the fault phase.
    pub at: Duration,
    pub whom: FaultTarget,
    pub fault: Fault,
}

/// Draws the schedule. `only`: the faults that are kept; the others do not influence what follows.
pub fn fault_schedule(
    seed: u64,
    members: u64,
    lasting: Duration,
    only: Option<&BTreeSet<usize>>,
) -> Vec<ScheduledFault> {
    let mut rng = FaultGenerator(SmallRng::seed_from_u64(seed));
    let (mut strikes, mut at) = (Vec::new(), rng.span(100, 1500));
    while at < lasting {
        let member = rng.0.random_range(1..=members);
        let whom = if rng.0.random_bool(0.6) { FaultTarget::Leader(member) } else { FaultTarget::Member(member) };
        strikes.push(ScheduledFault { number: strikes.len(), at, whom, fault: rng.fault() });
        at += rng.span(300, 2200);
    }
    strikes.retain(|strike| only.is_none_or(|only| only.contains(&strike.number)));
    strikes
}

/// The network on which a cluster across clouds is created.
pub fn wide_area_conditions(seed: u64) -> Conditions {
    let mut rng = FaultGenerator(SmallRng::seed_from_u64(seed));
    Conditions {
        round_trip: rng.round_trip(),
        far: None,
        jitter_percent: rng.0.random_range(0..30),
        loss_permille: rng.one_of([0, 0, 2, 10]),
        uplink_kbit: rng.one_of([2_000, 5_000, 10_000, 100_000]),
        congested: None,
    }
}

/// Like [`fault_schedule`], for a cluster across clouds.
pub fn wide_area_schedule(
    seed: u64,
    members: u64,
    lasting: Duration,
    only: Option<&BTreeSet<usize>>,
) -> Vec<ScheduledFault> {
    let mut rng = FaultGenerator(SmallRng::seed_from_u64(seed));
    let (mut faults, mut at) = (Vec::new(), Duration::from_secs(1));
    while at < lasting {
        let member = rng.0.random_range(1..=members);
        let whom = if rng.0.random_bool(0.7) { FaultTarget::Leader(member) } else { FaultTarget::Member(member) };
        let (fault, takes) = rng.wide_area_fault(members);
        faults.push(ScheduledFault { number: faults.len(), at, whom, fault });
        at += takes + rng.span(2000, 12_000);
    }
    faults.retain(|fault| only.is_none_or(|only| only.contains(&fault.number)));
    faults
}

struct FaultGenerator(SmallRng);

impl FaultGenerator {
    /// A fault, and how long it takes.
    fn wide_area_fault(&mut self, members: u64) -> (Fault, Duration) {
        let lasting = if self.0.random_bool(0.1) { self.span(60_000, 130_000) } else { self.span(10_000, 20_000) };
        match self.0.random_range(0..100) {
            0..18 => (Fault::Distance { round_trip: self.round_trip() }, self.span(1000, 10_000)),
            18..26 => (Fault::FarMember { round_trip: self.span(60, 251) }, self.span(1000, 10_000)),
            26..36 => (Fault::Kill { down: lasting }, lasting),
            36..44 => {
                // A long one outlasts the watchdogs of the machine's clients.
                let down = if lasting.as_secs() < 60 { lasting } else { lasting.max(Duration::from_secs(135)) };
                (Fault::PowerLoss { torn: false, down }, down)
            }
            44..54 => (Fault::Isolate { devices: false, lasting }, lasting),
            54..68 if members == 5 => (Fault::PartialPartition { lasting }, lasting),
            54..72 => (Fault::Divide { lasting }, lasting),
            72..83 => {
                let (bytes, uplink_kbit) = (self.0.random_range(250_000..1_000_000), self.one_of([1_000, 2_000]));
                let copies = bytes as u64 * members;
                (Fault::LargeWrite { bytes, uplink_kbit }, Duration::from_millis(copies * 8 / uplink_kbit))
            }
            83..92 => (Fault::FullUplink { lasting }, lasting),
            _ => (Fault::OtherDisksSlow { sync: self.span(500, 1200), lasting }, lasting),
        }
    }

    fn round_trip(&mut self) -> Duration {
        Duration::from_millis(self.one_of([1, 30, 44, 70, 70, 120, 200, 250]))
    }

    fn one_of<T: Copy, const N: usize>(&mut self, choices: [T; N]) -> T {
        choices[self.0.random_range(0..N)]
    }

    fn fault(&mut self) -> Fault {
        match self.0.random_range(0..100) {
            0..20 => Fault::PowerLoss { torn: self.0.random_bool(0.5), down: self.down() },
            20..24 => Fault::SlowDiskPowerLoss {
                sync: self.span(100, 300),
                after: self.span(40, 250),
                down: self.span(1, 20),
            },
            24..36 => Fault::Kill { down: self.down() },
            36..39 => Fault::KillAll { down: self.down() },
            39..53 => Fault::Isolate { devices: self.0.random_bool(0.5), lasting: self.span(200, 5000) },
            53..60 => Fault::Divide { lasting: self.span(200, 5000) },
            60..67 => Fault::OneWay { deaf: self.0.random_bool(0.5), lasting: self.span(200, 4000) },
            67..73 => Fault::Hold { lasting: self.span(200, 3000) },
            73..76 => Fault::Flap { times: self.0.random_range(2..6), each: self.span(100, 600) },
            76..82 => Fault::Slow { latency: self.span(10, 120), lasting: self.span(500, 4000) },
            82..86 => Fault::SlowDisk { sync: self.span(20, 250), lasting: self.span(500, 4000) },
            86..91 => Fault::SetClock { by_ms: self.0.random_range(-2000..=2000) },
            91..94 => Fault::Drift { ppm: self.0.random_range(-10_000..=10_000), lasting: self.span(500, 5000) },
            94..97 => Fault::HandOver,
            _ => Fault::DeviceOff { device: self.0.random_range(0..100), down: self.span(200, 6000) },
        }
    }

    /// Some members are back at once, as a supervisor restarts them; some stay away through elections.
    fn down(&mut self) -> Duration {
        match self.0.random_bool(0.3) {
            true => self.span(1, 30),
            false => self.span(50, 4000),
        }
    }

    fn span(&mut self, min_ms: u64, max_ms: u64) -> Duration {
        Duration::from_millis(self.0.random_range(min_ms..max_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_storm_is_its_seeds_and_what_is_left_out_changes_nothing_else() {
        let minute = Duration::from_secs(60);
        let whole = fault_schedule(7, 3, minute, None);
        assert_eq!(whole, fault_schedule(7, 3, minute, None));
        assert_ne!(whole, fault_schedule(8, 3, minute, None));
        let kept = fault_schedule(7, 3, minute, Some(&BTreeSet::from([2, 5])));
        assert_eq!(kept, [whole[2].clone(), whole[5].clone()]);
    }

    #[test]
    fn every_blow_is_struck_sooner_or_later() {
        let kinds: BTreeSet<&str> = (0..20)
            .flat_map(|seed| fault_schedule(seed, 3, Duration::from_secs(60), None))
            .map(|strike| strike.fault.kind())
            .collect();
        assert_eq!(kinds.len(), 16, "{kinds:?}");
    }

    #[test]
    fn wide_area_schedules_have_every_kind_of_fault() {
        let kinds: BTreeSet<&str> = (0..40)
            .flat_map(|seed| wide_area_schedule(seed, 5, Duration::from_secs(120), None))
            .map(|scheduled| scheduled.fault.kind())
            .collect();
        assert_eq!(kinds.len(), 10, "{kinds:?}");
    }
}
