//! `/metrics/nodes`: a few series for each node, under the names exporters and alert rules have for them.
//!
//! Apart from `/metrics`, because ten thousand nodes are a hundred thousand series: who wants them scrapes this path too.
//! With `?only=leader` all members can be scraped: the others answer with an empty page, so nothing is counted twice.

use std::collections::BTreeMap;

use netmap::Atlas;
use prometheus::{GaugeVec, IntGauge, Opts, Registry};
use raft::Quorum;
use state_machine::{Node, NodeId, State, Timestamp};

use crate::observe::{self, Register};

/// Tags that name a stage of somebody's own.
const STAGES: [&str; 8] = ["prod", "production", "staging", "stage", "test", "testing", "dev", "development"];

/// All of them in Prometheus' text form. A node that the atlas does not know yet has no peer count.
pub fn render(state: &State, atlas: &Atlas, quorum: Quorum, now: Timestamp) -> Result<String, prometheus::Error> {
    let registry = Registry::new();
    collect(&registry, state, atlas, quorum, now)?;
    Ok(observe::render(&registry))
}

/// Registers the metrics with their current values.
pub fn collect(
    registry: &impl Register,
    state: &State,
    atlas: &Atlas,
    quorum: Quorum,
    now: Timestamp,
) -> Result<(), prometheus::Error> {
    let gauges = |name: &str, help: &str, labels: &[&str]| {
        let metric = GaugeVec::new(Opts::new(name, help), labels)?;
        registry.register(Box::new(metric.clone()))?;
        Ok::<_, prometheus::Error>(metric)
    };
    let node = ["id", "name"];
    let info = gauges(
        "headscale_nodes_info",
        "Always 1. The labels carry the attributes of each node.",
        &["id", "name", "hostname", "user", "os", "version", "ip_addresses", "tags", "ephemeral"],
    )?;
    let online = gauges("headscale_nodes_online", "1 if the node is online, otherwise 0.", &node)?;
    let seen =
        gauges("headscale_nodes_last_seen_timestamp", "Approximate Unix time at which the node was last seen.", &node)?;
    let expiry = gauges(
        "headscale_nodes_expiry_timestamp",
        "Unix time at which the node's key expires. Absent if the key does not expire.",
        &node,
    )?;
    let approved = gauges("headscale_nodes_approved_routes", "Number of routes approved for the node.", &node)?;
    let available = gauges("headscale_nodes_available_routes", "Number of routes that the node advertises.", &node)?;
    let serving =
        gauges("headscale_nodes_subnet_routes", "Number of subnet routes that the node currently serves.", &node)?;
    let up = gauges("tailscale_up", "1 if the node is online, otherwise 0.", &["hostname", "user", "env"])?;
    let peers =
        gauges("tailscale_peer_count", "Number of peers in the node's network map.", &["hostname", "user", "env"])?;
    let warnings = gauges("hsraft_node_warnings", "Number of health warnings that the node's client reports.", &node)?;
    let current = IntGauge::new(
        "hsraft_node_metrics_current",
        "1 if the member that served these metrics has a quorum. 0 if the values may be stale.",
    )?;
    registry.register(Box::new(current.clone()))?;
    current.set(quorum.can_commit().into());

    let peer_counts = count_peers(atlas);
    let mut primary = BTreeMap::new();
    for id in state.primaries().values() {
        *primary.entry(*id).or_insert(0_u32) += 1;
    }
    for one in state.nodes().values() {
        let (id, user) = (one.id.to_string(), owner(state, one));
        let is_online = f64::from(u8::from(state.is_online(one.id)));
        let labels = [id.as_str(), one.given_name.as_str()];
        let addresses: Vec<String> =
            one.ipv4.map(|ip| ip.to_string()).into_iter().chain(one.ipv6.map(|ip| ip.to_string())).collect();
        let tags = one.tags.iter().cloned().collect::<Vec<_>>().join(",");
        let all = [
            id.as_str(),
            &one.given_name,
            &one.hostname,
            &user,
            &one.hostinfo.os,
            &one.hostinfo.ipn_version,
            &addresses.join(","),
            &tags,
            if one.ephemeral { "true" } else { "false" },
        ];
        info.with_label_values(&all).set(1.0);
        online.with_label_values(&labels).set(is_online);
        if let Some(at) = state.last_seen(one.id, now) {
            seen.with_label_values(&labels).set(at.0 as f64 / 1e3);
        }
        if let Some(at) = one.expiry {
            expiry.with_label_values(&labels).set(at.0 as f64 / 1e3);
        }
        approved.with_label_values(&labels).set(one.approved_routes.len() as f64);
        available.with_label_values(&labels).set(one.hostinfo.routable_ips.len() as f64);
        serving.with_label_values(&labels).set(primary.get(&one.id).copied().unwrap_or_default().into());
        warnings.with_label_values(&labels).set(health::nodes::of(state, one).len() as f64);
        let host = [one.given_name.as_str(), user.as_str(), stage(one)];
        up.with_label_values(&host).set(is_online);
        if let Some(count) = peer_counts.get(&one.id) {
            peers.with_label_values(&host).set(*count as f64);
        }
    }
    Ok(())
}

