//! Random logs from seeds: commands that mostly make sense in the current state.

#[path = "generator_extras.rs"]
mod extras;
#[path = "lock_commands.rs"]
mod lock_commands;

use std::collections::BTreeSet;

use state_machine::*;
use tailcfg::{DiscoKey, MachineKey, NodeKey};

/// xorshift64*, implemented here so that seeds never change their meaning.
pub struct TestRng(u64);

impl TestRng {
    pub fn new(seed: u64) -> TestRng {
        TestRng(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1)
    }

    pub fn roll(&mut self) -> u64 {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        self.0.wrapping_mul(0x2545_f491_4f6c_dd1d)
    }

    pub fn below(&mut self, bound: u64) -> u64 {
        (self.roll() >> 33) % bound.max(1)
    }

    fn often(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }

    fn pick<T: Copy>(&mut self, from: &[T]) -> T {
        from[self.below(from.len() as u64) as usize]
    }
}

pub struct Generator {
    rng: TestRng,
    revision: u64,
    now: u64,
    asked: Vec<LogEntry>,
}

/// A log of this length, as a single leader could have written it.
pub fn log(seed: u64, length: usize) -> Vec<(Revision, LogEntry)> {
    let (mut state, mut generator) = (State::default(), Generator::new(seed));
    let mut entries = Vec::new();
    for _ in 0..length {
        let (revision, entry) = generator.next(&state);
        _ = state.apply_entry(revision, &entry);
        entries.push((revision, entry));
    }
    entries
}

impl Generator {
    pub fn new(seed: u64) -> Generator {
        Generator { rng: TestRng::new(seed), revision: 0, now: 1_767_225_600_000, asked: vec![] }
    }

    pub fn next(&mut self, state: &State) -> (Revision, LogEntry) {
        // Leaders also write entries of their own.
        self.revision += 1 + u64::from(self.rng.often(5));
        let step = self.rng.pick(&[0, 1, 40, 900, 8_000, 15_000, 61_000]);
        self.now += step;
        if self.rng.often(3) {
            self.now = self.now.saturating_sub(20_000);
        }
        if self.rng.often(1) {
            self.now += 40 * 60_000;
        }
        let recent = self.asked.len().saturating_sub(3);
        let entry = if self.rng.often(4) && !self.asked[recent..].is_empty() {
            let index = recent + self.rng.below((self.asked.len() - recent) as u64) as usize;
            self.asked[index].clone()
        } else {
            let command = match self.rng.below(200) {
                0 => {
                    self.now = self.now.saturating_sub(self.rng.pick(&[30_000, 600_000, 7_200_000]));
                    Command::ResetClock
                }
                1 if state.revision().0 % 3 == 1 => {
                    Command::DrillWrite { drill: "d".into(), writer: 0, serial: self.rng.below(5) as u32 }
                }
                1 if state.revision().0 % 6 == 2 => {
                    let source = state.nodes().keys().next().copied().unwrap_or_default();
                    Command::DiagnoseConnection { source, receiver: Some(NodeId(2)), destination: "web:443".into() }
                }
                1 if state.revision().0 % 3 == 2 => Command::RecordDrill { drill: "d".into(), verdict: "PASS".into() },
                1 => Command::RelayHealth { member: self.member(state), responds: self.rng.often(40) },
                174..188 => lock_commands::next(state, true, |bound| self.rng.below(bound)),
                188..198 => self.identity_command(state),
                198.. => relay_host_command(state, self.rng.below(6) as u8, Timestamp(self.now + 86_400_000)),
                2 => Command::EditNodeTags { node: self.node(state), add: self.tags(), remove: self.tags() },
                3 => {
                    let [approve, withdraw] = [(); 2].map(|()| self.rng.often(70).then(|| self.routes()));
                    Command::EditRoutes { node: self.node(state), approve, withdraw }
                }
                4 => {
                    let record = |host| DnsRecord {
                        name: "a.example.com".into(),
                        kind: "A".into(),
                        value: [10, 0, 0, host].into(),
                    };
                    let [add, remove] = [(); 2].map(|()| vec![record(self.rng.below(3) as u8)]);
                    Command::EditDnsRecords { add, remove }
                }
                5 => Command::RollBackPolicy { to: self.rng.below(3), over: None, author: "law".into() },
                6 => Command::PruneSpentKeys,
                7 | 8 => {
                    let node = self.node(state);
                    match state.client_update(node).filter(|row| row.answer.is_none()).map(|row| row.requested_at) {
                        Some(requested_at) => {
                            Command::FinishClientUpdate { node, requested_at, answer: UpdateAnswer::Started }
                        }
                        None => Command::BeginClientUpdate { node, is_automatic: self.rng.often(50) },
                    }
                }
                _ => self.command(state),
            };
            let request = self.rng.often(60).then(|| RequestId(u128::from(self.revision) << 71 | 7));
            let api = (self.rng.often(30)).then(|| {
                let key = state.api_keys().values().nth(self.rng.below(3) as usize);
                let credential = key.map(|key| state_machine::access::Credential::of_key(key));
                Box::new(ApiRequest { credential, idempotent: self.rng.often(30), based_on: None })
            });
            LogEntry { request, at: Timestamp(self.now), by: "law".into(), command, api }
        };
        self.asked.extend(entry.request.map(|_| entry.clone()));
        (Revision(self.revision), entry)
    }

