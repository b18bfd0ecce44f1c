//! The public keys of an issuer: a JWK set (RFC 7517). `openidconnect` reads the keys and verifies signatures.

use openidconnect::{
    JsonWebKey, SignatureVerificationError,
    core::{CoreJsonWebKey, CoreJwsSigningAlgorithm},
};
use serde::Deserialize;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::id_token::{IdToken, TokenFault};

/// Only asymmetric algorithms: with a symmetric one, whoever knows the key that verifies can also sign.
pub(crate) const ALGORITHMS: [(&str, CoreJwsSigningAlgorithm); 9] = {
    use CoreJwsSigningAlgorithm::*;
    [
        ("RS256", RsaSsaPkcs1V15Sha256),
        ("RS384", RsaSsaPkcs1V15Sha384),
        ("RS512", RsaSsaPkcs1V15Sha512),
        ("PS256", RsaSsaPssSha256),
        ("PS384", RsaSsaPssSha384),
        ("PS512", RsaSsaPssSha512),
        ("ES256", EcdsaP256Sha256),
        ("ES384", EcdsaP384Sha384),
        ("EdDSA", EdDsa),
    ]
};

/// The fields of private and symmetric keys (RFC 7518, 6.2.2, 6.3.2 and 6.4).
const SECRET_FIELDS: [&str; 8] = ["d", "p", "q", "dp", "dq", "qi", "oth", "k"];

/// A token without a key id is tried with so many keys, which bounds the work that anybody can cause.
const CANDIDATES_MAX: usize = 10;

const SUPPORTED: &str = "RSA up to 4096 bits, P-256, P-384 and Ed25519 are supported";

/// The keys of a set that can verify a signature; at least one.
pub(crate) struct PublicKeys(Vec<CoreJsonWebKey>);

impl PublicKeys {
    /// Skips other keys, as RFC 7517, section 5, asks.
    pub fn parse(text: impl AsRef<[u8]>) -> Result<PublicKeys, String> {
        let keys: Vec<_> = entries(text.as_ref())?.iter().filter_map(signing_key).collect();
        if keys.is_empty() {
            return Err(format!("it has no public signing key; {SUPPORTED}"));
        }
        Ok(PublicKeys(keys))
    }

    /// The fingerprint of the key that signed the token.
    pub fn verify(&self, token: &IdToken<'_>) -> Result<String, TokenFault> {
        // Keys that were converted from PEM have no id.
        let is_meant = |key: &&CoreJsonWebKey| key.key_id().zip(token.key_id.as_ref()).is_none_or(|(a, b)| **a == *b);
        let mut candidates = self.0.iter().filter(is_meant).take(CANDIDATES_MAX).peekable();
        if candidates.peek().is_none() {
            return Err(TokenFault::UnknownKey(token.key_id.clone().unwrap_or_default()));
        }
        let signed = token.signed.as_bytes();
        let signer = candidates.find(|key| key.verify_signature(&token.algorithm, signed, &token.signature).is_ok());
        signer.map(fingerprint).ok_or(TokenFault::BadSignature)
    }

    pub fn contains(&self, wanted: &str) -> bool {
        self.0.iter().any(|key| fingerprint(key) == wanted)
    }
}

/// A set that an operator provides, as it is stored. Errors quote nothing of it, since it may be secret by mistake.
pub(crate) fn checked_for_storage(text: &str) -> Result<String, String> {
    let entries = entries(text.as_bytes())?;
    if let Some(index) = entries.iter().position(is_secret) {
        return Err(format!(
            "key {} is private or symmetric, so nothing was stored; provide public keys only",
            index + 1
        ));
    }
    if let Some(index) = entries.iter().position(|entry| signing_key(entry).is_none()) {
        return Err(format!("key {} cannot verify signatures, so remove it; {SUPPORTED}", index + 1));
    }
    if entries.is_empty() {
        return Err("the set has no keys".into());
    }
    Ok(json!({ "keys": entries }).to_string())
}

fn entries(text: &[u8]) -> Result<Vec<Value>, String> {
    match serde_json::from_slice::<Value>(text).ok().and_then(|mut set| set.get_mut("keys").map(Value::take)) {
        Some(Value::Array(entries)) => Ok(entries),
        _ => Err(r#"it is not a JWK set, which has the form {"keys": [{"kty": …}]}"#.into()),
    }
}

fn is_secret(entry: &Value) -> bool {
    entry["kty"] == "oct" || SECRET_FIELDS.iter().any(|field| entry.get(field).is_some())
}

fn signing_key(entry: &Value) -> Option<CoreJsonWebKey> {
    let key = CoreJsonWebKey::deserialize(entry).ok().filter(|_| !is_secret(entry))?;
    // The library checks a key only when it is used. With a good key, it is the signature that it rejects.
    let is_usable = ALGORITHMS.iter().any(|(_, algorithm)| {
        matches!(key.verify_signature(algorithm, b"", b""), Err(SignatureVerificationError::CryptoError(_)))
    });
    is_usable.then_some(key)
}

fn fingerprint(key: &CoreJsonWebKey) -> String {
    hex::encode(&Sha256::digest(serde_json::to_vec(key).expect("texts"))[..16])
}
