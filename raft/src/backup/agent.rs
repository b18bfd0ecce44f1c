//! Makes the cluster's backups: a full backup every hour, a log segment every ten seconds.
//!
//! One member does it: the leader, if it has storage for backups; otherwise, or when nothing was archived for a while,
//! the member with the lowest id that has. If two overlap for a moment, they write the same entries twice, which is
//! harmless.

use std::{collections::BTreeMap, future::poll_fn, path::PathBuf, pin::pin, sync::Arc, task::Poll, time::Duration};

use futures::future::BoxFuture;
use openraft::storage::RaftLogReader;
use state_machine::{LogHistory, MemberId, State, Timestamp, mutants};
use tokio::time::{Instant, sleep, sleep_until};
use world::ObjectStorage;

use super::audit_copy::AuditCopy;
use crate::{
    backup::{
        BackupError, Lineage,
        format::{FullBackupHeader, LogSegmentHeader},
        replay::{ReplayResult, ReplayStart, contiguous_end, replay},
        repository::{BackupObject, BackupRepository, RetentionPolicy},
    },
    encoding::{decode, encode, types::Entry},
    engine::log::Log,
    health::{BackupHealth, monitor::HealthMonitor},
    runtime::cluster_clock::age_ms,
    transport::link::PROBE_EVERY,
};

/// Maximum age of an acknowledged write that may be missing from the backups.
const PERIOD: Duration = Duration::from_secs(10);
const FULL_EVERY_MS: u64 = 3_600_000;
/// Entries in one file.
const SEGMENT_ENTRIES: usize = 10_000;
/// Another member takes over after this time; with its own interval that is within 30 s.
const SILENT_MS: u64 = 18_000;
/// Interval of test restores.
const TRIAL_EVERY_MS: u64 = 7 * 24 * 3_600_000;
/// Hourly full backups that a test restore compares with the replayed log.
const TRIAL_FULLS: usize = 24;
/// Time of the last test restore, in the member's folder.
const TRIAL_NOTE: &str = "backup.trial";

/// Whether member `me` makes the backups. `reported`: recent status of members with storage; `newest_ms`: last time
/// anything was archived, as far as known here.
fn is_responsible(
    me: MemberId,
    leader: Option<MemberId>,
    reported: &BTreeMap<MemberId, BackupHealth>,
    newest_ms: u64,
    now_ms: u64,
) -> bool {
    if leader == Some(me) {
        return true;
    }
    let is_fresh = |report: &BackupHealth| is_within(SILENT_MS, report.archived_at_ms, now_ms);
    // A substitute continues until the leader has taken over, so that they do not alternate.
    let leader_does =
        leader.and_then(|leader| reported.get(&leader)).is_some_and(|report| is_fresh(report) && report.acting);
    if leader_does {
        return false;
    }
    let others = || reported.iter().filter(|(id, _)| **id != me && Some(**id) != leader);
    if others().any(|(_, report)| report.acting && is_fresh(report)) {
        return false;
    }
    let is_lowest = others().all(|(id, report)| *id > me || !report.error.is_empty());
    is_lowest && !is_within(SILENT_MS, newest_ms, now_ms)
}

fn is_within(span_ms: u64, at_ms: u64, now_ms: u64) -> bool {
    age_ms(at_ms, now_ms).is_some_and(|age| age < span_ms)
}

/// Interval of log lines about a continuing failure; `hsraft status` shows it all the time.
const FAILURE_LOG_INTERVAL: Duration = Duration::from_secs(3600);

struct BackupAgent {
    lineage: Arc<Lineage>,
    health: Arc<HealthMonitor>,
    repository: BackupRepository,
    audit_copy: AuditCopy,
    log: Log,
    name: String,
    folder: PathBuf,
    report: BackupHealth,
    /// Last time any member archived something; initially the start of this member.
    newest_ms: u64,
    /// Of the files that were there when this member took over.
    archived: LogHistory,
    trial_failed_ms: u64,
    /// Cluster time at the last backup.
    cluster_time: Timestamp,
    /// Last log line about a failure; none: backups succeed.
    failure_logged: Option<Instant>,
    /// Objects are written but cannot be read: the next attempt, and the pauses after it.
    pause: Option<(Instant, world::Backoff)>,
}

/// The longest pause while objects that cannot be read pile up.
const PAUSE_MAX: Duration = Duration::from_secs(3600);

