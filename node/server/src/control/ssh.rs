//! `/machine/ssh/action/<src>/to/<dst>`: SSH check mode.
//!
//! The destination node holds the connection and asks here; a person approves or denies it at any member. The check is
//! a row of the state, so the node may ask any member, and any member can answer.

use std::sync::Arc;

use bytes::Bytes;
use http::{Request, StatusCode};
use limits::{Source, throttle::Activity};
use netmap::Atlas;
use policy::{CheckPeriod, SshRule};
use state_machine::{Command, Node, NodeId, Outcome, SshCheck, SshCheckResult, State, Timestamp, codes};
use tailcfg::SshAction;

use super::{
    Control, NoisePeer,
    body::{ControlResponse, error_response, json},
    proposals::{Charge, NotWritten},
};
use crate::{control::atlas, process::keys};

/// As many letters as a login's id has.
const ID_LETTERS: usize = 24;
/// For a rule that asks for every connection, an approval holds for the connection it was given for: as long as the
/// node waits for it (`ssh/tailssh`: 30 minutes).
const ONE_CONNECTION: std::time::Duration = std::time::Duration::from_secs(30 * 60);

/// What a node asks.
#[derive(Clone, Debug, PartialEq, Eq)]
struct SshCheckRequest {
    source: NodeId,
    target: NodeId,
    local_user: String,
    /// The check the node was told to wait for.
    check: Option<String>,
}

/// Answers, perhaps after a while; an error makes the node ask again in ten seconds.
pub async fn answer(control: &Arc<Control>, peer: NoisePeer, request: Request<Bytes>) -> ControlResponse {
    let Some(asked) = read(request.uri().path(), request.uri().query().unwrap_or_default()) else {
        return error_response(StatusCode::BAD_REQUEST, &codes::CLIENT_UNREADABLE, "malformed path of an SSH check");
    };
    let known = |state: &State| state.node(asked.target).is_some_and(|node| node.machine_key == peer.machine_key);
    let state = control.state_with(known).await;
    // Only the node that is connected to may ask: others would learn what was approved.
    if !known(&state) {
        return error_response(StatusCode::NOT_FOUND, &codes::NOT_FOUND, "no such connection");
    }
    peer.authenticated();
    let mut atlases = control.atlas.clone();
    let time_limit = tokio::time::sleep(control.limits.followup_hold);
    let mut time_limit = std::pin::pin!(time_limit);
    // What was set, approved or made void at another member a moment ago counts.
    match control.cluster.confirm().await {
        Ok(state) => _ = atlas::wait_for_revision(&mut atlases, state.revision()).await,
        Err(error) => tracing::warn!(%error, "SSH check uses this member's state, which may be stale"),
    }
    loop {
        let atlas = atlases.borrow_and_update().clone();
        match judge(&atlas, control.now().max(atlas.state().now()), &asked) {
            SshCheckDecision::Action(action) => return json(&action),
            SshCheckDecision::Begin => return begin(control, atlas.state(), &asked).await,
            SshCheckDecision::Wait => {}
        }
        tokio::select! { biased;
            () = peer.leaving.cancelled() => {
                let why = "this member is shutting down; try another member";
                return error_response(StatusCode::SERVICE_UNAVAILABLE, &codes::STOPPED, why);
            }
            moved = atlases.changed() => if moved.is_err() {
                return error_response(StatusCode::SERVICE_UNAVAILABLE, &codes::STOPPED, "this member has stopped");
            },
            // The same question again: the node asks once more.
            () = time_limit.as_mut() => {
                let id = asked.check.clone().unwrap_or_default();
                return json(&delegate(&asked, &id, String::new()));
            }
        }
    }
}

fn read(path: &str, query: &str) -> Option<SshCheckRequest> {
    let (source, target) = path.strip_prefix("/machine/ssh/action/")?.split_once("/to/")?;
    let (source, target) = (NodeId(source.parse().ok()?), NodeId(target.parse().ok()?));
    let mut asked = SshCheckRequest { source, target, local_user: String::new(), check: None };
    for (name, value) in url::form_urlencoded::parse(query.as_bytes()) {
        match &*name {
            "local_user" => asked.local_user = value.into_owned(),
            "auth_id" => asked.check = Some(value.into_owned()),
            _ => {}
        }
    }
    let plain = |text: &str, max: usize| text.len() <= max && !text.chars().any(char::is_control);
    (plain(&asked.local_user, 255) && asked.check.as_ref().is_none_or(|id| plain(id, 64))).then_some(asked)
}

enum SshCheckDecision {
    Action(SshAction),
    /// Nobody was asked yet, or the question is forgotten.
    Begin,
    Wait,
}

