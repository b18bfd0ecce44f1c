//! The check of a command: who may make which change to which object.
//!
//! Nobody grants more than they have. An object that does not exist is left to the state machine, which refuses it.

use std::collections::BTreeSet;

use state_machine::{
    ApiKey, ApiKeyRole, Command, Creator, Delegation, Feature, ImportedRows, Node, NodeId, PreAuthKey, Role,
    ServiceSpec, Settings, State, Timestamp, User, UserId,
};

use super::{Rights, Scope, Scopes, require, self_service};
use crate::status::ApiError;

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
pub fn authorize(state: &State, rights: &Rights, now: Timestamp, command: &Command) -> Result<Ground, ApiError> {
    let check = Check { state, rights, now };
    match command {
        // What users may also do with their own objects.
        Command::RenameNode { node, .. } | Command::DeleteNode { node } => return check.node_or_own(*node),
        Command::SetNodeExpiry { node, expiry } => return check.expiry(*node, *expiry),
        Command::CreatePreAuthKey { key } => return check.new_pre_auth_key(key),
        Command::ExpirePreAuthKey { id } | Command::DeletePreAuthKey { id } => {
            return match state.pre_auth_key(*id) {
                Some(key) => check.pre_auth_key(key),
                None => check.scope(Scope::AuthKeys).map(|()| Ground::Administrator),
            };
        }

        Command::SetNodeApproval { node, .. } | Command::SetNodeNote { node, .. } => check.node(*node),
        Command::SetNodeTags { node, tags } => check.node(*node).and_then(|()| check.node_tags(*node, tags)),
        Command::MoveNode { node, user } => check.node(*node).and_then(|()| check.act_for(Scope::Devices, *user)),
        Command::FinishLogin { user, .. } => check.act_for(Scope::Devices, *user),
        Command::SetNodeAddresses { .. }
        | Command::BackfillAddresses { .. }
        | Command::BeginLogin { .. }
        | Command::RejectLogin { .. }
        | Command::ApproveSshCheck { .. }
        | Command::RejectSshCheck { .. } => check.scope(Scope::Devices),
        Command::ApproveRoutes { .. } => check.scope(Scope::Routes),
        Command::SetNodeAttribute { node, .. } | Command::DeleteNodeAttribute { node, .. } => check.attributes(*node),

        Command::PutService { service, .. } => check.service_definition(service),
        Command::DeleteService { name }
        | Command::SetServiceApproval { name, .. }
        | Command::RebalanceService { name } => check.service(name),

        Command::CreateUser { .. } | Command::SetUserRanges { .. } => check.scope(Scope::Users),
        // The policy gives rules by name, so a delegation does not include names.
        Command::RenameUser { user, .. } | Command::DeleteUser { user } => {
            check.scope(Scope::Users).and_then(|()| check.act_for(Scope::Users, *user))
        }
        Command::SetUserRole { user, role, .. } => check.role(*user, *role),
        Command::SuspendUser { user } => check.suspension(*user),
        Command::RestoreUser { user } => check.suspension(*user).and_then(|()| check.act_for(Scope::Users, *user)),

        Command::CreateApiKey { key } => check.new_api_key(key),
        Command::UpdateApiKey { prefix, scopes, tags, .. } => {
            check.api_key(prefix).and_then(|()| check.client(scopes, tags))
        }
        Command::ExpireApiKey { prefix } | Command::DeleteApiKey { prefix } => check.api_key(prefix),

        Command::SetPolicy { .. } | Command::ReplacePolicy { .. } => check.scope(Scope::Policy),
        Command::ReplaceSettings { seen, settings } => check.settings(seen, settings),
        Command::Import { batch } => check.import(batch),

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
        | Command::LearnPreAuthKey { .. }
        | Command::RegisterWithKey { .. }
        | Command::Logout { .. }
        | Command::ExpireSooner { .. }
        | Command::Report { .. }
        | Command::Presence { .. }
        | Command::RouterHealth { .. }
        | Command::RegionHealth { .. }
        | Command::RelayHealth { .. }
        | Command::ResetClock
        | Command::ForgetSessions { .. }
        | Command::MemberSilence { .. }
        | Command::CreateWebhook { .. }
        | Command::DeleteWebhook { .. }
        | Command::WebhookTold { .. }
        | Command::BeginSignIn { .. }
        | Command::ProveSignIn { .. }
        | Command::RefreshUser { .. }
        | Command::DenyUser { .. }
        | Command::FinishSignIn { .. }
        | Command::BeginSshCheck { .. }
        | Command::SetTextRecord { .. }
        | Command::AcknowledgeTextRecord { .. }
        | Command::ForgetTextRecord { .. }
        | Command::Elapse => check.scope(Scope::Cluster),
    }
    .map(|()| Ground::Administrator)
}

