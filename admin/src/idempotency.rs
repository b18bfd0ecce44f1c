//! `Idempotency-Key`: a request that is sent twice, perhaps to two members, changes once.
//!
//! The commands of such a request have ids that follow from the key, and the state keeps the answers of the last ten
//! minutes by these ids. So whichever member hears the request again finds the first answer in the log. An id begins
//! with a hash of the key and one of the body, which shows when a key comes again with another body.

use axum::{
    extract::Request,
    http::{Method, StatusCode},
    middleware::Next,
    response::{IntoResponse, Response},
};
use serde_json::json;
use sha2::{Digest, Sha256};

use crate::{
    caller::Caller,
    context::Api,
    idempotency_key::IdempotencyKey,
    request::{POLICY_BODY_BYTES_MAX, read},
    status::ApiError,
};

const HEADER: &str = "idempotency-key";
const LENGTH_MAX: usize = 64;

/// The key in the request's header, if it changes something.
async fn key_of(api: &Api, request: &mut Request, caller: &Caller) -> Result<Option<IdempotencyKey>, ApiError> {
    let Some(key) = request.headers().get(HEADER).cloned() else { return Ok(None) };
    if matches!(*request.method(), Method::GET | Method::HEAD) {
        return Ok(None);
    }
    let is_good = |key: &&[u8]| {
        (1..=LENGTH_MAX).contains(&key.len()) && key.iter().all(|byte| byte.is_ascii_alphanumeric() || *byte == b'-')
    };
    let Some(key) = Some(key.as_bytes()).filter(is_good) else {
        let text = format!("Idempotency-Key must consist of 1 to {LENGTH_MAX} letters, digits and hyphens");
        return Err(ApiError::invalid(text));
    };
    let body = read(std::mem::take(request.body_mut()), POLICY_BODY_BYTES_MAX).await?;
    let body_hash = u32::from_be_bytes(*Sha256::digest(&body).first_chunk().expect("32 bytes have a first 4"));
    *request.body_mut() = body.into();
    let target = request.uri().path_and_query().map_or("", |target| target.as_str());
    // With a secret, so that nobody can search for a key whose ids collide with another caller's.
    let mut hash = Sha256::new().chain_update(api.options.request_id_key);
    // Members may see the same caller under different addresses.
    for part in [caller.name().as_bytes(), request.method().as_str().as_bytes(), target.as_bytes(), key] {
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    let key = IdempotencyKey::new(hash.finalize().into(), body_hash);
    let state = api.seen_by(caller).confirm_soon().await.unwrap_or_else(|| api.backend.latest());
    state.check_idempotency_key(key.first(), api.now())?;
    Ok(Some(key))
}

/// Has a request answered for a caller who is known.
pub async fn run(api: &Api, caller: Caller, mut request: Request, next: Next) -> Response {
    let key = match key_of(api, &mut request, &caller).await {
        Ok(key) => key,
        Err(error) => return error.into_response(),
    };
    let is_delete = request.method() == Method::DELETE;
    request.extensions_mut().insert(Caller { request: key.clone(), ..caller });
    let answer = next.run(request).await;
    // What is gone because this very request deleted it was deleted.
    let was_deleted = |key: IdempotencyKey| !key.has_proposed() && key.was_applied(&api.backend.latest());
    match is_delete && answer.status() == StatusCode::NOT_FOUND && key.is_some_and(was_deleted) {
        true => axum::Json(json!({})).into_response(),
        false => answer,
    }
}
