//! Names any set of nodes by the groups, tags and users that it consists of.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use api::policy::{NodeGroup, review::NodeSet};
use state_machine::{NodeId, State, User, UserId};

use super::{
    groups::{self, Group},
    network::Network,
};

pub(super) const ALL: &str = "*";
pub(super) const MEMBERS: &str = "autogroup:member";
pub(super) const TOO_LARGE: &str =
    "the answer is too large; ask about one group, tag or node: hsraft policy access NAME";
/// A longer list is shortened with [`ALL`] or [`MEMBERS`]. A short one says more without them.
const SHORT_LIST: usize = 8;
/// Bounds time and memory: one step for each node that is looked at, and [`NAME_STEPS`] for each that is listed.
const STEPS_MAX: usize = 200_000_000;
const NAME_STEPS: usize = 100;

/// The nodes of one user, or with the same tags.
struct Owner {
    name: String,
    tags: Vec<String>,
    nodes: Vec<u64>,
    labels: Vec<usize>,
}

/// A group, a tag, [`MEMBERS`] or [`ALL`].
pub(super) struct Label {
    pub name: String,
    pub total: usize,
    owners: Vec<usize>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    Label(usize),
    Owner(usize, Vec<u64>),
    Service(String),
}

/// An owner, and some of its nodes.
type OwnedNodes = (usize, Vec<u64>);

/// The largest labels that lie wholly within some nodes, and the owners of the rest.
struct Cover {
    labels: Vec<usize>,
    owners: Vec<usize>,
    /// The label that would serve best with exceptions.
    nearly_whole: Option<usize>,
}

impl Cover {
    fn len(&self) -> usize {
        self.labels.len() + self.owners.len()
    }
}

pub(super) struct Labels<'a> {
    state: &'a State,
    owners: Vec<Owner>,
    owner_of: BTreeMap<u64, usize>,
    /// Sorted by name.
    pub labels: Vec<Label>,
    /// What the results so far refer to.
    pub sets: Vec<NodeSet>,
    numbers: BTreeMap<Part, usize>,
    described: BTreeMap<Vec<u32>, NodeGroup>,
    group_owners: Vec<Vec<OwnedNodes>>,
    uses_exceptions: bool,
    steps: usize,
}

pub(super) type GroupMembers = BTreeMap<String, BTreeSet<u64>>;

pub(super) fn group_members(state: &State, network: &Network) -> GroupMembers {
    state.policy_in_force().map(|policy| policy.group_members(network.compiled.tailnet())).unwrap_or_default()
}

/// As a policy writes it.
pub(super) fn user_name(user: &User) -> String {
    let name = user.shown_name();
    if name.contains('@') { name } else { name + "@" }
}

impl<'a> Labels<'a> {
    pub fn new(state: &'a State, network: &Network, groups: GroupMembers) -> Labels<'a> {
        let mut by_owner: BTreeMap<_, Vec<u64>> = BTreeMap::new();
        for node in network.compiled.tailnet().nodes.values().filter(|node| network.clients.contains_key(&node.id)) {
            by_owner.entry((&node.tags, node.user)).or_default().push(node.id);
        }
        let (mut owners, mut owner_of, mut of_user) = (Vec::new(), Vec::new(), BTreeMap::new());
        let mut owners_by_label: BTreeMap<String, Vec<usize>> = BTreeMap::new();
        for (owner, ((tags, user), nodes)) in by_owner.into_iter().enumerate() {
            for label in tags.iter().map(String::as_str).chain(user.map(|_| MEMBERS)).chain([ALL]) {
                owners_by_label.entry(label.to_owned()).or_default().push(owner);
            }
            of_user.extend(user.map(|user| (user, owner)));
            owner_of.extend(nodes.iter().map(|node| (*node, owner)));
            let name = user.and_then(|id| state.user(UserId(id))).map_or_else(|| tags.join("+"), |it| user_name(it));
            owners.push(Owner { name, tags: tags.clone(), nodes, labels: Vec::new() });
        }
        for (group, users) in groups {
            owners_by_label.insert(group, users.iter().filter_map(|user| of_user.get(user)).copied().collect());
        }
        let mut labels = Vec::new();
        for (name, own) in owners_by_label.into_iter().filter(|(_, own)| !own.is_empty()) {
            own.iter().for_each(|owner| owners[*owner].labels.push(labels.len()));
            labels.push(Label { name, total: own.iter().map(|owner| owners[*owner].nodes.len()).sum(), owners: own });
        }
        let (sets, numbers, described, group_owners, uses_exceptions, steps) = Default::default();
        let owner_of = owner_of.into_iter().collect();
        Labels { state, owners, owner_of, labels, sets, numbers, described, group_owners, uses_exceptions, steps }
    }

    /// Shortens long lists with [`NodeGroup::except`].
    pub fn with_exceptions(self) -> Labels<'a> {
        Labels { uses_exceptions: true, ..self }
    }

