//! Who belongs to the cluster and who votes: founding, joining, removal, and the choice of the leader.

pub mod announce;
pub mod discovery;
pub mod founding;
pub mod handover;
pub mod join;
pub mod removal;
pub mod slow_disk;
pub mod token;
pub mod voters;

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use tokio::sync::watch;

use crate::{
    engine::replica::Replica, health::monitor::HealthMonitor, interface::status::RelayAddresses, keys::Keys,
    requests::Requests,
};

pub struct MembershipManager {
    pub replica: Arc<Replica>,
    pub health: Arc<HealthMonitor>,
    pub requests: Arc<Requests>,
    pub keys: Arc<Keys>,
    pub auto_remove_after: watch::Sender<Option<Duration>>,
    /// Configuration sent to joining members (join/server.rs).
    pub shared_config: Mutex<join::SharedConfig>,
    /// Where clients reach this member's relay; none: not found yet.
    pub relay_addresses: watch::Sender<Option<RelayAddresses>>,
    /// Of its self-signed certificate; none: as at the start.
    pub relay_pin: watch::Sender<Option<state_machine::CertificatePin>>,
}
