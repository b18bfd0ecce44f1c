//! What nodes, users and keys may do, written down without the code that finds revocations.

use std::collections::BTreeSet;

use state_machine::{access::Rights, *};

fn of_rights(who: &str, rights: &Rights) -> Vec<String> {
    let scopes = [("read", rights.read), ("write", rights.write)]
        .into_iter()
        .flat_map(|(verb, scopes)| scopes.names().into_iter().map(move |scope| format!("{who} may {verb} {scope}")));
    scopes.chain(rights.owner.then(|| format!("{who} is an owner"))).collect()
}

/// One sentence for each thing that somebody may do at the time of the `latest` state.
pub fn access_facts(state: &State, latest: &State) -> BTreeSet<String> {
    let (mut facts, now) = (BTreeSet::new(), latest.now());
    for node in state.nodes().values().filter(|node| node.may_serve() && !node.is_expired(now)) {
        let mut add = |fact: String| _ = facts.insert(format!("{} with {} {fact}", node.machine_key, node.node_key));
        node.user.filter(|_| !node.is_tagged()).into_iter().for_each(|user| add(format!("acts as user {user}")));
        node.tags.iter().for_each(|tag| add(format!("has {tag}")));
        // An address that nobody has, of a node that has none: its family was turned off.
        let has_one = latest.node(node.id).is_some_and(|node| node.ipv4.is_some());
        let address = node.ipv4.filter(|ip| has_one || latest.address_owner((*ip).into()).is_some());
        address.iter().for_each(|ip| add(format!("has {ip}")));
        node.approved_routes.iter().for_each(|route| add(format!("may route {route}")));
        let attributes = node.attributes.iter().filter(|(_, it)| it.expiry.is_none_or(|end| end > now));
        attributes.for_each(|(name, it)| add(format!("has {name} {:?}", it.value)));
        let services = state.services().values().filter(|service| service.approved_hosts.contains(&node.id));
        services.for_each(|service| add(format!("may host {}", service.name)));
    }
    for user in state.users().values().filter(|user| !user.suspended) {
        let who = format!("user {}", user.id);
        facts.extend(of_rights(&who, &Rights::of_user(user)));
        facts.extend(user.groups.iter().map(|group| format!("{who} is in {group}")));
        facts.extend(user.provider_id.rsplit_once('/').map(|(_, subject)| format!("{subject} signs in as {who}")));
        facts.insert(format!("{who} is active"));
    }
    let is_active = |user: Option<UserId>| user.and_then(|id| state.user(id)).is_none_or(|user| !user.suspended);
    for key in state.pre_auth_keys().values().filter(|key| key.is_usable(now) && is_active(key.user)) {
        facts.insert(format!("pre-auth key {} registers nodes", key.prefix));
    }
    for key in state.api_keys().values().filter(|key| !key.is_expired(now)) {
        facts
            .extend(Rights::of_key(state, key).iter().flat_map(|it| of_rights(&format!("API key {}", key.prefix), it)));
    }
    for service in state.services().values() {
        facts.extend(service.tags.iter().map(|tag| format!("{} has {tag}", service.name)));
    }
    let joined = state.relay_hosts().values().filter_map(|host| host.joined.as_ref());
    facts.extend(joined.map(|host| format!("{} is a relay host", host.key)));
    facts.extend(state.webhooks().keys().map(|id| format!("webhook {id} is told")));
    let settings = state.settings();
    for (holds, fact) in [
        (!settings.node_approval, "nodes need no approval"),
        (settings.node_expiry_secs == 0, "nodes do not expire"),
        (settings.taildrop, "nodes may send files"),
        (state.is_lock_allowed() && state.lock().is_none(), "the lock may be enabled"),
    ] {
        facts.extend(holds.then(|| fact.to_owned()));
    }
    facts
}
