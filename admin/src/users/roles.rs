//! `/api/v1/cluster/users`: roles and suspension.

use std::collections::BTreeSet;

use api::types::{OneUser, SuspendedUser, WithWarnings};
use axum::{Extension, Json as Reply};
use schemars::JsonSchema;
use serde::Deserialize;
use state_machine::{Command, Delegation, Node, PreAuthKeyId, Role};

use crate::{
    caller::Caller,
    context::Api,
    policy_warnings::new_policy_warnings,
    remaining_keys::{PRE_AUTH_KEY, nodes_with_access, program_keys, still_valid},
    request::{Json, Path, Shared, StrictJson},
    status::ApiError,
    users,
};

/// The new role.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("required" = ["role"]))]
pub(crate) struct SetRoleRequest {
    #[schemars(with = "state_machine::Role")]
    pub role: String,
    /// The users that a delegated administrator manages, by name or id.
    pub users: Vec<String>,
    /// The tags that a delegated administrator manages.
    pub tags: BTreeSet<String>,
    /// Further tags that the managed nodes may have, such as `tag:web` beside `tag:testing`.
    pub role_tags: BTreeSet<String>,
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
    let delegation = Delegation {
        users: managed.iter().map(|user| user.id).collect(),
        tags: request.tags,
        role_tags: request.role_tags.clone(),
    };
    api.propose(&caller, Command::SetUserRole { user: user.id, role, delegation }).await?;
    let after = api.written();
    let mut warnings = new_policy_warnings(&before, &after);
    let with_role = managed.iter().filter(|other| !other.role.is_member() || other.id == user.id);
    warnings.extend(
        with_role.map(|other| format!("{} has a role, and can be managed only while that role is member", other.name)),
    );
    let has_rights = |tag: &&String| after.policy_in_force().is_some_and(|policy| policy.gives_rights_to(tag));
    warnings.extend(request.role_tags.iter().filter(has_rights).map(|tag| {
        format!("the policy gives {tag} access or approvals of its own, so {} can manage nodes that have it, but cannot assign it", user.name)
    }));
    if user.role_from_provider && role.is_member() {
        warnings
            .push(format!("the next sign-in will assign the role {} again, unless you change oidc.console", user.role));
    }
    if !user.role.is_member() && role != user.role {
        let mut keys = program_keys(&after, |origin, _| origin.users.contains(&user.id));
        // The user's own API keys follow the role, and a member may have pre-auth keys that approve nothing.
        keys.retain(|key| match key.kind == PRE_AUTH_KEY {
            true => after.pre_auth_key(PreAuthKeyId(key.id)).is_some_and(|key| !key.self_service),
            false => after.api_key_by_prefix(&key.prefix).is_some_and(|key| key.user != Some(user.id)),
        });
        warnings.extend(still_valid(&keys, "this user"));
        warnings.extend(nodes_with_access(&after, "this user", |node| {
            node.origin.users.contains(&user.id) && (node.is_tagged() || node.user != Some(user.id))
        }));
    }
    if role != user.role && !matches!(role, Role::Owner | Role::Admin) {
        warnings.extend(crate::lock::trusted_keys_of(&after, &[user.id].into()));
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
    let state = api.written();
    let mut program_keys = program_keys(&state, |origin, of| origin.users.contains(&id) && of != Some(id));
    let mut warnings = crate::lock::trusted_keys_of(&state, &[id].into());
    for key in program_keys.iter_mut().filter(|_| request.expire_keys) {
        let command = match key.kind == PRE_AUTH_KEY {
            true => Command::ExpirePreAuthKey { id: PreAuthKeyId(key.id) },
            false => Command::ExpireApiKey { prefix: key.prefix.clone() },
        };
        match api
            .ask_as(&caller, api.command_id(&caller, &key.prefix), command, None)
            .await
            .and_then(|answer| Ok(answer?))
        {
            Ok(_) => key.expired = true,
            Err(error) => warnings.push(format!("{} {} is still valid: {}", key.kind, key.prefix, error.message())),
        }
    }
    let Reply(OneUser { user }) = users::reply(&state, id)?;
    let nodes = state.nodes_of_user(id).filter(|node| node.suspended).count() as u64;
    let was_added = |node: &Node| node.user == Some(id) || node.origin.users.contains(&id);
    let tagged = state.nodes().values().filter(|node| node.is_tagged() && was_added(node));
    warnings
        .extend(nodes_with_access(&state, "for other users, this user", |node| !node.is_tagged() && was_added(node)));
    let reply =
        SuspendedUser { user, nodes, program_keys, tagged_nodes: tagged.map(|node| node.given_name.clone()).collect() };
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
    users::reply(&api.written(), user)
}
