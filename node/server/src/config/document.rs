//! Typed access to the keys that are set, with the defaults of the table, and the problems that reading them finds.

use std::{
    collections::BTreeMap,
    fmt,
    hash::{DefaultHasher, Hash, Hasher},
    net::SocketAddr,
    path::{Path, PathBuf},
    str::FromStr,
    time::Duration,
};

use super::{
    Config,
    keys::{self, Change, KEYS, Kind},
    problem::{self, ConfigProblem, Finding},
    sources::{Entry, Sources},
    tree::Node,
    values,
};

/// Opens a file that a configuration names; relative paths start at its folder. None: there is no such file.
pub type ReadFile<'a> = &'a dyn Fn(&Path) -> Option<Result<String, String>>;

/// The keys of one file, environment laid over it. Defaults are those of the table, [`KEYS`].
#[derive(Debug, Default)]
pub struct Document {
    /// Where relative paths start.
    pub folder: PathBuf,
    entries: BTreeMap<&'static str, Entry>,
    pub places: Places,
    pub values: ReadValues,
    pub warnings: Vec<ConfigProblem>,
    /// The warning about a prefix that clients cannot use.
    pub replaced_prefix: Option<ConfigProblem>,
    /// Errors, which prevent the start.
    pub errors: Vec<ConfigProblem>,
    /// Whether one of them is in a setting of the member itself, for which the cluster has no value.
    pub has_member_errors: bool,
    /// See [`Sources`] for these four.
    pub misspelled: Vec<(String, ConfigProblem)>,
    pub has_old_keys: bool,
    pub names_database: bool,
    pub has_old_timeout: bool,
}

/// Where each key is set, and under which name.
#[derive(Clone, Debug, Default)]
pub struct Places {
    file: String,
    of_keys: BTreeMap<&'static str, (String, Option<usize>, &'static str)>,
}

impl Places {
    /// A problem of this key.
    pub fn problem(&self, key: &str, text: &str) -> ConfigProblem {
        match self.of_keys.get(key) {
            Some((place, line, name)) => Finding::new(*line, format!("{name}: {text}")).at(place),
            None => Finding::new(None, format!("{key}: {text}")).at(&self.file),
        }
    }

    pub fn by_key(&self) -> BTreeMap<&'static str, String> {
        let shown =
            |place: &String, line: Option<usize>| line.map_or_else(|| place.clone(), |line| format!("{place}:{line}"));
        self.of_keys.iter().map(|(key, (place, line, _))| (*key, shown(place, *line))).collect()
    }

    /// The same at a line within its value.
    fn within(&self, key: &str, finding: &Finding) -> ConfigProblem {
        let problem = self.problem(key, &finding.text);
        ConfigProblem { line: finding.line.or(problem.line), ..problem }
    }
}

/// What came of each key that was read, as a hash: there are secrets among them.
#[derive(Clone, Debug, Default)]
pub struct ReadValues(BTreeMap<&'static str, u64>);

impl ReadValues {
    /// Keys that differ in a file that was read later, and are only read at the start.
    pub fn needs_restart(&self, new: &Config) -> Vec<&'static str> {
        let waits = |key: &keys::Key| matches!(key.change, Change::Restart | Change::RestartWhenAddedOrRemoved);
        // What only one of them asked for depends on another key, which differs.
        let differs = |path: &str| self.0.get(path).zip(new.values.0.get(path)).is_some_and(|(old, new)| old != new);
        KEYS.iter().filter(|key| waits(key) && differs(key.path)).map(|key| key.path).collect()
    }

    /// The keys that were asked for.
    pub fn keys(&self) -> impl Iterator<Item = &'static str> {
        self.0.keys().copied()
    }
}

impl Document {
    /// Reads `text`; `file` is how problems name it.
    pub fn read(text: &str, file: &str, env: &BTreeMap<String, String>) -> Result<Document, ConfigProblem> {
        let Sources { entries, warnings, misspelled, has_old_keys, names_database, has_old_timeout, .. } =
            Sources::read(text, file, env)?;
        let place = |(key, entry): (&&'static str, &Entry)| {
            (*key, (entry.place.clone(), entry.node.line, entry.old_key.unwrap_or(*key)))
        };
        let places = Places { file: file.to_owned(), of_keys: entries.iter().map(place).collect() };
        Ok(Document {
            entries,
            places,
            warnings,
            misspelled,
            has_old_keys,
            names_database,
            has_old_timeout,
            ..Document::default()
        })
    }

