//! A single State as a cluster, for tests: no log, no network, manual time.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, OnceLock,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use api::{
    client::{Client, Target},
    key_format,
};
use futures::future::BoxFuture;
use health::RaftView;
use raft::{DrillController, DrillError, Fault, MemberHealth};
use state_machine::{
    Command, CommandResult, Hostinfo, LogEntry, Member, MemberId, NodeId, NodeReport, OfferedService, OfferedServices,
    Proposer, RequestId, Revision, Settings, State, Timestamp,
};

use crate::{
    RouterOptions,
    backend::{Backend, BackendError, RefusableResult},
    context::Api,
    router_over,
};

/// The cluster.
pub struct FakeCluster {
    state: tokio::sync::watch::Sender<Arc<State>>,
    now: AtomicU64,
    rng: Mutex<u64>,
    /// Whether writes and current reads work.
    pub quorum: AtomicBool,
    /// What this member had applied when it was cut off.
    stale: Mutex<Option<Arc<State>>>,
    /// How often a quorum was asked.
    pub round_trips: AtomicU64,
    /// Members other than the first, as the leader hears of them.
    pub contacts: Mutex<Vec<(MemberId, MemberHealth)>>,
    /// Of the socket for [`FakeCluster::client`].
    folder: OnceLock<tempfile::TempDir>,
}

/// Shared, because a fork continues with the answers of its original.
static REQUESTS: AtomicU64 = AtomicU64::new(1);

/// 2026-01-01T00:00:00Z.
const START: u64 = 1_767_225_600_000;

impl FakeCluster {
    /// Founded, with member `hs1`.
    pub fn new() -> Arc<FakeCluster> {
        FakeCluster::at_level(state_machine::FEATURE_LEVEL)
    }

    /// The same, founded by an older program.
    pub fn at_level(feature_level: u32) -> Arc<FakeCluster> {
        let cluster = FakeCluster {
            state: tokio::sync::watch::Sender::default(),
            now: AtomicU64::new(START),
            rng: Mutex::new(1),
            quorum: AtomicBool::new(true),
            contacts: Mutex::default(),
            stale: Mutex::default(),
            round_trips: AtomicU64::new(0),
            folder: OnceLock::new(),
        };
        let member = Member {
            id: MemberId(1),
            name: "hs1".into(),
            peer_address: "10.0.0.1:7443".into(),
            client_url: "https://hs1.example.com".into(),
            version: "0.1.0".into(),
            feature_level,
            ..Member::default()
        };
        let settings = Settings {
            server_url: "https://hs.example.com".into(),
            base_domain: "tail.example.net".into(),
            ..Settings::default()
        };
        cluster.apply(Command::Found { cluster_id: "c1".into(), member, settings, secrets: Vec::new() }).unwrap();
        Arc::new(cluster)
    }

    /// Another cluster that continues from this one's state.
    pub fn fork(&self) -> Arc<FakeCluster> {
        let fork = FakeCluster::new();
        fork.state.send_replace(self.latest());
        *fork.rng.lock().unwrap() = *self.rng.lock().unwrap();
        fork
    }

    /// One command, by the log.
    pub fn apply(&self, command: Command) -> CommandResult {
        self.apply_by(None, "test", command)
    }

    fn apply_by(&self, request: Option<RequestId>, by: impl Into<Proposer>, command: Command) -> CommandResult {
        let Proposer { by, api } = by.into();
        let mut state = (**self.state.borrow()).clone();
        let revision = Revision(state.revision().0 + 1);
        let at = Timestamp(self.now.load(Ordering::Relaxed));
        let answer = state.apply_entry(revision, &LogEntry { request, at, by, command, api });
        state.check();
        self.state.send_replace(Arc::new(state));
        answer
    }

