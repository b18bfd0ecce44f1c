//! A member's file and the cluster's settings.
//!
//! The file founds a cluster; afterwards the state counts. A file that differs changes nothing by itself: three members
//! with three files would take turns. Only an edit counts, found by comparing the file with what it last said, which the
//! cluster stores. Edits are taken over on request (SIGHUP), those of the rules for sign-ins also at a start, and
//! those of a file of extra records when they are made.

pub mod extra_records;
pub mod policy_drift;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
};

use raft::Cluster;
use serde_json::{Map, Value};
use sha2::{Digest, Sha256};
use state_machine::{Command, Feature, Settings, State};
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::{
    config::{records::ExtraRecords, replicated::shared_settings},
    options::Options,
};

/// What stands before the names of the rules for sign-ins.
const OIDC: &str = "oidc.";
/// What the API changes, or another member's file of extra records.
const SET_BY_API: [&str; 11] = [
    "auto_update",
    "dns_aliases",
    "extra_records",
    "magic_dns",
    "nameservers",
    "node_approval",
    "node_expiry_secs",
    "override_local_dns",
    "search_domains",
    "split_dns",
    "with_exit_node",
];
const RESTRICTING_FLAGS: [&str; 2] = ["oidc.email_verified_required", "oidc.use_expiry_from_token"];

type Fields = BTreeMap<String, Value>;
/// For each setting that has a value, a hash of it.
type Hashes = BTreeMap<String, u64>;

/// What differs, one line a key: `base_domain: the cluster has "a", the file has "b"`.
pub fn differences(cluster: &Settings, file: &Settings) -> Vec<String> {
    pairs(cluster, file)
        .into_iter()
        .map(|(key, (cluster, file))| format!("{key}: the cluster has {cluster}, the file has {file}"))
        .collect()
}

/// The names of what differs.
pub fn differing_keys(cluster: &Settings, file: &Settings) -> Vec<String> {
    pairs(cluster, file).into_keys().collect()
}

/// This member's file. Cheap to clone.
#[derive(Clone)]
pub struct SettingsFile {
    cluster: Cluster,
    /// As it was last read, and what it last said, for as long as the cluster has not stored that.
    known: Arc<Mutex<(Settings, Hashes)>>,
    /// Held by whoever changes the settings from this file: a reload, or the watcher of extra records.
    turn: Arc<Semaphore>,
}

/// Why an edit is not in force.
#[derive(Debug)]
pub enum StoreError {
    Refused(String),
    TryAgain,
}

impl SettingsFile {
    pub fn new(cluster: &Cluster, options: &Options) -> SettingsFile {
        let (state, file) = (cluster.latest(), shared_settings(options));
        let mut said = assumed(state.settings(), &file);
        assume_edited_records(state.settings(), options.extra_records_path.is_some(), &mut said);
        SettingsFile {
            cluster: cluster.clone(),
            known: Arc::new(Mutex::new((file, said))),
            turn: Arc::new(Semaphore::new(1)),
        }
    }

