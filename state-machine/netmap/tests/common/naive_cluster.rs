//! The reference implementation of the DERP map and the dial plan.

use serde_json::{Map, Value, json};
use state_machine::*;

pub fn derp_regions(state: &State) -> Map<String, Value> {
    let relays: Vec<&Member> = active(state).filter(|member| member.relay.is_some()).collect();
    let own = |is_up: &dyn Fn(&Member) -> bool| {
        let mut regions = Map::new();
        for (at, owner) in relays.iter().enumerate() {
            let (id, next) = (owner.region_id, relays[(at + 1) % relays.len()]);
            let node = |member: &Member, letter: char| {
                let relay = member.relay.as_ref().unwrap();
                json!({
                    "Name": format!("{id}{letter}"), "RegionID": id, "HostName": relay.host_name, "IPv4": relay.ipv4,
                    "IPv6": relay.ipv6, "STUNPort": relay.stun_port, "DERPPort": relay.derp_port,
                })
            };
            let has_backup = state.feature_level() >= 6 && next.id != owner.id && (is_up(owner) || is_up(next));
            let nodes: Vec<Value> =
                is_up(owner).then(|| node(owner, 'a')).into_iter().chain(has_backup.then(|| node(next, 'b'))).collect();
            let code = &owner.relay.as_ref().unwrap().region_code;
            if !nodes.is_empty() {
                regions.insert(
                    id.to_string(),
                    json!({"RegionID": id, "RegionCode": code, "RegionName": owner.name, "Nodes": nodes}),
                );
            }
        }
        regions
    };
    let mut regions = Some(own(&|member| !member.silent && !member.relay_down))
        .filter(|regions| !regions.is_empty())
        .unwrap_or_else(|| own(&|_| true));
    // There is at most one.
    for (id, region) in state.derp_regions().iter().filter(|(_, region)| !region.down || relays.is_empty()) {
        let nodes: Vec<Value> = region
            .nodes
            .iter()
            .map(|node| json!({"Name": node.name, "RegionID": id, "HostName": node.host_name}))
            .collect();
        let name = region.name.replace('"', "");
        regions.insert(
            id.to_string(),
            json!({"RegionID": id, "RegionCode": region.code, "RegionName": name, "Nodes": nodes}),
        );
    }
    regions
}

/// Members here have at most one address.
pub fn dial_candidates(state: &State, viewer: NodeId) -> Value {
    let usable = active(state).filter(|member| state.settings().dial_plan && !member.silent && !member.draining);
    let mut addresses: Vec<_> = usable.flat_map(|member| member.addresses.clone()).collect();
    let first = viewer.0 as usize % addresses.len().max(1);
    addresses.rotate_left(first);
    if let [_, others @ ..] = &mut addresses[..] {
        others.rotate_left(viewer.0 as usize / (others.len() + 1) % others.len().max(1));
    }
    let candidate = |(step, address)| tailcfg::ControlIpCandidate::new(address, (step * 300) as f64 / 1000.0);
    json!(addresses.into_iter().take(10).enumerate().map(candidate).collect::<Vec<_>>())
}

fn active(state: &State) -> impl Iterator<Item = &Member> {
    state.members().values().map(|member| &**member).filter(|member| member.state == MemberState::Active)
}
