//! `POST /machine/map`: hands in what the client reports, and opens a session if it wants a map.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use http::{Request, Response, StatusCode, header};
use limits::{Source, throttle::Activity};
use state_machine::{Node, NodeReport, SessionId, State, codes};
use tailcfg::{MapRequest, MapRequestKind, Omission, from_client_json};
use tokio::sync::{Notify, mpsc};

use super::{
    CAPABILITY_VERSION_MIN, Control, NoisePeer,
    body::{Body, ControlResponse, empty, error_response, retry_after, with_type},
    proposals::{Charge, NotWritten, may_write},
    reports,
    session::Session,
    streams::OpenStream,
    too_old,
    wire::{EncodedFrame, FrameEncoding},
};

/// Between two attempts to commit what a client reported while the cluster has no leader.
const REPORT_AGAIN: Duration = Duration::from_secs(1);
/// After a node is admitted, for so long its update lets the older report of its stream go first.
const STREAM_REPORT_FIRST: Duration = Duration::from_millis(500);

/// Answers a map request.
pub async fn answer(control: &Arc<Control>, peer: NoisePeer, request: Request<Bytes>) -> ControlResponse {
    let authority = request.uri().authority().map(ToString::to_string).unwrap_or_default();
    let request: MapRequest = match from_client_json(&request.into_body()) {
        Ok(request) => request,
        Err(error) => {
            return error_response(
                StatusCode::BAD_REQUEST,
                &codes::CLIENT_UNREADABLE,
                format!("malformed map request: {error}"),
            );
        }
    };
    if request.version < CAPABILITY_VERSION_MIN {
        control.refused_clients.note(state_machine::findings::client_too_old(peer.source.to_canonical()));
        return too_old(request.version);
    }
    // Unauthenticated clients must not learn which node keys exist.
    let own = |state: &State| {
        state.node_by_key(&request.node_key).filter(|node| node.machine_key == peer.machine_key).cloned()
    };
    let node = match own(&control.cluster.latest()) {
        Some(node) => node,
        // Another member may have registered it a moment ago.
        None => match control.cluster.confirm().await.map(|state| own(&state)) {
            Ok(Some(node)) => node,
            // Clients in Rust ask without compression. They register anew when they hear this.
            Ok(None) if !request.wants_zstd() => {
                return error_response(StatusCode::NOT_FOUND, &codes::NOT_FOUND, "node not found");
            }
            Ok(None) => {
                return match request.kind() {
                    MapRequestKind::Stream | MapRequestKind::Once => deleted_node_map(control, &peer, &request),
                    // Refused, it would be said again for ever; when the client is in again, its stream says it.
                    MapRequestKind::Update => empty(StatusCode::OK),
                };
            }
            Err(_) => {
                let message = "this member does not know the node and cannot reach the other members; try again";
                return no_quorum(control, message);
            }
        },
    };
    peer.authenticated();
    if let Some(latency) = request.hostinfo.as_ref().and_then(|hostinfo| hostinfo.derp_latency) {
        control.metrics.derp_latency_seconds.observe(latency.as_secs_f64());
    }
    log_omissions(&node, &request);
    if request.kind() != MapRequestKind::Update
        && let Err(error) = control.charge(Charge::To(Activity::MapStream, Source::Node(node.id)), 0).await
    {
        return error.response();
    }
    match request.kind() {
        MapRequestKind::Update => update(control, &peer, &node, &request).await,
        MapRequestKind::Stream => stream(control, peer, node, request, &authority),
        MapRequestKind::Once => once(control, &node, &request).await,
    }
}

/// Whether the node advertises more routes than are stored.
fn has_many_routes(node: &Node) -> bool {
    Omission::all_in(&node.hostinfo.raw).iter().any(Omission::is_routes)
}

/// Once for each stream, and when a report first exceeds a limit.
fn log_omissions(node: &Node, request: &MapRequest) {
    if request.kind() == MapRequestKind::Stream || Omission::all_in(&node.hostinfo.raw).is_empty() {
        for omission in request.hostinfo.iter().flat_map(|hostinfo| Omission::all_in(&hostinfo.raw)) {
            tracing::warn!(node = %node.id, name = node.given_name, "{omission}");
        }
    }
}

