//! The lab's load balancer in front of a test's members, with a fixed preference.
//!
//! The Rust client gives up for ever when a dial is refused: its control actor is restarted at most five times in five
//! seconds, without a pause. Behind a balancer it never sees a refusal, which is what operators do for such clients.

use std::net::{Ipv4Addr, SocketAddr};

use anyhow::Result;
use tokio::{net::TcpListener, task::JoinSet};

use crate::torture::process_cluster::ProcessCluster;

/// Ends when dropped.
pub struct Forwarder {
    pub address: SocketAddr,
    _task: JoinSet<()>,
}

impl Forwarder {
    /// Forwards to the first member that accepts, from `preferred` on.
    #[expect(clippy::disallowed_methods, reason = "the balancer has no world")]
    pub async fn start(cluster: &ProcessCluster, preferred: usize) -> Result<Forwarder> {
        let mut ports = Vec::from_iter(cluster.members.iter().map(|member| member.place.client));
        ports.rotate_left(preferred);
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let (address, mut task) = (listener.local_addr()?, JoinSet::new());
        task.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                connections.spawn(cli::forward_to_first(client, ports.clone()));
            }
        });
        Ok(Forwarder { address, _task: task })
    }
}
