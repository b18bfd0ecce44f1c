//! `debug`: test nodes and support bundles.

use std::path::PathBuf;

use api::{problem::Problem, types::OneNode};
use clap::Subcommand;
use serde_json::json;

use super::{bundle, context::CommandContext};

/// What can be tried.
#[derive(Debug, Subcommand)]
pub enum DebugCommand {
    /// Create a pending login as a client would; register it with `nodes register`
    #[command(
        after_help = "Example:\n  hsraft debug create-node --user alice --name desk --key hskey-authreq-aaaaaaaaaaaaaaaaaaaaaaaa"
    )]
    CreateNode {
        /// Host name of the node
        #[arg(long)]
        name: String,
        /// Id or name of the user
        #[arg(short, long)]
        user: String,
        /// Registration key: hskey-authreq- followed by 24 characters
        #[arg(short, long)]
        key: String,
        /// Routes the node advertises
        #[arg(short, long, value_delimiter = ',')]
        route: Vec<String>,
    },
    /// Collect the cluster's status into one file for a support request, without secrets; add logs with --with
    #[command(after_help = "Example:\n  hsraft debug bundle bundle.txt --with /etc/hsraft/config.yaml")]
    Bundle {
        /// File to write the bundle to
        file: PathBuf,
        /// Files to add, such as the configuration or a log; secrets are removed from them
        #[arg(long)]
        with: Vec<PathBuf>,
    },
}

pub async fn run(word: DebugCommand, ctx: &CommandContext) -> Result<(), Problem> {
    let (name, user, key, route) = match word {
        DebugCommand::CreateNode { name, user, key, route } => (name, user, key, route),
        DebugCommand::Bundle { file, with } => return bundle::write(&file, &with, ctx).await,
    };
    let request = json!({ "name": name, "user": user, "key": key, "routes": route });
    let reply: OneNode = ctx.client.post("/api/v1/debug/node", request).await?;
    ctx.output.show(&reply.node, || "Node created\n".into())
}
