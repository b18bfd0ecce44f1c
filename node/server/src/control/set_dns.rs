//! `/machine/set-dns`: a node proves its name to a certificate authority (`tailscale cert`).

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use http::{Request, StatusCode};
use limits::{Source, throttle::Activity};
use serde_json::json;
use state_machine::{Command, NodeCertificateMode, Refusal, Revision, State, TextRecord, codes};
use tailcfg::{SetDnsRequest, from_client_json};

use super::{
    Control, NoisePeer,
    body::{ControlResponse, error_response, json as json_answer},
    proposals::{Charge, NotWritten},
};

/// A record that is answered by members: so long the last of them may lag. The authority asks any of them.
const SPREAD: Duration = Duration::from_secs(5);
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// A record that a DNS server has to take. Clients would wait longer; people would not.
const ELSEWHERE: Duration = Duration::from_secs(25);

/// Answers when the record is visible in DNS.
pub async fn answer(control: &Arc<Control>, peer: NoisePeer, request: Request<Bytes>) -> ControlResponse {
    let body = request.into_body();
    let Ok(asked) = from_client_json::<SetDnsRequest>(&body) else {
        return error_response(
            StatusCode::BAD_REQUEST,
            &codes::CLIENT_UNREADABLE,
            "malformed request for a TXT record",
        );
    };
    let check =
        |state: &State| state.text_record(&peer.machine_key, &asked.node_key, &asked.name, &asked.value).map(|_| ());
    // What is refused is not written to the log. It may be this member that does not know of a renaming yet.
    let state = control.state_with(|state| check(state).is_ok()).await;
    if state.settings().node_certificates.is_off() {
        let message = "certificates for nodes are not enabled on this server; see cluster.cert_dns in its \
                       configuration";
        return error_response(StatusCode::NOT_IMPLEMENTED, &codes::NOT_SERVED, message);
    }
    if state.node_by_key(&asked.node_key).is_some_and(|node| node.machine_key == peer.machine_key) {
        peer.authenticated();
    }
    if asked.kind != "TXT" {
        return error_response(StatusCode::BAD_REQUEST, &codes::INVALID, "only TXT records can be set");
    }
    if let Err(refusal) = check(&state) {
        return refused(&refusal);
    }
    let command = Command::SetTextRecord {
        machine_key: peer.machine_key,
        node_key: asked.node_key,
        name: asked.name.clone(),
        value: asked.value.clone(),
    };
    let source = state.node_by_key(&asked.node_key).map_or(peer.address(), |node| Source::Node(node.id));
    let revision = match control.propose_for(&control.name, Charge::To(Activity::NodeWrite, source), command).await {
        Ok(applied) => applied.revision,
        Err(NotWritten::Refused(refusal)) => return refused(&refusal),
        Err(error @ NotWritten::Throttled(..)) => return error.response(),
        Err(error @ NotWritten::NoQuorum(_)) => {
            tracing::debug!(%error, "cannot set a TXT record");
            let message = "the cluster cannot accept changes right now";
            return error_response(StatusCode::SERVICE_UNAVAILABLE, &codes::NO_QUORUM, message);
        }
    };
    let seen = async {
        match state.settings().node_certificates {
            NodeCertificateMode::Updated => acknowledged(control, &asked).await,
            NodeCertificateMode::Answered | NodeCertificateMode::Off => spread(control, revision).await,
        }
    };
    tokio::select! { biased;
        () = peer.leaving.cancelled() => {
            let why = "this member is shutting down; try another member";
            error_response(StatusCode::SERVICE_UNAVAILABLE, &codes::STOPPED, why)
        }
        seen = seen => match seen {
            true => json_answer(&json!({})),
            false => {
                let message = "the DNS server did not accept the record in time; see the leader's log";
                error_response(StatusCode::GATEWAY_TIMEOUT, &codes::CERT_DNS_SILENT, message)
            }
        },
    }
}

/// Until every member would answer with it; one that lags is not waited for longer.
async fn spread(control: &Control, revision: Revision) -> bool {
    let spread = async {
        while !control.cluster.all_have(revision) {
            tokio::time::sleep(LOOK_EVERY).await;
        }
    };
    if tokio::time::timeout(SPREAD, spread).await.is_err() {
        tracing::warn!("some members do not have the TXT record yet; responding to the node anyway");
    }
    true
}

/// Until the DNS server has it; false: it does not take it.
async fn acknowledged(control: &Control, asked: &SetDnsRequest) -> bool {
    let key = TextRecord::key(&asked.name.trim_end_matches('.').to_ascii_lowercase(), &asked.value);
    let mut states = control.cluster.watch();
    let known = states.wait_for(|state| state.text_records().get(&key).is_none_or(|record| record.acknowledged));
    match tokio::time::timeout(ELSEWHERE, known).await {
        Ok(Ok(state)) => state.text_records().contains_key(&key),
        _ => false,
    }
}

fn refused(refusal: &Refusal) -> ControlResponse {
    let status = match refusal {
        Refusal::NotFound { .. } => StatusCode::NOT_FOUND,
        Refusal::WrongMachine | Refusal::NameNotOwn { .. } => StatusCode::FORBIDDEN,
        Refusal::TooManyRecords { .. } => StatusCode::TOO_MANY_REQUESTS,
        Refusal::LevelTooLow { .. } => StatusCode::SERVICE_UNAVAILABLE,
        _ => StatusCode::BAD_REQUEST,
    };
    error_response(status, refusal.code(), refusal)
}
