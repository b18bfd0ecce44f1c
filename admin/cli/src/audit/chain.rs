//! Verifies the hash chain, and tells discarded entries and restores from tampering.

use std::collections::BTreeSet;

use api::{
    cluster::{AuditEntry, CHAIN_START},
    problem::Problem,
};
use serde_json::Value;
use state_machine::codes;

use super::record;
use crate::output::Output;

/// Why this record does not continue the one with the number `last`.
pub fn break_before(last: u64, record: &Value) -> Option<String> {
    let previous = previous_number(record);
    if previous < last {
        return Some(format!("a restore has undone entries {} to {last}", previous + 1));
    }
    (previous > last).then(|| format!("entries {} to {previous} were discarded", last + 1))
}

fn previous_number(record: &Value) -> u64 {
    record["restored_after"].as_u64().unwrap_or(record["number"].as_u64().unwrap_or_default().saturating_sub(1))
}

pub fn summary(breaks: &[String]) -> Option<String> {
    Some(match breaks.split_first()? {
        (first, []) => first.clone(),
        (first, others) => format!("{first} (and {} more like this)", others.len()),
    })
}

/// Rows that were looked at so far.
#[derive(Default)]
pub struct HashChainVerifier {
    first: u64,
    last: u64,
    hash: String,
    /// What the next entry must have in `follows`.
    lasting_hash: Option<String>,
    hashes: BTreeSet<String>,
    breaks: Vec<String>,
}

impl HashChainVerifier {
    pub fn add(&mut self, line: &AuditEntry) -> Result<(), Problem> {
        let record = record(line);
        let (number, previous) = (record["number"].as_u64().unwrap_or_default(), previous_number(&record));
        let broken = |why: &str| {
            Err(Problem::of(
                &codes::AUDIT_BROKEN,
                format!("entry {number} of the audit log {why}: the log has been modified"),
            ))
        };
        // The files in a backup location overlap where two members have written at once.
        if self.hashes.contains(&line.hash) && line.holds() {
            return Ok(());
        }
        let follows = record["follows"].as_str();
        if self.last == 0 {
            self.first = number;
            if number == 1 && line.before != CHAIN_START {
                return broken("is the first entry but refers to an earlier one");
            }
        } else if previous == self.last {
            if line.before != self.hash {
                return broken("does not match the hash of the entry before it");
            }
        } else if previous < self.last && number > self.last {
            if previous >= self.first && !self.hashes.contains(&line.before) {
                return broken("records a restore to an entry that is not in the log");
            }
        } else if number <= self.last
            || follows.is_none()
            || (self.lasting_hash.is_some() && follows != self.lasting_hash.as_deref())
        {
            return broken(&format!("follows entry {}; the entries between them are missing", self.last));
        }
        // The entry before the oldest one may be deleted; then the next entry confirms its hash.
        if (self.last > 0 || !line.before.is_empty()) && !line.holds() {
            return broken("does not match its own hash");
        }
        self.breaks.extend(break_before(self.last, &record).filter(|_| self.last > 0));
        if record["routine"] != true {
            self.lasting_hash = Some(line.hash.clone());
        }
        self.hashes.insert(line.hash.clone());
        (self.last, self.hash) = (number, line.hash.clone());
        Ok(())
    }

    pub fn print(&self, output: &Output) -> Result<(), Problem> {
        output.warn(summary(&self.breaks).as_slice());
        let facts =
            serde_json::json!({ "first": self.first, "last": self.last, "head": self.hash, "gaps": self.breaks });
        output.show_native(&facts, || match self.last {
            0 => "the audit log is empty\n".to_owned(),
            last => format!("entries {} to {last} are intact; the last hash is {}\n", self.first, self.hash),
        })
    }

    /// A file cannot show who has removed its routine entries, so a gap in it is a failure.
    pub fn require_continuity(&self) -> Result<(), Problem> {
        summary(&self.breaks).map_or(Ok(()), |gaps| Err(Problem::of(&codes::AUDIT_GAP, gaps)))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{json, value::to_raw_value};
    use state_machine::AuditRow;

    use super::*;

    #[test]
    fn discarded_entries_and_restores_are_told_from_tampering() {
        let digits = |hash: [u8; 32]| String::from_iter(hash.map(|byte| format!("{byte:02x}")));
        let (mut hashes, mut lines) = (vec![[0; 32]], Vec::new());
        // Each record with the entry before it, and the last one before it that is not routine.
        for (mut record, before, follows) in [
            (json!({ "number": 1 }), 0, 0),
            (json!({ "number": 2, "routine": true }), 1, 1),
            (json!({ "number": 3 }), 2, 1),
            (json!({ "number": 4 }), 3, 3),
            (json!({ "number": 900, "restored_after": 3 }), 3, 3),
        ] {
            record["follows"] = digits(hashes[follows]).into();
            let hash = AuditRow::chain(&hashes[before], &record.to_string());
            lines.push(AuditEntry {
                before: digits(hashes[before]),
                hash: digits(hash),
                record: to_raw_value(&record).unwrap(),
            });
            hashes.push(hash);
        }
        for (kept, expected) in [
            (&[1, 2, 3, 5][..], Some("")),
            (&[1, 2, 3, 2, 3, 4], Some("")),
            (&[1, 3, 4], Some("entries 2 to 2 were discarded")),
            (&[1, 2, 3, 4, 5], Some("a restore has undone entries 4 to 4")),
            (&[1, 2, 4], None),
            (&[1, 3, 2], None),
        ] {
            let mut chain = HashChainVerifier::default();
            let added = kept.iter().try_for_each(|nth: &usize| chain.add(&lines[nth - 1]));
            assert_eq!(added.ok().map(|()| chain.breaks.join("; ")).as_deref(), expected, "{kept:?}");
        }
    }
}
