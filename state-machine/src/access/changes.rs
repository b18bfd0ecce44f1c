//! The check of a command: who may make which change to which object.
//!
//! The caller must cover the object before and after the change: its user, its tags and its addresses. An object that
//! does not exist is left to the command, which refuses it.

use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
};

use ipnet::IpNet;

use super::{Denial, Rights, Scope, Scopes, addresses, require, self_service};
use crate::{Command, Feature, ImportedRows, State, model::*, retired_names::Claimant};

/// On which ground a change is allowed; the later one has more limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Ground {
    Administrator,
    /// The object is the caller's own.
    SelfService,
}

/// Whether a caller may propose this command.
///
/// The match has no wildcard, so that a new command does not compile until it is decided who may send it.
#[deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]
pub fn authorize(state: &State, rights: &Rights, now: Timestamp, command: &Command) -> Result<Ground, Denial> {
    let check = Check { state, rights, now };
    match command {
        // What users may also do with their own objects.
        Command::RenameNode { node, name } => return check.rename(*node, name),
        Command::DeleteNode { node } => return check.node_or_own(*node, Effect::Restricts),
        Command::SetNodeExpiry { node, expiry } => return check.expiry(*node, *expiry),
        Command::CreatePreAuthKey { key } => return check.new_pre_auth_key(key),
        Command::FinishOwnLogin { user, .. } => {
            let is_own = require("own-login", rights.own == Some(*user), || Denial::OwnObjectsOnly);
            return is_own.map(|()| Ground::SelfService);
        }
        Command::ExpirePreAuthKey { id } | Command::DeletePreAuthKey { id } => {
            return match state.pre_auth_key(*id) {
                Some(key) => check.end_of_pre_auth_key(key),
                None => check.scope(Scope::AuthKeys).map(|()| Ground::Administrator),
            };
        }

        Command::UndeleteNode { node } => check.node_row(check.deleted_node(*node), Effect::Admits),
        Command::PurgeNode { node } => {
            check.node_row(check.find_node(*node).or(check.deleted_node(*node)), Effect::Restricts)
        }
        Command::SetNodeNote { node, .. } | Command::BeginClientUpdate { node, .. } => {
            check.node(*node, Effect::Restricts)
        }
        Command::DiagnoseConnection { source, receiver, .. } => {
            check.node(*source, Effect::Restricts).and_then(|()| match receiver {
                Some(node) => check.node(*node, Effect::Restricts),
                None => check.scope(Scope::Devices),
            })
        }
        Command::SetNodeApproval { node, approved } => {
            check.node(*node, if *approved { Effect::Admits } else { Effect::Restricts })
        }
        Command::SetNodeTags { node, tags } => check.node_tags(*node, tags),
        Command::EditNodeTags { node, add, remove } => check.node_tags(*node, &state.edited_tags(*node, add, remove)),
        Command::MoveNode { node, user } => {
            check.node(*node, Effect::Reassigns).and_then(|()| check.act_for(Scope::Devices, *user))
        }
        Command::FinishLogin { id, user, .. } => check.login(id, *user),
        Command::SetNodeAddresses { node, ipv4, ipv6 } => check.node_addresses(*node, &both(*ipv4, *ipv6)),
        Command::ApproveSshCheck { id, .. } => check.ssh_approval(id),
        Command::BackfillAddresses { .. }
        | Command::BeginLogin { .. }
        | Command::RejectLogin { .. }
        | Command::RejectSshCheck { .. } => check.scope(Scope::Devices),
        Command::ApproveRoutes { node, .. } | Command::EditRoutes { node, .. } => {
            check.scope(Scope::Routes).and_then(|()| check.tags_of_node(*node))
        }
        Command::SetNodeAttribute { node, .. } | Command::DeleteNodeAttribute { node, .. } => check.attributes(*node),

        Command::PutService { service, .. } => check.service_definition(service),
        Command::DeleteService { name } | Command::RebalanceService { name } => check.service(name),
        Command::SetServiceApproval { name, node, .. } => check.service(name).and_then(|()| check.other_end(*node)),

        Command::CreateUser { name, email, .. } => {
            let user = User { name: name.clone(), email: email.clone(), ..User::default() };
            check.scope(Scope::Users).and_then(|()| check.tags_of_user(&user))
        }
        Command::SetUserRanges { user, ranges } => check.ranges(*user, ranges),
        // The policy gives rules by name, so a delegation does not include names.
        Command::RenameUser { user, name } => check.user_name(*user, name),
        Command::DeleteUser { user } => check.scope(Scope::Users).and_then(|()| check.act_for(Scope::Users, *user)),
        Command::SetUserRole { user, role, .. } => check.role(*user, *role),
        Command::SuspendUser { user } => check.suspension(*user),
        Command::RestoreUser { user } => check.restoration(*user),
        Command::OffboardUsers { users, .. } => {
            check.scope(Scope::Users).and_then(|()| users.iter().try_for_each(|user| check.suspension(*user)))
        }
        Command::LinkUser { user, .. } => check.identities([*user]),
        Command::MergeUsers { duplicate, into } => check.identities([*duplicate, *into]),
        Command::ChangeIssuer { from, to } => {
            let users = state.issuer_moves(from, to).into_iter().flat_map(|it| [Some(it.user), it.duplicate]);
            check.identities(users.flatten().map(|user| user.id))
        }

        Command::PruneSpentKeys => check.scope(Scope::AuthKeys),
        Command::CreateApiKey { key } => check.new_api_key(key),
        Command::UpdateApiKey { prefix, scopes, tags, .. } => {
            check.api_key(prefix).and_then(|()| check.client(scopes, tags))
        }
        Command::ExpireApiKey { prefix } | Command::DeleteApiKey { prefix } => check.api_key(prefix),

        Command::SetPolicy { .. } | Command::ReplacePolicy { .. } | Command::RollBackPolicy { .. } => {
            check.scope(Scope::Policy)
        }
        Command::EditDnsRecords { .. } => check.scope(Scope::Dns),
        Command::ReplaceSettings { seen, settings } => check.settings(seen, settings),
        Command::Import { batch } => check.import(batch),
        Command::AllowLock { .. } | Command::ResetLock => {
            check.scope(Scope::Cluster).and_then(|()| require("owner", rights.owner, || Denial::LockForOwners))
        }

        // The cluster itself, and what only members and clients send.
        Command::Found { .. }
        | Command::Refound { .. }
        | Command::RaiseFeatureLevel { .. }
        | Command::ApplySettings { .. }
        | Command::RecordFileSettings { .. }
        | Command::CreateJoinToken { .. }
        | Command::RevokeJoinToken { .. }
        | Command::AdmitMember { .. }
        | Command::AnnounceMember { .. }
        | Command::RemoveMember { .. }
        | Command::SetMemberRole { .. }
        | Command::SetMemberDraining { .. }
        | Command::SetMemberAddresses { .. }
        | Command::PutSecret { .. }
        | Command::ResealSecrets { .. }
        | Command::ConfirmRecoveryKey { .. }
        | Command::RotateAuthority { .. }
        | Command::MoveCertificate { .. }
        | Command::WantCertificate { .. }
        | Command::OrderCertificate { .. }
        | Command::IssueCertificate { .. }
        | Command::FailCertificate { .. }
        | Command::SetDerpRegions { .. }
        | Command::TouchApiKey { .. }
        | Command::LearnApiKey { .. }
        | Command::AcceptInvitation { .. }
        | Command::LearnPreAuthKey { .. }
        | Command::RegisterWithKey { .. }
        | Command::Logout { .. }
        | Command::ExpireSooner { .. }
        | Command::Report { .. }
        | Command::Presence { .. }
        | Command::RouterHealth { .. }
        | Command::RegionHealth { .. }
        | Command::RelayHealth { .. }
        | Command::CreateRelayHost { .. }
        | Command::JoinRelayHost { .. }
        | Command::ReportRelayHost { .. }
        | Command::DeleteRelayHost { .. }
        | Command::DrillWrite { .. }
        | Command::RecordDrill { .. }
        | Command::ResetClock
        | Command::ForgetSessions { .. }
        | Command::MemberSilence { .. }
        | Command::RecordIncidents { .. }
        | Command::CreateWebhook { .. }
        | Command::UpdateWebhook { .. }
        | Command::DeleteWebhook { .. }
        | Command::WebhookTold { .. }
        | Command::BeginSignIn { .. }
        | Command::ProveSignIn { .. }
        | Command::RefreshUser { .. }
        | Command::DenyUser { .. }
        | Command::BeginUserCheck { .. }
        | Command::FinishUserCheck { .. }
        | Command::FinishClientUpdate { .. }
        | Command::FinishSignIn { .. }
        | Command::BeginSshCheck { .. }
        | Command::SetTextRecord { .. }
        | Command::AcknowledgeTextRecord { .. }
        | Command::ForgetTextRecord { .. }
        | Command::BeginLock { .. }
        | Command::EnableLock { .. }
        | Command::UpdateLock { .. }
        | Command::SignNode { .. }
        | Command::DisableLock { .. }
        | Command::Elapse => check.scope(Scope::Cluster),
    }
    .map(|()| Ground::Administrator)
}

