//! `/machine/relay/…`: admits relay hosts, and tells them who may connect.
//!
//! A host is known by the key of its Noise connection. At every other path, that key is a stranger's.

pub mod protocol;
mod reach;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use bytes::Bytes;
use http::{Request, Response, StatusCode};
use limits::{Source, throttle::Activity};
use protocol::*;
use sha2::{Digest, Sha256};
use state_machine::{Command, Refusal, RelayEndpoint, RelayHost, RelayReport, State, codes};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep, timeout, timeout_at},
};

use super::{
    Control, NoisePeer,
    body::{Body, ControlResponse, error_response, json},
    proposals::{Charge, NotWritten},
    rounds::changed,
    wire::EncodedFrame,
};

const UPDATE_GAP: Duration = Duration::from_millis(100);

type Answer = Result<ControlResponse, ControlResponse>;

pub async fn answer(control: &Arc<Control>, peer: NoisePeer, path: &str, request: Request<Bytes>) -> ControlResponse {
    let malformed = |_| error_response(StatusCode::BAD_REQUEST, &codes::CLIENT_UNREADABLE, "malformed request");
    let answer = async {
        let body = request.into_body();
        // A member that lags would admit revoked nodes, or tell a new host that it was deleted.
        let state = control.cluster.confirm().await.map_err(unavailable)?;
        match path {
            JOIN => join(control, &peer, &state, serde_json::from_slice(&body).map_err(malformed)?).await,
            FOLLOW => follow(control, peer, &state, serde_json::from_slice(&body).map_err(malformed)?).await,
            _ => Err(error_response(StatusCode::NOT_FOUND, &codes::NOT_SERVED, "no such path")),
        }
    };
    answer.await.unwrap_or_else(|refusal| refusal)
}

async fn join(control: &Control, peer: &NoisePeer, state: &State, request: JoinRequest) -> Answer {
    let (token_sha256, key) = (Sha256::digest(request.secret).into(), peer.machine_key);
    let name = state.relay_host_for(&token_sha256, &key).map_err(refused)?.name.clone();
    if let Some((address, stun_port, report)) = request.endpoint {
        let endpoint = RelayEndpoint { key, address, stun_port, report };
        reach::check(control, &endpoint).await.map_err(|why| {
            error_response(StatusCode::CONFLICT, &codes::START_ADDRESS_UNREACHABLE, why + "; the token was not used")
        })?;
        let charge = Charge::To(Activity::Login, peer.address());
        propose(control, peer, &name, charge, Command::JoinRelayHost { token_sha256, endpoint }).await?;
    }
    Ok(json(&JoinReply { name, source: peer.source.to_canonical() }))
}

async fn follow(control: &Arc<Control>, peer: NoisePeer, state: &State, report: RelayReport) -> Answer {
    let key = peer.machine_key;
    let host = state.relay_host_by_key(&key).ok_or_else(|| {
        let text =
            "the cluster does not have this relay host; to add it again, run on a member: hsraft cluster relays create NAME";
        error_response(StatusCode::GONE, &codes::START_REMOVED, text)
    })?;
    if host.joined.as_ref().is_some_and(|known| known.report != report) {
        let charge = Charge::To(Activity::RelayReport, Source::RelayHost(host.region_id));
        propose(control, &peer, &host.name, charge, Command::ReportRelayHost { key, report }).await?;
    }
    let (frames, body) = mpsc::channel(1);
    control.tasks.spawn(peer.leaving.clone().run_until_cancelled_owned(send_updates(control.clone(), peer, frames)));
    Ok(Response::new(Body::frames(body)))
}

/// Ends when this member may be out of date, so that the host looks for another.
async fn send_updates(control: Arc<Control>, peer: NoisePeer, frames: mpsc::Sender<EncodedFrame>) -> Option<()> {
    let (mut states, mut sent, mut sent_info) = (control.cluster.watch(), Arc::default(), None);
    let mut heartbeat_at = Instant::now();
    while control.cluster.quorum().can_commit() && control.cluster.behind_for() < raft::STALE_AFTER {
        let state = states.borrow_and_update().clone();
        let host = state.relay_host_by_key(&peer.machine_key)?;
        let info = cluster_info(&state, host);
        let cluster = (sent_info.as_ref() != Some(&info)).then(|| info.clone());
        let update = Update { cluster, ..changed_keys(&sent, &state) };
        let is_news = update.cluster.is_some() || !update.admitted.is_empty() || !update.revoked.is_empty();
        if is_news || Instant::now() >= heartbeat_at {
            let line = if is_news { serde_json::to_string(&update).ok()? } else { String::new() } + "\n";
            peer.link.sending_frame();
            timeout(control.limits.stalled_client, frames.send(Bytes::from(line).into())).await.ok()?.ok()?;
            control.cluster.report_relay_host(host.region_id);
            heartbeat_at = Instant::now() + HEARTBEAT;
        }
        (sent, sent_info) = (state, Some(info));
        sleep(UPDATE_GAP).await;
        timeout_at(heartbeat_at, states.changed()).await.unwrap_or(Ok(())).ok()?;
    }
    None
}

fn changed_keys(old: &State, new: &State) -> Update {
    let (rows, expiries) = (changed(old.nodes(), new.nodes()), changed(old.expired(), new.expired()));
    let nodes = rows.chain(expiries).flat_map(|id| [old.node(id), new.node(id)]).flatten();
    let keys = BTreeSet::from_iter(nodes.map(|node| node.node_key));
    let only_in = |one: &State, other: &State| {
        keys.iter().filter(|key| one.admits_to_relays(key) && !other.admits_to_relays(key)).map(KeyHash::of).collect()
    };
    Update { admitted: only_in(new, old), revoked: only_in(old, new), cluster: None }
}

fn cluster_info(state: &State, host: &RelayHost) -> ClusterInfo {
    let url = &state.settings().server_url;
    let own = state.active_members().filter_map(|member| match member.client_url.as_str() {
        "" => {
            let peer = member.peer_address.parse::<std::net::SocketAddr>().ok().map(|address| address.ip());
            Some(MemberAddress { url: url.clone(), ip: Some(member.addresses.first().copied().or(peer)?) })
        }
        own => Some(MemberAddress { url: own.to_owned(), ip: None }),
    });
    let members = [MemberAddress { url: url.clone(), ip: None }].into_iter().chain(own).collect();
    ClusterInfo { pin: host.joined.as_ref().map(|it| it.report.pin), members }
}

async fn propose(
    control: &Control,
    peer: &NoisePeer,
    name: &str,
    charge: Charge,
    command: Command,
) -> Result<(), ControlResponse> {
    let by = format!("relay host {name} from {}", peer.source);
    control.propose_for(&by, charge, command).await.map(drop).map_err(|error| match error {
        NotWritten::Refused(refusal) => refused(refusal),
        NotWritten::Throttled(..) => error_response(StatusCode::TOO_MANY_REQUESTS, &codes::TOO_OFTEN, error),
        NotWritten::NoQuorum(why) => unavailable(why),
    })
}

fn unavailable(error: impl std::fmt::Display) -> ControlResponse {
    error_response(StatusCode::SERVICE_UNAVAILABLE, &codes::NO_QUORUM, error)
}

fn refused(refusal: Refusal) -> ControlResponse {
    error_response(StatusCode::FORBIDDEN, &codes::START_TOKEN, refusal)
}
