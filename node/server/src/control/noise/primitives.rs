//! Which libraries do snow's cryptography.

use aws_lc_rs::agreement::{self, PrivateKey, UnparsedPublicKey, X25519};
use snow::{
    params::{CipherChoice, DHChoice, HashChoice},
    resolvers::{CryptoResolver, DefaultResolver, RingResolver},
    types::{Cipher, Dh, Hash, Random},
};
use world::Entropy;

const KEY_BYTES: usize = 32;

/// Random numbers come from the world: a simulation must be reproducible.
pub struct Primitives(pub Entropy);

impl CryptoResolver for Primitives {
    fn resolve_rng(&self) -> Option<Box<dyn Random>> {
        Some(Box::new(Primitives(self.0.clone())))
    }

    fn resolve_dh(&self, choice: &DHChoice) -> Option<Box<dyn Dh>> {
        (*choice == DHChoice::Curve25519).then(|| Box::new(KeyPair::default()) as _)
    }

    fn resolve_hash(&self, choice: &HashChoice) -> Option<Box<dyn Hash>> {
        DefaultResolver.resolve_hash(choice)
    }

    fn resolve_cipher(&self, choice: &CipherChoice) -> Option<Box<dyn Cipher>> {
        // Three times as fast on full records.
        RingResolver.resolve_cipher(choice)
    }
}

impl Random for Primitives {
    fn try_fill_bytes(&mut self, dest: &mut [u8]) -> Result<(), snow::Error> {
        self.0.fill(dest);
        Ok(())
    }
}

/// X25519 in assembly. With snow's own, the four exchanges would be the largest cost of a new connection.
#[derive(Default)]
struct KeyPair {
    private: Vec<u8>,
    /// Absent without a valid private key, and then every exchange fails.
    parsed: Option<(PrivateKey, agreement::PublicKey)>,
}

impl Dh for KeyPair {
    fn name(&self) -> &'static str {
        "25519"
    }

    fn pub_len(&self) -> usize {
        KEY_BYTES
    }

    fn priv_len(&self) -> usize {
        KEY_BYTES
    }

    fn set(&mut self, private: &[u8]) {
        let key = PrivateKey::from_private_key(&X25519, private).ok();
        let public = key.as_ref().and_then(|key| key.compute_public_key().ok());
        *self = KeyPair { private: private.to_vec(), parsed: key.zip(public) };
    }

    fn generate(&mut self, random: &mut dyn Random) -> Result<(), snow::Error> {
        let mut private = [0; KEY_BYTES];
        random.try_fill_bytes(&mut private).map(|()| self.set(&private))
    }

    fn pubkey(&self) -> &[u8] {
        self.parsed.as_ref().map_or(&[0; KEY_BYTES], |(_, public)| public.as_ref())
    }

    fn privkey(&self) -> &[u8] {
        &self.private
    }

    fn dh(&self, public: &[u8], out: &mut [u8]) -> Result<(), snow::Error> {
        // snow's buffers have room for longer keys.
        let ((private, _), public) = self.parsed.as_ref().zip(public.get(..KEY_BYTES)).ok_or(snow::Error::Dh)?;
        agreement::agree(private, UnparsedPublicKey::new(&X25519, public), snow::Error::Dh, |shared| {
            out.get_mut(..shared.len()).map(|out| out.copy_from_slice(shared)).ok_or(snow::Error::Dh)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_public_key_of_low_order_is_refused() {
        let (mut pair, mut shared) = (KeyPair::default(), [0; KEY_BYTES]);
        pair.set(&[7; KEY_BYTES]);
        let point = |first: u8| std::array::from_fn::<u8, KEY_BYTES, _>(|at| if at == 0 { first } else { 0 });
        assert!(pair.dh(&point(0), &mut shared).is_err() && pair.dh(&point(1), &mut shared).is_err());
        pair.dh(&point(9), &mut shared).unwrap();
        assert_eq!(shared, pair.pubkey(), "9 is the base point");
    }
}
