//! `/api/v1/cluster/users`: roles and suspension.

use std::collections::BTreeSet;

use api::types::{OneUser, ProgramKey, SuspendedUser, WithWarnings};
use axum::{Extension, Json as Reply};
use schemars::JsonSchema;
use serde::Deserialize;
use state_machine::{Command, Creator, Delegation, PreAuthKeyId, State, UserId};

use crate::{
    Api,
    auth::Caller,
    policies::warnings::new_policy_warnings,
    request::{Json, Path, Shared, StrictJson},
    status::ApiError,
    users,
};

const PRE_AUTH_KEY: &str = "pre-auth key";

/// The new role.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(extend("required" = ["role"]))]
pub(crate) struct SetRoleRequest {
    #[schemars(with = "state_machine::Role")]
    pub role: String,
    /// The users that a delegated administrator manages, by name or id.
    pub users: Vec<String>,
    /// The tags that a delegated administrator manages.
    pub tags: BTreeSet<String>,
}

/// `POST /cluster/users/{user}/role`.
pub(crate) async fn set_role(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(name): Path<String>,
    Json(request): StrictJson<SetRoleRequest>,
) -> Result<Reply<WithWarnings<OneUser>>, ApiError> {
    let role = request.role.parse().map_err(ApiError::invalid)?;
    let before = api.current().await?;
    let user = users::find(&before, &name)?;
    let managed = request.users.iter().map(|name| users::find(&before, name)).collect::<Result<Vec<_>, _>>()?;
    let delegation = Delegation { users: managed.iter().map(|user| user.id).collect(), tags: request.tags };
    api.propose(&caller, Command::SetUserRole { user: user.id, role, delegation }).await?;
    let after = api.latest();
    let mut warnings = new_policy_warnings(&before, &after);
    let with_role = managed.iter().filter(|other| !other.role.is_member() || other.id == user.id);
    warnings.extend(
        with_role.map(|other| format!("{} has a role, and can be managed only while that role is member", other.name)),
    );
    if user.role_from_provider && role.is_member() {
        warnings
            .push(format!("the next sign-in will assign the role {} again, unless you change oidc.console", user.role));
    }
    if !user.role.is_member() && role != user.role {
        let mut keys = program_keys(&after, |creator, _| creator.user == Some(user.id));
        // The user's own API keys follow the role, and a member may have pre-auth keys that approve nothing.
        keys.retain(|key| match key.kind == PRE_AUTH_KEY {
            true => after.pre_auth_key(PreAuthKeyId(key.id)).is_some_and(|key| !key.self_service),
            false => after.api_key_by_prefix(&key.prefix).is_some_and(|key| key.user != Some(user.id)),
        });
        warnings.extend(still_valid(&keys, "this user"));
    }
    let Reply(reply) = users::reply(&after, user.id)?;
    Ok(Reply(WithWarnings { reply, warnings }))
}

/// Options for suspending a user.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct SuspendRequest {
    /// Also expire the keys that the user created for automation. Restoring the user does not undo this.
    expire_keys: bool,
}

/// `POST /cluster/users/{user}/suspend`.
pub(crate) async fn suspend(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(name): Path<String>,
    Json(request): StrictJson<SuspendRequest>,
) -> Result<Reply<WithWarnings<SuspendedUser>>, ApiError> {
    let id = users::find(&*api.current().await?, &name)?.id;
    api.propose(&caller, Command::SuspendUser { user: id }).await?;
    let state = api.latest();
    let mut program_keys = program_keys(&state, |creator, of| creator.user == Some(id) && of != Some(id));
    let mut warnings = Vec::new();
    for key in program_keys.iter_mut().filter(|_| request.expire_keys) {
        let command = match key.kind == PRE_AUTH_KEY {
            true => Command::ExpirePreAuthKey { id: PreAuthKeyId(key.id) },
            false => Command::ExpireApiKey { prefix: key.prefix.clone() },
        };
        let request = caller.request.as_ref().map(|request| request.named(&key.prefix));
        match api.ask_as(&caller, request, command).await.and_then(|answer| Ok(answer?)) {
            Ok(_) => key.expired = true,
            Err(error) => warnings.push(format!("{} {} is still valid: {}", key.kind, key.prefix, error.message())),
        }
    }
    let Reply(OneUser { user }) = users::reply(&state, id)?;
    let nodes = state.nodes_of_user(id).filter(|node| node.suspended).count() as u64;
    let reply = SuspendedUser { user, nodes, program_keys, tagged_nodes: tagged_nodes(&state, id) };
    Ok(Reply(WithWarnings { reply, warnings }))
}

/// `POST /cluster/users/{user}/restore`.
pub(crate) async fn restore(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(name): Path<String>,
) -> Result<Reply<OneUser>, ApiError> {
    let user = users::find(&*api.current().await?, &name)?.id;
    api.propose(&caller, Command::RestoreUser { user }).await?;
    users::reply(&api.latest(), user)
}

fn tagged_nodes(state: &State, user: UserId) -> Vec<String> {
    let came_with_key = |id: PreAuthKeyId| {
        let creator = |key: &state_machine::PreAuthKey| key.creator.as_ref().and_then(|creator| creator.user);
        state.pre_auth_key(id).is_some_and(|key| key.user == Some(user) || creator(key) == Some(user))
    };
    let tagged = state.nodes().values().filter(|node| node.is_tagged());
    let added = tagged.filter(|node| node.user == Some(user) || node.pre_auth_key.is_some_and(came_with_key));
    added.map(|node| node.given_name.clone()).collect()
}

/// The valid keys that a function selects by their creator and their own user.
pub(crate) fn program_keys(state: &State, is_meant: impl Fn(&Creator, Option<UserId>) -> bool) -> Vec<ProgramKey> {
    let row = |kind: &str, id: u64, prefix: &str, description: &str| ProgramKey {
        kind: kind.into(),
        id,
        prefix: prefix.into(),
        description: description.into(),
        expired: false,
    };
    let is_meant = |creator: &Option<Creator>, user| creator.as_ref().is_some_and(|creator| is_meant(creator, user));
    let api_keys =
        state.api_keys().values().filter(|key| !key.is_expired(state.now()) && is_meant(&key.creator, key.user));
    let api_keys = api_keys.map(|key| {
        let client = if key.federation.is_some() { "federated identity" } else { "OAuth client" };
        row(if key.scopes.is_empty() { "API key" } else { client }, key.id.0, &key.prefix, &key.description)
    });
    let keys =
        state.pre_auth_keys().values().filter(|key| key.is_usable(state.now()) && is_meant(&key.creator, key.user));
    api_keys.chain(keys.map(|key| row(PRE_AUTH_KEY, key.id.0, &key.prefix, &key.description))).collect()
}

/// A warning for each key that outlives its creator.
pub(crate) fn still_valid(keys: &[ProgramKey], creator: &str) -> Vec<String> {
    keys.iter()
        .map(|key| format!("{} {} (id {}) was created by {creator} and stays valid", key.kind, key.prefix, key.id))
        .collect()
}
