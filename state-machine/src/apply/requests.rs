//! Repeated requests are applied once: their answers are stored as long as a proposer may retry.

use std::{sync::Arc, time::Duration};

use crate::{
    Feature, LogEntry,
    model::*,
    outcome::{CommandResult, Refusal},
    replies::{Image, SettingsUndo},
    state::{State, StoredAnswer},
};

/// How long an answer is kept, in log time. Proposers give up much earlier.
const ANSWER_RETENTION: Duration = Duration::from_secs(600);

/// The maximum number of stored answers that are not pinned.
const ANSWERS_MAX: usize = 16_384;
/// With this many pinned answers a new `Idempotency-Key` is refused, because forgetting one would apply its request twice.
const PINNED_ANSWERS_MAX: usize = 200_000;

impl State {
    /// The stored answer to a request.
    pub fn answer_to(&self, id: RequestId) -> Option<&CommandResult> {
        self.tables.requests.get(&id).map(|remembered| &remembered.answer)
    }

    /// Whether a command with this id, which follows from an `Idempotency-Key`, can be applied and remembered.
    pub fn check_idempotency_key(&self, id: RequestId, now: Timestamp) -> Result<(), Refusal> {
        let mut earlier = self.tables.requests.range(id.same_key()).map(|(id, _)| id);
        let ends = [earlier.next(), earlier.next_back()];
        if ends.iter().flatten().any(|other| !id.same_request().contains(other)) {
            return Err(Refusal::IdempotencyKeyReused);
        }
        let pinned = &self.indexes.pinned_requests;
        let is_full =
            pinned.len() >= PINNED_ANSWERS_MAX && pinned.get_min().is_some_and(|(_, oldest)| !self.is_old(oldest, now));
        if is_full && ends[0].is_none() { Err(Refusal::TooManyIdempotencyKeys) } else { Ok(()) }
    }

    /// `before` is the state in which the entry was applied, unless it is one that nodes cause all the time.
    pub(super) fn remember(&mut self, id: RequestId, entry: &LogEntry, answer: &CommandResult, before: Option<&State>) {
        let image =
            |state: &State| Image::of(state, &entry.command, answer.as_ref().ok().filter(|_| entry.api.is_some())?);
        let old_settings = before
            .map(State::settings)
            .filter(|old| !Arc::ptr_eq(old, self.settings()) && self.has(Feature::CallersInLog));
        let stored = StoredAnswer {
            revision: self.revision(),
            at: self.now(),
            answer: answer.clone(),
            idempotent: entry.api.as_ref().is_some_and(|request| request.idempotent),
            before: before.and_then(image),
            after: image(self),
            settings_undo: old_settings.map(|old| Box::new(SettingsUndo::between(old, self.settings()))),
        };
        self.put_request(id, stored);
        while let Some((revision, id)) = self.answer_to_forget() {
            self.drop_request(revision, id);
        }
    }

    fn answer_to_forget(&self) -> Option<(Revision, RequestId)> {
        let (pinned, others) = (&self.indexes.pinned_requests, &self.indexes.requests_by_revision);
        let excess = others.get_min().filter(|_| others.len() > ANSWERS_MAX);
        let mut oldest = [pinned, others].into_iter().filter_map(|index| index.get_min());
        excess.or_else(|| oldest.find(|(_, id)| self.is_old(id, self.now()))).copied()
    }

    fn is_old(&self, id: &RequestId, now: Timestamp) -> bool {
        self.tables.requests.get(id).is_none_or(|stored| now.since(stored.at) > ANSWER_RETENTION)
    }
}