    /// Waits until nobody else changes the settings from this file.
    pub async fn take_turn(&self) -> SemaphorePermit<'_> {
        self.turn.acquire().await.expect("it is never closed")
    }

    /// The file of extra records was read again: stores its edits, and no others.
    pub async fn store_records(&self, read: ExtraRecords, by: &str) -> Result<(), StoreError> {
        let _turn = self.take_turn().await;
        let state = self.cluster.confirm().await.map_err(|_| StoreError::TryAgain)?;
        self.replace(Settings { extra_records: read.records, dns_aliases: read.aliases, ..self.read(&state).0 });
        let (seen, merged) = ((**state.settings()).clone(), self.merged(&state));
        let wanted = Settings { extra_records: merged.extra_records, dns_aliases: merged.dns_aliases, ..seen.clone() };
        let settings = wanted.as_of(state.feature_level());
        if settings.dns_aliases != wanted.dns_aliases {
            tracing::warn!("CNAME extra records are not applied yet; run hsraft upgrade finalize, then reload");
        }
        if settings != seen {
            let records = settings.extra_records.len() + settings.dns_aliases.len();
            let command = Command::ReplaceSettings { seen: Box::new(seen), settings: Box::new(settings) };
            match self.cluster.propose(by, command).await.map(|applied| applied.answer) {
                Ok(Ok(_)) => tracing::info!(records, "extra records updated from dns.extra_records_path"),
                Err(error @ raft::ProposeError::TooLarge(..)) => return Err(StoreError::Refused(error.to_string())),
                Err(_) | Ok(Err(state_machine::Refusal::Changed { .. })) => return Err(StoreError::TryAgain),
                Ok(Err(refusal)) => return Err(StoreError::Refused(refusal.to_string())),
            }
        }
        if self.settle(by).await { Ok(()) } else { Err(StoreError::TryAgain) }
    }

    /// The file was read again.
    pub fn replace(&self, file: Settings) {
        self.known.lock().expect("no panic while locked").0 = file;
    }

    fn read(&self, state: &State) -> (Settings, Hashes) {
        let (file, said) = self.known.lock().expect("no panic while locked").clone();
        let stored = state.member(self.cluster.me()).map(|member| member.file_hashes.clone());
        (file, stored.filter(|hashes| !hashes.is_empty()).unwrap_or(said))
    }

    /// Whether the cluster can store what the file says, and has something else.
    pub fn is_new(&self) -> bool {
        let state = self.cluster.latest();
        let says = hashes(&fields(&self.read(&state).0));
        state.has(Feature::FileSettings) && state.member(self.cluster.me()).is_none_or(|row| row.file_hashes != says)
    }

    /// The cluster's settings with the edits of the file.
    pub fn merged(&self, state: &State) -> Settings {
        let (file, said) = self.read(state);
        merge(state.settings(), &file, &said)
    }

    /// Notes the edits that the cluster has taken over. False if that could not be stored.
    pub async fn settle(&self, by: &str) -> bool {
        let state = self.cluster.latest();
        let (file, mut hashes) = self.read(&state);
        settle(state.settings(), &file, &mut hashes);
        self.known.lock().expect("no panic while locked").1.clone_from(&hashes);
        let member = self.cluster.me();
        let is_stored = state.member(member).is_none_or(|row| row.file_hashes == hashes);
        is_stored
            || !state.has(Feature::FileSettings)
            || self.cluster.propose(by, Command::RecordFileSettings { member, hashes }).await.is_ok()
    }

    /// Stores edited rules for sign-ins, and what the file says, as soon as the cluster can hold them.
    pub async fn store_at_start(self, by: String) {
        if self.cluster.watch().wait_for(|state| state.has(Feature::FileSettings)).await.is_err() {
            return;
        }
        loop {
            let turn = self.take_turn().await;
            if self.store_sign_in_rules(&by).await && self.settle(&by).await {
                return;
            }
            drop(turn);
            tokio::time::sleep(crate::process::task::RETRY).await;
        }
    }

    /// False if it must be tried again.
    async fn store_sign_in_rules(&self, by: &str) -> bool {
        let Ok(state) = self.cluster.confirm().await else { return false };
        let seen = (**state.settings()).clone();
        let settings = Settings { oidc: self.merged(&state).oidc, ..seen.clone() };
        if settings == seen {
            return true;
        }
        let keys = differing_keys(&seen, &settings).join(", ");
        let command = Command::ReplaceSettings { seen: Box::new(seen), settings: Box::new(settings) };
        match self.cluster.propose(by, command).await.map(|applied| applied.answer) {
            Ok(Ok(_)) => {
                tracing::info!(keys, "the cluster adopted the sign-in rules from this member's configuration file")
            }
            Err(_) | Ok(Err(state_machine::Refusal::Changed { .. })) => return false,
            Ok(Err(refusal)) => {
                tracing::error!(%refusal, "the cluster rejected the sign-in rules in this member's configuration file")
            }
        }
        true
    }
}

/// What a file is taken to have said when nothing is known of it. A difference counts as an edit, except where the API
/// or another member's rules for sign-ins may be its cause.
fn assumed(cluster: &Settings, file: &Settings) -> Hashes {
    let mut said = hashes(&fields(file));
    for (key, (in_cluster, _)) in pairs(cluster, file) {
        if !SET_BY_API.contains(&key.as_str()) && !key.starts_with(OIDC) {
            set(&mut said, key, hash(&in_cluster));
        }
    }
    // A restriction that only this file has is not lost, whichever member stores its rules first.
    said.retain(|key, _| !key.starts_with("oidc.allowed_") && !RESTRICTING_FLAGS.contains(&key.as_str()));
    said
}

