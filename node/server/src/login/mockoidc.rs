//! `hsraft mockoidc`: a mock login provider for tests, as `headscale mockoidc` is. It authenticates nobody: each
//! sign-in is the next user of its list. Not for production.

use std::{
    collections::{BTreeMap, VecDeque},
    net::SocketAddr,
    sync::{Arc, Mutex},
    time::Duration,
};

use axum::{
    Json, Router,
    extract::{Query, State},
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse, Response},
    routing::{get, post},
};
use base64::{
    Engine,
    engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD},
};
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use world::World;

use crate::{
    net::{accept, api_server},
    options::ServerLimits,
    process::keys,
};

/// Codes and tokens that are remembered; the oldest are forgotten.
const REMEMBERED_MAX: usize = 1_000;

/// Somebody, as Headscale's tests write them (`MOCKOIDC_USERS`).
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct MockUser {
    pub subject: String,
    pub email: String,
    pub email_verified: bool,
    pub preferred_username: String,
    #[serde(deserialize_with = "nothing_is_empty")]
    pub groups: Vec<String>,
}

/// Go writes an empty list as `null`.
fn nothing_is_empty<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

/// What the provider is.
#[derive(Clone, Debug)]
pub struct MockOidcOptions {
    pub address: SocketAddr,
    pub client_id: String,
    pub client_secret: String,
    /// How long tokens are good.
    pub access_ttl: Duration,
    pub users: Vec<MockUser>,
}

/// A change made to header and claims of an ID token before it is signed; for tests of those who read them. What it
/// returns takes the place of the whole token.
pub type TokenTamper = Box<dyn Fn(&mut Value, &mut Value) -> Option<String> + Send + Sync>;

/// How the provider departs from the usual; for tests of its clients.
#[derive(Clone, Debug, Default)]
pub struct MockBehaviour {
    /// Refuses the client secret in the header `Authorization`, although the metadata offers that.
    pub refuses_basic_auth: bool,
    pub secret_has_expired: bool,
    /// Refuses the scope, although the metadata offers it.
    pub refuses_offline_access: bool,
    pub user_info: MockUserInfo,
    /// The status and body for every refresh; `TOKEN` stands for the refresh token.
    pub refresh_error: Option<(u16, &'static str)>,
}

/// What the userinfo endpoint does.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum MockUserInfo {
    #[default]
    Usual,
    /// The metadata names none.
    Absent,
    /// Always this status and body.
    Fixed(u16, &'static str),
}

/// A running provider.
pub struct MockProvider {
    pub issuer: String,
    pub address: SocketAddr,
    options: MockOidcOptions,
    /// With the number that names it.
    key: Mutex<(u32, Ed25519KeyPair)>,
    world: World,
    users: Mutex<VecDeque<MockUser>>,
    codes: Mutex<BTreeMap<String, AuthorizationRequest>>,
    tokens: Mutex<BTreeMap<String, MockUser>>,
    /// Each is good once.
    refresh_tokens: Mutex<BTreeMap<String, AuthorizationRequest>>,
    twist: Mutex<Option<TokenTamper>>,
    behaviour: Mutex<MockBehaviour>,
}

struct AuthorizationRequest {
    user: MockUser,
    nonce: String,
    challenge: Option<(String, String)>,
    redirect: String,
    is_offline: bool,
}

/// Listens, and serves until told to stop.
pub async fn start(
    options: MockOidcOptions,
    world: World,
    stop: CancellationToken,
) -> std::io::Result<Arc<MockProvider>> {
    let listener = world.net.listen(options.address).await?;
    let address = listener.local_addr()?;
    let key = Mutex::new((1, new_key(&world)?));
    let mock = Arc::new(MockProvider {
        issuer: format!("http://{address}/oidc"),
        address,
        key,
        users: Mutex::new(options.users.iter().cloned().collect()),
        codes: Mutex::default(),
        tokens: Mutex::default(),
        refresh_tokens: Mutex::default(),
        twist: Mutex::default(),
        behaviour: Mutex::default(),
        options,
        world,
    });
    let router = router(mock.clone());
    let (tasks, limits) = (TaskTracker::new(), ServerLimits::default());
    tokio::spawn(async move {
        accept(listener, "the mock provider", stop.clone(), |stream, from| {
            let (router, stop) = (router.clone(), stop.clone());
            tasks.spawn(async move {
                let serve = api_server::serve_api(stream, Some(from), router, &limits, stop.clone());
                stop.run_until_cancelled(serve).await;
            });
        })
        .await;
    });
    Ok(mock)
}

fn new_key(world: &World) -> std::io::Result<Ed25519KeyPair> {
    Ed25519KeyPair::from_seed_unchecked(&world.entropy.bytes::<32>()).map_err(std::io::Error::other)
}

impl MockProvider {
    /// Signs with a new key from now on, and publishes only that one.
    pub fn rotate_key(&self) -> std::io::Result<()> {
        let key = new_key(&self.world)?;
        let mut known = self.key.lock().expect("no panic while locked");
        *known = (known.0 + 1, key);
        Ok(())
    }

