//! `POST /machine/register`: login, logout, and waiting for approval.
//!
//! What needs nothing written is answered from the state: clients repeat their registration with every start.

mod plan;

use std::sync::Arc;

use api::key_format;
use bytes::Bytes;
use http::{Request, StatusCode};
use limits::{
    Source,
    throttle::{Activity, REFUSAL_DELAY},
};
use plan::{
    LoginProgress, RegistrationPlan, followed_login, is_authorized, must_be_certain, plan, progress, timestamp,
};
use state_machine::{
    ClientRegistration, Command, LoginId, NodeId, Outcome, Refusal, State,
    codes::{self, ErrorCode},
};
use tailcfg::{Login, RegisterRequest, RegisterResponse, User, from_client_json};

use super::{
    CAPABILITY_VERSION_MIN, Control, NoisePeer,
    body::{ControlResponse, error_response, json},
    lock::registration as lock,
    proposals::{Charge, NotWritten},
    reports::hostinfo_from_wire,
    too_old_text,
};

/// What a login's id starts with, as scripts around Headscale expect it.
const LOGIN_TAG: &str = api::key_format::LOGIN;
const LOGIN_ID_LENGTH: usize = 24;

/// What a registration comes to.
enum Reply {
    /// A refusal is one too, because clients show only the error of a 200.
    Body(RegisterResponse),
    /// The link to this login, which depends on the client's URL.
    OpenLogin(LoginId),
    /// The client tries again.
    Failure(ControlResponse),
}

/// Answers a registration, and counts it.
pub async fn answer(control: &Arc<Control>, peer: NoisePeer, request: Request<Bytes>) -> ControlResponse {
    let authority = request.uri().authority().map(ToString::to_string).unwrap_or_default();
    let (result, response) = match register(control, peer, request).await {
        Reply::Body(body) if !body.error.is_empty() => ("refused", json(&body)),
        Reply::Body(body) if body.node_key_expired => ("expired", json(&body)),
        Reply::Body(body) => ("accepted", json(&body)),
        Reply::OpenLogin(login) => {
            let (state, urls) = (control.cluster.latest(), (&control.urls[..], control.is_self_signed));
            let auth_url = super::login_url::link(&state.settings().server_url, urls, &authority, &login);
            ("login", json(&RegisterResponse { auth_url, ..RegisterResponse::default() }))
        }
        Reply::Failure(response) => ("error", response),
    };
    control.metrics.registrations.with_label_values(&[result]).inc();
    response
}

async fn register(control: &Arc<Control>, peer: NoisePeer, request: Request<Bytes>) -> Reply {
    let mut request: RegisterRequest = match from_client_json(&request.into_body()) {
        Ok(request) => request,
        Err(error) => {
            return failure(
                StatusCode::BAD_REQUEST,
                &codes::CLIENT_UNREADABLE,
                format!("malformed registration: {error}"),
            );
        }
    };
    // Go sets the field after it has signed; what the handshake said counts where it is missing.
    let version = if request.version == 0 { peer.version } else { request.version };
    if version < CAPABILITY_VERSION_MIN {
        control.refused_clients.note(state_machine::findings::client_too_old(peer.source.to_canonical()));
        return registration_error(&codes::CLIENT_TOO_OLD, too_old_text(version));
    }
    if request.node_key.is_zero() {
        return failure(StatusCode::BAD_REQUEST, &codes::CLIENT_UNREADABLE, "a registration requires a NodeKey");
    }
    let decide =
        |state: &State| plan(state, control.now(), peer.machine_key, &request, followed_login(&request.followup));
    let mut state = control.cluster.latest();
    let mut planned = decide(&state);
    let is_new_key = state.node_by_key(&request.node_key).is_none();
    // A key or a node may have been signed a moment ago.
    if must_be_certain(&planned, &state) || (is_new_key && state.is_lock_allowed()) {
        state = control.cluster.confirm().await.unwrap_or(state);
        planned = decide(&state);
    }
    lock::learn_rotation_key(control, &state, peer.machine_key, &request);
    // A client makes a new key only once for each attempt, so it gets its signature together with the expiry.
    let old_key = match &planned {
        RegistrationPlan::Expired => Some(request.node_key),
        RegistrationPlan::StartLogin | RegistrationPlan::WithKey { .. } => {
            (is_new_key && request.node_key_signature.is_empty()).then_some(request.old_node_key)
        }
        _ => None,
    };
    let renewal = old_key.map(|key| lock::to_renew(&state, peer.machine_key, &key, &request));
    if let Some(node_key_signature) = renewal.filter(|signature| !signature.is_empty()) {
        return Reply::Body(RegisterResponse { node_key_signature, ..key_expired() });
    }
    request.node_key_signature = match lock::signature(&state, peer.machine_key, &request) {
        Ok(signature) => signature,
        Err(refusal) => return refused(&refusal),
    };
    let key_refused = async |refusal: Refusal| {
        control.refused_keys.record(&peer, request.auth_key().unwrap_or_default(), &refusal);
        // Only the refusal is delayed: at the same address, a valid key must still work and a wrong one be explained.
        if control.callers.throttle.try_pass(Activity::RefusedRegistration, peer.address()).is_err() {
            tokio::time::sleep(REFUSAL_DELAY).await;
        }
        refused(&refusal)
    };
    match planned {
        // For a known node this begins no login; it stores the signature of a signed auth key.
        RegistrationPlan::Known(_) if !request.node_key_signature.is_empty() => {
            begin(control, &peer, &request, version).await
        }
        RegistrationPlan::Known(node) => {
            peer.authenticated();
            registered(&state, node)
        }
        RegistrationPlan::Expired => Reply::Body(key_expired()),
        RegistrationPlan::WrongMachine => {
            let message =
                "node exists with a different machine key; to register a new node, run: tailscale up --force-reauth";
            registration_error(&codes::WRONG_MACHINE, message)
        }
        RegistrationPlan::InvalidKey if request.auth_key().is_some_and(is_client_secret) => {
            let message = "this is an OAuth client secret; to use it as an auth key, write it as \
                           tskey-client-…?baseURL=https://SERVER and pass --advertise-tags";
            registration_error(&codes::KEY_UNKNOWN, message)
        }
        RegistrationPlan::InvalidKey => key_refused(Refusal::KeyUnknown).await,
        RegistrationPlan::WithKey { prefix, secret_sha256 } => {
            upgrade_key_hash(control, &peer, &state, &prefix, &request).await;
            let client = registration(control, &peer, &request, version);
            let by = key_actor(&peer, &prefix);
            let key = control.state_with(|state| state.pre_auth_key_by_prefix(&prefix).is_some()).await;
            let charge = match (key.node_by_key(&request.node_key), key.pre_auth_key_by_prefix(&prefix)) {
                (Some(node), _) => Charge::to_node(node),
                (None, Some(key)) => Charge::To(Activity::Registration, Source::PreAuthKey(key.id)),
                (None, None) => Charge::To(Activity::RefusedRegistration, peer.address()),
            };
            match propose(control, &by, charge, Command::RegisterWithKey { client, prefix, secret_sha256 }).await {
                Ok(response) => response,
                Err(refusal) => key_refused(refusal).await,
            }
        }
        RegistrationPlan::Propose(command) => match state.node_by_key(&request.node_key) {
            Some(node) => propose(control, &peer.actor(node.id), Charge::to_node(node), command)
                .await
                .unwrap_or_else(|refusal| refused(&refusal)),
            None => Reply::Body(key_expired()),
        },
        RegistrationPlan::StartLogin => begin(control, &peer, &request, version).await,
        RegistrationPlan::AwaitLogin(login) => wait(control, &peer, &request, version, login).await,
    }
}

