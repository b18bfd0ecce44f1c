//! Pre-auth keys, API keys and OAuth clients, with the hashes of their secrets.

use std::collections::BTreeSet;

use api::key_format;
use state_machine::{ApiKey, ApiKeyId, ApiKeyRole, PreAuthKey, PreAuthKeyId, Timestamp, access::Scopes, is_argon2id};

use super::{ConvertedDatabase, list, moment, plain, shown, tags};
use crate::read;

pub(super) fn pre_auth_keys(made: &mut ConvertedDatabase, keys: Vec<read::PreAuthKey>, nodes: &[read::Node]) {
    let mut prefixes = BTreeSet::new();
    let in_use: BTreeSet<i64> =
        nodes.iter().filter(|node| node.deleted_at.is_empty()).filter_map(|node| node.auth_key_id).collect();
    for key in keys {
        let id = key.id;
        let Ok(number) = u64::try_from(id) else { continue };
        let user = made.known_user(key.user_id);
        let Some((tags, wrong)) = tags(&key.tags) else {
            // Without its tags it would register nodes for a user.
            made.record(format!(
                "pre-auth key {id} has tags that cannot be read ({}) and is skipped",
                shown(&key.tags)
            ));
            continue;
        };
        if !wrong.is_empty() && tags.is_empty() {
            made.record(format!("pre-auth key {id} has no valid tag ({}) and is skipped", wrong.join(", ")));
            continue;
        }
        if !wrong.is_empty() {
            made.record(format!("pre-auth key {id} loses invalid tags: {}", wrong.join(", ")));
        }
        if user.is_none() && tags.is_empty() {
            made.record(format!("pre-auth key {id} has no owner and is skipped"));
            continue;
        }
        let old = key_format::split(key_format::AUTH, &key.key);
        let (prefix, secret_sha256, bcrypt) = match (old, hashes(&key.hash)) {
            (_, Some((fast, slow))) if !key.prefix.is_empty() => (key.prefix.clone(), fast, slow),
            (Some((prefix, secret)), _) => (prefix.to_owned(), key_format::hash(secret), None),
            _ if is_revoked(&key.revoked) => {
                made.record(format!("pre-auth key {id} was revoked and is skipped"));
                continue;
            }
            _ => {
                made.record(format!("pre-auth key {id} has neither a secret nor a hash and is skipped"));
                continue;
            }
        };
        if !prefixes.insert(prefix.clone()) {
            made.record(format!("pre-auth key {id} has the same prefix as another key and is skipped"));
            continue;
        }
        let let_in = in_use.contains(&id);
        // Headscale does not mark reusable keys.
        if let_in && !key.used && !key.reusable {
            made.record(format!("pre-auth key {id} registered a node and is marked used"));
        }
        let mut expiration = moment(&key.expiration);
        if is_revoked(&key.revoked) {
            made.record(format!("pre-auth key {id} was revoked and is imported as expired"));
            expiration = Some(moment(&key.revoked).unwrap_or(Timestamp(1)));
        }
        let origin = made.origin(key.created_by);
        made.rows.pre_auth_keys.push(PreAuthKey {
            origin,
            id: PreAuthKeyId(number),
            prefix,
            secret_sha256,
            bcrypt,
            user,
            reusable: key.reusable,
            ephemeral: key.ephemeral,
            used: key.used || let_in,
            tags,
            description: plain(&key.description, 255),
            expiration,
            created_at: moment(&key.created_at).unwrap_or_default(),
            ..PreAuthKey::default()
        });
    }
}

pub(super) fn api_keys(made: &mut ConvertedDatabase, keys: Vec<read::ApiKey>) {
    for key in keys {
        let label = format!("API key {}", key.id);
        let Some(row) = api_key(made, &label, &key) else { continue };
        if let Some(user) = key.user_id {
            made.record(format!("{label} keeps its access and no longer belongs to user {user}"));
        }
        made.rows.api_keys.push(row);
    }
}

/// To be called after [`api_keys`]: here a client is an API key with scopes.
pub(super) fn oauth_clients(made: &mut ConvertedDatabase, clients: Vec<read::ApiKey>) {
    let mut ids = BTreeSet::from_iter(made.rows.api_keys.iter().map(|key| key.id.0));
    for client in clients {
        let label = format!("OAuth client {} ({})", plain(&client.prefix, 64), plain(&client.description, 255));
        let mut scopes = BTreeSet::new();
        for scope in list(&client.scopes).unwrap_or_default() {
            match Scopes::parse(&scope) {
                Some((name, ..)) => _ = scopes.insert(name),
                None => made.record(format!("{label} loses the scope {}, which hsraft does not have", shown(&scope))),
            }
        }
        // Without its scopes or its tags it could do more.
        let tags = tags(&client.tags).filter(|(_, wrong)| wrong.is_empty() && !scopes.is_empty());
        let Some((tags, _)) = tags else {
            made.record(format!("{label} has no usable scopes or tags and is skipped"));
            continue;
        };
        let Some(row) = api_key(made, &label, &client) else { continue };
        // Before the table `credentials`, clients were numbered apart from keys.
        let id = ids.last().filter(|_| ids.contains(&row.id.0)).map_or(row.id.0, |last| last + 1);
        ids.insert(id);
        let origin = made.origin(client.created_by.or(client.user_id));
        let role = ApiKeyRole::of_scopes(&scopes);
        made.rows.api_keys.push(ApiKey { id: ApiKeyId(id), role, scopes, tags, origin, ..row });
    }
}

