//! The way of a browser: `/register/<id>` or `/auth/<id>` → the provider → `/oidc/callback` → yes or no.
//!
//! Each step may meet another member: all that must be remembered is a row of the state. What a browser carries is a
//! random text (`state`); nonce, proof key and the browser's own cookie are derived from it with a key all members have,
//! and the row is found by its hash. So the log alone is of no use to anybody, and a forged text finds nothing.

mod admission;
mod answer;
mod confirmation;
mod console;
mod cookies;

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use answer::Answer;
use axum::{
    Router,
    body::Body,
    extract::{ConnectInfo, Path, Request, State as Shared},
    response::{IntoResponse, Redirect, Response},
    routing::{get, post},
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use cookies::{SameSite, cookie, cookie_name, set_cookie};
use http::{HeaderMap, HeaderValue, StatusCode, header};
use limits::{Source, throttle::Activity};
use ring::hmac;
use sha2::{Digest, Sha256};
use state_machine::{
    Command, LoginId, LoginResult, Outcome, Refusal, SignInProgress, SignInSubject, SshCheckResult, State, Timestamp,
    codes::{self, ErrorCode},
};
use subtle::ConstantTimeEq;

use super::{
    current_provider::CurrentProvider,
    pages::{self, Language},
    provider::{AuthRequest, Provider, ProviderError, callback_url},
    test_sign_in,
};
use crate::{
    control::{
        Control,
        proposals::{Charge, NotWritten},
    },
    process::keys,
};

/// Random texts in URLs and pages; nearly 256 bits.
const TEXT_LENGTH: usize = 43;
/// Codes of providers have some hundred characters.
const PARAM_BYTES_MAX: usize = 4 << 10;
/// How long a page waits for news of what another member may have begun.
const CATCH_UP: Duration = Duration::from_secs(2);

/// The key for values derived per sign-in; the same at all members.
#[derive(Clone)]
pub struct Key(hmac::Key);

impl Key {
    /// From the cluster's Noise key, which every member has and nobody else.
    pub fn of(noise_private: &[u8; 32]) -> Key {
        let root = hmac::Key::new(hmac::HMAC_SHA256, noise_private);
        Key(hmac::Key::new(hmac::HMAC_SHA256, hmac::sign(&root, b"hsraft sign-in 1").as_ref()))
    }

    /// 43 characters.
    fn derive(&self, what: &str, state: &str) -> String {
        URL_SAFE_NO_PAD.encode(hmac::sign(&self.0, format!("{what} {state}").as_bytes()))
    }
}

/// Where people sign in at this member.
pub struct SignInHandler {
    control: Arc<Control>,
    provider: CurrentProvider,
    key: Key,
}

impl SignInHandler {
    /// Without a provider people are told what to run on a server.
    pub fn new(control: Arc<Control>, provider: CurrentProvider, key: Key) -> SignInHandler {
        SignInHandler { control, provider, key }
    }

    fn provider(&self) -> Option<Arc<Provider>> {
        self.provider.borrow().clone()
    }

    fn now(&self) -> Timestamp {
        Timestamp(self.control.clock.now_ms())
    }

    /// What this member knows, or what is certain when it does not know what is asked for.
    async fn state_with(&self, known: impl Fn(&State) -> bool) -> Arc<State> {
        let state = self.control.cluster.latest();
        if known(&state) {
            return state;
        }
        match tokio::time::timeout(CATCH_UP, self.control.cluster.confirm()).await {
            Ok(Ok(state)) => state,
            _ => state,
        }
    }

    /// Anybody who has a link may begin, and each step is an entry of the log or a request to the provider.
    fn count(&self, activity: Activity, from: Option<IpAddr>) -> Result<(), SignInFailure> {
        let passed = self.control.callers.throttle.try_pass(activity, Source::address(from));
        passed.map_err(|_| SignInFailure::new(&codes::SIGN_IN_TOO_MANY, StatusCode::TOO_MANY_REQUESTS, ""))
    }

    /// For a step that [`SignInHandler::count`] has let pass, or that can succeed only once after such a step.
    async fn propose(&self, by: &str, command: Command) -> Result<Outcome, SignInError> {
        match self.control.propose_for(by, Charge::Counted, command).await {
            Ok(applied) => applied.answer.map_err(SignInError::Refused),
            Err(NotWritten::Refused(refusal)) => Err(SignInError::Refused(refusal)),
            Err(error) => {
                tracing::warn!(%error, "cannot record a sign-in");
                Err(SignInError::NoQuorum)
            }
        }
    }
}

enum SignInError {
    Refused(Refusal),
    NoQuorum,
}

impl SignInError {
    fn page(self, language: Language) -> Response {
        match self {
            SignInError::Refused(Refusal::LoginOver | Refusal::NotFound { .. }) => over(language),
            SignInError::Refused(refusal) => {
                pages::error_page(StatusCode::FORBIDDEN, language, refusal.code(), &refusal.to_string())
            }
            SignInError::NoQuorum => {
                pages::error_page(StatusCode::SERVICE_UNAVAILABLE, language, &codes::NO_QUORUM, "")
            }
        }
    }
}

/// Why the way through the provider ended early.
struct SignInFailure {
    code: &'static ErrorCode,
    status: StatusCode,
    detail: String,
}

impl From<SignInError> for SignInFailure {
    fn from(error: SignInError) -> SignInFailure {
        match error {
            SignInError::Refused(why) => SignInFailure::new(why.code(), StatusCode::FORBIDDEN, &why.to_string()),
            SignInError::NoQuorum => SignInFailure::no_quorum(),
        }
    }
}

impl SignInFailure {
    fn no_quorum() -> SignInFailure {
        SignInFailure::new(&codes::NO_QUORUM, StatusCode::SERVICE_UNAVAILABLE, "")
    }

    fn new(code: &'static ErrorCode, status: StatusCode, detail: &str) -> SignInFailure {
        SignInFailure { code, status, detail: detail.to_owned() }
    }

    fn unavailable(trouble: &ProviderError) -> SignInFailure {
        tracing::warn!(%trouble, "sign-in failed because the identity provider is unavailable");
        let code = match trouble {
            ProviderError::Busy => &codes::SIGN_IN_TOO_MANY,
            _ => &codes::SIGN_IN_UNAVAILABLE,
        };
        SignInFailure::new(code, StatusCode::SERVICE_UNAVAILABLE, "")
    }

    fn page(&self, subject: &SignInSubject, language: Language) -> Response {
        if self.status != StatusCode::SERVICE_UNAVAILABLE {
            return pages::error_page(self.status, language, self.code, &self.detail);
        }
        let detail = match subject {
            SignInSubject::Login(_) => language.choose("The device is still waiting", "设备仍在等待"),
            SignInSubject::SshCheck(_) => language.choose("The connection is still waiting", "连接仍在等待"),
        };
        let mut answer = pages::error_page(self.status, language, self.code, detail);
        answer.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from_static("30"));
        answer
    }
}