    /// Roles, suspension, and answers of a login provider.
    fn access(&mut self, state: &State) -> Command {
        let (user, role) = (self.user(state), self.rng.pick(&Role::ALL));
        let identity = OidcIdentity {
            provider_id: format!("https://idp.example.com/{}", self.rng.below(3)),
            name: format!("User{}", self.rng.below(8)),
            role,
            ..OidcIdentity::default()
        };
        match self.rng.below(7) {
            0 => {
                let users = (role == Role::DelegatedAdmin).then(|| self.user(state)).into_iter().collect();
                Command::SetUserRole { user, role, delegation: Delegation { users, ..Delegation::default() } }
            }
            1..=2 => Command::SuspendUser { user },
            3 => Command::RestoreUser { user },
            4 => Command::RefreshUser { identity },
            5 => Command::DenyUser { identity },
            _ => Command::RecordFileSettings { member: self.member(state), hashes: [("a".into(), user.0)].into() },
        }
    }

    fn command(&mut self, state: &State) -> Command {
        if !state.is_founded() {
            return self.found();
        }
        if self.rng.often(30) {
            return self.service_command(state);
        }
        match self.rng.below(100) {
            0..10 => return self.rare_command(state),
            10..13 => return self.certificates(state),
            13..18 => return self.beyond(state),
            18..23 => return self.sign_in(state),
            _ => {}
        }
        let rng = &mut self.rng;
        match rng.below(100) {
            0..=5 => Command::CreateUser {
                name: format!("user{}", rng.below(8)),
                display_name: String::new(),
                email: String::new(),
                profile_pic_url: String::new(),
            },
            6 => Command::RenameUser { user: self.user(state), name: format!("user{}", self.rng.below(8)) },
            7 => Command::DeleteUser { user: self.user(state) },
            8..=14 => self.create_key(state),
            15 => Command::ExpirePreAuthKey { id: PreAuthKeyId(rng.below(40)) },
            16 => Command::DeletePreAuthKey { id: PreAuthKeyId(rng.below(40)) },
            17 => Command::CreateApiKey { key: ApiKey { prefix: format!("api{}", rng.below(5)), ..ApiKey::default() } },
            18 => match rng.below(3) {
                0 => Command::TouchApiKey { prefix: format!("api{}", rng.below(5)) },
                1 => Command::ExpireApiKey { prefix: format!("api{}", rng.below(5)) },
                _ => Command::DeleteApiKey { prefix: format!("api{}", rng.below(5)) },
            },
            19..=36 => {
                let index = rng.below(state.pre_auth_keys().len() as u64 + 1) as usize;
                let key = state.pre_auth_keys().values().nth(index).map(|key| key.prefix.clone());
                let key = key.unwrap_or_else(|| "nobody's".into());
                let secret_sha256 = [if rng.often(5) { 1 } else { 0 }; 32];
                Command::RegisterWithKey { client: self.client(), prefix: key, secret_sha256 }
            }
            37..=42 => {
                let id = LoginId(format!("login{}", rng.below(200)));
                Command::BeginLogin { client: self.client(), id }
            }
            43..=47 => {
                let id = self.login(state);
                let expiry = self.rng.often(30).then(|| Timestamp(self.now + 600_000));
                let seed = self.rng.roll();
                let user = self.user(state);
                match seed % 5 {
                    0 => Command::FinishOwnLogin { id, user, seed },
                    _ => Command::FinishLogin { id, user, method: RegisterMethod::Oidc, expiry, seed },
                }
            }
            48 => Command::RejectLogin { id: self.login(state), reason: "no".into() },
            49..=50 => {
                let (machine_key, node_key) = self.keys_of_a_node(state);
                Command::Logout { machine_key, node_key }
            }
            51 => {
                let (machine_key, node_key) = self.keys_of_a_node(state);
                let expiry = Timestamp(self.now + self.rng.below(100_000));
                Command::ExpireSooner { machine_key, node_key, expiry }
            }
            52..=60 => {
                let count = self.rng.below(5);
                Command::Report { reports: (0..count).map(|_| self.report(state)).collect() }
            }
            61..=62 => {
                let node = self.node(state);
                let session = state.presence(node).and_then(|presence| presence.session).map(|session| session.id);
                Command::RouterHealth { node, session, responds: self.rng.often(30) }
            }
            63..=72 => {
                let member = self.member(state);
                let count = 1 + self.rng.below(4);
                Command::Presence { member, changes: (0..count).map(|_| self.presence_change(state)).collect() }
            }
            73 if rng.often(30) => {
                let finding = findings::disk_full(format!("hs{}", rng.below(2)), 1);
                let known = state.finding_history().get(&FindingHistory::key(&finding)).and_then(|row| row.open());
                let began = known.map_or(Timestamp(self.now + rng.below(2_000) - 1_000), |open| open.began);
                let ended = rng.often(50).then(|| Timestamp(self.now + rng.below(2_000) - 1_000));
                Command::RecordIncidents { incidents: vec![Incident { finding, began, ended }] }
            }
            73 if rng.often(50) => Command::ForgetSessions { member: self.member(state) },
            73 => {
                let silent = self.rng.often(70);
                Command::MemberSilence { member: self.member(state), silent }
            }
            74 => Command::RenameNode { node: self.node(state), name: format!("desk{}", self.rng.below(4)) },
            75 => {
                let expiry = self.rng.often(60).then(|| Timestamp(self.now + self.rng.below(400_000)));
                Command::SetNodeExpiry { node: self.node(state), expiry }
            }
            76 => match state.deleted_nodes().keys().next_back().copied() {
                Some(node) if rng.often(40) => Command::UndeleteNode { node },
                deleted if self.rng.often(15) => Command::PurgeNode { node: deleted.unwrap_or(self.node(state)) },
                _ => Command::DeleteNode { node: self.node(state) },
            },
            77..=78 => Command::SetNodeTags { node: self.node(state), tags: self.tags() },
            79..=82 => Command::ApproveRoutes { node: self.node(state), routes: self.routes() },
            83 => Command::MoveNode { node: self.node(state), user: self.user(state) },
            84 if rng.often(50) => self.beyond(state),
            84 => Command::BackfillAddresses { seed: self.rng.roll() },
            85 => Command::SetPolicy {
                text: rng.pick(&["{}", "{\"acls\": [],} // x", "{", "{\"a\":1}"]).into(),
                author: "law".into(),
            },
            86 => self.settings(),
            87..=91 => self.membership(state),
            92 if rng.often(40) => Command::RegionHealth { region: 1, responds: rng.often(40) },
            92 => Command::SetDerpRegions {
                regions: (0..rng.below(3))
                    .map(|i| DerpRegion { id: 1 + i as u32 * 450, ..DerpRegion::default() })
                    .collect(),
            },
            93 => Command::PutSecret {
                name: "noise".into(),
                secret: SealedSecret { key_id: 1, nonce: vec![0; 24], ciphertext: vec![rng.below(3) as u8; 40] },
            },
            94..=95 => self.certificates(state),
            96 => self.beyond(state),
            97..=98 => self.sign_in(state),
            _ => Command::Elapse,
        }
    }

