//! `dns.extra_records`, and the file of `dns.extra_records_path`.

use std::collections::{BTreeMap, BTreeSet};

use state_machine::{DnsNames, DnsRecord, Settings};

use super::{
    names,
    problem::{self, ConfigProblem, Finding},
    tree::{self, Node, Value},
};

pub const PATH_KEY: &str = "dns.extra_records_path";

const SHAPE: &str = "must be a list of {name, type, value}";

/// What the entries say, in the types of the settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExtraRecords {
    pub records: Vec<DnsRecord>,
    pub aliases: BTreeMap<String, String>,
}

/// Reads the text of a file that problems name `place`.
pub fn read_file(
    text: &str,
    place: &str,
    base_domain: &str,
) -> Result<(ExtraRecords, Vec<ConfigProblem>), ConfigProblem> {
    let locate = |finding: Finding| Finding { text: format!("{PATH_KEY}: {}", finding.text), ..finding }.at(place);
    let mut warnings = Vec::new();
    let list = tree::parse(text, &mut warnings).map_err(locate)?;
    let records = read(&list, base_domain, &mut warnings).map_err(locate)?;
    Ok((records, problem::bounded(warnings).into_iter().map(locate).collect()))
}

/// Reads a list. An entry that clients would skip is left out with a warning.
pub fn read(list: &Node, base_domain: &str, warnings: &mut Vec<Finding>) -> Result<ExtraRecords, Finding> {
    // Another mapping, such as {"records": […]}, would remove all records.
    if !matches!(list.value, Value::List(_)) && !list.is_empty() && list.get("name").is_none() {
        return Err(Finding::new(list.line, SHAPE));
    }
    let (mut records, mut aliases, mut seen) = (Vec::new(), Vec::new(), BTreeSet::new());
    for item in list.items() {
        for (key, node) in item.entries().ok_or_else(|| Finding::new(item.line, SHAPE))? {
            if !["name", "type", "value"].iter().any(|name| name.eq_ignore_ascii_case(key.trim())) {
                let why = format!("unknown key {key}, ignored; a record has name, type and value");
                warnings.push(Finding::new(node.line, why));
            }
        }
        match entry(item, warnings) {
            Ok(Entry::Address(record)) => {
                records.extend(seen.insert((record.name.clone(), record.value)).then_some(record))
            }
            Ok(Entry::Alias { name, target }) => aliases.push((item.line, name, target)),
            Err(why) => warnings.push(Finding::new(item.line, format!("{why}; ignored"))),
        }
    }
    let aliases = usable_aliases(&aliases, &records, base_domain, warnings);
    Ok(ExtraRecords { records, aliases })
}

enum Entry {
    Address(DnsRecord),
    Alias { name: String, target: String },
}

fn entry(item: &Node, warnings: &mut Vec<Finding>) -> Result<Entry, String> {
    let field = |name: &str| item.get(name).and_then(Node::text);
    let (Some(written), Some(text)) = (field("name"), field("value")) else {
        return Err("a record requires a name and a value".to_owned());
    };
    let name = names::domain(written).ok_or_else(|| match written.contains('*') {
        true => format!("{written:?}: clients do not support wildcards, so list each name"),
        false => format!("{written:?} is not a valid DNS name"),
    })?;
    let written_kind = field("type").unwrap_or_default().to_ascii_uppercase();
    match (written_kind.as_str(), names::ip(text)) {
        // Clients go by the address (`ipn/ipnlocal/node_backend.go`, `dnsConfigForNetmap`).
        ("" | "A" | "AAAA", Some(value)) => {
            let kind = if value.is_ipv4() { "A" } else { "AAAA" };
            if !written_kind.is_empty() && written_kind != kind {
                let why = format!("{name}: {value} is served as type {kind}, not {written_kind}");
                warnings.push(Finding::new(item.line, why));
            }
            Ok(Entry::Address(DnsRecord { name, kind: kind.to_owned(), value }))
        }
        ("" | "A" | "AAAA", None) => {
            Err(format!("{name}: {text:?} is not an IP address; to point to a node's name, use type: CNAME"))
        }
        ("CNAME", Some(_)) => Err(format!("{name}: an IP address requires type: A or AAAA, not CNAME")),
        ("CNAME", None) => match names::domain(text) {
            Some(target) => Ok(Entry::Alias { name, target }),
            None => Err(format!("{name}: {text:?} is not a valid DNS name")),
        },
        (kind, _) => Err(format!("{name} ({kind}): clients serve only A and AAAA records")),
    }
}

