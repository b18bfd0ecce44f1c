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

use crate::{
    command::{Command, NodeReport},
    model::*,
    outcome::{CommandResult, Outcome, Refusal},
    state::State,
};

/// The highest level that this program supports.
pub const FEATURE_LEVEL: u32 = 9;

/// The lowest level: no released program has founded a cluster below it.
pub const BASE_LEVEL: u32 = 5;

/// A behaviour that a cluster at [`BASE_LEVEL`] does not have. Only its level is stored, never its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feature {
    /// Policies are read in the second edition of the language.
    SecondPolicyEdition,
    /// The settings tell clients about automatic updates and new versions.
    UpdateNotices,
    /// The settings name the DNS servers that are also used with an exit node.
    ExitNodeResolvers,
    /// External DERP regions have a location, a score, and flags that keep clients away.
    DerpRegionPreferences,
    /// A member's DERP region has the next member's relay as a backup.
    RelayBackups,
    /// Health warnings and debug flags of clients are stored.
    ClientDiagnostics,
    /// A pre-auth key decides about the user and the tags of a node, also of a registered one.
    KeyDecidesOwner,
    /// A pre-auth key can leave its nodes waiting for approval.
    KeysWithoutPreauthorization,
    /// A login, or a user's key, renews the machine's only node if that is tagged.
    LoginRenewsTaggedNode,
    /// Of several nodes on a machine, a tagged key renews the one whose node key the client replaces.
    OldKeySelectsNode,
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
    /// Nodes have notes.
    NodeNotes,
    /// OAuth clients can be changed.
    ApiKeyUpdates,
    /// The hash of the state leaves out stored answers.
    HashOmitsAnswers,
    /// Users have a role and can be suspended; the policy's autogroups follow the role.
    UserRoles,
    /// Keys record their creator, and only a key that an administrator preauthorized approves a node.
    KeyCreators,
    /// A name means at most one user, whatever its case.
    UniqueUserNames,
    /// A login gives the tags of its key, or those of its user, never both or those of another owner.
    TagsFromOneSource,
    /// The rules for sign-ins are settings of the cluster.
    SharedSignInRules,
    /// The cluster stores what each member's configuration file last said.
    FileSettings,
    /// Webhooks have formats for chat services, and events for presence, key expiry and suspended users.
    WebhookAlerts,
    /// The audit log also has what reports of nodes cause.
    AuditedReports,
    /// The policy does not approve a route again that an administrator has withdrawn.
    WithdrawnRoutes,
    /// A subnet router that fails its probes loses its routes, and an external DERP region its place in the map.
    HealthProbes,
    /// A login stores the address that it came from.
    LoginSources,
    /// The settings have DNS names that stand for nodes.
    DnsAliases,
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
    /// Nodes have custom posture attributes.
    DevicePosture,
    /// App connectors get viewers, and the approvals of their learned routes end with the routes.
    AppConnectors,
    /// An OAuth client can accept OIDC tokens instead of a secret.
    FederatedIdentities,
    /// The time can be set back.
    ClockReset,
    /// A member's relay that fails its probes loses its place in the map.
    MemberRelayProbes,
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
    /// Backups are compressed.
    CompressedBackups,
    /// A refusal stores a code with arguments instead of a text.
    ReasonCodes,
    /// Earlier versions of the settings are kept.
    SettingsHistory,
    /// The settings have the regions of `derp.paths` that override those of `derp.urls`.
    DerpOverrides,
    /// Policies are read in the fourth edition of the language.
    FourthPolicyEdition,
    /// A disabled key expiry outlasts the node's next login.
    LastingDisabledExpiry,
    /// The grace period for the nodes of a lost member begins when their clients can have noticed.
    GraceAfterClientTimeout,
    /// A service whose hosts are all offline stays with those that served it last.
    LastHostStays,
    /// Drills have test writes of their own, and an entry in the audit log.
    DrillWrites,
    /// Hosts can join as relays, and the members' regions can be a last resort.
    RelayHosts,
    /// A member's relay can have a pinned certificate; ACME has DNS-01 and IPv6 addresses.
    DomainlessServers,
    /// Nodes record the URL that they use, and a member can have certificates for several URLs.
    ExtraUrls,
    /// The tailnet's id outlasts a restore.
    StableTailnetId,
    /// Users are checked with the identity provider regularly.
    Offboarding,
    /// Users can be linked and merged, and a new one whose name is taken gets that name with a number.
    IdentityLinks,
    /// The issuer of a federated identity with stored keys need not be a URL.
    PlainIssuers,
    /// A delegation can include nodes that also have tags which it shares with others.
    RoleTags,
    /// Members question clients for each other, and the audit log records that.
    LiveDiagnosis,
    /// Tailnet lock can be enabled, and nodes record which one they enforce.
    TailnetLock,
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
    /// A joining member sends the secret of its token, not a proof that the stored hash is enough for.
    JoinSecrets,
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
    /// A subnet can have a router in each region.
    RegionalRouting,
    /// A caller who may approve a node's routes keeps its manual approvals when setting tags.
    TagsKeepApprovals,
    /// Webhooks can be changed, and take the subscriptions of Tailscale's API.
    WebhookUpdates,
    /// The settings say who manages the policy.
    ExternalPolicy,
    /// The lifetime of a pre-auth key can count from the time of the log.
    ExactKeyLifetimes,
    /// An imported key can have an Argon2id hash.
    Argon2Hashes,
    /// Policies are read in the fifth edition of the language.
    FifthPolicyEdition,
    /// The settings include options that members otherwise read from their files.
    StoredOptions,
    /// The settings name a mirror for clients, and a pattern for the names of tagged nodes.
    TailnetConventions,
    /// An API key can be an invitation.
    Invitations,
    /// Users can approve the logins of their own devices.
    OwnLogins,
    /// The number of online nodes is recorded.
    OnlineHistory,
}

