//! Converts an older policy to current syntax: YAML, `user:NAME`, users without `@`, `users` and `ports`, `0.0.0.0/0`,
//! SSH to `*`. No rewrite allows more than the old text did.

mod rewrite;
mod ssh;
mod tailscale;

use std::{collections::BTreeSet, net::IpAddr};

use ipnet::IpNet;
pub use policy::hujson::edit::is_key;
use policy::{
    FLOW_LOGS,
    hujson::edit::{Span, Step, Text},
};
use serde_json::Value;

pub use self::{rewrite::Part, ssh::InexpressibleSsh};

/// The converted policy.
#[derive(Debug, PartialEq)]
pub struct Converted {
    pub text: String,
    /// What was done, for people.
    pub notes: Vec<String>,
}

/// Where a user, group, tag or address stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AliasPlace {
    GroupMember,
    /// An owner of a tag, or an approver of routes.
    Owner,
    /// `src` of an ACL or a grant.
    Source,
    /// The same, in a rule with `autogroup:self`, whose sources cannot be addresses.
    SourceOfOwnNodes,
    /// `dst` of an ACL or a grant.
    Destination,
    /// SSH rules, tests and node attributes.
    Other,
}

/// Rewrites a text; `Err` says why it is neither HuJSON nor YAML.
pub fn convert(text: &str) -> Result<Converted, String> {
    let mut converted = Converted::read(text)?;
    let is_yaml = !converted.notes.is_empty();
    let has_bare_users = converted.modernize(InexpressibleSsh::Keep)?;
    tailscale::convert(&mut converted)?;
    // Only Headscale 0.25 and older took these forms, and allowed nothing without rules.
    if is_yaml || has_bare_users {
        converted.deny_without_rules()?;
    }
    Ok(converted)
}

/// A field of an object, in any spelling of its key; null if there is none.
pub fn field<'a>(object: &'a Value, name: &str) -> &'a Value {
    let mut fields = object.as_object().into_iter().flatten();
    fields.rfind(|(key, _)| is_key(key, name)).map_or(&Value::Null, |(_, value)| value)
}

/// An address or a prefix.
pub fn parse_net(word: &str) -> Option<IpNet> {
    word.parse::<IpNet>().ok().or_else(|| word.parse::<IpAddr>().ok().map(IpNet::from)).map(|net| net.trunc())
}

impl Converted {
    /// HuJSON as it is, or YAML as HuJSON.
    pub fn read(text: &str) -> Result<Converted, String> {
        let Err(error) = policy::hujson::standardize(text) else {
            return Ok(Converted { text: text.to_owned(), notes: Vec::new() });
        };
        match crate::yaml::parse::<Value>(text) {
            Ok(value @ Value::Object(_)) => Ok(Converted {
                text: serde_json::to_string_pretty(&value).map_err(|error| error.to_string())? + "\n",
                notes: vec!["converted from YAML; comments were not preserved".to_owned()],
            }),
            Err(limit) if limit.is_over_limit() => Err(limit.to_string()),
            _ => Err(format!("{error}, and it is not valid YAML either")),
        }
    }

    /// Rewrites everything that has a current form. The result says whether there were users without `@`.
    pub fn modernize(&mut self, inexpressible: InexpressibleSsh) -> Result<bool, String> {
        let is_remark = |key: &str| ["comment", "description", "name"].iter().any(|name| is_key(key, name));
        self.comment_out(|_, key| {
            key.filter(|key| is_remark(key)).map(|_| "rules do not support this field".to_owned())
        })?;
        self.replace_strings(|_, span, word| modern_string(span, word))?;
        let has_bare_users = self.modernize_aliases()?;
        self.replace_default_routes()?;
        self.remove_flow_logs()?;
        ssh::convert(self, inexpressible)?;
        self.define_missing_tags()?;
        Ok(has_bare_users)
    }

