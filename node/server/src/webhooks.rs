//! Webhooks: the leader sends events to external receivers.
//!
//! Events come from the audit log and the queue of node events, in order and on every member; a webhook's row holds the
//! last delivered position. So a new leader continues where the previous one stopped, and events that may arrive twice
//! carry an id. Failed deliveries are retried with growing delays; events whose rows are dropped meanwhile are lost.
//!
//! | module | content |
//! |---|---|
//! | [`batch`] | which events the next request has |
//! | [`event`] | rows of the state as events |
//! | [`mod@format`] | the request and the reply of each format |
//! | [`chat`] | events as the text of a chat message |

mod batch;
mod chat;
mod event;
mod format;

use std::{collections::BTreeMap, path::PathBuf, sync::Arc, time::Duration};

use batch::{Position, WebhookBatch};
use event::WebhookEvent;
use http::StatusCode;
use raft::Cluster;
use state_machine::{Command, Incident, Timestamp, Webhook, findings};
use tokio::{
    task::{self, JoinSet},
    time::{Instant, sleep, sleep_until},
};
use world::World;

use crate::{
    net::fetch,
    observe::Metrics,
    options::{Options, authorities},
    process::task::{RETRY, now},
};

/// Between two requests to a chat service. DingTalk, the strictest, takes 20 messages a minute from a robot, and then
/// none for ten minutes.
const CHAT_GAP: Duration = Duration::from_secs(10);
/// What is read of an answer.
const ANSWER_BYTES_MAX: usize = 64 << 10;
/// After the first failure; doubled with every further one.
const FIRST_WAIT: Duration = Duration::from_secs(1);
const LONGEST_WAIT: Duration = Duration::from_secs(300);
/// Attempts to record the delivered position. After that the next delivery records it, or a new leader delivers once
/// more.
const SAVE_ATTEMPTS: usize = 3;

/// State of one webhook, as long as this member leads.
#[derive(Clone, Default)]
struct WebhookProgress {
    /// Why the last delivery failed.
    error: Option<String>,
    /// Rows up to here were looked at; later than what the state says where nothing in between was wanted.
    seen: Position,
    failures: u32,
    not_before: Option<Instant>,
}

/// The result of a delivery.
struct DeliveryResult {
    id: String,
    through: Position,
    result: Result<(), String>,
}

/// Dependencies of a delivery.
#[derive(Clone)]
pub struct WebhookSender {
    pub cluster: Cluster,
    pub world: World,
    /// A PEM file to trust instead of the system's.
    pub authorities: Option<PathBuf>,
}

/// Runs as long as the member does; sends while it leads.
pub async fn run(sender: WebhookSender, metrics: Metrics, by: String) {
    let cluster = &sender.cluster;
    let (mut states, mut status) = (cluster.watch(), cluster.watch_status());
    let mut progress: BTreeMap<String, WebhookProgress> = BTreeMap::new();
    let mut under_way: JoinSet<DeliveryResult> = JoinSet::new();
    // Task ids and their webhooks, to find the webhook of a task that panicked.
    let mut busy: Vec<(task::Id, String)> = Vec::new();
    loop {
        let state = states.borrow_and_update().clone();
        status.mark_unchanged();
        let mut next: Option<Instant> = None;
        if cluster.is_leader() {
            progress.retain(|id, _| state.webhooks().contains_key(id));
            for (id, webhook) in state.webhooks() {
                if busy.iter().any(|(_, busy)| busy == id) {
                    continue;
                }
                let known = progress.entry(id.clone()).or_default();
                if let Some(at) = known.not_before.filter(|at| *at > Instant::now()) {
                    next = Some(next.map_or(at, |next| next.min(at)));
                    continue;
                }
                let batch = WebhookBatch::next(&state, webhook, known.seen);
                match batch.events.is_empty() {
                    true => known.seen = batch.through,
                    false => {
                        known.not_before = (!webhook.format.is_json()).then(|| Instant::now() + CHAT_GAP);
                        let task = under_way.spawn(send(sender.clone(), by.clone(), webhook.clone(), batch));
                        busy.push((task.id(), id.clone()));
                    }
                }
            }
        } else {
            progress.clear();
        }
        metrics.webhooks_failing.set(progress.values().filter(|known| known.failures > 0).count() as i64);
        let failure = progress.iter().find_map(|(id, known)| Some(format!("{id}: {}", known.error.as_ref()?)));
        cluster.report_findings(findings::webhook_failing::CODE, failure.as_deref().map(findings::webhook_failing));
        let wake = next.unwrap_or_else(Instant::now);
        tokio::select! { biased;
            ended = under_way.join_next_with_id(), if !under_way.is_empty() => {
                let Some(ended) = ended else { continue };
                let Some(sent) = ended_delivery(ended, &mut busy) else { continue };
                record_result(sent, &mut progress, &metrics);
            }
            moved = states.changed() => if moved.is_err() { return },
            moved = status.changed() => if moved.is_err() { return },
            () = sleep_until(wake), if next.is_some() => {}
        }
    }
}

/// The result of a task. One that panicked returns nothing, so its webhook is looked up.
fn ended_delivery(
    ended: Result<(task::Id, DeliveryResult), task::JoinError>,
    busy: &mut Vec<(task::Id, String)>,
) -> Option<DeliveryResult> {
    let task = ended.as_ref().map_or_else(task::JoinError::id, |(task, _)| *task);
    let id = busy.iter().position(|(busy, _)| *busy == task).map(|at| busy.swap_remove(at).1)?;
    Some(match ended {
        Ok((_, sent)) => sent,
        Err(error) => {
            DeliveryResult { id, through: Position::default(), result: Err(format!("delivery aborted: {error}")) }
        }
    })
}

