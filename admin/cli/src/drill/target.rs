//! The cluster a drill runs on: its members, their API clients, and the lab cluster if it is one.

use std::{sync::Arc, time::Duration};

use api::{
    client::{Client, RemoteMember, Target, Trust, escape},
    cluster::{ClusterStatus, DrillStatus, MemberInfo, MemberList},
    files, key_format,
    problem::Problem,
    types::OneApiKey,
};
use serde_json::{Value, json};
use tokio::{sync::watch, task::JoinHandle, time::Instant};

use state_machine::codes;

use crate::{
    GlobalOptions,
    context::CommandContext,
    lab::{
        layout::{Layout, MemberLayout},
        memory::LabState,
        process::{self, StartMode},
    },
};

/// Interval and duration of session renewals: a member heals its faults when a renewal is overdue.
const RENEW_EVERY: Duration = Duration::from_secs(2);
const SESSION: Duration = Duration::from_secs(10);
/// Timeout of a test client's operation.
pub const TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout of other API calls.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// A member without a quorum closes its client port, and with it the API, for moments.
const PORT_REOPENS_WITHIN: Duration = Duration::from_secs(3);
/// Lifetime of the API key that a drill creates.
const KEY_LIFE: Duration = Duration::from_secs(4 * 3600);
/// A member of a lab cluster that the drill killed is started by another process if the drill is gone for this long.
const RESTART_FALLBACK: Duration = Duration::from_secs(60);

/// One member as the driver reaches it.
#[derive(Clone)]
pub struct DrillMember {
    pub id: u64,
    pub name: String,
    /// Where clients dial.
    pub url: url::Url,
    /// For API calls.
    pub client: Client,
    /// For canaries.
    pub canary: Client,
    /// `host:port` of members.
    pub peer_address: String,
}

/// The lab cluster of the drill.
pub struct LocalLab {
    pub layout: Layout,
    pub memory: LabState,
}

/// Everything a run works with.
pub struct DrillCluster {
    pub id: String,
    /// The member that the command line selected.
    pub api: Client,
    pub members: Arc<Vec<DrillMember>>,
    pub lab: Option<LocalLab>,
    key: String,
    begun: Option<(watch::Sender<bool>, JoinHandle<()>)>,
}

impl DrillCluster {
    /// Finds all members and makes an API key for the time of the drill.
    pub async fn open(
        id: &str,
        ctx: &CommandContext,
        global: &GlobalOptions,
        lab: Option<LocalLab>,
    ) -> Result<DrillCluster, Problem> {
        let members: MemberList = ctx.client.get("/api/v1/cluster/members").await?;
        let unreachable: Vec<&str> =
            members.members.iter().filter(|one| one.client_url.is_empty()).map(|one| one.name.as_str()).collect();
        if !unreachable.is_empty() {
            let text = format!(
                "{} has no cluster.client_url, which a drill needs to connect to each member directly; set it and \
                 restart the member",
                unreachable.join(", ")
            );
            return Err(Problem::of(&codes::DRILL_SETUP, text));
        }
        let request = json!({ "expiration": files::now().after(KEY_LIFE).to_string(), "role": "admin" });
        let key = ctx.client.post::<OneApiKey>("/api/v1/apikey", request).await?.api_key;
        let trust = match &global.ca_file {
            _ if global.insecure => Trust::AnyCertificate,
            Some(file) => Trust::File(file.clone()),
            None => Trust::System,
        };
        let targets: Result<Vec<DrillMember>, Problem> =
            members.members.iter().map(|member| target_member(member, &key, &trust)).collect();
        Ok(DrillCluster { id: id.into(), api: ctx.client.clone(), members: Arc::new(targets?), lab, key, begun: None })
    }

    /// The drill status of each member.
    pub async fn looks(&self) -> Vec<(String, Option<DrillStatus>)> {
        let one = |member: &DrillMember| {
            let member = member.clone();
            async move { (member.name.clone(), member.look(false).await.ok()) }
        };
        futures::future::join_all(self.members.iter().map(one)).await
    }

    /// The cluster status from the first member that replies.
    pub async fn status(&self) -> Option<ClusterStatus> {
        for member in self.members.iter() {
            if let Ok(status) = member.client.get::<ClusterStatus>("/api/v1/cluster/status").await
                && status.leader.is_some()
            {
                return Some(status);
            }
        }
        None
    }

    /// The index of the leader that most members report.
    pub async fn leader(&self) -> Option<usize> {
        let status = self.status().await?;
        self.index_of(status.leader.as_deref()?)
    }

    pub fn index_of(&self, name: &str) -> Option<usize> {
        self.members.iter().position(|member| member.name == name)
    }

    /// Opens the session at every member, and keeps it open until [`DrillCluster::end`].
    pub async fn begin(&mut self, despite_freeze: bool) -> Result<(), Problem> {
        for member in self.members.iter() {
            member.renew(&self.id, despite_freeze).await?;
        }
        let (stop, mut stopped) = watch::channel(false);
        let (members, id) = (self.members.clone(), self.id.clone());
        let task = tokio::spawn(async move {
            while tokio::time::timeout(RENEW_EVERY, stopped.changed()).await.is_err() {
                // A killed member is asked again once it runs.
                futures::future::join_all(members.iter().map(|member| member.renew(&id, despite_freeze))).await;
            }
        });
        self.begun = Some((stop, task));
        Ok(())
    }

