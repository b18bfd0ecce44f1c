//! `import` and `export`: from Headscale's database into the cluster, and back.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use api::{
    files,
    problem::Problem,
    transfer::{ExportedTailnet, ImportTarget},
};
use cli::{
    GlobalOptions,
    context::{self, CommandContext},
    output::Output,
    program::{AccessArgs, ExportArgs, ImportArgs},
};
use headscale::{
    plan::{self, AccessReport, HeadscalePolicy, ImportOptions, ImportPlan, first_lines},
    postgres,
    read::{self, HeadscaleDatabase},
    repair::ConvertedDatabase,
    write,
};
use serde::Serialize;
use serde_json::json;
use yaml_serde::Value;

use state_machine::{ImportedRows, codes, counted};

#[derive(Serialize)]
struct ImportReport<'a> {
    version: Option<&'a str>,
    users: usize,
    nodes: usize,
    pre_auth_keys: usize,
    /// With the OAuth clients.
    api_keys: usize,
    oauth_clients: usize,
    policy: bool,
    changed: Option<u64>,
    repairs: &'a [String],
    unknown: &'a [String],
    access: &'a AccessReport,
}

/// A dry run also works without a cluster, and waits no longer than this for one.
const DRY_RUN_WAIT: Duration = Duration::from_secs(3);

/// Imports a database, or shows what would be imported.
pub async fn import(args: ImportArgs, global: &GlobalOptions, output: Output) -> Result<(), Problem> {
    let (file, folder) = context::config(global.config.as_deref())?;
    let named = |path: &[&str]| at(&file, path)?.as_str().map(|text| folder.join(text));
    let database = database(args.db.as_deref(), &file, &folder).await?;
    let policy = headscale_policy(args.policy.as_ref(), args.db.is_some(), &file, &folder)?;
    let connect = async {
        let ctx = CommandContext::open(global, output.clone())?;
        let target: ImportTarget = ctx.client.get("/api/v1/cluster/import").await?;
        Ok::<_, Problem>((ctx, target))
    };
    let cluster = match args.dry_run {
        true => tokio::time::timeout(DRY_RUN_WAIT, connect).await.ok().and_then(Result::ok),
        false => Some(connect.await?),
    };
    let target = cluster.as_ref().map(|(_, target)| target.clone());
    let services = target.as_ref().map(|target| target.services.clone()).unwrap_or_default();
    let mut plan = plan::plan(database, &ImportOptions { target, ..options(policy, &file, args.access) })?;
    if !args.access.skip_unknown {
        plan::check_understood(&plan.converted.unknown)?;
    }
    let verdict = if args.access.accept_wider_access { Ok(()) } else { plan.access.check_not_wider() };
    let mut changed = None;
    if let Some((ctx, _)) = cluster.filter(|_| !args.dry_run && verdict.is_ok()) {
        let noise_key = args.noise_key.clone().or_else(|| named(&["noise", "private_key_path"]));
        changed = Some(import_rows(&ctx, &mut plan, noise_key.as_deref()).await?);
    }
    let rows = &plan.converted.rows;
    let report = ImportReport {
        version: plan.converted.version.as_deref(),
        users: rows.users.len(),
        nodes: rows.nodes.len(),
        pre_auth_keys: rows.pre_auth_keys.len(),
        api_keys: rows.api_keys.len(),
        oauth_clients: oauth_clients(rows),
        unknown: &plan.converted.unknown,
        policy: plan.converted.policy.is_some(),
        changed,
        repairs: &plan.converted.repairs,
        access: &plan.access,
    };
    output.show_native(&report, || human(&report, &plan.converted))?;
    if args.dry_run
        && let Err(why) = headscale::merge::check_services(&rows.nodes, &services)
    {
        output.notice(&format!("the import would stop: {why}"));
    }
    if args.dry_run && verdict.is_err() {
        output.notice(WOULD_STOP);
        return Ok(());
    }
    verdict
}

/// The end of a dry run that found wider access, or could not compare it.
pub const WOULD_STOP: &str = "the import would stop because it widens access, or access could not be compared; fix the \
                              cause, or pass --accept-wider-access";

/// Everything a Headscale holds: from the named database, or from where its configuration says.
pub async fn database(named: Option<&str>, file: &Value, folder: &Path) -> Result<HeadscaleDatabase, Problem> {
    let database = match source(named, file, folder)? {
        Source::Sqlite(path) => read::file(&path),
        Source::Postgres(config) => postgres::database(&config).await,
    };
    database.map_err(|why| Problem::of(&codes::IMPORT_SOURCE, why))
}

/// What Headscale's configuration file and the flags say about an import.
pub fn options(policy: HeadscalePolicy, file: &Value, access: AccessArgs) -> ImportOptions {
    ImportOptions {
        policy,
        strips_mail_domain: at(file, &["oidc", "strip_email_domain"]).and_then(Value::as_bool),
        keeps_user_access: access.keep_user_access,
        has_moved_derp_map: false,
        target: None,
        now: files::now(),
    }
}

