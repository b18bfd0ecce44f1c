//! `/machine/c2n/…`: responses of nodes to requests of the server.
//!
//! A response may arrive at any member: its URL names the node and the question, and Noise authenticates the sender.
//!
//! The request for a node's health replaces a keep-alive, so that no device is woken for it, and phones are not asked
//! at all. The warnings become part of the node's row.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use http::{Method, Request, StatusCode};
use serde::{Deserialize, de::DeserializeOwned};
use state_machine::{Node, NodeId, NodeReport, codes};
use tailcfg::PingRequest;

use super::{
    Control, NoisePeer,
    body::{ControlResponse, empty, error_response},
    live_questions, offered_services,
    proposals::may_write,
};

/// Clients know the question from here on (1.90; `ipn/ipnlocal/c2n.go`, `/debug/health`).
const ANSWERS_HEALTH: u16 = 128;
/// Keep-alives between two questions: about an hour.
const EVERY: u32 = 64;
/// Kept of one answer: warnings, and letters of each.
const WARNINGS_MAX: usize = 64;
const NAME_CHARS_MAX: usize = 64;
const TEXT_CHARS_MAX: usize = 400;

/// When a stream's node is asked.
#[derive(Default)]
pub struct HealthPolls {
    keep_alives: u32,
}

impl HealthPolls {
    /// To be called whenever a keep-alive is due; the question to send in its place, now and then. Not at the stream's
    /// beginning: a client that has just come back warns of things that pass.
    pub fn instead_of_keep_alive(&mut self, control: &Control, node: NodeId) -> Option<PingRequest> {
        let is_due = self.keep_alives.is_multiple_of(EVERY);
        self.keep_alives = self.keep_alives.wrapping_add(1);
        let state = control.cluster.latest();
        let asked = state.node(node).filter(|node| is_due && is_asked(node) && may_write(&state, node))?;
        Some(question(control, asked.id, "health", "/debug/health"))
    }
}

/// Asks a node for `path`. The URL of the answer contains `topic`.
pub fn question(control: &Control, node: NodeId, topic: &str, path: &str) -> PingRequest {
    request(control, node, topic, Method::GET, path)
}

pub fn request(control: &Control, node: NodeId, topic: &str, method: Method, path: &str) -> PingRequest {
    PingRequest {
        // A URL that was seen before is not answered.
        url: format!("https://unused/machine/c2n/{node}/{topic}/{:016x}", control.entropy.u64()),
        types: "c2n".to_owned(),
        payload: format!("{method} {path} HTTP/1.1\r\nHost: c2n\r\n\r\n").into_bytes(),
        ..PingRequest::default()
    }
}

fn is_asked(node: &Node) -> bool {
    node.capability_version >= ANSWERS_HEALTH && !matches!(node.hostinfo.os.as_str(), "iOS" | "android" | "tvOS")
}

/// Takes an answer.
pub async fn answered(control: &Arc<Control>, peer: NoisePeer, path: &str, request: Request<Bytes>) -> ControlResponse {
    let body = request.into_body();
    let mut words = path.trim_start_matches("/machine/c2n/").split('/');
    let (id, what) = (words.next().and_then(|id| id.parse().ok()).map(NodeId), words.next());
    let state = control.state_with(|state| id.is_some_and(|id| state.node(id).is_some())).await;
    let node = id.and_then(|id| state.node(id)).filter(|node| node.machine_key == peer.machine_key);
    let (Some(node), Some(topic @ ("health" | live_questions::TOPIC | offered_services::TOPIC))) = (node, what) else {
        return error_response(StatusCode::NOT_FOUND, &codes::NOT_FOUND, "no such request was sent to this node");
    };
    peer.authenticated();
    match topic {
        offered_services::TOPIC => {
            offered_services::take_answer(control, node.id, words.next().unwrap_or_default(), &body).await;
        }
        live_questions::TOPIC => control.open_questions.take_answer(node.id, words.next().unwrap_or_default(), &body),
        _ => take_health(control, node, &body).await,
    }
    empty(StatusCode::NO_CONTENT)
}

