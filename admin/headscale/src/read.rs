//! A database of Headscale as it is. Columns came and went between releases: what a database does not have is absent.

use std::{collections::BTreeMap, path::Path};

use rusqlite::{Connection, OpenFlags};

use crate::{
    release::Release,
    schema,
    tables::{Row, Tables, rows},
};

/// The imported tables, with the column names of the file.
#[derive(Debug, Default, PartialEq)]
pub struct HeadscaleDatabase {
    /// The last version of Headscale that opened it.
    pub version: Option<String>,
    pub release: Release,
    pub users: Vec<User>,
    pub pre_auth_keys: Vec<PreAuthKey>,
    pub api_keys: Vec<ApiKey>,
    pub nodes: Vec<Node>,
    /// Approved routes of releases before 0.26: node and prefix.
    pub routes: Vec<(i64, String)>,
    /// The newest policy.
    pub policy: Option<String>,
    /// From 0.30 on.
    pub oauth_clients: Vec<ApiKey>,
    /// What this program does not know, such as `table "invites"`.
    pub unknown: Vec<String>,
}

/// A row of `users`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct User {
    pub id: i64,
    pub name: String,
    pub display_name: String,
    pub email: String,
    pub provider_identifier: String,
    pub provider: String,
    pub profile_pic_url: String,
    pub created_at: String,
    pub deleted_at: String,
}

/// A row of `pre_auth_keys`, or of `credentials` from 0.30 on.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PreAuthKey {
    pub id: i64,
    pub key: String,
    pub prefix: String,
    pub hash: String,
    pub user_id: Option<i64>,
    pub reusable: bool,
    pub ephemeral: bool,
    pub used: bool,
    /// JSON.
    pub tags: String,
    pub expiration: String,
    /// When, or whether, it was revoked; empty: it was not (from 0.30 on).
    pub revoked: String,
    pub description: String,
    pub created_at: String,
    pub created_by: Option<i64>,
}

/// A row of `api_keys` or `oauth_clients`, or of `credentials` from 0.30 on.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ApiKey {
    pub id: i64,
    pub prefix: String,
    pub hash: String,
    pub user_id: Option<i64>,
    /// JSON.
    pub scopes: String,
    /// JSON.
    pub tags: String,
    pub description: String,
    pub expiration: String,
    /// As that of a pre-auth key.
    pub revoked: String,
    pub last_seen: String,
    pub created_at: String,
    pub created_by: Option<i64>,
}

/// A row of `nodes`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Node {
    pub id: i64,
    pub machine_key: String,
    pub node_key: String,
    pub disco_key: String,
    /// JSON.
    pub endpoints: String,
    /// JSON.
    pub host_info: String,
    pub ipv4: String,
    pub ipv6: String,
    pub hostname: String,
    pub given_name: String,
    pub user_id: Option<i64>,
    pub register_method: String,
    /// JSON; `forced_tags` before 0.28.
    pub tags: String,
    pub auth_key_id: Option<i64>,
    pub last_seen: String,
    /// Empty if expiry is disabled.
    pub expiry: String,
    pub expiry_disabled: bool,
    /// Before 0.30, its key tells.
    pub ephemeral: Option<bool>,
    pub created_by: Option<i64>,
    /// JSON; those of the approved routes that only the policy has approved.
    pub auto_approved_routes: String,
    /// JSON.
    pub approved_routes: String,
    pub created_at: String,
    pub deleted_at: String,
}

/// Reads a file without changing it.
pub fn file(path: &Path) -> Result<HeadscaleDatabase, String> {
    let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX;
    let wrong = |error: rusqlite::Error| {
        format!("cannot read {}: {error}; stop Headscale and use its db.sqlite, or a copy of it", path.display())
    };
    let connection = Connection::open_with_flags(path, flags).map_err(wrong)?;
    database(&Tables::of_sqlite(&connection).map_err(wrong)?, &path.display().to_string())
}

/// Whether these are the tables of a Headscale that can be taken over.
fn check(tables: &Tables, called: &str) -> Result<(), String> {
    let has = |name: &str| tables.0.contains_key(name);
    if has("machines") && !has("nodes") {
        return Err(format!(
            "{called} was written by Headscale 0.22 or older; open it once with Headscale 0.23, then \
                            import"
        ));
    }
    if !has("nodes") || !has("users") {
        return Err(format!("{called} is not a Headscale database: the nodes and users tables are missing"));
    }
    Ok(())
}

