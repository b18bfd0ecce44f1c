//! Fixed schedules of faults.
//!
//! A seed repeats its run only until the code or the workload changes. A script names the faults instead, so it provokes
//! the same situation with any seed. A fault that must hit a short window is repeated.

use std::time::Duration;

use raft::Quorum;

use super::{
    SeedClass, SimulationPlan,
    disasters::{Contact, Disaster, Procedure},
    edge::Direction::{Inbound, Outbound},
    maintenance::MaintenanceTask::{
        self, CommitLateSession, ReadDuringFailover, RotateCa, RotateSealingKey, ShutDownDevice,
    },
    partial_failures::{
        DAY_MS,
        PartialFailure::{self, *},
        YEAR_MS,
    },
    wide_area::Conditions,
};
use crate::nemesis::{
    Fault::{self, *},
    FaultTarget::{self, BusiestWithGoDevices, DialledAgain, Follower, Member},
    ScheduledFault,
};

/// In the class `churn`, this member and the next are removed, from the eighth second on.
pub const REMOVED: u64 = 3;
const LEADER: FaultTarget = FaultTarget::Leader(1);

/// All scripts. Times are milliseconds since the start of the fault phase.
#[rustfmt::skip]
pub fn all() -> Vec<Script> {
    let isolate = |millis| Isolate { devices: false, lasting: ms(millis) };
    let kill = |millis| Kill { down: ms(millis) };
    let power_loss = |millis| PowerLoss { torn: false, down: ms(millis) };
    let large_write = || LargeWrite { bytes: 600_000, uplink_kbit: 1_000 };
    vec![
        Script::new("no-faults", SeedClass::Trio, 10_000),
        Script::new("leader-isolated", SeedClass::Trio, 15_000)
            .repeat(500, 2_500, LEADER, isolate(1_500)),
        Script::new("clients-member-lags", SeedClass::Trio, 25_000)
            .repeat(500, 5_000, BusiestWithGoDevices, isolate(3_500)),
        Script::new("leader-killed", SeedClass::Trio, 15_000)
            .repeat(500, 1_500, LEADER, kill(500)),
        Script::new("leader-loses-unsynced-entries", SeedClass::Trio, 15_000)
            .repeat(500, 1_200, LEADER, SlowDiskPowerLoss { sync: ms(300), after: ms(200), down: ms(1) }),
        // It returns to a purged log, and loses power again around the time at which it installs a snapshot.
        Script::new("power-loss-after-snapshot", SeedClass::Trio, 30_000)
            .repeat(500, 10_000, Member(2), power_loss(8_000))
            .repeat(8_800, 10_300, Member(2), power_loss(100)),
        Script::new("device-loses-power", SeedClass::Trio, 15_000)
            .repeat(500, 1_000, LEADER, DeviceOff { device: 0, down: ms(200) }),
        // A member compares the state with its streams every two minutes.
        Script::new("late-session", SeedClass::Trio, 120_000)
            .maintain(3_000, ShutDownDevice)
            .maintain(5_000, CommitLateSession),
        Script { backups: true, ..Script::new("backups", SeedClass::Trio, 5_000) },
        Script { restarts: true, ..Script::new("rolling-restart", SeedClass::Trio, 8_000) },
        Script::new("ca-rotation-with-member-down", SeedClass::Trio, 12_000)
            .once(500, Follower, kill(10_000))
            .maintain(1_000, RotateCa),
        // While the rotation waits for the third member, the second has the next key and does not use it yet.
        Script::new("kill-during-key-rotation", SeedClass::Trio, 6_000)
            .once(900, Member(3), Hold { lasting: ms(800) })
            .maintain(1_000, RotateSealingKey)
            .once(1_400, Member(2), kill(50))
            .once(5_000, Member(2), kill(50)),
        Script::new("members-join-and-leave", SeedClass::Churn, 8_000),
        Script::new("join-during-ca-rotation", SeedClass::Churn, 12_000)
            .maintain(2_020, RotateCa),
        Script::new("removed-while-isolated-before-ca-rotation", SeedClass::Churn, 28_000)
            .once(7_500, Member(REMOVED), isolate(20_000))
            .maintain(20_000, RotateCa),
        Script::new("old-disk", SeedClass::Rough, 8_000),
        Script::new("old-disk-after-ca-rotation", SeedClass::Rough, 15_000)
            .maintain(10_000, RotateCa),
        Script::across_clouds("host-vanishes", 3, 70, 6_000)
            .once(5_000, BusiestWithGoDevices, power_loss(140_000)),
        // No update occupies the one stream of a dead connection, so only GOAWAY keeps the next poll away from it.
        Script { class: SeedClass::Patient, ..Script::across_clouds("host-of-idle-clients-vanishes", 3, 70, 135_000) }
            .once(5_000, BusiestWithGoDevices, power_loss(140_000)),
        // The member never receives the request, and so sends no GOAWAY.
        Script::across_clouds("host-vanishes-after-handshake", 3, 70, 10_000)
            .once(3_000, DialledAgain, power_loss(140_000)),
        Script { relay_traffic: true, ..Script::across_clouds("relay-host-vanishes", 5, 70, 42_000) }
            .once(1_000, Member(2), Drain { draining: true })
            .once(8_000, Member(3), power_loss(32_000))
            .once(41_000, Member(2), Drain { draining: false }),
        Script::across_clouds("member-isolated", 3, 70, 6_000)
            .once(5_000, BusiestWithGoDevices, isolate(70_000)),
        Script::across_clouds("far-leader-killed", 3, 250, 6_000)
            .once(5_000, LEADER, kill(15_000)),
        // Without power, the leader neither answers nor resets its connections.
        Script::across_clouds("read-during-failover", 3, 30, 6_000)
            .once(5_000, LEADER, power_loss(5_000))
            .maintain(5_100, ReadDuringFailover),
        // The two copies need 7.9 s. The queue on the uplink appears at once, and must not end the leader's lease.
        Script::across_clouds("large-write-on-slow-uplink", 3, 1, 20_000)
            .once(1_000, LEADER, large_write())
            .writes_pause_at_most(9_500)
            .leader_reports(&[Quorum::Available, Quorum::Slow]),
        // The followers renew their certificates just as the uplink fills, before the timing has adapted. The run lasts
        // until the old connections have closed.
        Script { keeps_leader: true, ..Script::across_clouds("ca-rotation-on-full-uplink", 3, 30, 24_000) }
            .maintain(1_000, RotateCa)
            .once(1_060, LEADER, large_write()),
        // No entry is answered for half a minute, so the lease rests on heartbeats, which take longer than their interval.
        // The cluster forms at a distance at which they do not.
        Script::across_clouds("long-transfer-far-away", 3, 70, 4_000)
            .once(0, LEADER, Distance { round_trip: ms(250) })
            .once(3_000, LEADER, LargeWrite { bytes: 1_000_000, uplink_kbit: 500 })
            .leader_reports(&[Quorum::Available, Quorum::Slow]),
        // A vote takes longer than the election timeout of a LAN.
        Script::across_clouds("election-after-round-trip-grew", 3, 30, 23_000)
            .once(1_000, LEADER, Distance { round_trip: ms(600) })
            .once(6_000, LEADER, kill(15_000))
            .once(22_000, LEADER, Distance { round_trip: ms(30) }),
        // Searching for the end of a follower's log would send the large entry again.
        Script::across_clouds("failover-after-large-write", 3, 120, 16_000)
            .once(10_000, LEADER, LargeWrite { bytes: 150_000, uplink_kbit: 1_000 })
            .once(15_000, LEADER, kill(8_000))
            .writes_pause_at_most(6_000),
        Script::across_clouds("followers-have-slow-disks", 3, 30, 2_000)
            .once(1_000, LEADER, OtherDisksSlow { sync: ms(1_100), lasting: ms(20_000) })
            .leader_reports(&[Quorum::Available]),
        // The full uplink loses probes, which must not slow the election down.
        Script::across_clouds("partial-partition", 5, 70, 9_000)
            .once(1_000, LEADER, FullUplink { lasting: ms(5_000) })
            .once(8_000, LEADER, PartialPartition { lasting: ms(12_000) }),
        // The leader cannot hand over, because the only follower that it keeps is drained.
        Script::across_clouds("partial-partition-without-successor", 5, 70, 19_000)
            .once(1_000, Member(5), Drain { draining: true })
            .once(4_000, Member(1), PartialPartition { lasting: ms(12_000) })
            .once(18_000, Member(5), Drain { draining: false }),
        // A handshake that spans the first outage must not delay noticing the second.
        Script::across_clouds("two-outages", 3, 70, 14_000)
            .once(1_000, Follower, isolate(10_000))
            .once(13_000, LEADER, power_loss(12_000)),
        Script::partial("wrong-clock", 3, &[(LEADER, ClockStep(YEAR_MS)), (Follower, BootWithClock(YEAR_MS))]),
        Script::partial("all-clocks-ahead", 3, &[(LEADER, AllClocksAhead(25 * DAY_MS))]),
        Script::partial("long-pause", 3, &[(LEADER, LongPause(YEAR_MS))]),
        Script::partial("disk-fails", 3, &[(BusiestWithGoDevices, DiskFull), (LEADER, DiskHangs)]),
        Script::partial("peer-port-closed", 3, &[(LEADER, PeerPortClosed(Inbound)), (LEADER, PeerPortClosed(Outbound))]),
        Script::partial("client-port-closed", 3, &[(Follower, ClientPortClosed)]),
        Script::partial("addresses-change", 3, &[(LEADER, AddressChanges), (LEADER, AllAddressesChange)]),
        Script::partial("copies", 3, &[(Follower, SecondProcess), (Follower, OldCopy)]),
        Script::partial("partial-failures-of-three", 3, &[(LEADER, Any); 2]),
        Script::partial("partial-failures-of-five", 5, &[(LEADER, Any); 2]),
        Script::ending("copies-outvote", Disaster::Copies(2, Contact::Peers)),
        Script::ending("copies-start-with-original", Disaster::Copies(2, Contact::PeersFromTheStart)),
        Script::ending("copies-keep-connections", Disaster::Copies(2, Contact::OpenConnections)),
        Script::ending("copies-share-backups", Disaster::Copies(2, Contact::BackupsWithoutHead)),
        Script::ending("all-members-are-copies", Disaster::Copies(3, Contact::Backups)),
        Script::ending("recovered-beside-majority", Disaster::Replaced(Procedure::FollowPlan, Contact::OnePeer)),
        Script::ending("restored-beside-majority", Disaster::Replaced(Procedure::Restore, Contact::Backups)),
        Script::ending("old-members-return", Disaster::OldMembersReturn(Procedure::FollowPlan)),
        Script::ending("longer-log-in-old-term", Disaster::LongerLogInOldTerm),
        Script::ending("second-restore", Disaster::SecondRestore),
        Script::ending("rehearsal", Disaster::Rehearsal),
        Script::ending("forged-note", Disaster::ForgedNote),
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
    pub relay_traffic: bool,
    /// The fault phase. Across clouds, it goes on until the last fault has ended.
    pub lasting: Duration,
    pub faults: Vec<ScheduledFault>,
    /// After the fault phase, one at a time.
    pub partial_failures: Vec<(FaultTarget, PartialFailure)>,
    /// At the first member that runs.
    pub maintenance: Vec<(Duration, MaintenanceTask)>,
    /// The longest time without an acknowledged write.
    pub pause_max: Option<Duration>,
    /// All that the leader reports, in the order of first appearance.
    pub quorums: Option<&'static [Quorum]>,
    /// No election may take place.
    pub keeps_leader: bool,
    /// After everything else.
    pub disaster: Option<Disaster>,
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
            relay_traffic: false,
            lasting: ms(lasting_ms),
            faults: Vec::new(),
            partial_failures: Vec::new(),
            maintenance: Vec::new(),
            pause_max: None,
            quorums: None,
            keeps_leader: false,
            disaster: None,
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

    fn partial(name: &'static str, members: u64, failures: &[(FaultTarget, PartialFailure)]) -> Script {
        Script { backups: true, partial_failures: failures.into(), ..Script::across_clouds(name, members, 70, 0) }
    }

    fn ending(name: &'static str, disaster: Disaster) -> Script {
        Script { backups: true, disaster: Some(disaster), ..Script::new(name, SeedClass::Trio, 0) }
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

    fn writes_pause_at_most(self, millis: u64) -> Script {
        Script { pause_max: Some(ms(millis)), ..self }
    }

    fn leader_reports(self, quorums: &'static [Quorum]) -> Script {
        Script { quorums: Some(quorums), ..self }
    }

    fn maintain(mut self, at_ms: u64, task: MaintenanceTask) -> Script {
        self.maintenance.push((ms(at_ms), task));
        self
    }
}

fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}
