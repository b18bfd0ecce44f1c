use std::collections::BTreeSet;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};

use super::{ids::LoginId, member::SealedSecret, role::Role, time::Timestamp, user_check::CheckInterval};

/// A sign-in in a browser, from the redirect to the login provider to the confirmation. A row, so that each step can be
/// served by another member.
///
/// The row does not contain what is needed to continue the sign-in: of the OAuth `state` in the browser's URL and of
/// the token in the confirmation page only hashes are stored. Nonce and code verifier are derived from the `state` and
/// a key of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignIn {
    /// SHA-256 of the `state`, as 64 hexadecimal digits.
    pub id: String,
    /// What the user is asked to approve.
    pub subject: SignInSubject,
    /// Issuer and client id, so that a member with another configuration refuses instead of using the wrong provider.
    pub provider: String,
    pub created_at: Timestamp,
    /// When it is removed (15 minutes after it began).
    pub expires_at: Timestamp,
    pub progress: SignInProgress,
}

/// What a sign-in approves.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SignInSubject {
    /// A node that wants to join.
    Login(LoginId),
    /// An SSH connection in check mode.
    SshCheck(String),
}

/// The progress of a sign-in. It never goes back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[allow(clippy::large_enum_variant, reason = "rows lie behind an Arc")]
pub enum SignInProgress {
    /// Redirected to the provider.
    Away,
    /// The provider has identified the user, who now sees the confirmation page.
    Proved {
        identity: OidcIdentity,
        /// SHA-256 of the token in the page.
        confirm_sha256: [u8; 32],
    },
    /// The user has decided.
    Over,
}

/// A user, as verified by the login provider and allowed by the configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct OidcIdentity {
    /// `issuer/subject`; never changes.
    pub provider_id: String,
    /// `preferred_username`; empty when there is none.
    pub name: String,
    pub display_name: String,
    /// Empty unless it is verified.
    pub email: String,
    pub profile_pic_url: String,
    pub groups: BTreeSet<String>,
    /// The expiry of the token, if the node's key shall expire with it.
    pub expiry: Option<Timestamp>,
    /// The role that `oidc.console` gives.
    #[serde(skip_serializing_if = "Role::is_member")]
    pub role: Role,
    /// The provider has verified the mail address; `oidc.email_verified_required: false` also admits others.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub email_verified: bool,
    /// For automatic offboarding.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refresh_token: Option<SealedSecret>,
}

/// Users' rows hold ids that were escaped with this set, so it cannot change.
const ESCAPED_IN_PATH: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~')
    .remove(b'$')
    .remove(b'%')
    .remove(b'&')
    .remove(b'+')
    .remove(b',')
    .remove(b':')
    .remove(b';')
    .remove(b'=')
    .remove(b'@');

/// `issuer/subject` with a small scheme, without empty parts, and escaped as Go's `url.URL` prints it: so that people
/// imported from Headscale are found again.
pub fn provider_id(issuer: &str, subject: &str) -> String {
    let whole = format!("{}/{subject}", issuer.trim_end_matches('/'));
    let Some((scheme, rest)) = whole.split_once("://") else { return whole };
    let mut parts = rest.split('/').map(str::trim).filter(|part| !part.is_empty());
    let host = parts.next().unwrap_or_default();
    let mut id = format!("{}://{host}", scheme.to_ascii_lowercase());
    for part in parts {
        id.push('/');
        id.extend(utf8_percent_encode(part, ESCAPED_IN_PATH));
    }
    id
}

/// Who may sign in at the login provider, and with which role: the settings of these names below `oidc`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SignInRules {
    /// Empty lists allow everybody.
    pub allowed_domains: Vec<String>,
    pub allowed_groups: Vec<String>,
    pub allowed_users: Vec<String>,
    pub email_verified_required: bool,
    /// A member that asked for other scopes, or read other claims, would find other groups and deny people.
    pub scope: Vec<String>,
    pub username_claim: String,
    pub groups_claim: String,
    pub use_expiry_from_token: bool,
    #[serde(rename = "offboarding.enabled", skip_serializing_if = "std::ops::Not::not")]
    pub offboarding: bool,
    #[serde(rename = "offboarding.interval", skip_serializing_if = "CheckInterval::is_default")]
    pub offboarding_interval: CheckInterval,
    /// Mail addresses and `oidc:<group>`.
    #[serde(rename = "console.owner")]
    pub owner: Vec<String>,
    #[serde(rename = "console.admin")]
    pub admin: Vec<String>,
    #[serde(rename = "console.network_admin")]
    pub network_admin: Vec<String>,
    #[serde(rename = "console.it_admin")]
    pub it_admin: Vec<String>,
    #[serde(rename = "console.read_only")]
    pub auditor: Vec<String>,
    /// Members who may use the console; also `*`.
    #[serde(rename = "console.user")]
    pub member: Vec<String>,
}

impl SignInRules {
    /// Who gets each role. The first list that names a person counts.
    pub fn roles(&self) -> [(Role, &[String]); 6] {
        [
            (Role::Owner, &self.owner),
            (Role::Admin, &self.admin),
            (Role::NetworkAdmin, &self.network_admin),
            (Role::ItAdmin, &self.it_admin),
            (Role::Auditor, &self.auditor),
            (Role::Member, &self.member),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_byte_of_a_subject_is_escaped_as_in_stored_rows() {
        // One character in 61 is enough to meet every byte that UTF-8 has.
        for character in ('\0'..'\u{800}').chain(('\u{800}'..=char::MAX).step_by(61)) {
            let text = character.to_string();
            let expected = match character.is_ascii_alphanumeric() || "-_.~$%&+,:;=@/".contains(character) {
                true => text.clone(),
                false => text.bytes().map(|byte| format!("%{byte:02X}")).collect(),
            };
            assert_eq!(provider_id("https://id", &format!("a{text}z")), format!("https://id/a{expected}z"));
        }
    }
}
