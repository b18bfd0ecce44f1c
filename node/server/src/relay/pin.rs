//! Renews the self-signed certificate of this member's relay, and serves the one that the DERP map pins.

use std::{sync::Arc, time::Duration};

use raft::Cluster;
use state_machine::{State, findings};
use tokio::time::timeout;
use world::World;

use crate::certificates::self_signed::SelfSignedStore;

const LOOK_EVERY: Duration = Duration::from_secs(60);

pub async fn run(cluster: Cluster, relay: derp::Relay, mut store: SelfSignedStore, world: World) {
    let mut states = cluster.watch();
    loop {
        let state = states.borrow_and_update().clone();
        let published = state.member(cluster.me()).and_then(|member| member.relay.as_ref());
        let result = match published {
            Some(it) => store.renew(it.own_host(), it.pin, &world).map(drop).and(store.served(it.pin).serve_at(&relay)),
            None => Ok(()),
        };
        cluster.set_relay_pin(store.served(None).pin);
        cluster.report_findings(
            findings::self_signed_certificate_failing::CODE,
            result.err().map(|error| error.to_string()).as_deref().map(findings::self_signed_certificate_failing),
        );
        let has_changed = |new: &Arc<State>| !new.members().ptr_eq(state.members());
        if let Ok(false) = timeout(LOOK_EVERY, async { states.wait_for(has_changed).await.is_ok() }).await {
            return;
        }
    }
}