    /// The next to come are these; after them it is the first of all again.
    pub fn queue(&self, user: MockUser) {
        self.users.lock().expect("no panic while locked").push_back(user);
    }

    /// What is done to tokens from now on.
    pub fn twist(&self, twist: Option<TokenTamper>) {
        *self.twist.lock().expect("no panic while locked") = twist;
    }

    /// How the provider behaves from now on.
    pub fn behave(&self, behaviour: MockBehaviour) {
        *self.behaviour.lock().expect("no panic while locked") = behaviour;
    }

    fn behaviour(&self) -> MockBehaviour {
        self.behaviour.lock().expect("no panic while locked").clone()
    }

    fn id_token(&self, asked: &AuthorizationRequest) -> String {
        let now = self.world.clock.now_ms() / 1_000;
        let number = self.key.lock().expect("no panic while locked").0;
        let mut head = json!({ "alg": "EdDSA", "kid": number.to_string(), "typ": "JWT" });
        let mut claims = json!({
            "iss": self.issuer,
            "aud": self.options.client_id,
            "sub": asked.user.subject,
            "iat": now,
            "exp": now + self.options.access_ttl.as_secs(),
            "nonce": asked.nonce,
            "email": asked.user.email,
            "email_verified": asked.user.email_verified,
            "preferred_username": asked.user.preferred_username,
            "groups": asked.user.groups,
        });
        if let Some(twist) = &*self.twist.lock().expect("no panic while locked")
            && let Some(token) = twist(&mut head, &mut claims)
        {
            return token;
        }
        self.sign(&head, &claims)
    }

