//! Writes our rows to a SQLite file that Headscale 0.29 opens. Everything that cannot be exported is listed as a
//! sentence.

use std::{collections::BTreeSet, path::Path};

use api::transfer::ExportedTailnet;
use ipnet::IpNet;
use rusqlite::{Connection, params};
use serde_json::Value;
use state_machine::{ApiKeyRole, ImportedRows, Node, RegisterMethod, Timestamp, counted};

use crate::{access::some_of, export_policy};

/// The tables and indexes of release 0.29; that server compares them with its own at the start.
const SCHEMA: &str = "
CREATE TABLE migrations(id text,PRIMARY KEY(id));
CREATE TABLE users(
  id integer PRIMARY KEY AUTOINCREMENT, name text, display_name text, email text, provider_identifier text,
  provider text, profile_pic_url text, created_at datetime, updated_at datetime, deleted_at datetime
);
CREATE INDEX idx_users_deleted_at ON users(deleted_at);
CREATE UNIQUE INDEX idx_provider_identifier ON users(provider_identifier) WHERE provider_identifier IS NOT NULL;
CREATE UNIQUE INDEX idx_name_provider_identifier ON users(name, provider_identifier);
CREATE UNIQUE INDEX idx_name_no_provider_identifier ON users(name) WHERE provider_identifier IS NULL;
CREATE TABLE pre_auth_keys(
  id integer PRIMARY KEY AUTOINCREMENT, key text, prefix text, hash blob, user_id integer, reusable numeric,
  ephemeral numeric DEFAULT false, used numeric DEFAULT false, tags text, expiration datetime, created_at datetime,
  CONSTRAINT fk_pre_auth_keys_user FOREIGN KEY(user_id) REFERENCES users(id) ON DELETE SET NULL
);
CREATE UNIQUE INDEX idx_pre_auth_keys_prefix ON pre_auth_keys(prefix) WHERE prefix IS NOT NULL AND prefix != '';
CREATE TABLE api_keys(
  id integer PRIMARY KEY AUTOINCREMENT, prefix text, hash blob, expiration datetime, last_seen datetime,
  created_at datetime
);
CREATE UNIQUE INDEX idx_api_keys_prefix ON api_keys(prefix);
CREATE TABLE nodes(
  id integer PRIMARY KEY AUTOINCREMENT, machine_key text, node_key text, disco_key text, endpoints text,
  host_info text, ipv4 text, ipv6 text, hostname text, given_name varchar(63), user_id integer, register_method text,
  tags text, auth_key_id integer, last_seen datetime, expiry datetime, approved_routes text, created_at datetime,
  updated_at datetime, deleted_at datetime,
  CONSTRAINT fk_nodes_user FOREIGN KEY(user_id) REFERENCES users(id) ON DELETE CASCADE,
  CONSTRAINT fk_nodes_auth_key FOREIGN KEY(auth_key_id) REFERENCES pre_auth_keys(id)
);
CREATE TABLE policies(
  id integer PRIMARY KEY AUTOINCREMENT, data text, created_at datetime, updated_at datetime, deleted_at datetime
);
CREATE INDEX idx_policies_deleted_at ON policies(deleted_at);
CREATE TABLE database_versions(id integer PRIMARY KEY, version text NOT NULL, updated_at datetime);
";

/// Writes a new file, and says what could not go along.
pub fn file(path: &Path, holdings: &ExportedTailnet, now: Timestamp) -> Result<Vec<String>, String> {
    if path.exists() {
        return Err(format!("{} already exists; choose another name", path.display()));
    }
    let wrong = |error: rusqlite::Error| format!("cannot write {}: {error}", path.display());
    let policy = holdings.policy.as_ref().map(|text| export_policy::convert(text, holdings)).transpose();
    let policy = policy.map_err(|why| format!("cannot convert the policy for Headscale: {why}"))?;
    let mut connection = Connection::open(path).map_err(wrong)?;
    let transaction = connection.transaction().map_err(wrong)?;
    let public_routes = policy.as_ref().map(|policy| policy.public_routes.clone()).unwrap_or_default();
    let mut left = fill(&transaction, holdings, &public_routes, now).map_err(wrong)?;
    if let Some(policy) = policy {
        let insert = "INSERT INTO policies(data, created_at, updated_at) VALUES (?1, ?2, ?2)";
        transaction.execute(insert, params![policy.text, now.to_string()]).map_err(wrong)?;
        left.extend(policy.notes);
    }
    transaction.commit().map_err(wrong)?;
    Ok(left)
}

