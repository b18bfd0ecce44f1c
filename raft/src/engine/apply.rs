//! openraft's state-machine trait → [`State::apply_entry`]. Elsewhere in this crate State and Command are opaque.
//!
//! State lives in memory. After each batch, the changed rows, the applied log id and the membership are written in one
//! batch; then the new State is published; then the proposers get their results. None of this is synced: the log is,
//! and in the write-ahead log these rows follow the entries they came from. After a power loss the applied index may be
//! lower, and openraft applies the entries again.

use std::{io, sync::Arc};

use bytes::Bytes;
use futures::{Stream, TryStreamExt};
use openraft::{
    EntryPayload, OptionalSend,
    storage::{ApplyResponder, EntryResponder, RaftStateMachine},
};
use state_machine::{Command, Revision, State, Timestamp, codec, mutants};
use tokio::sync::watch;
use world::Clock;

use crate::{
    encoding::{
        WireLogId, WireStoredMembership, encode,
        types::{ApplyResponse, Entry, LogId, Snapshot, SnapshotMeta, StoredMembership, Types},
    },
    engine::{
        failed_entry::ApplyGuard,
        fingerprints, log,
        publish::{StatePublisher, StateReader, state_channel},
    },
    interface::{fatal::Fatal, metrics::ApplyMetrics},
    storage::{
        RecoveredStore, Store,
        database::{RowChange, Table, key},
        snapshot::{Snapshots, StateSnapshotBuilder},
    },
};

/// At most this many entries share one batch, so that a long catch-up publishes now and then.
pub const BATCH: usize = 512;

/// What this member has applied.
pub struct StateMachine {
    store: Store,
    snapshots: Snapshots,
    state: Arc<State>,
    applied: Option<LogId>,
    membership: StoredMembership,
    publisher: StatePublisher,
    /// The State at the first entry of each minute (fingerprints.rs).
    samples: watch::Sender<Option<Arc<State>>>,
    metrics: ApplyMetrics,
    guard: ApplyGuard,
    /// What this program can apply.
    feature_level: u32,
    /// Of the mutant `apply-index-outside-batch`; always empty otherwise.
    late_rows: Vec<RowChange>,
    /// Of the mutant `wall-clock-on-members`; never there otherwise.
    own_clock: Option<Arc<dyn Clock>>,
}

impl StateMachine {
    /// Continues from the recovered database, and publishes each new State.
    pub fn new(
        store: Store,
        snapshots: Snapshots,
        recovered: &RecoveredStore,
        feature_level: u32,
        metrics: ApplyMetrics,
        guard: ApplyGuard,
    ) -> (StateMachine, StateReader) {
        let state = Arc::new(recovered.state.0.clone());
        let (publisher, published) = state_channel(state.clone());
        let membership = recovered.membership.clone();
        let (samples, applied) = (watch::Sender::new(None), recovered.applied);
        let (late_rows, own_clock) = (Vec::new(), None);
        let machine = StateMachine {
            store,
            snapshots,
            state,
            applied,
            membership,
            publisher,
            samples,
            metrics,
            guard,
            feature_level,
            late_rows,
            own_clock,
        };
        (machine, published)
    }

    /// Only for the mutant `wall-clock-on-members`.
    pub fn use_wall_clock(&mut self, clock: Arc<dyn Clock>) {
        self.own_clock = Some(clock);
    }

    /// The State at the first entry of each minute; the same entries at every member.
    pub fn samples(&self) -> watch::Receiver<Option<Arc<State>>> {
        self.samples.subscribe()
    }

    fn position_changes(&self, changes: &mut Vec<RowChange>, with_membership: bool) {
        if let Some(applied) = self.applied {
            changes.push(RowChange::Put(Table::Meta, key::APPLIED.into(), encode(&WireLogId::from(applied))));
        }
        if with_membership {
            let row = encode(&WireStoredMembership::from(&self.membership));
            changes.push(RowChange::Put(Table::Meta, key::MEMBERSHIP.into(), row));
        }
    }

    /// A program that skipped what it cannot apply would diverge from the other members.
    fn can_follow(&self, state: &State) -> io::Result<()> {
        let level = state.feature_level();
        if level <= self.feature_level {
            return Ok(());
        }
        let why = Fatal::ProgramTooOld { has: self.feature_level, needs: level };
        // openraft would pass on nothing but its text.
        self.store.broken.report(why.clone());
        Err(io::Error::new(io::ErrorKind::InvalidData, why))
    }