    /// Whether the key is set at all.
    pub fn has(&self, key: &str) -> bool {
        self.entries.contains_key(key)
    }

    /// Whether the key is not set, or to an empty value.
    pub fn is_empty(&self, key: &str) -> bool {
        self.entries.get(key).is_none_or(|entry| entry.node.is_empty())
    }

    /// Whether the value was written under an old key.
    pub fn is_old(&self, key: &str) -> bool {
        self.entries.get(key).is_some_and(|entry| entry.old_key.is_some())
    }

    /// What the file says; numbers and flags count as text.
    fn written(&mut self, key: &str) -> Option<String> {
        let node = &self.entries.get(key).filter(|entry| !entry.node.is_empty())?.node;
        let text = node.text().map(str::to_owned);
        if text.is_none() {
            self.wrong(key, "must be a single value, not a list or a section");
        }
        text
    }

    /// Remembers what came of a key, so that a reload can tell whether it changed.
    pub fn noted<T: fmt::Debug>(&mut self, key: &str, value: T) -> T {
        let key = keys::key(key);
        let mut hasher = DefaultHasher::new();
        match key.change {
            Change::RestartWhenAddedOrRemoved => self.is_empty(key.path).hash(&mut hasher),
            _ => format!("{value:?}").hash(&mut hasher),
        }
        self.values.0.insert(key.path, hasher.finish());
        value
    }

    /// A text; none where the key is not set and has no default.
    pub fn text(&mut self, key: &str) -> Option<String> {
        let text = self.written(key).or_else(|| keys::key(key).literal().map(str::to_owned));
        self.noted(key, text)
    }

    /// A flag that has a default.
    pub fn flag(&mut self, key: &str) -> bool {
        let flag = self.flag_if_set(key).unwrap_or_default();
        if flag && self.has(key) && self.is_empty(key) {
            self.odd(
                key,
                "is empty, so the default (true) is used, whereas Headscale uses false; set it to true or false",
            );
        }
        flag
    }

    /// A flag whose default depends on other keys.
    pub fn flag_if_set(&mut self, key: &str) -> Option<bool> {
        let text = self.text(key)?;
        // Files of variables for Docker keep quotation marks.
        let bare = text.trim_matches(['"', '\'']);
        let flag = values::flag(bare);
        match flag {
            Some(true) if values::is_true_only_here(bare) || bare != text => {
                self.odd(
                    key,
                    &format!(
                        "{text:?} is treated as true, whereas Headscale treats it as false; set it to true or false"
                    ),
                );
            }
            Some(_) => {}
            None => self.wrong(key, &format!("must be true or false, not {text:?}")),
        }
        self.noted(key, flag)
    }

    /// Anything that reads itself from text.
    pub fn parsed<T: FromStr + fmt::Debug>(&mut self, key: &str) -> Option<T> {
        let text = self.text(key)?;
        match values::integer(&text).map_or_else(|| text.parse(), |number| number.to_string().parse()) {
            Ok(value) => Some(self.noted(key, value)),
            Err(_) => {
                let example = keys::key(key).example();
                self.wrong(key, &format!("cannot parse {text:?}; for example, use {key}: {example}"));
                None
            }
        }
    }

    /// One of the values that the table lists for this key, in that order and whatever the case of their letters; the first
    /// after an error.
    pub fn choice<T: Clone, const N: usize>(&mut self, key: &str, values: [T; N]) -> T {
        let Kind::Choice(names) = keys::key(key).kind else { unreachable!("{key} is no choice") };
        debug_assert_eq!(names.len(), N, "{key}");
        let text = self.text(key).unwrap_or_default();
        let is_it =
            |name: &&str| name.eq_ignore_ascii_case(&text) || *name == "off" && values::flag(&text) == Some(false);
        let nth = names.iter().position(is_it).unwrap_or_else(|| {
            let message = match names {
                [one, other] => format!("{text:?} is neither {one} nor {other}"),
                _ => format!("{text:?} is not one of {}", names.join(", ")),
            };
            self.wrong(key, &message);
            0
        });
        self.noted(key, names[nth]);
        values[nth].clone()
    }

    /// A span (`90s`, `1h30m`, `180d`, `0`).
    pub fn duration(&mut self, key: &str) -> Duration {
        self.duration_or_else(key, |d, why| d.wrong(key, why))
    }

