//! The OpenID provider: discovered in the background, used once per sign-in.
//!
//! Whatever it does or does not answer, this member goes on: every exchange has a deadline and a size, and few take place
//! at once. What it says is believed only when signed by a key it publishes, for us, now, and for this very question.

mod dialects;
mod http_client;
#[cfg(test)]
mod tests;

use std::{
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use chrono::DateTime;
use openidconnect::{
    AccessTokenHash, AuthType, AuthorizationCode, ClaimsVerificationError, Client, ClientId, ClientSecret,
    DiscoveryError, EmptyAdditionalClaims, EndpointMaybeSet, EndpointNotSet, EndpointSet, IdToken, IdTokenFields,
    IdTokenVerifier, IssuerUrl, JsonWebKey, Nonce, OAuth2TokenResponse, PkceCodeVerifier, RedirectUrl,
    RequestTokenError, StandardErrorResponse, StandardTokenResponse, UserInfoClaims, UserInfoError,
    core::{
        CoreAuthDisplay, CoreAuthPrompt, CoreClientAuthMethod, CoreErrorResponseType, CoreGenderClaim, CoreJsonWebKey,
        CoreJweContentEncryptionAlgorithm, CoreJwsSigningAlgorithm, CoreProviderMetadata, CoreRevocableToken,
        CoreRevocationErrorResponse, CoreTokenIntrospectionResponse, CoreTokenType,
    },
};
use raft::Cluster;
use state_machine::{SignInRules, Timestamp};
use thiserror::Error;
use tokio::{
    sync::{Mutex, Notify, Semaphore, watch},
    time::Instant,
};
use world::World;

use crate::{
    net::fetch,
    options::{OidcOptions, Pkce},
};
use dialects::{RawClaims, SignedIdToken};
use http_client::OidcHttp;

/// People at the provider at once; each holds a connection of ours for a second.
const EXCHANGES_MAX: usize = 32;
/// How long a page waits for a provider that has not been discovered yet.
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(3);
/// Keys and addresses change rarely.
const DISCOVER_EVERY: Duration = Duration::from_secs(3600);
/// Between two discoveries, whoever asks for one.
const DISCOVER_PAUSE: Duration = Duration::from_secs(10);
/// A shorter client secret may be an ordinary word of an error message.
const QUOTED_SECRET_BYTES_MIN: usize = 8;
const AGAIN_FIRST: Duration = Duration::from_secs(1);
const AGAIN_LAST: Duration = Duration::from_secs(60);

/// Lines of `hsraft status`. They are separate because a provider that can be discovered may still fail every sign-in.
const DISCOVERY: &str = "the identity provider (oidc.issuer)";
const CONFIGURATION: &str = "the oidc section";
const SIGN_IN: &str = "sign-in through the identity provider";

/// Why a sign-in failed at the provider.
#[derive(Debug, Error)]
pub enum ProviderError {
    /// Unreachable, too slow, or a malformed or incomplete response.
    #[error("cannot reach the identity provider: {0}")]
    Unreachable(String),
    /// Access was denied, or the response is invalid.
    #[error("{0}")]
    NotProved(String),
    /// Too many at once.
    #[error("too many sign-ins are in progress")]
    Busy,
}

/// Verified claims of a user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Claims {
    pub issuer: String,
    pub subject: String,
    pub username: String,
    pub name: String,
    pub email: String,
    pub email_verified: bool,
    pub picture: String,
    pub groups: Vec<String>,
    /// The end of the ID token.
    pub expires: Timestamp,
}

/// Why the provider was not discovered.
struct DiscoveryFailure {
    why: String,
    /// How long it asked to be left alone.
    wait: Duration,
}

/// Why the token endpoint gave no tokens.
enum TokenFailure {
    /// It rejects this server's credentials.
    Client(String),
    /// It rejects this sign-in.
    Code(String),
    /// It is out of order.
    Service(String),
}

type ProviderToken =
    IdToken<EmptyAdditionalClaims, CoreGenderClaim, CoreJweContentEncryptionAlgorithm, CoreJwsSigningAlgorithm>;
