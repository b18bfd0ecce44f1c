//! `upgrade`: another program, one member after the other.

use api::{
    cluster::UpgradeStatus,
    problem::{Problem, exit},
};
use clap::{Args, Subcommand};
use serde_json::{Value, json};
use state_machine::{FEATURE_LEVEL, PREVIOUS_RELEASE, SERVING_LEVEL, codec, codes, steps_without_rolling_upgrade};

use super::{
    context::CommandContext,
    table::{Table, span},
};

/// What can be done about an upgrade.
#[derive(Debug, Subcommand)]
pub enum UpgradeCommand {
    /// Check whether this version is compatible with the cluster; run it with the new binary before you upgrade the
    /// first member
    #[command(after_help = "Example:\n  ./hsraft-new cluster upgrade check")]
    Check(CheckArgs),
    /// Show the version of each member and the next step
    #[command(after_help = "Example:\n  hsraft cluster upgrade status")]
    Status,
    /// Enable the features of the new version; after this, no member can be rolled back
    #[command(after_help = "Example:\n  hsraft cluster upgrade finalize")]
    Finalize(FinalizeArgs),
}

/// `upgrade check`.
#[derive(Args, Debug)]
pub struct CheckArgs {
    /// Expected version; the check fails if this binary is a different version
    version: Option<String>,
}

/// `upgrade finalize`.
#[derive(Args, Debug)]
pub struct FinalizeArgs {
    /// Do not wait until all members have run the new version for five minutes; for lab clusters
    #[arg(long)]
    now: bool,
    /// For data from 0.1.0: users who get the admin role, so that they stay in autogroup:admin
    #[arg(long, value_delimiter = ',', value_name = "USERS")]
    admins: Vec<String>,
}

/// `upgrade …`; the result is the exit code.
pub async fn run(word: UpgradeCommand, ctx: &CommandContext) -> Result<i32, Problem> {
    match word {
        UpgradeCommand::Check(args) => check(args.version.as_deref(), ctx).await,
        UpgradeCommand::Status => {
            let upgrade = ask(ctx).await?;
            ctx.output.show_native(&upgrade, || page(&upgrade))?;
            Ok(exit::OK)
        }
        UpgradeCommand::Finalize(args) => finalize(args, ctx).await,
    }
}

async fn ask(ctx: &CommandContext) -> Result<UpgradeStatus, Problem> {
    ctx.client.get("/api/v1/cluster/upgrade").await
}

/// Refuses a cluster in which a member that is restarted with this program would not serve.
pub async fn require_rolling(ctx: &CommandContext) -> Result<UpgradeStatus, Problem> {
    let upgrade = ask(ctx).await?;
    if let Some(obstacle) = &upgrade.waiting_for {
        return Err(Problem::of(&codes::RAISE_PENDING, format!("this member does not serve yet: {obstacle}")));
    }
    if upgrade.feature_level < SERVING_LEVEL {
        ctx.output.warn(&upgrade.losses);
        let (level, steps) = (upgrade.feature_level, steps_without_rolling_upgrade());
        return Err(Problem::of(
            &codes::UPGRADE_NOT_ROLLING,
            format!("the cluster uses feature level {level}; {steps}"),
        ));
    }
    Ok(upgrade)
}

async fn check(version: Option<&str>, ctx: &CommandContext) -> Result<i32, Problem> {
    let this = env!("CARGO_PKG_VERSION");
    if let Some(other) = version.filter(|version| version.trim_start_matches('v') != this) {
        return Err(Problem::of(
            &codes::UPGRADE_OTHER_PROGRAM,
            format!(
                "this is version {this}, not {other}; run the check with the new binary: ./hsraft cluster upgrade check"
            ),
        ));
    }
    let upgrade = require_rolling(ctx).await?;
    if upgrade.feature_level > FEATURE_LEVEL {
        return Err(Problem::of(
            &codes::START_SKEW,
            format!(
                "the cluster uses feature level {}, but this version ({this}) supports only {FEATURE_LEVEL}, so a \
                 member running it would not start; use a newer version",
                upgrade.feature_level
            ),
        ));
    }
    let facts = json!({
        "version": this,
        "featureLevel": FEATURE_LEVEL,
        "entryFormat": codec::FORMAT,
        "clusterLevel": upgrade.feature_level,
        "fits": true,
    });
    ctx.output.show_native(&facts, || {
        let then = match upgrade.feature_level < FEATURE_LEVEL {
            true => format!(
                "the cluster stays at feature level {} until you run hsraft cluster upgrade finalize; until then, every member \
                 can be rolled back",
                upgrade.feature_level
            ),
            false => "this version adds no feature level, so a rollback remains possible".to_owned(),
        };
        format!(
            "{this} is compatible: it supports feature level {FEATURE_LEVEL}, the cluster uses {}\n{then}\nnext, on \
             each machine, replace the binary and run: hsraft member restart\n",
            upgrade.feature_level
        )
    })?;
    Ok(exit::OK)
}

