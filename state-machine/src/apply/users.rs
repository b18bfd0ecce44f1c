//! Creating, renaming and deleting users.

use super::{check_text, feature_levels::Feature, invalid, not_found};
use crate::{
    model::*,
    names,
    outcome::{CommandResult, ObjectKind, Outcome, Refusal},
    reason,
    state::State,
};

/// Clients know this id as "tagged-devices"; no user may have it.
pub(super) const TAGGED_DEVICES: u64 = 2_147_455_555;

impl State {
    pub(super) fn create_user(
        &mut self,
        name: String,
        display_name: String,
        email: String,
        profile_pic_url: String,
    ) -> CommandResult {
        self.check_user_name(&name, None)?;
        check_text(ObjectKind::User, "display name", &display_name, 255)?;
        check_text(ObjectKind::User, "email", &email, 255)?;
        check_picture(&profile_pic_url)?;

        let id = self.next_user_id();
        self.put_user(User {
            id,
            name,
            display_name,
            email,
            provider: "cli".into(),
            profile_pic_url,
            created_at: self.now(),
            ..User::default()
        });
        Ok(Outcome::User(id))
    }

    pub(super) fn rename_user(&mut self, id: UserId, name: String) -> CommandResult {
        let user = self.user(id).cloned().ok_or_else(|| not_found(ObjectKind::User, id))?;
        if user.name == name {
            return Ok(Outcome::Unchanged);
        }
        self.check_user_name(&name, Some(id))?;
        let renamed = self.has(Feature::UniqueUserNames) && !user.provider_id.is_empty();
        self.put_user(User { name, renamed, ..(*user).clone() });
        Ok(Outcome::User(id))
    }

    /// Also deletes the user's keys. Tagged nodes stay, and forget who registered them.
    pub(super) fn delete_user(&mut self, id: UserId) -> CommandResult {
        let user = self.known_user(id)?;
        let owned = self.nodes_of_user(id).filter(|node| !node.is_tagged()).count() as u64;
        if owned > 0 {
            return Err(Refusal::UserHasNodes { nodes: owned });
        }

        let tagged: Vec<Node> = self.nodes_of_user(id).map(|node| (**node).clone()).collect();
        for node in tagged {
            self.put_node(Node { user: None, ..node });
        }
        let range = (id, PreAuthKeyId(0))..=(id, PreAuthKeyId(u64::MAX));
        let keys: Vec<_> = self.indexes.pre_auth_keys_by_user.range(range).map(|((_, key), ())| *key).collect();
        for key in keys {
            self.forget_pre_auth_key(key);
        }
        let keys: Vec<_> = self.api_keys().values().filter(|key| key.user == Some(id)).map(|key| key.id).collect();
        for key in keys {
            self.drop_api_key(key);
        }
        if self.has(Feature::UserRoles) {
            self.end_sessions(&user);
        }
        let managers = self.users().values().filter(|manager| manager.delegation.users.contains(&id));
        for mut manager in managers.map(|manager| (**manager).clone()).collect::<Vec<_>>() {
            manager.delegation.users.remove(&id);
            self.put_user(manager);
        }
        self.drop_user(id);
        Ok(Outcome::Done)
    }

    pub(super) fn next_user_id(&mut self) -> UserId {
        let facts = self.cluster_mut();
        facts.last_user += 1;
        if facts.last_user == TAGGED_DEVICES {
            facts.last_user += 1;
        }
        UserId(facts.last_user)
    }

    fn check_user_name(&self, name: &str, of: Option<UserId>) -> Result<(), Refusal> {
        names::check_user_name(name).map_err(|why| invalid(ObjectKind::User, why))?;
        match self.is_user_name_free(name, of) {
            true => Ok(()),
            false => Err(Refusal::Taken { what: ObjectKind::User, name: name.to_owned() }),
        }
    }

    /// Whether no other user than `of` has this name.
    pub(super) fn is_user_name_free(&self, name: &str, of: Option<UserId>) -> bool {
        let namesakes = self.users_called(name).filter(|_| self.has(Feature::UniqueUserNames));
        self.user_by_name(name).into_iter().chain(namesakes).all(|user| Some(user.id) == of)
    }
}

/// The Rust client drops its whole map if a picture is not a valid URL.
pub(super) fn check_picture(url: &str) -> Result<(), Refusal> {
    check_text(ObjectKind::User, "picture URL", url, 2_048)?;
    let host = url.strip_prefix("https://").or(url.strip_prefix("http://"));
    let fits = match host {
        Some(host) => {
            host.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '[')
                && !host.contains(|c: char| c.is_whitespace() || "\"\\<>^`{|}".contains(c))
        }
        None => url.is_empty(),
    };
    match fits {
        true => Ok(()),
        false => Err(invalid(ObjectKind::User, reason::picture_url(url))),
    }
}
