//! The drills: the fault of each, its hypothesis, and how it is healed.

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
        blast_radius: "writes of all members are delayed",
        cadence: "weekly",
        goals: &[goal("write_stall", limits::R6), at_most("write_errors", 0, "R6"), at_most("write_rto", 1_000, "R1")],
    },
    Drill {
        name: "dns-dead-record",
        act: FaultAction::DeadRecord,
        risk: Risk::Low,
        stage: DrillScope::Cluster,
        hypothesis: "A client whose DNS reply contains one dead address reaches another member within 1.5 s (p50) and 3 s (p99).",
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
        hypothesis: "A new backup, restored into a temporary folder, contains every acknowledged write, within 5 minutes.",
        does: "saves a full backup, restores it into a temporary folder with the recovery key, and looks for every canary write in it",
        heals: "no fault is injected; the temporary folder is removed",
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
        does: "renews the certificate of every member, one after the other, and waits until connections with the old ones are closed",
        heals: "no fault is injected",
        blast_radius: "new connections between members use the new certificate",
        cadence: "quarterly",
        goals: &[
            at_most("write_errors", 0, "fault matrix 26"),
            goal("write_stall", Limits::p99("R1", 1_000)),
            at_most("renewal", 30_000, "every member tells within seconds"),
        ],
    },
    Drill {
        name: "ca-rotate",
        act: FaultAction::RotateAuthority,
        risk: Risk::Medium,
        stage: DrillScope::Cluster,
        hypothesis: "The members change to a new certificate authority under load: no write fails, and afterwards no member uses a certificate of the old one.",
        does: "replaces the certificate authority and waits until every member uses a new certificate and connections with the old ones are closed",
        heals: "no fault is injected; hsraft cert status shows a rotation that does not finish. Existing join tokens become invalid",
        blast_radius: "the connections between all members",
        cadence: "twice a year",
        goals: &[
            at_most("write_errors", 0, "fault matrix 26"),
            goal("write_stall", Limits::p99("R1", 1_000)),
            at_most("rotation", 300_000, "runbook certificates"),
        ],
    },
    Drill {
        name: "leader-kill",
        act: FaultAction::KillLeader,
        risk: Risk::Medium,
        stage: DrillScope::Cluster,
        hypothesis: "The leader's process is killed: writes through any other member recover within 0.6 s (p50), 1 s (p99), 2 s (max), and no acknowledged write is lost.",
        does: "kills the leader's process as SIGKILL does",
        heals: "systemd (Restart=on-failure) or, in a lab cluster, the drill restarts it; a timer does so if the drill itself dies",
        blast_radius: "one member; its clients reconnect elsewhere",
        cadence: "monthly",
        goals: &[goal("write_rto", limits::R1)],
    },
    Drill {
        name: "follower-stop",
        act: FaultAction::KillFollower,
        risk: Risk::Medium,
        stage: DrillScope::Cluster,
        hypothesis: "A follower is killed and stays down for a while: no write fails, and none takes 50 ms longer (p99).",
        does: "kills a follower's process as SIGKILL does; in a lab cluster it stays down for the hold time",
        heals: "systemd, or the drill in a lab cluster; a timer if the drill itself dies",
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
        heals: "the member itself after the hold time, or after ten seconds without the drill's heartbeat",
        blast_radius: "one member, which serves its clients from its old state",
        cadence: "quarterly",
        goals: &[
            goal("write_rto", limits::R7),
            at_most("acknowledged_by_old_leader", 0, "R7"),
            at_most("rejoin", 60_000, "fault matrix 21"),
        ],
    },
    Drill {
        name: "isolated-member",
        act: FaultAction::IsolateMember,
        risk: Risk::Medium,
        stage: DrillScope::Cluster,
        hypothesis: "A member is cut from the other members, but not from its clients: they have a map from another member within 15 s.",
        does: "drops all traffic between the member with the most clients and the other members, until its clients have moved",
        heals: "the member itself after the hold time, or after ten seconds without the drill's heartbeat",
        blast_radius: "one member; its clients reconnect elsewhere, and their tunnels stay up",
        cadence: "quarterly",
        goals: &[goal("clients_back", limits::R13), at_most("clients_left", 0, "R13")],
    },
    Drill {
        name: "slow-disk",
        act: FaultAction::SlowDisk,
        risk: Risk::Medium,
        stage: DrillScope::Cluster,
        hypothesis: "The leader's syncs take 200 ms longer: nothing fails, leadership stays stable, and writes through the others are as fast as before within 15 s.",
        does: "delays every sync of the leader's log by --slow-by, for the hold time",
        heals: "the member itself after the hold time, or after ten seconds without the drill's heartbeat",
        blast_radius: "one member; writes through it are slower during the fault",
        cadence: "quarterly",
        goals: &[
            at_most("write_errors", 0, "fault matrix 15"),
            at_most("elections", 2, "fault matrix 15"),
            at_most("fast_again", 15_000, "fault matrix 15"),
        ],
    },
    Drill {
        name: "disk-full",
        act: FaultAction::FullDisk,
        risk: Risk::Medium,
        stage: DrillScope::Cluster,
        hypothesis: "The leader's disk is reported full: another member leads, reads continue, and writes recover \
                     within 5 s.",
        does: "makes the leader report no free space, for the hold time; nothing is written to the disk",
        heals: "the member itself after the hold time, or after ten seconds without the drill's heartbeat",
        blast_radius: "one member, which gives up leadership and reports the full disk",
        cadence: "quarterly",
        goals: &[goal("write_rto", limits::FULL_DISK), at_most("left_lead", 15_000, "fault matrix 13")],
    },
    Drill {
        name: "vanished-host",
        act: FaultAction::VanishHost,
        risk: Risk::High,
        stage: DrillScope::Cluster,
        hypothesis: "A member's host vanishes without closing its connections: its clients have a map from another member within 125 s.",
        does: "stalls the connections of the member with the most clients, and closes its client port, for the hold time",
        heals: "the member itself after the hold time; the drill cannot reach it to end the fault earlier",
        blast_radius: "one member; its clients get no changes for up to two minutes, and those of its relay move to another",
        cadence: "twice a year",
        goals: &[goal("clients_back", limits::R5), at_most("clients_left", 0, "R5")],
    },
    Drill {
        name: "node-replace",
        act: FaultAction::ReplaceMember,
        risk: Risk::High,
        stage: DrillScope::Laboratory,
        hypothesis: "A member that lost its disk is replaced by an empty one within 2 minutes; no write fails.",
        does: "kills a follower, deletes its data folder, and joins an empty member in its place",
        heals: "the join itself; if the drill dies, hsraft lab up starts the member again",
        blast_radius: "one member, permanently; the new one takes over its name",
        cadence: "quarterly",
        goals: &[goal("voter_again", limits::R8), at_most("write_errors", 0, "R8")],
    },
    Drill {
        name: "quorum-loss-recovery",
        act: FaultAction::LoseQuorum,
        risk: Risk::Lab,
        stage: DrillScope::OwnLaboratory,
        hypothesis: "Two of three members are permanently lost: the third becomes a new cluster within 30 s of tool time and accepts writes; its newest entry is known before.",
        does: "starts three members, kills all, deletes two, and follows the runbook: recover plan, recover --force-new-cluster, serve",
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
        hypothesis: "All members are lost: the cluster serves again from the backup within 5 minutes, with the same Noise key, and loses at most 15 s of writes.",
        does: "starts three members with a backup folder, kills all, deletes their data, restores one, and joins two",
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

impl Drill {
    /// The goal for the recovery of writes, in milliseconds; the drill aborts after three times that.
    pub fn outage_goal_ms(&self) -> Option<u64> {
        let limits = self.goals.iter().filter(|goal| goal.figure == "write_rto").flat_map(|goal| goal.limits.each());
        limits.map(|(_, limit)| limit).max()
    }

    /// Whether faults are injected through the members' API.
    pub fn breaks(&self) -> bool {
        matches!(
            self.act,
            FaultAction::KillLeader
                | FaultAction::KillFollower
                | FaultAction::CutLeader
                | FaultAction::IsolateMember
                | FaultAction::VanishHost
                | FaultAction::SlowDisk
                | FaultAction::FullDisk
                | FaultAction::ReplaceMember
        )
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
        assert_eq!(find("leader-kill").unwrap().outage_goal_ms(), Some(2_000));
        assert_eq!(find("follower-stop").unwrap().outage_goal_ms(), None);
        assert!(find("leader-kil").is_none());
    }
}
