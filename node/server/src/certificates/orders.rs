//! The leader orders certificates that members want, one after the other, when they are due.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use raft::Cluster;
use state_machine::{AcmeChallengeKind, ManagedCertificate, MemberId, State, Timestamp, findings};

use crate::{
    certificates::acme::{
        AcmeHttp, MANUAL_CERTIFICATE, OrderAttempt,
        early_retry::{AttemptHistory, awaits_members},
        renewal,
    },
    process::task::now,
};

/// Nothing is due: look at the clock.
const LOOK_EVERY: Duration = Duration::from_secs(30);
/// After a failed validation: look whether one more member serves the name.
const LOOK_FOR_MEMBERS_EVERY: Duration = Duration::from_secs(1);
/// Between two attempts of any kind.
const GAP: Duration = Duration::from_millis(200);
/// Before the first question about a new certificate, so that a server that always says "now" causes no flood.
const FIRST_ADVICE_AFTER: Duration = Duration::from_secs(3600);

/// What this leader has heard from ACME servers, by the name of the certificate.
type Suggestions = BTreeMap<String, Suggestion>;

/// What this leader has tried, by the name of the certificate.
type Histories = BTreeMap<String, AttemptHistory>;

#[derive(Default)]
struct Suggestion {
    renew_at: Option<Timestamp>,
    ask_at: Timestamp,
    error: Option<String>,
}

pub async fn run(cluster: Cluster, outside: AcmeHttp, by: String) {
    let mut states = cluster.watch();
    let mut status = cluster.watch_status();
    let (mut suggestions, mut histories) = (Suggestions::new(), Histories::new());
    loop {
        let state = states.borrow_and_update().clone();
        status.mark_unchanged();
        suggestions.retain(|name, _| cluster.is_leader() && state.certificates().contains_key(name));
        histories.retain(|name, _| cluster.is_leader() && state.certificates().contains_key(name));
        let failure = suggestions.values().find_map(|known| known.error.as_deref());
        cluster.report_findings(
            findings::renewal_information_failing::CODE,
            failure.map(findings::renewal_information_failing),
        );
        if cluster.is_leader()
            && let Some(row) = due(&cluster, &state, &suggestions, &mut histories, &outside)
        {
            let history = history_of(&mut histories, &row, now(&*outside.world.clock));
            history.record_start(serving(&cluster, &row));
            let attempt = OrderAttempt { cluster: &cluster, outside: &outside, by: &by };
            let done = tokio::select! { biased;
                // The order stays in State: whoever leads now goes on with it.
                () = leads_no_more(&cluster) => continue,
                // The members no longer answer the challenges of this order.
                () = request_replaced(&cluster, &row) => continue,
                done = Box::pin(attempt.fetch(&row)) => done,
            };
            match done {
                Ok(()) => {
                    let ask_at = now(&*outside.world.clock).after(FIRST_ADVICE_AFTER);
                    suggestions.insert(row.request.name, Suggestion { ask_at, ..Suggestion::default() });
                }
                Err(error) => {
                    history.record_failure(now(&*outside.world.clock));
                    attempt.failed(&row, &error).await;
                }
            }
            tokio::time::sleep(GAP).await;
            continue;
        }
        let leads = cluster.is_leader();
        if leads && ask_for_advice(&state, &mut suggestions, &outside).await {
            continue;
        }
        tokio::select! { biased;
            moved = changed(&mut states, &state) => if !moved { return },
            () = lead_changed(&mut status, leads, &cluster) => {}
            () = tokio::time::sleep(until_next(&state, now(&*outside.world.clock))) => {}
        }
    }
}

/// Those from an ACME server; the others are set by operators.
fn fetched(state: &State) -> impl Iterator<Item = &ManagedCertificate> {
    state.certificates().values().map(|row| &**row).filter(|row| row.request.directory != MANUAL_CERTIFICATE)
}

