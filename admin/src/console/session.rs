//! `/api/v1/cluster/session`: signing in once, for every member.
//!
//! A session is written down nowhere: it names an API key and its own end, under an HMAC whose key all members have. Each
//! use looks the API key up, so a session ends with it and has never more than its role. The cookie is read by this path
//! alone: no other site can make a browser change anything with it.

use std::{net::IpAddr, time::Duration};

use api::{
    Empty,
    key_format::API,
    types::{Managed, Time},
    version,
};
use axum::{
    Json as Reply,
    http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use ring::hmac;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use state_machine::{ApiKey, ApiKeyRole, Command, MemberState, Role, SignInRules, State, Timestamp, codes};

use super::Named;
use crate::{
    Api, QUORUM_TIMEOUT,
    access::Rights,
    auth::{self, AuthError},
    openapi::{Output, Signature},
    refused_keys::KeyKind,
    request::{RemoteAddress, Shared, StrictJson},
    route::{Route, routes},
    status::ApiError,
    users,
};

/// What a session's text starts with.
const TOKEN: &str = api::secrets::CONSOLE_SESSION;
/// Longer texts are never valid.
const TOKEN_BYTES_MAX: usize = 4_096;
/// A working day. The page renews it as long as it is open and its API key holds.
pub const LIFE: Duration = Duration::from_secs(12 * 3600);

const PATH: &str = "/api/v1/cluster/session";
const COOKIE: &str = "hsraft_console";

/// What a session says.
#[derive(Debug, Deserialize, Serialize)]
struct Claims {
    /// The prefix of its API key.
    k: String,
    /// When it ends, in milliseconds since 1970.
    e: u64,
}

/// A console session and the data that the console needs to start.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct Session {
    token: String,
    #[serde(with = "Time")]
    expires_at: Timestamp,
    #[schemars(extend("enum" = ["admin", "network_admin", "it_admin", "delegated_admin", "read_only", "user"]))]
    role: &'static str,
    rights: SessionRights,
    /// The display name of the signed-in caller.
    name: String,
    /// The user for whom the session acts.
    user: Option<Named>,
    #[serde(with = "Time")]
    now: Timestamp,
    server_url: String,
    key_prefix: String,
    provider_url: Option<String>,
    version: String,
    members: Vec<MemberUrl>,
}

/// The permissions of a session, which determine the actions that the console offers.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct SessionRights {
    role: Role,
    /// The scopes that the session may read for all objects.
    read: Vec<&'static str>,
    write: Vec<&'static str>,
    /// Whether the session may rename, delete and expire its user's nodes, and create pre-auth keys for that user.
    self_service: bool,
    manages: Option<Managed>,
}

/// The URL at which browsers can reach a member.
#[derive(Serialize, JsonSchema)]
struct MemberUrl {
    name: String,
    url: String,
}

/// Who acts with a key, as the audit log has it.
pub fn caller_name(key: &ApiKey, from: Option<IpAddr>) -> String {
    let name = key.person().map_or_else(|| format!("api key {}", key.prefix), |person| format!("oidc {person}"));
    match from {
        Some(from) => format!("{name} from {}", from.to_canonical()),
        None => name,
    }
}

/// The value of `Set-Cookie` that signs a browser in with this key.
pub fn cookie_for(keys: &crate::TokenKeys, state: &State, key: &ApiKey, now: Timestamp) -> String {
    cookie_line(state, &token(&keys.signing(state), key, now.after(LIFE)))
}

/// These check the credential themselves.
pub(crate) const ROUTES: &[Route<()>] = routes! {
    POST "/api/v1/cluster/session" => open, (), "OpenSession", "Exchange an API key for a 12-hour session that is valid on every member";
    GET "/api/v1/cluster/session" => renew, (), "RenewSession", "Renew a session";
    DELETE "/api/v1/cluster/session" => close, (), "CloseSession", "End a session and delete its browser cookie";
};

/// The response when the caller is not signed in. It is JSON, unlike the plain-text 401 response of other paths.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct SignedOut {
    message: &'static str,
    hsr: String,
    why: &'static str,
    next: &'static str,
    /// The URL for signing in through the identity provider, if that is enabled.
    provider_url: Option<String>,
}

enum SessionError {
    SignedOut(SignedOut),
    RateLimited(Duration),
    Forbidden(ApiError),
}

impl IntoResponse for SessionError {
    fn into_response(self) -> Response {
        match self {
            SessionError::SignedOut(body) => {
                (StatusCode::UNAUTHORIZED, [(header::CACHE_CONTROL, "no-store")], Reply(body)).into_response()
            }
            SessionError::RateLimited(wait) => auth::too_many(wait),
            SessionError::Forbidden(error) => error.into_response(),
        }
    }
}

