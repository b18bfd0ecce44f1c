//! `/api/v1/cluster/session`: signing in once, for every member.

use std::{net::IpAddr, time::Duration};

use api::{
    Empty,
    key_format::{self, API, INVITATION},
    types::{Managed, Time},
    version,
};
use axum::{
    Json as Reply,
    http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use limits::refused_keys::KeyKind;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use state_machine::{ApiKey, ApiKeyRole, Command, MemberState, Role, Timestamp, access::Rights, codes};

use crate::{
    auth::{
        self, AuthError,
        session::{LIFE, PATH, cookie, has_people, is_session, session_cookie, token},
    },
    context::{Api, QUORUM_TIMEOUT},
    named::Named,
    request::{Json, RemoteAddress, Shared, StrictJson},
    route::{Route, routes},
    signature::{Output, Signature},
    status::ApiError,
    users,
};

/// A console session and the data that the console needs to start.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct Session {
    token: String,
    #[serde(with = "Time")]
    expires_at: Timestamp,
    #[schemars(extend("enum" = ["admin", "network_admin", "it_admin", "delegated_admin", "read_only", "user"]))]
    role: &'static str,
    rights: SessionRights,
    /// The display name of the signed-in caller.
    name: String,
    /// The user for whom the session acts.
    user: Option<Named>,
    #[serde(with = "Time")]
    now: Timestamp,
    server_url: String,
    key_prefix: String,
    provider_url: Option<String>,
    version: String,
    members: Vec<MemberUrl>,
}

/// The permissions of a session, which determine the actions that the console offers.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct SessionRights {
    role: Role,
    /// The scopes that the session may read for all objects.
    read: Vec<&'static str>,
    write: Vec<&'static str>,
    /// Whether the session may rename, delete and expire its user's nodes, and create pre-auth keys for that user.
    self_service: bool,
    manages: Option<Managed>,
}

/// The URL at which browsers can reach a member.
#[derive(Serialize, JsonSchema)]
struct MemberUrl {
    name: String,
    url: String,
}

/// These check the credential themselves.
pub(crate) const ROUTES: &[Route<()>] = routes! {
    POST "/api/v1/cluster/session" => open, (), "OpenSession", "Exchange an API key for a 12-hour session that is valid on every member";
    POST "/api/v1/cluster/session/invitation" => accept, (), "AcceptInvitation", "Exchange the token of an invitation for a 12-hour session, once";
    GET "/api/v1/cluster/session" => renew, (), "RenewSession", "Renew a session";
    DELETE "/api/v1/cluster/session" => close, (), "CloseSession", "End a session and delete its browser cookie";
};

/// The response when the caller is not signed in. It is JSON, unlike the plain-text 401 response of other paths.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct SignedOut {
    message: &'static str,
    hsr: String,
    why: &'static str,
    next: &'static str,
    /// The URL for signing in through the identity provider, if that is enabled.
    provider_url: Option<String>,
}

enum SessionError {
    SignedOut(SignedOut),
    RateLimited(Duration),
    Forbidden(ApiError),
}

impl IntoResponse for SessionError {
    fn into_response(self) -> Response {
        match self {
            SessionError::SignedOut(body) => {
                (StatusCode::UNAUTHORIZED, [(header::CACHE_CONTROL, "no-store")], Reply(body)).into_response()
            }
            SessionError::RateLimited(wait) => auth::too_many(wait),
            SessionError::Forbidden(error) => error.into_response(),
        }
    }
}

impl Output for SessionError {
    fn describe(signature: &mut Signature<'_>) {
        signature.reply::<SignedOut>(StatusCode::UNAUTHORIZED, "application/json");
    }
}

type SessionReply = Result<([(HeaderName, HeaderValue); 2], Reply<Session>), SessionError>;

