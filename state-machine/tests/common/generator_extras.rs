//! Random commands for services, posture, federation, SSH checks, imports and upgrades.

use state_machine::*;
use tailcfg::{MachineKey, NodeKey};

use super::Generator;

/// Two of them are also names of nodes.
const SERVICES: [&str; 5] = ["svc:web", "svc:web", "svc:db", "svc:laptop", "svc:desk1"];

const POLICY: &str = r#"{
    "tagOwners": {"tag:web": [], "tag:db": []},
    "autoApprovers": {"services": {"svc:web": ["tag:web"], "tag:db": ["tag:db"]}, "routes": {"0.0.0.0/0": ["tag:web"]}},
}"#;

impl Generator {
    pub(super) fn service_command(&mut self, state: &State) -> Command {
        let name = self.rng.pick(&SERVICES).to_owned();
        let tagged: Vec<NodeId> = state.nodes().values().filter(|node| node.is_tagged()).map(|node| node.id).collect();
        let node = if tagged.is_empty() || self.rng.often(20) { self.node(state) } else { self.rng.pick(&tagged) };
        let attribute_name = self.rng.pick(&["custom:a", "custom:a", "custom:b", "node:os"]).to_owned();
        match self.rng.below(24) {
            0..=4 => {
                let last = self.rng.below(12) as u8;
                let ports = self.rng.pick(&[&[][..], &["tcp:80"], &["do-not-validate"], &["tcp:80", "http"]]);
                let service = ServiceSpec {
                    name,
                    ipv4: self.rng.often(25).then(|| [100, 64, 0, last].into()),
                    ports: ports.iter().map(|port| port.to_string()).collect(),
                    tags: self.tags().into_iter().collect(),
                    ..ServiceSpec::default()
                };
                Command::PutService { service, seed: self.rng.roll() }
            }
            5 => Command::DeleteService { name },
            6..=9 => Command::SetServiceApproval { name, node, approved: self.rng.often(85) },
            10 => Command::RebalanceService { name },
            11..=16 => Command::Report { reports: vec![self.offer(state, node)] },
            17..=18 => {
                let changes = vec![PresenceChange { node, session: SessionId(1), here: true }];
                Command::Presence { member: self.member(state), changes }
            }
            19..=21 => {
                let expiry = self.rng.often(70).then(|| Timestamp(self.now + self.rng.below(200_000)));
                let value = AttributeValue::Number(self.rng.below(3) as i64);
                let attribute = CustomAttribute { value, expiry, comment: String::new() };
                Command::SetNodeAttribute { node, name: attribute_name, attribute }
            }
            22 => Command::DeleteNodeAttribute { node, name: attribute_name },
            _ => {
                let over = state.policy().map_or(0, |policy| policy.number) + u64::from(self.rng.often(10));
                Command::ReplacePolicy { over, text: POLICY.into(), author: "law".into() }
            }
        }
    }

    pub(super) fn identity_command(&mut self, state: &State) -> Command {
        let [from, to] =
            [(); 2].map(|()| self.rng.pick(&["https://idp.example.com", "https://idp.example.com/new"]).to_owned());
        let (user, provider_id) = (self.user(state), format!("{from}/{}", self.rng.below(3)));
        match (self.rng.below(12), state.users().keys().find_map(|id| Some((*id, state.user_check(*id)?)))) {
            (0, _) => {
                Command::LinkUser { user, provider_id: if self.rng.often(20) { String::new() } else { provider_id } }
            }
            (1, _) => Command::MergeUsers { duplicate: user, into: self.user(state) },
            (2, _) => Command::ChangeIssuer { from, to },
            (3, _) => Command::OffboardUsers { users: [user].into(), held_answers: self.rng.often(30) },
            (5.., Some((user, row))) if row.begun_at.is_none() => {
                Command::BeginUserCheck { user, version: row.version }
            }
            (5.., Some((user, row))) => {
                let answers = [ProviderAnswer::Disabled, ProviderAnswer::TokenAged, ProviderAnswer::ClaimsLost];
                let result = CheckResult {
                    answer: self.rng.often(80).then_some(answers[row.version as usize % answers.len()].clone()),
                    ..CheckResult::default()
                };
                Command::FinishUserCheck { user, version: row.version, result }
            }
            _ => {
                let refresh_token = Some(SealedSecret { key_id: 0, nonce: vec![], ciphertext: vec![1] });
                Command::RefreshUser {
                    identity: OidcIdentity { provider_id, refresh_token, ..OidcIdentity::default() },
                }
            }
        }
    }

    fn offer(&mut self, state: &State, node: NodeId) -> NodeReport {
        let (hash, is_connector) = (self.rng.pick(&["a", "b", "c", "d", ""]), self.rng.often(20));
        let offer = OfferedService { ports: vec!["tcp:80".into()], active: self.rng.often(85) };
        let services = SERVICES.iter().filter(|_| self.rng.often(70)).map(|name| (name.to_string(), offer.clone()));
        let offered = OfferedServices { hash: hash.into(), services: services.collect(), omitted: 0 };
        let learned = format!("203.0.113.{}/32", self.rng.below(4)).parse().unwrap();
        let hostinfo = Hostinfo {
            raw: format!("{{\"ServicesHash\":\"{hash}\",\"AppConnector\":{is_connector}}}").into(),
            routable_ips: is_connector.then_some(learned).into_iter().collect(),
            ..Hostinfo::default()
        };
        let node_key = state.node(node).map(|node| node.node_key).unwrap_or_default();
        NodeReport { node, node_key, hostinfo: Some(hostinfo), services: Some(offered), ..NodeReport::default() }
    }

