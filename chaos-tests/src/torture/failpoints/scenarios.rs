//! What leads a member to a point.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::{Failpoint, FailpointAction, FailpointCluster};
use crate::torture::{
    cluster_network::ClusterNetwork,
    process_cluster::{ClusterPlan, ProcessCluster, TIMEOUT, copy_folder},
};

/// Traffic comes by within a snapshot's time.
const REACHED_WITHIN: Duration = Duration::from_secs(5);
/// Backups run every ten seconds: first a full one, then a log segment.
const A_BACKUP: Duration = Duration::from_secs(25);

/// What happens until the point is reached. The last ones start their own cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scenario {
    /// Writes, reads, registrations; snapshots, purges and backups come of them.
    Traffic,
    /// The leader dies.
    Election,
    /// The leader is asked to hand over.
    LeaderTransfer,
    /// A follower starts.
    Start,
    /// A user is created.
    NewUser,
    /// A member is asked to renew its certificate.
    Renewal,
    /// All members are given another sealing key.
    Sealing,
    /// A voter is taken out, and one of its name joins with an empty folder.
    Churn,
    /// A leader comes back with entries that no other member has.
    Truncation,
    /// Writes where the log is kept long enough to be archived in segments: elsewhere it is purged each second, and the
    /// backup repository gets full states instead.
    LogArchive,
    /// A cluster of one begins.
    Founding,
    /// A backup becomes a folder.
    Restore,
    /// What is left of a folder becomes a cluster of one.
    Recovery,
}

impl Scenario {
    /// By the beginning of the name; a point that is named otherwise needs a line here.
    pub fn of(point: &str) -> Scenario {
        const BY_NAME: &[(&str, Scenario)] = &[
            ("vote.", Scenario::Election),
            ("peers.vote.", Scenario::Election),
            ("leader.transfer.", Scenario::LeaderTransfer),
            ("peers.transfer.", Scenario::LeaderTransfer),
            ("store.open.", Scenario::Start),
            ("start.incarnation.", Scenario::Start),
            ("start.engine.", Scenario::Start),
            ("member.announce.", Scenario::Start),
            ("archive.segment.", Scenario::LogArchive),
            ("apply.create_user", Scenario::NewUser),
            ("certificate.", Scenario::Renewal),
            ("sealing.", Scenario::Sealing),
            ("start.", Scenario::Churn),
            ("join.", Scenario::Churn),
            ("token.", Scenario::Churn),
            ("member.", Scenario::Churn),
            ("membership.", Scenario::Churn),
            ("snapshot.install.", Scenario::Churn),
            ("peers.snapshot.", Scenario::Churn),
            ("log.truncate.", Scenario::Truncation),
            ("founding.", Scenario::Founding),
            ("restore.", Scenario::Restore),
            ("recover.", Scenario::Recovery),
            ("disk.folder_rename.", Scenario::Recovery),
        ];
        BY_NAME.iter().find(|(begins, _)| point.starts_with(begins)).map_or(Scenario::Traffic, |(_, scene)| *scene)
    }
}

