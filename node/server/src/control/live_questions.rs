//! Puts the questions of a live diagnosis, and requests to update, to clients.
//!
//! A client may answer at another member than the one that has its stream. So every member gets the question and waits
//! for the answer, and the one with the stream sends it.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use futures::{StreamExt, stream::FuturesUnordered};
use raft::ClientQuestion;
use serde::{Deserialize, Serialize};
use state_machine::NodeId;
use tailcfg::PingRequest;
use tokio::{
    sync::oneshot,
    time::{sleep, timeout},
};

use super::{Control, c2n};

pub const TOPIC: &str = "diagnosis";
/// Clients give up a ping after this time.
const TIMEOUT: Duration = Duration::from_secs(10);
const MAP_CHECK_EVERY: Duration = Duration::from_millis(50);
/// The preferences of an app connector list all its routes.
const ANSWER_BYTES_MAX: usize = 256 << 10;

#[derive(Serialize, Deserialize)]
struct Request {
    id: u64,
    node: NodeId,
    question: ClientQuestion,
}

#[derive(Default)]
pub struct OpenQuestions(Mutex<Waiters>);

type Waiters = BTreeMap<(NodeId, u64), oneshot::Sender<String>>;

impl OpenQuestions {
    fn lock(&self) -> MutexGuard<'_, Waiters> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Only the first answer counts.
    pub fn take_answer(&self, node: NodeId, id: &str, answer: &[u8]) {
        let Some(waiter) = id.parse().ok().and_then(|id| self.lock().remove(&(node, id))) else { return };
        // The result of a ping is not wrapped in a response.
        let body = if answer.starts_with(b"{") { Some(answer) } else { c2n::body_of(answer) };
        let body = body.filter(|body| body.len() <= ANSWER_BYTES_MAX).unwrap_or_default();
        let _ = waiter.send(String::from_utf8_lossy(body).into_owned());
    }
}

pub fn serve(control: &Arc<Control>) {
    let weak = Arc::downgrade(control);
    control.cluster.serve_client_questions(move |request| {
        let control = weak.upgrade();
        Box::pin(async move {
            let control = control?;
            control.drain.run_until_cancelled(timeout(TIMEOUT, answer(&control, request))).await?.ok()?
        })
    });
}

/// Returns the body of the client's answer, which is empty if it does not know the question. The id is random.
pub async fn ask(cluster: raft::Cluster, id: u64, node: NodeId, question: ClientQuestion) -> Option<String> {
    let (request, state) = (Request { id, node, question }, cluster.latest());
    let mut calls = FuturesUnordered::new();
    calls.extend(state.active_members().map(|member| cluster.ask_client_at(member.id, &request, TIMEOUT)));
    loop {
        if let Some(Some(answer)) = calls.next().await? {
            return Some(answer);
        }
    }
}

async fn answer(control: &Control, request: Request) -> Option<String> {
    let (waiter, answer) = oneshot::channel();
    control.open_questions.lock().retain(|_, waiter| !waiter.is_closed());
    control.open_questions.lock().insert((request.node, request.id), waiter);
    send(control, request).await;
    answer.await.ok()
}

/// `None`: the node's stream is not here.
async fn send(control: &Control, Request { id, node, question }: Request) -> Option<()> {
    let session = control.cluster.latest().presence(node)?.session?.id;
    let (frames, coding) = control.streams.frames(node, session)?;
    // Clients read their frames in order, and nothing may precede the first map.
    let after = if let ClientQuestion::HasMap(revision) = question { revision } else { Default::default() };
    while !control.rounds.has_sent(node, session, after) {
        sleep(MAP_CHECK_EVERY).await;
    }
    let get = |path| c2n::question(control, node, &format!("{TOPIC}/{id}"), path);
    let request = match question {
        ClientQuestion::HasMap(_) => get("/echo"),
        ClientQuestion::Preferences => get("/debug/prefs"),
        ClientQuestion::Health => get("/debug/health"),
        ClientQuestion::Refusals => get("/debug/rejects"),
        ClientQuestion::Update { force } => {
            c2n::request(control, node, &format!("{TOPIC}/{id}"), http::Method::POST, &format!("/update?force={force}"))
        }
        ClientQuestion::Ping(kind, to) => {
            PingRequest { url_is_noise: true, types: kind.name().into(), ip: Some(to), payload: Vec::new(), ..get("") }
        }
    };
    let frame = coding.encode(&netmap::wire::ping(&request, &control.moment()).into()).ok()?;
    frames.upgrade()?.send(frame).await.ok()?;
    control.streams.link(node, session)?.sending_frame();
    Some(())
}