    /// A token with a good signature.
    pub fn sign(&self, head: &Value, claims: &Value) -> String {
        let part = |value: &Value| URL_SAFE_NO_PAD.encode(value.to_string());
        let text = format!("{}.{}", part(head), part(claims));
        format!(
            "{text}.{}",
            URL_SAFE_NO_PAD.encode(self.key.lock().expect("no panic while locked").1.sign(text.as_bytes()))
        )
    }
}

fn router(mock: Arc<MockProvider>) -> Router {
    Router::new()
        .route("/oidc/.well-known/openid-configuration", get(discovery))
        .route("/oidc/.well-known/jwks.json", get(jwks))
        .route("/oidc/authorize", get(authorize))
        .route("/oidc/token", post(token))
        .route("/oidc/userinfo", get(userinfo))
        .with_state(mock)
}

async fn discovery(State(mock): State<Arc<MockProvider>>) -> Json<Value> {
    let at = |path: &str| format!("{}/{path}", mock.issuer);
    Json(json!({
        "issuer": mock.issuer,
        "authorization_endpoint": at("authorize"),
        "token_endpoint": at("token"),
        "userinfo_endpoint": (mock.behaviour().user_info != MockUserInfo::Absent).then(|| at("userinfo")),
        "jwks_uri": at(".well-known/jwks.json"),
        "response_types_supported": ["code"],
        "subject_types_supported": ["public"],
        "id_token_signing_alg_values_supported": ["EdDSA"],
        "token_endpoint_auth_methods_supported": ["client_secret_basic", "client_secret_post"],
        "code_challenge_methods_supported": ["S256", "plain"],
        "scopes_supported": ["openid", "profile", "email", "groups", "offline_access"],
    }))
}

async fn jwks(State(mock): State<Arc<MockProvider>>) -> Json<Value> {
    let key = mock.key.lock().expect("no panic while locked");
    let (number, x) = (key.0.to_string(), URL_SAFE_NO_PAD.encode(key.1.public_key().as_ref()));
    Json(json!({ "keys": [{ "kty": "OKP", "crv": "Ed25519", "alg": "EdDSA", "use": "sig", "kid": number, "x": x }] }))
}

async fn authorize(State(mock): State<Arc<MockProvider>>, Query(asked): Query<BTreeMap<String, String>>) -> Response {
    let get = |name: &str| asked.get(name).cloned().unwrap_or_default();
    if get("client_id") != mock.options.client_id {
        return (StatusCode::BAD_REQUEST, "unknown client_id").into_response();
    }
    let Ok(mut back) = url::Url::parse(&get("redirect_uri")) else {
        return (StatusCode::BAD_REQUEST, "redirect_uri is not a URL").into_response();
    };
    if mock.behaviour().refuses_offline_access && get("scope").contains("offline_access") {
        back.query_pairs_mut().append_pair("error", "invalid_scope").append_pair("state", &get("state"));
        return (StatusCode::FOUND, [(header::LOCATION, back.to_string())]).into_response();
    }
    let user = {
        let mut users = mock.users.lock().expect("no panic while locked");
        users.pop_front().or_else(|| mock.options.users.first().cloned()).unwrap_or_default()
    };
    let challenge = asked.get("code_challenge").map(|text| (text.clone(), get("code_challenge_method")));
    let code = keys::random_text(&mock.world.entropy, 32);
    let row = AuthorizationRequest {
        user,
        nonce: get("nonce"),
        challenge,
        redirect: get("redirect_uri"),
        is_offline: get("scope").contains("offline_access"),
    };
    remember(&mock.codes, code.clone(), row);
    back.query_pairs_mut().append_pair("code", &code).append_pair("state", &get("state"));
    (StatusCode::FOUND, [(header::LOCATION, back.to_string())]).into_response()
}

async fn token(State(mock): State<Arc<MockProvider>>, headers: HeaderMap, body: String) -> Response {
    let form: BTreeMap<String, String> = url::form_urlencoded::parse(body.as_bytes()).into_owned().collect();
    let refuse = |error: &str| (StatusCode::BAD_REQUEST, Json(json!({ "error": error }))).into_response();
    let behaviour = mock.behaviour();
    if behaviour.secret_has_expired {
        let error = json!({ "error": "invalid_client", "error_description": "The client secret\r\nhas expired." });
        return (StatusCode::UNAUTHORIZED, Json(error)).into_response();
    }
    if !is_client(&mock, &headers, &form) || behaviour.refuses_basic_auth && headers.contains_key(header::AUTHORIZATION)
    {
        return refuse("invalid_client");
    }
    if let Some(token) = form.get("refresh_token") {
        if let Some((status, body)) = behaviour.refresh_error {
            return (StatusCode::from_u16(status).unwrap_or_default(), body.replace("TOKEN", token)).into_response();
        }
        let asked = mock.refresh_tokens.lock().expect("no panic while locked").remove(token);
        return asked.map_or_else(|| refuse("invalid_grant"), |asked| issue(&mock, asked));
    }
    // A code is good once.
    let code = form.get("code").cloned().unwrap_or_default();
    let Some(asked) = mock.codes.lock().expect("no panic while locked").remove(&code) else {
        return refuse("invalid_grant");
    };
    let proved = match &asked.challenge {
        None => true,
        Some((challenge, method)) => form.get("code_verifier").is_some_and(|verifier| match method.as_str() {
            "S256" => URL_SAFE_NO_PAD.encode(Sha256::digest(verifier)) == *challenge,
            _ => verifier == challenge,
        }),
    };
    if !proved || form.get("redirect_uri") != Some(&asked.redirect) {
        return refuse("invalid_grant");
    }
    issue(&mock, asked)
}

fn issue(mock: &MockProvider, asked: AuthorizationRequest) -> Response {
    let access = keys::random_text(&mock.world.entropy, 32);
    let mut answer = json!({
        "access_token": access,
        "token_type": "Bearer",
        "expires_in": mock.options.access_ttl.as_secs(),
        "id_token": mock.id_token(&asked),
    });
    remember(&mock.tokens, access, asked.user.clone());
    if asked.is_offline {
        let token = format!("mock-refresh-{}", keys::random_text(&mock.world.entropy, 32));
        answer["refresh_token"] = token.clone().into();
        remember(&mock.refresh_tokens, token, asked);
    }
    Json(answer).into_response()
}

async fn userinfo(State(mock): State<Arc<MockProvider>>, headers: HeaderMap) -> Response {
    if let MockUserInfo::Fixed(status, body) = mock.behaviour().user_info {
        return (StatusCode::from_u16(status).unwrap_or_default(), body).into_response();
    }
    let bearer = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok()?.strip_prefix("Bearer "));
    let tokens = mock.tokens.lock().expect("no panic while locked");
    match bearer.and_then(|token| tokens.get(token)) {
        None => StatusCode::UNAUTHORIZED.into_response(),
        Some(user) => Json(json!({
            "sub": user.subject,
            "email": user.email,
            "email_verified": user.email_verified,
            "preferred_username": user.preferred_username,
            "groups": user.groups,
        }))
        .into_response(),
    }
}