    /// Addresses, approval, webhooks and TXT records.
    fn beyond(&mut self, state: &State) -> Command {
        let known = state.webhooks().keys().next().filter(|_| self.rng.often(70)).cloned();
        let id = known.unwrap_or_else(|| format!("{:08x}", self.rng.below(3)));
        match self.rng.below(20) {
            14..=19 => self.access(state),
            9..=13 => self.text_record(state),
            0..=1 => {
                let ranges = ["100.64.0.8/29", "100.64.0.16/28", "10.0.0.0/8", "fd7a:115c:a1e0::10/124"];
                let ranges =
                    ranges.into_iter().filter(|_| self.rng.often(30)).map(|net| net.parse().unwrap()).collect();
                Command::SetUserRanges { user: self.user(state), ranges }
            }
            2..=3 => {
                let last = self.rng.below(40) as u8;
                let ipv4 = self.rng.often(80).then(|| [100, 64, 0, last].into());
                let ipv6 = self.rng.often(30).then(|| [0xfd7a, 0x115c, 0xa1e0, 0, 0, 0, 0, u16::from(last)].into());
                Command::SetNodeAddresses { node: self.node(state), ipv4, ipv6 }
            }
            4..=5 => {
                let approved = self.rng.often(70);
                Command::SetNodeApproval { node: self.node(state), approved }
            }
            6 => {
                let url = self.rng.pick(&["https://x.example", "x"]).to_owned();
                let wanted = Webhook::all_events().into_iter();
                let events = wanted.filter(|_| self.rng.often(70)).map(str::to_owned).collect();
                let min_offline_secs = self.rng.below(2) * 60;
                let webhook = Webhook { id, url, events, min_offline_secs, ..Webhook::default() };
                let secret = SealedSecret { key_id: 1, nonce: vec![0; 12], ciphertext: vec![1; 40] };
                Command::CreateWebhook { webhook, secret }
            }
            _ if self.rng.often(30) => {
                let events = Webhook::subscriptions().filter(|_| self.rng.often(30)).map(str::to_owned).collect();
                let secret = SealedSecret { key_id: 1, nonce: vec![0; 12], ciphertext: vec![2; 40] };
                Command::UpdateWebhook { id, events: Some(events), secret: self.rng.often(50).then_some(secret) }
            }
            _ if self.rng.often(70) => Command::DeleteWebhook { id },
            _ => {
                let through = self.rng.below(60);
                let node_event = through / 8;
                Command::WebhookTold { id, through, node_event }
            }
        }
    }