/// The pages.
pub fn router(handler: Arc<SignInHandler>) -> Router {
    Router::new()
        .route("/register/{id}", get(register))
        .route("/to/register/{id}", get(to_register))
        .route("/auth/{id}", get(check))
        .route("/oidc/console", get(console::begin))
        .route("/oidc/callback", get(callback))
        .route("/register/confirm/{id}", post(confirmation::answer))
        .route("/admin", get(admin))
        .route("/admin/", get(admin))
        .route("/admin/{*rest}", get(admin))
        .with_state(handler)
}

/// Where clients send people whose node waits for an approval (`ipn/prefs.go`, `AdminPageURL`). Tells nothing about the
/// tailnet: anybody may ask.
async fn admin(request: Request) -> Response {
    let language = Language::of(request.headers());
    let heading = language.choose("Is your device waiting for approval?", "您的设备正在等待批准？");
    let inner = format!(
        "<p>{}</p><h2>{}</h2><p><a href=\"/console/#/add?show=waiting\">{}</a></p><p>{}</p>{}<p>{}</p>",
        language.choose(
            "An administrator must approve it. Send them the name of your device. It connects automatically once it is \
             approved, and you do not need to log in again.",
            "请联系网络管理员，并告知设备名称。批准后设备会自动连接，无需重新登录。"
        ),
        language.choose("For administrators", "管理员操作"),
        language.choose("Approve devices in the console", "在控制台批准设备"),
        language.choose("Or run these commands on a member:", "或在服务器上运行："),
        pages::command("hsraft nodes waiting\nhsraft nodes approve --identifier NAME"),
        language.choose("The first command lists the devices that are waiting.", "第一条命令列出等待批准的设备。"),
    );
    pages::page(StatusCode::OK, language, heading, &inner)
}

