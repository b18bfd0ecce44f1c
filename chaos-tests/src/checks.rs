//! The invariants. Each is checked while faults are injected, and once more after recovery.
//!
//! One invariant a file, each with a test that breaks it: a check that cannot fail proves nothing. Checks compare only
//! what changed (persistent maps make that cheap), because they run a hundred times in a simulated second.

pub mod acked_writes_survive;
pub mod applied_once;
pub mod backups_restore;
pub mod ca_rotation_completes;
pub mod cluster_heals;
pub mod deltas_gap_free;
pub mod election_safety;
#[cfg(test)]
mod fixture;
pub mod ids_never_reused;
pub mod invariants_hold;
pub mod last_write_wins;
pub mod linearizable;
pub mod log_matching;
pub mod majority_commits;
pub mod members_agree;
pub mod mirrors_equal_full_map;
pub mod offboarding_ends_access;
pub mod one_address_one_owner;
pub mod one_use_keys;
pub mod planned_restarts;
pub mod policy_is_obeyed;
pub mod presence_settles;
pub mod reads_are_current;
pub mod relayed_traffic_flows;
pub mod relays_are_distinct;
pub mod revocations_arrive;
pub mod revoked_keys_change_nothing;
pub mod rollback_is_noticed;
pub mod services_stay_hidden;
pub mod time_follows_majority;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use raft::{LogEntryInfo, RaftStatus};
use state_machine::State;

use crate::{history::History, workload::device::DeviceState};

/// What a check can see.
pub struct Observation<'a> {
    /// Simulated time since the run began.
    pub at: Duration,
    /// The time of day on the clocks of most members.
    pub majority_time_ms: u64,
    /// The latest state of every running member, by machine.
    pub states: &'a BTreeMap<u64, Arc<State>>,
    /// Raft status of every running member.
    pub statuses: &'a BTreeMap<u64, RaftStatus>,
    /// The newest entries of every running member's log; taken seldom, empty otherwise.
    pub logs: &'a BTreeMap<u64, Vec<LogEntryInfo>>,
    /// The machines that should run by now.
    pub members: &'a BTreeSet<u64>,
    /// No more faults will be injected; but devices are switched off and on.
    pub settled: bool,
    pub liveness: majority_commits::Liveness,
    /// The machines whose member reports "healthy".
    pub healthy: &'a BTreeSet<u64>,
    /// What has become of the stream of each Go device.
    pub stream_fates: &'a BTreeMap<u64, revocations_arrive::StreamFate>,
    /// How many writes each member answered after everything was healed.
    pub acknowledged_when_healed: &'a BTreeMap<u64, u64>,
    pub history: &'a History,
    pub devices: &'a BTreeMap<u64, DeviceState>,
    /// Results of trial restores; empty where no backups are kept, and until the end.
    pub restored: &'a [Result<backups_restore::TrialRestore, String>],
}

/// An invariant, checked against observations.
pub trait Checker {
    /// Its name in reports.
    fn name(&self) -> &'static str;

    /// Called while faults are injected. `Err` says how the invariant was broken.
    fn watch(&mut self, _sight: &Observation<'_>) -> Result<(), String> {
        Ok(())
    }

    /// Called once more when everything has recovered and is quiet.
    fn end(&mut self, sight: &Observation<'_>) -> Result<(), String> {
        self.watch(sight)
    }
}

/// All checks. Those that name a cause come before those that see its consequences.
pub fn checkers() -> Vec<Box<dyn Checker>> {
    vec![
        Box::new(election_safety::ElectionSafety::default()),
        Box::new(log_matching::LogMatching::default()),
        Box::new(members_agree::MembersAgree::default()),
        Box::new(time_follows_majority::TimeFollowsMajority::default()),
        Box::new(ids_never_reused::IdsNeverReused::default()),
        Box::new(one_address_one_owner::OneAddressOneOwner::default()),
        Box::new(one_use_keys::OneUseKeys::default()),
        Box::new(applied_once::AppliedOnce),
        Box::new(reads_are_current::ReadsAreCurrent),
        Box::new(deltas_gap_free::DeltasGapFree),
        Box::new(policy_is_obeyed::PolicyIsObeyed::default()),
        Box::new(services_stay_hidden::ServicesStayHidden::default()),
        Box::new(revocations_arrive::RevocationsArrive::default()),
        Box::new(rollback_is_noticed::RollbackIsNoticed),
        Box::new(invariants_hold::InvariantsHold::default()),
        Box::new(acked_writes_survive::AckedWritesSurvive),
        Box::new(last_write_wins::LastWriteWins),
        Box::new(revoked_keys_change_nothing::RevokedKeysChangeNothing),
        Box::new(offboarding_ends_access::OffboardingEndsAccess),
        Box::new(linearizable::Linearizable),
        Box::new(majority_commits::MajorityCommits::default()),
        Box::new(cluster_heals::ClusterHeals),
        Box::new(planned_restarts::PlannedRestarts),
        Box::new(ca_rotation_completes::CaRotationCompletes),
        Box::new(relays_are_distinct::RelaysAreDistinct),
        Box::new(relayed_traffic_flows::RelayedTrafficFlows::default()),
        Box::new(backups_restore::BackupsRestore),
        Box::new(presence_settles::PresenceSettles::default()),
        Box::new(mirrors_equal_full_map::MirrorsEqualFullMap),
    ]
}
