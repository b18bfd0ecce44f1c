//! `settings`: the cluster-wide settings, and the edits in a member's files.

use std::collections::BTreeMap;

use api::{
    problem::{Problem, exit},
    settings::*,
    terminal::clean_line,
};
use clap::{Args, Subcommand};
use serde_json::Value;
use state_machine::{Timestamp, codes, counted};

use crate::{CommandContext, table::Table};

pub(crate) const PATH: &str = "/api/v1/cluster/settings";
/// Tables shorten longer values; `settings get` and JSON do not.
const VALUE_CHARS_MAX: usize = 60;
const CHANGES_SHOWN: usize = 5;

/// What can be done with the settings.
#[derive(Debug, Subcommand)]
pub enum SettingsCommand {
    /// List the settings in effect, and who last changed each
    #[command(aliases = ["ls", "show"], after_help = "Example:\n  hsraft settings list")]
    List,
    /// Print the value of one setting
    #[command(after_help = "Example:\n  hsraft settings get dns.base_domain")]
    Get {
        /// Configuration key
        key: String,
    },
    /// Change settings without editing a file; a bucket or an identity provider is tried on every member first
    #[command(
        after_help = "Examples:\n  hsraft settings set node.expiry 90d\n  hsraft settings set dns.search_domains '[corp.example.com]' --dry-run\n  hsraft settings set oidc.issuer https://idp.example.com oidc.client_id hsraft oidc.client_secret - < secret.txt"
    )]
    Set {
        /// Configuration key
        key: String,
        /// New value, as in the configuration file; an empty value removes the key, and - reads it from standard input
        value: String,
        /// Further keys and values, which are changed together
        #[arg(value_name = "KEY VALUE")]
        more: Vec<String>,
        #[command(flatten)]
        preview: Preview,
    },
    /// Apply the edits in the member's files; exits with code 1 if one of them is not applied
    #[command(
        after_help = "Examples:\n  hsraft settings reload --dry-run\n  hsraft settings reload --overwrite node.expiry"
    )]
    Reload {
        /// Replace the cluster's value of this key with the file's; all selects every listed edit
        #[arg(long, value_name = "KEY")]
        overwrite: Vec<String>,
        /// Keep the cluster's value of this key, and stop listing its edit; all selects every listed edit
        #[arg(long, value_name = "KEY")]
        discard: Vec<String>,
        #[command(flatten)]
        preview: Preview,
    },
    /// List the latest changes of the settings
    #[command(after_help = "Example:\n  hsraft settings history")]
    History,
    /// Restore an earlier version of the settings
    #[command(after_help = "Example:\n  hsraft settings rollback --to 7 --dry-run")]
    Rollback {
        /// Version of the settings to restore; by default, the previous one
        #[arg(long, value_name = "NUMBER")]
        to: Option<u64>,
        #[command(flatten)]
        preview: Preview,
    },
}

#[derive(Debug, Args)]
pub struct Preview {
    /// Show the changes and the number of affected nodes, and change nothing
    #[arg(long)]
    dry_run: bool,
}

pub async fn run(command: SettingsCommand, ctx: &CommandContext) -> Result<i32, Problem> {
    let (report, dry_run): (SettingsReport, _) = match command {
        SettingsCommand::List => return list(ctx).await.map(|()| exit::OK),
        SettingsCommand::Get { key } => return get(&key, ctx).await.map(|()| exit::OK),
        SettingsCommand::History => return history(ctx).await.map(|()| exit::OK),
        SettingsCommand::Set { key, value, more, preview: Preview { dry_run } } => {
            let values = pairs(&[vec![key, value], more].concat())?;
            // Members before 0.4 refuse the field, and have nothing to force.
            let force =
                ctx.force && values.keys().any(|key| key.starts_with("oidc.") || key.starts_with("cluster.backup_"));
            let request = ctx.client.post(PATH, SetSettingsRequest { values, dry_run, force, proof: String::new() });
            (ctx.with_progress("Trying the settings on every member", request).await?, dry_run)
        }
        SettingsCommand::Reload { overwrite, discard, preview: Preview { dry_run } } => {
            (ctx.client.post(&format!("{PATH}/reload"), ReloadRequest { dry_run, overwrite, discard }).await?, dry_run)
        }
        SettingsCommand::Rollback { to, preview: Preview { dry_run } } => (
            ctx.client
                .post(&format!("{PATH}/rollback"), RollBackSettingsRequest { to, dry_run, force: ctx.force })
                .await?,
            dry_run,
        ),
    };
    ctx.output.warn(&report.warnings);
    ctx.output.show_native(&report, || page(&report, dry_run))?;
    let would_fail = dry_run && report.trials.iter().any(|trial| !trial.error.is_empty());
    Ok(if report.not_applied.is_empty() && !would_fail { exit::OK } else { exit::FAILED })
}