/// For a client that accepts no link to `server_url`. The sign-in's cookie must be set there, where the provider returns.
async fn to_register(
    Shared(handler): Shared<Arc<SignInHandler>>,
    Path(id): Path<String>,
    request: Request,
) -> Response {
    if handler.provider().is_none() || !is_id(&id) {
        return register(Shared(handler), Path(id), request).await;
    }
    let url = format!("{}/register/{id}", handler.control.cluster.latest().settings().server_url);
    Redirect::to(&url).into_response()
}

async fn register(Shared(handler): Shared<Arc<SignInHandler>>, Path(id): Path<String>, request: Request) -> Response {
    let (language, from) = (Language::of(request.headers()), address(&request));
    if !is_id(&id) {
        return plain(StatusCode::BAD_REQUEST, &codes::SIGN_IN_OVER, "invalid login ID");
    }
    let login = LoginId(id.clone());
    let state = handler.state_with(|state| state.login(&login).is_some()).await;
    match state.login(&login).map(|login| &login.result) {
        Some(LoginResult::Registered(_)) => success_page(language),
        Some(LoginResult::Rejected(_)) => {
            let heading = language.choose("This login was rejected", "此登录已被拒绝");
            pages::page(StatusCode::OK, language, heading, "")
        }
        found => match &handler.provider() {
            Some(provider) if found.is_some() => {
                begin(&handler, provider, SignInSubject::Login(login), from, language).await
            }
            Some(_) => over(language),
            None => manual_approval_page(language, &id),
        },
    }
}

async fn check(Shared(handler): Shared<Arc<SignInHandler>>, Path(id): Path<String>, request: Request) -> Response {
    let (language, from) = (Language::of(request.headers()), address(&request));
    if !is_id(&id) {
        return plain(StatusCode::BAD_REQUEST, &codes::NOT_A_CHECK_ID, "invalid connection ID");
    }
    let state = handler.state_with(|state| state.ssh_check(&id).is_some()).await;
    let done = |heading| pages::page(StatusCode::OK, language, heading, "");
    match state.ssh_check(&id).map(|check| &check.result) {
        Some(SshCheckResult::Approved { .. }) => done(language.choose("The connection was approved", "连接已获批准")),
        Some(SshCheckResult::Rejected { .. }) => done(language.choose("The connection was denied", "连接已被拒绝")),
        found => match &handler.provider() {
            Some(provider) if found.is_some() => {
                begin(&handler, provider, SignInSubject::SshCheck(id), from, language).await
            }
            Some(_) => over(language),
            None => {
                let heading = language.choose("An SSH connection needs approval", "有一个 SSH 连接请求接入");
                let inner = format!(
                    "<p>{}</p>{}",
                    language.choose("On a member, run:", "请在服务器上运行："),
                    pages::command(&format!("hsraft auth ssh approve {id}"))
                );
                pages::page(StatusCode::OK, language, heading, &inner)
            }
        },
    }
}

/// Redirects to the provider.
async fn begin(
    handler: &SignInHandler,
    provider: &Arc<Provider>,
    subject: SignInSubject,
    from: Option<IpAddr>,
    language: Language,
) -> Response {
    if let Err(failure) = handler.count(Activity::SignIn, from) {
        return pages::error_page(failure.status, language, failure.code, "");
    }
    let state = keys::random_text(&handler.control.entropy, TEXT_LENGTH);
    let texts = SignInSecrets::of(handler, &state);
    let address = match provider.address(&texts.question(), false).await {
        Ok(address) => address,
        Err(trouble) => return SignInFailure::unavailable(&trouble).page(&subject, language),
    };
    let command = Command::BeginSignIn { id: hash_text(&state), subject, provider: provider.name() };
    if let Err(failure) = handler.propose(&handler.control.name, command).await {
        return failure.page(language);
    }
    redirect(address.as_str(), texts.cookie(), language)
}

fn redirect(address: &str, cookie: Option<HeaderValue>, language: Language) -> Response {
    let mut answer = Response::new(Body::empty());
    *answer.status_mut() = StatusCode::FOUND;
    let headers = answer.headers_mut();
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    match (HeaderValue::from_str(address), cookie) {
        (Ok(address), Some(cookie)) => {
            headers.insert(header::LOCATION, address);
            headers.insert(header::SET_COOKIE, cookie);
            answer
        }
        _ => pages::error_page(StatusCode::INTERNAL_SERVER_ERROR, language, &codes::INTERNAL, ""),
    }
}

