//! `POST /machine/register`: login, logout, and waiting for approval.
//!
//! [`plan`] decides from the request and a state what to do, and is a function of its arguments. What needs nothing
//! written is answered from the state: clients repeat their registration with every start.

use std::sync::Arc;

use admin::limits::{Source, throttle::Activity};
use api::key_format;
use bytes::Bytes;
use http::{Request, StatusCode};
use state_machine::{
    ClientRegistration, Command, Feature, LoginId, LoginResult, Node, NodeId, Outcome, Refusal, State, Timestamp,
    codes::{self, ErrorCode},
};
use tailcfg::{Login, MachineKey, RegisterRequest, RegisterResponse, Time, User, from_client_json};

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

/// What to do about a registration.
#[derive(Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "a plan is moved once, and mostly holds no command")]
enum RegistrationPlan {
    /// The node is registered already; nothing is written.
    Known(NodeId),
    /// The client must make a new node key.
    Expired,
    /// The node key belongs to another machine key.
    WrongMachine,
    /// Propose this command.
    Propose(Command),
    /// Waits for a login; the text is the URL the client was given.
    AwaitLogin(LoginId),
    /// Starts a login.
    StartLogin,
    /// The text is not an auth key.
    InvalidKey,
}

/// The label under which a response is counted. Its status does not tell: a refusal is a 200 too.
#[derive(Clone)]
struct ResultLabel(&'static str);

/// Answers a registration, and counts it.
pub async fn answer(control: &Arc<Control>, peer: NoisePeer, request: Request<Bytes>) -> ControlResponse {
    let mut response = register(control, peer, request).await;
    let result = response.extensions_mut().remove::<ResultLabel>().map_or("error", |label| label.0);
    control.metrics.registrations.with_label_values(&[result]).inc();
    response
}

async fn register(control: &Arc<Control>, peer: NoisePeer, request: Request<Bytes>) -> ControlResponse {
    let mut request: RegisterRequest = match from_client_json(&request.into_body()) {
        Ok(request) => request,
        Err(error) => {
            return error_response(
                StatusCode::BAD_REQUEST,
                &codes::CLIENT_UNREADABLE,
                format!("malformed registration: {error}"),
            );
        }
    };
    // Go sets the field after it has signed; what the handshake said counts where it is missing.
    let version = if request.version == 0 { peer.version } else { request.version };
    if version < CAPABILITY_VERSION_MIN {
        return registration_error(&codes::CLIENT_TOO_OLD, too_old_text(version));
    }
    if request.node_key.is_zero() {
        return error_response(StatusCode::BAD_REQUEST, &codes::CLIENT_UNREADABLE, "a registration requires a NodeKey");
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
        RegistrationPlan::StartLogin | RegistrationPlan::Propose(Command::RegisterWithKey { .. }) => {
            (is_new_key && request.node_key_signature.is_empty()).then_some(request.old_node_key)
        }
        _ => None,
    };
    let renewal = old_key.map(|key| lock::to_renew(&state, peer.machine_key, &key, &request));
    if let Some(node_key_signature) = renewal.filter(|signature| !signature.is_empty()) {
        return respond(&RegisterResponse { node_key_signature, ..key_expired() });
    }
    request.node_key_signature = match lock::signature(&state, peer.machine_key, &request) {
        Ok(signature) => signature,
        Err(refusal) => return refused(&refusal),
    };
    let key_refused = |refusal: &Refusal| {
        // Only counted, for `hsraft status`: a valid key from the same address must still work.
        _ = control.callers.throttle.try_pass(Activity::RefusedRegistration, peer.address());
        control.refused_keys.record(&peer, request.auth_key().unwrap_or_default(), refusal);
        refused(refusal)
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
        RegistrationPlan::Expired => respond(&key_expired()),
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
        RegistrationPlan::InvalidKey => key_refused(&Refusal::KeyUnknown),
        RegistrationPlan::Propose(Command::RegisterWithKey { prefix, secret_sha256, .. }) => {
            upgrade_key_hash(control, &peer, &state, &prefix, &request).await;
            let client = registration(control, &peer, &request, version);
            let by = key_actor(&peer, &prefix);
            let key = control.state_with(|state| state.pre_auth_key_by_prefix(&prefix).is_some()).await;
            let charge = match (key.node_by_key(&request.node_key), key.pre_auth_key_by_prefix(&prefix)) {
                (Some(node), _) => Charge::to_node(node),
                (None, Some(key)) => Charge::To(Activity::Registration, Source::PreAuthKey(key.id)),
                (None, None) => Charge::To(Activity::RefusedRegistration, peer.address()),
            };
            propose(control, &by, charge, Command::RegisterWithKey { client, prefix, secret_sha256 }, key_refused).await
        }
        RegistrationPlan::Propose(command) => match state.node_by_key(&request.node_key) {
            Some(node) => propose(control, &peer.actor(node.id), Charge::to_node(node), command, refused).await,
            None => respond(&key_expired()),
        },
        RegistrationPlan::StartLogin => begin(control, &peer, &request, version).await,
        RegistrationPlan::AwaitLogin(login) => wait(control, &peer, &request, version, login).await,
    }
}

/// Whether a state that lags a little could mislead. Commands are checked again when they are applied; but a client
/// that is told that its key has expired makes a new one, and one whose login is not known begins another.
fn must_be_certain(plan: &RegistrationPlan, state: &State) -> bool {
    match plan {
        RegistrationPlan::Expired => true,
        RegistrationPlan::AwaitLogin(login) => state.login(login).is_none(),
        RegistrationPlan::Known(_)
        | RegistrationPlan::WrongMachine
        | RegistrationPlan::Propose(_)
        | RegistrationPlan::StartLogin
        | RegistrationPlan::InvalidKey => false,
    }
}

/// The order matters: a logout comes before its own auth key is looked at (Go sends both).
fn plan(
    state: &State,
    now: Timestamp,
    machine_key: MachineKey,
    request: &RegisterRequest,
    followed: Option<LoginId>,
) -> RegistrationPlan {
    let node_key = request.node_key;
    let requested_expiry = request.expiry.map(timestamp);
    if requested_expiry.is_some_and(|requested_expiry| requested_expiry <= now) {
        return match state.node_by_key(&node_key) {
            Some(node) if node.machine_key != machine_key => RegistrationPlan::WrongMachine,
            Some(_) => RegistrationPlan::Propose(Command::Logout { machine_key, node_key }),
            None => RegistrationPlan::Expired,
        };
    }
    let known = state.node_by_key(&node_key);
    if let Some(node) = known
        && node.machine_key != machine_key
    {
        return RegistrationPlan::WrongMachine;
    }
    let is_in = known.filter(|node| is_authorized(state, now, node));
    // A node that was registered by other means (an import from another server) need not wait for a login.
    if let (Some(login), None) = (followed, is_in) {
        return RegistrationPlan::AwaitLogin(login);
    }
    if let (Some(node), Some(expiry)) = (is_in, requested_expiry) {
        // A client may only shorten its expiry; a later expiry changes nothing.
        return match node.expiry.is_none_or(|known| expiry < known) {
            true => RegistrationPlan::Propose(Command::ExpireSooner { machine_key, node_key, expiry }),
            false => RegistrationPlan::Known(node.id),
        };
    }
    // `tailscale up --advertise-tags` on a registered node: it gets the tags with a new login.
    let asked = request.hostinfo.as_ref().map(|hostinfo| &hostinfo.request_tags);
    let wants_tags = |node: &Node| asked.is_some_and(|asked| state.asks_for_new_tags(node, asked));
    match (request.auth_key(), known) {
        (Some(text), _) => match split_key(text) {
            Some((prefix, secret_sha256)) => match is_in {
                Some(node) if came_by_key(state, node, &prefix) && !wants_tags(node) => {
                    RegistrationPlan::Known(node.id)
                }
                _ => RegistrationPlan::Propose(Command::RegisterWithKey {
                    client: ClientRegistration::default(),
                    prefix,
                    secret_sha256,
                }),
            },
            // Containers present the same auth key at every start.
            None => is_in.map_or(RegistrationPlan::InvalidKey, |node| RegistrationPlan::Known(node.id)),
        },
        (None, Some(_)) => match is_in {
            Some(node) if !wants_tags(node) => RegistrationPlan::Known(node.id),
            _ => RegistrationPlan::Expired,
        },
        (None, None) => RegistrationPlan::StartLogin,
    }
}

/// Whether a node is authorized without approval.
fn is_authorized(state: &State, now: Timestamp, node: &Node) -> bool {
    !state.is_expired(node.id) && !node.is_expired(now)
}

/// Whether this very key let the node in; then nothing can change by presenting it again.
fn came_by_key(state: &State, node: &Node, prefix: &str) -> bool {
    node.pre_auth_key.is_some() && node.pre_auth_key == state.pre_auth_key_by_prefix(prefix).map(|key| key.id)
}

/// Clients trade such a secret for a key, when they know it for one; then it does not come here.
fn is_client_secret(text: &str) -> bool {
    [api::secrets::OAUTH_CLIENT, api::secrets::TAILSCALE_OAUTH_CLIENT].iter().any(|kind| text.starts_with(kind))
}

/// A pre-auth key as prefix and hash.
fn split_key(text: &str) -> Option<(String, [u8; 32])> {
    let (prefix, secret) = key_format::split(key_format::AUTH, text)?;
    Some((prefix.to_owned(), key_format::hash(secret)))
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
    if admin::verify_bcrypt(secret, hash).await {
        let secret_sha256 = key_format::hash(secret);
        let command = Command::LearnPreAuthKey { prefix: prefix.to_owned(), secret_sha256 };
        // When this fails, so does the registration that follows, and says why.
        let charge = Charge::To(Activity::Registration, Source::PreAuthKey(key.id));
        let _ = control.propose_for(&key_actor(peer, prefix), charge, command).await;
    }
}

/// The login a follow-up speaks of: the last part of the URL it was given.
fn followed_login(followup: &str) -> Option<LoginId> {
    let last = followup.trim_end_matches('/').rsplit('/').next()?;
    (!last.is_empty()).then(|| LoginId(last.to_owned()))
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

async fn propose(
    control: &Arc<Control>,
    by: &str,
    charge: Charge,
    command: Command,
    refused: impl FnOnce(&Refusal) -> ControlResponse,
) -> ControlResponse {
    let applied = match control.propose_for(by, charge, command).await {
        Ok(applied) => applied,
        Err(NotWritten::Refused(refusal)) => return refused(&refusal),
        Err(error @ NotWritten::Throttled(..)) => return error.response(),
        Err(error @ NotWritten::NoQuorum(_)) => {
            tracing::warn!(%error, "registration failed");
            return error_response(
                StatusCode::SERVICE_UNAVAILABLE,
                &codes::NO_QUORUM,
                "the cluster cannot accept registrations right now; try again",
            );
        }
    };
    let state = control.cluster.latest();
    match applied.answer {
        Ok(Outcome::Registered(node) | Outcome::Node(node)) => registered(&state, node),
        Ok(Outcome::KeyExpired(_) | Outcome::LoggedOut { .. }) => respond(&key_expired()),
        Ok(Outcome::Login(id)) => respond(&open_url(&state, &id)),
        _ => respond(&RegisterResponse { machine_authorized: true, ..RegisterResponse::default() }),
    }
}

async fn begin(control: &Arc<Control>, peer: &NoisePeer, request: &RegisterRequest, version: u16) -> ControlResponse {
    let state = control.cluster.latest();
    let source = state.has(Feature::LoginSources).then(|| peer.source.to_canonical());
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
    propose(control, &control.name, charge, Command::BeginLogin { client, id }, refused).await
}

/// Holds the request until the login's row changes, at whichever member that happens.
async fn wait(
    control: &Arc<Control>,
    peer: &NoisePeer,
    request: &RegisterRequest,
    version: u16,
    login: LoginId,
) -> ControlResponse {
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
            LoginProgress::Rejected(reason) => {
                let error = if state.has(state_machine::Feature::ReasonCodes) {
                    reason
                } else {
                    state_machine::wording::shown(&reason)
                };
                return respond(&RegisterResponse { error, ..RegisterResponse::default() });
            }
            // Unknown, run out, or somebody else's: start over.
            LoginProgress::Over => return begin(control, peer, request, version).await,
        }
        tokio::select! { biased;
            () = peer.leaving.cancelled() => {
                let why = "this member is shutting down; try another member";
                return error_response(StatusCode::SERVICE_UNAVAILABLE, &codes::STOPPED, why);
            }
            moved = states.changed() => if moved.is_err() {
                return error_response(StatusCode::SERVICE_UNAVAILABLE, &codes::STOPPED, "this member has stopped");
            },
            // The same URL again: the client backs off and follows up once more.
            () = time_limit.as_mut() => return respond(&open_url(&state, &login)),
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
enum LoginProgress {
    Waiting,
    Registered(NodeId),
    Rejected(String),
    Over,
}

fn progress(state: &State, now: Timestamp, machine_key: MachineKey, login: &LoginId) -> LoginProgress {
    match state.login(login) {
        Some(row) if row.machine_key == machine_key => match &row.result {
            LoginResult::Waiting if row.expires_at > now => LoginProgress::Waiting,
            LoginResult::Waiting => LoginProgress::Over,
            LoginResult::Registered(node) => match state.node(*node) {
                Some(node) if node.machine_key == machine_key => LoginProgress::Registered(node.id),
                _ => LoginProgress::Over,
            },
            LoginResult::Rejected(reason) => LoginProgress::Rejected(reason.clone()),
        },
        _ => LoginProgress::Over,
    }
}

fn registered(state: &State, node: NodeId) -> ControlResponse {
    let Some(node) = state.node(node) else {
        return error_response(
            StatusCode::SERVICE_UNAVAILABLE,
            &codes::NOT_FOUND,
            "the node was deleted during the request; try again",
        );
    };
    let owner = netmap::profile(state, node);
    respond(&RegisterResponse {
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

fn respond(body: &RegisterResponse) -> ControlResponse {
    let result = if !body.error.is_empty() {
        "refused"
    } else if body.node_key_expired {
        "expired"
    } else if !body.auth_url.is_empty() {
        "login"
    } else {
        "accepted"
    };
    let mut response = json(body);
    response.extensions_mut().insert(ResultLabel(result));
    response
}

fn key_expired() -> RegisterResponse {
    RegisterResponse { node_key_expired: true, ..RegisterResponse::default() }
}

fn open_url(state: &State, login: &LoginId) -> RegisterResponse {
    let auth_url = format!("{}/register/{login}", state.settings().server_url);
    RegisterResponse { auth_url, ..RegisterResponse::default() }
}

fn refused(refusal: &Refusal) -> ControlResponse {
    registration_error(refusal.code(), refusal)
}

/// An error for the user. Clients show the error of a 200, and `tailscale up` ends with it; of any other status they
/// only write a log line, and try again for ever.
fn registration_error(code: &ErrorCode, message: impl std::fmt::Display) -> ControlResponse {
    respond(&RegisterResponse { error: format!("{message} [{code}]"), ..RegisterResponse::default() })
}

fn timestamp(time: Time) -> Timestamp {
    Timestamp(u64::try_from(time.as_millis()).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use state_machine::{ApplyContext, Member, PreAuthKey, Revision, Settings, UserId};
    use tailcfg::NodeKey;

    use super::*;

    const NOW: Timestamp = Timestamp(1_800_000_000_000);
    const MACHINE: MachineKey = MachineKey([1; 32]);
    const SECRET: &str = "0123456789012345678901234567890123456789012345678901234567890123";

    /// A tailnet with one user, one key and one node that came by it.
    fn tailnet() -> State {
        let mut state = State::default();
        let (prefix, secret_sha256) = split_key(&key_text()).unwrap();
        let commands = [
            Command::Found {
                cluster_id: "c".to_owned(),
                member: Member { id: state_machine::MemberId(1), name: "hs1".to_owned(), ..Member::default() },
                settings: Settings { server_url: "https://hs.example.com".to_owned(), ..Settings::default() },
                secrets: Vec::new(),
            },
            Command::CreateUser {
                name: "ann".to_owned(),
                display_name: String::new(),
                email: String::new(),
                profile_pic_url: String::new(),
            },
            Command::CreatePreAuthKey {
                key: PreAuthKey {
                    prefix: prefix.clone(),
                    secret_sha256,
                    user: Some(UserId(1)),
                    ..PreAuthKey::default()
                },
            },
            Command::RegisterWithKey {
                client: ClientRegistration {
                    machine_key: MACHINE,
                    node_key: NodeKey([2; 32]),
                    hostname: "laptop".to_owned(),
                    ..ClientRegistration::default()
                },
                prefix,
                secret_sha256,
            },
        ];
        for (index, command) in commands.into_iter().enumerate() {
            let stamp = ApplyContext { at: NOW, revision: Revision(index as u64 + 1) };
            state.apply(stamp, command).unwrap();
        }
        state
    }

    fn key_text() -> String {
        format!("hskey-auth-abcdefghijkl-{SECRET}")
    }

    fn request(node_key: u8, more: &str) -> RegisterRequest {
        let key = NodeKey([node_key; 32]);
        from_client_json(format!(r#"{{"Version":130,"NodeKey":"{key}"{more}}}"#).as_bytes()).unwrap()
    }

    fn planned(state: &State, machine_key: MachineKey, request: &RegisterRequest) -> RegistrationPlan {
        plan(state, NOW, machine_key, request, followed_login(&request.followup))
    }

    #[test]
    fn a_node_that_is_in_stays_in_without_a_write() {
        let state = tailnet();
        let auth = format!(r#","Auth":{{"AuthKey":"{}"}}"#, key_text());
        for more in ["", r#","Expiry":"0001-01-01T00:00:00Z""#, &auth, r#","Auth":{"AuthKey":"nonsense"}"#] {
            assert_eq!(planned(&state, MACHINE, &request(2, more)), RegistrationPlan::Known(NodeId(1)), "{more}");
        }
        let other = r#","Auth":{"AuthKey":"hskey-auth-zzzzzzzzzzzz-1111111111111111111111111111111111111111111111111111111111111111"}"#;
        assert!(matches!(
            planned(&state, MACHINE, &request(2, other)),
            RegistrationPlan::Propose(Command::RegisterWithKey { .. })
        ));
    }

    /// `tailscale up --advertise-tags` starts a login where the user may give the tags.
    #[test]
    fn new_tags_need_a_new_login() {
        let mut state = tailnet();
        let policy = r#"{"tagOwners": {"tag:web": ["ann@"], "tag:db": []}}"#;
        let policy = Command::SetPolicy { text: policy.into(), author: "cli".to_owned() };
        state.apply(ApplyContext { at: NOW, revision: Revision(9) }, policy).unwrap();
        let asks = |tags: &str| format!(r#","Hostinfo":{{"RequestTags":[{tags}]}}"#);
        let with_key = |tags: &str| format!(r#"{},"Auth":{{"AuthKey":"{}"}}"#, asks(tags), key_text());
        let known = RegistrationPlan::Known(NodeId(1));
        assert_eq!(planned(&state, MACHINE, &request(2, &asks(r#""tag:web""#))), RegistrationPlan::Expired);
        assert!(matches!(
            planned(&state, MACHINE, &request(2, &with_key(r#""tag:web""#))),
            RegistrationPlan::Propose(Command::RegisterWithKey { .. })
        ));
        for tags in ["", r#""tag:db""#, r#""tag:web","tag:db""#, r#""tag:unknown""#] {
            assert_eq!(planned(&state, MACHINE, &request(2, &asks(tags))), known, "{tags}");
            assert_eq!(planned(&state, MACHINE, &request(2, &with_key(tags))), known, "{tags}");
        }
        // Asked for before: a restart of the client logs nobody out.
        let hostinfo = state_machine::Hostinfo {
            request_tags: ["tag:web".to_owned()].into(),
            ..state_machine::Hostinfo::default()
        };
        let report = state_machine::NodeReport {
            node: NodeId(1),
            node_key: NodeKey([2; 32]),
            hostinfo: Some(hostinfo),
            ..state_machine::NodeReport::default()
        };
        state
            .apply(ApplyContext { at: NOW, revision: Revision(10) }, Command::Report { reports: vec![report] })
            .unwrap();
        assert_eq!(planned(&state, MACHINE, &request(2, &asks(r#""tag:web""#))), known);
    }

    #[test]
    fn a_logout_comes_before_its_key() {
        let state = tailnet();
        let auth = format!(r#","Auth":{{"AuthKey":"{}"}},"Expiry":"1970-01-01T00:02:03Z""#, key_text());
        let logout = Command::Logout { machine_key: MACHINE, node_key: NodeKey([2; 32]) };
        assert_eq!(planned(&state, MACHINE, &request(2, &auth)), RegistrationPlan::Propose(logout));
        assert_eq!(planned(&state, MACHINE, &request(3, &auth)), RegistrationPlan::Expired, "nobody to log out");
    }

    #[test]
    fn another_machine_gets_nowhere() {
        let state = tailnet();
        let auth = format!(r#","Auth":{{"AuthKey":"{}"}}"#, key_text());
        for more in ["", &auth, r#","Expiry":"1970-01-01T00:02:03Z""#, r#","Followup":"https://x/register/abc""#] {
            assert_eq!(
                planned(&state, MachineKey([9; 32]), &request(2, more)),
                RegistrationPlan::WrongMachine,
                "{more}"
            );
        }
    }

    #[test]
    fn an_end_may_only_come_nearer() {
        let mut state = tailnet();
        let expiry = NOW.after(std::time::Duration::from_secs(3600));
        let requested_expiry = format!(r#","Expiry":"{expiry}""#);
        let sooner = Command::ExpireSooner { machine_key: MACHINE, node_key: NodeKey([2; 32]), expiry };
        assert_eq!(planned(&state, MACHINE, &request(2, &requested_expiry)), RegistrationPlan::Propose(sooner.clone()));
        state.apply(ApplyContext { at: NOW, revision: Revision(9) }, sooner).unwrap();
        assert_eq!(planned(&state, MACHINE, &request(2, &requested_expiry)), RegistrationPlan::Known(NodeId(1)));
        let later = NOW.after(std::time::Duration::from_secs(7200));
        let later = format!(r#","Expiry":"{later}""#);
        assert_eq!(planned(&state, MACHINE, &request(2, &later)), RegistrationPlan::Known(NodeId(1)));
        let after = NOW.after(std::time::Duration::from_secs(4000));
        assert_eq!(plan(&state, after, MACHINE, &request(2, ""), None), RegistrationPlan::Expired);
    }

    #[test]
    fn newcomers_need_a_key_or_a_person() {
        let state = tailnet();
        assert_eq!(planned(&state, MACHINE, &request(3, "")), RegistrationPlan::StartLogin);
        assert_eq!(planned(&state, MACHINE, &request(3, r#","Auth":{"AuthKey":""}"#)), RegistrationPlan::StartLogin);
        for key in
            ["x", "hskey-auth-", "hskey-auth-abcdefghijkl", "hskey-auth-abcdefghijkl-", "hskey-auth-abc defghijkl-x"]
        {
            let more = format!(r#","Auth":{{"AuthKey":"{key}"}}"#);
            assert_eq!(planned(&state, MACHINE, &request(3, &more)), RegistrationPlan::InvalidKey, "{key}");
        }
        let follow = r#","Followup":"https://hs.example.com/register/abcDEF""#;
        assert_eq!(
            planned(&state, MACHINE, &request(3, follow)),
            RegistrationPlan::AwaitLogin(LoginId("abcDEF".to_owned()))
        );
        // It waited for a person, and came in by an import meanwhile.
        assert_eq!(planned(&state, MACHINE, &request(2, follow)), RegistrationPlan::Known(NodeId(1)));
    }

    #[test]
    fn a_login_is_watched_to_its_end() {
        let mut state = tailnet();
        let id = LoginId("abc".to_owned());
        let client =
            ClientRegistration { machine_key: MACHINE, node_key: NodeKey([3; 32]), ..ClientRegistration::default() };
        assert_eq!(progress(&state, NOW, MACHINE, &id), LoginProgress::Over);
        let begin = Command::BeginLogin { client, id: id.clone() };
        state.apply(ApplyContext { at: NOW, revision: Revision(9) }, begin).unwrap();
        assert_eq!(progress(&state, NOW, MACHINE, &id), LoginProgress::Waiting);
        assert_eq!(progress(&state, NOW, MachineKey([9; 32]), &id), LoginProgress::Over, "not theirs");
        let later = NOW.after(std::time::Duration::from_secs(3600));
        assert_eq!(progress(&state, later, MACHINE, &id), LoginProgress::Over);
        let reject = Command::RejectLogin { id: id.clone(), reason: "no".to_owned() };
        state.apply(ApplyContext { at: NOW, revision: Revision(10) }, reject).unwrap();
        assert_eq!(progress(&state, NOW, MACHINE, &id), LoginProgress::Rejected("no".to_owned()));
    }
}