    /// A Linux node reports its services, each as `svc:web=tcp:80,tcp:443`; a leading `-` means drained.
    pub fn offer(&self, node: NodeId, services: &[&str]) -> CommandResult {
        let hash = hex::encode(key_format::hash(&services.join(" ")));
        let raw = serde_json::json!({ "OS": "linux", "IPNVersion": "1.102.5-t1234", "ServicesHash": hash }).to_string();
        let hostinfo = Hostinfo {
            os: "linux".into(),
            ipn_version: "1.102.5-t1234".into(),
            raw: raw.into(),
            ..Hostinfo::default()
        };
        let services = services.iter().map(|text| {
            let (name, ports) = text.split_once('=').unwrap();
            let ports = ports.split_terminator(',').map(str::to_owned).collect();
            (name.trim_start_matches('-').to_owned(), OfferedService { ports, active: !name.starts_with('-') })
        });
        let report = NodeReport {
            node,
            node_key: self.latest().node(node).unwrap().node_key,
            hostinfo: Some(hostinfo),
            services: Some(OfferedServices { hash, services: services.collect(), omitted: 0 }),
            ..NodeReport::default()
        };
        self.apply(Command::Report { reports: vec![report] })
    }

    /// This member has only an earlier state, until the partition heals while a request is waiting for a quorum.
    pub fn cut_off_at(&self, state: Arc<State>) {
        *self.stale.lock().unwrap() = Some(state);
    }

    /// The state of the other members.
    pub fn committed(&self) -> Arc<State> {
        self.state.borrow().clone()
    }

    /// Keeps only what is stored.
    pub fn restart(&self) {
        self.state.send_replace(Arc::new(State::from_snapshot(&self.committed().to_snapshot()).unwrap()));
    }

    /// Lets time pass.
    pub fn advance(&self, span: Duration) {
        self.now.fetch_add(span.as_millis() as u64, Ordering::Relaxed);
    }

    /// The API over it, with or without asking for keys.
    pub fn router(self: &Arc<FakeCluster>, trusted: bool) -> axum::Router {
        router_over(self.api(trusted))
    }

    /// What its handlers hold.
    pub(crate) fn api(self: &Arc<FakeCluster>, trusted: bool) -> Api {
        let (for_rng, for_clock) = (self.clone(), self.clone());
        let options = RouterOptions {
            limits: Arc::default(),
            console: crate::ConsoleFiles::new(console_files::FILES),
            ask_client: Arc::new(|_, _| Box::pin(std::future::ready(None))),
            send_test_event: Arc::new(|webhook, _| {
                let is_there = webhook.url.starts_with("https://hooks.example.com/");
                let answer: Result<_, String> =
                    is_there.then_some(axum::http::StatusCode::ACCEPTED).ok_or("it answers 404 Not Found".into());
                Box::pin(std::future::ready(answer))
            }),
            issuers: Arc::new(crate::federation::tests::FakeIssuer::default()),
            random: Arc::new(move |bytes| for_rng.roll(bytes)),
            now: Arc::new(move || Timestamp(for_clock.now.load(Ordering::Relaxed))),
            noise_key: format!("mkey:{}", "07".repeat(32)),
            request_id_key: [9; 32],
            leaving: tokio_util::sync::CancellationToken::new(),
            trusted,
            policy_file: false,
            config_files: self.clone(),
            member_options: self.clone(),
        };
        Api::new(self.clone(), options)
    }

    /// Calls the API as the command line of this machine does, over a socket.
    pub fn client(self: &Arc<FakeCluster>) -> Client {
        let folder = self.folder.get_or_init(|| {
            let folder = tempfile::tempdir().unwrap();
            let socket = tokio::net::UnixListener::bind(folder.path().join("hsraft.sock")).unwrap();
            let router = self.router(true);
            tokio::spawn(async move { axum::serve(socket, router).await });
            folder
        });
        Client::new(Target::Socket(folder.path().join("hsraft.sock")), Duration::from_secs(5))
    }

    /// Predictable randomness.
    pub fn roll(&self, bytes: &mut [u8]) {
        let mut rng = self.rng.lock().unwrap();
        for byte in bytes {
            *rng = rng.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
            *byte = (*rng >> 33) as u8;
        }
    }

    fn alive(&self) -> Result<(), BackendError> {
        self.round_trips.fetch_add(1, Ordering::Relaxed);
        self.stale.lock().unwrap().take_if(|_| self.quorum.load(Ordering::Relaxed));
        match self.quorum.load(Ordering::Relaxed) {
            true => Ok(()),
            false => Err(BackendError::NoQuorum("no leader".into())),
        }
    }
}

