//! A member that stays drained because `hsraft member restart` was killed undrains itself: other members wait for it before
//! they restart.

use std::{path::PathBuf, time::Duration};

use raft::{Cluster, restart};
use state_machine::Command;
use world::World;

const LOOK_EVERY: Duration = Duration::from_secs(3);

/// Watches as long as the member runs.
pub async fn run(cluster: Cluster, world: World, data_dir: PathBuf, by: String) {
    let mut states = cluster.watch();
    loop {
        let is_draining = states.borrow_and_update().member(cluster.me()).is_some_and(|member| member.draining);
        if !is_draining {
            if states.changed().await.is_err() {
                return;
            }
            continue;
        }
        match is_abandoned(&world, &data_dir) {
            Ok(false) => {}
            Ok(true) => go_back_to_work(&cluster, &world, &data_dir, &by).await,
            Err(error) => tracing::debug!(%error, "cannot read the restart lock"),
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// The lock is held for a moment only: another `hsraft member restart` shall find it free.
fn is_abandoned(world: &World, data_dir: &std::path::Path) -> std::io::Result<bool> {
    restart::abandoned(&*world.disk, data_dir).map(|left| left.is_some())
}

async fn go_back_to_work(cluster: &Cluster, world: &World, data_dir: &std::path::Path, by: &str) {
    // Not before it has caught up with the other members.
    if cluster.confirm().await.is_err() {
        return;
    }
    match cluster.propose(by, Command::SetMemberDraining { id: cluster.me(), draining: false }).await {
        Ok(_) => tracing::warn!("hsraft member restart was interrupted; this member is undrained"),
        Err(error) => return tracing::debug!(%error, "cannot undrain this member yet"),
    }
    let forgotten =
        restart::abandoned(&*world.disk, data_dir).and_then(|left| left.map_or(Ok(()), |left| left.forget()));
    if let Err(error) = forgotten {
        tracing::warn!(%error, "cannot remove the restart marker from the data directory");
    }
}
