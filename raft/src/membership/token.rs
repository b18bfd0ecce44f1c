//! A join token as text: `hsr1.<cluster id>.<hash of the CA's key>.<id>.<secret>`, lower-case base32.

use sha2::{Digest, Sha256};
use state_machine::codes;
use world::Entropy;
use zeroize::Zeroizing;

use crate::interface::error::StartError;

const PREFIX: &str = "hsr1";

/// A parsed join token.
pub struct JoinCredential {
    pub cluster_id: String,
    /// SHA-256 of the CA's SubjectPublicKeyInfo.
    pub pin: [u8; 32],
    /// The public part.
    pub id: String,
    secret: Zeroizing<String>,
}

impl JoinCredential {
    pub fn new(cluster_id: &str, pin: [u8; 32], entropy: &Entropy) -> JoinCredential {
        let id = base32(&entropy.bytes::<5>());
        let secret = Zeroizing::new(base32(&*Zeroizing::new(entropy.bytes::<32>())));
        JoinCredential { cluster_id: cluster_id.into(), pin, id, secret }
    }

    /// Sent only inside a TLS connection whose CA matches the pin.
    pub fn secret(&self) -> Zeroizing<String> {
        self.secret.clone()
    }

    /// Stored by the cluster instead of the secret.
    pub fn secret_sha256(&self) -> [u8; 32] {
        Sha256::digest(self.secret.as_bytes()).into()
    }

    /// The whole token, to be shown once.
    pub fn text(&self) -> String {
        format!("{PREFIX}.{}.{}.{}.{}", self.cluster_id, base32(&self.pin), self.id, *self.secret)
    }

    /// Parses a token given by a user.
    pub fn read(text: &str) -> Result<JoinCredential, StartError> {
        JoinCredential::parse(text).ok_or_else(|| StartError::Token {
            why: "it does not have the form hsr1.…; create a token on a member: hsraft member token create".into(),
            code: &codes::START_TOKEN_MALFORMED,
        })
    }

    /// Reads [`JoinCredential::text`].
    pub fn parse(text: &str) -> Option<JoinCredential> {
        let mut parts = text.trim().split('.');
        let (prefix, cluster_id, pin, id, secret) =
            (parts.next()?, parts.next()?, parts.next()?, parts.next()?, parts.next()?);
        let is_word = |word: &str, length| {
            word.len() == length && word.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'2'..=b'7'))
        };
        if prefix != PREFIX || parts.next().is_some() || !is_word(id, 8) || !is_word(secret, 52) {
            return None;
        }
        if !is_word(cluster_id, 8) {
            return None;
        }
        let pin = from_base32(pin)?.try_into().ok()?;
        Some(JoinCredential {
            cluster_id: cluster_id.into(),
            pin,
            id: id.into(),
            secret: Zeroizing::new(secret.into()),
        })
    }
}

/// The cluster id in a token.
pub fn token_cluster_id(token: &str) -> Option<String> {
    JoinCredential::parse(token).map(|token| token.cluster_id)
}

/// RFC 4648, section 6, lower case and without padding.
pub fn base32(bytes: &[u8]) -> String {
    data_encoding::BASE32_NOPAD.encode(bytes).to_ascii_lowercase()
}

/// Reads [`base32`].
pub fn from_base32(text: &str) -> Option<Vec<u8>> {
    data_encoding::BASE32_NOPAD_NOCASE.decode(text.as_bytes()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_round_trip() {
        let entropy = world::real::entropy();
        let token = JoinCredential::new("abcd2345", entropy.bytes(), &entropy);
        let again = JoinCredential::parse(&token.text()).unwrap();
        assert_eq!((again.pin, &again.id, again.secret_sha256()), (token.pin, &token.id, token.secret_sha256()));
        for wrong in ["", "hsr1.a.b.c.d", &token.text().replace("hsr1", "hsr2"), &format!("{}.x", token.text())] {
            assert!(JoinCredential::parse(wrong).is_none(), "{wrong}");
        }
    }

    #[test]
    fn base32_of_the_rfc() {
        assert_eq!(base32(b"foobar"), "mzxw6ytboi");
        assert_eq!(from_base32("mzxw6ytboi").unwrap(), b"foobar");
    }
}