fn api_key(made: &mut ConvertedDatabase, label: &str, key: &read::ApiKey) -> Option<ApiKey> {
    let id = ApiKeyId(u64::try_from(key.id).ok()?);
    if is_revoked(&key.revoked) {
        made.record(format!("{label} was revoked and is skipped"));
        return None;
    }
    let Some((secret_sha256, bcrypt)) = hashes(&key.hash).filter(|_| !key.prefix.is_empty()) else {
        made.record(format!("{label} has no usable hash and is skipped"));
        return None;
    };
    let description = plain(&key.description, 255);
    Some(ApiKey {
        id,
        prefix: key.prefix.clone(),
        secret_sha256,
        bcrypt,
        // That prefix would make it somebody's session.
        description: description.trim_start_matches(ApiKey::SESSION).to_owned(),
        expiration: moment(&key.expiration),
        created_at: moment(&key.created_at).unwrap_or_default(),
        last_seen: moment(&key.last_seen),
        origin: made.origin(key.created_by),
        ..ApiKey::default()
    })
}

/// The SHA-256 of a secret, or zeros and a slow hash.
fn hashes(hash: &str) -> Option<([u8; 32], Option<String>)> {
    if let Some(digits) = hash.strip_prefix("$sha256$") {
        return Some((hex::decode(digits).ok()?.try_into().ok()?, None));
    }
    ((hash.len() == 60 && hash.starts_with("$2")) || is_argon2id(hash)).then(|| ([0; 32], Some(hash.to_owned())))
}

/// A time, or a flag. What cannot be read counts: a key too few can be made again.
fn is_revoked(text: &str) -> bool {
    !matches!(text.trim(), "" | "0" | "f" | "false") && !text.starts_with("0001-01-01")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{read::HeadscaleDatabase, repair::repaired};

    #[test]
    fn revoked_keys_let_nobody_in() {
        let key = |id, revoked: &str| read::PreAuthKey {
            id,
            key: id.to_string().repeat(48),
            user_id: Some(1),
            expiration: "2030-01-01 00:00:00".into(),
            revoked: revoked.into(),
            ..read::PreAuthKey::default()
        };
        let user = read::User { id: 1, name: "alice".into(), ..read::User::default() };
        let database = HeadscaleDatabase {
            users: vec![user],
            pre_auth_keys: vec![key(1, ""), key(2, "2026-01-02 03:04:05.678+00:00"), key(3, "1"), key(4, "0")],
            ..HeadscaleDatabase::default()
        };
        let made = repaired(database);
        let ends: Vec<_> = made.rows.pre_auth_keys.iter().map(|key| key.expiration.unwrap().to_string()).collect();
        assert_eq!(ends[0], ends[3]);
        assert!(
            ends[0].starts_with("2030") && ends[1].starts_with("2026-01-02") && ends[2].starts_with("1970"),
            "{ends:?}"
        );
        assert!(made.repairs.iter().any(|line| line == "pre-auth key 2 was revoked and is imported as expired"));
    }

    #[test]
    fn a_client_never_gains_rights() {
        let hash = format!("$sha256${}", "ab".repeat(32));
        let client = |scopes: &str, tags: &str, revoked: &str| read::ApiKey {
            id: 1,
            prefix: "abcdefabcdef".into(),
            hash: hash.clone(),
            scopes: scopes.into(),
            tags: tags.into(),
            revoked: revoked.into(),
            ..read::ApiKey::default()
        };
        let imported = |client: read::ApiKey| {
            let api_keys = vec![read::ApiKey { prefix: "other".into(), revoked: String::new(), ..client.clone() }];
            let database = HeadscaleDatabase { api_keys, oauth_clients: vec![client], ..HeadscaleDatabase::default() };
            repaired(database).rows.api_keys.get(1).cloned()
        };
        let row = imported(client(r#"["dns:read", "funnel"]"#, r#"["tag:ci"]"#, "")).unwrap();
        assert_eq!((row.id.0, row.role, row.scopes.len(), row.tags.len()), (2, ApiKeyRole::ReadOnly, 1, 1));
        for (scopes, tags, revoked) in [
            ("[]", "", ""),
            ("[", "", ""),
            (r#"["funnel"]"#, "", ""),
            (r#"["dns"]"#, "[", ""),
            (r#"["dns"]"#, r#"["ci"]"#, ""),
            (r#"["dns"]"#, "", "2026-01-02 03:04:05"),
        ] {
            assert_eq!(imported(client(scopes, tags, revoked)), None, "{scopes} {tags} {revoked}");
        }
    }
}
