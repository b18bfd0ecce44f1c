//! Opens and closes the client port.
//!
//! A client that is refused tries the next address at once; one that is accepted and not served waits for ten seconds and
//! comes back to the same address. So a member that cannot serve closes its port, and opens it when it can. It stays open
//! when nobody else could serve either. Without a quorum it closes only for moments (`control/isolation.rs`).

use std::{sync::Arc, time::Duration};

use raft::{Cluster, Role};
use state_machine::State;
use tailcfg::MachineKey;
use tokio::sync::watch;

use super::{ClientServices, client};
use crate::{
    control::{isolation::Isolation, noise},
    net::{PortState, ShutdownSignals, accept},
    observe::Metrics,
    process::keys,
};

/// How often it is looked at, beside every change of the members or of the secrets.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// A member that was stale serves again once it is no further behind.
const CAUGHT_UP: Duration = Duration::from_secs(2);
/// Between two attempts to bind the port again.
const BIND_AGAIN: Duration = Duration::from_millis(200);

/// Why the client port should be closed; `None`: open.
pub type ClosedReason = Option<&'static str>;

/// The port is closed for a moment, and not reported so: proxies would drop every member of a cluster without a quorum.
const ISOLATED: &str = "no quorum";

/// Publishes the state of the port: to `/readyz`, the metrics, and through the member health to the other members.
pub struct PortStatusPublisher {
    pub cluster: Cluster,
    pub metrics: Metrics,
    pub port: watch::Sender<PortState>,
}

impl PortStatusPublisher {
    fn publish(&self, port: PortState) {
        self.metrics.client_port_open.set(matches!(port, PortState::Open(_)).into());
        self.cluster.report_client_port(match &port {
            PortState::Open(_) => String::new(),
            PortState::Closed(why) => why.clone(),
        });
        self.port.send_replace(port);
    }
}

/// What the decision is made from.
#[derive(Clone, Copy, Debug, Default)]
struct PortConditions {
    engine_stopped: bool,
    key_differs: bool,
    vanished: bool,
    draining: bool,
    /// For how long this member has lacked entries that another has applied.
    behind_for: Duration,
    /// Another member takes clients.
    others_serve: bool,
}

fn decide(was: ClosedReason, look: PortConditions) -> ClosedReason {
    if look.engine_stopped {
        return Some("the engine has stopped");
    }
    if look.key_differs {
        return Some("the cluster uses a different Noise key");
    }
    if look.vanished {
        return Some("a drill");
    }
    if !look.others_serve {
        return None;
    }
    if look.draining {
        return Some("drained");
    }
    let limit = if was.is_some() { CAUGHT_UP } else { raft::STALE_AFTER };
    (look.behind_for >= limit).then_some("far behind the leader")
}

/// Keeps `closed_reason` up to date, as long as the member runs.
pub async fn watch_conditions(
    cluster: Cluster,
    isolation: Arc<Isolation>,
    noise_key: MachineKey,
    closed_reason: watch::Sender<ClosedReason>,
) {
    let (mut states, mut isolated) = (cluster.watch(), isolation.port_closed());
    let mut reason = None;
    loop {
        let state = states.borrow_and_update().clone();
        let now = decide(reason, look(&cluster, noise_key, &state));
        if now != std::mem::replace(&mut reason, now) {
            match now {
                Some(why) => tracing::warn!(why, "client port closed; clients use other members"),
                None => tracing::info!("client port open"),
            }
        }
        let now = now.or(isolated.borrow_and_update().then_some(ISOLATED));
        closed_reason.send_if_modified(|shut| std::mem::replace(shut, now) != now);
        // Each evaluation unseals a key and builds the leader's view: too expensive for every log entry.
        let matters =
            |new: &Arc<State>| !new.members().ptr_eq(state.members()) || !new.secrets().ptr_eq(state.secrets());
        tokio::select! { biased;
            moved = states.wait_for(matters) => if moved.is_err() { return },
            _ = isolated.changed() => {}
            () = tokio::time::sleep(LOOK_EVERY) => {}
        }
    }
}