/// Remembers how far the webhook was told, or when to try again.
fn record_result(sent: DeliveryResult, progress: &mut BTreeMap<String, WebhookProgress>, metrics: &Metrics) {
    let DeliveryResult { id, through, result } = sent;
    let known = progress.entry(id.clone()).or_default();
    metrics.webhook_requests.with_label_values(&[if result.is_ok() { "told" } else { "failed" }]).inc();
    if result.is_err() {
        metrics.webhook_failures.inc();
    }
    known.error = result.clone().err();
    match result {
        Ok(()) => {
            *known = WebhookProgress { seen: through, not_before: known.not_before, ..WebhookProgress::default() }
        }
        Err(why) => {
            known.failures = known.failures.saturating_add(1);
            let wait = FIRST_WAIT.saturating_mul(1 << (known.failures - 1).min(16)).min(LONGEST_WAIT);
            let wait = known.not_before.map_or(wait, |at| wait.max(at.saturating_duration_since(Instant::now())));
            known.not_before = Some(Instant::now() + wait);
            tracing::warn!(webhook = id, why, failures = known.failures, again_in = ?wait, "webhook delivery failed");
        }
    }
}

async fn send(sender: WebhookSender, by: String, webhook: Arc<Webhook>, batch: WebhookBatch) -> DeliveryResult {
    let through = batch.through;
    let result = post(&sender, &webhook, &batch).await.map(drop);
    if result.is_ok() {
        save_progress(&sender.cluster, &by, &webhook.id, through).await;
    }
    DeliveryResult { id: webhook.id.clone(), through, result }
}

/// So that the next leader continues from there. Other webhooks do not wait for it.
async fn save_progress(cluster: &Cluster, by: &str, id: &str, through: Position) {
    let command =
        Command::WebhookTold { id: id.to_owned(), through: through.audit_row, node_event: through.node_event };
    for _ in 0..SAVE_ATTEMPTS {
        match cluster.propose(by, command.clone()).await {
            Ok(_) => return,
            Err(error) => tracing::debug!(%error, "cannot record webhook delivery progress"),
        }
        sleep(RETRY).await;
    }
}

/// Sends an event `test`, whatever the webhook wants otherwise, from this member and now: the receiver's status, or why
/// there was none.
pub async fn test(sender: &WebhookSender, webhook: &Webhook, by: &str) -> Result<StatusCode, String> {
    let events = vec![WebhookEvent::test(now(&*sender.world.clock), by, webhook.language)];
    post(sender, webhook, &WebhookBatch { events, ..WebhookBatch::default() }).await
}

/// Sends the beginning of an incident that cannot enter the log.
pub async fn announce(
    sender: &WebhookSender,
    webhook: &Webhook,
    incident: &Incident,
    at: Timestamp,
) -> Result<StatusCode, String> {
    let events = vec![WebhookEvent::of_incident(incident, at, webhook.language)];
    post(sender, webhook, &WebhookBatch { events, ..WebhookBatch::default() }).await
}

async fn post(sender: &WebhookSender, webhook: &Webhook, batch: &WebhookBatch) -> Result<StatusCode, String> {
    let WebhookSender { cluster, world, authorities } = sender;
    let secret = cluster.secret(&Webhook::secret(&webhook.id)).ok_or("cannot unseal the webhook's secret")?;
    let tailnet = cluster.latest().settings().base_domain.clone();
    let exchange = async |tailnet: &str, batch: &WebhookBatch| {
        let request = format::request(webhook, &secret, tailnet, batch, now(&*world.clock)).ok_or("invalid URL")?;
        let reply = Box::pin(fetch::exchange(request, ANSWER_BYTES_MAX, authorities.as_deref(), world)).await;
        reply.map_err(|error| error.to_string())
    };
    let mut reply = exchange(&tailnet, batch).await?;
    if format::is_refused_for_content(webhook.format, &reply) {
        tracing::warn!(webhook = webhook.id, "the chat service refused the content of a message; sending only counts");
        reply = exchange(
            webhook.language.pick(
                "(a content filter refused the details; see the audit log)",
                "（详情被内容过滤器拒绝，请查看审计日志）",
            ),
            &batch.without_names(),
        )
        .await?;
    }
    format::check_reply(webhook, &reply).map(|()| reply.status())
}

/// Delivers webhook events.
pub fn sender(cluster: &Cluster, world: &World, options: &Options) -> WebhookSender {
    WebhookSender { cluster: cluster.clone(), world: world.clone(), authorities: authorities(options) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_sender_that_panics_leaves_its_webhook_free() {
        let mut under_way: JoinSet<DeliveryResult> = JoinSet::new();
        let well =
            DeliveryResult { id: "b".to_owned(), through: Position { audit_row: 7, node_event: 0 }, result: Ok(()) };
        let mut busy = vec![
            (under_way.spawn(async { panic!("a fault of the program") }).id(), "a".to_owned()),
            (under_way.spawn(async { well }).id(), "b".to_owned()),
        ];
        let mut delivered = BTreeMap::new();
        while let Some(ended) = under_way.join_next_with_id().await {
            let sent = ended_delivery(ended, &mut busy).unwrap();
            delivered.insert(sent.id, (sent.through.audit_row, sent.result.is_ok()));
        }
        assert!(busy.is_empty(), "nobody is held up");
        assert_eq!(delivered, BTreeMap::from([("a".to_owned(), (0, false)), ("b".to_owned(), (7, true))]));
    }
}
