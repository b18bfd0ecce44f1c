//! Feature levels: how behaviour changes during a rolling upgrade.
//!
//! Old and new programs must apply every entry in the same way, to the last byte of every row: members compare hashes
//! of their states. So a change in behaviour gets a [`Feature`] with a level, and until the cluster has reached it
//!
//! * a new command is refused, by the leader before it enters the log (an older program could not read the entry) and
//!   by apply: it gets a line in [`Command::feature_level`];
//! * a new field of a row or of a command keeps its default, and a default is not written
//!   (`#[serde(default, skip_serializing_if = …)]`): a command that sets it gets such a line too;
//! * commands behave, and refuse, as before: they ask [`State::has`] first.
//!
//! A cluster is founded at the level of its founder's program. An operator raises it with
//! [`Command::RaiseFeatureLevel`] (`hsraft cluster upgrade finalize`): until then every member can return to the
//! older program. A level is never lowered.
//!
//! Levels below [`SERVING_LEVEL`] exist only while old logs are replayed, so only this crate asks for their features.

use crate::{
    command::Command,
    model::*,
    outcome::{CommandResult, Outcome, Refusal},
    state::State,
};

/// The highest level that this program supports.
pub const FEATURE_LEVEL: u32 = 10;

/// The lowest level at which this program serves: that of [`PREVIOUS_RELEASE`]. Older data is raised to it first.
pub const SERVING_LEVEL: u32 = 9;

/// The one release from which an upgrade can be rolling.
pub const PREVIOUS_RELEASE: &str = "0.4.0";

/// The lowest level: no released program has founded a cluster below it.
pub(super) const BASE_LEVEL: u32 = 5;

/// What to do about a cluster that an earlier version serves at a level below [`SERVING_LEVEL`].
pub fn steps_without_rolling_upgrade() -> String {
    format!(
        "this version cannot run beside members that serve below feature level {SERVING_LEVEL}; to stay up, first run \
         {PREVIOUS_RELEASE} on all members and finalize it: hsraft cluster upgrade finalize; or stop all members, install \
         this version on each, and start them all"
    )
}

