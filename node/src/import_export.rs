//! `import` and `export`: from Headscale's database into the cluster, and back.

use std::path::{Path, PathBuf};

use api::{
    files,
    problem::Problem,
    transfer::{ExportedTailnet, ImportTarget},
};
use cli::{
    GlobalOptions,
    context::{self, CommandContext},
    output::Output,
    program::{ExportArgs, ImportArgs},
};
use headscale::{
    postgres, read,
    repair::{self, ConvertedDatabase},
    write,
};
use serde::Serialize;
use serde_json::json;

use state_machine::{codes, counted};

#[derive(Serialize)]
struct ImportReport<'a> {
    version: Option<&'a str>,
    users: usize,
    nodes: usize,
    pre_auth_keys: usize,
    api_keys: usize,
    policy: bool,
    changed: Option<u64>,
    repairs: &'a [String],
}

/// Imports a database, or shows what would be imported.
pub async fn import(args: ImportArgs, global: &GlobalOptions, output: Output) -> Result<(), Problem> {
    let (file, folder) = context::config(global.config.as_deref())?;
    let named = |path: &[&str]| {
        let found = path.iter().try_fold(&file, |value, key| value.get(key))?;
        found.as_str().map(|text| folder.join(text))
    };
    let mut repaired = database(args.db.as_deref(), &file, &folder).await?;
    judge_policy(&repaired)?;
    let changed = match args.dry_run {
        true => None,
        false => {
            let ctx = CommandContext::open(global, output.clone())?;
            let noise_key = args.noise_key.clone().or_else(|| named(&["noise", "private_key_path"]));
            let (changed, repairs) = import_rows(&ctx, &repaired, noise_key.as_deref()).await?;
            repaired.repairs.extend(repairs);
            Some(changed)
        }
    };
    let rows = &repaired.rows;
    let report = ImportReport {
        version: repaired.version.as_deref(),
        users: rows.users.len(),
        nodes: rows.nodes.len(),
        pre_auth_keys: rows.pre_auth_keys.len(),
        api_keys: rows.api_keys.len(),
        policy: repaired.policy.is_some(),
        changed,
        repairs: &repaired.repairs,
    };
    output.show_native(&report, || human(&report))
}

/// Everything a Headscale holds, as rows of ours: from the named database, or from where its configuration says.
pub async fn database(
    named: Option<&str>,
    file: &serde_yaml_ng::Value,
    folder: &Path,
) -> Result<ConvertedDatabase, Problem> {
    let database = match source(named, file, folder)? {
        Source::Sqlite(path) => read::file(&path),
        Source::Postgres(config) => postgres::database(&config).await,
    };
    database.map(repair::repaired).map_err(|why| Problem::of(&codes::IMPORT_SOURCE, why))
}

/// Nodes without their policy would all reach each other: a text that would be refused stops the move before it begins.
pub fn judge_policy(repaired: &ConvertedDatabase) -> Result<(), Problem> {
    let refused = repaired.policy.as_deref().and_then(|text| policy::Policy::parse(text).err());
    refused.map_or(Ok(()), |rejection| {
        let message =
            format!("nothing was imported, because the policy is invalid: {rejection}; correct it in Headscale first");
        Err(Problem::of(&codes::POLICY_REJECTED, message))
    })
}

enum Source {
    Sqlite(PathBuf),
    Postgres(Box<tokio_postgres::Config>),
}

/// The value of `--db`, or the database of Headscale's configuration file.
fn source(named: Option<&str>, file: &serde_yaml_ng::Value, folder: &Path) -> Result<Source, Problem> {
    let wrong = |why: String| Problem::of(&codes::IMPORT_SOURCE, why);
    let at = |path: &[&str]| path.iter().try_fold(file, |value, key| value.get(key));
    let text = |path: &[&str]| at(path).and_then(|value| value.as_str()).map(str::to_owned);
    match named {
        Some(url) if url.starts_with("postgres://") || url.starts_with("postgresql://") => {
            // The parser's error could contain the password.
            let config = url.parse().map_err(|_| {
                wrong("cannot parse the URL; write postgres://USER:PASSWORD@HOST:5432/NAME, percent-encoded".into())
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
        of("pass").into_iter().for_each(|password| _ = config.password(password));
        let port = at(&["database", "postgres", "port"]).and_then(|port| match port.as_str() {
            Some(text) => text.parse().ok(),
            None => u16::try_from(port.as_u64()?).ok(),
        });
        config.port(port.unwrap_or(5432));
        return Ok(Source::Postgres(Box::new(config)));
    }
    let named = text(&["database", "sqlite", "path"]).map(|path| Source::Sqlite(folder.join(path)));
    named.ok_or_else(|| {
        let how = "which database? --db FILE or --db postgres://…, or --config with a database section in it";
        Problem::of(&codes::WHICH, how)
    })
}

fn human(report: &ImportReport<'_>) -> String {
    let mut text = String::new();
    for repair in report.repairs {
        text += &format!("corrected: {repair}\n");
    }
    text += &format!(
        "{}, {}, {}, {}{} ",
        counted(report.users, "user"),
        counted(report.nodes, "node"),
        counted(report.pre_auth_keys, "pre-auth key"),
        counted(report.api_keys, "API key"),
        if report.policy { " and the policy" } else { "" },
    );
    text + &match report.changed {
        None => "would be imported; nothing was changed\n".to_owned(),
        Some(changed) => format!("are in the cluster; {changed} of them are new\n"),
    }
}

/// Imports the rows, unless clients would not know the cluster.
pub async fn import_rows(
    ctx: &CommandContext,
    repaired: &ConvertedDatabase,
    noise_key: Option<&Path>,
) -> Result<(u64, Vec<String>), Problem> {
    let target: ImportTarget = ctx.client.get("/api/v1/cluster/import").await?;
    if let Some(file) = noise_key {
        check_noise_key(ctx, file, &target)?;
    }
    headscale::import::import_rows(&ctx.client, &target, repaired).await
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
        Problem::of(
            &codes::NOISE_KEY_FILE,
            format!("{} is not a private key in the format of Headscale", file.display()),
        )
    })?;
    let public = x25519_dalek::PublicKey::from(&x25519_dalek::StaticSecret::from(private));
    let public = format!("mkey:{}", hex::encode(public.as_bytes()));
    if place.noise_key.is_empty() || place.noise_key == public || ctx.force {
        return Ok(());
    }
    Err(Problem::of(
        &codes::NOISE_KEY_OTHER,
        format!(
            "the Noise key of the cluster differs from {}, so no client would connect. Create the cluster with that \
             key (noise.private_key_path in the configuration of the first member), or use --force and log in every \
             client again",
            file.display()
        ),
    ))
}

/// Writes what the cluster holds into a file for Headscale.
pub async fn export(args: ExportArgs, ctx: &CommandContext) -> Result<(), Problem> {
    let holdings: ExportedTailnet = ctx.client.post("/api/v1/cluster/export", json!({})).await?;
    let left = write::file(&args.db, &holdings, ctx.now).map_err(|why| Problem::of(&codes::EXPORT_FAILED, why))?;
    let nodes = holdings.rows.nodes.iter().filter(|node| !node.unapproved).count();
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
