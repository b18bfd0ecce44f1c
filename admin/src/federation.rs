//! Workload identity federation: a CI job or pod presents its platform's OIDC token instead of a stored secret.
//!
//! A federated identity is an OAuth client without a secret. Its row says which ID tokens stand for it, and any member
//! exchanges such a token for the same kind of access token that OAuth clients get (`oauth.rs`).
//!
//! | module | holds |
//! |---|---|
//! | [`id_token`] | reading an ID token, checking its claims, and the reasons for refusing one |
//! | [`rules`] | what an identity may ask of a token, and how patterns match |
//! | [`public_keys`], [`issuers`] | an issuer's keys; fetching and caching them |
//! | [`spent_keys`] | deleting the auth keys that finished jobs leave behind |

pub(crate) mod id_token;
pub(crate) mod issuers;
pub(crate) mod public_keys;
pub(crate) mod rules;
pub(crate) mod spent_keys;
#[cfg(test)]
pub(crate) mod tests;

use serde::{Deserialize, Serialize};
use state_machine::{Creator, Federation};

/// A caller's name, with its address, must fit into the 255 bytes of a policy's author.
const NAMED_SUBJECT_BYTES_MAX: usize = 170;

/// Who has presented a valid ID token. Access tokens carry it.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Workload {
    #[serde(rename = "s")]
    pub subject: String,
    /// The fingerprint of the key that signed the ID token, if the identity holds the keys.
    #[serde(rename = "k", default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

impl Workload {
    /// Whether the identity still accepts this subject and signing key. So adding a key or widening the subject ends
    /// no access token; the other rules are covered by [`bound_rules`].
    pub fn is_accepted_by(&self, federation: &Federation) -> bool {
        let has_key = match (&federation.keys, &self.key) {
            (Some(keys), Some(key)) => public_keys::PublicKeys::parse(keys).is_ok_and(|keys| keys.contains(key)),
            (keys, key) => keys.is_none() && key.is_none(),
        };
        has_key && rules::matches(&federation.subject, &self.subject)
    }

    /// For the audit log, and as the creator of keys. A long subject loses its middle.
    pub fn caller_name(&self, prefix: &str) -> String {
        let (subject, half) = (&self.subject, NAMED_SUBJECT_BYTES_MAX / 2);
        let shown = match subject.len() <= NAMED_SUBJECT_BYTES_MAX {
            true => subject.clone(),
            false => {
                let tail = subject.ceil_char_boundary(subject.len() - half + '…'.len_utf8());
                format!("{}…{}", &subject[..subject.floor_char_boundary(half)], &subject[tail..])
            }
        };
        format!("{}{prefix} ({shown})", Creator::FEDERATED)
    }
}

/// The rules that cannot be checked again without the ID token. The HMAC of an access token covers them, so it ends when
/// one of them changes.
pub(crate) fn bound_rules(federation: &Federation) -> Vec<u8> {
    let Federation { issuer, audience, claims, subject: _, keys: _ } = federation;
    serde_json::to_vec(&(issuer, audience, claims)).expect("texts")
}
