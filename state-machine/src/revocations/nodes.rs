//! How a node or a service loses access.

use std::{collections::BTreeSet, net::IpAddr};

use super::Found;
use crate::{Command, State, model::*};

pub(super) fn of_node(state: &State, old: &Node, later: &State) -> Found {
    let node = old.id;
    let Some(new) = later.node(node).filter(|new| new.machine_key == old.machine_key) else {
        let purge = (!later.deleted_nodes().contains_key(&node)).then_some(Command::PurgeNode { node });
        return vec![("was deleted", purge.into_iter().chain([Command::DeleteNode { node }]).collect())];
    };
    // No wildcard, so that a new field does not compile until it is decided whether it can take access away.
    #[rustfmt::skip]
    let Node {
        node_key, ipv4, ipv6, tags, expiry, approved_routes, unapproved, attributes, locked_out,
        // Compared above or below, or with the user.
        id: _, machine_key: _, user: _, suspended: _, key_signature: _,
        // They decide about later logins and approvals.
        expiry_disabled: _, claimed_tags: _, withdrawn_routes: _, auto_approved: _, ephemeral: _,
        // Descriptions, and what the client reports.
        given_name: _, renamed: _, note: _, origin: _, register_method: _, pre_auth_key: _, created_at: _, disco_key: _,
        nl_key: _, hostname: _, hostinfo: _, endpoints: _, home_derp: _, capability_version: _, debug_flags: _,
        health: _, offered: _, login_url: _, lock_head: _,
    } = &**new;
    let mut found = Vec::new();
    let now = state.now().max(later.now());
    // A time that has passed is stored as the time of the command.
    if expiry.is_some_and(|end| old.expiry.is_none_or(|before| end < before)) && !old.is_expired(now) {
        found.push(("was expired", vec![Command::SetNodeExpiry { node, expiry: *expiry }]));
    } else if *node_key != old.node_key && !old.is_expired(now) {
        let expire = Command::SetNodeExpiry { node, expiry: Some(now) };
        found.push(("replaced its key (if repeated, the old key is expired)", vec![expire]));
    }

    // A family that was turned off takes nothing away, until its addresses go to others.
    let is_lost = |old: Option<IpAddr>, new: Option<IpAddr>| {
        old.is_some_and(|old| new.map_or_else(|| later.address_owner(old).is_some(), |new| new != old))
    };
    let has_moved = is_lost(old.ipv4.map(Into::into), ipv4.map(Into::into))
        || is_lost(old.ipv6.map(Into::into), ipv6.map(Into::into));
    let reasons = [
        (*unapproved, "lost its approval"),
        (
            new.has_other_owner_than(old) || !old.tags.is_subset(tags),
            "lost its user or a tag (if repeated, it awaits approval)",
        ),
        (has_moved, "lost its address (if repeated, it awaits approval)"),
        (*locked_out && !old.locked_out, "was locked out (if repeated, it awaits approval)"),
        (fails_posture_by_new_attribute(state, old, new), "no longer met a posture (if repeated, it awaits approval)"),
    ];
    if let Some((_, event)) = reasons.into_iter().find(|(applies, _)| *applies && !old.unapproved) {
        found.push((event, vec![Command::SetNodeApproval { node, approved: false }]));
    }

    let routes = &old.approved_routes & approved_routes;
    if routes != old.approved_routes {
        let (approve, withdraw) = (Some(BTreeSet::new()), Some(&old.approved_routes - &routes));
        found.push(("lost approved routes", vec![Command::EditRoutes { node, approve, withdraw }]));
    }
    for (name, attribute) in &old.attributes {
        let delete = Command::DeleteNodeAttribute { node, name: name.clone() };
        match attributes.get(name).filter(|new| new.value == attribute.value) {
            None => found.push(("lost a posture attribute", vec![delete])),
            Some(new) if new.expiry.is_some_and(|end| attribute.expiry.is_none_or(|before| end < before)) => {
                let shorten = Command::SetNodeAttribute { node, name: name.clone(), attribute: new.clone() };
                found.push(("got an earlier end of a posture attribute", vec![shorten, delete]));
            }
            Some(_) => {}
        }
    }
    for service in state.services().values().filter(|it| old.is_tagged() && it.approved_hosts.contains(&node)) {
        if later.service(&service.name).is_some_and(|now| !now.approved_hosts.contains(&node)) {
            let withdraw = Command::SetServiceApproval { name: service.name.clone(), node, approved: false };
            found.push(("lost its approval for a service", vec![withdraw]));
        }
    }
    found
}

/// A posture can require that an attribute is not set. Those that the node has lost are a revocation of their own.
fn fails_posture_by_new_attribute(state: &State, old: &Node, new: &Node) -> bool {
    let has_lost_none =
        old.attributes.iter().all(|(name, it)| new.attributes.get(name).is_some_and(|new| new.value == it.value));
    let Some(policy) = state.policy_in_force().filter(|_| has_lost_none && old.attributes != new.attributes) else {
        return false;
    };
    let with_new = Node { attributes: new.attributes.clone(), ..old.clone() };
    let [before, after] = [old, &with_new].map(|node| policy.postures_of(&state.posture_attributes(node)));
    before.iter().zip(after).any(|((_, before), (_, after))| before.is_none() && after.is_some())
}

pub(super) fn of_service(old: &Service, later: &State) -> Found {
    let delete = Command::DeleteService { name: old.name.clone() };
    let Some(new) = later.service(&old.name) else { return vec![("was deleted", vec![delete])] };
    let mut service = old.spec();
    service.tags.retain(|tag| new.tags.contains(tag));
    let has_moved = old.addresses().zip(new.addresses()).any(|(old, new)| old.is_ipv4() == new.is_ipv4() && old != new);
    if has_moved || old.ports != new.ports {
        // Its ports decide which nodes are its hosts.
        (service.ipv4, service.ipv6, service.ports) = (new.ipv4, new.ipv6, new.ports.clone());
    }
    let changed = service != old.spec();
    let commands = vec![Command::PutService { service, seed: 0 }, delete];
    Vec::from_iter(changed.then_some(("lost a tag, or got other ports or addresses", commands)))
}
