//! The task that looks for a successor or a fork outside the cluster, and tells the predecessors of this one.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures::future::join_all;
use state_machine::{Timestamp, mutants};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

use super::exchange::exchange;
use crate::{
    backup::{BackupError, BackupRepository, CurrentStorage, Lineage},
    transport::{connect::DialStep, hello::forked},
};

const LOOK_EVERY: Duration = Duration::from_secs(10);
/// The old addresses may pass to strangers. An old member that returns later still finds the note by itself.
const OFFERED_FOR: Duration = Duration::from_secs(30 * 24 * 3600);
/// Somebody may delete the old cluster's backups, and the note with them.
const NOTES_RENEWED_EVERY: Duration = Duration::from_secs(3600);

/// Runs as long as the member does. `place`: where its backups are.
pub async fn watch_for_successor(lineage: Arc<Lineage>, place: watch::Receiver<CurrentStorage>) {
    let mut successor = lineage.successor.subscribe();
    let found = async { successor.wait_for(Option::is_some).await.ok().and_then(|note| note.clone()) };
    let Some(note) = (tokio::select! { biased;
        note = found => note,
        never = watch_peers(&lineage) => match never {},
        never = watch_backups(&lineage, place) => match never {},
    }) else {
        return;
    };
    // The others may reach neither the successor nor the backups.
    let others =
        lineage.replica.others().into_iter().filter_map(|member| lineage.replica.dialer.book.advertised(member));
    offer(&lineage, others.filter(|_| !mutants::is_active("note-not-passed-on")).collect()).await;
    let why = note.verdict_on(&lineage.replica.published.freeze());
    lineage.replica.dialer.greeter.abandon(why);
}

async fn offer(lineage: &Lineage, addresses: BTreeSet<String>) {
    let answers =
        join_all(addresses.iter().map(|address| exchange(address, lineage.sealed_note(), &lineage.replica.world)))
            .await;
    answers.into_iter().flatten().for_each(|answer| drop(lineage.take_note(&answer.note)));
}

fn is_leader(lineage: &Lineage) -> bool {
    lineage.replica.leadership.borrow().leader == Some(lineage.replica.me)
}

async fn watch_peers(lineage: &Lineage) -> std::convert::Infallible {
    loop {
        // Something answers at a member's address, with a certificate of another cluster.
        let failures = lineage.replica.dialer.links.map(|link| link.failure.clone()).into_values().flatten();
        let mut addresses = BTreeSet::from_iter(failures.filter(|it| it.step == DialStep::Tls).map(|it| it.address));
        let now = Timestamp(lineage.replica.world.clock.now_ms());
        let note = lineage.own_note().filter(|note| is_leader(lineage) && now.since(note.created_at) < OFFERED_FOR);
        if let Some(note) = note.filter(|_| !mutants::is_active("note-not-offered")) {
            let state = lineage.replica.latest.borrow().clone();
            let is_own = |address: &String| state.active_members().any(|member| member.peer_address == *address);
            addresses.extend(note.replaces.addresses.iter().filter(|address| !is_own(address)).cloned());
        }
        if !lineage.is_rehearsal() {
            offer(lineage, addresses).await;
        }
        sleep(LOOK_EVERY).await;
    }
}

async fn watch_backups(lineage: &Lineage, place: watch::Receiver<CurrentStorage>) -> std::convert::Infallible {
    let (mut storage, mut renew_at) = (place, Instant::now());
    loop {
        let place = storage.borrow_and_update().clone().filter(|_| !lineage.is_rehearsal());
        let Some(place) = place else {
            if storage.changed().await.is_err() {
                return std::future::pending().await;
            }
            continue;
        };
        let repository_of =
            |cluster_id: &str| BackupRepository::new(place.clone(), cluster_id, lineage.replica.world.disk.clone());
        let own = repository_of(&lineage.replica.cluster_id);
        // The backup agent reports a location that fails.
        if let Err(error) = look_at(lineage, &own).await {
            tracing::debug!(%error, "cannot look for a successor in the backups");
        }
        if let Some(note) = lineage.own_note().filter(|_| is_leader(lineage) && Instant::now() >= renew_at) {
            let repositories = Vec::from_iter(note.replaces.cluster_ids.iter().map(|id| repository_of(id)));
            let results = join_all(repositories.iter().map(|repository| leave_note(lineage, repository))).await;
            match results.into_iter().collect() {
                Ok(()) => renew_at = Instant::now() + NOTES_RENEWED_EVERY,
                Err::<(), BackupError>(error) => tracing::debug!(%error, "cannot leave a note in the old backups"),
            }
        }
        sleep(LOOK_EVERY).await;
    }
}

async fn look_at(lineage: &Lineage, repository: &BackupRepository) -> Result<(), BackupError> {
    let Some(key) = lineage.tailnet_key().filter(|_| !mutants::is_active("backups-not-watched")) else { return Ok(()) };
    if let Some(note) = repository.note().await? {
        lineage.take_note(&note);
    }
    if let Some(history) = repository.head(&lineage.replica.cluster_id, &key).await? {
        let why = forked(&lineage.replica.latest.borrow(), &repository.name(), &history);
        why.into_iter().for_each(|why| lineage.replica.dialer.greeter.abandon(why));
    }
    Ok(())
}

async fn leave_note(lineage: &Lineage, repository: &BackupRepository) -> Result<(), BackupError> {
    let known = repository.note().await?.and_then(|bytes| lineage.take_note(&bytes));
    if known.as_ref() == lineage.own_note() || lineage.successor.borrow().is_some() {
        return Ok(());
    }
    repository.put_note(lineage.sealed_note()).await
}
