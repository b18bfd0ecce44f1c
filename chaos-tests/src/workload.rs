//! What people and nodes do while things go wrong.

pub mod device;
#[path = "../../state-machine/tests/common/lock_commands.rs"]
pub(crate) mod lock_commands;
pub mod operator;
pub mod relay_traffic;
pub mod services;

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use sha2::{Digest, Sha256};
use state_machine::{NodeId, UserId};
use world::Entropy;

use crate::{
    history::History,
    sim::{disasters::RecoveryLog, member::RunningMember, object_store::SimObjectStore},
};

/// Everything the tasks of a run share. A run is one thread, so cells will do.
#[derive(Default)]
pub struct SimulationContext {
    /// Members that run, by number.
    pub up: RefCell<BTreeMap<u64, RunningMember>>,
    pub relay_traffic: bool,
    /// Operators also send the commands of tailnet lock.
    pub uses_lock: bool,
    pub history: RefCell<History>,
    pub objects: RefCell<SharedObjects>,
    pub devices: RefCell<BTreeMap<u64, device::DeviceState>>,
    /// In this step, a Go device has finished another handshake with the machine that holds its stream.
    pub dialled_again: Cell<Option<u64>>,
    /// Set after the fault phase: operators make no more changes.
    pub quiet: Cell<bool>,
    /// The last policy was answered.
    pub last_word: Cell<bool>,
    /// Operators wait until the cluster is complete.
    pub open: Cell<bool>,
    /// A member ended that should not have.
    pub deaths: RefCell<Vec<String>>,
    /// Machines whose member is to be removed: it ends, or refuses to start.
    pub leaving: RefCell<BTreeSet<u64>>,
    /// Machines whose member ends as planned.
    pub stopping: RefCell<BTreeSet<u64>>,
    /// Machines whose member has ended as planned.
    pub stopped: RefCell<BTreeSet<u64>>,
    /// How often each machine was started again.
    pub restarts: RefCell<BTreeMap<u64, u64>>,
    /// Machines whose process has ended for good: what it held open is closed by the system.
    pub ended: RefCell<BTreeSet<u64>>,
    /// Machines that run without a member: they refuse connections.
    pub idle: RefCell<BTreeSet<u64>>,
    /// Where backups go; none: nowhere.
    pub backups: Option<Arc<SimObjectStore>>,
    /// Entries between two snapshots.
    pub snapshot_every: u64,
    /// Maintenance that was done, and how often.
    pub upkeep: RefCell<BTreeMap<&'static str, u64>>,
    /// Commands and events that not every run has, and how often they occurred.
    pub features: RefCell<BTreeMap<String, u64>>,
    /// Machines that were restored to an earlier state; `true` once their member refused to start.
    pub rolled_back: RefCell<BTreeMap<u64, bool>>,
    /// A machine that was restored and has no network yet, so that its member may start; until that has stopped itself.
    pub offline_copy: Cell<Option<u64>>,
    pub recovery: RefCell<RecoveryLog>,
    /// A second process of a member has refused to start.
    pub clone_stopped: Cell<bool>,
}

impl SimulationContext {
    pub fn restarts_of(&self, machine: u64) -> u64 {
        self.restarts.borrow().get(&machine).copied().unwrap_or_default()
    }

    /// Counts a command or event that not every run has.
    pub fn count_feature(&self, what: String) {
        *self.features.borrow_mut().entry(what).or_default() += 1;
    }

    /// Counts a maintenance task.
    pub fn count_maintenance(&self, what: &'static str) {
        *self.upkeep.borrow_mut().entry(what).or_default() += 1;
    }
}

/// Objects that operators share: tokens, keys, users, nodes.
#[derive(Default)]
pub struct SharedObjects {
    /// Join tokens, by the number of the machine they are for, with the name of the member it replaces.
    pub join_tokens: BTreeMap<u64, (String, String)>,
    /// A join token for one member that was published for several machines.
    pub shared_token: Option<String>,
    /// Machines that must not found or continue anything: they lost their folder.
    pub empty_handed: BTreeSet<u64>,
    /// Owners of nodes: a user and a key that every device of it may use.
    pub owners: Vec<(UserId, AuthKey)>,
    /// The tagged key of the devices that host services.
    pub host_key: Option<AuthKey>,
    /// Users whose names are registers; the index in the list is the register's number.
    pub registers: Vec<UserId>,
    /// The last number written to any register.
    pub written: u64,
    /// The last one-use keys, used or not: all operators try them.
    pub one_use: Vec<AuthKey>,
    /// Nodes that operators brought in and may delete.
    pub boxes: Vec<NodeId>,
    /// Counts contested names.
    pub race: u64,
    /// The API keys in use, revoked or not.
    pub keys: Vec<operator::OperatorKey>,
    /// Those who have not left.
    pub employees: Vec<operator::Employee>,
}

/// The users that own devices. No policy names the last one.
pub const OWNERS: [&str; 3] = ["east", "west", "alone"];

/// Of six devices in a row, two are tagged hosts of services without a user, and one belongs to "alone".
pub fn owner_of(device: u64) -> Option<&'static str> {
    match device % 6 {
        3 | 4 => None,
        5 => Some(OWNERS[2]),
        place => Some(OWNERS[place as usize % 2]),
    }
}

/// The devices of "east" and "west" advertise a subnet that they share, and one of their own.
pub fn routes_of(device: u64) -> Vec<String> {
    let is_router = matches!(owner_of(device), Some("east" | "west"));
    if is_router { vec!["10.9.0.0/24".into(), format!("10.9.{}.0/24", 1 + device % 250)] } else { Vec::new() }
}

impl SharedObjects {
    /// Withdraws the shared join token from one machine; false: the machine has its own, or none.
    pub fn withdraw_shared_token(&mut self, machine: u64) -> bool {
        let shared = self.join_tokens.get(&machine).is_some_and(|(token, _)| Some(token) == self.shared_token.as_ref());
        shared && self.join_tokens.remove(&machine).is_some()
    }

    /// The key with which a device registers.
    pub fn key_for(&self, device: u64) -> Option<AuthKey> {
        let Some(owner) = owner_of(device) else { return self.host_key.clone() };
        self.owners.iter().zip(OWNERS).find(|(_, name)| *name == owner).map(|((_, key), _)| key.clone())
    }
}

/// A pre-auth key in its two halves.
#[derive(Clone)]
pub struct AuthKey {
    pub prefix: String,
    pub secret: String,
}

impl AuthKey {
    /// A fresh key.
    pub fn new(entropy: &Entropy) -> AuthKey {
        AuthKey { prefix: letters(entropy, 12), secret: letters(entropy, 64) }
    }

    /// As a client types it.
    pub fn text(&self) -> String {
        format!("hskey-auth-{}-{}", self.prefix, self.secret)
    }

    /// As the log knows it.
    pub fn secret_sha256(&self) -> [u8; 32] {
        Sha256::digest(self.secret.as_bytes()).into()
    }
}

fn letters(entropy: &Entropy, count: usize) -> String {
    const ALPHABET: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";
    (0..count).map(|_| char::from(ALPHABET[entropy.below(ALPHABET.len() as u64) as usize])).collect()
}

/// Waits between `min` and `max`.
async fn pause(entropy: &Entropy, min: u64, max: u64) {
    tokio::time::sleep(Duration::from_millis(min + entropy.below(max - min))).await;
}