/// `called` is how errors name it.
pub(crate) fn database(tables: &Tables, called: &str) -> Result<HeadscaleDatabase, String> {
    check(tables, called)?;
    let users = rows(tables, "users", |row| User {
        id: row.id("id"),
        name: row.text("name"),
        display_name: row.text("display_name"),
        email: row.text("email"),
        provider_identifier: row.text("provider_identifier"),
        provider: row.text("provider"),
        profile_pic_url: row.text("profile_pic_url"),
        created_at: row.text("created_at"),
        deleted_at: row.text("deleted_at"),
    });
    let routes = rows(tables, "routes", |row| {
        let (route, deleted_at) = ((row.id("node_id"), row.text("prefix")), row.text("deleted_at"));
        (row.flag("enabled") && deleted_at.is_empty()).then_some(route)
    });
    let policies = rows(tables, "policies", |row| (row.id("id"), row.text("data"), row.text("deleted_at")));
    let policy = policies.into_iter().filter(|policy| policy.2.is_empty()).max_by_key(|policy| policy.0);
    let mut database = HeadscaleDatabase {
        version: rows(tables, "database_versions", |row| row.text("version")).into_iter().next(),
        release: release(tables),
        users,
        pre_auth_keys: pre_auth_keys(tables),
        api_keys: rows(tables, "api_keys", |row| api_key(row, "prefix", "hash")),
        oauth_clients: rows(tables, "oauth_clients", |row| api_key(row, "client_id", "secret_hash")),
        nodes: nodes(tables),
        routes: routes.into_iter().flatten().collect(),
        policy: policy.map(|policy| policy.1),
        unknown: Vec::new(),
    };
    let credential =
        |row: &Row| (row.text("kind"), pre_auth_key(row, "identifier"), api_key(row, "identifier", "hash"));
    for (kind, pre_auth_key, api_key) in rows(tables, "credentials", credential) {
        match kind.as_str() {
            "authkey" => database.pre_auth_keys.push(pre_auth_key),
            "api" => database.api_keys.push(api_key),
            "oauth_client" => database.oauth_clients.push(api_key),
            // It ends within an hour, and its client fetches another.
            "oauth_token" => {}
            _ => database.unknown.push(format!("kind of credential {kind:?}")),
        }
    }
    database.unknown.sort();
    database.unknown.dedup();
    database.unknown.extend(schema::unknown(tables));
    Ok(database)
}

fn api_key(row: &Row, prefix: &str, hash: &str) -> ApiKey {
    ApiKey {
        id: row.id("id"),
        prefix: row.text(prefix),
        hash: row.text(hash),
        user_id: row.number("user_id"),
        scopes: row.text("scopes"),
        tags: row.text("tags"),
        description: row.text("description"),
        expiration: row.text("expiration"),
        revoked: row.text("revoked"),
        last_seen: row.text("last_seen"),
        created_at: row.text("created_at"),
        created_by: row.number("created_by_user_id"),
    }
}

/// Only 0.29 and later record their version; the others are known by their columns and migrations.
fn release(tables: &Tables) -> Release {
    let has = |table: &str, column: &str| tables.has(table, column);
    let migrations = rows(tables, "migrations", |row| row.text("id"));
    let has_run = |id: &str| migrations.iter().any(|migration| migration.starts_with(id));
    // One migration renames `forced_tags`, and a later one copies the advertised tags into that column.
    let has_stored_tags = has("nodes", "tags") && (has_run("202601121700") || !has_run("202511131445"));
    match () {
        () if has("credentials", "kind") => Release::V30,
        () if has_stored_tags && tables.0.contains_key("database_versions") => Release::V29,
        () if has_stored_tags => Release::V28,
        () if has_run("202507021200") => Release::V27,
        () if has("nodes", "approved_routes") => Release::V26,
        () if has("users", "provider_identifier") => Release::V24,
        () => Release::V23,
    }
}

fn pre_auth_key(row: &Row, prefix: &str) -> PreAuthKey {
    PreAuthKey {
        id: row.id("id"),
        key: row.text("key"),
        prefix: row.text(prefix),
        hash: row.text("hash"),
        user_id: row.number("user_id"),
        reusable: row.flag("reusable"),
        ephemeral: row.flag("ephemeral"),
        used: row.flag("used"),
        tags: row.text("tags"),
        expiration: row.text("expiration"),
        revoked: row.text("revoked"),
        description: row.text("description"),
        created_at: row.text("created_at"),
        created_by: row.number("created_by_user_id"),
    }
}

