//! Members as children of this process: started, signalled, waited for, and their exit codes read.
//!
//! `hsraft lab` starts its members through a command; to cut a member's power, arm a failpoint in it or read its exit
//! code, a test needs the process itself. The processes end with the cluster.

mod calls;
mod partition;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    process::{ExitStatus, Stdio},
    time::Duration,
};

use anyhow::{Context, Result, bail, ensure};
use http::Method;
use serde_json::{Value, json};
use tokio::{
    process::{Child, Command},
    time::{Instant, sleep, timeout},
};
use world::World;

use super::cluster_network::{ClusterNetwork, MemberAddress};
use crate::{harness, programs};

/// How long anything may take that is not itself measured.
pub const TIMEOUT: Duration = Duration::from_secs(90);
/// Between two checks whether something has happened.
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// Options of a cluster.
#[derive(Clone, Debug)]
pub struct ClusterPlan {
    pub members: usize,
    /// Further members, with a configuration, that join later.
    pub spare: usize,
    /// Members write backups to a folder they share.
    pub backups: bool,
    /// Entries between two snapshots.
    pub snapshot_every: u64,
    /// The program; none: found as [`programs::hsraft`] does.
    pub program: Option<PathBuf>,
}

impl ClusterPlan {
    /// Three members as an operator would run them.
    pub fn three() -> ClusterPlan {
        ClusterPlan { members: 3, spare: 0, backups: false, snapshot_every: 10_000, program: None }
    }
}

/// One member's folder and addresses, and its process while it runs.
pub struct MemberProcess {
    pub name: String,
    pub folder: PathBuf,
    pub place: MemberAddress,
    pub process: Option<Child>,
}

impl MemberProcess {
    pub fn data(&self) -> PathBuf {
        self.folder.join("data")
    }

    pub fn socket(&self) -> PathBuf {
        self.folder.join("s")
    }

    /// `host:port` of the client port.
    pub fn address(&self) -> String {
        format!("{}:{}", self.place.host, self.place.client)
    }
}

/// Some members, their folder, and what a client of theirs needs.
pub struct ProcessCluster {
    pub world: World,
    pub members: Vec<MemberProcess>,
    pub api_key: String,
    /// A reusable pre-auth key for devices.
    pub auth_key: String,
    /// The owner of pre-auth keys, by id.
    pub user: String,
    pub program: PathBuf,
    pub plan: ClusterPlan,
    pub ground: ClusterNetwork,
    folder: tempfile::TempDir,
}

impl ProcessCluster {
    /// Founds with the first, lets the others join, waits until all vote.
    pub async fn up(plan: ClusterPlan, ground: ClusterNetwork) -> Result<ProcessCluster> {
        let mut cluster = ProcessCluster::prepared(plan, ground).await?;
        cluster.go().await?;
        Ok(cluster)
    }

    /// The same with folders that are prepared.
    pub async fn go(&mut self) -> Result<()> {
        self.start(0)?;
        self.found().await?;
        for member in 1..self.plan.members {
            self.admit(member, "voter").await?;
        }
        self.wait_for_voters().await?;
        self.whole().await
    }

    /// A cluster is healthy while its newest member is still a learner, but does not yet survive the loss of its leader.
    async fn wait_for_voters(&self) -> Result<()> {
        let (deadline, tolerated) = (Instant::now() + TIMEOUT, (self.plan.members as u64 - 1) / 2);
        for member in 0..self.plan.members {
            while self.status(member).await.and_then(|status| status["summary"]["canLose"].as_u64()) < Some(tolerated) {
                ensure!(Instant::now() < deadline, "the members do not all vote\n{}", self.logs());
                sleep(LOOK_EVERY).await;
            }
        }
        Ok(())
    }

