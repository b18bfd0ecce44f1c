//! `/api/v1/preauthkey`: keys that let nodes in without a person.

use api::{
    Empty,
    key_format::{self, AUTH},
    types::{self, OnePreAuthKey, PreAuthKey, PreAuthKeys, WithWarnings},
};
use axum::{
    Extension, Json as Reply,
    http::{HeaderMap, header},
};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Value, json};
use state_machine::{Command, ObjectKind, PreAuthKeyId, Refusal, State, Timestamp, access::Scope};

use super::new_keys;
use crate::{
    caller::Caller,
    context::Api,
    remaining_keys,
    request::{Json, Query, Shared, StrictJson, agent, either, number},
    signature::Written,
    status::ApiError,
    users,
};

/// A key as the wire shows it, masked.
pub(crate) fn view(state: &State, key: &state_machine::PreAuthKey) -> PreAuthKey {
    PreAuthKey {
        user: key.user.and_then(|id| state.user(id)).map(|user| users::view(user)),
        id: key.id.0,
        key: key_format::masked(AUTH, &key.prefix),
        reusable: key.reusable,
        ephemeral: key.ephemeral,
        used: key.used,
        expiration: key.expiration,
        created_at: Some(key.created_at),
        acl_tags: key.tags.iter().cloned().collect(),
        description: key.description.clone(),
        preauthorized: key.approves(),
        created_by: new_keys::creator(state, &key.creator),
    }
}

/// The filter that consoles written before Headscale 0.28 send.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct PreAuthKeyFilter {
    /// List only the keys of this user (name or id).
    user: Option<String>,
    /// Not in Headscale: the page size.
    #[schemars(range(min = 1))]
    pub limit: Option<u64>,
    /// Not in Headscale: the `next` value of the previous page.
    pub after: u64,
}

/// `GET /preauthkey`.
pub(crate) async fn list(
    Shared(api): Shared<Api>,
    query: Query<PreAuthKeyFilter>,
) -> Result<Reply<PreAuthKeys>, ApiError> {
    let state = api.read(&query).await?;
    let owner = query.user.as_ref().map(|text| users::find(&state, text)).transpose()?.map(|user| user.id);
    let keys = state.pre_auth_keys().values().filter(|key| owner.is_none() || key.user == owner);
    let (keys, next) = crate::paging::page(keys.map(|key| (key.id.0, key)), query.after, query.limit)?;
    Ok(Reply(PreAuthKeys { pre_auth_keys: keys.into_iter().map(|key| view(&state, key)).collect(), next }))
}

/// `POST /preauthkey/prune`.
pub(crate) async fn prune(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    _: StrictJson<Empty>,
) -> Result<Reply<types::PrunedKeys>, ApiError> {
    let deleted = match api.propose(&caller, Command::PruneSpentKeys).await? {
        state_machine::Outcome::Changed(count) => count,
        _ => 0,
    };
    Ok(Reply(types::PrunedKeys { deleted }))
}

/// The options of a new pre-auth key.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct CreatePreAuthKeyRequest {
    /// The id or name of the user. Empty for a key that has only tags.
    #[serde(with = "types::NameOrId")]
    pub user: String,
    pub reusable: bool,
    pub ephemeral: bool,
    /// When the key expires. If absent, it never expires.
    #[serde(with = "types::Moment")]
    pub expiration: Option<Timestamp>,
    #[serde(alias = "acl_tags")]
    pub acl_tags: Vec<String>,
    /// Not in Headscale: a description of the key's purpose.
    pub description: String,
    /// Not in Headscale: whether nodes that register with the key skip approval. The default is true if the caller may
    /// approve nodes.
    pub preauthorized: Option<bool>,
}

/// `POST /preauthkey`. The answer is the only place where the whole key appears.
pub(crate) async fn create(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(request): StrictJson<CreatePreAuthKeyRequest>,
) -> Result<Reply<WithWarnings<OnePreAuthKey>>, ApiError> {
    let state = api.current().await?;
    let user = match request.user.as_str() {
        "" | "0" => None,
        text => Some(users::find(&state, text).map_err(|error| hide_user(&caller, error))?.id),
    };
    if user.is_none() && request.acl_tags.is_empty() {
        return Err(ApiError::invalid("a pre-auth key needs a user or at least one tag: --user ID or --tags tag:name"));
    }
    if request.expiration.is_some_and(|expiration| expiration <= api.now()) {
        return Err(ApiError::invalid("the expiration is in the past"));
    }
    if request.preauthorized == Some(true) {
        check_may_preauthorize(&caller, user)?;
    }
    let key = state_machine::PreAuthKey {
        user,
        reusable: request.reusable,
        ephemeral: request.ephemeral,
        tags: request.acl_tags.into_iter().collect(),
        expiration: request.expiration,
        description: request.description,
        not_preauthorized: request.preauthorized == Some(false),
        ..state_machine::PreAuthKey::default()
    };
    let fresh = new_keys::create_pre_auth_key(&api, &caller, key).await?;
    let state = api.written();
    let key = state.pre_auth_key_by_prefix(&fresh.prefix).ok_or_else(new_keys::deleted)?;
    let reply = OnePreAuthKey { pre_auth_key: PreAuthKey { key: fresh.text, ..view(&state, key) } };
    // The view of a delegated administrator has no policy.
    Ok(Reply(WithWarnings { reply, warnings: tag_warnings(&api.backend.latest(), key) }))
}

