//! Random commands about members, relays and logins.

use super::*;

impl Tailnet {
    /// The first member stays: it holds the streams.
    pub(super) fn cluster_command(&mut self) {
        let members: Vec<MemberId> = self.state.members().keys().copied().collect();
        let (id, fresh, is_on) = (self.one(&members), self.fresh(), self.roll(2) == 0);
        let _ = match self.roll(10) {
            0 | 1 => {
                let (name, expires_at) = (format!("hs{fresh}"), self.now.after(Duration::from_secs(60)));
                self.must(Command::CreateJoinToken {
                    token: JoinToken { id: name.clone(), expires_at, ..JoinToken::default() },
                });
                let (relay, feature_level) = (Some(relay(&name)), FEATURE_LEVEL);
                let member = Member { name: name.clone(), relay, feature_level, ..Member::default() };
                self.apply(Command::AdmitMember { token: name, member, replaces: String::new() })
            }
            2 if id != MemberId(1) => self.apply(Command::RemoveMember { id }),
            3 => self.apply(Command::MemberSilence { member: id, silent: is_on && id != MemberId(1) }),
            4 => self.apply(Command::SetMemberDraining { id, draining: is_on }),
            5 => {
                let settings = Settings { dial_plan: self.roll(4) > 0, ..(**self.state.settings()).clone() };
                let _ = self.apply(Command::ApplySettings { settings });
                self.apply(Command::SetMemberAddresses { id, addresses: vec![[192, 0, 2, fresh as u8].into()] })
            }
            6 if fresh % 2 == 0 => self.apply(Command::RelayHealth { member: id, responds: is_on }),
            6 => self.apply(Command::RegionHealth { region: 910, responds: is_on }),
            7 if is_on => {
                self.now = Timestamp(self.now.0 - 600_000);
                self.apply(Command::ResetClock)
            }
            7 => self.apply(Command::ForgetSessions { member: id }),
            _ if self.state.nodes().len() > 12 => {
                let feature_level = FEATURE_LEVEL.min(self.state.feature_level() + 1);
                let member = Member { feature_level, ..(**self.state.member(MemberId(1)).unwrap()).clone() };
                let _ = self.apply(Command::AnnounceMember { member });
                self.apply(Command::RaiseFeatureLevel { level: feature_level, at_once: true })
            }
            _ => return,
        };
    }

    /// The other ways in which nodes and users come and go.
    pub(super) fn login_command(&mut self, node: &Node, user: UserId) {
        let (fresh, person) = (self.fresh(), self.roll(3));
        let (machine_key, node_key) = (MachineKey(bytes(fresh)), NodeKey(bytes(fresh)));
        let identity = OidcIdentity {
            provider_id: format!("https://idp.example/{person}"),
            name: format!("person{person}"),
            display_name: format!("Person {fresh}"),
            ..OidcIdentity::default()
        };
        let (hostname, hostinfo) = ("guest".to_owned(), hostinfo("guest", &[]));
        let client = ClientRegistration { machine_key, node_key, hostname, hostinfo, ..ClientRegistration::default() };
        let login = LoginId(format!("{fresh:024}"));
        let commands = match self.roll(8) {
            0 => vec![
                Command::BeginLogin { client, id: login.clone() },
                match fresh % 2 {
                    0 => Command::FinishOwnLogin { id: login, user, seed: fresh },
                    _ => {
                        Command::FinishLogin { id: login, user, method: RegisterMethod::Cli, expiry: None, seed: fresh }
                    }
                },
            ],
            1 => {
                let (id, confirm_sha256) = (format!("{fresh:064x}"), bytes(fresh));
                vec![
                    Command::BeginLogin { client, id: login.clone() },
                    Command::BeginSignIn {
                        id: id.clone(),
                        subject: SignInSubject::Login(login),
                        provider: "idp".into(),
                    },
                    Command::ProveSignIn { id: id.clone(), identity, confirm_sha256 },
                    Command::FinishSignIn { id, confirm_sha256, accept: true, seed: fresh },
                ]
            }
            2 => vec![Command::RefreshUser { identity }],
            3 if fresh % 2 == 0 => {
                let known = self.state.user_by_provider_id(&identity.provider_id).map(|it| it.id);
                let (from, to) = ("https://idp.example".into(), "https://new.example".into());
                let merge = known.map(|duplicate| Command::MergeUsers { duplicate, into: user });
                let link = Command::LinkUser { user, provider_id: identity.provider_id };
                merge.into_iter().chain([Command::ChangeIssuer { from, to }, link]).collect()
            }
            3 => vec![Command::DenyUser { identity }],
            4 => {
                let expiry = self.now.after(Duration::from_secs(self.roll(300)));
                vec![Command::ExpireSooner { machine_key: node.machine_key, node_key: node.node_key, expiry }]
            }
            5 => {
                let id = NodeId(self.state.nodes().get_max().unwrap().0.0 + 40);
                let ipv6 = Some([0xfd7a, 0x115c, 0xa1e0, 0, 0, 0, 0, 0x1000 + fresh as u16].into());
                let (given_name, hostinfo) = (format!("imported{fresh}"), client.hostinfo);
                let row =
                    Node { id, machine_key, node_key, given_name, hostinfo, ipv6, user: Some(user), ..Node::default() };
                let batch =
                    ImportedRows { nodes: vec![row], last_seen: [(id, self.now)].into(), ..ImportedRows::default() };
                vec![Command::Import { batch }, Command::BackfillAddresses { seed: fresh }]
            }
            6 => vec![Command::SetNodeNote { node: node.id, note: fresh.to_string() }],
            _ => node.pre_auth_key.map(|id| Command::DeletePreAuthKey { id }).into_iter().collect(),
        };
        commands.into_iter().for_each(|command| _ = self.apply(command));
    }
}
