//! Certificates from an ACME server (RFC 8555), for the names that members need.
//!
//! Account, orders, challenge responses and certificates are rows of the replicated state: the leader talks to the ACME
//! server, every member answers its challenges, and a new leader resumes where the previous one stopped.

mod dns;
pub mod early_retry;
pub mod renewal;

use std::{future::Future, path::PathBuf, pin::Pin, time::Duration};

use api::certificates::{EARLY_RETRY, VALIDATION_FAILED};
use bytes::Bytes;
use http_body_util::BodyExt;
use instant_acme::{
    Account, AccountCredentials, AuthorizationStatus, BodyWrapper, BytesResponse, ChallengeType, ExternalAccountKey,
    HttpClient, Identifier, NewAccount, NewOrder, Order, OrderStatus, RetryPolicy,
};
use raft::Cluster;
use rcgen::{CertificateParams, DistinguishedName, KeyPair};
use rustls_pki_types::{CertificateDer, pem::PemObject};
use state_machine::{AcmeChallenge, AcmeChallengeKind, AcmeOrder, Command, ManagedCertificate, Revision, Timestamp};
use thiserror::Error;
use world::World;
use zeroize::Zeroizing;

use crate::{
    certificates::{cert_dns::update::RecordChange, tls},
    net::fetch,
    options::{AcmeDns, ExternalAccount},
};

const DNS_FAILED: &str = "the DNS-01 challenge failed";
/// Limit of a response: a chain of four certificates with large keys is shorter.
const ANSWER_BYTES_MAX: usize = 256 << 10;
/// How long the ACME server may take to process an order.
const POLL_TIMEOUT: Duration = Duration::from_secs(90);
/// Every member should have the challenge responses before the ACME server asks; lagging members are not awaited
/// longer.
const REPLICATION_TIMEOUT: Duration = Duration::from_secs(5);
/// After the first failure; doubled with each further one. Let's Encrypt allows five failures an hour.
const RETRY: Duration = Duration::from_secs(5 * 60);
const RETRY_MAX: Duration = Duration::from_secs(3600);
/// Older orders have expired at the ACME server.
const ORDER_AGE_MAX: Duration = Duration::from_secs(6 * 3600);

/// The types of errors that come from asking a member for the response to a challenge (RFC 8555, 6.7).
const VALIDATION_ERRORS: [&str; 5] = [":connection", ":dns", ":incorrectResponse", ":tls", ":unauthorized"];

/// Takes the place of the directory URL when certificates are set by an operator: `hsraft cluster cert set`.
pub use api::certificates::MANUAL_CERTIFICATE;

/// Why no certificate was issued.
#[derive(Debug, Error)]
pub enum AcmeError {
    #[error("ACME server: {0}")]
    Authority(#[from] instant_acme::Error),
    #[error(
        "the ACME server requires external account binding; set acme_eab_key_id and acme_eab_hmac_key on every member"
    )]
    NoExternalAccount,
    #[error("the ACME server offers no {0} challenge for this name")]
    NoChallenge(&'static str),
    #[error(
        "{VALIDATION_FAILED} ({0}); check that the name resolves only to running members and that the port is open"
    )]
    ChallengeFailed(String),
    #[error("{DNS_FAILED}: {0}; check the acme_dns section on every member")]
    Dns(String),
    #[error("the ACME server sent an unusable certificate: {0}")]
    Unusable(String),
    #[error("cannot create the certificate's key: {0}")]
    Key(#[from] rcgen::Error),
    #[error("the cluster rejected the change: {0}")]
    Cluster(String),
}

/// When to try again.
pub fn retry_after(failures: u32) -> Duration {
    RETRY.saturating_mul(1 << failures.min(8)).min(RETRY_MAX)
}

/// HTTP client for the ACME server, over the world's network.
#[derive(Clone)]
pub struct AcmeHttp {
    pub world: World,
    /// A PEM file with CAs to trust instead of the system's.
    pub authorities: Option<PathBuf>,
    /// What new accounts are bound to.
    pub external_account: Option<ExternalAccount>,
    pub dns: Option<AcmeDns>,
}

