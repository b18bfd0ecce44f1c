//! `/api/v1/auth/…` and `/api/v1/node/register`: approves or rejects pending logins.

use api::{
    Empty,
    key_format::{LOGIN, LOGIN_LEN},
    types::{self, Node, OneNode},
};
use axum::{Extension, Json as Reply};
use schemars::JsonSchema;
use serde::Deserialize;
use state_machine::{
    ClientRegistration, Command, Hostinfo, Login, LoginId, LoginResult, NodeId, Outcome, RegisterMethod, State,
};
use tailcfg::{MachineKey, NodeKey};

use super::ssh_checks;
use crate::{
    caller::Caller,
    context::Api,
    nodes,
    request::{Json, Query, Shared, either},
    status::ApiError,
    users,
};

/// The request to register a node. `nodes register` sends `key`, `auth register` sends `authId`.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct LoginRequest {
    #[serde(with = "types::NameOrId")]
    pub user: String,
    pub key: String,
    pub auth_id: String,
    pub reason: String,
}

/// The same parameters as in the request body.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct RegisterQuery {
    /// The name or id of the user who will own the node.
    user: String,
    /// The registration key that the client shows.
    key: String,
}

/// `POST /node/register?user=&key=`, also with both in the body.
pub(crate) async fn register_by_key(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    query: Query<RegisterQuery>,
    Json(request): Json<LoginRequest>,
) -> Result<Reply<OneNode>, ApiError> {
    finish(&api, &caller, either(&query.key, &request.key), either(&query.user, &request.user)).await
}

/// `POST /auth/register`.
pub(crate) async fn register(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(request): Json<LoginRequest>,
) -> Result<Reply<OneNode>, ApiError> {
    finish(&api, &caller, &request.auth_id, &request.user).await
}

/// `POST /auth/approve`: lets a connection by SSH in that the policy wants to be checked.
pub(crate) async fn approve(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(request): Json<LoginRequest>,
) -> Result<Reply<Empty>, ApiError> {
    if request.auth_id.trim().is_empty() {
        return Err(ApiError::invalid(
            "no connection was specified: pass the id that is shown to its user with --auth-id",
        ));
    }
    ssh_checks::decide(&api, &caller, &request.auth_id, true).await
}

/// `POST /auth/reject`: a login, or a connection by SSH.
pub(crate) async fn reject(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(request): Json<LoginRequest>,
) -> Result<Reply<Empty>, ApiError> {
    let state = api.current().await?;
    if state.ssh_check(request.auth_id.trim().rsplit('/').next().unwrap_or_default()).is_some() {
        return ssh_checks::decide(&api, &caller, &request.auth_id, false).await;
    }
    let id = find(&state, &request.auth_id)?.id.clone();
    let reason = if request.reason.is_empty() { "rejected by an administrator".to_owned() } else { request.reason };
    api.propose(&caller, Command::RejectLogin { id, reason }).await?;
    Ok(Reply(Empty {}))
}

/// A pending login of a node that does not exist, for tests.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct DebugNodeRequest {
    #[serde(with = "types::NameOrId")]
    pub user: String,
    pub key: String,
    pub name: String,
    pub routes: Vec<String>,
}

/// `POST /debug/node`: the login waits for `nodes register`.
pub(crate) async fn create_debug_node(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(request): Json<DebugNodeRequest>,
) -> Result<Reply<OneNode>, ApiError> {
    let state = api.current().await?;
    let user = users::find(&state, &request.user)?;
    let fits = |text: &str| {
        text.len() == LOGIN_LEN && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    if !request.key.strip_prefix(LOGIN).is_some_and(fits) {
        return Err(ApiError::invalid(format!(
            "{:?} is not a login id: expected {LOGIN} followed by {LOGIN_LEN} characters",
            request.key
        )));
    }
    let routable_ips = nodes::parse_routes(&request.routes)?;
    let (mut machine_key, mut node_key) = (MachineKey([0; 32]), NodeKey([0; 32]));
    (api.options.random)(&mut machine_key.0);
    (api.options.random)(&mut node_key.0);
    let client = ClientRegistration {
        machine_key,
        node_key,
        hostname: request.name.clone(),
        hostinfo: Hostinfo { routable_ips, ..Hostinfo::default() },
        seed: api.seed(),
        ..ClientRegistration::default()
    };
    let shown = Node {
        machine_key: machine_key.to_string(),
        node_key: node_key.to_string(),
        user: Some(users::view(user)),
        name: request.name,
        available_routes: client.hostinfo.routable_ips.iter().map(ToString::to_string).collect(),
        ..Node::default()
    };
    api.propose(&caller, Command::BeginLogin { client, id: LoginId(request.key) }).await?;
    Ok(Reply(OneNode { node: shown }))
}

async fn finish(api: &Api, caller: &Caller, key: &str, user: &str) -> Result<Reply<OneNode>, ApiError> {
    if user.is_empty() {
        return Err(ApiError::invalid("no user was specified: pass a name or an id with --user"));
    }
    // The login may have started at another member a moment ago.
    let state = api.current().await?;
    let user = users::find(&state, user)?.id;
    let id = find(&state, key)?.id.clone();
    let command = Command::FinishLogin { id, user, method: RegisterMethod::Cli, expiry: None, seed: api.seed() };
    let node: NodeId = match api.propose(caller, command).await? {
        Outcome::Registered(node) | Outcome::Node(node) => node,
        other => return Err(ApiError::unexpected(other)),
    };
    nodes::reply(&api.written(), node)
}

/// Finds a pending login by its id with or without `hskey-authreq-`, the whole URL, or the machine's or node's key as
/// releases before 0.23 printed it.
fn find<'a>(state: &'a State, text: &str) -> Result<&'a Login, ApiError> {
    let text = text.trim().rsplit('/').next().unwrap_or_default();
    if text.is_empty() {
        return Err(ApiError::invalid(
            "no login was specified: pass the key that the client shows with --key hskey-authreq-…",
        ));
    }
    let bare = text.strip_prefix(LOGIN).unwrap_or(text);
    let by_id = [bare.to_owned(), format!("{LOGIN}{bare}")].into_iter().find_map(|id| state.login(&LoginId(id)));
    let by_key = || {
        let waits = |login: &&std::sync::Arc<Login>| login.result == LoginResult::Waiting;
        let is_it = |login: &&std::sync::Arc<Login>| {
            login.machine_key.to_string() == text || login.node_key.to_string() == text
        };
        // The newest one: a restarted client starts a new login.
        state.logins().values().filter(waits).filter(is_it).max_by_key(|login| login.created_at)
    };
    by_id.or_else(by_key).map(|login| &**login).ok_or_else(|| {
        ApiError::not_found(
            "there is no pending login with that key: it has been completed or has expired; run tailscale up again",
        )
    })
}
