//! `nodes` and `auth`: the nodes of the tailnet and pending logins.

mod search;

use api::{
    Empty,
    client::escape,
    problem::Problem,
    types::{Changes, DeletedNode, DeletedNodes, Node, Nodes as NodeList, OneNode, WithWarnings, parse_moment},
    updates::UpdateStatus,
};
use base64::{Engine, prelude::BASE64_STANDARD};
use clap::{Args, Subcommand};
use serde_json::{Value, json};
use state_machine::{Timestamp, counted};

use super::{
    attributes,
    context::CommandContext,
    logins,
    output::{Format, Output},
    table::{Table, lines, moment},
    users::declined,
};

/// What can be done with nodes.
#[derive(Debug, Subcommand)]
pub enum NodeCommand {
    /// List nodes
    #[command(aliases = ["ls", "show"], after_help = "Example:\n  hsraft nodes list -o json | jq -r '.[] | select(.online) | .given_name'")]
    List {
        #[command(flatten)]
        filters: search::Filters,
        /// Show only this node: id or name
        #[arg(short, long, conflicts_with_all = ["filters", "node"])]
        identifier: Option<String>,
        /// Ignored: tags are always shown
        #[arg(short, long, hide = true)]
        tags: bool,
        /// Show only this node: id or name
        #[arg(conflicts_with = "filters")]
        node: Option<String>,
    },
    /// Change all nodes that the filters of `nodes list` find, after a preview
    #[command(subcommand)]
    Bulk(search::BulkCommand),
    /// List routes and the nodes that advertise them
    #[command(aliases = ["lsr", "routes"], after_help = "Example:\n  hsraft nodes list-routes --identifier 4")]
    ListRoutes {
        /// Show only this node: id or name
        #[arg(short, long)]
        identifier: Option<String>,
    },
    /// Register a pending node with the key from its login page
    #[command(after_help = "Example:\n  hsraft nodes register --user alice --key hskey-authreq-…")]
    Register(RegisterArgs),
    /// Expire a node's key now or at a given time, or disable its expiry
    #[command(aliases = ["logout", "exp", "e"], after_help = "Example:\n  hsraft nodes expire --identifier 4 --expiry 2030-01-01T00:00:00Z")]
    Expire {
        #[command(flatten)]
        node: NodeSelector,
        /// Expiry time in RFC 3339 format [default: now]
        #[arg(short, long, value_parser = in_future, conflicts_with = "disable")]
        expiry: Option<Timestamp>,
        /// Disable key expiry
        #[arg(short, long)]
        disable: bool,
    },
    /// Rename a node
    #[command(after_help = "Example:\n  hsraft nodes rename --identifier 4 desk")]
    Rename {
        #[command(flatten)]
        node: NodeSelector,
        /// New name of the node
        #[arg(required_unless_present = "name")]
        new_name: Option<String>,
        /// New name (older syntax)
        #[arg(short, long, hide = true)]
        name: Option<String>,
    },
    /// Set the note of a node; an empty text removes it
    #[command(after_help = "Example:\n  hsraft nodes note --identifier 4 printer")]
    Note {
        #[command(flatten)]
        node: NodeSelector,
        /// Text of the note
        text: String,
    },
    /// Ask the client of a node to update itself
    #[command(after_help = "Example:\n  hsraft nodes update --identifier 4")]
    Update {
        #[command(flatten)]
        node: NodeSelector,
        /// Also interrupt Tailscale SSH sessions on the node
        #[arg(long)]
        interrupt_ssh: bool,
    },
    /// Show the client version of a node, and the last request to update it
    #[command(after_help = "Example:\n  hsraft nodes update-status --identifier 4")]
    UpdateStatus {
        #[command(flatten)]
        node: NodeSelector,
    },
    /// Delete a node
    #[command(alias = "del", after_help = "Example:\n  hsraft nodes delete --identifier 4 --force")]
    Delete {
        #[command(flatten)]
        node: NodeSelector,
        /// Delete it for good, also if it is already deleted; otherwise it can be brought back for seven days
        #[arg(long)]
        permanent: bool,
    },
    /// List the deleted nodes that can be brought back
    #[command(after_help = "Example:\n  hsraft nodes deleted")]
    Deleted,
    /// Bring back a deleted node, with its addresses, name and approvals
    #[command(after_help = "Example:\n  hsraft nodes undelete --identifier 4")]
    Undelete {
        #[command(flatten)]
        node: NodeSelector,
    },
    /// Set the tags of a node, replacing its current tags
    #[command(aliases = ["tags", "t"], after_help = "Example:\n  hsraft nodes tag --identifier 4 --tags tag:server,tag:web")]
    Tag {
        #[command(flatten)]
        node: NodeSelector,
        /// Comma-separated tags, such as tag:server,tag:web
        #[arg(short, long, value_delimiter = ',')]
        tags: Vec<String>,
    },
    /// Set the approved routes of a node; an empty list withdraws all approvals
    #[command(after_help = "Example:\n  hsraft nodes approve-routes --identifier 4 --routes 10.0.0.0/24")]
    ApproveRoutes {
        #[command(flatten)]
        node: NodeSelector,
        /// Comma-separated routes in CIDR notation, such as 10.0.0.0/24
        #[arg(short, long, value_delimiter = ',')]
        routes: Vec<String>,
    },
    /// Move a node to another user
    #[command(after_help = "Example:\n  hsraft nodes move --identifier 4 --user bob")]
    Move {
        #[command(flatten)]
        node: NodeSelector,
        /// Id or name of the user
        #[arg(short, long, alias = "namespace", short_alias = 'n')]
        user: String,
    },
    /// Set the IPv4 or IPv6 address of a node, or both
    #[command(
        name = "set-ip",
        after_help = "Example:\n  hsraft nodes set-ip --identifier 4 100.64.8.7 fd7a:115c:a1e0::807"
    )]
    SetIp {
        #[command(flatten)]
        node: NodeSelector,
        /// New addresses, at most one IPv4 and one IPv6
        #[arg(required = true, num_args = 1..=2)]
        addresses: Vec<String>,
    },
    /// List nodes that are awaiting approval (node.approval) and pending logins
    #[command(after_help = "Example:\n  hsraft nodes waiting")]
    Waiting,
    /// Approve a node that is awaiting approval
    #[command(after_help = "Example:\n  hsraft nodes approve --identifier 4")]
    Approve {
        #[command(flatten)]
        node: NodeSelector,
    },
    /// Withdraw the approval of a node, which disconnects it from all peers
    #[command(after_help = "Example:\n  hsraft nodes hold --identifier 4")]
    Hold {
        #[command(flatten)]
        node: NodeSelector,
    },
    /// Manage the posture attributes of a node
    #[command(subcommand, aliases = ["attribute", "attrs"])]
    Attributes(attributes::AttributeCommand),
    /// Assign addresses to nodes that lack one
    #[command(name = "backfillips", after_help = "Example:\n  hsraft nodes backfillips --force")]
    BackfillIps,
}