/// An allowed command as it enters the log: keys record their creator, and self-service has its limits.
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

type Checked<T = ()> = Result<T, ApiError>;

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

    fn node(&self, id: NodeId) -> Checked {
        require("node", self.administers(self.find_node(id)), || self.rights.lacks(Scopes::of(&[Scope::Devices])))
    }

    fn node_or_own(&self, id: NodeId) -> Checked<Ground> {
        match self.find_node(id) {
            Some(node) if self.rights.owns_node(node) && !self.administers(Some(node)) => Ok(Ground::SelfService),
            _ => self.node(id).map(|()| Ground::Administrator),
        }
    }

    fn expiry(&self, id: NodeId, expiry: Option<Timestamp>) -> Checked<Ground> {
        let ground = self.node_or_own(id)?;
        let limit = self.find_node(id).and_then(|node| node.expiry).map(|current| current.max(self.now));
        let is_sooner = expiry.is_some_and(|expiry| limit.is_none_or(|limit| expiry <= limit));
        require("expiry", ground == Ground::Administrator || is_sooner, || {
            ApiError::forbidden(
                "the owner of a node can only shorten its expiry; to extend it, log in again with tailscale up",
            )
        })?;
        Ok(ground)
    }

    fn node_tags(&self, id: NodeId, tags: &BTreeSet<String>) -> Checked {
        require("node-tags", self.forbidden_tags(Scope::Devices, tags).is_empty(), || {
            ApiError::forbidden("the caller can assign only its own tags and the tags that those own in tagOwners")
        })?;
        // Without tags the node is its user's again.
        let user = self.find_node(id).and_then(|node| node.user).filter(|_| tags.is_empty());
        user.map_or(Ok(()), |user| self.act_for(Scope::Devices, user))
    }

    /// Those of the tags that the caller may not hand out.
    fn forbidden_tags<'t>(&self, scope: Scope, tags: &'t BTreeSet<String>) -> Vec<&'t str> {
        let Rights { client_tags, delegation, write, .. } = self.rights;
        let is_allowed = |tag: &String| match client_tags.as_ref().filter(|own| !own.is_empty()) {
            Some(own) => {
                let owners: Vec<String> = own.iter().cloned().collect();
                own.contains(tag) || self.state.policy_in_force().is_some_and(|it| it.tags_may_own_tag(&owners, tag))
            }
            None => write.has(scope) || delegation.as_ref().is_some_and(|it| it.tags.contains(tag)),
        };
        tags.iter().filter(|tag| !is_allowed(tag)).map(String::as_str).collect()
    }

    fn key_tags(&self, scope: Scope, tags: &BTreeSet<String>) -> Checked {
        let forbidden = self.forbidden_tags(scope, tags);
        // In Tailscale's words and with its status.
        require("key-tags", forbidden.is_empty(), || {
            ApiError::invalid(format!("requested tags [{}] are invalid or not permitted", forbidden.join(", ")))
        })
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
        require("act-for-user", self.covers_role(user.role), || outranks(user))
    }

    /// A service's tags decide who reaches it and which nodes host it. A client that could retag another's service
    /// would have its own nodes approved, and receive that service's traffic.
    fn service(&self, name: &str) -> Checked {
        self.scope(Scope::Services)?;
        let Some(service) = self.state.service(name) else { return Ok(()) };
        let tags = service.tags.iter().cloned().collect();
        let forbidden = self.forbidden_tags(Scope::Services, &tags).join(", ");
        require("service", forbidden.is_empty(), || {
            ApiError::forbidden(format!(
                "{name} has the tags [{forbidden}]; the caller can change only services with its own tags and the tags \
                 that those own in tagOwners"
            ))
        })
    }

    fn service_definition(&self, service: &ServiceSpec) -> Checked {
        self.service(&service.name)?;
        self.key_tags(Scope::Services, &service.tags.iter().cloned().collect())
    }

    /// Attributes grant access under any rule of the policy, so neither owning a node nor a delegation is enough.
    fn attributes(&self, id: NodeId) -> Checked {
        self.scope(Scope::DeviceAttributes)?;
        require("own-attributes", self.find_node(id).is_none_or(|node| !self.rights.owns_node(node)), || {
            ApiError::forbidden(
                "you cannot change the attributes of your own node, because they grant access; ask another \
                 administrator, or run hsraft nodes attributes on a member's host",
            )
        })
    }

    fn owner_if(&self, concerns_owner: bool) -> Checked {
        require("owner", !concerns_owner || self.rights.owner, || {
            ApiError::forbidden(
                "only an owner can do this, or an operator on a member's host with: hsraft users set-role",
            )
        })
    }

    fn role(&self, id: UserId, role: Role) -> Checked {
        self.scope(Scope::Users)?;
        self.act_for(Scope::Users, id)?;
        require("role", self.covers_role(role), || {
            ApiError::forbidden(format!("you do not have all permissions of the role {role}, so you cannot grant it"))
        })?;
        self.owner_if(role == Role::Owner || self.find_user(id).is_some_and(|user| user.role == Role::Owner))
    }

    /// Offboarding is an IT administrator's work, whatever the role, except for administrators.
    fn suspension(&self, id: UserId) -> Checked {
        self.user(Scope::Users, id)?;
        let Some(user) = self.find_user(id) else { return Ok(()) };
        require("suspend-admin", user.role != Role::Admin || self.rights.is_admin(), || outranks(user))?;
        self.owner_if(user.role == Role::Owner)
    }

    fn pre_auth_key(&self, key: &PreAuthKey) -> Checked<Ground> {
        let administers = self.rights.write.has(Scope::AuthKeys) || self.rights.manages_key(self.state, key);
        if !administers && self.rights.owns_key(key) {
            return Ok(Ground::SelfService);
        }
        require("pre-auth-key", administers, || match self.rights {
            Rights { delegation: Some(Delegation { tags, .. }), .. } => {
                let tags = tags.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
                ApiError::forbidden(format!(
                    "you can manage pre-auth keys only for your managed users and the tags [{tags}]"
                ))
            }
            Rights { own: Some(_), .. } => {
                ApiError::forbidden("this API key can create only untagged pre-auth keys for its own user")
            }
            rights => rights.lacks(Scopes::of(&[Scope::AuthKeys])),
        })?;
        Ok(Ground::Administrator)
    }

    fn new_pre_auth_key(&self, key: &PreAuthKey) -> Checked<Ground> {
        let ground = self.pre_auth_key(key)?;
        if ground == Ground::SelfService {
            return self_service::check_new_key(self.state, self.now, key).map(|()| ground);
        }
        self.key_tags(Scope::AuthKeys, &key.tags)?;
        key.user.map_or(Ok(()), |user| self.act_for(Scope::AuthKeys, user)).map(|()| ground)
    }

    fn client(&self, scopes: &BTreeSet<String>, tags: &BTreeSet<String>) -> Checked {
        self.scope(Scope::OauthClients)?;
        let beyond = scopes.iter().find(|scope| !self.rights.covers(&Rights::of_scopes([*scope])));
        require("client-scopes", beyond.is_none(), || {
            let scope = beyond.map_or("", String::as_str);
            ApiError::forbidden(format!("you do not have the scope {scope}, so you cannot grant it"))
        })?;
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
                require("personal-key", self.rights.is_admin(), || {
                    ApiError::forbidden("only an administrator can create a personal key for another user")
                })?;
                self.owner_if(self.find_user(user).is_some_and(|user| user.role == Role::Owner))
            }
            Some(user) => self.act_for(Scope::AuthKeys, user),
            None => require("key-role", self.covers_key(key), || {
                let role = key.role.name();
                ApiError::forbidden(format!(
                    "you do not have all permissions of the role {role}; choose another role with --role"
                ))
            }),
        }
    }

    fn covers_key(&self, key: &ApiKey) -> bool {
        Rights::of_key(self.state, key).is_none_or(|rights| self.rights.covers(&rights))
    }

    /// An OAuth client has the scope for every key of the kind, as at Tailscale.
    fn api_key(&self, prefix: &str) -> Checked {
        let key = self.state.api_key_by_prefix(prefix);
        self.scope(if key.is_some_and(|key| !key.scopes.is_empty()) { Scope::OauthClients } else { Scope::ApiKeys })?;
        require("stronger-key", self.rights.client_tags.is_some() || key.is_none_or(|key| self.covers_key(key)), || {
            ApiError::forbidden("this key has permissions that you do not have; ask an administrator")
        })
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
        let changed = [(without_dns != *settings, Scope::Dns), (without_dns != *seen, Scope::Settings)];
        changed.into_iter().filter(|(is_changed, _)| *is_changed).try_for_each(|(_, scope)| self.scope(scope))
    }

    fn import(&self, batch: &ImportedRows) -> Checked {
        self.scope(Scope::Cluster)?;
        let has_owner = batch.users.iter().any(|user| user.role == Role::Owner);
        self.owner_if(has_owner || batch.api_keys.iter().any(|key| key.role == ApiKeyRole::Personal))
    }
}

fn outranks(user: &User) -> ApiError {
    ApiError::forbidden(format!("{} has the role {}, with permissions that you do not have", user.name, user.role))
}