impl crate::settings::MemberOptions for FakeCluster {
    fn current(&self) -> crate::settings::ApiOptions {
        crate::settings::ApiOptions { allowed_origins: vec!["https://ui.example.com/".into()], ..Default::default() }
    }

    fn list(&self, _: &State) -> Vec<api::settings::SettingValue> {
        Vec::new()
    }

    fn value(&self, _: &str, _: &str) -> Option<state_machine::StoredOption> {
        None
    }

    fn store_key(&self) -> BoxFuture<'_, Option<()>> {
        Box::pin(async { Some(()) })
    }

    fn check(&self, _: &Settings, _: &Settings) -> Result<Vec<String>, String> {
        Ok(Vec::new())
    }

    fn try_on_members(
        &self,
        _: &Settings,
        _: &Settings,
    ) -> BoxFuture<'_, (Vec<api::settings::SettingsTrial>, Vec<String>)> {
        Box::pin(async { Default::default() })
    }

    fn test_sign_in(&self, _: &Settings, _: &str) -> BoxFuture<'_, Result<api::settings::TestSignIn, String>> {
        Box::pin(async { Err("a plain State has no identity provider".into()) })
    }
}

impl crate::settings::ConfigFiles for FakeCluster {
    fn parse(
        &self,
        _: &Settings,
        _: &std::collections::BTreeMap<String, String>,
    ) -> Result<(Settings, Vec<String>), String> {
        Err("a plain State has no configuration".into())
    }

    fn differences(&self, _: &State) -> std::collections::BTreeSet<String> {
        Default::default()
    }

    fn reload(&self, _: api::settings::ReloadRequest) -> BoxFuture<'_, Result<api::settings::SettingsReport, String>> {
        Box::pin(async { Err("a plain State has no configuration".into()) })
    }
}

impl Backend for FakeCluster {
    fn latest(&self) -> Arc<State> {
        self.stale.lock().unwrap().clone().unwrap_or_else(|| self.committed())
    }

    fn watch(&self) -> tokio::sync::watch::Receiver<Arc<State>> {
        self.state.subscribe()
    }