fn tag_warnings(state: &State, key: &state_machine::PreAuthKey) -> Vec<String> {
    // The reply to a repeated request must not describe a later policy.
    if state.policy().is_some_and(|policy| policy.set_at > key.created_at) {
        return Vec::new();
    }
    let (policy, tags) = (state.policy_in_force(), Vec::from_iter(key.tags.iter().cloned()));
    let undefined = tags.iter().filter(|tag| policy.is_some_and(|policy| !policy.has_tag(tag)));
    let undefined =
        undefined.map(|tag| format!("the policy does not define {tag}; check its spelling, or add it to tagOwners"));
    let has_pool = policy.is_some_and(|policy| !policy.pools_of(&tags, None).is_empty());
    let user =
        key.user.and_then(|id| state.user(id)).filter(|user| !user.ranges.is_empty() && !tags.is_empty() && !has_pool);
    let bypassed = user.map(|user| {
        format!(
            "the address ranges of {} do not apply to tagged nodes; give one of the tags an ipPool in the policy",
            user.name
        )
    });
    undefined.chain(bypassed).collect()
}

/// A key that users create for themselves would not be what was requested.
pub(super) fn check_may_preauthorize(caller: &Caller, user: Option<state_machine::UserId>) -> Result<(), ApiError> {
    match user == caller.rights.own && !caller.rights.write.has(Scope::AuthKeys) {
        true => Err(ApiError::forbidden("preauthorized: only an administrator's key can approve nodes")),
        false => Ok(()),
    }
}

/// The same answer whether the user exists or not.
fn hide_user(caller: &Caller, error: ApiError) -> ApiError {
    match caller.rights.is_limited() {
        true => {
            ApiError::forbidden("this API key can create pre-auth keys only for its own user or the users it manages")
        }
        false => error,
    }
}

/// [`list`], in the shape that the caller expects.
pub(crate) async fn list_rest(
    api: Shared<Api>,
    headers: HeaderMap,
    query: Query<PreAuthKeyFilter>,
) -> Result<Written<Reply<PreAuthKeys>>, ApiError> {
    let is_old = is_old_console(&headers, query.user.as_deref().unwrap_or_default());
    let mut reply = list(api, query).await?;
    if agent::is_headscale_console(&headers) {
        reply.pre_auth_keys.iter_mut().for_each(|key| _ = key.expiration.get_or_insert(agent::NEVER));
    }
    if !is_old || reply.next.is_some() {
        return Ok(Written::by(reply));
    }
    let keys: Vec<Value> = reply.pre_auth_keys.iter().map(with_user_name).collect();
    Ok(Written::by(Reply(json!({ "preAuthKeys": keys }))))
}

/// [`create`], in the shape that the caller expects.
pub(crate) async fn create_rest(
    api: Shared<Api>,
    caller: Extension<Caller>,
    headers: HeaderMap,
    request: StrictJson<CreatePreAuthKeyRequest>,
) -> Result<Written<Reply<WithWarnings<OnePreAuthKey>>>, ApiError> {
    let is_old = is_old_console(&headers, &request.0.user);
    let reply = create(api, caller, request).await?;
    Ok(match is_old {
        true => Written::by(Reply(json!({ "preAuthKey": with_user_name(&reply.reply.pre_auth_key) }))),
        false => Written::by(reply),
    })
}

/// Up to Headscale 0.25 the user of a key was a name, in requests and answers; headscale-admin shows no key otherwise.
/// Scripts and our command line send names too and read an object, so only web pages are answered in the old way.
fn is_old_console(headers: &HeaderMap, user: &str) -> bool {
    let is_page = headers.contains_key(header::ORIGIN) || headers.contains_key(header::REFERER);
    is_page && !user.bytes().all(|byte| byte.is_ascii_digit())
}