    /// The part of [`Converted::modernize`] that spells users and autogroups.
    pub fn modernize_aliases(&mut self) -> Result<bool, String> {
        let hosts = field(&self.document()?, "hosts").clone();
        let mut has_bare_users = false;
        self.replace_aliases(|place, word| {
            let is_host = !matches!(place, AliasPlace::GroupMember | AliasPlace::Owner) && hosts.get(word).is_some();
            let modern = modern_alias(word).filter(|_| !is_host)?;
            has_bare_users |= !word.contains('@') && modern.ends_with('@');
            Some(vec![modern])
        })?;
        Ok(has_bare_users)
    }

    /// Replaces aliases by one or more others, which get the same ports. `None` leaves one as it is.
    pub fn replace_aliases(
        &mut self,
        mut replace: impl FnMut(AliasPlace, &str) -> Option<Vec<String>>,
    ) -> Result<(), String> {
        self.replace_strings(|document, span, word| {
            let (place, has_ports) = alias_place(document, &span.path).filter(|_| !span.is_key)?;
            let (alias, ports) = if has_ports { split_ports(word) } else { (word, "") };
            Some(replace(place, alias.trim())?.into_iter().map(|alias| alias + ports).collect())
        })
    }

    /// Adds an empty `acls` to a policy without rules, which would otherwise allow everything.
    pub fn deny_without_rules(&mut self) -> Result<(), String> {
        let document = self.document()?;
        if ["acls", "grants"].iter().any(|name| !field(&document, name).is_null()) {
            return Ok(());
        }
        self.prepend("acls", "[]", "")?;
        self.notes.push(
            "\"acls\": [] was added: this policy had no rules and allowed nothing, but a policy without rules now \
             allows everything"
                .into(),
        );
        Ok(())
    }

    /// Turns into comments what `reason` has a reason for. It is asked about each section, and about each field of a
    /// rule in a section that stays.
    pub fn comment_out(&mut self, reason: impl Fn(&str, Option<&str>) -> Option<String>) -> Result<(), String> {
        let text = self.editor()?;
        let mut edits = Vec::new();
        for span in text.spans()?.iter().filter(|span| !span.is_key) {
            let reason = match span.path.as_slice() {
                [Step::Key(section)] => reason(section, None),
                [Step::Key(section), Step::Index(_), Step::Key(key)] if reason(section, None).is_none() => {
                    reason(section, Some(key))
                }
                _ => continue,
            };
            let Some(reason) = reason else { continue };
            let bytes = text.item_bytes(span);
            edits.push((bytes.clone(), format!("// {}\n", self.text[bytes].replace('\n', "\n// "))));
            self.notes.push(format!("{} was commented out: {reason}", place(&span.path)));
        }
        self.text = text.spliced(edits);
        Ok(())
    }

    fn replace_strings(
        &mut self,
        mut replace: impl FnMut(&Value, &Span, &str) -> Option<Vec<String>>,
    ) -> Result<(), String> {
        let (text, document) = (self.editor()?, self.document()?);
        let mut edits = Vec::new();
        for span in &text.spans()? {
            let Some(word) = text.read::<String>(span) else { continue };
            if let Some(new) = replace(&document, span, &word).filter(|new| *new != [word.as_str()]) {
                self.notes.push(format!("{}: {word:?} became {}", place(&span.path), quoted(&new)));
                edits.push((span.bytes.clone(), quoted(&new)));
            }
        }
        self.text = text.spliced(edits);
        Ok(())
    }

