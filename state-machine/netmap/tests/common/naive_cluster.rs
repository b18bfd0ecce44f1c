//! The reference implementation of the DERP map and the dial plan.

use serde_json::{Map, Value, json};
use state_machine::*;

pub fn derp_regions(state: &State) -> Map<String, Value> {
    let relays: Vec<&Member> = active(state).filter(|member| member.relay.is_some()).collect();
    let own = |is_up: &dyn Fn(&Member) -> bool| {
        let mut regions = Map::new();
        for owner in &relays {
            let (id, next) = (owner.region_id, backup(state, owner).unwrap_or(owner));
            let node = |member: &Member, letter: char| {
                let relay = member.relay.as_ref().unwrap();
                json!({
                    "Name": format!("{id}{letter}"), "RegionID": id, "HostName": relay.host_name, "IPv4": relay.ipv4,
                    "IPv6": relay.ipv6, "STUNPort": relay.stun_port, "DERPPort": relay.derp_port,
                })
            };
            let has_backup = next.id != owner.id && (is_up(owner) || is_up(next));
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
    let mut regions = Some(own(&is_in_service)).filter(|regions| !regions.is_empty()).unwrap_or_else(|| own(&|_| true));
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

fn is_in_service(member: &Member) -> bool {
    !member.silent && !member.relay_down && !member.draining
}

fn backup<'a>(state: &'a State, owner: &Member) -> Option<&'a Member> {
    let relays = || active(state).filter(|member| member.relay.is_some());
    let ring = || relays().filter(|it| it.id > owner.id).chain(relays().filter(|it| it.id < owner.id));
    ring().find(|it| !it.draining).or(ring().next())
}

/// Members here have at most one address.
pub fn dial_candidates(state: &State, viewer: NodeId) -> Value {
    let usable = active(state).filter(|member| state.settings().dial_plan && !member.silent && !member.draining);
    let mut members: Vec<_> = usable.filter(|member| !member.addresses.is_empty()).collect();
    let owner = active(state).find(|it| it.relay.is_some() && it.region_id == state.node(viewer).unwrap().home_derp);
    let host =
        owner.map(|owner| if is_in_service(owner) { owner.id } else { backup(state, owner).unwrap_or(owner).id });
    let home = members.iter().position(|it| Some(it.id) == host && members.len() > 1).map(|at| members.remove(at));
    let mut addresses: Vec<_> = members.iter().map(|member| member.addresses[0]).collect();
    let first = viewer.0 as usize % addresses.len().max(1);
    addresses.rotate_left(first);
    if let [_, others @ ..] = &mut addresses[..] {
        others.rotate_left(viewer.0 as usize / (others.len() + 1) % others.len().max(1));
    }
    let candidate = |(step, address)| tailcfg::ControlIpCandidate::new(address, (step * 300) as f64 / 1000.0);
    addresses.truncate(10 - home.iter().count());
    let last =
        home.map(|it| tailcfg::ControlIpCandidate::new(it.addresses[0], (addresses.len() * 300 + 700) as f64 / 1000.0));
    json!(addresses.into_iter().enumerate().map(candidate).chain(last).collect::<Vec<_>>())
}

fn active(state: &State) -> impl Iterator<Item = &Member> {
    state.members().values().map(|member| &**member).filter(|member| member.state == MemberState::Active)
}
