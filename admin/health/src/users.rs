//! What the API and `hsraft status` say about automatic offboarding, duplicate users and federated identities.

use api::identities::ProviderCheck;
use state_machine::{CheckState, Finding, ProviderAnswer, State, Timestamp, User, findings};

use crate::view::some_names;

const GROUPS_MAX: usize = 5;

pub fn provider_check(state: &State, user: &User, now: Timestamp) -> Option<ProviderCheck> {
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
            let groups = user.groups.difference(groups).take(GROUPS_MAX).map(|group| format!("oidc:{group}"));
            let role = (user.role_from_provider && user.role != *role).then(|| format!("the role {}", user.role));
            format!("would lose {}", Vec::from_iter(role.into_iter().chain(groups)).join(", "))
        }
        _ => row.detail.clone(),
    }
}

pub(crate) fn all(state: &State, now: Timestamp) -> impl Iterator<Item = Finding> {
    let checks = CheckState::ALL.into_iter().filter_map(move |check| {
        let finding = match check {
            CheckState::Held => findings::offboarding_held,
            CheckState::Failing => findings::offboarding_failing,
            CheckState::Overdue => findings::offboarding_overdue,
            CheckState::TokenLost => findings::offboarding_token_lost,
            CheckState::NoToken => findings::offboarding_no_token,
            _ => return None,
        };
        let users = Vec::from_iter(state.users_in_check_state(check, now));
        Some(finding(users.len(), some_names(users.iter().map(|user| &*user.name)), detail(state, users.first()?)))
    });
    let duplicates = state.users().values().filter(|user| !user.suspended).filter_map(|user| {
        let original = state.original_of(user)?;
        Some(findings::duplicate_user(&user.name, user.id, &original.name, original.id))
    });
    // An earlier version has accepted identities that name no owner.
    let wide = state.api_keys().values().filter(move |key| !key.is_expired(now)).filter_map(|key| {
        Some(findings::federated_identity_too_wide(&key.prefix, api::issuers::missing_owner(key.federation.as_ref()?)?))
    });
    checks.chain(duplicates).chain(wide)
}
