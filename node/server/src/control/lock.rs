//! `GET /machine/tka/…`: the requests of `tailscale lock`, and of clients that follow the lock.
//!
//! Each request may arrive at another member, so nothing is remembered here between two of them.

pub(super) mod registration;
pub(super) mod reminder;

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use http::{Request, StatusCode};
use limits::{Source, body::BodyLimit, offload::Queue, throttle::Activity};
use serde_json::{Value, json};
use state_machine::{
    Command, Node, Outcome, Refusal, State,
    codes::{self, ErrorCode},
    tailnet_lock::{self, UpdateHash},
};
use tailcfg::{Blob, LockRequest};

use super::{
    Control, NoisePeer,
    body::{self, ControlResponse, error_response},
    proposals::{Charge, NotWritten},
};

pub(super) const PREFIX: &str = "/machine/tka/";

/// `init/finish` has 250 bytes for each node; the signatures of 20,000 fit into one log entry. Clients wait a minute.
const INIT_BYTES_MAX: usize = 5 << 20;
pub(super) const INIT_LIMIT: BodyLimit = BodyLimit { bytes: INIT_BYTES_MAX, time: Duration::from_secs(50) };
const NODES_MAX: usize = 20_000;
const LATE_INIT_WAIT: Duration = Duration::from_secs(40);
/// A client uses no new map while it waits for its answer.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(3);

static VERIFICATION: Queue = Queue::new();

struct Failure(StatusCode, &'static ErrorCode, String);

impl From<tailnet_lock::Error> for Failure {
    fn from(error: tailnet_lock::Error) -> Failure {
        Refusal::from(error).into()
    }
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Failure {
        Failure(StatusCode::CONFLICT, refusal.code(), refusal.to_string())
    }
}

impl From<NotWritten> for Failure {
    fn from(error: NotWritten) -> Failure {
        match error {
            NotWritten::Refused(refusal) => refusal.into(),
            NotWritten::Throttled(..) => Failure(StatusCode::TOO_MANY_REQUESTS, &codes::THROTTLED, error.to_string()),
            NotWritten::NoQuorum(why) => {
                let text = format!("{why}; check tailscale lock status before you try again");
                Failure(StatusCode::SERVICE_UNAVAILABLE, &codes::NO_QUORUM, text)
            }
        }
    }
}

fn refused(why: impl std::fmt::Display) -> Failure {
    Failure(StatusCode::CONFLICT, &codes::LOCK_REFUSED, format!("tailnet lock: {why}"))
}

pub async fn answer(control: &Control, peer: NoisePeer, path: &str, request: Request<Bytes>) -> ControlResponse {
    // The client may already know what this member has not applied yet.
    let confirmed = tokio::time::timeout(CONFIRM_TIMEOUT, control.cluster.confirm()).await;
    let state = confirmed.ok().and_then(Result::ok).unwrap_or_else(|| control.cluster.latest());
    // The error could quote a secret.
    let Ok(request) = serde_json::from_slice::<LockRequest>(&request.into_body()) else {
        return error_response(StatusCode::BAD_REQUEST, &codes::CLIENT_UNREADABLE, "malformed request");
    };
    let Some(node) = state.node_by_key(&request.node_key).filter(|node| node.machine_key == peer.machine_key) else {
        return error_response(StatusCode::NOT_FOUND, &codes::NOT_FOUND, "node not found");
    };
    peer.authenticated();
    let by = peer.actor(node.id);
    match (Handler { control, state: &state, node, by }).answer(&path[PREFIX.len()..], request).await {
        Ok(reply) => body::json(&reply),
        Err(Failure(status, code, text)) => error_response(status, code, text),
    }
}

struct Handler<'a> {
    control: &'a Control,
    state: &'a State,
    node: &'a Node,
    by: String,
}

