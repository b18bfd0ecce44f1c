//! Three members whose files are edited, reloaded, replaced and restored, beside changes through the API.

use std::path::Path;

use admin::settings::values::{self, DERP_OVERRIDES, SETTINGS};
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use serde_json::{Map, Value};
use state_machine::{FEATURE_LEVEL, LogEntry, Member, MemberId, Revision, Timestamp};

use super::{
    files::{Hashes, cluster_hashes},
    *,
};
use crate::config::keys::{KEYS, Key, Kind, Scope};

/// The shared keys that a file sets.
type Text = BTreeMap<&'static str, String>;

fn shared_keys() -> Vec<&'static Key> {
    KEYS.iter().filter(|key| key.scope == Scope::Cluster).collect()
}

/// One of a few values; empty for a key that is removed.
fn value(key: &Key, number: usize) -> String {
    let pattern = match (key.path, key.kind) {
        _ if number == 0 => "",
        ("prefixes.v4", _) => "100.7#.0.0/16",
        ("prefixes.v6", _) => "fd7a:115c:a1e0:#::/64",
        ("dns.nameservers.global", _) => "[{address: 192.0.2.#, use_with_exit_node: true}]",
        ("dns.nameservers.split", _) => "{a.example: [192.0.2.#], b#.example: [192.0.2.9]}",
        ("dns.extra_records", _) => "[{name: a.example, value: 10.0.0.#}, {name: b#.example, type: CNAME, value: db}]",
        ("dns.extra_records_path", _) => "records#",
        ("derp.paths", _) => "regions#",
        ("policy.path", _) => "policy#",
        (path, _) if path.ends_with("_version") => "1.9#.0",
        (path, Kind::List) if path.starts_with("oidc.") => "user#@example.com",
        (_, Kind::Flag) => ["true", "false"][number % 2],
        (_, Kind::Choice(names)) => names[number % 2],
        (_, Kind::Url) => "https://hs#.example.com",
        (_, Kind::Duration) => "#h",
        (_, Kind::Number) => "#00",
        _ => "name#.example.net",
    };
    pattern.replace('#', &number.to_string())
}

fn first_text() -> Text {
    [
        ("server_url", "https://hs.example.com"),
        ("dns.base_domain", "example.net"),
        ("oidc.issuer", "https://idp.example.com"),
        ("oidc.client_id", "hsraft"),
    ]
    .map(|(key, value)| (key, value.to_owned()))
    .into()
}

/// None if the text is invalid.
fn read(text: &Text) -> Option<Options> {
    let content = |path: &Path| {
        let (kind, number) = path.to_str()?.split_at(path.as_os_str().len() - 1);
        let pattern = match kind {
            "records" => r#"[{"name": "a.example", "type": "A", "value": "10.0.1.#"}]"#,
            "policy" => r#"{"hosts": {"db": "10.0.0.#"}}"#,
            _ => {
                "regions: {80#: {regionid: 80#, regioncode: r, nodes: [{name: n, regionid: 80#, hostname: r.example}]}}"
            }
        };
        Some(Ok(pattern.replace('#', number)))
    };
    let set = text.iter().filter(|(_, value)| !value.is_empty()).map(|(key, value)| ((*key).to_owned(), json!(value)));
    let text = Value::Object(Map::from_iter(set)).to_string();
    Some(config::from_text(&text, "config.yaml", Path::new(""), &BTreeMap::new(), &content).ok()?.options)
}

fn apply(state: &mut State, by: &str, command: Command) -> bool {
    let entry = LogEntry { request: None, at: Timestamp(1), by: by.into(), command, api: None };
    state.apply_entry(Revision(state.revision().0 + 1), &entry).is_ok()
}

fn founded(feature_level: u32) -> State {
    let (mut state, settings) = (State::default(), read(&first_text()).unwrap().settings);
    let member = Member { id: MemberId(1), name: "hs1".into(), feature_level, ..Member::default() };
    assert!(apply(&mut state, "hs1", Command::Found { cluster_id: "c".into(), member, settings, secrets: vec![] }));
    state
}

fn set(state: &mut State, key: &str, value: &str) -> bool {
    let changed = config::stored::with_values(state.settings(), &[(key.into(), value.into())].into());
    changed.is_ok_and(|(settings, _)| apply(state, "cli", Command::ApplySettings { settings }))
}

struct Host {
    id: MemberId,
    text: Text,
    edits: Edits,
    /// The test's own record of what the files said, and of the edits that are not in effect yet.
    last_read: Hashes,
    pending: BTreeSet<String>,
}