    /// `0.0.0.0/0` and `::/0` together are `*`. One alone must not become `*`, which would add the other family: an
    /// ACL can keep it, and a grant gets its two halves.
    fn replace_default_routes(&mut self) -> Result<(), String> {
        let (text, document) = (self.editor()?, self.document()?);
        let hosts = field(&document, "hosts");
        let mut edits = Vec::new();
        for span in text.spans()?.iter().filter(|span| !span.is_key) {
            let [section, Step::Index(_), key] = span.path.as_slice() else { continue };
            let is_destination = key.is("dst") && (section.is("acls") || section.is("grants"));
            let Some(old) = is_destination.then(|| text.read::<Vec<String>>(span)).flatten() else { continue };
            let default_route = |word: &str| {
                let (alias, ports) = if section.is("acls") { split_ports(word) } else { (word, "") };
                let alias = alias.trim().trim_matches(['[', ']']);
                let net = parse_net(hosts[alias].as_str().unwrap_or(alias)).filter(|net| net.prefix_len() == 0)?;
                Some((net.addr().is_ipv4(), ports.to_owned()))
            };
            let routes: BTreeSet<(bool, String)> = old.iter().filter_map(|word| default_route(word)).collect();
            let mut new = Vec::new();
            for word in &old {
                match default_route(word) {
                    None => new.push(word.clone()),
                    Some((is_ipv4, ports)) if routes.contains(&(!is_ipv4, ports.clone())) => {
                        new.extend(is_ipv4.then(|| format!("*{ports}")));
                    }
                    Some(_) if section.is("acls") => new.push(word.clone()),
                    Some((true, _)) => new.extend(["0.0.0.0/1", "128.0.0.0/1"].map(str::to_owned)),
                    Some((false, _)) => new.extend(["::/1", "8000::/1"].map(str::to_owned)),
                }
            }
            if new != old {
                let has_halves = new.len() > old.len();
                let hint = if has_halves { "; for exit nodes, add \"autogroup:internet\"" } else { "" };
                self.notes.push(format!("{}: {} became {}{hint}", place(&span.path), quoted(&old), quoted(&new)));
                edits.push((span.bytes.clone(), format!("[{}]", quoted(&new))));
            }
        }
        self.text = text.spliced(edits);
        Ok(())
    }

    fn remove_flow_logs(&mut self) -> Result<(), String> {
        let text = self.editor()?;
        let mut edits = Vec::new();
        for span in text.spans()?.iter().filter(|span| !span.is_key) {
            let is_attributes =
                matches!(span.path.as_slice(), [section, _, key] if section.is("nodeAttrs") && key.is("attr"));
            let Some(mut attributes) = is_attributes.then(|| text.read::<Vec<String>>(span)).flatten() else {
                continue;
            };
            if attributes.iter().any(|name| name.trim() == FLOW_LOGS) {
                attributes.retain(|name| name.trim() != FLOW_LOGS);
                self.notes
                    .push(format!("{}: {FLOW_LOGS:?} was removed: it makes clients disconnect", place(&span.path)));
                edits.push((span.bytes.clone(), format!("[{}]", quoted(&attributes))));
            }
        }
        self.text = text.spliced(edits);
        Ok(())
    }

    /// Old releases allowed tags that are used but not declared. The note asks the reader to add their owners.
    fn define_missing_tags(&mut self) -> Result<(), String> {
        let mut used = BTreeSet::new();
        self.replace_aliases(|_, alias| {
            used.extend(alias.starts_with("tag:").then(|| alias.to_owned()));
            None
        })?;
        let document = self.document()?;
        let defined = field(&document, "tagOwners");
        let missing: Vec<String> = used.into_iter().filter(|tag| defined.get(tag).is_none()).collect();
        if missing.is_empty() {
            return Ok(());
        }
        let entries: Vec<String> = missing.iter().map(|tag| format!("{}: []", Value::from(tag.as_str()))).collect();
        self.notes.push(format!("tagOwners: {} had no owner; add the users who may assign it", missing.join(", ")));
        self.add_entries("tagOwners", &entries.join(", "))
    }

    fn add_entries(&mut self, name: &str, entries: &str) -> Result<(), String> {
        self.prepend(name, &format!("{{{entries}}}"), &format!("{entries}, "))
    }