fn pre_auth_keys(tables: &Tables) -> Vec<PreAuthKey> {
    let mut pre_auth_keys = rows(tables, "pre_auth_keys", |row| pre_auth_key(row, "prefix"));
    if tables.0.contains_key("pre_auth_key_acl_tags") {
        // A table of their own before 0.24.
        let positions: BTreeMap<i64, usize> = pre_auth_keys.iter().zip(0..).map(|(key, at)| (key.id, at)).collect();
        for (key, tag) in rows(tables, "pre_auth_key_acl_tags", |row| (row.number("pre_auth_key_id"), row.text("tag")))
        {
            let Some(key) = key.and_then(|id| pre_auth_keys.get_mut(*positions.get(&id)?)) else { continue };
            // Unreadable values are kept; `repair` reports them.
            let Ok(tags) =
                serde_json::from_str::<Option<Vec<String>>>(if key.tags.is_empty() { "null" } else { &key.tags })
            else {
                continue;
            };
            let mut tags = tags.unwrap_or_default();
            tags.push(tag);
            key.tags = serde_json::Value::from(tags).to_string();
        }
    }
    pre_auth_keys
}

fn nodes(tables: &Tables) -> Vec<Node> {
    rows(tables, "nodes", |row| Node {
        id: row.id("id"),
        machine_key: row.text("machine_key"),
        node_key: row.text("node_key"),
        disco_key: row.text("disco_key"),
        endpoints: row.text("endpoints"),
        host_info: row.text("host_info"),
        ipv4: row.text("ipv4"),
        ipv6: row.text("ipv6"),
        hostname: row.text("hostname"),
        given_name: row.text("given_name"),
        user_id: row.number("user_id"),
        register_method: row.text("register_method"),
        tags: if row.has("tags") { row.text("tags") } else { row.text("forced_tags") },
        auth_key_id: row.number("auth_key_id"),
        last_seen: row.text("last_seen"),
        expiry: Some(row.text("expiry")).filter(|_| !row.flag("key_expiry_disabled")).unwrap_or_default(),
        expiry_disabled: row.flag("key_expiry_disabled"),
        ephemeral: row.has("ephemeral").then(|| row.flag("ephemeral")),
        created_by: row.number("created_by_user_id"),
        auto_approved_routes: row.text("auto_approved_routes"),
        approved_routes: row.text("approved_routes"),
        created_at: row.text("created_at"),
        deleted_at: row.text("deleted_at"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_release_follows_from_the_tables() {
        let connection = Connection::open_in_memory().unwrap();
        for (change, expected) in [
            ("CREATE TABLE users(id); CREATE TABLE nodes(id, forced_tags); CREATE TABLE migrations(id)", Release::V23),
            ("ALTER TABLE users ADD provider_identifier", Release::V24),
            ("ALTER TABLE nodes ADD approved_routes", Release::V26),
            ("INSERT INTO migrations VALUES ('202507021200')", Release::V27),
            (
                "ALTER TABLE nodes RENAME forced_tags TO tags; INSERT INTO migrations VALUES ('202511131445')",
                Release::V27,
            ),
            ("INSERT INTO migrations VALUES ('202601121700')", Release::V28),
            ("CREATE TABLE database_versions(id)", Release::V29),
            ("CREATE TABLE credentials(id, kind)", Release::V30),
        ] {
            connection.execute_batch(change).unwrap();
            assert_eq!(release(&Tables::of_sqlite(&connection).unwrap()), expected);
        }
    }

    #[test]
    fn what_is_not_read_is_named() {
        let connection = Connection::open_in_memory().unwrap();
        let sql = r#"
            CREATE TABLE users(id, name, updated_at, suspended, unused); INSERT INTO users VALUES (1, 'a', 2, 0, NULL);
            CREATE TABLE nodes(id, approved);
            CREATE TABLE migrations(id); INSERT INTO migrations VALUES ('202507021200'), ('202701011200-next');
            CREATE TABLE database_versions(id, version); INSERT INTO database_versions VALUES (1, 'v0.31.0-beta.1');
            CREATE TABLE credentials(id, kind); INSERT INTO credentials VALUES (1, 'oauth_token'), (2, 'x'), (3, 'x');
            CREATE TABLE "in""vites"(id); INSERT INTO "in""vites" VALUES (NULL);
            CREATE TABLE empty(id);
            CREATE TABLE _litestream_seq(id); INSERT INTO _litestream_seq VALUES (1)"#;
        connection.execute_batch(sql).unwrap();
        assert_eq!(
            database(&Tables::of_sqlite(&connection).unwrap(), "db").unwrap().unknown,
            [
                r#"kind of credential "x""#,
                r#"version "v0.31.0-beta.1""#,
                r#"migration "202701011200-next""#,
                r#"table "in\"vites""#,
                r#"column "users.suspended""#
            ]
        );
    }
}
