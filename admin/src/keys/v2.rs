//! Keys that let nodes in, OAuth clients and federated identities.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use api::{
    Empty,
    key_format::API,
    types::{KeyCreator, Time, WithWarnings},
};
use axum::{Extension, Json as Reply, http::HeaderMap};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use state_machine::{ApiKey, ApiKeyRole, Command, Federation, PreAuthKey, State, Timestamp, access::Scope};

use super::{api_keys, appended_attributes::AppendedAttributes, new_keys, pre_auth_keys};
use crate::{
    caller::Caller,
    context::Api,
    etag::{self, Etag},
    federation::{rules, spent_keys},
    oauth::{CLIENT, CLIENTS_OWN},
    permission::{scope_name, write},
    request::{Json, Path, Query, Shared, StrictJson, agent},
    status::ApiError,
};

/// Default lifetime of an auth key: 90 days, as Tailscale's.
const LIFE_SECS: u64 = 90 * 24 * 3600;

/// As long as an access token.
const WORKLOAD_LIFE_SECS: u64 = 3600;

/// How much of an unknown id an error shows: no kind of key has its secret that early.
const SHOWN_CHARS: usize = API.len() + api::key_format::PREFIX_LEN;

/// An auth key, OAuth client, federated identity or API key.
#[derive(Debug, Default, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "TailscaleKey")]
pub struct Key {
    id: String,
    #[schemars(extend("enum" = ["auth", "client", "federated", "api"]))]
    key_type: &'static str,
    /// The secret. It is returned only when the key is created.
    #[serde(skip_serializing_if = "String::is_empty")]
    key: String,
    /// An OAuth client's secret in the form that `tailscale up --auth-key` accepts. It is returned together with `key`.
    #[serde(skip_serializing_if = "String::is_empty")]
    auth_key: String,
    description: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    expiry_seconds: Option<u64>,
    #[schemars(with = "Time")]
    created: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    expires: Option<String>,
    /// Whether the key has been used up or has expired.
    invalid: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    capabilities: Option<Capabilities>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    scopes: BTreeSet<String>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    tags: BTreeSet<String>,
    /// The user whom the key belongs to, or who created the client.
    #[serde(skip_serializing_if = "String::is_empty")]
    user_id: String,
    /// The issuer whose ID tokens a federated identity accepts.
    #[serde(skip_serializing_if = "String::is_empty")]
    issuer: String,
    /// The pattern for the `sub` claim of those tokens.
    #[serde(skip_serializing_if = "String::is_empty")]
    subject: String,
    /// The value that their `aud` claim must have.
    #[serde(skip_serializing_if = "String::is_empty")]
    audience: String,
    /// Patterns for their other claims, by name.
    #[serde(skip_serializing_if = "Option::is_none")]
    custom_claim_rules: Option<BTreeMap<String, String>>,
    /// Not in Tailscale: the issuer's public keys as the text of a JWK set, if they are not fetched.
    #[serde(skip_serializing_if = "Option::is_none")]
    jwks: Option<String>,
    /// Not in Tailscale: the creator of the key.
    #[serde(skip_serializing_if = "Option::is_none")]
    created_by: Option<KeyCreator>,
}

/// The capabilities of an auth key.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "KeyCapabilities")]
pub struct Capabilities {
    devices: Devices,
}

/// The capabilities that apply to devices.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(default)]
#[schemars(inline)]
struct Devices {
    create: Create,
}

/// The options for devices that register with the key.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(default)]
#[schemars(inline)]
struct Create {
    reusable: bool,
    ephemeral: bool,
    preauthorized: bool,
    #[schemars(with = "Option<Vec<String>>")]
    tags: BTreeSet<String>,
}

/// The requested lifetime of a key. Earlier releases stamped the creation after the expiry was computed, so the
/// difference is slightly shorter; programs that compare it with their request would create the key again.
fn life_secs(span: Duration) -> u64 {
    let millis = u64::try_from(span.as_millis()).unwrap_or(u64::MAX - MOMENT_MS);
    let minutes = (millis + MOMENT_MS) / 60_000 * 60;
    if minutes * 1000 >= millis && !millis.is_multiple_of(1000) { minutes } else { millis.div_ceil(1000) }
}

/// Longer than a change takes.
const MOMENT_MS: u64 = 10_000;