    /// Folders and configurations; nothing runs yet.
    pub async fn prepared(plan: ClusterPlan, ground: ClusterNetwork) -> Result<ProcessCluster> {
        let world = world::real::world();
        let folder = tempfile::Builder::new().prefix("hsraft-torture-").tempdir()?;
        let program = match &plan.program {
            Some(program) => program.clone(),
            None => programs::hsraft()?,
        };
        let places = ground.places(&world, plan.members + plan.spare).await?;
        let mut members = Vec::new();
        for (number, place) in (1..).zip(places) {
            let name = format!("hs{number}");
            let member_process = MemberProcess { folder: folder.path().join(&name), name, place, process: None };
            world.disk.create_dir_all(&member_process.folder)?;
            members.push(member_process);
        }
        let cluster = ProcessCluster {
            world,
            members,
            api_key: String::new(),
            auth_key: String::new(),
            user: String::new(),
            program,
            plan,
            ground,
            folder,
        };
        for member_process in &cluster.members {
            cluster
                .world
                .disk
                .write(&member_process.folder.join("config.yaml"), cluster.configuration(member_process).as_bytes())?;
        }
        Ok(cluster)
    }

    /// The backup repository of all members.
    pub fn backups(&self) -> PathBuf {
        self.folder.path().join("backups")
    }

    /// The folder of the whole cluster.
    pub fn root(&self) -> &Path {
        self.folder.path()
    }

    fn configuration(&self, process: &MemberProcess) -> String {
        let quoted = |path: PathBuf| Value::from(path.display().to_string()).to_string();
        let MemberAddress { host, client, peer, metrics, derp, stun, .. } = &process.place;
        let (name, socket, data) = (&process.name, quoted(process.socket()), quoted(process.data()));
        let backup =
            if self.plan.backups { format!("  backup_dir: {}\n", quoted(self.backups())) } else { String::new() };
        let every = self.plan.snapshot_every;
        format!(
            "server_url: http://{host}:{client}\nlisten_addr: {host}:{client}\nmetrics_listen_addr: {host}:{metrics}\n\
             unix_socket: {socket}\nunix_socket_permission: \"0600\"\n\
             prefixes:\n  v4: 100.64.0.0/10\n  v6: fd7a:115c:a1e0::/48\n\
             dns:\n  magic_dns: true\n  base_domain: torture.internal\n  override_local_dns: false\n\
             derp:\n  server:\n    enabled: true\n    stun_listen_addr: {host}:{stun}\n\
             log:\n  level: info\n\
             cluster:\n  name: {name}\n  data_dir: {data}\n  client_url: http://{host}:{client}\n  \
             peer_listen_addr: {host}:{peer}\n  peer_advertise_addr: {host}:{peer}\n  timing: lan\n  timing_check: warn\n  \
             snapshot_every: {every}\n  disk_reserve_mib: 4\n  disk_low_mib: 16\n  drills: true\n{backup}  derp_listen_addr: {host}:{derp}\n  derp_host_name: {host}\n  \
             derp_port: {derp}\n  derp_stun_port: {stun}\n  derp_insecure_for_tests: true\n"
        )
    }

    fn command(&self, member: usize, words: &[&str]) -> Result<Command> {
        let process = &self.members[member];
        let mut command = self.ground.command(&process.place, &self.program);
        command.args(words).arg("--config").arg(process.folder.join("config.yaml"));
        // A variable of ours would override every member's configuration alike.
        command.env_remove("HSRAFT_BIN").current_dir(&process.folder).stdin(Stdio::null()).kill_on_drop(true);
        let log = self.log_file(member)?;
        command.stdout(log.try_clone()?).stderr(log);
        Ok(command)
    }

    fn log_file(&self, member: usize) -> Result<std::fs::File> {
        let path = self.members[member].folder.join("log");
        Ok(std::fs::OpenOptions::new().create(true).append(true).open(path)?)
    }

    /// Founds or continues.
    pub fn start(&mut self, member: usize) -> Result<()> {
        self.start_with(member, &[])
    }

