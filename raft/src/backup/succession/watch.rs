//! The task that looks for a successor or a fork outside the cluster, and tells the predecessors of this one.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures::future::join_all;
use state_machine::{Timestamp, mutants};
use tokio::time::{Instant, sleep};
use world::ObjectStorage;

use super::exchange::exchange;
use crate::{
    backup::{BackupError, BackupRepository},
    member::core::MemberCore,
    transport::{connect::DialStep, hello::forked},
};

const LOOK_EVERY: Duration = Duration::from_secs(10);
/// The old addresses may pass to strangers. An old member that returns later still finds the note by itself.
const OFFERED_FOR: Duration = Duration::from_secs(30 * 24 * 3600);
/// Somebody may delete the old cluster's backups, and the note with them.
const NOTES_RENEWED_EVERY: Duration = Duration::from_secs(3600);

/// Runs as long as the member does. `place`: where its backups are.
pub async fn watch_for_successor(core: Arc<MemberCore>, place: Option<Arc<dyn ObjectStorage>>) {
    let mut successor = core.successor.subscribe();
    let found = async { successor.wait_for(Option::is_some).await.ok().and_then(|note| note.clone()) };
    let Some(note) = (tokio::select! { biased;
        note = found => note,
        never = watch_peers(&core) => match never {},
        never = watch_backups(&core, place) => match never {},
    }) else {
        return;
    };
    // The others may reach neither the successor nor the backups.
    let others = core.others().into_iter().filter_map(|member| core.dialer.book.advertised(member));
    offer(&core, others.filter(|_| !mutants::is_active("note-not-passed-on")).collect()).await;
    let why = note.verdict_on(&core.latest.borrow().clone());
    core.dialer.greeter.abandon(why);
}

async fn offer(core: &MemberCore, addresses: BTreeSet<String>) {
    let answers = join_all(addresses.iter().map(|address| exchange(address, core.sealed_note(), &core.world))).await;
    answers.into_iter().flatten().for_each(|answer| drop(core.take_note(&answer.note)));
}

fn is_leader(core: &MemberCore) -> bool {
    core.leadership.borrow().leader == Some(core.me)
}

async fn watch_peers(core: &MemberCore) -> std::convert::Infallible {
    loop {
        // Something answers at a member's address, with a certificate of another cluster.
        let failures = core.dialer.links.map(|link| link.failure.clone()).into_values().flatten();
        let mut addresses = BTreeSet::from_iter(failures.filter(|it| it.step == DialStep::Tls).map(|it| it.address));
        let now = Timestamp(core.world.clock.now_ms());
        let note = core.own_note().filter(|note| is_leader(core) && now.since(note.created_at) < OFFERED_FOR);
        if let Some(note) = note.filter(|_| !mutants::is_active("note-not-offered")) {
            let state = core.latest.borrow().clone();
            let is_own = |address: &String| state.active_members().any(|member| member.peer_address == *address);
            addresses.extend(note.replaces.addresses.iter().filter(|address| !is_own(address)).cloned());
        }
        if !core.is_rehearsal() {
            offer(core, addresses).await;
        }
        sleep(LOOK_EVERY).await;
    }
}

async fn watch_backups(core: &MemberCore, place: Option<Arc<dyn ObjectStorage>>) -> std::convert::Infallible {
    let Some(place) = place.filter(|_| !core.is_rehearsal()) else { return std::future::pending().await };
    let repository_of = |cluster_id: &str| BackupRepository::new(place.clone(), cluster_id, core.world.disk.clone());
    let (own, mut renew_at) = (repository_of(&core.cluster_id), Instant::now());
    loop {
        // The backup agent reports a location that fails.
        if let Err(error) = look_at(core, &own).await {
            tracing::debug!(%error, "cannot look for a successor in the backups");
        }
        if let Some(note) = core.own_note().filter(|_| is_leader(core) && Instant::now() >= renew_at) {
            let repositories = Vec::from_iter(note.replaces.cluster_ids.iter().map(|id| repository_of(id)));
            let results = join_all(repositories.iter().map(|repository| leave_note(core, repository))).await;
            match results.into_iter().collect() {
                Ok(()) => renew_at = Instant::now() + NOTES_RENEWED_EVERY,
                Err::<(), BackupError>(error) => tracing::debug!(%error, "cannot leave a note in the old backups"),
            }
        }
        sleep(LOOK_EVERY).await;
    }
}

async fn look_at(core: &MemberCore, repository: &BackupRepository) -> Result<(), BackupError> {
    let Some(key) = core.tailnet_key().filter(|_| !mutants::is_active("backups-not-watched")) else { return Ok(()) };
    if let Some(note) = repository.note().await? {
        core.take_note(&note);
    }
    if let Some(history) = repository.head(&core.cluster_id, &key).await? {
        let why = forked(&core.latest.borrow(), &repository.name(), &history);
        why.into_iter().for_each(|why| core.dialer.greeter.abandon(why));
    }
    Ok(())
}

async fn leave_note(core: &MemberCore, repository: &BackupRepository) -> Result<(), BackupError> {
    let known = repository.note().await?.and_then(|bytes| core.take_note(&bytes));
    if known.as_ref() == core.own_note() || core.successor.borrow().is_some() {
        return Ok(());
    }
    repository.put_note(core.sealed_note()).await
}
