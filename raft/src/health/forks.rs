//! Members that were started from old copies, and have elected a leader among themselves, write another log than the
//! original. Whoever has a part of each can see that: a member in the hello or health report of another, or in the backups.
//! The copy stops itself, and the original refuses its entries meanwhile.

use state_machine::{LogHistory, MemberId, mutants};

use crate::{
    encoding::types::AppendRequest,
    health::{HealthReport, monitor::HealthMonitor},
    interface::fatal::{Abandoned, Fatal},
    transport::hello::forked,
};

/// A hello has all terms. A fork that begins while a connection is open is in the latest ones.
pub const TERMS_REPORTED: usize = 4;

impl HealthMonitor {
    /// Stops this member if the report shows that it is a copy.
    pub fn check_for_fork(&self, from: MemberId, report: &HealthReport) {
        let (state, greeter) = (self.replica.latest.borrow().clone(), &self.replica.dialer.greeter);
        let name = state.member(from).map_or_else(|| format!("member {from}"), |member| member.name.clone());
        let why = forked(&state, &name, &report.history).or_else(|| {
            let index = self.contradicted_tail(&report.history, report.term, state.revision().0)?;
            let why =
                format!("this member has continued from an old copy of its data: {name} has another entry {index}");
            Some(Fatal::Forked(Abandoned { why, lost_from: Some(state.revision().0 + 1) }))
        });
        if let Some(why) = why.filter(|_| !mutants::is_active("fork-checked-only-in-hello")) {
            greeter.abandon(why);
        }
    }

    /// An entry that is not applied here, and differs from a committed one. That is normal after a change of the leader,
    /// but not if this log ends in the other member's term or a later one: its leader had to have all committed entries.
    fn contradicted_tail(&self, committed: &LogHistory, their_term: u64, applied: u64) -> Option<u64> {
        let (log, last) = (self.replica.log.upgrade()?, self.replica.log.position().1);
        let index = Some(last.min(committed.last)).filter(|index| *index > applied)?;
        let term_at = |index| Some(log.entry(index).ok()??.log_id.leader_id.term);
        // In this order: a log that is mended meanwhile must not look like a fork.
        let ends_in_their_term = term_at(last)? >= their_term;
        (ends_in_their_term && term_at(index)? != committed.term_at(index)? && !mutants::is_active("fork-not-noticed"))
            .then_some(index)
    }

    /// Whether a leader wants to replace entries that this member has applied.
    pub fn contradicts_applied(&self, request: &AppendRequest) -> bool {
        let state = self.replica.latest.borrow().clone();
        let ids = request.prev_log_id.iter().chain(request.entries.iter().map(|entry| &entry.log_id));
        let mut applied = ids.take_while(|id| id.index <= state.revision().0).peekable();
        // A leader that was replaced learns that from the answer.
        if applied.peek().is_none() || request.vote.leader_id.term < self.replica.log.position().0 {
            return false;
        }
        applied.any(|id| state.term_at(id.index).is_some_and(|term| term != id.leader_id.term))
            && !mutants::is_active("applied-entries-replaced")
    }
}
