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

/// Everything about certificates.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct CertificateStatus {
    pub members: Vec<MemberCertificateInfo>,
    pub authorities: Vec<CaStatus>,
    pub rotation: Option<CaRotation>,
    pub clients: Vec<ClientCertificateInfo>,
    pub fetched: Vec<ManagedCertificateInfo>,
    pub warnings: Vec<String>,
}

/// What a member shows to other members.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MemberCertificateInfo {
    pub name: String,
    /// Hexadecimal; empty if the member had no contact lately.
    pub serial: String,
    /// Fingerprint of the certificate authority that signed it.
    pub issuer: String,
    #[serde(with = "Moment")]
    pub not_after: Option<Timestamp>,
    pub days_left: Option<u64>,
    /// Fingerprints of the certificate authorities it trusts.
    pub trusts: Vec<String>,
}

/// A certificate authority of the members.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct CaStatus {
    pub generation: u64,
    pub fingerprint: String,
    #[serde(with = "Moment")]
    pub not_after: Option<Timestamp>,
    pub days_left: u64,
    /// It signs new certificates; the other one is on its way out.
    pub signs: bool,
}

/// The replacement of a certificate authority.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct CaRotation {
    pub generation: u64,
    #[serde(with = "Moment")]
    pub begun_at: Option<Timestamp>,
    /// Members that have not moved yet.
    pub waiting_for: Vec<String>,
}

/// What a member shows to clients.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ClientCertificateInfo {
    pub member: String,
    /// `files`, `acme`, `cluster` (set with `cert set`), `self-signed` (until the first one is obtained), `none` (plain
    /// HTTP).
    pub source: String,
    pub names: Vec<String>,
    pub issuer: String,
    #[serde(with = "Moment")]
    pub not_after: Option<Timestamp>,
    pub days_left: Option<u64>,
    /// Why the newest files are not shown.
    pub error: String,
}

/// A certificate the cluster fetches.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ManagedCertificateInfo {
    pub name: String,
    pub directory: String,
    pub challenge: String,
    /// `valid`, `ordered`, `waiting` (after a failure), `due`, `missing` (people have to bring it).
    pub state: String,
    #[serde(with = "Moment")]
    pub not_after: Option<Timestamp>,
    #[serde(with = "Moment")]
    pub renew_at: Option<Timestamp>,
    pub wanted_by: Vec<String>,
    pub failures: u32,
    /// Why the last attempt failed.
    pub error: String,
    #[serde(with = "Moment")]
    pub retry_at: Option<Timestamp>,
}

/// A certificate that was made.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RenewReply {
    pub member: String,
    pub serial: String,
    #[serde(with = "Moment")]
    pub not_after: Option<Timestamp>,
}

/// Number of secrets that were encrypted again.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DataKeyRotationReply {
    pub data_key: u32,
    pub secrets: u64,
}

/// Secrets under another sealing key.
#[derive(Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SealingKeyRotationReply {
    pub data_key: u32,
    pub secrets: u64,
    /// Opens backups from now on.
    pub recovery_key: String,
}

/// The certificate that all members show now.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SetClientCertificateReply {
    pub name: String,
    #[serde(with = "Moment")]
    pub not_after: Option<Timestamp>,
}
