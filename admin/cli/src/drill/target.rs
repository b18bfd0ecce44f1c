//! The cluster a drill runs on: its members, their API clients, and the lab cluster if it is one.

use std::{sync::Arc, time::Duration};

use api::{
    client::{Client, RemoteMember, Target, Trust},
    cluster::{ClusterStatus, DrillStatus, MemberInfo},
    problem::Problem,
};
use serde_json::{Value, json};
use tokio::{sync::watch, task::JoinHandle, time::Instant};

use state_machine::codes;

use super::criteria::Verdict;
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
/// Timeout of a test client's operation on a LAN, and the round trips that are added to it.
pub const TIMEOUT: Duration = Duration::from_secs(5);
const TIMEOUT_ROUND_TRIPS: u32 = 20;
/// A busy LAN has up to this.
const LAN_ROUND_TRIP: Duration = Duration::from_millis(5);
/// Timeout of other API calls.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// A member without a quorum closes its client port, and with it the API, for moments.
const PORT_REOPENS_WITHIN: Duration = Duration::from_secs(3);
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
    /// The longest between two members, or from here to a member; zero on a LAN.
    pub round_trip: Duration,
    begun: Option<(watch::Sender<bool>, JoinHandle<()>)>,
}

impl DrillCluster {
    /// Finds all members, and measures their distance. Changes nothing.
    pub async fn open(
        id: &str,
        ctx: &CommandContext,
        global: &GlobalOptions,
        lab: Option<LocalLab>,
    ) -> Result<DrillCluster, Problem> {
        let status: ClusterStatus = ctx.client.get("/api/v1/cluster/status").await?;
        let (api_key, trust) = match ctx.client.target() {
            Target::Remote(remote) => (remote.api_key.clone(), remote.trust.clone()),
            Target::Socket(_) => {
                let own: DrillStatus = ctx.client.get("/api/v1/cluster/drill?token=true").await?;
                let trust = match &global.ca_file {
                    _ if global.insecure => Trust::AnyCertificate,
                    Some(file) => Trust::File(file.clone()),
                    None => Trust::System,
                };
                (own.token.unwrap_or_default(), trust)
            }
        };
        let mut members = Vec::new();
        for member in &status.members {
            let (url, addresses) = address_of(member, &status.server_url)?;
            let target = match ctx.client.target() {
                // Some NAT gateways do not let a machine reach its own public address.
                Target::Socket(_) if member.me && member.client_url.is_empty() => ctx.client.target().clone(),
                _ => Target::Remote(RemoteMember { url: url.clone(), api_key: api_key.clone(), trust: trust.clone() }),
            };
            let [client, canary] = [CONNECT_TIMEOUT, TIMEOUT + longest_link(&status) * TIMEOUT_ROUND_TRIPS]
                .map(|timeout| Client::new(target.clone(), timeout).at(addresses.clone()).keeping_connections());
            let MemberInfo { id, name, peer_address, .. } = member.clone();
            members.push(DrillMember { id, name, url, client, canary, peer_address });
        }
        let round_trip = measure_round_trip(ctx, &members).await?;
        Ok(DrillCluster {
            id: id.into(),
            api: ctx.client.clone(),
            members: members.into(),
            lab,
            round_trip,
            begun: None,
        })
    }

