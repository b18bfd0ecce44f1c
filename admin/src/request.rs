//! Reading requests the way Headscale's consoles send them: JSON under any `Content-Type` or none, an empty body for
//! `{}`, parameters in the query, the body or both.

use std::{collections::BTreeMap, convert::Infallible, ops::Deref};

use axum::{
    body::Body,
    extract::{FromRequest, FromRequestParts, Request},
    http::{Method, request::Parts},
};
use http_body_util::{BodyExt, Limited};
use serde::de::DeserializeOwned;

use crate::{Api, auth::Caller, status::ApiError};

/// The longest body that is read: 1 MiB.
const BODY_BYTES_MAX: usize = 1 << 20;
/// A policy has up to 1 MiB, and JSON writes each of its quotes and line ends with two bytes.
pub const POLICY_BODY_BYTES_MAX: usize = 3 << 20;

/// What consoles send beside the fields that count: the object that the path names, or what they read of it.
const HARMLESS_FIELDS: [&str; 9] =
    ["id", "nodeId", "node_id", "machineId", "key", "used", "createdAt", "lastSeen", "magicDNS"];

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

impl<T: DeserializeOwned, S: Sync, const BYTES_MAX: usize, const STRICT: bool> FromRequest<S>
    for Json<T, BYTES_MAX, STRICT>
{
    type Rejection = ApiError;

    async fn from_request(request: Request, _: &S) -> Result<Self, ApiError> {
        if STRICT {
            refuse_query(&request)?;
        }
        let bytes = read(request.into_body(), BYTES_MAX).await?;
        let text = if bytes.trim_ascii().is_empty() { b"{}" } else { &bytes[..] };
        parsed(text, STRICT).map(Json)
    }
}

fn parsed<T: DeserializeOwned>(text: &[u8], is_strict: bool) -> Result<T, ApiError> {
    let (mut reader, mut unknown) = (serde_json::Deserializer::from_slice(text), None);
    let value = serde_ignored::deserialize(&mut reader, |path| {
        let path = path.to_string().replace(".?", "");
        if is_strict && !HARMLESS_FIELDS.contains(&path.as_str()) {
            unknown.get_or_insert(path);
        }
    });
    let value = value.and_then(|value| reader.end().map(|()| value));
    let value = value.map_err(|error| ApiError::invalid(format!("invalid JSON body: {error}")))?;
    unknown.map_or(Ok(value), |field| Err(not_understood("field", &field)))
}

fn refuse_query(request: &Request) -> Result<(), ApiError> {
    let mut parameters = url::form_urlencoded::parse(request.uri().query().unwrap_or_default().as_bytes());
    match parameters.find(|(name, _)| name != "consistency") {
        Some((name, _)) => Err(not_understood("query parameter", &name)),
        None => Ok(()),
    }
}

fn not_understood(kind: &str, name: &str) -> ApiError {
    let name: String = name.chars().take(100).collect();
    ApiError::invalid(format!("unknown {kind} {name:?}, and nothing was changed; see /api/v1/docs for the request"))
}

/// A [`StrictJson`] that must be there: where it replaces what there is, nothing must not be taken for emptiness.
pub struct RequiredJson<T>(pub T);

impl<T: DeserializeOwned, S: Sync> FromRequest<S> for RequiredJson<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, _: &S) -> Result<Self, ApiError> {
        refuse_query(&request)?;
        let bytes = read(request.into_body(), BODY_BYTES_MAX).await?;
        if bytes.trim_ascii().is_empty() {
            return Err(ApiError::invalid("the body is empty, and nothing was changed: send the new value"));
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
    match Limited::new(body, bytes_max).collect().await {
        Ok(body) => Ok(body.to_bytes()),
        Err(error) if error.is::<http_body_util::LengthLimitError>() => {
            Err(ApiError::too_large(format!("the body is longer than {bytes_max} bytes")))
        }
        Err(error) => Err(ApiError::invalid(format!("the body ended early: {error}"))),
    }
}

/// The query of the URL. A name that occurs twice keeps its first value.
#[derive(Default)]
pub struct Query(BTreeMap<String, String>);

impl Query {
    /// A query of these values; empty ones are as good as absent.
    pub fn of<const N: usize>(values: [(&str, &str); N]) -> Query {
        Query(values.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    }

    /// The value of `name`; absent and empty are the same.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|value| value.trim()).filter(|value| !value.is_empty())
    }

    /// The value of `name`, or the value in the body.
    pub fn or<'a>(&'a self, name: &str, body: &'a str) -> &'a str {
        self.get(name).unwrap_or(body.trim())
    }

    /// Whether `name` is `true` (or `1`).
    pub fn is_true(&self, name: &str) -> bool {
        matches!(self.get(name), Some("true" | "1"))
    }
}

impl<S: Sync> FromRequestParts<S> for Query {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, ApiError> {
        let text = parts.uri.query().unwrap_or_default();
        let mut values = BTreeMap::new();
        for (name, value) in url::form_urlencoded::parse(text.as_bytes()) {
            values.entry(name.into_owned()).or_insert(value.into_owned());
        }
        // A member's lists are always its own, whichever user they ask for.
        if parts.method == Method::GET && parts.extensions.get::<Caller>().is_some_and(|it| it.rights.is_member()) {
            values.retain(|name, _| !matches!(name.as_str(), "user" | "id" | "name" | "email"));
        }
        Ok(Query(values))
    }
}

/// A number in a path or a query, such as a node's id.
pub fn number(what: &str, text: &str) -> Result<u64, ApiError> {
    text.trim().parse().map_err(|_| ApiError::invalid(format!("{text:?} is not a {what} id (a whole number)")))
}
