//! Fixed schedules of faults.
//!
//! A seed repeats its run only until the code or the workload changes. A script names the faults instead, so it provokes
//! the same situation with any seed. A fault that must hit a short window is repeated.

use std::time::Duration;

use super::{
    SeedClass, SimulationPlan,
    maintenance::MaintenanceTask::{self, RotateCa, RotateSealingKey},
    wide_area::Conditions,
};
use crate::nemesis::{
    Fault::{self, *},
    FaultTarget::{self, BusiestWithGoDevices, Follower, Member},
    ScheduledFault,
};

/// In the class `churn`, this member and the next are removed, from the eighth second on.
pub const REMOVED: u64 = 3;
const LEADER: FaultTarget = FaultTarget::Leader(1);

/// All scripts. Times are milliseconds since the start of the fault phase.
pub fn all() -> Vec<Script> {
    let isolate = |millis| Isolate { devices: false, lasting: ms(millis) };
    let kill = |millis| Kill { down: ms(millis) };
    let power_loss = |millis| PowerLoss { torn: false, down: ms(millis) };
    let large_write = LargeWrite { bytes: 600_000, uplink_kbit: 1_000 };
    vec![
        Script::new("no-faults", SeedClass::Trio, 10_000),
        Script::new("leader-isolated", SeedClass::Trio, 15_000).repeat(500, 2_500, LEADER, isolate(1_500)),
        Script::new("leader-hears-nothing", SeedClass::Trio, 15_000).repeat(
            500,
            2_000,
            LEADER,
            OneWay { deaf: true, lasting: ms(1_000) },
        ),
        Script::new("leader-killed", SeedClass::Trio, 15_000).repeat(500, 1_500, LEADER, kill(500)),
        Script::new("leader-loses-unsynced-entries", SeedClass::Trio, 15_000).repeat(
            500,
            1_200,
            LEADER,
            SlowDiskPowerLoss { sync: ms(300), after: ms(200), down: ms(1) },
        ),
        // It returns to a purged log, and loses power again around the time at which it installs a snapshot.
        Script::new("power-loss-after-snapshot", SeedClass::Trio, 21_000)
            .repeat(500, 7_000, Member(2), power_loss(5_000))
            .repeat(5_800, 7_200, Member(2), power_loss(100)),
        Script::new("device-loses-power", SeedClass::Trio, 15_000).repeat(
            500,
            1_000,
            LEADER,
            DeviceOff { device: 0, down: ms(200) },
        ),
        Script { backups: true, ..Script::new("backups", SeedClass::Trio, 5_000) },
        Script { restarts: true, ..Script::new("rolling-restart", SeedClass::Trio, 8_000) },
        Script::new("ca-rotation-with-member-down", SeedClass::Trio, 12_000)
            .once(500, Follower, kill(10_000))
            .maintain(1_000, RotateCa),
        // The follower's slow disk keeps it between having the next key and using it.
        Script::new("kill-during-key-rotation", SeedClass::Trio, 6_000)
            .once(900, LEADER, SlowDisk { sync: ms(200), lasting: ms(1_000) })
            .once(900, Follower, SlowDisk { sync: ms(200), lasting: ms(1_000) })
            .maintain(1_000, RotateSealingKey)
            .once(1_300, LEADER, KillAll { down: ms(100) }),
        Script::new("join-during-ca-rotation", SeedClass::Churn, 12_000).maintain(2_020, RotateCa),
        Script::new("removed-while-isolated-before-ca-rotation", SeedClass::Churn, 28_000)
            .once(7_500, Member(REMOVED), isolate(20_000))
            .maintain(20_000, RotateCa),
        Script::new("old-disk", SeedClass::Rough, 8_000),
        Script::new("old-disk-after-ca-rotation", SeedClass::Rough, 15_000).maintain(10_000, RotateCa),
        Script::across_clouds("host-vanishes", 3, 70, 6_000).once(5_000, BusiestWithGoDevices, power_loss(140_000)),
        Script::across_clouds("member-isolated", 3, 70, 6_000).once(5_000, BusiestWithGoDevices, isolate(70_000)),
        Script::across_clouds("far-leader-killed", 3, 250, 6_000).once(5_000, LEADER, kill(15_000)),
        Script::across_clouds("round-trip-grows", 3, 1, 15_000).once(1_000, LEADER, Distance { round_trip: ms(250) }),
        Script::across_clouds("large-write-on-slow-uplink", 3, 1, 30_000).once(1_000, LEADER, large_write.clone()),
        Script::across_clouds("failover-after-large-write", 3, 120, 21_000).once(1_000, LEADER, large_write).once(
            20_000,
            LEADER,
            kill(15_000),
        ),
        Script::across_clouds("followers-have-slow-disks", 3, 30, 2_000).once(
            1_000,
            LEADER,
            OtherDisksSlow { sync: ms(1_100), lasting: ms(20_000) },
        ),
        // The full uplink loses probes, which must not slow the election down.
        Script::across_clouds("partial-partition", 5, 70, 9_000)
            .once(1_000, LEADER, FullUplink { lasting: ms(5_000) })
            .once(8_000, LEADER, PartialPartition { lasting: ms(12_000) }),
        // A handshake that spans the first outage must not delay noticing the second.
        Script::across_clouds("two-outages", 3, 70, 14_000).once(1_000, Follower, isolate(10_000)).once(
            13_000,
            LEADER,
            power_loss(12_000),
        ),
    ]
}

/// A cluster, and what happens to it.
#[derive(Clone, Debug)]
pub struct Script {
    pub name: &'static str,
    pub class: SeedClass,
    pub members: u64,
    pub wide_area: Option<Conditions>,
    pub backups: bool,
    pub restarts: bool,
    /// The fault phase. Across clouds, it goes on until the last fault has ended.
    pub lasting: Duration,
    pub faults: Vec<ScheduledFault>,
    pub maintenance: Vec<(Duration, MaintenanceTask)>,
}

impl Script {
    fn new(name: &'static str, class: SeedClass, lasting_ms: u64) -> Script {
        Script {
            name,
            class,
            members: SimulationPlan::FOUNDERS,
            wide_area: None,
            backups: false,
            restarts: false,
            lasting: ms(lasting_ms),
            faults: Vec::new(),
            maintenance: Vec::new(),
        }
    }

    fn across_clouds(name: &'static str, members: u64, round_trip_ms: u64, lasting_ms: u64) -> Script {
        let conditions = Conditions {
            round_trip: ms(round_trip_ms),
            far: None,
            jitter_percent: 10,
            loss_permille: 0,
            uplink_kbit: 10_000,
            congested: None,
        };
        Script { members, wide_area: Some(conditions), ..Script::new(name, SeedClass::Wide, lasting_ms) }
    }

    fn once(mut self, at_ms: u64, whom: FaultTarget, fault: Fault) -> Script {
        self.faults.push(ScheduledFault { number: self.faults.len(), at: ms(at_ms), whom, fault });
        self.faults.sort_by_key(|fault| fault.at);
        self
    }

    /// Until the end of the fault phase.
    fn repeat(self, first_ms: u64, every_ms: usize, whom: FaultTarget, fault: Fault) -> Script {
        let times = (first_ms..self.lasting.as_millis() as u64).step_by(every_ms);
        times.fold(self, |script, at_ms| script.once(at_ms, whom, fault.clone()))
    }

    fn maintain(mut self, at_ms: u64, task: MaintenanceTask) -> Script {
        self.maintenance.push((ms(at_ms), task));
        self
    }
}

fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}
