//! OAuth client credentials (RFC 6749, 4.4): a client's id and secret for a token that lives an hour.
//!
//! A token is not written down anywhere: it carries the client's id, its end and its scopes, and an HMAC over them under a
//! key that every member derives from the cluster's own, together with the hash of the client's secret. So a token made
//! at one member is good at every other at once, making one costs the log nothing, and it ends with its client.
//! Federated identities get the same tokens, for an ID token instead of a secret (`federation`).

mod exchange;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    time::Duration,
};

use api::{key_format, secrets};
use axum::{
    Json as Reply,
    extract::{FromRequest, Request},
    http::{HeaderMap, HeaderName, StatusCode, header},
    response::{IntoResponse, Response},
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use limits::refused_keys::KeyKind;
use ring::hmac;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize, de::IgnoredAny};
use state_machine::{
    ApiKey, Timestamp,
    access::{Credential, Rights},
};

use crate::{
    auth::{self, AuthError},
    caller::Caller,
    context::Api,
    federation::{self, Workload},
    permission::scope_name,
    request::{RemoteAddress, Shared, Text, from_pairs, not_understood, pairs, parsed},
    route::{Route, routes},
    signature::{Input, Output, Signature},
    status::ApiError,
};

/// What a token starts with.
pub const TOKEN: &str = secrets::OAUTH_TOKEN;

/// What a client's secret starts with; the rest is as in an API key.
pub const CLIENT: &str = secrets::OAUTH_CLIENT;

/// The same for Tailscale's clients, which take it for an auth key and fetch a key with it (`feature/oauthkey`).
pub const CLIENTS_OWN: &str = secrets::TAILSCALE_OAUTH_CLIENT;

pub const NOT_FOR_MEMBERS: &str = "this API key is restricted to the objects of its user and cannot use /api/v2";

/// How long a token is good: an hour, as Tailscale's.
const LIFE: Duration = Duration::from_secs(3600);

/// Longer tokens are never valid.
const TOKEN_BYTES_MAX: usize = 4096;

/// What a token says.
#[derive(Debug, Deserialize, Serialize)]
struct Claims {
    /// The client's id.
    k: String,
    /// When it ends, in milliseconds since 1970.
    e: u64,
    /// Scopes.
    s: BTreeSet<String>,
    /// Tags; empty for all that the client has.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    t: BTreeSet<String>,
    /// Who presented an ID token, if the client is a federated identity.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    w: Option<Workload>,
}

/// Needs no scope: its caller has no token yet.
pub(crate) const ROUTES: &[Route<()>] = routes! {
    POST "/api/v2/oauth/token" => token, (), "CreateAccessToken", "Exchange client credentials for a token that is valid for an hour";
    POST "/api/v2/oauth/token-exchange" => exchange::exchange, (), "ExchangeIdToken", "Exchange the OIDC token of a workload for a token of a federated identity";
};

/// An OAuth token request. The client credentials may be sent in the `Authorization` header instead.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
struct TokenRequest {
    /// Must be `client_credentials`.
    grant_type: String,
    client_id: String,
    client_secret: String,
    /// A space-separated subset of the client's scopes. The default is all of them.
    scope: String,
    /// A space-separated subset of the tags that the client may use. The default is all of them.
    tags: String,
    /// Ignored: a token is valid only for this cluster.
    #[serde(rename = "resource")]
    #[schemars(with = "String")]
    _resource: IgnoredAny,
    /// Ignored, like `resource`.
    #[serde(rename = "audience")]
    #[schemars(with = "String")]
    _audience: IgnoredAny,
    #[serde(flatten)]
    #[schemars(skip)]
    unknown: BTreeMap<String, IgnoredAny>,
}

/// From the query, and a form or JSON. Wherever a restriction stands, it is obeyed or refused.
impl<S: Sync> FromRequest<S> for TokenRequest {
    type Rejection = ApiError;

    async fn from_request(request: Request, state: &S) -> Result<Self, ApiError> {
        let mut all = pairs(request.uri().query().unwrap_or_default());
        all.extend(fields(request, state).await?);
        from_pairs(&all)
    }
}

/// The fields of a body that is a form or JSON.
pub(crate) async fn fields<S: Sync>(request: Request, state: &S) -> Result<BTreeMap<String, String>, ApiError> {
    let Text(body) = Text::from_request(request, state).await?;
    if body.trim_start().starts_with('{') { parsed(body.as_bytes(), false) } else { Ok(pairs(&body)) }
}

/// An unknown field may be meant as a restriction.
pub(crate) fn refuse_unknown(unknown: &BTreeMap<String, IgnoredAny>) -> Result<(), TokenError> {
    let refusal = |name: &String| TokenError::bad_request("invalid_request", not_understood("field", name).message());
    unknown.keys().next().map(refusal).map_or(Ok(()), Err)
}