type Fields = IdTokenFields<
    EmptyAdditionalClaims,
    SignedIdToken,
    CoreGenderClaim,
    CoreJweContentEncryptionAlgorithm,
    CoreJwsSigningAlgorithm,
>;
type Tokens = StandardTokenResponse<Fields, CoreTokenType>;
type OidcClient = Client<
    EmptyAdditionalClaims,
    CoreAuthDisplay,
    CoreGenderClaim,
    CoreJweContentEncryptionAlgorithm,
    CoreJsonWebKey,
    CoreAuthPrompt,
    StandardErrorResponse<CoreErrorResponseType>,
    Tokens,
    CoreTokenIntrospectionResponse,
    CoreRevocableToken,
    CoreRevocationErrorResponse,
    EndpointSet,
    EndpointNotSet,
    EndpointNotSet,
    EndpointNotSet,
    EndpointMaybeSet,
    EndpointMaybeSet,
>;

/// A provider and its discovered metadata.
pub struct Provider {
    pub options: OidcOptions,
    outside: OidcHttp,
    known: watch::Sender<Result<Arc<CoreProviderMetadata>, String>>,
    wanted: Notify,
    exchanges: Semaphore,
    /// One at a time asks for new keys; the others take what it found.
    refresh: Mutex<()>,
    /// The provider takes this client's secret only in the way that its metadata does not suggest.
    uses_other_auth_method: AtomicBool,
    /// The userinfo endpoint has named somebody's groups.
    has_groups_in_user_info: AtomicBool,
    /// Where failures are reported; the provider may be asked before there is a cluster.
    cluster: OnceLock<Cluster>,
}

/// The values of one authorization request, to be matched with the response.
pub struct AuthRequest<'a> {
    pub redirect: &'a str,
    pub state: &'a str,
    pub nonce: &'a str,
    /// The proof key; 43 characters.
    pub verifier: &'a str,
}

impl Provider {
    /// A provider that is not known yet: [`Provider::discover_for_ever`] gets to know it.
    pub fn new(options: OidcOptions, world: World) -> Provider {
        Provider {
            outside: OidcHttp::new(world, options.authorities.clone()),
            options,
            known: watch::Sender::new(Err("it has not been contacted yet".to_owned())),
            wanted: Notify::new(),
            exchanges: Semaphore::new(EXCHANGES_MAX),
            refresh: Mutex::default(),
            uses_other_auth_method: AtomicBool::new(false),
            has_groups_in_user_info: AtomicBool::new(false),
            cluster: OnceLock::new(),
        }
    }

    /// For rows: which provider a sign-in went to.
    pub fn name(&self) -> String {
        format!("{} {}", self.options.issuer, self.options.client_id)
    }

    /// Asks for metadata and keys: at once, every hour, and when somebody comes with a key that is not known.
    pub async fn discover_for_ever(self: Arc<Self>) {
        let mut pause = AGAIN_FIRST;
        loop {
            let began = Instant::now();
            let next = match self.fetch_metadata().await {
                Ok(()) => {
                    self.report(DISCOVERY, None);
                    pause = AGAIN_FIRST;
                    DISCOVER_EVERY
                }
                Err(DiscoveryFailure { why, wait }) => {
                    tracing::warn!(issuer = self.options.issuer, why, "cannot reach the identity provider");
                    self.report(DISCOVERY, Some(&why));
                    tokio::time::sleep(wait.min(DISCOVER_EVERY)).await;
                    pause = (pause * 2).min(AGAIN_LAST);
                    pause
                }
            };
            tokio::select! { biased;
                () = tokio::time::sleep(next) => {}
                () = self.wanted.notified() => tokio::time::sleep_until(began + DISCOVER_PAUSE.min(next)).await,
            }
        }
    }

    /// From now on failures are lines of `hsraft status`.
    pub fn report_to(&self, cluster: Cluster) {
        self.cluster.get_or_init(|| cluster);
        self.report(CONFIGURATION, self.misspelling().as_deref());
    }

