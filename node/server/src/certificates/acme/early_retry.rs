//! A failed validation is repeated as soon as one more member serves the name.
//!
//! The name usually has the addresses of all members before they run, and an ACME server tries only some of them. So
//! the first orders of a new cluster fail until its last member has joined. For DNS-01, a member that restarts may have
//! better settings.

use std::{collections::BTreeSet, time::Duration};

use api::certificates::is_validation_failure;
use state_machine::{ManagedCertificate, MemberId, Timestamp};

/// Let's Encrypt's limit for one account and name (letsencrypt.org/docs/rate-limits, authorization failures).
const FAILURES_AN_HOUR_MAX: usize = 5;
const HOUR: Duration = Duration::from_secs(3600);

pub fn awaits_members(row: &ManagedCertificate) -> bool {
    is_validation_failure(&row.error) || row.error.starts_with(super::DNS_FAILED)
}

/// What this leader knows of the attempts at one certificate.
pub struct AttemptHistory {
    /// Members that have served the name ever since the last attempt began.
    serving: BTreeSet<MemberId>,
    /// The newest failures.
    failed_at: Vec<Timestamp>,
}

impl AttemptHistory {
    /// For a new leader. It cannot know who served during earlier attempts, nor when they failed: at the latest, now.
    pub fn new(row: &ManagedCertificate, now: Timestamp) -> AttemptHistory {
        let failed_at = (0..row.failures).take(FAILURES_AN_HOUR_MAX).map(|_| now).collect();
        AttemptHistory { serving: BTreeSet::new(), failed_at }
    }

    pub fn record_start(&mut self, serving: BTreeSet<MemberId>) {
        self.serving = serving;
    }

    pub fn record_failure(&mut self, now: Timestamp) {
        self.failed_at.insert(0, now);
        self.failed_at.truncate(FAILURES_AN_HOUR_MAX);
    }

    /// Whether to try again before `row.retry_at`, now that these members serve the name. A member that is missing here
    /// counts as new when it returns.
    pub fn calls_for_retry(&mut self, row: &ManagedCertificate, serving: &BTreeSet<MemberId>, now: Timestamp) -> bool {
        self.serving.retain(|member| serving.contains(member));
        let recent = self.failed_at.iter().filter(|at| at.after(HOUR) > now).count();
        awaits_members(row) && self.serving != *serving && recent < FAILURES_AN_HOUR_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::{super::*, *};

    fn failed(failures: u32) -> ManagedCertificate {
        let error = AcmeError::ChallengeFailed("connection refused".into()).to_string();
        ManagedCertificate { failures, error, ..ManagedCertificate::default() }
    }

    #[test]
    fn a_new_leader_repeats_a_failed_dns_challenge_once() {
        let row = ManagedCertificate { error: AcmeError::Dns("no provider".into()).to_string(), ..failed(1) };
        assert!(AttemptHistory::new(&row, minute(1)).calls_for_retry(&row, &members(3), minute(1)));
        assert!(!after_one_failure(3).calls_for_retry(&row, &members(3), minute(1)));
    }

    fn members(count: u64) -> BTreeSet<MemberId> {
        (1..=count).map(MemberId).collect()
    }

    fn minute(number: u64) -> Timestamp {
        Timestamp(number * 60_000)
    }

    fn after_one_failure(serving: u64) -> AttemptHistory {
        let mut history = AttemptHistory::new(&ManagedCertificate::default(), minute(0));
        history.record_start(members(serving));
        history.record_failure(minute(0));
        history
    }

    #[test]
    fn a_member_that_joins_or_returns_causes_a_retry() {
        let mut history = after_one_failure(2);
        assert!(!history.calls_for_retry(&failed(1), &members(2), minute(1)));
        assert!(history.calls_for_retry(&failed(1), &members(3), minute(1)));
        assert!(!history.calls_for_retry(&failed(1), &members(1), minute(1)));
        assert!(history.calls_for_retry(&failed(1), &members(2), minute(1)));
    }

    #[test]
    fn other_failures_wait_for_their_time() {
        let row = ManagedCertificate { error: "ACME server: the server returned 429".into(), ..failed(1) };
        assert!(!after_one_failure(1).calls_for_retry(&row, &members(2), minute(1)));
    }

    /// One more member serves every minute, and every attempt fails.
    #[test]
    fn no_hour_has_more_than_five_failures() {
        for leads_for in [1, 7, 100, 1_000] {
            let (mut row, mut attempts) = (failed(0), Vec::new());
            let mut history = AttemptHistory::new(&row, minute(0));
            for now in 0..300 {
                if now % leads_for == 0 {
                    history = AttemptHistory::new(&row, minute(now));
                }
                if row.retry_at <= minute(now) || history.calls_for_retry(&row, &members(now + 1), minute(now)) {
                    history.record_start(members(now + 1));
                    history.record_failure(minute(now));
                    row.retry_at = minute(now).after(retry_after(row.failures));
                    row.failures += 1;
                    attempts.push(now);
                }
            }
            assert_eq!(attempts[..5], [0, 1, 2, 3, 4]);
            assert!(attempts.len() > 5 && attempts.windows(6).all(|six| six[5] - six[0] >= 60), "{attempts:?}");
        }
    }
}
