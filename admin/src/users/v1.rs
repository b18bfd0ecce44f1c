//! `/api/v1/user`: the owners of nodes.

use std::sync::Arc;

use api::{
    Empty,
    types::{Managed, OneUser, User, Users, WithWarnings},
};
use axum::{Extension, Json as Reply};
use schemars::JsonSchema;
use serde::Deserialize;
use state_machine::{Command, Outcome, Role, State, UserId, codes};

use crate::{
    caller::Caller,
    context::Api,
    policy_warnings::new_policy_warnings,
    remaining_keys,
    request::{Json, Path, Query, Shared, StrictJson},
    status::ApiError,
};

/// The owner consoles show for nodes that belong to their tags (Headscale's id for it).
const TAGGED_DEVICES: u64 = 2_147_455_555;

/// A user as the wire shows it.
pub(crate) fn view(user: &state_machine::User) -> User {
    User {
        id: user.id.0,
        name: user.shown_name(),
        created_at: Some(user.created_at),
        display_name: user.display_name.clone(),
        email: user.email.clone(),
        provider_id: user.provider_id.clone(),
        // Headscale leaves it empty for users made by hand.
        provider: if user.provider_id.is_empty() { String::new() } else { user.provider.clone() },
        profile_pic_url: user.profile_pic_url.clone(),
        role: user.role,
        role_from_provider: user.role_from_provider,
        manages: (user.role == Role::DelegatedAdmin).then(|| Managed {
            users: user.delegation.users.iter().map(ToString::to_string).collect(),
            tags: user.delegation.tags.iter().cloned().collect(),
            role_tags: user.delegation.role_tags.iter().cloned().collect(),
        }),
        suspended: user.suspended,
        provider_check: None,
    }
}

fn view_with_check(api: &Api, state: &State, user: &state_machine::User) -> User {
    User { provider_check: health::users::provider_check(state, user, api.now()), ..view(user) }
}

/// The owner of tagged nodes.
pub(crate) fn tagged_devices() -> User {
    User { id: TAGGED_DEVICES, name: "tagged-devices".into(), display_name: "Tagged Devices".into(), ..User::default() }
}

/// Finds a user by id, name or email; a number is always an id. A text that matches several users is an error, because
/// the caller would change the wrong one.
pub(crate) fn find<'a>(state: &'a State, text: &str) -> Result<&'a state_machine::User, ApiError> {
    let found = state.find_users(text);
    match found[..] {
        [user] => Ok(user),
        [] => Err(ApiError::not_found(format!("user not found: {text:?}; see: hsraft users list"))),
        _ => {
            let named = |user: &&Arc<state_machine::User>| format!("{} ({})", user.id, view(user).name);
            let which: Vec<String> = found.iter().map(named).collect();
            let message = format!("{text:?} matches several users; choose one by id: {}", which.join(", "));
            Err(ApiError::unfit(&codes::AMBIGUOUS, message))
        }
    }
}

/// Filters for listing users. Only the first filter that is set applies.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct UserFilter {
    pub name: Option<String>,
    pub email: Option<String>,
    /// The user id. 0 matches any user, for compatibility with the Headscale CLI.
    pub id: u64,
    /// Not in Headscale: the page size.
    #[schemars(range(min = 1))]
    pub limit: Option<u64>,
    /// Not in Headscale: the `next` value of the previous page.
    pub after: u64,
}

/// `GET /user`.
pub(crate) async fn list(Shared(api): Shared<Api>, query: Query<UserFilter>) -> Result<Reply<Users>, ApiError> {
    let state = api.read(&query).await?;
    let users = state.users().values().map(|user| view_with_check(&api, &state, user));
    let users: Vec<User> = match (&query.name, &query.email) {
        (Some(name), _) => users.filter(|user| user.name == *name).collect(),
        (_, Some(email)) => users.filter(|user| user.email == *email).collect(),
        _ => users.filter(|user| query.id == 0 || user.id == query.id).collect(),
    };
    let (users, next) = crate::paging::page(users.into_iter().map(|user| (user.id, user)), query.after, query.limit)?;
    Ok(Reply(Users { users, next }))
}

