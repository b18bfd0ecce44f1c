//! Decides from a request and a state what to do about a registration. Every function depends only on its arguments.

use api::key_format;
use state_machine::{Command, LoginId, LoginResult, Node, NodeId, State, Timestamp};
use tailcfg::{MachineKey, RegisterRequest, Time};

/// What to do about a registration.
#[derive(Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "a plan is moved once, and mostly holds no command")]
pub enum RegistrationPlan {
    /// The node is registered already; nothing is written.
    Known(NodeId),
    /// The client must make a new node key.
    Expired,
    /// The node key belongs to another machine key.
    WrongMachine,
    /// Registers with this pre-auth key.
    WithKey { prefix: String, secret_sha256: [u8; 32] },
    /// Proposes this change of a registered node.
    Propose(Command),
    /// Waits for a login; the text is the URL the client was given.
    AwaitLogin(LoginId),
    /// Starts a login.
    StartLogin,
    /// The text is not an auth key.
    InvalidKey,
}

/// Whether a state that lags a little could mislead. Commands are checked again when they are applied; but a client
/// that is told that its key has expired makes a new one, and one whose login is not known begins another.
pub fn must_be_certain(plan: &RegistrationPlan, state: &State) -> bool {
    match plan {
        RegistrationPlan::Expired => true,
        RegistrationPlan::AwaitLogin(login) => state.login(login).is_none(),
        RegistrationPlan::Known(_)
        | RegistrationPlan::WrongMachine
        | RegistrationPlan::WithKey { .. }
        | RegistrationPlan::Propose(_)
        | RegistrationPlan::StartLogin
        | RegistrationPlan::InvalidKey => false,
    }
}

/// The order matters: a logout comes before its own auth key is looked at (Go sends both).
pub fn plan(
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
        (Some(text), _) => match split_key(state, text) {
            Some((prefix, secret_sha256)) => match is_in {
                Some(node) if came_by_key(state, node, &prefix) && !wants_tags(node) => {
                    RegistrationPlan::Known(node.id)
                }
                _ => RegistrationPlan::WithKey { prefix, secret_sha256 },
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
pub fn is_authorized(state: &State, now: Timestamp, node: &Node) -> bool {
    !state.is_expired(node.id) && !node.is_expired(now)
}

/// Whether this very key let the node in; then nothing can change by presenting it again.
fn came_by_key(state: &State, node: &Node, prefix: &str) -> bool {
    node.pre_auth_key.is_some() && node.pre_auth_key == state.pre_auth_key_by_prefix(prefix).map(|key| key.id)
}

/// A pre-auth key as prefix and hash.
fn split_key(state: &State, text: &str) -> Option<(String, [u8; 32])> {
    if let Some(key) = state.pre_auth_key_by_prefix(&key_format::legacy_prefix(text)) {
        return Some((key.prefix.clone(), key_format::hash(text)));
    }
    let (prefix, secret) = key_format::split(key_format::AUTH, text)?;
    Some((prefix.to_owned(), key_format::hash(secret)))
}

/// The login a follow-up speaks of: the last part of the URL it was given.
pub fn followed_login(followup: &str) -> Option<LoginId> {
    let last = followup.trim_end_matches('/').rsplit('/').next()?;
    (!last.is_empty()).then(|| LoginId(last.to_owned()))
}

#[derive(Debug, PartialEq, Eq)]
pub enum LoginProgress {
    Waiting,
    Registered(NodeId),
    Rejected(String),
    Over,
}

pub fn progress(state: &State, now: Timestamp, machine_key: MachineKey, login: &LoginId) -> LoginProgress {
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

pub fn timestamp(time: Time) -> Timestamp {
    Timestamp(u64::try_from(time.as_millis()).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use state_machine::{ApplyContext, ClientRegistration, Member, PreAuthKey, Revision, Settings, UserId};
    use tailcfg::{NodeKey, from_client_json};

    use super::*;

    const NOW: Timestamp = Timestamp(1_800_000_000_000);
    const MACHINE: MachineKey = MachineKey([1; 32]);
    const SECRET: &str = "0123456789012345678901234567890123456789012345678901234567890123";

    /// A tailnet with one user, one key and one node that came by it.
    fn tailnet() -> State {
        let mut state = State::default();
        let (prefix, secret_sha256) = split_key(&State::default(), &key_text()).unwrap();
        let commands = [
            Command::Found {
                cluster_id: "c".to_owned(),
                member: Member {
                    id: state_machine::MemberId(1),
                    name: "hs1".to_owned(),
                    feature_level: state_machine::FEATURE_LEVEL,
                    ..Member::default()
                },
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
        assert!(matches!(planned(&state, MACHINE, &request(2, other)), RegistrationPlan::WithKey { .. }));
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
            RegistrationPlan::WithKey { .. }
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
        let later = NOW.after(std::time::Duration::from_secs(7 * 24 * 3600));
        assert_eq!(progress(&state, later, MACHINE, &id), LoginProgress::Over);
        let reject = Command::RejectLogin { id: id.clone(), reason: "no".to_owned() };
        state.apply(ApplyContext { at: NOW, revision: Revision(10) }, reject).unwrap();
        assert_eq!(progress(&state, NOW, MACHINE, &id), LoginProgress::Rejected("no".to_owned()));
    }
}