    /// The cluster's rules, or this member's until the cluster has some.
    fn rules(&self) -> SignInRules {
        let shared = self.cluster.get().and_then(|cluster| cluster.latest().settings().oidc.clone());
        shared.unwrap_or_else(|| crate::config::replicated::of_file(&self.options))
    }

    /// Why nobody signs in at this member, if so.
    fn misspelling(&self) -> Option<String> {
        let keys = &self.options.misspelled;
        (!keys.is_empty()).then(|| {
            format!(
                "sign-in is disabled because the configuration has an unknown key that may be a misspelled restriction \
                 ({}); correct it, check with hsraft configtest, and restart the member",
                keys.join(", ")
            )
        })
    }

    fn report(&self, service: &'static str, failure: Option<&str>) {
        if let Some(cluster) = self.cluster.get() {
            cluster.report_service(service, failure);
        }
    }

    /// A failure of the provider, after which the person may try again.
    fn failed(&self, why: String) -> ProviderError {
        self.report(SIGN_IN, Some(&why));
        ProviderError::Unreachable(why)
    }

    /// Asks for metadata and keys once. What was known stays when this fails.
    pub async fn discover(&self) -> Result<(), String> {
        self.fetch_metadata().await.map_err(|failure| failure.why)
    }

    async fn fetch_metadata(&self) -> Result<(), DiscoveryFailure> {
        let found = match IssuerUrl::new(self.options.issuer.clone()) {
            Ok(issuer) => {
                CoreProviderMetadata::discover_async(issuer, &self.outside).await.map_err(|error| match error {
                    DiscoveryError::Request(error) => (error.to_string(), fetch::requested_wait(&error)),
                    error => (chain(&error), Duration::ZERO),
                })
            }
            Err(error) => Err((error.to_string(), Duration::ZERO)),
        };
        match found {
            Ok(metadata) => {
                if self.known.borrow().is_err() {
                    tracing::info!(issuer = self.options.issuer, "identity provider discovered");
                }
                drop(self.known.send_replace(Ok(Arc::new(metadata))));
                Ok(())
            }
            Err((why, wait)) => {
                self.known.send_if_modified(|known| match known {
                    Ok(_) => false,
                    Err(old) => {
                        old.clone_from(&why);
                        false
                    }
                });
                Err(DiscoveryFailure { why, wait })
            }
        }
    }

    async fn metadata(&self) -> Result<Arc<CoreProviderMetadata>, ProviderError> {
        let mut known = self.known.subscribe();
        if known.borrow().is_err() {
            self.wanted.notify_one();
            let _ = tokio::time::timeout(DISCOVERY_TIMEOUT, known.wait_for(Result::is_ok)).await;
        }
        let found = self.known.borrow().clone();
        found.map_err(ProviderError::Unreachable)
    }

    /// What the provider publishes now, when a signature does not fit what is known: its keys may have changed (OpenID
    /// Connect Core, 10.1.1).
    async fn refreshed(&self, known: &Arc<CoreProviderMetadata>) -> Result<Arc<CoreProviderMetadata>, ProviderError> {
        let _turn = self.refresh.lock().await;
        let latest = self.metadata().await?;
        if !Arc::ptr_eq(&latest, known) {
            return Ok(latest);
        }
        if let Err(why) = self.discover().await {
            tracing::warn!(
                issuer = self.options.issuer,
                why,
                "cannot fetch new signing keys from the identity provider"
            );
        }
        self.metadata().await
    }

