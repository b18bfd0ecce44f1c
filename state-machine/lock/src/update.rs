//! An update of the trusted keys (`tka.AUM`). [`Update::decode`] checks all that does not depend on earlier updates.

use std::collections::BTreeMap;

use minicbor::Decoder;
use tailcfg::{Blob, NlKey};

use crate::{
    Authority, Error, KEYS_MAX, TrustedKey, UpdateHash,
    authority::KEYS,
    cbor::{self, Value},
    check_distinct, check_range,
    crypto::{self, Signature},
};

/// A checkpoint with all keys and the longest metadata has 350 KiB.
const BYTES_MAX: usize = 512 << 10;
const METADATA_BYTES_MAX: usize = 512;
const DISABLEMENT_VALUES: (&str, usize) = ("the number of disablement secrets", 32);
const ED25519: u64 = 1;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Update {
    /// Absent in the first one, the genesis.
    pub parent: Option<UpdateHash>,
    pub change: Change,
    pub signatures: Vec<(NlKey, Signature)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    AddKey(TrustedKey),
    RemoveKey(NlKey),
    Nothing,
    /// Empty metadata leave the key's unchanged.
    UpdateKey {
        key: NlKey,
        votes: Option<u16>,
        metadata: BTreeMap<String, String>,
    },
    Checkpoint(Authority),
}

impl Update {
    pub fn decode(bytes: &[u8]) -> Result<Update, Error> {
        check_range("the size of an update", bytes.len(), BYTES_MAX)?;
        let (mut kind, mut parent, mut added, mut key, mut authority, mut votes) = (0, None, None, None, None, None);
        let (mut metadata, mut signatures) = (BTreeMap::new(), Vec::new());
        cbor::fields(&mut Decoder::new(bytes), |field, input| {
            match field {
                1 => kind = input.u8()?,
                2 => parent = cbor::bytes_or_null(input)?.map(UpdateHash),
                3 => added = Some(read_key(input)?),
                4 => key = Some(NlKey(cbor::bytes(input)?)),
                5 => authority = Some(read_authority(input)?),
                6 => votes = Some(read_votes(input)?),
                7 => metadata = cbor::texts(input, METADATA_BYTES_MAX)?,
                23 => signatures = cbor::list(input, ("the number of signatures", KEYS_MAX), read_signature)?,
                _ => return Err(Error::Malformed),
            }
            Ok(())
        })?;
        let change = match kind {
            1 => added.map(Change::AddKey),
            2 => key.map(Change::RemoveKey),
            3 => Some(Change::Nothing),
            4 if votes.is_some() || !metadata.is_empty() => key.map(|key| Change::UpdateKey { key, votes, metadata }),
            5 => authority.map(Change::Checkpoint),
            _ => None,
        };
        let update = change.map(|change| Update { parent, change, signatures });
        update.filter(|update| *update.encode() == *bytes).ok_or(Error::Malformed)
    }

    pub fn encode(&self) -> Blob {
        self.encode_with(&self.signatures).into()
    }

    /// What is signed.
    pub(crate) fn digest(&self) -> [u8; 32] {
        crypto::digest(&self.encode_with(&[]))
    }

    fn encode_with(&self, signatures: &[(NlKey, Signature)]) -> Vec<u8> {
        let (kind, content) = match &self.change {
            Change::AddKey(key) => (1, vec![(3, Some(key_value(key)))]),
            Change::RemoveKey(key) => (2, vec![(4, Some(Value::Bytes(&key.0)))]),
            Change::Nothing => (3, Vec::new()),
            Change::UpdateKey { key, votes, metadata } => {
                let votes = votes.map(|votes| Value::Number(votes.into()));
                (4, vec![(4, Some(Value::Bytes(&key.0))), (6, votes), (7, metadata_value(metadata))])
            }
            Change::Checkpoint(authority) => (5, vec![(5, Some(authority_value(authority)))]),
        };
        let parent = self.parent.as_ref().map_or(Value::Null, |hash| Value::Bytes(&hash.0));
        let signatures = Vec::from_iter(signatures.iter().map(|(signer, signature)| {
            Value::Fields(vec![(1, Some(Value::Bytes(&signer.0))), (2, Some(Value::Bytes(signature)))])
        }));
        let mut fields = vec![(1, Some(Value::Number(kind))), (2, Some(parent))];
        fields.extend(content);
        fields.push((23, (!signatures.is_empty()).then_some(Value::List(signatures))));
        Value::Fields(fields).to_bytes()
    }
}

fn read_votes(input: &mut Decoder) -> Result<u16, Error> {
    let votes = input.u16()?;
    check_range("the votes of a key", votes.into(), 4_096).map(|()| votes)
}

fn read_key(input: &mut Decoder) -> Result<TrustedKey, Error> {
    let mut key = TrustedKey::default();
    cbor::fields(input, |field, input| {
        match field {
            1 if input.u64()? == ED25519 => {}
            2 => key.votes = read_votes(input)?,
            3 => key.public = NlKey(cbor::bytes(input)?),
            12 => key.metadata = cbor::texts(input, METADATA_BYTES_MAX)?,
            _ => return Err(Error::Malformed),
        }
        Ok(())
    })?;
    Ok(key)
}

fn key_value(key: &TrustedKey) -> Value<'_> {
    Value::Fields(vec![
        (1, Some(Value::Number(ED25519))),
        (2, Some(Value::Number(key.votes.into()))),
        (3, Some(Value::Bytes(&key.public.0))),
        (12, metadata_value(&key.metadata)),
    ])
}

fn metadata_value(metadata: &BTreeMap<String, String>) -> Option<Value<'_>> {
    (!metadata.is_empty()).then_some(Value::Texts(metadata))
}

fn read_authority(input: &mut Decoder) -> Result<Authority, Error> {
    let mut authority = Authority::default();
    cbor::fields(input, |field, input| {
        match field {
            1 => input.null()?,
            2 => authority.disablement_values = cbor::list(input, DISABLEMENT_VALUES, cbor::bytes)?,
            3 => authority.keys = cbor::list(input, (KEYS, KEYS_MAX), read_key)?,
            4 => authority.id[0] = input.u64()?,
            5 => authority.id[1] = input.u64()?,
            _ => return Err(Error::Malformed),
        }
        Ok(())
    })?;
    check_distinct(authority.disablement_values.iter())?;
    check_distinct(authority.keys.iter().map(|key| key.public))?;
    Ok(authority)
}

fn authority_value(authority: &Authority) -> Value<'_> {
    let [first, second] = authority.id.map(|id| (id != 0).then_some(Value::Number(id)));
    Value::Fields(vec![
        (1, Some(Value::Null)),
        (2, Some(Value::List(authority.disablement_values.iter().map(|value| Value::Bytes(value)).collect()))),
        (3, Some(Value::List(authority.keys.iter().map(key_value).collect()))),
        (4, first),
        (5, second),
    ])
}

fn read_signature(input: &mut Decoder) -> Result<(NlKey, Signature), Error> {
    let (mut signer, mut signature) = (NlKey::default(), [0; 64]);
    cbor::fields(input, |field, input| {
        match field {
            1 => signer = NlKey(cbor::bytes(input)?),
            2 => signature = cbor::bytes(input)?,
            _ => return Err(Error::Malformed),
        }
        Ok(())
    })?;
    Ok((signer, signature))
}
