//! What a member's files last said. It is a file in the data directory, so it needs neither a quorum nor a feature level.

use std::collections::{BTreeMap, BTreeSet};

use admin::settings::values::{DERP_OVERRIDES, DERP_PATHS, RECORDS, SETTINGS, key_of};
use serde::{Deserialize, Serialize};
use serde_json::json;
use state_machine::{Feature, MemberId, State};

use super::files::{Files, Hashes, POLICY, cluster_hashes, hash, is_sign_in_rule};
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
    /// Edits from before the upgrade, which 0.2.0 would have applied only on a reload.
    pub awaiting_reload: BTreeSet<String>,
    /// The versions of the settings and of the policy when the files were last read.
    pub versions: (u64, u64),
    pub fallback: Option<Fallback>,
}

impl Baseline {
    /// `stored`: the content of the file, if there is one.
    pub fn load(stored: Option<&[u8]>, me: MemberId, files: &Files, state: &State) -> Baseline {
        let owner = (state.cluster_id().to_string(), me.0);
        let is_damaged = match stored.map(serde_json::from_slice::<Baseline>) {
            Some(Ok(baseline)) if baseline.owner == owner => return baseline,
            read => read.is_some_and(|read| read.is_err()),
        };
        let mut baseline =
            Baseline { owner, hashes: files.hashes(state), versions: versions(state), ..Baseline::default() };
        let (cluster, earlier_edits) = (cluster_hashes(state), edited_before_upgrade(me, files, state));
        let (is_founder, has_no_record) = (me == MemberId(1), !state.has(Feature::FileSettings));
        let was_in_effect = state.policy_history().values().any(|it| Some(&*it.text) == files.policy.as_deref());
        for name in files.differences(state) {
            let (is_rule, is_absent) = (is_sign_in_rule(&name), !cluster.contains_key(&name));
            // The first value that the cluster gets, and an edit that an earlier release has not applied.
            let (is_first, is_edited) = match name.as_str() {
                POLICY => (is_absent && is_founder, (earlier_edits.is_some() || has_no_record) && !was_in_effect),
                DERP_PATHS => (is_absent && is_founder, earlier_edits.is_some()),
                DERP_OVERRIDES => (is_absent, false),
                _ => (
                    is_rule && state.settings().oidc.is_none(),
                    earlier_edits.as_ref().is_some_and(|keys| keys.contains(key_of(&name))),
                ),
            };
            let applies_at_start = is_rule || (key_of(&name) == RECORDS && files.watches_records);
            if is_first || (is_edited && applies_at_start) {
                baseline.copy(&name, &cluster);
            } else if is_edited && (is_founder || name == POLICY) {
                baseline.copy(&name, &cluster);
                baseline.awaiting_reload.insert(name);
            } else if is_edited || is_damaged || has_no_record || (is_rule && is_absent) {
                // 0.2.0 took the differences of a joined or restored member for edits. A restriction is worth a mention.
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
        self.awaiting_reload.remove(name);
    }
}

pub fn versions(state: &State) -> (u64, u64) {
    (state.settings_version(), state.policy().map_or(0, |version| version.number))
}

/// The keys that differ from what 0.2.0 has recorded in the member's row; none if it has recorded nothing.
fn edited_before_upgrade(me: MemberId, files: &Files, state: &State) -> Option<BTreeSet<&'static str>> {
    let recorded = &state.member(me)?.file_hashes;
    let fields = json!(files.settings);
    let differs = |field: &str| {
        let value = field.strip_prefix("oidc.").map_or(&fields[field], |rule| &fields["oidc"][rule]);
        recorded.get(field).copied() != (!value.is_null()).then(|| hash(value))
    };
    let edited = SETTINGS.iter().filter(|it| match it.field {
        _ if is_sign_in_rule(it.key) => differs(it.key),
        "extra_records" => differs(it.field) || differs("dns_aliases"),
        "nameservers" | "split_dns" => differs(it.field) || differs("with_exit_node"),
        field => differs(field),
    });
    (!recorded.is_empty() && !state.has(Feature::SettingsHistory)).then(|| edited.map(|it| it.key).collect())
}