    /// Where to send a browser.
    pub async fn address(&self, question: &AuthRequest<'_>) -> Result<url::Url, ProviderError> {
        use sha2::{Digest, Sha256};
        let metadata = self.metadata().await?;
        let mut url = metadata.authorization_endpoint().url().clone();
        {
            let mut query = url.query_pairs_mut();
            query
                .append_pair("response_type", "code")
                .append_pair("client_id", &self.options.client_id)
                .append_pair("redirect_uri", question.redirect)
                .append_pair("scope", &self.rules().scope.join(" "))
                .append_pair("state", question.state)
                .append_pair("nonce", question.nonce);
            match self.options.pkce {
                Pkce::Off => {}
                Pkce::Plain => {
                    query
                        .append_pair("code_challenge", question.verifier)
                        .append_pair("code_challenge_method", "plain");
                }
                Pkce::S256 => {
                    let challenge = URL_SAFE_NO_PAD.encode(Sha256::digest(question.verifier));
                    query.append_pair("code_challenge", &challenge).append_pair("code_challenge_method", "S256");
                }
            }
            for (name, value) in &self.options.extra_params {
                query.append_pair(name, value);
            }
        }
        Ok(url)
    }

    /// Trades a code for who it is. The claims are complete: they replace what is stored about the person.
    pub async fn ask(&self, question: &AuthRequest<'_>, code: &str) -> Result<Claims, ProviderError> {
        // Not in `address`: the sign-in may have begun at another member.
        if let Some(why) = self.misspelling() {
            return Err(ProviderError::NotProved(why));
        }
        let _slot = self.exchanges.try_acquire().map_err(|_| ProviderError::Busy)?;
        let mut metadata = self.metadata().await?;
        let mut client = self.client(&metadata, question.redirect)?;
        let tokens = self.tokens(&client, &metadata, question, code).await?;
        let signed = tokens.extra_fields().extra_fields().signed_id_token.as_deref();
        let signed = signed.ok_or_else(|| ProviderError::NotProved("the response contains no ID token".to_owned()))?;
        let token: ProviderToken = dialects::id_token(signed)
            .and_then(|token| token.parse().ok())
            .ok_or_else(|| ProviderError::NotProved("the provider's token response is malformed".to_owned()))?;
        // Without a key id, a signature by a new key looks like a wrong one.
        if !is_signed(signed, &token, &client, &metadata) {
            metadata = self.refreshed(&metadata).await?;
            client = self.client(&metadata, question.redirect)?;
            if !is_signed(signed, &token, &client, &metadata) {
                return Err(ProviderError::NotProved("the token is not signed by the provider".to_owned()));
            }
        }
        // The signature covers the claims as the provider wrote them, and was verified above.
        let verifier = self.verifier(&client).insecure_disable_signature_check();
        let nonce = Nonce::new(question.nonce.to_owned());
        let claims = token.claims(&verifier, &nonce).map_err(|error| ProviderError::NotProved(plainly(&error)))?;
        if claims.authorized_party().is_some_and(|party| party.as_str() != self.options.client_id) {
            return Err(ProviderError::NotProved("the token was issued for another application".to_owned()));
        }
        if let Some(expected) = claims.access_token_hash() {
            let actual = token.signing_alg().ok().zip(token.signing_key(&verifier).ok());
            let actual =
                actual.and_then(|(alg, key)| AccessTokenHash::from_token(tokens.access_token(), alg, key).ok());
            if actual.as_ref() != Some(expected) {
                return Err(ProviderError::NotProved("the ID token does not match the access token".to_owned()));
            }
        }
        let text = |text: Option<&str>| text.unwrap_or_default().trim().to_owned();
        let mut found = Claims {
            issuer: claims.issuer().as_str().to_owned(),
            subject: claims.subject().as_str().to_owned(),
            name: text(claims.name().and_then(|name| name.get(None)).map(|name| name.as_str())),
            email: text(claims.email().map(|email| email.as_str())),
            email_verified: claims.email_verified().unwrap_or(false),
            picture: text(claims.picture().and_then(|picture| picture.get(None)).map(|url| url.as_str())),
            expires: Timestamp(u64::try_from(claims.expiration().timestamp_millis()).unwrap_or(0)),
            ..Claims::default()
        };
        let in_token = RawClaims::of(signed.as_bytes());
        let in_user_info = self.look_closer(&client, &tokens, &in_token, &mut found).await?;
        let SignInRules { username_claim, groups_claim, email_verified_required, .. } = &self.rules();
        let sources = [in_user_info, in_token];
        // An address that anybody can type must not become a name that the policy trusts.
        if username_claim != "email" || found.email_verified || !email_verified_required {
            found.username = sources.iter().find_map(|claims| claims.text(username_claim)).unwrap_or_default();
        }
        found.groups = match sources.iter().find_map(|claims| claims.groups(groups_claim)) {
            Some(groups) => groups,
            None if sources.iter().any(|claims| claims.leaves_out(groups_claim)) => {
                return Err(self.failed(format!(
                    "it omits the claim {groups_claim} for users who are in too many groups; configure it to send only \
                     the groups that are assigned to this application"
                )));
            }
            None => Vec::new(),
        };
        self.report(SIGN_IN, None);
        Ok(found)
    }

