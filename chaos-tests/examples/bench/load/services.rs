//! Services and device postures, added to the tailnet of the load run.
//!
//! There is one service for every 50 nodes, with two hosts whose ids are far apart. Users and three of the five tags
//! (84% of the nodes) have access. Each of five postures guards a fifth of the services and one rule of the policy, and
//! every tenth node fails one of them.

use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, Result, ensure};
use http::Method;
use serde_json::{Value, json};

use super::server::ControlServer;
use crate::shape::{NODES_PER_TURN, TAGS};

const POSTURES: usize = 5;
/// Where the two hosts are in each turn of the pre-auth keys: they get `tag:t0` and `tag:t2`.
const HOST_PLACES: [usize; 2] = [30, 40];

/// How many services a tailnet of this size has.
pub fn count(nodes: usize) -> usize {
    nodes / NODES_PER_TURN
}

/// What a host offers.
pub struct Offer {
    service: String,
    is_drained: AtomicBool,
}

impl Offer {
    /// The offer of the client with this number, if it is a host.
    pub fn of(number: usize, services: usize) -> Option<Offer> {
        let turn = Some(number / NODES_PER_TURN).filter(|turn| *turn < services)?;
        let place = HOST_PLACES.iter().position(|place| *place == number % NODES_PER_TURN)?;
        let service = format!("svc:s{}", (turn + place * (services / 2)) % services);
        Some(Offer { service, is_drained: AtomicBool::new(false) })
    }

    pub fn drain(&self) {
        self.is_drained.store(true, Ordering::Relaxed);
    }

    /// `Hostinfo.ServicesHash`.
    pub fn hash(&self) -> String {
        format!("{:064x}", 1 + u8::from(self.is_drained.load(Ordering::Relaxed)))
    }

    /// The answer to c2n `/vip-services`.
    pub fn answer(&self) -> Value {
        let offer =
            json!({"Name": self.service, "Ports": ["tcp:443"], "Active": !self.is_drained.load(Ordering::Relaxed)});
        json!({"VIPServices": [offer], "ServicesHash": self.hash()})
    }
}

/// Adds postures, grants and automatic approvers to the policy of the load run.
pub fn extend_policy(policy: &mut Value) {
    let mut grants = Vec::new();
    for at in 0..POSTURES {
        let (posture, tag) = (format!("posture:p{at}"), format!("tag:services{at}"));
        policy["postures"][&posture] = json!([
            "node:os IN ['linux', 'macos', 'windows']",
            "node:tsVersion >= '1.80'",
            format!("custom:alert{at} NOT SET")
        ]);
        policy["tagOwners"][&tag] = json!([]);
        policy["autoApprovers"]["services"][&tag] = json!(["tag:t0", "tag:t2"]);
        let sources = ["autogroup:member", "tag:t0", "tag:t1", "tag:t2"];
        grants.push(json!({"src": sources, "dst": [tag], "ip": ["tcp:443"], "srcPosture": [posture]}));
        let guarded = json!([format!("tag:t{}:*", at % TAGS)]);
        let rules = policy["acls"].as_array_mut().into_iter().flatten();
        rules.filter(|rule| rule["dst"] == guarded).for_each(|rule| rule["srcPosture"] = json!([posture]));
    }
    policy["grants"] = grants.into();
}

/// Defines the services and sets the attributes. Nodes have the ids from 1 on.
pub async fn populate(server: &ControlServer, nodes: usize) -> Result<()> {
    for at in 0..count(nodes) {
        let service = json!({"name": format!("svc:s{at}"), "ports": ["tcp:443"], "tags": [format!("tag:services{}", at % POSTURES)]});
        server.call(Method::PUT, &format!("/api/v2/tailnet/-/services/svc:s{at}"), Some(service)).await?;
    }
    // Seven and the length of a turn have no common divisor, so all users and tags fail all postures.
    for (at, node) in (1..=nodes).filter(|node| node / 7 % 10 == 9).enumerate() {
        let path = format!("/api/v2/device/{node}/attributes/custom:alert{}", at % POSTURES);
        server.call(Method::POST, &path, Some(json!({"value": true}))).await?;
    }
    Ok(())
}

/// Fails unless this many hosts serve: a run in which services do not work would look cheap.
pub async fn check_serving(server: &ControlServer, expected: usize) -> Result<()> {
    let list = server.call(Method::GET, "/api/v1/service", None).await?;
    let services = list["services"].as_array().context("the API lists no services")?;
    let hosts = services.iter().flat_map(|service| service["hosts"].as_array()).flatten();
    let serving = hosts.filter(|host| host["status"] == "serving").count();
    ensure!(serving == expected, "{serving} of {expected} hosts serve their service");
    Ok(())
}
