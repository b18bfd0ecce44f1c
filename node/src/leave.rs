//! `leave`: drains the member that replies, transfers its leadership, removes it from the cluster and deletes its data.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use api::{
    cluster::{ClusterStatus, MemberInfo, MemberList},
    problem::Problem,
};
use cli::{
    GlobalOptions,
    cluster::{list, remove, set_draining, this_member},
    context::CommandContext,
    program::LeaveArgs,
};
use raft::World;
use state_machine::{MemberId, codes};

/// A removed process ends within this.
const GONE_WITHIN: Duration = Duration::from_secs(10);
/// A process that drains ends within fifteen seconds, whatever hangs.
const ENDED_WITHIN: Duration = Duration::from_secs(20);
/// Interval between two checks whether the clients are gone.
const LOOKS: Duration = Duration::from_millis(500);

/// `leave`.
pub async fn leave(
    args: LeaveArgs,
    global: &GlobalOptions,
    ctx: &CommandContext,
    world: &World,
) -> Result<(), Problem> {
    let mine = this_member(ctx).await?;
    let name = mine.name.clone();
    let wiped = match args.wipe {
        true => Some(folder_of(&mine, args.data_dir, global, ctx, world).await?),
        false => None,
    };
    let data = match &wiped {
        Some(folder) => format!("its data in {} will be deleted", folder.display()),
        None => "its data directory cannot be used again".to_owned(),
    };
    if !ctx.require_confirmation(&format!("{name} will leave the cluster permanently, and {data}. Continue?"))? {
        return cli::users::declined(ctx, "Nothing was changed");
    }
    set_draining(&name, true, ctx).await?;
    ctx.output.notice(&format!("{name} is drained: its clients reconnect elsewhere"));
    wait_until_drained(&name, args.drain_timeout, ctx).await?;
    if let Err(problem) = remove(&name, args.risk_quorum, ctx).await {
        // If the member is still listed, the removal was refused and it continues as before.
        match set_draining(&name, false, ctx).await {
            Ok(()) => return Err(problem),
            // The process exits as soon as it learns of its removal, sometimes before it has replied.
            Err(_) if is_gone(ctx).await => {}
            Err(_) => return Err(problem),
        }
    }
    let Some(folder) = wiped else {
        return ctx.output.done(&format!(
            "{name} was removed and its process exits with code 14; disable its service; before the host joins again, \
             run: hsraft member data set-aside"
        ));
    };
    ctx.output.notice(&format!("{name} was removed; waiting for its process to exit"));
    let rest = wipe(&folder, world).await?;
    let mut rest = match rest.is_empty() {
        true => String::new(),
        false => format!("; unrelated files were kept: {}", rest.join(", ")),
    };
    let aside = folder.join(raft::data_dir::SET_ASIDE);
    if api::files::exists(&aside) {
        rest += &format!("; {} still contains earlier data, including keys", aside.display());
    }
    ctx.output.done(&format!(
        "{name} was removed, and the data in {} was deleted{rest}; disable its service",
        folder.display()
    ))
}

/// Until a drained member has no clients and leads no more; or as long as that may take.
pub(super) async fn wait_until_drained(name: &str, within: Duration, ctx: &CommandContext) -> Result<(), Problem> {
    let until = tokio::time::Instant::now() + within;
    while tokio::time::Instant::now() < until {
        let MemberList { members, summary } = list(ctx).await?;
        let Some(mine) = members.iter().find(|member| member.me) else { break };
        if mine.nodes == 0 && (summary.leader.as_deref() != Some(name) || summary.voters == 1) {
            break;
        }
        tokio::time::sleep(LOOKS).await;
    }
    Ok(())
}

/// The data folder of this member; it is verified, because the data of another member must not be deleted.
pub(super) async fn folder_of(
    mine: &MemberInfo,
    named: Option<PathBuf>,
    global: &GlobalOptions,
    ctx: &CommandContext,
    world: &World,
) -> Result<PathBuf, Problem> {
    let folder = crate::data::folder(named, global)?;
    let status: ClusterStatus = ctx.client.get("/api/v1/cluster/status").await?;
    let owner = raft::member_dir_info(&*world.disk, &folder).map_err(|error| {
        Problem::of(error.code(), format!("cannot read {}: {error}; nothing was changed", folder.display()))
    })?;
    match owner.map(|owner| (owner.cluster_id, owner.member)) {
        Some((cluster, member)) if cluster == status.cluster_id && member == MemberId(mine.id) => Ok(folder),
        Some((cluster, member)) => Err(Problem::of(
            &codes::START_FOREIGN,
            format!(
                "{} is the data directory of member {member} of cluster {cluster}, but the member to remove, {}, is \
                 member {} of {}; nothing was changed; run the command on that member's host and pass its directory \
                 with --data-dir",
                folder.display(),
                mine.name,
                mine.id,
                status.cluster_id
            ),
        )),
        None => Err(Problem::of(
            &codes::START_NOTHING,
            format!(
                "{} is not a member's data directory; nothing was changed; pass --config FILE or --data-dir DIR on the \
                 host of {}",
                folder.display(),
                mine.name
            ),
        )),
    }
}

/// Waits until no process has the folder any more, and takes everything out.
async fn wipe(folder: &Path, world: &World) -> Result<Vec<String>, Problem> {
    let until = tokio::time::Instant::now() + ENDED_WITHIN;
    loop {
        match raft::data_dir::wipe(&*world.disk, folder) {
            Ok(rest) => return Ok(rest),
            Err(error) if error.kind() == std::io::ErrorKind::AddrInUse && tokio::time::Instant::now() < until => {
                tokio::time::sleep(LOOKS).await;
            }
            Err(error) => {
                return Err(Problem::of(
                    &codes::FILE_UNWRITABLE,
                    format!(
                        "the member was removed, but the data in {} was not deleted: {error}; stop its process, then \
                         delete the files in the directory",
                        folder.display()
                    ),
                ));
            }
        }
    }
}

/// Whether the process is gone, or reports that its member was removed.
async fn is_gone(ctx: &CommandContext) -> bool {
    let until = tokio::time::Instant::now() + GONE_WITHIN;
    while tokio::time::Instant::now() < until {
        match this_member(ctx).await {
            Err(problem) if [&codes::CALL_UNREACHABLE, &codes::NO_LONGER_MEMBER].contains(&problem.code()) => {
                return true;
            }
            _ => tokio::time::sleep(LOOKS).await,
        }
    }
    false
}