    /// Providers advertise both ways to send the client secret and enforce one for each client, so both are tried.
    async fn tokens(
        &self,
        client: &OidcClient,
        metadata: &CoreProviderMetadata,
        question: &AuthRequest<'_>,
        code: &str,
    ) -> Result<Tokens, ProviderError> {
        let uses_other = self.uses_other_auth_method.load(Ordering::Relaxed);
        let uses_basic = suggests_basic_auth(metadata) != uses_other;
        let (first, second) = match uses_basic {
            true => (AuthType::BasicAuth, AuthType::RequestBody),
            false => (AuthType::RequestBody, AuthType::BasicAuth),
        };
        let mut result = self.exchange(client.clone().set_auth_type(first), question, code).await;
        if let Err(TokenFailure::Client(before)) = &result
            && !self.options.client_secret.0.is_empty()
        {
            result = match self.exchange(client.clone().set_auth_type(second), question, code).await {
                Err(TokenFailure::Client(why)) if why != *before => {
                    Err(TokenFailure::Client(format!("{before}; {why}")))
                }
                // The first attempt may have used up the code; the next sign-in then starts with the right method.
                accepted @ (Ok(_) | Err(TokenFailure::Code(_))) => {
                    self.uses_other_auth_method.store(!uses_other, Ordering::Relaxed);
                    accepted
                }
                failed => failed,
            };
        }
        result.map_err(|failure| match failure {
            TokenFailure::Client(why) => {
                let why = format!(
                    "the provider rejected oidc.client_id or oidc.client_secret, which may have expired: {why}"
                );
                self.report(SIGN_IN, Some(&why));
                ProviderError::NotProved(why)
            }
            TokenFailure::Code(why) => {
                ProviderError::NotProved(format!("the provider rejected the authorization code: {why}"))
            }
            TokenFailure::Service(why) => self.failed(format!("its token endpoint: {why}")),
        })
    }

    async fn exchange(
        &self,
        client: OidcClient,
        question: &AuthRequest<'_>,
        code: &str,
    ) -> Result<Tokens, TokenFailure> {
        let mut request = client
            .exchange_code(AuthorizationCode::new(code.to_owned()))
            .map_err(|_| TokenFailure::Service("the provider's metadata does not list one".to_owned()))?;
        if self.options.pkce != Pkce::Off {
            request = request.set_pkce_verifier(PkceCodeVerifier::new(question.verifier.to_owned()));
        }
        let http = self.outside.for_one_request(dialects::token_response);
        let error = match request.request_async(&http).await {
            Ok(tokens) => return Ok(tokens),
            Err(error) => error,
        };
        let (status, _) = http.response();
        let (name, why) = match &error {
            RequestTokenError::ServerResponse(message) => (message.error().as_ref(), self.describe(message)),
            RequestTokenError::Request(error) => ("", error.to_string()),
            // The answer itself may hold tokens: not told.
            RequestTokenError::Parse(..) => ("", format!("the response is malformed (status {status})")),
            RequestTokenError::Other(why) => ("", why.clone()),
        };
        // RFC 6749, 5.2. Keycloak answers a wrong secret with `unauthorized_client`.
        Err(match name {
            "invalid_client" | "unauthorized_client" => TokenFailure::Client(why),
            _ if status == 401 && name != "invalid_grant" => TokenFailure::Client(why),
            "" | "server_error" | "temporarily_unavailable" => TokenFailure::Service(why),
            _ if status == 429 || status >= 500 => TokenFailure::Service(why),
            _ => TokenFailure::Code(why),
        })
    }