/// A running test restore; it begins at this time.
struct Trial {
    begun_ms: u64,
    replay: BoxFuture<'static, Result<ReplayResult, BackupError>>,
}

/// Does `work`, and goes on with the test restore meanwhile, which may take many minutes; its result if it ended.
async fn beside_trial(
    trial: &mut Option<Trial>,
    work: impl Future<Output = ()>,
) -> Option<(u64, Result<ReplayResult, BackupError>)> {
    let (mut work, mut ended) = (pin!(work), None);
    poll_fn(|context| {
        if let Some(running) = trial
            && let Poll::Ready(result) = running.replay.as_mut().poll(context)
        {
            ended = Some((running.begun_ms, result));
            *trial = None;
        }
        work.as_mut().poll(context)
    })
    .await;
    ended
}

/// Runs as long as the member does, and begins anew when the storage is replaced.
pub async fn run_backup_agent(
    lineage: Arc<Lineage>,
    health: Arc<HealthMonitor>,
    mut storage: tokio::sync::watch::Receiver<super::CurrentStorage>,
    log: Log,
    name: String,
    folder: PathBuf,
) {
    loop {
        let place = storage.borrow_and_update().clone();
        let writing = async {
            let Some(place) = place.clone() else { return std::future::pending().await };
            write_backups(lineage.clone(), health.clone(), place, log.clone(), name.clone(), folder.clone()).await;
        };
        tokio::select! { biased;
            Ok(()) = storage.changed() => {}
            () = writing => return,
        }
        health.tracker.forget_backup();
        // The test restore was of other backups.
        if place.is_some_and(|old| storage.borrow().as_ref().is_none_or(|new| new.name() != old.name())) {
            drop(lineage.replica.world.disk.write(&folder.join(TRIAL_NOTE), &encode(&0_u64)));
        }
    }
}

async fn write_backups(
    lineage: Arc<Lineage>,
    health: Arc<HealthMonitor>,
    place: Arc<dyn ObjectStorage>,
    log: Log,
    name: String,
    folder: PathBuf,
) {
    // A member that no majority has answered yet knows neither the date nor whether its data is an old copy.
    let now = loop {
        match lineage.replica.stamp() {
            Some(now) => break now.0,
            None => sleep(PROBE_EVERY).await,
        }
    };
    let repository =
        BackupRepository::new(place.clone(), &*lineage.replica.cluster_id, lineage.replica.world.disk.clone());
    let note = lineage.replica.world.disk.read(&folder.join(TRIAL_NOTE)).ok().flatten();
    let verified_at_ms = note.and_then(|bytes| decode::<u64>(&bytes).ok()).unwrap_or_default();
    let report = BackupHealth { place: place.name().to_owned(), verified_at_ms, ..BackupHealth::default() };
    let mut agent = BackupAgent {
        audit_copy: AuditCopy::new(place, &lineage.replica.cluster_id),
        lineage,
        health,
        repository,
        log,
        name,
        folder,
        report,
        newest_ms: now,
        archived: LogHistory::default(),
        trial_failed_ms: 0,
        cluster_time: Timestamp(0),
        failure_logged: None,
        pause: None,
    };
    agent.health.tracker.report_backup(agent.report.clone());
    let mut next = Instant::now();
    let mut trial = None;
    loop {
        let is_trying = trial.is_some();
        let ended = beside_trial(&mut trial, agent.turn(is_trying)).await;
        agent.finish_trial(ended);
        match agent.report.acting {
            true => trial = trial.or_else(|| agent.begin_trial()),
            false => trial = None,
        }
        next = next.max(Instant::now()) + PERIOD;
        let ended = beside_trial(&mut trial, sleep_until(next)).await;
        agent.finish_trial(ended);
    }
}

