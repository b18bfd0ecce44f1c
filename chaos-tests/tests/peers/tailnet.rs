//! Three members behind one address, for tests in which real daemons outlive the leader.

use chaos_tests::{
    harness::forwarder::Forwarder,
    programs::TailscalePrograms,
    torture::{
        cluster_network::ClusterNetwork,
        process_cluster::{ClusterPlan, ProcessCluster},
    },
};
use http::Method;
use serde_json::{Value, json};

use crate::daemon::{Daemon, until};

/// `dns.base_domain` of the members.
pub const BASE_DOMAIN: &str = "torture.internal";

/// A cluster and its load balancer. The balancer prefers the first leader, so its death also ends every map stream.
pub struct Tailnet {
    pub cluster: ProcessCluster,
    pub programs: TailscalePrograms,
    balancer: Forwarder,
    /// A member that runs; commands go to it.
    member: usize,
}

impl Tailnet {
    /// Starts the members, creates the users `alice` and `bob`, and sets the policy.
    pub async fn up(programs: TailscalePrograms, policy: &str) -> Tailnet {
        let mut cluster = ProcessCluster::up(ClusterPlan::three(), ClusterNetwork::Loopback).await.unwrap();
        let leader = cluster.leader().await.unwrap();
        let balancer = Forwarder::start(&cluster, leader).await.unwrap();
        let tailnet = Tailnet { cluster, programs, balancer, member: (leader + 1) % 3 };
        for user in ["alice", "bob"] {
            tailnet.hsraft(&["users", "create", user]).await;
        }
        tailnet.set_policy(policy).await;
        tailnet
    }

    /// The login server.
    pub fn url(&self) -> String {
        format!("http://{}", self.balancer.address)
    }

    /// A new node of `owner`, which is a user or a tag. `more` is for `tailscale up`.
    pub async fn join(&self, name: &str, owner: &str, more: &[&str]) -> Daemon {
        Daemon::log_in(&self.programs, name, &self.url(), &self.auth_key(owner).await, more).await
    }

    /// A one-use auth key for a user or a tag.
    pub async fn auth_key(&self, owner: &str) -> String {
        let flag = if owner.starts_with("tag:") { "--tags" } else { "--user" };
        self.hsraft(&["preauthkeys", "create", flag, owner]).await.trim().to_owned()
    }

    /// Runs an `hsraft` command that must succeed; returns its output.
    pub async fn hsraft(&self, words: &[&str]) -> String {
        self.try_hsraft(words).await.unwrap_or_else(|printed| panic!("hsraft {}: {printed}", words.join(" ")))
    }

    /// Runs an `hsraft` command: its standard output, or all that it printed if it failed.
    pub async fn try_hsraft(&self, words: &[&str]) -> Result<String, String> {
        let socket = self.cluster.members[self.member].socket().display().to_string();
        let words = [words, &["--socket", &socket]].concat();
        let (status, printed, complaint) = self.cluster.run_command_with(self.member, &words, &[]).await.unwrap();
        if status.success() { Ok(printed) } else { Err(printed + &complaint) }
    }

    /// An API call that must succeed and answer with JSON.
    pub async fn api(&self, method: Method, path: &str, body: Option<&Value>) -> Value {
        self.cluster.ask(self.member, method, path, body).await.unwrap()
    }

    pub async fn set_policy(&self, policy: &str) {
        self.api(Method::PUT, "/api/v1/policy", Some(&json!({ "policy": policy }))).await;
    }

    /// Kills the leader with `kill -9`, and waits until the member that takes the commands knows the next one.
    pub async fn kill_leader(&mut self) {
        let leader = self.cluster.leader().await.unwrap();
        self.cluster.kill(leader).await.unwrap();
        self.member = (leader + 1) % 3;
        let killed = &self.cluster.members[leader].name;
        until("another member leads", async || {
            let status = self.cluster.status(self.member).await.unwrap_or_default();
            status["leader"].as_str().filter(|name| name != killed).map(drop).ok_or(status.to_string())
        })
        .await;
    }
}

impl Drop for Tailnet {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("{}", self.cluster.logs());
        }
    }
}
