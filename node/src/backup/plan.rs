//! `recover plan`: compares the remaining data folders, recommends one and states what may be lost.

use std::path::PathBuf;

use api::problem::{Problem, exit};
use cli::{
    GlobalOptions, Output,
    table::{Table, span},
};
use raft::{World, backup::SurvivingMember};
use serde_json::{Value, json};
use state_machine::{State, codes, counted, shell_word};

use super::{
    Location,
    predecessors::{Archive, Archives},
};

/// Of each source; the rest is counted.
const LOST_CHANGES_SHOWN: usize = 50;

/// What is left of a cluster.
pub struct Comparison<'a> {
    /// The directories that continue the original log.
    originals: Vec<&'a SurvivingMember>,
    /// Those that were started from an old copy, with the first index that only they have.
    copies: Vec<(&'a SurvivingMember, u64)>,
    /// The one whose log would have won an election.
    best: &'a SurvivingMember,
    archive: Option<&'a Archive>,
}

/// The first index of a log that was continued from an old copy, if the other directory shows that.
fn fork_index(left: &SurvivingMember, other: &SurvivingMember) -> Option<u64> {
    match left.committed.fork_from(&other.committed) {
        Some(fork) => fork.is_copy.then_some(fork.index),
        // The leader of that term must have had all that the other has committed.
        None if left.last.1 >= other.term => Some(left.state.log_history().fork_from(&other.committed)?.index),
        None => None,
    }
}

fn lost_changes(state: &State, from: u64) -> String {
    let rows = state.audit_entries_from(from);
    let lines = rows.iter().take(LOST_CHANGES_SHOWN).map(|row| format!("\n  {}", state.summarize(row)));
    let more = rows.len().checked_sub(LOST_CHANGES_SHOWN).filter(|more| *more > 0);
    lines.chain(more.map(|more| format!("\n  and {}", counted(more, "later change")))).collect()
}

impl<'a> Comparison<'a> {
    /// None without a directory.
    pub fn new(found: &[&'a SurvivingMember], archives: &'a Archives) -> Option<Comparison<'a>> {
        let as_copy =
            |left: &&'a SurvivingMember| Some((*left, found.iter().filter_map(|it| fork_index(left, it)).min()?));
        let copies = Vec::from_iter(found.iter().filter_map(as_copy));
        let originals = Vec::from_iter(found.iter().copied().filter(|left| as_copy(left).is_none()));
        let best = originals.iter().copied().max_by_key(|left| (left.last.1, left.last.0))?;
        Some(Comparison { originals, copies, best, archive: archives.current(&best.state) })
    }

    fn voters_here(&self) -> usize {
        let members = self.originals.iter().map(|left| left.member).filter(|id| self.best.voters.contains(id));
        members.collect::<std::collections::BTreeSet<_>>().len()
    }

    /// The backup and its first entry that the best directory lacks. All entries of a backup were committed.
    fn only_in_backup(&self) -> Option<(&'a Archive, u64)> {
        let (archive, best) = (self.archive?, self.best);
        let after_end = archive.succeeds(&best.state).then(|| archive.end.state.revision().0 + 1);
        Some((archive, best.first_missing_of(&archive.end).or(after_end)?))
    }

