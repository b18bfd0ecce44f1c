//! Hashes and signatures.

use std::{fmt, str::FromStr};

use argon2::{Algorithm, Argon2, Block, Params, Version};
use blake2::{Blake2s256, Digest};
use data_encoding::BASE32_NOPAD;
use ed25519_dalek::{Verifier, VerifyingKey};
use serde::{Deserialize, Serialize};
use tailcfg::NlKey;

use crate::Error;

pub type Signature = [u8; 64];

/// The name of an update. The last one of a chain is its head.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct UpdateHash(pub [u8; 32]);

impl UpdateHash {
    pub fn of(encoded: &[u8]) -> UpdateHash {
        UpdateHash(digest(encoded))
    }
}

impl fmt::Display for UpdateHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        BASE32_NOPAD.encode_write(&self.0, f)
    }
}

impl FromStr for UpdateHash {
    type Err = Error;

    fn from_str(text: &str) -> Result<UpdateHash, Error> {
        let bytes = BASE32_NOPAD.decode(text.as_bytes()).ok().and_then(|bytes| bytes.try_into().ok());
        bytes.map(UpdateHash).ok_or(Error::Malformed)
    }
}

impl From<UpdateHash> for String {
    fn from(hash: UpdateHash) -> String {
        hash.to_string()
    }
}

impl TryFrom<String> for UpdateHash {
    type Error = Error;

    fn try_from(text: String) -> Result<UpdateHash, Error> {
        text.parse()
    }
}

pub fn digest(bytes: &[u8]) -> [u8; 32] {
    Blake2s256::digest(bytes).into()
}

/// Clients verify renewals by this rule, and all else by ZIP-215, which accepts every signature that this one does.
pub fn verify(key: &NlKey, digest: &[u8; 32], signature: &Signature) -> Result<(), Error> {
    VerifyingKey::from_bytes(&key.0).and_then(|key| key.verify(digest, &signature.into())).map_err(|_| Error::Forged)
}

/// What a chain has in place of a disablement secret. Takes 16 MiB and tens of milliseconds.
pub fn disablement_value(secret: &[u8]) -> Result<[u8; 32], Error> {
    const SALT: &[u8] = b"tailscale network-lock disablement salt";
    crate::check_range("the length of a disablement secret", secret.len(), 1_024)?;
    let params = Params::new(16 << 10, 4, 4, None).expect("constant parameters");
    let (memory, mut value) = (vec![Block::new(); params.block_count()], [0; 32]);
    Argon2::new(Algorithm::Argon2i, Version::V0x13, params)
        .hash_password_into_with_memory(secret, SALT, &mut value, memory)
        .map_err(|_| Error::Malformed)?;
    Ok(value)
}
