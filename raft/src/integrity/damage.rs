//! Reaction to damage: a member is quarantined, or the cluster refuses writes.
//!
//! A member whose State differs from that of a majority of the voters, or whose disk returns damaged data, stops at
//! once (exit code 40) and writes a report into its folder; while the report is there, it does not start. When States
//! differ and no majority agrees on one, it is unknown which is right: all members keep serving reads, and none accepts
//! a write until a later comparison finds a majority.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use state_machine::{Command, MemberId, State};
use tokio::{
    sync::watch,
    time::{Instant, sleep_until, timeout},
};

use crate::{
    engine::fingerprints::{FINGERPRINT_AUTHOR, Fingerprint, StateAgreement},
    integrity::Integrity,
    interface::{
        error::{ProposeError, StartError},
        fatal::{Fatal, FatalSignal},
        status::Role,
    },
    storage::Store,
};

/// Interval of the check; health reports arrive once a second.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// An older view of the leader is ignored.
const FRESH: Duration = Duration::from_secs(5);
/// Interval of new comparisons while writes are refused: a returning member may restore the majority.
const ASK_EVERY: Duration = Duration::from_secs(10);

/// Reacts to the comparison of States for the member's lifetime.
pub async fn watch_state_agreement(integrity: Arc<Integrity>) {
    let mut next = Instant::now();
    let mut asked = Instant::now();
    loop {
        next = next.max(Instant::now()) + LOOK_EVERY;
        sleep_until(next).await;
        let cluster_health = integrity.health.cluster_health();
        if cluster_health.age > FRESH {
            continue;
        }
        let status = integrity.replica.status();
        let agreements = cluster_health.agreements(&status.voters);
        let wrong = agreements.values().filter(|agreement| !agreement.is_good()).count();
        integrity.replica.metrics.state_differs.set(wrong as i64);
        match agreements.get(&integrity.replica.me) {
            Some(StateAgreement::Differs) => {
                let why = "its state differs from that of a majority of the voters at the same log index";
                quarantine(&integrity, why).await;
                return;
            }
            Some(StateAgreement::NoMajority) => {
                let others: Vec<String> =
                    agreements.iter().filter(|(_, found)| !found.is_good()).map(|(id, _)| id.to_string()).collect();
                let why = format!("the states of members {} differ and no majority agrees", others.join(", "));
                if integrity.replica.halted.send_replace(Some(why.clone())).is_none() {
                    tracing::error!(why, "writes are refused until a majority of the voters has the same state");
                }
                if status.role == Role::Leader && asked.elapsed() >= ASK_EVERY {
                    asked = Instant::now();
                    if let Err(error) = integrity.ask_for_fingerprints().await {
                        tracing::info!(%error, "state comparison failed; retrying");
                    }
                }
            }
            _ => {
                if integrity.replica.halted.send_replace(None).is_some() {
                    tracing::info!("a majority of the voters has the same state; writes are accepted again");
                }
            }
        }
    }
}

/// Quarantines this member.
pub async fn quarantine(integrity: &Integrity, why: &str) {
    tracing::error!(why, "this member is quarantined");
    integrity.replica.metrics.quarantined.set(1);
    integrity.replica.quarantine_report.report(&StartError::Integrity(why.to_owned()).to_string());
    integrity.replica.stopping.store(true, Ordering::SeqCst);
    integrity.replica.fatal.report(Fatal::Quarantined(why.to_owned()));
    if let Err(error) = integrity.replica.raft.shutdown().await {
        tracing::warn!(%error, "Raft engine of the quarantined member did not stop cleanly");
    }
}

/// Time for all fingerprints of a revision to arrive: two health reports, and a slow disk.
const COMPARISON_TIMEOUT: Duration = Duration::from_secs(10);
const COMPARISON_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Fingerprints of all members at one revision.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StateComparison {
    pub revision: u64,
    /// Every active member; no fingerprint when it was not reported in time.
    pub members: Vec<(MemberId, Option<Fingerprint>, StateAgreement)>,
}

impl Integrity {
    /// Writes an entry at which every member takes a fingerprint; its index.
    async fn ask_for_fingerprints(self: &Arc<Self>) -> Result<u64, ProposeError> {
        let applied = self.requests.propose(self.replica.new_request(), FINGERPRINT_AUTHOR, Command::Elapse).await?;
        Ok(applied.revision.0)
    }

    /// Compares the States of all members at one revision.
    pub async fn compare_states(self: &Arc<Self>) -> Result<StateComparison, ProposeError> {
        let revision = self.ask_for_fingerprints().await?;
        let reports = || {
            let cluster_health = self.health.cluster_health();
            let mut reports = Vec::new();
            for id in self.replica.latest.borrow().active_members().map(|member| member.id) {
                let report = cluster_health.members.get(&id).and_then(|seen| seen.report.as_ref());
                let fingerprint =
                    report.and_then(|report| report.fingerprints.iter().find(|p| p.revision == revision).copied());
                reports.push((id, fingerprint));
            }
            reports
        };
        let all = async {
            while reports().iter().any(|(_, fingerprint)| fingerprint.is_none()) {
                tokio::time::sleep(COMPARISON_POLL_INTERVAL).await;
            }
        };
        let _ = timeout(COMPARISON_TIMEOUT, all).await;
        let reports = reports();
        let fingerprints = reports.iter().filter_map(|(id, fingerprint)| Some((*id, vec![(*fingerprint)?]))).collect();
        let agreements = crate::engine::fingerprints::compare(&fingerprints, &self.replica.status().voters);
        let judged = |id: &MemberId| agreements.get(id).copied().unwrap_or_default();
        let members = reports.iter().map(|(id, fingerprint)| (*id, *fingerprint, judged(id))).collect();
        Ok(StateComparison { revision, members })
    }
}

/// Takes fingerprints for the member's lifetime, outside of Raft's tasks.
pub async fn record_fingerprints(
    integrity: Arc<Integrity>,
    mut samples: watch::Receiver<Option<Arc<State>>>,
    store: Store,
) {
    while samples.changed().await.is_ok() {
        let Some(state) = samples.borrow_and_update().clone() else { continue };
        let revision = state.revision().0;
        let Ok(hash) = store.heavy(move || state.hash()).await else { return };
        let hash = u64::from_be_bytes(*hash.first_chunk().expect("32 bytes have a first 8"));
        integrity.health.tracker.report_fingerprint(Fingerprint { revision, hash });
    }
}

/// Ends this member when its disk failed, and quarantines it when the disk returned damaged data.
pub async fn watch_disk(integrity: Arc<Integrity>, broken: FatalSignal) {
    match broken.wait().await {
        Fatal::Quarantined(why) => quarantine(&integrity, &why).await,
        why => integrity.replica.fatal.report(why),
    }
}
