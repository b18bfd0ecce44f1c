//! `users invite`: links that sign a user in once.

use std::time::Duration;

use api::{
    Empty,
    client::escape,
    invitations::{CreateInvitationRequest, Invitation, InvitationState, Invitations},
    problem::Problem,
};
use clap::Subcommand;

use crate::{
    context::CommandContext,
    duration,
    table::{Table, moment},
};

const PATH: &str = "/api/v1/cluster/invitations";

#[derive(Debug, Subcommand)]
pub enum InvitationCommand {
    /// Print a link that signs a user in to the console once, to add devices
    #[command(after_help = "Example:\n  hsraft users invite alice --expiration 2d")]
    Invite {
        /// Name or id
        user: String,
        /// How long the link is valid, at most 30d
        #[arg(short, long, default_value = "7d", value_parser = duration::parse)]
        expiration: Duration,
    },
    /// List invitations
    #[command(after_help = "Example:\n  hsraft users invitations")]
    Invitations,
    /// Revoke an invitation, or end the session that it has opened
    #[command(after_help = "Example:\n  hsraft users revoke-invitation 7")]
    RevokeInvitation {
        /// Id of the invitation
        id: String,
    },
}

pub async fn run(command: InvitationCommand, ctx: &CommandContext) -> Result<(), Problem> {
    match command {
        InvitationCommand::Invite { user, expiration } => {
            let request = CreateInvitationRequest { user, expiration: Some(ctx.now.after(expiration)) };
            let invitation: Invitation = ctx.client.post(PATH, request).await?;
            ctx.output.show_native(&invitation, || format!("{}\n", invitation.url.as_deref().unwrap_or_default()))
        }
        InvitationCommand::Invitations => {
            let Invitations { invitations } = ctx.client.get(PATH).await?;
            ctx.output.show_native(&invitations, || table(&invitations).render())
        }
        InvitationCommand::RevokeInvitation { id } => {
            ctx.client.delete::<Empty>(&format!("{PATH}/{}", escape(&id))).await?;
            ctx.output.done("Invitation revoked")
        }
    }
}

fn table(invitations: &[Invitation]) -> Table {
    let mut table = Table::new(["ID", "User", "State", "Created", "Expiration"]);
    for it in invitations {
        let state = match it.state {
            InvitationState::Open => "open",
            InvitationState::Accepted => "accepted",
            InvitationState::Ended => "ended",
        };
        let [created, expiration] = [it.created_at, it.expiration].map(|at| moment(at).unwrap_or_default());
        table.row([it.id.clone(), it.user.clone(), state.into(), created, expiration]);
    }
    table
}
