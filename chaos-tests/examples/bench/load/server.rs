//! The control server under load, hsraft or Headscale, with the same users, keys and policy.

use std::{
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use chaos_tests::{
    client::fetch_key,
    lab_cluster::{api::ApiClient, free_ports},
    torture::{
        cluster_network::ClusterNetwork,
        process_cluster::{ClusterPlan, ProcessCluster, TIMEOUT},
    },
};
use http::Method;
use serde_json::{Value, json};
use tokio::process::Command;
use world::World;

use super::services;
use crate::usage::ServerProcesses;

const USERS: usize = 10;
pub const TAGS: usize = 5;
/// The length of the list of pre-auth keys that nodes use in turn.
pub const NODES_PER_TURN: usize = 3 * USERS + 4 * TAGS;
const TIMED_WRITES: usize = 31;

/// A running server; it ends when this is dropped.
pub struct ControlServer {
    pub addresses: Vec<String>,
    pub processes: ServerProcesses,
    /// Whether the policy has services and postures.
    pub has_services: bool,
    api_key: String,
    world: World,
    _running: Box<dyn std::any::Any>,
}

impl ControlServer {
    /// `program`: none for the one under test.
    pub async fn hsraft(members: usize, program: Option<PathBuf>) -> Result<ControlServer> {
        let plan = ClusterPlan { members, program, ..ClusterPlan::three() };
        let cluster = ProcessCluster::up(plan, ClusterNetwork::Loopback).await?;
        let server = ControlServer::of(&cluster);
        Ok(ControlServer { _running: Box::new(cluster), ..server })
    }

    /// Of a cluster that its owner ends.
    pub fn of(cluster: &ProcessCluster) -> ControlServer {
        ControlServer {
            addresses: cluster.members.iter().map(|member| member.address()).collect(),
            processes: ServerProcesses((0..cluster.members.len()).filter_map(|member| cluster.pid(member)).collect()),
            api_key: cluster.api_key.clone(),
            world: cluster.world.clone(),
            has_services: false,
            _running: Box::new(()),
        }
    }

    pub async fn headscale(program: &Path, world: &World) -> Result<ControlServer> {
        let (folder, port) = (tempfile::tempdir()?, free_ports(world, 4).await?);
        let (file, address) = (|name: &str| folder.path().join(name), |at: u16| format!("127.0.0.1:{}", port + at));
        let relay = json!({
            "enabled": true, "region_id": 901, "stun_listen_addr": address(3), "private_key_path": file("derp.key"),
            "automatically_add_embedded_derp_region": true,
        });
        let config = json!({
            "server_url": format!("http://{}", address(0)), "listen_addr": address(0), "metrics_listen_addr": address(1),
            "grpc_listen_addr": address(2), "unix_socket": file("socket"), "noise": {"private_key_path": file("noise.key")},
            "prefixes": {"v4": "100.64.0.0/10", "v6": "fd7a:115c:a1e0::/48"}, "derp": {"server": relay, "urls": []},
            "database": {"type": "sqlite", "sqlite": {"path": file("db.sqlite"), "write_ahead_log": true}},
            "dns": {"magic_dns": true, "base_domain": "load.internal", "override_local_dns": false},
            "policy": {"mode": "database"}, "disable_check_updates": true, "log": {"level": "fatal"},
        });
        world.disk.write(&file("config.yaml"), config.to_string().as_bytes())?;
        let command = |words: &[&str]| {
            let mut command = Command::new(program);
            command.arg("--config").arg(file("config.yaml")).args(words).kill_on_drop(true);
            command
        };
        let mut child = command(&["serve"]).stdout(Stdio::null()).spawn().context("cannot start HEADSCALE")?;
        while fetch_key(world, &address(0)).await.is_err() {
            ensure!(child.try_wait()?.is_none(), "Headscale ended at its start");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        let key = command(&["apikeys", "create"]).output().await?;
        Ok(ControlServer {
            addresses: vec![address(0)],
            processes: ServerProcesses(child.id().into_iter().collect()),
            api_key: String::from_utf8(key.stdout)?.trim().to_owned(),
            world: world.clone(),
            has_services: false,
            _running: Box::new((child, folder)),
        })
    }

    /// Makes users and policy. Returns pre-auth keys to be used in turn: 40 % of them are tagged.
    pub async fn populate(&self) -> Result<Vec<String>> {
        let mut owners = Vec::new();
        for user in 0..USERS {
            let made = self.call(Method::POST, "/api/v1/user", Some(json!({"name": format!("user{user}")}))).await?;
            owners.push((json!({"user": made["user"]["id"]}), 3));
        }
        self.set_policy(0).await?;
        owners.extend((0..TAGS).map(|tag| (json!({"aclTags": [format!("tag:t{tag}")]}), 4)));
        let mut keys = Vec::new();
        for (mut request, share) in owners {
            (request["reusable"], request["expiration"]) = (json!(true), json!("2099-01-01T00:00:00Z"));
            let made = self.call(Method::POST, "/api/v1/preauthkey", Some(request)).await?;
            keys.extend(vec![made["preAuthKey"]["key"].as_str().context("a key has a text")?.to_owned(); share]);
        }
        Ok(keys)
    }

    /// Five groups, five tags and 21 rules, by which a node sees about half of the others. Each further rule opens a port
    /// of one tag.
    pub async fn set_policy(&self, further_rules: usize) -> Result<()> {
        let rule = |from: String, to: String| json!({"action": "accept", "src": [from], "dst": [to]});
        let (group, tag) = (|at: usize| format!("group:g{}", at % TAGS), |at: usize| format!("tag:t{}", at % TAGS));
        let (mut policy, mut rules) = (json!({}), vec![rule(group(0), "*:22".into())]);
        for at in 0..TAGS {
            policy["groups"][group(at)] = json!([format!("user{at}@"), format!("user{}@", at + TAGS)]);
            policy["tagOwners"][tag(at)] = json!([group(at)]);
            rules.push(rule(group(at), group(at) + ":*"));
            rules.push(rule(group(at), tag(at) + ":*"));
            rules.push(rule(group(at), tag(at + 1) + ":443"));
            rules.push(rule(tag(at), tag(at + 1) + ":5432"));
        }
        rules.extend((0..further_rules).map(|at| rule(group(1), format!("{}:{}", tag(2), 8000 + at))));
        policy["acls"] = rules.into();
        if self.has_services {
            services::extend_policy(&mut policy);
        }
        self.call(Method::PUT, "/api/v1/policy", Some(json!({"policy": policy.to_string()}))).await.map(drop)
    }

    /// Seconds that each of some writes took at a member, one after the other.
    pub async fn time_writes(&self, member: usize) -> Result<Vec<f64>> {
        let mut api = ApiClient::new(&self.world, &self.addresses[member], &self.api_key);
        let (request, mut secs) = (json!({"expiration": "2099-01-01T00:00:00Z"}), Vec::new());
        for _ in 0..TIMED_WRITES {
            let begun = tokio::time::Instant::now();
            api.call(Method::POST, "/api/v1/apikey", Some(&request), TIMEOUT).await?;
            secs.push(begun.elapsed().as_secs_f64());
        }
        Ok(secs)
    }

    pub async fn call(&self, method: Method, path: &str, body: Option<Value>) -> Result<Value> {
        let mut api = ApiClient::new(&self.world, &self.addresses[0], &self.api_key);
        api.call(method, path, body.as_ref(), TIMEOUT).await
    }
}
