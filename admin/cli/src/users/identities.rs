//! `users link`, `merge`, `change-issuer` and `offboard`. Each shows its changes, and asks before it makes them.

use api::{client::escape, identities::UserChanges, problem::Problem, types::Users};
use clap::{ArgGroup, Args, Subcommand};
use serde_json::{Value, json};
use state_machine::{CheckState, codes, counted};

use crate::{CommandContext, Format, table::Table};

#[derive(Debug, Subcommand)]
pub enum IdentityCommand {
    /// Let an account at the identity provider sign in as an existing user
    #[command(
        after_help = "Example:\n  hsraft users link alice --issuer https://idp.example.com --subject 248289761001"
    )]
    Link {
        /// Name or id
        user: String,
        /// Value of oidc.issuer
        #[arg(long, value_name = "URL")]
        issuer: String,
        /// Id of the account at the provider (the sub claim)
        #[arg(long, allow_hyphen_values = true)]
        subject: String,
        #[command(flatten)]
        preview: Preview,
    },
    /// Remove the link between a user and the identity provider
    #[command(after_help = "Example:\n  hsraft users unlink alice")]
    Unlink {
        /// Name or id
        user: String,
        #[command(flatten)]
        preview: Preview,
    },
    /// Give the identity, nodes and pre-auth keys of a duplicate to another user, and delete the duplicate
    #[command(after_help = "Example:\n  hsraft users merge alice-2 --into alice")]
    Merge {
        /// Name or id
        duplicate: String,
        /// Name or id of the user who stays
        #[arg(long, value_name = "USER")]
        into: String,
        #[command(flatten)]
        preview: Preview,
    },
    /// Keep all users when the URL of the identity provider changes
    #[command(
        after_help = "Example:\n  hsraft users change-issuer --from https://old.example.com --to https://idp.example.com"
    )]
    ChangeIssuer {
        /// Previous value of oidc.issuer
        #[arg(long, value_name = "URL")]
        from: String,
        /// Value of oidc.issuer
        #[arg(long, value_name = "URL")]
        to: String,
        #[command(flatten)]
        preview: Preview,
    },
    /// Expire the nodes, sessions and own keys of users, so that they must sign in again
    #[command(
        after_help = "Example:\n  hsraft users offboard alice\n  hsraft users offboard --held",
        group(ArgGroup::new("whom").required(true).multiple(true).args(["users", "held", "unchecked"]))
    )]
    Offboard {
        /// Name or id
        users: Vec<String>,
        /// Only apply the answers that automatic offboarding has held; by default, for all users
        #[arg(long)]
        held: bool,
        /// All users who have no working refresh token
        #[arg(long, conflicts_with_all = ["users", "held"])]
        unchecked: bool,
        #[command(flatten)]
        preview: Preview,
    },
}

#[derive(Args, Debug)]
pub struct Preview {
    /// Show the changes to users without making them
    #[arg(long)]
    dry_run: bool,
}

pub async fn run(command: IdentityCommand, ctx: &CommandContext) -> Result<(), Problem> {
    let (path, request, preview) = match command {
        IdentityCommand::Link { user, issuer, subject, preview } => {
            (format!("{}/identity", escape(&user)), json!({ "issuer": issuer, "subject": subject }), preview)
        }
        IdentityCommand::Unlink { user, preview } => {
            (format!("{}/identity", escape(&user)), json!({ "unlink": true }), preview)
        }
        IdentityCommand::Merge { duplicate, into, preview } => {
            (format!("{}/merge", escape(&duplicate)), json!({ "into": into }), preview)
        }
        IdentityCommand::ChangeIssuer { from, to, preview } => {
            ("issuer".into(), json!({ "from": from, "to": to }), preview)
        }
        IdentityCommand::Offboard { users, held, preview, .. } => {
            // Selected once, so that nobody is added between the preview and the change.
            let users = match (users.is_empty(), held) {
                (true, true) => users_in(ctx, &[CheckState::Held]).await?,
                (true, false) => users_in(ctx, &[CheckState::NoToken, CheckState::TokenLost]).await?,
                (false, _) => users,
            };
            ("offboard".into(), json!({ "users": users, "held": held }), preview)
        }
    };
    change(ctx, &format!("/api/v1/cluster/users/{path}"), request, preview).await
}

async fn users_in(ctx: &CommandContext, states: &[CheckState]) -> Result<Vec<String>, Problem> {
    let users = ctx.client.get::<Users>("/api/v1/user?consistency=linearizable").await?.users;
    if users.iter().any(|user| user.provider_check.is_none()) {
        return Err(Problem::of(
            &codes::WHICH,
            "automatic offboarding is off; name the users, or set oidc.offboarding.enabled",
        ));
    }
    let chosen =
        users.iter().filter(|user| !user.suspended && user.provider_check.iter().any(|it| states.contains(&it.state)));
    Ok(chosen.map(|user| user.id.to_string()).collect())
}

async fn change(ctx: &CommandContext, path: &str, request: Value, preview: Preview) -> Result<(), Problem> {
    let mut dry_run = request.clone();
    dry_run["dryRun"] = true.into();
    let planned: UserChanges = ctx.client.post(path, dry_run).await?;
    ctx.output.warn(&planned.warnings);
    let is_all = preview.dry_run || planned.users.is_empty();
    if is_all || matches!(ctx.output.format, Format::Human) {
        ctx.output.show_native(&planned, || table(&planned))?;
    }
    if is_all {
        return Ok(());
    }
    if !ctx.require_confirmation(&format!("Change {}?", counted(planned.users.len(), "user")))? {
        return super::declined(ctx, "No user changed");
    }
    let made: UserChanges = ctx.client.post(path, request).await?;
    // A request that was repeated during a failover finds its work done.
    let made = if made.users.is_empty() { planned } else { made };
    ctx.output.show_native(&made, || format!("{} changed\n", counted(made.users.len(), "user")))
}

fn table(changes: &UserChanges) -> String {
    if changes.users.is_empty() {
        return "Nothing to change\n".into();
    }
    let mut table = Table::new(["ID", "Username", "Change"]);
    for user in &changes.users {
        user.changes.iter().for_each(|change| table.row([user.id.to_string(), user.name.clone(), change.clone()]));
    }
    table.render()
}
