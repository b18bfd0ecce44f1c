//! Authenticates what can stop a member from outside its cluster: whoever can write to the backups, or reach the peer
//! port, must not be able to do that.

use serde::{Serialize, de::DeserializeOwned};
use state_machine::{SealedSecret, State, mutants};
use world::Entropy;
use zeroize::Zeroizing;

use crate::{
    encoding::{Blob, decode, encode},
    sealing::SealingKey,
};

/// The only secret that every rotation and every restore keeps.
const NOISE_SECRET: &str = "noise";

/// A key that all clusters of a tailnet share.
pub struct TailnetKey(SealingKey, Zeroizing<[u8; 32]>);

impl TailnetKey {
    /// None if the sealing key does not open the State.
    pub fn of(state: &State, sealing: &SealingKey) -> Option<TailnetKey> {
        let noise = sealing.unseal_in(state, NOISE_SECRET, state.secrets().get(NOISE_SECRET)?).ok()?;
        let noise = Zeroizing::new(<[u8; 32]>::try_from(&noise[..]).ok()?);
        let secret = if mutants::is_active("note-not-authenticated") { &[][..] } else { &noise[..] };
        let root = ring::hmac::Key::new(ring::hmac::HMAC_SHA256, secret);
        Some(TailnetKey(SealingKey::from_bytes(ring::hmac::sign(&root, b"hsraft tailnet key 1").as_ref())?, noise))
    }

    pub fn noise_private(&self) -> &[u8; 32] {
        &self.1
    }

    /// It opens only for the same `purpose`.
    pub(super) fn seal(&self, purpose: &str, value: &impl Serialize, entropy: &Entropy) -> Vec<u8> {
        let sealed = self.0.seal(purpose, &encode(value), entropy);
        encode(&(Blob(sealed.nonce.into()), Blob(sealed.ciphertext.into())))
    }

    pub(super) fn open<T: DeserializeOwned>(&self, purpose: &str, bytes: &[u8]) -> Option<T> {
        let (nonce, ciphertext): (Blob, Blob) = decode(bytes).ok()?;
        let sealed = SealedSecret { key_id: 1, nonce: nonce.0.into(), ciphertext: ciphertext.0.into() };
        decode(&self.0.unseal(purpose, &sealed).ok()?).ok()
    }
}
