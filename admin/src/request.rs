//! Reading requests the way Headscale's consoles send them: JSON under any `Content-Type` or none, an empty body for
//! `{}`, parameters in the query, the body or both.

pub mod agent;
mod fields;
mod query;

pub use limits::body::POLICY_BODY_BYTES_MAX;
pub use query::{Consistency, Query, from_pairs, pairs, time_range};

use std::{
    convert::Infallible,
    net::{IpAddr, SocketAddr},
    ops::Deref,
};

use axum::{
    body::Body,
    extract::{ConnectInfo, FromRequest, FromRequestParts, Request},
    http::{Uri, request::Parts},
};
use serde::de::DeserializeOwned;

use crate::{caller::Caller, context::Api, status::ApiError};

/// The longest body that is read: 1 MiB.
pub const BODY_BYTES_MAX: usize = 1 << 20;

/// What consoles send beside the fields that count: the object that the path names, or what they read of it.
pub const HARMLESS_FIELDS: [&str; 9] =
    ["id", "nodeId", "node_id", "machineId", "key", "used", "createdAt", "updatedAt", "lastSeen"];

/// The API as the caller of a request may read it.
#[derive(Clone)]
pub struct Shared<T>(pub T);

impl FromRequestParts<Api> for Shared<Api> {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, api: &Api) -> Result<Self, Infallible> {
        Ok(Shared(parts.extensions.get::<Caller>().map_or_else(|| api.clone(), |caller| api.seen_by(caller))))
    }
}

impl<T> Deref for Shared<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

/// A JSON body.
pub struct Json<T, const BYTES_MAX: usize = BODY_BYTES_MAX, const STRICT: bool = false>(pub T);

/// The body of a request that creates a credential or replaces a list. What it would ignore is refused, since it may be
/// meant as a restriction.
pub type StrictJson<T> = Json<T, BODY_BYTES_MAX, true>;

/// A JSON body that holds the text of a policy.
pub type PolicyJson<T> = Json<T, POLICY_BODY_BYTES_MAX>;

/// The same where it replaces the policy: a `dryRun` must not be ignored.
pub type StrictPolicyJson<T> = Json<T, POLICY_BODY_BYTES_MAX, true>;

impl<T: DeserializeOwned, S: Sync, const BYTES_MAX: usize, const STRICT: bool> FromRequest<S>
    for Json<T, BYTES_MAX, STRICT>
{
    type Rejection = ApiError;

    async fn from_request(request: Request, _: &S) -> Result<Self, ApiError> {
        if STRICT {
            refuse_query(request.uri())?;
        }
        let bytes = read(request.into_body(), BYTES_MAX).await?;
        // PHP writes an empty object as a list.
        let text = if matches!(bytes.trim_ascii(), b"" | b"[]") { b"{}" } else { &bytes[..] };
        parsed(text, STRICT).map(Json)
    }
}

pub fn parsed<T: DeserializeOwned>(text: &[u8], is_strict: bool) -> Result<T, ApiError> {
    if text.trim_ascii_start().starts_with(b"[") {
        return Err(ApiError::invalid("invalid JSON body: it must be an object, not a list"));
    }
    let json =
        serde_json::from_slice(text).map_err(|error| ApiError::invalid(format!("invalid JSON body: {error}")))?;
    let read = |null_is_empty| {
        let mut unknown = None;
        let mut note = |path: serde_ignored::Path<'_>| {
            let path = path.to_string().replace(".?", "");
            if is_strict && !HARMLESS_FIELDS.contains(&fields::field_of(&path, &HARMLESS_FIELDS).as_str()) {
                unknown.get_or_insert(path);
            }
        };
        let value = serde_path_to_error::deserialize(serde_ignored::Deserializer::new(
            fields::Body { json, null_is_empty },
            &mut note,
        ));
        let value: T = value.map_err(|error| ApiError::invalid(format!("invalid JSON body: {error}")))?;
        unknown.map_or(Ok(value), |field| Err(not_understood("field", &field)))
    };
    read(false).or_else(|error| read(true).map_err(|_| error))
}

/// Refuses a query that the handler would ignore.
pub fn refuse_query(uri: &Uri) -> Result<(), ApiError> {
    let mut parameters = url::form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
    match parameters.find(|(name, _)| name != "consistency") {
        Some((name, _)) => Err(not_understood("query parameter", &name)),
        None => Ok(()),
    }
}

pub fn not_understood(kind: &str, name: &str) -> ApiError {
    let name: String = name.chars().take(100).collect();
    ApiError::invalid(format!(
        "unknown {kind} {name:?}, so nothing was changed; see /api/v1/docs for the request format"
    ))
}

/// A [`StrictJson`] that must be there: where it replaces what there is, nothing must not be taken for emptiness.
pub struct RequiredJson<T>(pub T);

impl<T: DeserializeOwned, S: Sync> FromRequest<S> for RequiredJson<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, _: &S) -> Result<Self, ApiError> {
        refuse_query(request.uri())?;
        let bytes = read(request.into_body(), BODY_BYTES_MAX).await?;
        if bytes.trim_ascii().is_empty() {
            return Err(ApiError::invalid("the request body is empty, so nothing was changed: send the new value"));
        }
        parsed(&bytes, true).map(RequiredJson)
    }
}

/// A body that is text.
pub struct Text(pub String);

impl<S: Sync> FromRequest<S> for Text {
    type Rejection = ApiError;

    async fn from_request(request: Request, _: &S) -> Result<Self, ApiError> {
        let bytes = read(request.into_body(), BODY_BYTES_MAX).await?;
        policy::saved_text::decode(&bytes).map(Text).map_err(|error| ApiError::invalid(error.to_string()))
    }
}

pub async fn read(body: Body, bytes_max: usize) -> Result<bytes::Bytes, ApiError> {
    Ok(limits::body::read(body, bytes_max).await?)
}

/// The caller's address; none on the unix socket.
pub struct RemoteAddress(pub Option<IpAddr>);

impl<S: Sync> FromRequestParts<S> for RemoteAddress {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(RemoteAddress(parts.extensions.get::<ConnectInfo<SocketAddr>>().map(|info| info.0.ip())))
    }
}

/// The parameters in the path. Unlike axum's, its errors have a code.
pub struct Path<T>(pub T);

impl<T: DeserializeOwned + Send, S: Send + Sync> FromRequestParts<S> for Path<T> {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, ApiError> {
        let path = axum::extract::Path::from_request_parts(parts, state).await;
        path.map(|path| Path(path.0)).map_err(|error| ApiError::invalid(error.body_text()))
    }
}

/// A parameter that may be in the query or in the body; the query comes first.
pub fn either<'a>(in_query: &'a str, in_body: &'a str) -> &'a str {
    if in_query.is_empty() { in_body.trim() } else { in_query }
}

/// A number in a path or a query, such as a node's id.
pub fn number(what: &str, text: &str) -> Result<u64, ApiError> {
    text.trim().parse().map_err(|_| ApiError::invalid(format!("{text:?} is not a {what} id (a whole number)")))
}
