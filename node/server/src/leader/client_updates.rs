//! The leader's task for automatic updates: it asks the clients that the state names, one after the other.

use std::time::Duration;

use raft::{ClientQuestion, Cluster};
use state_machine::{Command, NodeId, Outcome, Timestamp};
use tokio::time::sleep;
use world::World;

use crate::control::live_questions;

const CHECK_EVERY: Duration = Duration::from_secs(10);
/// Clients that refuse make room at once, and must not fill the log.
const BETWEEN_REQUESTS: Duration = Duration::from_secs(1);

pub async fn run(cluster: Cluster, world: World, name: String) {
    loop {
        let now = Timestamp(world.clock.now_ms());
        let next = cluster.is_leader().then(|| cluster.latest().next_client_update(now)).flatten();
        let has_asked = match next {
            Some(node) => update(&cluster, &world, &name, node).await.is_some(),
            None => false,
        };
        sleep(if has_asked { BETWEEN_REQUESTS } else { CHECK_EVERY }).await;
    }
}

async fn update(cluster: &Cluster, world: &World, by: &str, node: NodeId) -> Option<()> {
    let begun = cluster.propose(by, Command::BeginClientUpdate { node, is_automatic: true }).await.ok()?;
    let Ok(Outcome::Changed(at)) = begun.answer else { return None };
    let question = ClientQuestion::Update { force: false };
    let body = live_questions::ask(cluster.clone(), world.entropy.u64(), node, question).await;
    let answer = api::updates::read_answer(body.as_deref());
    tracing::info!(%node, ?answer, "asked a client to update itself");
    cluster.propose(by, Command::FinishClientUpdate { node, requested_at: Timestamp(at), answer }).await.ok().map(drop)
}
