//! Users from a login provider: what its answers change.

use super::{check_text, feature_levels::Feature, invalid, users};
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
        self.drop_proved_sign_ins(identity, |earlier| {
            earlier.groups != identity.groups || earlier.role != identity.role
        });
        Ok(Outcome::User(self.put_person(identity)))
    }

    /// Keys and tagged nodes that another user gave the user stay: they do not stand on the provider's word.
    pub(super) fn deny_user(&mut self, identity: &OidcIdentity) -> CommandResult {
        check_identity(identity)?;
        self.drop_proved_sign_ins(identity, |_| true);
        let Some(user) = self.user_by_provider_id(&identity.provider_id).cloned() else {
            return Ok(Outcome::Unchanged);
        };
        let role = if user.role_from_provider { Role::Member } else { user.role };
        self.put_user(User { groups: identity.groups.clone(), role, role_from_provider: false, ..(*user).clone() });
        self.end_sessions(&user);
        self.expire_api_keys(|key| key.user == Some(user.id));
        let now = self.now();
        let is_own = |key: &PreAuthKey| {
            key.self_service || (key.tags.is_empty() && key.creator.as_ref().is_some_and(|it| it.user == Some(user.id)))
        };
        let keys = self.pre_auth_keys_of(user.id).filter(|key| is_own(key) && key.is_usable(now));
        for key in keys.cloned().collect::<Vec<_>>() {
            self.put_pre_auth_key(PreAuthKey { expiration: Some(now), ..(*key).clone() });
        }
        let nodes = self.nodes_of_user(user.id).filter(|node| !node.is_tagged() && !node.is_expired(now));
        for node in nodes.cloned().collect::<Vec<_>>() {
            self.put_node(Node { expiry: Some(now), ..(*node).clone() });
        }
        Ok(Outcome::User(user.id))
    }

    /// A confirmation page that is still open must not bring an earlier answer back.
    fn drop_proved_sign_ins(&mut self, person: &OidcIdentity, is_outdated: impl Fn(&OidcIdentity) -> bool) {
        let outdated = self.sign_ins().values().filter(|row| match &row.progress {
            SignInProgress::Proved { identity, .. } => {
                identity.provider_id == person.provider_id && is_outdated(identity)
            }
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
        let follows_provider = before.role_from_provider || before.role.is_member();
        let user = User {
            name: self.name_of_person(identity, known.as_deref()),
            display_name: identity.display_name.clone(),
            email: self.email_of_person(identity, known.as_deref()),
            provider: "oidc".into(),
            provider_id: identity.provider_id.clone(),
            profile_pic_url: identity.profile_pic_url.clone(),
            groups: identity.groups.clone(),
            role: if follows_provider { identity.role } else { before.role },
            role_from_provider: follows_provider && !identity.role.is_member(),
            ..before.clone()
        };
        if user != before {
            self.replace_user(&before, user);
        }
        before.id
    }

    /// Uses `preferred_username` if it is valid and free. Otherwise an existing user keeps the name; a new one is
    /// called by the mail address, its first part, or `user`, with a number if that is taken. Users are only identified
    /// by the id from the provider, never by a name.
    fn name_of_person(&self, identity: &OidcIdentity, known: Option<&User>) -> String {
        let good = |name: &str| names::check_user_name(name).is_ok();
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
        let candidates: Vec<&str> = candidates.into_iter().filter(|name| good(name)).collect();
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
    fn email_of_person(&self, identity: &OidcIdentity, known: Option<&User>) -> String {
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
    if identity.role == Role::DelegatedAdmin {
        return Err(invalid(ObjectKind::SignIn, reason::delegation_from_provider()));
    }
    let texts = [
        ("subject", &identity.provider_id, 2_048),
        ("name", &identity.name, 255),
        ("display name", &identity.display_name, 255),
        ("email", &identity.email, 255),
    ];
    texts.into_iter().try_for_each(|(field, text, max)| check_text(ObjectKind::SignIn, field, text, max))?;
    users::check_picture(&identity.profile_pic_url)?;
    if identity.groups.len() > GROUPS_MAX {
        let why = reason::too_many_groups(identity.groups.len(), GROUPS_MAX);
        return Err(invalid(ObjectKind::SignIn, why));
    }
    identity.groups.iter().try_for_each(|group| check_text(ObjectKind::SignIn, "name of a group", group, 255))
}
