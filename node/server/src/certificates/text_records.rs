//! The leader sends new and expired TXT records to the external DNS server.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use prometheus::IntCounter;
use raft::Cluster;
use state_machine::{Command, State, TextRecord, Timestamp, findings};
use tokio::{task::JoinSet, time::Instant};
use world::World;

use crate::{
    certificates::cert_dns::{
        propagation,
        update::{self, RecordChange},
    },
    options::DnsUpdate,
    process::task::{RETRY, now},
};

/// A node waits for some seconds ([`crate::control`]), so the second attempt comes soon.
const FIRST_AGAIN: Duration = Duration::from_secs(1);
const LAST_AGAIN: Duration = Duration::from_secs(60);
/// Nothing is due: look at the clock.
const LOOK_EVERY: Duration = Duration::from_secs(60);

/// A record on its way to the secondaries is not sent again before; only when its confirmation was lost.
const CONFIRM_WITHIN: Duration = Duration::from_secs(30);

/// How often one record was tried, and when again.
type Failures = BTreeMap<String, (u32, Instant)>;

pub async fn run(cluster: Cluster, world: World, server: Option<DnsUpdate>, by: String, failed: IntCounter) {
    let mut states = cluster.watch();
    let mut status = cluster.watch_status();
    let mut failures = Failures::new();
    let mut confirmations = JoinSet::new();
    loop {
        let state = states.borrow_and_update().clone();
        status.mark_unchanged();
        let at = now(&*world.clock).max(state.now());
        failures.retain(|key, _| state.text_records().contains_key(key));
        let leads = cluster.is_leader();
        while confirmations.try_join_next().is_some() {}
        // What is confirmed may be removed at once.
        failures.retain(|key, (count, _)| *count > 0 || !state.text_records()[key].acknowledged);
        if !leads || failures.values().all(|(count, _)| *count == 0) {
            cluster.report_findings(findings::dns_update_failing::CODE, None);
        }
        if !leads {
            confirmations.abort_all();
            cluster.report_findings(findings::dns_propagation_failing::CODE, None);
        }
        if leads && let Some((record, change)) = due(&state, at, &failures) {
            let key = TextRecord::key(&record.name, &record.value);
            let sent = match &server {
                Some(server) => update::send_update(server, change, &record.name, &record.value, &world)
                    .await
                    .map_err(|error| crate::certificates::acme::error_chain(&error)),
                None => {
                    Err("this member is the leader, but its configuration has no cluster.cert_dns.update_server"
                        .to_owned())
                }
            };
            match sent {
                Ok(()) => {
                    failures.remove(&key);
                    tracing::info!(name = record.name, ?change, "DNS UPDATE succeeded");
                    if let (RecordChange::Add, Some(server)) = (change, &server) {
                        failures.insert(key, (0, Instant::now() + CONFIRM_WITHIN));
                        confirmations.spawn(confirm(
                            cluster.clone(),
                            world.clone(),
                            server.clone(),
                            by.clone(),
                            record,
                        ));
                    } else if !propose(&cluster, &by, &record, change).await {
                        tokio::time::sleep(RETRY).await;
                    }
                }
                Err(error) => {
                    failed.inc();
                    cluster.report_findings(
                        findings::dns_update_failing::CODE,
                        Some(findings::dns_update_failing(&error)),
                    );
                    let count = failures.get(&key).map_or(0, |(count, _)| *count);
                    let wait = FIRST_AGAIN.saturating_mul(1 << count.min(8)).min(LAST_AGAIN);
                    failures.insert(key, (count + 1, Instant::now() + wait));
                    let again_in_secs = wait.as_secs();
                    tracing::warn!(name = record.name, ?change, error, again_in_secs, "DNS UPDATE failed");
                }
            }
            continue;
        }
        tokio::select! { biased;
            moved = changed(&mut states, &state) => if !moved { return },
            () = lead_changed(&mut status, leads, &cluster) => failures.clear(),
            () = tokio::time::sleep(until_next(&state, at, &failures)) => {}
        }
    }
}

/// Lets the node go on when all name servers have its record, or the time is over: the authority may see what this
/// member cannot, and another attempt would need another record.
async fn confirm(cluster: Cluster, world: World, server: DnsUpdate, by: String, record: Arc<TextRecord>) {
    let late = propagation::wait(&server, &record.name, &record.value, &world).await.err();
    if let Some(why) = &late {
        tracing::warn!(
            name = record.name,
            why,
            "not all name servers have the TXT record; responding to the node anyway"
        );
    }
    cluster.report_findings(
        findings::dns_propagation_failing::CODE,
        late.as_deref().map(findings::dns_propagation_failing),
    );
    propose(&cluster, &by, &record, RecordChange::Add).await;
}

/// Records that the server does not have yet, or still has.
fn pending_change(record: &TextRecord, at: Timestamp) -> Option<RecordChange> {
    match (record.elsewhere, record.ends_at <= at) {
        (false, _) => None,
        (true, true) => Some(RecordChange::Remove),
        (true, false) => (!record.acknowledged).then_some(RecordChange::Add),
    }
}

/// The first that may be tried; nodes that wait go before what has ended.
fn due(state: &State, at: Timestamp, failures: &Failures) -> Option<(Arc<TextRecord>, RecordChange)> {
    let now = Instant::now();
    let rows = state.text_records().iter().filter(|(key, _)| failures.get(*key).is_none_or(|(_, again)| *again <= now));
    let wanted = rows.filter_map(|(_, record)| Some((record.clone(), pending_change(record, at)?)));
    wanted.min_by_key(|(record, change)| (*change == RecordChange::Remove, record.set_at))
}

/// Until a record ends or may be tried again.
fn until_next(state: &State, at: Timestamp, failures: &Failures) -> Duration {
    let ends = state.text_records().values().filter(|record| record.elsewhere && record.ends_at > at);
    let ends = ends.map(|record| record.ends_at.since(at));
    let again = failures.values().map(|(_, again)| again.saturating_duration_since(Instant::now()));
    ends.chain(again).min().unwrap_or(LOOK_EVERY).clamp(Duration::from_millis(100), LOOK_EVERY)
}

/// Records the server's answer in the state. False: that failed; the update is sent once more.
async fn propose(cluster: &Cluster, by: &str, record: &TextRecord, change: RecordChange) -> bool {
    let (name, value) = (record.name.clone(), record.value.clone());
    let command = match change {
        RecordChange::Add => Command::AcknowledgeTextRecord { name, value },
        RecordChange::Remove => Command::ForgetTextRecord { name, value },
    };
    let proposed = cluster.propose(by, command).await;
    if let Err(error) = &proposed {
        tracing::debug!(%error, "cannot record the result of a DNS UPDATE");
    }
    proposed.is_ok()
}

/// Until records changed; false: the member ends.
async fn changed(states: &mut tokio::sync::watch::Receiver<Arc<State>>, known: &State) -> bool {
    loop {
        if states.changed().await.is_err() {
            return false;
        }
        if !states.borrow().text_records().ptr_eq(known.text_records()) {
            return true;
        }
    }
}

async fn lead_changed(status: &mut tokio::sync::watch::Receiver<raft::RaftStatus>, leads: bool, cluster: &Cluster) {
    while status.changed().await.is_ok() {
        if cluster.is_leader() != leads {
            return;
        }
    }
    std::future::pending().await
}
