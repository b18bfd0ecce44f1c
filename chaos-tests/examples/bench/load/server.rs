//! The control server under load, hsraft or Headscale, with the same users, keys and policy.

use std::{path::Path, process::Stdio, time::Duration};

use anyhow::{Context, Result, ensure};
use chaos_tests::{
    client::{fetch_key, tls::ClientTls},
    harness::{api::ApiClient, free_ports},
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
use crate::{
    nodes::AuthKey,
    shape::{Shape, USERS},
    tls,
    usage::ServerProcesses,
};

/// Fewer would all fall into the work that follows the registrations.
const TIMED_WRITES: usize = 301;

/// A running server; it ends when this is dropped.
pub struct ControlServer {
    pub addresses: Vec<String>,
    pub processes: ServerProcesses,
    pub tls: ClientTls,
    pub shape: Shape,
    /// Whether the policy has services and postures.
    pub has_services: bool,
    api_key: String,
    pub world: World,
    _running: Box<dyn std::any::Any>,
}

impl ControlServer {
    pub async fn hsraft(members: usize) -> Result<ControlServer> {
        let plan = ClusterPlan { members, ..ClusterPlan::three() };
        let mut cluster = ProcessCluster::prepared(plan, ClusterNetwork::Loopback).await?;
        let tls = tls::enable(&mut cluster)?;
        cluster.go().await?;
        let server = ControlServer::of(&cluster, tls, Shape::Teams);
        Ok(ControlServer { _running: Box::new(cluster), ..server })
    }

    /// Of a cluster that its owner ends.
    pub fn of(cluster: &ProcessCluster, tls: ClientTls, shape: Shape) -> ControlServer {
        ControlServer {
            tls,
            shape,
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
        let world = &mut world.clone();
        let tls = tls::create_certificate(world, folder.path(), vec!["127.0.0.1".into()])?;
        let (file, address) = (|name: &str| folder.path().join(name), |at: u16| format!("127.0.0.1:{}", port + at));
        let relay = json!({
            "enabled": true, "region_id": 901, "stun_listen_addr": address(3), "private_key_path": file("derp.key"),
            "automatically_add_embedded_derp_region": true,
        });
        let config = json!({
            "server_url": format!("https://{}", address(0)), "listen_addr": address(0), "metrics_listen_addr": address(1),
            "grpc_listen_addr": address(2), "unix_socket": file("socket"), "noise": {"private_key_path": file("noise.key")},
            "prefixes": {"v4": "100.64.0.0/10", "v6": "fd7a:115c:a1e0::/48"}, "derp": {"server": relay, "urls": []},
            "database": {"type": "sqlite", "sqlite": {"path": file("db.sqlite"), "write_ahead_log": true}},
            "dns": {"magic_dns": true, "base_domain": "load.internal", "override_local_dns": false},
            "tls_cert_path": file("tls.crt"), "tls_key_path": file("tls.key"),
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
            tls,
            shape: Shape::Teams,
            addresses: vec![address(0)],
            processes: ServerProcesses(child.id().into_iter().collect()),
            api_key: String::from_utf8(key.stdout)?.trim().to_owned(),
            world: world.clone(),
            has_services: false,
            _running: Box::new((child, folder)),
        })
    }

    /// Makes users and policy. Returns pre-auth keys to be used in turn.
    pub async fn populate(&self) -> Result<Vec<AuthKey>> {
        let mut owners = Vec::new();
        for user in 0..USERS {
            let made = self.call(Method::POST, "/api/v1/user", Some(json!({"name": format!("user{user}")}))).await?;
            owners.push((json!({"user": made["user"]["id"]}), self.shape.nodes_per_user()));
        }
        self.set_policy([]).await?;
        owners.extend(self.shape.servers().into_iter().map(|(tags, share)| (json!({"aclTags": tags}), share)));
        let mut keys = Vec::new();
        for (mut request, share) in owners {
            let is_tagged = request.get("aclTags").is_some();
            (request["reusable"], request["expiration"]) = (json!(true), json!("2099-01-01T00:00:00Z"));
            let made = self.call(Method::POST, "/api/v1/preauthkey", Some(request)).await?;
            let text = made["preAuthKey"]["key"].as_str().context("a key has a text")?.to_owned();
            keys.extend(vec![AuthKey { text, is_tagged }; share]);
        }
        Ok(keys)
    }

    pub async fn set_policy(&self, further_rules: impl IntoIterator<Item = Value>) -> Result<()> {
        let mut policy = self.shape.policy();
        policy["acls"].as_array_mut().context("it has rules")?.extend(further_rules);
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
