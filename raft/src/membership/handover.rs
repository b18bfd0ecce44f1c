//! A leader hands over when another voter would serve the cluster better.
//!
//! Raft replaces only a leader whose heartbeats stop. One that still sends them may be of no use: its disk is full, or its
//! followers cannot connect to it to forward their writes.

use std::{sync::Arc, time::Duration};

use state_machine::mutants;
use tokio::time::{Instant, sleep};

use crate::{membership::MembershipManager, transport::link::PROBE_EVERY};

/// How long another voter must have been better if most members cannot write. A link counts as down only after a timeout.
const URGENT_AFTER: Duration = Duration::from_millis(750);
/// The same if most can: longer than any outage that packet loss causes.
const OTHERWISE_AFTER: Duration = Duration::from_secs(10);

/// Runs for the member's lifetime; acts only on the leader.
pub async fn hand_over_to_better(manager: Arc<MembershipManager>) {
    let mut leadership = manager.replica.leadership.clone();
    // Since when another voter has been better, and since when that has been urgent.
    let mut since = [None::<Instant>; 2];
    while leadership.wait_for(|now| now.leader == Some(manager.replica.me)).await.is_ok() {
        sleep(PROBE_EVERY).await;
        let members = manager.health.availability();
        let Some(successor) =
            members.better_leader(manager.replica.me).filter(|_| !mutants::is_active("unusable-leader-stays"))
        else {
            since = [None; 2];
            continue;
        };
        since[1].take_if(|_| members.fitness(manager.replica.me).can_lead);
        let [better_for, urgent_for] = since.each_mut().map(|at| at.get_or_insert_with(Instant::now).elapsed());
        if better_for < OTHERWISE_AFTER && urgent_for < URGENT_AFTER {
            continue;
        }
        since = [None; 2];
        let why = if manager.health.own_facts().can_write {
            "more members can connect to it"
        } else {
            "this member's disk accepts no writes"
        };
        tracing::warn!(%successor, why, "transferring leadership");
        if let Err(error) = manager.hand_over_here(Some(successor)).await {
            tracing::warn!(error, %successor, "leadership transfer was not confirmed");
        }
    }
}