impl HttpClient for AcmeHttp {
    fn request(
        &self,
        request: http::Request<BodyWrapper<Bytes>>,
    ) -> Pin<Box<dyn Future<Output = Result<BytesResponse, instant_acme::Error>> + Send>> {
        let outside = self.clone();
        Box::pin(async move {
            let (head, body) = request.into_parts();
            let body = match body.collect().await {
                Ok(body) => body.to_bytes(),
                Err(impossible) => match impossible {},
            };
            let request = http::Request::from_parts(head, body);
            let answer = fetch::call_api(request, ANSWER_BYTES_MAX, outside.authorities.as_deref(), &outside.world);
            let answer = Box::pin(answer).await.map_err(|error| instant_acme::Error::Other(Box::new(error)))?;
            Ok(BytesResponse::from(answer.map(http_body_util::Full::new)))
        })
    }
}

/// One attempt at one certificate, by the leader.
pub struct OrderAttempt<'a> {
    pub cluster: &'a Cluster,
    pub outside: &'a AcmeHttp,
    /// Who proposes.
    pub by: &'a str,
}

impl OrderAttempt<'_> {
    /// Orders a certificate, or resumes the pending order, until it is issued.
    pub async fn fetch(&self, row: &ManagedCertificate) -> Result<(), AcmeError> {
        let account = Box::pin(self.account(row, false)).await?;
        match Box::pin(self.with_account(row, &account)).await {
            Err(AcmeError::Authority(instant_acme::Error::Api(problem)))
                if problem.r#type.as_deref().is_some_and(|kind| kind.ends_with(":accountDoesNotExist")) =>
            {
                tracing::warn!(
                    name = row.request.name,
                    "the ACME server no longer recognizes the account; creating a new one"
                );
                let account = Box::pin(self.account(row, true)).await?;
                Box::pin(self.with_account(row, &account)).await
            }
            done => done,
        }
    }

    async fn with_account(&self, row: &ManagedCertificate, account: &Account) -> Result<(), AcmeError> {
        let name = &row.request.name;
        let (mut order, key) = match Box::pin(self.resume(row, account)).await {
            Some(resumed) => resumed,
            None => Box::pin(self.begin(row, account)).await?,
        };
        if order.state().status == OrderStatus::Pending {
            match row.request.challenge {
                AcmeChallengeKind::Dns01 => Box::pin(self.validate_by_dns(row, &mut order)).await?,
                _ => Box::pin(self.validate(row, &mut order)).await?,
            }
        }
        if order.state().status == OrderStatus::Ready {
            let mut params = CertificateParams::new(vec![name.clone()])?;
            params.distinguished_name = DistinguishedName::new();
            order.finalize_csr(params.serialize_request(&key)?.der()).await?;
        }
        let chain = order.poll_certificate(&RetryPolicy::new().timeout(POLL_TIMEOUT)).await?;
        self.take(row, chain, &key).await
    }

    async fn validate(&self, row: &ManagedCertificate, order: &mut Order) -> Result<(), AcmeError> {
        Box::pin(self.notify_ready(row, order)).await?;
        let polled = order.poll_ready(&RetryPolicy::new().timeout(POLL_TIMEOUT)).await.map_err(order_failure)?;
        if polled == OrderStatus::Invalid {
            let mut authorizations = order.authorizations();
            return Err(match authorizations.next().await {
                Some(Ok(authorization)) => challenge_failure(&authorization.challenges),
                _ => challenge_failure(&[]),
            });
        }
        Ok(())
    }

    /// A leader that resumes the order publishes the same record again, and then removes it.
    async fn validate_by_dns(&self, row: &ManagedCertificate, order: &mut Order) -> Result<(), AcmeError> {
        let provider = self.outside.dns.as_ref().ok_or_else(|| AcmeError::Dns("the leader has no provider".into()))?;
        let missing = || AcmeError::NoChallenge(kind_name(row));
        let mut authorizations = order.authorizations();
        let mut authorization = authorizations.next().await.ok_or_else(missing)??;
        let value = authorization.challenge(kind(row)).ok_or_else(missing)?.key_authorization().dns_value();
        let change = |change| Box::pin(dns::change(provider, change, &row.request.name, &value, &self.outside.world));
        change(RecordChange::Add).await.map_err(AcmeError::Dns)?;
        tracing::info!(name = row.request.name, wait = ?provider.wait, "DNS-01 record published");
        tokio::time::sleep(provider.wait).await;
        let validated = Box::pin(self.validate(row, order)).await;
        if let Err(why) = change(RecordChange::Remove).await {
            tracing::warn!(name = row.request.name, why, "cannot remove the DNS-01 record");
        }
        validated.map_err(|error| match error {
            AcmeError::ChallengeFailed(why) => AcmeError::Dns(why),
            other => other,
        })
    }

    /// The account at this ACME server; created when there is none.
    async fn account(&self, row: &ManagedCertificate, anew: bool) -> Result<Account, AcmeError> {
        let secret = ManagedCertificate::account(&row.request.directory);
        let builder = || Account::builder_with_http(Box::new(self.outside.clone()));
        if !anew && let Some(bytes) = self.cluster.secret(&secret) {
            match serde_json::from_slice::<AccountCredentials>(&bytes) {
                Ok(known) => return Ok(builder().from_credentials(known).await?),
                Err(error) => tracing::warn!(%error, "cannot read the stored ACME account; creating a new one"),
            }
        }
        let contact = format!("mailto:{}", row.request.email);
        let contact: &[&str] = if row.request.email.is_empty() { &[] } else { &[&contact] };
        let request = NewAccount { contact, terms_of_service_agreed: true, only_return_existing: false };
        let external = self.outside.external_account.as_ref();
        let bound = external.map(|account| ExternalAccountKey::new(account.key_id.clone(), &account.key));
        let (account, made) = match builder().create(&request, row.request.directory.clone(), bound.as_ref()).await {
            Err(instant_acme::Error::Api(problem))
                if problem.r#type.as_deref().is_some_and(|kind| kind.ends_with(":externalAccountRequired")) =>
            {
                return Err(AcmeError::NoExternalAccount);
            }
            created => created?,
        };
        let bytes = Zeroizing::new(serde_json::to_vec(&made).map_err(instant_acme::Error::from)?);
        let put = self.cluster.put_secret(&secret, &bytes, self.by).await.map_err(cluster)?;
        put.answer.map_err(cluster)?;
        tracing::info!(directory = api::secrets::without_credentials(&row.request.directory), "ACME account created");
        Ok(account)
    }

    /// The pending order, if the ACME server still knows it.
    async fn resume(&self, row: &ManagedCertificate, account: &Account) -> Option<(Order, KeyPair)> {
        let known = row.order.as_ref()?;
        if known.begun_at.after(ORDER_AGE_MAX) < self.now() {
            return None;
        }
        let pem = self.cluster.secret(&ManagedCertificate::next_key(&row.request.name))?;
        let key = KeyPair::from_pem(std::str::from_utf8(&pem).ok()?).ok()?;
        let mut order = account.order(known.url.clone()).await.ok()?;
        tracing::info!(name = row.request.name, "resuming the pending ACME order");
        (order.state().status != OrderStatus::Invalid).then_some((order, key))
    }

    /// A new order. Its key and challenge responses are replicated to every member before the ACME server is notified.
    async fn begin(&self, row: &ManagedCertificate, account: &Account) -> Result<(Order, KeyPair), AcmeError> {
        let name = &row.request.name;
        let mut order = Box::pin(new_order(row, account)).await?;
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let mut challenges = Vec::new();
        let mut authorizations = order.authorizations();
        while let Some(authorization) = authorizations.next().await {
            let mut authorization = authorization?;
            if authorization.status == AuthorizationStatus::Valid {
                continue;
            }
            let challenge = authorization.challenge(kind(row)).ok_or(AcmeError::NoChallenge(kind_name(row)))?;
            let answer = challenge.key_authorization().as_str().to_owned();
            challenges.push(AcmeChallenge { token: challenge.token.clone(), authorization: answer });
        }
        let pem = Zeroizing::new(key.serialize_pem());
        let sealed = self.cluster.seal(&ManagedCertificate::next_key(name), pem.as_bytes());
        let stored_order = AcmeOrder { url: order.url().to_owned(), begun_at: self.now(), challenges };
        let command = Command::OrderCertificate { name: name.clone(), order: stored_order, key: sealed };
        let revision = self.propose(command).await?;
        let spread = async {
            while !self.cluster.all_have(revision) {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        };
        if tokio::time::timeout(REPLICATION_TIMEOUT, spread).await.is_err() {
            tracing::warn!(name, "some members do not have the challenge response yet; continuing anyway");
        }
        Ok((order, key))
    }

    async fn notify_ready(&self, row: &ManagedCertificate, order: &mut Order) -> Result<(), AcmeError> {
        let mut authorizations = order.authorizations();
        while let Some(authorization) = authorizations.next().await {
            let mut authorization = authorization?;
            match authorization.status {
                AuthorizationStatus::Pending => {
                    let challenge = authorization.challenge(kind(row));
                    challenge.ok_or(AcmeError::NoChallenge(kind_name(row)))?.set_ready().await?;
                }
                AuthorizationStatus::Valid => {}
                _ => return Err(challenge_failure(&authorization.challenges)),
            }
        }
        Ok(())
    }

    /// Checks a certificate before it is served.
    async fn take(&self, row: &ManagedCertificate, chain: String, key: &KeyPair) -> Result<(), AcmeError> {
        let unusable = |why: String| AcmeError::Unusable(why);
        let pem = Zeroizing::new(key.serialize_pem());
        tls::CertificateChain::from_pem(chain.as_bytes(), pem.as_bytes())
            .map_err(|error| unusable(error.to_string()))?;
        let leaf = CertificateDer::from_pem_slice(chain.as_bytes()).map_err(|error| unusable(error.to_string()))?;
        let facts = tls::parse_certificate(&leaf).map_err(unusable)?;
        let name = &row.request.name;
        if !facts.names.contains(name) {
            return Err(unusable(format!("it was issued for {:?}", facts.names)));
        }
        if facts.not_after <= self.now() {
            return Err(unusable("it has already expired; check this host's clock".into()));
        }
        let key = self.cluster.seal(&ManagedCertificate::key(name), pem.as_bytes());
        let (not_before, not_after) = (facts.not_before, facts.not_after);
        self.propose(Command::IssueCertificate { name: name.clone(), chain, not_before, not_after, key }).await?;
        tracing::info!(name, until = %not_after, "certificate issued");
        Ok(())
    }

    /// Records the failure and when to retry.
    pub async fn failed(&self, row: &ManagedCertificate, error: &AcmeError) {
        let requested = match error {
            AcmeError::Authority(instant_acme::Error::Other(error)) => fetch::requested_wait(&**error),
            _ => Duration::ZERO,
        };
        let wait = retry_after(row.failures).max(requested);
        let name = row.request.name.clone();
        let (again_in_secs, or) =
            (wait.as_secs(), matches!(error, AcmeError::ChallengeFailed(_)).then_some(EARLY_RETRY));
        tracing::warn!(name, error = %error_chain(error), again_in_secs, or, "certificate order failed");
        let command = Command::FailCertificate { name, error: error_chain(error), retry_at: self.now().after(wait) };
        if let Err(error) = self.propose(command).await {
            tracing::debug!(%error, "cannot record the failed certificate order");
        }
    }

    async fn propose(&self, command: Command) -> Result<Revision, AcmeError> {
        let applied = self.cluster.propose(self.by, command).await.map_err(cluster)?;
        applied.answer.map_err(cluster)?;
        Ok(applied.revision)
    }

    fn now(&self) -> Timestamp {
        Timestamp(self.outside.world.clock.now_ms())
    }
}

