//! Prometheus metrics of this crate.

use std::{
    cell::RefCell,
    sync::{Arc, atomic::AtomicU64},
};

use prometheus::{Gauge, Histogram, HistogramOpts, IntCounter, IntGauge, Registry, core::Collector};

use crate::interface::sync_latency::SyncLatency;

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
    pub(crate) time_ahead: IntGauge,
    pub(crate) behind: Gauge,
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
    /// The last log index that this process has synced.
    pub(crate) synced: Arc<AtomicU64>,
}

/// The state machine.
#[derive(Clone)]
pub struct ApplyMetrics {
    pub(crate) entries: IntCounter,
    pub(crate) bytes: IntCounter,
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
        let sync = HistogramOpts::new("hsraft_raft_sync_seconds", "Time taken to sync the write-ahead log to disk.")
            .buckets(prometheus::exponential_buckets(0.000_1, 2.0, 16).expect("valid buckets"));
        let all = RefCell::default();
        let gauge = |name: &str, help: &str| keep(&all, IntGauge::new(name, help));
        let counter = |name: &str, help: &str| keep(&all, IntCounter::new(name, help));
        let mut metrics = Metrics {
            collectors: Arc::default(),
            store: StoreMetrics {
                sync_seconds: keep(&all, Histogram::with_opts(sync)),
                pace: SyncLatency::default(),
                synced: Arc::default(),
            },
            apply: ApplyMetrics {
                entries: counter("hsraft_raft_applied_entries_total", "Number of log entries applied by this member."),
                bytes: counter("hsraft_raft_applied_bytes_total", "Bytes of the log entries applied by this member."),
                rows: counter(
                    "hsraft_raft_changed_rows_total",
                    "Number of state rows written as a result of applying log entries.",
                ),
            },
            election_timeout: keep(
                &all,
                Gauge::new(
                    "hsraft_raft_election_timeout_seconds",
                    "Minimum election timeout currently in use. It adapts to network and disk latency.",
                ),
            ),
            term: gauge("hsraft_raft_term", "Current Raft term."),
            applied: gauge("hsraft_raft_applied_index", "Index of the last applied log entry."),
            last_log: gauge("hsraft_raft_last_log_index", "Index of the last log entry."),
            voters: gauge("hsraft_raft_voters", "Number of voters in the cluster."),
            learners: gauge("hsraft_raft_learners", "Number of learners, which replicate the log but do not vote."),
            lag_max: gauge(
                "hsraft_raft_lag_max",
                "Number of log entries by which the slowest member lags. Reported by the leader.",
            ),
            clock_behind: gauge(
                "hsraft_clock_behind_milliseconds",
                "How far this member's clock is behind the majority. Negative if it is ahead, and 0 if no majority \
                 responds.",
            ),
            time_ahead: gauge(
                "hsraft_cluster_time_ahead_seconds",
                "How far the time of the replicated state is ahead of the clocks of the majority.",
            ),
            behind: keep(
                &all,
                Gauge::new(
                    "hsraft_member_behind_seconds",
                    "For how long this member has lacked log entries that another member has applied.",
                ),
            ),
            changes_halted: gauge(
                "hsraft_changes_halted",
                "1 if writes are refused because the members' states differ or a log entry cannot be applied, otherwise 0.",
            ),
            level_possible: gauge(
                "hsraft_feature_level_possible",
                "Highest feature level that all members support. Reported by the leader, and 0 while any member is \
                 unreachable.",
            ),
            authority_left: gauge("hsraft_authority_seconds_left", "Time until the cluster's CA certificate expires."),
            certificate_left: gauge(
                "hsraft_member_certificate_seconds_left",
                "Time until the certificate that this member presents to other members expires.",
            ),
            state_differs: gauge(
                "hsraft_state_hash_mismatches",
                "Number of members whose state differed from the majority's at the last comparison.",
            ),
            quarantined: gauge(
                "hsraft_quarantined",
                "1 if this member is quarantined because its state differs or its disk is damaged, otherwise 0.",
            ),
            disk_free: gauge(
                "hsraft_disk_free_bytes",
                "Free space on the file system that contains the data directory.",
            ),
            disk_short: gauge("hsraft_disk_short", "1 if the disk is almost full and writes are refused, otherwise 0."),
            scrubbed: gauge(
                "hsraft_scrub_timestamp_seconds",
                "Unix time at which the last successful integrity check (scrub) finished.",
            ),
            backup_age: gauge(
                "hsraft_backup_full_age_seconds",
                "Age of the newest full backup. -1 if no full backup is known.",
            ),
            backup_rpo: gauge(
                "hsraft_backup_rpo_seconds",
                "Age of the oldest write that is not in any backup. 0 if all writes are archived, and -1 if no backup \
                 is known.",
            ),
            backup_verified_age: gauge(
                "hsraft_backup_verified_age_seconds",
                "Time since the last successful test restore of a backup. -1 if there has been none.",
            ),
            backup_failing: gauge("hsraft_backup_failing", "1 if the last backup attempt failed, otherwise 0."),
            backup_trial_failed: gauge(
                "hsraft_backup_trial_failed",
                "1 if the last test restore of a backup failed, otherwise 0.",
            ),
            proposals: counter("hsraft_raft_proposals_total", "Number of commands proposed on this member."),
            proposal_failures: counter(
                "hsraft_raft_proposal_failures_total",
                "Number of proposed commands that timed out without a result.",
            ),
            forwarded: counter(
                "hsraft_raft_forwarded_total",
                "Number of commands that other members forwarded to this member while it was the leader.",
            ),
            stepped_aside: counter(
                "hsraft_raft_stepped_aside_total",
                "Number of times this member transferred leadership because its disk was slow.",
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