fn fill(
    to: &Connection,
    holdings: &ExportedTailnet,
    public_routes: &BTreeSet<(u64, IpNet)>,
    now: Timestamp,
) -> rusqlite::Result<Vec<String>> {
    let mut left = Vec::new();
    to.execute_batch(SCHEMA)?;
    for migration in crate::schema::MIGRATIONS_OF_0_29 {
        to.execute("INSERT INTO migrations(id) VALUES (?1)", [migration])?;
    }
    to.execute("INSERT INTO database_versions VALUES (1, 'v0.29.2', ?1)", [now.to_string()])?;
    let rows = &holdings.rows;
    insert_users(to, rows, &mut left)?;
    insert_pre_auth_keys(to, rows, now, &mut left)?;
    insert_api_keys(to, rows, &mut left)?;
    insert_nodes(to, rows, public_routes, &mut left)?;
    for service in &holdings.services {
        let approved = rows.nodes.iter().filter(|node| service.approved_hosts.contains(&node.id));
        let approvals = match Vec::from_iter(approved.map(|node| node.given_name.clone())) {
            names if names.is_empty() => String::new(),
            names => format!(", nor are its host approvals ({})", some_of(&names)),
        };
        left.push(format!("service {} is not exported{approvals}: Headscale has no services", service.name));
    }
    Ok(left)
}

fn insert_users(to: &Connection, rows: &ImportedRows, left: &mut Vec<String>) -> rusqlite::Result<()> {
    for user in &rows.users {
        if !user.ranges.is_empty() {
            left.push(format!(
                "the address ranges of user {} are not exported: Headscale assigns all addresses from the prefixes",
                user.name
            ));
        }
        if user.suspended {
            left.push(format!(
                "user {} is suspended, which Headscale does not support: the user's keys are exported as expired, but \
                 you must block this person at the identity provider",
                user.name
            ));
        }
        let identity = Some(&user.provider_id).filter(|identity| !identity.is_empty());
        let provider = identity.map_or("", |_| user.provider.as_str());
        to.execute(
            "INSERT INTO users(id, name, display_name, email, provider_identifier, provider, profile_pic_url, \
             created_at, updated_at) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?8)",
            params![
                user.id.0 as i64,
                user.name,
                user.display_name,
                user.email,
                identity,
                provider,
                user.profile_pic_url,
                user.created_at.to_string()
            ],
        )?;
    }
    Ok(())
}

/// Only keys that were imported with such a hash have one.
fn bcrypt_of(hash: &Option<String>) -> Option<&String> {
    hash.as_ref().filter(|hash| !state_machine::is_argon2id(hash))
}

fn insert_pre_auth_keys(
    to: &Connection,
    rows: &ImportedRows,
    now: Timestamp,
    left: &mut Vec<String>,
) -> rusqlite::Result<()> {
    let suspended: BTreeSet<_> = rows.users.iter().filter(|user| user.suspended).map(|user| user.id).collect();
    for key in &rows.pre_auth_keys {
        let hash = bcrypt_of(&key.bcrypt);
        if hash.is_none() {
            left.push(format!(
                "pre-auth key {} has no bcrypt hash, which Headscale 0.29 needs, so it is exported as expired; create a new one there",
                key.id
            ));
        }
        // Nodes refer to their key, so it stays, but as one that opens nothing.
        let expiration = match hash {
            Some(_) if !key.user.is_some_and(|user| suspended.contains(&user)) => key.expiration,
            _ => Some(key.expiration.map_or(now, |expiration| expiration.min(now))),
        };
        to.execute(
            "INSERT INTO pre_auth_keys(id, prefix, hash, user_id, reusable, ephemeral, used, tags, expiration, \
             created_at) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10)",
            params![
                key.id.0 as i64,
                key.prefix,
                hash.map(|hash| hash.as_bytes()),
                key.user.map(|user| user.0 as i64),
                key.reusable,
                key.ephemeral,
                key.used,
                json(key.tags.iter()),
                expiration.map(|moment| moment.to_string()),
                key.created_at.to_string()
            ],
        )?;
    }
    Ok(())
}

fn insert_api_keys(to: &Connection, rows: &ImportedRows, left: &mut Vec<String>) -> rusqlite::Result<()> {
    for key in &rows.api_keys {
        if let Some(federation) = &key.federation {
            left.push(format!(
                "federated identity {} (subject {}) is not exported: Headscale has no workload identity federation",
                key.prefix,
                api::terminal::clean_line(&federation.subject)
            ));
            continue;
        }
        if !key.scopes.is_empty() {
            left.push(format!("OAuth client {} is not exported: Headscale 0.29 has no OAuth clients", key.prefix));
            continue;
        }
        if key.bcrypt.is_some() && key.role != ApiKeyRole::Admin {
            left.push(format!("API key {} is not exported: Headscale would make it an administrator's key", key.id));
            continue;
        }
        let Some(hash) = bcrypt_of(&key.bcrypt) else {
            left.push(format!(
                "API key {} has no bcrypt hash, which Headscale 0.29 needs, so it is not exported; create a new one there",
                key.id
            ));
            continue;
        };
        to.execute(
            "INSERT INTO api_keys(id, prefix, hash, expiration, last_seen, created_at) VALUES (?1, ?2, ?3, ?4, ?5, ?6)",
            params![
                key.id.0 as i64,
                key.prefix,
                hash.as_bytes(),
                key.expiration.map(|moment| moment.to_string()),
                key.last_seen.map(|moment| moment.to_string()),
                key.created_at.to_string()
            ],
        )?;
    }
    Ok(())
}

