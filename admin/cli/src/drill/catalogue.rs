//! The drills: the fault of each, its hypothesis, and how it is healed.

use std::time::Duration;

use serde::Serialize;

use resilience::{Goal, Limits, limits};

/// The risk of a drill.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Risk {
    /// Nothing is broken; clients should notice nothing.
    Low,
    /// One member is broken for seconds.
    Medium,
    /// One member is broken for longer, or loses its data.
    High,
    /// Everything is lost: only in a lab cluster that the drill creates.
    Lab,
}

/// Where a drill can be run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum DrillScope {
    /// A production cluster, or a lab cluster.
    Cluster,
    /// A lab cluster (`--lab DIR`): the drill changes folders and processes of members.
    Laboratory,
    /// A lab cluster that the drill creates and removes.
    OwnLaboratory,
}

/// What is done in each repeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultAction {
    KillLeader,
    KillFollower,
    Transfer,
    CutLeader,
    IsolateMember,
    VanishHost,
    SlowDisk,
    FullDisk,
    DeadRecord,
    RestoreBackup,
    RenewCertificates,
    RotateAuthority,
    ReplaceMember,
    LoseQuorum,
    LoseEverything,
}

/// One drill.
#[derive(Debug)]
pub struct Drill {
    pub name: &'static str,
    pub act: FaultAction,
    pub risk: Risk,
    pub stage: DrillScope,
    pub hypothesis: &'static str,
    pub does: &'static str,
    pub heals: &'static str,
    pub blast_radius: &'static str,
    /// How often it should be run.
    pub cadence: &'static str,
    pub goals: &'static [Goal],
}

const fn goal(figure: &'static str, limits: Limits) -> Goal {
    Goal { figure, limits }
}

/// The worst counts.
const fn at_most(figure: &'static str, limit: u64, source: &'static str) -> Goal {
    Goal { figure, limits: Limits::max(source, limit) }
}

