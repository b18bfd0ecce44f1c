//! What signing nodes do, with keys that follow from a number. A member never calls it.

use ed25519_dalek::{Signer as _, SigningKey};
use tailcfg::{Blob, NlKey, NodeKey};

use crate::{Authority, Change, NodeSignature, TrustedKey, Update, UpdateHash, crypto};

/// A disablement secret.
pub const SECRET: [u8; 32] = [0; 32];

/// The [`disablement_value`](crate::disablement_value) of [`SECRET`], as Tailscale computes it.
pub fn secret_value() -> [u8; 32] {
    let digits = b"f56df7e85d257a51c0aa17d2600502182359a1224b892ff4667002a7bc71aa56";
    data_encoding::HEXLOWER.decode(digits).ok().and_then(|bytes| bytes.try_into().ok()).expect("32 bytes")
}

pub struct Signer(SigningKey);

impl Signer {
    pub fn new(number: u64) -> Signer {
        Signer(SigningKey::from_bytes(&crypto::digest(&number.to_be_bytes())))
    }

    pub fn public(&self) -> NlKey {
        NlKey(self.0.verifying_key().to_bytes())
    }

    /// With one vote.
    pub fn trusted(&self) -> TrustedKey {
        TrustedKey { public: self.public(), votes: 1, ..TrustedKey::default() }
    }

    fn sign(&self, digest: [u8; 32]) -> crypto::Signature {
        self.0.sign(&digest).to_bytes()
    }

    /// A lock that trusts this key and the others, and that [`SECRET`] disables.
    pub fn genesis(&self, id: u64, others: &[&Signer]) -> Blob {
        let keys = [self].iter().chain(others).map(|signer| signer.trusted()).collect();
        let authority = Authority { disablement_values: vec![secret_value()], keys, id: [id, !id] };
        update(None, Change::Checkpoint(authority), &[self])
    }

    /// Without a node key, it is the credential of an auth key.
    pub fn sign_node(&self, key: Option<NodeKey>, rotation_key: Option<NlKey>) -> NodeSignature {
        self.add_level(NodeSignature { signer: self.public(), rotation_key, levels: Vec::new() }, key)
    }

    pub fn rotate(&self, signature: NodeSignature, key: NodeKey) -> NodeSignature {
        self.add_level(signature, Some(key))
    }

    fn add_level(&self, mut signature: NodeSignature, key: Option<NodeKey>) -> NodeSignature {
        let digest = crypto::digest(&signature.encode_level(&signature.encode(), key, None));
        signature.levels.push((key, self.sign(digest)));
        signature
    }
}

pub fn update(parent: Option<UpdateHash>, change: Change, signers: &[&Signer]) -> Blob {
    let mut update = Update { parent, change, signatures: Vec::new() };
    update.signatures = signers.iter().map(|signer| (signer.public(), signer.sign(update.digest()))).collect();
    update.encode()
}
