//! How a user or a key loses access.

use super::Found;
use crate::{Command, State, access::Rights, model::*};

pub(super) fn of_api_key(old: &ApiKey, later: &State) -> Found {
    let prefix = old.prefix.clone();
    let Some(new) = later.api_key_by_prefix(&prefix).filter(|new| new.id == old.id) else {
        return vec![("was deleted", vec![Command::DeleteApiKey { prefix }])];
    };
    #[rustfmt::skip]
    let ApiKey {
        role, user, scopes, tags, expiration, federation, invitation,
        id: _, prefix: _, secret_sha256: _, bcrypt: _, description: _, created_at: _, last_seen: _, creator: _, origin: _,
    } = &**new;
    let is_narrower = (*role != old.role && *role != ApiKeyRole::Admin)
        || *user != old.user
        || (old.scopes.is_empty() && !scopes.is_empty())
        || !Rights::of_scopes(scopes).covers(&Rights::of_scopes(&old.scopes))
        || (!tags.is_empty() && (old.tags.is_empty() || !old.tags.is_subset(tags)))
        || *federation != old.federation
        || *invitation != old.invitation;
    let event = match expiration.is_some_and(|end| end <= later.now()) {
        true => Some("was expired"),
        false => is_narrower.then_some("was restricted (if repeated, it is expired)"),
    };
    Vec::from_iter(event.map(|event| (event, vec![Command::ExpireApiKey { prefix }])))
}

pub(super) fn of_pre_auth_key(old: &PreAuthKey, later: &State) -> Found {
    let new = later.pre_auth_key_by_prefix(&old.prefix);
    let event = match new.filter(|new| new.id == old.id && new.expiration == old.expiration) {
        None => Some("was deleted or expired"),
        Some(new) if new.used && !new.reusable => Some("was used (if repeated, it is expired)"),
        Some(_) => None,
    };
    Vec::from_iter(event.map(|event| (event, vec![Command::ExpirePreAuthKey { id: old.id }])))
}

pub(super) fn of_user(state: &State, old: &User, later: &State) -> Found {
    let (user, suspend) = (old.id, Command::SuspendUser { user: old.id });
    let is_suspended_for_good = old.suspended && !old.suspended_by_delegate;
    let Some(new) = later.user(user) else {
        // Old feature levels cannot suspend.
        let found = ("was deleted (if repeated, the user is suspended)", vec![suspend, Command::DeleteUser { user }]);
        return Vec::from_iter((!is_suspended_for_good).then_some(found));
    };
    // No wildcard, so that a new field does not compile until it is decided whether it can take access away.
    #[rustfmt::skip]
    let User {
        name, email, provider_id, groups, ranges, role, delegation, suspended, suspended_by_delegate,
        id: _, display_name: _, provider: _, profile_pic_url: _, created_at: _, role_from_provider: _, renamed: _,
    } = &**new;
    let mut found = Vec::new();
    if *suspended && !is_suspended_for_good && (!old.suspended || !suspended_by_delegate) {
        found.push(("was suspended", vec![suspend.clone()]));
    }
    // A suspended user cannot be changed by the provider, and has no access under any name.
    let has_lost_claims = !old.groups.is_subset(groups) || (!old.email.is_empty() && old.email != *email);
    if has_lost_claims && !old.suspended {
        let identity = OidcIdentity {
            provider_id: old.provider_id.clone(),
            name: old.name.clone(),
            display_name: old.display_name.clone(),
            email: if old.email == *email { email.clone() } else { String::new() },
            profile_pic_url: old.profile_pic_url.clone(),
            groups: &old.groups & groups,
            role: if old.role_from_provider { old.role } else { Role::Member },
            ..OidcIdentity::default()
        };
        found.push(("lost a group or a mail address", vec![Command::RefreshUser { identity }, suspend.clone()]));
    }
    // Another issuer with the same subject is the same account.
    if !old.provider_id.is_empty() && old.provider_id.rsplit('/').next() != provider_id.rsplit('/').next() {
        found.push(("was unlinked from an identity", vec![Command::LinkUser { user, provider_id: String::new() }]));
    }
    let key = policy::name_key(&old.name);
    let is_named = || state.policy_in_force().is_some_and(|policy| policy.user_names().any(|named| named == key));
    if !new.name_keys().contains(&key) && !old.suspended && is_named() {
        let rename = Command::RenameUser { user, name: name.clone() };
        found.push(("lost a name that the policy uses", vec![rename, suspend]));
    }
    if !old.ranges.is_subset(ranges) {
        found.push(("lost an address range", vec![Command::SetUserRanges { user, ranges: &old.ranges & ranges }]));
    }
    let [before, after] = [old.role, *role].map(Rights::of_role);
    let manages_less = !old.delegation.users.is_subset(&delegation.users)
        || !old.delegation.tags.is_subset(&delegation.tags)
        || !old.delegation.role_tags.is_subset(&(&delegation.role_tags | &delegation.tags));
    // The policy has a group for each role, and a higher role is not in that of a lower one.
    let has_left_group = old.role != *role
        && !old.role.is_member()
        && state.policy_in_force().is_some_and(|policy| policy.names_role(old.role.in_policy()));
    if !after.covers(&before) || (before.owner && !after.owner) || (manages_less && !after.is_admin()) || has_left_group
    {
        let role = if before.covers(&after) && *role != Role::DelegatedAdmin { *role } else { Role::Member };
        found.push(("was demoted", vec![Command::SetUserRole { user, role, delegation: Delegation::default() }]));
    }
    found
}