    fn confirm(&self) -> BoxFuture<'_, Result<Arc<State>, BackendError>> {
        Box::pin(async { self.alive().map(|()| self.latest()) })
    }

    fn propose<'a>(&'a self, by: &'a str, command: Command) -> BoxFuture<'a, Result<CommandResult, BackendError>> {
        Box::pin(async move { self.alive().map(|()| self.apply_by(None, by, command)) })
    }

    fn propose_as(
        &self,
        id: RequestId,
        by: Proposer,
        command: Command,
    ) -> BoxFuture<'_, Result<CommandResult, BackendError>> {
        Box::pin(async move { self.alive().map(|()| self.apply_by(Some(id), by, command)) })
    }

    fn token_key(&self) -> [u8; 32] {
        self.latest().recovery_fingerprint().unwrap_or([8; 32])
    }

    fn new_request(&self) -> RequestId {
        RequestId(REQUESTS.fetch_add(1, Ordering::Relaxed).into())
    }

    fn raft_view(&self) -> RaftView {
        let contacts = self.contacts.lock().unwrap();
        let me = MemberId(1);
        let leader = self.quorum.load(Ordering::Relaxed).then_some(me);
        let own =
            MemberHealth { last_contact: Some(Duration::ZERO), report: Some(Default::default()), ..Default::default() };
        let members = BTreeMap::from_iter([(me, own)].into_iter().chain(contacts.iter().cloned()));
        let revision = self.latest().revision().0;
        RaftView {
            me,
            leader,
            quorum: if leader.is_some() { raft::Quorum::Available } else { raft::Quorum::NoLeader },
            election_timeout: raft::Timing::lan().election_min(),
            links: members
                .iter()
                .filter_map(|(id, seen)| Some((*id, *seen.report.as_ref()?.links.get(&me.0)?)))
                .collect(),
            term: 3,
            voters: members.keys().copied().collect(),
            learners: Vec::new(),
            last_log: revision,
            committed: revision,
            applied: revision,
            halted: None,
            own_report: members[&me].report.clone().unwrap_or_default(),
            seen: raft::ClusterHealth {
                by: Some(me),
                // Without a quorum the last leader's view grows old.
                age: if leader.is_some() { Duration::ZERO } else { Duration::from_secs(37) },
                leading_for: Duration::from_secs(7),
                members,
                ..Default::default()
            },
            now: Timestamp(self.now.load(Ordering::Relaxed)),
        }
    }

    fn join_credential(&self, random: crate::backend::Random) -> Result<key_format::NewKey, BackendError> {
        let fresh = key_format::generate("", &*random);
        let id = fresh.prefix[..8].to_owned();
        Ok(key_format::NewKey { text: format!("hsr1.c1.pin.{id}.secret"), prefix: id, ..fresh })
    }

    fn secret(&self, name: &str) -> Option<Vec<u8>> {
        self.latest().secrets().get(name).map(|sealed| sealed.ciphertext.iter().map(|byte| !byte).collect())
    }

    fn transfer_leader(&self, to: Option<MemberId>) -> BoxFuture<'_, Result<(), BackendError>> {
        Box::pin(async move {
            self.alive()?;
            match to {
                Some(MemberId(1)) => Ok(()),
                _ => Err(BackendError::InvalidRequest("there is no other voter to lead".into())),
            }
        })
    }

    fn full_backup(&self) -> Result<(String, Vec<u8>), BackendError> {
        Err(BackendError::InvalidRequest("a plain State has no backup".into()))
    }

    fn create_recovery_key(&self, _: Proposer) -> BoxFuture<'_, Result<String, BackendError>> {
        Box::pin(async { Err(BackendError::InvalidRequest("a plain State has no sealing key".into())) })
    }

    fn confirm_recovery_key<'a>(&'a self, _: &'a str, _: Proposer) -> BoxFuture<'a, RefusableResult<bool>> {
        Box::pin(async { Ok(Ok(false)) })
    }

    /// Nothing opens it again: only its name and form are looked at here.
    fn seal(&self, _: &str, secret: &[u8]) -> Result<state_machine::SealedSecret, BackendError> {
        let ciphertext = secret.iter().map(|byte| !byte).collect();
        Ok(state_machine::SealedSecret { key_id: 1, nonce: vec![0; 12], ciphertext })
    }

    fn authorities(&self) -> Vec<raft::CaInfo> {
        Vec::new()
    }

    fn renew_certificate(&self, _: MemberId) -> BoxFuture<'_, Result<(String, Timestamp), BackendError>> {
        Box::pin(async { Err(BackendError::InvalidRequest("a plain State has no certificate".into())) })
    }

    fn rotate_authority(&self, _: Proposer) -> BoxFuture<'_, RefusableResult<u64>> {
        Box::pin(async { Err(BackendError::InvalidRequest("a plain State has no authority".into())) })
    }

    fn rotate_sealing_key(&self, _: Proposer) -> BoxFuture<'_, RefusableResult<raft::SealingKeyRotation>> {
        Box::pin(async { Err(BackendError::InvalidRequest("a plain State has no sealing key".into())) })
    }

    fn rotate_data_key(&self, _: Proposer) -> BoxFuture<'_, RefusableResult<(u32, usize)>> {
        Box::pin(async { Err(BackendError::InvalidRequest("a plain State has no sealing key".into())) })
    }

    fn drills(&self) -> DrillController {
        DrillController::forbidden()
    }

    fn inject(&self, drill: &str, _: Fault, _: Duration) -> Result<(), DrillError> {
        self.drills().begin(drill, "", Duration::ZERO)
    }

    fn remove_member(&self, id: MemberId, _: bool, by: Proposer) -> BoxFuture<'_, Result<(), BackendError>> {
        Box::pin(async move {
            self.alive()?;
            self.apply_by(None, by, Command::RemoveMember { id }).map_err(BackendError::Refused)?;
            self.contacts.lock().unwrap().retain(|(known, _)| *known != id);
            Ok(())
        })
    }
}
