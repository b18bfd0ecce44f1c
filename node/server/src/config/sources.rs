//! The keys that a file and the environment set, by dotted path. Old keys count as their successors.

use std::collections::BTreeMap;

use super::{
    keys::{self, KnownKey, RETIRED, Retired},
    problem::{ConfigProblem, Finding},
    tree::{self, Node, Value},
    variables::{self, Variable},
};

/// The sample files of Headscale up to 0.28 have this key, and released versions of hsraft refuse it.
pub const OLD_TIMEOUT: &str = "ephemeral_node_inactivity_timeout";

/// A key that is set.
#[derive(Clone, Debug)]
pub struct Entry {
    pub node: Node,
    /// The file, or the environment variable.
    pub place: String,
    /// The old key that it was written as.
    pub old_key: Option<&'static str>,
    /// Of two spellings of a key the one in fewer sections wins (viper, `searchIndexableWithPathPrefixes`).
    depth: usize,
}

/// All keys that are set, and the warnings about those that are not read as they are written.
#[derive(Debug, Default)]
pub struct Sources {
    pub entries: BTreeMap<&'static str, Entry>,
    pub warnings: Vec<ConfigProblem>,
    /// The warnings about unknown keys and variables that may be meant to restrict sign-in, each with its name.
    pub misspelled: Vec<(String, ConfigProblem)>,
    /// Whether the file has keys that `hsraft migrate config` rewrites.
    pub has_old_keys: bool,
    /// Whether Headscale's database is configured: the file was written for Headscale.
    pub names_database: bool,
    /// Whether the file has [`OLD_TIMEOUT`].
    pub has_old_timeout: bool,
    file: String,
}

impl Sources {
    /// Reads `text`; `file` is how problems name it.
    pub fn read(text: &str, file: &str, env: &BTreeMap<String, String>) -> Result<Sources, ConfigProblem> {
        let mut warnings = Vec::new();
        let root = tree::parse(text, &mut warnings).map_err(|error| error.at(file))?;
        let why = || Finding::new(root.line, "the file must be a YAML mapping of keys and values").at(file);
        let warnings = warnings.into_iter().map(|warning| warning.at(file)).collect();
        let mut sources = Sources { warnings, file: file.to_owned(), ..Sources::default() };
        sources.take_section("", root.entries().ok_or_else(why)?, file, 0);
        for (name, variable) in variables::read(env) {
            sources.take_variable(name, variable);
        }
        sources.rename_old_keys();
        Ok(sources)
    }

    fn take_section(&mut self, above: &str, entries: &[(String, Node)], place: &str, depth: usize) {
        for (name, node) in entries {
            let path = if above.is_empty() { name.trim().to_owned() } else { format!("{above}.{}", name.trim()) };
            self.take(&path, node, place, depth);
        }
    }

    fn take(&mut self, written: &str, node: &Node, place: &str, depth: usize) {
        let path = written.to_ascii_lowercase();
        let entry = |node: Node| Entry { node, place: place.to_owned(), old_key: None, depth };
        self.names_database |= path == "db_type" || path.split('.').next() == Some("database");
        self.has_old_timeout |= path == OLD_TIMEOUT && place == self.file;
        match keys::find(&path) {
            Some(KnownKey::Read(_)) if matches!(node.value, Value::Null) => {}
            Some(KnownKey::Read(key)) if key.path == path => self.set(key.path, entry(node.clone())),
            // `dns.nameservers.split.corp.example: […]` is one more entry of its section.
            Some(KnownKey::Read(key)) => {
                let mut entries = match self.entries.remove(key.path).map(|known| known.node.unpacked().value) {
                    Some(Value::Map(entries)) => entries,
                    _ => Vec::new(),
                };
                entries.push((written[key.path.len() + 1..].to_owned(), node.clone()));
                self.entries.insert(key.path, entry(Node { line: node.line, value: Value::Map(entries) }));
            }
            Some(KnownKey::Retired(retired)) => {
                let old = RETIRED.iter().map(|(old, _)| *old).find(|old| *old == path);
                self.has_old_keys |=
                    place == self.file && retired.is_migrated() && !matches!(retired, Retired::Alias(_));
                match old.filter(|_| retired.successor().is_some()) {
                    Some(old) => self.set(old, entry(node.clone())),
                    None => {
                        let advice = self.with_hint(retired.advice(), place, retired.is_migrated());
                        self.warn(place, node.line, format!("{path} has no effect in hsraft: {advice}"));
                    }
                }
            }
            None if keys::is_section(&path) => match node.clone().unpacked().entries() {
                Some(entries) => self.take_section(&path, entries, place, depth + 1),
                None => {
                    let example = keys::first_below(&path).unwrap_or_default();
                    self.warn(
                        place,
                        node.line,
                        format!("{path} is ignored: it is a section, with keys such as {example}"),
                    );
                }
            },
            None => self.unknown_key(path, place, node.line),
        }
    }