impl Feature {
    /// The level from which a cluster has it. A new feature gets a level that no released program supports.
    pub const fn level(self) -> u32 {
        match self {
            Feature::SecondPolicyEdition
            | Feature::UpdateNotices
            | Feature::ExitNodeResolvers
            | Feature::DerpRegionPreferences
            | Feature::RelayBackups
            | Feature::ClientDiagnostics
            | Feature::KeyDecidesOwner
            | Feature::KeysWithoutPreauthorization
            | Feature::LoginRenewsTaggedNode
            | Feature::OldKeySelectsNode
            | Feature::WeekLongLogins
            | Feature::RegistrationMarksSeen
            | Feature::ExpiredRoutersOffline
            | Feature::ReservedAddresses
            | Feature::TailscaleLabels
            | Feature::NodeNotes
            | Feature::ApiKeyUpdates
            | Feature::HashOmitsAnswers => 6,
            Feature::UserRoles
            | Feature::KeyCreators
            | Feature::UniqueUserNames
            | Feature::TagsFromOneSource
            | Feature::SharedSignInRules
            | Feature::FileSettings
            | Feature::WebhookAlerts
            | Feature::AuditedReports
            | Feature::HealthProbes
            | Feature::LoginSources
            | Feature::DnsAliases
            | Feature::UnderscoresInBaseDomain
            | Feature::RegionIdsBetweenMembers
            | Feature::ThirdPolicyEdition
            | Feature::HeadscaleTags
            | Feature::SanitizedHostnames
            | Feature::CloudServiceAddresses
            | Feature::ViaRangeReserved
            | Feature::Services
            | Feature::DevicePosture
            | Feature::AppConnectors
            | Feature::FederatedIdentities
            | Feature::WithdrawnRoutes => 7,
            Feature::ClockReset
            | Feature::MemberRelayProbes
            | Feature::CallersInLog
            | Feature::Origins
            | Feature::ApprovalOrigins
            | Feature::ReservedNames
            | Feature::LastingAudit
            | Feature::RotatingTokenKey
            | Feature::SpentKeyRemoval
            | Feature::FreedAddressesLast
            | Feature::CompressedBackups
            | Feature::ReasonCodes
            | Feature::SettingsHistory
            | Feature::DerpOverrides
            | Feature::FourthPolicyEdition
            | Feature::LastingDisabledExpiry
            | Feature::GraceAfterClientTimeout
            | Feature::LastHostStays
            | Feature::RelayHosts
            | Feature::DomainlessServers
            | Feature::ExtraUrls
            | Feature::StableTailnetId
            | Feature::Offboarding
            | Feature::IdentityLinks
            | Feature::PlainIssuers
            | Feature::RoleTags
            | Feature::LiveDiagnosis
            | Feature::TailnetLock
            | Feature::DrillWrites => 8,
            Feature::FairTables
            | Feature::StrictTagLimits
            | Feature::SshChecksEndWithOwner
            | Feature::ProtectedNames
            | Feature::AuditedLoginSources
            | Feature::JoinSecrets
            | Feature::LogHistory
            | Feature::DeletedNodes
            | Feature::ExpiryCompletesLogin
            | Feature::HealthHistory
            | Feature::ComparedRefusals
            | Feature::InheritedNames
            | Feature::ClientUpdates
            | Feature::RegionalRouting
            | Feature::TagsKeepApprovals
            | Feature::WebhookUpdates
            | Feature::ExternalPolicy
            | Feature::ExactKeyLifetimes
            | Feature::Argon2Hashes
            | Feature::FifthPolicyEdition
            | Feature::StoredOptions
            | Feature::TailnetConventions
            | Feature::Invitations
            | Feature::OwnLogins
            | Feature::OnlineHistory
            | Feature::WatchedPolicyTests => 9,
        }
    }
}

