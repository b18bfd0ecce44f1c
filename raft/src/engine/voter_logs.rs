//! What a new leader knows of its voters' logs, so that its first commit takes one round trip.
//!
//! openraft finds the end of a follower's log by a binary search, with a round trip and a batch of entries for each step.
//! A granted vote already names that end, so the steps below it are answered here. Such an answer confirms only the entry
//! before the request, which openraft does not count as a heartbeat: reads never rely on it.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
};

use state_machine::MemberId;

use crate::encoding::types::{AppendRequest, LeaderId, LogId, VoteRequest, VoteResponse};

/// Cheap to clone.
#[derive(Clone, Default)]
pub struct VoterLogs(Arc<Mutex<BTreeMap<MemberId, SharedPrefix>>>);

struct SharedPrefix {
    /// The election in which the vote was granted.
    leader: LeaderId,
    /// The last entry that both logs have.
    last: LogId,
    /// The last step of the search that was answered.
    answered: Option<LogId>,
}

impl VoterLogs {
    fn prefixes(&self) -> MutexGuard<'_, BTreeMap<MemberId, SharedPrefix>> {
        self.0.lock().expect("no panic while locked")
    }

    pub fn note_vote(&self, voter: MemberId, request: &VoteRequest, response: &VoteResponse) {
        // Two logs that end with entries of one leader are both prefixes of that leader's log.
        if let Some((ours, theirs)) = request.last_log_id.zip(response.last_log_id)
            && ours.leader_id == theirs.leader_id
            && response.vote_granted
        {
            let prefix = SharedPrefix { leader: request.vote.leader_id, last: ours.min(theirs), answered: None };
            self.prefixes().insert(voter, prefix);
        }
    }

    /// The entry before the request, if the voter is known to have it and that advances the search.
    pub fn confirm(&self, voter: MemberId, request: &AppendRequest) -> Option<LogId> {
        let mut prefixes = self.prefixes();
        let prefix = prefixes.get_mut(&voter).filter(|prefix| prefix.leader == request.vote.leader_id)?;
        if request.prev_log_id > Some(prefix.last) {
            return None;
        }
        if request.prev_log_id <= prefix.answered || request.entries.is_empty() {
            prefixes.remove(&voter);
            return None;
        }
        prefix.answered = request.prev_log_id;
        prefix.answered
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encoding::types::{Entry, EntryPayload, Vote, log_id};

    const VOTER: MemberId = MemberId(2);

    /// Member 1 asks for votes in term 5, and its log ends at entry 100 of term 4.
    fn after_vote(voters_last: LogId, is_granted: bool) -> VoterLogs {
        let (logs, request) = (VoterLogs::default(), VoteRequest::new(Vote::new(5, 1), Some(log_id(4, 3, 100))));
        logs.note_vote(VOTER, &request, &VoteResponse::new(request.vote, Some(voters_last), is_granted));
        logs
    }

    fn step(term: u64, after: u64) -> AppendRequest {
        AppendRequest {
            vote: Vote::new_committed(term, 1),
            prev_log_id: Some(log_id(4, 3, after)),
            entries: vec![Entry { log_id: log_id(4, 3, after + 1), payload: EntryPayload::Blank }],
            leader_commit: None,
        }
    }

    #[test]
    fn steps_within_the_voters_log_are_answered_once() {
        let logs = after_vote(log_id(4, 3, 80), true);
        let confirmed = [48, 88, 72, 72, 76].map(|after| logs.confirm(VOTER, &step(5, after)).map(|id| id.index));
        assert_eq!(confirmed, [Some(48), None, Some(72), None, None]);
    }

    #[test]
    fn nothing_is_confirmed_without_proof() {
        let same = log_id(4, 3, 100);
        let heartbeat = AppendRequest { entries: vec![], ..step(5, 48) };
        for (why, logs, request) in [
            ("vote refused", after_vote(same, false), step(5, 48)),
            ("another leader's entries", after_vote(log_id(3, 2, 90), true), step(5, 48)),
            ("a later election", after_vote(same, true), step(6, 48)),
            ("would count as a heartbeat", after_vote(same, true), heartbeat),
        ] {
            assert_eq!(logs.confirm(VOTER, &request), None, "{why}");
        }
    }
}