async fn take_health(control: &Control, node: &Node, response: &[u8]) {
    // An older client answers that it does not know the question.
    let Some(health) = health_from_wire(response) else { return };
    if health != node.health {
        let report =
            NodeReport { node: node.id, node_key: node.node_key, health: Some(health), ..NodeReport::default() };
        if let Err(error) = control.report(report).await {
            tracing::debug!(node = %node.id, %error, "cannot record a node's health warnings");
        }
    }
}

/// The body of a successful HTTP response, as the client put it into one piece.
pub fn body_of(response: &[u8]) -> Option<&[u8]> {
    let end = response.windows(4).position(|four| four == b"\r\n\r\n")?;
    let is_good = response.starts_with(b"HTTP/1.1 200 ") || response.starts_with(b"HTTP/1.0 200 ");
    is_good.then(|| &response[end + 4..])
}

pub fn json_of<T: DeserializeOwned>(response: &[u8]) -> Option<T> {
    serde_json::from_slice(body_of(response)?).ok()
}

/// The warnings in a response (`health.State`).
fn health_from_wire(response: &[u8]) -> Option<BTreeMap<String, String>> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct State {
        #[serde(default)]
        warnings: Option<BTreeMap<String, Warning>>,
    }
    #[derive(Default, Deserialize)]
    #[serde(rename_all = "PascalCase", default)]
    struct Warning {
        title: String,
        text: String,
    }
    // `null`: it watches nothing.
    let state: Option<State> = json_of(response)?;
    // What we told it ourselves (`DisplayMessages`) is no news.
    let is_news = |(name, _): &(String, Warning)| !name.starts_with("control-health");
    let warnings =
        state.and_then(|state| state.warnings).unwrap_or_default().into_iter().filter(is_news).take(WARNINGS_MAX);
    let message = |(name, warning): (String, Warning)| {
        let text = if warning.text.is_empty() { warning.title } else { warning.text };
        (line(&name, NAME_CHARS_MAX), line(&text, TEXT_CHARS_MAX))
    };
    Some(warnings.map(message).collect())
}

/// One line of text.
fn line(text: &str, chars_max: usize) -> String {
    text.split(api::terminal::is_control)
        .filter(|part| !part.is_empty())
        .collect::<Vec<_>>()
        .join(" ")
        .chars()
        .take(chars_max)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warnings_are_read_as_go_writes_them() {
        let answer = |head: &str, body: &str| health_from_wire(format!("{head}\r\n\r\n{body}").as_bytes());
        let good = "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Type: application/json";
        let body = r#"{"Warnings":{"dns-read-os-config-failed":{"WarnableCode":"dns-read-os-config-failed","Severity":"low",
            "Title":"DNS","Text":"cannot read\n/etc/resolv.conf","ETag":"1"},"x":{"Title":"only a title"},
            "control-health.routes-not-approved":{"Text":"ours"}}}"#;
        let expected = [("dns-read-os-config-failed", "cannot read /etc/resolv.conf"), ("x", "only a title")];
        assert_eq!(answer(good, body), Some(expected.map(|(name, text)| (name.to_owned(), text.to_owned())).into()));
        for well in [r#"{"Warnings":null}"#, "{}", "null"] {
            assert_eq!(answer(good, well), Some(BTreeMap::new()), "{well}");
        }
        assert_eq!(answer("HTTP/1.1 400 Bad Request", "{}"), None);
        assert_eq!(answer(good, "not JSON"), None);
        assert_eq!(health_from_wire(b"HTTP/1.1 200 OK"), None);
        let long = format!(r#"{{"Warnings":{{"{}":{{"Text":"{}"}}}}}}"#, "n".repeat(999), "t".repeat(9999));
        let (name, text) = answer(good, &long).unwrap().pop_first().unwrap();
        assert_eq!((name.len(), text.len()), (NAME_CHARS_MAX, TEXT_CHARS_MAX));
    }
}