impl Command {
    /// The level that the cluster must have reached before this command may enter the log; 0: any.
    ///
    /// The match has no wildcard, so that a new command does not compile until its level is decided.
    #[deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]
    pub fn feature_level(&self) -> u32 {
        match self {
            Command::SetNodeNote { .. } => Feature::NodeNotes.level(),
            Command::UpdateWebhook { .. } => Feature::WebhookUpdates.level(),
            Command::AcceptInvitation { .. } => Feature::Invitations.level(),
            Command::FinishOwnLogin { .. } => Feature::OwnLogins.level(),
            Command::RecordIncidents { .. } => Feature::HealthHistory.level(),
            Command::UndeleteNode { .. } | Command::PurgeNode { .. } => Feature::DeletedNodes.level(),
            Command::LinkUser { .. } | Command::MergeUsers { .. } | Command::ChangeIssuer { .. } => {
                Feature::IdentityLinks.level()
            }
            Command::BeginClientUpdate { .. } | Command::FinishClientUpdate { .. } => Feature::ClientUpdates.level(),
            Command::FinishUserCheck { result, .. } if result.as_of_level_8() != *result => {
                Feature::ComparedRefusals.level()
            }
            Command::BeginUserCheck { .. } | Command::FinishUserCheck { .. } | Command::OffboardUsers { .. } => {
                Feature::Offboarding.level()
            }
            Command::RefreshUser { identity } | Command::ProveSignIn { identity, .. }
                if identity.refresh_token.is_some() =>
            {
                Feature::Offboarding.level()
            }
            Command::UpdateApiKey { federation: Some(rules), .. } => level_of_federation(rules),
            Command::UpdateApiKey { .. } => Feature::ApiKeyUpdates.level(),
            Command::DiagnoseConnection { .. } => Feature::LiveDiagnosis.level(),
            Command::SetUserRole { delegation, .. } if !delegation.role_tags.is_empty() => Feature::RoleTags.level(),
            Command::SetUserRole { .. }
            | Command::SuspendUser { .. }
            | Command::RestoreUser { .. }
            | Command::RefreshUser { .. }
            | Command::DenyUser { .. } => Feature::UserRoles.level(),
            Command::RouterHealth { .. } | Command::RegionHealth { .. } => Feature::HealthProbes.level(),
            Command::EditNodeTags { .. }
            | Command::EditRoutes { .. }
            | Command::EditDnsRecords { .. }
            | Command::RollBackPolicy { .. } => Feature::CallersInLog.level(),
            Command::AllowLock { .. }
            | Command::BeginLock { .. }
            | Command::EnableLock { .. }
            | Command::UpdateLock { .. }
            | Command::SignNode { .. }
            | Command::DisableLock { .. }
            | Command::ResetLock => Feature::TailnetLock.level(),
            Command::RegisterWithKey { client, .. } | Command::BeginLogin { client, .. }
                if !client.key_signature.is_empty() =>
            {
                Feature::TailnetLock.level()
            }
            Command::PruneSpentKeys => Feature::SpentKeyRemoval.level(),
            Command::ResetClock => Feature::ClockReset.level(),
            Command::DrillWrite { .. } | Command::RecordDrill { .. } => Feature::DrillWrites.level(),
            Command::CreateRelayHost { .. }
            | Command::JoinRelayHost { .. }
            | Command::ReportRelayHost { .. }
            | Command::DeleteRelayHost { .. } => Feature::RelayHosts.level(),
            Command::RelayHealth { .. } => Feature::MemberRelayProbes.level(),
            Command::RecordFileSettings { .. } => Feature::FileSettings.level(),
            Command::PutService { .. }
            | Command::DeleteService { .. }
            | Command::SetServiceApproval { .. }
            | Command::RebalanceService { .. } => Feature::Services.level(),
            Command::SetNodeAttribute { .. } | Command::DeleteNodeAttribute { .. } => Feature::DevicePosture.level(),

            // A field of a later level: an older program would ignore it, or could not read the entry.
            Command::CreatePreAuthKey { key } => level_of_pre_auth_key(key),
            Command::AdmitMember { member, .. } | Command::AnnounceMember { member } => {
                level_if(member.relay.as_ref().is_some_and(|it| it.pin.is_some()), Feature::DomainlessServers)
            }
            Command::WantCertificate { request, extra, .. } => {
                let uses_dns = request.as_ref().is_some_and(|it| it.challenge == AcmeChallengeKind::Dns01);
                level_if(uses_dns, Feature::DomainlessServers).max(level_if(!extra.is_empty(), Feature::ExtraUrls))
            }
            Command::CreateApiKey { key } => level_of_api_key(key),
            Command::BeginLogin { client, .. } => level_if(client.source.is_some(), Feature::LoginSources),
            Command::CreateWebhook { webhook, .. }
                if webhook.filters_nodes() || webhook.min_severity.is_some() || !webhook.language.is_english() =>
            {
                Feature::HealthHistory.level()
            }
            Command::CreateWebhook { webhook, .. } => level_if(!webhook.format.is_json(), Feature::WebhookAlerts),
            Command::WebhookTold { node_event, .. } => level_if(*node_event > 0, Feature::WebhookAlerts),
            Command::ProveSignIn { identity, .. } => {
                level_if(!identity.role.is_member() || identity.email_verified, Feature::UserRoles)
            }
            Command::Import { batch } => {
                let users = batch.users.iter().map(level_of_user);
                let keys = batch.pre_auth_keys.iter().map(level_of_pre_auth_key);
                let keys = keys.chain(batch.api_keys.iter().map(level_of_api_key));
                users.chain(keys).chain(batch.nodes.iter().map(level_of_node)).max().unwrap_or(0)
            }
            Command::Report { reports } => reports.iter().map(level_of_report).max().unwrap_or(0),
            Command::ApplySettings { settings } => level_of(settings, Settings::as_of),
            Command::ReplaceSettings { settings, .. } => level_of(&**settings, Settings::as_of),
            Command::SetDerpRegions { regions } => {
                regions.iter().map(|region| level_of(region, DerpRegion::as_of)).max().unwrap_or(0)
            }

            // The leader asks the programs of all members instead.
            Command::RaiseFeatureLevel { .. } => 0,

            // The commands of the first release. A new command never belongs here.
            Command::Found { .. }
            | Command::Refound { .. }
            | Command::CreateJoinToken { .. }
            | Command::RevokeJoinToken { .. }
            | Command::RemoveMember { .. }
            | Command::SetMemberRole { .. }
            | Command::SetMemberDraining { .. }
            | Command::SetMemberAddresses { .. }
            | Command::PutSecret { .. }
            | Command::ResealSecrets { .. }
            | Command::ConfirmRecoveryKey { .. }
            | Command::RotateAuthority { .. }
            | Command::MoveCertificate { .. }
            | Command::OrderCertificate { .. }
            | Command::IssueCertificate { .. }
            | Command::FailCertificate { .. }
            | Command::CreateUser { .. }
            | Command::RenameUser { .. }
            | Command::DeleteUser { .. }
            | Command::SetUserRanges { .. }
            | Command::ExpirePreAuthKey { .. }
            | Command::DeletePreAuthKey { .. }
            | Command::ExpireApiKey { .. }
            | Command::DeleteApiKey { .. }
            | Command::TouchApiKey { .. }
            | Command::LearnApiKey { .. }
            | Command::LearnPreAuthKey { .. }
            | Command::RegisterWithKey { .. }
            | Command::FinishLogin { .. }
            | Command::RejectLogin { .. }
            | Command::Logout { .. }
            | Command::ExpireSooner { .. }
            | Command::Presence { .. }
            | Command::ForgetSessions { .. }
            | Command::MemberSilence { .. }
            | Command::RenameNode { .. }
            | Command::SetNodeExpiry { .. }
            | Command::DeleteNode { .. }
            | Command::SetNodeTags { .. }
            | Command::ApproveRoutes { .. }
            | Command::MoveNode { .. }
            | Command::SetNodeAddresses { .. }
            | Command::SetNodeApproval { .. }
            | Command::BackfillAddresses { .. }
            | Command::SetPolicy { .. }
            | Command::ReplacePolicy { .. }
            | Command::DeleteWebhook { .. }
            | Command::BeginSignIn { .. }
            | Command::FinishSignIn { .. }
            | Command::BeginSshCheck { .. }
            | Command::ApproveSshCheck { .. }
            | Command::RejectSshCheck { .. }
            | Command::SetTextRecord { .. }
            | Command::AcknowledgeTextRecord { .. }
            | Command::ForgetTextRecord { .. }
            | Command::Elapse => 0,
        }
    }
}