    /// The same for a key that Headscale starts with whatever it says.
    pub fn duration_or_default(&mut self, key: &str) -> Duration {
        self.duration_or_else(key, |d, why| d.odd(key, &format!("{why}; {} is used", keys::key(key).default)))
    }

    fn duration_or_else(&mut self, key: &str, report: impl FnOnce(&mut Document, &str)) -> Duration {
        let text = self.text(key).unwrap_or_default();
        // Go counts a bare number in nanoseconds. A small one was meant as something else.
        let of_number = || text.parse().ok().map(Duration::from_nanos).filter(|span| span.as_secs() > 0);
        let span = values::parse_duration(&text).or_else(of_number).unwrap_or_else(|| {
            report(self, &format!("invalid duration {text:?}; use a value such as 90s, 1h30m or 180d"));
            values::parse_duration(keys::key(key).default).unwrap_or_default()
        });
        self.noted(key, span)
    }

    /// An address to listen on.
    pub fn address(&mut self, key: &str) -> Option<SocketAddr> {
        let text = self.text(key)?;
        match values::listen_address(&text, world::real::addresses_of) {
            Ok(address) => Some(self.noted(key, address)),
            Err(why) => {
                let key = keys::key(key);
                self.wrong(key.path, &format!("{text:?} {why}; use a value such as {}", key.example()));
                values::listen_address(key.default, |_| Vec::new()).ok()
            }
        }
    }

    pub fn path(&mut self, key: &str) -> Option<PathBuf> {
        let path = self.text(key).map(|text| self.folder.join(text));
        self.noted(key, path)
    }

    /// The content of the file that a key names.
    pub fn file(&mut self, key: &str, read: ReadFile<'_>) -> Option<String> {
        let path = self.text(key)?;
        self.content(key, &path, read)
    }

    /// The content of one file of those that a key names.
    pub fn content(&mut self, key: &str, path: &str, read: ReadFile<'_>) -> Option<String> {
        let content = read(Path::new(path)).unwrap_or_else(|| Err("no such file".to_owned()));
        content.inspect_err(|why| self.wrong(key, &format!("cannot read {path}: {why}"))).ok()
    }

    /// A secret: below `key`, or in a file of its own below `key_path`, whose path may name variables
    /// (`${CREDENTIALS_DIRECTORY}/oidc`). With the key that it came from.
    pub fn secret(
        &mut self,
        key: &'static str,
        key_path: &'static str,
        env: &BTreeMap<String, String>,
        read: ReadFile<'_>,
    ) -> Option<(&'static str, String)> {
        match (self.text(key), self.text(key_path)) {
            (Some(_), Some(_)) => {
                self.wrong(key_path, &format!("conflicts with {key}; keep one of them"));
                None
            }
            (Some(secret), None) => {
                // As in Headscale 0.30. Earlier releases took such a text for the secret, and started.
                let path = secret.strip_prefix("file:").map(|path| values::expand_variables(path, env));
                match path.map(|path| read(Path::new(&path))) {
                    Some(Some(Ok(text))) if !text.trim().is_empty() => {
                        return Some((key, self.noted(key, text.trim().to_owned())));
                    }
                    Some(_) => {
                        self.odd(key, "names a file that is empty or cannot be read, so the text itself is used")
                    }
                    None => {}
                }
                Some((key, secret))
            }
            (None, Some(path)) => {
                // A file of exactly that name comes first.
                let is_literal = !path.contains('$') || read(Path::new(&path)).is_some();
                let path = if is_literal { path } else { values::expand_variables(&path, env) };
                let secret = self.content(key_path, &path, read)?.trim().to_owned();
                if secret.is_empty() {
                    self.wrong(key_path, &format!("{path} is empty"));
                }
                Some((key_path, self.noted(key_path, secret)))
            }
            (None, None) => None,
        }
    }

    /// A list of texts; a single text counts as words (that is how variables bring lists).
    pub fn list(&mut self, key: &str) -> Vec<String> {
        self.items(key).into_iter().map(|(_, text)| text).collect()
    }

    /// The same with the line of each.
    pub fn items(&mut self, key: &str) -> Vec<(Option<usize>, String)> {
        let default = || Node::of_text(keys::key(key).literal().unwrap_or_default()).unpacked();
        let list = self.node(key).unwrap_or_else(default);
        let items = values::texts(&list).unwrap_or_else(|| {
            self.wrong(key, "must be a list of strings");
            Vec::new()
        });
        self.noted(key, items.iter().map(|(_, text)| text).collect::<Vec<_>>());
        items
    }