/// The value of `--policy`, or what the configuration file says if it is Headscale's.
fn headscale_policy(
    named: Option<&PathBuf>,
    names_database: bool,
    file: &Value,
    folder: &Path,
) -> Result<HeadscalePolicy, Problem> {
    let text = |path: &[&str]| at(file, path).and_then(Value::as_str).filter(|text| !text.is_empty());
    let path = text(&["policy", "path"]).or_else(|| text(&["acl_policy_path"])).map(|path| folder.join(path));
    let path = match (named, path) {
        (Some(path), _) => path.clone(),
        _ if file.get("database").is_none() => return Ok(HeadscalePolicy::Unknown),
        _ if text(&["policy", "mode"]) == Some("database") && !names_database => {
            return Ok(HeadscalePolicy::Database);
        }
        (None, Some(path)) if text(&["policy", "mode"]).is_none_or(|mode| mode == "file") => path,
        // Headscale does not read the table of policies in this mode.
        (None, None) if text(&["policy", "mode"]) == Some("file") && !names_database => {
            return Ok(HeadscalePolicy::File(None));
        }
        // Variables of Headscale's service may have set what the file does not.
        (None, _) => return Ok(HeadscalePolicy::Unknown),
    };
    let wrong = |code, why: &dyn std::fmt::Display| {
        let path = path.display();
        Problem::of(code, format!("cannot read Headscale's policy {path}: {why}; specify the file with --policy FILE"))
    };
    match files::read(&path) {
        Ok(Some(text)) => Ok(HeadscalePolicy::File(Some(text))),
        Ok(None) => Err(wrong(&codes::FILE_MISSING, &"it does not exist")),
        Err(error) => Err(wrong(&codes::FILE_UNREADABLE, &error)),
    }
}

fn at<'a>(file: &'a Value, path: &[&str]) -> Option<&'a Value> {
    path.iter().try_fold(file, |value, key| value.get(key))
}

enum Source {
    Sqlite(PathBuf),
    Postgres(Box<tokio_postgres::Config>),
}

/// The value of `--db`, or the database of Headscale's configuration file.
fn source(named: Option<&str>, file: &Value, folder: &Path) -> Result<Source, Problem> {
    let wrong = |why: String| Problem::of(&codes::IMPORT_SOURCE, why);
    let at = |path: &[&str]| at(file, path);
    let text = |path: &[&str]| at(path).and_then(|value| value.as_str()).map(str::to_owned);
    match named {
        Some(url) if url.starts_with("postgres://") || url.starts_with("postgresql://") => {
            // The parser's error could contain the password.
            let config = url.parse().map_err(|_| {
                wrong("cannot parse the URL; use postgres://USER:PASSWORD@HOST:5432/NAME, percent-encoded".into())
            })?;
            return Ok(Source::Postgres(Box::new(config)));
        }
        Some(url) if url.contains("://") => {
            return Err(wrong("only SQLite files and postgres://USER:PASSWORD@HOST:5432/NAME can be read".into()));
        }
        Some(path) => return Ok(Source::Sqlite(PathBuf::from(path))),
        None => {}
    }
    if text(&["database", "type"]).is_some_and(|kind| kind == "postgres") {
        let mut config = tokio_postgres::Config::new();
        let of = |key: &str| text(&["database", "postgres", key]);
        config.host(of("host").unwrap_or_else(|| "localhost".into()));
        config.dbname(of("name").unwrap_or_else(|| "headscale".into()));
        config.user(of("user").unwrap_or_else(|| "headscale".into()));
        if let Some(password) = of("pass") {
            let path = password.strip_prefix("file:").map(|path| folder.join(path));
            let in_file = path.and_then(|path| files::read(&path).ok().flatten());
            config.password(in_file.as_deref().map_or(password.as_str(), str::trim));
        }
        let port = at(&["database", "postgres", "port"]).and_then(|port| match port.as_str() {
            Some(text) => text.parse().ok(),
            None => u16::try_from(port.as_u64()?).ok(),
        });
        config.port(port.unwrap_or(5432));
        return Ok(Source::Postgres(Box::new(config)));
    }
    let named = text(&["database", "sqlite", "path"]).map(|path| Source::Sqlite(folder.join(path)));
    named.ok_or_else(|| {
        let how = "no database was specified; pass --db FILE, --db postgres://…, or --config with a file that has a \
                   database section";
        Problem::of(&codes::WHICH, how)
    })
}

fn oauth_clients(rows: &ImportedRows) -> usize {
    rows.api_keys.iter().filter(|key| !key.scopes.is_empty()).count()
}

/// Such as `2 users, 1 node, 0 pre-auth keys, 1 API key and the policy`.
pub fn contents(ConvertedDatabase { rows, policy, .. }: &ConvertedDatabase) -> String {
    let clients = oauth_clients(rows);
    format!(
        "{}, {}, {}, {}{}{}",
        counted(rows.users.len(), "user"),
        counted(rows.nodes.len(), "node"),
        counted(rows.pre_auth_keys.len(), "pre-auth key"),
        counted(rows.api_keys.len() - clients, "API key"),
        if clients > 0 { format!(", {}", counted(clients, "OAuth client")) } else { String::new() },
        if policy.is_some() { " and the policy" } else { "" },
    )
}