/// `POST`: a session for an API key, with all its rights.
async fn open(
    Shared(api): Shared<Api>,
    headers: HeaderMap,
    RemoteAddress(from): RemoteAddress,
    _: StrictJson<Empty>,
) -> SessionReply {
    let text = auth::bearer(&headers).unwrap_or_default();
    answer(&api, auth::authenticate(&api, KeyKind::ApiKey, text, from, PATH).await.map(|(key, _)| key))
}

/// An invitation to accept.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
struct AcceptInvitationRequest {
    /// The end of the link, from `hskey-invite-`.
    token: String,
    /// A random text of at least 16 characters. A request with the same one may be repeated, in case its reply is lost.
    nonce: String,
}

async fn accept(
    Shared(api): Shared<Api>,
    RemoteAddress(from): RemoteAddress,
    Json(request): StrictJson<AcceptInvitationRequest>,
) -> SessionReply {
    if request.nonce.len() < 16 {
        return Err(SessionError::Forbidden(ApiError::invalid(
            "nonce must be a random text of at least 16 characters",
        )));
    }
    answer(&api, accepted_key(&api, &request, from).await)
}

async fn accepted_key(api: &Api, request: &AcceptInvitationRequest, from: Option<IpAddr>) -> Result<ApiKey, AuthError> {
    let refuse = || auth::record_failure(api, from);
    let (prefix, secret) = key_format::split(INVITATION, &request.token).ok_or_else(refuse)?;
    let [secret_sha256, session_sha256] = [secret, &format!("{secret} {}", request.nonce)].map(key_format::hash);
    // Anybody may ask, so only what will succeed enters the log.
    let known = auth::key_by_prefix(api, prefix, from).await.filter(|key| !key.is_expired(api.now()));
    let is_usable = api.backend.latest().usable_invitation(prefix, secret_sha256, session_sha256).is_some();
    let by = auth::session::caller_name(&known.filter(|_| is_usable).ok_or_else(refuse)?, from);
    let command = Command::AcceptInvitation { prefix: prefix.to_owned(), secret_sha256, session_sha256 };
    let outcome = api.backend.propose(&by, command).await.map_err(|failure| AuthError::Forbidden(failure.into()))?;
    let key = outcome.ok().and_then(|_| api.backend.latest().api_key_by_prefix(prefix).map(|key| ApiKey::clone(key)));
    key.ok_or_else(refuse)
}

/// `GET`: a new session for one that still holds, by its text or by the cookie.
async fn renew(Shared(api): Shared<Api>, headers: HeaderMap, RemoteAddress(from): RemoteAddress) -> SessionReply {
    let texts = [auth::bearer(&headers), cookie(&headers)];
    let mut denied = AuthError::InvalidKey;
    for text in texts.into_iter().flatten().filter(|text| !text.is_empty()) {
        match auth::authenticate(&api, KeyKind::ApiKey, text, from, PATH).await {
            Ok((key, _)) => return answer(&api, Ok(key)),
            Err(error) => denied = error,
        }
    }
    answer(&api, Err(denied))
}

/// `DELETE`: the browser forgets its cookie, and a key that was made for this session expires.
async fn close(
    Shared(api): Shared<Api>,
    headers: HeaderMap,
    RemoteAddress(from): RemoteAddress,
) -> ([(HeaderName, String); 1], Reply<Empty>) {
    let text = auth::bearer(&headers).unwrap_or_default();
    if is_session(text)
        && let Ok((key, caller)) = auth::authenticate(&api, KeyKind::ApiKey, text, from, PATH).await
        && (key.person().is_some() || key.invitation.is_some())
    {
        // Every role may end its own session. Without a quorum the cookie has to go all the same.
        let expired = api.backend.propose(&caller.by, Command::ExpireApiKey { prefix: key.prefix });
        if !matches!(tokio::time::timeout(QUORUM_TIMEOUT, expired).await, Ok(Ok(Ok(_)))) {
            tracing::warn!(by = caller.by, "cannot end a session; it remains valid until its API key expires");
        }
    }
    let gone = session_cookie(&api.backend.latest(), "").max_age(cookie::time::Duration::ZERO).to_string();
    ([(header::SET_COOKIE, gone)], Reply(Empty {}))
}

