//! What this program knows of Headscale's databases. Anything else in one may restrict access, so it stops an import.

use crate::tables::{Tables, rows};

/// What a new database of Headscale 0.29.2 has recorded.
pub(crate) const MIGRATIONS_OF_0_29: &[&str] = &[
    "202501221827",
    "202501311657",
    "202502070949",
    "202502131714",
    "202502171819",
    "202505091439",
    "202505141324",
    "202507021200",
    "202510311551",
    "202511101554-drop-old-idx",
    "202511011637-preauthkey-bcrypt",
    "202511122344-remove-newline-index",
    "202511131445-node-forced-tags-to-tags",
    "202601121700-migrate-hostinfo-request-tags",
    "202602201200-clear-tagged-node-user-id",
    "202605221435-clear-zero-time-node-expiry",
    "202606181200-recover-null-tags-node-user-id",
    "SCHEMA_INIT",
];

/// Those of 0.23 and 0.24, and those from 0.29.3 to 0.30.
const OTHER_MIGRATIONS: &[&str] = &[
    "202312101416",
    "202312101430",
    "202402151347",
    "2024041121742",
    "202406021630",
    "202407191627",
    "202408181235",
    "202409271400",
    "202606191500-api-key-user-id",
    "202606191501-pre-auth-key-description",
    "202606201200-pre-auth-key-revoked",
    "202606211200-oauth-clients-and-tokens",
    "202607241200-clear-tagged-node-expiry",
    "202609231200-create-credentials",
    "202609231300-migrate-to-credentials",
    "202610211200-node-auto-approved-routes",
    "202610211300-node-ephemeral",
    "202610221200-credential-created-by-token",
    "202611041200-node-last-control-address",
    "202611171200-node-key-expiry-disabled",
    "202611201200-created-by-user",
    "202611252300-credential-first-used",
];

/// Major and minor version. A later one may give a policy another meaning without any migration.
const NEWEST_VERSION: [u32; 2] = [0, 30];

/// The tables that are imported, each with its columns that are left out on purpose.
const IMPORTED: [(&str, &[&str]); 11] = [
    ("migrations", &[]),
    ("database_versions", &[]),
    ("users", &[]),
    // The other two were replaced in 0.23, and not always dropped.
    ("nodes", &["last_control_address", "ip_addresses", "last_successful_update"]),
    ("routes", &["advertised", "is_primary"]),
    ("policies", &[]),
    // `client_id` belongs to access tokens.
    ("credentials", &["client_id", "created_by_token", "first_used"]),
    ("pre_auth_keys", &[]),
    ("pre_auth_key_acl_tags", &[]),
    ("api_keys", &[]),
    ("oauth_clients", &[]),
];

pub(crate) fn is_imported(table: &str) -> bool {
    IMPORTED.iter().any(|(name, _)| *name == table)
}

/// Bookkeeping of SQLite and Litestream, tokens that end within an hour, and tables that Headscale itself has given up.
fn is_left_out(table: &str) -> bool {
    ["kvs", "oauth_access_tokens", "namespaces", "machines", "shared_machines"].contains(&table)
        || ["sqlite_", "_litestream"].iter().any(|start| table.starts_with(start))
}

/// What the database has beyond that, such as `table "invites"`. To be called after its rows were read.
pub(crate) fn unknown(tables: &Tables) -> Vec<String> {
    let is_known = |id: &String| MIGRATIONS_OF_0_29.iter().chain(OTHER_MIGRATIONS).any(|known| known == id);
    let versions = rows(tables, "database_versions", |row| row.text("version")).into_iter().filter(|it| is_newer(it));
    let migrations = rows(tables, "migrations", |row| row.text("id")).into_iter().filter(|id| !is_known(id));
    let mut found = Vec::from_iter(versions.map(|version| format!("version {version:?}")));
    found.extend(migrations.map(|id| format!("migration {id:?}")));
    for (name, table) in tables.0.iter().filter(|(name, table)| !table.rows.is_empty() && !is_left_out(name)) {
        let Some((_, left_out)) = IMPORTED.iter().find(|(known, _)| known == name) else {
            found.push(format!("table {name:?}"));
            continue;
        };
        for (at, column) in table.columns.iter().enumerate() {
            let is_known = table.read.borrow().contains(&at)
                || ["id", "created_at", "updated_at"].iter().chain(*left_out).any(|known| known == column);
            // Also false: it may mean "not approved".
            if !is_known && table.rows.iter().any(|row| row[at].as_ref().is_some_and(|value| !value.is_empty())) {
                found.push(format!("column {:?}", format!("{name}.{column}")));
            }
        }
    }
    found
}

fn is_newer(version: &str) -> bool {
    let mut numbers = version.trim_start_matches('v').split('.').map_while(|number| number.parse().ok());
    numbers.next().zip(numbers.next()).is_some_and(|(major, minor)| [major, minor] > NEWEST_VERSION)
}