/// Records that differ count as an edit, unless they are in a watched file: that of a new member may be out of date.
/// Aliases that the cluster lacks always do, since it could not store them below their feature level.
fn assume_edited_records(cluster: &Settings, is_watched: bool, said: &mut Hashes) {
    let in_cluster = hashes(&fields(cluster));
    for key in ["extra_records", "dns_aliases"] {
        if !is_watched || key == "dns_aliases" && cluster.dns_aliases.is_empty() {
            set(said, key.to_owned(), in_cluster.get(key).copied());
        }
    }
}

fn merge(cluster: &Settings, file: &Settings, said: &Hashes) -> Settings {
    let mut merged = fields(cluster);
    for (key, (in_cluster, in_file)) in pairs(cluster, file) {
        let is_edited = match (key.starts_with(OIDC), said.get(&key)) {
            (true, _) if cluster.oidc.is_none() => true,
            (true, None) => in_cluster == Value::Array(Vec::new()) || in_cluster == false || in_cluster == "",
            (_, said) => said.copied() != hash(&in_file),
        };
        if is_edited {
            set(&mut merged, key, Some(in_file).filter(|value| !value.is_null()));
        }
    }
    let (mut outer, mut oidc) = (Map::new(), Map::new());
    for (key, value) in merged {
        match key.strip_prefix(OIDC) {
            Some(rule) => oidc.insert(rule.to_owned(), value),
            None => outer.insert(key, value),
        };
    }
    if !oidc.is_empty() {
        outer.insert("oidc".into(), oidc.into());
    }
    serde_json::from_value(outer.into()).expect("every field comes from valid settings")
}

/// Everything in the file has been said, except the edits that the cluster does not have.
fn settle(cluster: &Settings, file: &Settings, said: &mut Hashes) {
    let pending = pairs(cluster, &merge(cluster, file, said));
    let now = hashes(&fields(file));
    let keys: BTreeSet<String> = said.keys().chain(now.keys()).cloned().collect();
    for key in
        keys.into_iter().filter(|key| !pending.contains_key(key) && (file.oidc.is_some() || !key.starts_with(OIDC)))
    {
        let hash = now.get(&key).copied();
        set(said, key, hash);
    }
}

fn set<T>(map: &mut BTreeMap<String, T>, key: String, value: Option<T>) {
    match value {
        Some(value) => map.insert(key, value),
        None => map.remove(&key),
    };
}

fn hash(value: &Value) -> Option<u64> {
    let digest = Sha256::digest(value.to_string());
    // Of constant length on the wire, so that simulations repeat.
    (!value.is_null()).then(|| u64::from_be_bytes(*digest.first_chunk().expect("32 bytes have a first 8")) | 1 << 63)
}

fn hashes(fields: &Fields) -> Hashes {
    fields.iter().filter_map(|(key, value)| Some((key.clone(), hash(value)?))).collect()
}

/// Each rule for sign-ins is a setting of its own.
fn fields(settings: &Settings) -> Fields {
    let Ok(Value::Object(mut outer)) = serde_json::to_value(settings) else { return Fields::new() };
    let oidc = outer.remove("oidc").and_then(|rules| rules.as_object().cloned()).unwrap_or_default();
    outer.into_iter().chain(oidc.into_iter().map(|(rule, value)| (format!("{OIDC}{rule}"), value))).collect()
}

/// A file without a login provider says nothing about sign-ins.
fn pairs(cluster: &Settings, file: &Settings) -> BTreeMap<String, (Value, Value)> {
    let has_provider = file.oidc.is_some();
    let (cluster, file) = (fields(cluster), fields(file));
    // What is as usual may not be written at all, on either side.
    let keys = cluster.keys().chain(file.keys()).filter(|key| has_provider || !key.starts_with(OIDC));
    let of = |fields: &Fields, key: &str| fields.get(key).cloned().unwrap_or(Value::Null);
    let pairs = keys.map(|key| (key.clone(), (of(&cluster, key), of(&file, key))));
    pairs.filter(|(_, (here, there))| here != there).collect()
}

