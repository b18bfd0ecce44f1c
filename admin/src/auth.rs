//! Authentication with API keys.
//!
//! A key is found by its public prefix and proved by comparing SHA-256 in constant time. Requests through the unix
//! socket carry none: who may open the socket is the operating system's decision.

pub mod session;

use std::{collections::BTreeMap, net::IpAddr, sync::Mutex, time::Duration};

use api::key_format;
use axum::{
    http::{HeaderMap, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use base64::{Engine, prelude::BASE64_STANDARD};
use limits::{
    Source,
    refused_keys::{KeyFault, KeyKind, RefusedKeyLog},
    throttle::Activity,
};
use state_machine::{
    ApiKey, Command,
    access::{Credential, Rights},
    codes,
};
use subtle::ConstantTimeEq;
use tokio::time::Instant;

use crate::{
    caller::Caller,
    context::{Api, CATCH_UP},
    status::ApiError,
};

/// State shared by all requests.
#[derive(Default)]
pub struct AuthState {
    refused_keys: RefusedKeyLog,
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
pub fn record_failure(api: &Api, from: Option<IpAddr>) -> AuthError {
    // A good key is served even from an address where others fail: behind a NAT all callers share one.
    let counted = api.options.limits.throttle.try_pass(Activity::FailedAuthentication, Source::address(from));
    counted.map_or_else(|throttled| AuthError::RateLimited(throttled.0), |()| AuthError::InvalidKey)
}

/// Logs why the ID token of a workload was refused.
pub fn record_refused_token(api: &Api, reason: &'static str, identity: Option<&str>, from: Option<IpAddr>) {
    api.shared::<AuthState>().refused_keys.record_token(reason, identity, from);
}

/// The key that a text proves, whatever it may do, and who calls with it. `kind` and `path` are for the log.
pub async fn authenticate(
    api: &Api,
    kind: KeyKind,
    text: &str,
    from: Option<IpAddr>,
    path: &'static str,
) -> Result<(ApiKey, Caller), AuthError> {
    let is_session = session::is_session(text);
    // A request without a key presents none, and sessions end every day.
    let log = |fault| {
        if !text.is_empty() && !is_session {
            api.shared::<AuthState>().refused_keys.record(kind, fault, from, path);
        }
    };
    let known = match is_session {
        true => session::key_of(api, text, from).await.ok_or(KeyFault::Unknown),
        false => known_key(api, text, from).await,
    };
    let key = known.map_err(|fault| {
        log(fault);
        let error = record_failure(api, from);
        // The tabs of an ended session fail many times at once, and have to learn that it ended.
        if is_session { AuthError::InvalidKey } else { error }
    })?;
    let Some(rights) = Rights::of_valid_key(&api.backend.latest(), &key, api.now()) else {
        log(if key.is_expired(api.now()) { KeyFault::Expired } else { KeyFault::Suspended });
        return Err(AuthError::InvalidKey);
    };
    touch(api, &key);
    let caller = Caller::new(session::caller_name(&key, from), Some(Credential::of_key(&key)), rights);
    Ok((key, caller))
}

/// The key with this prefix. A key that is unknown here may have been created through another member a moment ago; the
/// leader is asked about it, unless the caller failed too often.
pub async fn key_by_prefix(api: &Api, prefix: &str, from: Option<IpAddr>) -> Option<ApiKey> {
    if let Some(key) = api.backend.latest().api_key_by_prefix(prefix) {
        return Some((**key).clone());
    }
    check_not_throttled(api, from).ok()?;
    let state = tokio::time::timeout(CATCH_UP, api.backend.confirm()).await.ok()?.ok()?;
    state.api_key_by_prefix(prefix).map(|key| (**key).clone())
}

/// The key that a text authenticates. A key that is unknown here may have been created through another member a moment
/// ago; the leader is asked about it, unless the caller failed too often.
async fn known_key(api: &Api, text: &str, from: Option<IpAddr>) -> Result<ApiKey, KeyFault> {
    let (prefix, secret) = key_format::split(key_format::API, text).ok_or(KeyFault::Unknown)?;
    let mut state = api.backend.latest();
    if state.api_key_by_prefix(prefix).is_none() {
        check_not_throttled(api, from)?;
        let confirmed = tokio::time::timeout(CATCH_UP, api.backend.confirm()).await;
        state = confirmed.ok().and_then(Result::ok).ok_or(KeyFault::Unconfirmed)?;
    }
    // A federated identity has no secret, whatever its row says.
    let key = state.api_key_by_prefix(prefix).filter(|key| key.federation.is_none()).ok_or(KeyFault::Unknown)?;
    let is_expired = key.is_expired(api.now());
    match key.bcrypt.as_ref().filter(|_| key.secret_sha256 == [0; 32]) {
        // Not worth the slow hash: no secret opens it.
        Some(_) if is_expired => return Err(KeyFault::Expired),
        Some(hash) => verify_imported_key(api, (prefix, secret), hash, from).await?,
        None if !bool::from(key.secret_sha256.ct_eq(&key_format::hash(secret))) => return Err(KeyFault::Unknown),
        None if is_expired => return Err(KeyFault::Expired),
        None => {}
    }
    Ok((**key).clone())
}

/// Before a check that is expensive.
fn check_not_throttled(api: &Api, from: Option<IpAddr>) -> Result<(), KeyFault> {
    let is_exhausted = api.options.limits.throttle.is_exhausted(Activity::FailedAuthentication, Source::address(from));
    if is_exhausted { Err(KeyFault::Unconfirmed) } else { Ok(()) }
}

/// The first use of a key with a slow hash of another server: its SHA-256 is stored, so that later uses are fast.
async fn verify_imported_key(
    api: &Api,
    (prefix, secret): (&str, &str),
    hash: &str,
    from: Option<IpAddr>,
) -> Result<(), KeyFault> {
    check_not_throttled(api, from)?;
    if !limits::slow_hash::verify(secret, hash).await {
        return Err(KeyFault::Unknown);
    }
    let command = Command::LearnApiKey { prefix: prefix.to_owned(), secret_sha256: key_format::hash(secret) };
    if let Err(failure) = api.backend.propose("api", command).await {
        tracing::debug!(?failure, "could not store the SHA-256 hash of an API key");
    }
    Ok(())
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
pub fn touch(api: &Api, key: &ApiKey) {
    let seen = key.last_seen.is_some_and(|seen| (api.options.now)().since(seen) < TOUCH_EVERY);
    let now = Instant::now();
    let shared = api.shared::<AuthState>();
    let mut touched = shared.touched.lock().expect("nothing panics under this lock");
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fake_cluster::FakeCluster;

    #[tokio::test]
    async fn without_a_quorum_a_new_key_is_not_taken_for_a_guess() {
        let cluster = FakeCluster::new();
        let api = cluster.api(false);
        let text = format!("{}{}-{}", key_format::API, "p".repeat(12), "s".repeat(64));
        assert_eq!(known_key(&api, &text, None).await.err(), Some(KeyFault::Unknown));
        cluster.quorum.store(false, std::sync::atomic::Ordering::Relaxed);
        assert_eq!(known_key(&api, &text, None).await.err(), Some(KeyFault::Unconfirmed));
        assert_eq!(known_key(&api, "no key at all", None).await.err(), Some(KeyFault::Unknown));
    }

    #[tokio::test]
    async fn a_slow_proof() {
        // Cost 4, so that the test is quick.
        let hash = bcrypt::hash("secret", 4).unwrap();
        assert!(limits::slow_hash::verify("secret", &hash).await);
        assert!(!limits::slow_hash::verify("Secret", &hash).await);
        assert!(!limits::slow_hash::verify("secret", "nonsense").await);
    }
}
