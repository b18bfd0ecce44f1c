//! Automatic offboarding: what the results of the leader's checks change.
//!
//! A provider's fault looks like a departure, except that it concerns many. So an answer that takes access away is first
//! only recorded. Other users are then checked ahead of their time, and the answer counts if the provider repeats it and
//! has answered differently for nearly all of them. Otherwise it is held for an administrator.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use super::{changed, check_text, invalid, people::check_groups_and_role, secrets::check_secret};
use crate::{
    Feature,
    access::Rights,
    model::*,
    offboarding::COMPARE_FOR,
    outcome::{CommandResult, ObjectKind, Outcome},
    reason,
    state::State,
};

/// Simultaneous losses are held if they exceed both of these.
const TOGETHER_MAX: usize = 3;
const TOGETHER_PERCENT_MAX: usize = 10;
/// The same within one interval, for a fault whose share is too small to show in a sample.
const PER_INTERVAL_MAX: usize = 10;
const PER_INTERVAL_PERCENT_MAX: usize = 2;
/// So many failures in a row for one user, while others are confirmed, are held as a possible departure.
const OWN_FAILURES_MIN: u32 = 3;
/// Providers end no session sooner because of its age.
const SESSION_LIFE_MIN: Duration = Duration::from_secs(3_600);

impl State {
    pub(super) fn record_sign_in(&mut self, user: UserId, token: Option<&SealedSecret>) {
        let (version, now) = (self.revision().0, self.now());
        let row = match (token, self.user_check(user).filter(|row| row.token.is_some())) {
            _ if self.offboarding_interval().is_none() => return,
            (Some(token), _) => {
                let signed_in_at = self.has(Feature::ComparedRefusals).then_some(now);
                UserCheck { token: Some(token.clone()), version, checked_at: now, signed_in_at, ..UserCheck::default() }
            }
            // Some providers send a token only at the first consent. If it was refused, that was not for the account.
            (None, Some(row)) if row.loss.as_ref().is_none_or(|loss| !loss.answer.is_refusal()) => {
                UserCheck { loss: None, ..UserCheck::clone(row) }
            }
            (None, _) => return self.drop_user_check(user),
        };
        self.put_user_check(user, UserCheck { confirmed_at: Some(now), ..row });
    }

    /// Answers with the version for the result.
    pub(super) fn begin_user_check(&mut self, user: UserId, seen: u64) -> CommandResult {
        let Some(mut row) = self.check_of_version(user, seen) else { return Ok(Outcome::Unchanged) };
        row.is_in_doubt |= row.begun_at.is_some() && !row.is_reusable;
        (row.begun_at, row.version) = (Some(self.now()), self.revision().0);
        self.put_user_check(user, row);
        Ok(Outcome::Changed(self.revision().0))
    }

    pub(super) fn finish_user_check(&mut self, id: UserId, version: u64, result: CheckResult) -> CommandResult {
        let Some(mut row) = self.check_of_version(id, version).filter(|row| row.begun_at.is_some()) else {
            return Ok(Outcome::Unchanged);
        };
        let (user, now) = (self.known_user(id)?, self.now());
        check_text(ObjectKind::SignIn, "detail", &result.detail, 2_048)?;
        match result.token {
            TokenUse::NotRedeemed => {}
            TokenUse::Unknown => row.is_in_doubt |= !row.is_reusable,
            TokenUse::Redeemed { next, is_same } => {
                check_secret("refresh token", &next)?;
                (row.token, row.is_reusable, row.is_in_doubt, row.is_lost) = (Some(next), is_same, false, false);
            }
        }
        if let Some(ProviderAnswer::Claims { groups, role, .. }) = &result.answer {
            check_groups_and_role(groups, *role)?;
            row.confirmed_at = Some(now);
        }
        let last_check = row.checked_at;
        (row.begun_at, row.checked_at, row.detail) = (None, now, result.detail);
        row.failures = if result.answer.is_none() { row.failures.saturating_add(1) } else { 0 };
        let mut to_apply = None;
        match (result.answer, row.loss.take()) {
            (None, earlier) => {
                let fails_alone = result.provider_failed
                    && row.failures >= OWN_FAILURES_MIN
                    && self.confirmed_since(last_check).next().is_some();
                let held =
                    fails_alone.then_some(PendingLoss { answer: ProviderAnswer::Rejected, since: now, is_held: true });
                row.loss = earlier.filter(|loss| loss.is_held).or(held);
            }
            // The provider may forget the token later, and then reject it without a reason.
            (Some(ProviderAnswer::TokenAged), earlier) => {
                (row.is_lost, row.is_in_doubt, row.loss) = (true, true, earlier.filter(|loss| loss.is_held));
            }
            (Some(answer), _) if !self.takes_access(&user, &answer) => to_apply = Some(answer),
            (Some(answer), Some(loss)) if loss.answer == answer => {
                if loss.is_held || now.since(loss.since) < COMPARE_FOR || !self.has_sample_for(&loss) {
                    row.loss = Some(loss);
                } else if self.looks_like_fault(id, &loss) || self.may_be_session_limit(&row, &loss) {
                    row.loss = Some(PendingLoss { is_held: true, ..loss });
                } else {
                    (row.reduced_at, to_apply) = (Some(now), Some(answer));
                }
            }
            (Some(ProviderAnswer::Rejected), _) if row.is_in_doubt => row.is_lost = true,
            (Some(answer), _) => row.loss = Some(PendingLoss { answer, since: now, is_held: false }),
        }
        self.put_user_check(id, row);
        to_apply.into_iter().for_each(|answer| self.apply_answer(&user, answer));
        Ok(Outcome::Done)
    }

