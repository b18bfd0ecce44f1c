//! Authentication with API keys.
//!
//! A key is found by its public prefix and proved by comparing SHA-256 in constant time. Requests through the unix
//! socket carry none: who may open the socket is the operating system's decision.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Arc, Mutex},
    time::Duration,
};

use api::key_format;
use axum::{
    http::{HeaderMap, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use base64::{Engine, prelude::BASE64_STANDARD};
use state_machine::{ApiKey, ApiKeyId, Command, Creator, Role, State, Timestamp, UserId, codes};
use subtle::ConstantTimeEq;
use tokio::{
    runtime::{Handle, RuntimeFlavor},
    sync::Semaphore,
    time::Instant,
};

use crate::{
    Api, CATCH_UP,
    access::{ChangeRates, Rights},
    console::session,
    idempotency::IdempotencyKey,
    status::ApiError,
    throttle::Throttle,
};

/// Who makes a request.
#[derive(Clone, Debug)]
pub struct Caller {
    /// `cli`, `api key <prefix> from <address>` or `oidc <person> from <address>`.
    pub by: String,
    /// When the request began.
    pub rights: Arc<Rights>,
    /// None on the unix socket.
    pub key: Option<ApiKeyId>,
    /// The person behind the key: its user, or its creator.
    pub person: Option<UserId>,
    /// Of a request that may come twice.
    pub request: Option<IdempotencyKey>,
}

impl Caller {
    /// Anyone with access to the unix socket.
    pub fn local() -> Caller {
        Caller { by: "cli".into(), rights: Rights::of_role(Role::Owner).into(), key: None, person: None, request: None }
    }

    pub fn with_key(by: String, key: &ApiKey, rights: Rights) -> Caller {
        let person = key.user.or(key.creator.as_ref().and_then(|creator| creator.user));
        Caller { by, rights: rights.into(), key: Some(key.id), person, request: None }
    }

    /// What its key may do in a later state; none if the key is not valid there.
    pub fn rights_in(&self, state: &State, now: Timestamp) -> Option<Rights> {
        match self.key {
            Some(key) => Rights::of_valid_key(state, state.api_keys().get(&key)?, now),
            None => Some((*self.rights).clone()),
        }
    }

    /// For the keys that it creates.
    pub fn as_creator(&self) -> Creator {
        Creator { name: self.name().to_owned(), user: self.person }
    }

    /// Who it is, wherever it calls from.
    pub fn name(&self) -> &str {
        match self.by.rsplit_once(" from ") {
            Some((name, from)) if from.parse::<IpAddr>().is_ok() => name,
            _ => &self.by,
        }
    }
}

/// State shared by all requests.
#[derive(Default)]
pub struct AuthState {
    throttle: Throttle,
    pub change_rates: ChangeRates,
    /// When a key's last use was last written to the log, by prefix.
    touched: Mutex<BTreeMap<String, Instant>>,
}

/// Resolution of the recorded last use.
const TOUCH_EVERY: Duration = Duration::from_secs(3600);

/// Why a key was rejected.
pub enum AuthError {
    /// Unknown or expired.
    InvalidKey,
    /// Too many failures from this address; it may try again after so long.
    RateLimited(Duration),
    /// The role of the key lacks the permission.
    Forbidden(ApiError),
}

/// Counts a failed authentication by address.
pub fn record_failure(api: &Api, from: Option<IpAddr>, path: &str) -> AuthError {
    // A good key is served even from an address where others fail: behind a proxy all callers share one.
    if let Some(wait) = api.guard.throttle.wait(from, Instant::now()) {
        return AuthError::RateLimited(wait);
    }
    api.guard.throttle.failed(from, Instant::now());
    tracing::warn!(from = ?from, path, "API key refused");
    AuthError::InvalidKey
}

/// The key that a text proves, whatever it may do, and who calls with it.
pub async fn authenticate(
    api: &Api,
    text: &str,
    from: Option<IpAddr>,
    path: &str,
) -> Result<(ApiKey, Caller), AuthError> {
    let known = match session::is_session(text) {
        true => session::key_of(api, text, from).await,
        false => known_key(api, text, from).await,
    };
    let Some(key) = known else {
        let error = record_failure(api, from, path);
        // The tabs of an ended session fail many times at once, and have to learn that it ended.
        return Err(if session::is_session(text) { AuthError::InvalidKey } else { error });
    };
    let rights = Rights::of_valid_key(&api.backend.latest(), &key, api.now()).ok_or(AuthError::InvalidKey)?;
    touch(api, &key);
    let caller = Caller::with_key(session::caller_name(&key, from), &key, rights);
    Ok((key, caller))
}

/// The key with this prefix. A key that is unknown here may have been created through another member a moment ago; the
/// leader is asked about it, unless the caller failed too often.
pub async fn key_by_prefix(api: &Api, prefix: &str, from: Option<IpAddr>) -> Option<ApiKey> {
    if let Some(key) = api.backend.latest().api_key_by_prefix(prefix) {
        return Some((**key).clone());
    }
    if api.guard.throttle.wait(from, Instant::now()).is_some() {
        return None;
    }
    let state = tokio::time::timeout(CATCH_UP, api.backend.confirm()).await.ok()?.ok()?;
    state.api_key_by_prefix(prefix).map(|key| (**key).clone())
}

/// The key that a text authenticates. A key that is unknown here may have been created through another member a moment
/// ago; the leader is asked about it, unless the caller failed too often.
async fn known_key(api: &Api, text: &str, from: Option<IpAddr>) -> Option<ApiKey> {
    let (prefix, _) = key_format::split(key_format::API, text)?;
    let now = (api.options.now)();
    let state = api.backend.latest();
    if let Some(key) = state.api_key_by_prefix(prefix) {
        return match key.bcrypt.is_some() && key.secret_sha256 == [0; 32] {
            true => verify_bcrypt_key(api, key, text, from).await,
            false => verify_key(&state, text, now).cloned(),
        };
    }
    if api.guard.throttle.wait(from, Instant::now()).is_some() {
        return None;
    }
    let state = tokio::time::timeout(CATCH_UP, api.backend.confirm()).await.ok()?.ok()?;
    verify_key(&state, text, now).cloned()
}

/// The first use of a key with a bcrypt hash of another server: its SHA-256 is stored, so that later uses are fast.
async fn verify_bcrypt_key(api: &Api, key: &ApiKey, text: &str, from: Option<IpAddr>) -> Option<ApiKey> {
    let (prefix, secret) = key_format::split(key_format::API, text)?;
    let expired = key.expiration.is_some_and(|expiration| expiration <= api.now());
    if expired || api.guard.throttle.wait(from, Instant::now()).is_some() {
        return None;
    }
    if !verify_bcrypt(secret, key.bcrypt.as_ref()?).await {
        return None;
    }
    let command = Command::LearnApiKey { prefix: prefix.to_owned(), secret_sha256: key_format::hash(secret) };
    if let Err(failure) = api.backend.propose("api", command).await {
        tracing::debug!(?failure, "could not store the SHA-256 hash of an API key");
    }
    Some(key.clone())
}

/// The key a text proves, if it is one of ours and has not expired.
pub fn verify_key<'a>(state: &'a State, text: &str, now: Timestamp) -> Option<&'a ApiKey> {
    let (prefix, secret) = key_format::split(key_format::API, text)?;
    let key = state.api_key_by_prefix(prefix)?;
    let same: bool = key.secret_sha256.ct_eq(&key_format::hash(secret)).into();
    let expired = key.expiration.is_some_and(|expiration| expiration <= now.max(state.now()));
    (same && !expired).then_some(&**key)
}