/// An allowed command as it is applied: keys record their creator, and self-service has its limits.
pub fn prepare(state: &State, creator: Creator, ground: Ground, now: Timestamp, mut command: Command) -> Command {
    let creator = Some(creator).filter(|_| state.has(Feature::KeyCreators));
    match &mut command {
        Command::CreateApiKey { key } => key.creator = creator,
        Command::CreatePreAuthKey { key } => key.creator = creator,
        _ => {}
    }
    match ground {
        Ground::Administrator => command,
        Ground::SelfService => self_service::restrict(state, now, command),
    }
}

struct Check<'a> {
    state: &'a State,
    rights: &'a Rights,
    now: Timestamp,
}

type Checked<T = ()> = Result<T, Denial>;

/// What a change does to a node. A later one needs more rights.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Effect {
    /// The node gains nothing, and may lose access.
    Restricts,
    /// It gets its owner's access, or keeps it for longer.
    Admits,
    /// It gets another owner, name or address, and so other nodes may reach it.
    Reassigns,
}

impl Check<'_> {
    fn scope(&self, scope: Scope) -> Checked {
        require("scope", self.rights.write.has(scope), || self.rights.lacks(Scopes::of(&[scope])))
    }

    fn administers(&self, node: Option<&Node>) -> bool {
        self.rights.write.has(Scope::Devices) || node.is_some_and(|node| self.rights.manages_node(self.state, node))
    }

    fn find_node(&self, id: NodeId) -> Option<&Node> {
        self.state.node(id).map(|node| &**node)
    }

    fn deleted_node(&self, id: NodeId) -> Option<&Node> {
        self.state.deleted_nodes().get(&id).map(|row| &row.node)
    }

    fn node(&self, id: NodeId, effect: Effect) -> Checked {
        self.node_row(self.find_node(id), effect)
    }

    fn node_row(&self, node: Option<&Node>, effect: Effect) -> Checked {
        require("node", self.administers(node), || self.rights.lacks(Scopes::of(&[Scope::Devices])))?;
        node.map_or(Ok(()), |node| self.existing_tags(&node.given_name, &node.tags))?;
        let Some((node, user)) = node.and_then(|node| Some((node, self.owner_of(node.user, &node.tags)?))) else {
            return Ok(());
        };
        self.may_restrict(user)?;
        require("node-owner", effect == Effect::Restricts || self.covers_role(user.role), || outranks(user))?;
        let has_users = self.rights.restricting_tags().is_none() || self.rights.write.has(Scope::Users);
        require("node-of-user", effect < Effect::Reassigns || has_users, || Denial::NodeOfUser {
            node: node.given_name.clone(),
        })
    }

    /// What has tags belongs to them.
    fn owner_of(&self, user: Option<UserId>, tags: &BTreeSet<String>) -> Option<&User> {
        self.find_user(user.filter(|_| tags.is_empty())?)
    }

    /// Taking access away is an IT administrator's work, whatever the role, except for administrators.
    fn may_restrict(&self, user: &User) -> Checked {
        let is_admin = matches!(user.role, Role::Owner | Role::Admin);
        require("restrict-admin", !is_admin || self.rights.is_admin(), || outranks(user))
    }

    fn tags_of_node(&self, id: NodeId) -> Checked {
        self.find_node(id).map_or(Ok(()), |node| self.existing_tags(&node.given_name, &node.tags))
    }

    /// An OAuth client with tags changes only the tagged objects that it could have created.
    fn existing_tags<'t>(&self, name: &str, tags: impl IntoIterator<Item = &'t String>) -> Checked {
        let Some(own) = self.rights.restricting_tags().filter(|_| !self.rights.is_admin()) else { return Ok(()) };
        let tags = Vec::from_iter(tags.into_iter().filter(|tag| !self.state.tags_include_or_own(own, tag)).cloned());
        require("existing-tags", tags.is_empty(), || Denial::ForeignTags { name: name.to_owned(), tags })
    }

    fn node_or_own(&self, id: NodeId, effect: Effect) -> Checked<Ground> {
        match self.find_node(id) {
            Some(node) if self.rights.owns_node(node) && !self.administers(Some(node)) => Ok(Ground::SelfService),
            _ => self.node(id, effect).map(|()| Ground::Administrator),
        }
    }

    /// A node can get a certificate for its name, and receives the traffic for the aliases of that name.
    fn rename(&self, id: NodeId, name: &str) -> Checked<Ground> {
        let ground = self.node_or_own(id, Effect::Reassigns)?;
        let other = self.find_node(id).filter(|node| node.given_name != name && !self.rights.write.has(Scope::Dns));
        let is_reserved = |node: &Node| self.state.configured_names(Claimant::of(node)).contains(name);
        let is_retired = |node: &Node| self.state.is_name_retired(name, Claimant::of(node));
        require("name", !other.is_some_and(is_reserved), || Denial::ConfiguredName { name: name.to_owned() })?;
        require("name", !other.is_some_and(is_retired), || Denial::RetiredName { name: name.to_owned() })?;
        Ok(ground)
    }

    fn expiry(&self, id: NodeId, expiry: Option<Timestamp>) -> Checked<Ground> {
        let limit = self.find_node(id).and_then(|node| node.expiry).map(|current| current.max(self.now));
        let is_sooner = expiry.is_some_and(|expiry| limit.is_none_or(|limit| expiry <= limit));
        let ground = self.node_or_own(id, if is_sooner { Effect::Restricts } else { Effect::Admits })?;
        require("expiry", ground == Ground::Administrator || is_sooner, || Denial::LaterExpiry)?;
        Ok(ground)
    }

    fn node_tags(&self, id: NodeId, tags: &BTreeSet<String>) -> Checked {
        self.node(id, Effect::Reassigns)?;
        require("node-tags", self.forbidden_tags(Scope::Devices, tags).is_empty(), || Denial::NodeTags)?;
        self.new_role_tags(tags.iter().filter(|tag| !self.find_node(id).is_some_and(|node| node.tags.contains(*tag))))?;
        // Without tags the node is its user's again.
        let user = self.find_node(id).and_then(|node| node.user).filter(|_| tags.is_empty());
        user.map_or(Ok(()), |user| self.act_for(Scope::Devices, user))
    }

    fn node_addresses(&self, id: NodeId, new: &[IpAddr]) -> Checked {
        self.scope(Scope::Devices)?;
        self.node(id, Effect::Reassigns)?;
        let Some(node) = self.find_node(id).filter(|_| !self.writes_rules()) else { return Ok(()) };
        addresses::check_move(self.state, (node.user, &node.tags), &both(node.ipv4, node.ipv6), new)
    }

    fn ranges(&self, id: UserId, ranges: &BTreeSet<IpNet>) -> Checked {
        self.scope(Scope::Users)?;
        self.act_for(Scope::Users, id)?;
        let user = self.find_user(id).filter(|_| !self.writes_rules());
        user.map_or(Ok(()), |user| addresses::check_ranges(self.state, user, ranges))
    }

    fn writes_rules(&self) -> bool {
        self.rights.write.has(Scope::Policy)
    }

    /// A machine that logs in again passes to whichever user the login is finished for.
    fn login(&self, id: &LoginId, user: UserId) -> Checked {
        self.act_for(Scope::Devices, user)?;
        let Some(login) = self.state.login(id) else { return Ok(()) };
        let nodes = self.state.nodes_of_machine(&login.machine_key);
        let has_own = nodes.iter().any(|node| node.user == Some(user));
        // A tagged node is not its user's, and the login may renew it instead of the user's own.
        let is_taken = |node: &Node| !has_own || (node.is_tagged() && self.state.has(Feature::StrictTagLimits));
        nodes.iter().filter(|node| is_taken(node)).try_for_each(|node| self.node(node.id, Effect::Reassigns))
    }

    /// An approval takes the place of a sign-in by the owner of the connecting node.
    fn ssh_approval(&self, id: &str) -> Checked {
        self.scope(Scope::Devices)?;
        let Some(check) = self.state.ssh_check(id) else { return Ok(()) };
        self.node(check.source, Effect::Admits).and_then(|()| self.other_end(check.target))
    }

    /// The tags of an OAuth client that must not hand out others.
    fn limiting_tags(&self) -> Option<&BTreeSet<String>> {
        self.rights.restricting_tags().filter(|_| !self.rights.is_admin() && self.state.has(Feature::StrictTagLimits))
    }

    /// A node that a change concerns beside its object.
    fn other_end(&self, id: NodeId) -> Checked {
        self.limiting_tags().map_or(Ok(()), |_| self.tags_of_node(id))
    }

    /// Whoever acts as a user can request the tags that the user owns, and renew the user's tagged nodes.
    fn tags_of_user(&self, user: &User) -> Checked {
        if self.limiting_tags().is_none() {
            return Ok(());
        }
        let (policy, person) = (self.state.policy_in_force(), self.state.inventory_user(user));
        let owned = policy.into_iter().flat_map(|it| it.tags().filter(|tag| it.may_own_tag(&person, tag)));
        let assigned = self.state.nodes_of_user(user.id).flat_map(|node| node.tags.iter().cloned());
        self.existing_tags(&user.name, &BTreeSet::from_iter(owned.map(str::to_owned).chain(assigned)))
    }

    /// What no tag limits: a role, an API key, or an OAuth client without tags.
    fn all_tags(&self, is_given: bool) -> Checked {
        require("key-tags", !is_given || self.limiting_tags().is_none(), || Denial::UnrestrictedTags)
    }

    fn user_name(&self, id: UserId, name: &str) -> Checked {
        self.scope(Scope::Users)?;
        self.act_for(Scope::Users, id)?;
        self.find_user(id).map_or(Ok(()), |user| self.tags_of_user(&User { name: name.to_owned(), ..user.clone() }))
    }

    /// Those of the tags that the caller may not hand out.
    fn forbidden_tags(&self, scope: Scope, tags: &BTreeSet<String>) -> Vec<String> {
        let Rights { delegation, write, .. } = self.rights;
        let is_delegated = self.rights.manages_tags(tags);
        let is_allowed = |tag: &String| match self.rights.restricting_tags() {
            Some(own) => self.state.tags_include_or_own(own, tag),
            None => write.has(scope) || delegation.as_ref().is_some_and(|it| it.tags.contains(tag) || is_delegated),
        };
        // The tags are not validated yet, and an answer has a limited size.
        let shown = |tag: &String| tag[..tag.floor_char_boundary(255)].to_owned();
        tags.iter().filter(|tag| !is_allowed(tag)).take(tailcfg::TAGS_MAX).map(shown).collect()
    }

    /// Rules cannot require two tags at once, so what they give to a role tag holds in every environment.
    fn new_role_tags<'t>(&self, mut tags: impl Iterator<Item = &'t String>) -> Checked {
        let Some((delegation, policy)) = self.rights.delegation.as_ref().zip(self.state.policy_in_force()) else {
            return Ok(());
        };
        let tag = tags.find(|tag| delegation.role_tags.contains(*tag) && policy.gives_rights_to(tag));
        tag.map_or(Ok(()), |tag| Err(Denial::RoleTagWithRights { tag: tag.clone() }))
    }

    fn key_tags(&self, scope: Scope, tags: &BTreeSet<String>) -> Checked {
        let tags = self.forbidden_tags(scope, tags);
        require("key-tags", tags.is_empty(), || Denial::KeyTags { tags })
    }

    /// Whether the caller has all that a role has. Owners count as administrators here.
    fn covers_role(&self, role: Role) -> bool {
        let as_delegated = || self.rights.write.covers(Scopes::of(&[Scope::Users, Scope::Devices, Scope::AuthKeys]));
        self.rights.covers(&Rights::of_role(role)) && (role != Role::DelegatedAdmin || as_delegated())
    }

    fn find_user(&self, id: UserId) -> Option<&User> {
        self.state.user(id).map(|user| &**user)
    }

    fn user(&self, scope: Scope, id: UserId) -> Checked {
        let manages = self.find_user(id).is_some_and(|user| self.rights.manages_user(user));
        require("user", manages || self.rights.write.has(scope), || self.rights.lacks(Scopes::of(&[scope])))
    }

    /// Whoever adds a node or a key to a user gets that user's access.
    fn act_for(&self, scope: Scope, id: UserId) -> Checked {
        self.user(scope, id)?;
        let Some(user) = self.find_user(id) else { return Ok(()) };
        require("act-for-user", self.covers_role(user.role), || outranks(user))?;
        self.tags_of_user(user)
    }

    /// A service's tags decide who reaches it and which nodes host it. A client that could retag another's service
    /// would have its own nodes approved, and receive that service's traffic.
    fn service(&self, name: &str) -> Checked {
        self.scope(Scope::Services)?;
        self.state.service(name).map_or(Ok(()), |service| self.existing_tags(name, &service.tags))
    }

    fn service_definition(&self, service: &ServiceSpec) -> Checked {
        self.service(&service.name)?;
        let tags = service.tags.iter().cloned().collect();
        self.key_tags(Scope::Services, &tags)?;
        if self.writes_rules() {
            return Ok(());
        }
        let old = Vec::from_iter(self.state.service(&service.name).into_iter().flat_map(|old| old.addresses()));
        addresses::check_move(self.state, (None, &tags), &old, &both(service.ipv4, service.ipv6))
    }

    /// Attributes grant access under any rule of the policy, so neither owning a node nor a delegation is enough.
    fn attributes(&self, id: NodeId) -> Checked {
        self.scope(Scope::DeviceAttributes)?;
        self.tags_of_node(id)?;
        require("own-attributes", self.find_node(id).is_none_or(|node| !self.rights.owns_node(node)), || {
            Denial::OwnAttributes
        })
    }

    fn owner_if(&self, concerns_owner: bool) -> Checked {
        require("owner", !concerns_owner || self.rights.owner, || Denial::OwnersOnly)
    }

    fn role(&self, id: UserId, role: Role) -> Checked {
        self.scope(Scope::Users)?;
        self.act_for(Scope::Users, id)?;
        require("role", self.covers_role(role), || Denial::UserRole { role })?;
        self.all_tags(!role.is_member())?;
        // The user's own key has the user's current role, which was checked above.
        if !role.is_member()
            && self.rights.own != Some(id)
            && let Some(user) = self.find_user(id).filter(|user| user.role != role)
        {
            self.is_other_person(user)?;
        }
        self.owner_if(role == Role::Owner || self.find_user(id).is_some_and(|user| user.role == Role::Owner))
    }

    /// A key for automation outlives the suspension or demotion of its creator, and must not undo it.
    fn is_other_person(&self, user: &User) -> Checked {
        require("own-user", self.rights.person != Some(user.id), || Denial::OwnUser { user: user.name.clone() })
    }

    /// Whoever has a user's identity gets that user's nodes, and every later role.
    fn identities(&self, users: impl IntoIterator<Item = UserId>) -> Checked {
        self.scope(Scope::Cluster)?;
        users.into_iter().filter_map(|id| self.find_user(id)).try_for_each(|user| {
            self.owner_if(user.role == Role::Owner)?;
            let is_admin = Rights::of_user(user).is_admin() && !user.suspended;
            if is_admin { Ok(()) } else { self.is_other_person(user) }
        })
    }

    fn suspension(&self, id: UserId) -> Checked {
        self.user(Scope::Users, id)?;
        let Some(user) = self.find_user(id) else { return Ok(()) };
        self.owner_if(user.role == Role::Owner)?;
        self.may_restrict(user)
    }

    fn restoration(&self, id: UserId) -> Checked {
        self.suspension(id)?;
        self.act_for(Scope::Users, id)?;
        let Some(user) = self.find_user(id).filter(|user| user.suspended) else { return Ok(()) };
        self.is_other_person(user)?;
        let may_undo = self.rights.write.has(Scope::Users) || user.suspended_by_delegate;
        require("restore", may_undo, || Denial::SuspendedByAdministrator { user: user.name.clone() })
    }

    fn pre_auth_key(&self, key: &PreAuthKey) -> Checked<Ground> {
        let administers = self.rights.write.has(Scope::AuthKeys) || self.rights.manages_key(self.state, key);
        if !administers && self.rights.owns_key(key) {
            return Ok(Ground::SelfService);
        }
        require("pre-auth-key", administers, || match self.rights {
            Rights { delegation: Some(Delegation { tags, .. }), .. } => {
                Denial::KeyNotDelegated { tags: tags.iter().cloned().collect() }
            }
            Rights { own: Some(_), .. } => Denial::KeyNotOwn,
            rights => rights.lacks(Scopes::of(&[Scope::AuthKeys])),
        })?;
        Ok(Ground::Administrator)
    }

    fn end_of_pre_auth_key(&self, key: &PreAuthKey) -> Checked<Ground> {
        let ground = self.pre_auth_key(key)?;
        self.existing_tags(&key.prefix, &key.tags)?;
        let owner = self.owner_of(key.user, &key.tags).filter(|_| ground == Ground::Administrator);
        owner.map_or(Ok(()), |user| self.may_restrict(user)).map(|()| ground)
    }

    fn new_pre_auth_key(&self, key: &PreAuthKey) -> Checked<Ground> {
        let ground = self.pre_auth_key(key)?;
        if ground == Ground::SelfService {
            return self_service::check_new_key(self.state, self.now, key).map(|()| ground);
        }
        self.key_tags(Scope::AuthKeys, &key.tags)?;
        self.new_role_tags(key.tags.iter())?;
        key.user.map_or(Ok(()), |user| self.act_for(Scope::AuthKeys, user)).map(|()| ground)
    }

    fn client(&self, scopes: &BTreeSet<String>, tags: &BTreeSet<String>) -> Checked {
        self.scope(Scope::OauthClients)?;
        let beyond = scopes.iter().find(|scope| !self.rights.covers(&Rights::of_scopes([*scope])));
        require("client-scopes", beyond.is_none(), || Denial::ClientScope {
            scope: beyond.cloned().unwrap_or_default(),
        })?;
        self.all_tags(tags.is_empty())?;
        self.key_tags(Scope::OauthClients, tags)
    }

    fn new_api_key(&self, key: &ApiKey) -> Checked {
        if !key.scopes.is_empty() {
            return self.client(&key.scopes, &key.tags);
        }
        self.scope(Scope::ApiKeys)?;
        match key.user {
            Some(user) if self.rights.own == Some(user) => Ok(()),
            // It would follow every later role of its user.
            Some(user) if key.role == ApiKeyRole::Personal => {
                require("personal-key", self.rights.is_admin(), || Denial::PersonalKey)?;
                self.owner_if(self.find_user(user).is_some_and(|user| user.role == Role::Owner))
            }
            Some(user) => self.act_for(Scope::AuthKeys, user),
            None => {
                require("key-role", self.covers_key(key), || Denial::KeyRole { role: key.role })?;
                self.all_tags(key.role != ApiKeyRole::ReadOnly)
            }
        }
    }

    fn covers_key(&self, key: &ApiKey) -> bool {
        Rights::of_key(self.state, key).is_none_or(|rights| self.rights.covers(&rights))
    }

    /// The scope `api_access_tokens` has no other use than to end any API key, as at Tailscale.
    fn api_key(&self, prefix: &str) -> Checked {
        let key = self.state.api_key_by_prefix(prefix);
        self.scope(if key.is_some_and(|key| !key.scopes.is_empty()) { Scope::OauthClients } else { Scope::ApiKeys })?;
        let Some(key) = key else { return Ok(()) };
        let is_revoker = self.rights.client_tags.is_some() && key.scopes.is_empty();
        // A client without tags is not restricted to any.
        let is_wider = key.tags.is_empty() && self.rights.restricting_tags().is_some() && !self.rights.is_admin();
        require("stronger-key", is_revoker || (self.covers_key(key) && !is_wider), || Denial::StrongerKey)?;
        self.existing_tags(&key.prefix, &key.tags)
    }

    fn settings(&self, seen: &Settings, settings: &Settings) -> Checked {
        let Settings {
            magic_dns,
            override_local_dns,
            nameservers,
            split_dns,
            search_domains,
            extra_records,
            dns_aliases,
            with_exit_node,
            ..
        } = seen.clone();
        let without_dns = Settings {
            magic_dns,
            override_local_dns,
            nameservers,
            split_dns,
            search_domains,
            extra_records,
            dns_aliases,
            with_exit_node,
            ..settings.clone()
        };
        let owners = |it: &Settings| it.oidc.as_ref().map(|rules| rules.owner.clone()).unwrap_or_default();
        // Another provider can claim the address of an owner.
        let [old, new] = [seen, settings].map(|it| it.options.get(StoredOption::ISSUER));
        self.owner_if(owners(seen) != owners(settings) || (old != new && !owners(settings).is_empty()))?;
        if seen.options != settings.options {
            self.scope(Scope::Cluster)?;
        }
        let changed = [(without_dns != *settings, Scope::Dns), (without_dns != *seen, Scope::Settings)];
        changed.into_iter().filter(|(is_changed, _)| *is_changed).try_for_each(|(_, scope)| self.scope(scope))
    }

    fn import(&self, batch: &ImportedRows) -> Checked {
        self.scope(Scope::Cluster)?;
        let has_owner = batch.users.iter().any(|user| user.role == Role::Owner);
        self.owner_if(has_owner || batch.api_keys.iter().any(|key| key.role == ApiKeyRole::Personal))
    }
}

fn outranks(user: &User) -> Denial {
    Denial::Outranked { user: user.name.clone(), role: user.role }
}

fn both(ipv4: Option<Ipv4Addr>, ipv6: Option<Ipv6Addr>) -> Vec<IpAddr> {
    ipv4.map(IpAddr::from).into_iter().chain(ipv6.map(IpAddr::from)).collect()
}