fn of_auth(state: &State, key: &PreAuthKey, now: Timestamp) -> Key {
    let create = Create {
        reusable: key.reusable,
        ephemeral: key.ephemeral,
        preauthorized: !key.not_preauthorized && !key.self_service,
        tags: key.tags.clone(),
    };
    Key {
        id: key.prefix.clone(),
        key_type: "auth",
        description: key.description.clone(),
        expiry_seconds: key.expiration.map(|expiration| life_secs(expiration.since(key.created_at))),
        created: key.created_at.to_string(),
        expires: key.expiration.map(|expiration| expiration.to_string()),
        invalid: is_over(key.expiration, now) || (key.used && !key.reusable),
        capabilities: Some(Capabilities { devices: Devices { create } }),
        tags: key.tags.clone(),
        user_id: key.user.map(|user| user.to_string()).unwrap_or_default(),
        created_by: new_keys::creator(state, &key.creator),
        ..Key::default()
    }
}

fn of_api(state: &State, key: &ApiKey, now: Timestamp) -> Key {
    let creator = key.creator.as_ref().filter(|_| !key.scopes.is_empty()).and_then(|creator| creator.user);
    let of_type = match key.federation.clone() {
        Some(Federation { issuer, subject, audience, claims, keys }) => {
            let custom_claim_rules = Some(claims);
            Key { key_type: "federated", issuer, subject, audience, custom_claim_rules, jwks: keys, ..Key::default() }
        }
        None => Key { key_type: if key.scopes.is_empty() { "api" } else { "client" }, ..Key::default() },
    };
    Key {
        id: key.prefix.clone(),
        description: key.description.clone(),
        created: key.created_at.to_string(),
        expires: key.expiration.map(|expiration| expiration.to_string()),
        invalid: is_over(key.expiration, now),
        scopes: key.scopes.clone(),
        tags: key.tags.clone(),
        user_id: key.user.or(creator).map(|user| user.to_string()).unwrap_or_default(),
        created_by: new_keys::creator(state, &key.creator),
        ..of_type
    }
}

fn is_over(expiration: Option<Timestamp>, now: Timestamp) -> bool {
    expiration.is_some_and(|expiration| expiration <= now)
}

/// The state of a caller with limited rights has only its keys.
fn may_see(caller: &Caller, key: &Key) -> bool {
    let scope = match key.key_type {
        "auth" => Scope::AuthKeys,
        "client" | "federated" => Scope::OauthClients,
        _ => Scope::ApiKeys,
    };
    caller.rights.is_limited() || caller.rights.read.has(scope)
}

fn find(state: &State, id: &str, now: Timestamp) -> Option<Key> {
    let auth = state.pre_auth_key_by_prefix(id).map(|key| of_auth(state, key, now));
    auth.or_else(|| state.api_key_by_prefix(id).map(|key| of_api(state, key, now)))
}

fn missing(id: &str) -> ApiError {
    // It may be a whole key.
    ApiError::not_found(format!("key not found: {:?}", id.chars().take(SHOWN_CHARS).collect::<String>()))
}

/// A list of keys.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "TailscaleKeys")]
pub struct Keys {
    keys: Vec<Key>,
}

/// Options for listing keys.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct KeyListQuery {
    /// Include expired and used keys.
    all: bool,
}

/// `GET keys`.
pub async fn list(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    query: Query<KeyListQuery>,
) -> Result<Reply<Keys>, ApiError> {
    let (state, now) = (api.read(&query).await?, api.now());
    let auth = state.pre_auth_keys().values().map(|key| of_auth(&state, key, now));
    let keys = auth.chain(state.api_keys().values().map(|key| of_api(&state, key, now)));
    let shown = |key: &Key| may_see(&caller, key) && (query.all || !key.invalid);
    Ok(Reply(Keys { keys: keys.filter(shown).collect() }))
}

/// `GET keys/{id}`.
pub async fn one(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path((_, id)): Path<(String, String)>,
    headers: HeaderMap,
    query: Query,
) -> Result<(Option<Etag>, Reply<Key>), ApiError> {
    let state = api.read(&query).await?;
    let mut key = find(&state, &id, api.now()).filter(|key| may_see(&caller, key)).ok_or_else(|| missing(&id))?;
    // Tailscale has the tags of an auth key only in its capabilities.
    if key.capabilities.is_some() && agent::is_terraform(&headers) {
        key.tags.clear();
    }
    Ok(((!key.scopes.is_empty()).then(|| etag::of(state.api_key_version(&id))), Reply(key)))
}

