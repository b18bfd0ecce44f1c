//! No change with an API key follows its revocation in the log, and no valid key is refused.
//!
//! A request may wait at a member that is cut off while its key is revoked. Its answer does not say where it was first
//! applied, because a retry has a later revision, so the audit log is read.

use serde::Deserialize;

use super::{Checker, Observation};

pub struct RevokedKeysChangeNothing;

#[derive(Deserialize)]
struct AuditEntry {
    index: u64,
    by: String,
    what: String,
}

impl Checker for RevokedKeysChangeNothing {
    fn name(&self) -> &'static str {
        "revoked keys change nothing"
    }

    fn end(&mut self, sight: &Observation<'_>) -> Result<(), String> {
        let revoked = &sight.history.revoked_keys;
        if let Some(prefix) = sight.history.refused_keys.iter().find(|prefix| !revoked.contains_key(*prefix)) {
            return Err(format!("key {prefix} was refused, but nobody has revoked it"));
        }
        for row in sight.states.values().take(1).flat_map(|state| state.audit_log().values()) {
            let AuditEntry { index, by, what } = serde_json::from_str(&row.text).map_err(|error| error.to_string())?;
            let revoked_by = by.strip_prefix("api key ").and_then(|prefix| *revoked.get(prefix)?);
            if let Some(revision) = revoked_by.filter(|revision| revision.0 < index) {
                return Err(format!("{by} was revoked by revision {revision}, and did \"{what}\" at {index}"));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use state_machine::{Command, LogEntry, Revision};

    use super::*;
    use crate::checks::fixture::{Fixture, create_user, founded_state};

    #[test]
    fn a_change_after_the_revocation_is_noticed() {
        let (mut state, mut fixture) = (founded_state(), Fixture::default());
        let command = Command::DeleteUser { user: create_user(&mut state, "anna") };
        let entry = LogEntry { request: None, at: state.now(), by: "api key abcd".into(), command, api: None };
        state.apply_entry(Revision(9), &entry).unwrap();
        fixture.show(1, &state);
        for (revoked_by, is_right) in [(None, true), (Some(Revision(10)), true), (Some(Revision(8)), false)] {
            fixture.history.revoked_keys.insert("abcd".into(), revoked_by);
            assert_eq!(RevokedKeysChangeNothing.end(&fixture.sight()).is_ok(), is_right, "{revoked_by:?}");
        }
    }

    #[test]
    fn a_refusal_of_a_valid_key_is_noticed() {
        let mut fixture = Fixture::default();
        fixture.history.refused_keys.insert("abcd".into());
        assert!(RevokedKeysChangeNothing.end(&fixture.sight()).unwrap_err().contains("nobody has revoked"));
        fixture.history.revoked_keys.insert("abcd".into(), None);
        RevokedKeysChangeNothing.end(&fixture.sight()).unwrap();
    }
}