/// What is derived from a `state`.
struct SignInSecrets<'a> {
    state: &'a str,
    nonce: String,
    verifier: String,
    browser: String,
    redirect: String,
    secure: bool,
}

impl<'a> SignInSecrets<'a> {
    fn of(handler: &SignInHandler, state: &'a str) -> SignInSecrets<'a> {
        let server = handler.control.cluster.latest().settings().server_url.clone();
        SignInSecrets {
            nonce: handler.key.derive("nonce", state),
            verifier: handler.key.derive("proof key", state),
            browser: handler.key.derive("browser", state),
            redirect: callback_url(&server),
            secure: server.starts_with("https://"),
            state,
        }
    }

    fn cookie(&self) -> Option<HeaderValue> {
        set_cookie(&cookie_name(self.state), &self.browser, "/oidc/callback", SameSite::Lax, self.secure)
    }

    /// Only the browser that started the sign-in may continue.
    fn check_browser(&self, headers: &HeaderMap) -> Result<(), SignInFailure> {
        let (status, detail) = match cookie(headers, &cookie_name(self.state)) {
            Some(value) if same(&value, &self.browser) => return Ok(()),
            Some(_) => (StatusCode::FORBIDDEN, "the cookie belongs to another sign-in"),
            None => (StatusCode::BAD_REQUEST, "the cookie for this sign-in is missing"),
        };
        Err(SignInFailure::new(&codes::SIGN_IN_BROWSER, status, detail))
    }

    fn question(&self) -> AuthRequest<'_> {
        AuthRequest { redirect: &self.redirect, state: self.state, nonce: &self.nonce, verifier: &self.verifier }
    }
}

/// The redirect back from the provider.
async fn callback(Shared(handler): Shared<Arc<SignInHandler>>, request: Request) -> Response {
    let language = Language::of(request.headers());
    let message =
        |code: &'static ErrorCode, status: StatusCode, detail: &str| pages::error_page(status, language, code, detail);
    let query = request.uri().query().unwrap_or_default();
    if param(query, "state").is_some_and(|state| state.starts_with(test_sign_in::STATE_PREFIX)) {
        return Redirect::to(&format!("/console/#/test-sign-in?{query}")).into_response();
    }
    let Some(provider) = &handler.provider() else {
        return message(
            &codes::SIGN_IN_SETUP,
            StatusCode::NOT_FOUND,
            "this member has no identity provider configured",
        );
    };
    let (headers, from) = (request.headers(), address(&request));
    let Some(state_text) = param(query, "state").filter(|text| is_text(text) || console::end_of(text).is_some()) else {
        return message(
            &codes::SIGN_IN_BROWSER,
            StatusCode::BAD_REQUEST,
            "the identity provider did not return a valid state parameter",
        );
    };
    let texts = SignInSecrets::of(&handler, &state_text);
    if console::end_of(&state_text).is_some() {
        let callback = console::ConsoleCallback { handler: &handler, provider, texts: &texts, from, language };
        return callback.finish(headers, query).await;
    }
    if let Err(failure) = texts.check_browser(headers) {
        return message(failure.code, failure.status, &failure.detail);
    }
    let id = hash_text(&state_text);
    let state = handler.state_with(|state| state.sign_in(&id).is_some()).await;
    let Some(row) = state.sign_in(&id).filter(|row| row.expires_at > handler.now()) else { return over(language) };
    if row.progress != SignInProgress::Away {
        return over(language);
    }
    if row.provider != provider.name() {
        return message(&codes::SIGN_IN_SETUP, StatusCode::INTERNAL_SERVER_ERROR, "");
    }
    if let Err(failure) = handler.count(Activity::SignInCallback, from) {
        return message(failure.code, failure.status, "");
    }
    let admitted = match answer::read(&handler, provider, &texts, headers, query, language).await {
        Ok(Answer::Person(person)) => admission::admit(&handler, provider, &person).await,
        Ok(Answer::Again(redirect)) => return redirect,
        Err(failure) => Err(failure),
    };
    let identity = match admitted {
        Ok(admitted) => admitted.identity,
        Err(failure) => return failure.page(&row.subject, language),
    };
    let word = keys::random_text(&handler.control.entropy, TEXT_LENGTH);
    let confirm_sha256 = Sha256::digest(&word).into();
    let command = Command::ProveSignIn { id: id.clone(), identity: identity.clone(), confirm_sha256 };
    if let Err(failure) = handler.propose(&handler.control.name, command).await {
        return failure.page(language);
    }
    confirmation::page(&handler.control.cluster.latest(), row, &identity, &word, texts.secure, language)
}

