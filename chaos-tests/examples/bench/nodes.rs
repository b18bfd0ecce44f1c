//! Emulated machines that report what real ones do, and as often.

use std::{
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use anyhow::Result;
use chaos_tests::client::{
    Identity, dial::DnsName, fetch_key_over, go::GoClient, profile::MachineProfile, tls::ClientTls,
};
use futures::{StreamExt, stream::FuturesUnordered};
use tokio::time::{interval, sleep};
use world::{World, real::KeepAlivePolicy};

use crate::failures::Failures;

/// The relay of the first member.
pub const FIRST_REGION: u32 = 901;
/// Each node gets other endpoints once in this time: 1% of them in a minute.
pub const ROAM_EVERY: Duration = Duration::from_secs(6000);
const REPORT_AGAIN: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub struct AuthKey {
    pub text: String,
    pub is_tagged: bool,
}

/// What the nodes of a run share.
pub struct Fleet {
    pub world: World,
    pub members: Vec<String>,
    tls: ClientTls,
    server_key: [u8; 32],
    failures: Mutex<Failures>,
}

pub struct Node {
    pub number: usize,
    pub client: GoClient,
    pub fleet: Arc<Fleet>,
    identity: Mutex<Identity>,
}

impl Fleet {
    pub async fn new(members: Vec<String>, tls: ClientTls) -> Result<Arc<Fleet>> {
        let world = World { net: world::real::net(KeepAlivePolicy::TAILSCALED), ..world::real::world() };
        let (server, stream) = tls.secure(world.net.connect(&members[0]).await?, &members[0]).await?;
        let server_key = fetch_key_over(stream, &server).await?;
        Ok(Arc::new(Fleet { world, members, tls, server_key, failures: Mutex::default() }))
    }

    /// A new node that has not reported its endpoints and its home relay yet.
    pub async fn register(self: &Arc<Fleet>, number: usize, key: &AuthKey) -> Result<Arc<Node>> {
        let (entropy, order) = (&self.world.entropy, self.dial_order(number));
        let pick = |words: &[&'static str]| words[entropy.below(words.len() as u64) as usize];
        let name = match key.is_tagged {
            true => format!("{}-{}-{number}", pick(&["prod", "staging", "dev"]), pick(&["web", "api", "db", "k8s"])),
            false => format!("{}-{:09x}", pick(&["laptop", "desktop"]), entropy.below(1 << 36)),
        };
        let profile = MachineProfile::generate(entropy, key.is_tagged, 0);
        let identity = Identity { profile: Some(profile), ..Identity::new(entropy, &name) };
        let client = GoClient::new(self.world.clone(), identity.clone(), DnsName::new(self.members.clone()));
        let client = client.with_tls(self.tls.clone()).with_server_key(self.server_key);
        client.set_dial_plan(order.iter().map(|member| self.members[*member].clone()).collect()).await;
        client.connection().await?.register_with(&identity, &key.text).await?;
        Ok(Arc::new(Node { number, client, fleet: self.clone(), identity: identity.into() }))
    }

    /// As in dial plans, each member is first for as many nodes, and those have different second members.
    pub fn dial_order(&self, number: usize) -> Vec<usize> {
        let count = self.members.len();
        let mut order = Vec::from_iter(0..count);
        order.rotate_left(number % count);
        order[1..].rotate_left(number / count % (count - 1).max(1));
        order
    }

    pub fn failures(&self) -> MutexGuard<'_, Failures> {
        self.failures.lock().expect("no panic while locked")
    }
}

impl Node {
    pub fn identity(&self) -> Identity {
        self.edit().clone()
    }

    pub fn edit(&self) -> MutexGuard<'_, Identity> {
        self.identity.lock().expect("no panic while locked")
    }

    /// See [`GoClient::keep_polling`].
    pub async fn keep_polling<F: Future<Output = Result<()>>>(&self, poll: impl FnMut() -> F) {
        self.client.keep_polling(poll, |error| self.fleet.failures().add(&error)).await
    }

    pub async fn report(&self) -> Result<()> {
        if let Some(profile) = self.edit().profile.as_mut().filter(|profile| profile.home_relay == 0) {
            // Placement keeps a stream away from the member with its home relay.
            let order = self.fleet.dial_order(self.number);
            profile.home_relay = FIRST_REGION + order[order.len() - 1] as u32;
        }
        let identity = self.identity();
        let profile = identity.profile.as_ref().expect("it was registered with one");
        self.client.connection().await?.update(&identity, &profile.endpoints, profile.home_relay).await
    }

    /// Returns when the server has stored the change.
    pub async fn change(&self, change: impl FnOnce(&mut MachineProfile)) {
        change(self.edit().profile.as_mut().expect("it was registered with one"));
        while let Err(error) = self.report().await {
            self.fleet.failures().add(&anyhow::anyhow!("update: {error}"));
            sleep(REPORT_AGAIN).await;
        }
    }

    pub async fn roam(&self) {
        self.change(|profile| profile.roam(&self.fleet.world.entropy)).await;
    }
}

/// Changes the endpoints of random nodes, for ever.
pub async fn keep_roaming(nodes: Vec<Arc<Node>>) {
    let (mut next, mut reports) = (interval(ROAM_EVERY / nodes.len() as u32), FuturesUnordered::new());
    loop {
        tokio::select! { biased;
            Some(()) = reports.next() => {}
            _ = next.tick() => reports.push(nodes[nodes[0].fleet.world.entropy.below(nodes.len() as u64) as usize].roam()),
        }
    }
}
