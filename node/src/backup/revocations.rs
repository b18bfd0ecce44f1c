//! A restore to an earlier time lists the revocations that it would undo, and offers to keep them.

use std::{io::IsTerminal, path::Path};

use api::problem::Problem;
use cli::{Output, backup::RevocationKind};
use raft::backup::{ReplayResult, ReplayStart};
use state_machine::{Command, ObjectKind, State, codes, counted};
use world::World;

use super::{failed, location::Location};

/// Each is chosen by itself, because the restore may be meant to undo the deletion of nodes, for example.
const KINDS: [(RevocationKind, ObjectKind); 5] = [
    (RevocationKind::ApiKeys, ObjectKind::ApiKey),
    (RevocationKind::PreAuthKeys, ObjectKind::PreAuthKey),
    (RevocationKind::Users, ObjectKind::User),
    (RevocationKind::Nodes, ObjectKind::Node),
    (RevocationKind::Webhooks, ObjectKind::Webhook),
];

/// The commands to apply to the restored state.
pub async fn choose(
    location: &Location,
    state: &State,
    kept: &[RevocationKind],
    output: &Output,
    world: &World,
) -> Result<Vec<Command>, Problem> {
    let latest = latest_state(location, state, world).await;
    output.warn(super::lock::warning(state, latest.as_ref().ok()).as_slice());
    let latest = match latest {
        Ok(latest) => latest,
        Err(problem) if kept.iter().any(|kind| *kind != RevocationKind::None) => return Err(problem),
        Err(problem) => {
            output.notice(&format!("later revocations cannot be listed: {problem}"));
            return Ok(Vec::new());
        }
    };
    let (all, mut commands) = (state.revocations_in(&latest), Vec::new());
    for (kind, what) in KINDS {
        let found = Vec::from_iter(all.iter().filter(|revocation| revocation.what == what));
        if found.is_empty() {
            continue;
        }
        output.notice(&format!("{} of {what}s after that time:", counted(found.len(), "revocation")));
        for revocation in &found {
            let limit =
                if revocation.command.is_none() { "; the backup's feature level cannot repeat this" } else { "" };
            output.notice(&format!("  {}{limit}", revocation.text));
        }
        let is_kept = match kept {
            [] => std::io::stdin().is_terminal() && output.ask("Repeat these revocations?"),
            kept => kept.contains(&kind) || kept.contains(&RevocationKind::All),
        };
        commands.extend(found.into_iter().filter(|_| is_kept).filter_map(|revocation| revocation.command.clone()));
    }
    if commands.len() < all.len() {
        let undone = counted(all.len() - commands.len(), "revocation");
        output.notice(&format!("the restore undoes {undone}; to prevent that, restore with --keep-revocations all"));
    }
    if state.policy().map(|version| &version.text) != latest.policy().map(|version| &version.text) {
        output.notice("the policy was changed after that time, and the restored one may allow more");
    }
    Ok(commands)
}

/// The end of the restored cluster's backups.
async fn latest_state(location: &Location, restored: &State, world: &World) -> Result<State, Problem> {
    let mut problem = Problem::of(&codes::BACKUP_UNFIT, format!("{} has no later state", location.name));
    if Path::new(&location.name).is_file() {
        return Err(problem);
    }
    for repository in location.require_repositories(world).await? {
        match raft::backup::replay(&repository, None, ReplayStart::Newest).await {
            Ok(done) if done.state.cluster_id() != restored.cluster_id() => {}
            Ok(ReplayResult { stopped: Some(why), .. }) => problem = Problem::of(&codes::BACKUP_DAMAGED, why),
            Ok(done) => return Ok(done.state),
            Err(error) => problem = failed(error),
        }
    }
    Err(problem)
}
