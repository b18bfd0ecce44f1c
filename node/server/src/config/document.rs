//! A YAML file as dotted keys, each with its line.

use std::{
    collections::BTreeMap,
    fmt,
    hash::{DefaultHasher, Hash, Hasher},
    net::SocketAddr,
    path::{Path, PathBuf},
    str::FromStr,
    time::Duration,
};

use serde_yaml_ng::Value;

use super::{
    Config,
    keys::{self, Change, KEYS, Kind, KnownKey},
    values,
};

/// Opens a file that a configuration names; relative paths start at its folder. None: there is no such file.
pub type ReadFile<'a> = &'a dyn Fn(&Path) -> Option<Result<String, String>>;

/// A warning or an error about the configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigProblem {
    /// The file, or the environment variable.
    pub place: String,
    /// Counted from 1; absent where a key is missing.
    pub line: Option<usize>,
    /// What is wrong and what to write.
    pub text: String,
}

impl fmt::Display for ConfigProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            Some(line) => write!(f, "{}:{line}: {}", self.place, self.text),
            None => write!(f, "{}: {}", self.place, self.text),
        }
    }
}

/// The keys of one file, environment laid over it. Defaults are those of the table, [`KEYS`].
#[derive(Debug, Default)]
pub struct Document {
    file: String,
    /// Where relative paths start.
    pub folder: PathBuf,
    entries: BTreeMap<String, Entry>,
    pub values: ReadValues,
    /// Warnings.
    pub warnings: Vec<ConfigProblem>,
    /// Errors, which prevent the start.
    pub errors: Vec<ConfigProblem>,
    /// The text is not a YAML mapping; `errors` says why.
    pub is_unparsed: bool,
    /// The warnings about unknown keys and variables that may be meant to restrict sign-in, each with its name.
    pub misspelled: Vec<(String, ConfigProblem)>,
}

/// What came of each key that was read, as a hash: there are secrets among them.
#[derive(Clone, Debug, Default)]
pub struct ReadValues(BTreeMap<&'static str, u64>);

impl ReadValues {
    /// Keys that differ in a file that was read later, and are only read at the start.
    pub fn needs_restart(&self, new: &Config) -> Vec<&'static str> {
        // Beside `derp.urls` the regions of files are merged by a task that knows those of the start.
        let is_merged = !new.options.derp.urls.is_empty();
        let waits = |key: &keys::Key| match key.change {
            Change::Restart | Change::RestartWhenAddedOrRemoved => true,
            Change::Reload => is_merged && key.path == "derp.paths",
            Change::OnlyWhenCreated => false,
        };
        // What only one of them asked for depends on another key, which differs.
        let differs = |path: &str| self.0.get(path).zip(new.values.0.get(path)).is_some_and(|(old, new)| old != new);
        KEYS.iter().filter(|key| waits(key) && differs(key.path)).map(|key| key.path).collect()
    }

    /// The keys that were asked for.
    pub fn keys(&self) -> impl Iterator<Item = &'static str> {
        self.0.keys().copied()
    }
}

#[derive(Debug)]
struct Entry {
    value: Value,
    place: String,
    line: Option<usize>,
}

/// Variables win over the file; the second spelling is Headscale's.
const ENV_PREFIXES: [&str; 2] = ["HSRAFT_", "HEADSCALE_"];

impl Document {
    /// Reads `text`; `file` is how problems name it.
    pub fn read(text: &str, file: &str, env: &BTreeMap<String, String>) -> Document {
        let mut document = Document { file: file.to_owned(), ..Document::default() };
        match api::yaml::parse::<Value>(text) {
            Ok(Value::Mapping(mapping)) => {
                let lines = key_lines(text);
                document.take("", &mapping, &lines);
            }
            Ok(Value::Null) => {}
            Ok(_) => return document.unparsed(None, "the file must be a YAML mapping of keys and values"),
            Err(error) => {
                // The library names the line where the enclosing mapping begins.
                let message = error.to_string();
                let name =
                    message.split_once("duplicate entry with key \"").and_then(|(_, rest)| rest.split('"').next());
                let repeated = name.and_then(|name| repeated_key(text, &name.to_lowercase()));
                return match repeated {
                    Some((key, first, again)) => {
                        let why = format!(
                            "{key} is already set in line {first}; a key can appear only once, so merge the two"
                        );
                        document.unparsed(Some(again), &why)
                    }
                    None => document.unparsed(error.line(), &format!("not valid YAML: {error}")),
                };
            }
        }
        document.overlay(env);
        document.unknown_variables(env);
        document
    }

