//! Concurrent changes of lists at three members, under faults and with retries, are linearizable according to Porcupine.

use std::{collections::BTreeMap, time::Duration};

use chaos_tests::{
    harness::api::ApiClient,
    programs,
    torture::{
        cluster_network::ClusterNetwork,
        process_cluster::{ClusterPlan, ProcessCluster, TIMEOUT},
    },
};
use futures::future::join_all;
use http::Method;
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use serde::Serialize;
use serde_json::Value;
use tokio::{sync::watch, time::Instant};

use crate::lists::{self, Call, ELEMENTS, List, Set, Shows, Write};

const CLIENTS: u64 = 6;
/// Clients work on one list at a time, so that their changes collide.
const OPERATIONS_PER_LIST: usize = 12;
/// After this time a client asks another member, while its first request may still be applied.
const PATIENCE: Duration = Duration::from_secs(1);

/// As `chaos-tests/porcupine` reads it.
#[derive(Default, Serialize)]
struct Operation {
    set: &'static str,
    call: u128,
    r#return: u128,
    remove: Set,
    add: Set,
    before: Option<Set>,
    after: Option<Set>,
}

#[derive(Clone, Debug, PartialEq)]
struct Reply {
    status: u16,
    etag: Option<String>,
    body: Value,
}

type Headers = Vec<(&'static str, String)>;

struct Client {
    members: Vec<ApiClient>,
    rng: SmallRng,
    start: Instant,
    history: Vec<Operation>,
    writes: Vec<(Call, Headers, Reply)>,
    retries: usize,
}

impl Client {
    fn new(cluster: &ProcessCluster, seed: u64, start: Instant) -> Client {
        let members = (0..cluster.members.len()).map(|member| cluster.api(member)).collect();
        Client {
            members,
            rng: SmallRng::seed_from_u64(seed),
            start,
            history: Vec::new(),
            writes: Vec::new(),
            retries: 0,
        }
    }

    /// Asks one member after the other until one answers.
    async fn send(&mut self, (method, path, body): &Call, headers: &Headers) -> Reply {
        let until = Instant::now() + TIMEOUT;
        let mut member = self.rng.random_range(0..self.members.len());
        loop {
            match self.members[member]
                .send(method.clone(), &format!("/api/{path}"), headers, Some(body), PATIENCE)
                .await
            {
                Ok(reply) if reply.status() != 503 => {
                    let mut body: Value = serde_json::from_slice(reply.body()).unwrap();
                    // They describe other objects.
                    body.as_object_mut().unwrap().remove("warnings");
                    let etag = reply.headers().get("etag").map(|etag| etag.to_str().unwrap().to_owned());
                    return Reply { status: reply.status().as_u16(), etag, body };
                }
                failed => assert!(Instant::now() < until, "{path}: {failed:?}"),
            }
            (member, self.retries) = ((member + 1) % self.members.len(), self.retries + 1);
        }
    }

    async fn get(&mut self, list: &List) -> Reply {
        let reply = self
            .send(&(Method::GET, format!("{}?consistency=linearizable", list.path), Value::Null), &Vec::new())
            .await;
        assert_eq!(reply.status, 200, "{reply:?}");
        reply
    }

    /// The body of the reply; none if the object has another ETag.
    async fn write(&mut self, call: Call, etag: Option<String>) -> Option<Value> {
        let mut headers = vec![("idempotency-key", self.rng.random::<u64>().to_string())];
        headers.extend(etag.map(|etag| ("if-match", etag)));
        let reply = self.send(&call, &headers).await;
        assert!([200, 412].contains(&reply.status), "{call:?}: {reply:?}");
        self.writes.push((call, headers, reply.clone()));
        (reply.status == 200).then_some(reply.body)
    }

    async fn read(&mut self, list: &List) {
        let call = self.start.elapsed().as_nanos();
        let after = Some(list.set_in(&self.get(list).await.body));
        self.record(list, Operation { call, after, ..Operation::default() });
    }

    async fn change(&mut self, list: &List, element: Set, adds: bool) {
        let (call, add) = (self.start.elapsed().as_nanos(), if adds { element } else { 0 });
        let (reply, shows, remove) = match &list.write {
            Write::Edit(request, shows) => {
                (self.write(request(&list.elements(element)[0], adds), None).await.unwrap(), *shows, element)
            }
            Write::Replace(path, body) => (
                self.write((Method::POST, (*path).into(), body(list.elements(add))), None).await.unwrap(),
                Shows::After,
                Set::MAX,
            ),
            Write::Conditional(method, body) => loop {
                let seen = self.get(list).await;
                let body = body(list.elements(list.set_in(&seen.body) & !element | add));
                if let Some(reply) =
                    self.write((method.clone(), list.path.clone(), body), Some(seen.etag.unwrap())).await
                {
                    break (reply, Shows::After, element);
                }
            },
        };
        let (before, after) = match shows {
            Shows::BeforeIfChanged if reply["changed"] == 1 => (Some(list.set_in(&reply["before"])), None),
            Shows::After => (None, Some(list.set_in(&reply))),
            _ => (None, None),
        };
        self.record(list, Operation { call, remove, add, before, after, ..Operation::default() });
    }

    fn record(&mut self, list: &List, operation: Operation) {
        self.history.push(Operation { set: list.name, r#return: self.start.elapsed().as_nanos(), ..operation });
    }

    /// A repetition is not in the history: it must have no effect.
    async fn repeat_a_write(&mut self) {
        let (call, headers, first) = self.writes[self.rng.random_range(0..self.writes.len())].clone();
        assert_eq!(self.send(&call, &headers).await, first, "{call:?}");
    }

    async fn step(&mut self, list: &List) {
        let (element, adds) = (1 << self.rng.random_range(0..ELEMENTS), self.rng.random());
        self.change(list, element, adds).await;
        if self.rng.random() { self.read(list).await } else { self.repeat_a_write().await }
    }
}

/// Porcupine's verdict for each list.
fn verdicts(cluster: &ProcessCluster, history: &[Operation]) -> BTreeMap<String, String> {
    let file = cluster.root().join("history.json");
    cluster.world.disk.write(&file, &serde_json::to_vec(history).unwrap()).unwrap();
    let printed = programs::build("chaos-tests/porcupine/check.sh", &[file.to_str().unwrap()]).unwrap();
    serde_json::from_str(printed.to_str().unwrap()).unwrap()
}

fn for_all(lists: &[List], verdict: &str) -> BTreeMap<String, String> {
    lists.iter().map(|list| (list.name.to_owned(), verdict.to_owned())).collect()
}

/// The leader and a follower are killed, frozen and cut off. `done` counts the clients' steps.
async fn inject_faults(cluster: &mut ProcessCluster, done: watch::Receiver<usize>, steps_per_round: usize) {
    let steps = async |count: usize| {
        let until = *done.borrow() + count;
        done.clone().wait_for(|done| *done >= until).await.unwrap();
    };
    for round in 0..6 {
        steps(steps_per_round).await;
        let victim = (cluster.leader().await.unwrap() + round % 2) % 3;
        match round % 3 {
            0 => cluster.kill(victim).await.unwrap(),
            1 => cluster.signal(victim, "-STOP").await.unwrap(),
            _ => cluster.cut_off(victim).await.unwrap(),
        }
        steps(2 * OPERATIONS_PER_LIST).await;
        match round % 3 {
            0 => cluster.start(victim).unwrap(),
            1 => cluster.signal(victim, "-CONT").await.unwrap(),
            _ => cluster.reconnect(victim).await.unwrap(),
        }
        cluster.whole().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_changes_are_linearizable_under_faults() {
    let mut cluster = ProcessCluster::up(ClusterPlan::three(), ClusterNetwork::Loopback).await.unwrap();
    let (lists, start) = (lists::create(&cluster).await, Instant::now());
    let mut clients = Vec::from_iter(test_support::seeds(CLIENTS).map(|seed| Client::new(&cluster, seed, start)));
    let (done, progress) = watch::channel(0);
    let working = join_all(clients.iter_mut().map(async |client| {
        while !done.is_closed() {
            let list = &lists[*done.borrow() / OPERATIONS_PER_LIST % lists.len()];
            client.step(list).await;
            done.send_modify(|done| *done += 1);
        }
    }));
    tokio::join!(working, inject_faults(&mut cluster, progress, lists.len() * OPERATIONS_PER_LIST));
    let retries: usize = clients.iter().map(|client| client.retries).sum();
    let history = Vec::from_iter(clients.into_iter().flat_map(|client| client.history));
    println!("{} operations, {retries} retries", history.len());
    assert!(retries > 0, "the faults had no effect");
    assert_eq!(verdicts(&cluster, &history), for_all(&lists, "Ok"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_checker_rejects_a_retry_without_its_idempotency_key() {
    let cluster = ProcessCluster::up(ClusterPlan::three(), ClusterNetwork::Loopback).await.unwrap();
    let (lists, mut client) = (lists::create(&cluster).await, Client::new(&cluster, 0, Instant::now()));
    for list in &lists {
        client.change(list, 1, true).await;
        let (addition, ..) = client.writes.pop().unwrap();
        client.change(list, 1, false).await;
        client.send(&addition, &Vec::new()).await;
        client.read(list).await;
    }
    assert_eq!(verdicts(&cluster, &client.history), for_all(&lists, "Illegal"));
}
