//! Finds damage to the disk or to the State, and quarantines the member that has it.

pub mod damage;
pub mod scrub;
pub mod skip_entry;

use std::sync::{Arc, Mutex};

use crate::{engine::replica::Replica, health::monitor::HealthMonitor, requests::Requests};

pub struct Integrity {
    pub replica: Arc<Replica>,
    pub health: Arc<HealthMonitor>,
    pub requests: Arc<Requests>,
    pub scrubbing: Mutex<scrub::ScrubStatus>,
}
