//! `audit`: reads the audit log (who changed what, when and from where) and verifies its hash chain.

mod chain;

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use api::{
    client::escape,
    cluster::{AuditEntry, AuditPage},
    files,
    problem::Problem,
};
use clap::Subcommand;
use serde_json::Value;
use state_machine::codes;

use self::chain::HashChainVerifier;
use super::{Output, context::CommandContext, history::TimeRange, table::Table};

/// Between two looks of `tail --follow`.
const EVERY: Duration = Duration::from_secs(1);

/// What can be done with the audit log.
#[derive(Debug, Subcommand)]
pub enum AuditCommand {
    /// Show the latest changes
    #[command(
        after_help = "Example:\n  hsraft cluster audit tail --lines 50 --object node\n  hsraft cluster audit tail --by 'api key' --follow"
    )]
    Tail {
        /// Number of changes to show
        #[arg(short = 'n', long, default_value_t = 20)]
        lines: u64,
        /// Show only changes by this caller, such as cli, api key abc, oidc ann@example.com, or a member name
        #[arg(long)]
        by: Option<String>,
        /// Show only changes to this kind of object (user, node, policy, …) or object id
        #[arg(long)]
        object: Option<String>,
        #[command(flatten)]
        time: TimeRange,
        /// Keep running and print new changes
        #[arg(short, long, conflicts_with = "until")]
        follow: bool,
    },
    /// Print all entries as JSON, one per line; later exports can be appended to earlier ones
    #[command(after_help = "Example:\n  hsraft cluster audit export --after 8120 >> audit.jsonl")]
    Export {
        /// Export only entries after this number
        #[arg(long, default_value_t = 0)]
        after: u64,
    },
    /// Verify the hash chain of the cluster's audit log, or of an exported file
    #[command(after_help = "Example:\n  hsraft cluster audit verify\n  hsraft cluster audit verify audit.jsonl")]
    Verify {
        /// Exported file to verify [default: the cluster's audit log]
        file: Option<PathBuf>,
    },
}

pub async fn run(word: AuditCommand, ctx: &CommandContext) -> Result<(), Problem> {
    match word {
        AuditCommand::Tail { lines, by, object, time, follow } => tail(ctx, lines, by, object, &time, follow).await,
        AuditCommand::Export { after } => export(ctx, after).await,
        AuditCommand::Verify { file: Some(file) } => verify_file(&file, &ctx.output),
        AuditCommand::Verify { file: None } => {
            let (mut chain, mut after) = (HashChainVerifier::default(), 0);
            loop {
                let reply = page(ctx, after).await?;
                let Some(last) = reply.rows.last() else { break };
                after = number(last);
                reply.rows.iter().try_for_each(|line| chain.add(line))?;
            }
            chain.print(&ctx.output)
        }
    }
}

/// An exported file, without a member.
pub fn verify_file(file: &Path, output: &Output) -> Result<(), Problem> {
    let cannot = |why: String| Problem::of(&codes::FILE_UNREADABLE, format!("cannot read {}: {why}", file.display()));
    let all = files::read(file).map_err(|error| cannot(error.to_string()))?;
    let missing = || Problem::of(&codes::FILE_MISSING, format!("the file {} does not exist", file.display()));
    let all = all.ok_or_else(missing)?;
    let mut chain = HashChainVerifier::default();
    for (nth, text) in all.lines().enumerate().filter(|(_, text)| !text.trim().is_empty()) {
        let line: AuditEntry = serde_json::from_str(text)
            .map_err(|error| cannot(format!("line {} is not an entry of the audit log: {error}", nth + 1)))?;
        chain.add(&line)?;
    }
    chain.print(output)?;
    chain.require_continuity()
}

/// Prints all that exists, so that the next export continues behind a gap, and then reports the gap.
async fn export(ctx: &CommandContext, after: u64) -> Result<(), Problem> {
    let (mut position, mut breaks) = (after, Vec::new());
    loop {
        let reply = page(ctx, position).await?;
        if reply.rows.is_empty() {
            let unknown = format!(
                "the cluster has no entry {position}, its last one is {}; it may have been restored",
                reply.last
            );
            breaks.extend((reply.last < position).then_some(unknown));
            break;
        }
        for line in &reply.rows {
            breaks.extend(chain::break_before(position, &record(line)));
            position = number(line);
            ctx.output.write_exact(&(text(line)? + "\n"))?;
        }
    }
    match chain::summary(&breaks) {
        // A first export asks for whatever the cluster has.
        Some(gaps) if after == 0 => ctx.output.notice(&gaps),
        Some(gaps) => return Err(Problem::of(&codes::AUDIT_GAP, gaps)),
        None => {}
    }
    Ok(())
}

