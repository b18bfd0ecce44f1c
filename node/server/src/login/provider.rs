//! The OpenID provider: discovered in the background, asked at each sign-in and for automatic offboarding.
//!
//! Whatever it does or does not answer, this member goes on: every exchange has a deadline and a size, and few take place
//! at once. What it says is believed only when signed by a key it publishes, for us, now, and for this very question.

mod claims;
#[cfg(test)]
mod claims_tests;
mod dialects;
mod http_client;
mod rate_limit;
mod refresh;
#[cfg(test)]
mod tests;
mod token_endpoint;

use std::{
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use chrono::DateTime;
use dialects::{RawClaims, SignedIdToken};
use http_client::OidcHttp;
use openidconnect::{
    AccessToken, AccessTokenHash, ClaimsVerificationError, Client, ClientId, ClientSecret, DiscoveryError,
    EmptyAdditionalClaims, EndpointMaybeSet, EndpointNotSet, EndpointSet, IdToken, IdTokenFields, IdTokenVerifier,
    IssuerUrl, JsonWebKey, Nonce, OAuth2TokenResponse, StandardErrorResponse, StandardTokenResponse, UserInfoClaims,
    UserInfoError,
    core::{
        CoreAuthDisplay, CoreAuthPrompt, CoreErrorResponseType, CoreGenderClaim, CoreJsonWebKey,
        CoreJweContentEncryptionAlgorithm, CoreJwsSigningAlgorithm, CoreProviderMetadata, CoreRevocableToken,
        CoreRevocationErrorResponse, CoreTokenIntrospectionResponse, CoreTokenType,
    },
};
use raft::Cluster;
use state_machine::{Finding, SignInRules, Timestamp, findings};
use thiserror::Error;
use token_endpoint::{Grant, TokenFailure};
use tokio::{
    sync::{Mutex, Notify, Semaphore, watch},
    time::Instant,
};
use world::World;

use crate::{
    net::fetch,
    options::{OidcOptions, Pkce},
};

pub use claims::{Claims, GOOGLE, Groups};
pub use rate_limit::rate_limited;
pub use refresh::{Credentials, RefreshFailure};

/// People at the provider at once; each holds a connection of ours for a second.
const EXCHANGES_MAX: usize = 32;
/// How long a page waits for a provider that has not been discovered yet.
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(3);
/// Keys and addresses change rarely.
const DISCOVER_EVERY: Duration = Duration::from_secs(3600);
/// Between two discoveries, whoever asks for one.
const DISCOVER_PAUSE: Duration = Duration::from_secs(10);
const AGAIN_FIRST: Duration = Duration::from_secs(2);
const AGAIN_LAST: Duration = Duration::from_secs(60);

/// Why a sign-in failed at the provider.
#[derive(Debug, Error)]
pub enum ProviderError {
    /// Unreachable, too slow, or a malformed or incomplete response.
    #[error("cannot reach the identity provider: {0}")]
    Unreachable(String),
    /// Access was denied, or the response is invalid.
    #[error("{0}")]
    NotProved(String),
    #[error("the provider rejected the authorization code: {0}")]
    CodeRejected(String),
    /// Too many at once.
    #[error("too many sign-ins are in progress")]
    Busy,
}

/// Why the provider was not discovered.
struct DiscoveryFailure {
    why: String,
    /// How long it asked to be left alone.
    wait: Duration,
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
    /// In place of the cluster's, for a test sign-in.
    tried_rules: Option<SignInRules>,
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
            tried_rules: None,
        }
    }

    pub fn with_rules(self, rules: SignInRules) -> Provider {
        Provider { tried_rules: Some(rules), ..self }
    }

    /// Presents a code that cannot be valid: a provider checks the client before the code.
    pub async fn check_client(&self, server_url: &str) -> Result<(), String> {
        let (redirect, verifier) = (callback_url(server_url), "0".repeat(43));
        let question = AuthRequest { redirect: &redirect, state: "", nonce: "", verifier: &verifier };
        let metadata = self.metadata().await.map_err(|error| error.to_string())?;
        match self.tokens(&metadata, Grant::Code(&question, "hsraft-checks-its-settings")).await {
            Err(failure @ TokenFailure::Client(_)) => Err(failure.to_string()),
            _ => Ok(()),
        }
    }

    /// For a provider that is replaced.
    pub fn withdraw_findings(&self) {
        use findings::{identity_provider_failing, sign_in_disabled, sign_in_failing};
        for source in [identity_provider_failing::CODE, sign_in_disabled::CODE, sign_in_failing::CODE] {
            self.report(source, None);
        }
    }

    /// For rows: which provider a sign-in went to.
    pub fn name(&self) -> String {
        format!("{} {}", self.options.issuer, self.options.client_id)
    }

    /// Asks for metadata and keys: at once, every hour, and when somebody comes with a key that is not known.
    pub async fn discover_for_ever(self: Arc<Self>) {
        let from_start = || world::Backoff::new(AGAIN_FIRST, AGAIN_LAST);
        let mut backoff = from_start();
        loop {
            let began = Instant::now();
            let next = match self.fetch_metadata().await {
                Ok(()) => {
                    self.report(findings::identity_provider_failing::CODE, None);
                    backoff = from_start();
                    DISCOVER_EVERY
                }
                Err(DiscoveryFailure { why, wait }) => {
                    tracing::warn!(issuer = self.options.issuer, why, "cannot reach the identity provider");
                    self.report(
                        findings::identity_provider_failing::CODE,
                        Some(findings::identity_provider_failing(&why)),
                    );
                    tokio::time::sleep(wait.min(DISCOVER_EVERY)).await;
                    backoff.next_pause()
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
        let keys = &self.options.misspelled;
        self.report(
            findings::sign_in_disabled::CODE,
            (!keys.is_empty()).then(|| findings::sign_in_disabled(keys.join(", "))),
        );
    }

    /// The cluster's rules, or this member's until the cluster has some.
    fn rules(&self) -> SignInRules {
        let shared = self.cluster.get().and_then(|cluster| cluster.latest().settings().oidc.clone());
        shared.or_else(|| self.tried_rules.clone()).unwrap_or_else(|| crate::config::replicated::of_file(&self.options))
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

    fn report(&self, source: &'static str, failure: Option<Finding>) {
        if let Some(cluster) = self.cluster.get() {
            cluster.report_findings(source, failure);
        }
    }

    /// Until the next sign-in: why the provider's claims did not suffice.
    pub fn report_claims(&self, problem: &str) {
        self.report(findings::sign_in_failing::CODE, Some(findings::sign_in_failing(problem)));
    }

    /// A failure of the provider, after which the person may try again.
    fn failed(&self, why: String) -> ProviderError {
        self.report(findings::sign_in_failing::CODE, Some(findings::sign_in_failing(&why)));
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

    /// Where to send a browser. `is_repeated`: the provider has refused the first request, perhaps for its added scope.
    pub async fn address(&self, question: &AuthRequest<'_>, is_repeated: bool) -> Result<url::Url, ProviderError> {
        use sha2::{Digest, Sha256};
        let metadata = self.metadata().await?;
        let mut url = metadata.authorization_endpoint().url().clone();
        let (rules, mut params) = (self.rules(), self.options.extra_params.clone());
        let mut scope = rules.scope.clone();
        if rules.offboarding && !is_repeated {
            self.request_refresh_token(&metadata, &mut scope, &mut params);
        }
        {
            let mut query = url.query_pairs_mut();
            query
                .append_pair("response_type", "code")
                .append_pair("client_id", &self.options.client_id)
                .append_pair("redirect_uri", question.redirect)
                .append_pair("scope", &scope.join(" "))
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
            for (name, value) in &params {
                query.append_pair(name, value);
            }
        }
        Ok(url)
    }

    /// Trades a code for who it is, and for the means to ask again if the provider gives them.
    pub async fn ask(
        &self,
        question: &AuthRequest<'_>,
        code: &str,
    ) -> Result<(Claims, Option<Credentials>), ProviderError> {
        // Not in `address`: the sign-in may have begun at another member.
        if let Some(why) = self.misspelling() {
            return Err(ProviderError::NotProved(why));
        }
        let _slot = self.exchanges.try_acquire().map_err(|_| ProviderError::Busy)?;
        let tokens = self.tokens(&*self.metadata().await?, Grant::Code(question, code)).await;
        let tokens = tokens.map_err(|failure| match failure {
            TokenFailure::Client(_) => {
                self.report(findings::sign_in_failing::CODE, Some(findings::sign_in_failing(&failure)));
                ProviderError::NotProved(failure.to_string())
            }
            TokenFailure::Grant { why } => ProviderError::CodeRejected(why),
            TokenFailure::Service { .. } => self.failed(failure.to_string()),
        })?;
        let signed = tokens.extra_fields().extra_fields().signed_id_token.as_deref();
        let signed = signed.ok_or_else(|| ProviderError::NotProved("the response contains no ID token".to_owned()))?;
        let read = self.claims(signed, tokens.access_token(), Some(question.nonce)).await;
        let (claims, user_info_suffices) = read.map_err(|error| match error {
            ProviderError::Unreachable(why) => self.failed(why),
            other => other,
        })?;
        self.report(findings::sign_in_failing::CODE, None);
        let credentials = tokens.refresh_token().map(|token| {
            self.credentials(&claims.subject, token.secret(), &tokens, user_info_suffices, claims.is_in_user_info)
        });
        Ok((claims, credentials))
    }

    /// Verifies an ID token, and adds what the userinfo endpoint says. Also tells whether that alone has all groups.
    async fn claims(
        &self,
        signed: &str,
        access: &AccessToken,
        nonce: Option<&str>,
    ) -> Result<(Claims, bool), ProviderError> {
        let mut metadata = self.metadata().await?;
        let mut client = self.client(&metadata);
        let token: ProviderToken = dialects::id_token(signed)
            .and_then(|token| token.parse().ok())
            .ok_or_else(|| ProviderError::NotProved("the provider's token response is malformed".to_owned()))?;
        // Without a key id, a signature by a new key looks like a wrong one.
        if !is_signed(signed, &token, &client, &metadata) {
            metadata = self.refreshed(&metadata).await?;
            client = self.client(&metadata);
            if !is_signed(signed, &token, &client, &metadata) {
                return Err(ProviderError::NotProved("the token is not signed by the provider".to_owned()));
            }
        }
        // The signature covers the claims as the provider wrote them, and was verified above.
        let verifier = self.verifier(&client).insecure_disable_signature_check();
        let claims = match nonce {
            Some(nonce) => token.claims(&verifier, &Nonce::new(nonce.to_owned())),
            None => token.claims(&verifier, |_: Option<&Nonce>| Ok(())),
        };
        let claims = claims.map_err(|error| ProviderError::NotProved(plainly(&error)))?;
        if claims.authorized_party().is_some_and(|party| party.as_str() != self.options.client_id) {
            return Err(ProviderError::NotProved("the token was issued for another application".to_owned()));
        }
        if let Some(expected) = claims.access_token_hash() {
            let actual = token.signing_alg().ok().zip(token.signing_key(&verifier).ok());
            let actual = actual.and_then(|(alg, key)| AccessTokenHash::from_token(access, alg, key).ok());
            if actual.as_ref() != Some(expected) {
                return Err(ProviderError::NotProved("the ID token does not match the access token".to_owned()));
            }
        }
        let (in_token, rules) = (RawClaims::of(signed.as_bytes()), self.rules());
        let in_user_info = self.user_info(access, claims.subject(), &in_token).await?;
        let found = Claims {
            issuer: claims.issuer().as_str().to_owned(),
            subject: claims.subject().as_str().to_owned(),
            expires: Timestamp(u64::try_from(claims.expiration().timestamp_millis()).unwrap_or(0)),
            ..Claims::read(&in_user_info, Some(&in_token), &rules)
        };
        let suffices = found.groups != Groups::TooMany
            && in_user_info.groups(&rules.groups_claim).unwrap_or_default() == found.groups.names();
        Ok((found, suffices))
    }

    /// The userinfo endpoint knows more than the token at some providers.
    async fn user_info(
        &self,
        access: &AccessToken,
        subject: &str,
        in_token: &RawClaims,
    ) -> Result<RawClaims, ProviderError> {
        let client = self.client(&*self.metadata().await?);
        let subject = openidconnect::SubjectIdentifier::new(subject.to_owned());
        let Ok(request) = client.user_info(access.clone(), Some(subject)) else {
            // The provider has no such endpoint.
            return Ok(RawClaims::default());
        };
        let http = self.outside.for_one_request(dialects::user_info);
        let asked: Result<UserInfoClaims<EmptyAdditionalClaims, CoreGenderClaim>, _> =
            request.request_async(&http).await;
        let (status, body) = http.response();
        if let Err(error) = asked {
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
                tracing::debug!(
                    why,
                    "the userinfo endpoint is not usable by this client; the ID token's claims are used"
                );
                return Ok(RawClaims::default());
            }
            return Err(ProviderError::Unreachable(format!("its userinfo endpoint: {why}")));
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

    fn client(&self, metadata: &CoreProviderMetadata) -> OidcClient {
        let secret = &self.options.client_secret.0;
        let secret = (!secret.is_empty()).then(|| ClientSecret::new(secret.clone()));
        Client::from_provider_metadata(metadata.clone(), ClientId::new(self.options.client_id.clone()), secret)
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

/// Where the provider sends browsers back.
pub fn callback_url(server_url: &str) -> String {
    format!("{}/oidc/callback", server_url.trim_end_matches('/'))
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