impl BackupAgent {
    /// `is_trying`: a test restore reads the repository, so nothing is deleted.
    async fn turn(&mut self, is_trying: bool) {
        let now = self.lineage.replica.world.clock.now_ms();
        let reported = self.health.tracker.backups();
        let times = reported.values().map(|report| report.archived_at_ms).chain([self.newest_ms]);
        self.newest_ms = times.filter(|at| age_ms(*at, now).is_some()).max().unwrap_or(now);
        let leader = self.lineage.replica.leadership.borrow().leader;
        if !is_responsible(self.lineage.replica.me, leader, &reported, self.newest_ms, now) {
            if self.report.acting {
                tracing::info!("another member is now writing the backups");
            }
            // It would outlive its cause: only the member that makes the backups tries again.
            self.report.prune_error.clear();
            self.report.dated_ahead_ms = None;
            self.report = BackupHealth { acting: false, error: String::new(), ..std::mem::take(&mut self.report) };
            self.health.tracker.report_backup(self.report.clone());
            return;
        }
        if self.pause.as_ref().is_some_and(|(until, _)| Instant::now() < *until) {
            return;
        }
        let begins = !self.report.acting;
        self.report.acting = true;
        let result = match begins {
            true => self.pick_up().await,
            false => Ok(()),
        };
        let result = match result {
            Ok(()) => self.step(is_trying).await,
            // The existing objects are unknown, and must be known before anything is added.
            Err(error) => {
                self.report.acting = false;
                Err(error)
            }
        };
        match result {
            Ok(()) => {
                if self.failure_logged.take().is_some() {
                    tracing::info!(place = self.report.place, "backups are succeeding again");
                }
                self.report.error.clear();
                self.pause = None;
            }
            Err(error) => {
                self.pause = matches!(error, BackupError::NotReadBack { .. }).then(|| {
                    let mut backoff =
                        self.pause.take().map_or_else(|| world::Backoff::new(PERIOD, PAUSE_MAX), |(_, it)| it);
                    (Instant::now() + backoff.next_pause(), backoff)
                });
                if self.failure_logged.is_none_or(|reported| reported.elapsed() >= FAILURE_LOG_INTERVAL) {
                    tracing::warn!(%error, "backup failed; retrying every ten seconds");
                    self.failure_logged = Some(Instant::now());
                }
                self.report.error = error.to_string();
            }
        }
        self.health.tracker.report_backup(self.report.clone());
    }

    /// Continues where another member, or an earlier start, ended.
    async fn pick_up(&mut self) -> Result<(), BackupError> {
        let items = self.repository.items().await?;
        self.archived = self.repository.history(&items).await?;
        self.refuse_other_history(&self.archived)?;
        self.audit_copy.pick_up().await?;
        self.note_future_dates(&items);
        let full = items.iter().rev().find(|item| matches!(item, BackupObject::Full { .. }));
        (self.report.full_at_ms, self.report.index) = match full {
            Some(full) => (full.taken_ms(), contiguous_end(&items, full.last())),
            None => (0, 0),
        };
        tracing::info!(
            repository = self.repository.name(),
            index = self.report.index,
            "this member is now writing the backups"
        );
        Ok(())
    }

    fn refuse_other_history(&self, history: &LogHistory) -> Result<(), BackupError> {
        let fork = self.lineage.replica.latest.borrow().log_history().fork_from(history);
        let Some(fork) = fork.filter(|_| !mutants::is_active("archive-continued-by-index")) else { return Ok(()) };
        Err(BackupError::Unusable(format!(
            "{} contains another history of this cluster from log index {} on, so nothing is added; if members were \
             started from disk snapshots, stop them; then move that directory away, and backups begin anew",
            self.repository.name(),
            fork.index
        )))
    }

    /// Before anything is added. The head also stops a copy of this cluster that shares the location.
    async fn claim_repository(&mut self, state: &State) -> Result<(), BackupError> {
        let Some(key) = self.lineage.tailnet_key().filter(|_| state.log_history().has_terms()) else {
            return self.refuse_other_history(&self.archived);
        };
        let head = self.repository.head(&self.lineage.replica.cluster_id, &key).await?.unwrap_or_default();
        let fork = state.log_history().fork_from(&head);
        let is_outdated = fork.map_or(head.last < state.revision().0, |fork| !fork.is_copy);
        let refused = self.refuse_other_history(&head).and(self.refuse_other_history(&self.archived));
        // A bucket with a retention lock may refuse to replace an object.
        if is_outdated
            && (refused.is_ok() || fork.is_some())
            && let Err(error) = self.repository.put_head(state, &key, &self.lineage.replica.world.entropy).await
        {
            tracing::debug!(%error, "cannot write the head of the backups");
        }
        // The next turn reads the files again.
        self.report.acting = refused.is_ok();
        refused
    }

    fn note_future_dates(&mut self, items: &[BackupObject]) {
        let fulls = items.iter().filter(|item| matches!(item, BackupObject::Full { .. }));
        let now = self.lineage.replica.world.clock.now_ms();
        self.report.dated_ahead_ms = fulls.map(BackupObject::taken_ms).max().filter(|at| age_ms(*at, now).is_none());
    }

