//! `/api/v2`: what programs written for Tailscale's own API use of it, its Terraform provider among them.
//!
//! A cluster has one tailnet, so the name in the path is ignored: `-` and any other mean it. Objects have Tailscale's
//! field names; unsupported features return 501 and are listed in `UNSUPPORTED`. The handlers are with
//! their resources.

#[cfg(test)]
mod read_back_tests;
#[cfg(test)]
mod tests;

use api::Empty;
use axum::{
    Json as Reply, Router,
    http::{Method, Uri},
    middleware,
    response::{IntoResponse, Response},
};
use schemars::JsonSchema;
use serde::Serialize;

use crate::{
    access,
    context::Api,
    oauth,
    route::{self, V2},
    status::ApiError,
};

/// Resources of Tailscale's that a cluster has not, by a part of their path, and what to use instead.
const UNSUPPORTED: &[(&str, &str)] = &[
    ("aws-external-id", NO_LOG_STREAMS),
    ("contacts", "it sends no mail, so it has no contacts; use a webhook for notifications"),
    ("device-attributes", "set each attribute at device/ID/attributes/NAME"),
    ("device-invites", "devices cannot be shared; create a user for the guest"),
    ("logging", NO_LOG_STREAMS),
    ("posture", "it has no posture integrations; set custom attributes at device/ID/attributes/NAME"),
    ("user-invites", "create the user with: hsraft users create"),
];

const NO_LOG_STREAMS: &str = "it streams no logs; read the audit log with: hsraft cluster audit tail --follow";

/// Every path below `/api/v2`.
pub(crate) fn router(api: &Api) -> Router<Api> {
    route::router(V2, crate::route_tables::current())
        .fallback(unknown_path)
        .method_not_allowed_fallback(unknown_method)
        .layer(middleware::from_fn_with_state(api.clone(), access::middleware::check_v2))
        .merge(route::router(V2, oauth::ROUTES))
        .layer(middleware::map_response(as_tailscale_error))
}

async fn unknown_path(uri: Uri) -> ApiError {
    let path = uri.path();
    match UNSUPPORTED.iter().find(|(name, _)| path.split('/').any(|part| part == *name)) {
        Some((_, advice)) => ApiError::not_implemented(format!("{path}: not supported by this server: {advice}")),
        None => ApiError::not_found(format!("no such path: {path}")),
    }
}

/// With a body, which programs show to people.
async fn unknown_method(method: Method, uri: Uri) -> ApiError {
    ApiError::not_implemented(format!("{method} {}: not supported by this server", uri.path()))
}

/// An error from `/api/v2`, in the format that Tailscale API clients expect.
#[derive(Serialize, JsonSchema)]
pub(crate) struct TailscaleProblem {
    message: String,
    data: [Empty; 0],
    /// The HTTP status.
    status: u16,
    /// The error code, such as `HSR-1002`.
    hsr: String,
}

async fn as_tailscale_error(mut response: Response) -> Response {
    let Some(error) = response.extensions_mut().remove::<ApiError>() else { return response };
    let (message, hsr) = (error.message().to_owned(), error.hsr().to_string());
    let body = TailscaleProblem { message, data: [], status: response.status().as_u16(), hsr };
    let mut reply = (response.status(), Reply(body)).into_response();
    for (name, value) in response.headers() {
        if !reply.headers().contains_key(name) && name != axum::http::header::CONTENT_LENGTH {
            reply.headers_mut().insert(name, value.clone());
        }
    }
    reply
}