pub fn bearer(headers: &HeaderMap) -> Option<&str> {
    let text = headers.get(header::AUTHORIZATION)?.to_str().ok()?;
    let (scheme, key) = text.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then_some(key.trim())
}

/// User name and password of Basic (RFC 7617).
pub fn basic(headers: &HeaderMap) -> Option<(String, String)> {
    let text = headers.get(header::AUTHORIZATION)?.to_str().ok()?;
    let (scheme, rest) = text.split_once(' ')?;
    let bytes = BASE64_STANDARD.decode(rest.trim()).ok().filter(|_| scheme.eq_ignore_ascii_case("basic"))?;
    let (name, password) = std::str::from_utf8(&bytes).ok()?.split_once(':')?;
    Some((name.to_owned(), password.to_owned()))
}

/// Records the last use of the key in the background, at most every `TOUCH_EVERY`.
fn touch(api: &Api, key: &ApiKey) {
    let seen = key.last_seen.is_some_and(|seen| (api.options.now)().since(seen) < TOUCH_EVERY);
    let now = Instant::now();
    let mut touched = api.guard.touched.lock().expect("nothing panics under this lock");
    if seen || touched.get(&key.prefix).is_some_and(|at| now.saturating_duration_since(*at) < TOUCH_EVERY) {
        return;
    }
    touched.retain(|_, at| now.saturating_duration_since(*at) < TOUCH_EVERY);
    touched.insert(key.prefix.clone(), now);
    let (backend, prefix) = (api.backend.clone(), key.prefix.clone());
    // Ends by itself: a proposal has a deadline of seconds.
    tokio::spawn(async move {
        if let Err(failure) = backend.propose("api", Command::TouchApiKey { prefix }).await {
            tracing::debug!(?failure, "could not record the use of an API key");
        }
    });
}

/// 429 after too many failed attempts.
pub fn too_many(wait: Duration) -> Response {
    let seconds = wait.as_secs() + 1;
    let code = &codes::TOO_OFTEN;
    let text = format!("too many failed attempts from this address; try again in {seconds} s [{code}]");
    let mut response = (StatusCode::TOO_MANY_REQUESTS, text).into_response();
    response.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from(seconds));
    response
}

/// One at a time: each takes a tenth of a second of a core.
static SLOW_PROOFS: Semaphore = Semaphore::const_new(1);

/// Whether a secret is the one of a bcrypt hash, as keys of other servers are kept. Takes a tenth of a second.
pub async fn verify_bcrypt(secret: &str, hash: &str) -> bool {
    let Ok(_turn) = SLOW_PROOFS.acquire().await else { return false };
    let prove = || bcrypt::verify(secret, hash).unwrap_or(false);
    match Handle::current().runtime_flavor() {
        RuntimeFlavor::MultiThread => tokio::task::block_in_place(prove),
        _ => prove(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_slow_proof() {
        // Cost 4, so that the test is quick.
        let hash = bcrypt::hash("secret", 4).unwrap();
        assert!(verify_bcrypt("secret", &hash).await);
        assert!(!verify_bcrypt("Secret", &hash).await);
        assert!(!verify_bcrypt("secret", "nonsense").await);
    }
}