/// All drills, sorted by risk.
pub const DRILLS: &[Drill] = &[
    Drill {
        name: "leader-transfer",
        act: FaultAction::Transfer,
        risk: Risk::Low,
        stage: DrillScope::Cluster,
        hypothesis: "Transferring leadership delays writes by at most 250 ms (p99), and no write fails.",
        does: "transfers leadership to the member with the newest log",
        heals: "no fault is injected",
        blast_radius: "writes are delayed on all members",
        cadence: "weekly",
        goals: &[goal("write_stall", limits::R6), at_most("write_errors", 0, "R6"), at_most("write_rto", 1_000, "R1")],
    },
    Drill {
        name: "dns-dead-record",
        act: FaultAction::DeadRecord,
        risk: Risk::Low,
        stage: DrillScope::Cluster,
        hypothesis: "A client whose DNS response contains one dead address reaches another member within 1.5 s (p50) \
                     and 3 s (p99).",
        does: "connects to a dead address and the members' addresses as Tailscale clients do, 300 ms apart, and writes through the first connection",
        heals: "no fault is injected",
        blast_radius: "none: only the drill uses the dead address",
        cadence: "monthly",
        goals: &[goal("connect", limits::R3)],
    },
    Drill {
        name: "backup-restore",
        act: FaultAction::RestoreBackup,
        risk: Risk::Low,
        stage: DrillScope::Cluster,
        hypothesis: "A new backup is restored into a temporary directory within 5 minutes and contains every \
                     acknowledged write.",
        does: "saves a full backup, restores it into a temporary directory with the recovery key, and checks that it \
               contains every canary write",
        heals: "no fault is injected; the temporary directory is removed",
        blast_radius: "none: the running members are not changed",
        cadence: "monthly",
        goals: &[goal("restore", limits::R11), at_most("missing_in_backup", 0, "R11")],
    },
    Drill {
        name: "cert-rotate",
        act: FaultAction::RenewCertificates,
        risk: Risk::Low,
        stage: DrillScope::Cluster,
        hypothesis: "Every member renews its certificate under load: no write fails, and none takes longer than a second.",
        does: "renews the certificate of each member in turn, and waits until the connections that use the old \
               certificates are closed",
        heals: "no fault is injected",
        blast_radius: "new connections between members use the new certificate",
        cadence: "quarterly",
        goals: &[
            at_most("write_errors", 0, "drill goal"),
            goal("write_stall", Limits::p99("R1", 1_000)),
            at_most("renewal", 30_000, "drill goal"),
        ],
    },
    Drill {
        name: "ca-rotate",
        act: FaultAction::RotateAuthority,
        risk: Risk::Medium,
        stage: DrillScope::Cluster,
        hypothesis: "The cluster CA is rotated under load: no write fails, and afterward no member uses a certificate \
                     from the old CA.",
        does: "rotates the CA, and waits until every member uses a new certificate and the connections that use the \
               old certificates are closed",
        heals: "no fault is injected; if the rotation does not finish, check hsraft cluster cert status. Existing join tokens \
                become invalid",
        blast_radius: "the connections between all members",
        cadence: "twice a year",
        goals: &[
            at_most("write_errors", 0, "drill goal"),
            goal("write_stall", Limits::p99("R1", 1_000)),
            at_most("rotation", 300_000, "drill goal"),
        ],
    },
    Drill {
        name: "leader-kill",
        act: FaultAction::KillLeader,
        risk: Risk::Medium,
        stage: DrillScope::Cluster,
        hypothesis: "The leader's process is killed: writes through any other member recover within 0.6 s (p50), 1 s (p99), 2 s (max), and no acknowledged write is lost.",
        does: "kills the leader's process, as with SIGKILL",
        heals: "systemd (Restart=on-failure) restarts the member; in a lab cluster the drill does, or a timer if the \
                drill crashes",
        blast_radius: "one member; its clients reconnect elsewhere",
        cadence: "monthly",
        goals: &[goal("write_rto", limits::R1)],
    },
    Drill {
        name: "follower-stop",
        act: FaultAction::KillFollower,
        risk: Risk::Medium,
        stage: DrillScope::Cluster,
        hypothesis: "A follower is killed and stays down for a while: no write fails, and p99 write latency rises by \
                     at most 50 ms.",
        does: "kills a follower's process, as with SIGKILL; in a lab cluster it stays down for the hold time",
        heals: "systemd restarts the member; in a lab cluster the drill does, or a timer if the drill crashes",
        blast_radius: "one member; its clients reconnect elsewhere",
        cadence: "monthly",
        goals: &[at_most("write_errors", 0, "R2"), goal("added_p99", limits::R2)],
    },
    Drill {
        name: "partition-leader",
        act: FaultAction::CutLeader,
        risk: Risk::Medium,
        stage: DrillScope::Cluster,
        hypothesis: "The leader is isolated from all members: the others accept writes again within 2 s (p99), and the old leader acknowledges no write and no linearizable read.",
        does: "drops all traffic between the leader and other members for the hold time",
        heals: "the member itself, after the hold time or after ten seconds without a heartbeat from the drill",
        blast_radius: "one member, which keeps serving its clients from its last known state",
        cadence: "quarterly",
        goals: &[
            goal("write_rto", limits::R7),
            at_most("acknowledged_by_old_leader", 0, "R7"),
            at_most("rejoin", 60_000, "drill goal"),
        ],
    },
    Drill {
        name: "isolated-member",
        act: FaultAction::IsolateMember,
        risk: Risk::Medium,
        stage: DrillScope::Cluster,
        hypothesis: "A member is isolated from the other members, but not from its clients: the clients receive a \
                     network map from another member within 15 s.",
        does: "drops all traffic between the member with the most clients and the other members, until its clients have moved",
        heals: "the member itself, after the hold time or after ten seconds without a heartbeat from the drill",
        blast_radius: "one member; its clients reconnect elsewhere, and their tunnels stay up",
        cadence: "quarterly",
        goals: &[goal("clients_back", limits::R13), at_most("clients_left", 0, "R13")],
    },
    Drill {
        name: "slow-disk",
        act: FaultAction::SlowDisk,
        risk: Risk::Medium,
        stage: DrillScope::Cluster,
        hypothesis: "The leader's disk syncs take 200 ms longer: nothing fails, leadership stays stable, and write \
                     latency through the other members returns to normal within 15 s.",
        does: "delays every sync of the leader's log by --slow-by, for the hold time",
        heals: "the member itself, after the hold time or after ten seconds without a heartbeat from the drill",
        blast_radius: "one member; writes through it are slower during the fault",
        cadence: "quarterly",
        goals: &[
            at_most("write_errors", 0, "drill goal"),
            at_most("elections", 2, "drill goal"),
            at_most("fast_again", 15_000, "drill goal"),
        ],
    },
    Drill {
        name: "disk-full",
        act: FaultAction::FullDisk,
        risk: Risk::Medium,
        stage: DrillScope::Cluster,
        hypothesis: "The leader's disk is reported as full: another member becomes the leader, reads continue, and \
                     writes recover within 5 s.",
        does: "makes the leader report no free space, for the hold time; nothing is written to the disk",
        heals: "the member itself, after the hold time or after ten seconds without a heartbeat from the drill",
        blast_radius: "one member, which gives up leadership and reports the full disk",
        cadence: "quarterly",
        goals: &[goal("write_rto", limits::FULL_DISK), at_most("left_lead", 15_000, "drill goal")],
    },
    Drill {
        name: "vanished-host",
        act: FaultAction::VanishHost,
        risk: Risk::High,
        stage: DrillScope::Cluster,
        hypothesis: "A member's host disappears without closing its connections: its clients receive a network map \
                     from another member within 125 s.",
        does: "stalls the connections of the member with the most clients, and closes its client port, for the hold time",
        heals: "the member itself, after the hold time; the drill cannot reach the member to end the fault earlier",
        blast_radius: "one member; its clients receive no updates for up to two minutes, and the clients of its relay \
                       move to another relay",
        cadence: "twice a year",
        goals: &[goal("clients_back", limits::R5), at_most("clients_left", 0, "R5")],
    },
    Drill {
        name: "node-replace",
        act: FaultAction::ReplaceMember,
        risk: Risk::High,
        stage: DrillScope::Laboratory,
        hypothesis: "A member that lost its disk is replaced by an empty one within 2 minutes; no write fails.",
        does: "kills a follower, deletes its data directory, and joins an empty member in its place",
        heals: "the new member joining; if the drill crashes, hsraft lab up starts the member again",
        blast_radius: "one member, permanently; the new one takes over its name",
        cadence: "quarterly",
        goals: &[goal("voter_again", limits::R8), at_most("write_errors", 0, "R8")],
    },
    Drill {
        name: "quorum-loss-recovery",
        act: FaultAction::LoseQuorum,
        risk: Risk::Lab,
        stage: DrillScope::OwnLaboratory,
        hypothesis: "Two of three members are permanently lost: the recovery commands turn the third into a new \
                     cluster within 30 s, it accepts writes within 5 minutes, and its last log index is known \
                     beforehand.",
        does: "starts three members, kills them all, deletes two, and follows the disaster recovery procedure: recover \
               plan, recover --force-new-cluster, serve",
        heals: "the lab cluster is removed",
        blast_radius: "a lab cluster that the drill creates",
        cadence: "twice a year",
        goals: &[goal("tool_time", limits::R10_TOOLS), goal("writes_again", limits::R10)],
    },
    Drill {
        name: "full-disaster",
        act: FaultAction::LoseEverything,
        risk: Risk::Lab,
        stage: DrillScope::OwnLaboratory,
        hypothesis: "All members are lost: the cluster is restored from a backup within 5 minutes, keeps its Noise \
                     key, and loses at most 15 s of writes.",
        does: "starts three members with a backup directory, kills them all, deletes their data, restores one, and \
               joins two more",
        heals: "the lab cluster is removed",
        blast_radius: "a lab cluster that the drill creates",
        cadence: "twice a year",
        goals: &[
            goal("writes_again", limits::R11),
            goal("lost_span", limits::R11_LOSS),
            at_most("other_noise_key", 0, "R11"),
        ],
    },
];