    fn set(&mut self, key: &'static str, new: Entry) {
        let Some(old) = self.entries.remove(key) else { return drop(self.entries.insert(key, new)) };
        let is_repeated = old.place == new.place;
        let (used, lost) = if is_repeated && old.depth < new.depth { (old, new) } else { (new, old) };
        if is_repeated {
            let line = used.node.line.map(|line| format!(" in line {line}")).unwrap_or_default();
            self.warn(&lost.place, lost.node.line, format!("{key} is ignored: it is also set{line}; keep one of them"));
        }
        self.entries.insert(key, used);
    }

    fn take_variable(&mut self, name: &str, variable: Variable) {
        let place = format!("environment variable {name}");
        match variable {
            Variable::Key { path, text } => self.take(path, &Node::of_text(&text), &place, 0),
            Variable::WithoutEffect(why) => self.warn(&place, None, format!("has no effect in hsraft: {why}")),
            Variable::Unknown { nearest, may_restrict: true } => {
                self.note_misspelled(name.to_owned(), misspelled("variable", nearest.as_deref()), &place, None);
            }
            Variable::Unknown { nearest, may_restrict: false } => {
                let hint = nearest.map(|name| format!("; did you mean {name}?")).unwrap_or_default();
                self.warn(&place, None, format!("unknown variable, ignored{hint}"));
            }
        }
    }

    fn unknown_key(&mut self, path: String, place: &str, line: Option<usize>) {
        let nearest = keys::nearest(&path);
        // A restriction with the wrong indentation lies outside the section.
        if path.starts_with("oidc.") || nearest.is_some_and(|key| key.starts_with("oidc.allowed_")) {
            let text = misspelled(&format!("key {path}"), nearest);
            self.note_misspelled(path, text, place, line);
        } else {
            let hint = nearest.map(|key| format!("; did you mean {key}?")).unwrap_or_default();
            self.warn(place, line, format!("unknown key {path}, ignored{hint}"));
        }
    }

    /// A new key wins over its old one, wherever each is set.
    fn rename_old_keys(&mut self) {
        let is_set = |key: &&str| self.entries.get(key).is_some_and(|entry| !entry.node.is_empty());
        let renamed = RETIRED.iter().filter_map(|(old, retired)| Some((*old, *retired, retired.successor()?)));
        let decided: Vec<_> = renamed
            .map(|(old, retired, new)| (old, retired, new, keys::rivals(old).iter().copied().chain([new]).find(is_set)))
            .collect();
        for (old, retired, new, winner) in decided {
            let Some(entry) = self.entries.remove(old) else { continue };
            let advice = self.with_hint(retired.advice(), &entry.place, true);
            let text = match winner {
                Some(winner) => format!("{old} has no effect because {winner} is set: remove it, or {advice}"),
                None => format!("{old} is deprecated, but still honored: {advice}"),
            };
            if !matches!(retired, Retired::Alias(_)) || (winner.is_some() && !entry.node.is_empty()) {
                self.warn(&entry.place, entry.node.line, text);
            }
            match retired {
                _ if winner.is_some() || entry.node.is_empty() => {}
                Retired::Prefixes => self.split_prefixes(old, &entry),
                _ => drop(self.entries.insert(new, Entry { old_key: Some(old), ..entry })),
            }
        }
    }

    fn split_prefixes(&mut self, old: &'static str, entry: &Entry) {
        let list = entry.node.clone().unpacked();
        for item in list.items() {
            for prefix in item.text().map_or(vec!["(a section)"], |text| super::values::words(text).collect()) {
                let key = keys::prefix_key(prefix);
                if self.entries.get(key).is_some_and(|known| known.old_key.is_some()) {
                    let why = format!("{old}: {prefix} is ignored; a tailnet has one prefix per family");
                    self.warn(&entry.place, item.line, why);
                } else {
                    let node = Node { line: item.line, ..Node::of_text(prefix) };
                    self.entries.insert(key, Entry { node, old_key: Some(old), ..entry.clone() });
                }
            }
        }
    }

    fn with_hint(&self, advice: String, place: &str, is_migrated: bool) -> String {
        match is_migrated && place == self.file {
            true => format!("{advice} (hsraft migrate config rewrites the file)"),
            false => advice,
        }
    }

    fn note_misspelled(&mut self, name: String, text: String, place: &str, line: Option<usize>) {
        let problem = Finding::new(line, text).at(place);
        self.warnings.push(problem.clone());
        self.misspelled.push((name, problem));
    }

    fn warn(&mut self, place: &str, line: Option<usize>, text: String) {
        self.warnings.push(Finding::new(line, text).at(place));
    }
}

fn misspelled(what: &str, nearest: Option<&str>) -> String {
    let advice = nearest.map_or("remove it".to_owned(), |key| format!("did you mean {key}?"));
    format!(
        "unknown {what}: it may be a misspelled restriction, so sign-in through the identity provider is disabled; \
         {advice}"
    )
}