fn success_page(language: Language) -> Response {
    let heading = language.choose("The device was added", "设备已加入");
    let inner = language.choose("<p>You can close this page.</p>", "<p>可以关闭此页面。</p>");
    pages::page(StatusCode::OK, language, heading, inner)
}

/// What to run to let the node in. Tells nothing about the node: whoever guesses ids shall not learn names.
fn manual_approval_page(language: Language, id: &str) -> Response {
    let heading = language.choose("A device is requesting access", "有一台设备请求加入");
    let inner = format!(
        "<p>{}</p><p><a class=\"yes\" href=\"/console/#/login/{}\">{}</a></p><h2>{}</h2><p>{}</p>{}",
        language.choose(
            "If you have accepted an invitation in this browser, you can add the device yourself. Otherwise, send the address \
             of this page to your administrator. The device connects as soon as it is approved.",
            "如果您已在此浏览器中接受邀请，可以自行添加这台设备；否则请把本页的地址发给管理员。批准后设备会自动连接。"
        ),
        pages::escaped(id),
        language.choose("Review in the console", "在控制台中审核"),
        language.choose("For administrators", "管理员操作"),
        language.choose(
            "You can also run this command on a member, replacing USERNAME with the device's owner:",
            "也可以在服务器上运行以下命令，并填写所属用户名："
        ),
        pages::command(&format!("hsraft nodes register --key {id} --user USERNAME"))
    );
    pages::page(StatusCode::OK, language, heading, &inner)
}

fn over(language: Language) -> Response {
    pages::error_page(StatusCode::GONE, language, &codes::SIGN_IN_OVER, "")
}

fn param(query: &str, name: &str) -> Option<String> {
    let found = url::form_urlencoded::parse(query.as_bytes()).find(|(key, _)| key == name);
    found.map(|(_, value)| value.into_owned()).filter(|value| value.len() <= PARAM_BYTES_MAX)
}

/// Where a request came from.
fn address(request: &Request) -> Option<IpAddr> {
    request.extensions().get::<ConnectInfo<SocketAddr>>().map(|info| info.0.ip())
}

fn plain(status: StatusCode, code: &'static ErrorCode, text: &'static str) -> Response {
    let mut answer = Response::new(Body::from(format!("{text} [{code}]")));
    *answer.status_mut() = status;
    answer.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    answer
}

fn is_id(id: &str) -> bool {
    !id.is_empty() && id.len() <= 64 && id.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
}

/// One of our random or derived texts, from its form.
fn is_text(text: &str) -> bool {
    text.len() == TEXT_LENGTH && is_id(text)
}

fn same(one: &str, other: &str) -> bool {
    one.as_bytes().ct_eq(other.as_bytes()).into()
}

fn hash_text(text: &str) -> String {
    hex::encode(Sha256::digest(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_follow_from_the_key_and_the_state_alone() {
        let (one, other) = (Key::of(&[1; 32]), Key::of(&[2; 32]));
        let state = "s".repeat(43);
        assert_eq!(one.derive("nonce", &state), Key::of(&[1; 32]).derive("nonce", &state));
        let texts = [
            one.derive("nonce", &state),
            one.derive("proof key", &state),
            one.derive("browser", &state),
            other.derive("nonce", &state),
            one.derive("nonce", &"t".repeat(43)),
        ];
        for (nth, text) in texts.iter().enumerate() {
            assert!(is_text(text), "{text}");
            assert!(texts.iter().skip(nth + 1).all(|other| other != text));
        }
    }

    #[test]
    fn only_ids_are_ids() {
        for id in ["", "<script>", "a b", &"x".repeat(65)] {
            assert!(!is_id(id), "{id}");
        }
        assert!(is_id("hskey-authreq-abcDEF123456abcDEF123456"));
    }
}
