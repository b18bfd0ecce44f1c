//! Which entries a state was made from, so that two states can tell whether one continues the other.
//!
//! Raft identifies an entry by its term and index. That holds only while no member forgets its vote: members that return
//! from disk snapshots elect a leader for a term that was used before. So each term also has the time of its first command.

use serde::{Deserialize, Serialize};

use crate::{Feature, State, model::*};

/// Two histories can be compared as long as neither has had more elections since the other ended.
const TERMS_MAX: usize = 128;

/// A leader's entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Term {
    pub number: u64,
    /// The time of its first command.
    pub began: Option<Timestamp>,
}

/// The latest terms of a log, and its last index.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LogHistory {
    /// First index, term, and time of the first command; oldest first. Empty below feature level 9.
    terms: Vec<(u64, u64, Option<Timestamp>)>,
    pub last: u64,
}

/// Two logs have different entries at one index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fork {
    /// The first such index that is known.
    pub index: u64,
    /// This log was continued from an old copy. Otherwise the other one was.
    pub is_copy: bool,
}

impl LogHistory {
    /// A log of which only the length is known.
    pub fn up_to(last: u64) -> LogHistory {
        LogHistory { terms: Vec::new(), last }
    }

    pub fn has_terms(&self) -> bool {
        !self.terms.is_empty()
    }

    /// For serde, which then leaves it out, so that the encodings of earlier feature levels stay as they are.
    pub fn has_no_terms(&self) -> bool {
        self.terms.is_empty()
    }

    /// Without all but the latest terms.
    pub fn recent(mut self, terms: usize) -> LogHistory {
        self.terms.drain(..self.terms.len().saturating_sub(terms));
        self
    }

    fn term_containing(&self, index: u64) -> Option<(u64, u64, Option<Timestamp>)> {
        self.terms.iter().rfind(|(first, ..)| *first <= index).filter(|_| index <= self.last).copied()
    }

    /// None if that entry is too old, or is not in the log yet.
    pub fn term_at(&self, index: u64) -> Option<u64> {
        self.term_containing(index).map(|(_, term, _)| term)
    }

    /// None if the shorter log is a prefix of the other, as far as both are known. Both sides get the same answer.
    ///
    /// The copy is the side that began a term where the other had gone on with its own, or else began it later.
    pub fn fork_from(&self, other: &LogHistory) -> Option<Fork> {
        let end = self.last.min(other.last);
        let (from, is_copy) = match (self.terms.first(), other.terms.first()) {
            (Some((own, ..)), Some((theirs, ..))) => (*own.max(theirs), None),
            // The other has raised the feature level with an entry that this one lacks.
            (None, Some((first, ..))) => (*first, Some(true)),
            (Some((first, ..)), None) => (*first, Some(false)),
            (None, None) => return None,
        };
        if let Some(is_copy) = is_copy {
            return (from <= end).then_some(Fork { index: from, is_copy });
        }
        let starts = self.terms.iter().chain(&other.terms).map(|(first, ..)| *first);
        let forks = starts.filter(|index| (from..=end).contains(index)).filter_map(|index| {
            let (own, theirs) = (self.term_containing(index)?, other.term_containing(index)?);
            let times = own.2.zip(theirs.2).unwrap_or_default();
            let (own, theirs) = ((own.0, times.0, own.1), (theirs.0, times.1, theirs.1));
            (own != theirs).then_some(Fork { index, is_copy: own > theirs })
        });
        forks.min_by_key(|fork| fork.index)
    }

    /// The first index of this log that `kept` does not have.
    pub fn first_missing_in(&self, kept: &LogHistory) -> Option<u64> {
        let fork = self.fork_from(kept).filter(|_| kept.has_terms());
        fork.map(|fork| fork.index).or((self.last > kept.last).then(|| kept.last + 1))
    }
}

impl State {
    /// Records the term of the entry that was applied last. `at`: the time of its command, if it has one.
    pub fn record_term(&mut self, number: u64, at: Option<Timestamp>) {
        if !self.has(Feature::LogHistory) {
            return;
        }
        let (index, terms) = (self.revision().0, &mut self.tables.terms);
        match terms.get_max().copied().filter(|(_, term)| term.number == number) {
            Some((_, term)) if term.began.is_some() || at.is_none() => {}
            current => _ = terms.insert(current.map_or(index, |(first, _)| first), Term { number, began: at }),
        }
        if terms.len() > TERMS_MAX {
            *terms = terms.without_min().1;
        }
    }

    /// As [`LogHistory::term_at`].
    pub fn term_at(&self, index: u64) -> Option<u64> {
        self.tables.terms.get_prev(&index).filter(|_| index <= self.revision().0).map(|(_, term)| term.number)
    }

    pub fn log_history(&self) -> LogHistory {
        let terms = self.tables.terms.iter().map(|(first, term)| (*first, term.number, term.began));
        LogHistory { terms: terms.collect(), last: self.revision().0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn history(terms: &[(u64, u64, u64)], last: u64) -> LogHistory {
        let row = |&(first, term, ms): &(u64, u64, u64)| (first, term, (ms > 0).then_some(Timestamp(ms)));
        LogHistory { terms: terms.iter().map(row).collect(), last }
    }

    #[test]
    fn both_sides_find_the_same_fork_and_the_same_copy() {
        let original = history(&[(2, 1, 10), (40, 2, 50)], 90);
        for (case, other, expected) in [
            ("a prefix", history(&[(2, 1, 10)], 39), None),
            ("no command in the term yet", history(&[(2, 1, 10), (40, 2, 0)], 40), None),
            ("a continuation", history(&[(40, 2, 50), (91, 3, 70)], 200), None),
            ("nothing in common is known", history(&[(95, 7, 70)], 200), None),
            ("before the level was raised", history(&[], 1), None),
            ("a shorter copy", history(&[(2, 1, 10), (40, 2, 50), (60, 3, 99)], 61), Some(60)),
            ("a longer copy", history(&[(2, 1, 10), (40, 2, 50), (60, 3, 99)], 500), Some(60)),
            ("a term used twice", history(&[(2, 1, 10), (30, 2, 99)], 500), Some(30)),
            ("a term used twice from one index", history(&[(2, 1, 10), (40, 2, 99)], 500), Some(40)),
            ("a copy from before the level was raised", history(&[], 500), Some(2)),
        ] {
            let fork = |is_copy| expected.map(|index| Fork { index, is_copy });
            assert_eq!((other.fork_from(&original), original.fork_from(&other)), (fork(true), fork(false)), "{case}");
        }
    }

    #[test]
    fn what_is_missing_begins_at_the_fork_or_after_the_end() {
        let log = history(&[(2, 1, 10), (40, 2, 50)], 90);
        assert_eq!(log.first_missing_in(&history(&[(2, 1, 10)], 95)), Some(40));
        assert_eq!(log.first_missing_in(&history(&[(2, 1, 10)], 30)), Some(31));
        assert_eq!(log.first_missing_in(&LogHistory::up_to(50)), Some(51));
        assert_eq!(log.first_missing_in(&log), None);
    }
}
