//! Users.

use api::{Empty, types::Time};
use axum::{Extension, Json as Reply};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use state_machine::{Role, State};

use super::roles::{self as access, SetRoleRequest, SuspendRequest};
use crate::{
    caller::Caller,
    context::Api,
    request::{Json, Path, Query, Shared, StrictJson},
    status::ApiError,
    users,
};

/// A user who owns nodes.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "TailscaleUser")]
pub struct User {
    id: String,
    display_name: String,
    login_name: String,
    profile_pic_url: String,
    tailnet_id: String,
    #[schemars(with = "Time")]
    created: String,
    /// The user type. hsraft has no shared users.
    r#type: &'static str,
    role: Role,
    #[schemars(extend("enum" = ["active", "idle", "suspended"]))]
    status: &'static str,
    device_count: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_seen: Option<String>,
    currently_connected: bool,
}

/// What a person is called at sign-in: the mail address where there is one.
pub fn login_name(user: &state_machine::User) -> String {
    if user.email.is_empty() { users::view(user).name } else { user.email.clone() }
}

fn view(state: &State, user: &state_machine::User, now: state_machine::Timestamp) -> User {
    let (mut count, mut last_seen, mut online) = (0, None, false);
    for node in state.nodes_of_user(user.id).filter(|node| !node.is_tagged()) {
        count += 1;
        last_seen = last_seen.max(state.last_seen(node.id, now));
        online |= state.is_online(node.id);
    }
    let login_name = login_name(user);
    User {
        id: user.id.to_string(),
        display_name: if user.display_name.is_empty() { login_name.clone() } else { user.display_name.clone() },
        login_name,
        profile_pic_url: user.profile_pic_url.clone(),
        tailnet_id: state.cluster_id().to_owned(),
        created: user.created_at.to_string(),
        r#type: "member",
        role: user.role,
        status: match (user.suspended, online) {
            (true, _) => "suspended",
            (false, true) => "active",
            (false, false) => "idle",
        },
        device_count: count,
        last_seen: last_seen.map(|at| at.to_string()),
        currently_connected: online,
    }
}

/// A list of users.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "TailscaleUsers")]
pub struct Users {
    users: Vec<User>,
}

/// Filters for listing users. `all` means no filter.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct UserFilter {
    r#type: Option<String>,
    role: Option<String>,
}

/// `GET users`.
pub async fn list(Shared(api): Shared<Api>, query: Query<UserFilter>) -> Result<Reply<Users>, ApiError> {
    let state = api.read(&query).await?;
    let fits =
        |wanted: &Option<String>, has: &str| wanted.as_ref().is_none_or(|wanted| wanted == has || wanted == "all");
    let users =
        state.users().values().filter(|user| fits(&query.r#type, "member") && fits(&query.role, user.role.name()));
    Ok(Reply(Users { users: users.map(|user| view(&state, user, api.now())).collect() }))
}

/// `GET users/{id}`.
pub async fn one(Shared(api): Shared<Api>, Path(id): Path<String>, query: Query) -> Result<Reply<User>, ApiError> {
    let state = api.read(&query).await?;
    let user = users::find(&state, &id)?;
    Ok(Reply(view(&state, user, api.now())))
}

/// `POST users/{id}/role`.
pub async fn set_role(
    api: Shared<Api>,
    caller: Extension<Caller>,
    id: Path<String>,
    request: StrictJson<SetRoleRequest>,
) -> Result<Reply<Empty>, ApiError> {
    access::set_role(api, caller, id, request).await.map(|_| Reply(Empty {}))
}

/// `POST users/{id}/suspend`.
pub async fn suspend(api: Shared<Api>, caller: Extension<Caller>, id: Path<String>) -> Result<Reply<Empty>, ApiError> {
    access::suspend(api, caller, id, Json(SuspendRequest::default())).await.map(|_| Reply(Empty {}))
}

/// `POST users/{id}/restore`.
pub async fn restore(api: Shared<Api>, caller: Extension<Caller>, id: Path<String>) -> Result<Reply<Empty>, ApiError> {
    access::restore(api, caller, id).await.map(|_| Reply(Empty {}))
}
