//! Signing in to the console: `/oidc/console` → the provider → `/oidc/callback` → `/console/`.
//!
//! Anybody may begin, so nothing is written before the provider has answered: the `state` carries its own end, and the
//! browser's cookie, which is derived from it, proves that a member made it. The session stands on a new API key whose
//! secret nobody learns.

use std::{net::IpAddr, sync::Arc, time::Duration};

use admin::session;
use api::key_format;
use axum::{extract::State as Shared, response::Response};
use http::{HeaderMap, HeaderValue, StatusCode};
use limits::throttle::Activity;
use state_machine::{ApiKey, ApiKeyRole, Command, State, Timestamp, codes};

use super::{
    SignInFailure, SignInHandler, SignInSecrets, TEXT_LENGTH, admission,
    answer::{self, Answer},
    cookies::COOKIE_SECS,
    is_text, redirect,
};
use crate::{
    login::{
        pages::{self, Language},
        provider::{Claims, Provider},
        rules::{self, Decision},
        translations,
    },
    process::keys,
};

/// Keys of ended sessions that one sign-in deletes; it adds one, so they cannot pile up.
const SWEEP_MAX: usize = 4;
/// Open sessions of one person; a further one ends the oldest.
const SESSIONS_MAX: usize = 16;

/// `GET /oidc/console`: redirects to the provider.
pub(super) async fn begin(Shared(handler): Shared<Arc<SignInHandler>>, headers: HeaderMap) -> Response {
    let language = Language::of(&headers);
    let state = handler.control.cluster.latest();
    let is_offered = |provider: &Arc<Provider>| session::has_people(&state, !provider.options.console.is_empty());
    let Some(provider) = handler.provider().filter(is_offered) else {
        let detail = "no console roles are configured in oidc.console on this member";
        return failure_page(&SignInFailure::new(&codes::SIGN_IN_SETUP, StatusCode::NOT_FOUND, detail), language);
    };
    let end = handler.now().after(Duration::from_secs(COOKIE_SECS.into()));
    let state = format!("{}.{}", keys::random_text(&handler.control.entropy, TEXT_LENGTH), end.0);
    let texts = SignInSecrets::of(&handler, &state);
    match provider.address(&texts.question(), false).await {
        Ok(address) => redirect(address.as_str(), texts.cookie(), language),
        Err(trouble) => failure_page(&SignInFailure::unavailable(&trouble), language),
    }
}

/// When the sign-in ends, if this `state` has the form of the console's.
pub(super) fn end_of(state: &str) -> Option<Timestamp> {
    let (_, end) = state.split_once('.').filter(|(random, _)| is_text(random))?;
    end.parse().ok().map(Timestamp)
}

/// A browser that has come back from the provider.
pub(super) struct ConsoleCallback<'a> {
    pub handler: &'a SignInHandler,
    pub provider: &'a Arc<Provider>,
    pub texts: &'a SignInSecrets<'a>,
    pub from: Option<IpAddr>,
    pub language: Language,
}