/// Counted once a class, not once a pair of nodes.
fn count_peers(atlas: &Atlas) -> BTreeMap<NodeId, usize> {
    let policy = atlas.compiled_policy();
    let mut classes: Vec<Vec<NodeId>> = Vec::new();
    for id in atlas.state().nodes().keys() {
        let Some(class) = policy.class_of(id.0) else { continue };
        classes.resize(classes.len().max(class as usize + 1), Vec::new());
        classes[class as usize].push(*id);
    }
    let mut counts = BTreeMap::new();
    for (class, nodes) in (0_u32..).zip(&classes) {
        let seen: usize =
            policy.classes_seen_by(class).filter_map(|peer| classes.get(peer as usize)).map(Vec::len).sum();
        let itself = usize::from(policy.class_sees(class, class));
        counts.extend(nodes.iter().map(|id| (*id, seen - itself)));
    }
    counts
}

fn owner(state: &State, node: &Node) -> String {
    match node.is_tagged() {
        true => "tagged-devices".to_owned(),
        false => node.user.and_then(|id| state.user(id)).map(|user| user.name.clone()).unwrap_or_default(),
    }
}

/// `prod` of `tag:prod` or `tag:env-prod`; empty where no tag says it.
fn stage(node: &Node) -> &str {
    let names = node.tags.iter().filter_map(|tag| tag.strip_prefix("tag:"));
    let mut stages = names.filter_map(|name| match name.strip_prefix("env-") {
        Some(stage) => Some(stage),
        None => STAGES.contains(&name).then_some(name),
    });
    stages.next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use state_machine::*;

    use super::*;

    #[test]
    fn each_node_has_its_series() {
        let mut state = State::default();
        let member = Member { id: MemberId(1), name: "hs1".into(), feature_level: FEATURE_LEVEL, ..Member::default() };
        let key = PreAuthKey {
            prefix: "k".repeat(12),
            tags: ["tag:env-prod".to_owned(), "tag:web".to_owned()].into(),
            reusable: true,
            ..PreAuthKey::default()
        };
        let client = ClientRegistration {
            machine_key: tailcfg::MachineKey([1; 32]),
            node_key: tailcfg::NodeKey([1; 32]),
            hostname: "web".into(),
            ..ClientRegistration::default()
        };
        let peer = ClientRegistration {
            machine_key: tailcfg::MachineKey([2; 32]),
            node_key: tailcfg::NodeKey([2; 32]),
            hostname: "db".into(),
            ..ClientRegistration::default()
        };
        let here = PresenceChange { node: NodeId(1), session: SessionId(1), here: true };
        let commands = [
            Command::Found { cluster_id: "c".into(), member, settings: Settings::default(), secrets: vec![] },
            Command::CreatePreAuthKey { key },
            Command::RegisterWithKey { client, prefix: "k".repeat(12), secret_sha256: [0; 32] },
            Command::RegisterWithKey { client: peer, prefix: "k".repeat(12), secret_sha256: [0; 32] },
            Command::Presence { member: MemberId(1), changes: vec![here] },
            Command::SetNodeExpiry { node: NodeId(1), expiry: Some(Timestamp(1_900_000_000_000)) },
        ];
        for (index, command) in commands.into_iter().enumerate() {
            let stamp = ApplyContext { at: Timestamp(1_800_000_000_000), revision: Revision(index as u64 + 1) };
            state.apply(stamp, command).unwrap();
        }
        let atlas = Atlas::draw(&std::sync::Arc::new(state.clone()));
        assert!(
            render(&state, &atlas, Quorum::LeaderAlone, state.now())
                .unwrap()
                .contains("\nhsraft_node_metrics_current 0\n")
        );
        let text = render(&state, &atlas, Quorum::Available, state.now()).unwrap();
        for line in [
            "hsraft_node_metrics_current 1",
            "tailscale_up{env=\"prod\",hostname=\"web\",user=\"tagged-devices\"} 1",
            "tailscale_peer_count{env=\"prod\",hostname=\"web\",user=\"tagged-devices\"} 1",
            "hsraft_node_warnings{id=\"1\",name=\"web\"} 0",
            "headscale_nodes_online{id=\"1\",name=\"web\"} 1",
            "headscale_nodes_expiry_timestamp{id=\"1\",name=\"web\"} 1900000000",
            "headscale_nodes_last_seen_timestamp{id=\"1\",name=\"web\"} 1800000000",
            "headscale_nodes_available_routes{id=\"1\",name=\"web\"} 0",
        ] {
            assert!(text.contains(&format!("\n{line}\n")), "{line}: {text}");
        }
    }
}
