//! Users from a login provider: what its answers change.

use std::{collections::BTreeSet, sync::Arc};

use super::{check_text, feature_levels::Feature, invalid, secrets::check_secret, users};
use crate::{
    model::*,
    names,
    outcome::{CommandResult, ObjectKind, Outcome, Refusal},
    reason,
    state::State,
};

/// The groups of one user at the provider.
const GROUPS_MAX: usize = 512;

impl State {
    pub(super) fn refresh_user(&mut self, identity: &OidcIdentity) -> CommandResult {
        check_identity(identity)?;
        self.check_person_not_suspended(identity)?;
        self.drop_proved_sign_ins(&identity.provider_id, |earlier| {
            earlier.groups != identity.groups || earlier.role != identity.role
        });
        let user = self.put_person(identity);
        self.record_sign_in(user, identity.refresh_token.as_ref());
        Ok(Outcome::User(user))
    }

    pub(super) fn deny_user(&mut self, identity: &OidcIdentity) -> CommandResult {
        check_identity(identity)?;
        self.drop_proved_sign_ins(&identity.provider_id, |_| true);
        let Some(user) = self.user_by_provider_id(&identity.provider_id).cloned() else {
            return Ok(Outcome::Unchanged);
        };
        let all_keys = self.offboarding_interval().is_some();
        self.end_access(&User { groups: identity.groups.clone(), ..(*user).clone() }, all_keys);
        Ok(Outcome::User(user.id))
    }

    /// Until the next sign-in. What has tags stays, and without `all_keys` so do the keys that others gave the user.
    pub(super) fn end_access(&mut self, user: &User, all_keys: bool) {
        self.drop_proved_sign_ins(&user.provider_id, |_| true);
        self.put_user(user.with_claims(&user.groups, Role::Member));
        self.record_offboarding(user.id);
        self.end_sessions(user);
        self.expire_api_keys(|key| key.user == Some(user.id));
        let now = self.now();
        let is_own = |key: &PreAuthKey| {
            key.self_service
                || (key.tags.is_empty()
                    && (all_keys || key.creator.as_ref().is_some_and(|it| it.user == Some(user.id))))
        };
        let keys = self.pre_auth_keys_of(user.id).filter(|key| is_own(key) && key.is_usable(now));
        for key in keys.cloned().collect::<Vec<_>>() {
            self.put_pre_auth_key(PreAuthKey { expiration: Some(now), ..(*key).clone() });
        }
        if crate::mutants::is_active("offboarding-leaves-nodes") {
            return;
        }
        let nodes = self.nodes_of_user(user.id).filter(|node| !node.is_tagged() && !node.is_expired(now));
        for node in nodes.cloned().collect::<Vec<_>>() {
            self.put_node(Node { expiry: Some(now), ..(*node).clone() });
        }
        let is_valid = |node: &Node| node.user == Some(user.id) && !node.is_tagged() && !node.is_expired(now);
        for row in self.deleted_nodes().clone().values().filter(|row| is_valid(&row.node)) {
            let node = Node { expiry: Some(now), ..row.node.clone() };
            self.put_deleted_node(DeletedNode { node, ..DeletedNode::clone(row) });
        }
    }

    /// A confirmation page that is still open must not bring an earlier answer back.
    pub(super) fn drop_proved_sign_ins(&mut self, provider_id: &str, is_outdated: impl Fn(&OidcIdentity) -> bool) {
        let outdated = self.sign_ins().values().filter(|row| match &row.progress {
            SignInProgress::Proved { identity, .. } => identity.provider_id == provider_id && is_outdated(identity),
            SignInProgress::Away | SignInProgress::Over => false,
        });
        for id in outdated.map(|row| row.id.clone()).collect::<Vec<_>>() {
            self.drop_sign_in(&id);
        }
    }

    pub(super) fn check_person_not_suspended(&self, identity: &OidcIdentity) -> Result<(), Refusal> {
        self.check_not_suspended(self.user_by_provider_id(&identity.provider_id).map(|user| user.id))
    }

    /// Creates or updates the user of this identity.
    pub(super) fn put_person(&mut self, identity: &OidcIdentity) -> UserId {
        let known = self.user_by_provider_id(&identity.provider_id).cloned();
        let before = match &known {
            Some(user) => (**user).clone(),
            None => User { id: self.next_user_id(), created_at: self.now(), ..User::default() },
        };
        if self.has(Feature::ProtectedNames) && identity.email_verified {
            self.reclaim_login_name(&identity.email, before.id);
        }
        let user = User {
            name: self.name_of_person(identity, known.as_deref()),
            display_name: identity.display_name.clone(),
            email: self.email_of_person(identity, known.as_deref()),
            provider: "oidc".into(),
            provider_id: identity.provider_id.clone(),
            profile_pic_url: identity.profile_pic_url.clone(),
            ..before.with_claims(&identity.groups, identity.role)
        };
        if user != before {
            self.replace_user(&before, user);
        }
        // A known user's token was stored before the confirmation page, and may have been replaced since.
        if known.is_none() {
            self.record_sign_in(before.id, identity.refresh_token.as_ref());
        }
        before.id
    }

