//! The tokens of console sessions.
//!
//! A session is written down nowhere: it names an API key and its own end, under an HMAC whose key all members have. Each
//! use looks the API key up, so a session ends with it and has never more than its role. The cookie is read by this path
//! alone: no other site can make a browser change anything with it.

use std::{net::IpAddr, time::Duration};

use axum::http::{HeaderMap, header};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use cookie::{Cookie, CookieBuilder, SameSite};
use ring::hmac;
use serde::{Deserialize, Serialize};
use state_machine::{ApiKey, SignInRules, State, Timestamp};

use crate::{auth, context::Api};

/// What a session's text starts with.
const TOKEN: &str = api::secrets::CONSOLE_SESSION;
/// Longer texts are never valid.
const TOKEN_BYTES_MAX: usize = 4_096;
/// A working day. The page renews it as long as it is open and its API key holds.
pub const LIFE: Duration = Duration::from_secs(12 * 3600);

pub(crate) const PATH: &str = "/api/v1/cluster/session";
const COOKIE: &str = "hsraft_console";

/// What a session says.
#[derive(Debug, Deserialize, Serialize)]
struct Claims {
    /// The prefix of its API key.
    k: String,
    /// When it ends, in milliseconds since 1970.
    e: u64,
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
pub fn cookie_for(token_key: &[u8; 32], state: &State, key: &ApiKey, now: Timestamp) -> String {
    session_cookie(state, &token(token_key, key, now.after(LIFE))).to_string()
}

/// Whether anybody can sign in through the login provider. `by_file` counts until the cluster has its own rules.
pub fn has_people(state: &State, by_file: bool) -> bool {
    let by_rules = |rules: &SignInRules| rules.roles().iter().any(|(_, people)| !people.is_empty());
    state.settings().oidc.as_ref().map_or(by_file, by_rules)
        || state.users().values().any(|user| !user.role.is_member() && !user.provider_id.is_empty())
}

pub(crate) fn token(token_key: &[u8; 32], key: &ApiKey, end: Timestamp) -> String {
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
    hmac::verify(&hmac_key(&api.signing_key()), &signed(encoded, &key), &mac).ok()?;
    let now = api.now();
    let is_over = Timestamp(claims.e) <= now || key.expiration.is_some_and(|expiration| expiration <= now);
    (!is_over).then_some(key)
}

/// Whether a text is a key or a session, by its beginning.
pub(crate) fn is_session(text: &str) -> bool {
    text.starts_with(TOKEN)
}

pub(crate) fn session_cookie<'a>(state: &State, value: &'a str) -> CookieBuilder<'a> {
    let is_secure = state.settings().server_url.starts_with("https://");
    Cookie::build((COOKIE, value)).path(PATH).http_only(true).same_site(SameSite::Strict).secure(is_secure)
}

pub(crate) fn cookie(headers: &HeaderMap) -> Option<&str> {
    let lines = headers.get_all(header::COOKIE).iter().filter_map(|value| value.to_str().ok());
    lines.flat_map(Cookie::split_parse).flatten().find(|cookie| cookie.name() == COOKIE)?.value_raw()
}