async fn tail(
    ctx: &CommandContext,
    lines: u64,
    by: Option<String>,
    object: Option<String>,
    time: &TimeRange,
    follow: bool,
) -> Result<(), Problem> {
    let filter: String = [("by", by), ("object", object)]
        .into_iter()
        .filter_map(|(name, value)| Some(format!("&{name}={}", escape(&value?))))
        .collect();
    let reply: AuditPage =
        ctx.client.get(&format!("/api/v1/cluster/audit?limit={lines}{filter}{}", time.query(ctx.now)?)).await?;
    let mut last = reply.last;
    let records: Vec<Value> = reply.rows.iter().map(record).collect();
    ctx.output.show_native(&records, || {
        let mut table = Table::new(["Number", "At", "By", "From", "What", "Changes"]);
        records.iter().for_each(|record| table.row(cells(record)));
        table.render()
    })?;
    if !follow {
        return Ok(());
    }
    loop {
        tokio::time::sleep(EVERY).await;
        let reply: AuditPage = ctx.client.get(&format!("/api/v1/cluster/audit?after={last}{filter}")).await?;
        for line in &reply.rows {
            ctx.output.line(&api::terminal::clean_line(&cells(&record(line)).join("  ")))?;
        }
        last = reply.rows.last().map_or(reply.last.max(last), number).max(last);
    }
}

async fn page(ctx: &CommandContext, after: u64) -> Result<AuditPage, Problem> {
    ctx.client.get(&format!("/api/v1/cluster/audit?after={after}")).await
}

fn record(line: &AuditEntry) -> Value {
    serde_json::from_str(line.record.get()).unwrap_or_default()
}

fn number(line: &AuditEntry) -> u64 {
    record(line)["number"].as_u64().unwrap_or_default()
}

fn text(line: &AuditEntry) -> Result<String, Problem> {
    serde_json::to_string(line).map_err(|error| Problem::of(&codes::ANSWER_UNREADABLE, error.to_string()))
}

/// Of one entry in a table; JSON has all.
const CHANGES_SHOWN: usize = 5;

/// A change as one line of text, such as `node 7 name laptop→desk`.
fn cells(record: &Value) -> [String; 6] {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let all = record["changes"].as_array().map_or(&[][..], Vec::as_slice);
    let changes: Vec<String> = all.iter().take(CHANGES_SHOWN).map(change).collect();
    let more = match record["left_out"].as_u64().unwrap_or(0) + (all.len() - changes.len()) as u64 {
        0 => String::new(),
        more => format!("; and {more} more"),
    };
    [
        record["number"].to_string(),
        text(&record["at"]),
        text(&record["by"]) + &record["user"].as_str().map(|user| format!(" ({user})")).unwrap_or_default(),
        text(&record["from"]),
        text(&record["what"]),
        changes.join("; ") + &more,
    ]
}

fn change(change: &Value) -> String {
    let object =
        format!("{} {}", change["object"].as_str().unwrap_or_default(), change["id"].as_str().unwrap_or_default());
    let object = object.trim_end();
    let plain = |value: &Value| match value {
        Value::Null => "–".to_owned(),
        Value::String(text) => text.clone(),
        Value::Array(items) => items.iter().map(|item| item.as_str().unwrap_or_default()).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    };
    let summary = |fields: &serde_json::Map<String, Value>| {
        let field = |name: &str| fields.get(name).filter(|value| !value.is_null() && *value != "").map(plain);
        match change["object"].as_str() {
            // Their ids are their names.
            Some("service") => field("addresses").unwrap_or_default(),
            Some("attribute") => {
                let value = format!("= {}", field("value").unwrap_or_default());
                let until = field("expires").map(|at| format!(" until {at}")).unwrap_or_default();
                value + &until + &field("comment").map(|comment| format!(" ({comment})")).unwrap_or_default()
            }
            _ => field("name").or_else(|| field("prefix")).unwrap_or_default(),
        }
    };
    match (change["before"].as_object(), change["after"].as_object()) {
        (Some(before), Some(after)) => {
            let fields = after.iter().map(|(name, new)| {
                let (old, new) = (plain(before.get(name).unwrap_or(&Value::Null)), plain(new));
                match change["partial"].as_array().is_some_and(|partial| partial.iter().any(|field| field == name)) {
                    true => format!("{name} -[{old}] +[{new}]"),
                    false => format!("{name} {old}→{new}"),
                }
            });
            format!("{object} {}", fields.collect::<Vec<_>>().join(", "))
        }
        (None, Some(after)) => format!("+{object} {}", summary(after)).trim_end().to_owned(),
        (Some(before), None) => format!("-{object} {}", summary(before)).trim_end().to_owned(),
        (None, None) => object.to_owned(),
    }
}
