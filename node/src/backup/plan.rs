//! `recover plan`: compares the remaining data folders, recommends one and states what may be lost.

use std::path::PathBuf;

use api::problem::{Problem, exit};
use cli::{
    Output,
    table::{Table, span},
};
use raft::{
    World,
    backup::{ReplayStart, SurvivingMember},
};
use serde_json::{Value, json};
use state_machine::{Timestamp, codes};

use super::{Location, failed};

/// How far the backups of the same cluster lead.
pub struct BackupReach {
    repository: String,
    /// Everything in a backup was committed.
    index: u64,
    /// The time of the last command in it.
    at: Timestamp,
    /// Where it stops, when something is damaged or missing.
    stopped: Option<String>,
}

/// The data folder to continue with: the one whose log would have won an election.
fn best<'a>(found: &[&'a SurvivingMember]) -> Option<&'a SurvivingMember> {
    found.iter().copied().max_by_key(|left| (left.last.1, left.last.0))
}

/// What may be missing after going on with the best of `found`, in sentences.
pub fn loss(found: &[&SurvivingMember], archived: Option<&BackupReach>) -> String {
    let Some(best) = best(found) else { return String::new() };
    let (last, term) = best.last;
    let votes = found.iter().filter(|left| best.voters.contains(&left.member)).count();
    let lost_voters = best.voters.len() - votes.min(best.voters.len());
    let tail = match best.applied < last {
        true => {
            format!(
                "; entries {} to {last} were not known to be committed on this member and are also kept",
                best.applied + 1
            )
        }
        false => String::new(),
    };
    let kept = format!("kept: everything up to log index {last} (term {term}){tail}");
    if !best.left_out.is_empty() {
        let (from, to) = (best.left_out.start(), best.left_out.end());
        return format!(
            "{kept}\nlost: entries {from} to {to}, and later ones that only other members have; they were acknowledged \
             only if a member has applied entry {from}"
        );
    }
    if lost_voters < best.quorum() {
        return format!(
            "{kept}\nlost: no acknowledged write. {lost_voters} of {} voters are missing, fewer than the {} needed to \
             acknowledge a write, so every acknowledged write is in one of these directories, and this one has the \
             newest log",
            best.voters.len(),
            best.quorum()
        );
    }
    let risk = match archived {
        Some(archive) if archive.index > last => format!(
            "certainly lost if you continue with this directory: entries {} to {} ({} of them), which are in the \
             backup. Restore the backup instead: hsraft snapshot restore. Possibly also lost: writes acknowledged \
             after log index {} ({})",
            last + 1,
            archive.index,
            archive.index - last,
            archive.index,
            archive.at
        ),
        Some(archive) => format!(
            "possibly lost: only writes acknowledged after log index {last} (last change here {}) without any of these \
             members. The backup ends at {} ({}) and contains nothing newer",
            best.state.now(),
            archive.index,
            archive.at
        ),
        None => format!(
            "possibly lost: writes that the other {lost_voters} voters acknowledged after log index {last} (last \
             change here {}) without these members; to find out how many, add more data directories (--survivor) or \
             the backups (--backup)",
            best.state.now()
        ),
    };
    let damage = archived.and_then(|archive| archive.stopped.as_ref());
    let damage = damage.map_or_else(String::new, |why| format!("\nthe backup ends there because {why}"));
    format!("{kept}\n{risk}{damage}")
}

async fn look_at_backups(
    target: &str,
    cluster: &str,
    output: &Output,
    world: &World,
) -> Result<Option<BackupReach>, Problem> {
    let mut best: Option<BackupReach> = None;
    for repository in Location::named(target, world)?.require_repositories(world).await? {
        match raft::backup::replay(&repository, None, ReplayStart::Newest).await {
            Ok(done) if done.head.cluster_id == cluster => {
                let index = done.state.revision().0;
                if best.as_ref().is_none_or(|best| best.index < index) {
                    best = Some(BackupReach {
                        repository: repository.name(),
                        index,
                        at: done.state.now(),
                        stopped: done.stopped,
                    });
                }
            }
            Ok(_) => output.notice(&format!("{} belongs to another cluster", repository.name())),
            Err(error) => output.notice(&failed(error).to_string()),
        }
    }
    Ok(best)
}

/// `recover plan`.
pub async fn plan(
    folders: &[PathBuf],
    backup: Option<&str>,
    before: Option<u64>,
    output: &Output,
    world: &World,
) -> Result<i32, Problem> {
    let mut found = Vec::new();
    for folder in folders {
        match raft::backup::inspect_folder_before(folder, None, before, world).await {
            Ok(left) => found.push(left),
            Err(error) => output.notice(&format!("{}: {error}", folder.display())),
        }
    }
    let found: Vec<&SurvivingMember> = found.iter().collect();
    let Some(best) = best(&found) else {
        return Err(Problem::of(
            &codes::RECOVER_FOLDERS,
            "none of the directories can be used; restore a backup: hsraft snapshot restore",
        ));
    };
    if found.iter().any(|left| left.cluster_id != best.cluster_id) {
        return Err(Problem::of(&codes::RECOVER_FOLDERS, "the directories belong to different clusters"));
    }
    let archived = match backup {
        Some(target) => look_at_backups(target, &best.cluster_id, output, world).await?,
        None => None,
    };
    let mut text = table(&found, world);
    if let Some(archive) = &archived {
        text += &format!(
            "\nbackup {}: up to log index {}, last change {}\n",
            archive.repository, archive.index, archive.at
        );
    }
    let (here, of) = (found.iter().filter(|left| best.voters.contains(&left.member)).count(), best.voters.len());
    let certain = found.iter().map(|left| left.applied).chain(archived.iter().map(|archive| archive.index)).max();
    let loss = loss(&found, archived.as_ref());
    if here >= best.quorum() {
        text += &format!(
            "\n{here} of {of} voters are here: that is a majority, and nothing is lost. Do not force a new cluster; \
             start these members on hosts that can reach each other.\n"
        );
    } else {
        text += &format!(
            "\ncontinue with {} ({})\n{loss}\ncertainly committed: up to {}\n\n  hsraft recover --force-new-cluster \
             --data-dir {}{} --expect-last-log {} --acknowledge-data-loss\n",
            best.name,
            best.folder.display(),
            certain.unwrap_or_default(),
            best.folder.display(),
            before.map(|index| format!(" --before {index}")).unwrap_or_default(),
            best.last.0
        );
    }
    let facts: Vec<Value> = found
        .iter()
        .map(|left| {
            json!({
                "member": left.name, "id": left.member.0, "folder": left.folder, "last_log": left.last.0,
                "term": left.last.1, "applied": left.applied, "best": left.member == best.member,
                "backup_index": archived.as_ref().map(|archive| archive.index),
                "loss": if here >= best.quorum() { "nothing" } else { loss.as_str() },
            })
        })
        .collect();
    output.show_native(&facts, || text)?;
    Ok(exit::OK)
}

fn table(found: &[&SurvivingMember], world: &World) -> String {
    let age = |left: &SurvivingMember| span(world.clock.now_ms().saturating_sub(left.state.now().0));
    let mut table = Table::new(["Member", "Directory", "Last log", "Term", "Applied", "Last change", "Users", "Nodes"]);
    for left in found {
        table.row([
            format!("{} ({})", left.name, left.member),
            left.folder.display().to_string(),
            left.last.0.to_string(),
            left.last.1.to_string(),
            left.applied.to_string(),
            format!("{} ago", age(left)),
            left.state.users().len().to_string(),
            left.state.nodes().len().to_string(),
        ]);
    }
    table.render()
}
