//! The policy, with an ETag against concurrent changes.

use api::Empty;
use axum::{
    Extension, Json as Reply,
    extract::{FromRequest, Request},
    http::{HeaderMap, HeaderValue, StatusCode, Uri, header},
    response::{IntoResponse, Response},
};
use limits::offload::SHORT;
use policy::hujson;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;
use sha2::{Digest, Sha256};
use state_machine::{Command, ObjectKind, Refusal, State};

use super::{
    document::PolicyDocument,
    v1::{judge, refuse_in_file_mode},
};
use crate::{
    caller::Caller,
    context::Api,
    policy_warnings::policy_warnings,
    request::{Query, Shared, Text, refuse_query},
    signature::{Input, Output, Signature},
    status::ApiError,
};

/// The policy when none was set: every node reaches every other.
const DEFAULT_POLICY: &str = "{\n\t\"acls\": [{\"action\": \"accept\", \"src\": [\"*\"], \"dst\": [\"*:*\"]}]\n}\n";

/// Its value in `If-Match`.
const DEFAULT_ETAG: &str = "ts-default";

const HUJSON: &str = "application/hujson";

/// A policy as its text, in JSON or HuJSON.
pub struct PolicyText(String);

impl<S: Sync> FromRequest<S> for PolicyText {
    type Rejection = ApiError;

    async fn from_request(request: Request, state: &S) -> Result<Self, ApiError> {
        Text::from_request(request, state).await.map(|Text(text)| PolicyText(text))
    }
}

impl Input for PolicyText {
    fn describe(signature: &mut Signature<'_>) {
        signature.body::<PolicyDocument>("application/json", false);
        signature.body::<String>(HUJSON, false);
    }
}

/// The current policy with its ETag.
pub struct PolicyReply(Response);

impl IntoResponse for PolicyReply {
    fn into_response(self) -> Response {
        self.0
    }
}

impl Output for PolicyReply {
    fn describe(signature: &mut Signature<'_>) {
        signature.reply::<PolicyDocument>(StatusCode::OK, "application/json");
        signature.reply::<String>(StatusCode::OK, HUJSON);
    }
}

pub(super) fn text(state: &State) -> &str {
    state.policy().map_or(DEFAULT_POLICY, |version| &version.text)
}

/// `gitops-pusher` computes the same from its file, to tell its own writes from those of others.
pub(super) fn etag(text: &str) -> String {
    etag_of_bytes(hujson::format(text).as_deref().unwrap_or(text))
}

/// The ETag that older members give, which a caller may have read before an upgrade.
fn etag_of_bytes(text: &str) -> String {
    hex::encode(Sha256::digest(text))
}

fn written(text: &str, as_hujson: bool) -> Result<PolicyReply, ApiError> {
    let tag = HeaderValue::from_str(&format!("\"{}\"", etag(text))).expect("digits in quotes");
    let (kind, body) = match as_hujson {
        true => (HUJSON, text.to_owned()),
        false => {
            ("application/json", hujson::standardize(text).map_err(|error| ApiError::internal(error.to_string()))?)
        }
    };
    Ok(PolicyReply(
        ([(header::CONTENT_TYPE, HeaderValue::from_static(kind)), (header::ETAG, tag)], body).into_response(),
    ))
}

fn says(headers: &HeaderMap, name: header::HeaderName) -> bool {
    headers.get(name).and_then(|value| value.to_str().ok()).is_some_and(|value| value.contains("hujson"))
}

/// `GET acl`: JSON, or the original text for `application/hujson`.
pub async fn show(Shared(api): Shared<Api>, headers: HeaderMap, query: Query) -> Result<PolicyReply, ApiError> {
    written(text(&*api.read(&query).await?), says(&headers, header::ACCEPT))
}

/// `POST acl`; with `If-Match` only over what the caller has seen.
pub async fn set(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    headers: HeaderMap,
    uri: Uri,
    PolicyText(requested): PolicyText,
) -> Result<PolicyReply, ApiError> {
    refuse_query(&uri)?;
    // A provider sends nothing for the default (`reset_acl_on_destroy`).
    let requested = if requested.trim().is_empty() { DEFAULT_POLICY.to_owned() } else { requested };
    let seen = headers.get(header::IF_MATCH).and_then(|value| value.to_str().ok()).map(crate::etag::bare);
    replace(&api, &caller, &requested, seen).await?;
    let as_hujson = says(&headers, header::ACCEPT)
        || (!headers.contains_key(header::ACCEPT) && says(&headers, header::CONTENT_TYPE));
    written(&requested, as_hujson)
}

/// Sets the policy, unless its ETag differs from the one that the caller has `seen`. Returns warnings.
pub(super) async fn replace(
    api: &Api,
    caller: &Caller,
    requested: &str,
    seen: Option<&str>,
) -> Result<Vec<String>, ApiError> {
    refuse_in_file_mode(api)?;
    let state = api.current().await?;
    let over = state.policy().map_or(0, |version| version.number);
    let fits = match seen {
        None | Some("") => true,
        // Also after a reset, so that what was destroyed can be created again.
        Some(DEFAULT_ETAG) => text(&state) == DEFAULT_POLICY,
        Some(tag) => tag == etag(text(&state)) || tag == etag_of_bytes(text(&state)),
    };
    let judged = || judge(requested, &state).map(|parsed| policy_warnings(&parsed, &state));
    let warnings = if fits { SHORT.run(judged).await? } else { Vec::new() };
    if !fits && caller.may_skip_log() {
        return Err(Refusal::Changed { what: ObjectKind::Policy }.into());
    }
    let (text, author) = (requested.into(), caller.by.clone());
    let command = match seen {
        // Apply refuses this and remembers it, so that a delayed copy of the request cannot succeed later.
        _ if !fits => Command::ReplacePolicy { over: u64::MAX, text: "".into(), author },
        // The policy may change before the command is applied; apply checks the ETag again.
        Some(_) => Command::ReplacePolicy { over, text, author },
        None => Command::SetPolicy { text, author },
    };
    api.propose(caller, command).await?;
    Ok(warnings)
}

/// The result of a validation. Empty if the policy is valid.
#[derive(Default, Serialize, JsonSchema)]
#[schemars(rename = "PolicyValidation")]
pub struct Validation {
    /// A description of the error.
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<[Empty; 0]>,
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<u16>,
}

/// `POST acl/validate`: a policy, or a list of tests for the one in force.
pub async fn validate(
    Shared(api): Shared<Api>,
    PolicyText(request): PolicyText,
) -> Result<Reply<Validation>, ApiError> {
    let state = api.current().await?;
    let judged = match hujson::parse(&request).ok().filter(Value::is_array) {
        Some(tests) => {
            let mut now = hujson::parse(text(&state)).map_err(|error| ApiError::internal(error.to_string()))?;
            now["tests"] = tests;
            SHORT.run(|| judge(&now.to_string(), &state)).await
        }
        None => SHORT.run(|| judge(&request, &state)).await,
    };
    let invalid = |error: ApiError| Validation {
        message: Some(error.message().to_owned()),
        data: Some([]),
        status: Some(StatusCode::BAD_REQUEST.as_u16()),
    };
    Ok(Reply(judged.err().map(invalid).unwrap_or_default()))
}