    /// The backup, unless the directory has all of it, or a copy has written it.
    fn better_backup(&self) -> Option<&'a Archive> {
        let (archive, _) = self.only_in_backup().filter(|_| self.best.left_out.is_empty())?;
        let fork = self.best.committed.fork_from(&archive.end.state.log_history());
        (archive.succeeds(&self.best.state) || fork.is_none_or(|fork| fork.is_copy)).then_some(archive)
    }

    /// What continuing with the best directory loses, in sentences.
    pub fn loss(&self) -> String {
        let (best, (last, term)) = (self.best, self.best.last);
        let mut text = format!("kept: everything up to log index {last} (term {term})");
        if best.applied < last {
            let first = best.applied + 1;
            text +=
                &format!("; entries {first} to {last} were not known to be committed on this member and are also kept");
        }
        for (copy, from) in &self.copies {
            text += &format!(
                "\nlost: entries {from} to {} of {}, which was started from an old copy{}",
                copy.last.0,
                copy.name,
                lost_changes(&copy.state, *from)
            );
        }
        text += &format!("\n{}", self.risk());
        if let Some(why) = self.archive.and_then(|archive| archive.end.stopped.as_ref()) {
            text += &format!("\nthe backup ends there because {why}");
        }
        text
    }

    fn risk(&self) -> String {
        let (best, last) = (self.best, self.best.last.0);
        if !best.left_out.is_empty() {
            let (from, to) = (best.left_out.start(), best.left_out.end());
            return format!(
                "lost: entries {from} to {to}, and later ones that only other members have; they were acknowledged only \
                 if a member has applied entry {from}"
            );
        }
        if let Some((Archive { end, .. }, first)) = self.only_in_backup() {
            let (index, at) = (end.state.revision().0, end.state.now());
            let origin = match (end.state.cluster_id(), self.better_backup()) {
                (id, _) if id != best.cluster_id => format!(" of cluster {id}, which has replaced this one"),
                (_, Some(_)) => ". Restore the backup instead: hsraft backup restore".to_owned(),
                (_, None) => ", where a member wrote them that was started from an old copy".to_owned(),
            };
            return format!(
                "certainly lost if you continue with this directory: entries {first} to {index} ({} of them), which are \
                 in the backup{origin}. Possibly also lost: writes acknowledged after log index {index} ({at}){}",
                index + 1 - first,
                lost_changes(&end.state, first)
            );
        }
        let missing = best.voters.len() - self.voters_here();
        match self.archive {
            _ if missing < best.quorum() => format!(
                "lost: no acknowledged write. {missing} of {} voters are missing, fewer than the {} needed to acknowledge \
                 a write, so every acknowledged write is in one of these directories, and this one has the newest log",
                best.voters.len(),
                best.quorum()
            ),
            Some(Archive { end, .. }) => format!(
                "possibly lost: only writes acknowledged after log index {last} (last change here {}) without any of \
                 these members. The backup ends at {} ({}) and contains nothing newer",
                best.state.now(),
                end.state.revision(),
                end.state.now()
            ),
            None => format!(
                "possibly lost: writes that the other {missing} voters acknowledged after log index {last} (last change \
                 here {}) without these members; to find out how many, add more data directories (--survivor) or the \
                 backups (--backup)",
                best.state.now()
            ),
        }
    }

    /// What restoring the backup loses: acknowledged writes that only a directory has.
    fn loss_of_restore(&self, archive: &Archive) -> String {
        let archived = archive.end.state.log_history();
        let directories = self.originals.iter().chain(self.copies.iter().map(|(copy, _)| copy));
        let lines = directories.filter_map(|left| {
            let from = left.committed.first_missing_in(&archived)?;
            let changes = lost_changes(&left.state, from);
            Some(format!("\nlost by the restore: entries {from} to {} of {}{changes}", left.last.0, left.name))
        });
        lines.collect()
    }

    /// The only thing to do next, by its name in the JSON output, and the advice. `flags`: for `recover`.
    fn recommendation(&self, flags: &str) -> (&'static str, String) {
        let (best, here) = (self.best, self.voters_here());
        let folder = shell_word(&best.folder.to_string_lossy()).to_string();
        if let Some(archive) = self.better_backup() {
            let unless = match archive.succeeds(&best.state) {
                true => format!(
                    "if cluster {} still runs, set the data aside and join it; otherwise ",
                    archive.end.head.cluster_id
                ),
                false => String::new(),
            };
            let advice = format!(
                "{unless}restore the backup: it has acknowledged writes that {} lacks\n{}{}\n\nwrite the recovery key \
                 to key.txt, then run:\n\n  hsraft member data set-aside --data-dir {folder}\n  hsraft backup restore {} \
                 --data-dir {folder} --name {} --recovery-key-file key.txt",
                best.name,
                self.risk(),
                self.loss_of_restore(archive),
                shell_word(&archive.repository.name()),
                best.name
            );
            return ("restore", advice);
        }
        if here >= best.quorum() {
            let lost = if self.copies.is_empty() { "nothing is lost" } else { "only what the copies wrote is lost" };
            let advice = format!(
                "{here} of {} voters are here: that is a majority, and {lost}. Do not force a new cluster; start these \
                 members on hosts that can reach each other.",
                best.voters.len()
            );
            return ("start", advice);
        }
        let applied = self.originals.iter().map(|left| left.applied);
        let certain = applied.chain(self.archive.map(|archive| archive.end.state.revision().0)).max();
        let advice = format!(
            "continue with {} ({})\n{}\ncertainly committed: up to {}\n\n  hsraft cluster recover --force-new-cluster \
             --data-dir {folder}{flags} --expect-last-log {} --acknowledge-data-loss",
            best.name,
            best.folder.display(),
            self.loss(),
            certain.unwrap_or_default(),
            best.last.0
        );
        ("recover", advice)
    }
}