fn level_if(is_used: bool, feature: Feature) -> u32 {
    if is_used { feature.level() } else { 0 }
}

fn level_of_user(user: &User) -> u32 {
    let has_role = !user.role.is_member() || user.role_from_provider || !user.delegation.is_empty();
    level_if(has_role || user.suspended, Feature::UserRoles)
        .max(level_if(!user.delegation.role_tags.is_empty(), Feature::RoleTags))
        .max(level_if(user.renamed, Feature::UniqueUserNames))
        .max(level_if(user.suspended_by_delegate, Feature::CallersInLog))
}

fn level_of_node(node: &Node) -> u32 {
    level_if(node.suspended, Feature::UserRoles)
        .max(level_if(!node.claimed_tags.is_empty(), Feature::TagsFromOneSource))
        .max(level_if(!node.withdrawn_routes.is_empty(), Feature::WithdrawnRoutes))
        .max(level_if(!node.offered.is_empty(), Feature::Services))
        .max(level_if(!node.attributes.is_empty(), Feature::DevicePosture))
        .max(level_if(!node.origin.is_empty(), Feature::Origins))
        .max(level_if(!node.login_url.is_empty(), Feature::ExtraUrls))
        .max(level_if(node.expiry_disabled, Feature::LastingDisabledExpiry))
        .max(level_if(!node.auto_approved.is_empty(), Feature::ApprovalOrigins))
}