fn is_client(mock: &MockProvider, headers: &HeaderMap, form: &BTreeMap<String, String>) -> bool {
    let basic = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok()?.strip_prefix("Basic "));
    let message = match basic.and_then(|text| String::from_utf8(STANDARD.decode(text).ok()?).ok()) {
        Some(pair) => pair,
        None => {
            let get = |name: &str| form.get(name).cloned().unwrap_or_default();
            format!("{}:{}", get("client_id"), get("client_secret"))
        }
    };
    message == format!("{}:{}", mock.options.client_id, mock.options.client_secret)
}

fn remember<T>(rows: &Mutex<BTreeMap<String, T>>, key: String, row: T) {
    let mut rows = rows.lock().expect("no panic while locked");
    while rows.len() >= REMEMBERED_MAX {
        rows.pop_first();
    }
    rows.insert(key, row);
}

impl MockOidcOptions {
    /// From the variables Headscale's command reads: `MOCKOIDC_CLIENT_ID`, `_CLIENT_SECRET`, `_ADDR`, `_PORT`,
    /// `_ACCESS_TTL` and `_USERS` (JSON).
    pub fn from_env(env: &BTreeMap<String, String>) -> Result<MockOidcOptions, String> {
        let need = |name: &str| {
            let found = env.get(name).filter(|value| !value.is_empty());
            found.cloned().ok_or_else(|| format!("{name} is not set; hsraft help mockoidc shows an example"))
        };
        let port: u16 = need("MOCKOIDC_PORT")?.parse().map_err(|_| "MOCKOIDC_PORT is not a port".to_owned())?;
        let ip = need("MOCKOIDC_ADDR")?.parse().map_err(|_| "MOCKOIDC_ADDR is not an address".to_owned())?;
        let access_ttl = match env.get("MOCKOIDC_ACCESS_TTL") {
            None => Duration::from_secs(600),
            Some(text) => {
                crate::config::parse_duration(text).ok_or("MOCKOIDC_ACCESS_TTL is not a duration such as 10m")?
            }
        };
        let users = match env.get("MOCKOIDC_USERS") {
            None => Vec::new(),
            Some(text) => serde_json::from_str(text).map_err(|error| format!("MOCKOIDC_USERS: {error}"))?,
        };
        Ok(MockOidcOptions {
            address: SocketAddr::new(ip, port),
            client_id: need("MOCKOIDC_CLIENT_ID")?,
            client_secret: need("MOCKOIDC_CLIENT_SECRET")?,
            access_ttl,
            users,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_is_told_what_headscale_tells_its_own() {
        let mut env = BTreeMap::from(
            [
                ("MOCKOIDC_CLIENT_ID", "superclient"),
                ("MOCKOIDC_CLIENT_SECRET", "hunter2"),
                ("MOCKOIDC_ADDR", "127.0.0.1"),
                ("MOCKOIDC_PORT", "10000"),
                ("MOCKOIDC_ACCESS_TTL", "30s"),
                (
                    "MOCKOIDC_USERS",
                    r#"[{"Subject":"user1","Email":"user1@headscale.net","EmailVerified":true,
                "PreferredUsername":"user1","Phone":"","Address":"","Groups":null}]"#,
                ),
            ]
            .map(|(name, value)| (name.to_owned(), value.to_owned())),
        );
        let options = MockOidcOptions::from_env(&env).unwrap();
        assert_eq!((options.access_ttl.as_secs(), options.users[0].subject.as_str()), (30, "user1"));
        env.remove("MOCKOIDC_CLIENT_ID");
        assert!(MockOidcOptions::from_env(&env).unwrap_err().contains("MOCKOIDC_CLIENT_ID"));
    }
}
