//! node-replace: a member that lost its disk is replaced by an empty one, in a lab cluster.

use std::time::Duration;

use api::{
    client::{Client, Target},
    cluster::{MemberList, NewJoinToken},
    files,
    problem::Problem,
};
use resilience::{OperationKind, Through};
use serde_json::json;
use tokio::time::Instant;

use state_machine::codes;

use super::{criteria::Abort, run::Run};
use crate::lab::process::{self, StartMode};

/// A lost member must have been silent for a while before another can replace it.
const SILENT: Duration = Duration::from_secs(12);
/// Goal R8.
const TIMEOUT: Duration = Duration::from_secs(180);

pub async fn replace(run: &mut Run<'_>, target: usize, repeat: u32) -> Result<(), Abort> {
    let place = run
        .stage
        .place(target)
        .ok_or_else(|| Abort::Failed("this drill requires a lab cluster: pass --lab DIR".into()))?;
    let name = run.stage.members[target].name.clone();
    process::kill(&place)?;
    let since = run.injected(target, repeat, "process killed and data directory deleted");
    if !process::ended(&place, Duration::from_secs(5)).await {
        return Err(Abort::Failed(format!("{name} was killed but is still running")));
    }
    files::remove_all(&place.data)
        .map_err(|error| Problem::of(&codes::FILE_UNWRITABLE, format!("{}: {error}", place.data.display())))?;
    run.rest(SILENT, Through::Except(target)).await?;

    let other = run
        .stage
        .place((target + 1) % run.names.len())
        .ok_or_else(|| Abort::Failed("the lab has no other member".into()))?;
    let token: NewJoinToken = Client::new(Target::Socket(other.socket), super::target::TIMEOUT)
        .post("/api/v1/cluster/tokens", json!({ "name": name, "ttlSecs": 600 }))
        .await?;
    let address = token.addresses.iter().find(|address| **address != run.stage.members[target].peer_address);
    let address = address.cloned().ok_or_else(|| Abort::Failed("there is no running member to join through".into()))?;
    let joining = run.log.now();
    run.watch.note("joins", format!("#{repeat} joining an empty {name} through {address}"));
    process::start(&place, StartMode::Replace { address, token: token.token, name: name.clone() })?;
    let begun = Instant::now();
    loop {
        let members = run.stage.client_except(target).get::<MemberList>("/api/v1/cluster/members").await;
        let votes = members.is_ok_and(|reply| {
            reply
                .members
                .iter()
                .any(|one| one.name == name && one.role == "voter" && one.id != run.stage.members[target].id)
        });
        if votes {
            break;
        }
        run.check(Through::Except(target), None)?;
        if begun.elapsed() > TIMEOUT {
            return Err(Abort::Failed(format!(
                "the new {name} is not a voter after {} s; check its log: {}",
                TIMEOUT.as_secs(),
                place.log.display()
            )));
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let took = (run.log.now() - joining) / 1000;
    run.value("voter_again", "ms", took);
    let others = Through::Except(target);
    let failed = resilience::failures(&run.log.operations(), OperationKind::Write, others, since, run.log.now()).0;
    run.value("write_errors", "count", failed);
    run.watch.note("recovered", format!("#{repeat} the new {name} became a voter {took} ms after it started to join"));
    run.output.notice(&format!("  the new {name} became a voter after {took} ms"));
    match run.stage.well(run.settings.time_limit).await {
        Some(_) => Ok(()),
        None => Err(Abort::Failed("the cluster is not healthy with its new member".into())),
    }
}