    /// The same, with variables.
    pub fn start_with(&mut self, member: usize, variables: &[(&str, &str)]) -> Result<()> {
        // Otherwise the third kill of a member is the finding that it keeps crashing.
        _ = std::fs::remove_file(self.members[member].data().join("ready.probe"));
        let mut command = self.command(member, &["serve"])?;
        command.envs(variables.iter().copied());
        self.members[member].process = Some(command.spawn()?);
        Ok(())
    }

    /// Joins with a token.
    pub fn join(
        &mut self,
        member: usize,
        at: &str,
        token: &str,
        more: &[&str],
        variables: &[(&str, &str)],
    ) -> Result<()> {
        let mut command = self.command(member, &["join", at])?;
        command.args(more).env("HSRAFT_JOIN_TOKEN", token).envs(variables.iter().copied());
        self.members[member].process = Some(command.spawn()?);
        Ok(())
    }

    /// What every cluster here begins with: an API key, a user, a reusable key for devices.
    pub async fn found(&mut self) -> Result<()> {
        self.known().await?;
        let user = self.ask(0, Method::POST, "/api/v1/user", Some(&json!({ "name": "torture" }))).await?;
        self.user = user["user"]["id"].as_str().context("a user has an id")?.to_owned();
        let options = json!({ "user": self.user, "reusable": true });
        let key = self.ask(0, Method::POST, "/api/v1/preauthkey", Some(&options)).await?;
        self.auth_key = key["preAuthKey"]["key"].as_str().context("a key has a text")?.to_owned();
        Ok(())
    }

    /// Waits for the first member, and gets an API key from it.
    pub async fn known(&mut self) -> Result<()> {
        let deadline = Instant::now() + TIMEOUT;
        self.api_key = loop {
            match self.ask_by_command(0, &["apikeys", "create", "-o", "json"]).await {
                Ok(printed) => break harness::parse_api_key(&printed)?,
                Err(error) => ensure!(Instant::now() < deadline, "no answer: {error:#}\n{}", self.logs()),
            }
            if let Ok(Some(status)) = self.ended(0) {
                bail!("the first member ended with {status}\n{}", self.log_end(0));
            }
            sleep(LOOK_EVERY * 5).await;
        };
        Ok(())
    }

    /// A fresh one-use token, for a member of this name or (empty) any, and an address where it can be used.
    pub async fn token(&self, by: usize, role: &str, name: &str) -> Result<(String, String)> {
        let options = json!({ "ttlSecs": 900, "role": role, "name": name });
        let reply = self.ask(by, Method::POST, "/api/v1/cluster/tokens", Some(&options)).await?;
        let token = reply["token"].as_str().context("a token has a text")?.to_owned();
        let address = reply["addresses"][0].as_str().context("a token has an address")?.to_owned();
        Ok((token, address))
    }

    /// Lets one member join through a running one, and waits until it is listed.
    pub async fn admit(&mut self, member: usize, role: &str) -> Result<()> {
        let by = self.running().into_iter().next().context("a member runs")?;
        let (token, address) = self.token(by, role, "").await?;
        self.join(member, &address, &token, &[], &[])?;
        self.seated(member).await
    }