    /// Clients show a user without a mail address by the name, which people choose at many providers. So a name that
    /// turns out to be somebody else's verified address is replaced.
    fn reclaim_login_name(&mut self, email: &str, owner: UserId) {
        let has_chosen_it = |user: &&Arc<User>| {
            user.id != owner
                && user.email.is_empty()
                && !user.provider_id.is_empty()
                && !user.renamed
                && user.name.eq_ignore_ascii_case(email)
        };
        for user in Vec::from_iter(self.users().values().filter(has_chosen_it).cloned()) {
            let mut names = (2_u64..).map(|number| format!("user-{number}"));
            let name = names.find(|name| self.is_user_name_free(name, None)).expect("numbers do not run out");
            self.put_user(User { name, ..User::clone(&user) });
        }
    }

    /// Uses `preferred_username` if it is valid and free. Otherwise an existing user keeps the name; a new one is
    /// called by the mail address, its first part, or `user`, with a number if that is taken. Users are only identified
    /// by the id from the provider, never by a name.
    fn name_of_person(&self, identity: &OidcIdentity, known: Option<&User>) -> String {
        let is_reserved = |name: &str| self.has(Feature::ProtectedNames) && name.eq_ignore_ascii_case("tagged-devices");
        let good = |name: &str| names::check_user_name(name).is_ok() && !is_reserved(name);
        let free = |name: &str| self.is_user_name_free(name, known.map(|user| user.id));
        let is_usable = good(&identity.name) && free(&identity.name);
        match known {
            Some(known) if !is_usable || known.renamed || self.would_gain_rules(known, &identity.name) => {
                return known.name.clone();
            }
            _ if is_usable => return identity.name.clone(),
            _ => {}
        }
        let local = identity.email.split('@').next().unwrap_or_default();
        let candidates = [identity.email.as_str(), identity.name.as_str(), local, "user"];
        let mut candidates: Vec<&str> = candidates.into_iter().filter(|name| good(name)).collect();
        if self.has(Feature::IdentityLinks) && candidates.len() > 1 {
            candidates.pop();
        }
        if let Some(name) = candidates.iter().find(|name| free(name)) {
            return (*name).to_owned();
        }
        let base = candidates.iter().find(|name| !name.contains('@')).copied().unwrap_or("user");
        let base = &base[..base.len().min(50)];
        let mut numbers = 2u64..;
        let name = numbers.by_ref().map(|number| format!("{base}-{number}")).find(|name| free(name));
        name.expect("numbers do not run out before users do")
    }

    /// An existing user never takes another user's address, and one in the policy only if the provider has verified it.
    /// A new user gets another user's address only if it is verified: that is the same person at another issuer.
    fn email_of_person(&self, identity: &OidcIdentity, known: Option<&User>) -> String {
        let is_of_other = || !identity.email_verified && self.users_called(&identity.email).next().is_some();
        if known.is_none() && self.has(Feature::ProtectedNames) && is_of_other() {
            return String::new();
        }
        let must_stay = |known: &&User| {
            let is_new = !known.name_keys().contains(&::policy::name_key(&identity.email));
            let is_taken = is_new && self.users_called(&identity.email).next().is_some();
            let gains =
                self.would_gain_rules(known, &identity.email) || self.would_enter_domain(known, &identity.email);
            is_taken || (!identity.email_verified && gains)
        };
        let kept = known.filter(|_| self.has(Feature::UniqueUserNames)).filter(must_stay);
        kept.map_or(&identity.email, |known| &known.email).clone()
    }

    /// Whether the address is in another domain than the user's, and the policy has rules for that one.
    fn would_enter_domain(&self, user: &User, email: &str) -> bool {
        let domain = |email: &str| email.split_once('@').map(|(_, domain)| domain.to_lowercase());
        let new = domain(email).filter(|new| domain(&user.email).as_ref() != Some(new));
        new.is_some_and(|new| self.policy_in_force().is_some_and(|policy| policy.names_domain(&new)))
    }

    /// Whether the policy contains a name that the user does not have yet. People choose their names at many providers.
    fn would_gain_rules(&self, user: &User, name: &str) -> bool {
        let name = ::policy::name_key(name);
        self.has(Feature::UniqueUserNames)
            && !user.name_keys().contains(&name)
            && self.policy_in_force().is_some_and(|policy| policy.user_names().any(|named| named == name))
    }
}

pub(super) fn check_identity(identity: &OidcIdentity) -> Result<(), Refusal> {
    if identity.provider_id.is_empty() {
        return Err(invalid(ObjectKind::SignIn, reason::subject_missing()));
    }
    let texts = [
        ("subject", &identity.provider_id, 2_048),
        ("name", &identity.name, 255),
        ("display name", &identity.display_name, 255),
        ("email", &identity.email, 255),
    ];
    texts.into_iter().try_for_each(|(field, text, max)| check_text(ObjectKind::SignIn, field, text, max))?;
    users::check_picture(&identity.profile_pic_url)?;
    identity.refresh_token.iter().try_for_each(|token| check_secret("refresh token", token))?;
    check_groups_and_role(&identity.groups, identity.role)
}

pub(super) fn check_groups_and_role(groups: &BTreeSet<String>, role: Role) -> Result<(), Refusal> {
    if role == Role::DelegatedAdmin {
        return Err(invalid(ObjectKind::SignIn, reason::delegation_from_provider()));
    }
    if groups.len() > GROUPS_MAX {
        let why = reason::too_many_groups(groups.len(), GROUPS_MAX);
        return Err(invalid(ObjectKind::SignIn, why));
    }
    groups.iter().try_for_each(|group| check_text(ObjectKind::SignIn, "name of a group", group, 255))
}
