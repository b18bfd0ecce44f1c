//! A start waits until the data is at a level that this program serves, and tells people what it waits for.

use std::time::Duration;

use raft::Cluster;
use state_machine::{SERVING_LEVEL, State, codes};
use tokio::time::{sleep, timeout};
use tokio_util::task::TaskTracker;
use world::World;

use super::{StartError, startup::admin_socket};
use crate::{listen, net::ShutdownSignals, options::Options};

/// Members that were started together have raised the level within this time, and nobody needs to be told.
const QUIET_FOR: Duration = Duration::from_secs(5);
/// For the request that has raised the level: it still appoints the administrators.
const REQUESTS_END_WITHIN: Duration = Duration::from_secs(30);

pub(super) async fn wait(cluster: &Cluster, options: &Options, world: &World) -> Result<(), StartError> {
    let can_serve = |state: &State| state.feature_level() >= SERVING_LEVEL;
    let (mut states, mut before) = (cluster.watch(), cluster.latest());
    if can_serve(&before) {
        return Ok(());
    }
    let (tasks, closing) = (TaskTracker::new(), ShutdownSignals::default());
    let _cut = closing.cut.clone().drop_guard();
    if let Some(listener) = admin_socket(options, world).await? {
        let api = admin::router_until_raised(cluster.clone());
        tasks.spawn(listen::local(listener, api, options.limits, tasks.clone(), closing.clone()));
    }
    let raised = async {
        while states.changed().await.is_ok() {
            let state = states.borrow_and_update().clone();
            if can_serve(&state) {
                return;
            }
            before = state;
        }
        // The reason why Raft has stopped follows.
        std::future::pending().await
    };
    let failure = tokio::select! { biased;
        why = cluster.fatal() => Some(why),
        () = raised => None,
        never = report(cluster, options) => match never {},
    };
    closing.stop.cancel();
    tasks.close();
    _ = timeout(REQUESTS_END_WITHIN, tasks.wait()).await;
    if let Some(why) = failure {
        cluster.shutdown().await;
        return Err(raft::StartError::from(why).into());
    }
    // A new member only replays the raise with the rest of the log.
    if before.member(cluster.me()).is_some() {
        tracing::warn!(from = before.feature_level(), to = SERVING_LEVEL, "the feature level was raised");
        for loss in before.policy_in_force().iter().flat_map(|policy| before.describe_upgrade_losses(policy)) {
            tracing::warn!("unless someone has chosen otherwise: {loss}");
        }
    }
    Ok(())
}

async fn report(cluster: &Cluster, options: &Options) -> std::convert::Infallible {
    sleep(QUIET_FOR).await;
    // Otherwise `systemctl start` would not return, and whoever starts the members one by one would never reach the next.
    options.service_manager.ready();
    let mut obstacles = cluster.raise_obstacle();
    loop {
        let text = format!("this member does not serve yet: {}", *obstacles.borrow_and_update());
        tracing::error!(code = %codes::RAISE_PENDING, "{text}");
        options.service_manager.set_status(&text);
        obstacles.changed().await.expect("the cluster has the sender");
    }
}
