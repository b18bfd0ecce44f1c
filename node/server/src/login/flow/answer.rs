//! What the provider has sent back with the browser.

use std::sync::Arc;

use axum::response::Response;
use http::{HeaderMap, StatusCode};
use state_machine::{codes, findings};

use super::{
    SignInFailure, SignInHandler, SignInSecrets,
    cookies::{SameSite, cookie, cookie_name, set_cookie},
    param, redirect,
};
use crate::login::{
    pages::Language,
    provider::{Claims, Credentials, Provider, ProviderError},
};

pub(super) enum Answer {
    Person(Box<(Claims, Option<Credentials>)>),
    /// Sends the browser to the provider once more.
    Again(Response),
}

/// A provider may advertise the scope that offboarding adds, and refuse it to this client. That must not stop sign-ins,
/// so one that is refused is repeated without the scope. A cookie marks the repetition, which may end at another member.
pub(super) async fn read(
    handler: &SignInHandler,
    provider: &Arc<Provider>,
    texts: &SignInSecrets<'_>,
    headers: &HeaderMap,
    query: &str,
    language: Language,
) -> Result<Answer, SignInFailure> {
    let marker = format!("{}_again", cookie_name(texts.state));
    let is_repeated = cookie(headers, &marker).is_some();
    let not_proved = |status, why: &str| SignInFailure::new(&codes::SIGN_IN_NOT_PROVED, status, why.trim());
    let refusal = match (param(query, "error"), param(query, "code").filter(|code| !code.is_empty())) {
        (Some(error), _) => {
            let more = param(query, "error_description").unwrap_or_default();
            tracing::info!(error, more, "the identity provider denied the sign-in");
            let refusal = not_proved(StatusCode::FORBIDDEN, &format!("the identity provider returned: {error} {more}"));
            // The person has declined, or may not use the application.
            if error == "access_denied" {
                return Err(refusal);
            }
            refusal
        }
        (None, None) => {
            let why = "the identity provider did not return a valid authorization code";
            return Err(not_proved(StatusCode::BAD_REQUEST, why));
        }
        (None, Some(code)) => match provider.ask(&texts.question(), &code).await {
            Ok(person) => {
                if is_repeated && person.1.is_none() {
                    handler.control.refused_clients.note(findings::offline_access_refused());
                }
                return Ok(Answer::Person(Box::new(person)));
            }
            Err(trouble @ (ProviderError::Unreachable(_) | ProviderError::Busy)) => {
                return Err(SignInFailure::unavailable(&trouble));
            }
            Err(error) => {
                tracing::warn!(why = %error, "the identity provider's response was rejected");
                let refusal = not_proved(StatusCode::FORBIDDEN, &error.to_string());
                // Keycloak refuses the scope only here, as `not_allowed`. A used or stale code is `invalid_grant`.
                if !matches!(error, ProviderError::CodeRejected(why) if !why.starts_with("invalid_grant")) {
                    return Err(refusal);
                }
                refusal
            }
        },
    };
    if is_repeated || !provider.adds_offline_access() {
        return Err(refusal);
    }
    let address = provider.address(&texts.question(), true).await.map_err(|_| refusal)?;
    let marker = set_cookie(&marker, "1", "/oidc/callback", SameSite::Lax, texts.secure);
    Ok(Answer::Again(redirect(address.as_str(), marker, language)))
}
