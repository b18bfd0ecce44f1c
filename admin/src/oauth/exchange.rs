//! `POST /api/v2/oauth/token-exchange`: an ID token for an access token.
//!
//! An ID token may be exchanged any number of times, as Tailscale's API library does. Nothing is written to the log, so a
//! member that knows the identity needs no leader.

use std::{collections::BTreeMap, net::IpAddr, sync::Arc};

use axum::{
    extract::{FromRequest, Request},
    http::StatusCode,
};
use limits::{Source, throttle::Activity};
use schemars::JsonSchema;
use serde::{Deserialize, de::IgnoredAny};
use state_machine::{ApiKey, Federation, State, access::Rights};

use crate::{
    auth,
    context::Api,
    federation::{
        Workload,
        id_token::{IdToken, TokenFault},
        issuers,
        public_keys::PublicKeys,
    },
    oauth::{self, TokenError, TokenReply},
    request::{RemoteAddress, Shared, from_pairs, refuse_query},
    signature::{Input, Signature},
    status::ApiError,
};

/// A request to exchange the OIDC token of a workload for an access token.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct TokenExchangeRequest {
    /// The id of the federated identity.
    client_id: String,
    /// The workload's ID token.
    jwt: String,
    /// A space-separated subset of the identity's scopes. The default is all of them.
    scope: String,
    /// A space-separated subset of the tags that the identity may use. The default is all of them.
    tags: String,
    /// Ignored; Tailscale's clients send it.
    #[serde(rename = "grant_type")]
    #[schemars(with = "String")]
    _grant_type: IgnoredAny,
    /// Ignored, like `grant_type`.
    #[serde(rename = "code")]
    #[schemars(with = "String")]
    _code: IgnoredAny,
    #[serde(flatten)]
    #[schemars(skip)]
    unknown: BTreeMap<String, IgnoredAny>,
}

/// From the body only: proxies log queries.
impl<S: Sync> FromRequest<S> for TokenExchangeRequest {
    type Rejection = ApiError;

    async fn from_request(request: Request, state: &S) -> Result<Self, ApiError> {
        refuse_query(request.uri())?;
        from_pairs(&oauth::fields(request, state).await?)
    }
}

impl Input for TokenExchangeRequest {
    fn describe(signature: &mut Signature<'_>) {
        signature.body::<TokenExchangeRequest>("application/x-www-form-urlencoded", false)["additionalProperties"] =
            false.into();
    }
}

/// Why an exchange is refused.
enum ExchangeFault {
    UnknownIdentity,
    /// The identity is unknown here, and the leader could not be asked, or was not.
    Unconfirmed,
    ExpiredIdentity,
    Token(TokenFault),
}

/// `POST /oauth/token-exchange`.
pub(crate) async fn exchange(
    Shared(api): Shared<Api>,
    RemoteAddress(from): RemoteAddress,
    request: TokenExchangeRequest,
) -> Result<TokenReply, TokenError> {
    oauth::refuse_unknown(&request.unknown)?;
    if request.client_id.is_empty() || request.jwt.is_empty() {
        return Err(TokenError::bad_request("invalid_request", "client_id and jwt are required"));
    }
    let (identity, rights, workload) = admit(&api, &request, from).await.map_err(|fault| {
        // Only a client id that is known is not the caller's own text.
        let known = find(&api.backend.latest(), &request.client_id);
        auth::record_refused_token(&api, fault.reason(), known.as_ref().map(|key| key.prefix.as_str()), from);
        fault.into_error()
    })?;
    auth::touch(&api, &identity);
    oauth::grant(&api, &identity, &rights, (&request.scope, &request.tags), Some(workload))
}

/// A refusal is final only with a current state: the identity may have been created or changed through another member a
/// moment ago. A valid token is served however often others fail at the same address.
async fn admit(
    api: &Api,
    request: &TokenExchangeRequest,
    from: Option<IpAddr>,
) -> Result<(Arc<ApiKey>, Rights, Workload), ExchangeFault> {
    let token = IdToken::parse(&request.jwt).map_err(ExchangeFault::Token)?;
    let known = find(&api.backend.latest(), &request.client_id);
    let fault = match check(api, known.clone(), &token).await {
        Ok(admitted) => return Ok(admitted),
        Err(fault) => fault,
    };
    match confirm(api, from).await.map(|state| find(&state, &request.client_id)) {
        Some(current) if current != known => check(api, current, &token).await,
        None if known.is_none() => Err(ExchangeFault::Unconfirmed),
        _ => Err(fault),
    }
}

fn find(state: &State, client_id: &str) -> Option<Arc<ApiKey>> {
    state.api_key_by_prefix(client_id).filter(|key| key.federation.is_some()).cloned()
}

async fn confirm(api: &Api, from: Option<IpAddr>) -> Option<Arc<State>> {
    api.options.limits.throttle.try_pass(Activity::RefusedIdToken, Source::address(from)).ok()?;
    api.confirm_soon().await
}

async fn check(
    api: &Api,
    identity: Option<Arc<ApiKey>>,
    token: &IdToken<'_>,
) -> Result<(Arc<ApiKey>, Rights, Workload), ExchangeFault> {
    let identity = identity.ok_or(ExchangeFault::UnknownIdentity)?;
    let federation = identity.federation.as_ref().ok_or(ExchangeFault::UnknownIdentity)?;
    let rights = Rights::of_valid_key(&api.backend.latest(), &identity, api.now());
    let rights = rights.ok_or(ExchangeFault::ExpiredIdentity)?;
    let workload = check_token(api, federation, token).await.map_err(ExchangeFault::Token)?;
    Ok((identity, rights, workload))
}

async fn check_token(api: &Api, federation: &Federation, token: &IdToken<'_>) -> Result<Workload, TokenFault> {
    token.check_issuer(federation)?;
    let key = match &federation.keys {
        Some(keys) => Some(PublicKeys::parse(keys).map_err(|_| TokenFault::BadSignature)?.verify(token)?),
        None => issuers::verify(api, &federation.issuer, token).await.map(|()| None)?,
    };
    Ok(Workload { subject: token.check_claims(federation, api.now())?.to_owned(), key })
}

impl ExchangeFault {
    fn reason(&self) -> &'static str {
        match self {
            ExchangeFault::UnknownIdentity => "unknown-identity",
            ExchangeFault::Unconfirmed => "unconfirmed",
            ExchangeFault::ExpiredIdentity => "expired-identity",
            ExchangeFault::Token(fault) => fault.reason(),
        }
    }

    fn into_error(self) -> TokenError {
        let unavailable = |why| TokenError::Refused(StatusCode::SERVICE_UNAVAILABLE, "temporarily_unavailable", why);
        match self {
            ExchangeFault::UnknownIdentity => TokenError::invalid_client(
                "no federated identity has this client id; see: hsraft oauth-clients federated list",
            ),
            ExchangeFault::Unconfirmed => unavailable(
                "this member knows no federated identity with this client id, and cannot ask the leader now; check \
                 the id, and try again"
                    .into(),
            ),
            ExchangeFault::ExpiredIdentity => {
                TokenError::invalid_client("the federated identity has expired; create a new one")
            }
            ExchangeFault::Token(fault @ TokenFault::IssuerUnreachable) => unavailable(fault.to_string()),
            ExchangeFault::Token(fault) => {
                TokenError::Refused(StatusCode::UNAUTHORIZED, "invalid_grant", fault.to_string())
            }
        }
    }
}