/// Committed before it is answered: the client will not say it again.
async fn update(control: &Arc<Control>, peer: &NoisePeer, node: &Node, request: &MapRequest) -> ControlResponse {
    if control.drain.is_cancelled() {
        return leaving();
    }
    if !may_write(&control.cluster.latest(), node)
        && let Some(report) = reports::changed_fields(node, request)
        && let Err(response) = hold(control, peer, node, &report).await
    {
        return response;
    }
    let has_other_routes = |hostinfo: &tailcfg::Hostinfo| hostinfo.routable_ips != node.hostinfo.routable_ips;
    // Beyond the limit nothing is written, but reading such requests back to back would keep a core busy.
    if (request.hostinfo.as_ref().is_some_and(has_other_routes) || has_many_routes(node))
        && let Err(error) = control.charge(Charge::To(Activity::LearnedRoutes, Source::Node(node.id)), 0).await
    {
        return error.response();
    }
    let state = control.cluster.latest();
    let node = state.node(node.id).filter(|now| now.node_key == node.node_key).map_or(node, |now| now);
    let Some(report) = reports::changed_fields(node, request) else { return empty(StatusCode::OK) };
    match control.report(report).await {
        Ok(()) => empty(StatusCode::OK),
        Err(error) => not_written(control, &error),
    }
}

/// Keeps the update of a node that may not write, so that it is written as soon as the node is admitted.
async fn hold(control: &Control, peer: &NoisePeer, node: &Node, report: &NodeReport) -> Result<(), ControlResponse> {
    let (activity, source) = (Activity::ExcludedReport, Source::Node(node.id));
    // Endpoints change by themselves, but behind a new name there is a person.
    if node.suspended && report.hostname.is_some() {
        control.callers.throttle.note_excess(activity, source);
    }
    control.charge(Charge::To(activity, source), reports::weight(report)).await.map_err(|error| error.response())?;
    let admitted = tokio::time::timeout(control.limits.followup_hold, control.until_writable(node));
    match peer.leaving.run_until_cancelled(admitted).await {
        Some(Ok(())) => {
            tokio::time::sleep(STREAM_REPORT_FIRST).await;
            Ok(())
        }
        Some(Err(_)) => {
            let why = "the node is unapproved, suspended or expired, so its report is not stored";
            Err(retry_after(error_response(StatusCode::TOO_MANY_REQUESTS, &codes::THROTTLED, why), 1))
        }
        None => Err(leaving()),
    }
}

fn stream(
    control: &Arc<Control>,
    peer: NoisePeer,
    node: Arc<Node>,
    request: MapRequest,
    authority: &str,
) -> ControlResponse {
    if control.drain.is_cancelled() {
        return leaving();
    }
    // One frame in the channel, one in HTTP/2's hands: a client that does not read holds no more than that.
    let (frames, body) = mpsc::channel(1);
    let leaving = peer.leaving.child_token();
    let id = SessionId(control.entropy.u64());
    let node_changed = Arc::new(Notify::new());
    let open = OpenStream {
        link: peer.link.clone(),
        leaving: leaving.clone(),
        node_changed: node_changed.clone(),
        frames: (frames.downgrade(), coding(&request)),
    };
    let Some(entry) = control.streams.add(node.id, id, open) else {
        let message =
            "too many machines use this node's keys; stop tailscaled, delete tailscaled.state and log in again";
        return retry_after(
            error_response(StatusCode::TOO_MANY_REQUESTS, &codes::NODE_DUPLICATED, message),
            30 + control.entropy.below(30),
        );
    };
    let session = Session {
        control: control.clone(),
        node: node.id,
        id,
        node_key: node.node_key,
        entry,
        coding: coding(&request),
        frames,
        leaving: leaving.clone(),
        link: peer.link,
        node_changed,
    };
    let mut report = reports::changed_fields(&node, &request);
    if let Some(url) = super::login_url::changed(control, &node, authority) {
        let empty = NodeReport { node: node.id, node_key: node.node_key, ..NodeReport::default() };
        report.get_or_insert(empty).login_url = Some(url);
    }
    if let Some(report) = report {
        // The stream does not wait: maps are served while the cluster has no leader.
        let control = control.clone();
        control.clone().tasks.spawn(async move {
            let is_admitted = may_write(&control.cluster.latest(), &node);
            if !is_admitted && leaving.run_until_cancelled(control.until_writable(&node)).await.is_none() {
                return;
            }
            while control.report(report.clone()).await.is_err() {
                tokio::select! { biased;
                    () = leaving.cancelled() => return,
                    () = tokio::time::sleep(REPORT_AGAIN) => {}
                }
                // An update of the client came in between: what the stream began with is old by now.
                if !control.cluster.latest().node(node.id).is_some_and(|now| reported_alike(now, &node)) {
                    return;
                }
            }
        });
    }
    control.tasks.spawn(session.run());
    frames_of(body)
}

