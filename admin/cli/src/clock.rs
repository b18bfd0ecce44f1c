//! `clock`: cluster time, which decides when keys expire.

use api::{cluster::ClockStatus, problem::Problem};
use clap::Subcommand;

use super::{context::CommandContext, table::Table};

/// What can be done with cluster time.
#[derive(Debug, Subcommand)]
pub enum ClockCommand {
    /// Compare cluster time with the members' clocks, and list what a reset would make valid again
    #[command(after_help = "Example:\n  hsraft cluster clock status")]
    Status,
    /// Set cluster time back to the members' clocks, after listing what becomes valid again
    #[command(after_help = "Example:\n  hsraft cluster clock reset")]
    Reset,
}

pub async fn run(command: ClockCommand, ctx: &CommandContext) -> Result<(), Problem> {
    let status: ClockStatus = ctx.client.get("/api/v1/cluster/clock").await?;
    if matches!(command, ClockCommand::Status) || !status.is_ahead {
        return ctx.output.show_native(&status, || page(&status) + "\n");
    }
    ctx.output.notice(&page(&status));
    if !ctx.is_confirmed("Set cluster time back? Logins in progress and approved SSH checks end.") {
        return super::users::declined(ctx, "Cluster time not changed");
    }
    let reset: ClockStatus = ctx.client.post("/api/v1/cluster/clock/reset", &api::Empty {}).await?;
    ctx.output.show_native(&reset, || format!("Cluster time set back to {}\n", reset.now))
}

/// The two times, and what a reset would do.
pub fn page(status: &ClockStatus) -> String {
    let ClockStatus { cluster_time, now, is_ahead, valid_again } = status;
    let mut table = Table::new(["Kind", "ID", "Valid until"]);
    for row in valid_again {
        table.row([row.kind.clone(), row.name.clone(), row.expiry.to_string()]);
    }
    let verdict = match (is_ahead, valid_again.is_empty()) {
        (false, _) => "Cluster time is not ahead of the clocks.".to_owned(),
        (true, true) => "Cluster time is ahead of the clocks. A reset makes nothing valid again.".to_owned(),
        (true, false) => {
            format!("Cluster time is ahead of the clocks. A reset makes these valid again:\n\n{}", table.render())
        }
    };
    format!("Cluster time  {cluster_time} (at the last write)\nClocks        {now}\n{}", verdict.trim_end())
}
