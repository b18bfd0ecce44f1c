//! Requests to the token endpoint, and what its errors mean.

use std::{borrow::Cow, sync::atomic::Ordering, time::Duration};

use openidconnect::{
    AuthType, AuthorizationCode, PkceCodeVerifier, RedirectUrl, RefreshToken, RequestTokenError,
    core::{CoreClientAuthMethod, CoreProviderMetadata},
};

use super::{AuthRequest, OidcClient, Provider, Tokens, dialects};
use crate::{
    net::fetch::{self, FetchError},
    options::Pkce,
};

/// A shorter part of a secret may be an ordinary word of an error message.
const QUOTED_SECRET_BYTES_MIN: usize = 8;

#[derive(Clone, Copy)]
pub enum Grant<'a> {
    Code(&'a AuthRequest<'a>, &'a str),
    Refresh(&'a str),
}

/// Why the token endpoint gave no tokens.
#[derive(Debug, thiserror::Error)]
pub enum TokenFailure {
    #[error("the provider rejected oidc.client_id or oidc.client_secret, which may have expired: {0}")]
    Client(String),
    /// It rejects the request, with an error of OAuth that does not blame the client.
    #[error("{why}")]
    Grant { why: String },
    #[error("its token endpoint: {why}")]
    Service { why: String, may_have_acted: bool, wait: Duration },
}

impl Provider {
    /// Providers advertise both ways to send the client secret and enforce one for each client, so both are tried.
    pub(super) async fn tokens(
        &self,
        metadata: &CoreProviderMetadata,
        grant: Grant<'_>,
    ) -> Result<Tokens, TokenFailure> {
        let uses_other = self.uses_other_auth_method.load(Ordering::Relaxed);
        let uses_basic = suggests_basic_auth(metadata) != uses_other;
        let (first, second) = match uses_basic {
            true => (AuthType::BasicAuth, AuthType::RequestBody),
            false => (AuthType::RequestBody, AuthType::BasicAuth),
        };
        let mut result = self.exchange(self.client(metadata).set_auth_type(first), grant).await;
        if let Err(TokenFailure::Client(before)) = &result
            && !self.options.client_secret.0.is_empty()
        {
            result = match self.exchange(self.client(metadata).set_auth_type(second), grant).await {
                Err(TokenFailure::Client(why)) if why != *before => {
                    Err(TokenFailure::Client(format!("{before}; {why}")))
                }
                // The first attempt may have used up the code; the next sign-in then starts with the right method.
                accepted @ (Ok(_) | Err(TokenFailure::Grant { .. })) => {
                    self.uses_other_auth_method.store(!uses_other, Ordering::Relaxed);
                    accepted
                }
                failed => failed,
            };
        }
        result
    }

    async fn exchange(&self, client: OidcClient, grant: Grant<'_>) -> Result<Tokens, TokenFailure> {
        let not_sent =
            |why: &str| TokenFailure::Service { why: why.into(), may_have_acted: false, wait: Duration::ZERO };
        let no_endpoint = |_| not_sent("the provider's metadata does not list one");
        let http = self.outside.for_one_request(dialects::token_response);
        let result = match grant {
            Grant::Code(question, code) => {
                let redirect = RedirectUrl::new(question.redirect.to_owned())
                    .map_err(|_| not_sent("cannot build the redirect URL from server_url"))?;
                let mut request = client.exchange_code(AuthorizationCode::new(code.to_owned())).map_err(no_endpoint)?;
                if self.options.pkce != Pkce::Off {
                    request = request.set_pkce_verifier(PkceCodeVerifier::new(question.verifier.to_owned()));
                }
                request.set_redirect_uri(Cow::Owned(redirect)).request_async(&http).await
            }
            Grant::Refresh(token) => {
                let token = RefreshToken::new(token.to_owned());
                client.exchange_refresh_token(&token).map_err(no_endpoint)?.request_async(&http).await
            }
        };
        let error = match result {
            Ok(tokens) => return Ok(tokens),
            Err(error) => error,
        };
        let (status, body) = http.response();
        let (mut may_have_acted, mut wait) = (!matches!(status, 400..=499 | 503), Duration::ZERO);
        let (name, why) = match (dialects::token_error(&body), &error) {
            (Some((name, description)), _) if description.is_empty() => (name.clone(), name),
            (Some((name, description)), _) => (name.clone(), format!("{name} ({description})")),
            (None, RequestTokenError::Request(error)) => {
                may_have_acted &=
                    !matches!(error, FetchError::Connect(_) | FetchError::Tls(_) | FetchError::Throttled { .. });
                wait = fetch::requested_wait(error);
                (String::new(), error.to_string())
            }
            // The answer itself may hold tokens: not told.
            (None, _) => (String::new(), format!("the response is malformed (status {status})")),
        };
        let (Grant::Code(_, secret) | Grant::Refresh(secret)) = grant;
        let why = without_secrets(&why, [secret, &self.options.client_secret.0]);
        // RFC 6749, 5.2. Keycloak answers a wrong secret with `unauthorized_client`.
        Err(match name.as_str() {
            "invalid_client" | "unauthorized_client" => TokenFailure::Client(why),
            _ if status == 401 && !matches!(name.as_str(), "invalid_grant" | "access_denied") => {
                TokenFailure::Client(why)
            }
            "" | "server_error" | "temporarily_unavailable" => TokenFailure::Service { why, may_have_acted, wait },
            _ if matches!(status, 408 | 429 | 500..) => TokenFailure::Service { why, may_have_acted, wait },
            _ => TokenFailure::Grant { why },
        })
    }
}

/// The provider's own words may quote the request, also in part or with escapes.
fn without_secrets(text: &str, secrets: [&str; 2]) -> String {
    let text: String = api::terminal::clean_line(text).chars().take(300).collect();
    let quotes = |word: &str| {
        let mut parts = (0..word.len()).filter_map(|at| word.get(at..at + QUOTED_SECRET_BYTES_MIN));
        parts.any(|part| secrets.iter().any(|secret| secret.contains(part)))
    };
    Vec::from_iter(text.split(' ').map(|word| if quotes(word) { "…" } else { word })).join(" ")
}

/// RFC 6749 wants Basic understood by all; a provider that says otherwise is believed.
fn suggests_basic_auth(metadata: &CoreProviderMetadata) -> bool {
    metadata.token_endpoint_auth_methods_supported().is_none_or(|methods| {
        methods.contains(&CoreClientAuthMethod::ClientSecretBasic)
            || !methods.contains(&CoreClientAuthMethod::ClientSecretPost)
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_quoted_token_is_removed() {
        let text = "invalid_grant (bad token: 1%2F%2F0abcdefgh... for client-secret)";
        assert_eq!(
            super::without_secrets(text, ["1//0abcdefghijk", "client-secret"]),
            "invalid_grant (bad token: … for …"
        );
    }
}
