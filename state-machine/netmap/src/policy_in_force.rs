//! The policy in force, compiled for the current tailnet.

use std::{collections::BTreeSet, sync::Arc};

use ::policy::{CompiledPolicy, Policy, PolicyError, Tailnet};
use state_machine::{NodeId, State, UserId};

use crate::atlas::changed_keys;

/// The policy in force, compiled.
#[derive(Clone, Debug)]
pub(crate) struct PolicyInForce {
    pub compiled: CompiledPolicy,
    /// Why the policy in force cannot be read. Then no node may reach another, because a wrong connection is worse.
    pub problem: Option<Arc<PolicyError>>,
}

impl PartialEq for PolicyInForce {
    fn eq(&self, other: &PolicyInForce) -> bool {
        self.compiled.same(&other.compiled) && self.problem == other.problem
    }
}

impl PolicyInForce {
    pub fn of(state: &State) -> PolicyInForce {
        PolicyInForce::compile(state, state.inventory())
    }

    /// Compiles the policy of a state whose inventory is at hand.
    pub fn compile(state: &State, tailnet: Tailnet) -> PolicyInForce {
        let Some(version) = state.policy() else {
            return PolicyInForce { compiled: CompiledPolicy::unset(tailnet), problem: None };
        };
        if let Some(policy) = state.policy_in_force() {
            return PolicyInForce { compiled: CompiledPolicy::compile(policy, tailnet), problem: None };
        }
        let closed = Policy::parse("{\"acls\": []}").expect("a policy").policy;
        let problem = Policy::parse(&version.text).err().map(Arc::new);
        PolicyInForce { compiled: CompiledPolicy::compile(&closed, tailnet), problem }
    }

    /// Updates the compiled policy to a later state, and returns the nodes for which it may have changed. `moved` are
    /// the nodes whose rows may have changed.
    pub fn moved(&self, old: &State, new: &State, moved: impl Iterator<Item = NodeId>) -> (PolicyInForce, Vec<u64>) {
        let mut tailnet = self.compiled.tailnet().clone();
        let mut nodes: Vec<u64> = Vec::new();
        let mut same = old.primaries().ptr_eq(new.primaries());
        tailnet.primaries = if same { tailnet.primaries } else { primaries(new) };
        if old.regional_routers() != new.regional_routers() {
            tailnet.regional_routers = new.inventory_regional_routers();
            same = false;
        }
        let services = new.inventory_services();
        if services != tailnet.services {
            tailnet.services = services;
            same = false;
        }
        for user in changed_users(old, new) {
            let of = |state: &State| state.nodes_of_user(user).map(|node| node.id.0).collect::<Vec<_>>();
            nodes.extend(of(old).into_iter().chain(of(new)));
            match new.user(user) {
                Some(row) => _ = tailnet.users.insert(user.0, Arc::new(new.inventory_user(row))),
                None => _ = tailnet.users.remove(&user.0),
            }
            same = false;
        }
        for id in moved {
            let after = new.node(id).and_then(|row| new.in_inventory(row));
            if after.as_ref() == tailnet.nodes.get(&id.0).map(|known| &**known) {
                continue;
            }
            match after {
                Some(after) => _ = tailnet.nodes.insert(id.0, Arc::new(after)),
                None => _ = tailnet.nodes.remove(&id.0),
            }
            nodes.push(id.0);
        }
        if same && nodes.is_empty() {
            return (self.clone(), nodes);
        }
        nodes.sort_unstable();
        nodes.dedup();
        let compiled = self.compiled.moved(tailnet, &nodes);
        (PolicyInForce { compiled, problem: self.problem.clone() }, nodes)
    }
}

fn primaries(state: &State) -> imbl::OrdMap<ipnet::IpNet, u64> {
    state.primaries().iter().map(|(route, node)| (*route, node.0)).collect()
}

/// Users for which the policy may have changed.
fn changed_users(old: &State, new: &State) -> BTreeSet<UserId> {
    if old.feature_level() != new.feature_level() {
        return old.users().keys().chain(new.users().keys()).copied().collect();
    }
    let mut changed: BTreeSet<UserId> = changed_keys(old.users(), new.users()).collect();
    // A name means the oldest user who has it.
    let rows = changed.iter().flat_map(|id| old.user(*id).into_iter().chain(new.user(*id)));
    let names: BTreeSet<String> = rows.flat_map(|user| user.name_keys()).collect();
    changed.extend(names.iter().flat_map(|name| new.users_called(name)).map(|user| user.id));
    if old.founder() != new.founder() {
        changed.extend([old.founder(), new.founder()].into_iter().flatten());
    }
    changed
}