/// The backups of this tailnet: in the named location, or else in the configured one, if there is any.
pub async fn read_archives(
    named: Option<&str>,
    state: &State,
    global: &GlobalOptions,
    output: &Output,
    world: &World,
) -> Result<Archives, Problem> {
    let location = match Location::named_or_configured(named, global, world) {
        Ok(location) => location,
        Err(problem) => return named.map_or(Ok(Archives::default()), |_| Err(problem)),
    };
    if named.is_some() {
        location.require_repositories(world).await?;
    }
    let archives = Archives::read(&location, state, world).await;
    match &archives.problem {
        Some(problem) => output.notice(&problem.to_string()),
        None if archives.list.is_empty() => output.notice(&format!("{} has no backups of this cluster", location.name)),
        None => {}
    }
    archives.list.iter().for_each(|archive| output.warn(archive.end.other_history.as_slice()));
    Ok(archives)
}

/// `recover plan`.
pub async fn plan(
    folders: &[PathBuf],
    backup: Option<&str>,
    before: Option<u64>,
    global: &GlobalOptions,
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
    let unusable = || {
        let text = "none of the directories can be used; restore a backup: hsraft backup restore";
        Problem::of(&codes::RECOVER_FOLDERS, text)
    };
    let first = found.first().ok_or_else(unusable)?;
    if found.iter().any(|left| left.cluster_id != first.cluster_id) {
        return Err(Problem::of(&codes::RECOVER_FOLDERS, "the directories belong to different clusters"));
    }
    let archives = read_archives(backup, &first.state, global, output, world).await?;
    let comparison = Comparison::new(&found, &archives).ok_or_else(unusable)?;
    let mut text = table(&found, world);
    if let Some(Archive { repository, end }) = comparison.archive {
        let (name, index, at) = (repository.name(), end.state.revision(), end.state.now());
        text += &format!("\nbackup {name}: up to log index {index}, last change {at}\n");
    }
    let flags = [backup.map(|it| format!(" --backup {}", shell_word(it))), before.map(|it| format!(" --before {it}"))];
    let (action, advice) = comparison.recommendation(&flags.into_iter().flatten().collect::<String>());
    let loss = if action == "start" && comparison.copies.is_empty() { "nothing".to_owned() } else { comparison.loss() };
    let facts = Vec::<Value>::from_iter(found.iter().map(|left| {
        json!({
            "member": left.name, "id": left.member.0, "folder": left.folder, "last_log": left.last.0,
            "term": left.last.1, "applied": left.applied, "best": left.folder == comparison.best.folder,
            "backup_index": comparison.archive.map(|archive| archive.end.state.revision().0),
            "loss": loss, "recommended": action,
        })
    }));
    output.show_native(&facts, || format!("{text}\n{advice}\n"))?;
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