impl FailpointCluster {
    /// Runs a scenario with the running cluster; returns who reached the point.
    pub(super) async fn play(
        &mut self,
        scene: Scenario,
        point: &Failpoint,
        action: FailpointAction,
        marks: &[usize],
    ) -> Result<Option<usize>> {
        let text = format!("{}={}", point.name, action.word());
        let leader = self.cluster.leader().await?;
        let follower = (leader + 1) % self.cluster.plan.members;
        match scene {
            Scenario::Traffic | Scenario::LogArchive => {
                let within = if point.name.starts_with("archive.") { A_BACKUP } else { REACHED_WITHIN };
                for member in [leader, follower] {
                    self.arm(member, &text).await?;
                    if let Some(by) = self.who_reached(&point.name, action, marks, within).await {
                        return Ok(Some(by));
                    }
                }
                Ok(None)
            }
            Scenario::Election => {
                self.arm(follower, &text).await?;
                if point.name.starts_with("peers.") {
                    // The candidate itself gets no vote request.
                    self.arm((leader + 2) % self.cluster.plan.members, &text).await?;
                }
                self.cluster.kill(leader).await?;
                Ok(self.who_reached(&point.name, action, marks, REACHED_WITHIN).await)
            }
            Scenario::LeaderTransfer => {
                for member in 0..self.cluster.plan.members {
                    self.arm(member, &text).await?;
                }
                let mut api = self.cluster.api(leader);
                // Its answer is not what is asked for here: the one that answers may die of the question.
                let asked =
                    async { drop(api.post("/api/v1/cluster/transfer-leader", &json!({}), REACHED_WITHIN).await) };
                let (by, ()) = tokio::join!(self.who_reached(&point.name, action, marks, REACHED_WITHIN), asked);
                Ok(by)
            }
            Scenario::Start => {
                self.cluster.kill(follower).await?;
                self.cluster.start_with(follower, &[("HSRAFT_FAILPOINTS", &text)])?;
                Ok(self.who_reached(&point.name, action, marks, REACHED_WITHIN * 2).await)
            }
            Scenario::NewUser => {
                self.arm(follower, &text).await?;
                let user = json!({ "name": format!("at-{}", action.word()) });
                self.cluster.api(leader).post("/api/v1/user", &user, REACHED_WITHIN).await?;
                Ok(self.who_reached(&point.name, action, marks, REACHED_WITHIN).await)
            }
            Scenario::Renewal => {
                self.arm(follower, &text).await?;
                let mut api = self.cluster.api(follower);
                let asked =
                    async { drop(api.post("/api/v1/cluster/certificates/renew", &json!({}), REACHED_WITHIN).await) };
                let (by, ()) = tokio::join!(self.who_reached(&point.name, action, marks, REACHED_WITHIN * 2), asked);
                Ok(by)
            }
            Scenario::Sealing => {
                let mut api = self.cluster.api(follower);
                api.post("/api/v1/cluster/recovery-key", &json!({}), REACHED_WITHIN).await?;
                self.arm(follower, &text).await?;
                let asked =
                    async { drop(api.post("/api/v1/cluster/secrets/sealing-key", &json!({}), REACHED_WITHIN).await) };
                let (by, ()) = tokio::join!(self.who_reached(&point.name, action, marks, REACHED_WITHIN * 2), asked);
                Ok(by)
            }
            Scenario::Churn => self.churn(point, action, leader, follower, marks).await,
            Scenario::Truncation => self.truncation(point, action, leader, marks).await,
            Scenario::Founding | Scenario::Restore | Scenario::Recovery => unreachable!("played alone"),
        }
    }

    /// `follower` is removed and joins again with another id; the point is armed in every member that has a part in it.
    async fn churn(
        &mut self,
        point: &Failpoint,
        action: FailpointAction,
        leader: usize,
        follower: usize,
        marks: &[usize],
    ) -> Result<Option<usize>> {
        let text = format!("{}={}", point.name, action.word());
        // Any member may be asked to remove another, and the first is: its points lie there, the others at the leader.
        let asked = (0..self.cluster.plan.members).find(|member| *member != follower).context("three members")?;
        let whom = if point.name.starts_with("member.remove.") { asked } else { leader };
        self.arm(whom, &text).await?;
        let mut by = None;
        if whom == asked && point.name.starts_with("member.remove.") {
            // Its answer may be lost with it. It is restarted before the request is repeated: with one member down and
            // one removed there would be no quorum, and that is refused.
            let path = format!("/api/v1/cluster/members/{}", self.cluster.members[follower].name);
            let _ = self.cluster.api(asked).call(http::Method::DELETE, &path, None, REACHED_WITHIN).await;
            by = self.who_reached(&point.name, action, marks, REACHED_WITHIN).await;
            self.restart_if_ended(asked).await?;
            self.cluster.start_all_except(&[follower]).await?;
            self.cluster.leader().await?;
        }
        self.cluster.remove_and_wipe(follower).await?;
        if by.is_none() {
            by = self.who_reached(&point.name, action, marks, Duration::from_millis(50)).await;
            if by.is_some() {
                self.restart_if_ended(whom).await?;
            }
        }
        let helper = (0..self.cluster.plan.members).find(|member| *member != follower && *member != leader);
        let helper = helper.context("three members")?;
        let (token, _) = self.cluster.token(helper, "voter", "").await?;
        // The leader is asked to admit it: the points of consuming a token lie there.
        let place = &self.cluster.members[leader].place;
        let address = format!("{}:{}", place.host, place.peer);
        let variables = [("HSRAFT_FAILPOINTS", text.as_str())];
        self.cluster.join(follower, &address, &token, &[], if by.is_some() { &[] } else { &variables })?;
        if by.is_none() {
            by = self.who_reached(&point.name, action, marks, REACHED_WITHIN * 4).await;
            self.restart_if_ended(leader).await?;
        }
        // A member that died while joining repeats the same request: it must become the same member.
        let deadline = Instant::now() + TIMEOUT;
        loop {
            if self.cluster.ended(follower)?.is_some() {
                self.cluster.join(follower, &address, &token, &[], &[])?;
            }
            let name = json!(self.cluster.members[follower].name);
            let votes = |row: &serde_json::Value| row["name"] == name && row["role"] == "voter";
            if self.cluster.members().await.is_some_and(|list| list.iter().any(votes)) {
                break;
            }
            ensure!(Instant::now() < deadline, "the joined member does not vote:\n{}", self.cluster.logs());
            sleep(Duration::from_millis(50)).await;
        }
        let members = self.cluster.members().await.context("a member answers")?;
        ensure!(members.len() == self.cluster.plan.members, "the join left another member behind: {members:?}");
        Ok(by)
    }