fn human(report: &ImportReport<'_>, converted: &ConvertedDatabase) -> String {
    let lines = report.unknown.iter().map(|part| format!("left out: {part}"));
    let lines = lines.chain(first_lines("corrected: ", report.repairs)).chain(report.access.lines());
    let text: String = lines.map(|line| line + "\n").collect();
    let text = format!("{text}{} ", contents(converted));
    text + &match report.changed {
        None => "would be imported; nothing was changed\n".to_owned(),
        Some(changed) => format!("are in the cluster; {changed} of them are new\n"),
    }
}

/// Imports the rows, unless clients would not know the cluster. The result is the number of new rows; what the cluster
/// corrects or warns about is added to the plan.
pub async fn import_rows(
    ctx: &CommandContext,
    plan: &mut ImportPlan,
    noise_key: Option<&Path>,
) -> Result<u64, Problem> {
    let target: ImportTarget = ctx.client.get("/api/v1/cluster/import").await?;
    if let Some(file) = noise_key {
        check_noise_key(ctx, file, &target)?;
    }
    let outcome = headscale::import::import_rows(&ctx.client, &target, &plan.converted).await?;
    plan.converted.repairs.extend(outcome.repairs);
    plan.access.add_warnings(outcome.warnings);
    Ok(outcome.changed)
}

/// Clients identify the server by this key: with another one each of them has to log in again.
fn check_noise_key(ctx: &CommandContext, file: &Path, place: &ImportTarget) -> Result<(), Problem> {
    let read = files::read(file).ok().flatten();
    let Some(text) = read else {
        ctx.output.notice(&format!("hint: {} cannot be read, so the Noise keys were not compared", file.display()));
        return Ok(());
    };
    let digits = text.trim().strip_prefix("privkey:").and_then(|digits| hex::decode(digits).ok());
    let private = digits.and_then(|bytes| <[u8; 32]>::try_from(bytes).ok());
    let private = private.ok_or_else(|| {
        Problem::of(&codes::NOISE_KEY_FILE, format!("{} is not a private key in Headscale's format", file.display()))
    })?;
    let public = x25519_dalek::PublicKey::from(&x25519_dalek::StaticSecret::from(private));
    let public = format!("mkey:{}", hex::encode(public.as_bytes()));
    if place.noise_key.is_empty() || place.noise_key == public || ctx.force {
        return Ok(());
    }
    Err(Problem::of(
        &codes::NOISE_KEY_OTHER,
        format!(
            "the cluster's Noise key differs from {}, so no client would connect. Create the cluster with that key \
             (noise.private_key_path in the first member's configuration), or pass --force and log in again on every \
             client",
            file.display()
        ),
    ))
}

/// Writes what the cluster holds into a file for Headscale.
pub async fn export(args: ExportArgs, ctx: &CommandContext) -> Result<(), Problem> {
    let holdings: ExportedTailnet = ctx.client.post("/api/v1/cluster/export", json!({})).await?;
    let locked = holdings.rows.nodes.iter().filter(|node| node.lock_head.is_some() || !node.key_signature.is_empty());
    if let count @ 1.. = locked.count() {
        ctx.output.warn(&[format!(
            "Headscale has no tailnet lock, so {} would lose all peers there. First run tailscale lock disable SECRET, \
             and let every node connect to this cluster once more; see docs/tailnet/lock.md",
            counted(count, "node")
        )]);
        if !ctx.require_confirmation("Export anyway?")? {
            return Err(Problem::of(&codes::LOCK_REFUSED, "nothing was exported"));
        }
    }
    let left = write::file(&args.db, &holdings, ctx.now).map_err(|why| Problem::of(&codes::EXPORT_FAILED, why))?;
    let nodes = holdings.rows.nodes.iter().filter(|node| node.may_serve()).count();
    let report = json!({
        "users": holdings.rows.users.len(),
        "nodes": nodes,
        "left": left,
    });
    ctx.output.show_native(&report, || {
        let mut text: String = left.iter().map(|each| format!("note: {each}\n")).collect();
        text += &format!(
            "{} and {} are in {}\n",
            counted(holdings.rows.users.len(), "user"),
            counted(nodes, "node"),
            args.db.display()
        );
        text + "the Noise key is not exported: use the key file this cluster was created with\n"
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_mode_without_a_path_is_no_policy() {
        let source = |policy: &str, names_database| {
            let file = api::yaml::parse(&format!("{{database: {{type: sqlite}}, policy: {policy}}}")).unwrap();
            headscale_policy(None, names_database, &file, Path::new("")).unwrap()
        };
        assert!(matches!(source("{mode: file, path: ''}", false), HeadscalePolicy::File(None)));
        assert!(matches!(source("{mode: file, path: ''}", true), HeadscalePolicy::Unknown));
        assert!(matches!(source("{mode: database}", false), HeadscalePolicy::Database));
        assert!(matches!(source("{}", false), HeadscalePolicy::Unknown));
    }
}