/// What can be done with logins that wait.
#[derive(Debug, Subcommand)]
pub enum AuthCommand {
    /// List pending logins and their ids
    #[command(aliases = ["ls", "show"], after_help = "Example:\n  hsraft auth list -o json | jq -r '.[] | .id + \" \" + .hostname'")]
    List,
    /// Register the node of a pending login
    #[command(after_help = "Example:\n  hsraft auth register --user alice --auth-id hskey-authreq-…")]
    Register {
        /// Id or name of the user
        #[arg(short, long)]
        user: String,
        /// Id of the pending login, as shown by `auth list`
        #[arg(long)]
        auth_id: String,
    },
    /// Approve an SSH connection that requires a check
    #[command(after_help = "Example:\n  hsraft auth approve --auth-id 4vXk2mJr0bQfZp8sYw1nTq7d")]
    Approve {
        /// Id of the SSH connection, as shown by `ssh list`
        #[arg(long)]
        auth_id: String,
    },
    /// Reject a pending login or SSH connection
    #[command(after_help = "Example:\n  hsraft auth reject --auth-id hskey-authreq-…")]
    Reject {
        /// Id of the pending login or SSH connection
        #[arg(long)]
        auth_id: String,
    },
}

/// Who lets which node in.
#[derive(Args, Debug)]
pub struct RegisterArgs {
    /// Owner of the node: id or name
    #[arg(short, long, alias = "namespace", short_alias = 'n')]
    user: String,
    /// Registration key from the login page (hskey-authreq-…)
    #[arg(short, long)]
    key: String,
}

/// Which node.
#[derive(Args, Debug)]
pub struct NodeSelector {
    /// Id or name of the node
    #[arg(short, long)]
    identifier: String,
}

fn in_future(text: &str) -> Result<Timestamp, String> {
    parse_moment(text)?.ok_or_else(|| "expected a time in RFC 3339 format, such as 2030-01-31T12:00:00Z".to_owned())
}

/// Nodes per request, so that the first ones are printed while others are read.
const NODES_A_PAGE: u32 = 500;
/// At first: about what a screen holds, so that it is there at once.
const NODES_FIRST: u32 = 50;