    async fn restart_if_ended(&mut self, member: usize) -> Result<()> {
        sleep(Duration::from_millis(300)).await;
        if self.cluster.ended(member)?.is_some() {
            self.cluster.start(member)?;
        }
        Ok(())
    }

    /// The leader writes what it cannot replicate, dies, and finds another log when it comes back.
    async fn truncation(
        &mut self,
        point: &Failpoint,
        action: FailpointAction,
        leader: usize,
        marks: &[usize],
    ) -> Result<Option<usize>> {
        let others: Vec<usize> = (0..self.cluster.plan.members).filter(|member| *member != leader).collect();
        // Not merely stopped: what waits in a stopped process's sockets would be taken when it goes on. And both at once:
        // a leader takes writes only until it knows that it is alone, which is half a second.
        for other in &others {
            self.cluster.signal(*other, "-KILL").await?;
        }
        // The leader appends it, and answers when it knows that it is alone.
        let body = json!({ "name": format!("nobody-heard-{}", self.cluster.world.entropy.u64()) });
        let _ = self.cluster.api(leader).post("/api/v1/user", &body, TIMEOUT).await;
        for member in others.iter().chain([&leader]) {
            self.cluster.kill(*member).await?;
        }
        for other in &others {
            self.cluster.start(*other)?;
        }
        self.canaries.wait_until_written().await?;
        let text = format!("{}={}", point.name, action.word());
        self.cluster.start_with(leader, &[("HSRAFT_FAILPOINTS", &text)])?;
        Ok(self.who_reached(&point.name, action, marks, TIMEOUT).await)
    }

    /// Scenarios with their own cluster, or without a running member.
    pub(super) async fn visit_alone(
        &mut self,
        scene: Scenario,
        point: &Failpoint,
        action: FailpointAction,
    ) -> Result<Option<Duration>> {
        match scene {
            Scenario::Founding => self.founding(point, action).await.map(Some),
            Scenario::Restore => self.restore(point, action).await.map(Some),
            Scenario::Recovery => self.recovery(point, action).await.map(Some),
            _ => Ok(None),
        }
    }

    async fn founding(&mut self, point: &Failpoint, action: FailpointAction) -> Result<Duration> {
        let plan = ClusterPlan { members: 1, program: Some(self.program.clone()), ..ClusterPlan::three() };
        let mut cluster = ProcessCluster::prepared(plan, ClusterNetwork::Loopback).await?;
        cluster.start_with(0, &[("HSRAFT_FAILPOINTS", &format!("{}={}", point.name, action.word()))])?;
        wait_until_reached(&cluster, point, action, REACHED_WITHIN * 2).await?;
        if action == FailpointAction::Abort {
            cluster.exit(0, REACHED_WITHIN).await?;
        } else {
            sleep(Duration::from_secs(1)).await;
        }
        let since = Instant::now();
        if cluster.ended(0)?.is_some() {
            cluster.start(0)?;
        }
        cluster.found().await?;
        cluster.whole().await?;
        Ok(since.elapsed())
    }