#[cfg(test)]
mod tests {
    use state_machine::SignInRules;

    use super::*;

    fn with(domain: &str, audit_rows: u64) -> Settings {
        Settings { base_domain: domain.to_owned(), audit_rows, ..Settings::default() }
    }

    #[test]
    fn only_differences_are_told() {
        let cluster = Settings { base_domain: "a".to_owned(), ..Settings::default() };
        let file = Settings { base_domain: "b".to_owned(), ..Settings::default() };
        assert_eq!(differences(&cluster, &cluster), Vec::<String>::new());
        assert_eq!(differences(&cluster, &file), ["base_domain: the cluster has \"a\", the file has \"b\""]);
        assert_eq!(differing_keys(&cluster, &file), ["base_domain"]);
        let more = Settings { audit_rows: 200, ..cluster.clone() };
        assert_eq!(differing_keys(&cluster, &more), ["audit_rows"]);
        assert_eq!(differing_keys(&more, &cluster), ["audit_rows"]);
    }

    #[test]
    fn an_untouched_file_undoes_nothing() {
        let mut said = assumed(&with("a", 200), &with("a", 200));
        // The cluster, the file at a reload, and what comes of them.
        for (cluster, file, merged) in [
            (with("b", 200), with("a", 200), with("b", 200)),
            (with("b", 200), with("a", 300), with("b", 300)),
            (with("b", 400), with("a", 300), with("b", 400)),
            (with("b", 400), with("c", 300), with("c", 400)),
        ] {
            assert_eq!(merge(&cluster, &file, &said), merged);
            settle(&merged, &file, &mut said);
        }
        // Edited before the start; and again after a reload that failed.
        let (cluster, file) = (with("a", 200), with("b", 200));
        let mut said = assumed(&cluster, &file);
        for _ in 0..2 {
            assert_eq!(merge(&cluster, &file, &said), file);
            settle(&cluster, &file, &mut said);
        }
    }

    #[test]
    fn first_start_keeps_what_the_api_may_have_set() {
        let file = Settings::default();
        let nameservers = vec!["192.0.2.53".to_owned()];
        let cluster = Settings { node_approval: true, node_expiry_secs: 86_400, nameservers, ..file.clone() };
        assert_eq!(merge(&cluster, &file, &assumed(&cluster, &file)), cluster);
    }

    #[test]
    fn records_that_were_in_the_file_before_an_upgrade_are_taken_over() {
        let record = state_machine::DnsRecord { name: "a".into(), kind: "A".into(), value: [100, 64, 0, 1].into() };
        let (cluster, dns_aliases) = (Settings::default(), [("git".to_owned(), "prod".to_owned())].into());
        let file = Settings { extra_records: vec![record], dns_aliases, ..cluster.clone() };
        for is_watched in [false, true] {
            let mut said = assumed(&cluster, &file);
            assume_edited_records(&cluster, is_watched, &mut said);
            let merged = merge(&cluster, &file, &said);
            assert_eq!((merged.dns_aliases.len(), merged.extra_records.is_empty()), (1, is_watched));
        }
    }

    #[test]
    fn restriction_of_any_member_survives_the_upgrade_until_an_edit_removes_it() {
        let allowing = |groups: &[&str]| {
            let allowed_groups = groups.iter().map(|group| (*group).to_owned()).collect();
            Settings { oidc: Some(SignInRules { allowed_groups, ..SignInRules::default() }), ..Settings::default() }
        };
        let (strict, open, without_provider) = (allowing(&["staff"]), allowing(&[]), Settings::default());
        for files in [[&strict, &open, &without_provider], [&without_provider, &open, &strict]] {
            let mut cluster = Settings::default();
            let said = files.map(|file| {
                let mut said = assumed(&Settings::default(), file);
                cluster = merge(&cluster, file, &said);
                settle(&cluster, file, &mut said);
                said
            });
            assert_eq!(cluster, strict);
            for (file, said) in files.into_iter().zip(&said) {
                assert_eq!(merge(&cluster, file, said), strict, "a restart changes nothing");
                assert_eq!(merge(&cluster, &open, said) == open, *file == strict, "only an edit removes it");
            }
        }
    }
}