fn level_of_report(report: &NodeReport) -> u32 {
    level_if(report.debug_flags.is_some() || report.health.is_some(), Feature::ClientDiagnostics)
        .max(level_if(report.login_url.is_some(), Feature::ExtraUrls))
        .max(level_if(report.lock_head.is_some() || report.nl_key.is_some(), Feature::TailnetLock))
        .max(level_if(report.services.is_some(), Feature::Services))
}

fn level_of_pre_auth_key(key: &PreAuthKey) -> u32 {
    level_if(key.not_preauthorized, Feature::KeysWithoutPreauthorization)
        .max(level_if(key.creator.is_some() || key.self_service, Feature::KeyCreators))
        .max(level_if(key.removable || key.spent_at.is_some(), Feature::SpentKeyRemoval))
        .max(level_if(!key.origin.is_empty(), Feature::Origins))
        .max(level_if(key.bcrypt.as_deref().is_some_and(is_argon2id), Feature::Argon2Hashes))
}

fn level_of_api_key(key: &ApiKey) -> u32 {
    let is_first_role = matches!(key.role, ApiKeyRole::Admin | ApiKeyRole::ReadOnly | ApiKeyRole::User);
    level_if(!is_first_role, Feature::UserRoles)
        .max(level_if(key.creator.is_some(), Feature::KeyCreators))
        .max(key.federation.as_ref().map_or(0, level_of_federation))
        .max(level_if(key.invitation.is_some(), Feature::Invitations))
        .max(level_if(!key.origin.is_empty(), Feature::Origins))
        .max(level_if(key.bcrypt.as_deref().is_some_and(is_argon2id), Feature::Argon2Hashes))
}

fn level_of_federation(rules: &Federation) -> u32 {
    Feature::FederatedIdentities.level().max(level_if(rules.has_plain_issuer(), Feature::PlainIssuers))
}

/// The lowest level at which a value keeps all its fields; 0 if it does at every level.
fn level_of<T: PartialEq>(value: &T, as_of: fn(&T, u32) -> T) -> u32 {
    (BASE_LEVEL..FEATURE_LEVEL).rfind(|level| as_of(value, *level) != *value).map_or(0, |too_low| too_low + 1)
}

impl State {
    /// Whether the cluster has reached the level of a feature.
    pub fn has(&self, feature: Feature) -> bool {
        self.feature_level() >= feature.level()
    }

    /// Whether a command may enter the log and be applied.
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
        Ok(Outcome::Done)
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