    /// Inserts `first` at the start of a section of the same type as `whole`. One that is absent or null becomes `whole`.
    fn prepend(&mut self, name: &str, whole: &str, first: &str) -> Result<(), String> {
        let text = self.editor()?;
        let spans = text.spans()?;
        let insert = |span: &Span, bracket: &str, new: String| {
            let at = span.bytes.start + 1;
            self.text[span.bytes.clone()].starts_with(bracket).then_some((at..at, new))
        };
        let edit = match spans.iter().rfind(|span| !span.is_key && matches!(&span.path[..], [key] if key.is(name))) {
            Some(null) if &self.text[null.bytes.clone()] == "null" => Some((null.bytes.clone(), whole.to_owned())),
            Some(section) => insert(section, &whole[..1], first.to_owned()),
            None => spans.last().and_then(|root| insert(root, "{", format!("\n  \"{name}\": {whole},"))),
        };
        self.text = text.spliced(edit.into_iter().collect());
        Ok(())
    }

    fn editor(&self) -> Result<Text, String> {
        Text::parse(self.text.clone())
    }

    fn document(&self) -> Result<Value, String> {
        policy::hujson::parse(&self.text).map_err(|error| error.to_string())
    }
}

/// `"a", "b"`.
fn quoted(words: &[String]) -> String {
    words.iter().map(|word| Value::from(word.as_str()).to_string()).collect::<Vec<_>>().join(", ")
}

/// `acls[3].src`.
fn place(path: &[Step]) -> String {
    let mut text = String::new();
    for step in path {
        match step {
            Step::Key(key) if text.is_empty() => text += key,
            Step::Key(key) => text += &format!(".{key}"),
            Step::Index(index) => text += &format!("[{index}]"),
        }
    }
    text
}

fn is_address(word: &str) -> bool {
    parse_net(word).is_some()
}

/// The section and the field of a rule, in lower case; empty where the path has none.
fn section_and_field(path: &[Step]) -> (String, String) {
    let key = |at: usize| match path.get(at) {
        Some(Step::Key(key)) => key.to_lowercase().replace(['_', '-'], ""),
        _ => String::new(),
    };
    (key(0), key(2))
}

/// The place of the alias at a path, and whether ports follow it.
fn alias_place(document: &Value, path: &[Step]) -> Option<(AliasPlace, bool)> {
    let (section, key) = section_and_field(path);
    let has_self = || {
        let Some(Step::Index(index)) = path.get(1) else { return false };
        let mut targets = field(&field(document, &section)[index], "dst").as_array().into_iter().flatten();
        targets.any(|word| word.as_str().is_some_and(|word| word.contains("autogroup:self")))
    };
    Some(match (section.as_str(), key.as_str()) {
        ("groups", _) => (AliasPlace::GroupMember, false),
        ("tagowners" | "autoapprovers", _) => (AliasPlace::Owner, false),
        ("acls" | "grants", "src") if has_self() => (AliasPlace::SourceOfOwnNodes, false),
        ("acls" | "grants", "src") => (AliasPlace::Source, false),
        ("acls" | "grants", "dst") => (AliasPlace::Destination, section == "acls"),
        ("tests", "accept" | "deny") => (AliasPlace::Other, true),
        ("ssh" | "sshtests" | "tests", "src" | "dst") | ("nodeattrs", "target") | ("grants", "via") => {
            (AliasPlace::Other, false)
        }
        _ => return None,
    })
}

/// The alias, and the ports with their colon.
fn split_ports(word: &str) -> (&str, &str) {
    let is_ports =
        |text: &str| !text.is_empty() && text.chars().all(|c| c.is_ascii_digit() || matches!(c, '*' | ',' | '-' | ' '));
    word.rfind(':').filter(|at| is_ports(&word[at + 1..])).map_or((word, ""), |at| word.split_at(at))
}

/// The current form of keys, ports and SSH users; `None` if it stays as it is.
fn modern_string(span: &Span, word: &str) -> Option<Vec<String>> {
    let (section, key) = section_and_field(&span.path);
    let words = |words: &[&str]| Some(words.iter().map(|word| (*word).to_owned()).collect());
    match (span.is_key, section.as_str(), key.as_str()) {
        // The keys of the first policies of the language.
        (true, "acls", "") if word.eq_ignore_ascii_case("users") => words(&["src"]),
        (true, "acls", "") if word.eq_ignore_ascii_case("ports") => words(&["dst"]),
        (false, "acls", "dst" | "ports") => Some(vec![without_port_zero(word)]),
        (false, "tests", "accept" | "deny") => Some(one_port_each(word)),
        (false, "ssh", "users") if word == "*" => words(&["autogroup:nonroot", "root"]),
        _ => None,
    }
}

