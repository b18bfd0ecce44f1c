//! The trusted keys after some update.

use std::collections::BTreeMap;

use tailcfg::NlKey;

use crate::{Change, Error, Update, check_distinct, check_range, crypto};

/// The limit of clients.
pub const KEYS_MAX: usize = 512;
pub(crate) const KEYS: &str = "the number of trusted keys";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TrustedKey {
    pub public: NlKey,
    /// Its weight in a fork.
    pub votes: u16,
    pub metadata: BTreeMap<String, String>,
}

impl TrustedKey {
    /// Whether `tailscale lock sign` has created it for an auth key; then no node has it.
    pub fn is_for_auth_key(&self) -> bool {
        self.metadata.get("purpose").is_some_and(|purpose| purpose == "pre-auth key")
    }

    /// The public part of that auth key.
    pub fn auth_key_prefix(&self) -> Option<&str> {
        self.metadata.get("authkey_stableid").map(String::as_str)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Authority {
    pub disablement_values: Vec<[u8; 32]>,
    pub keys: Vec<TrustedKey>,
    /// Chosen at random for each lock.
    pub id: [u64; 2],
}

impl Authority {
    pub fn trusts(&self, key: &NlKey) -> bool {
        self.position(key).is_ok()
    }

    fn position(&self, key: &NlKey) -> Result<usize, Error> {
        self.keys.iter().position(|trusted| trusted.public == *key).ok_or(Error::Untrusted(*key))
    }

    /// Checks the signatures of a following update, and returns the sum of their votes.
    pub(crate) fn verify(&self, update: &Update) -> Result<u32, Error> {
        check_range("the number of signatures", update.signatures.len(), KEYS_MAX)?;
        check_distinct(update.signatures.iter().map(|(signer, _)| signer))?;
        let digest = update.digest();
        let votes = update.signatures.iter().map(|(signer, signature)| {
            let votes = self.keys[self.position(signer)?].votes;
            crypto::verify(signer, &digest, signature).map(|()| u32::from(votes))
        });
        votes.sum()
    }

    pub(crate) fn apply(&mut self, change: &Change) -> Result<(), Error> {
        match change {
            Change::AddKey(key) if self.trusts(&key.public) => return Err(Error::Duplicate),
            Change::AddKey(key) => self.keys.push(key.clone()),
            Change::RemoveKey(key) => _ = self.keys.remove(self.position(key)?),
            Change::Nothing => {}
            Change::UpdateKey { key, votes, metadata } => {
                let at = self.position(key)?;
                let key = &mut self.keys[at];
                key.votes = votes.unwrap_or(key.votes);
                if !metadata.is_empty() {
                    key.metadata.clone_from(metadata);
                }
            }
            Change::Checkpoint(next) if next.id != self.id => return Err(Error::OutOfOrder),
            Change::Checkpoint(next) => self.clone_from(next),
        }
        check_range(KEYS, self.keys.len(), KEYS_MAX)
    }
}
