//! Prometheus metrics of this crate.

use std::{cell::RefCell, sync::Arc};

use prometheus::{Gauge, Histogram, HistogramOpts, IntCounter, IntGauge, Registry, core::Collector};

use crate::store::SyncLatency;

/// All collectors; register once per member.
#[derive(Clone)]
pub struct Metrics {
    collectors: Arc<Vec<Registration>>,
    pub(crate) store: StoreMetrics,
    pub(crate) apply: ApplyMetrics,
    pub(crate) election_timeout: Gauge,
    pub(crate) term: IntGauge,
    pub(crate) applied: IntGauge,
    pub(crate) last_log: IntGauge,
    pub(crate) voters: IntGauge,
    pub(crate) learners: IntGauge,
    pub(crate) lag_max: IntGauge,
    pub(crate) clock_behind: IntGauge,
    pub(crate) changes_halted: IntGauge,
    pub(crate) level_possible: IntGauge,
    pub(crate) certificate_left: IntGauge,
    pub(crate) authority_left: IntGauge,
    pub(crate) state_differs: IntGauge,
    pub(crate) quarantined: IntGauge,
    pub(crate) disk_free: IntGauge,
    pub(crate) disk_short: IntGauge,
    pub(crate) scrubbed: IntGauge,
    pub(crate) backup_age: IntGauge,
    pub(crate) backup_rpo: IntGauge,
    pub(crate) backup_verified_age: IntGauge,
    pub(crate) backup_failing: IntGauge,
    pub(crate) backup_trial_failed: IntGauge,
    pub(crate) proposals: IntCounter,
    pub(crate) proposal_failures: IntCounter,
    pub(crate) forwarded: IntCounter,
    pub(crate) stepped_aside: IntCounter,
}

/// The disk.
#[derive(Clone)]
pub struct StoreMetrics {
    pub(crate) sync_seconds: Histogram,
    /// The last seconds of it.
    pub(crate) pace: SyncLatency,
}

/// The state machine.
#[derive(Clone)]
pub struct ApplyMetrics {
    pub(crate) entries: IntCounter,
    pub(crate) rows: IntCounter,
}

type Registration = Box<dyn Fn(&Registry) -> prometheus::Result<()> + Send + Sync>;

/// Remembers a new collector for [`Metrics::register`].
fn keep<C: Collector + Clone + 'static>(all: &RefCell<Vec<Registration>>, made: prometheus::Result<C>) -> C {
    let made = made.expect("a valid metric name");
    let collector = made.clone();
    all.borrow_mut().push(Box::new(move |registry: &Registry| registry.register(Box::new(collector.clone()))));
    made
}

impl Default for Metrics {
    fn default() -> Metrics {
        let sync = HistogramOpts::new("hsraft_raft_sync_seconds", "Time one sync of the write-ahead log takes")
            .buckets(prometheus::exponential_buckets(0.000_1, 2.0, 16).expect("valid buckets"));
        let all = RefCell::default();
        let gauge = |name: &str, help: &str| keep(&all, IntGauge::new(name, help));
        let counter = |name: &str, help: &str| keep(&all, IntCounter::new(name, help));
        let mut metrics = Metrics {
            collectors: Arc::default(),
            store: StoreMetrics { sync_seconds: keep(&all, Histogram::with_opts(sync)), pace: SyncLatency::default() },
            apply: ApplyMetrics {
                entries: counter("hsraft_raft_applied_entries_total", "Log entries applied by this member"),
                rows: counter("hsraft_raft_changed_rows_total", "Rows written because of applied entries"),
            },
            election_timeout: keep(
                &all,
                Gauge::new(
                    "hsraft_raft_election_timeout_seconds",
                    "The shortest election timeout; follows network and disks",
                ),
            ),
            term: gauge("hsraft_raft_term", "Raft term"),
            applied: gauge("hsraft_raft_applied_index", "Index of the last applied log entry"),
            last_log: gauge("hsraft_raft_last_log_index", "Index of the last log entry"),
            voters: gauge("hsraft_raft_voters", "Voting members"),
            learners: gauge("hsraft_raft_learners", "Members that follow the log and do not vote"),
            lag_max: gauge("hsraft_raft_lag_max", "Entries the slowest member is behind; on the leader only"),
            clock_behind: gauge(
                "hsraft_clock_behind_milliseconds",
                "How far this member's clock is behind the majority; negative: ahead; 0 while fewer than two others report theirs",
            ),
            changes_halted: gauge(
                "hsraft_changes_halted",
                "1 while writes are refused because the members' states differ",
            ),
            level_possible: gauge(
                "hsraft_feature_level_possible",
                "The feature level all members' programs can apply; on the leader only, 0 while one of them is silent",
            ),
            authority_left: gauge(
                "hsraft_authority_seconds_left",
                "Time until the CA of the members' certificates expires",
            ),
            certificate_left: gauge(
                "hsraft_member_certificate_seconds_left",
                "Time until this member's certificate for other members expires",
            ),
            state_differs: gauge(
                "hsraft_state_hash_mismatches",
                "Members whose state is not the majority's, as last compared",
            ),
            quarantined: gauge(
                "hsraft_quarantined",
                "1 when this member is quarantined: its state differs or its disk is damaged",
            ),
            disk_free: gauge("hsraft_disk_free_bytes", "Free bytes below the data folder"),
            disk_short: gauge("hsraft_disk_short", "1 while the disk is almost full and writes are refused"),
            scrubbed: gauge("hsraft_scrub_timestamp_seconds", "End of the last scrub without damage"),
            backup_age: gauge("hsraft_backup_full_age_seconds", "Age of the newest full backup; -1: none is known"),
            backup_rpo: gauge(
                "hsraft_backup_rpo_seconds",
                "Age of the oldest write that no backup holds; 0: all is archived; -1: no backup is known",
            ),
            backup_verified_age: gauge(
                "hsraft_backup_verified_age_seconds",
                "Time since the last successful test restore of a backup; -1: never",
            ),
            backup_failing: gauge("hsraft_backup_failing", "1 while the last attempt to archive failed"),
            backup_trial_failed: gauge(
                "hsraft_backup_trial_failed",
                "1 while the last test restore of a backup failed",
            ),
            proposals: counter("hsraft_raft_proposals_total", "Commands proposed at this member"),
            proposal_failures: counter(
                "hsraft_raft_proposal_failures_total",
                "Commands that were not answered in time",
            ),
            forwarded: counter("hsraft_raft_forwarded_total", "Commands this member took from others as leader"),
            stepped_aside: counter(
                "hsraft_raft_stepped_aside_total",
                "Times this member transferred its leadership because of a slow disk",
            ),
        };
        metrics.collectors = Arc::new(all.into_inner());
        metrics
    }
}

impl Metrics {
    /// How long the certificate is still good.
    pub(crate) fn certificate_left(&self, left: std::time::Duration) {
        self.certificate_left.set(i64::try_from(left.as_secs()).unwrap_or(i64::MAX));
    }

    /// Registers everything.
    pub fn register(&self, registry: &Registry) -> prometheus::Result<()> {
        self.collectors.iter().try_for_each(|register| register(registry))
    }
}