    async fn step(&mut self, is_trying: bool) -> Result<(), BackupError> {
        let state = self.lineage.replica.latest.borrow().clone();
        if !state.is_founded() {
            return Ok(());
        }
        let (now, index) = (self.lineage.replica.world.clock.now_ms(), state.revision().0);
        let mut complete = self.report.full_at_ms > 0;
        // A restore to a point in time cannot replay the entries from before a reset of the clock: they are dated later.
        let cluster_time = state.now();
        let is_old = cluster_time < self.cluster_time || !is_within(FULL_EVERY_MS, self.report.full_at_ms, now);
        if !complete || is_old || index > self.report.index {
            self.claim_repository(&state).await?;
        }
        if complete && index > self.report.index {
            complete = self.archive_log(&state, now).await?;
        }
        let is_due = !complete || is_old;
        if is_due {
            // While cluster time is wrong, the older backups are the better ones.
            let may_prune = !is_trying && !state.is_ahead_of(Timestamp(now));
            self.archive_full(state.clone(), now).await?;
            if may_prune && self.health.quorum().can_commit() {
                self.prune(now).await;
            }
        }
        (self.report.archived_at_ms, self.cluster_time) = (now, cluster_time);
        if is_due || self.audit_copy.is_behind(&state) {
            self.audit_copy.append(&state, now).await?;
        }
        Ok(())
    }

    /// False: the log was purged in the meantime, and only a full backup can close the gap.
    async fn archive_log(&mut self, state: &State, now: u64) -> Result<bool, BackupError> {
        let index = state.revision().0;
        while self.report.index < index {
            let first = self.report.index + 1;
            let broken = |source| BackupError::Disk { path: "log".into(), source };
            let mut entries: Vec<Entry> = self.log.limited_get_log_entries(first, index + 1).await.map_err(broken)?;
            entries.truncate(SEGMENT_ENTRIES);
            let (Some(begin), Some(end)) = (entries.first(), entries.last()) else { return Ok(false) };
            if begin.log_id.index != first {
                return Ok(false);
            }
            let head = LogSegmentHeader {
                cluster_id: self.lineage.replica.cluster_id.to_string(),
                member: self.name.clone(),
                first,
                last: end.log_id.index,
                term: end.log_id.leader_id.term,
                taken_ms: now,
                history: state.log_history(),
            };
            let last = head.last;
            if mutants::is_active("backup-skips-an-entry") && entries.len() > 1 {
                entries.pop();
            }
            self.repository.put_segment(head, entries).await?;
            self.report.index = last;
        }
        Ok(true)
    }

    async fn archive_full(&mut self, state: Arc<State>, now: u64) -> Result<(), BackupError> {
        let index = state.revision().0;
        let head = FullBackupHeader { member: self.name.clone(), ..self.lineage.full_backup_header(&state, now) };
        let item = self.repository.put_full(head, state).await?;
        // Verify it at once: read it and compare the State.
        self.repository.full(&item).await?;
        (self.report.full_at_ms, self.report.index) = (now, self.report.index.max(index));
        tracing::debug!(index, "a full backup was written and verified");
        Ok(())
    }

    /// Deletes old backups. That this fails, as with an access key that may only write, keeps no new one from being
    /// made.
    async fn prune(&mut self, now: u64) {
        let retention_secs = self.lineage.replica.latest.borrow().settings().audit_retention_secs;
        let result = self.repository.prune(RetentionPolicy::default(), now).await;
        let result = result.and(self.audit_copy.prune(retention_secs).await);
        let error = result.err().map(|error| error.to_string()).unwrap_or_default();
        if !error.is_empty() && self.report.prune_error.is_empty() {
            tracing::warn!(error, "cannot delete old backups; retrying every hour");
        }
        self.report.prune_error = error;
        if let Ok(items) = self.repository.items().await {
            self.note_future_dates(&items);
        }
    }

    /// Once a week, and an hour after a failure: restores the last day as a test and compares all States on the way.
    fn begin_trial(&self) -> Option<Trial> {
        let now = self.lineage.replica.world.clock.now_ms();
        let reported = self.health.tracker.backups();
        let mut verified = reported.values().chain([&self.report]).map(|report| report.verified_at_ms);
        let has_just_failed = is_within(FULL_EVERY_MS, self.trial_failed_ms, now);
        let ready = self.report.full_at_ms > 0 && self.report.error.is_empty() && !has_just_failed;
        if !ready || verified.any(|at| is_within(TRIAL_EVERY_MS, at, now)) {
            return None;
        }
        let repository = self.repository.clone();
        let replay = async move { replay(&repository, None, ReplayStart::FullsBeforeNewest(TRIAL_FULLS)).await };
        Some(Trial { begun_ms: now, replay: Box::pin(replay) })
    }