    /// The provider's own words, which may quote the request.
    fn describe(&self, error: &StandardErrorResponse<CoreErrorResponseType>) -> String {
        let mut text = error.error().as_ref().to_owned();
        if let Some(description) = error.error_description() {
            text += &format!(" ({description})");
        }
        let secret = &self.options.client_secret.0;
        if secret.len() >= QUOTED_SECRET_BYTES_MIN {
            text = text.replace(secret, "…");
        }
        api::terminal::clean_line(&text).chars().take(300).collect()
    }

    /// The userinfo endpoint knows more than the token at some providers. Returns all its claims.
    async fn look_closer(
        &self,
        client: &OidcClient,
        tokens: &Tokens,
        in_token: &RawClaims,
        found: &mut Claims,
    ) -> Result<RawClaims, ProviderError> {
        let subject = openidconnect::SubjectIdentifier::new(found.subject.clone());
        let Ok(request) = client.user_info(tokens.access_token().clone(), Some(subject)) else {
            // The provider has no such endpoint.
            return Ok(RawClaims::default());
        };
        let http = self.outside.for_one_request(dialects::user_info);
        let asked: Result<UserInfoClaims<EmptyAdditionalClaims, CoreGenderClaim>, _> =
            request.request_async(&http).await;
        let (status, body) = http.response();
        let info = match asked {
            Ok(info) => info,
            Err(error) => {
                let (is_unusable, why) = match &error {
                    UserInfoError::Request(error) => (false, error.to_string()),
                    UserInfoError::Response(status, ..) if !status.is_success() => {
                        (false, format!("the server returned {status}"))
                    }
                    // Another subject, or a signature that the library does not know.
                    UserInfoError::ClaimsVerification(_) => (true, chain(&error)),
                    _ => (false, "the response is malformed".to_owned()),
                };
                if (is_unusable || matches!(status, 400..=405 | 501)) && self.token_is_complete(in_token) {
                    tracing::info!(
                        why,
                        "the userinfo endpoint is not usable by this client; the ID token's claims are used"
                    );
                    return Ok(RawClaims::default());
                }
                return Err(self.failed(format!("its userinfo endpoint: {why}")));
            }
        };
        let take = |into: &mut String, from: Option<&str>| {
            if let Some(text) = from.map(str::trim).filter(|text| !text.is_empty()) {
                text.clone_into(into);
            }
        };
        take(&mut found.name, info.name().and_then(|name| name.get(None)).map(|name| name.as_str()));
        take(&mut found.picture, info.picture().and_then(|picture| picture.get(None)).map(|url| url.as_str()));
        if let Some(email) = info.email().map(|email| email.as_str().trim()).filter(|email| !email.is_empty()) {
            // An address and whether it is verified are one fact.
            let same = email == found.email;
            email.clone_into(&mut found.email);
            found.email_verified = info.email_verified().unwrap_or(same && found.email_verified);
        }
        let all = RawClaims::of(&body);
        self.has_groups_in_user_info.fetch_or(all.groups(&self.rules().groups_claim).is_some(), Ordering::Relaxed);
        Ok(all)
    }

    /// Whether the ID token will do when the userinfo endpoint refuses this client: it names the person, and it has the
    /// groups or nothing suggests that there are any.
    fn token_is_complete(&self, token: &RawClaims) -> bool {
        let options = self.rules();
        let names_person = token.text(&options.username_claim).or_else(|| token.text("email")).is_some();
        let expects_groups = self.has_groups_in_user_info.load(Ordering::Relaxed)
            || !options.allowed_groups.is_empty()
            || options.groups_claim != "groups"
            || options.scope.iter().any(|scope| scope == "groups");
        token.is_from_microsoft() || names_person && (token.groups(&options.groups_claim).is_some() || !expects_groups)
    }

