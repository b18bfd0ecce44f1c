//! The ports of a relay host.

use std::{convert::Infallible, io, net::SocketAddr};

use api::problem::Problem;
use http::StatusCode;
use hyper_util::rt::TokioIo;
use serde::{Deserialize, Serialize};
use state_machine::codes;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use world::World;

use crate::{
    control::body::text,
    net::{self, accept},
    observe,
    options::ServerLimits,
};

#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct Ports {
    pub derp: SocketAddr,
    pub stun: SocketAddr,
    pub metrics: Option<SocketAddr>,
}

impl Ports {
    /// Serves them until the tasks end. A port 0 is replaced by the one that was bound.
    pub(super) async fn open(&mut self, relay: &derp::Relay, world: &World) -> Result<JoinSet<()>, Problem> {
        let failed = |address: SocketAddr, flag: &'static str| {
            move |error: io::Error| {
                Problem::of(
                    &codes::START_PLACE,
                    format!("cannot listen on {address}: {error}; stop what uses the port, or join with {flag}"),
                )
            }
        };
        let listener = world.net.listen_for_clients(self.derp).await.map_err(failed(self.derp, "--listen"))?;
        let socket = world.net.udp(self.stun).await.map_err(failed(self.stun, "--stun-listen"))?;
        (self.derp, self.stun) = (listener.local_addr().unwrap_or(self.derp), socket.local_addr().unwrap_or(self.stun));
        let (mut tasks, derp, stun) = (JoinSet::new(), relay.clone(), relay.clone());
        tasks.spawn(accept(listener, "the relay", CancellationToken::new(), move |stream, from| {
            let relay = derp.clone();
            tokio::spawn(async move { relay.serve_tls(stream, from).await });
        }));
        tasks.spawn(async move { stun.serve_stun(socket).await });
        if let Some(address) = self.metrics {
            let listener = world.net.listen(address).await.map_err(failed(address, "--metrics-listen"))?;
            let registry = prometheus::Registry::new();
            relay.metrics().register(&registry).expect("a new registry has none of these names");
            tasks.spawn(accept(listener, "metrics", CancellationToken::new(), move |stream, _| {
                let registry = registry.clone();
                let service = hyper::service::service_fn(move |_| {
                    std::future::ready(Ok::<_, Infallible>(text(StatusCode::OK, observe::render(&registry))))
                });
                tokio::spawn(net::http(&ServerLimits::default()).serve_connection(TokioIo::new(stream), service));
            }));
        }
        Ok(tasks)
    }
}