/// Declares the features of each level.
macro_rules! features {
    ($($level:literal { $($(#[$doc:meta])* $name:ident,)* })*) => {
        /// A behaviour that the first release did not have. Only its level is stored, never its name.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Feature {
            $($($(#[$doc])* $name,)*)*
        }

        impl Feature {
            pub const ALL: &[Feature] = &[$($(Feature::$name,)*)*];

            /// The level from which a cluster has it.
            pub const fn level(self) -> u32 {
                match self {
                    $($(Feature::$name => $level,)*)*
                }
            }
        }
    };
}

features! {
    6 {
        /// Policies are read in the second edition of the language.
        SecondPolicyEdition,
        /// A pre-auth key decides about the user and the tags of a node, also of a registered one.
        KeyDecidesOwner,
        /// A login, or a user's key, renews the machine's only node if that is tagged.
        LoginRenewsTaggedNode,
        /// A login is valid for 7 days, and does not keep a large `Hostinfo` for that time.
        WeekLongLogins,
        /// An ephemeral node that registers again is not idle.
        RegistrationMarksSeen,
        /// A node with an expired key serves no route, even while it is connected.
        ExpiredRoutersOffline,
        /// The IPv4 ranges that Tailscale reserves are not allocated.
        ReservedAddresses,
        /// In a host name, a run of invalid characters becomes one dash.
        TailscaleLabels,
        /// The hash of the state leaves out stored answers.
        HashOmitsAnswers,
    }
    7 {
        /// Users have a role and can be suspended; the policy's autogroups follow the role.
        UserRoles,
        /// Keys record their creator, and only a key that an administrator preauthorized approves a node.
        KeyCreators,
        /// A name means at most one user, whatever its case.
        UniqueUserNames,
        /// A login gives the tags of its key, or those of its user, never both or those of another owner.
        TagsFromOneSource,
        /// Webhooks have formats for chat services, and events for presence, key expiry and suspended users.
        WebhookAlerts,
        /// The audit log also has what reports of nodes cause.
        AuditedReports,
        /// The policy does not approve a route again that an administrator has withdrawn.
        WithdrawnRoutes,
        /// A subnet router that fails its probes loses its routes, and an external DERP region its place in the map.
        HealthProbes,
        /// The base domain may have underscores, as Headscale and clients allow.
        UnderscoresInBaseDomain,
        /// An external DERP region may have an id that members have skipped.
        RegionIdsBetweenMembers,
        /// Policies are read in the third edition of the language.
        ThirdPolicyEdition,
        /// A tag is any word after `tag:`.
        HeadscaleTags,
        /// Host names become DNS labels exactly as in Tailscale, and no new node is called `localhost`.
        SanitizedHostnames,
        /// The addresses of Alibaba Cloud's internal services are not allocated.
        CloudServiceAddresses,
        /// The IPv6 range of 4via6 routes is not allocated.
        ViaRangeReserved,
        /// Services are defined, offered, approved and placed, and a node that is online has an affinity.
        Services,
        /// App connectors get viewers, and the approvals of their learned routes end with the routes.
        AppConnectors,
    }
    8 {
        /// An entry names its caller and what the caller intends, and apply decides.
        CallersInLog,
        /// Keys and nodes record who created them, also through other keys.
        Origins,
        /// A route records whether the policy approved it, and its approval ends with a rollback or with the node's owner.
        ApprovalOrigins,
        /// A node does not get a name that the DNS settings use.
        ReservedNames,
        /// The audit log keeps people's changes by age, holds the differences of long lists, and records a restore.
        LastingAudit,
        /// Sessions and access tokens are signed with a key that changes with the sealing key.
        RotatingTokenKey,
        /// The one-use keys of ephemeral nodes are removed once they are spent.
        SpentKeyRemoval,
        /// A freed address is the last one to be given again.
        FreedAddressesLast,
        /// A refusal stores a code with arguments instead of a text.
        ReasonCodes,
        /// Earlier versions of the settings are kept.
        SettingsHistory,
        /// Policies are read in the fourth edition of the language.
        FourthPolicyEdition,
        /// A disabled key expiry outlasts the node's next login.
        LastingDisabledExpiry,
        /// The grace period for the nodes of a lost member begins when their clients can have noticed.
        GraceAfterClientTimeout,
        /// A service whose hosts are all offline stays with those that served it last.
        LastHostStays,
        /// A member's relay can have a pinned certificate; ACME has DNS-01 and IPv6 addresses.
        DomainlessServers,
        /// The tailnet's id outlasts a restore.
        StableTailnetId,
        /// Users can be linked and merged, and a new one whose name is taken gets that name with a number.
        IdentityLinks,
        /// Tailnet lock can be enabled, and nodes record which one they enforce.
        TailnetLock,
    }
    9 {
        /// A full table drops a row of the source that has the most, and a login keeps only a small `Hostinfo`.
        FairTables,
        /// A credential that is limited to some tags can neither take nor hand out others, by any command.
        StrictTagLimits,
        /// SSH checks end with the owner of either node.
        SshChecksEndWithOwner,
        /// The name of a deleted node or service is kept for its owner, and nobody keeps another person's login name.
        ProtectedNames,
        /// The audit entry of a finished login has the address of the machine.
        AuditedLoginSources,
        /// The state records the terms of its log, so that a member that was continued from an old copy is recognized.
        LogHistory,
        /// A deleted node is kept for a week, and can be brought back.
        DeletedNodes,
        /// Extending the expiry of a node completes the login that it has begun since it expired.
        ExpiryCompletesLogin,
        /// Findings and the outages of tagged nodes are stored, and webhooks can subscribe to them and have filters.
        HealthHistory,
        /// A policy is not refused for a test that the current policy fails too.
        WatchedPolicyTests,
        /// Offboarding tells an aged token from a departure, and holds a user for whom alone the provider fails.
        ComparedRefusals,
        /// An ephemeral node that has gone leaves its name to its successor.
        InheritedNames,
        /// Clients are asked to update themselves.
        ClientUpdates,
        /// A caller who may approve a node's routes keeps its manual approvals when setting tags.
        TagsKeepApprovals,
        /// Webhooks can be changed, and take the subscriptions of Tailscale's API.
        WebhookUpdates,
        /// The lifetime of a pre-auth key can count from the time of the log.
        ExactKeyLifetimes,
        /// Policies are read in the fifth edition of the language.
        FifthPolicyEdition,
        /// The number of online nodes is recorded.
        OnlineHistory,
    }
    // A new feature gets a level that no released program supports.
    10 {}
}

impl Command {
    /// The level that the cluster must have reached before this command may enter the log; 0: any.
    ///
    /// The match has no wildcard, so that a new command does not compile until its level is decided.
    pub fn feature_level(&self) -> u32 {
        match self {
            // What the members need in order to raise older data. Every release can read these.
            Command::Found { .. }
            | Command::AnnounceMember { .. }
            | Command::SetMemberRole { .. }
            | Command::RemoveMember { .. }
            | Command::MoveCertificate { .. }
            | Command::RaiseFeatureLevel { .. }
            | Command::Elapse => 0,

            // The commands of the previous release. A new command or field gets the level of its feature instead.
            Command::Refound { .. }
            | Command::ApplySettings { .. }
            | Command::CreateJoinToken { .. }
            | Command::RevokeJoinToken { .. }
            | Command::AdmitMember { .. }
            | Command::SetMemberDraining { .. }
            | Command::SetMemberAddresses { .. }
            | Command::RecordFileSettings { .. }
            | Command::PutSecret { .. }
            | Command::ResealSecrets { .. }
            | Command::ConfirmRecoveryKey { .. }
            | Command::RotateAuthority { .. }
            | Command::WantCertificate { .. }
            | Command::OrderCertificate { .. }
            | Command::IssueCertificate { .. }
            | Command::FailCertificate { .. }
            | Command::SetDerpRegions { .. }
            | Command::RegionHealth { .. }
            | Command::RelayHealth { .. }
            | Command::DrillWrite { .. }
            | Command::RecordDrill { .. }
            | Command::DiagnoseConnection { .. }
            | Command::BeginClientUpdate { .. }
            | Command::FinishClientUpdate { .. }
            | Command::CreateRelayHost { .. }
            | Command::JoinRelayHost { .. }
            | Command::ReportRelayHost { .. }
            | Command::DeleteRelayHost { .. }
            | Command::CreateUser { .. }
            | Command::RenameUser { .. }
            | Command::DeleteUser { .. }
            | Command::SetUserRanges { .. }
            | Command::SetUserRole { .. }
            | Command::SuspendUser { .. }
            | Command::RestoreUser { .. }
            | Command::LinkUser { .. }
            | Command::MergeUsers { .. }
            | Command::ChangeIssuer { .. }
            | Command::BeginUserCheck { .. }
            | Command::FinishUserCheck { .. }
            | Command::OffboardUsers { .. }
            | Command::CreatePreAuthKey { .. }
            | Command::ExpirePreAuthKey { .. }
            | Command::DeletePreAuthKey { .. }
            | Command::PruneSpentKeys
            | Command::CreateApiKey { .. }
            | Command::AcceptInvitation { .. }
            | Command::UpdateApiKey { .. }
            | Command::ExpireApiKey { .. }
            | Command::DeleteApiKey { .. }
            | Command::TouchApiKey { .. }
            | Command::LearnApiKey { .. }
            | Command::LearnPreAuthKey { .. }
            | Command::Import { .. }
            | Command::RegisterWithKey { .. }
            | Command::BeginLogin { .. }
            | Command::FinishLogin { .. }
            | Command::FinishOwnLogin { .. }
            | Command::RejectLogin { .. }
            | Command::Logout { .. }
            | Command::ExpireSooner { .. }
            | Command::Report { .. }
            | Command::Presence { .. }
            | Command::RouterHealth { .. }
            | Command::ForgetSessions { .. }
            | Command::MemberSilence { .. }
            | Command::RecordIncidents { .. }
            | Command::RenameNode { .. }
            | Command::SetNodeExpiry { .. }
            | Command::DeleteNode { .. }
            | Command::UndeleteNode { .. }
            | Command::PurgeNode { .. }
            | Command::SetNodeTags { .. }
            | Command::ApproveRoutes { .. }
            | Command::EditNodeTags { .. }
            | Command::EditRoutes { .. }
            | Command::MoveNode { .. }
            | Command::SetNodeAddresses { .. }
            | Command::SetNodeApproval { .. }
            | Command::SetNodeNote { .. }
            | Command::SetNodeAttribute { .. }
            | Command::DeleteNodeAttribute { .. }
            | Command::BackfillAddresses { .. }
            | Command::PutService { .. }
            | Command::DeleteService { .. }
            | Command::SetServiceApproval { .. }
            | Command::RebalanceService { .. }
            | Command::AllowLock { .. }
            | Command::BeginLock { .. }
            | Command::EnableLock { .. }
            | Command::UpdateLock { .. }
            | Command::SignNode { .. }
            | Command::DisableLock { .. }
            | Command::ResetLock
            | Command::SetPolicy { .. }
            | Command::ReplacePolicy { .. }
            | Command::ReplaceSettings { .. }
            | Command::RollBackPolicy { .. }
            | Command::EditDnsRecords { .. }
            | Command::CreateWebhook { .. }
            | Command::UpdateWebhook { .. }
            | Command::DeleteWebhook { .. }
            | Command::WebhookTold { .. }
            | Command::BeginSignIn { .. }
            | Command::ProveSignIn { .. }
            | Command::RefreshUser { .. }
            | Command::DenyUser { .. }
            | Command::FinishSignIn { .. }
            | Command::BeginSshCheck { .. }
            | Command::ApproveSshCheck { .. }
            | Command::RejectSshCheck { .. }
            | Command::SetTextRecord { .. }
            | Command::AcknowledgeTextRecord { .. }
            | Command::ForgetTextRecord { .. }
            | Command::ResetClock => SERVING_LEVEL,
        }
    }
}

impl State {
    /// Whether the cluster has reached the level of a feature.
    pub fn has(&self, feature: Feature) -> bool {
        self.feature_level() >= feature.level()
    }

    /// Whether a command may enter the log.
    pub fn admits(&self, command: &Command) -> Result<(), Refusal> {
        let (needs, at) = (command.feature_level(), self.feature_level());
        if at < needs { Err(Refusal::LevelTooLow { needs, at }) } else { Ok(()) }
    }

    /// Refuses a program that does not support the current level.
    pub(super) fn check_feature_level(&self, member: &Member) -> Result<(), Refusal> {
        let (has, needs) = (member.feature_level, self.feature_level());
        if has < needs { Err(Refusal::ProgramTooOld { has, needs }) } else { Ok(()) }
    }

    /// The leader has asked every active member; the rows of the members have their levels.
    pub(super) fn raise_feature_level_to(&mut self, level: u32) -> CommandResult {
        if level <= self.feature_level() {
            return Ok(Outcome::Unchanged);
        }
        let active = self.members().values().filter(|member| member.state == MemberState::Active);
        if let Some(has) = active.map(|member| member.feature_level).min().filter(|lowest| *lowest < level) {
            return Err(Refusal::ProgramTooOld { has, needs: level });
        }
        self.migrate_to(level);
        Ok(Outcome::Done)
    }

    /// This state at a level at which it can be served, for a restore or recovery, which replaces all its members.
    pub fn raised_to_serve(mut self) -> State {
        if self.feature_level() < SERVING_LEVEL {
            for member in self.members().clone().values().filter(|member| member.feature_level < SERVING_LEVEL) {
                self.put_member(Member { feature_level: SERVING_LEVEL, ..Member::clone(member) });
            }
            self.migrate_to(SERVING_LEVEL);
        }
        self
    }

    fn migrate_to(&mut self, level: u32) {
        if !self.has(Feature::TagsFromOneSource) && level >= Feature::TagsFromOneSource.level() {
            self.record_claimed_tags();
        }
        let is_new = |feature: Feature| level >= feature.level() && !self.has(feature);
        let [origins, approvals, token_key] =
            [Feature::Origins, Feature::ApprovalOrigins, Feature::RotatingTokenKey].map(is_new);
        if origins {
            self.derive_origins();
        }
        if approvals {
            self.mark_learned_routes();
        }
        if token_key {
            self.cluster_mut().old_tokens_until = Some(self.now().after(super::secrets::OLD_TOKENS_LIFE));
        }
        self.enter_level(level);
        if self.has(Feature::Services) {
            // Nodes that are online get their affinity.
            let online = self.presences().clone().into_iter().filter(|(_, presence)| presence.online);
            online.for_each(|(id, presence)| self.put_presence(id, (*presence).clone()));
        }
        if self.has(Feature::AppConnectors) {
            // The fixed routes of apps are approved from now on.
            self.approve_by_policy(self.indexes.connectors.keys().filter_map(|id| self.node(*id).cloned()).collect());
        }
    }

    pub(crate) fn enter_level(&mut self, level: u32) {
        let had_roles = self.has(Feature::UserRoles);
        self.cluster_mut().feature_level = level;
        if !had_roles
            && self.has(Feature::UserRoles)
            && let Some(founder) = self.founder().and_then(|id| self.user(id)).cloned()
        {
            self.put_user(User { role: Role::Owner, ..(*founder).clone() });
        }
        // With `Feature::ExpiredRoutersOffline` a node with an expired key serves no route.
        let served: Vec<_> = self.primaries().keys().copied().collect();
        self.elect(served);
    }
}