impl Output for SessionError {
    fn describe(signature: &mut Signature<'_>) {
        signature.reply::<SignedOut>(StatusCode::UNAUTHORIZED, "application/json");
    }
}

type SessionReply = Result<([(HeaderName, HeaderValue); 2], Reply<Session>), SessionError>;

/// `POST`: a session for an API key, with all its rights.
async fn open(
    Shared(api): Shared<Api>,
    headers: HeaderMap,
    RemoteAddress(from): RemoteAddress,
    _: StrictJson<Empty>,
) -> SessionReply {
    let text = auth::bearer(&headers).unwrap_or_default();
    answer(&api, auth::authenticate(&api, KeyKind::ApiKey, text, from, PATH).await.map(|(key, _)| key))
}

/// `GET`: a new session for one that still holds, by its text or by the cookie.
async fn renew(Shared(api): Shared<Api>, headers: HeaderMap, RemoteAddress(from): RemoteAddress) -> SessionReply {
    let texts = [auth::bearer(&headers), cookie(&headers)];
    let mut denied = AuthError::InvalidKey;
    for text in texts.into_iter().flatten().filter(|text| !text.is_empty()) {
        match auth::authenticate(&api, KeyKind::ApiKey, text, from, PATH).await {
            Ok((key, _)) => return answer(&api, Ok(key)),
            Err(error) => denied = error,
        }
    }
    answer(&api, Err(denied))
}

/// `DELETE`: the browser forgets its cookie, and a key that was made for this session expires.
async fn close(
    Shared(api): Shared<Api>,
    headers: HeaderMap,
    RemoteAddress(from): RemoteAddress,
) -> ([(HeaderName, String); 1], Reply<Empty>) {
    let text = auth::bearer(&headers).unwrap_or_default();
    if is_session(text)
        && let Ok((key, caller)) = auth::authenticate(&api, KeyKind::ApiKey, text, from, PATH).await
        && key.person().is_some()
    {
        // Every role may end its own session. Without a quorum the cookie has to go all the same.
        let expired = api.backend.propose(&caller.by, Command::ExpireApiKey { prefix: key.prefix });
        if !matches!(tokio::time::timeout(QUORUM_TIMEOUT, expired).await, Ok(Ok(Ok(_)))) {
            tracing::warn!(by = caller.by, "cannot end a session; it remains valid until its API key expires");
        }
    }
    let gone = format!("{}; Max-Age=0", cookie_line(&api.backend.latest(), ""));
    ([(header::SET_COOKIE, gone)], Reply(Empty {}))
}

fn answer(api: &Api, proved: Result<ApiKey, AuthError>) -> SessionReply {
    let key = proved.map_err(|error| match error {
        AuthError::InvalidKey => signed_out(api),
        AuthError::RateLimited(wait) => SessionError::RateLimited(wait),
        AuthError::Forbidden(error) => SessionError::Forbidden(error),
    })?;
    if !key.scopes.is_empty() {
        return Err(SessionError::Forbidden(ApiError::forbidden("an OAuth client cannot sign in; use an API key")));
    }
    let (state, now) = (api.backend.latest(), api.now());
    // The first use of a key of another server has just stored its hash.
    let key = state.api_key_by_prefix(&key.prefix).map_or(key, |key| (**key).clone());
    let rights = Rights::of_valid_key(&state, &key, now).ok_or_else(|| signed_out(api))?;
    let user = key.user.and_then(|id| state.user(id));
    let role = match key.role {
        ApiKeyRole::Admin => Role::Admin,
        ApiKeyRole::NetworkAdmin => Role::NetworkAdmin,
        ApiKeyRole::ItAdmin => Role::ItAdmin,
        ApiKeyRole::ReadOnly => Role::Auditor,
        ApiKeyRole::User => Role::Member,
        ApiKeyRole::Personal => user.map(|user| user.role).unwrap_or_default(),
    };
    let end = now.after(LIFE);
    let end = key.expiration.map_or(end, |expiration| expiration.min(end));
    let token = token(&api.signing_key(), &key, end);
    let active = state.members().values().filter(|member| member.state == MemberState::Active);
    let session = Session {
        expires_at: end,
        role: match role {
            Role::Owner | Role::Admin => "admin",
            Role::NetworkAdmin => "network_admin",
            Role::ItAdmin => "it_admin",
            Role::DelegatedAdmin => "delegated_admin",
            Role::Auditor => "read_only",
            Role::Member => "user",
        },
        rights: SessionRights {
            role,
            read: rights.read.names(),
            write: rights.write.names(),
            self_service: rights.own.is_some(),
            manages: user.and_then(|user| users::view(user).manages).filter(|_| rights.delegation.is_some()),
        },
        name: key.person().map_or_else(|| format!("{API}{}", key.prefix), Into::into),
        key_prefix: format!("{API}{}", key.prefix),
        provider_url: provider_url(api),
        user: user.map(|user| Named::user(user)),
        now,
        server_url: state.settings().server_url.clone(),
        version: version::this().hsraft,
        members: active.map(|one| MemberUrl { name: one.name.clone(), url: one.client_url.clone() }).collect(),
        token,
    };
    let headers = [
        (header::SET_COOKIE, HeaderValue::from_str(&cookie_line(&state, &session.token)).expect("letters and digits")),
        (header::CACHE_CONTROL, HeaderValue::from_static("no-store")),
    ];
    Ok((headers, Reply(session)))
}