    fn client(&self, metadata: &CoreProviderMetadata, redirect: &str) -> Result<OidcClient, ProviderError> {
        let secret = &self.options.client_secret.0;
        let secret = (!secret.is_empty()).then(|| ClientSecret::new(secret.clone()));
        let redirect = RedirectUrl::new(redirect.to_owned()).map_err(|error| {
            ProviderError::Unreachable(format!("cannot build the redirect URL from server_url: {error}"))
        })?;
        let client =
            Client::from_provider_metadata(metadata.clone(), ClientId::new(self.options.client_id.clone()), secret);
        Ok(client.set_redirect_uri(redirect))
    }

    fn verifier<'a>(&self, client: &'a OidcClient) -> IdTokenVerifier<'a, CoreJsonWebKey> {
        let clock = self.outside.world.clock.clone();
        client
            .id_token_verifier()
            // Whether we are among the audiences is checked by the library, which one is meant by `azp`.
            .set_other_audience_verifier_fn(|_| true)
            .set_time_fn(move || {
                let now = i64::try_from(clock.now_ms()).unwrap_or(i64::MAX);
                DateTime::from_timestamp_millis(now).unwrap_or(DateTime::<chrono::Utc>::MAX_UTC)
            })
    }
}

/// RFC 6749 wants Basic understood by all; a provider that says otherwise is believed.
fn suggests_basic_auth(metadata: &CoreProviderMetadata) -> bool {
    metadata.token_endpoint_auth_methods_supported().is_none_or(|methods| {
        methods.contains(&CoreClientAuthMethod::ClientSecretBasic)
            || !methods.contains(&CoreClientAuthMethod::ClientSecretPost)
    })
}

/// Whether `signed`, from which `token` was read, has the signature of a published key: never none, never one with the
/// client's own secret.
fn is_signed(signed: &str, token: &ProviderToken, client: &OidcClient, metadata: &CoreProviderMetadata) -> bool {
    use CoreJwsSigningAlgorithm as Alg;
    let good = [
        Alg::RsaSsaPkcs1V15Sha256,
        Alg::RsaSsaPkcs1V15Sha384,
        Alg::RsaSsaPkcs1V15Sha512,
        Alg::RsaSsaPssSha256,
        Alg::RsaSsaPssSha384,
        Alg::RsaSsaPssSha512,
        Alg::EcdsaP256Sha256,
        Alg::EcdsaP384Sha384,
        Alg::EdDsa,
    ];
    let offered = metadata.id_token_signing_alg_values_supported();
    let keys = client.id_token_verifier();
    let verify = || {
        let alg = token.signing_alg().ok().filter(|alg| good.contains(alg) && offered.contains(alg))?;
        let (message, signature) = signed.rsplit_once('.')?;
        let signature = URL_SAFE_NO_PAD.decode(signature).ok()?;
        token.signing_key(&keys).ok()?.verify_signature(alg, message.as_bytes(), &signature).ok()
    };
    verify().is_some()
}

/// Explains an error to the user, without details that would help an attacker.
fn plainly(error: &ClaimsVerificationError) -> String {
    match error {
        ClaimsVerificationError::Expired(_) => {
            "the token has already expired; check the clocks of the member and the identity provider"
        }
        ClaimsVerificationError::InvalidAudience(_) => "the token was issued for another application",
        ClaimsVerificationError::InvalidIssuer(_) => "the token was issued by another provider",
        ClaimsVerificationError::InvalidNonce(_) => "the token belongs to another sign-in",
        ClaimsVerificationError::InvalidSubject(_) => "the token belongs to another user",
        _ => "the token is malformed",
    }
    .to_owned()
}

/// An error and its causes, on one line of bounded length.
fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text += &format!(": {error}");
        cause = error.source();
    }
    text.chars().filter(|c| !c.is_control()).take(300).collect()
}
