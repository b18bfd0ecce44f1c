//! Compares the States of all members.
//!
//! Each member takes a fingerprint of its State at the first entry of every minute of log time: the same entry on every
//! member, however entries are batched, and without extra writes. Fingerprints are sent with the health reports
//! (health.rs). A member whose fingerprint differs has damaged memory, a damaged disk, or a different program.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use state_machine::{MemberId, State};

const MINUTE_MS: u64 = 60_000;
/// Fingerprints in a health report: members reach a new minute within seconds of each other.
pub const FINGERPRINTS_REPORTED: usize = 3;

/// The hash of the State at one revision, shortened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Fingerprint {
    pub revision: u64,
    /// The first eight bytes of the State's hash.
    pub hash: u64,
}

/// Result of a comparison.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum StateAgreement {
    /// No other member has reported a fingerprint of the same revision.
    #[default]
    Unknown,
    Same,
    /// A majority of the voters has another State: this member's is wrong.
    Differs,
    /// States differ and no majority of the voters agrees on one.
    NoMajority,
}

impl StateAgreement {
    /// Whether no difference was found.
    pub fn is_good(self) -> bool {
        matches!(self, StateAgreement::Unknown | StateAgreement::Same)
    }
}

/// Proposer of the `Elapse` entry at which every member takes a fingerprint.
pub const FINGERPRINT_AUTHOR: &str = "verify";

/// The minute of log time.
pub fn minute(state: &State) -> u64 {
    state.now().0 / MINUTE_MS
}

/// Compares each member's newest fingerprint whose revision another member reported too. A majority is one of `voters`,
/// or of the reporting members when the voters are unknown.
pub fn compare(
    reports: &BTreeMap<MemberId, Vec<Fingerprint>>,
    voters: &[MemberId],
) -> BTreeMap<MemberId, StateAgreement> {
    let at = |revision: u64| -> Vec<(MemberId, u64)> {
        let fingerprints = reports
            .iter()
            .flat_map(|(member, fingerprints)| fingerprints.iter().map(|fingerprint| (*member, fingerprint)));
        fingerprints
            .filter(|(_, fingerprint)| fingerprint.revision == revision)
            .map(|(member, fingerprint)| (member, fingerprint.hash))
            .collect()
    };
    let judge = |fingerprints: &Vec<Fingerprint>| {
        let mut newest_first = fingerprints.clone();
        newest_first.sort_by_key(|fingerprint| std::cmp::Reverse(fingerprint.revision));
        for fingerprint in newest_first {
            let all = at(fingerprint.revision);
            if all.len() > 1 {
                return verdict(fingerprint.hash, &all, voters);
            }
        }
        StateAgreement::Unknown
    };
    reports.iter().map(|(member, fingerprints)| (*member, judge(fingerprints))).collect()
}

fn verdict(mine: u64, all: &[(MemberId, u64)], voters: &[MemberId]) -> StateAgreement {
    if all.iter().all(|(_, hash)| *hash == mine) {
        return StateAgreement::Same;
    }
    let quorum = if voters.is_empty() { all.len() } else { voters.len() } / 2 + 1;
    let mut votes = BTreeMap::<u64, usize>::new();
    for (_, hash) in all.iter().filter(|(member, _)| voters.is_empty() || voters.contains(member)) {
        *votes.entry(*hash).or_default() += 1;
    }
    match votes.iter().find(|(_, votes)| **votes >= quorum) {
        Some((hash, _)) if *hash == mine => StateAgreement::Same,
        Some(_) => StateAgreement::Differs,
        None => StateAgreement::NoMajority,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reports(fingerprints: &[(u64, &[(u64, u64)])]) -> BTreeMap<MemberId, Vec<Fingerprint>> {
        let fingerprint = |(revision, hash): &(u64, u64)| Fingerprint { revision: *revision, hash: *hash };
        fingerprints
            .iter()
            .map(|(member, fingerprints)| (MemberId(*member), fingerprints.iter().map(fingerprint).collect()))
            .collect()
    }

    #[test]
    fn differing_member_is_found_at_a_common_revision() {
        use StateAgreement::{Differs, NoMajority, Same, Unknown};
        let judged = |fingerprints| compare(&reports(fingerprints), &[]).into_values().collect::<Vec<_>>();
        assert_eq!(judged(&[(1, &[(10, 7)]), (2, &[(10, 7)]), (3, &[(10, 7)])]), [Same, Same, Same]);
        assert_eq!(judged(&[(1, &[(10, 7)]), (2, &[(10, 8)]), (3, &[(10, 7)])]), [Same, Differs, Same]);
        // The second is a minute behind; the third has told nothing yet.
        assert_eq!(judged(&[(1, &[(10, 7), (20, 9)]), (2, &[(10, 7)]), (3, &[])]), [Same, Same, Unknown]);
        assert_eq!(judged(&[(1, &[(10, 7)]), (2, &[(11, 7)])]), [Unknown, Unknown]);
        assert_eq!(judged(&[(1, &[(10, 7)]), (2, &[(10, 8)])]), [NoMajority, NoMajority]);
        assert_eq!(
            judged(&[(1, &[(10, 7), (20, 1)]), (2, &[(10, 7), (20, 2)]), (3, &[(10, 7), (20, 1)])]),
            [Same, Differs, Same]
        );
    }

    #[test]
    fn majority_counts_only_voters() {
        use StateAgreement::{Differs, NoMajority, Same};
        let voters = [1, 2, 3, 4, 5].map(MemberId);
        let judged = |fingerprints, voters| compare(&reports(fingerprints), voters).into_values().collect::<Vec<_>>();
        let two_of_five: &[(u64, &[(u64, u64)])] = &[(1, &[(10, 7)]), (2, &[(10, 7)]), (3, &[(10, 8)])];
        assert_eq!(judged(two_of_five, &voters), [NoMajority; 3], "the two silent ones might be of the other mind");
        assert_eq!(judged(two_of_five, &voters[..3]), [Same, Same, Differs]);
        let learner: &[(u64, &[(u64, u64)])] = &[(1, &[(10, 7)]), (9, &[(10, 8)])];
        assert_eq!(judged(learner, &voters[..1]), [Same, Differs], "a learner has no say");
    }
}
