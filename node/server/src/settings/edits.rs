//! The rule itself, without I/O: which edits are applied, and which are listed.

use std::collections::{BTreeMap, BTreeSet};

use admin::settings::values::{self, DERP_OVERRIDES, DERP_PATHS, key_of};
use state_machine::{Command, Settings, State, shell_word};

use super::{
    baseline::{self, ANY, Baseline},
    files::{self, Files, Hashes, POLICY, cluster_hashes},
};
use crate::config::replicated::{FILE_OF, regions_for};

#[derive(Clone)]
pub struct Edits {
    pub files: Files,
    pub baseline: Baseline,
    /// Edits that the cluster has refused, with the reason. They are tried again only when their file is read again.
    pub refused: BTreeMap<String, String>,
}

#[derive(Default)]
pub struct Plan {
    /// Each with the entries that it changes.
    pub commands: Vec<(Command, BTreeSet<String>)>,
    /// The other edits, with the reason and the remedy.
    pub listed: BTreeMap<String, String>,
}

impl Edits {
    pub fn new(files: Files, mut baseline: Baseline) -> Edits {
        if files.cover(DERP_OVERRIDES) {
            // Removing `derp.urls` removes whatever was fetched.
            baseline.hashes.insert(DERP_PATHS.to_owned(), ANY);
        }
        Edits { files, baseline, refused: BTreeMap::new() }
    }

    pub fn reloaded(&self, files: Files) -> Edits {
        Edits::new(files, self.baseline.clone())
    }

    pub fn names(&self, state: &State) -> BTreeSet<String> {
        self.files.differing(&self.files.hashes(state), &self.baseline.hashes)
    }

    /// Makes the file's or the cluster's value count for a key, an entry, or `all` edits. False if none of them differs.
    pub fn resolve(&mut self, state: &State, key: &str, file_counts: bool) -> bool {
        let (edits, mut names) = (self.names(state), self.files.differences(state));
        names.retain(|name| name == key || key_of(name) == key || (key == "all" && edits.contains(name)));
        let hashes = if file_counts { cluster_hashes(state) } else { self.files.hashes(state) };
        names.iter().for_each(|name| self.baseline.copy(name, &hashes));
        self.baseline.versions = baseline::versions(state);
        !names.is_empty()
    }

    /// `state` must be current: conflicts, and edits that are in effect, go into the baseline.
    pub fn plan(&mut self, state: &State, author: &str) -> Plan {
        let (file, cluster) = (self.files.hashes(state), cluster_hashes(state));
        let (mut plan, mut names) = (Plan::default(), BTreeSet::new());
        let edits = self.files.differing(&file, &self.baseline.hashes);
        let undone = self.applied_by_others(state, &edits, &file);
        self.baseline.conflicts.retain(|name, hash| !self.files.cover(name) || hash.as_ref() == file.get(name));
        for name in edits {
            let (old, new, current) = (self.baseline.hashes.get(&name), file.get(&name), cluster.get(&name));
            let collides = (old != current && old != Some(&ANY)) || undone.contains(&name);
            if new == current {
                self.baseline.copy(&name, &file);
            } else if collides || self.baseline.conflicts.contains_key(&name) {
                self.baseline.conflicts.insert(name.clone(), new.copied());
                let why = format!(
                    "the cluster's value was changed elsewhere; on this member, run hsraft settings reload --overwrite {0} \
                     to replace it, or hsraft settings reload --discard {0} to keep it",
                    shell_word(&name)
                );
                plan.listed.insert(name, why);
            } else if let Some(why) = self.refused.get(&name) {
                plan.listed.insert(name, why.clone());
            } else {
                names.insert(name);
            }
        }
        for (command, names) in self.commands(state, author, names, &mut plan.listed) {
            match state.preview(command.clone()) {
                Ok(_) => plan.commands.push((command, names)),
                Err(refusal) => plan.listed.extend(self.refuse(&names, &refusal.to_string())),
            }
        }
        plan
    }

    pub fn refuse(&mut self, names: &BTreeSet<String>, why: &str) -> BTreeMap<String, String> {
        let why = format!("{why}; correct the file, then run: hsraft settings reload");
        let refused = BTreeMap::from_iter(names.iter().map(|name| (name.clone(), why.clone())));
        self.refused.extend(refused.clone());
        refused
    }

    /// An edit that is delivered to all members is applied once, also if it is rolled back before the last one reads it.
    fn applied_by_others(&self, state: &State, edits: &BTreeSet<String>, file: &Hashes) -> BTreeSet<String> {
        let (settings_version, policy_version) = self.baseline.versions;
        let newer = state.settings_history().take_while(|(it, ..)| it.number > settings_version && !edits.is_empty());
        let mut names = BTreeSet::new();
        for (_, before, after) in newer.filter(|(it, ..)| it.author.starts_with(FILE_OF)) {
            let [before, after] = [before, after].map(|it| files::hashes(values::entries(&it)));
            names.extend(
                self.files.differing(&before, &after).into_iter().filter(|name| after.get(name) == file.get(name)),
            );
        }
        let mut policies = state.policy_history().values().filter(|it| it.number > policy_version);
        let has_policy =
            policies.any(|it| it.author.starts_with(FILE_OF) && Some(&*it.text) == self.files.policy.as_deref());
        names.extend(has_policy.then(|| POLICY.to_owned()));
        names
    }

    fn commands(
        &mut self,
        state: &State,
        author: &str,
        mut names: BTreeSet<String>,
        listed: &mut BTreeMap<String, String>,
    ) -> Vec<(Command, BTreeSet<String>)> {
        let mut commands = Vec::new();
        if let (Some(name), Some(text)) = (names.take(POLICY), &self.files.policy) {
            let (over, text) = (baseline::versions(state).1, text.as_str().into());
            commands.push((Command::ReplacePolicy { over, text, author: author.to_owned() }, BTreeSet::from([name])));
        }
        if let (Some(name), Some(regions)) = (names.take(DERP_PATHS), &self.files.regions) {
            commands.push((Command::SetDerpRegions { regions: regions_for(state, regions) }, BTreeSet::from([name])));
        }
        let file = self.files.settings.clone();
        let merged = |names: &BTreeSet<String>| values::merged(state.settings(), &file, &|name| names.contains(name));
        let lost = |names: &BTreeSet<String>, settings: &Settings| {
            let changes = values::changes(&values::entries(&file), &values::entries(settings));
            BTreeSet::from_iter(changes.into_iter().map(|change| change.key).filter(|name| names.contains(name)))
        };
        let unmet = lost(&names, &merged(&names));
        listed.extend(self.refuse(&unmet, "the cluster has no dns.nameservers.global"));
        let names = &names - &unmet;
        if !names.is_empty() {
            let (seen, settings) = (Box::new(Settings::clone(state.settings())), Box::new(merged(&names)));
            commands.push((Command::ReplaceSettings { seen, settings }, names));
        }
        commands
    }
}