    /// A node sets a TXT record at its own or another name; the external DNS server confirms it, or has removed it.
    fn text_record(&mut self, state: &State) -> Command {
        let index = self.rng.below(state.text_records().len() as u64 + 1) as usize;
        let known = state.text_records().values().nth(index).map(|row| (row.name.clone(), row.value.clone()));
        match (known, self.rng.below(3)) {
            (Some((name, value)), 0) => Command::AcknowledgeTextRecord { name, value },
            (Some((name, value)), 1) => Command::ForgetTextRecord { name, value },
            _ => {
                let (machine_key, node_key) = self.keys_of_a_node(state);
                let own = state.node_by_key(&node_key).map(|node| node.given_name.clone()).unwrap_or_default();
                let label = if self.rng.often(70) { own } else { self.rng.pick(&["laptop", "web"]).to_owned() };
                let name = format!("_acme-challenge.{label}.law.example");
                let value = self.rng.pick(&["a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "."]).repeat(43);
                Command::SetTextRecord { machine_key, node_key, name, value }
            }
        }
    }

    /// Replacement of certificates and secrets.
    fn certificates(&mut self, state: &State) -> Command {
        let sealed = |key_id| SealedSecret { key_id, nonce: vec![0; 12], ciphertext: vec![1; 40] };
        let known = state.certificates().keys().next().filter(|_| self.rng.often(60)).cloned();
        let name = known.unwrap_or_else(|| self.rng.pick(&["a.example.com", "b.example.com", "not ours"]).to_owned());
        let der = |number: u64| DerBytes(vec![number as u8; 4]);
        let generation = state.authority_generation();
        let member = self.member(state);
        match self.rng.below(9) {
            0 => Command::RotateAuthority {
                before: der(generation + 1),
                certificate: der(generation + 2),
                cross: der(9),
                key: sealed(1),
            },
            1..=3 => Command::MoveCertificate { member, generation },
            4 => Command::WantCertificate {
                extra: Vec::new(),
                member,
                request: self.rng.often(80).then(|| CertificateRequest {
                    name,
                    directory: self.rng.pick(&["https://one", "https://two"]).to_owned(),
                    ..CertificateRequest::default()
                }),
            },
            5 => Command::OrderCertificate { name, order: AcmeOrder::default(), key: sealed(1) },
            6 => {
                let (not_before, not_after) = (Timestamp(self.now), Timestamp(self.now + 86_400_000));
                Command::IssueCertificate { name, chain: "pem".into(), not_before, not_after, key: sealed(1) }
            }
            7 => Command::FailCertificate { name, error: "no\n".into(), retry_at: Timestamp(self.now) },
            _ => Command::ResealSecrets {
                seen: if self.rng.often(80) { state.secrets_fingerprint() } else { [0; 32] },
                secrets: state.secrets().keys().map(|name| (name.clone(), sealed(3))).collect(),
                dropped: vec![],
            },
        }
    }

    /// The next step of a sign-in, or a step in the wrong order.
    fn sign_in(&mut self, state: &State) -> Command {
        let index = self.rng.below(state.sign_ins().len() as u64 + 1) as usize;
        let open = state.sign_ins().keys().nth(index).cloned();
        let word = [u8::from(self.rng.often(15)); 32];
        match (open, self.rng.below(3)) {
            (None, _) | (_, 0) => Command::BeginSignIn {
                id: format!("{:064x}", self.rng.roll()),
                subject: SignInSubject::Login(self.login(state)),
                provider: "law".into(),
            },
            (Some(id), 1) => {
                let person = self.rng.below(5);
                let identity = OidcIdentity {
                    provider_id: format!("law/{person}"),
                    name: format!("user{}", self.rng.below(8)),
                    groups: (0..self.rng.below(3)).map(|group| format!("group{group}")).collect(),
                    expiry: self.rng.often(30).then(|| Timestamp(self.now + 600_000)),
                    ..OidcIdentity::default()
                };
                Command::ProveSignIn { id, identity, confirm_sha256: word }
            }
            (Some(id), _) => {
                let accept = self.rng.often(80);
                Command::FinishSignIn { id, confirm_sha256: word, accept, seed: self.rng.roll() }
            }
        }
    }

    fn found(&mut self) -> Command {
        let settings = Settings {
            prefix_v4: Some(self.rng.pick(&["100.64.0.0/10", "100.64.0.0/27", "100.100.100.64/26"]).parse().unwrap()),
            allocation: self.rng.pick(&[AddressAllocation::Sequential, AddressAllocation::Random]),
            node_expiry_secs: self.rng.pick(&[0, 300]),
            ephemeral_inactivity_secs: 120,
            node_certificates: self.rng.pick(&[NodeCertificateMode::Answered, NodeCertificateMode::Updated]),
            base_domain: "law.example".into(),
            route_selection: RouteSelection::RegionalRoutingFailover,
            oidc: Some(SignInRules { offboarding: true, ..SignInRules::default() }),
            ..Settings::default()
        };
        let level = self.rng.pick(&[SERVING_LEVEL, FEATURE_LEVEL]);
        let member = Member { id: MemberId(1), name: "hs1".into(), feature_level: level, ..Member::default() };
        Command::Found { cluster_id: "law".into(), member, settings, secrets: vec![] }
    }

    fn settings(&mut self) -> Command {
        let rng = &mut self.rng;
        Command::ApplySettings {
            settings: Settings {
                prefix_v4: rng.pick(&[None, Some("100.64.0.0/27"), Some("100.64.0.0/10")]).map(|p| p.parse().unwrap()),
                prefix_v6: rng
                    .pick(&[None, Some("fd7a:115c:a1e0::/120"), Some("fd7a:115c:a1e0::/48")])
                    .map(|p| p.parse().unwrap()),
                allocation: rng.pick(&[AddressAllocation::Sequential, AddressAllocation::Random]),
                ephemeral_inactivity_secs: rng.pick(&[30, 120, 600]),
                presence_grace_secs: rng.pick(&[0, 10]),
                node_approval: rng.often(30),
                route_selection: rng
                    .pick(&[RouteSelection::ActivePassiveFailover, RouteSelection::RegionalRoutingFailover]),
                base_domain: "law.example".into(),
                node_certificates: rng.pick(&[
                    NodeCertificateMode::Off,
                    NodeCertificateMode::Answered,
                    NodeCertificateMode::Updated,
                ]),
                ..Settings::default()
            },
        }
    }

    fn membership(&mut self, state: &State) -> Command {
        let token = format!("token{}", self.rng.below(3));
        let name = format!("hs{}", self.rng.below(9));
        let incarnation = self.rng.below(3);
        let member = Member { name: name.clone(), feature_level: FEATURE_LEVEL, incarnation, ..Member::default() };
        match self.rng.below(11) {
            0..=1 => Command::CreateJoinToken {
                token: JoinToken {
                    id: token,
                    secret_sha256: [0; 32],
                    name: if self.rng.often(10) { name } else { String::new() },
                    role: MemberRole::Voter,
                    created_at: Timestamp::default(),
                    expires_at: Timestamp(self.now + 900_000),
                    used_by: None,
                    ..JoinToken::default()
                },
            },
            2 => Command::RevokeJoinToken { id: token },
            3..=5 => {
                let index = self.rng.below(state.join_tokens().len() as u64 + 1) as usize;
                let token = state.join_tokens().keys().nth(index).cloned().unwrap_or(token);
                let replaces = if self.rng.often(20) { member.name.clone() } else { String::new() };
                Command::AdmitMember { token, member, replaces }
            }
            6 => {
                let level = SERVING_LEVEL + self.rng.below(2) as u32;
                Command::AnnounceMember { member: Member { id: self.member(state), feature_level: level, ..member } }
            }
            7 => {
                let role = if self.rng.often(50) { MemberRole::Learner } else { MemberRole::Voter };
                Command::SetMemberRole { id: self.member(state), role, insist: false }
            }
            8 => Command::SetMemberDraining { id: self.member(state), draining: self.rng.often(50) },
            9 => {
                let addresses = (0..self.rng.below(4) as u8).map(|last| [192, 0, 2, last].into()).collect();
                Command::SetMemberAddresses { id: self.member(state), addresses }
            }
            _ => Command::RemoveMember { id: self.member(state) },
        }
    }

    fn create_key(&mut self, state: &State) -> Command {
        let user = self.user(state);
        let rng = &mut self.rng;
        let expiration = rng.often(30).then(|| Timestamp(self.now + rng.below(900_000)));
        let (reusable, ephemeral, prefix) = (rng.often(60), rng.often(30), format!("key{}", rng.below(40)));
        let user = rng.often(85).then_some(user);
        let tags = if rng.often(25) { self.tags() } else { BTreeSet::new() };
        Command::CreatePreAuthKey {
            key: PreAuthKey { prefix, user, reusable, ephemeral, tags, expiration, ..PreAuthKey::default() },
        }
    }

    fn client(&mut self) -> ClientRegistration {
        let rng = &mut self.rng;
        // Few machines with few keys each, so that they meet again; a node key nearly always belongs to one machine.
        let (machine, key) = (rng.below(12) as u8, rng.below(3) as u8);
        let thief = rng.often(3);
        let node_key = if thief { NodeKey([1; 32]) } else { NodeKey([machine * 4 + key + 1; 32]) };
        let hostname = rng.pick(&["laptop", "Laptop.local", "db_1", "", "phone"]).to_owned();
        let request_tags = if rng.often(3) { BTreeSet::from(["tag:web".to_owned()]) } else { BTreeSet::new() };
        ClientRegistration {
            machine_key: MachineKey([machine + 1; 32]),
            node_key,
            old_node_key: if rng.often(40) { NodeKey([machine * 4 + 1; 32]) } else { NodeKey::default() },
            hostname,
            hostinfo: Hostinfo { raw: "{}".into(), routable_ips: self.routes(), request_tags, ..Hostinfo::default() },
            capability_version: 113,
            ephemeral: self.rng.often(10),
            expiry: self.rng.often(10).then(|| Timestamp(self.now + 50_000)),
            seed: self.rng.roll(),
            ..ClientRegistration::default()
        }
    }

    fn report(&mut self, state: &State) -> NodeReport {
        let node = self.node(state);
        let rng = &mut self.rng;
        let known = state.node(node).map(|node| node.node_key).unwrap_or_default();
        let endpoint = Endpoint { addr: ([192, 0, 2, rng.below(9) as u8], 41641).into(), kind: 2 };
        NodeReport {
            node,
            node_key: if rng.often(95) { known } else { NodeKey([250; 32]) },
            disco_key: rng.often(30).then(|| DiscoKey([rng.below(4) as u8; 32])),
            endpoints: rng.often(50).then(|| vec![endpoint]),
            home_derp: rng.often(50).then(|| 900 + rng.below(3) as u32),
            hostname: rng.often(20).then(|| "moved".to_owned()),
            hostinfo: self.rng.often(40).then(|| Hostinfo {
                raw: "{\"OS\":\"linux\"}".into(),
                routable_ips: self.routes(),
                ..Hostinfo::default()
            }),
            ..NodeReport::default()
        }
    }

    fn presence_change(&mut self, state: &State) -> PresenceChange {
        let node = self.node(state);
        PresenceChange { node, session: SessionId(self.rng.below(3)), here: self.rng.often(60) }
    }

    fn routes(&mut self) -> BTreeSet<ipnet::IpNet> {
        let all = ["10.0.0.0/8", "192.168.1.0/24", "fd00::/64", "0.0.0.0/0"];
        all.into_iter().filter(|_| self.rng.often(40)).map(|route| route.parse().unwrap()).collect()
    }

    fn tags(&mut self) -> BTreeSet<String> {
        let tags = [("tag:web", 50), ("tag:db", 50), ("tag:db_eu", 5)];
        tags.into_iter().filter(|(_, percent)| self.rng.often(*percent)).map(|(tag, _)| tag.to_owned()).collect()
    }

    /// Mostly an existing user.
    fn user(&mut self, state: &State) -> UserId {
        let index = self.rng.below(state.users().len() as u64 + 1) as usize;
        state.users().keys().nth(index).copied().unwrap_or(UserId(self.rng.below(60)))
    }

    /// Mostly an existing node.
    fn node(&mut self, state: &State) -> NodeId {
        let index = self.rng.below(state.nodes().len() as u64 + 1) as usize;
        state.nodes().keys().nth(index).copied().unwrap_or(NodeId(self.rng.below(60)))
    }

    fn member(&mut self, state: &State) -> MemberId {
        let index = self.rng.below(state.members().len() as u64) as usize;
        state.members().keys().nth(index).copied().unwrap_or(MemberId(77))
    }

    fn login(&mut self, state: &State) -> LoginId {
        let index = self.rng.below(state.logins().len() as u64 + 1) as usize;
        state.logins().keys().nth(index).cloned().unwrap_or(LoginId("nobody's".into()))
    }

    fn keys_of_a_node(&mut self, state: &State) -> (MachineKey, NodeKey) {
        let node = self.node(state);
        let node = state.nodes().get_next(&node).map(|(_, node)| node.clone()).unwrap_or_default();
        let machine = if self.rng.often(90) { node.machine_key } else { MachineKey([200; 32]) };
        (machine, node.node_key)
    }
}

/// A tailnet with this many nodes that all have the same host name.
pub fn large(nodes: u64) -> (State, u64) {
    let mut state = State::default();
    let mut revision = 0;
    let mut apply = |state: &mut State, command: Command| {
        revision += 1;
        state.apply(ApplyContext { at: Timestamp(1_767_225_600_000), revision: Revision(revision) }, command).unwrap();
    };
    let member = Member { id: MemberId(1), name: "hs1".into(), feature_level: FEATURE_LEVEL, ..Member::default() };
    let found = Command::Found { cluster_id: "large".into(), member, settings: Settings::default(), secrets: vec![] };
    apply(&mut state, found);
    let key = PreAuthKey { prefix: "aaaa".into(), reusable: true, tags: ["tag:a".into()].into(), ..Default::default() };
    apply(&mut state, Command::CreatePreAuthKey { key });
    for n in 1..=nodes {
        let mut bytes = [0; 32];
        bytes[..8].copy_from_slice(&n.to_be_bytes());
        let client = ClientRegistration {
            machine_key: MachineKey(bytes),
            node_key: NodeKey(bytes),
            hostname: "job".into(),
            ..ClientRegistration::default()
        };
        apply(&mut state, Command::RegisterWithKey { client, prefix: "aaaa".into(), secret_sha256: [0; 32] });
    }
    (state, revision)
}

fn relay_host_command(state: &State, choice: u8, token_expires_at: Timestamp) -> Command {
    let (name, key) = ("relay".to_owned(), tailcfg::MachineKey([9; 32]));
    let report = RelayReport { pin: CertificatePin([choice; 32]), ..RelayReport::default() };
    match (choice, state.relay_hosts().get(&name).map(|host| host.joined.is_some())) {
        (0, _) => Command::DeleteRelayHost { name },
        (1, _) | (_, None) => Command::CreateRelayHost { name, token_sha256: [1; 32], token_expires_at },
        (3.., Some(true)) => Command::ReportRelayHost { key, report },
        _ => {
            let endpoint = RelayEndpoint { key, address: ([192, 0, 2, 9], 443).into(), stun_port: 3478, report };
            Command::JoinRelayHost { token_sha256: [1; 32], endpoint }
        }
    }
}