fn reported_alike(one: &Node, other: &Node) -> bool {
    let reported =
        |node: &Node| (node.node_key, node.disco_key, node.home_derp, node.capability_version, node.lock_head);
    reported(one) == reported(other) && one.endpoints == other.endpoints && one.hostinfo == other.hostinfo
}

fn frames_of(body: mpsc::Receiver<EncodedFrame>) -> ControlResponse {
    let mut answer = Response::new(Body::frames(body));
    answer.headers_mut().insert(header::CONTENT_TYPE, header::HeaderValue::from_static("application/json"));
    answer
}

/// The client's node was deleted while it was away. Refused, it would ask for ever without a word to anybody; with a key
/// that has expired it asks for a login. The stream stays open for a while, or the client would come back at once; it ends
/// when the node is brought back.
fn deleted_node_map(control: &Arc<Control>, peer: &NoisePeer, request: &MapRequest) -> ControlResponse {
    let map = netmap::unknown_node_map(&control.atlas.borrow(), peer.machine_key, request.node_key, &control.moment());
    let Ok(frame) = coding(request).frame(&map) else {
        return error_response(StatusCode::INTERNAL_SERVER_ERROR, &codes::INTERNAL, "cannot serialize the network map");
    };
    let (frames, body) = mpsc::channel(1);
    let (leaving, time_limit) = (peer.leaving.clone(), control.limits.keep_alive * 2);
    let (mut atlas, machine_key, node_key) = (control.atlas.clone(), peer.machine_key, request.node_key);
    let is_back = move |state: &State| state.node_by_key(&node_key).is_some_and(|node| node.machine_key == machine_key);
    let undeleted = async move {
        while !is_back(atlas.borrow_and_update().state()) && atlas.changed().await.is_ok() {
            // Strangers can hold such streams, and must not add to the cost of each change.
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    };
    control.tasks.spawn(async move {
        if frames.send(frame.into()).await.is_ok() {
            tokio::select! { biased;
                () = leaving.cancelled() => {}
                () = frames.closed() => {}
                () = undeleted => {}
                () = tokio::time::sleep(time_limit) => {}
            }
        }
    });
    frames_of(body)
}

async fn once(control: &Arc<Control>, node: &Node, request: &MapRequest) -> ControlResponse {
    if let Some(report) = reports::changed_fields(node, request)
        && let Err(error) = control.report(report).await
    {
        return not_written(control, &error);
    }
    let revision = control.cluster.latest().revision();
    let atlas = crate::control::atlas::wait_for_revision(&mut control.atlas.clone(), revision).await;
    let map = atlas.and_then(|atlas| netmap::full_map(&atlas, node.id, &control.moment()));
    match map.map(|map| coding(request).frame(&map)) {
        Some(Ok(frame)) => with_type(StatusCode::OK, "application/json", frame),
        Some(Err(_)) => {
            error_response(StatusCode::INTERNAL_SERVER_ERROR, &codes::INTERNAL, "cannot serialize the network map")
        }
        None => error_response(StatusCode::NOT_FOUND, &codes::NOT_FOUND, "node not found"),
    }
}

fn coding(request: &MapRequest) -> FrameEncoding {
    if request.wants_zstd() { FrameEncoding::Zstd } else { FrameEncoding::Plain }
}

/// A client's own backoff begins with milliseconds and grows to 30 seconds, which delays it when the quorum returns.
fn no_quorum(control: &Control, why: impl std::fmt::Display) -> ControlResponse {
    retry_after(error_response(StatusCode::SERVICE_UNAVAILABLE, &codes::NO_QUORUM, why), 1 + control.entropy.below(5))
}

fn not_written(control: &Control, error: &NotWritten) -> ControlResponse {
    match error {
        NotWritten::NoQuorum(why) => no_quorum(control, why),
        other => other.response(),
    }
}

/// Without `Retry-After`: the client should go to another member at once.
fn leaving() -> ControlResponse {
    let why = "this member is shutting down; try another member";
    error_response(StatusCode::SERVICE_UNAVAILABLE, &codes::STOPPED, why)
}