/// Clients trade such a secret for a key, when they know it for one; then it does not come here.
fn is_client_secret(text: &str) -> bool {
    [api::secrets::OAUTH_CLIENT, api::secrets::TAILSCALE_OAUTH_CLIENT].iter().any(|kind| text.starts_with(kind))
}

/// A key as the audit log names it.
fn key_actor(peer: &NoisePeer, prefix: &str) -> String {
    format!("pre-auth key {prefix} from {}", peer.source.to_canonical())
}

/// An imported key has a slow hash; after its first use the cluster stores a fast one.
async fn upgrade_key_hash(control: &Control, peer: &NoisePeer, state: &State, prefix: &str, request: &RegisterRequest) {
    let Some(key) = state.pre_auth_key_by_prefix(prefix) else { return };
    let Some(hash) = key.bcrypt.as_ref().filter(|_| key.secret_sha256 == [0; 32]) else { return };
    let Some((_, secret)) = request.auth_key().and_then(|text| key_format::split(key_format::AUTH, text)) else {
        return;
    };
    if limits::slow_hash::verify(secret, hash).await {
        let secret_sha256 = key_format::hash(secret);
        let command = Command::LearnPreAuthKey { prefix: prefix.to_owned(), secret_sha256 };
        // When this fails, so does the registration that follows, and says why.
        let charge = Charge::To(Activity::Registration, Source::PreAuthKey(key.id));
        let _ = control.propose_for(&key_actor(peer, prefix), charge, command).await;
    }
}

fn registration(control: &Control, peer: &NoisePeer, request: &RegisterRequest, version: u16) -> ClientRegistration {
    let hostinfo = request.hostinfo.as_ref();
    ClientRegistration {
        machine_key: peer.machine_key,
        node_key: request.node_key,
        old_node_key: request.old_node_key,
        nl_key: request.nl_key,
        key_signature: request.node_key_signature.clone(),
        hostname: hostinfo.map(|hostinfo| hostinfo.hostname.clone()).unwrap_or_default(),
        hostinfo: hostinfo.map(hostinfo_from_wire).unwrap_or_default(),
        capability_version: version,
        ephemeral: request.ephemeral,
        expiry: request.expiry.map(timestamp),
        seed: control.entropy.u64(),
        source: None,
    }
}