/// Whether anybody can sign in through the login provider. `by_file` counts until the cluster has its own rules.
pub fn has_people(state: &State, by_file: bool) -> bool {
    let by_rules = |rules: &SignInRules| rules.roles().iter().any(|(_, people)| !people.is_empty());
    state.settings().oidc.as_ref().map_or(by_file, by_rules)
        || state.users().values().any(|user| !user.role.is_member() && !user.provider_id.is_empty())
}

/// Under the shared name: the provider sends people back there, and the cookies have to be of that host.
fn provider_url(api: &Api) -> Option<String> {
    let state = api.backend.latest();
    has_people(&state, api.options.console_provider?)
        .then(|| format!("{}/oidc/console", state.settings().server_url.trim_end_matches('/')))
}

fn signed_out(api: &Api) -> SessionError {
    let code = &codes::UNAUTHORIZED;
    SessionError::SignedOut(SignedOut {
        message: "you are not signed in, or the API key is invalid or expired",
        hsr: code.to_string(),
        why: code.why,
        next: code.next,
        provider_url: provider_url(api),
    })
}

fn token(token_key: &[u8; 32], key: &ApiKey, end: Timestamp) -> String {
    let claims = Claims { k: key.prefix.clone(), e: end.0 };
    let claims = URL_SAFE_NO_PAD.encode(serde_json::to_vec(&claims).expect("a text and a number"));
    let mac = hmac::sign(&hmac_key(token_key), &signed(&claims, key));
    format!("{TOKEN}{claims}.{}", URL_SAFE_NO_PAD.encode(mac))
}

/// With another secret under the same prefix the session is void.
fn signed(claims: &str, key: &ApiKey) -> Vec<u8> {
    [claims.as_bytes(), b".", &key.secret_sha256].concat()
}

/// A key of its own: no other token of this cluster is a session.
fn hmac_key(token_key: &[u8; 32]) -> hmac::Key {
    let root = hmac::Key::new(hmac::HMAC_SHA256, token_key);
    hmac::Key::new(hmac::HMAC_SHA256, hmac::sign(&root, b"hsraft console session 1").as_ref())
}

/// The API key behind a session that holds.
pub(crate) async fn key_of(api: &Api, text: &str, from: Option<IpAddr>) -> Option<ApiKey> {
    let (encoded, mac) = text.strip_prefix(TOKEN).filter(|_| text.len() <= TOKEN_BYTES_MAX)?.split_once('.')?;
    let claims: Claims = serde_json::from_slice(&URL_SAFE_NO_PAD.decode(encoded).ok()?).ok()?;
    let key = auth::key_by_prefix(api, &claims.k, from).await?;
    let mac = URL_SAFE_NO_PAD.decode(mac).ok()?;
    api.accepted_keys().find(|token_key| hmac::verify(&hmac_key(token_key), &signed(encoded, &key), &mac).is_ok())?;
    let now = api.now();
    let is_over = Timestamp(claims.e) <= now || key.expiration.is_some_and(|expiration| expiration <= now);
    (!is_over).then_some(key)
}

/// Whether a text is a key or a session, by its beginning.
pub(crate) fn is_session(text: &str) -> bool {
    text.starts_with(TOKEN)
}

fn cookie_line(state: &State, value: &str) -> String {
    let is_secure = state.settings().server_url.starts_with("https://");
    let secure = if is_secure { "; Secure" } else { "" };
    format!("{COOKIE}={value}; Path={PATH}; HttpOnly; SameSite=Strict{secure}")
}

fn cookie(headers: &HeaderMap) -> Option<&str> {
    let lines = headers.get_all(header::COOKIE).iter().filter_map(|value| value.to_str().ok());
    let mut pairs = lines.flat_map(|line| line.split(';')).filter_map(|pair| pair.trim().split_once('='));
    pairs.find(|(name, _)| *name == COOKIE).map(|(_, value)| value)
}