fn with_user_name(key: &PreAuthKey) -> Value {
    let mut shown = json!(key);
    shown["user"] = key.user.as_ref().map_or("", |user| user.name.as_str()).into();
    shown
}

/// Selects a pre-auth key by id or, as before Headscale 0.28, by the key itself.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct SelectPreAuthKeyRequest {
    #[serde(with = "types::NameOrId")]
    pub id: String,
    pub key: String,
}

/// `POST /preauthkey/expire`.
pub(crate) async fn expire(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    query: Query<SelectPreAuthKeyRequest>,
    Json(which): Json<SelectPreAuthKeyRequest>,
) -> Result<Reply<WithWarnings<Empty>>, ApiError> {
    let id = find(&*api.current().await?, &which, &query)?;
    end(&api, &caller, id, Command::ExpirePreAuthKey { id }).await
}

/// `DELETE /preauthkey?id=`.
pub(crate) async fn delete(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    query: Query<SelectPreAuthKeyRequest>,
    Json(which): Json<SelectPreAuthKeyRequest>,
) -> Result<Reply<WithWarnings<Empty>>, ApiError> {
    let id = find(&*api.current().await?, &which, &query)?;
    end(&api, &caller, id, Command::DeletePreAuthKey { id }).await
}

/// Expires or deletes a key, and names the nodes that have registered with it.
pub(super) async fn end(
    api: &Api,
    caller: &Caller,
    id: PreAuthKeyId,
    command: Command,
) -> Result<Reply<WithWarnings<Empty>>, ApiError> {
    let before = api.current().await?;
    api.propose(caller, command).await?;
    let shown = caller.rights.is_limited() || caller.rights.read.has(Scope::Devices);
    let nodes = remaining_keys::nodes_with_access(&before, "this key", |node| shown && node.pre_auth_key == Some(id));
    Ok(Reply(WithWarnings { reply: Empty {}, warnings: nodes.into_iter().collect() }))
}

/// To a caller with limited rights, keys of others do not exist.
fn find(
    state: &State,
    which: &SelectPreAuthKeyRequest,
    query: &SelectPreAuthKeyRequest,
) -> Result<PreAuthKeyId, ApiError> {
    let id = named(state, which, query)?;
    let missing = || Refusal::NotFound { what: ObjectKind::PreAuthKey, name: id.to_string() };
    Ok(state.pre_auth_key(id).ok_or_else(missing)?.id)
}

fn named(
    state: &State,
    which: &SelectPreAuthKeyRequest,
    query: &SelectPreAuthKeyRequest,
) -> Result<PreAuthKeyId, ApiError> {
    let key = either(&query.key, &which.key);
    if !key.is_empty() {
        let prefix = key_format::public_prefix(AUTH, key);
        let key = state.pre_auth_key_by_prefix(prefix);
        return key.map(|key| key.id).ok_or_else(|| ApiError::not_found(format!("pre-auth key {prefix:?} not found")));
    }
    match either(&query.id, &which.id) {
        "" => Err(ApiError::invalid("no key was specified: provide its id; see: hsraft preauthkeys list")),
        text => number("pre-auth key", text).map(PreAuthKeyId),
    }
}

#[cfg(test)]
mod tests {
    use axum::{body::Body, http::Request};
    use http_body_util::BodyExt;
    use tower::ServiceExt;

    use super::*;

    #[tokio::test]
    async fn a_page_that_names_the_user_is_answered_with_the_name() {
        let cluster = crate::fake_cluster::FakeCluster::new();
        let ask = async |method: &str, path: &str, header: &str, body: Value| -> Value {
            let request = Request::builder().method(method).uri(format!("/api/v1/{path}")).header(header, "http://ui");
            let answer = cluster.router(true).oneshot(request.body(Body::from(body.to_string())).unwrap()).await;
            serde_json::from_slice(&answer.unwrap().into_body().collect().await.unwrap().to_bytes()).unwrap()
        };
        ask("POST", "user", "x-script", json!({ "name": "ann" })).await;
        for (header, user, at) in
            [("referer", "ann", "/user"), ("referer", "1", "/user/name"), ("x-script", "ann", "/user/name")]
        {
            let made = ask("POST", "preauthkey", header, json!({ "user": user })).await;
            let listed = ask("GET", &format!("preauthkey?user={user}"), header, json!({})).await;
            for key in [&made["preAuthKey"], &listed["preAuthKeys"][0]] {
                assert_eq!(key.pointer(at), Some(&json!("ann")), "{header} {user}: {key}");
            }
        }
    }
}
