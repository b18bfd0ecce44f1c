//! The filters of `nodes list`, and `nodes bulk`, which changes all nodes that they find.

use std::time::Duration;

use api::{
    client::escape,
    problem::Problem,
    types::{Node, Nodes},
};
use clap::{Args, Subcommand};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use state_machine::{codes, counted};

use crate::{context::CommandContext, duration, users::declined};

/// As many as the API takes at a time.
const BATCH: usize = 1_000;
const PREVIEW_ROWS: usize = 20;

#[derive(Args, Debug)]
#[group(id = "filters")]
pub struct Filters {
    /// Show only nodes of this user
    #[arg(short, long, alias = "namespace", short_alias = 'n')]
    user: Option<String>,
    /// Only nodes with all of these words in their names, note, user, tags, addresses or system
    #[arg(long)]
    search: Option<String>,
    /// Only nodes with this tag
    #[arg(long)]
    tag: Option<String>,
    /// Only nodes with this operating system, such as linux or windows
    #[arg(long)]
    os: Option<String>,
    /// Only nodes with this client version, such as 1.98; '<1.98' selects older ones
    #[arg(long, value_name = "VERSION")]
    client_version: Option<String>,
    /// Only nodes in this state
    #[arg(long, value_parser = ["online", "offline", "expired", "expiring", "unapproved", "unsigned", "routes", "warnings"])]
    state: Option<String>,
    /// Only nodes that have been offline for at least this long, such as 1h or 90d
    #[arg(long, value_parser = duration::parse, value_name = "DURATION")]
    offline_for: Option<Duration>,
}

impl Filters {
    /// Each parameter begins with `&`.
    pub fn query(&self) -> String {
        let Filters { user, search, tag, os, client_version, state, offline_for } = self;
        let offline_for = &offline_for.map(|least| least.as_secs().to_string());
        let all = [
            ("user", user),
            ("search", search),
            ("tag", tag),
            ("os", os),
            ("version", client_version),
            ("state", state),
            ("offlineFor", offline_for),
        ];
        all.into_iter().filter_map(|(name, value)| Some(format!("&{name}={}", escape(value.as_ref()?)))).collect()
    }

    /// An unset shell variable must not select every node.
    fn is_selective(&self) -> bool {
        let texts = [&self.user, &self.search, &self.tag, &self.os, &self.client_version, &self.state];
        !self.query().is_empty() && texts.into_iter().flatten().all(|text| !text.trim().is_empty())
    }
}

#[derive(Args, Debug)]
pub struct Selection {
    #[command(flatten)]
    filters: Filters,
    /// List the nodes, and change nothing
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, Subcommand)]
pub enum BulkCommand {
    /// Delete the nodes; they can be brought back for seven days
    #[command(after_help = "Example:\n  hsraft nodes bulk delete --state expired --offline-for 90d")]
    Delete(Selection),
    /// Expire the keys of the nodes now
    #[command(after_help = "Example:\n  hsraft nodes bulk expire --client-version '<1.80'")]
    Expire(Selection),
    /// Approve the nodes
    #[command(after_help = "Example:\n  hsraft nodes bulk approve --state unapproved --user alice")]
    Approve(Selection),
    /// Add tags to the nodes, or remove some
    #[command(after_help = "Example:\n  hsraft nodes bulk tag --search web --add tag:prod")]
    Tag {
        #[command(flatten)]
        selection: Selection,
        /// Comma-separated tags to add
        #[arg(long, value_delimiter = ',', required_unless_present = "remove")]
        add: Vec<String>,
        /// Comma-separated tags to remove
        #[arg(long, value_delimiter = ',')]
        remove: Vec<String>,
    },
    /// Move the nodes to another user
    #[command(after_help = "Example:\n  hsraft nodes bulk move --user alice --to bob")]
    Move {
        #[command(flatten)]
        selection: Selection,
        /// Id or name of the user
        #[arg(long, value_name = "USER")]
        to: String,
    },
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
struct Changed {
    changed: usize,
    refused: Vec<Refused>,
    warnings: Vec<String>,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
struct Refused {
    id: String,
    name: String,
    message: String,
}

pub async fn run(command: BulkCommand, ctx: &CommandContext) -> Result<(), Problem> {
    let (Selection { filters, dry_run }, verb, change) = match command {
        BulkCommand::Delete(selection) => (selection, "Delete", json!({ "delete": true })),
        BulkCommand::Expire(selection) => (selection, "Expire", json!({ "expiry": "now" })),
        BulkCommand::Approve(selection) => (selection, "Approve", json!({ "approved": true })),
        BulkCommand::Tag { selection, add, remove } => {
            (selection, "Change the tags of", json!({ "tags": { "add": add, "remove": remove } }))
        }
        BulkCommand::Move { selection, to } => (selection, "Move", json!({ "user": to })),
    };
    if !filters.is_selective() {
        return Err(Problem::of(&codes::FLAG_MISSING, "select the nodes with at least one filter, and no empty one"));
    }
    let nodes = ctx.client.get::<Nodes>(&format!("/api/v1/node?after=0{}", filters.query())).await?.nodes;
    if dry_run {
        return ctx.output.show(&nodes, || super::table(&nodes, ctx.now).render());
    }
    if !nodes.is_empty() {
        ctx.output.notice(&preview(&nodes, ctx));
        if !ctx.require_confirmation(&format!("{verb} {}?", counted(nodes.len(), "node")))? {
            return declined(ctx, "Nodes not changed");
        }
    }
    let result = ctx.with_progress("Changing the nodes", apply(&nodes, &change, ctx)).await?;
    ctx.output.warn(&result.warnings);
    ctx.output.show_native(&result, || format!("{} changed\n", counted(result.changed, "node")))?;
    let Some(first) = result.refused.first() else { return Ok(()) };
    let count = counted(result.refused.len(), "node");
    Err(Problem::of(&codes::INVALID, format!("{count} not changed, such as {}: {}", first.name, first.message)))
}

fn preview(nodes: &[Node], ctx: &CommandContext) -> String {
    let (shown, more) = nodes.split_at(nodes.len().min(PREVIEW_ROWS));
    let table = super::table(shown, ctx.now).render();
    match more.len() {
        0 => table.trim_end().to_owned(),
        more => format!("{table}and {}; --dry-run lists all", counted(more, "more node")),
    }
}

/// By their ids, so that only the nodes of the preview change.
async fn apply(nodes: &[Node], change: &Value, ctx: &CommandContext) -> Result<Changed, Problem> {
    let mut all = Changed::default();
    for batch in nodes.chunks(BATCH) {
        let request =
            json!({ "nodes": Vec::from_iter(batch.iter().map(|node| node.id.to_string())), "change": change });
        let result: Changed = ctx.client.post("/api/v1/cluster/nodes/change", request).await?;
        all.changed += result.changed;
        all.refused.extend(result.refused);
        all.warnings.extend(result.warnings);
    }
    Ok(all)
}