/// `GET /user/{id}`, which Headscale had until 0.23.
pub(crate) async fn one(
    Shared(api): Shared<Api>,
    Path(name): Path<String>,
    query: Query,
) -> Result<Reply<OneUser>, ApiError> {
    let state = api.read(&query).await?;
    Ok(Reply(OneUser { user: view_with_check(&api, &state, find(&state, &name)?) }))
}

/// The name and profile of a new user.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct CreateUserRequest {
    pub name: String,
    pub display_name: String,
    pub email: String,
    #[serde(alias = "profilePicUrl")]
    pub picture_url: String,
}

/// `POST /user`.
pub(crate) async fn create(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(request): StrictJson<CreateUserRequest>,
) -> Result<Reply<WithWarnings<OneUser>>, ApiError> {
    if !request.picture_url.is_empty() && url::Url::parse(&request.picture_url).is_err() {
        return Err(ApiError::invalid(format!("invalid picture URL: {:?}", request.picture_url)));
    }
    let command = Command::CreateUser {
        name: request.name,
        display_name: request.display_name,
        email: request.email,
        profile_pic_url: request.picture_url,
    };
    let id = match api.propose(&caller, command).await? {
        Outcome::User(id) => id,
        other => return Err(ApiError::unexpected(other)),
    };
    let state = api.written();
    let Reply(reply) = reply(&state, id)?;
    let older = state.users_called(&reply.user.email).find(|older| older.id < id);
    let warning = older.map(|older| {
        format!("{} has the same email address; in the policy, the address refers to that user", older.name)
    });
    Ok(Reply(WithWarnings { reply, warnings: warning.into_iter().collect() }))
}

/// `POST /user/{id}/rename/{name}`.
pub(crate) async fn rename(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path((id, name)): Path<(String, String)>,
) -> Result<Reply<WithWarnings<OneUser>>, ApiError> {
    let before = api.current().await?;
    let user = find(&before, &id)?.id;
    api.propose(&caller, Command::RenameUser { user, name }).await?;
    let after = api.written();
    let Reply(reply) = reply(&after, user)?;
    Ok(Reply(WithWarnings { reply, warnings: new_policy_warnings(&before, &after) }))
}

/// `DELETE /user/{id}`.
pub(crate) async fn delete(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
) -> Result<Reply<WithWarnings<Empty>>, ApiError> {
    let before = api.current().await?;
    let user = find(&before, &id)?.id;
    api.propose(&caller, Command::DeleteUser { user }).await?;
    let after = api.written();
    let mut warnings = new_policy_warnings(&before, &after);
    warnings.extend(remaining_keys::all_from(&after, "this user", |origin| origin.users.contains(&user)));
    if before.user(user).is_some_and(|user| !user.provider_id.is_empty()) {
        warnings
            .push("this person can sign in again as a new user; to block a person, use hsraft users suspend".into());
    }
    Ok(Reply(WithWarnings { reply: Empty {}, warnings }))
}

pub(crate) fn reply(state: &State, id: UserId) -> Result<Reply<OneUser>, ApiError> {
    let user = state.user(id).ok_or_else(|| ApiError::not_found(format!("user {id} was deleted in the meantime")))?;
    Ok(Reply(OneUser { user: view(user) }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{backend::Backend, fake_cluster::FakeCluster};

    #[test]
    fn a_word_that_means_several_people_means_nobody() {
        let cluster = FakeCluster::new();
        for (name, email) in
            [("ann", "z@example.com"), ("zoe", "z@example.com"), ("bob@example.com", ""), ("bob", "bob@example.com")]
        {
            let [name, email] = [name, email].map(str::to_owned);
            let user = Command::CreateUser { name, display_name: String::new(), email, profile_pic_url: String::new() };
            cluster.apply(user).unwrap();
        }
        let state = cluster.latest();
        for (text, ids) in
            [("z@example.com", ["1 (ann)", "2 (zoe)"]), ("bob@example.com", ["3 (bob@example.com)", "4 (bob)"])]
        {
            let refused = find(&state, text).unwrap_err();
            assert_eq!(refused.hsr().number, codes::AMBIGUOUS.number);
            assert!(ids.iter().all(|id| refused.message().contains(id)), "{}", refused.message());
        }
        assert_eq!(["zoe", "4", "bob"].map(|text| find(&state, text).unwrap().id.0), [2, 4, 4]);
        assert!(["", "carol", "9"].iter().all(|text| find(&state, text).is_err()));
    }
}
