//! A state, built by commands.

use std::collections::BTreeSet;

use ipnet::IpNet;
use serde_json::Value;
use state_machine::*;
use tailcfg::{MachineKey, NodeKey};

pub const EXIT: [&str; 2] = ["0.0.0.0/0", "::/0"];
const SECRET: [u8; 32] = [9; 32];

#[derive(Clone)]
pub struct Tailnet {
    pub state: State,
}

pub fn prefixes(words: &[&str]) -> BTreeSet<IpNet> {
    words.iter().map(|word| word.parse().unwrap()).collect()
}

impl Tailnet {
    pub fn new() -> Tailnet {
        let mut tailnet = Tailnet { state: State::default() };
        let member = Member { id: MemberId(1), name: "hs1".into(), feature_level: FEATURE_LEVEL, ..Member::default() };
        let settings = Settings {
            server_url: "https://hs.example.com".into(),
            base_domain: "tail.example.net".into(),
            ..Settings::default()
        };
        tailnet.must(Command::Found { cluster_id: "c1".into(), member, settings, secrets: Vec::new() });
        tailnet
    }

    pub fn apply(&mut self, command: Command) -> CommandResult {
        let revision = Revision(self.state.revision().0 + 1);
        self.state.apply(ApplyContext { at: Timestamp(1_767_225_600_000 + revision.0), revision }, command)
    }

    pub fn must(&mut self, command: Command) -> Outcome {
        self.apply(command).unwrap()
    }

    pub fn set_policy(&mut self, policy: &Value) {
        let set = self.apply(Command::SetPolicy { text: policy.to_string().into(), author: "test".into() });
        set.unwrap_or_else(|refusal| panic!("{refusal}: {policy}"));
    }

    pub fn user(&mut self, name: &str) -> UserId {
        let (email, name) = (format!("{name}@example.com"), name.to_owned());
        let command = Command::CreateUser { name, email, display_name: String::new(), profile_pic_url: String::new() };
        let Outcome::User(user) = self.must(command) else { panic!("no user") };
        user
    }

    /// A node that is not connected, and whose routes are not approved.
    pub fn register(&mut self, name: &str, user: Option<UserId>, tags: &[&str], routes: &[&str]) -> NodeId {
        let number = self.state.revision().0;
        let prefix = format!("key{number:09}");
        let tags = tags.iter().map(|tag| (*tag).to_owned()).collect();
        let key = PreAuthKey { prefix: prefix.clone(), secret_sha256: SECRET, user, tags, ..PreAuthKey::default() };
        self.must(Command::CreatePreAuthKey { key });
        let mut bytes = [7; 32];
        bytes[..8].copy_from_slice(&number.to_be_bytes());
        let client = ClientRegistration {
            machine_key: MachineKey(bytes),
            node_key: NodeKey(bytes),
            hostname: name.into(),
            hostinfo: Hostinfo { routable_ips: prefixes(routes), ..Hostinfo::default() },
            capability_version: 131,
            ..ClientRegistration::default()
        };
        let command = Command::RegisterWithKey { client, prefix, secret_sha256: SECRET };
        let Outcome::Registered(node) = self.must(command) else { panic!("not registered") };
        node
    }

    pub fn connect(&mut self, node: NodeId) {
        let change = PresenceChange { node, session: SessionId(self.state.revision().0), here: true };
        self.must(Command::Presence { member: MemberId(1), changes: vec![change] });
    }

    /// A connected node with approved routes.
    pub fn join(&mut self, name: &str, user: Option<UserId>, tags: &[&str], routes: &[&str]) -> NodeId {
        let node = self.register(name, user, tags, routes);
        self.connect(node);
        self.must(Command::ApproveRoutes { node, routes: prefixes(routes) });
        node
    }

    pub fn expire(&mut self, node: NodeId) {
        self.must(Command::SetNodeExpiry { node, expiry: Some(self.state.now()) });
        assert!(self.state.is_expired(node));
    }
}