/// `DELETE keys/{id}`.
pub async fn delete(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path((_, id)): Path<(String, String)>,
) -> Result<Reply<WithWarnings<Empty>>, ApiError> {
    let state = api.current().await?;
    let key = find(&state, &id, api.now()).filter(|key| may_see(&caller, key));
    key.ok_or_else(|| missing(&id))?;
    let Some(key) = state.pre_auth_key_by_prefix(&id) else {
        return api_keys::end(&api, &caller, &id, Command::DeleteApiKey { prefix: id.clone() }).await;
    };
    pre_auth_keys::end(&api, &caller, key.id, Command::DeletePreAuthKey { id: key.id }).await
}

/// `PUT keys/{id}`: replaces the options of an OAuth client or federated identity. Its tokens lose at once what it loses.
pub async fn change(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path((_, id)): Path<(String, String)>,
    headers: HeaderMap,
    Json(request): StrictJson<CreateKeyRequest>,
) -> Result<Reply<Key>, ApiError> {
    let required = etag::required(&headers)?;
    // The command contains the stored fields that the request omits.
    let compute =
        |state: &State| Ok((update(&api, &caller, state, &id, request.clone())?, Some(state.api_key_version(&id))));
    match required {
        Some(_) => api.ask(&caller, compute(&*api.current().await?)?.0, required).await??,
        None => api.propose_computed(&caller, compute).await?,
    };
    shown(&api, &id, String::new())
}

fn update(api: &Api, caller: &Caller, state: &State, id: &str, request: CreateKeyRequest) -> Result<Command, ApiError> {
    let known = find(state, id, api.now()).filter(|key| may_see(caller, key)).ok_or_else(|| missing(id))?;
    if !["client", "federated"].contains(&known.key_type) {
        return Err(ApiError::invalid(format!(
            "only OAuth clients and federated identities can be changed: create another key, then delete {id}"
        )));
    }
    let stored = state.api_key_by_prefix(id).and_then(|key| key.federation.as_ref());
    let is_other_type = !request.key_type.is_empty() && (request.key_type == "federated") != stored.is_some();
    refuse_if(is_other_type, "keyType", "the type of a key cannot be changed; create another key")?;
    let federation = match stored {
        Some(stored) => Some(request.federation(stored)?),
        None => request.refuse_federation().map(|()| None)?,
    };
    refuse_if(request.expiry_seconds != 0, "expirySeconds", "the expiry of a client cannot be changed")?;
    let ApiKey { role, scopes, tags, description, .. } = requested_client(caller, request)?;
    Ok(Command::UpdateApiKey { prefix: id.to_owned(), role, scopes, tags, description, federation })
}

/// The options of a new key.
#[derive(Clone, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct CreateKeyRequest {
    /// `auth` (the default), `client` or `federated`.
    key_type: String,
    capabilities: Capabilities,
    #[schemars(range(min = 0))]
    expiry_seconds: i64,
    description: String,
    #[schemars(with = "Option<Vec<String>>")]
    scopes: BTreeSet<String>,
    #[schemars(with = "Option<Vec<String>>")]
    tags: BTreeSet<String>,
    /// For a federated identity: the `iss` claim of its ID tokens, an https URL unless `jwks` is set.
    issuer: String,
    /// A pattern for the `sub` claim, in which `*` matches any characters.
    subject: String,
    /// The value that the `aud` claim must have. If empty, it is generated, or kept in an update.
    audience: String,
    /// Patterns for other claims, by name. Dots in a name also select nested claims.
    #[schemars(with = "Option<BTreeMap<String, String>>")]
    custom_claim_rules: BTreeMap<String, String>,
    /// Not in Tailscale: the issuer's public keys as the text of a JWK set, which are then not fetched. An update keeps
    /// the keys if this is absent, and removes them if it is empty.
    jwks: Option<String>,
}

impl CreateKeyRequest {
    /// Tailscale's API library knows nothing of `jwks`, so its updates must not remove the keys.
    fn federation(&self, stored: &Federation) -> Result<Federation, ApiError> {
        rules::checked(
            Federation {
                issuer: self.issuer.clone(),
                subject: self.subject.clone(),
                audience: if self.audience.is_empty() { &stored.audience } else { &self.audience }.clone(),
                claims: self.custom_claim_rules.clone(),
                keys: self.jwks.clone().or_else(|| stored.keys.clone()).filter(|keys| !keys.is_empty()),
            },
            stored,
        )
    }

