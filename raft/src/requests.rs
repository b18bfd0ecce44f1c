//! Writes and linearizable reads, at the leader or through it.

pub mod forward;
pub mod propose;
pub mod read;
pub mod shared_reads;
pub mod upgrade;

use std::sync::Arc;

use crate::{engine::replica::Replica, health::monitor::HealthMonitor};

pub struct Requests {
    replica: Arc<Replica>,
    health: Arc<HealthMonitor>,
    forwarder: forward::ProposalForwarder,
    reads: shared_reads::SharedReads,
}

impl Requests {
    pub fn new(health: Arc<HealthMonitor>) -> Requests {
        Requests { replica: health.replica.clone(), health, forwarder: Default::default(), reads: Default::default() }
    }
}