fn look(cluster: &Cluster, noise_key: MachineKey, state: &State) -> PortConditions {
    let (me, status) = (cluster.me(), cluster.status());
    PortConditions {
        engine_stopped: status.role == Role::Stopped,
        key_differs: cluster
            .secret(keys::NOISE)
            .and_then(|key| Some(noise::public_key(key.as_slice().try_into().ok()?)))
            != Some(noise_key),
        vanished: cluster.drills().has_vanished(),
        draining: state.member(me).is_some_and(|member| member.draining),
        behind_for: cluster.behind_for(),
        others_serve: cluster.availability().others_serve(me),
    }
}

/// Serves clients until told to stop, while the port should be open. `listener` is open already.
pub async fn clients(
    listener: Box<dyn world::Listener>,
    services: Arc<ClientServices>,
    net: Arc<dyn world::Net>,
    mut closed_reason: watch::Receiver<ClosedReason>,
    publisher: Option<PortStatusPublisher>,
    closing: ShutdownSignals,
) {
    let publish = |port| _ = publisher.as_ref().map(|it| it.publish(port));
    run_listener(listener, services, net, &mut closed_reason, &publish, &closing).await;
    publish(PortState::Closed("this member is stopping".to_owned()));
}

async fn run_listener(
    listener: Box<dyn world::Listener>,
    services: Arc<ClientServices>,
    net: Arc<dyn world::Net>,
    closed_reason: &mut watch::Receiver<ClosedReason>,
    publish: &impl Fn(PortState),
    closing: &ShutdownSignals,
) {
    let Ok(address) = listener.local_addr() else { return };
    let mut listener = Some(listener);
    while !closing.stop.is_cancelled() {
        let open = match listener.take() {
            Some(open) => open,
            None => match net.listen_for_clients(address).await {
                Ok(open) => open,
                Err(error) => {
                    tracing::warn!(%address, %error, "cannot reopen the client port yet");
                    publish(PortState::Closed(format!("cannot reopen {address} yet: {error}")));
                    let _ = closing.stop.run_until_cancelled(tokio::time::sleep(BIND_AGAIN)).await;
                    continue;
                }
            },
        };
        publish(PortState::Open(address));
        let shut = closing.stop.child_token();
        let accept_client = |stream, from| client::accept_client(&services, stream, from, closing);
        let mut serve = std::pin::pin!(accept(open, "clients", shut.clone(), accept_client));
        let is_watched = tokio::select! { biased;
            () = serve.as_mut() => return,
            is_watched = closed_reason.wait_for(Option::is_some) => is_watched.is_ok(),
        };
        shut.cancel();
        let report = |why: ClosedReason| {
            if let Some(why) = why.filter(|why| *why != ISOLATED) {
                publish(PortState::Closed(why.to_owned()));
            }
        };
        report(*closed_reason.borrow());
        serve.await;
        if !is_watched {
            return;
        }
        let is_open = |why: &ClosedReason| {
            report(*why);
            why.is_none()
        };
        let opened = closing.stop.run_until_cancelled(async { closed_reason.wait_for(is_open).await.is_ok() }).await;
        if opened != Some(true) {
            return;
        }
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn the_door_is_closed_only_where_others_serve() {
        let well = PortConditions { others_serve: true, ..PortConditions::default() };
        assert_eq!(decide(None, well), None);
        assert_eq!(decide(None, PortConditions { draining: true, ..well }), Some("drained"));
        assert_eq!(
            decide(None, PortConditions { draining: true, others_serve: false, ..well }),
            None,
            "nobody else is there"
        );
        assert_eq!(
            decide(None, PortConditions { behind_for: Duration::from_millis(5000), ..well }),
            Some("far behind the leader")
        );
        assert_eq!(decide(None, PortConditions { behind_for: Duration::from_millis(4999), ..well }), None);
        assert!(
            decide(Some("far behind the leader"), PortConditions { behind_for: Duration::from_millis(2000), ..well })
                .is_some()
        );
        assert_eq!(
            decide(Some("far behind the leader"), PortConditions { behind_for: Duration::from_millis(1999), ..well }),
            None
        );
        assert_eq!(
            decide(None, PortConditions { behind_for: Duration::MAX, others_serve: false, ..well }),
            None,
            "old maps are better than none"
        );
        assert!(decide(None, PortConditions { engine_stopped: true, ..PortConditions::default() }).is_some());
        assert!(decide(None, PortConditions { key_differs: true, ..PortConditions::default() }).is_some());
    }
}
