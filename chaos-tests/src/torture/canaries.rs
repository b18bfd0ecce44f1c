//! Test clients that write, read and register while faults are injected: writers and readers at each member, and
//! devices that race in pairs for one-use keys.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use anyhow::{Context, Result, bail};
use resilience::{Canaries, Load, Operation, OperationKind, OperationLog, TestMember, Through};
use serde_json::json;
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};
use world::World;

use super::{
    consistency,
    process_cluster::{ProcessCluster, TIMEOUT},
    report::Measurement,
};
use crate::{
    client::{Connection, Identity, RegisterOutcome},
    harness::api::ApiClient,
};

/// A client that gets no answer for so long asks again.
const ANSWER_WITHIN: Duration = Duration::from_secs(12);
const REGISTER_EVERY: Duration = Duration::from_millis(400);

/// A writer and a reader at each member, which stay there whatever happens.
const LOAD: Load = Load {
    writers_per_member: 1,
    writes_per_second: 180,
    reads_per_second: 25,
    registrations_per_second: 0,
    failover: false,
};

impl TestMember for ApiClient {
    async fn run(&mut self, kind: OperationKind, name: &str) -> Result<bool, String> {
        let done = match kind {
            OperationKind::Read => self.has_user(name, ANSWER_WITHIN).await,
            // Devices register by their own protocol.
            _ => self.post("/api/v1/user", &json!({ "name": name }), ANSWER_WITHIN).await.map(|_| true),
        };
        done.map_err(|error| format!("{error:#}"))
    }
}

/// A one-use key, and what the two devices were answered that raced for it.
#[derive(Clone, Debug)]
pub struct KeyRace {
    /// Host names.
    pub devices: [String; 2],
    /// Whether they were admitted; none: unknown.
    pub let_in: [Option<bool>; 2],
}

/// The test clients of one cluster; they end when stopped or dropped.
pub struct TestClients {
    pub log: OperationLog,
    pub races: Arc<Mutex<Vec<KeyRace>>>,
    canaries: Canaries,
}

impl TestClients {
    /// Writers, readers, and devices that race for keys.
    pub fn start(cluster: &ProcessCluster, prefix: &str) -> TestClients {
        let connect = |member| cluster.api(member);
        let canaries = Canaries::start(&format!("{prefix}-"), cluster.plan.members, LOAD, connect);
        let mut clients = TestClients { log: canaries.log.clone(), races: Arc::default(), canaries };
        let registrar = Registrar {
            world: cluster.world.clone(),
            apis: (0..cluster.plan.members).map(|member| cluster.api(member)).collect(),
            addresses: cluster.members[..cluster.plan.members].iter().map(|process| process.address()).collect(),
            user: cluster.user.clone(),
        };
        let (prefix, races) = (prefix.to_owned(), clients.races.clone());
        clients.canaries.add(|_, stop| registrar.work(prefix, races, stop));
        clients
    }

    /// Waits for an answer to a write that began after `since`; returns how long after.
    pub async fn wait_for_write(&self, since: u64, through: Through) -> Result<Duration> {
        let answered = self.log.wait_for_write(since, through, TIMEOUT).await;
        let answered = answered.with_context(|| format!("no write for {TIMEOUT:?}"))?;
        Ok(Duration::from_micros(answered - since))
    }

    /// Waits until the cluster takes writes again.
    pub async fn wait_until_written(&self) -> Result<()> {
        self.wait_for_write(self.log.now(), Through::Any).await.map(drop)
    }

    /// Waits until writes are back for good; returns how long after `since` that was.
    pub async fn recovered(&self, since: u64, through: Through) -> Result<Duration> {
        let deadline = Instant::now() + TIMEOUT;
        while Instant::now() < deadline {
            let write = OperationKind::Write;
            let back = resilience::recovered_at(&self.log.operations(), write, through, since, resilience::GAP_US);
            if let Some(back) = back {
                return Ok(Duration::from_micros(back - since));
            }
            sleep(Duration::from_millis(20)).await;
        }
        bail!("writes are not back after {TIMEOUT:?}")
    }

    /// The longest time after `since` in which no write was acknowledged.
    pub fn longest_gap(&self, since: u64, through: Through) -> Duration {
        let (operations, now) = (self.log.operations(), self.log.now());
        Duration::from_micros(resilience::longest_gap(&operations, OperationKind::Write, through, since, now))
    }

    /// Writes that began in a span and failed.
    pub fn failed(&self, through: Through, from: u64, to: u64) -> Vec<Operation> {
        let fits = |op: &&Operation| {
            op.kind == OperationKind::Write && !op.ok && through.includes(op.via) && (from..to).contains(&op.begun)
        };
        self.log.operations().iter().filter(fits).cloned().collect()
    }

    /// Lets each finish its current request.
    pub async fn stop(self) -> (OperationLog, Vec<KeyRace>) {
        let log = self.canaries.stop().await;
        let races = std::mem::take(&mut *self.races.lock().expect("no panic while locked"));
        (log, races)
    }

    /// The same; every promise that was broken fails the measurement.
    pub async fn finish(self, cluster: &ProcessCluster, figure: &mut Measurement) -> Result<OperationLog> {
        let (log, races) = self.stop().await;
        let found = consistency::find_violations(cluster, &log, &races).await?;
        found.broken.into_iter().chain(found.differences).for_each(|what| figure.fail(what));
        Ok(log)
    }
}

struct Registrar {
    world: World,
    apis: Vec<ApiClient>,
    addresses: Vec<String>,
    user: String,
}

impl Registrar {
    async fn work(mut self, prefix: String, races: Arc<Mutex<Vec<KeyRace>>>, stop: watch::Receiver<bool>) {
        for serial in 0.. {
            if *stop.borrow() {
                return;
            }
            // A member that is down cannot make a key; the next one can.
            if let Ok(race) = self.race(&format!("{prefix}-{serial}")).await {
                races.lock().expect("no panic while locked").push(race);
            }
            sleep(REGISTER_EVERY).await;
        }
    }

    async fn race(&mut self, name: &str) -> Result<KeyRace> {
        let member = self.world.entropy.below(self.apis.len() as u64) as usize;
        let options = json!({ "user": self.user, "reusable": false });
        let made = self.apis[member].post("/api/v1/preauthkey", &options, ANSWER_WITHIN).await?;
        let key = made["preAuthKey"]["key"].as_str().context("a key has a text")?;
        let devices = [format!("{name}-a"), format!("{name}-b")];
        let start = self.world.entropy.below(self.addresses.len() as u64) as usize;
        let other = (start + 1) % self.addresses.len();
        let (first, second) = tokio::join!(
            enter(&self.world, &self.addresses[start], &devices[0], key),
            enter(&self.world, &self.addresses[other], &devices[1], key),
        );
        Ok(KeyRace { devices, let_in: [first, second] })
    }
}

/// Whether a device was admitted with this key; none: unknown.
async fn enter(world: &World, address: &str, device: &str, key: &str) -> Option<bool> {
    let identity = Identity::new(&world.entropy, device);
    let entered = async {
        let connection = Connection::open(world, address, &identity).await?;
        connection.register(&identity, Some(key)).await
    };
    match timeout(ANSWER_WITHIN, entered).await {
        Ok(Ok(outcome)) => Some(outcome == RegisterOutcome::Accepted),
        Ok(Err(_)) | Err(_) => None,
    }
}