/// Warnings that are shown below the list; more would hide it.
const WARNINGS_MAX: usize = 20;

pub async fn run(word: NodeCommand, ctx: &CommandContext) -> Result<(), Problem> {
    match word {
        NodeCommand::List { node: Some(node), .. } | NodeCommand::List { identifier: Some(node), .. } => {
            let nodes = vec![ctx.client.get::<OneNode>(&format!("/api/v1/node/{}", escape(&node))).await?.node];
            ctx.output.show(&nodes, || table(&nodes, ctx.now).render())?;
            show_warnings(&warnings_of(&nodes), &ctx.output);
            Ok(())
        }
        NodeCommand::List { filters, .. } => list(&filters.query(), ctx).await,
        NodeCommand::Bulk(command) => search::run(command, ctx).await,
        NodeCommand::ListRoutes { identifier } => {
            let mut nodes = match identifier {
                Some(node) => vec![ctx.client.get::<OneNode>(&format!("/api/v1/node/{}", escape(&node))).await?.node],
                None => ctx.client.get::<NodeList>("/api/v1/node").await?.nodes,
            };
            nodes.retain(|node| !(node.approved_routes.is_empty() && node.available_routes.is_empty()));
            ctx.output.show(&nodes, || routes(&nodes).render())
        }
        NodeCommand::Register(RegisterArgs { user, key }) => {
            let path = format!("/api/v1/node/register?user={}&key={}", escape(&user), escape(&key));
            let reply: OneNode = ctx.client.post(&path, json!({})).await?;
            ctx.output.show(&reply.node, || format!("Node {} registered\n", reply.node.given_name))
        }
        NodeCommand::Expire { node, expiry, disable } => {
            let (query, message) = match expiry {
                _ if disable => ("?disableExpiry=true".to_owned(), "Node expiry disabled\n"),
                Some(expiry) if expiry > ctx.now => {
                    (format!("?expiry={}", escape(&expiry.to_string())), "Node expiration updated\n")
                }
                Some(expiry) => (format!("?expiry={}", escape(&expiry.to_string())), "Node expired\n"),
                None => (String::new(), "Node expired\n"),
            };
            change(ctx, node_path(&node, &format!("/expire{query}")), json!({}), message).await
        }
        NodeCommand::Rename { node, new_name, name } => {
            let name = new_name.or(name).unwrap_or_default();
            change(ctx, node_path(&node, &format!("/rename/{}", escape(&name))), json!({}), "Node renamed\n").await
        }
        NodeCommand::Note { node, text } => {
            change(ctx, node_path(&node, "/note"), json!({ "note": text }), "Node updated\n").await
        }
        NodeCommand::Delete { node, permanent: true } => {
            if !ctx.is_confirmed(&format!("Do you want to remove the node {} for good?", node.identifier)) {
                return declined(ctx, "Node not deleted");
            }
            let response: WithWarnings<Empty> = ctx.client.post(&cluster_path(&node, "purge"), json!({})).await?;
            ctx.output.warn(&response.warnings);
            ctx.output.done("Node deleted")
        }
        NodeCommand::Update { node, interrupt_ssh } => {
            let path = format!("/api/v2/device/{}/update-client?force={interrupt_ssh}", escape(&node.identifier));
            ctx.output.hint("Asking the client; this can take 10 s");
            let status: UpdateStatus = ctx.client.post(&path, json!({})).await?;
            ctx.output.show_native(&status, || "Update started\n".to_owned())
        }
        NodeCommand::UpdateStatus { node } => {
            let path = format!("/api/v2/device/{}/update-status", escape(&node.identifier));
            let status: UpdateStatus = ctx.client.get(&path).await?;
            ctx.output.show_native(&status, || update_table(&status).render())
        }
        NodeCommand::Deleted => {
            let reply: DeletedNodes = ctx.client.get("/api/v1/cluster/deleted-nodes").await?;
            ctx.output.show_native(&reply.nodes, || deleted_table(&reply.nodes).render())
        }
        NodeCommand::Undelete { node } => {
            change(ctx, cluster_path(&node, "undelete"), json!({}), "Node restored\n").await
        }
        NodeCommand::Delete { node, permanent: false } => {
            let path = format!("/api/v1/node/{}", escape(&node.identifier));
            let shown: OneNode = ctx.client.get(&path).await?;
            if !ctx.force {
                crate::lock::warn_of_deletion(ctx, &shown.node.given_name).await;
            }
            if !ctx.is_confirmed(&format!("Do you want to remove the node {}?", shown.node.given_name)) {
                return declined(ctx, "Node not deleted");
            }
            let response: WithWarnings<Empty> = ctx.client.delete(&path).await?;
            ctx.output.warn(&response.warnings);
            ctx.output.done("Node deleted")
        }
        NodeCommand::Tag { node, mut tags } => {
            tags.retain(|tag| !tag.is_empty());
            change(ctx, node_path(&node, "/tags"), json!({ "tags": tags }), "Node updated\n").await
        }
        NodeCommand::ApproveRoutes { node, routes } => {
            change(ctx, node_path(&node, "/approve_routes"), json!({ "routes": routes }), "Node updated\n").await
        }
        NodeCommand::Move { node, user } => {
            change(ctx, node_path(&node, "/user"), json!({ "user": user }), "Node moved\n").await
        }
        NodeCommand::SetIp { node, addresses } => {
            change(ctx, cluster_path(&node, "addresses"), json!({ "addresses": addresses }), "Node updated\n").await
        }
        NodeCommand::Waiting => {
            let reply: NodeList = ctx.client.get("/api/v1/cluster/nodes/waiting").await?;
            ctx.output.show(&reply.nodes, || table(&reply.nodes, ctx.now).render())?;
            logins::mention(ctx).await;
            Ok(())
        }
        NodeCommand::Approve { node } => {
            change(ctx, cluster_path(&node, "approval"), json!({ "approved": true }), "Node approved\n").await
        }
        NodeCommand::Hold { node } => {
            change(ctx, cluster_path(&node, "approval"), json!({ "approved": false }), "Node approval withdrawn\n")
                .await
        }
        NodeCommand::Attributes(command) => attributes::run(command, ctx).await,
        NodeCommand::BackfillIps => {
            let question = "Are you sure that you want to assign/remove IPs to/from nodes?";
            if !ctx.is_confirmed(question) {
                return Ok(());
            }
            let reply: Changes = ctx.client.post("/api/v1/node/backfillips?confirmed=true", json!({})).await?;
            ctx.output.show_native(&reply, || "Node IPs backfilled successfully\n".into())
        }
    }
}

