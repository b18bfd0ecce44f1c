//! `ssh`: connections that wait for a person (check mode of the policy's `ssh` section).

use api::{cluster::SshCheckList, problem::Problem};
use clap::Subcommand;
use serde_json::{Value, json};

use state_machine::codes;

use super::{
    context::CommandContext,
    table::{Table, moment},
};

/// What can be done about them.
#[derive(Debug, Subcommand)]
pub enum SshCommand {
    /// List pending and recently decided SSH connections
    #[command(alias = "ls", after_help = "Example:\n  hsraft auth ssh list")]
    List,
    /// Approve a connection, and further connections between the same two nodes for the rule's checkPeriod
    #[command(after_help = "Example:\n  hsraft auth ssh approve 4vXk2mJr0bQfZp8sYw1nTq7d")]
    Approve {
        /// Id that is shown to the connecting user, or the whole URL
        id: String,
    },
    /// Reject a connection
    #[command(after_help = "Example:\n  hsraft auth ssh reject 4vXk2mJr0bQfZp8sYw1nTq7d")]
    Reject {
        /// Id that is shown to the connecting user, or the whole URL
        id: String,
    },
}

pub async fn run(word: SshCommand, ctx: &CommandContext) -> Result<(), Problem> {
    match word {
        SshCommand::List => {
            let reply: SshCheckList = ctx.client.get("/api/v1/cluster/ssh-checks").await?;
            ctx.output.show_native(&reply.checks, || {
                let mut table = Table::new(["ID", "From", "User", "To", "As", "State", "By", "Asked at"]);
                for check in &reply.checks {
                    table.row([
                        check.id.clone(),
                        check.source.clone(),
                        check.source_user.clone(),
                        check.destination.clone(),
                        check.local_user.clone(),
                        check.state.clone(),
                        check.by.clone(),
                        moment(check.created_at).unwrap_or_default(),
                    ]);
                }
                table.render()
            })
        }
        SshCommand::Approve { id } => decide(ctx, &id, "approve", "Connection approved.").await,
        SshCommand::Reject { id } => decide(ctx, &id, "reject", "Connection rejected.").await,
    }
}

async fn decide(ctx: &CommandContext, id: &str, word: &str, done: &str) -> Result<(), Problem> {
    let id: String = id.trim().rsplit('/').next().unwrap_or_default().to_owned();
    if id.is_empty() || !id.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte)) {
        return Err(Problem::of(
            &codes::NOT_A_CHECK_ID,
            format!("{id:?} is not a connection id; see: hsraft auth ssh list"),
        ));
    }
    ctx.client.post::<Value>(&format!("/api/v1/cluster/ssh-checks/{id}/{word}"), json!({})).await?;
    ctx.output.done(done)
}