/// What is to be fetched now. A suggestion can only bring a renewal forward.
fn due(
    cluster: &Cluster,
    state: &State,
    suggestions: &Suggestions,
    histories: &mut Histories,
    outside: &AcmeHttp,
) -> Option<ManagedCertificate> {
    let now = now(&*outside.world.clock);
    let is_suggested = |name: &str| suggestions.get(name).and_then(|known| known.renew_at).is_some_and(|at| at <= now);
    let mut needed = fetched(state).filter(|row| row.renew_at() <= now || is_suggested(&row.request.name));
    let row = needed.find(|row| {
        let is_able = row.request.challenge != AcmeChallengeKind::Dns01 || outside.dns.is_some();
        row.retry_at <= now
            || (is_able && history_of(histories, row, now).calls_for_retry(row, &serving(cluster, row), now))
    })?;
    if row.retry_at > now {
        tracing::info!(name = row.request.name, "another member now serves the name; ordering the certificate again");
    }
    Some(row.clone())
}

fn history_of<'a>(histories: &'a mut Histories, row: &ManagedCertificate, now: Timestamp) -> &'a mut AttemptHistory {
    histories.entry(row.request.name.clone()).or_insert_with(|| AttemptHistory::new(row, now))
}

/// The members that want a certificate and answer its challenges. A member opens its client port last.
fn serving(cluster: &Cluster, row: &ManagedCertificate) -> BTreeSet<MemberId> {
    let health = cluster.cluster_health();
    let report = |id: &MemberId| health.members.get(id)?.report.as_ref();
    let is_open = |id: &MemberId| report(id).is_some_and(|report| report.client_port_closed.as_deref() == Some(""));
    row.wanted_by.iter().copied().filter(|id| *id == cluster.me() || is_open(id)).collect()
}

/// Asks about one certificate; false: it is time for none.
async fn ask_for_advice(state: &State, suggestions: &mut Suggestions, outside: &AcmeHttp) -> bool {
    let now = now(&*outside.world.clock);
    let next = fetched(state).find(|row| suggestions.get(&row.request.name).is_none_or(|known| known.ask_at <= now));
    let Some(row) = next else { return false };
    let known = suggestions.entry(row.request.name.clone()).or_default();
    (known.ask_at, known.error) = (now.after(renewal::ASK_EVERY), None);
    match Box::pin(renewal::ask(row, outside)).await {
        Ok(Some(advice)) => (known.renew_at, known.ask_at) = (Some(advice.renew_at), now.after(advice.ask_again)),
        Ok(None) => {}
        Err(why) => {
            known.error = Some(format!("{why}; {} will be renewed by {} regardless", row.request.name, row.renew_at()))
        }
    }
    true
}

/// Until something is due, or the clock may have been set.
fn until_next(state: &State, now: Timestamp) -> Duration {
    let moments = fetched(state).map(|row| row.renew_at().max(row.retry_at).since(now));
    let awaits_members = fetched(state).any(awaits_members);
    let longest = if awaits_members { LOOK_FOR_MEMBERS_EVERY } else { LOOK_EVERY };
    moments.min().unwrap_or(longest).clamp(GAP, longest)
}

/// Until certificates changed; false: the member ends.
async fn changed(states: &mut tokio::sync::watch::Receiver<std::sync::Arc<State>>, known: &State) -> bool {
    loop {
        if states.changed().await.is_err() {
            return false;
        }
        if !states.borrow().certificates().ptr_eq(known.certificates()) {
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

async fn request_replaced(cluster: &Cluster, row: &ManagedCertificate) {
    let is_current =
        |state: &State| state.certificates().get(&row.request.name).is_some_and(|it| it.request == row.request);
    if cluster.watch().wait_for(|state| !is_current(state)).await.is_err() {
        std::future::pending().await
    }
}

async fn leads_no_more(cluster: &Cluster) {
    let mut status = cluster.watch_status();
    while cluster.is_leader() {
        if status.changed().await.is_err() {
            return;
        }
    }
}
