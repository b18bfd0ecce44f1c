//! OAuth client credentials (RFC 6749, 4.4): a client's id and secret for a token that lives an hour.
//!
//! A token is not written down anywhere: it carries the client's id, its end and its scopes, and an HMAC over them under a
//! key that every member derives from the cluster's own, together with the hash of the client's secret. So a token made
//! at one member is good at every other at once, making one costs the log nothing, and it ends with its client.

use std::{collections::BTreeSet, net::IpAddr, time::Duration};

use api::{key_format, secrets};
use axum::{
    Json as Reply,
    extract::{ConnectInfo, Request},
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse, Response},
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use ring::hmac;
use serde::{Deserialize, Serialize};
use serde_json::json;
use state_machine::{ApiKey, Timestamp};

use crate::{
    Api,
    access::{Rights, Scopes},
    auth::{self, AuthError, Caller},
    request::{Shared, Text},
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
}

/// `POST /oauth/token`: a form, with the client in it or in the header.
pub(super) async fn token(Shared(api): Shared<Api>, headers: HeaderMap, request: Request) -> Response {
    let from = request.extensions().get::<ConnectInfo<std::net::SocketAddr>>().map(|info| info.0.ip());
    let body = match <Text as axum::extract::FromRequest<()>>::from_request(request, &()).await {
        Ok(Text(body)) => body,
        Err(error) => return error.into_response(),
    };
    let form = |name: &str| {
        let mut fields = url::form_urlencoded::parse(body.as_bytes());
        fields.find(|(key, _)| key == name).map(|(_, value)| value.into_owned()).unwrap_or_default()
    };
    if !matches!(form("grant_type").as_str(), "" | "client_credentials") {
        return oauth_error(
            StatusCode::BAD_REQUEST,
            "unsupported_grant_type",
            "only grant_type client_credentials is \
                                                                        supported",
        );
    }
    let (id, secret) = auth::basic(&headers).unwrap_or_else(|| (form("client_id"), form("client_secret")));
    let text = as_key(&secret);
    let (key, caller) = match auth::authenticate(&api, &text, from, "/api/v2/oauth/token").await {
        Ok(found) => found,
        Err(AuthError::RateLimited(wait)) => return auth::too_many(wait),
        Err(_) => return oauth_error(StatusCode::UNAUTHORIZED, "invalid_client", "unknown client, or wrong secret"),
    };
    // Tailscale's clients write something in its place. The secret says whose it is.
    let says_id = !id.is_empty() && !secret.starts_with(CLIENTS_OWN);
    if says_id && id != key.prefix && as_key(&id) != text {
        return oauth_error(StatusCode::UNAUTHORIZED, "invalid_client", "the secret belongs to another client");
    }
    // The first proof of a key of another server has just been written down.
    let key = api.backend.latest().api_key_by_prefix(&key.prefix).map_or(key, |key| (**key).clone());
    let rights = caller.rights;
    if rights.is_limited() {
        let why = "this API key is restricted to some objects, and a token cannot be; use the key itself";
        return oauth_error(StatusCode::BAD_REQUEST, "unauthorized_client", why);
    }
    let wanted = form("scope");
    let wanted: Result<BTreeSet<String>, ApiError> =
        wanted.split([' ', ',']).filter(|name| !name.is_empty()).map(|name| Ok(Scopes::parse(name)?.0)).collect();
    let scopes = match wanted {
        Ok(wanted) if wanted.is_empty() => scopes_of(&key, &rights),
        Ok(wanted) => match wanted.iter().find(|scope| !rights.covers(&Rights::of_scopes([*scope]))) {
            Some(beyond) => {
                return oauth_error(
                    StatusCode::BAD_REQUEST,
                    "invalid_scope",
                    &format!(
                        "this client does not have the scope \
                                                                                {beyond}"
                    ),
                );
            }
            None => wanted,
        },
        Err(error) => return oauth_error(StatusCode::BAD_REQUEST, "invalid_scope", error.message()),
    };
    let scope = scopes.iter().cloned().collect::<Vec<_>>().join(" ");
    let end = api.now().after(LIFE);
    let body = json!({
        "access_token": made(&api, &key, end, scopes),
        "token_type": "Bearer",
        "expires_in": LIFE.as_secs(),
        "scope": scope,
    });
    ([(header::CACHE_CONTROL, "no-store")], Reply(body)).into_response()
}