    /// `all` must be the same in every call.
    pub fn of_groups(&mut self, all: &[Group], chosen: &[u32]) -> Result<NodeGroup, String> {
        if let Some(known) = self.described.get(chosen) {
            return Ok(known.clone());
        }
        if self.group_owners.is_empty() {
            self.group_owners = all.iter().map(|group| Vec::from_iter(self.by_owner(&group.nodes))).collect();
        }
        let parts = self.describe(chosen.iter().flat_map(|group| &self.group_owners[*group as usize]));
        let nodes = self.with_sets(groups::joined(chosen.iter().map(|group| &all[*group as usize])), parts)?;
        self.described.insert(chosen.to_vec(), nodes.clone());
        Ok(nodes)
    }

    pub fn of_nodes(&mut self, nodes: &[u64]) -> Result<NodeGroup, String> {
        let parts = self.describe(Vec::from_iter(self.by_owner(nodes)).iter());
        self.with_sets(groups::named_nodes(self.state, nodes.iter().copied()), parts)
    }

    pub fn of_services(&mut self, names: Vec<&str>) -> NodeGroup {
        let sets = names.iter().map(|name| self.number(Part::Service((*name).to_owned()))).collect();
        NodeGroup { sets, ..groups::named(names) }
    }

    /// Nodes → owners.
    pub fn by_owner<'n>(&self, nodes: impl IntoIterator<Item = &'n u64>) -> BTreeMap<usize, Vec<u64>> {
        let mut by_owner: BTreeMap<usize, Vec<u64>> = BTreeMap::new();
        nodes.into_iter().for_each(|node| by_owner.entry(self.owner_of[node]).or_default().push(*node));
        by_owner
    }

    /// Each label that some of the nodes have: how many do, and one of them.
    pub fn shares(&self, by_owner: &BTreeMap<usize, Vec<u64>>) -> BTreeMap<usize, (usize, u64)> {
        let mut shares = BTreeMap::new();
        for (owner, nodes) in by_owner {
            for label in &self.owners[*owner].labels {
                shares.entry(*label).or_insert((0, nodes[0])).0 += nodes.len();
            }
        }
        shares
    }

    /// The parts to list, and those to except from them.
    fn describe<'n>(&self, nodes: impl Iterator<Item = &'n OwnedNodes> + Clone) -> [Vec<Part>; 2] {
        let size = |owner: usize| self.owners[owner].nodes.len();
        let mut counts = vec![0; self.owners.len()];
        nodes.clone().for_each(|(owner, nodes)| counts[*owner] += nodes.len());
        let of_partial_owners =
            BTreeSet::from_iter(nodes.filter(|(owner, _)| counts[*owner] < size(*owner)).flat_map(|(_, nodes)| nodes));
        let parts = |cover: Cover, counts: &[usize], is_chosen: bool| {
            let owners = cover.owners.into_iter().map(|owner| {
                let is_meant =
                    |node: &u64| counts[owner] == size(owner) || of_partial_owners.contains(node) == is_chosen;
                Part::Owner(owner, self.owners[owner].nodes.iter().copied().filter(is_meant).collect())
            });
            Vec::from_iter(cover.labels.into_iter().map(Part::Label).chain(owners))
        };
        let plain = self.cover(&counts);
        if let Some(label) = plain.nearly_whole.filter(|_| self.uses_exceptions && plain.len() > SHORT_LIST) {
            let (mut completed, mut missing) = (counts.clone(), vec![0; counts.len()]);
            for &owner in &self.labels[label].owners {
                (completed[owner], missing[owner]) = (size(owner), size(owner) - counts[owner]);
            }
            let (listed, excepted) = (self.cover(&completed), self.cover(&missing));
            if (listed.len() + excepted.len()) * 2 <= plain.len() {
                return [parts(listed, &completed, true), parts(excepted, &missing, false)];
            }
        }
        [parts(plain, &counts, true), Vec::new()]
    }

    /// `counts`: how many nodes of each owner are meant.
    fn cover(&self, counts: &[usize]) -> Cover {
        let owners = Vec::from_iter((0..counts.len()).filter(|owner| counts[*owner] > 0));
        let mut shares = vec![0; self.labels.len()];
        for &owner in &owners {
            self.owners[owner].labels.iter().for_each(|label| shares[*label] += counts[owner]);
        }
        let majorities = (0..shares.len()).filter(|label| shares[*label] * 2 > self.labels[*label].total);
        let (mut whole, partial): (Vec<_>, Vec<_>) = majorities.partition(|it| shares[*it] == self.labels[*it].total);
        let nearly_whole = partial.into_iter().max_by_key(|label| shares[*label] * 2 - self.labels[*label].total);
        whole.sort_by_key(|label| Reverse(shares[*label]));
        let without = |excluded: &[&str]| {
            let (mut is_covered, mut labels) = (vec![false; counts.len()], Vec::new());
            for &label in whole.iter().filter(|label| !excluded.contains(&self.labels[**label].name.as_str())) {
                let own = &self.labels[label].owners;
                labels.extend(own.iter().any(|owner| !is_covered[*owner]).then_some(label));
                own.iter().for_each(|owner| is_covered[*owner] = true);
            }
            labels.sort_unstable();
            Cover { labels, owners: owners.iter().copied().filter(|it| !is_covered[*it]).collect(), nearly_whole }
        };
        Some(without(&[ALL, MEMBERS])).filter(|cover| cover.len() <= SHORT_LIST).unwrap_or_else(|| without(&[]))
    }

    fn with_sets(&mut self, nodes: NodeGroup, parts: [Vec<Part>; 2]) -> Result<NodeGroup, String> {
        let [sets, except] = parts.map(|parts| Vec::from_iter(parts.into_iter().map(|part| self.number(part))));
        self.steps += nodes.count + (self.owners.len() + (sets.len() + except.len()) * NAME_STEPS) / 10;
        if self.steps <= STEPS_MAX { Ok(NodeGroup { sets, except, ..nodes }) } else { Err(TOO_LARGE.into()) }
    }

    fn number(&mut self, part: Part) -> usize {
        if let Some(number) = self.numbers.get(&part) {
            return *number;
        }
        let set = match &part {
            Part::Service(name) => NodeSet { name: name.clone(), ..NodeSet::default() },
            Part::Owner(owner, nodes) => {
                let owner = &self.owners[*owner];
                // Tags also stand for the nodes that have further ones.
                let wider = self.owners.iter().filter(|it| owner.tags.iter().all(|tag| it.tags.contains(tag)));
                let total =
                    if owner.tags.is_empty() { owner.nodes.len() } else { wider.map(|it| it.nodes.len()).sum() };
                self.set(&owner.name, total, [(owner, nodes)])
            }
            Part::Label(label) => {
                let Label { name, total, owners } = &self.labels[*label];
                self.set(name, *total, owners.iter().map(|it| (&self.owners[*it], &self.owners[*it].nodes)))
            }
        };
        self.steps += set.nodes.len() * NAME_STEPS;
        self.numbers.insert(part, self.sets.len());
        self.sets.push(set);
        self.sets.len() - 1
    }

    fn set<'o>(&self, name: &str, total: usize, parts: impl IntoIterator<Item = (&'o Owner, &'o Vec<u64>)>) -> NodeSet {
        let mut set = NodeSet { name: name.to_owned(), total, ..NodeSet::default() };
        for (owner, nodes) in parts {
            set.nodes.extend(nodes.iter().filter_map(|id| Some(self.state.node(NodeId(*id))?.given_name.clone())));
            if owner.tags.is_empty() {
                *set.users.entry(owner.name.clone()).or_default() += nodes.len();
            } else if owner.tags.contains(&set.name) {
                for tag in owner.tags.iter().filter(|tag| *tag != name) {
                    *set.other_tags.entry(tag.clone()).or_default() += nodes.len();
                }
            }
        }
        set.nodes.sort_unstable();
        set
    }
}