    /// On a key with a secret these fields would restrict nothing.
    fn refuse_federation(&self) -> Result<(), ApiError> {
        let fields = [
            ("issuer", self.issuer.is_empty()),
            ("subject", self.subject.is_empty()),
            ("audience", self.audience.is_empty()),
            ("customClaimRules", self.custom_claim_rules.is_empty()),
            ("jwks", self.jwks.as_ref().is_none_or(String::is_empty)),
        ];
        let why = "only a key with the keyType federated has this field";
        fields.into_iter().try_for_each(|(field, is_empty)| refuse_if(!is_empty, field, why))
    }
}

/// `POST keys`.
pub async fn create(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    attributes: AppendedAttributes,
    Json(request): StrictJson<CreateKeyRequest>,
) -> Result<Reply<Key>, ApiError> {
    if request.key_type != "federated" {
        request.refuse_federation()?;
    }
    match request.key_type.as_str() {
        "" | "auth" => create_auth(&api, &caller, request, attributes).await,
        "client" | "federated" if attributes != AppendedAttributes::default() => {
            Err(ApiError::invalid("ephemeral and preauthorized apply to auth keys, not to OAuth clients; omit them"))
        }
        "client" => create_client(&api, &caller, request).await,
        "federated" => create_federated(&api, &caller, request).await,
        other => Err(ApiError::invalid(format!("keyType is {other:?}; it must be auth, client or federated"))),
    }
}

/// The requested tags, or those of the client that calls.
fn tags(caller: &Caller, requested: BTreeSet<String>) -> BTreeSet<String> {
    if requested.is_empty() { caller.rights.client_tags.clone().unwrap_or_default() } else { requested }
}

/// A field that belongs to the other kind of key would be ignored.
fn refuse_if(is_given: bool, field: &str, why: &str) -> Result<(), ApiError> {
    if is_given { Err(ApiError::invalid(format!("{field}: {why}"))) } else { Ok(()) }
}

/// None for 0, which programs send when they mean no value.
fn lifetime(secs: i64) -> Result<Option<Duration>, ApiError> {
    let secs = u64::try_from(secs).map_err(|_| ApiError::invalid("expirySeconds must not be negative"))?;
    Ok((secs > 0).then(|| Duration::from_secs(secs)))
}

fn expiration(api: &Api, secs: i64) -> Result<Option<Timestamp>, ApiError> {
    Ok(lifetime(secs)?.map(|lifetime| api.now().after(lifetime)))
}

async fn create_auth(
    api: &Api,
    caller: &Caller,
    request: CreateKeyRequest,
    attributes: AppendedAttributes,
) -> Result<Reply<Key>, ApiError> {
    write(Scope::AuthKeys).delegated().admit(&caller.rights)?;
    let create = request.capabilities.devices.create;
    refuse_if(
        !request.scopes.is_empty(),
        "scopes",
        "an auth key has no scopes; to create an OAuth client, set keyType to client",
    )?;
    let has_other_tags = !request.tags.is_empty() && request.tags != create.tags;
    refuse_if(has_other_tags, "tags", "the tags of an auth key belong in capabilities.devices.create.tags")?;
    let tags = tags(caller, create.tags);
    let user = caller.rights.person.filter(|_| tags.is_empty());
    if tags.is_empty() && user.is_none() {
        return Err(ApiError::invalid(
            "tailnet-owned auth key must have tags set: this credential has no user; to create a key for a user, use a \
             personal API key, or run: hsraft preauthkeys create --user NAME",
        ));
    }
    // A workload must not turn its short-lived token into a lasting secret, unless it may create OAuth clients anyway.
    let is_workload = caller.credential.as_ref().is_some_and(|credential| credential.federation.is_some());
    let limit = (is_workload && !caller.rights.write.has(Scope::OauthClients)).then_some(WORKLOAD_LIFE_SECS);
    refuse_if(
        limit.is_some_and(|limit| request.expiry_seconds > limit.cast_signed()),
        "expirySeconds",
        "the auth key of a federated identity can be valid for an hour at most, unless it has the scope oauth_keys",
    )?;
    let preauthorized = attributes.preauthorized.unwrap_or(create.preauthorized);
    if preauthorized {
        pre_auth_keys::check_may_preauthorize(caller, user)?;
    }
    let (now, requested) = (api.now(), lifetime(request.expiry_seconds)?);
    let key = PreAuthKey {
        user,
        reusable: create.reusable,
        ephemeral: attributes.ephemeral.unwrap_or(create.ephemeral),
        not_preauthorized: !preauthorized,
        tags,
        created_at: now,
        expiration: Some(now.after(requested.unwrap_or(Duration::from_secs(limit.unwrap_or(LIFE_SECS))))),
        description: request.description,
        ..PreAuthKey::default()
    };
    let fresh = new_keys::create_pre_auth_key(api, caller, key).await?;
    if is_workload {
        spent_keys::sweep(api);
    }
    shown(api, &fresh.prefix, fresh.text)
}

