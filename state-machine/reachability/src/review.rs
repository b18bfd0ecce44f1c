//! Who reaches a subject, and what it reaches.

use api::policy::review::{AccessEntry, AccessReview};
use state_machine::{State, UserId};

use super::{
    flows::{Flow, Flows},
    groups::{Group, named_nodes},
    labels::{ALL, Labels, group_members, user_name},
    network::Network,
    rules::Lines,
    subject::Subject,
};

pub fn of(state: &State, name: &str) -> Result<AccessReview, String> {
    let (network, name) = (&Network::of(state), name.trim());
    let (subject, everything) = (Subject::find(state, network, name)?, Subject::everything(state, network));
    let mut flows = Flows::new(state, network, [&subject, &everything]);
    let inbound = flows.between(&everything, &subject)?;
    let outbound = if name == ALL { Vec::new() } else { flows.between(&subject, &everything)? };
    let mut labels = Labels::new(state, network, group_members(state, network));
    let has_node = |user| state.nodes_of_user(user).any(|it| !it.is_tagged() && network.clients.contains_key(&it.id.0));
    let users = subject.users.iter().filter_map(|id| state.user(UserId(*id)));
    Ok(AccessReview {
        subject: name.to_owned(),
        nodes: subject.nodes.len() - subject.omitted(network).count(),
        inbound: entries(state, network, &flows.groups, &mut labels, inbound)?,
        outbound: entries(state, network, &flows.groups, &mut labels, outbound)?,
        omitted: named_nodes(state, subject.omitted(network)),
        users_without_nodes: users.filter(|user| !has_node(user.id)).map(|user| user_name(user)).collect(),
        sets: labels.sets,
    })
}

/// In the order of the policy's text.
pub(super) fn entries(
    state: &State,
    network: &Network,
    groups: &[Group],
    labels: &mut Labels,
    flows: Vec<Flow>,
) -> Result<Vec<AccessEntry>, String> {
    let (lines, mut entries) = (Lines::of(state), Vec::new());
    for Flow { rule, access, from, senders, receivers, services } in flows {
        let (rule, postures) = network.compiled.describe(rule);
        let entry = AccessEntry {
            sources: labels.of_groups(groups, &senders)?,
            from,
            destinations: match services.is_empty() {
                true => labels.of_groups(groups, &receivers)?,
                false => labels.of_services(services),
            },
            what: access.iter().map(ToString::to_string).collect(),
            access,
            line: lines.of_rule(&rule),
            rule: rule.rule,
            postures,
        };
        entries.push((rule.at, entry));
    }
    entries.sort_by_key(|(at, entry)| (*at, entry.from.kind, entry.access[0].to.kind));
    Ok(entries.into_iter().map(|(_, entry)| entry).collect())
}
