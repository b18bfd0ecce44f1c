//! The clusters that a recovery or restore replaces: whether they still run, and the note that stops them.

use std::path::Path;

use api::{files, problem::Problem};
use cli::Output;
use raft::{
    World,
    backup::{BackupRepository, NOTE_FILE, Predecessors, ReplayResult, ReplayStart, Succession, TailnetKey, succeeds},
};
use state_machine::{State, codes};

use super::{Location, failed};
use crate::url_probe;

/// The backups of one cluster, up to their end.
pub struct Archive {
    pub repository: BackupRepository,
    pub end: ReplayResult,
}

impl Archive {
    /// Whether its cluster was restored or recovered from that of `state`, directly or not.
    pub fn succeeds(&self, state: &State) -> bool {
        succeeds(&self.end.state, &self.end.head.replaces, state)
    }
}

/// The backups of all clusters of one tailnet.
#[derive(Default)]
pub struct Archives {
    pub list: Vec<Archive>,
    /// Why one could not be read, which may be of this tailnet.
    pub problem: Option<Problem>,
}

impl Archives {
    pub async fn read(location: &Location, state: &State, world: &World) -> Archives {
        let mut archives = Archives::default();
        let repositories = location.repositories(world).await;
        for repository in repositories.map_err(|problem| archives.problem = Some(problem)).unwrap_or_default() {
            match raft::backup::replay(&repository, None, ReplayStart::Newest).await {
                Ok(end) => archives.list.push(Archive { repository, end }),
                Err(error) => archives.problem = Some(failed(error)),
            }
        }
        archives.keep_tailnet_of(state);
        archives
    }

    pub fn keep_tailnet_of(&mut self, state: &State) {
        self.list.retain(|it| it.end.state.tailnet_id() == state.tailnet_id() || it.succeeds(state));
    }

    /// That of the cluster of `state`, unless a successor has one.
    pub fn current(&self, state: &State) -> Option<&Archive> {
        let is_related = |it: &&Archive| it.end.state.cluster_id() == state.cluster_id() || it.succeeds(state);
        let is_current = |it: &&Archive| !self.list.iter().any(|other| other.succeeds(&it.end.state));
        self.list
            .iter()
            .filter(is_related)
            .filter(is_current)
            .max_by_key(|it| (it.end.state.now(), it.end.state.revision()))
    }

    /// All that is known here. Warns of a successor whose changes cannot be compared.
    pub async fn predecessors(&self, state: &State, key: Option<&TailnetKey>, output: &Output) -> Predecessors {
        let mut all = Predecessors::default();
        for Archive { repository, end } in &self.list {
            all.add_cluster(&end.state);
            let note = repository.note().await.ok().flatten();
            let Some(note) = note.zip(key).and_then(|(note, key)| Succession::open(&note, key, state)) else {
                continue;
            };
            let has_backups = self.list.iter().any(|it| it.end.state.cluster_id() == note.cluster_id);
            if !has_backups && note.cluster_id != state.cluster_id() {
                output.warn(&[format!(
                    "cluster {} was replaced at {} by cluster {}, whose backups are not in this location; that cluster \
                     is replaced too, and its changes are lost",
                    end.state.cluster_id(),
                    note.created_at,
                    note.cluster_id
                )]);
            }
            all.add_note(&note);
        }
        all
    }

    /// A failure does not undo the restore: the new cluster tries again.
    pub async fn leave_note(&self, note: Option<&[u8]>, output: &Output) {
        let Some(note) = note else {
            return output.notice("this is a rehearsal: the old cluster and its backups are not affected");
        };
        for Archive { repository, .. } in &self.list {
            let (name, written) = (repository.name(), repository.put_note(note.to_vec()).await);
            let file = Path::new(&name).join(NOTE_FILE);
            let written = written.map_err(|error| error.to_string()).and_then(|()| match files::exists(&file) {
                true => files::give_to_owner_of(Path::new(&name), &file).map_err(|error| error.to_string()),
                false => Ok(()),
            });
            if let Err(why) = written {
                output.warn(&[format!(
                    "cannot leave a note in {name}: {why}; old members stop only when they reach the new cluster, or \
                     once it has backups in that location"
                )]);
            }
        }
    }
}

/// Refuses a restore while the old cluster can accept writes. `states`: the last known one of each cluster.
pub async fn require_stopped(
    states: &[&State],
    key: &TailnetKey,
    replaces: &mut Predecessors,
    is_confirmed: bool,
    output: &Output,
    world: &World,
) -> Result<(), Problem> {
    let (mut members, mut have_quorum) = (std::collections::BTreeSet::new(), false);
    let asked = states.iter().map(|state| raft::backup::find_running_members(state, key, world));
    let url = states.first().map(|state| state.settings().server_url.as_str()).unwrap_or_default();
    let (answers, key_at_url) = tokio::join!(futures::future::join_all(asked), url_probe::noise_key_at(url));
    for running in answers {
        running.notes.iter().for_each(|note| replaces.add_note(note));
        members.extend(running.members);
        have_quorum |= running.have_quorum;
    }
    let is_served = key_at_url == Some(node::control::noise::public_key(key.noise_private()).to_string());
    let (sign, is_running) = match members.is_empty() {
        false => (format!("these members answer: {}", Vec::from_iter(members).join(", ")), have_quorum),
        // A firewall may hide the peer ports from this host.
        true if is_served => (format!("{url} answers with its Noise key"), true),
        true => return Ok(()),
    };
    if is_running && !is_confirmed {
        let text = format!(
            "the cluster of this backup is still running: {sign}; nothing was changed; for a test, pass --rehearsal"
        );
        return Err(Problem::of(&codes::RESTORE_CLUSTER_RUNS, text));
    }
    output.warn(&[format!(
        "the old cluster has not stopped: {sign}; its members will stop, and list the changes that only they have in \
         quarantine.txt"
    )]);
    Ok(())
}