    fn unparsed(mut self, line: Option<usize>, why: &str) -> Document {
        self.error_at(line, why);
        Document { is_unparsed: true, ..self }
    }

    fn take(&mut self, above: &str, mapping: &serde_yaml_ng::Mapping, lines: &BTreeMap<String, usize>) {
        for (key, value) in mapping {
            let name = match key {
                Value::String(name) => name.to_lowercase(),
                Value::Number(number) => number.to_string(),
                Value::Bool(flag) => flag.to_string(),
                _ => {
                    self.error_at(lines.get(above).copied(), "keys must be strings");
                    continue;
                }
            };
            let path = if above.is_empty() { name } else { format!("{above}.{name}") };
            // Flow style (`dns: {…}`) has no line of its own; the line of what encloses it is close.
            let line = lines.get(&path).or_else(|| lines.get(above)).copied();
            match (keys::find(&path), value) {
                (Some(KnownKey::Read(_)), Value::Null) => {}
                (Some(KnownKey::Read(_)), _) => {
                    let place = self.file.clone();
                    self.entries.insert(path, Entry { value: value.clone(), place, line });
                }
                (Some(KnownKey::Retired(retired)), _) if retired.is_refused() => {
                    self.error_at(line, &format!("{path} was removed; {}", retired.advice()));
                }
                (Some(KnownKey::Retired(retired)), _) => {
                    self.warn_at(line, &format!("{path} has no effect here: {}", retired.advice()));
                }
                (None, Value::Mapping(below)) if keys::is_section(&path) => self.take(&path, below, lines),
                (None, Value::Null) if keys::is_section(&path) => {}
                (None, _) => self.unknown_key(path, line),
            }
        }
    }

    fn unknown_key(&mut self, path: String, line: Option<usize>) {
        let nearest = keys::nearest(&path);
        // A restriction with the wrong indentation lies outside the section.
        if path.starts_with("oidc.") || nearest.is_some_and(|key| key.starts_with("oidc.allowed_")) {
            let text = misspelled(&format!("key {path}"), nearest);
            self.note_misspelled(path, ConfigProblem { place: self.file.clone(), line, text });
        } else {
            let hint = nearest.map(|key| format!("; did you mean {key}?")).unwrap_or_default();
            self.warn_at(line, &format!("unknown key {path}, ignored{hint}"));
        }
    }

    /// Only restrictions are looked for: Kubernetes sets variables such as `HEADSCALE_OIDC_PORT` for its services.
    fn unknown_variables(&mut self, env: &BTreeMap<String, String>) {
        for (name, prefix) in env.keys().flat_map(|name| ENV_PREFIXES.map(|prefix| (name, prefix))) {
            let Some(key) = name.strip_prefix(prefix).and_then(|rest| rest.strip_prefix("OIDC_")) else { continue };
            let path = format!("oidc.{}", key.to_lowercase());
            if key.starts_with("ALLOW") && keys::find(&path).is_none() {
                let nearest =
                    keys::nearest(&path).map(|key| format!("{prefix}{}", key.to_uppercase().replace('.', "_")));
                let (place, text) =
                    (format!("environment variable {name}"), misspelled("variable", nearest.as_deref()));
                self.note_misspelled(name.clone(), ConfigProblem { place, line: None, text });
            }
        }
    }

    fn note_misspelled(&mut self, name: String, problem: ConfigProblem) {
        self.warnings.push(problem.clone());
        self.misspelled.push((name, problem));
    }

    fn overlay(&mut self, env: &BTreeMap<String, String>) {
        for key in KEYS.iter().filter(|key| key.kind != Kind::Section) {
            let suffix = key.path.to_uppercase().replace('.', "_");
            let found = ENV_PREFIXES.iter().map(|prefix| format!("{prefix}{suffix}")).find_map(|name| {
                let value = env.get(&name)?.clone();
                Some((name, value))
            });
            if let Some((name, value)) = found {
                let place = format!("environment variable {name}");
                self.entries.insert(key.path.to_owned(), Entry { value: Value::String(value), place, line: None });
            }
        }
    }

    /// Whether the key is set at all.
    pub fn has(&self, key: &str) -> bool {
        self.entries.contains_key(key)
    }

    /// Whether the key is not set, or to an empty text.
    pub fn is_empty(&self, key: &str) -> bool {
        self.entries.get(key).is_none_or(|entry| entry.value.as_str().is_some_and(|text| text.trim().is_empty()))
    }

