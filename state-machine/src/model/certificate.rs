use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::{ids::MemberId, member::serde_bytes_vec, time::Timestamp};

/// A certificate or CSR in DER. Public.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DerBytes(#[serde(with = "serde_bytes_vec")] pub Vec<u8>);

impl std::fmt::Debug for DerBytes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Der({} bytes)", self.0.len())
    }
}

/// A certificate authority (CA) for the members' certificates. There are no rows before the first rotation: then the
/// only CA is the founder's, which every member has in its identity file. During a rotation there are two rows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CertificateAuthority {
    /// Starts at 0 with the founder's CA.
    pub generation: u64,
    pub certificate: DerBytes,
    /// The same key, signed by the previous CA: a member that trusts only that one also trusts this one. Empty for the
    /// founder's CA.
    pub cross: DerBytes,
    pub begun_at: Timestamp,
    /// When the previous CA was removed; absent while members still have to change.
    pub settled_at: Option<Timestamp>,
    /// Members that trust it and use a certificate signed by it.
    pub moved: BTreeSet<MemberId>,
}

/// How an ACME server verifies a name (RFC 8555, section 8.3; RFC 8737).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AcmeChallengeKind {
    #[default]
    Http01,
    TlsAlpn01,
    Dns01,
}

/// The certificate that a member's configuration requests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CertificateRequest {
    /// A DNS name or an IP address.
    pub name: String,
    /// The directory URL of the ACME server.
    pub directory: String,
    /// Contact address for the ACME server; may be empty.
    pub email: String,
    pub challenge: AcmeChallengeKind,
}

/// A challenge of the ACME server, which any member can answer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AcmeChallenge {
    pub token: String,
    /// The answer: the token and the fingerprint of the account's key. Public.
    pub authorization: String,
}

/// An ACME order in progress. Its private key is a sealed secret ([`ManagedCertificate::next_key`]).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AcmeOrder {
    pub url: String,
    pub begun_at: Timestamp,
    pub challenges: Vec<AcmeChallenge>,
}

/// A certificate for clients that the cluster gets by ACME.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ManagedCertificate {
    #[serde(rename = "wish")]
    pub request: CertificateRequest,
    pub wanted_by: BTreeSet<MemberId>,
    /// PEM, the server certificate first; empty before the first one is issued.
    pub chain: String,
    /// The directory URL of the ACME server that issued it.
    pub issuer: String,
    pub not_before: Timestamp,
    pub not_after: Timestamp,
    pub order: Option<AcmeOrder>,
    /// Consecutive failures.
    pub failures: u32,
    /// The error of the last attempt; empty if it succeeded.
    pub error: String,
    /// The next attempt is not before this time.
    pub retry_at: Timestamp,
}

impl ManagedCertificate {
    /// The name of the certificate's private key among the sealed secrets.
    pub fn key(name: &str) -> String {
        format!("tls.{}", short_hash(name))
    }

    /// The same for the order in progress.
    pub fn next_key(name: &str) -> String {
        format!("tls-next.{}", short_hash(name))
    }

    /// The same for the account at an ACME server.
    pub fn account(directory: &str) -> String {
        format!("acme.{}", short_hash(directory))
    }

    /// When it is renewed: after two thirds of its lifetime; at once if there is none, or one from another ACME server.
    pub fn renew_at(&self) -> Timestamp {
        match self.chain.is_empty() || self.issuer != self.request.directory {
            true => Timestamp(0),
            false => Timestamp(self.not_before.0 + self.not_after.0.saturating_sub(self.not_before.0) / 3 * 2),
        }
    }
}

/// Names of secrets are limited in length; host names and URLs are longer.
fn short_hash(text: &str) -> String {
    Sha256::digest(text).iter().take(12).map(|byte| format!("{byte:02x}")).collect()
}

/// Confirms that an administrator has stored the recovery key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryKeyConfirmation {
    /// The fingerprint of the sealed secret.
    pub key: [u8; 32],
    pub at: Timestamp,
}