fn pairs(words: &[String]) -> Result<BTreeMap<String, String>, Problem> {
    let wrong = |why: String| Problem::of(&codes::USAGE, why).exiting(exit::USAGE);
    if words.iter().filter(|word| *word == "-").count() > 1 {
        return Err(wrong("only one value can be read from standard input".into()));
    }
    let mut values = BTreeMap::new();
    for pair in words.chunks(2) {
        let value = match pair {
            [_, value] if value == "-" => {
                let text =
                    api::files::read_stdin().map_err(|error| wrong(format!("cannot read standard input: {error}")))?;
                Some(text)
                    .filter(|text| !text.trim().is_empty())
                    .ok_or_else(|| wrong("standard input is empty".into()))?
            }
            [_, value] => value.clone(),
            // It may be a part of a secret, so it is not repeated.
            _ => return Err(wrong("the last key has no value; put a value with spaces in quotes".into())),
        };
        if values.insert(pair[0].clone(), value).is_some() {
            return Err(wrong(format!("{} is given twice", pair[0])));
        }
    }
    Ok(values)
}

async fn list(ctx: &CommandContext) -> Result<(), Problem> {
    let list: SettingList = ctx.client.get(PATH).await?;
    ctx.output.show_native(&list, || {
        let mut table = Table::new(["Key", "Value", "Origin", "Changed", "This member's file"]);
        for it in &list.settings {
            let file = if it.file_differs { "differs" } else { "" };
            table.row([it.key.clone(), short(&it.value), it.origin.clone(), time(it.changed_at), file.into()]);
        }
        table.render()
    })
}

async fn get(key: &str, ctx: &CommandContext) -> Result<(), Problem> {
    let list: SettingList = ctx.client.get(PATH).await?;
    let setting = list.settings.iter().find(|it| it.key.eq_ignore_ascii_case(key)).ok_or_else(|| {
        Problem::of(&codes::NOT_FOUND, format!("the cluster has no setting {key:?}; see: hsraft settings list"))
    })?;
    ctx.output.show_native(setting, || text(&setting.value) + "\n")
}

async fn history(ctx: &CommandContext) -> Result<(), Problem> {
    let history: SettingsHistory = ctx.client.get(&format!("{PATH}/history")).await?;
    ctx.output.show_native(&history, || {
        let mut table = Table::new(["Version", "Set at", "By", "Change"]);
        for it in &history.versions {
            let more = it.changes.len().saturating_sub(CHANGES_SHOWN);
            for line in it
                .changes
                .iter()
                .take(CHANGES_SHOWN)
                .map(change)
                .chain((more > 0).then(|| counted(more, "more change")))
            {
                table.row([it.number.to_string(), time(it.set_at), it.author.clone(), line]);
            }
        }
        table.render()
    })
}

fn page(report: &SettingsReport, dry_run: bool) -> String {
    let verb = if dry_run { "Would change" } else { "Changed" };
    let mut lines = Vec::from_iter(report.changes.iter().map(|it| format!("{verb} {}", change(it))));
    let cut_off = report.cut_off_nodes.map(|count| format!("; losing access: {count}")).unwrap_or_default();
    lines.push(match lines.is_empty() {
        true => "No change to the cluster's settings".to_owned(),
        false => format!("Nodes renamed: {}{cut_off}", report.renamed_nodes),
    });
    lines.extend(report.trials.iter().map(|it| {
        format!("Tried {} on {}: {}", it.subject, it.member, if it.error.is_empty() { "ok" } else { &it.error })
    }));
    for (label, items) in [
        ("Reloaded", &report.reloaded),
        ("Needs hsraft member restart", &report.needs_restart),
        ("Not applied", &report.not_applied),
    ] {
        lines.extend(items.iter().map(|item| format!("{label}: {item}")));
    }
    lines.iter().map(|line| format!("{}\n", clean_line(line))).collect()
}

fn change(change: &SettingChange) -> String {
    format!("{}: {} → {}", change.key, short(&change.before), short(&change.after))
}

pub(crate) fn text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

fn short(value: &Value) -> String {
    let text = text(value);
    match text.char_indices().nth(VALUE_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None if text.is_empty() => "(none)".to_owned(),
        None => text,
    }
}

fn time(at: Option<Timestamp>) -> String {
    at.map(|at| at.to_string()).unwrap_or_default()
}