    /// Waits until the others list a running member as voter or learner.
    pub async fn seated(&mut self, member: usize) -> Result<()> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let name = self.members[member].name.clone();
            let list = self.members().await;
            let there =
                |row: &Value| row["name"] == json!(name) && (row["role"] == "voter" || row["role"] == "learner");
            if list.as_ref().is_some_and(|list| list.iter().any(there)) && self.status(member).await.is_some() {
                return Ok(());
            }
            if let Some(status) = self.ended(member)? {
                bail!("{name} ended with {status} instead of joining\n{}", self.log_end(member));
            }
            ensure!(Instant::now() < deadline, "{name} did not join: {list:?}\n{}", self.logs());
            sleep(LOOK_EVERY * 2).await;
        }
    }

    /// Members whose process was started and has not ended.
    pub fn running(&mut self) -> Vec<usize> {
        (0..self.members.len()).filter(|member| matches!(self.ended(*member), Ok(None))).collect()
    }

    /// How a member's process ended; none while it runs. An error when it never started.
    pub fn ended(&mut self, member: usize) -> Result<Option<ExitStatus>> {
        let member_process = &mut self.members[member];
        let process =
            member_process.process.as_mut().with_context(|| format!("{} was not started", member_process.name))?;
        Ok(process.try_wait()?)
    }

    /// Waits for the end of a process.
    pub async fn exit(&mut self, member: usize, within: Duration) -> Result<ExitStatus> {
        let name = self.members[member].name.clone();
        let process = self.members[member].process.as_mut().with_context(|| format!("{name} was not started"))?;
        let ended = timeout(within, process.wait()).await;
        Ok(ended.with_context(|| format!("{name} did not end within {within:?}"))??)
    }

    /// `kill -9`; returns when the process is gone.
    pub async fn kill(&mut self, member: usize) -> Result<()> {
        self.signal(member, "-KILL").await?;
        self.exit(member, TIMEOUT).await?;
        self.members[member].process = None;
        Ok(())
    }

    /// Any signal; does not wait, as the process may be stopped.
    pub async fn signal(&self, member: usize, signal: &str) -> Result<()> {
        let process = &self.members[member];
        let pid =
            process.process.as_ref().and_then(Child::id).with_context(|| format!("{} does not run", process.name))?;
        let sent = Command::new("kill").args([signal, &pid.to_string()]).status().await?;
        ensure!(sent.success(), "{signal} to {pid} ({})", process.name);
        Ok(())
    }

    /// Process id, for /proc.
    pub fn pid(&self, member: usize) -> Option<u32> {
        self.members[member].process.as_ref().and_then(Child::id)
    }

    /// Starts every member of the plan that does not run, and waits until the cluster is healthy.
    pub async fn start_all(&mut self) -> Result<()> {
        let running = self.running();
        for member in (0..self.plan.members).filter(|member| !running.contains(member)) {
            self.start(member)?;
        }
        self.whole().await
    }

    /// Waits until there is a leader and every running member answers with a quorum behind it.
    pub async fn whole(&mut self) -> Result<()> {
        let deadline = Instant::now() + TIMEOUT;
        for member in self.running() {
            loop {
                let status = self.status(member).await;
                let ready = |status: &Value| status["leader"].is_string() && status["verdict"] == "healthy";
                if status.as_ref().is_some_and(ready) {
                    break;
                }
                let name = self.members[member].name.clone();
                if let Some(ended) =
                    self.members[member].process.as_mut().and_then(|child| child.try_wait().transpose())
                {
                    bail!("{name} ended with {} instead of coming up\n{}", ended?, self.log_end(member));
                }
                let running = status.map(|status| status["reasons"].to_string());
                ensure!(Instant::now() < deadline, "{name} is not healthy: {running:?}\n{}", self.logs());
                sleep(LOOK_EVERY).await;
            }
        }
        Ok(())
    }

    /// The cluster as a member reports it; none when it does not answer.
    pub async fn status(&self, member: usize) -> Option<Value> {
        self.api(member).get("/api/v1/cluster/status", Duration::from_secs(2)).await.ok()
    }

    /// The members as any of them shows them.
    pub async fn members(&mut self) -> Option<Vec<Value>> {
        for member in self.running() {
            let reply = self.api(member).get("/api/v1/cluster/members", Duration::from_secs(2)).await;
            if let Ok(reply) = reply {
                return reply["members"].as_array().cloned();
            }
        }
        None
    }

    /// The leader, by its own answer.
    pub async fn leader(&mut self) -> Result<usize> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            for member in self.running() {
                let status = self.status(member).await;
                if status.is_some_and(|status| status["leader"] == json!(self.members[member].name)) {
                    return Ok(member);
                }
            }
            ensure!(Instant::now() < deadline, "no leader\n{}", self.logs());
            sleep(LOOK_EVERY).await;
        }
    }

    /// The arguments that make what is left in the folder of a stopped member a cluster of one.
    pub async fn recovery(&self, member: usize) -> Result<[String; 9]> {
        let data = self.members[member].data().display().to_string();
        let plan = self.word(member, &["cluster", "recover", "plan", "--survivor", &data, "-o", "json"]).await?;
        let rows: Value = serde_json::from_str(&plan).with_context(|| format!("the plan is JSON: {plan}"))?;
        let best = rows.as_array().and_then(|rows| rows.iter().find(|row| row["best"] == true));
        let last = best.and_then(|row| row["last_log"].as_u64());
        let last = last.with_context(|| format!("the plan names the last log index: {plan}"))?.to_string();
        let words = [
            "cluster",
            "recover",
            "--force-new-cluster",
            "--data-dir",
            &data,
            "--expect-last-log",
            &last,
            "--acknowledge-data-loss",
            "--offline-peers-confirmed",
        ];
        Ok(words.map(str::to_owned))
    }

    /// A member's log so far.
    pub fn log(&self, member: usize) -> String {
        harness::read_text(&self.members[member].folder.join("log"))
    }

    /// The last lines of it.
    pub fn log_end(&self, member: usize) -> String {
        harness::last_lines(&self.log(member))
    }

    /// The last lines of every member's log.
    pub fn logs(&self) -> String {
        let one = |member: usize| format!("--- {}\n{}\n", self.members[member].name, self.log_end(member));
        (0..self.members.len()).map(one).collect()
    }

    /// Resident memory of all members, by name, in megabytes.
    pub fn memory(&self) -> BTreeMap<String, f64> {
        let of = |member: usize| Some((self.members[member].name.clone(), harness::resident_mb(self.pid(member)?)?));
        (0..self.members.len()).filter_map(of).collect()
    }
}