async fn propose(control: &Arc<Control>, by: &str, charge: Charge, command: Command) -> Result<Reply, Refusal> {
    let applied = match control.propose_for(by, charge, command).await {
        Ok(applied) => applied,
        Err(NotWritten::Refused(refusal)) => return Err(refusal),
        Err(error @ NotWritten::Throttled(..)) => return Ok(Reply::Failure(error.response())),
        Err(error @ NotWritten::NoQuorum(_)) => {
            tracing::warn!(%error, "registration failed");
            let message = "the cluster cannot accept registrations right now; try again";
            return Ok(failure(StatusCode::SERVICE_UNAVAILABLE, &codes::NO_QUORUM, message));
        }
    };
    let state = control.cluster.latest();
    Ok(match applied.answer {
        Ok(Outcome::Registered(node) | Outcome::Node(node)) => registered(&state, node),
        Ok(Outcome::KeyExpired(_) | Outcome::LoggedOut { .. }) => Reply::Body(key_expired()),
        Ok(Outcome::Login(id)) => Reply::OpenLogin(id),
        _ => Reply::Body(RegisterResponse { machine_authorized: true, ..RegisterResponse::default() }),
    })
}

async fn begin(control: &Arc<Control>, peer: &NoisePeer, request: &RegisterRequest, version: u16) -> Reply {
    let state = control.cluster.latest();
    let source = Some(peer.source.to_canonical());
    let mut client = ClientRegistration { source, ..registration(control, peer, request, version) };
    // A node's login does not depend on what others do at its address.
    let charge = match state.nodes_of_machine(&peer.machine_key).first() {
        Some(node) => Charge::to_node(node),
        None => Charge::NewLogin { machine: Source::Machine(peer.machine_key), address: peer.address() },
    };
    if state.node_by_key(&request.node_key).is_none() {
        client.shorten_for_login();
    }
    let id = LoginId(format!("{LOGIN_TAG}{}", crate::process::keys::random_text(&control.entropy, LOGIN_ID_LENGTH)));
    propose(control, &control.name, charge, Command::BeginLogin { client, id })
        .await
        .unwrap_or_else(|refusal| refused(&refusal))
}

/// Holds the request until the login's row changes, at whichever member that happens.
async fn wait(
    control: &Arc<Control>,
    peer: &NoisePeer,
    request: &RegisterRequest,
    version: u16,
    login: LoginId,
) -> Reply {
    let mut states = control.cluster.watch();
    let time_limit = tokio::time::sleep(control.limits.followup_hold);
    let mut time_limit = std::pin::pin!(time_limit);
    loop {
        let state = states.borrow_and_update().clone();
        let known = state.node_by_key(&request.node_key).filter(|node| node.machine_key == peer.machine_key);
        if let Some(node) = known.filter(|node| is_authorized(&state, control.now(), node)) {
            peer.authenticated();
            return registered(&state, node.id);
        }
        match progress(&state, control.now(), peer.machine_key, &login) {
            LoginProgress::Waiting => {}
            LoginProgress::Registered(node) => return registered(&state, node),
            LoginProgress::Rejected(error) => {
                return Reply::Body(RegisterResponse { error, ..RegisterResponse::default() });
            }
            // Unknown, run out, or somebody else's: start over.
            LoginProgress::Over => return begin(control, peer, request, version).await,
        }
        tokio::select! { biased;
            () = peer.leaving.cancelled() => {
                let why = "this member is shutting down; try another member";
                return failure(StatusCode::SERVICE_UNAVAILABLE, &codes::STOPPED, why);
            }
            moved = states.changed() => if moved.is_err() {
                return failure(StatusCode::SERVICE_UNAVAILABLE, &codes::STOPPED, "this member has stopped");
            },
            // The same URL again: the client backs off and follows up once more.
            () = time_limit.as_mut() => return Reply::OpenLogin(login),
        }
    }
}

fn registered(state: &State, node: NodeId) -> Reply {
    let Some(node) = state.node(node) else {
        return failure(
            StatusCode::SERVICE_UNAVAILABLE,
            &codes::NOT_FOUND,
            "the node was deleted during the request; try again",
        );
    };
    let owner = netmap::profile(state, node);
    Reply::Body(RegisterResponse {
        user: User { id: owner.id, display_name: owner.display_name.clone() },
        login: Login {
            id: owner.id,
            provider: String::new(),
            login_name: owner.login_name,
            display_name: owner.display_name,
        },
        // Also for a node that waits for an approval, which it hears from its map: a client in Rust takes false here for
        // a failure and registers again and again, and one in Go does not look at it.
        machine_authorized: true,
        ..RegisterResponse::default()
    })
}

fn key_expired() -> RegisterResponse {
    RegisterResponse { node_key_expired: true, ..RegisterResponse::default() }
}

fn refused(refusal: &Refusal) -> Reply {
    registration_error(refusal.code(), refusal)
}

/// An error for the user. Clients show the error of a 200, and `tailscale up` ends with it; of any other status they
/// only write a log line, and try again for ever.
fn registration_error(code: &ErrorCode, message: impl std::fmt::Display) -> Reply {
    Reply::Body(RegisterResponse { error: format!("{message} [{code}]"), ..RegisterResponse::default() })
}

fn failure(status: StatusCode, code: &'static ErrorCode, message: impl Into<String>) -> Reply {
    Reply::Failure(error_response(status, code, message.into()))
}