/// Each page is printed as soon as it is there.
async fn list(filter: &str, ctx: &CommandContext) -> Result<(), Problem> {
    let (mut pages, mut after, mut limit) = (ctx.output.pages(), 0, NODES_FIRST);
    let mut warnings = Vec::new();
    loop {
        let path = format!("/api/v1/node?limit={limit}&after={after}{filter}");
        let reply: NodeList = ctx.client.get(&path).await?;
        pages.page(&reply.nodes, || table(&reply.nodes, ctx.now))?;
        warnings.extend(warnings_of(&reply.nodes));
        match reply.next {
            Some(next) => (after, limit) = (next, NODES_A_PAGE),
            None => break,
        }
    }
    pages.end()?;
    show_warnings(&warnings, &ctx.output);
    Ok(())
}

pub async fn run_auth(word: AuthCommand, ctx: &CommandContext) -> Result<(), Problem> {
    match word {
        AuthCommand::List => logins::list(ctx).await,
        AuthCommand::Register { user, auth_id } => {
            let body = json!({ "user": user, "authId": auth_id });
            let reply: OneNode = ctx.client.post("/api/v1/auth/register", body).await?;
            ctx.output.show(&reply.node, || format!("Node {} registered\n", reply.node.given_name))
        }
        AuthCommand::Approve { auth_id } => {
            ctx.client.post::<Value>("/api/v1/auth/approve", json!({ "authId": auth_id })).await?;
            ctx.output.done("Auth request approved")
        }
        AuthCommand::Reject { auth_id } => {
            ctx.client.post::<Value>("/api/v1/auth/reject", json!({ "authId": auth_id })).await?;
            ctx.output.done("Auth request rejected")
        }
    }
}

fn node_path(node: &NodeSelector, rest: &str) -> String {
    format!("/api/v1/node/{}{rest}", escape(&node.identifier))
}

/// For what Headscale has no path for.
fn cluster_path(node: &NodeSelector, verb: &str) -> String {
    format!("/api/v1/cluster/nodes/{}/{verb}", escape(&node.identifier))
}

async fn change(ctx: &CommandContext, path: String, request: Value, message: &str) -> Result<(), Problem> {
    let WithWarnings { reply, warnings }: WithWarnings<OneNode> = ctx.client.post(&path, request).await?;
    ctx.output.warn(&warnings);
    ctx.output.show(&reply.node, || message.into())
}

