//! Forwards a relay packet whose destination is not connected here to the other members' relays.
//!
//! Clients that went to a backup stay there when the owner returns, and a client with an old map sends to a region that its
//! peer has left. Neither the state nor a quorum is needed to find the destination (`mesh/locations.rs`).

mod locations;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use derp::{ForwardedPacket, Relay};
use futures::{StreamExt, stream};
use raft::Cluster;
use state_machine::{MemberId, State};
use tokio::{
    sync::broadcast::{Receiver, error::RecvError},
    time::{Instant, sleep, sleep_until, timeout},
};
use tokio_util::task::AbortOnDropHandle;

use locations::Locations;

/// A link without packets is closed after this time.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// After a link failed.
const RETRY_AFTER: Duration = Duration::from_millis(250);
/// Links run on Raft's threads, which clients must not be able to flood: 100 Mbit/s and 12,500 packets a second each.
const TIME_PER_BYTE: Duration = Duration::from_nanos(80);
const COUNTED_BYTES_MIN: usize = 1000;
const BURST: Duration = Duration::from_millis(10);

/// Runs until the member stops.
pub async fn run(cluster: Cluster, relay: Relay) {
    let locations = Arc::new(Locations::new(cluster.me()));
    tokio::select! { biased;
        () = keep_links(&cluster, &relay, &locations) => {}
        () = deliver(cluster.relay_packets(), &relay, &locations) => {}
    }
}

async fn keep_links(cluster: &Cluster, relay: &Relay, locations: &Arc<Locations>) {
    let (mut states, mut links) = (cluster.watch(), BTreeMap::new());
    loop {
        let wanted = |state: &State| netmap::relay_partners(state, cluster.me());
        let partners = wanted(&states.borrow_and_update());
        links.retain(|member, _| partners.contains(member));
        for &member in &partners {
            let start = || {
                AbortOnDropHandle::new(tokio::spawn(link(cluster.clone(), relay.clone(), locations.clone(), member)))
            };
            links.entry(member).or_insert_with(start);
        }
        if states.wait_for(|state: &Arc<State>| wanted(state) != partners).await.is_err() {
            return;
        }
    }
}

async fn deliver(mut packets: Receiver<Bytes>, relay: &Relay, locations: &Locations) {
    while let Some(bytes) = receive(&mut packets).await {
        match ForwardedPacket::from_wire(bytes.clone()) {
            Some(packet) if relay.deliver(&packet) => locations.announce(packet.destination()),
            Some(_) => {}
            None if locations.learn(&bytes) => {}
            None => tracing::debug!("dropping a malformed relay packet from another member"),
        }
    }
}

/// Connects when there is something to forward.
async fn link(cluster: Cluster, relay: Relay, locations: Arc<Locations>, to: MemberId) {
    loop {
        let mut outgoing = OutgoingPackets {
            packets: relay.undelivered(),
            announcements: locations.announcements(),
            locations: locations.clone(),
            to,
            states: cluster.watch(),
            paid_until: Instant::now(),
        };
        let Some(first) = outgoing.next().await else { return };
        let rest = stream::unfold(outgoing, |mut outgoing| async move {
            Some((timeout(IDLE_TIMEOUT, outgoing.next()).await.ok()??, outgoing))
        });
        if let Err(error) = cluster.forward_relay_packets(to, stream::iter([first]).chain(rest)).await {
            tracing::debug!(member = %to, %error, "cannot forward relay packets");
            sleep(RETRY_AFTER).await;
        }
    }
}

struct OutgoingPackets {
    packets: Receiver<ForwardedPacket>,
    announcements: Receiver<Bytes>,
    locations: Arc<Locations>,
    to: MemberId,
    states: tokio::sync::watch::Receiver<Arc<State>>,
    /// When the packets so far would have been sent at the highest rate.
    paid_until: Instant,
}

impl OutgoingPackets {
    /// The next announcement, or packet for a node of this tailnet.
    async fn next(&mut self) -> Option<Bytes> {
        if self.paid_until > Instant::now() + BURST {
            sleep_until(self.paid_until).await;
        }
        loop {
            let packet = tokio::select! { biased;
                announcement = receive(&mut self.announcements) => return announcement,
                packet = receive(&mut self.packets) => packet?,
            };
            let key = packet.destination();
            if self.states.borrow().node_by_key(&key).is_some() && self.locations.should_forward(key, self.to) {
                let bytes = packet.to_wire();
                let cost = TIME_PER_BYTE * bytes.len().max(COUNTED_BYTES_MIN) as u32;
                self.paid_until = self.paid_until.max(Instant::now()) + cost;
                return Some(bytes);
            }
        }
    }
}

/// A full queue has lost its oldest packets, as the queues of clients do.
async fn receive<T: Clone>(packets: &mut Receiver<T>) -> Option<T> {
    loop {
        match packets.recv().await {
            Ok(packet) => return Some(packet),
            Err(RecvError::Lagged(_)) => {}
            Err(RecvError::Closed) => return None,
        }
    }
}
