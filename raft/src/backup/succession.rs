//! A recovery or restore creates a cluster that supersedes the old one, and says so in a note.
//!
//! The new cluster keeps the note among its secrets, where a cluster of any feature level can. It is left in the old
//! cluster's backups, and offered at the old peer addresses ([`exchange`]). A member that sees it stops ([`watch`]).

pub mod exchange;
pub mod watch;

use std::sync::{Arc, OnceLock};

use serde::{Deserialize, Serialize};
use state_machine::{LogHistory, State, Timestamp, mutants};
use world::Entropy;

use crate::{
    backup::TailnetKey,
    encoding::decode,
    engine::replica::Replica,
    interface::fatal::{Abandoned, Fatal},
    keys::Keys,
    sealing::{SealingKey, unseal},
};

/// Its name among the cluster's secrets.
pub(super) const SUCCESSION_SECRET: &str = "succession";
/// Of each, the latest are kept.
const REPLACED_CLUSTERS_MAX: usize = 32;
const REPLACED_ADDRESSES_MAX: usize = 32;

/// The note.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Succession {
    /// Two imports of one Headscale share their Noise key, but not this.
    pub tailnet_id: String,
    pub cluster_id: String,
    pub created_at: Timestamp,
    pub replaces: Predecessors,
    /// The part of the old log that the new cluster has.
    pub kept: LogHistory,
}

/// The clusters that a new one replaces.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Predecessors {
    /// Oldest first.
    pub cluster_ids: Vec<String>,
    /// Of their members.
    pub addresses: Vec<String>,
    /// Decides between two successors that do not know each other: the time, unless a predecessor has a later one.
    pub rank: u64,
    /// They are to go on: the new cluster is only a test.
    pub is_rehearsal: bool,
}

/// Whether the cluster of `later` was restored or recovered from that of `earlier`, directly or not. `replaces`: from the
/// header of its backup. Older versions recorded only the first cluster of a tailnet.
pub fn succeeds(later: &State, replaces: &[String], earlier: &State) -> bool {
    let id = earlier.cluster_id();
    let is_named =
        replaces.iter().any(|replaced| replaced == id) || (later.tailnet_id() == id && later.cluster_id() != id);
    is_named && !mutants::is_active("newest-cluster-restored")
}

fn add_last(list: &mut Vec<String>, items: impl IntoIterator<Item = String>, max: usize) {
    for item in items.into_iter().filter(|item| !item.is_empty()) {
        list.retain(|known| *known != item);
        list.push(item);
    }
    list.drain(..list.len().saturating_sub(max));
}

impl Predecessors {
    pub fn rehearsal() -> Predecessors {
        Predecessors { is_rehearsal: true, ..Predecessors::default() }
    }

    pub fn add_cluster(&mut self, state: &State) {
        add_last(&mut self.cluster_ids, [state.cluster_id().to_owned()], REPLACED_CLUSTERS_MAX);
        let addresses = state.active_members().map(|member| member.peer_address.clone());
        add_last(&mut self.addresses, addresses, REPLACED_ADDRESSES_MAX);
    }

    /// The cluster of the note, and those that it has replaced.
    pub fn add_note(&mut self, note: &Succession) {
        let ids = note.replaces.cluster_ids.iter().chain([&note.cluster_id]).cloned();
        add_last(&mut self.cluster_ids, ids, REPLACED_CLUSTERS_MAX);
        add_last(&mut self.addresses, note.replaces.addresses.iter().cloned(), REPLACED_ADDRESSES_MAX);
        self.rank = self.rank.max(note.replaces.rank.saturating_add(1));
    }
}

impl Succession {
    /// The note among the secrets. It is another cluster's if a version without notes has restored that one.
    pub(super) fn stored_in(state: &State, sealing: &SealingKey) -> Option<Succession> {
        decode(&unseal(sealing, state, SUCCESSION_SECRET)?).ok()
    }

    pub fn seal(&self, key: &TailnetKey, entropy: &Entropy) -> Vec<u8> {
        key.seal(SUCCESSION_SECRET, self, entropy)
    }

    /// None unless it was written with the secrets of this tailnet, and for it.
    pub fn open(bytes: &[u8], key: &TailnetKey, state: &State) -> Option<Succession> {
        let note: Succession = key.open(SUCCESSION_SECRET, bytes)?;
        let is_related = note.tailnet_id == state.tailnet_id() || note.names(state.cluster_id());
        (is_related && !note.replaces.is_rehearsal).then_some(note)
    }

    fn names(&self, cluster_id: &str) -> bool {
        self.replaces.cluster_ids.iter().any(|id| id == cluster_id)
    }