/// All that a key may do, as scopes.
fn scopes_of(key: &ApiKey, rights: &Rights) -> BTreeSet<String> {
    match (key.scopes.is_empty(), rights.is_admin()) {
        (false, _) => key.scopes.clone(),
        (true, true) => ["all".to_owned()].into(),
        (true, false) => rights.write.names().into_iter().chain(["all:read"]).map(str::to_owned).collect(),
    }
}

/// RFC 6749, 5.2, and what programs for Tailscale's API read besides.
fn oauth_error(status: StatusCode, error: &str, why: &str) -> Response {
    let body = json!({ "error": error, "error_description": why, "message": why, "status": status.as_u16() });
    (status, [(header::CACHE_CONTROL, "no-store")], Reply(body)).into_response()
}

/// A client's secret is an API key by another name.
fn as_key(secret: &str) -> String {
    match [CLIENT, CLIENTS_OWN].iter().find_map(|kind| secret.strip_prefix(kind)) {
        Some(rest) => format!("{}{rest}", key_format::API),
        None => secret.to_owned(),
    }
}

fn made(api: &Api, key: &ApiKey, end: Timestamp, scopes: BTreeSet<String>) -> String {
    let claims = Claims { k: key.prefix.clone(), e: end.0, s: scopes };
    let claims = URL_SAFE_NO_PAD.encode(serde_json::to_vec(&claims).expect("texts and a number"));
    let mac = hmac::sign(&hmac_key(api), &signed(&claims, key));
    format!("{TOKEN}{claims}.{}", URL_SAFE_NO_PAD.encode(mac))
}

/// What the HMAC covers: another secret under the same id, and the token is void.
fn signed(claims: &str, key: &ApiKey) -> Vec<u8> {
    [claims.as_bytes(), b".", &key.secret_sha256].concat()
}

fn hmac_key(api: &Api) -> hmac::Key {
    hmac::Key::new(hmac::HMAC_SHA256, &api.options.token_key)
}

/// Who calls with a token, and what they may.
pub(crate) async fn prove(api: &Api, text: &str, from: Option<IpAddr>, path: &str) -> Result<Caller, AuthError> {
    let Some((key, claims)) = read(api, text, from).await else { return Err(auth::record_failure(api, from, path)) };
    let rights = Rights::of_valid_key(&api.backend.latest(), &key, api.now()).ok_or(AuthError::InvalidKey)?;
    let by = match from {
        Some(from) => format!("oauth client {} from {}", key.prefix, from.to_canonical()),
        None => format!("oauth client {}", key.prefix),
    };
    // A client never has more than its key, whatever the token says.
    Ok(Caller::with_key(by, &key, rights.limited_to(&Rights::of_scopes(&claims.s))))
}

async fn read(api: &Api, text: &str, from: Option<IpAddr>) -> Option<(ApiKey, Claims)> {
    let (encoded, mac) = text.strip_prefix(TOKEN).filter(|_| text.len() <= TOKEN_BYTES_MAX)?.split_once('.')?;
    let claims: Claims = serde_json::from_slice(&URL_SAFE_NO_PAD.decode(encoded).ok()?).ok()?;
    let key = auth::key_by_prefix(api, &claims.k, from).await?;
    let mac = URL_SAFE_NO_PAD.decode(mac).ok()?;
    hmac::verify(&hmac_key(api), &signed(encoded, &key), &mac).ok()?;
    let now = api.now();
    let over = Timestamp(claims.e) <= now || key.expiration.is_some_and(|expiration| expiration <= now);
    (!over).then_some((key, claims))
}