    fn finish_trial(&mut self, ended: Option<(u64, Result<ReplayResult, BackupError>)>) {
        let Some((begun_ms, result)) = ended else { return };
        let found = match result {
            Ok(ReplayResult { stopped: Some(why), .. } | ReplayResult { other_history: Some(why), .. }) => Err(why),
            Ok(done) => Ok(done),
            Err(error) => Err(error.to_string()),
        };
        match found {
            Ok(ReplayResult { entries, compared, gaps, state, .. }) => {
                if !gaps.is_empty() {
                    tracing::warn!(?gaps, "gaps in the archived log: points in time within them cannot be restored");
                }
                tracing::info!(entries, compared, revision = %state.revision(), "test restore succeeded");
                self.report.verified_at_ms = begun_ms;
                self.report.trial_error.clear();
                if let Err(error) =
                    self.lineage.replica.world.disk.write(&self.folder.join(TRIAL_NOTE), &encode(&begun_ms))
                {
                    tracing::warn!(%error, "cannot record the time of the test restore");
                }
            }
            Err(why) => {
                tracing::error!(why, "test restore failed; writing a new full backup");
                self.report.trial_error = why;
                self.trial_failed_ms = self.lineage.replica.world.clock.now_ms();
                // A new full backup makes the repository usable from here on.
                self.report.full_at_ms = 0;
            }
        }
        self.health.tracker.report_backup(self.report.clone());
    }
}

impl Lineage {
    /// Without the hash of the State.
    pub fn full_backup_header(&self, state: &State, now_ms: u64) -> FullBackupHeader {
        let replaced = self.own_note().map(|note| &note.replaces).filter(|replaced| !replaced.is_rehearsal);
        FullBackupHeader {
            cluster_id: self.replica.cluster_id.to_string(),
            member: state.member(self.replica.me).map(|member| member.name.clone()).unwrap_or_default(),
            index: state.revision().0,
            term: self.replica.status().term,
            taken_ms: now_ms,
            state_ms: state.now().0,
            program: env!("CARGO_PKG_VERSION").into(),
            history: state.log_history(),
            replaces: replaced.map(|replaced| replaced.cluster_ids.clone()).unwrap_or_default(),
            ..FullBackupHeader::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ME: MemberId = MemberId(2);

    fn reported(reports: &[(u64, u64, bool)]) -> BTreeMap<MemberId, BackupHealth> {
        let report = |(id, archived_at_ms, acting): &(u64, u64, bool)| {
            (
                MemberId(*id),
                BackupHealth { archived_at_ms: *archived_at_ms, acting: *acting, ..BackupHealth::default() },
            )
        };
        reports.iter().map(report).collect()
    }

    #[test]
    fn leader_makes_backups_and_another_member_takes_over() {
        let (leader, now) = (Some(MemberId(1)), 100_000);
        assert!(is_responsible(MemberId(1), leader, &reported(&[]), now, now), "the leader, at once");
        assert!(!is_responsible(ME, leader, &reported(&[(1, now - 10_000, true)]), now - 10_000, now));
        // The leader keeps no backup: after a while one of the others steps in, the one with the lowest id.
        let nobody = reported(&[(3, 0, false)]);
        assert!(!is_responsible(ME, leader, &nobody, now - SILENT_MS + 1, now));
        assert!(is_responsible(ME, leader, &nobody, now - SILENT_MS, now));
        assert!(!is_responsible(MemberId(3), leader, &reported(&[(2, 0, false)]), now - SILENT_MS, now));
        // The leader's place fails.
        let failing = reported(&[(1, now - SILENT_MS, true)]);
        assert!(is_responsible(ME, leader, &failing, now - SILENT_MS, now));
        // A stand-in that works is left alone, until the leader does it again.
        let standing_in = reported(&[(1, 0, true), (3, now - 9_000, true)]);
        assert!(!is_responsible(ME, leader, &standing_in, now - 9_000, now));
        assert!(is_responsible(ME, None, &reported(&[]), now - SILENT_MS, now), "nobody leads");
    }
}