/// By name.
pub fn find(name: &str) -> Option<&'static Drill> {
    DRILLS.iter().find(|drill| drill.name == name)
}

/// How many round trips each goal allows beyond its value for a LAN.
const ROUND_TRIPS: [(&str, u64); 5] = [
    // The election timeout grows with the distance; then come the election and a forwarded write.
    ("write_rto", 18),
    ("write_stall", 8),
    ("added_p99", 3),
    ("connect", 8),
    ("clients_back", 10),
];

impl Drill {
    pub fn goals_at(&self, round_trip: Duration) -> Vec<Goal> {
        let trips = |figure| ROUND_TRIPS.iter().find(|(name, _)| *name == figure).map_or(0, |(_, trips)| *trips);
        self.goals
            .iter()
            .map(|it| goal(it.figure, it.limits.plus(trips(it.figure) * round_trip.as_millis() as u64)))
            .collect()
    }

    pub fn hypothesis_at(&self, round_trip: Duration) -> String {
        match self.goals_at(round_trip) == self.goals {
            true => self.hypothesis.into(),
            false => format!(
                "{} These times are for a LAN; the goals allow for the measured round trip of {} ms.",
                self.hypothesis,
                round_trip.as_millis()
            ),
        }
    }

    /// The goal for the recovery of writes, in milliseconds; the drill aborts after three times that.
    pub fn outage_goal_ms(&self, round_trip: Duration) -> Option<u64> {
        let goals = self.goals_at(round_trip).into_iter().filter(|goal| goal.figure == "write_rto");
        goals.flat_map(|goal| goal.limits.each()).map(|(_, limit)| limit).max()
    }

    pub fn target(&self, leader: &str) -> String {
        use FaultAction::*;
        match self.act {
            KillLeader | Transfer | CutLeader | SlowDisk | FullDisk => {
                format!("{leader}, the current leader; selected again for each repeat")
            }
            KillFollower | ReplaceMember => "a follower; selected again for each repeat".into(),
            IsolateMember | VanishHost => "the member with the most clients".into(),
            RenewCertificates | RotateAuthority => "all members".into(),
            DeadRecord | RestoreBackup => "no member".into(),
            LoseQuorum | LoseEverything => "members of a lab cluster that the drill creates and removes".into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_drill_can_fail() {
        let mut names: Vec<&str> = DRILLS.iter().map(|drill| drill.name).collect();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), DRILLS.len());
        for drill in DRILLS {
            assert!(!drill.goals.is_empty(), "{}", drill.name);
            assert!(find(drill.name).is_some());
        }
        assert_eq!(
            [0, 70].map(|ms| find("leader-kill").unwrap().outage_goal_ms(Duration::from_millis(ms))),
            [Some(2_000), Some(3_260)]
        );
        assert_eq!(find("follower-stop").unwrap().outage_goal_ms(Duration::ZERO), None);
        assert!(find("leader-kil").is_none());
    }
}