impl ConsoleCallback<'_> {
    /// Leads to the console with the cookie of a session, or says why not.
    pub async fn finish(&self, headers: &HeaderMap, query: &str) -> Response {
        self.open_session(headers, query).await.unwrap_or_else(|failure| failure_page(&failure, self.language))
    }

    async fn open_session(&self, headers: &HeaderMap, query: &str) -> Result<Response, SignInFailure> {
        let handler = self.handler;
        self.texts.check_browser(headers)?;
        if end_of(self.texts.state).is_none_or(|end| end <= handler.now()) {
            let detail = self.language.choose("the sign-in started more than 15 minutes ago", "登录已超过 15 分钟");
            return Err(SignInFailure::new(&codes::SIGN_IN_OVER, StatusCode::GONE, detail));
        }
        handler.count(Activity::SignInCallback, self.from)?;
        let answer = match answer::read(handler, self.provider, self.texts, headers, query, self.language).await? {
            Answer::Person(person) => person,
            Answer::Again(redirect) => return Ok(redirect),
        };
        let key = self.key_for(&answer.0, admission::admit(handler, self.provider, &answer).await?).await?;
        let by = session::caller_name(&key, self.from);
        handler.propose(&by, Command::CreateApiKey { key: key.clone() }).await?;
        let state = handler.control.cluster.latest();
        for prefix in spent_keys(&state, &key) {
            // What is left is found by the next sign-in.
            if handler.propose(&handler.control.name, Command::DeleteApiKey { prefix }).await.is_err() {
                break;
            }
        }
        let cookie = session::cookie_for(&handler.control.cluster.token_key(), &state, &key, handler.now());
        Ok(redirect("/console/", HeaderValue::from_str(&cookie).ok(), self.language))
    }

    async fn key_for(&self, claims: &Claims, admitted: Decision) -> Result<ApiKey, SignInFailure> {
        let (handler, Decision { identity, console_role, .. }) = (self.handler, admitted);
        let refused = |english: &'static str, chinese: &'static str| {
            tracing::info!(subject = claims.subject, email = claims.email, why = english, "console sign-in denied");
            SignInFailure::new(&codes::SIGN_IN_REFUSED, StatusCode::FORBIDDEN, self.language.choose(english, chinese))
        };
        let find_user = || handler.control.cluster.latest().user_by_provider_id(&identity.provider_id).cloned();
        let Some(role) = find_user().map(|user| user.role).filter(|role| !role.is_member()).or(console_role) else {
            return Err(refused(
                "you have no console role: oidc.console lists neither your verified email address nor any of your \
                 groups",
                "您没有控制台角色：oidc.console 未列出您已验证的邮箱或所属的组",
            ));
        };
        if find_user().is_none() && role.is_member() {
            return Err(refused(
                "you are not a user of this network yet; log in on a device with tailscale up first",
                "您还不是此网络的用户；请先用 tailscale up 登录第一台设备",
            ));
        }
        // A session belongs to a user, so that it follows the role and ends with a suspension.
        if find_user().is_none() {
            let by = format!("{}{}", ApiKey::SESSION, rules::audit_name(claims));
            handler.propose(&by, Command::RefreshUser { identity: identity.clone() }).await?;
        }
        let (role, user) = (ApiKeyRole::Personal, find_user().map(|user| user.id));
        let fresh = key_format::generate(key_format::API, &|bytes: &mut [u8]| handler.control.entropy.fill(bytes));
        Ok(ApiKey {
            prefix: fresh.prefix,
            secret_sha256: fresh.secret_sha256,
            role,
            user,
            description: format!("{}{}", ApiKey::SESSION, rules::audit_name(claims)),
            expiration: Some(handler.now().after(session::LIFE)),
            ..ApiKey::default()
        })
    }
}

/// Prefixes of the keys of sessions that have ended, or that are too many for the person of `new`.
fn spent_keys(state: &State, new: &ApiKey) -> Vec<String> {
    let sessions = state.api_keys().values().filter(|key| key.person().is_some());
    let (ended, open): (Vec<_>, Vec<_>) =
        sessions.partition(|key| key.expiration.is_some_and(|end| end <= state.now()));
    let surplus = open.into_iter().rev().filter(|key| key.description == new.description).skip(SESSIONS_MAX);
    surplus.chain(ended).take(SWEEP_MAX).map(|key| key.prefix.clone()).collect()
}

/// Not the page of the code: its next step is meant for a machine's login.
fn failure_page(failure: &SignInFailure, language: Language) -> Response {
    let why = match failure.detail.as_str() {
        "" => translations::code(language, failure.code).what.into(),
        detail => translations::detail(language, detail),
    };
    let inner = format!(
        "<p class=\"why\">{}</p><p><a href=\"/console/\">{}</a></p><p class=\"code\">{}</p>",
        pages::escaped(&pages::capital(&why)),
        language.choose("Try again, or use an API key", "重试，或使用 API 密钥"),
        failure.code,
    );
    pages::page(failure.status, language, language.choose("Cannot sign in to the console", "无法登录控制台"), &inner)
}