    /// Without an await, so that a note is left only by a process that ends here.
    fn apply_all(&mut self, batch: &mut ApplyBatch, entries: Vec<EntryResponder<Types>>) -> io::Result<()> {
        let applied = entries.into_iter().try_for_each(|(mut entry, responder)| {
            let before = self.guard.begin(&mut entry).then(|| batch.state.clone());
            self.metrics.bytes.inc_by(log::size(&entry) as u64);
            batch.apply(entry, responder)?;
            // Its rows may be the cause, and the batch has those of all entries.
            drop(before.map(|before| batch.state.changed_rows(&before)));
            Ok(())
        });
        self.guard.end();
        applied
    }

    async fn announce(&mut self, state: State) -> io::Result<()> {
        self.state = Arc::new(state);
        if self.publisher.put(self.state.clone()) {
            return Ok(());
        }
        // This member is writing its quarantine report. An earlier error would end the process before that is done.
        Err(io::Error::other(self.store.broken.wait().await))
    }
}

/// One batch while it is being applied.
struct ApplyBatch {
    state: State,
    last: Option<LogId>,
    membership: Option<StoredMembership>,
    sample: Option<State>,
    answers: Vec<(Option<ApplyResponder<Types>>, ApplyResponse)>,
    own_clock: Option<Arc<dyn Clock>>,
}

impl ApplyBatch {
    fn apply(&mut self, entry: Entry, responder: Option<ApplyResponder<Types>>) -> io::Result<()> {
        let revision = Revision(entry.log_id.index);
        self.last = Some(entry.log_id);
        let term = entry.log_id.leader_id.term;
        let reply = match entry.payload {
            EntryPayload::Normal(payload) => {
                let mut entry = codec::decode_entry(&payload.0).map_err(|error| {
                    let what = format!("log entry {revision} cannot be applied by this version of hsraft: {error}");
                    io::Error::new(io::ErrorKind::InvalidData, what)
                })?;
                let at = entry.at;
                if let Some(clock) = &self.own_clock {
                    entry.at = Timestamp(clock.now_ms());
                }
                if matches!(entry.command, Command::CreateUser { .. }) {
                    world::failpoint!("apply.create_user");
                }
                let minute = fingerprints::minute(&self.state);
                let answer = self.state.apply_entry(revision, &entry);
                self.state.record_term(term, Some(at));
                let asked = entry.by == fingerprints::FINGERPRINT_AUTHOR && entry.command == Command::Elapse;
                if asked || fingerprints::minute(&self.state) != minute {
                    self.sample = Some(self.state.clone());
                }
                match &answer {
                    Ok(outcome) => tracing::debug!(%revision, by = entry.by, ?outcome, "applied"),
                    Err(refusal) => tracing::debug!(%revision, by = entry.by, %refusal, "refused"),
                }
                ApplyResponse(Some(answer))
            }
            EntryPayload::Blank => {
                self.state.advance(revision);
                self.state.record_term(term, None);
                ApplyResponse(None)
            }
            EntryPayload::Membership(membership) => {
                self.state.advance(revision);
                self.state.record_term(term, None);
                tracing::debug!(%revision, %membership, "membership");
                self.membership = Some(StoredMembership::new(Some(entry.log_id), membership));
                ApplyResponse(None)
            }
        };
        self.answers.push((responder, reply));
        Ok(())
    }
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotData = Bytes;
    type SnapshotBuilder = StateSnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = Result<EntryResponder<Types>, io::Error>> + Unpin + OptionalSend,
    {
        let mut failed: Option<EntryResponder<Types>> = None;
        loop {
            let mut taken = Vec::from_iter(failed.take());
            if let Some((entry, _)) = taken.first() {
                self.guard.hold(entry).await?;
            }
            while taken.len() < BATCH
                && let Some(next) = entries.try_next().await?
            {
                if self.guard.failed_index() == Some(next.0.log_id.index) {
                    failed = Some(next);
                    break;
                }
                taken.push(next);
            }
            let mut batch = ApplyBatch {
                state: State::clone(&self.state),
                last: None,
                membership: None,
                sample: None,
                answers: Vec::new(),
                own_clock: self.own_clock.clone(),
            };
            self.apply_all(&mut batch, taken)?;
            let Some(last) = batch.last else {
                match failed {
                    Some(_) => continue,
                    None => return Ok(()),
                }
            };
            world::failpoint!("apply.batch.before", Err);
            self.can_follow(&batch.state)?;
            self.applied = Some(last);
            let with_membership = batch.membership.is_some();
            if let Some(membership) = batch.membership {
                self.membership = membership;
            }
            let mut changes: Vec<RowChange> = batch
                .state
                .changed_rows(&self.state)
                .into_iter()
                .map(|(name, row)| match row {
                    Some(row) => RowChange::Put(Table::State, name, row),
                    None => RowChange::Delete(Table::State, name),
                })
                .collect();
            self.metrics.entries.inc_by(batch.answers.len() as u64);
            self.metrics.rows.inc_by(changes.len() as u64);
            if mutants::is_active("apply-index-outside-batch") {
                std::mem::swap(&mut changes, &mut self.late_rows);
            }
            self.position_changes(&mut changes, with_membership);
            self.store.write(changes).await?;
            world::failpoint!("apply.batch.written", Err);
            self.announce(batch.state).await?;
            world::failpoint!("apply.answer.before", Err);
            if let Some(sample) = batch.sample {
                self.samples.send_replace(Some(Arc::new(sample)));
            }
            for (responder, reply) in batch.answers {
                if let Some(responder) = responder {
                    responder.send(reply);
                }
            }
        }
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<StateSnapshotBuilder> {
        match force || !self.snapshots.transfers.any() {
            true => Some(self.get_snapshot_builder().await),
            false => None,
        }
    }

    async fn get_snapshot_builder(&mut self) -> StateSnapshotBuilder {
        StateSnapshotBuilder {
            store: self.store.clone(),
            snapshots: self.snapshots.clone(),
            state: self.state.clone(),
            applied: self.applied,
            membership: self.membership.clone(),
        }
    }

    /// File first, rows second: after a crash in between openraft finds the file newer than the rows and comes here
    /// again.
    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: Bytes) -> io::Result<()> {
        world::failpoint!("snapshot.install.before", Err);
        let state = self.snapshots.receive(&self.store, meta.clone(), snapshot).await?;
        world::failpoint!("snapshot.install.received", Err);
        self.can_follow(&state)?;
        self.applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        let mut changes = vec![RowChange::DeleteRange(Table::State, Vec::new(), vec![0xff; 64])];
        if mutants::is_active("snapshot-keeps-old-rows") {
            changes.clear();
        }
        changes.extend(state.rows().map(|(name, row)| RowChange::Put(Table::State, name, row)));
        self.position_changes(&mut changes, true);
        self.store.write_durably(changes).await?;
        world::failpoint!("snapshot.install.after", Err);
        tracing::info!(revision = %state.revision(), "snapshot installed");
        self.announce(state).await
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        self.snapshots.current(&self.store).await
    }
}