/// A client without its secret.
fn requested_client(caller: &Caller, request: CreateKeyRequest) -> Result<ApiKey, ApiError> {
    write(Scope::OauthClients).admit(&caller.rights)?;
    refuse_if(
        request.capabilities != Capabilities::default(),
        "capabilities",
        "an OAuth client has scopes and tags instead",
    )?;
    let scopes = request.scopes.iter().map(|name| scope_name(name));
    let scopes = scopes.collect::<Result<BTreeSet<String>, ApiError>>()?;
    if scopes.is_empty() {
        return Err(ApiError::invalid("scopes is empty; a client without scopes has no access"));
    }
    let tags = tags(caller, request.tags);
    if tags.is_empty() && ["auth_keys", "devices:core"].iter().any(|name| scopes.contains(*name)) {
        return Err(ApiError::invalid(
            "the scopes auth_keys and devices:core require at least one tag, which is applied to the keys that the \
             client creates",
        ));
    }
    let role = ApiKeyRole::of_scopes(&scopes);
    Ok(ApiKey { role, scopes, tags, description: request.description, ..ApiKey::default() })
}

async fn create_client(api: &Api, caller: &Caller, request: CreateKeyRequest) -> Result<Reply<Key>, ApiError> {
    let key = ApiKey { expiration: expiration(api, request.expiry_seconds)?, ..requested_client(caller, request)? };
    let makes_keys = key.scopes.iter().any(|scope| ["all", "auth_keys"].contains(&scope.as_str()));
    let fresh = new_keys::create_api_key(api, caller, key).await?;
    let Reply(mut key) = shown(api, &fresh.prefix, fresh.text.replacen(API, CLIENT, 1))?;
    if makes_keys {
        let server = api.backend.latest().settings().server_url.trim_end_matches('/').to_owned();
        key.auth_key = format!("{}?baseURL={server}", fresh.text.replacen(API, CLIENTS_OWN, 1));
    }
    Ok(Reply(key))
}

/// Whoever may create an OAuth client with these scopes and tags may create it.
async fn create_federated(api: &Api, caller: &Caller, request: CreateKeyRequest) -> Result<Reply<Key>, ApiError> {
    let defaults = Federation { audience: unique_audience(api), ..Federation::default() };
    let (federation, expiry_secs) = (request.federation(&defaults), request.expiry_seconds);
    let client = requested_client(caller, request)?;
    let key = ApiKey { federation: Some(federation?), expiration: expiration(api, expiry_secs)?, ..client };
    // The secret is never shown, and never accepted.
    shown(api, &new_keys::create_api_key(api, caller, key).await?.prefix, String::new())
}

/// An audience of its own makes the tokens for one identity useless for every other identity and service.
fn unique_audience(api: &Api) -> String {
    format!("hsraft/{}", api::key_format::letters(api::key_format::PREFIX_LEN, &*api.options.random))
}

fn shown(api: &Api, id: &str, text: String) -> Result<Reply<Key>, ApiError> {
    let key = find(&api.written(), id, api.now()).ok_or_else(|| missing(id))?;
    Ok(Reply(Key { key: text, ..key }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_life_is_what_was_asked_for() {
        for (millis, secs) in [(7_775_999_980, 7_776_000), (7_775_991_001, 7_776_000), (3_600_000, 3_600)] {
            assert_eq!(life_secs(Duration::from_millis(millis)), secs);
        }
        for (millis, secs) in [(89_990, 90), (90_000, 90), (29_001, 30), (55_000, 55), (0, 0)] {
            assert_eq!(life_secs(Duration::from_millis(millis)), secs);
        }
    }
}