    async fn restore(&mut self, point: &Failpoint, action: FailpointAction) -> Result<Duration> {
        let root = self.cluster.root().to_owned();
        let path = |name: &str| root.join(name).display().to_string();
        let (backup, target) = (path("save.hsfull"), path("restored"));
        let socket = path("hs1/s");
        self.cluster.word(0, &["backup", "save", &backup, "--socket", &socket]).await?;
        let key = path("hs1/data/sealing.key");
        let words = ["backup", "restore", &backup, "--data-dir", &target, "--name", "hs1", "--sealing-key-file", &key];
        let words = [&words[..], &["--rehearsal"]].concat();
        let text = format!("{}={}", point.name, action.word());
        let (status, _, complaint) = self.cluster.run_command_with(0, &words, &[("HSRAFT_FAILPOINTS", &text)]).await?;
        reached_in(&complaint, point, action)?;
        let since = Instant::now();
        if !status.success() {
            self.cluster.word(0, &words).await?;
        }
        let took = since.elapsed();
        check_member_starts(&self.program, &target, "torture").await?;
        std::fs::remove_dir_all(&target)?;
        Ok(took)
    }

    async fn recovery(&mut self, point: &Failpoint, action: FailpointAction) -> Result<Duration> {
        let plan = ClusterPlan { members: 1, program: Some(self.program.clone()), ..ClusterPlan::three() };
        let mut cluster = ProcessCluster::up(plan, ClusterNetwork::Loopback).await?;
        cluster.api(0).post("/api/v1/user", &json!({ "name": "kept" }), TIMEOUT).await?;
        cluster.kill(0).await?;
        let data = cluster.members[0].data().display().to_string();
        let recover = cluster.recovery(0).await?;
        let words = recover.each_ref().map(String::as_str);
        let text = format!("{}={}", point.name, action.word());
        let (status, _, complaint) = cluster.run_command_with(0, &words, &[("HSRAFT_FAILPOINTS", &text)]).await?;
        reached_in(&complaint, point, action)?;
        let since = Instant::now();
        if !status.success() {
            cluster.word(0, &words).await?;
        }
        let took = since.elapsed();
        check_member_starts(&self.program, &data, "kept").await?;
        Ok(took)
    }
}

async fn wait_until_reached(
    cluster: &ProcessCluster,
    point: &Failpoint,
    action: FailpointAction,
    within: Duration,
) -> Result<()> {
    let deadline = Instant::now() + within;
    while reached_in(&cluster.log(0), point, action).is_err() {
        ensure!(Instant::now() < deadline, "the point was not reached:\n{}", cluster.log_end(0));
        sleep(Duration::from_millis(10)).await;
    }
    Ok(())
}

fn reached_in(text: &str, point: &Failpoint, action: FailpointAction) -> Result<()> {
    let line = format!("failpoint {} reached: {}", point.name, action.word());
    ensure!(text.contains(&line), "the point was not reached: {text}");
    Ok(())
}

/// A member starts in this folder, and knows this user.
async fn check_member_starts(program: &std::path::Path, data: &str, user: &str) -> Result<()> {
    let plan = ClusterPlan { members: 1, program: Some(program.to_owned()), ..ClusterPlan::three() };
    let mut cluster = ProcessCluster::prepared(plan, ClusterNetwork::Loopback).await?;
    copy_folder(std::path::Path::new(data), &cluster.members[0].data()).await?;
    cluster.start(0)?;
    cluster.known().await?;
    cluster.whole().await?;
    let found = cluster.api(0).get(&format!("/api/v1/user?name={user}"), TIMEOUT).await?;
    ensure!(found["users"].as_array().is_some_and(|users| users.len() == 1), "{user} is gone: {found}");
    Ok(())
}
