//! What a member's files say about the cluster, and the cluster's own values under the same names.

use std::collections::{BTreeMap, BTreeSet};

use admin::settings::values::{self, DERP_OVERRIDES, DERP_PATHS, Entries, RECORDS, key_of};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use state_machine::{DerpRegion, Settings, State};

use crate::{
    config::replicated::{regions_for, shared_settings},
    options::Options,
};

/// The name of the entry for the text of the policy.
pub const POLICY: &str = "policy.path";

pub type Hashes = BTreeMap<String, u64>;

#[derive(Clone)]
pub struct Files {
    pub settings: Settings,
    pub policy: Option<String>,
    /// None beside `derp.urls`; the settings then have them as overrides.
    pub regions: Option<Vec<DerpRegion>>,
    /// An empty file of records may be half written. Its watcher tells that from an empty list.
    pub knows_records: bool,
    /// While there are errors, only the watched file of records counts.
    pub errors: Vec<String>,
    places: BTreeMap<&'static str, String>,
}

impl Files {
    pub fn of(options: &Options) -> Files {
        let (settings, watches_records) = (shared_settings(options), options.extra_records_path.is_some());
        let has_records = !settings.extra_records.is_empty() || !settings.dns_aliases.is_empty();
        Files {
            policy: options.policy.clone(),
            regions: options.derp.urls.is_empty().then(|| options.derp.fixed_regions()),
            knows_records: options.shared_errors.is_empty() && (has_records || !watches_records),
            errors: options.shared_errors.clone(),
            places: options.places.clone(),
            settings,
        }
    }

    /// Whether these files decide about an entry at all. A member without an identity provider has no sign-in rules.
    pub fn cover(&self, name: &str) -> bool {
        match name {
            _ if key_of(name) == RECORDS => self.knows_records,
            _ if !self.errors.is_empty() => false,
            POLICY => self.policy.is_some(),
            DERP_PATHS => self.regions.is_some(),
            DERP_OVERRIDES => self.regions.is_none(),
            _ => !is_sign_in_rule(name) || self.settings.oidc.is_some(),
        }
    }

    pub fn hashes(&self, state: &State) -> Hashes {
        let regions = regions_for(state, self.regions.as_deref().unwrap_or_default());
        let mut hashes = all_hashes(&self.settings, self.policy.as_deref(), &regions);
        hashes.retain(|name, _| self.cover(name));
        hashes
    }

    /// The entries that these files cover, and that differ between the two.
    pub fn differing(&self, one: &Hashes, other: &Hashes) -> BTreeSet<String> {
        one.keys()
            .chain(other.keys())
            .filter(|name| self.cover(name) && one.get(*name) != other.get(*name))
            .cloned()
            .collect()
    }

    pub fn differences(&self, state: &State) -> BTreeSet<String> {
        self.differing(&self.hashes(state), &cluster_hashes(state))
    }

    /// The entry with its file and line, as in `config.yaml:7: node.expiry`.
    pub fn locate(&self, name: &str) -> String {
        self.places.get(key_of(name)).map_or_else(|| name.to_owned(), |place| format!("{place}: {name}"))
    }
}

pub fn is_sign_in_rule(name: &str) -> bool {
    name.starts_with("oidc.")
}

pub fn cluster_hashes(state: &State) -> Hashes {
    let regions = Vec::from_iter(state.derp_regions().values().map(|region| region.without_health()));
    all_hashes(state.settings(), state.policy().map(|version| &*version.text), &regions)
}

fn all_hashes(settings: &Settings, policy: Option<&str>, regions: &[DerpRegion]) -> Hashes {
    let mut entries = values::entries(settings);
    entries.extend([(POLICY.to_owned(), json!(policy)), (DERP_PATHS.to_owned(), json!(regions))]);
    hashes(entries)
}

/// An empty value counts as absent, so that a cluster without sign-in rules equals one without restrictions.
pub fn hashes(entries: Entries) -> Hashes {
    let is_empty = |value: &Value| [json!(null), json!(false), json!(""), json!([])].contains(value);
    let present = entries.into_iter().filter(|(name, value)| match is_sign_in_rule(name) || name == DERP_PATHS {
        true => !is_empty(value),
        false => !value.is_null(),
    });
    present.map(|(name, value)| (name, hash(&value))).collect()
}

/// Baselines store it, so it never changes. Small numbers are free for marks.
pub fn hash(value: &Value) -> u64 {
    u64::from_be_bytes(*Sha256::digest(value.to_string()).first_chunk().expect("32 bytes have a first 8")) | 1 << 63
}