    fn invitation_command(&mut self, state: &State) -> Command {
        let (prefix, secret_sha256) = (format!("api{}", self.rng.below(5)), [7; 32]);
        if state.api_key_by_prefix(&prefix).is_some() {
            return Command::AcceptInvitation { prefix, secret_sha256, session_sha256: [self.rng.below(2) as u8; 32] };
        }
        let (role, user) = (ApiKeyRole::User, Some(self.user(state)));
        let (invitation, expiration) = (Some(Invitation::Open), Some(Timestamp(self.now + 3_600_000)));
        Command::CreateApiKey {
            key: ApiKey { prefix, secret_sha256, role, user, invitation, expiration, ..ApiKey::default() },
        }
    }

    pub(super) fn rare_command(&mut self, state: &State) -> Command {
        if self.rng.often(15) {
            return self.invitation_command(state);
        }
        let (prefix, check) = (format!("client{}", self.rng.below(2)), format!("check{}", self.rng.below(2)));
        let federation = self.rng.often(60).then(|| Federation {
            issuer: "https://ci.example".into(),
            subject: self.rng.pick(&["repo:a", "repo:*", "*"]).into(),
            audience: "law".into(),
            ..Federation::default()
        });
        let scopes = [self.rng.pick(&["auth_keys", "services"]).to_owned()].into();
        let secret = SealedSecret { key_id: 0, nonce: vec![0; 12], ciphertext: vec![1; 40] };
        match self.rng.below(17) {
            0..=1 => Command::CreateApiKey { key: ApiKey { prefix, scopes, federation, ..ApiKey::default() } },
            2 => {
                let (role, tags) = (ApiKeyRole::Admin, self.tags());
                Command::UpdateApiKey { prefix, role, scopes, tags, description: String::new(), federation }
            }
            3..=4 => Command::Import { batch: self.imported_rows() },
            5 => Command::LearnApiKey { prefix: "imported".into(), secret_sha256: [1; 32] },
            6 => Command::LearnPreAuthKey { prefix: "imported".into(), secret_sha256: [1; 32] },
            7 => Command::SetNodeNote { node: self.node(state), note: prefix },
            8..=9 => {
                let (source, target) = (self.node(state), self.node(state));
                Command::BeginSshCheck { id: check, source, target, local_user: "root".into() }
            }
            10 => Command::ApproveSshCheck { id: check, by: "law".into() },
            11 => Command::RejectSshCheck { id: check, by: "law".into() },
            12 => {
                let seen = Box::new((**state.settings()).clone());
                let name = self.rng.pick(&["web", "db.law.example", "wiki"]).into();
                let extra_records = vec![DnsRecord { name, kind: "A".into(), value: [192, 0, 2, 1].into() }];
                Command::ReplaceSettings { settings: Box::new(Settings { extra_records, ..(*seen).clone() }), seen }
            }
            13 => Command::PutSecret { name: "recovery".into(), secret },
            14 => Command::ConfirmRecoveryKey { key: state.recovery_fingerprint().unwrap_or_default() },
            15 => {
                let member = state.member(self.member(state)).map(|member| (**member).clone()).unwrap_or_default();
                Command::AnnounceMember { member: Member { feature_level: FEATURE_LEVEL, ..member } }
            }
            _ => Command::RaiseFeatureLevel {
                level: state.feature_level() + 1 + self.rng.below(2) as u32,
                at_once: true,
            },
        }
    }

    /// With a name and an address that a node or service may have.
    fn imported_rows(&mut self) -> ImportedRows {
        let (number, bcrypt) = (self.rng.below(12) as u8, Some(format!("$2b$10${}", "x".repeat(53))));
        let (prefix, tags) = ("imported".to_owned(), std::collections::BTreeSet::from(["tag:web".to_owned()]));
        let node = Node {
            id: NodeId(100 + u64::from(number)),
            machine_key: MachineKey([100 + number; 32]),
            node_key: NodeKey([100 + number; 32]),
            ipv4: Some([100, 64, 0, 2 * number + 1].into()),
            given_name: self.rng.pick(&["web", "old1", "old2"]).into(),
            tags: tags.clone(),
            ..Node::default()
        };
        let api_key = ApiKey { id: ApiKeyId(100), prefix: prefix.clone(), bcrypt: bcrypt.clone(), ..ApiKey::default() };
        let key = PreAuthKey { id: PreAuthKeyId(100), prefix, bcrypt, tags, ..PreAuthKey::default() };
        ImportedRows { nodes: vec![node], api_keys: vec![api_key], pre_auth_keys: vec![key], ..ImportedRows::default() }
    }
}
