//! What a joiner takes over of a member's file: everything but what is that machine's own.

use std::{collections::BTreeMap, net::SocketAddr};

use yaml_serde::Value;

use super::{
    DATA_DIR,
    keys::{self, KnownKey, Scope},
    yaml,
};

/// A file that is the same everywhere goes as it is; in others lines change or go, and comments stay.
pub fn shared_part(text: &str) -> String {
    let Ok(mut value) = api::yaml::parse_file(text) else { return text.to_owned() };
    let mut changes = Vec::new();
    strip("", &mut value, &mut changes);
    match changes.is_empty() {
        true => text.to_owned(),
        false => edited_or_anew(edit(text, &changes), &value),
    }
}

/// Flow style and lists have lines that an edit does not know: then the file is written anew, without its comments.
fn edited_or_anew(edited: String, value: &Value) -> String {
    match api::yaml::parse_file(&edited).is_ok_and(|read| read == *value) {
        true => edited,
        false => yaml_serde::to_string(value).unwrap_or_default(),
    }
}

/// A key, and what it says from now on; none: nothing.
type Change = (String, Option<String>);

/// Takes out what is one machine's own, and sections that are empty then.
fn strip(above: &str, value: &mut Value, changes: &mut Vec<Change>) {
    let Value::Mapping(mapping) = value else { return };
    let mut kept = yaml_serde::Mapping::new();
    for (key, mut value) in std::mem::take(mapping) {
        let name = key.as_str().unwrap_or_default().to_lowercase();
        let path = if above.is_empty() { name } else { format!("{above}.{name}") };
        let is_elsewhere = path == "cluster.data_dir" && value.as_str() != Some(DATA_DIR);
        let held = value.as_mapping().map_or(0, yaml_serde::Mapping::len);
        strip(&path, &mut value, changes);
        let is_emptied = held > 0 && value.as_mapping().is_some_and(yaml_serde::Mapping::is_empty);
        // On another machine they would be wrong.
        let is_own = matches!(keys::find(&path), Some(KnownKey::Read(key)) if key.scope == Scope::Machine);
        if is_own || is_elsewhere || is_emptied {
            changes.push((path, None));
            continue;
        }
        if path.ends_with("listen_addr")
            && let Some(port) = value.as_str().and_then(port_at_one_address)
        {
            value = format!("0.0.0.0:{port}").into();
            changes.push((path, Some(format!("0.0.0.0:{port}"))));
        }
        kept.insert(key, value);
    }
    *mapping = kept;
}

fn edit(text: &str, changes: &[Change]) -> String {
    let places = key_lines(text);
    let mut lines: Vec<Option<String>> = text.lines().map(|line| Some(line.to_owned())).collect();
    for (path, value) in changes {
        let Some(line) = places.get(path).and_then(|number| lines.get_mut(number - 1)) else { continue };
        let configured = line.as_ref().and_then(|line| line.split_once(':'));
        *line = value.as_ref().zip(configured).map(|(value, (key, _))| format!("{key}: {value}"));
    }
    lines.into_iter().flatten().map(|line| line + "\n").collect()
}

/// Of a listener that is bound to one address of the machine, and can be reached from outside.
fn port_at_one_address(text: &str) -> Option<u16> {
    let address: SocketAddr = text.parse().ok()?;
    (!address.ip().is_unspecified() && !address.ip().is_loopback()).then_some(address.port())
}

/// The same file, with these keys of sections set.
pub fn with(text: &str, keys: &[(&str, &str)]) -> String {
    let mut whole = api::yaml::parse_file(text).unwrap_or_default();
    let mut edited = text.to_owned();
    for (path, configured) in keys {
        let (section, leaf) = path.split_once('.').expect("keys of ours lie in a section");
        yaml::put(&mut whole, path, (*configured).into());
        let places = key_lines(&edited);
        edited = match (places.get(*path), places.get(section)) {
            (Some(_), _) => edit(&edited, &[((*path).to_owned(), Some((*configured).to_owned()))]),
            (None, Some(number)) => {
                let mut lines: Vec<String> = edited.lines().map(str::to_owned).collect();
                lines.insert(*number, format!("  {leaf}: {configured}"));
                lines.join("\n") + "\n"
            }
            (None, None) => format!("{edited}{section}:\n  {leaf}: {configured}\n"),
        };
    }
    if keys.is_empty() { edited } else { edited_or_anew(edited, &whole) }
}

/// The same file without this key.
pub fn without(text: &str, key: &str) -> String {
    let mut lines: Vec<&str> = text.lines().collect();
    lines.retain(|line| line.split_once(':').is_none_or(|(name, _)| name != key));
    lines.join("\n") + "\n"
}

/// On which line each key of a block-style file stands, by dotted lower-case path. The first one wins.
fn key_lines(text: &str) -> BTreeMap<String, usize> {
    let mut lines = BTreeMap::new();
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
        lines.entry(path.clone()).or_insert(index + 1);
        above.push((indent, path));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_for_all_goes_as_it_is() {
        let text = "# the same everywhere\nserver_url: https://hs.example.com\nlisten_addr: 0.0.0.0:443\n";
        assert_eq!(shared_part(text), text);
        assert_eq!(with(text, &[]), text);
    }

    #[test]
    fn what_is_one_machine_s_own_stays_there() {
        let text = "server_url: https://hs.example.com\nlisten_addr: 203.0.113.5:443\nderp:\n  server:\n    enabled: true\n    \
                    ipv4: 203.0.113.5\ncluster:\n  name: hs1\n  data_dir: data\n  peer_listen_addr: 10.0.0.1:7443\n  timing: wan\n";
        let expected = "server_url: https://hs.example.com\nlisten_addr: 0.0.0.0:443\nderp:\n  server:\n    enabled: true\n\
                        cluster:\n  peer_listen_addr: 0.0.0.0:7443\n  timing: wan\n";
        assert_eq!(shared_part(text), expected);
        let section = "# of all\nserver_url: x\n# members\ncluster:\n  name: hs1\n";
        assert_eq!(shared_part(section), "# of all\nserver_url: x\n# members\n");
        let merged = "server_url: x\ncluster:\n  <<: {name: hs1, timing: wan}\n";
        assert_eq!(shared_part(merged), "server_url: x\ncluster:\n  timing: wan\n");
        let flow = "server_url: x\ncluster: {name: hs1, timing: wan}\n";
        assert_eq!(shared_part(flow), "server_url: x\ncluster:\n  timing: wan\n");
    }

    #[test]
    fn what_was_said_at_the_command_line_is_written_down() {
        let keys = [("cluster.name", "hs2"), ("cluster.peer_advertise_addr", "[fd00::2]:7443")];
        let text = "# of all\nserver_url: x\n";
        assert_eq!(with(text, &keys[..1]), "# of all\nserver_url: x\ncluster:\n  name: hs2\n");
        let section = "server_url: x\ncluster:\n  # kept\n  timing: wan\n";
        assert_eq!(with(section, &keys[..1]), "server_url: x\ncluster:\n  name: hs2\n  # kept\n  timing: wan\n");
        let anew = api::yaml::parse::<Value>(&with(section, &keys)).unwrap();
        assert_eq!(anew["cluster"]["peer_advertise_addr"], "[fd00::2]:7443");
    }
}