    /// The drill status of each member.
    pub async fn looks(&self) -> Vec<(String, Result<DrillStatus, String>)> {
        let one = |member: &DrillMember| {
            let member = member.clone();
            async move {
                let look = member.look(false).await.map_err(|problem| problem.to_string());
                let is_own = |look: DrillStatus| match look.member == member.name {
                    true => Ok(look),
                    false => Err(format!("{} responds at its address; set cluster.client_url", look.member)),
                };
                (member.name.clone(), look.and_then(is_own))
            }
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

    /// Ends the session on all members.
    pub async fn end(&mut self) {
        if let Some((stop, task)) = self.begun.take() {
            stop.send_replace(true);
            let _ = task.await;
        }
        let path = format!("/api/v1/cluster/drill/{}", self.id);
        futures::future::join_all(self.members.iter().map(|member| member.client.delete::<Value>(&path))).await;
    }

    /// Writes the drill's entry in the audit log, which also deletes its test writes. False if no member could.
    pub async fn record(&self, verdict: Verdict) -> bool {
        let path = format!("/api/v1/cluster/drill/{}/result", self.id);
        for client in [&self.api].into_iter().chain(self.members.iter().map(|member| &member.canary)) {
            if client.post::<Value>(&path, json!({ "verdict": verdict })).await.is_ok() {
                return true;
            }
        }
        false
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
                && status
                    .members
                    .iter()
                    .all(|member| member.lag.is_some_and(|lag| lag <= state_machine::availability::CAUGHT_UP_LAG))
                && self.all_answer().await
            {
                return Some(begun.elapsed());
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        None
    }
}

fn longest_link(status: &ClusterStatus) -> Duration {
    Duration::from_micros(status.links.iter().filter_map(|link| link.round_trip_us).max().unwrap_or_default())
}

/// The lowest of several measurements: one that is too high, as after a restart, would loosen the goals.
async fn measure_round_trip(ctx: &CommandContext, members: &[DrillMember]) -> Result<Duration, Problem> {
    let (mut lowest, mut pace) = (Duration::MAX, tokio::time::interval(Duration::from_secs(1)));
    for round in 0..5 {
        pace.tick().await;
        let between_members = longest_link(&ctx.client.get("/api/v1/cluster/status").await?);
        let from_here = futures::future::join_all(members.iter().map(DrillMember::round_trip)).await;
        lowest = lowest.min(from_here.iter().flatten().copied().fold(between_members, Duration::max));
        // The preconditions will name a member that does not respond.
        if lowest <= LAN_ROUND_TRIP || from_here.contains(&None) {
            break;
        }
        if round == 0 {
            ctx.output.notice("measuring the round trip between the members");
        }
    }
    Ok(if lowest > LAN_ROUND_TRIP { lowest } else { Duration::ZERO })
}

/// A member's own URL, or else the server URL with the addresses of the dial plan, which need no further certificate.
fn address_of(member: &MemberInfo, server_url: &str) -> Result<(url::Url, Vec<std::net::IpAddr>), Problem> {
    let problem = |why: String| {
        let text =
            format!("a drill cannot connect to {}: {why}; set its cluster.client_url and restart it", member.name);
        Problem::of(&codes::DRILL_SETUP, text)
    };
    let (url, addresses) = match member.client_url.as_str() {
        "" if member.addresses.is_empty() => {
            let peer = member.peer_address.parse::<std::net::SocketAddr>();
            (server_url, vec![peer.map_err(|_| problem("its address for clients is unknown".into()))?.ip()])
        }
        "" => (server_url, member.addresses.clone()),
        own => (own, Vec::new()),
    };
    Ok((url.parse().map_err(|error| problem(format!("{url:?} is not a valid URL ({error})")))?, addresses))
}

impl DrillMember {
    /// The shortest of a few calls; the first includes the handshakes.
    async fn round_trip(&self) -> Option<Duration> {
        let mut shortest = Duration::MAX;
        for _ in 0..4 {
            let begun = Instant::now();
            self.look(false).await.ok()?;
            shortest = shortest.min(begun.elapsed());
        }
        Some(shortest)
    }

    pub async fn look(&self, hash: bool) -> Result<DrillStatus, Problem> {
        self.client.get(&format!("/api/v1/cluster/drill?hash={hash}")).await
    }

    async fn renew(&self, id: &str, despite_freeze: bool) -> Result<(), Problem> {
        let request = json!({ "id": id, "forSecs": SESSION.as_secs(), "despiteFreeze": despite_freeze });
        self.client.post::<Value>("/api/v1/cluster/drill", request).await.map(drop)
    }
}