/// Headscale up to 0.26 took ranges that begin with 0, where nothing can listen.
fn without_port_zero(word: &str) -> String {
    let (alias, ports) = split_ports(word);
    let Some(ports) = ports.strip_prefix(':') else { return word.to_owned() };
    let modern = |range: &str| match range.strip_prefix("0-") {
        Some("65535") => "*".to_owned(),
        Some(last) => format!("1-{last}"),
        None => range.to_owned(),
    };
    format!("{alias}:{}", ports.split(',').map(modern).collect::<Vec<_>>().join(","))
}

/// A test needs a single port; SSH's is used.
fn one_port_each(word: &str) -> Vec<String> {
    let Some((name, ports)) = word.rsplit_once(':') else { return vec![word.to_owned()] };
    let parts = ports.split(',').map(|part| part.trim().split('-').next().unwrap_or_default());
    let parts: Vec<&str> = parts.map(|port| if port == "*" { "22" } else { port }).collect();
    match parts.iter().all(|port| port.parse::<u16>().is_ok()) {
        true => parts.into_iter().map(|port| format!("{name}:{port}")).collect(),
        false => vec![word.to_owned()],
    }
}

/// Users become `name@`; `None` for what stays.
fn modern_alias(word: &str) -> Option<String> {
    if let Some(name) = word.strip_prefix("user:").filter(|name| !name.starts_with('*')) {
        return Some(if name.contains('@') { name.to_owned() } else { format!("{name}@") });
    }
    if word == "autogroup:members" {
        return Some("autogroup:member".to_owned());
    }
    let is_name = !word.is_empty() && word != "*" && !word.contains(['@', ':', '/', ' ']) && !is_address(word);
    is_name.then(|| format!("{word}@"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_exchanged_where_they_stand() {
        let old = r#"// who is who
{
  "groups": {"group:ops": ["user:ann", "bob", "eve@example.com"]}, // people
  "tagOwners": {"tag:web": ["group:ops", "ann"]},
  "hosts": {"jenkins": "100.64.0.9"},
  "acls": [
    {"action": "accept", "src": ["jenkins", "default", "100.64.0.1", "10.0.0.0/8", "*"], "dst": ["guest:*", "tag:web:80,443", "jenkins:22"]},
    {"Action": "accept", "Users": ["user:ann"], "Ports": ["*:*"]},
  ],
  "ssh": [
    {"action": "accept", "src": ["group:ops"], "dst": ["*"], "users": ["root", "ubuntu"]},
    {"action": "accept", "src": ["tag:web"], "dst": ["*"], "users": ["root"]},
  ],
  "tests": [{"src": "user:ann", "accept": ["tag:web:443", "tag:web:80,443"], "deny": ["tag:web:*", "tag:web:20-30"]}],
}
"#;
        let new = r#"// who is who
{
  "groups": {"group:ops": ["ann@", "bob@", "eve@example.com"]}, // people
  "tagOwners": {"tag:web": ["group:ops", "ann@"]},
  "hosts": {"jenkins": "100.64.0.9"},
  "acls": [
    {"action": "accept", "src": ["jenkins", "default@", "100.64.0.1", "10.0.0.0/8", "*"], "dst": ["guest@:*", "tag:web:80,443", "jenkins:22"]},
    {"Action": "accept", "src": ["ann@"], "dst": ["*:*"]},
  ],
  "ssh": [
    {"action": "accept", "src": ["group:ops"], "dst": ["autogroup:tagged", "autogroup:self"], "users": ["root", "ubuntu"]},
    {"action": "accept", "src": ["tag:web"], "dst": ["autogroup:tagged"], "users": ["root"]},
  ],
  "tests": [{"src": "ann@", "accept": ["tag:web:443", "tag:web:80", "tag:web:443"], "deny": ["tag:web:22", "tag:web:20"]}],
}
"#;
        let converted = convert(old).unwrap();
        assert_eq!(converted.text, new);
        assert!(converted.notes.contains(&"groups.group:ops[0]: \"user:ann\" became \"ann@\"".to_owned()));
        assert_eq!(
            convert(new).unwrap(),
            Converted { text: new.to_owned(), notes: Vec::new() },
            "nothing is left to do"
        );
        let parsed = policy::Policy::parse(new).unwrap();
        assert_eq!(parsed.warnings, []);
    }

    #[test]
    fn yaml_becomes_hujson() {
        let old = "# all\nacls:\n  - action: accept\n    src: [default]\n    dst: ['*:*', 'guest:*']\n";
        let converted = convert(old).unwrap();
        assert!(
            converted.text.contains("\"default@\"") && converted.text.contains("\"guest@:*\""),
            "{}",
            converted.text
        );
        assert!(policy::Policy::parse(&converted.text).unwrap().warnings.is_empty());
        assert_eq!(converted.notes[0], "converted from YAML; comments were not preserved");
        let old = "{\"acls\": [{\"action\": \"accept\", \"src\": [\"tag:a\"], \"dst\": [\"tag:b:22\", \"tag:a:*\"]}]}";
        let converted = convert(old).unwrap();
        assert!(
            converted.text.starts_with("{\n  \"tagOwners\": {\"tag:a\": [], \"tag:b\": []},\"acls\""),
            "{}",
            converted.text
        );
        let old = converted.text.replace("\"tag:b\": []", "\"tag:c\": [\"ann@\"]");
        let converted = convert(&old).unwrap();
        assert!(converted.text.contains("\"tagOwners\": {\"tag:b\": [], \"tag:a\": []"), "{}", converted.text);
        assert_eq!(converted.notes, ["tagOwners: tag:b had no owner; add the users who may assign it"]);
        assert!(policy::Policy::parse(&converted.text).is_ok());
        for bad in ["{\"acls\": [}", "just words", "", "- a\n- b\n"] {
            assert!(convert(bad).is_err(), "{bad:?}");
        }
    }

    /// The converted text, which must be valid and need no further change.
    fn valid(old: &str) -> Value {
        let text = convert(old).unwrap().text;
        policy::Policy::parse(&text).unwrap_or_else(|error| panic!("{error}: {text}"));
        assert_eq!(convert(&text).unwrap().notes, [""; 0]);
        policy::hujson::parse(&text).unwrap()
    }

    #[test]
    fn a_default_route_keeps_its_family() {
        for (old, new) in [
            (r#""0.0.0.0/0:*""#, &["0.0.0.0/0:*"][..]),
            (r#""::/0:443", "all:443""#, &["*:443"]),
            (r#""[::/0]:80", "10.0.0.1:0-9,22", "10.0.0.2:0-65535""#, &["[::/0]:80", "10.0.0.1:1-9,22", "10.0.0.2:*"]),
        ] {
            let rule = format!(r#"{{"action": "accept", "src": ["*"], "dst": [{old}]}}"#);
            let text = format!(r#"{{"hosts": {{"all": "0.0.0.0/0"}}, "acls": [{rule}]}}"#);
            assert_eq!(valid(&text)["acls"][0]["dst"], Value::from(new));
        }
        let grant = r#"{"grants": [{"src": ["*"], "dst": ["0.0.0.0/0", "::/0"], "ip": ["*"]}]}"#;
        assert_eq!(valid(grant)["grants"][0]["dst"], Value::from(["*"]));
        assert_eq!(valid(&grant.replace("\"0.0.0.0/0\", ", ""))["grants"][0]["dst"], Value::from(["::/1", "8000::/1"]));
    }

    #[test]
    fn the_attribute_for_flow_logs_is_removed() {
        let old =
            format!(r#"{{"nodeAttrs": [{{"target": ["*"], "attr": ["{FLOW_LOGS}", "randomize-client-port"]}}]}}"#);
        assert_eq!(valid(&old)["nodeAttrs"][0]["attr"], Value::from(["randomize-client-port"]));
    }

    #[test]
    fn services_postures_connectors_and_taildrop_grants_are_kept() {
        let text = r#"{
  "tagOwners": {"tag:web": [], "tag:conn": []},
  "postures": {"posture:new": ["node:tsVersion >= '1.98'"], "posture:jit": {"assertions": ["custom:jit == true"]}},
  "defaultSrcPosture": ["posture:new"],
  "acls": [{"action": "accept", "src": ["ann@"], "dst": ["svc:web:443"], "srcPosture": ["posture:jit"]}],
  "grants": [{"src": ["ann@"], "dst": ["bob@"], "app": {"https://tailscale.com/cap/file-send": []}}],
  "autoApprovers": {"services": {"svc:web": ["tag:web"]}, "routes": {"0.0.0.0/0": ["tag:conn"]}},
  "nodeAttrs": [{"target": ["*"], "app": {"tailscale.com/app-connectors": [
    {"name": "git", "connectors": ["tag:conn"], "domains": ["example.com"]}]}}],
  "tests": [{"src": "ann@", "srcPostureAttrs": {"custom:jit": true}, "accept": ["svc:web:443"]}],
}"#;
        assert_eq!(convert(text).unwrap(), Converted { text: text.to_owned(), notes: Vec::new() });
        valid(text);
    }

    #[test]
    fn remarks_in_rules_become_comments() {
        let new = valid(r#"{"acls": [{"Comment": "a", "action": "accept", "src": [], "dst": [], "name": {"b": 1}}]}"#);
        assert_eq!(new["acls"][0], serde_json::json!({"action": "accept", "src": [], "dst": []}));
    }

    #[test]
    fn an_old_policy_without_rules_still_allows_nothing() {
        assert_eq!(valid(r#"{"groups": {"group:a": ["ann"]}}"#)["acls"], Value::Array(Vec::new()));
        assert_eq!(valid(r#"{"groups": {"group:a": ["ann@"]}}"#)["acls"], Value::Null);
    }

    #[test]
    fn ssh_from_everybody_becomes_two_rules() {
        let new = valid(r#"{"ssh": [{"action": "accept", "src": ["*"], "dst": ["*"], "users": ["*"]},]}"#);
        let rule = |src: &[&str], dst: &str| serde_json::json!({"action": "accept", "src": src, "dst": [dst], "users": ["autogroup:nonroot", "root"]});
        let tagged = rule(&["autogroup:member", "autogroup:tagged"], "autogroup:tagged");
        assert_eq!(new["ssh"], Value::from([tagged, rule(&["autogroup:member"], "autogroup:self")]));
    }

    #[test]
    fn ssh_to_other_users_is_removed_only_on_request() {
        let old = r#"{"groups": {"group:a": ["ann@", "bob@"]}, "acls": [],
            "ssh": [{"action": "accept", "src": ["group:a"], "dst": ["bob@", "eve@"], "users": ["root"]}]}"#;
        let mut converted = convert(old).unwrap();
        assert_eq!(converted.text, old);
        converted.modernize(InexpressibleSsh::Remove).unwrap();
        assert!(converted.text.contains(r#""src": ["bob@"], "dst": ["autogroup:self"]"#), "{}", converted.text);
    }

    #[test]
    fn any_section_can_become_a_comment() {
        for old in [
            "{\"tests\": [\n1 /* a\nb */], \"acls\": []}",
            "{\"acls\": [], \"tests\": []}",
            "{\"acls\": [], \"tests\": {\"a\": 1} /* , */ // ,\n,}",
        ] {
            let mut converted = Converted::read(old).unwrap();
            converted.comment_out(|section, _| (section == "tests").then(String::new)).unwrap();
            assert_eq!(policy::hujson::parse(&converted.text).unwrap(), serde_json::json!({"acls": []}), "{old}");
        }
    }
}