    /// What the file says; numbers and flags count as text.
    fn written(&mut self, key: &str) -> Option<String> {
        match &self.entries.get(key)?.value {
            Value::String(text) => Some(text.trim().to_owned()),
            Value::Number(number) => Some(number.to_string()),
            Value::Bool(flag) => Some(flag.to_string()),
            _ => {
                self.wrong(key, "must be one value, not a list or a section");
                None
            }
        }
        .filter(|text| !text.is_empty())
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
        self.flag_if_set(key).unwrap_or_default()
    }

    /// A flag whose default depends on other keys.
    pub fn flag_if_set(&mut self, key: &str) -> Option<bool> {
        let text = self.text(key)?;
        let flag = match text.to_lowercase().as_str() {
            "true" | "yes" | "on" | "1" => Some(true),
            "false" | "no" | "off" | "0" => Some(false),
            _ => {
                self.wrong(key, &format!("must be true or false, not {text:?}"));
                None
            }
        };
        self.noted(key, flag)
    }

    /// Anything that reads itself from text.
    pub fn parsed<T: FromStr + fmt::Debug>(&mut self, key: &str) -> Option<T> {
        let text = self.text(key)?;
        match text.parse() {
            Ok(value) => Some(self.noted(key, value)),
            Err(_) => {
                let example = keys::key(key).example();
                self.wrong(key, &format!("cannot read {text:?}; write for example {key}: {example}"));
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
        let is_it = |name: &&str| name.eq_ignore_ascii_case(&text) || *name == "off" && text == "false";
        let nth = names.iter().position(is_it).unwrap_or_else(|| {
            let message = match names {
                [one, other] => format!("{text:?} is neither {one} nor {other}"),
                _ => format!("{text:?} is none of {}", names.join(", ")),
            };
            self.wrong(key, &message);
            0
        });
        self.noted(key, names[nth]);
        values[nth].clone()
    }

    /// A span (`90s`, `1h30m`, `180d`, `0`).
    pub fn duration(&mut self, key: &str) -> Duration {
        let text = self.text(key).unwrap_or_default();
        let span = values::parse_duration(&text).unwrap_or_else(|| {
            self.wrong(key, &format!("invalid duration {text:?}; write for example 90s, 1h30m or 180d"));
            values::parse_duration(keys::key(key).default).unwrap_or_default()
        });
        self.noted(key, span)
    }

    /// `host:port`, or Go's `:port` for every address of both families.
    pub fn address(&mut self, key: &str) -> Option<SocketAddr> {
        let text = self.text(key)?;
        let full = match text.strip_prefix(':') {
            Some(port) => format!("[::]:{port}"),
            None => text.replace("localhost:", "127.0.0.1:"),
        };
        match full.parse() {
            Ok(addr) => Some(self.noted(key, addr)),
            Err(_) => {
                self.wrong(
                    key,
                    &format!("{text:?} is not an address with a port; write for example {key}: 0.0.0.0:8080"),
                );
                keys::key(key).default.parse().ok()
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
            (Some(secret), None) => Some((key, secret)),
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
        let list = self.entries.get(key).map(|entry| values::string_list(&entry.value));
        let list = match list {
            Some(Some(list)) if !list.is_empty() => list,
            Some(None) => {
                self.wrong(key, "must be a list of strings");
                Vec::new()
            }
            _ => {
                let default = keys::key(key).literal().and_then(|text| api::yaml::parse::<Value>(text).ok());
                default.and_then(|list| values::string_list(&list)).unwrap_or_default()
            }
        };
        self.noted(key, list)
    }

    /// The raw value, for sections with a shape of their own.
    pub fn value(&mut self, key: &str) -> Option<Value> {
        let value = self.entries.get(key).map(|entry| entry.value.clone());
        self.noted(key, value)
    }

    /// Stops the start because of this key.
    pub fn wrong(&mut self, key: &str, text: &str) {
        let problem = self.problem(key, text);
        self.errors.push(problem);
    }

    /// Tells about this key.
    pub fn odd(&mut self, key: &str, text: &str) {
        let problem = self.problem(key, text);
        self.warnings.push(problem);
    }

    fn problem(&self, key: &str, text: &str) -> ConfigProblem {
        match self.entries.get(key) {
            Some(entry) => {
                ConfigProblem { place: entry.place.clone(), line: entry.line, text: format!("{key}: {text}") }
            }
            None => ConfigProblem { place: self.file.clone(), line: None, text: format!("{key}: {text}") },
        }
    }

    fn error_at(&mut self, line: Option<usize>, text: &str) {
        self.errors.push(ConfigProblem { place: self.file.clone(), line, text: text.to_owned() });
    }

    fn warn_at(&mut self, line: Option<usize>, text: &str) {
        self.warnings.push(ConfigProblem { place: self.file.clone(), line, text: text.to_owned() });
    }
}

fn misspelled(what: &str, nearest: Option<&str>) -> String {
    let advice = nearest.map_or("remove it".to_owned(), |key| format!("did you mean {key}?"));
    format!("unknown {what}: it may be meant as a restriction, so sign-in with the login provider is refused; {advice}")
}

/// On which line each key of a block-style file stands, by dotted lower-case path. The first one wins.
pub fn key_lines(text: &str) -> BTreeMap<String, usize> {
    all_key_lines(text).into_iter().rev().collect()
}

/// A key that the file has twice, with both lines. The items of a list may have the same keys.
fn repeated_key(text: &str, name: &str) -> Option<(String, usize, usize)> {
    let mut seen = BTreeMap::new();
    let mut named = all_key_lines(text).into_iter().filter(|(path, _)| path.rsplit('.').next() == Some(name));
    named.find_map(|(path, line)| {
        let is_in_list =
            path.match_indices('.').any(|(at, _)| matches!(keys::find(&path[..at]), Some(KnownKey::Read(_))));
        seen.insert(path.clone(), line).filter(|_| !is_in_list).map(|first| (path, first, line))
    })
}

fn all_key_lines(text: &str) -> Vec<(String, usize)> {
    let mut lines = Vec::new();
    let mut above: Vec<(usize, String)> = Vec::new();
    for (index, line) in text.lines().enumerate() {
        let trimmed = line.trim_start();
        let indent = line.len() - trimmed.len();
        if trimmed.is_empty() || trimmed.starts_with(['#', '-']) {
            continue;
        }
        let Some((name, rest)) = trimmed.split_once(':') else { continue };
        if !(rest.is_empty() || rest.starts_with([' ', '\t'])) {
            continue;
        }
        while above.last().is_some_and(|(depth, _)| *depth >= indent) {
            above.pop();
        }
        let name = name.trim().trim_matches(['"', '\'']).to_lowercase();
        let path = match above.last() {
            Some((_, parent)) => format!("{parent}.{name}"),
            None => name,
        };
        lines.push((path.clone(), index + 1));
        above.push((indent, path));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_have_lines() {
        let text = "# hello\nserver_url: http://x\ndns:\n  # why\n  magic_dns: true\n  nameservers:\n    global:\n      - 1.1.1.1\nlog: {level: info}\n";
        let lines = key_lines(text);
        assert_eq!(lines["server_url"], 2);
        assert_eq!(lines["dns.magic_dns"], 5);
        assert_eq!(lines["dns.nameservers.global"], 7);
        assert_eq!(lines["log"], 9);
    }

    #[test]
    fn strangers_are_named_with_line_and_hint() {
        let text = "server_url: http://x\ndns:\n  magic_dsn: true\ndatabase:\n  type: sqlite\nacl_policy_path: /x\n";
        let document = Document::read(text, "c.yaml", &BTreeMap::new());
        let warnings: Vec<String> = document.warnings.iter().map(ToString::to_string).collect();
        assert_eq!(warnings[0], "c.yaml:3: unknown key dns.magic_dsn, ignored; did you mean dns.magic_dns?");
        assert!(warnings[1].starts_with("c.yaml:4: database has no effect here: "), "{}", warnings[1]);
        assert_eq!(document.errors[0].to_string(), "c.yaml:6: acl_policy_path was removed; write policy.path");
    }

    #[test]
    fn variables_win() {
        let env = BTreeMap::from([("HEADSCALE_SERVER_URL".to_owned(), "https://y".to_owned())]);
        let mut document = Document::read("server_url: http://x\n", "c.yaml", &env);
        assert_eq!(document.text("server_url").as_deref(), Some("https://y"));
        document.wrong("server_url", "is odd");
        assert_eq!(document.errors[0].to_string(), "environment variable HEADSCALE_SERVER_URL: server_url: is odd");
    }

    #[test]
    fn broken_yaml_is_located() {
        let document = Document::read("a: 1\nb: [\n", "c.yaml", &BTreeMap::new());
        assert!(document.errors[0].line.is_some(), "{:?}", document.errors);
    }
}