    /// The client of a member without a fault.
    pub fn client_except(&self, target: usize) -> &Client {
        let other = if target == 0 { self.members.len() - 1 } else { 0 };
        &self.members[other].client
    }

    /// Breaks one member.
    pub async fn inject(&self, target: usize, request: Value) -> Result<(), Problem> {
        let path = format!("/api/v1/cluster/drill/{}/faults", self.id);
        self.members[target].client.post::<Value>(&path, request).await.map(drop)
    }

    /// Heals every fault on all members, and starts members of a lab cluster that do not run.
    pub async fn heal(&self) {
        let path = format!("/api/v1/cluster/drill/{}/faults", self.id);
        let heal = async |member: &DrillMember| {
            let until = Instant::now() + PORT_REOPENS_WITHIN;
            while member.client.delete::<Value>(&path).await.is_err() && Instant::now() < until {
                tokio::time::sleep(Duration::from_millis(250)).await;
            }
        };
        let running = self.members.iter().enumerate();
        let running = running.filter(|(index, _)| self.place(*index).is_none_or(|at| process::running(&at).is_some()));
        futures::future::join_all(running.map(|(_, member)| heal(member))).await;
        for target in 0..self.members.len() {
            if let Err(problem) = self.start(target) {
                tracing::warn!(%problem, "a member was not started");
            }
        }
    }

    /// Ends the session on all members, and deletes the drill's API key.
    pub async fn end(&mut self) {
        if let Some((stop, task)) = self.begun.take() {
            stop.send_replace(true);
            let _ = task.await;
        }
        let path = format!("/api/v1/cluster/drill/{}", self.id);
        futures::future::join_all(self.members.iter().map(|member| member.client.delete::<Value>(&path))).await;
        let prefix = key_format::public_prefix(key_format::API, &self.key);
        if let Err(problem) = self.api.delete::<Value>(&format!("/api/v1/apikey/{}", escape(prefix))).await {
            tracing::warn!(%problem, "the drill's API key was not deleted; it will expire automatically");
        }
    }

    /// Folders and ports of a member of the lab cluster.
    pub fn place(&self, target: usize) -> Option<MemberLayout> {
        let lab = self.lab.as_ref()?;
        let index = lab.memory.members.iter().position(|known| known.name == self.members[target].name)?;
        Some(lab.layout.place(index))
    }

    /// Another process starts the member in case this one dies first.
    pub fn schedule_restart(&self, target: usize) -> Result<(), Problem> {
        match (&self.lab, self.place(target)) {
            (Some(lab), Some(place)) => process::start_later(&place, &lab.layout.dir, RESTART_FALLBACK),
            _ => Ok(()),
        }
    }

    /// Starts a member of a lab cluster unless it runs. Elsewhere a service manager does.
    pub fn start(&self, target: usize) -> Result<(), Problem> {
        match self.place(target) {
            Some(place) if process::running(&place).is_none() => process::start(&place, StartMode::Serve).map(drop),
            _ => Ok(()),
        }
    }

    /// Members open the port of clients last: the others may call one well that does not answer yet.
    async fn all_answer(&self) -> bool {
        futures::future::join_all(self.members.iter().map(|member| member.look(false))).await.iter().all(Result::is_ok)
    }

    /// Waits until all members are healthy and have caught up; returns how long that took, or `None` after `time_limit`.
    pub async fn well(&self, time_limit: Duration) -> Option<Duration> {
        let begun = Instant::now();
        while begun.elapsed() < time_limit {
            if let Some(status) = self.status().await
                && status.verdict == api::cluster::ClusterVerdict::Healthy
                && status.members.len() == self.members.len()
                && status.members.iter().all(|member| member.lag.is_some_and(|lag| lag <= LAG))
                && self.all_answer().await
            {
                return Some(begun.elapsed());
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        None
    }
}

/// Members under load are a few entries behind at any moment.
const LAG: u64 = 100;

fn target_member(member: &MemberInfo, key: &str, trust: &Trust) -> Result<DrillMember, Problem> {
    let url = url::Url::parse(&member.client_url).map_err(|error| {
        let text =
            format!("cluster.client_url of {} is not a valid URL: {:?} ({error})", member.name, member.client_url);
        Problem::of(&codes::DRILL_SETUP, text)
    })?;
    let remote = RemoteMember { url: url.clone(), api_key: key.into(), trust: trust.clone() };
    Ok(DrillMember {
        id: member.id,
        name: member.name.clone(),
        url,
        client: Client::new(Target::Remote(remote.clone()), CONNECT_TIMEOUT),
        canary: Client::new(Target::Remote(remote), TIMEOUT),
        peer_address: member.peer_address.clone(),
    })
}

impl DrillMember {
    pub async fn look(&self, hash: bool) -> Result<DrillStatus, Problem> {
        self.client.get(&format!("/api/v1/cluster/drill?hash={hash}")).await
    }

    async fn renew(&self, id: &str, despite_freeze: bool) -> Result<(), Problem> {
        let request = json!({ "id": id, "forSecs": SESSION.as_secs(), "despiteFreeze": despite_freeze });
        self.client.post::<Value>("/api/v1/cluster/drill", request).await.map(drop)
    }
}
