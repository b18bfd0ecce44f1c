//! An access review as CSV, with a row for each user, so that a spreadsheet can filter by person.

use super::{AccessReview, NodeSet};

const HEADER: [&str; 11] = [
    "direction",
    "user",
    "source",
    "source_nodes",
    "source_addresses",
    "destination",
    "destination_nodes",
    "access",
    "postures",
    "rule",
    "line",
];
/// About as many rows as spreadsheets open.
const BYTES_MAX: usize = 64 << 20;

impl AccessReview {
    pub fn to_csv(&self) -> Result<String, String> {
        // Spreadsheets take the mark at the beginning for UTF-8.
        let mut file = csv::WriterBuilder::new().terminator(csv::Terminator::CRLF).from_writer(Vec::from("\u{feff}"));
        file.write_record(HEADER).expect("it writes to memory");
        let inbound = self.inbound.iter().map(|entry| ("inbound", entry));
        for (direction, entry) in inbound.chain(self.outbound.iter().map(|entry| ("outbound", entry))) {
            let (from, line) = (entry.from.to_string(), entry.line.to_string());
            let (what, postures) = (entry.what.join("; "), entry.postures.join(" or "));
            for (user, source, count) in entry.sources.sets_in(&self.sets).flat_map(by_user) {
                for to in entry.destinations.sets_in(&self.sets) {
                    let (destination, nodes) = (label(to), to.nodes.len().to_string());
                    let row = [
                        direction,
                        user,
                        &source,
                        &count,
                        &from,
                        &destination,
                        &nodes,
                        &what,
                        &postures,
                        &entry.rule,
                        &line,
                    ];
                    file.write_record(row.map(as_text)).expect("it writes to memory");
                }
                if file.get_ref().len() > BYTES_MAX {
                    return Err("the export would exceed 64 MiB; export one group or tag at a time".into());
                }
            }
        }
        Ok(String::from_utf8(file.into_inner().expect("it writes to memory")).expect("all cells are text"))
    }
}

/// User, label and number of nodes. Tagged nodes have no user.
fn by_user(set: &NodeSet) -> impl Iterator<Item = (&str, String, String)> {
    let tagged = ("", set.nodes.len().saturating_sub(set.users.values().sum()));
    let all = set.users.iter().map(|(user, count)| (user.as_str(), *count)).chain([tagged]);
    all.filter(|(_, count)| *count > 0).map(|(user, count)| (user, label(set), count.to_string()))
}

fn label(set: &NodeSet) -> String {
    if set.nodes.len() < set.total || !set.other_tags.is_empty() { set.to_string() } else { set.name.clone() }
}

/// Spreadsheets would run a formula, and read `80,443` as a number and `1-12` as a date.
fn as_text(cell: &str) -> String {
    let is_port_list = cell.contains([',', '-']) && cell.chars().all(|c| c.is_ascii_digit() || ",-".contains(c));
    match cell.trim_start().starts_with(['=', '+', '-', '@']) {
        true => format!("'{cell}"),
        false if is_port_list => format!("ports {cell}"),
        false => cell.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn names_and_ports_stay_text() {
        let set = json!({"name": "group:\"运维\"", "nodes": ["a"], "total": 1, "users": {"=1+1@": 1}});
        let entry = json!({"sources": {"sets": [0]}, "destinations": {"sets": [1]}, "what": ["80,443"], "line": 7});
        let review = json!({"inbound": [entry], "sets": [set, {"name": "svc:web"}]});
        let csv = serde_json::from_value::<AccessReview>(review).unwrap().to_csv().unwrap();
        assert_eq!(csv.lines().nth(1), Some(r#"inbound,'=1+1@,"group:""运维""",1,,svc:web,0,"ports 80,443",,,7"#));
    }
}
