//! What a member's files last said. It is a file in the data directory, so it needs neither a quorum nor a feature level.

use std::collections::{BTreeMap, BTreeSet};

use admin::settings::values::{DERP_OVERRIDES, DERP_PATHS};
use serde::{Deserialize, Serialize};
use state_machine::{MemberId, State};

use super::files::{Files, Hashes, POLICY, cluster_hashes, is_sign_in_rule};
use crate::config::fallback::Fallback;

/// In place of a hash: a difference from the cluster is listed, and not applied.
pub const UNKNOWN: u64 = 0;
/// In place of a hash: the next value is applied whatever the cluster has.
pub const ANY: u64 = 1;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Baseline {
    /// An earlier release leaves this file behind when it replaces the member of the directory.
    pub owner: (String, u64),
    /// An entry keeps its old hash until its edit is in effect or discarded.
    pub hashes: Hashes,
    /// The edits that have collided. They stay listed even if the cluster returns to the old value.
    pub conflicts: BTreeMap<String, Option<u64>>,
    /// Edits that an earlier release stored as not to be applied at a start. Loading turns them into differences.
    #[serde(skip_serializing)]
    awaiting_reload: BTreeSet<String>,
    /// The versions of the settings and of the policy when the files were last read.
    pub versions: (u64, u64),
    pub fallback: Option<Fallback>,
}

impl Baseline {
    /// `stored`: the content of the file, if there is one.
    pub fn load(stored: Option<&[u8]>, me: MemberId, files: &Files, state: &State) -> Baseline {
        let owner = (state.cluster_id().to_string(), me.0);
        let read = stored.map(serde_json::from_slice::<Baseline>);
        let (is_missing, is_damaged) = (read.is_none(), matches!(read, Some(Err(_))));
        if let Some(mut baseline) = read.and_then(Result::ok).filter(|baseline| baseline.owner == owner) {
            let unapplied = std::mem::take(&mut baseline.awaiting_reload);
            baseline.hashes.extend(unapplied.into_iter().map(|name| (name, UNKNOWN)));
            return baseline;
        }
        let mut baseline =
            Baseline { owner, hashes: files.hashes(state), versions: versions(state), ..Baseline::default() };
        let (cluster, is_founder) = (cluster_hashes(state), me == MemberId(1));
        // Releases before 0.3.0 kept no baseline, so nobody knows whether a difference is an edit.
        let has_run_before = state.member(me).filter(|row| is_missing && row.incarnation > 1);
        // In 0.1.0, which recorded nothing of the files, each member enforced the rules for sign-ins in its own.
        let had_own_rules = has_run_before.is_some_and(|row| row.file_hashes.is_empty());
        for name in files.differences(state) {
            let (is_rule, is_absent) = (is_sign_in_rule(&name), !cluster.contains_key(&name));
            // The first value that the cluster gets.
            let is_first = match name.as_str() {
                POLICY | DERP_PATHS => is_absent && is_founder,
                DERP_OVERRIDES => is_absent,
                _ => is_rule && (state.settings().oidc.is_none() || (is_absent && had_own_rules)),
            };
            if is_first {
                baseline.copy(&name, &cluster);
            } else if is_damaged || has_run_before.is_some() || (is_rule && is_absent) {
                // A restriction that the cluster lacks is worth a mention at a new member too.
                baseline.hashes.insert(name, UNKNOWN);
            }
        }
        baseline
    }

    /// Takes the hash of one entry from others.
    pub fn copy(&mut self, name: &str, from: &Hashes) {
        self.hashes.remove(name);
        self.hashes.extend(from.get(name).map(|hash| (name.to_owned(), *hash)));
        self.conflicts.remove(name);
    }
}

pub fn versions(state: &State) -> (u64, u64) {
    (state.settings_version(), state.policy().map_or(0, |version| version.number))
}