/// Clients are sent the addresses that an alias stands for, so it must lead to a node or to another entry.
fn usable_aliases(
    written: &[(Option<usize>, String, String)],
    records: &[DnsRecord],
    base_domain: &str,
    warnings: &mut Vec<Finding>,
) -> BTreeMap<String, String> {
    let suffix = format!(".{base_domain}");
    let short = |name: &str| name.strip_suffix(&suffix).filter(|label| !label.contains('.')).unwrap_or(name).to_owned();
    let with_address: BTreeSet<String> = records.iter().map(|record| short(&record.name)).collect();
    let mut aliases = BTreeMap::new();
    let mut leave_out = |line: &Option<usize>, name: &str, why: &str| {
        warnings.push(Finding::new(*line, format!("{name} (CNAME): {why}; ignored")));
    };
    for (line, name, target) in written {
        if with_address.contains(&short(name))
            || aliases.entry(name.clone()).or_insert_with(|| target.clone()) != target
        {
            leave_out(line, name, "the name has another record, but a CNAME must be the only record for its name");
        }
    }
    let (base_domain, extra_records) = (base_domain.to_owned(), records.to_vec());
    let settings = Settings { base_domain, extra_records, dns_aliases: aliases.clone(), ..Settings::default() };
    let unresolved = BTreeSet::from_iter(DnsNames::of(&settings).unresolved);
    for (line, name, target) in written {
        if unresolved.contains(name) && aliases.remove(name).is_some() {
            let why = format!(
                "{target} is neither a node nor another record, and clients do not follow CNAMEs; use its IP address"
            );
            leave_out(line, name, &why);
        }
    }
    aliases
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usable_entries_are_normalised_and_the_others_named_with_their_lines() {
        let text = "\
- {name: Grafana, type: a, value: ' 100.64.0.3'}
- {Name: Wiki.Example.com., Value: '[FD7A::1]'}
- {name: grafana, value: 100.64.0.3}
- {name: git, type: CNAME, value: Prod-1.ts.example.}
- {name: docs.example.com, type: cname, value: wiki.example.com}
- {name: mail, type: CNAME, value: mail.example.org}
- {name: grafana.ts.example, type: CNAME, value: prod-1}
- {name: '*.example.com', value: 100.64.0.4}
- {name: a, type: TXT, value: b}
- {name: a, type: A, value: 100.64.0.300}
- {name: b, type: A, value: 'fd7a::2'}
- {name: c, value: 100.64.0.5, ttl: 60}
";
        let (read, warnings) = read_file(text, "r", "ts.example").unwrap();
        let records: Vec<_> = read.records.iter().map(|it| format!("{} {} {}", it.name, it.kind, it.value)).collect();
        assert_eq!(
            records,
            ["grafana A 100.64.0.3", "wiki.example.com AAAA fd7a::1", "b AAAA fd7a::2", "c A 100.64.0.5"]
        );
        let aliases: Vec<_> = read.aliases.iter().map(|(name, target)| format!("{name} {target}")).collect();
        assert_eq!(aliases, ["docs.example.com wiki.example.com", "git prod-1.ts.example"]);
        let lines: BTreeSet<usize> = warnings.iter().filter_map(|warning| warning.line).collect();
        assert_eq!(lines, (6..=12).collect(), "{warnings:?}");
    }

    #[test]
    fn an_empty_file_has_no_records_and_another_shape_is_an_error() {
        for text in ["", "\n", "null", "[]", "{}"] {
            assert_eq!(read_file(text, "r", "").unwrap(), Default::default(), "{text}");
        }
        for text in ["[{\"name\": ", "{\"records\": [1]}", "[a]", "nonsense"] {
            let error = read_file(text, "r", "").unwrap_err();
            assert!(error.line.is_some() && error.text.starts_with(PATH_KEY), "{text}: {error}");
        }
    }
}
