//! The updates from the genesis to the head.
//!
//! A fork is decided by the first update of each branch alone. A branch that has lost can therefore never win, and is not
//! kept: otherwise a revoked key could fill the state with them.

use std::{cmp::Reverse, collections::BTreeMap};

use tailcfg::Blob;

use crate::{Authority, Change, Error, Update, UpdateHash, check_range};

/// Clients follow at most 2,000 updates (`tka/limits.go`), and write a checkpoint after every 50.
const RECENT: usize = 1_000;
/// About 80,000 updates with a hundred trusted keys.
const BYTES_MAX: usize = 32 << 20;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Chain {
    entries: Vec<Entry>,
    positions: BTreeMap<UpdateHash, usize>,
    authority: Authority,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Entry {
    hash: UpdateHash,
    encoded: Blob,
    /// The position of the last checkpoint, which may be this one.
    checkpoint: usize,
    /// A checkpoint that trusts its own signers, so a client can begin with it.
    is_start: bool,
}

/// What a client needs to reach the head, and to find what the server lacks.
pub struct SyncOffer {
    pub ancestors: Vec<UpdateHash>,
    pub missing: Vec<Blob>,
}

impl Chain {
    pub fn new(genesis: &Blob) -> Result<Chain, Error> {
        let chain = Chain::from_verified([genesis])?;
        chain.authority.verify(&Update::decode(genesis)?)?;
        Ok(chain)
    }

    /// From [`Chain::updates`], without checking signatures again.
    pub fn from_verified<'a>(updates: impl IntoIterator<Item = &'a Blob>) -> Result<Chain, Error> {
        let mut updates = updates.into_iter().peekable();
        let authority = checkpoint(updates.peek().ok_or(Error::Malformed)?)?;
        let mut chain = Chain { entries: Vec::new(), positions: BTreeMap::new(), authority };
        updates.try_for_each(|encoded| chain.push(encoded, &Update::decode(encoded)?))?;
        Ok(chain)
    }

    pub fn head(&self) -> UpdateHash {
        self.entries.last().expect("a chain has a genesis").hash
    }

    /// At the head.
    pub fn authority(&self) -> &Authority {
        &self.authority
    }

    pub fn contains(&self, hash: &UpdateHash) -> bool {
        self.positions.contains_key(hash)
    }

    /// Oldest first.
    pub fn updates(&self) -> impl ExactSizeIterator<Item = &Blob> {
        self.entries.iter().map(|entry| &entry.encoded)
    }

    pub fn recent_hashes(&self) -> impl Iterator<Item = UpdateHash> {
        self.entries.iter().rev().take(RECENT).map(|entry| entry.hash)
    }

    /// The chain after a run of updates, each the parent of the next. `None`: they are known, or begin a losing branch.
    pub fn extend(&self, updates: &[Blob]) -> Result<Option<Chain>, Error> {
        let known = updates.iter().take_while(|encoded| self.contains(&UpdateHash::of(encoded))).count();
        let Some(first) = updates.get(known).map(|encoded| Update::decode(encoded)).transpose()? else {
            return Ok(None);
        };
        let parent = *first.parent.and_then(|parent| self.positions.get(&parent)).ok_or(Error::OutOfOrder)?;
        let authority = self.authority_at(parent)?;
        let rank = |update: &Update| -> Result<_, Error> {
            let is_removal = matches!(update.change, Change::RemoveKey(_));
            Ok((authority.verify(update)?, is_removal, Reverse(UpdateHash::of(&update.encode()))))
        };
        let new = rank(&first)?;
        if let Some(rival) = self.entries.get(parent + 1).map(|entry| Update::decode(&entry.encoded)).transpose()? {
            let old = rank(&rival)?;
            // Anybody can reorder the signatures of an old update. With a lower hash, that would undo all later ones.
            if first.change == rival.change
                && new.0 == old.0
                && first.signatures.iter().all(|it| rival.signatures.contains(it))
            {
                return Err(Error::Replayed);
            }
            if new < old {
                return Ok(None);
            }
        }
        let mut next = Chain { authority, ..self.clone() };
        next.entries.drain(parent + 1..).for_each(|entry| _ = next.positions.remove(&entry.hash));
        for encoded in &updates[known..] {
            let update = Update::decode(encoded)?;
            next.authority.verify(&update)?;
            next.push(encoded, &update)?;
        }
        match next.updates().map(|encoded| encoded.len()).sum::<usize>() {
            ..=BYTES_MAX => Ok(Some(next)),
            _ => Err(Error::HistoryFull),
        }
    }

    fn push(&mut self, encoded: &Blob, update: &Update) -> Result<(), Error> {
        let (position, last) = (self.entries.len(), self.entries.last());
        if update.parent != last.map(|entry| entry.hash) {
            return Err(Error::OutOfOrder);
        }
        let is_checkpoint = matches!(update.change, Change::Checkpoint(_));
        let checkpoint = last.filter(|_| !is_checkpoint).map_or(position, |entry| entry.checkpoint);
        check_range("the number of updates after a checkpoint", position - checkpoint + 1, RECENT)?;
        self.authority.apply(&update.change)?;
        let is_start = is_checkpoint && update.signatures.iter().all(|(signer, _)| self.authority.trusts(signer));
        let hash = UpdateHash::of(encoded);
        self.positions.insert(hash, position);
        self.entries.push(Entry { hash, encoded: encoded.clone(), checkpoint, is_start });
        Ok(())
    }

    fn authority_at(&self, position: usize) -> Result<Authority, Error> {
        let entries = &self.entries[self.entries[position].checkpoint..=position];
        let mut authority = checkpoint(&entries[0].encoded)?;
        entries[1..].iter().try_for_each(|entry| authority.apply(&Update::decode(&entry.encoded)?.change))?;
        Ok(authority)
    }

    /// What a new client begins with: the genesis, or in a long chain a later checkpoint.
    pub fn start(&self) -> &Blob {
        let old = &self.entries[..self.entries.len().saturating_sub(RECENT)];
        &old.iter().rfind(|entry| entry.is_start).unwrap_or(&self.entries[0]).encoded
    }

    /// For a client that has these updates; `None` if none of them is in this chain.
    pub fn offer(&self, known: impl IntoIterator<Item = UpdateHash>) -> Option<SyncOffer> {
        let common = *known.into_iter().filter_map(|hash| self.positions.get(&hash)).max()?;
        let missing = self.updates().skip(common + 1).cloned().collect();
        Some(SyncOffer { ancestors: vec![self.entries[common].hash], missing })
    }
}

fn checkpoint(encoded: &[u8]) -> Result<Authority, Error> {
    match Update::decode(encoded)?.change {
        Change::Checkpoint(authority) => Ok(authority),
        _ => Err(Error::OutOfOrder),
    }
}
