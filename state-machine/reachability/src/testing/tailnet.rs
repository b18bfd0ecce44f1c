//! A state, built by commands.

use std::collections::BTreeSet;

use ipnet::IpNet;
use serde_json::{Value, json};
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

impl Default for Tailnet {
    fn default() -> Tailnet {
        Tailnet::new()
    }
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

    /// The node reports a changed Hostinfo, and perhaps its services.
    pub fn report(&mut self, node: NodeId, services: Option<OfferedServices>, change: impl FnOnce(&mut Hostinfo)) {
        let row = self.state.node(node).unwrap();
        let (node_key, mut hostinfo) = (row.node_key, row.hostinfo.clone());
        change(&mut hostinfo);
        let mut raw: Value = serde_json::from_str(&hostinfo.raw).unwrap_or(json!({}));
        raw["RoutableIPs"] = json!(hostinfo.routable_ips);
        hostinfo.raw = raw.to_string().into();
        let report = NodeReport { node, node_key, hostinfo: Some(hostinfo), services, ..NodeReport::default() };
        self.must(Command::Report { reports: vec![report] });
    }

    /// Sets fields of the node's Hostinfo.
    pub fn describe(&mut self, node: NodeId, fields: Value) {
        self.report(node, None, |hostinfo| {
            let mut raw: serde_json::Map<_, _> = serde_json::from_str(&hostinfo.raw).unwrap_or_default();
            raw.extend(fields.as_object().unwrap().clone());
            hostinfo.raw = Value::from(raw).to_string().into();
        });
    }

    pub fn advertise_connector(&mut self, node: NodeId) {
        self.describe(node, json!({"AppConnector": true, "Services": [{"Proto": "peerapi4", "Port": 4444}]}));
    }

    /// Each service with its port, and whether it is active.
    pub fn offer(&mut self, node: NodeId, services: &[(&str, &str, bool)]) {
        let hash = format!("{:x}", self.state.revision().0);
        self.describe(node, json!({"ServicesHash": hash}));
        let offer = |(name, port, active): &(&str, &str, bool)| {
            ((*name).to_owned(), OfferedService { ports: vec![(*port).to_owned()], active: *active })
        };
        let services = OfferedServices { hash, services: services.iter().map(offer).collect(), ..Default::default() };
        self.report(node, Some(services), |_| {});
    }

    /// A service at 100.64.1.`number`.
    pub fn define(&mut self, name: &str, number: u8, ports: &[&str], tags: &[&str]) {
        let (ipv4, ipv6) = (Some([100, 64, 1, number].into()), format!("fd7a:115c:a1e0::1:{number}").parse().ok());
        let [ports, tags] = [ports, tags].map(|words| words.iter().map(|word| (*word).to_owned()).collect());
        let service = ServiceSpec { name: name.into(), ipv4, ipv6, ports, tags, ..ServiceSpec::default() };
        self.must(Command::PutService { service, seed: 1 });
    }

    pub fn set_attribute(&mut self, node: NodeId, name: &str, value: AttributeValue, expiry: Option<Timestamp>) {
        let attribute = CustomAttribute { value, expiry, comment: String::new() };
        self.must(Command::SetNodeAttribute { node, name: name.into(), attribute });
    }

    pub fn expire(&mut self, node: NodeId) {
        self.must(Command::SetNodeExpiry { node, expiry: Some(self.state.now()) });
        assert!(self.state.is_expired(node));
    }
}