/// One screen.
pub fn page(upgrade: &UpgradeStatus) -> String {
    let mut table = Table::new(["Member", "Version", "Supports level", "Leader"]);
    for member in &upgrade.members {
        table.row([
            member.name.clone(),
            member.version.clone(),
            member.feature_level.map_or_else(|| "?".into(), |level| level.to_string()),
            if member.leads { "yes".into() } else { String::new() },
        ]);
    }
    let next = match upgrade.common_level {
        _ if let Some(obstacle) = &upgrade.waiting_for => format!("this member does not serve yet: {obstacle}"),
        None => "a member has not reported its version; find it with hsraft member list and start it".to_owned(),
        Some(common) if upgrade.can_finalize => format!(
            "all members have supported feature level {common} for {}; when you no longer need to roll back to {PREVIOUS_RELEASE}, run: \
             hsraft cluster upgrade finalize (this cannot be undone)",
            span(upgrade.common_for_secs * 1000)
        ),
        Some(_)
            if upgrade
                .members
                .iter()
                .any(|member| member.feature_level.is_some_and(|it| it > upgrade.feature_level)) =>
        {
            "some members still run the old version; upgrade the next one".to_owned()
        }
        Some(_) => "nothing to finalize: all features of this version are enabled".to_owned(),
    };
    format!("{}feature level {}\n{next}\n{}", table.render(), upgrade.feature_level, losses(upgrade))
}

fn losses(upgrade: &UpgradeStatus) -> String {
    if upgrade.losses.is_empty() {
        return String::new();
    }
    format!(
        "Finalizing removes this access:\n  {}\nTo keep users in autogroup:admin: hsraft cluster upgrade finalize --admins NAME,NAME\n",
        upgrade.losses.join("\n  ")
    )
}

async fn finalize(FinalizeArgs { now, admins }: FinalizeArgs, ctx: &CommandContext) -> Result<i32, Problem> {
    let before = ask(ctx).await?;
    // A member that waits knows best whether it is for this command.
    let serves = before.waiting_for.is_none();
    // Whoever repeats the command to add a user does not mean to end the rollback too.
    if serves && before.feature_level >= SERVING_LEVEL && !admins.is_empty() {
        let text = "users already have roles, so --admins does not apply, and nothing was changed; run: hsraft users \
                    set-role NAME admin";
        return Err(Problem::of(&codes::USAGE, text));
    }
    if serves && before.common_level.is_some() && !before.can_finalize {
        let older: Vec<&str> = before
            .members
            .iter()
            .filter(|member| member.feature_level.is_some_and(|level| level <= before.feature_level))
            .map(|member| member.name.as_str())
            .collect();
        if before.members.len() == older.len() {
            ctx.output.done("Nothing to finalize: all features of this version are enabled")?;
            return Ok(exit::OK);
        }
        return Err(Problem::of(
            &codes::PROGRAM_TOO_OLD,
            format!(
                "an older version still runs on {}; upgrade there first, and see: hsraft cluster upgrade status",
                older.join(", ")
            ),
        ));
    }
    if !before.losses.is_empty() {
        ctx.output.warn(&before.losses);
        ctx.output.notice(&match admins.is_empty() {
            true => "To keep users in autogroup:admin: hsraft cluster upgrade finalize --admins NAME,NAME".to_owned(),
            false => format!("These users get the admin role and stay in autogroup:admin: {}", admins.join(", ")),
        });
    }
    let question = match serves {
        false => "The members will serve, and only a restore leads back to the old version. Continue?",
        true => "After finalizing, no member can be rolled back to the previous version. Continue?",
    };
    if !ctx.require_confirmation(question)? {
        super::users::declined(ctx, "Nothing was changed")?;
        return Ok(exit::OK);
    }
    let after: UpgradeStatus =
        ctx.client.post("/api/v1/cluster/upgrade/finalize", json!({ "now": now, "admins": admins })).await?;
    let reply: Value = json!({ "featureLevel": after.feature_level });
    ctx.output.show_native(&reply, || format!("The cluster uses feature level {}\n", after.feature_level))?;
    Ok(exit::OK)
}
