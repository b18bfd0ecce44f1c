//! A fixture for tests of checks: states and histories made by hand.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use raft::{LogEntryInfo, RaftStatus};
use state_machine::{
    ApplyContext, ClientRegistration, Command, Member, MemberId, Outcome, PreAuthKey, Revision, ServiceSpec, Settings,
    State, Timestamp,
};
use tailcfg::{MachineKey, NodeKey};

use super::Observation;
use crate::{history::History, workload::device::DeviceState};

#[derive(Default)]
pub struct Fixture {
    pub at: Duration,
    pub states: BTreeMap<u64, Arc<State>>,
    pub statuses: BTreeMap<u64, RaftStatus>,
    pub logs: BTreeMap<u64, Vec<LogEntryInfo>>,
    pub members: BTreeSet<u64>,
    pub settled: bool,
    pub liveness: super::majority_commits::Liveness,
    pub healthy: BTreeSet<u64>,
    pub stream_fates: BTreeMap<u64, super::revocations_arrive::StreamFate>,
    pub acknowledged: BTreeMap<u64, u64>,
    pub history: History,
    pub devices: BTreeMap<u64, DeviceState>,
    pub restored: Vec<Result<super::backups_restore::TrialRestore, String>>,
}

impl Fixture {
    pub fn sight(&self) -> Observation<'_> {
        Observation {
            at: self.at,
            majority_time_ms: 0,
            states: &self.states,
            statuses: &self.statuses,
            logs: &self.logs,
            members: &self.members,
            settled: self.settled,
            liveness: self.liveness,
            healthy: &self.healthy,
            stream_fates: &self.stream_fates,
            acknowledged_when_healed: &self.acknowledged,
            history: &self.history,
            devices: &self.devices,
            restored: &self.restored,
        }
    }

    /// Member `number` shows this state.
    pub fn show(&mut self, number: u64, state: &State) {
        self.states.insert(number, Arc::new(state.clone()));
    }
}

/// A founded cluster at revision 1.
pub fn founded_state() -> State {
    let member = Member {
        id: MemberId(1),
        name: "hs1".into(),
        peer_address: "hs1:9000".into(),
        feature_level: state_machine::FEATURE_LEVEL,
        ..Member::default()
    };
    let mut state = State::default();
    let command = Command::Found {
        cluster_id: "stage".into(),
        member,
        settings: Settings { base_domain: "tail.example".into(), ..Settings::default() },
        secrets: Vec::new(),
    };
    apply(&mut state, command);
    state
}

/// Applies at the next revision, a second later.
pub fn apply(state: &mut State, command: Command) -> Outcome {
    let revision = Revision(state.revision().0 + 1);
    let at = Timestamp(1_767_225_600_000 + revision.0 * 1000);
    state.apply(ApplyContext { at, revision }, command).expect("the fixture sends valid commands")
}

pub fn create_user(state: &mut State, name: &str) -> state_machine::UserId {
    let command = Command::CreateUser {
        name: name.into(),
        display_name: String::new(),
        email: String::new(),
        profile_pic_url: String::new(),
    };
    match apply(state, command) {
        Outcome::User(id) => id,
        other => panic!("{other:?} instead of a user"),
    }
}

pub fn create_service(state: &mut State, name: &str) {
    apply(state, Command::PutService { service: ServiceSpec { name: name.into(), ..ServiceSpec::default() }, seed: 0 });
}

/// Brings a node in with a key of its own; `number` makes it different from others.
pub fn register(state: &mut State, user: state_machine::UserId, number: u8) -> state_machine::NodeId {
    let (prefix, secret_sha256) = (format!("prefix{number:06}"), [number; 32]);
    let key = PreAuthKey { prefix: prefix.clone(), secret_sha256, user: Some(user), ..PreAuthKey::default() };
    apply(state, Command::CreatePreAuthKey { key });
    let client = ClientRegistration {
        machine_key: MachineKey([number; 32]),
        node_key: NodeKey([number; 32]),
        hostname: format!("device{number}"),
        capability_version: 113,
        ..ClientRegistration::default()
    };
    match apply(state, Command::RegisterWithKey { client, prefix, secret_sha256 }) {
        Outcome::Registered(id) => id,
        other => panic!("{other:?} instead of a node"),
    }
}