/// Removing members.
impl ProcessCluster {
    /// Like [`ProcessCluster::start_all`], but leaves some members alone.
    pub async fn start_all_except(&mut self, members: &[usize]) -> Result<()> {
        let running = self.running();
        for member in (0..self.plan.members).filter(|member| !running.contains(member) && !members.contains(member)) {
            self.start(member)?;
        }
        let deadline = Instant::now() + TIMEOUT;
        for member in (0..self.plan.members).filter(|member| !members.contains(member)) {
            while !self.status(member).await.is_some_and(|status| status["leader"].is_string()) {
                ensure!(Instant::now() < deadline, "{} has no leader\n{}", self.members[member].name, self.logs());
                sleep(LOOK_EVERY).await;
            }
        }
        Ok(())
    }

    /// Takes a member out of the cluster, waits for its end, and empties its folder.
    pub async fn remove_and_wipe(&mut self, member: usize) -> Result<()> {
        let path = format!("/api/v1/cluster/members/{}", self.members[member].name);
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let by = self.running().into_iter().find(|other| *other != member).context("another member runs")?;
            let Err(error) = self.api(by).call(Method::DELETE, &path, None, TIMEOUT).await else { break };
            // It may have been done, and the answer lost.
            let name = json!(self.members[member].name);
            if self.members().await.is_some_and(|list| list.iter().all(|row| row["name"] != name)) {
                break;
            }
            ensure!(Instant::now() < deadline, "{path}: {error:#}");
            sleep(LOOK_EVERY * 5).await;
        }
        if self.members[member].process.is_some() {
            self.exit(member, TIMEOUT).await?;
        }
        self.forget(member)
    }

    /// Empties the folder of a member that does not run.
    pub fn forget(&mut self, member: usize) -> Result<()> {
        self.members[member].process = None;
        match std::fs::remove_dir_all(self.members[member].data()) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error.into()),
            _ => Ok(()),
        }
    }
}

/// Copies a folder, as an operator would.
pub async fn copy_folder(from: &Path, to: &Path) -> Result<()> {
    let status = Command::new("cp").arg("-a").arg(from).arg(to).status().await?;
    ensure!(status.success(), "{} could not be copied", from.display());
    Ok(())
}