fn insert_nodes(
    to: &Connection,
    rows: &ImportedRows,
    public_routes: &BTreeSet<(u64, IpNet)>,
    left: &mut Vec<String>,
) -> rusqlite::Result<()> {
    for node in &rows.nodes {
        if node.suspended {
            left.push(format!(
                "node {} belongs to a suspended user, which Headscale does not support: it is not exported",
                node.id
            ));
            continue;
        }
        if node.unapproved {
            left.push(format!(
                "node {} is awaiting approval, which Headscale does not support: it is not exported",
                node.id
            ));
            continue;
        }
        if node.locked_out {
            left.push(format!(
                "node {} is locked out by tailnet lock, which Headscale does not support: it is not exported",
                node.id
            ));
            continue;
        }
        // There a node belongs to a user or to its tags.
        let user = node.user.filter(|_| !node.is_tagged()).map(|user| user.0 as i64);
        let method = match node.register_method {
            RegisterMethod::AuthKey => "authkey",
            RegisterMethod::Oidc => "oidc",
            RegisterMethod::Cli => "cli",
        };
        let ephemeral_key = node.pre_auth_key.and_then(|id| rows.pre_auth_keys.iter().find(|key| key.id == id));
        if node.ephemeral && !ephemeral_key.is_some_and(|key| key.ephemeral) {
            left.push(format!(
                "node {} registered as ephemeral, which the database cannot record: Headscale will keep it",
                node.id
            ));
        }
        if !node.attributes.is_empty() {
            left.push(format!(
                "the custom attributes of node {} ({}) are not exported: Headscale has no device postures",
                node.id,
                some_of(&Vec::from_iter(node.attributes.keys().cloned()))
            ));
        }
        let routes = exported_routes(node, left).into_iter();
        let (public, routes): (Vec<_>, Vec<_>) = routes.partition(|it| public_routes.contains(&(node.id.0, *it)));
        if !public.is_empty() {
            left.push(format!(
                "the public routes of node {} ({}) are exported without approval: Headscale would open them to \
                 everyone who may use autogroup:internet",
                node.id,
                some_of(&Vec::from_iter(public.iter().map(ToString::to_string)))
            ));
        }
        let raw = if node.hostinfo.raw.is_empty() { "{}" } else { &*node.hostinfo.raw };
        to.execute(
            "INSERT INTO nodes(id, machine_key, node_key, disco_key, endpoints, host_info, ipv4, ipv6, hostname, \
             given_name, user_id, register_method, tags, auth_key_id, last_seen, expiry, approved_routes, created_at, \
             updated_at) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12, ?13, ?14, ?15, ?16, ?17, ?18, ?18)",
            params![
                node.id.0 as i64,
                node.machine_key.to_string(),
                node.node_key.to_string(),
                // Zeros where there is none: Headscale wants a key.
                node.disco_key.to_string(),
                json(node.endpoints.iter().map(|endpoint| endpoint.addr)),
                raw,
                node.ipv4.map(|address| address.to_string()),
                node.ipv6.map(|address| address.to_string()),
                node.hostname,
                node.given_name,
                user,
                method,
                json(node.tags.iter()),
                node.pre_auth_key.map(|key| key.0 as i64),
                rows.last_seen.get(&node.id).map(|moment| moment.to_string()),
                node.expiry.map(|moment| moment.to_string()),
                json(routes.iter()),
                node.created_at.to_string()
            ],
        )?;
    }
    Ok(())
}

/// Without split DNS a connector learns nothing new, and would keep attracting the traffic of outdated addresses.
/// Headscale would also count its routes among the sources that `*` matches.
fn exported_routes(node: &Node, left: &mut Vec<String>) -> Vec<IpNet> {
    let is_connector = node.hostinfo.is_app_connector();
    let is_public = |route: &IpNet| route.prefix_len() > 0 && policy::internet().contains(route.addr());
    let is_learned = |route: &IpNet| is_connector && (route.prefix_len() == route.max_prefix_len() || is_public(route));
    let (learned, routes): (Vec<_>, Vec<_>) = node.approved_routes.iter().copied().partition(is_learned);
    if is_connector {
        left.push(format!(
            "node {} is an app connector, which Headscale does not support: it is exported without its {}",
            node.id,
            counted(learned.len(), "app route")
        ));
    }
    routes
}

fn json(values: impl Iterator<Item = impl ToString>) -> String {
    Value::from(values.map(|value| value.to_string()).collect::<Vec<_>>()).to_string()
}