pub type Raft = openraft::Raft<Types, StateMachine>;

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures::FutureExt;

    use super::*;
    use crate::{
        interface::{
            fatal::Abandoned,
            options::{Options, StartMode},
        },
        member::cluster::Cluster,
    };

    #[tokio::test]
    async fn no_write_is_acknowledged_after_the_lost_ones_were_listed() {
        let folder = tempfile::tempdir().unwrap();
        let founding = StartMode::FoundIfEmpty { settings: Box::default(), secrets: vec![] };
        let options = Options::for_tests("hs1", folder.path(), founding);
        let member = Cluster::start(options, &world::real::world()).await.unwrap();
        let create = |name: &str| {
            let [display_name, email, profile_pic_url] = Default::default();
            member.propose("test", Command::CreateUser { name: name.into(), display_name, email, profile_pic_url })
        };
        let lost_from = Some(create("listed").await.unwrap().revision.0);

        // The two steps of `Greeter::abandon`, with a write between them.
        let greeter = &member.core.replica.dialer.greeter;
        let why = Fatal::Superseded(Abandoned { why: "replaced".into(), lost_from });
        (greeter.report)(&why);
        let answer = tokio::time::timeout(Duration::from_secs(1), create("late")).await;
        assert!(!matches!(answer, Ok(Ok(_))), "{answer:?}");
        assert!(member.latest().user_by_name("late").is_none());
        assert_eq!(member.fatal().now_or_never(), None, "the report may still be incomplete");
        greeter.stop.report(why.clone());

        assert_eq!(member.fatal().await, why);
        let report = world::real::world().disk.read(&folder.path().join("quarantine.txt")).unwrap().unwrap();
        assert!(String::from_utf8_lossy(&report).contains("(listed)"));
        member.shutdown().await;
    }
}
