//! Repeated requests are applied once: their answers are stored as long as a proposer may retry.

use std::{ops::RangeInclusive, time::Duration};

use crate::{
    model::*,
    outcome::CommandResult,
    state::{State, StoredAnswer},
};

/// How long an answer is kept, in log time. Proposers give up much earlier.
const ANSWER_RETENTION: Duration = Duration::from_secs(600);

/// The maximum number of stored answers.
const ANSWERS_MAX: usize = 16_384;

impl State {
    /// The stored answer to a request.
    pub fn answer_to(&self, id: RequestId) -> Option<&CommandResult> {
        self.tables.requests.get(&id).map(|remembered| &remembered.answer)
    }

    /// The requests in a range of ids whose answers are stored.
    pub fn answered_requests(&self, ids: RangeInclusive<RequestId>) -> impl Iterator<Item = RequestId> {
        self.tables.requests.range(ids).map(|(id, _)| *id)
    }

    pub(super) fn remember(&mut self, id: RequestId, answer: &CommandResult) {
        let (revision, at) = (self.revision(), self.now());
        self.put_request(id, StoredAnswer { revision, at, answer: answer.clone() });
        while let Some((revision, id)) = self.indexes.requests_by_revision.get_min().copied() {
            let old = self.tables.requests.get(&id).is_none_or(|oldest| at.since(oldest.at) > ANSWER_RETENTION);
            if !old && self.tables.requests.len() <= ANSWERS_MAX {
                break;
            }
            self.drop_request(revision, id);
        }
    }
}
