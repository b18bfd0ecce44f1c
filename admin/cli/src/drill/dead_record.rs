//! dns-dead-record: a client's address list begins with an unused address. As Tailscale's clients do, it tries the next
//! one 300 ms later and writes through the first member that replies.

use std::time::Duration;

use api::client::{Client, RemoteMember, Target, Trust};
use futures::{StreamExt, stream::FuturesUnordered};
use resilience::Through;
use serde_json::Value;

use super::{canary, criteria::Abort, run::Run, target::TIMEOUT};

/// dnscache.go, fallbackDelay.
const NEXT_AFTER: Duration = Duration::from_millis(300);
/// TEST-NET-1 (RFC 5737): an address no host has, so that packets to it vanish.
const NOBODY: &str = "192.0.2.1";
/// Connections a repeat.
const TRIES: u32 = 10;

pub async fn race(run: &mut Run<'_>, repeat: u32) -> Result<(), Abort> {
    run.announce(format!("#{repeat} {TRIES} clients whose first address is dead"));
    for attempt in 0..TRIES {
        let begun = run.log.now();
        let first = attempt as usize % run.stage.members.len();
        let mut dead = run.stage.members[first].url.clone();
        if dead.set_host(Some(NOBODY)).is_err() {
            return Err(Abort::Failed(format!("{dead} contains no host to replace")));
        }
        let target = RemoteMember { url: dead, api_key: String::new(), trust: Trust::System };
        let nobody = (usize::MAX, Client::new(Target::Remote(target), TIMEOUT));
        let others = (0..run.stage.members.len()).map(|offset| {
            let index = (first + offset) % run.stage.members.len();
            (index, run.stage.members[index].canary.unconnected())
        });
        let mut racing: FuturesUnordered<_> = std::iter::once(nobody)
            .chain(others)
            .enumerate()
            .map(|(place, (index, client))| async move {
                tokio::time::sleep(NEXT_AFTER * place as u32).await;
                client.get::<Value>("/api/v1/cluster/drill").await.map(|_| index)
            })
            .collect();
        let mut winner = None;
        while let Some(answered) = racing.next().await {
            if let Ok(index) = answered {
                winner = Some(index);
                break;
            }
        }
        drop(racing);
        let Some(winner) = winner.filter(|index| *index < run.stage.members.len()) else {
            return Err(Abort::Failed("no member responded to a client with one dead address".into()));
        };
        canary::write(&run.stage.members[winner].canary, &run.stage.id, u32::MAX, repeat * TRIES + attempt).await?;
        let took = (run.log.now() - begun) / 1000;
        run.value("connect", "ms", took);
        run.check(Through::Any, None)?;
    }
    run.watch.note("recovered", format!("#{repeat} all clients were served"));
    Ok(())
}