/// Names the certificate that it replaces, which exempts it from rate limits (RFC 9773, section 5).
async fn new_order(row: &ManagedCertificate, account: &Account) -> Result<Order, instant_acme::Error> {
    let names = [row.request.name.parse().map_or_else(|_| Identifier::Dns(row.request.name.clone()), Identifier::Ip)];
    // Let's Encrypt issues certificates for addresses only in this profile.
    let profile = account.profiles().find(|it| it.name == "shortlived" && matches!(names, [Identifier::Ip(_)]));
    let request = || profile.iter().fold(NewOrder::new(&names), |order, profile| order.profile(profile.name));
    if let Some(old) = renewal::identifier(row) {
        match account.new_order(&request().replaces(old)).await {
            Ok(order) => return Ok(order),
            Err(instant_acme::Error::Other(error)) if error.is::<fetch::FetchError>() => {
                return Err(instant_acme::Error::Other(error));
            }
            // The server has no renewal information, or an earlier order or another account has that certificate.
            Err(error) => {
                tracing::debug!(%error, "ordering the certificate without a reference to the one it replaces")
            }
        }
    }
    account.new_order(&request()).await
}

/// The reason stands in the challenge (RFC 8555, 8.2), and names the address that the server tried.
fn challenge_failure(challenges: &[instant_acme::Challenge]) -> AcmeError {
    let detail = challenges.iter().find_map(|challenge| challenge.error.as_ref()?.detail.as_deref());
    AcmeError::ChallengeFailed(format!("{:.300}", detail.unwrap_or("no reason was given")))
}