    /// The items that `parse` takes. Its error says why an item is left out.
    pub fn usable_items<T: PartialEq>(&mut self, key: &str, parse: impl Fn(&str) -> Result<T, String>) -> Vec<T> {
        let (mut usable, mut warnings) = (Vec::new(), Vec::new());
        for (line, text) in self.items(key) {
            match parse(&text) {
                Ok(item) => usable.push(item),
                Err(why) => warnings.push(Finding::new(line, format!("{text:?} {why}; ignored"))),
            }
        }
        self.odd_within(key, warnings);
        usable.dedup();
        usable
    }

    /// A list or a section with a shape of its own; none where it is empty. The caller notes what it makes of it.
    pub fn node(&mut self, key: &str) -> Option<Node> {
        self.noted(key, ());
        self.entries.get(key).map(|entry| entry.node.clone().unpacked()).filter(|node| !node.is_empty())
    }

    /// A section; one text in its place is left out, as in Headscale.
    pub fn section(&mut self, key: &str) -> Node {
        let section = self.node(key).unwrap_or_default();
        if section.text().is_none() {
            return section;
        }
        self.odd(
            key,
            "is ignored: it must be a section, or in an environment variable a JSON object such as {\"name\": \
             \"value\"}",
        );
        Node::default()
    }

    /// Stops the start because of this key.
    pub fn wrong(&mut self, key: &str, text: &str) {
        self.wrong_within(key, &Finding::new(None, text));
    }

    pub fn wrong_within(&mut self, key: &str, finding: &Finding) {
        let is_shared = KEYS.iter().any(|it| it.path == key && it.scope == keys::Scope::Cluster);
        self.has_member_errors |= !is_shared;
        add_once(&mut self.errors, self.places.within(key, finding));
    }

    pub fn within(self, folder: &Path) -> Document {
        Document { folder: folder.to_owned(), ..self }
    }

    /// The keys that are set under the names of Headscale 0.30.
    pub fn aliased_keys(&self) -> Vec<&'static str> {
        let is_alias = |old| matches!(keys::find(old), Some(keys::KnownKey::Retired(keys::Retired::Alias(_))));
        self.entries.iter().filter(|(_, entry)| entry.old_key.is_some_and(is_alias)).map(|(key, _)| *key).collect()
    }

    /// Reads the file without those keys, as releases up to 0.3 did.
    pub fn ignore_aliases(&mut self, because: &str) {
        for key in self.aliased_keys() {
            self.odd(key, &format!("is ignored, because the member could not start with it: {because}"));
            self.entries.remove(key);
        }
    }

    /// Tells about this key.
    pub fn odd(&mut self, key: &str, text: &str) {
        add_once(&mut self.warnings, self.places.problem(key, text));
    }

    pub fn odd_within(&mut self, key: &str, findings: Vec<Finding>) {
        self.warnings.extend(problem::bounded(findings).iter().map(|finding| self.places.within(key, finding)));
    }
}

/// Some keys are read by several parts.
fn add_once(problems: &mut Vec<ConfigProblem>, problem: ConfigProblem) {
    if !problems.contains(&problem) {
        problems.push(problem);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_and_retired_keys_are_named_with_line_and_hint() {
        let text = "server_url: http://x\ndns:\n  magic_dsn: true\ndatabase:\n  type: sqlite\nacl_policy_path: /x\n";
        let document = Document::read(text, "c.yaml", &BTreeMap::new()).unwrap();
        let warnings: Vec<String> = document.warnings.iter().map(ToString::to_string).collect();
        assert_eq!(warnings[0], "c.yaml:3: unknown key dns.magic_dsn, ignored; did you mean dns.magic_dns?");
        assert!(warnings[1].starts_with("c.yaml:4: database has no effect in hsraft: "), "{}", warnings[1]);
        assert_eq!(
            warnings[2],
            "c.yaml:6: acl_policy_path is deprecated, but still honored: use policy.path (hsraft migrate config \
             rewrites the file)"
        );
    }

    #[test]
    fn variables_win() {
        let env = BTreeMap::from([("HEADSCALE_SERVER_URL".to_owned(), "https://y".to_owned())]);
        let mut document = Document::read("server_url: http://x\n", "c.yaml", &env).unwrap();
        assert_eq!(document.text("server_url").as_deref(), Some("https://y"));
        document.wrong("server_url", "is odd");
        assert_eq!(document.errors[0].to_string(), "environment variable HEADSCALE_SERVER_URL: server_url: is odd");
    }
}
