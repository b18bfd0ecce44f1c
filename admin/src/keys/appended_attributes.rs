//! Attributes that a program appends to the secret of an OAuth client.
//!
//! Tailscale's GitHub Action, and scripts after its model, append `?preauthorized=true&ephemeral=true`. Our secrets end
//! with `?baseURL=https://SERVER` already, so the client takes the first attribute for a part of that URL
//! (`feature/oauthkey`) and calls `/?preauthorized=true/api/v2/…`. It is redirected, so that whatever guards `/api/v2`,
//! here or in a proxy, applies to it too; the attribute goes along as a parameter.

use axum::{
    extract::FromRequestParts,
    http::{Uri, request::Parts},
    response::{IntoResponse, Redirect, Response},
};
use schemars::JsonSchema;
use serde::Deserialize;
use url::form_urlencoded;

use crate::{
    request::{Query, from_pairs, pairs},
    signature::{Input, Signature},
    status::ApiError,
};

/// The two calls with which Tailscale's clients fetch a key.
const TOKEN_PATH: &str = "/api/v2/oauth/token";
const KEYS_PATH: &str = "/api/v2/tailnet/-/keys";

/// Where such a call was meant to go; `None` for any other request.
pub(crate) fn redirect(uri: &Uri) -> Option<Response> {
    let query = uri.query().filter(|_| uri.path() == "/")?;
    let target = match query.strip_suffix(KEYS_PATH) {
        Some(attributes) => {
            let attributes = form_urlencoded::parse(attributes.as_bytes());
            form_urlencoded::Serializer::for_suffix(format!("{KEYS_PATH}?"), KEYS_PATH.len() + 1)
                .extend_pairs(attributes)
                .finish()
        }
        None => query.ends_with(TOKEN_PATH).then(|| TOKEN_PATH.to_owned())?,
    };
    Some(Redirect::temporary(&target).into_response())
}

/// Query parameters that override the corresponding fields of the request body.
#[derive(Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default)]
pub struct AppendedAttributes {
    /// Overrides `capabilities.devices.create.ephemeral`.
    pub(super) ephemeral: Option<bool>,
    /// Overrides `capabilities.devices.create.preauthorized`.
    pub(super) preauthorized: Option<bool>,
}

/// Takes them out of the query, so that a strict body refuses only the other parameters.
impl<S: Sync> FromRequestParts<S> for AppendedAttributes {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, ApiError> {
        let query = parts.uri.query().unwrap_or_default();
        let attributes = from_pairs(&pairs(query))?;
        let is_other = |pair: &&str| !matches!(pair.split_once('='), Some(("ephemeral" | "preauthorized", _)));
        let others: Vec<&str> = query.split('&').filter(is_other).collect();
        let uri = format!("{}?{}", parts.uri.path(), others.join("&"));
        parts.uri = uri.parse().map_err(|_| ApiError::invalid("the query is not valid"))?;
        Ok(attributes)
    }
}

impl Input for AppendedAttributes {
    fn describe(signature: &mut Signature<'_>) {
        Query::<AppendedAttributes>::describe(signature);
    }
}