/// Some servers put the reason into the order too.
fn order_failure(error: instant_acme::Error) -> AcmeError {
    match error {
        instant_acme::Error::Api(instant_acme::Problem { r#type: Some(kind), detail, .. })
            if VALIDATION_ERRORS.iter().any(|end| kind.ends_with(end)) =>
        {
            AcmeError::ChallengeFailed(format!("{:.300}", detail.unwrap_or(kind)))
        }
        other => other.into(),
    }
}

fn cluster(error: impl ToString) -> AcmeError {
    AcmeError::Cluster(error.to_string())
}

/// With the causes, for a person.
pub fn error_chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        let message = cause.to_string();
        if !text.contains(&message) {
            text.push_str(": ");
            text.push_str(&message);
        }
        source = cause.source();
    }
    text
}

fn kind(row: &ManagedCertificate) -> ChallengeType {
    match row.request.challenge {
        AcmeChallengeKind::Http01 => ChallengeType::Http01,
        AcmeChallengeKind::TlsAlpn01 => ChallengeType::TlsAlpn01,
        AcmeChallengeKind::Dns01 => ChallengeType::Dns01,
    }
}

fn kind_name(row: &ManagedCertificate) -> &'static str {
    match row.request.challenge {
        AcmeChallengeKind::Http01 => "HTTP-01",
        AcmeChallengeKind::TlsAlpn01 => "TLS-ALPN-01",
        AcmeChallengeKind::Dns01 => "DNS-01",
    }
}

/// Challenge responses of pending orders: an ACME server may ask any member for them.
pub fn challenges(state: &state_machine::State) -> impl Iterator<Item = (&str, &AcmeChallenge)> {
    state.certificates().values().flat_map(|row| {
        let challenges = row.order.iter().flat_map(|order| &order.challenges);
        challenges.map(|challenge| (row.request.name.as_str(), challenge))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_are_spread_out() {
        let spans: Vec<u64> = (0..6).map(|failures| retry_after(failures).as_secs() / 60).collect();
        assert_eq!(spans, [5, 10, 20, 40, 60, 60]);
        assert_eq!(retry_after(u32::MAX), RETRY_MAX);
        // Let's Encrypt allows five an hour.
        let mut at = 0;
        let within_an_hour = spans.iter().take_while(|span| (at < 60).then(|| at += **span).is_some()).count();
        assert!(within_an_hour <= 5, "{within_an_hour}");
    }
}
