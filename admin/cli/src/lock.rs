//! `lock`: tailnet lock. Keys and signatures are managed on nodes, with `tailscale lock`.

use api::{Empty, lock::LockStatus, problem::Problem};
use clap::Subcommand;
use state_machine::counted;

use crate::{CommandContext, table::Table, users::declined};

const PATH: &str = "/api/v1/cluster/lock";

#[derive(Debug, Subcommand)]
pub enum LockCommand {
    /// Show the trusted keys, and the nodes that are locked out with the commands that sign them
    #[command(after_help = "Example:\n  hsraft nodes lock status")]
    Status,
    /// Let an administrator's node enable tailnet lock; only for owners
    #[command(after_help = "Example:\n  hsraft nodes lock allow")]
    Allow,
    /// Withdraw the permission to enable tailnet lock; only for owners
    #[command(after_help = "Example:\n  hsraft nodes lock disallow")]
    Disallow,
    /// Discard the lock after all disablement secrets were lost; cuts off the nodes that still enforce it
    #[command(after_help = "Example:\n  hsraft nodes lock reset")]
    Reset,
}

/// Of those with the same problem.
const NODES_SHOWN: usize = 10;

pub async fn run(command: LockCommand, ctx: &CommandContext) -> Result<(), Problem> {
    let post = async |verb: &str| ctx.client.post(&format!("{PATH}/{verb}"), &Empty {}).await;
    let status: LockStatus = match command {
        LockCommand::Status => ctx.client.get(PATH).await?,
        LockCommand::Allow => post("allow").await?,
        LockCommand::Disallow => post("disallow").await?,
        LockCommand::Reset => {
            let status: LockStatus = ctx.client.get(PATH).await?;
            let question = format!(
                "{} last reported enforcing the lock. Each loses all peers until you run tailscale lock local-disable \
                 on it and restart tailscaled. If you have a secret, use tailscale lock disable instead. Discard the lock?",
                counted(status.enforcing_nodes, "node")
            );
            if status.enabled && !ctx.require_confirmation(&question)? {
                return declined(ctx, "Tailnet lock not changed");
            }
            post("reset").await?
        }
    };
    ctx.output.show_native(&status, || page(&status))?;
    ctx.output.warn(&status.warnings);
    Ok(())
}

/// Before a node is deleted.
pub async fn warn_of_deletion(ctx: &CommandContext, name: &str) {
    if let Ok(status) = ctx.client.get::<LockStatus>(PATH).await {
        ctx.output.warn(status.deletion_warning(name).as_slice());
    }
}

fn page(status: &LockStatus) -> String {
    let mut table = Table::new(["Trusted key", "Held by", "Votes", "Signed nodes"]);
    for key in &status.keys {
        let holder = match &key.auth_key {
            Some(prefix) => format!("auth key {prefix}"),
            None if key.nodes.is_empty() => "no known node".to_owned(),
            None => key.nodes.join(", "),
        };
        table.row([key.key.clone(), holder, key.votes.to_string(), key.signed_nodes.to_string()]);
    }
    let state = match status {
        LockStatus { enabled: true, head, .. } => format!("Tailnet lock is enabled.\nHead: {head}\n\n{}", table.render()),
        LockStatus { allowed: true, .. } => {
            "Tailnet lock is allowed, but not enabled. To enable it, run on an administrator's node: tailscale lock init\n".into()
        }
        _ => "Tailnet lock is not allowed. An owner can allow it with: hsraft nodes lock allow\n".into(),
    };
    let paragraphs = status.nodes.chunk_by(|one, next| one.problem == next.problem).flat_map(|nodes| {
        // Each node that must be signed has a command of its own.
        let is_same = nodes.iter().all(|node| node.command == nodes[0].command);
        let (shown, more) = nodes.split_at(nodes.len().min(if is_same { 1 } else { NODES_SHOWN }));
        let names = Vec::from_iter(more.iter().take(NODES_SHOWN).map(|node| node.name.as_str())).join(", ");
        let rest = if more.len() > NODES_SHOWN { ", …; -o json lists all" } else { "" };
        let more =
            (!more.is_empty()).then(|| format!("The same for {}: {names}{rest}\n", counted(more.len(), "more node")));
        shown.iter().map(|node| format!("\nNode {} ({}): {}\n", node.id, node.name, node.text())).chain(more)
    });
    state + &String::from_iter(paragraphs)
}
