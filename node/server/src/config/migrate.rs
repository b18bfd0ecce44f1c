//! `hsraft migrate config`: a file of Headscale 0.22 to 0.28 in today's keys. Lines that need no change stay as they are,
//! with their comments; what was moved, taken out or could not be kept is listed.

use std::ops::Range;

use yaml_serde::Value;

use super::{
    keys::{self, RETIRED, Retired},
    sources::OLD_TIMEOUT,
    yaml::{self, at},
};

/// A file in today's keys.
#[derive(Debug)]
pub struct MigratedConfig {
    pub text: String,
    /// One line a change, for people.
    pub changes: Vec<String>,
}

/// A key that goes, or one that comes with its value.
type Edit = (&'static str, Option<Value>);

/// The file in today's keys. Refused when it is no YAML mapping.
pub fn migrate(text: &str) -> Result<MigratedConfig, String> {
    let mut value = yaml::read_nested(text)?;
    let mut changes = Vec::new();
    let edits = migrate_value(&mut value, &mut changes);
    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
    let edited = edits.iter().try_for_each(|(key, new)| match new {
        Some(new) => put(&mut lines, key, new),
        None => take(&mut lines, key),
    });
    let edited = edited.map(|()| lines.into_iter().map(|line| line + "\n").collect::<String>());
    // Braces, anchors and dotted keys have lines that an edit does not know.
    let text = match edited.filter(|text| yaml::read_nested(text).is_ok_and(|read| read == value)) {
        Some(text) => text,
        None => {
            changes
                .push("the file could not be edited line by line, so it was rewritten without its comments".to_owned());
            yaml_serde::to_string(&value).map_err(|error| error.to_string())?
        }
    };
    Ok(MigratedConfig { text, changes })
}

/// The same for what [`yaml::read_nested`] returns.
pub(super) fn migrate_value(value: &mut Value, changes: &mut Vec<String>) -> Vec<Edit> {
    let before = value.clone();
    let is_set = |value: &Value, key: &str| at(value, key).is_some_and(|known| !yaml::is_empty(known));
    let mut edits = Vec::new();
    for &(old, retired) in RETIRED.iter().filter(|(_, retired)| retired.is_migrated()) {
        let Some(found) = at(&before, old) else { continue };
        yaml::take(value, old);
        edits.push((old, None));
        let Some(new) = retired.new_key() else {
            changes.push(format!("{old} was removed: {}", retired.advice()));
            continue;
        };
        let is_prefixes = matches!(retired, Retired::Prefixes);
        let rivals = keys::rivals(old).iter().filter(|_| is_prefixes);
        if let Some(winner) = rivals.chain([&new]).find(|key| is_set(value, key)) {
            changes.push(format!("{old} was removed: {winner} is already set and takes precedence"));
            continue;
        }
        if yaml::is_empty(found) {
            changes.extend((!matches!(retired, Retired::Alias(_))).then(|| format!("{old} was removed: it was empty")));
            continue;
        }
        let moved = match is_prefixes {
            true => yaml::texts(found).into_iter().map(|prefix| (keys::prefix_key(&prefix), prefix.into())).collect(),
            false => vec![(new, found.clone())],
        };
        for (new, moved) in moved {
            if is_set(value, new) {
                let dropped = moved.as_str().unwrap_or_default();
                changes.push(format!("{old}: {dropped} was dropped: a tailnet has one prefix per family"));
                continue;
            }
            if at(value, new).is_some() {
                edits.push((new, None));
            }
            yaml::put(value, new, moved.clone());
            edits.push((new, Some(moved)));
            changes.push(match retired {
                Retired::Widened(_, difference) => format!("{old} was renamed to {new}, {difference}"),
                _ => format!("{old} was renamed to {new}"),
            });
        }
    }
    const STYLE: &str = "log.json_style";
    let is_json = yaml::text_at(value, "log.format").is_some_and(|format| format.eq_ignore_ascii_case("json"));
    if is_json && at(&before, OLD_TIMEOUT).is_some() && at(value, STYLE).is_none() {
        yaml::put(value, STYLE, "headscale".into());
        edits.push((STYLE, Some("headscale".into())));
        changes.push(format!("{STYLE} was set to headscale, which keeps log levels in lowercase"));
    }
    edits
}

/// Where a key stands: its lines and how far it is indented.
struct KeyPath {
    lines: Range<usize>,
    indent: usize,
}

fn indent_of(line: &str) -> usize {
    line.len() - line.trim_start().len()
}

fn is_text(line: &str) -> bool {
    let trimmed = line.trim_start();
    !trimmed.is_empty() && !trimmed.starts_with('#')
}

/// The lines of a block-style key, from its own to the last that belongs to it.
fn find(lines: &[String], path: &str) -> Option<KeyPath> {
    let mut within = 0..lines.len();
    let mut above: Option<usize> = None;
    let mut place = None;
    for part in path.split('.') {
        let child = within.clone().find(|nth| is_text(&lines[*nth])).map(|nth| indent_of(&lines[nth]))?;
        if above.is_some_and(|above| child <= above) {
            return None;
        }
        let is_it = |nth: &usize| {
            let line = &lines[*nth];
            let name = line.trim_start().split_once(':').map(|(name, _)| name.trim().trim_matches(['"', '\'']));
            is_text(line) && indent_of(line) == child && name.is_some_and(|name| name.eq_ignore_ascii_case(part))
        };
        let start = within.clone().find(is_it)?;
        // A list may stand as far left as its key.
        let belongs =
            |line: &str| indent_of(line) > child || indent_of(line) == child && line.trim_start().starts_with("- ");
        let mut end = start + 1;
        for (nth, line) in lines.iter().enumerate().take(within.end).skip(start + 1) {
            if is_text(line) {
                if !belongs(line) {
                    break;
                }
                end = nth + 1;
            }
        }
        place = Some(KeyPath { lines: start..end, indent: child });
        within = start + 1..end;
        above = Some(child);
    }
    place
}

/// Takes a key out, and what encloses it when nothing else is left there.
fn take(lines: &mut Vec<String>, path: &str) -> Option<()> {
    let place = find(lines, path)?;
    lines.drain(place.lines);
    if let Some((above, _)) = path.rsplit_once('.')
        && let Some(place) = find(lines, above)
        && place.lines.clone().skip(1).all(|nth| !is_text(&lines[nth]))
        && lines[place.lines.start].trim_end().ends_with(':')
    {
        take(lines, above)?;
    }
    Some(())
}

/// Puts a value under a new key: into the sections that exist, the rest anew at the end.
fn put(lines: &mut Vec<String>, path: &str, value: &Value) -> Option<()> {
    let parts: Vec<&str> = path.split('.').collect();
    let known = (1..parts.len()).rev().find_map(|count| Some((count, find(lines, &parts[..count].join("."))?)));
    let (rest, indent, position) = match known {
        None => (&parts[..], 0, lines.len()),
        Some((count, place)) => {
            let head = lines[place.lines.start].split_once(':').map_or("", |(_, after)| after.trim());
            let after = head.split('#').next().unwrap_or_default().trim();
            if !after.is_empty() {
                return None;
            }
            let child = place.lines.clone().skip(1).find(|nth| is_text(&lines[*nth])).map(|nth| indent_of(&lines[nth]));
            (&parts[count..], child.filter(|child| *child > place.indent).unwrap_or(place.indent + 2), place.lines.end)
        }
    };
    let mut new = value.clone();
    for part in rest.iter().rev() {
        new = Value::Mapping([(Value::String((*part).to_owned()), new)].into_iter().collect());
    }
    let text = yaml_serde::to_string(&new).ok()?;
    let new = text.lines().map(|line| format!("{}{line}", " ".repeat(indent)));
    lines.splice(position..position, new.collect::<Vec<_>>());
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: &str = "\
# ours since 2022
server_url: https://hs.example.com
listen_addr: 0.0.0.0:8080  # behind nginx
private_key_path: /var/lib/headscale/private.key
ip_prefixes:
  - fd7a:115c:a1e0::/48
  - 100.64.0.0/10
ephemeral_node_inactivity_timeout: 30m
db_type: sqlite3
db_path: /var/lib/headscale/db.sqlite
acl_policy_path: \"/etc/headscale/acl.hujson\"
dns_config:
  override_local_dns: true
  # the office
  nameservers:
    - 1.1.1.1
  restricted_nameservers:
    corp.example.com:
      - 10.0.0.53
  magic_dns: true
  base_domain: ts.example.net
oidc:
  issuer: https://idp.example.com
  client_id: hs
  # six months
  expiry: 180d
  strip_email_domain: true
log:
  level: info
";

    #[test]
    fn an_old_file_becomes_a_new_one() {
        let migrated = migrate(OLD).unwrap();
        let text = &migrated.text;
        for kept in ["# ours since 2022", "listen_addr: 0.0.0.0:8080  # behind nginx", "# six months"] {
            assert!(text.contains(kept), "{text}");
        }
        let read = |_: &std::path::Path| Some(Ok("{}".to_owned()));
        let read = super::super::from_text(text, "c", std::path::Path::new(""), &Default::default(), &read).unwrap();
        let (options, settings) = (&read.options, &read.options.settings);
        assert_eq!(settings.prefix_v4.unwrap().to_string(), "100.64.0.0/10");
        assert_eq!(settings.prefix_v6.unwrap().to_string(), "fd7a:115c:a1e0::/48");
        assert_eq!(settings.base_domain, "ts.example.net");
        assert_eq!(settings.nameservers, ["1.1.1.1"]);
        assert_eq!(settings.split_dns["corp.example.com"], ["10.0.0.53"]);
        assert_eq!(settings.node_expiry_secs, 180 * 86_400);
        assert_eq!(settings.ephemeral_inactivity_secs, 1_800);
        assert!(options.policy.is_some());
        assert_eq!(options.oidc.as_ref().unwrap().client_id, "hs");
        assert!(
            migrated.changes.iter().any(|change| change.starts_with("oidc.expiry was renamed to node.expiry")),
            "{:?}",
            migrated.changes
        );
        // Once is enough.
        let again = migrate(text).unwrap();
        assert_eq!((again.text.as_str(), again.changes.len()), (text.as_str(), 0), "{:?}", again.changes);
    }

    #[test]
    fn a_migrated_file_means_what_the_old_one_meant() {
        let read = |text: &str| {
            let config =
                super::super::from_text(text, "c", "".as_ref(), &Default::default(), &|_| Some(Ok("{}".into())));
            config.unwrap_or_else(|error| panic!("{text}: {error}"))
        };
        for old in [
            "dns_config: {magic_dns: false, restricted_nameservers: [], nameservers: 9.9.9.9}\n",
            "DNS_Config.Magic_DNS: no\nlog_level: warn\nlog: {format: json}\n",
            "dns_config:\n  <<: {magic_dns: false}\n  restricted_nameservers:\n    a.example: &ns [10.0.0.1]\n  nameservers: *ns\n",
            "dns:\n  magic_dns: false\npolicy:\n  path: ''\nacl_policy_path: p\nip_prefixes: ['fd7a:115c:a1e0::/48']\n---\n",
            "dns:\n  magic_dns: false\nprefixes:\n  v6: fd7a:115c:a1e0::/48\nip_prefixes: [100.64.0.0/10]\n",
        ] {
            let old = format!("server_url: http://x\n{old}");
            let (old, new) = (read(&old), read(&migrate(&old).unwrap().text));
            assert_eq!(new.warnings, []);
            assert_eq!(
                (old.options.settings, old.options.policy, old.log),
                (new.options.settings, new.options.policy, new.log)
            );
        }
    }

    #[test]
    fn what_is_new_already_wins() {
        let migrated = migrate("dns_config:\n  magic_dns: false\ndns:\n  magic_dns: true\n  base_domain: x\n").unwrap();
        assert_eq!(migrated.text, "dns:\n  magic_dns: true\n  base_domain: x\n");
        assert!(migrated.changes[0].contains("takes precedence"), "{:?}", migrated.changes);
    }

    #[test]
    fn lists_at_the_left_and_odd_files() {
        let migrated = migrate("ip_prefixes:\n- 100.64.0.0/10\nprefixes:\n    allocation: random\n").unwrap();
        assert_eq!(migrated.text, "prefixes:\n    allocation: random\n    v4: 100.64.0.0/10\n");
        for bad in ["[", "- a\n"] {
            assert!(migrate(bad).is_err(), "{bad}");
        }
        assert_eq!(migrate("").unwrap().text, "");
        assert_eq!(migrate("server_url: http://x\n").unwrap().changes, Vec::<String>::new());
    }
}