impl Host {
    fn new(id: u64, text: &Text, state: &mut State) -> Host {
        let (id, files) = (MemberId(id), Files::of(&read(text).unwrap()));
        let (last_read, baseline) = (files.hashes(state), Baseline::load(None, id, &files, state));
        let mut host =
            Host { id, text: text.clone(), edits: Edits::new(files, baseline), last_read, pending: BTreeSet::new() };
        host.sync(state);
        host
    }

    fn sync(&mut self, state: &mut State) -> BTreeSet<String> {
        for (command, _) in self.edits.plan(state, FILE_OF).commands {
            assert!(apply(state, FILE_OF, command));
        }
        let plan = self.edits.plan(state, FILE_OF);
        assert!(plan.commands.is_empty(), "{:?}", plan.commands);
        self.edits.baseline.versions = baseline::versions(state);
        plan.listed.into_keys().collect()
    }

    /// Returns the listed edits.
    fn read_again(&mut self, state: &mut State, restarts: bool) -> BTreeSet<String> {
        let (files, stored) =
            (Files::of(&read(&self.text).unwrap()), serde_json::to_vec(&self.edits.baseline).unwrap());
        self.edits = match restarts {
            true => Edits::new(files.clone(), Baseline::load(Some(&stored), self.id, &files, state)),
            false => self.edits.reloaded(files),
        };
        self.sync(state)
    }

    /// Returns the entries that it has changed, and the number of listed ones.
    fn read_and_check(&mut self, state: &mut State, restarts: bool) -> (BTreeSet<String>, usize) {
        let before = cluster_hashes(state);
        let listed = self.read_again(state, restarts);
        let (files, after) = (&self.edits.files, cluster_hashes(state));
        let file = files.hashes(state);
        let edited = files.differing(&file, &self.last_read);
        let changed = BTreeSet::from_iter(
            before.keys().chain(after.keys()).filter(|it| before.get(*it) != after.get(*it)).cloned(),
        );
        for name in &changed {
            let is_consequence = name == "dns.override_local_dns" && state.settings().nameservers.is_empty();
            let is_edit = edited.contains(name) && before.get(name) == self.last_read.get(name);
            assert!(
                is_edit || self.pending.contains(name) || is_consequence,
                "{name} was not edited, or was changed elsewhere"
            );
        }
        // An edit of a pending entry may be the one that takes it back.
        for name in edited.symmetric_difference(&self.pending).filter(|name| files.cover(name)) {
            assert!(
                after.get(name) == file.get(name) || listed.contains(name),
                "{name} is neither in effect nor listed"
            );
        }
        self.last_read.retain(|name, _| !files.cover(name));
        self.last_read.extend(file);
        self.pending.retain(|name| !files.cover(name));
        self.pending.extend(listed.clone());
        (changed, listed.len())
    }
}

#[test]
fn an_unedited_file_changes_nothing_and_every_edit_is_in_effect_or_listed() {
    let (keys, mut listed) = (shared_keys(), 0);
    let mut never = BTreeSet::from_iter(SETTINGS.iter().map(|it| it.key).chain([POLICY]));
    test_support::check_seeds(keys.len() as u64, |seed| {
        let own = seed as usize;
        // Each case is slow, so those for keys that were applied before are left out.
        if !never.is_empty() && never.iter().all(|name| key_of(name) != keys[own % keys.len()].path) {
            return false;
        }
        println!("seed {seed}");
        let (mut rng, mut state, mut text) = (SmallRng::seed_from_u64(seed), founded(FEATURE_LEVEL), first_text());
        text.extend(rng.random::<bool>().then(|| ("derp.urls", "https://maps.example.com".into())));
        let mut hosts = [1, 2, 3].map(|id| Host::new(id, &text, &mut state));
        let mut backup = state.clone();
        // Few keys, so that changes collide.
        let keys = [own, own, own + 1, rng.random_range(0..keys.len())].map(|index| keys[index % keys.len()]);
        for step in 0..120 {
            let (key, one) = (keys[rng.random_range(0..keys.len())], rng.random_range(0..3));
            let (value, before) = (value(key, rng.random_range(0..4)), cluster_hashes(&state));
            match rng.random_range(0..20) {
                action @ 0..6 => {
                    for (_, host) in hosts.iter_mut().enumerate().filter(|(index, _)| *index == one || action < 3) {
                        let text = Text::from_iter(host.text.clone().into_iter().chain([(key.path, value.clone())]));
                        if read(&text).is_some() {
                            host.text = text;
                        }
                    }
                }
                6..8 if key.path == POLICY => {
                    apply(
                        &mut state,
                        "cli",
                        Command::SetPolicy { text: format!("{{}} // {value}\n").into(), author: "cli".into() },
                    );
                }
                6..8 => _ = set(&mut state, key.path, &value),
                8 => backup = state.clone(),
                9 => {
                    hosts[one] = Host::new(10 + step, &hosts[(one + 1) % 3].text, &mut state);
                    assert_eq!(cluster_hashes(&state), before, "a new member");
                }
                10 => {
                    state = backup.clone();
                    let texts = [text.clone(), hosts[1].text.clone(), hosts[2].text.clone()];
                    hosts = texts.map(|text| Host::new(10 + step, &text, &mut state));
                    assert_eq!(cluster_hashes(&state), cluster_hashes(&backup), "a restore");
                }
                11 => {
                    let (host, file_counts) = (&mut hosts[one], rng.random());
                    host.edits.resolve(&state, "all", file_counts);
                    host.pending.retain(|name| !host.edits.files.cover(name));
                    let left = host.sync(&mut state);
                    assert!(left.iter().all(|name| host.edits.refused.contains_key(name)), "{left:?}");
                    assert!(file_counts || cluster_hashes(&state) == before);
                    host.pending.extend(left);
                }
                _ => {
                    let (changed, count) = hosts[one].read_and_check(&mut state, rng.random());
                    never.retain(|key| !changed.iter().any(|name| key_of(name) == *key || name == key));
                    listed += count;
                }
            }
        }
        never.is_empty() && listed > 100
    });
    assert!(never.is_empty() && listed > 100, "{listed} listed; never applied: {never:?}");
}

