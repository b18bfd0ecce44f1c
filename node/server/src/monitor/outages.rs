//! Announces that the cluster takes no writes. Nothing can be recorded then, so a member calls the webhooks itself.
//!
//! The members that reach each other take turns in the order of their ids, and the first that succeeds tells the others
//! in its health report. Afterwards each of them records the incident, which sends its end in the usual way.

use std::{collections::BTreeSet, time::Duration};

use health::RaftView;
use state_machine::{Incident, NodeEventKind, Timestamp, findings};
use tokio::time::{Instant, sleep};

use super::{LOOK_EVERY, record};
use crate::webhooks::{self, WebhookSender};

/// Longer than a delivery takes.
const TURN: Duration = Duration::from_secs(15);
const RETRY_EVERY: Duration = Duration::from_secs(60);

/// A loss of writes, as one member knows it.
struct Outage {
    incident: Incident,
    /// It has lasted long enough to be recorded.
    is_confirmed: bool,
    is_announced_elsewhere: bool,
    /// The webhooks that this member has reached.
    told: BTreeSet<String>,
    next_attempt: Instant,
}

pub async fn run(sender: WebhookSender, name: String) {
    let (cluster, mut current) = (&sender.cluster, None::<Outage>);
    loop {
        sleep(LOOK_EVERY).await;
        let (state, view) = (cluster.latest(), RaftView::of(cluster));
        let Some(finding) = health::write_failures(&state, &view).pop() else {
            if let Some(outage) = current.as_mut().filter(|it| it.is_confirmed) {
                outage.incident.ended.get_or_insert(view.now);
                if !record(cluster, &name, vec![outage.incident.clone()]).await {
                    continue;
                }
            }
            cluster.report_announced_outage(None);
            current = None;
            continue;
        };
        let outage = current.get_or_insert_with(|| Outage {
            incident: Incident { began: view.now, ..Incident::default() },
            is_confirmed: false,
            is_announced_elsewhere: false,
            told: BTreeSet::new(),
            next_attempt: Instant::now(),
        });
        outage.incident.ended = None;
        let others = Vec::from_iter(state.active_members().filter_map(|it| Some((it.id, cluster.report_of(it.id)?))));
        let announced = others.iter().find_map(|(_, report)| report.announced_outage.clone());
        if let Some(incident) = announced.filter(|_| outage.told.is_empty()) {
            (outage.incident, outage.is_confirmed, outage.is_announced_elsewhere) = (incident, true, true);
        }
        // The others have a leader, which reports this member.
        let is_cut_off = finding.code == findings::leader_unreachable::CODE;
        let (delay, lasted) = (finding.kind().map_or(TURN, |kind| kind.delay), view.now.since(outage.incident.began));
        if outage.told.is_empty() && !outage.is_announced_elsewhere {
            outage.is_confirmed = lasted >= delay && !is_cut_off;
            outage.incident.finding = finding.with("reporter", &name);
        }
        let turn = delay + TURN * others.iter().filter(|(id, _)| *id < view.me).count() as u32;
        let is_due = outage.is_confirmed && lasted >= turn && Instant::now() >= outage.next_attempt;
        if is_due && !outage.is_announced_elsewhere && !cluster.is_rehearsal() {
            announce(&sender, outage, view.now).await;
        }
        let is_announced = outage.is_announced_elsewhere || !outage.told.is_empty();
        cluster.report_announced_outage(is_announced.then(|| outage.incident.clone()));
    }
}

async fn announce(sender: &WebhookSender, outage: &mut Outage, now: Timestamp) {
    let state = sender.cluster.latest();
    let waiting = state
        .webhooks()
        .values()
        .filter(|it| it.wants(NodeEventKind::FindingStarted.name()) && !outage.told.contains(&it.id));
    let incident = &outage.incident;
    let sends = waiting
        .map(|webhook| async move { (webhook.id.clone(), webhooks::announce(sender, webhook, incident, now).await) });
    for (id, result) in futures::future::join_all(sends).await {
        match result {
            Ok(_) => _ = outage.told.insert(id),
            Err(why) => tracing::warn!(webhook = id, why, "cannot announce the loss of writes"),
        }
    }
    outage.next_attempt = Instant::now() + RETRY_EVERY;
}
