//! Changes in a line each, for an operator who must know what a recovery loses.

use serde_json::Value;

use crate::{model::*, state::State};

const LINE_CHARS_MAX: usize = 400;

impl State {
    /// Every difference that the audit log would record between the two states.
    pub fn changes_in(&self, later: &State) -> Vec<String> {
        let changes = super::changes(self, later, &|_| false).into_iter();
        changes.map(|change| shorten(later.describe_change(&parse(&change.to_string())))).collect()
    }

    /// The entries of the audit log from this log index on, oldest first.
    pub fn audit_entries_from(&self, index: u64) -> Vec<&AuditRow> {
        let is_later = |row: &&AuditRow| parse(&row.text)["index"].as_u64().is_some_and(|at| at >= index);
        let mut rows = Vec::from_iter(self.audit_log().values().rev().map(|row| &**row).take_while(is_later));
        rows.reverse();
        rows
    }

    /// When, who and what.
    pub fn summarize(&self, row: &AuditRow) -> String {
        let entry = parse(&row.text);
        let changes = entry["changes"].as_array().into_iter().flatten().map(|change| self.describe_change(change));
        let [at, by, what] = ["at", "by", "what"].map(|field| text(&entry[field]));
        shorten(format!("{at} {what} by {by}: {}", changes.collect::<Vec<_>>().join("; ")))
    }

    fn describe_change(&self, change: &Value) -> String {
        let (object, id) = (text(&change["object"]), text(&change["id"]));
        let [before, after] = ["before", "after"].map(|side| &change[side]);
        let named =
            [before, after].into_iter().flat_map(|side| [&side["name"], &side["prefix"]]).find(|it| !it.is_null());
        let name = named.map(text).or_else(|| self.name_of(&object, &id)).filter(|name| *name != id);
        let subject = format!("{object} {id}{}", name.map(|name| format!(" ({name})")).unwrap_or_default());
        let fields = before.as_object().into_iter().flatten();
        let fields = fields.map(|(field, old)| format!("{field} from {old} to {}", after[field]));
        match (before, after) {
            (Value::Null, _) => format!("{} added", subject.trim_end()),
            (_, Value::Null) => format!("{} deleted", subject.trim_end()),
            _ => format!("{} changed: {}", subject.trim_end(), fields.collect::<Vec<_>>().join(", ")),
        }
    }

    fn name_of(&self, object: &str, id: &str) -> Option<String> {
        let id = id.parse().ok()?;
        match object {
            "node" => Some(self.node(NodeId(id))?.given_name.clone()),
            "user" => Some(self.user(UserId(id))?.name.clone()),
            "pre-auth key" => Some(self.pre_auth_key(PreAuthKeyId(id))?.prefix.clone()),
            "api key" => Some(self.api_keys().get(&ApiKeyId(id))?.prefix.clone()),
            _ => None,
        }
    }
}

fn parse(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_default()
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn shorten(line: String) -> String {
    let more = if line.chars().count() > LINE_CHARS_MAX { "…" } else { "" };
    line.chars().take(LINE_CHARS_MAX).map(|c| if c.is_control() { ' ' } else { c }).chain(more.chars()).collect()
}