fn judge(atlas: &Atlas, now: Timestamp, asked: &SshCheckRequest) -> SshCheckDecision {
    let state = atlas.state();
    let Some((period, rule)) = rule(atlas, asked) else {
        return SshCheckDecision::Action(reject("# the policy no longer allows this connection\r\n"));
    };
    let check = asked.check.as_ref().and_then(|id| state.ssh_check(id)).filter(|check| is_of(check, asked));
    match check.map(|check| &check.result) {
        Some(SshCheckResult::Rejected { .. }) => {
            return SshCheckDecision::Action(reject("# the connection was denied\r\n"));
        }
        // The very connection that was asked about.
        Some(SshCheckResult::Approved { at, .. }) if now.since(*at) < ONE_CONNECTION => {
            return SshCheckDecision::Action(netmap::ssh_accepted(&rule));
        }
        _ => {}
    }
    if let CheckPeriod::Secs(secs) = period
        && let Some(at) = state.ssh_approved_at(asked.source, asked.target)
        && now.since(at).as_secs() < secs
    {
        return SshCheckDecision::Action(netmap::ssh_accepted(&rule));
    }
    match check.map(|check| (&check.result, check.expires_at > now)) {
        Some((SshCheckResult::Waiting, true)) => SshCheckDecision::Wait,
        _ => SshCheckDecision::Begin,
    }
}

/// A node may only wait for what was asked about its own connection.
fn is_of(check: &SshCheck, asked: &SshCheckRequest) -> bool {
    (check.source, check.target, &check.local_user) == (asked.source, asked.target, &asked.local_user)
}

/// The rule of the policy in force that wants this connection to be checked.
fn rule(atlas: &Atlas, asked: &SshCheckRequest) -> Option<(CheckPeriod, SshRule)> {
    let source: &Arc<Node> = atlas.state().node(asked.source)?;
    let compiled = atlas.compiled_policy();
    let period = compiled.ssh_check_period(asked.source.0, asked.target.0, &asked.local_user)?;
    let addresses = [source.ipv4.map(Into::into), source.ipv6.map(Into::into)];
    let comes_from = |rule: &&SshRule| addresses.iter().flatten().any(|address| rule.principals.contains(address));
    let rules = compiled.ssh(asked.target.0);
    // A rule for other local users may ask for no recording.
    let mut checks = rules.iter().filter(|rule| rule.check && rule.allows_login_as(&asked.local_user));
    checks.find(comes_from).map(|rule| (period, rule.clone()))
}

async fn begin(control: &Arc<Control>, state: &State, asked: &SshCheckRequest) -> ControlResponse {
    let command = Command::BeginSshCheck {
        id: keys::random_text(&control.entropy, ID_LETTERS),
        source: asked.source,
        target: asked.target,
        local_user: asked.local_user.clone(),
    };
    // The target asks, but the source causes it: one source must not use up a server's limit.
    let charge = Charge::To(Activity::SshCheck, Source::Node(asked.source));
    let id = match control.propose_for(&control.name, charge, command).await.map(|applied| applied.answer) {
        Ok(Ok(Outcome::SshCheck(id))) => id,
        Ok(other) => {
            tracing::error!(?other, "unexpected outcome for an SSH check");
            return error_response(StatusCode::INTERNAL_SERVER_ERROR, &codes::INTERNAL, "cannot start the SSH check");
        }
        Err(NotWritten::Refused(refusal)) => return json(&reject(&format!("# {refusal} [{}]\r\n", refusal.code()))),
        Err(error @ NotWritten::Throttled(..)) => return error.response(),
        Err(error @ NotWritten::NoQuorum(_)) => {
            tracing::debug!(%error, "cannot start the SSH check");
            return error_response(
                StatusCode::SERVICE_UNAVAILABLE,
                &codes::NO_QUORUM,
                "the cluster cannot accept changes right now",
            );
        }
    };
    let url = format!("{}/auth/{id}", state.settings().server_url);
    let message = format!(
        "# This connection needs to be approved.\r\n# Open {url}\r\n# or run on a member: hsraft auth ssh approve {id}\r\n"
    );
    json(&delegate(asked, &id, message))
}

/// "Ask again, about this check." The host stands for "over the control connection".
fn delegate(asked: &SshCheckRequest, id: &str, message: String) -> SshAction {
    let mut query = url::form_urlencoded::Serializer::new(String::new());
    query.append_pair("local_user", &asked.local_user).append_pair("auth_id", id);
    let (source, target, query) = (asked.source, asked.target, query.finish());
    SshAction {
        message,
        hold_and_delegate: format!("https://unused/machine/ssh/action/{source}/to/{target}?{query}"),
        ..SshAction::default()
    }
}

fn reject(message: &str) -> SshAction {
    SshAction { reject: true, message: message.to_owned(), ..SshAction::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn questions_are_read() {
        let asked = read("/machine/ssh/action/7/to/9", "local_user=root&auth_id=abc").unwrap();
        assert_eq!((asked.source, asked.target, asked.local_user.as_str()), (NodeId(7), NodeId(9), "root"));
        assert_eq!(asked.check.as_deref(), Some("abc"));
        let again = delegate(&asked, "x y", String::new()).hold_and_delegate;
        let (path, query) = again.strip_prefix("https://unused").unwrap().split_once('?').unwrap();
        assert_eq!(read(path, query).unwrap(), SshCheckRequest { check: Some("x y".to_owned()), ..asked });
        for (path, query) in [
            ("/machine/ssh/action/7", ""),
            ("/machine/ssh/action/a/to/9", ""),
            ("/machine/ssh/action/7/to/9/x", ""),
            ("/machine/ssh/action/7/to/9", "local_user=a%0Ab"),
        ] {
            assert_eq!(read(path, query), None, "{path}?{query}");
        }
        assert_eq!(read("/machine/ssh/action/7/to/9", &format!("auth_id={}", "x".repeat(65))), None);
    }
}
