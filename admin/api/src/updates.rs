//! Updates of clients.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use state_machine::{Node, State, Timestamp, UpdateAnswer, UpdateState};

use crate::types::Moment;

/// The version of a device's client, and the last request to update it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct UpdateStatus {
    pub client_version: String,
    /// Whether the settings announce a newer version.
    pub update_available: bool,
    /// Whether the client accepts requests to update (`tailscale set --auto-update`).
    pub enabled: bool,
    /// `updating` lasts until the client reports another version, or becomes `failed` after 15 minutes.
    pub state: UpdateState,
    #[serde(with = "Moment")]
    pub requested_at: Option<Timestamp>,
    /// Why the client has refused, in its own words, or that it has not answered.
    pub error: String,
}

impl UpdateStatus {
    pub fn of(state: &State, node: &Node, now: Timestamp) -> UpdateStatus {
        let (row, update_state) = (state.client_update(node.id), state.update_state(node, now));
        let answer = row.and_then(|row| row.answer.as_ref()).filter(|_| update_state != UpdateState::Updated);
        UpdateStatus {
            client_version: node.hostinfo.ipn_version.clone(),
            update_available: state.is_outdated(node),
            enabled: node.hostinfo.allows_update(),
            state: update_state,
            requested_at: row.map(|row| row.requested_at),
            error: match answer {
                Some(UpdateAnswer::Refused(why)) => why.clone(),
                Some(UpdateAnswer::Silent) => "the client did not answer".to_owned(),
                Some(UpdateAnswer::Started) | None => String::new(),
            },
        }
    }
}

/// Reads the body of a client's answer to `POST /update`, which is empty if it does not know that request.
pub fn read_answer(body: Option<&str>) -> UpdateAnswer {
    /// `tailcfg.C2NUpdateResponse`.
    #[derive(Default, Deserialize)]
    #[serde(rename_all = "PascalCase", default)]
    struct Response {
        err: String,
        started: bool,
    }
    let Some(body) = body else { return UpdateAnswer::Silent };
    match serde_json::from_str(body).unwrap_or_default() {
        Response { started: true, .. } => UpdateAnswer::Started,
        // An earlier request is still at work.
        Response { err, .. } if err == "update already started" => UpdateAnswer::Started,
        Response { err, .. } if err.is_empty() => UpdateAnswer::Refused("not supported".into()),
        Response { err, .. } => UpdateAnswer::Refused(crate::terminal::clean_line(&err).chars().take(200).collect()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_are_read_as_go_writes_them() {
        let refused = |why: &str| UpdateAnswer::Refused(why.into());
        for (body, expected) in [
            (r#"{"Err":"","Enabled":true,"Supported":true,"Started":true}"#, UpdateAnswer::Started),
            (r#"{"Err":"update already started","Started":false}"#, UpdateAnswer::Started),
            (r#"{"Err":"not enabled","Enabled":false}"#, refused("not enabled")),
            (&format!(r#"{{"Err":"{}"}}"#, "名".repeat(9_999)), refused(&"名".repeat(200))),
            ("", refused("not supported")),
            ("[1]", refused("not supported")),
        ] {
            assert_eq!(read_answer(Some(body)), expected);
        }
        assert_eq!(read_answer(None), UpdateAnswer::Silent);
    }
}
