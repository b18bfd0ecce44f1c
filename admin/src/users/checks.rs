//! What the API and `hsraft status` say about automatic offboarding and duplicate users.

use api::identities::ProviderCheck;
use state_machine::{CheckState, ProviderAnswer, State, Timestamp, User, counted};

use crate::nodes::warnings::first_few;

const NAMES_MAX: usize = 5;

/// What is wrong, and what to do.
const WARNINGS: [(CheckState, &str, &str); 5] = [
    (
        CheckState::Held,
        "would lose access, which is held because it looks like a fault of the identity provider",
        "repair the provider, or run: hsraft users offboard --held",
    ),
    (CheckState::Failing, "cannot be checked with the identity provider", "they keep their access meanwhile"),
    (CheckState::Overdue, "should have been checked by now", "the leader needs the oidc section in its configuration"),
    (
        CheckState::TokenLost,
        "cannot be checked, because a failure or a restore has lost the refresh token",
        "ask them to sign in, or force it: hsraft users offboard --unchecked",
    ),
    (
        CheckState::NoToken,
        "cannot be checked until a sign-in yields a refresh token",
        "ask them to sign in, or force it: hsraft users offboard --unchecked",
    ),
];

pub(super) fn view(state: &State, user: &User, now: Timestamp) -> Option<ProviderCheck> {
    Some(ProviderCheck {
        state: state.check_state(user, now)?,
        confirmed_at: state.user_check(user.id).and_then(|row| row.confirmed_at),
        detail: detail(state, user),
    })
}

fn detail(state: &State, user: &User) -> String {
    let Some(row) = state.user_check(user.id) else { return String::new() };
    match row.loss.as_ref().map(|loss| &loss.answer) {
        Some(ProviderAnswer::Claims { groups, role, qualifies: true }) => {
            let groups = user.groups.difference(groups).take(NAMES_MAX).map(|group| format!("oidc:{group}"));
            let role = (user.role_from_provider && user.role != *role).then(|| format!("the role {}", user.role));
            format!("would lose {}", Vec::from_iter(role.into_iter().chain(groups)).join(", "))
        }
        _ => row.detail.clone(),
    }
}

pub(crate) fn warnings(state: &State, now: Timestamp) -> impl Iterator<Item = String> {
    let checks = WARNINGS.into_iter().filter_map(move |(check, problem, advice)| {
        let users = Vec::from_iter(state.users_in_check_state(check, now));
        let detail = Some(detail(state, users.first()?)).filter(|text| !text.is_empty());
        let names =
            users.iter().take(NAMES_MAX).map(|user| &*user.name).chain((users.len() > NAMES_MAX).then_some("…"));
        Some(format!(
            "automatic offboarding: {} ({}) {problem}{}; {advice}",
            counted(users.len(), "user"),
            Vec::from_iter(names).join(", "),
            detail.map(|text| format!(": {text}")).unwrap_or_default(),
        ))
    });
    let duplicates = state.users().values().filter(|user| !user.suspended).filter_map(|user| {
        let original = state.original_of(user)?;
        Some(format!(
            "the user {} looks like a duplicate of {}; if you have verified that it is the same person, run: hsraft users \
             merge {} --into {}",
            user.name, original.name, user.id, original.id
        ))
    });
    checks.chain(first_few(duplicates))
}