fn table(nodes: &[Node], now: Timestamp) -> Table {
    let mut table = Table::new([
        "ID",
        "Hostname",
        "Name",
        "MachineKey",
        "NodeKey",
        "User",
        "Tags",
        "IP addresses",
        "Ephemeral",
        "Last seen",
        "Expiration",
        "Connected",
        "Expired",
        "Note",
        "System",
    ])
    .optional(&["MachineKey", "NodeKey", "Hostname", "Ephemeral", "Expiration", "Note", "System", "Last seen"]);
    for node in nodes {
        let expired = node.expiry.is_some_and(|expiry| expiry <= now);
        table.row([
            node.id.to_string(),
            node.name.clone(),
            node.given_name.clone(),
            short(&node.machine_key),
            short(&node.node_key),
            node.user.as_ref().map(|user| user.name.clone()).unwrap_or_default(),
            lines(&node.tags),
            lines(&node.ip_addresses),
            node.pre_auth_key.as_ref().is_some_and(|key| key.ephemeral).to_string(),
            moment(node.last_seen).unwrap_or_default(),
            moment(node.expiry).unwrap_or_else(|| "N/A".into()),
            if node.online { "online" } else { "offline" }.into(),
            if expired { "yes" } else { "no" }.into(),
            node.note.clone(),
            format!("{} {}", node.os, node.client_version.split('-').next().unwrap_or_default()).trim().to_owned(),
        ]);
    }
    table
}

fn update_table(status: &UpdateStatus) -> Table {
    let mut table = Table::new(["Version", "Update available", "Updates allowed", "State", "Requested", "Error"]);
    let [available, allowed] = [status.update_available, status.enabled].map(|is| if is { "yes" } else { "no" }.into());
    let state = json!(status.state).as_str().unwrap_or_default().to_owned();
    let requested = moment(status.requested_at).unwrap_or_default();
    table.row([status.client_version.clone(), available, allowed, state, requested, status.error.clone()]);
    table
}

fn deleted_table(nodes: &[DeletedNode]) -> Table {
    let mut table = Table::new(["ID", "Name", "User", "Tags", "IP addresses", "Deleted", "Kept until"]);
    for node in nodes {
        let [deleted, until] = [node.deleted_at, node.kept_until].map(|at| moment(at).unwrap_or_default());
        let (tags, addresses) = (lines(&node.tags), lines(&node.ip_addresses));
        table.row([node.id.clone(), node.name.clone(), node.user.clone(), tags, addresses, deleted, until]);
    }
    table
}

/// Problems that clients report about their machines.
fn warnings_of(nodes: &[Node]) -> Vec<String> {
    let line = |node: &Node, warning| format!("Warning for node {} ({}): {warning}", node.id, node.given_name);
    nodes.iter().flat_map(|node| node.warnings.iter().map(move |warning| line(node, warning))).collect()
}

/// Below a table; programs find them in the nodes.
fn show_warnings(warnings: &[String], output: &Output) {
    if !matches!(output.format, Format::Human) {
        return;
    }
    warnings.iter().take(WARNINGS_MAX).for_each(|warning| output.notice(&api::terminal::clean_line(warning)));
    if let Some(more) = warnings.len().checked_sub(WARNINGS_MAX).filter(|more| *more > 0) {
        output.notice(&format!("{}: hsraft nodes list -o json | jq '.[] | .warnings'", counted(more, "more warning")));
    }
}

fn routes(nodes: &[Node]) -> Table {
    let mut table = Table::new(["ID", "Hostname", "Approved", "Available", "Serving (Primary)"]);
    for node in nodes {
        // No other node can serve them, so they stay primary here; but they do not work.
        let away = if node.online { "" } else { " (offline)" };
        let serving: Vec<String> = node.subnet_routes.iter().map(|route| format!("{route}{away}")).collect();
        table.row([
            node.id.to_string(),
            node.given_name.clone(),
            lines(&node.approved_routes),
            lines(&node.available_routes),
            lines(&serving),
        ]);
    }
    table
}

/// A key as Tailscale's own tools abbreviate it: five characters of base64 in brackets.
fn short(key: &str) -> String {
    let digits = key.rsplit(':').next().unwrap_or_default();
    match hex::decode(digits) {
        Ok(bytes) if bytes.len() == 32 => format!("[{}]", &BASE64_STANDARD.encode(bytes)[..5]),
        _ => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_shown_short() {
        assert_eq!(short(&format!("nodekey:{}", "ff".repeat(32))), "[/////]");
        assert_eq!(short(""), "");
        assert_eq!(short("nodekey:zz"), "");
    }
}
