//! Environment variables that stand for keys: a prefix, then the key in capitals with underscores for dots.

use std::collections::BTreeMap;

use super::keys::{self, KEYS, Kind, RETIRED, Retired};

pub const HEADSCALE: &str = "HEADSCALE_";
const HSRAFT: &str = "HSRAFT_";

/// Read by others than the server's configuration, each with whatever follows it after an underscore: by the command
/// line, the S3 client, the scripts of the container image and the chart, the build and the tests.
const NOT_KEYS: &str = "CLI CONFIG SOCKET JOIN IMPORT CLUSTER_BACKUP_S3_SESSION_TOKEN MEMBERS RESTORE FAILPOINTS BIN CACHE \
                        CAPTURES COMMIT SKIPS ALLOWED_SKIPS TEST TORTURE";

/// What a variable with one of the prefixes is.
#[derive(Debug, PartialEq, Eq)]
pub enum Variable {
    /// A key, an old key, or a whole section as JSON.
    Key {
        path: &'static str,
        text: String,
    },
    WithoutEffect(String),
    /// `may_restrict`: it may be meant to restrict sign-in.
    Unknown {
        nearest: Option<String>,
        may_restrict: bool,
    },
}

/// The variables that concern the configuration, by name. Later ones win.
pub fn read(env: &BTreeMap<String, String>) -> Vec<(&str, Variable)> {
    let mut found = Vec::new();
    for prefix in [HEADSCALE, HSRAFT] {
        for (name, text) in env {
            let Some(rest) = name.strip_prefix(prefix) else { continue };
            // For Headscale an empty variable is not set; one of ours empties the key.
            let is_unset = text.is_empty() && prefix == HEADSCALE;
            let is_foreign = is_of_kubernetes(name, text) || NOT_KEYS.split(' ').any(|other| is_within(rest, other));
            if !is_unset && !is_foreign {
                found.push((name.as_str(), classify(prefix, rest, text)));
            }
        }
    }
    found
}

/// The variable of a key, without the prefix.
pub fn name_of(path: &str) -> String {
    path.to_uppercase().replace('.', "_")
}

fn classify(prefix: &str, name: &str, text: &str) -> Variable {
    let sections = keys::paths().flat_map(|path| path.match_indices('.').map(move |(at, _)| &path[..at]));
    let sections = sections.filter(|_| text.trim_start().starts_with('{'));
    if let Some(path) = keys::paths().chain(sections).find(|path| name_of(path) == name) {
        return Variable::Key { path, text: text.to_owned() };
    }
    for (path, retired) in RETIRED {
        if matches!(retired, Retired::IgnoredTree(_)) && is_within(name, &name_of(path)) {
            return Variable::Key { path, text: String::new() };
        }
    }
    if let Some(key) = KEYS.iter().find(|key| key.kind == Kind::Section && is_within(name, &name_of(key.path))) {
        return Variable::WithoutEffect(format!("set all of {prefix}{} as JSON", name_of(key.path)));
    }
    if is_within(name, "DEBUG") {
        return Variable::WithoutEffect("it is a Headscale debugging option; use log.level: debug instead".to_owned());
    }
    let nearest = KEYS.iter().map(|key| name_of(key.path)).map(|known| (keys::distance(name, &known), known)).min();
    let nearest = nearest.filter(|(distance, known)| *distance <= 2.max(known.len() / 4));
    Variable::Unknown {
        nearest: nearest.map(|(_, known)| format!("{prefix}{known}")),
        may_restrict: name.starts_with("OIDC_ALLOW"),
    }
}

fn is_within(name: &str, group: &str) -> bool {
    name.strip_prefix(group).is_some_and(|rest| rest.is_empty() || rest.starts_with('_'))
}

/// Kubernetes sets these for each Service of the namespace, such as `headscale` or `hsraft-metrics`:
/// `…_SERVICE_HOST`, `…_SERVICE_PORT…`, `…_PORT=tcp://…` and `…_PORT_443_TCP…`.
fn is_of_kubernetes(name: &str, text: &str) -> bool {
    let words: Vec<&str> = name.split('_').collect();
    let is_protocol = |word: &str| ["TCP", "UDP", "SCTP"].iter().any(|known| known.eq_ignore_ascii_case(word));
    words.windows(2).any(|pair| matches!(pair, ["SERVICE", "HOST" | "PORT"]))
        || words.windows(3).any(|it| it[0] == "PORT" && it[1].parse::<u16>().is_ok() && is_protocol(it[2]))
        || name.ends_with("_PORT") && text.split_once("://").is_some_and(|(scheme, _)| is_protocol(scheme))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variable_is_its_own_key_or_the_successor() {
        for path in keys::paths() {
            let Variable::Key { path: found, .. } = classify(HSRAFT, &name_of(path), "") else { panic!("{path}") };
            let successor = RETIRED.iter().find(|(old, _)| *old == path).and_then(|(_, retired)| retired.successor());
            assert!(found == path || Some(found) == successor, "{path} and {found} have the same variable");
        }
    }

    #[test]
    fn variables_of_others_are_passed_over() {
        let env = [
            ("HEADSCALE_CLI_API_KEY", "x"),
            ("HEADSCALE_CONFIG", "/c.yaml"),
            ("HEADSCALE_LISTEN_ADDR", ""),
            ("HEADSCALE_SERVICE_HOST", "10.0.0.1"),
            ("HEADSCALE_UI_SERVICE_PORT_HTTP", "80"),
            ("HEADSCALE_PORT_3478_UDP_ADDR", "10.0.0.1"),
            ("HSRAFT_CLUSTER_DERP_PORT", "tcp://10.0.0.1:443"),
            ("HSRAFT_JOIN_TOKEN", "x"),
            ("PATH", "/bin"),
        ];
        assert_eq!(read(&env.map(|(name, text)| (name.to_owned(), text.to_owned())).into()), []);
    }
}