impl Handler<'_> {
    async fn answer(&self, path: &str, request: LockRequest) -> Result<Value, Failure> {
        let node = self.node.id;
        match path {
            "init/begin" => self.begin(request.genesis).await,
            "init/finish" if !request.support_disablement.is_empty() => Err(refused(
                "a member that knew a disablement secret could disable the lock; run the command again without \
                 --gen-disablement-for-support",
            )),
            "init/finish" => self.finish(request.signatures.into_values().collect()).await,
            "bootstrap" if request.head.is_empty() => Ok(json!({ "GenesisAUM": self.state.enabled_lock()?.start() })),
            "bootstrap" => {
                let secret = self.state.disablement_secret(&request.head.parse()?).ok_or_else(unknown_lock)?;
                Ok(json!({ "DisablementSecret": secret }))
            }
            "sync/offer" => {
                let chain = self.state.enabled_lock()?;
                let known: Result<Vec<_>, _> =
                    request.ancestors.iter().chain([&request.head]).map(|it| it.parse()).collect();
                let offer = chain.offer(known?).ok_or_else(unknown_lock)?;
                Ok(json!({ "Head": chain.head(), "Ancestors": offer.ancestors, "MissingAUMs": offer.missing }))
            }
            "sync/send" => self.update(request).await,
            "sign" => self.write(Command::SignNode { node, signature: request.signature }).await,
            "affected-sigs" => Ok(json!({ "Signatures": self.state.signatures_by(&request.key_id, self.node)? })),
            "disable" => self.disable(request.head.parse()?, request.disablement_secret).await,
            _ => Err(Failure(StatusCode::NOT_FOUND, &codes::NOT_SERVED, "no such path".into())),
        }
    }

    async fn begin(&self, genesis: Blob) -> Result<Value, Failure> {
        if self.state.nodes().len() > NODES_MAX {
            return Err(refused(format_args!("it can be initialized for at most {NODES_MAX} nodes")));
        }
        self.write(Command::BeginLock { node: self.node.id, genesis }).await?;
        let entry = |node: &Arc<Node>| {
            let rotation_key = (!node.nl_key.is_zero()).then(|| Blob::from(node.nl_key.0));
            json!({ "NodeID": node.id.0, "NodePublic": node.node_key, "RotationPubkey": rotation_key })
        };
        // A node that awaits approval would need only a member's word to get in.
        let state = self.control.cluster.latest();
        Ok(
            json!({ "NeedSignatures": Vec::from_iter(state.nodes().values().filter(|node| !node.unapproved).map(entry)) }),
        )
    }

    /// The client prints its disablement secrets only after a success, so a write that is late must not look like a failure.
    async fn finish(&self, signatures: Vec<Blob>) -> Result<Value, Failure> {
        let own = self
            .state
            .pending_genesis()
            .filter(|_| self.state.lock_initiator().is_some_and(|it| it.id == self.node.id));
        let result = self.write(Command::EnableLock { node: self.node.id, signatures }).await;
        let (Err(Failure(StatusCode::SERVICE_UNAVAILABLE, ..)), Some(genesis)) = (&result, own) else { return result };
        let mut states = self.control.cluster.watch();
        let enabled = states.wait_for(|state| state.lock().is_some_and(|chain| chain.contains(&genesis)));
        if matches!(tokio::time::timeout(LATE_INIT_WAIT, enabled).await, Ok(Ok(_))) { Ok(json!({})) } else { result }
    }

    async fn update(&self, LockRequest { head, updates, interactive, .. }: LockRequest) -> Result<Value, Failure> {
        let chain = self.state.enabled_lock()?;
        // A client that has just changed to this chain still sends the branch that it has left.
        let has_news = interactive || !chain.contains(&head.parse()?);
        let Some(last) = updates.last().filter(|_| has_news).map(|update| UpdateHash::of(update)) else {
            return Ok(json!({ "Head": chain.head() }));
        };
        self.write(Command::UpdateLock { node: self.node.id, updates, at_head: interactive }).await?;
        // The client would take a later head for a failure.
        Ok(json!({ "Head": last }))
    }

    async fn disable(&self, head: UpdateHash, secret: Blob) -> Result<Value, Failure> {
        self.state.active_node(self.node.id)?;
        self.control.charge(Charge::To(Activity::Disablement, Source::Everybody), 0).await?;
        let value = VERIFICATION.run(|| tailnet_lock::disablement_value(&secret)).await?;
        self.write(Command::DisableLock { node: self.node.id, head, secret, value }).await
    }

    /// Tries the command first, so that nothing invalid or superfluous enters the log. Signatures take long to verify.
    async fn write(&self, command: Command) -> Result<Value, Failure> {
        let state = self.control.cluster.latest();
        if VERIFICATION.run(|| self.control.preview(&state, &command)).await? == Outcome::Unchanged {
            return Ok(json!({}));
        }
        // Any node can begin a lock, while the other commands need a trusted key.
        let charge = match command {
            Command::BeginLock { .. } => Charge::to_node(self.node),
            _ => Charge::To(Activity::Signature, Source::Node(self.node.id)),
        };
        self.control.propose_previewed(&self.by, charge, command).await?;
        Ok(json!({}))
    }
}

fn unknown_lock() -> Failure {
    refused("the server does not know the lock that this node enforces; see: hsraft nodes lock status")
}
