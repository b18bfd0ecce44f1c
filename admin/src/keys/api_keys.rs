//! `/api/v1/apikey`: keys for programs.

use std::time::Duration;

use api::{
    Empty,
    key_format::{self, API},
    types::{self, ApiKey, ApiKeys, OneApiKey, WithWarnings},
};
use axum::{Extension, Json as Reply, http::HeaderMap};
use schemars::JsonSchema;
use serde::Deserialize;
use state_machine::{ApiKeyId, ApiKeyRole, Command, State, Timestamp};

use super::new_keys;
use crate::{
    caller::Caller,
    context::Api,
    remaining_keys,
    request::{Json, Path, Query, Shared, StrictJson, agent, number},
    status::ApiError,
    users,
};

/// Default lifetime of a key: 90 days, as in Headscale's command line.
const LIFE: Duration = Duration::from_secs(90 * 24 * 3600);

fn view(state: &State, key: &state_machine::ApiKey) -> ApiKey {
    let client = if key.federation.is_some() { "federated_identity" } else { "oauth_client" };
    let role = if key.scopes.is_empty() { key.role.name() } else { client };
    ApiKey {
        id: key.id.0,
        prefix: format!("{API}{}", key.prefix),
        expiration: key.expiration,
        created_at: Some(key.created_at),
        last_seen: key.last_seen,
        role: role.into(),
        person: key.person().map(Into::into),
        user: key.user.and_then(|id| state.user(id)).map(|user| user.name.clone()),
        scopes: key.scopes.iter().cloned().collect(),
        description: key.description.clone(),
        created_by: new_keys::creator(state, &key.creator),
    }
}

/// Paging options for listing API keys.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct ApiKeyListQuery {
    /// Not in Headscale: the page size.
    #[schemars(range(min = 1))]
    pub limit: Option<u64>,
    /// Not in Headscale: the `next` value of the previous page.
    pub after: u64,
}

/// `GET /apikey`.
pub(crate) async fn list(Shared(api): Shared<Api>, query: Query<ApiKeyListQuery>) -> Result<Reply<ApiKeys>, ApiError> {
    let state = api.read(&query).await?;
    let (keys, next) =
        crate::paging::page(state.api_keys().values().map(|key| (key.id.0, key)), query.after, query.limit)?;
    Ok(Reply(ApiKeys { api_keys: keys.into_iter().map(|key| view(&state, key)).collect(), next }))
}

/// The same for REST.
pub(crate) async fn list_rest(
    api: Shared<Api>,
    headers: HeaderMap,
    query: Query<ApiKeyListQuery>,
) -> Result<Reply<ApiKeys>, ApiError> {
    let mut reply = list(api, query).await?;
    if agent::is_headscale_console(&headers) {
        reply.api_keys.iter_mut().for_each(|key| _ = key.expiration.get_or_insert(agent::NEVER));
    }
    Ok(reply)
}

/// The permissions and lifetime of a new API key.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct CreateApiKeyRequest {
    #[serde(with = "types::Moment")]
    pub expiration: Option<Timestamp>,
    /// Not in Headscale: `admin` (the default), `network_admin`, `it_admin`, `read_only`, `user` or `personal`.
    pub role: String,
    /// The name or id of the user for whom a key with the role `user` or `personal` acts.
    #[serde(with = "types::NameOrId")]
    pub user: String,
    /// Not in Headscale: a description of the key's purpose.
    pub description: String,
}

