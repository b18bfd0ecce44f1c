//! Keys for secrets that lie in rows and settings instead of the cluster's table of secrets.
//!
//! Only such a key is in that table, so a rotation need not encrypt its secrets again. It is derived from the sealing key:
//! members that store it at the same time store the same, and what is sealed after a rotation has a new key.

use raft::Cluster;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use sha2::{Digest, Sha256};
use state_machine::SealedSecret;
use world::Entropy;
use zeroize::Zeroizing;

/// What a key is for.
#[derive(Clone, Copy)]
pub struct Purpose {
    pub label: &'static str,
    /// What the names of its keys in the table begin with.
    pub name: &'static str,
}

pub struct DerivedKey {
    id: u32,
    name: String,
    bytes: Zeroizing<[u8; 32]>,
}

impl Purpose {
    pub fn current_key(self, cluster: &Cluster) -> DerivedKey {
        let bytes: [u8; 32] =
            Sha256::new().chain_update(self.label).chain_update(cluster.token_key()).finalize().into();
        let id = u32::from_be_bytes(*Sha256::digest(bytes).first_chunk().expect("32 bytes have a first 4"));
        DerivedKey { id, name: self.key_name(id), bytes: bytes.into() }
    }

    /// `owner` must be the one that it was sealed for. The current key need not be stored yet.
    pub fn open(self, cluster: &Cluster, sealed: &SealedSecret, owner: &str) -> Option<Zeroizing<Vec<u8>>> {
        let cipher = match cluster.secret(&self.key_name(sealed.key_id)) {
            Some(key) => cipher(&key),
            None => cipher(&*self.current_key(cluster).bytes),
        };
        let (nonce, mut bytes) = (Nonce::try_assume_unique_for_key(&sealed.nonce).ok()?, sealed.ciphertext.clone());
        let length = cipher?.open_in_place(nonce, Aad::from(owner), &mut bytes).ok()?.len();
        bytes.truncate(length);
        Some(bytes.into())
    }

    fn key_name(self, id: u32) -> String {
        format!("{}.{id:08x}", self.name)
    }
}

impl DerivedKey {
    /// Before anything that it has sealed enters the log. None without a quorum.
    pub async fn store(&self, cluster: &Cluster, by: &str) -> Option<()> {
        if !cluster.latest().secrets().contains_key(&self.name) {
            cluster.put_secret(&self.name, &*self.bytes, by).await.ok()?.answer.ok()?;
        }
        Some(())
    }

    pub fn seal(&self, mut bytes: Vec<u8>, owner: &str, entropy: &Entropy) -> Option<SealedSecret> {
        let nonce = entropy.bytes();
        let cipher = cipher(&*self.bytes)?;
        cipher.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::from(owner), &mut bytes).ok()?;
        Some(SealedSecret { key_id: self.id, nonce: nonce.to_vec(), ciphertext: bytes })
    }
}

fn cipher(key: &[u8]) -> Option<LessSafeKey> {
    UnboundKey::new(&CHACHA20_POLY1305, key).ok().map(LessSafeKey::new)
}
