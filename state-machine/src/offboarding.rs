//! Automatic offboarding, as far as it is read from the state: whose check is due, and how each user stands.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{State, model::*};

/// Between the starts of two checks, each of which makes two requests to the provider.
pub const CHECK_SPACING: Duration = Duration::from_millis(300);
/// How long a new leader waits for its predecessor's result. A second use of a rotating token also ends its successor.
pub const CHECK_LEASE: Duration = Duration::from_secs(12);
/// How long other users are checked before a loss of access is decided.
pub(crate) const COMPARE_FOR: Duration = Duration::from_secs(8);
/// The interval during that time.
const COMPARE_INTERVAL: Duration = Duration::from_secs(4);
/// Doubles with each failure.
const RETRY_AFTER: Duration = Duration::from_secs(30);
const OVERDUE_AFTER: Duration = Duration::from_secs(120);

/// The result of checking a user with the identity provider.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum CheckState {
    Confirmed,
    Offboarded,
    Held,
    Failing,
    Overdue,
    TokenLost,
    #[default]
    NoToken,
    NotLinked,
}

impl CheckState {
    pub const ALL: [CheckState; 8] = {
        use CheckState::*;
        [Confirmed, Offboarded, Held, Failing, Overdue, TokenLost, NoToken, NotLinked]
    };

    /// As commands, the API and metrics write it.
    pub fn name(self) -> &'static str {
        match self {
            CheckState::Confirmed => "confirmed",
            CheckState::Offboarded => "offboarded",
            CheckState::Held => "held",
            CheckState::Failing => "failing",
            CheckState::Overdue => "overdue",
            CheckState::TokenLost => "token-lost",
            CheckState::NoToken => "no-token",
            CheckState::NotLinked => "not-linked",
        }
    }
}

impl State {
    /// None while automatic offboarding is off.
    pub fn offboarding_interval(&self) -> Option<Duration> {
        self.settings()
            .oidc
            .as_ref()
            .filter(|rules| rules.offboarding)
            .map(|rules| rules.offboarding_interval.duration())
    }

    pub fn user_check(&self, user: UserId) -> Option<&Arc<UserCheck>> {
        self.tables.user_checks.get(&user)
    }

    /// The user whose check is the most urgent, if one is due.
    pub fn next_user_check(&self, now: Timestamp, running: &BTreeSet<UserId>) -> Option<UserId> {
        let (interval, rows) = (self.offboarding_interval()?, &self.tables.user_checks);
        let is_comparing = rows.values().any(|row| row.undecided_loss().is_some());
        let due = |row: &UserCheck| {
            let pause = match row.failures {
                _ if is_comparing => COMPARE_INTERVAL,
                // An answer to the access token must not put off the refresh.
                0 if row.lacks_only_a_result() => interval.min(RETRY_AFTER * 2),
                0 => interval,
                failures => interval.min(RETRY_AFTER * (1 << failures.min(16))),
            };
            let decision = row.undecided_loss().map(|loss| loss.since.after(COMPARE_FOR)).unwrap_or_default();
            row.begun_at.map_or(row.checked_at.after(pause).max(decision), |at| at.after(CHECK_LEASE))
        };
        let waiting = rows.iter().filter(|(id, row)| row.token.is_some() && !running.contains(id) && due(row) <= now);
        let is_urgent = |row: &UserCheck| {
            row.begun_at.is_some() || row.undecided_loss().is_some_and(|loss| self.has_sample_for(loss))
        };
        waiting.min_by_key(|(_, row)| (!is_urgent(row), row.checked_at)).map(|(id, _)| *id)
    }

    /// Whether enough users were checked after a loss to tell it from a fault that concerns many.
    pub(crate) fn has_sample_for(&self, loss: &PendingLoss) -> bool {
        const SAMPLE_MIN: usize = 20;
        let rows = || self.tables.user_checks.values().filter(|row| row.token.is_some());
        rows().all(|row| row.checked_at >= loss.since)
            || rows().filter(|row| row.checked_at >= loss.since).nth(SAMPLE_MIN).is_some()
    }

    /// None while automatic offboarding is off.
    pub fn check_state(&self, user: &User, now: Timestamp) -> Option<CheckState> {
        // A subset does not know how many users share the rate.
        let round = CHECK_SPACING * self.tables.cluster.last_user.min(100_000) as u32;
        let limit = self.offboarding_interval()? + round + OVERDUE_AFTER;
        Some(match self.user_check(user.id) {
            None if user.provider_id.is_empty() => CheckState::NotLinked,
            None => CheckState::NoToken,
            Some(row) if row.token.is_none() => CheckState::Offboarded,
            Some(row) if row.loss.as_ref().is_some_and(|loss| loss.is_held) => CheckState::Held,
            Some(row) if row.is_lost => CheckState::TokenLost,
            Some(row) if row.failures > 0 => CheckState::Failing,
            Some(row) if now.since(row.checked_at) > limit => CheckState::Overdue,
            Some(_) => CheckState::Confirmed,
        })
    }

    /// Without suspended users, who have no access either way.
    pub fn users_in_check_state(&self, wanted: CheckState, now: Timestamp) -> impl Iterator<Item = &Arc<User>> {
        self.users().values().filter(move |user| !user.suspended && self.check_state(user, now) == Some(wanted))
    }

    /// The provider's groups that the sign-in rules or the policy depend on.
    pub fn named_groups<'a>(&'a self, rules: &'a SignInRules) -> BTreeSet<&'a str> {
        let for_roles = rules.roles().into_iter().flat_map(|(_, list)| list).filter_map(|it| it.strip_prefix("oidc:"));
        let in_policy = self.policy_in_force().into_iter().flat_map(|policy| policy.provider_groups());
        rules.allowed_groups.iter().map(String::as_str).chain(for_roles).chain(in_policy).collect()
    }
}

#[cfg(test)]
mod tests;
