//! Encrypts refresh tokens before they enter the log.
//!
//! They are too many, and change too often, for the cluster's secrets, which a rotation encrypts again in one entry. Only
//! their key is such a secret. It changes with the sealing key, and each token gets the new one at its next refresh.

use raft::Cluster;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use sha2::{Digest, Sha256};
use state_machine::SealedSecret;
use world::Entropy;
use zeroize::Zeroizing;

use super::provider::{Credentials, Provider};

/// Below the limit of a sealed secret. Casdoor's tokens, the longest known, have 3 KB.
const CREDENTIALS_BYTES_MAX: usize = 60 << 10;

pub struct TokenKey {
    id: u32,
    cipher: LessSafeKey,
}

/// None without a quorum. The key is derived, so that members that store it at the same time store the same.
pub async fn current_key(cluster: &Cluster, by: &str) -> Option<TokenKey> {
    let key = Sha256::new().chain_update("hsraft refresh tokens 1").chain_update(cluster.token_key()).finalize();
    let id = u32::from_be_bytes(*Sha256::digest(key).first_chunk()?);
    if !cluster.latest().secrets().contains_key(&secret_name(id)) {
        cluster.put_secret(&secret_name(id), &key, by).await.ok()?.answer.ok()?;
    }
    Some(TokenKey { id, cipher: cipher(&key)? })
}

impl TokenKey {
    /// None if the provider's tokens are too long.
    pub fn seal(
        &self,
        credentials: &Credentials,
        provider: &Provider,
        person: &str,
        entropy: &Entropy,
    ) -> Option<SealedSecret> {
        let (mut bytes, nonce) = (serde_json::to_vec(credentials).ok()?, entropy.bytes());
        if bytes.len() > CREDENTIALS_BYTES_MAX {
            tracing::warn!(person, bytes = bytes.len(), "the refresh token is too long to be stored");
            return None;
        }
        self.cipher
            .seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), owner(provider, person), &mut bytes)
            .ok()?;
        Some(SealedSecret { key_id: self.id, nonce: nonce.to_vec(), ciphertext: bytes })
    }
}

pub fn open(cluster: &Cluster, sealed: &SealedSecret, provider: &Provider, person: &str) -> Option<Credentials> {
    let (cipher, mut bytes) =
        (cipher(&cluster.secret(&secret_name(sealed.key_id))?)?, Zeroizing::new(sealed.ciphertext.clone()));
    let nonce = Nonce::try_assume_unique_for_key(&sealed.nonce).ok()?;
    serde_json::from_slice(cipher.open_in_place(nonce, owner(provider, person), &mut bytes).ok()?).ok()
}

/// So a member whose file names another provider cannot send the token there.
fn owner(provider: &Provider, person: &str) -> Aad<String> {
    Aad::from(format!("{} {person}", provider.name()))
}

fn cipher(key: &[u8]) -> Option<LessSafeKey> {
    UnboundKey::new(&CHACHA20_POLY1305, key).ok().map(LessSafeKey::new)
}

fn secret_name(id: u32) -> String {
    format!("refresh-token-key.{id:08x}")
}