#[test]
fn every_shared_key_is_a_setting_that_reads_back_as_it_is_shown() {
    let of_files = [POLICY, DERP_PATHS, "dns.extra_records_path"];
    let keys = Vec::from_iter(shared_keys().into_iter().filter(|key| !of_files.contains(&key.path)));
    let table = BTreeSet::from_iter(SETTINGS.iter().map(|it| it.key).filter(|key| *key != DERP_OVERRIDES));
    assert_eq!(BTreeSet::from_iter(keys.iter().map(|key| key.path)), table);
    let mut text = first_text();
    text.extend(keys.iter().map(|key| (key.path, value(key, 1))));
    let (wanted, mut state) = (Files::of(&read(&text).unwrap()).settings, founded(FEATURE_LEVEL));
    assert_eq!(values::merged(&Settings::default(), &wanted, &|_| true), wanted, "a stored field has no key");
    Host::new(1, &first_text(), &mut state);
    let shown = |value: Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let all = config::stored::as_file(&wanted).into_iter().map(|(key, value)| (key, shown(value))).collect();
    assert_eq!(config::stored::with_values(state.settings(), &all).unwrap().0, wanted);
}

#[test]
fn an_edit_for_all_members_is_applied_once_even_if_it_is_rolled_back() {
    let mut state = founded(FEATURE_LEVEL);
    let mut hosts = [1, 2, 3].map(|id| Host::new(id, &first_text(), &mut state));
    hosts.iter_mut().for_each(|host| _ = host.text.insert("node.expiry", "1d".into()));
    let version = state.settings_version();
    assert!(hosts[..2].iter_mut().all(|host| host.read_again(&mut state, true).is_empty()));
    assert_eq!((state.settings_version(), state.settings().node_expiry_secs), (version + 1, 86_400));
    assert!(set(&mut state, "node.expiry", "0"));
    for restarts in [true, false] {
        assert!(hosts[2].read_again(&mut state, restarts).contains("node.expiry"));
        assert_eq!(state.settings().node_expiry_secs, 0);
    }
}

/// As a member finds it at its first start on data of a release that kept no baseline.
fn raised_from(level: u32) -> State {
    let mut state = founded(level);
    let member = Member { incarnation: 2, ..Member::clone(&state.members()[&MemberId(1)]) };
    assert!(apply(&mut state, "hs1", Command::AnnounceMember { member }));
    state.raised_to_serve()
}

#[test]
fn a_difference_from_before_there_were_baselines_is_listed_and_not_applied() {
    let (mut state, mut text) = (raised_from(7), first_text());
    assert!(set(&mut state, "node.approval", "true"));
    text.insert("node.expiry", "1d".into());
    let listed = Host::new(1, &text, &mut state).sync(&mut state);
    assert!(listed.contains("node.expiry") && listed.contains("node.approval"), "{listed:?}");
    assert_eq!((state.settings().node_expiry_secs, state.settings().node_approval), (0, true));
}

#[test]
fn a_restriction_of_any_member_survives_when_the_rules_become_shared() {
    for strict in 0..2 {
        let (mut state, mut texts) = (raised_from(6), [first_text(), first_text()]);
        texts[strict].insert("oidc.allowed_groups", "staff".into());
        texts.iter().for_each(|text| drop(Host::new(1, text, &mut state)));
        assert_eq!(state.settings().oidc.as_ref().unwrap().allowed_groups, ["staff"]);
    }
}