    /// `own`: the note that the other cluster has stored.
    pub(super) fn supersedes(&self, cluster_id: &str, own: Option<&Succession>) -> bool {
        let Some(own) = own else { return self.cluster_id != cluster_id };
        let is_rehearsal = own.cluster_id == cluster_id && own.replaces.is_rehearsal;
        let is_known = [cluster_id, &own.cluster_id].contains(&&*self.cluster_id) || own.names(&self.cluster_id);
        let is_later = (self.replaces.rank, &self.cluster_id) > (own.replaces.rank, &own.cluster_id);
        !is_rehearsal && !is_known && (is_later || self.names(cluster_id))
    }

    /// What it means for a member with this State.
    fn verdict_on(&self, state: &State) -> Fatal {
        let why = format!(
            "cluster {} was replaced by cluster {}, which a recovery or restore created at {}",
            state.cluster_id(),
            self.cluster_id,
            self.created_at
        );
        Fatal::Superseded(Abandoned { why, lost_from: state.log_history().first_missing_in(&self.kept) })
    }
}

/// The clusters before and after this one.
pub struct Lineage {
    pub(super) replica: Arc<Replica>,
    keys: Arc<Keys>,
    /// The note of the recovery that created this cluster, once State has this member.
    succession: OnceLock<Option<Succession>>,
    /// The note of a cluster that has replaced this one.
    successor: tokio::sync::watch::Sender<Option<Succession>>,
}

impl Lineage {
    pub fn new(keys: Arc<Keys>) -> Lineage {
        Lineage { replica: keys.replica.clone(), keys, succession: OnceLock::new(), successor: Default::default() }
    }

    /// Read once, because nothing changes it.
    fn stored_note(&self) -> Option<&Succession> {
        if self.succession.get().is_none() {
            let state = self.replica.latest.borrow().clone();
            state.member(self.replica.me)?;
            self.succession.get_or_init(|| Succession::stored_in(&state, &self.keys.sealing.of(&state)));
        }
        self.succession.get()?.as_ref()
    }

    /// The note of the recovery or restore that created this cluster.
    pub(super) fn own_note(&self) -> Option<&Succession> {
        self.stored_note().filter(|note| *note.cluster_id == *self.replica.cluster_id)
    }

    /// Whether this cluster must leave everything outside itself alone.
    pub fn is_rehearsal(&self) -> bool {
        self.own_note().is_some_and(|note| note.replaces.is_rehearsal)
    }

    /// None while this member is joining.
    pub(super) fn tailnet_key(&self) -> Option<TailnetKey> {
        let state = self.replica.latest.borrow().clone();
        state.member(self.replica.me)?;
        TailnetKey::of(&state, &self.keys.sealing.of(&state))
    }

    /// Has this member stop if the bytes are the note of a successor. Returns any note of this tailnet.
    fn take_note(&self, bytes: &[u8]) -> Option<Succession> {
        let (key, state) = (self.tailnet_key()?, self.replica.latest.borrow().clone());
        let note = Succession::open(bytes, &key, &state)?;
        if note.supersedes(&self.replica.cluster_id, self.stored_note()) && !mutants::is_active("successor-ignored") {
            self.successor.send_replace(Some(note.clone()));
        }
        Some(note)
    }

    /// What this member tells other clusters: the note of its successor, or else its own. Empty if it has neither.
    fn sealed_note(&self) -> Vec<u8> {
        let note = self.successor.borrow().clone().or_else(|| self.own_note().cloned());
        let note = note.filter(|note| !note.replaces.is_rehearsal).zip(self.tailnet_key());
        note.map(|(note, key)| note.seal(&key, &self.replica.world.entropy)).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn note(cluster_id: &str, rank: u64, replaced: &[&str]) -> Succession {
        let cluster_ids = replaced.iter().map(|id| (*id).to_owned()).collect();
        let replaces = Predecessors { cluster_ids, rank, ..Predecessors::default() };
        Succession { cluster_id: cluster_id.into(), replaces, ..Succession::default() }
    }

    #[test]
    fn of_two_clusters_exactly_one_supersedes_the_other() {
        let first = note("b", 10, &["a"]);
        assert!(first.supersedes("a", None) && !first.supersedes("b", Some(&first)));
        for later in [note("c", 11, &["a"]), note("c", 10, &["a"]), note("c", 5, &["a", "b"])] {
            assert!(later.supersedes("b", Some(&first)) && !first.supersedes("c", Some(&later)), "{later:?}");
        }
        assert!(!first.supersedes("restored-by-an-old-version", Some(&first)));
        let rehearsal = Succession { replaces: Predecessors::rehearsal(), ..note("r", 0, &[]) };
        assert!(!first.supersedes("r", Some(&rehearsal)));
    }
}