fn answer(api: &Api, proved: Result<ApiKey, AuthError>) -> SessionReply {
    let key = proved.map_err(|error| match error {
        AuthError::InvalidKey => signed_out(api),
        AuthError::RateLimited(wait) => SessionError::RateLimited(wait),
        AuthError::Forbidden(error) => SessionError::Forbidden(error),
    })?;
    if !key.scopes.is_empty() {
        return Err(SessionError::Forbidden(ApiError::forbidden("an OAuth client cannot sign in; use an API key")));
    }
    let (state, now) = (api.backend.latest(), api.now());
    // The first use of a key of another server has just stored its hash.
    let key = state.api_key_by_prefix(&key.prefix).map_or(key, |key| (**key).clone());
    let rights = Rights::of_valid_key(&state, &key, now).ok_or_else(|| signed_out(api))?;
    let user = key.user.and_then(|id| state.user(id));
    let role = match key.role {
        ApiKeyRole::Admin => Role::Admin,
        ApiKeyRole::NetworkAdmin => Role::NetworkAdmin,
        ApiKeyRole::ItAdmin => Role::ItAdmin,
        ApiKeyRole::ReadOnly => Role::Auditor,
        ApiKeyRole::User => Role::Member,
        ApiKeyRole::Personal => user.map(|user| user.role).unwrap_or_default(),
    };
    let end = now.after(LIFE);
    let end = key.expiration.map_or(end, |expiration| expiration.min(end));
    let token = token(&api.signing_key(), &key, end);
    let active = state.members().values().filter(|member| member.state == MemberState::Active);
    let session = Session {
        expires_at: end,
        role: match role {
            Role::Owner | Role::Admin => "admin",
            Role::NetworkAdmin => "network_admin",
            Role::ItAdmin => "it_admin",
            Role::DelegatedAdmin => "delegated_admin",
            Role::Auditor => "read_only",
            Role::Member => "user",
        },
        rights: SessionRights {
            role,
            read: rights.read.names(),
            write: rights.write.names(),
            self_service: rights.own.is_some(),
            manages: user.and_then(|user| users::view(user).manages).filter(|_| rights.delegation.is_some()),
        },
        name: (key.person().or(user.filter(|_| key.invitation.is_some()).map(|user| user.name.as_str())))
            .map_or_else(|| format!("{API}{}", key.prefix), Into::into),
        key_prefix: format!("{API}{}", key.prefix),
        provider_url: provider_url(api),
        user: user.map(|user| Named::user(user)),
        now,
        server_url: state.settings().server_url.clone(),
        version: version::this().hsraft,
        members: active.map(|one| MemberUrl { name: one.name.clone(), url: one.client_url.clone() }).collect(),
        token,
    };
    let headers = [
        (header::SET_COOKIE, session_cookie(&state, &session.token).to_string().parse().expect("letters and digits")),
        (header::CACHE_CONTROL, HeaderValue::from_static("no-store")),
    ];
    Ok((headers, Reply(session)))
}

/// Under the shared name: the provider sends people back there, and the cookies have to be of that host.
fn provider_url(api: &Api) -> Option<String> {
    let state = api.backend.latest();
    has_people(&state, api.options.member_options.current().console_provider?)
        .then(|| format!("{}/oidc/console", state.settings().server_url.trim_end_matches('/')))
}

fn signed_out(api: &Api) -> SessionError {
    let code = &codes::UNAUTHORIZED;
    SessionError::SignedOut(SignedOut {
        message: "you are not signed in, or the API key is invalid or expired",
        hsr: code.to_string(),
        why: code.why,
        next: code.next,
        provider_url: provider_url(api),
    })
}
