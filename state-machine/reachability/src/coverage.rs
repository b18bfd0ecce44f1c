//! `why` for all nodes of a user, tag or group.

use std::collections::{BTreeMap, BTreeSet};

use api::policy::{
    Access, AccessExplanation,
    review::{AccessEntry, Coverage},
};
use state_machine::{NodeId, State};

use super::{
    flows::{Flow, Flows},
    groups::named_nodes,
    inbound::{TCP, UDP},
    labels::{Labels, group_members},
    network::Network,
    review::entries,
    subject::Subject,
    why,
};

pub fn explain(state: &State, source: &str, target: &str, protocol: Option<&str>) -> Result<AccessExplanation, String> {
    let network = &Network::of(state);
    let first_nodes = why::answer(state, network, source, target, protocol);
    let protocols = protocol.map(why::read_protocol).transpose()?.map_or(vec![TCP, UDP], |only| vec![only]);
    let protocols = Vec::from_iter(protocols.into_iter().map(policy::protocol_name));
    let (host, port) = why::split_port(target)?;
    let ends = [source, host].map(|name| Subject::find(state, network, name).map(only_own_addresses));
    let [from, to] = match ends {
        [Ok(from), Ok(to)] if (from.is_owner || to.is_owner) && from.services.is_empty() => [from, to],
        [Err(error), _] if source.starts_with("group:") => return Err(error),
        [_, Err(error)] if host.starts_with("group:") => return Err(error),
        [Ok(from), Err(_)]
            if from.is_owner
                && let Some(&node) = from.nodes.first() =>
        {
            let name = name_of(state, node);
            let mut answer = why::answer(state, network, &name, target, protocol)?;
            answer.notes.extend((from.nodes.len() > 1).then(|| format!("only {name} was checked for {source}")));
            return Ok(answer);
        }
        _ => return first_nodes,
    };
    if let Some((_, name)) = [(&from, source), (&to, host)]
        .into_iter()
        .find(|(it, _)| it.is_owner && it.omitted(network).count() == it.nodes.len())
    {
        return first_nodes.map_err(|_| format!("{name:?} has no node that can connect; see: hsraft nodes list"));
    }
    let mut flows = Flows::new(state, network, [&from, &to]);
    let mut allowed = flows.between(&from, &to)?;
    let is_meant = |access: &Access| !access.standby && protocols.iter().any(|it| access.allows(it, port));
    allowed.retain(|flow| flow.access.iter().any(is_meant));
    let denied = denied(&flows, [&from, &to], &allowed);

    let mut answer = first_nodes.or_else(|_| {
        let example = denied.iter().chain(allowed.iter().map(|flow| (&flow.senders, &flow.receivers))).next();
        let nodes = |groups: &[u32]| {
            Vec::from_iter(groups.iter().flat_map(|it| &flows.groups[*it as usize].nodes).take(2).copied())
        };
        let (senders, receivers) =
            example.map(|(senders, receivers)| (nodes(senders), nodes(receivers))).unwrap_or_default();
        let sender = senders.iter().find(|it| receivers != [**it]).or(from.nodes.first());
        let receiver = receivers.iter().find(|it| Some(*it) != sender).or(to.nodes.first());
        let source = sender.filter(|_| from.is_owner).map_or(source.to_owned(), |node| name_of(state, *node));
        let host = receiver.filter(|_| to.is_owner).map(|node| name_of(state, *node));
        let target = host.map_or(target.to_owned(), |host| host + &port.map(|it| format!(":{it}")).unwrap_or_default());
        why::answer(state, network, &source, &target, protocol)
    })?;
    let mut labels = Labels::new(state, network, group_members(state, network)).with_exceptions();
    let mut coverage = Coverage {
        allowed: entries(state, network, &flows.groups, &mut labels, allowed)?,
        omitted: named_nodes(state, BTreeSet::from_iter(from.omitted(network).chain(to.omitted(network)))),
        ..Coverage::default()
    };
    for (senders, receivers) in denied {
        let (sources, destinations) =
            (labels.of_groups(&flows.groups, &senders)?, labels.of_groups(&flows.groups, &receivers)?);
        coverage.denied.push(AccessEntry { sources, destinations, ..AccessEntry::default() });
    }
    answer.coverage = Some(Coverage { sets: labels.sets, ..coverage });
    Ok(answer)
}

fn only_own_addresses(subject: Subject) -> Subject {
    match subject.is_owner || !subject.nodes.is_empty() {
        true => {
            Subject { services: BTreeSet::new(), addresses: Default::default(), is_without_routes: true, ..subject }
        }
        false => subject,
    }
}

fn name_of(state: &State, node: u64) -> String {
    state.node(NodeId(node)).map(|node| node.given_name.clone()).unwrap_or_default()
}

/// Senders → the receivers that they do not reach. The list of an end that is no node is empty.
fn denied(flows: &Flows, [from, to]: [&Subject; 2], allowed: &[Flow]) -> BTreeMap<Vec<u32>, Vec<u32>> {
    let mut denied: BTreeMap<Vec<u32>, Vec<u32>> = BTreeMap::new();
    let senders = Vec::from_iter(flows.groups_of(from));
    for receiver in flows.groups_of(to).map(Some).chain(to.nodes.is_empty().then_some(None)) {
        let mut reaches = vec![false; flows.groups.len()];
        for flow in allowed.iter().filter(|flow| receiver.is_none_or(|it| flow.receivers.binary_search(&it).is_ok())) {
            flow.senders.iter().for_each(|sender| reaches[*sender as usize] = true);
        }
        let missing = Vec::from_iter(senders.iter().copied().filter(|sender| !reaches[*sender as usize]));
        let is_other = |sender: &u32| Some(*sender) != receiver || flows.groups[*sender as usize].nodes.len() > 1;
        if missing.iter().any(is_other) || (from.nodes.is_empty() && !reaches.contains(&true)) {
            denied.entry(missing).or_default().extend(receiver);
        }
    }
    denied
}
