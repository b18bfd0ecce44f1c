//! The signature of a node key (`tka.NodeKeySignature`).
//!
//! A trusted key signs a node key, or a credential for an auth key, together with a rotation key. Whoever has the rotation
//! key can then pass the signature on to a new node key. Each such rotation nests the previous signature.

use minicbor::Decoder;
use tailcfg::{Blob, NlKey, NodeKey};

use crate::{
    Authority, Error,
    cbor::{self, Value},
    check_range,
    crypto::{self, Signature},
};

/// Clients read no deeper, and shorten their own signature to this.
const DEPTH_MAX: usize = 16;
const BYTES_MAX: usize = 4_096;
const NODE_KEY_PREFIX: &[u8] = b"np";

const DIRECT: u64 = 1;
const ROTATION: u64 = 2;
const CREDENTIAL: u64 = 3;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeSignature {
    pub signer: NlKey,
    pub rotation_key: Option<NlKey>,
    /// Innermost first, and never empty. Only the first can lack a node key: then it is a credential.
    pub(crate) levels: Vec<(Option<NodeKey>, Signature)>,
}

impl NodeSignature {
    pub fn decode(bytes: &[u8]) -> Result<NodeSignature, Error> {
        check_range("the size of a signature", bytes.len(), BYTES_MAX)?;
        let mut read = NodeSignature { signer: NlKey::default(), rotation_key: None, levels: Vec::new() };
        read.read_level(&mut Decoder::new(bytes), 1)?;
        // A credential alone signs no node.
        let has_keys = read.levels[1..].iter().chain(read.levels.last()).all(|(key, _)| key.is_some());
        if has_keys && *read.encode() == *bytes { Ok(read) } else { Err(Error::Malformed) }
    }

    fn read_level(&mut self, input: &mut Decoder, depth: usize) -> Result<(), Error> {
        check_range("the depth of a signature", depth, DEPTH_MAX)?;
        let (mut key, mut signature) = (None, [0; 64]);
        cbor::fields(input, |field, input| {
            match field {
                1 => _ = input.u64()?,
                2 => {
                    key = input.bytes()?.strip_prefix(NODE_KEY_PREFIX).and_then(|key| key.try_into().ok()).map(NodeKey)
                }
                3 => self.signer = NlKey(cbor::bytes(input)?),
                4 => signature = cbor::bytes(input)?,
                5 if self.levels.is_empty() => self.read_level(input, depth + 1)?,
                6 => self.rotation_key = Some(NlKey(cbor::bytes(input)?)),
                _ => return Err(Error::Malformed),
            }
            Ok(())
        })?;
        self.levels.push((key, signature));
        Ok(())
    }

    pub fn encode(&self) -> Blob {
        let wrap = |nested: Vec<u8>, (key, signature): &_| self.encode_level(&nested, *key, Some(signature));
        self.levels.iter().fold(Vec::new(), wrap).into()
    }

    pub(crate) fn encode_level(&self, nested: &[u8], key: Option<NodeKey>, signature: Option<&Signature>) -> Vec<u8> {
        let is_first = nested.is_empty();
        let kind = if is_first { key.map_or(CREDENTIAL, |_| DIRECT) } else { ROTATION };
        let key = key.map(|key| [NODE_KEY_PREFIX, &key.0].concat());
        Value::Fields(vec![
            (1, Some(Value::Number(kind))),
            (2, key.as_deref().map(Value::Bytes)),
            (3, is_first.then_some(Value::Bytes(&self.signer.0))),
            (4, signature.map(|signature| Value::Bytes(signature))),
            (5, (!is_first).then_some(Value::Encoded(nested))),
            (6, self.rotation_key.as_ref().filter(|_| is_first).map(|key| Value::Bytes(&key.0))),
        ])
        .to_bytes()
    }

    /// Whether clients accept [`NodeSignature::node_key`] with it.
    pub fn verify(&self, authority: &Authority) -> Result<(), Error> {
        if !authority.trusts(&self.signer) {
            return Err(Error::Untrusted(self.signer));
        }
        let mut nested = Vec::new();
        for (key, signature) in &self.levels {
            let signer = if nested.is_empty() { self.signer } else { self.rotation_key.ok_or(Error::Forged)? };
            crypto::verify(&signer, &crypto::digest(&self.encode_level(&nested, *key, None)), signature)?;
            nested = self.encode_level(&nested, *key, Some(signature));
        }
        Ok(())
    }

    pub fn node_key(&self) -> NodeKey {
        self.levels.last().and_then(|(key, _)| *key).unwrap_or_default()
    }

    /// The node keys that it was passed on from, latest first. Clients drop the peers that have one of them.
    pub fn replaced_keys(&self) -> impl Iterator<Item = NodeKey> {
        self.levels.iter().rev().skip(1).filter_map(|(key, _)| *key)
    }
}
