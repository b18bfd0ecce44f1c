//! `snapshot agent status`: which member writes backups where, and what a restore would lose now.

use api::{
    cluster::{BACKUP_OLD, BackupStatus, MemberList},
    problem::{Problem, exit},
};
use serde_json::json;

use crate::{
    context::CommandContext,
    table::{Table, moment, span},
};

/// What there is to do, and when.
const SCHEDULE: &str = "log backup every 10 s, full backup every hour, test restore every week; retention: 24 hourly, \
                        7 daily and 4 weekly full backups, 7 days of log";

/// Returns exit code 1 when no member writes backups or a restore would lose more than a minute.
pub async fn status(ctx: &CommandContext) -> Result<i32, Problem> {
    let reply: MemberList = ctx.client.get("/api/v1/cluster/members").await?;
    let backups: Vec<(&str, &BackupStatus)> =
        reply.members.iter().filter_map(|member| Some((member.name.as_str(), member.backup.as_ref()?))).collect();
    let behind_ms = backups.iter().filter_map(|(_, backup)| backup.behind_ms).min();
    let is_fine = behind_ms.is_some_and(|behind| u128::from(behind) <= BACKUP_OLD.as_millis());
    let facts = json!({
        "schedule": SCHEDULE,
        "rpo_ms": behind_ms,
        "fine": is_fine,
        "members": backups.iter().map(|(name, backup)| json!({ "name": name, "backup": backup })).collect::<Vec<_>>(),
    });
    ctx.output.show_native(&facts, || {
        let mut table =
            Table::new(["Member", "Location", "Active", "Archived", "Log index", "Full", "Restore tested", "Problem"]);
        for (name, backup) in &backups {
            let when =
                |at| moment(Some(at).filter(|at: &state_machine::Timestamp| at.0 > 0)).unwrap_or_else(|| "-".into());
            let problems = [&backup.error, &backup.trial_error, &backup.prune_error];
            let problem = problems.into_iter().find(|text| !text.is_empty()).cloned().unwrap_or_default();
            table.row([
                (*name).to_owned(),
                backup.place.clone(),
                if backup.acting { "yes" } else { "standby" }.into(),
                when(backup.archived_at),
                if backup.index == 0 { "-".into() } else { backup.index.to_string() },
                when(backup.full_at),
                when(backup.verified_at),
                if problem.is_empty() { "-".into() } else { problem },
            ]);
        }
        let now = match behind_ms {
            Some(behind) => format!("a restore would lose the last {}\n", span(behind)),
            None if backups.is_empty() => {
                "no member writes backups: set cluster.backup_dir or cluster.backup_url\n".to_owned()
            }
            None => "no backup has been written yet\n".to_owned(),
        };
        format!("{}{SCHEDULE}\n{now}", table.render())
    })?;
    Ok(if is_fine { exit::OK } else { exit::FAILED })
}
