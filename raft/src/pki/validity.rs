//! The time at which other members' certificates are verified.
//!
//! Members compare their clocks over TLS, so a wrong clock must not keep them from connecting. A certificate is therefore
//! rejected only once it has certainly expired. That it is not valid yet shows a wrong clock and nothing else: the CA has
//! signed it.

use std::{sync::Arc, time::Duration};

use rustls::{
    DigitallySignedStruct, DistinguishedName, SignatureScheme,
    client::danger::HandshakeSignatureValid,
    server::danger::{ClientCertVerified, ClientCertVerifier},
};
use rustls_pki_types::{CertificateDer, UnixTime};
use state_machine::State;
use tokio::sync::watch;
use world::Clock;

use super::PeerCertificateInfo;
use crate::runtime::cluster_clock::{ClockTrust, ClusterClock};

/// The earliest that the time can be.
pub struct EarliestTime {
    pub clock: ClusterClock,
    pub latest: watch::Receiver<Arc<State>>,
}

impl Clock for EarliestTime {
    fn now_ms(&self) -> u64 {
        let time = self.clock.read();
        match time.trust {
            ClockTrust::Confirmed => time.now_ms,
            _ => time.now_ms.min(time.host_ms).min(self.latest.borrow().now().0),
        }
    }
}

/// Verifies now, or else at the time from which the whole chain is valid.
pub fn verify_when_valid<T>(
    leaf: &CertificateDer<'_>,
    chain: &[CertificateDer<'_>],
    now: UnixTime,
    verify: impl Fn(UnixTime) -> Result<T, rustls::Error>,
) -> Result<T, rustls::Error> {
    verify(now).or_else(|error| {
        let starts = chain.iter().chain([leaf]).filter_map(|der| Some(PeerCertificateInfo::of(der)?.not_before_ms));
        let start = UnixTime::since_unix_epoch(Duration::from_millis(starts.max().unwrap_or_default()));
        if start > now { verify(start) } else { Err(error) }
    })
}

/// Applies [`verify_when_valid`] to callers.
#[derive(Debug)]
pub struct CallerVerifier(pub Arc<dyn ClientCertVerifier>);

impl ClientCertVerifier for CallerVerifier {
    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        verify_when_valid(leaf, chain, now, |time| self.0.verify_client_cert(leaf, chain, time))
    }

    fn client_auth_mandatory(&self) -> bool {
        self.0.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.0.root_hint_subjects()
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.0.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.0.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}