/// `POST /apikey`. The answer is the only place where the whole key appears.
pub(crate) async fn create(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(request): StrictJson<CreateApiKeyRequest>,
) -> Result<Reply<OneApiKey>, ApiError> {
    let name = if request.role.is_empty() { "admin".to_owned() } else { request.role.replace('-', "_") };
    let name = if name == "auditor" { "read_only" } else { &name };
    let role = ApiKeyRole::ALL.into_iter().find(|role| role.name() == name).ok_or_else(|| {
        let names = ApiKeyRole::ALL.map(ApiKeyRole::name).join(", ");
        ApiError::invalid(format!("role is {:?}; it must be one of {names}", request.role))
    })?;
    let user = match (role.has_user(), request.user.trim()) {
        (true, "") => {
            return Err(ApiError::invalid(format!(
                "a key with the role {name} requires a user: specify a name or an id"
            )));
        }
        (true, text) => Some(users::find(&*api.current().await?, text)?.id),
        (false, "") => None,
        (false, _) => return Err(ApiError::invalid("only a key with the role user or personal can have a user")),
    };
    let expiration = request.expiration.unwrap_or_else(|| api.now().after(LIFE));
    if expiration <= api.now() {
        return Err(ApiError::invalid("the expiration is in the past"));
    }
    let (expiration, description) = (Some(expiration), request.description);
    let key = state_machine::ApiKey { role, user, expiration, description, ..state_machine::ApiKey::default() };
    Ok(Reply(OneApiKey { api_key: new_keys::create_api_key(&api, &caller, key).await?.text }))
}

/// Selects an API key by prefix (in any of its forms) or by id, but not both.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct SelectApiKeyRequest {
    pub prefix: String,
    #[serde(with = "types::NameOrId")]
    pub id: String,
}

/// `POST /apikey/expire`.
pub(crate) async fn expire(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(which): Json<SelectApiKeyRequest>,
) -> Result<Reply<WithWarnings<Empty>>, ApiError> {
    let prefix = find(&*api.current().await?, &which.prefix, &which.id)?;
    end(&api, &caller, &prefix, Command::ExpireApiKey { prefix: prefix.clone() }).await
}

/// Selects an API key by id instead of by prefix.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct DeleteApiKeyQuery {
    id: String,
}

/// `DELETE /apikey/{prefix}?id=`; the prefix `-` means none.
pub(crate) async fn delete(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(prefix): Path<String>,
    query: Query<DeleteApiKeyQuery>,
) -> Result<Reply<WithWarnings<Empty>>, ApiError> {
    let id = &query.id;
    let prefix = if prefix == "-" || !id.is_empty() { "" } else { prefix.as_str() };
    remove(&api, &caller, &SelectApiKeyRequest { prefix: prefix.to_owned(), id: id.to_owned() }).await
}

/// Deletes the key that is meant.
pub(crate) async fn remove(
    api: &Api,
    caller: &Caller,
    which: &SelectApiKeyRequest,
) -> Result<Reply<WithWarnings<Empty>>, ApiError> {
    let prefix = find(&*api.current().await?, &which.prefix, &which.id)?;
    end(api, caller, &prefix, Command::DeleteApiKey { prefix: prefix.clone() }).await
}

/// Expires or deletes a key, and names the keys and nodes that were created with it, also through other keys.
pub(super) async fn end(
    api: &Api,
    caller: &Caller,
    prefix: &str,
    command: Command,
) -> Result<Reply<WithWarnings<Empty>>, ApiError> {
    let id = api.current().await?.api_key_by_prefix(prefix).map(|key| key.id);
    api.propose(caller, command).await?;
    let state = api.written();
    let warnings =
        remaining_keys::all_from(&state, "this key", |origin| id.is_some_and(|id| origin.api_keys.contains(&id)));
    Ok(Reply(WithWarnings { reply: Empty {}, warnings }))
}

fn find(state: &State, prefix: &str, id: &str) -> Result<String, ApiError> {
    let id = if id == "0" { "" } else { id };
    let key = match (prefix, id) {
        ("", "") => {
            return Err(ApiError::invalid(
                "no key was specified: provide its id or its prefix; see: hsraft apikeys list",
            ));
        }
        ("", id) => state.api_keys().get(&ApiKeyId(number("API key", id)?)),
        (prefix, "") => state.api_key_by_prefix(key_format::public_prefix(API, prefix)),
        _ => return Err(ApiError::invalid("specify either the id or the prefix of the key, not both")),
    };
    let named = if prefix.is_empty() { id } else { key_format::public_prefix(API, prefix) };
    key.map(|key| key.prefix.clone()).ok_or_else(|| ApiError::not_found(format!("API key {named:?} not found")))
}