impl Input for TokenRequest {
    fn describe(signature: &mut Signature<'_>) {
        signature.body::<TokenRequest>("application/x-www-form-urlencoded", false)["additionalProperties"] =
            false.into();
    }
}

/// An access token, as defined in RFC 6749, section 5.1.
#[derive(Serialize, JsonSchema)]
pub(crate) struct AccessToken {
    access_token: String,
    /// Always `Bearer`.
    token_type: &'static str,
    /// The lifetime of the token in seconds.
    expires_in: u64,
    /// The granted scopes, separated by spaces.
    scope: String,
}

/// An OAuth error, as defined in RFC 6749, section 5.2, with the additional fields that Tailscale API clients read.
#[derive(Serialize, JsonSchema)]
struct OauthProblem {
    error: &'static str,
    error_description: String,
    message: String,
    status: u16,
}

pub(crate) enum TokenError {
    Refused(StatusCode, &'static str, String),
    RateLimited(Duration),
}

impl TokenError {
    pub fn bad_request(error: &'static str, why: impl Into<String>) -> TokenError {
        TokenError::Refused(StatusCode::BAD_REQUEST, error, why.into())
    }

    pub fn invalid_client(why: &str) -> TokenError {
        TokenError::Refused(StatusCode::UNAUTHORIZED, "invalid_client", why.into())
    }
}

impl IntoResponse for TokenError {
    fn into_response(self) -> Response {
        match self {
            TokenError::Refused(status, error, message) => {
                let body = OauthProblem { error, error_description: message.clone(), message, status: status.as_u16() };
                (status, NO_STORE, Reply(body)).into_response()
            }
            TokenError::RateLimited(wait) => auth::too_many(wait),
        }
    }
}

impl Output for TokenError {
    fn describe(signature: &mut Signature<'_>) {
        for status in [StatusCode::BAD_REQUEST, StatusCode::UNAUTHORIZED, StatusCode::SERVICE_UNAVAILABLE] {
            signature.reply::<OauthProblem>(status, "application/json");
        }
    }
}

type NoStore = [(HeaderName, &'static str); 1];
const NO_STORE: NoStore = [(header::CACHE_CONTROL, "no-store")];

pub(crate) type TokenReply = (NoStore, Reply<AccessToken>);

/// `POST /oauth/token`.
async fn token(
    Shared(api): Shared<Api>,
    headers: HeaderMap,
    RemoteAddress(from): RemoteAddress,
    request: TokenRequest,
) -> Result<TokenReply, TokenError> {
    refuse_unknown(&request.unknown)?;
    if !matches!(request.grant_type.as_str(), "" | "client_credentials") {
        let why = "only grant_type client_credentials is supported";
        return Err(TokenError::bad_request("unsupported_grant_type", why));
    }
    let (id, secret) = auth::basic(&headers).unwrap_or((request.client_id, request.client_secret));
    let text = as_key(&secret);
    let (key, caller) = match auth::authenticate(&api, KeyKind::OauthSecret, &text, from, "/api/v2/oauth/token").await {
        Ok(found) => found,
        Err(AuthError::RateLimited(wait)) => return Err(TokenError::RateLimited(wait)),
        Err(_) => return Err(TokenError::invalid_client("unknown client, or wrong secret")),
    };
    // Tailscale's clients write something in its place. The secret says whose it is.
    let says_id = !id.is_empty() && !secret.starts_with(CLIENTS_OWN);
    if says_id && id != key.prefix && as_key(&id) != text {
        return Err(TokenError::invalid_client("the secret belongs to another client"));
    }
    // The first proof of a key of another server has just been written down.
    let key = api.backend.latest().api_key_by_prefix(&key.prefix).map_or(key, |key| (**key).clone());
    if caller.rights.is_limited() {
        let why = "this API key is restricted to certain objects, but a token cannot be restricted that way; use the \
                   key directly";
        return Err(TokenError::bad_request("unauthorized_client", why));
    }
    grant(&api, &key, &caller.rights, (&request.scope, &request.tags), None)
}

/// A token for a client that has proved itself, with the requested part of its scopes and tags.
pub(crate) fn grant(
    api: &Api,
    key: &ApiKey,
    rights: &Rights,
    (scopes, tags): (&str, &str),
    workload: Option<Workload>,
) -> Result<TokenReply, TokenError> {
    let scopes = granted_scopes(scopes, key, rights)?;
    let tags = granted_tags(api, tags, key, &scopes)?;
    let scope = scopes.iter().cloned().collect::<Vec<_>>().join(" ");
    let claims = Claims { k: key.prefix.clone(), e: api.now().after(LIFE).0, s: scopes, t: tags, w: workload };
    let access_token = made(api, key, &claims);
    Ok((NO_STORE, Reply(AccessToken { access_token, token_type: "Bearer", expires_in: LIFE.as_secs(), scope })))
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split([' ', ',']).filter(|word| !word.is_empty())
}

fn granted_scopes(wanted: &str, key: &ApiKey, rights: &Rights) -> Result<BTreeSet<String>, TokenError> {
    let invalid = |why: &str| TokenError::bad_request("invalid_scope", why);
    let wanted: Result<BTreeSet<String>, ApiError> = words(wanted).map(scope_name).collect();
    let wanted = wanted.map_err(|error| invalid(error.message()))?;
    if let Some(beyond) = wanted.iter().find(|scope| !rights.covers(&Rights::of_scopes([*scope]))) {
        return Err(invalid(&format!("this client does not have the scope {beyond}")));
    }
    Ok(if wanted.is_empty() { scopes_of(key, rights) } else { wanted })
}

fn granted_tags(
    api: &Api,
    wanted: &str,
    key: &ApiKey,
    scopes: &BTreeSet<String>,
) -> Result<BTreeSet<String>, TokenError> {
    let invalid = |why: String| Err(TokenError::bad_request("invalid_request", why));
    let wanted: BTreeSet<String> = words(wanted).map(str::to_owned).collect();
    if !wanted.is_empty() && scopes.contains("all") {
        return invalid("tags: a token with the scope all may use every tag; request fewer scopes".into());
    }
    match wanted.iter().find(|tag| !api.backend.latest().tags_include_or_own(&key.tags, tag)) {
        Some(beyond) => invalid(format!("tags: this client does not have {beyond:?}")),
        None => Ok(wanted),
    }
}

/// All that a key may do, as scopes.
fn scopes_of(key: &ApiKey, rights: &Rights) -> BTreeSet<String> {
    match (key.scopes.is_empty(), rights.is_admin()) {
        (false, _) => key.scopes.clone(),
        (true, true) => ["all".to_owned()].into(),
        (true, false) => rights.write.names().into_iter().chain(["all:read"]).map(str::to_owned).collect(),
    }
}

/// A client's secret is an API key by another name.
fn as_key(secret: &str) -> String {
    match [CLIENT, CLIENTS_OWN].iter().find_map(|kind| secret.strip_prefix(kind)) {
        Some(rest) => format!("{}{rest}", key_format::API),
        None => secret.to_owned(),
    }
}

fn made(api: &Api, key: &ApiKey, claims: &Claims) -> String {
    let claims = URL_SAFE_NO_PAD.encode(serde_json::to_vec(claims).expect("texts and a number"));
    let mac = hmac::sign(&hmac_key(&api.signing_key()), &signed(&claims, key));
    format!("{TOKEN}{claims}.{}", URL_SAFE_NO_PAD.encode(mac))
}

/// What the HMAC covers: another secret under the same id, and the token is void.
fn signed(claims: &str, key: &ApiKey) -> Vec<u8> {
    let rules = key.federation.as_ref().map(federation::bound_rules).unwrap_or_default();
    [claims.as_bytes(), b".", &key.secret_sha256, &rules].concat()
}

fn hmac_key(token_key: &[u8; 32]) -> hmac::Key {
    hmac::Key::new(hmac::HMAC_SHA256, token_key)
}

/// Who calls with a token, and what they may.
pub(crate) async fn prove(api: &Api, text: &str, from: Option<IpAddr>) -> Result<Caller, AuthError> {
    let Some((key, claims)) = read(api, text, from).await else { return Err(auth::record_failure(api, from)) };

    let name = match (&key.federation, &claims.w) {
        (None, None) => format!("oauth client {}", key.prefix),
        (Some(federation), Some(workload)) if workload.is_accepted_by(federation) => workload.caller_name(&key.prefix),
        _ => return Err(AuthError::InvalidKey),
    };
    let by = match from {
        Some(from) => format!("{name} from {}", from.to_canonical()),
        None => name,
    };
    let credential = Credential { scopes: Some(claims.s), tags: claims.t, ..Credential::of_key(&key) };
    let rights = credential.rights_in(&api.backend.latest(), api.now()).ok_or(AuthError::InvalidKey)?;
    Ok(Caller::new(by, Some(credential), rights))
}

async fn read(api: &Api, text: &str, from: Option<IpAddr>) -> Option<(ApiKey, Claims)> {
    let (encoded, mac) = text.strip_prefix(TOKEN).filter(|_| text.len() <= TOKEN_BYTES_MAX)?.split_once('.')?;
    let claims: Claims = serde_json::from_slice(&URL_SAFE_NO_PAD.decode(encoded).ok()?).ok()?;
    let key = auth::key_by_prefix(api, &claims.k, from).await?;
    let mac = URL_SAFE_NO_PAD.decode(mac).ok()?;
    hmac::verify(&hmac_key(&api.signing_key()), &signed(encoded, &key), &mac).ok()?;
    let now = api.now();
    let over = Timestamp(claims.e) <= now || key.expiration.is_some_and(|expiration| expiration <= now);
    (!over).then_some((key, claims))
}
