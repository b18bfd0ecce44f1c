//! What `/api/v1/cluster/certificates` and `/secrets` send.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use state_machine::Timestamp;

use crate::types::Moment;

/// Replaces the ACME directory where the operator provides the certificate: none is ordered.
pub const MANUAL_CERTIFICATE: &str = "given";

/// How the error of a certificate begins when the ACME server did not get the response to its challenge.
pub const VALIDATION_FAILED: &str = "the ACME server could not validate the name";

/// What the next attempt after such an error waits for, besides its time.
pub const EARLY_RETRY: &str = "as soon as one more member serves the name (at most five attempts an hour)";

/// Whether the error of a certificate may be caused by a member that was not running.
pub fn is_validation_failure(error: &str) -> bool {
    error.starts_with(VALIDATION_FAILED)
}

/// The status of all certificates in the cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct CertificateStatus {
    pub members: Vec<MemberCertificateInfo>,
    pub authorities: Vec<CaStatus>,
    pub rotation: Option<CaRotation>,
    pub clients: Vec<ClientCertificateInfo>,
    pub fetched: Vec<ManagedCertificateInfo>,
    pub warnings: Vec<String>,
    /// The same with their codes and translations.
    pub findings: Vec<crate::cluster::Finding>,
}

/// The certificate that a member presents to other members.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MemberCertificateInfo {
    pub name: String,
    /// The serial number in hexadecimal. Empty if the member has not been in contact recently.
    pub serial: String,
    /// The fingerprint of the CA that signed the certificate.
    pub issuer: String,
    #[serde(with = "Moment")]
    pub not_after: Option<Timestamp>,
    pub days_left: Option<u64>,
    /// The fingerprints of the CAs that the member trusts.
    pub trusts: Vec<String>,
}

/// A CA that issues member certificates.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct CaStatus {
    pub generation: u64,
    pub fingerprint: String,
    #[serde(with = "Moment")]
    pub not_after: Option<Timestamp>,
    pub days_left: u64,
    /// Whether this CA signs new certificates. A CA that does not is being retired.
    pub signs: bool,
}

/// The progress of a CA rotation.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct CaRotation {
    pub generation: u64,
    #[serde(with = "Moment")]
    pub begun_at: Option<Timestamp>,
    /// The members that have not switched to the new CA yet.
    pub waiting_for: Vec<String>,
}

/// The certificate that a member presents to clients.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ClientCertificateInfo {
    pub member: String,
    /// The source of the certificate: `files`, `acme`, `cluster` (set with `cert set`), `self-signed` (until the first
    /// certificate is obtained), `none` (plain HTTP) or `unknown` (the member does not report).
    pub source: String,
    pub names: Vec<String>,
    pub issuer: String,
    #[serde(with = "Moment")]
    pub not_after: Option<Timestamp>,
    pub days_left: Option<u64>,
    /// The reason why the newest certificate files could not be loaded.
    pub error: String,
}

/// A certificate that the cluster manages.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ManagedCertificateInfo {
    pub name: String,
    pub directory: String,
    pub challenge: String,
    /// One of `valid`, `ordered`, `waiting` (after a failure), `due`, `expired` or `missing` (an operator must provide
    /// the certificate).
    pub state: String,
    #[serde(with = "Moment")]
    pub not_after: Option<Timestamp>,
    #[serde(with = "Moment")]
    pub renew_at: Option<Timestamp>,
    pub wanted_by: Vec<String>,
    pub failures: u32,
    /// The error of the last failed attempt.
    pub error: String,
    #[serde(with = "Moment")]
    pub retry_at: Option<Timestamp>,
}

/// The newly issued certificate.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RenewReply {
    pub member: String,
    pub serial: String,
    #[serde(with = "Moment")]
    pub not_after: Option<Timestamp>,
}

/// The result of a data key rotation, with the number of secrets that were re-encrypted.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DataKeyRotationReply {
    pub data_key: u32,
    pub secrets: u64,
}

/// The result of a sealing key rotation.
#[derive(Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SealingKeyRotationReply {
    pub data_key: u32,
    pub secrets: u64,
    /// The new recovery key, which decrypts all backups from now on.
    pub recovery_key: String,
}

/// The certificate that all members now serve to clients.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SetClientCertificateReply {
    pub name: String,
    #[serde(with = "Moment")]
    pub not_after: Option<Timestamp>,
}
