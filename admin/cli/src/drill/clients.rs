//! isolated-member, vanished-host: how long the tailnet's own clients take to leave a member that is of no use.
//!
//! A client has moved when the rest of the cluster knows its new map stream, which begins with a current map.

use std::time::Duration;

use api::cluster::ClusterStatus;
use resilience::Through;
use serde_json::json;
use tokio::time::Instant;

use super::{catalogue::FaultAction, criteria::Abort, run::Run};

const CHECK_EVERY: Duration = Duration::from_millis(200);
const PROGRESS_EVERY: Duration = Duration::from_secs(10);

pub async fn lose_member(run: &mut Run<'_>, repeat: u32) -> Result<(), Abort> {
    let status = run.stage.status().await.ok_or_else(|| Abort::Failed("there is no leader".into()))?;
    let busiest = status.members.iter().filter(|member| member.nodes > 0).max_by_key(|member| member.nodes);
    let Some((target, clients)) = busiest.and_then(|member| Some((run.stage.index_of(&member.name)?, member.nodes)))
    else {
        return Err(Abort::Failed(
            "no client is connected, so there is nothing to measure; connect one with tailscale up".into(),
        ));
    };
    let name = run.names[target].clone();
    let elsewhere = |status: &ClusterStatus| -> u64 {
        status.members.iter().filter(|member| member.name != name).map(|member| member.nodes).sum()
    };
    let (before, hold) = (elsewhere(&status), run.settings.hold);
    let vanishes = run.drill.act == FaultAction::VanishHost;
    let (kind, what) = if vanishes { ("vanish", "host vanished") } else { ("cut", "isolated from all members") };
    run.stage.inject(target, json!({ "kind": kind, "forMs": hold.as_millis() as u64 })).await?;
    let since = run.injected(target, repeat, &format!("{what}, with {clients} of the clients"));
    let (end, mut next_progress) = (Instant::now() + hold, Instant::now() + PROGRESS_EVERY);
    let (mut moved, mut half_at) = (0, None);
    while !have_all_moved(moved, clients) && Instant::now() < end {
        run.rest(CHECK_EVERY, Through::Except(target)).await?;
        let Ok(status) = run.stage.client_except(target).get("/api/v1/cluster/status").await else { continue };
        moved = elsewhere(&status).saturating_sub(before).min(clients);
        if moved * 2 >= clients {
            half_at.get_or_insert(run.log.now());
        }
        if Instant::now() >= next_progress {
            next_progress += PROGRESS_EVERY;
            run.output.notice(&format!("  {moved} of {clients} clients have moved"));
        }
    }
    let took = (run.log.now() - since) / 1000;
    let text = format!("{moved} of {clients} clients received a network map from another member after {took} ms");
    run.output.notice(&format!("  {text}"));
    run.watch.note("clients", text);
    run.value("clients", "count", clients);
    run.value_of("clients_half", "ms", half_at.map(|at| (at - since) / 1000));
    run.value_of("clients_back", "ms", have_all_moved(moved, clients).then_some(took));
    run.value("clients_left", "count", if have_all_moved(moved, clients) { 0 } else { clients - moved });
    if vanishes {
        let left = end.saturating_duration_since(Instant::now());
        run.output.notice(&format!("  {name} will be back in {} s", left.as_secs()));
        run.rest(left, Through::Except(target)).await?;
    }
    run.outcome(since, run.log.now(), Through::Except(target));
    run.heal(target, repeat).await
}

/// One client in a hundred may have disconnected for other reasons.
fn have_all_moved(moved: u64, clients: u64) -> bool {
    moved * 100 >= clients * 99
}
