//! Measures maps without and with services and postures, in the tailnet of `make bench` but without a server:
//! `cargo run --release -p netmap --example services_bench [NODES]`.
//!
//! Beside the time it shows how much JSON a server would have to compress, which costs about 4 ms a megabyte.
#![expect(clippy::disallowed_methods, reason = "a benchmark measures real time; nothing else runs in this process")]

#[path = "../tests/common/mod.rs"]
mod common;

use std::time::Instant;

use common::{Tailnet, endpoint};
use netmap::{Atlas, Delta, FramePart, MapFrame, delta, full_map_frame};
use serde_json::json;
use state_machine::*;

/// In how many rounds all nodes come online.
const ROUNDS: usize = 16;

fn main() {
    let nodes = std::env::args().nth(1).map_or(10_000, |nodes| nodes.parse().expect("a number of nodes"));
    for services in [0, nodes / 50] {
        println!("\n{nodes} nodes, {services} services\n{:<20} {:>10} {:>12} {:>8}", "", "ms", "new JSON MB", "frames");
        measure(nodes, services);
    }
}

fn measure(nodes: usize, services: usize) {
    let mut tailnet = Tailnet::new(2);
    let keys = populate(&mut tailnet, services);
    let ids: Vec<NodeId> = (0..nodes).map(|at| tailnet.join(&keys[at % keys.len()], &format!("node{at}"))).collect();
    for turn in 0..services {
        for (place, service) in [(30, turn), (40, (turn + services / 2) % services)] {
            tailnet.offer(ids[turn * 50 + place], &[(&format!("svc:s{service}"), true)]);
        }
    }
    for (at, node) in ids.iter().filter(|node| services > 0 && node.0 / 7 % 10 == 9).enumerate() {
        let attribute = CustomAttribute { value: AttributeValue::Bool(true), expiry: None, comment: String::new() };
        tailnet.must(Command::SetNodeAttribute { node: *node, name: format!("custom:alert{}", at % 5), attribute });
    }
    let mut server = Server { atlas: Atlas::draw(&tailnet.latest()), tailnet, cost: [0.0; 3] };
    for (round, batch) in ids.chunks(nodes.div_ceil(ROUNDS)).enumerate() {
        server.first_maps(batch);
        batch.iter().for_each(|node| server.tailnet.presence(*node, 1, true));
        server.round(&ids[..round * nodes.div_ceil(ROUNDS) + batch.len()]);
    }
    server.print("connect");
    server.tailnet.report(ids[0], |report| report.endpoints = Some(vec![endpoint(1, 1)]));
    server.round(&ids);
    server.print("endpoint change");
    server.tailnet.join(&keys[0], "new");
    server.round(&ids);
    server.print("new node");
    set_policy(
        &mut server.tailnet,
        services,
        &[json!({"action": "accept", "src": ["group:g1"], "dst": ["tag:t2:8000"]})],
    );
    server.round(&ids);
    server.print("new policy rule");
    server.first_maps(&ids);
    server.print("reconnect");
    if services > 0 {
        server.tailnet.offer(ids[30], &[("svc:s0", false)]);
        server.round(&ids);
        server.print("host drained");
    }
}

/// Returns the pre-auth keys to use in turn.
fn populate(tailnet: &mut Tailnet, services: usize) -> Vec<String> {
    let users: Vec<UserId> = (0..10).map(|at| tailnet.user(&format!("user{at}"))).collect();
    set_policy(tailnet, services, &[]);
    for at in 0..services {
        let (name, tags) = (format!("svc:s{at}"), vec![format!("tag:services{}", at % 5)]);
        let service = ServiceSpec { name, tags, ports: vec!["tcp:443".into()], ..ServiceSpec::default() };
        tailnet.must(Command::PutService { service, seed: 0 });
    }
    let mut keys: Vec<String> = users.iter().flat_map(|user| vec![tailnet.key(Some(*user), &[], false); 3]).collect();
    keys.extend((0..5).flat_map(|at| vec![tailnet.key(None, &[&format!("tag:t{at}")], false); 4]));
    keys
}

fn set_policy(tailnet: &mut Tailnet, services: usize, further_rules: &[serde_json::Value]) {
    let rule = |from: String, to: String| json!({"action": "accept", "src": [from], "dst": [to]});
    let (group, tag) = (|at: usize| format!("group:g{}", at % 5), |at: usize| format!("tag:t{}", at % 5));
    let (mut policy, mut rules, mut grants) = (json!({}), vec![rule(group(0), "*:22".into())], Vec::new());
    for at in 0..5 {
        policy["groups"][group(at)] = json!([format!("user{at}@"), format!("user{}@", at + 5)]);
        policy["tagOwners"][tag(at)] = json!([]);
        let mut guarded = rule(group(at), tag(at) + ":*");
        if services > 0 {
            let (posture, of_services) = (format!("posture:p{at}"), format!("tag:services{at}"));
            policy["postures"][&posture] = json!(["node:os == 'linux'", format!("custom:alert{at} NOT SET")]);
            policy["tagOwners"][&of_services] = json!([]);
            policy["autoApprovers"]["services"][&of_services] = json!(["tag:t0", "tag:t2"]);
            let sources = ["autogroup:member", "tag:t0", "tag:t1", "tag:t2"];
            grants.push(json!({"src": sources, "dst": [of_services], "ip": ["443"], "srcPosture": [posture]}));
            guarded["srcPosture"] = json!([posture]);
        }
        rules.extend([rule(group(at), group(at) + ":*"), guarded, rule(group(at), tag(at + 1) + ":443")]);
        rules.push(rule(tag(at), tag(at + 1) + ":5432"));
    }
    (policy["acls"], policy["grants"]) = (json!([&rules, further_rules].concat()), json!(grants));
    tailnet.must(Command::SetPolicy { text: policy.to_string().into(), author: "bench".into() });
}

struct Server {
    tailnet: Tailnet,
    atlas: Atlas,
    /// Seconds, bytes to compress and frames, since they were last printed.
    cost: [f64; 3],
}

impl Server {
    fn first_maps(&mut self, viewers: &[NodeId]) {
        let begun = Instant::now();
        for viewer in viewers {
            self.send(&full_map_frame(&self.atlas, *viewer, &self.tailnet.moment()).expect("a node"));
        }
        self.cost[0] += begun.elapsed().as_secs_f64();
    }

    fn round(&mut self, viewers: &[NodeId]) {
        let (state, begun) = (self.tailnet.latest(), Instant::now());
        let latest = self.atlas.redraw(&state);
        for viewer in viewers {
            if let Delta::Frame(frame) = delta(&self.atlas, &latest, *viewer, &self.tailnet.moment()) {
                self.send(&frame);
            }
        }
        self.atlas = latest;
        self.cost[0] += begun.elapsed().as_secs_f64();
    }

    fn send(&mut self, frame: &MapFrame) {
        let compressed = std::cell::Cell::new(0);
        let count = |json: &[u8], _| {
            compressed.set(compressed.get() + json.len());
            Ok::<_, ()>(Vec::new())
        };
        for part in frame.parts() {
            match part {
                FramePart::Own(json) => _ = count(json, netmap::Effort::Fast),
                FramePart::Shared(chunk) => _ = chunk.compressed(count),
            }
        }
        self.cost[1] += compressed.get() as f64;
        self.cost[2] += 1.0;
    }

    fn print(&mut self, what: &str) {
        let [seconds, bytes, frames] = std::mem::take(&mut self.cost);
        println!("{what:<20} {:>10.1} {:>12.2} {frames:>8}", seconds * 1e3, bytes / 1e6);
    }
}
