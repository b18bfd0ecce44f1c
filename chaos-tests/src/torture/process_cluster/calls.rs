//! Calls to the members, through the API and through commands.

use std::{
    process::{ExitStatus, Stdio},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use http::Method;
use serde_json::Value;
use tokio::time::{Instant, sleep, timeout};

use super::{LOOK_EVERY, ProcessCluster, TIMEOUT};
use crate::harness::api::ApiClient;

/// A member that accepts no connection for so long is skipped.
const DIAL: Duration = Duration::from_secs(2);

impl ProcessCluster {
    /// A client for one member's API.
    pub fn api(&self, member: usize) -> ApiClient {
        ApiClient::new(&self.world, &self.members[member].address(), &self.api_key)
    }

    /// One call of a client that knows all addresses of the name: members that accept no connection (down, or closed to
    /// clients because they lag) are skipped, from `first` on, until one accepts. Its answer counts, whatever it is: an
    /// accepted call is not repeated. An error when no member accepts it in time.
    pub async fn ask(&self, first: usize, method: Method, path: &str, body: Option<&Value>) -> Result<Value> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let mut turned_away = Vec::new();
            for turn in 0..self.plan.members {
                let member = (first + turn) % self.plan.members;
                match self.connect_to(member).await {
                    Ok(mut api) => return api.call(method, path, body, TIMEOUT).await,
                    Err(error) => turned_away.push(format!("{}: {error:#}", self.members[member].name)),
                }
            }
            ensure!(Instant::now() < deadline, "{path}: no member accepts the call for {TIMEOUT:?}: {turned_away:?}");
            sleep(LOOK_EVERY * 5).await;
        }
    }

    /// The same with this member only.
    pub async fn ask_only(&self, member: usize, method: Method, path: &str, body: Option<&Value>) -> Result<Value> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            match self.connect_to(member).await {
                Ok(mut api) => return api.call(method, path, body, TIMEOUT).await,
                Err(error) if Instant::now() >= deadline => {
                    return Err(error.context(format!("{path}: {} accepts no call", self.members[member].name)));
                }
                Err(_) => sleep(LOOK_EVERY * 5).await,
            }
        }
    }

    async fn connect_to(&self, member: usize) -> Result<ApiClient> {
        let mut api = self.api(member);
        api.dial(DIAL).await?;
        Ok(api)
    }

    /// Runs a command in a member's network; returns its output.
    pub async fn word(&self, member: usize, words: &[&str]) -> Result<String> {
        let (status, printed, complaint) = self.run_command_with(member, words, &[]).await?;
        ensure!(status.success(), "hsraft {} ended with {status}: {complaint}", words.join(" "));
        Ok(printed)
    }

    /// Runs a command that asks this member through its socket.
    pub async fn ask_by_command(&self, member: usize, words: &[&str]) -> Result<String> {
        let socket = self.members[member].socket().display().to_string();
        self.word(member, &[words, &["--socket", &socket]].concat()).await
    }

    /// Lets the nodes of this user enable tailnet lock.
    pub async fn allow_lock(&self, user: &str) -> Result<()> {
        self.ask_by_command(0, &["users", "set-role", user, "owner"]).await?;
        self.ask_by_command(0, &["nodes", "lock", "allow"]).await.map(drop)
    }

    /// Runs a command with variables, however it ends: exit status, stdout, stderr.
    pub async fn run_command_with(
        &self,
        member: usize,
        words: &[&str],
        variables: &[(&str, &str)],
    ) -> Result<(ExitStatus, String, String)> {
        let mut command = self.ground.command(&self.members[member].place, &self.program);
        command.args(words).env_remove("HSRAFT_BIN").envs(variables.iter().copied());
        command.stdin(Stdio::null()).kill_on_drop(true);
        let output = timeout(TIMEOUT, command.output()).await;
        let output = output.with_context(|| format!("hsraft {} takes too long", words.join(" ")))??;
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Ok((output.status, text(&output.stdout), text(&output.stderr)))
    }
}
