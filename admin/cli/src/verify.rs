//! `verify`: compares the states of all members, and verifies the checksums of a disk.

use std::{path::PathBuf, time::Duration};

use api::{
    cluster::{ScrubReport, ScrubStatus, StateComparisonReply},
    problem::{Problem, exit},
};
use clap::Args;
use serde_json::{Value, json};
use state_machine::{codes, counted};

use super::{
    Output,
    context::CommandContext,
    table::{Table, span},
};

/// `verify`.
#[derive(Args, Debug)]
pub struct VerifyArgs {
    /// Compare the states of all members at one log index; this is the default
    #[arg(long)]
    cluster: bool,
    /// Verify every checksum on the disk of the member that responds, reading at most 20 MB per second
    #[arg(long)]
    deep: bool,
    /// Verify this data directory instead; its member must be stopped
    #[arg(long, value_name = "DIR", requires = "deep")]
    pub data_dir: Option<PathBuf>,
}

impl VerifyArgs {
    /// Needs no member.
    pub fn is_offline(&self) -> bool {
        self.data_dir.is_some() && !self.cluster
    }
}

/// Between two looks at a running scrub.
const LOOK_EVERY: Duration = Duration::from_millis(250);

/// At a member; the result is the exit code.
pub async fn run(args: VerifyArgs, ctx: &CommandContext) -> Result<i32, Problem> {
    let mut code = exit::OK;
    if args.cluster || !args.deep {
        code = compare(ctx).await?;
    }
    if args.deep {
        deep(ctx).await?;
    }
    Ok(code)
}

async fn compare(ctx: &CommandContext) -> Result<i32, Problem> {
    let reply: StateComparisonReply = ctx.client.post("/api/v1/cluster/verify", json!({})).await?;
    ctx.output.show_native(&reply, || {
        let mut table = Table::new(["ID", "Name", "State hash", "Verdict"]);
        for member in &reply.members {
            let hash = member.hash.clone().unwrap_or_else(|| "-".into());
            table.row([member.id.to_string(), member.name.clone(), hash, member.verdict.replace('_', " ")]);
        }
        table.render() + &format!("at log index {}\n", reply.revision)
    })?;
    if reply.same {
        return Ok(exit::OK);
    }
    let with = |verdict: &str| -> Vec<&str> {
        reply.members.iter().filter(|member| member.verdict == verdict).map(|member| member.name.as_str()).collect()
    };
    let (wrong, lost, silent) = (with("differs"), with("no_majority"), with("unknown"));
    if !wrong.is_empty() {
        ctx.output.notice(&format!(
            "the state of {} differs from the majority, and the member will stop (exit code 40); to replace it, run \
             hsraft member token create --name {}, then on its machine: hsraft member data set-aside, hsraft join … --replace {}",
            wrong.join(", "),
            wrong[0],
            wrong[0]
        ));
    }
    if !lost.is_empty() {
        ctx.output.notice(&format!(
            "no majority of the members has the same state; see: hsraft explain {}",
            codes::STATES_DIFFER
        ));
    }
    if !silent.is_empty() {
        ctx.output.notice(&format!("{} did not report in time: it is down, or still catching up", silent.join(", ")));
    }
    Ok(if wrong.is_empty() && lost.is_empty() { exit::FAILED } else { exit::INTEGRITY })
}

async fn deep(ctx: &CommandContext) -> Result<(), Problem> {
    let mut now: ScrubStatus = ctx.client.post("/api/v1/cluster/scrub", json!({})).await?;
    while now.running {
        tokio::time::sleep(LOOK_EVERY).await;
        now = match ctx.client.get("/api/v1/cluster/scrub").await {
            Ok(now) => now,
            Err(problem) => {
                ctx.output.notice("the member stopped during verification: check its log and quarantine.txt");
                return Err(problem);
            }
        };
    }
    match (&now.error, &now.last) {
        (Some(error), _) => {
            Err(Problem::of(&codes::START_INTEGRITY, format!("the disk is damaged or cannot be read: {error}")))
        }
        (None, Some(done)) => show(done, "the member that responded", &ctx.output),
        (None, None) => Err(Problem::of(&codes::SCRUB_NONE, "nothing was verified")),
    }
}

/// What was verified, and that it is whole.
pub fn show(done: &ScrubReport, whose: &str, output: &Output) -> Result<(), Problem> {
    let facts: Value = serde_json::to_value(done).map_err(|error| Problem::of(&codes::INTERNAL, error.to_string()))?;
    output.show_native(&facts, || {
        let mut text = format!(
            "{whose}: {}, {}, {} bytes read in {}; all checksums are correct\nstate {} at log index {}{}\n",
            counted(done.entries, "log entry"),
            counted(done.rows, "row"),
            done.bytes,
            span(done.took_ms),
            done.state_hash.get(..16).unwrap_or(&done.state_hash),
            done.revision,
            if done.compared { ", the same as in memory" } else { "" },
        );
        for file in &done.bad_snapshots {
            text += &format!("! {file} is damaged; it will be rebuilt from the database\n");
        }
        text
    })
}