    pub(super) fn offboard_users(&mut self, ids: &BTreeSet<UserId>, held_answers: bool) -> CommandResult {
        let users = ids.iter().map(|id| self.known_user(*id)).collect::<Result<Vec<_>, _>>()?;
        if let Some(user) = users.iter().find(|user| user.provider_id.is_empty()) {
            return Err(invalid(ObjectKind::User, reason::user_not_linked(&user.name)));
        }
        let mut count = 0;
        for user in users {
            match self.user_check(user.id).map(|row| (row.loss.clone(), UserCheck::clone(row))) {
                _ if !held_answers => self.end_access(&user, true),
                Some((Some(loss), row)) if loss.is_held => {
                    self.put_user_check(user.id, UserCheck { loss: None, ..row });
                    self.apply_answer(&user, loss.answer);
                }
                _ => continue,
            }
            count += 1;
        }
        changed(count)
    }

    pub(super) fn record_offboarding(&mut self, user: UserId) {
        if self.offboarding_interval().is_some() {
            let UserCheck { confirmed_at, reduced_at, detail, .. } =
                self.user_check(user).cloned().map(Arc::unwrap_or_clone).unwrap_or_default();
            self.put_user_check(user, UserCheck { confirmed_at, reduced_at, detail, ..UserCheck::default() });
        }
    }

    /// After a restore: the provider has seen the tokens' successors.
    pub(super) fn doubt_all_tokens(&mut self) {
        for (user, row) in self.tables.user_checks.clone() {
            self.put_user_check(user, UserCheck { is_in_doubt: true, loss: None, ..UserCheck::clone(&row) });
        }
    }

    fn check_of_version(&self, user: UserId, version: u64) -> Option<UserCheck> {
        self.user_check(user)
            .filter(|row| row.version == version && row.token.is_some())
            .map(|row| UserCheck::clone(row))
    }

    fn takes_access(&self, user: &User, answer: &ProviderAnswer) -> bool {
        let ProviderAnswer::Claims { groups, role, qualifies: true } = answer else { return true };
        let [old, new] = [user.role, *role].map(Rights::of_role);
        let loses_group = |rules: &SignInRules| {
            self.named_groups(rules).into_iter().any(|group| user.groups.contains(group) && !groups.contains(group))
        };
        (user.role_from_provider && (!new.covers(&old) || (old.owner && !new.owner)))
            || (!user.groups.is_subset(groups) && self.settings().oidc.iter().any(loses_group))
    }

    fn looks_like_fault(&self, user: UserId, loss: &PendingLoss) -> bool {
        let rows = &self.tables.user_checks;
        let (mut alike, mut different) = (1, 0);
        for (_, row) in rows.iter().filter(|(id, row)| **id != user && row.checked_at >= loss.since) {
            if row.loss.as_ref().is_some_and(|other| other.answer.is_refusal() == loss.answer.is_refusal()) {
                alike += 1;
            } else if row.confirmed_at >= Some(loss.since) {
                different += 1;
            }
        }
        let is_recent = |at| Some(self.now().since(at)) < self.offboarding_interval();
        let recent = rows.values().filter(|row| row.reduced_at.is_some_and(is_recent)).count();
        let names_no_account = matches!(loss.answer, ProviderAnswer::Rejected | ProviderAnswer::ClaimsLost);
        let concerns_everybody = different == 0 && (alike > 1 || names_no_account);
        concerns_everybody
            || alike > TOGETHER_MAX.max((alike + different) * TOGETHER_PERCENT_MAX / 100)
            || recent >= PER_INTERVAL_MAX.max(rows.len() * PER_INTERVAL_PERCENT_MAX / 100)
    }

    /// A limit on the life of sessions looks like one departure after the other, but it always hits the oldest.
    fn may_be_session_limit(&self, row: &UserCheck, loss: &PendingLoss) -> bool {
        self.has(Feature::ComparedRefusals)
            && loss.answer == ProviderAnswer::Rejected
            && row.signed_in_at.is_none_or(|at| self.now().since(at) >= SESSION_LIFE_MIN)
            && self.confirmed_since(loss.since).all(|other| other.signed_in_at > row.signed_in_at)
    }

    fn confirmed_since(&self, since: Timestamp) -> impl Iterator<Item = &Arc<UserCheck>> {
        self.tables.user_checks.values().filter(move |row| row.confirmed_at > Some(since))
    }

    fn apply_answer(&mut self, user: &User, answer: ProviderAnswer) {
        match answer {
            ProviderAnswer::Claims { groups, role, qualifies: true } => {
                let next = user.with_claims(&groups, role);
                if next != *user {
                    self.drop_proved_sign_ins(&user.provider_id, |_| true);
                    self.replace_user(user, next);
                }
            }
            ProviderAnswer::Claims { groups, .. } => self.end_access(&User { groups, ..user.clone() }, true),
            ProviderAnswer::Rejected | ProviderAnswer::Disabled | ProviderAnswer::ClaimsLost => {
                self.end_access(user, true);
            }
            ProviderAnswer::TokenAged => {}
        }
    }
}
