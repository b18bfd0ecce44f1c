//! The policy and its history, owners of tags, and automatic approval of routes.

use std::{collections::BTreeSet, sync::Arc};

use ::policy::PolicyEdition;
use ipnet::IpNet;

use crate::{
    model::*,
    outcome::{CommandResult, ObjectKind, Outcome, Refusal},
    primaries,
    state::State,
};

use super::{check_text, feature_levels::Feature, not_found};

/// Far above the limits of Headscale and the hosted control plane.
const POLICY_BYTES_MAX: usize = 1024 * 1024;

/// How many versions are kept.
const POLICY_VERSIONS_MAX: usize = 100;

impl State {
    /// Sets a policy if the current version is still the one that its author has read.
    pub(super) fn replace_policy(&mut self, over: u64, text: Arc<str>, author: String) -> CommandResult {
        if self.policy().map_or(0, |policy| policy.number) != over {
            return Err(Refusal::Changed { what: ObjectKind::Policy });
        }
        self.set_policy(text, author)
    }

    /// Refuses an invalid policy, and one that breaks a test in this tailnet. The server has checked it before; the
    /// decision is made here, at one position of the log. A change in what the parser accepts needs a new edition and a
    /// feature level, because all members must decide alike.
    pub(super) fn set_policy(&mut self, text: Arc<str>, author: String) -> CommandResult {
        if text.len() > POLICY_BYTES_MAX {
            let why = format!("the text has {} bytes, at most {POLICY_BYTES_MAX} are allowed", text.len());
            return Err(Refusal::PolicyRejected { why });
        }
        check_text(ObjectKind::Policy, "author", &author, 255)?;
        let rejected = |why: String| Refusal::PolicyRejected { why };
        let parsed =
            ::policy::Policy::parse_as(self.policy_edition(), &text).map_err(|error| rejected(error.to_string()))?;
        let checked =
            parsed.policy.check_edit(self.policy_before_edit(), &self.inventory_to_check(&parsed.policy), None);
        checked.map_err(|error| rejected(error.to_string()))?;
        if self.policy().is_some_and(|policy| policy.text == text) {
            return Ok(Outcome::Unchanged);
        }
        Ok(Outcome::Policy(self.store_policy(text, author)))
    }

    /// The policy whose failing tests an edit may keep.
    pub fn policy_before_edit(&self) -> Option<&::policy::Policy> {
        self.policy_in_force().filter(|_| self.has(Feature::WatchedPolicyTests))
    }

    /// Returns the number of the new version.
    pub(crate) fn store_policy(&mut self, text: Arc<str>, author: String) -> u64 {
        let facts = self.cluster_mut();
        facts.last_policy += 1;
        let number = facts.last_policy;
        self.put_policy(PolicyVersion { number, text, author, set_at: self.now() });
        while self.tables.policies.len() > POLICY_VERSIONS_MAX
            && let Some((oldest, _)) = self.tables.policies.get_min().cloned()
        {
            self.tables.policies.remove(&oldest);
        }
        self.forget_ssh_approvals();
        let advertising = self.nodes().values().filter(|node| !node.hostinfo.routable_ips.is_empty());
        self.approve_by_policy(advertising.cloned().collect());
        number
    }

    pub(super) fn roll_back_policy(&mut self, to: u64, over: Option<u64>, author: String) -> CommandResult {
        let over = over.unwrap_or(self.tables.cluster.last_policy);
        let mut outcome = self.replace_policy(over, self.policy_text(to)?, author)?;
        for node in self.nodes().clone().values() {
            let mut undone = self.routes_without_rule(node);
            undone.retain(|route| node.auto_approved[route] > to);
            if !undone.is_empty() {
                let mut node = Node::clone(node);
                node.withdraw_routes(&undone);
                self.put_node(node);
                outcome = Outcome::Policy(self.tables.cluster.last_policy);
            }
        }
        Ok(outcome)
    }

    pub(super) fn policy_text(&self, number: u64) -> Result<Arc<str>, Refusal> {
        Ok(self.policy_history().get(&number).ok_or_else(|| not_found(ObjectKind::Policy, number))?.text.clone())
    }

    /// After the policy, or its meaning, has changed.
    pub(super) fn approve_by_policy(&mut self, nodes: Vec<Arc<Node>>) {
        for node in nodes {
            let approved = self.with_approvals((*node).clone());
            if approved != *node {
                self.put_node(approved);
            }
        }
    }

    /// The edition of the policy language at this feature level.
    pub(crate) fn policy_edition(&self) -> PolicyEdition {
        let editions = [
            (Feature::FifthPolicyEdition, PolicyEdition::Fifth),
            (Feature::FourthPolicyEdition, PolicyEdition::Fourth),
            (Feature::ThirdPolicyEdition, PolicyEdition::Third),
            (Feature::SecondPolicyEdition, PolicyEdition::Second),
        ];
        editions
            .into_iter()
            .find(|(feature, _)| self.has(*feature))
            .map_or(PolicyEdition::First, |(_, edition)| edition)
    }

    /// Adds the routes that the policy approves automatically. Routes stay approved, or withdrawn, except for those that
    /// an app connector has learned.
    pub(crate) fn with_approvals(&self, mut node: Node) -> Node {
        node.withdraw_routes(&self.unlearned_routes(&node));
        let contested = self.contested_routes(&node);
        node.withdraw_routes(
            &contested.iter().filter(|route| node.auto_approved.contains_key(route)).copied().collect(),
        );
        let advertised = node.hostinfo.routable_ips.iter().map(IpNet::trunc).filter(|route| !contested.contains(route));
        let open = advertised.filter(|route| !node.approved_routes.contains(route));
        let mut more = self.approved_by_policy(&node, open.filter(|route| !node.withdrawn_routes.contains(route)));
        if more.iter().any(primaries::is_exit_route) {
            // An exit node always serves both families.
            more.insert("0.0.0.0/0".parse().expect("a prefix"));
            more.insert("::/0".parse().expect("a prefix"));
        }
        if self.has(Feature::ApprovalOrigins) {
            node.auto_approved.extend(more.iter().map(|route| (*route, self.tables.cluster.last_policy)));
        }
        node.approved_routes.extend(more);
        node
    }

    /// The routes that an earlier policy has approved for the node, and that the current one would not approve.
    pub fn routes_without_rule(&self, node: &Node) -> BTreeSet<IpNet> {
        let with_rule = self.approved_by_policy(node, node.auto_approved.keys().copied());
        node.auto_approved.keys().filter(|route| !with_rule.contains(route)).copied().collect()
    }

    /// The single addresses that an app connector no longer advertises, and that the policy would approve again. They
    /// would accumulate without end.
    fn unlearned_routes(&self, node: &Node) -> BTreeSet<IpNet> {
        let is_connector = || self.indexes.connectors.contains_key(&node.id) || node.hostinfo.is_app_connector();
        if node.approved_routes.is_empty() || !self.has(Feature::AppConnectors) || !is_connector() {
            return BTreeSet::new();
        }
        let gone = node.approved_routes.difference(&node.hostinfo.routable_ips).copied();
        self.approved_by_policy(node, gone.filter(primaries::is_single_address))
    }

    /// Those of the routes that `autoApprovers` approves for the node.
    pub(super) fn approved_by_policy(&self, node: &Node, routes: impl Iterator<Item = IpNet>) -> BTreeSet<IpNet> {
        let mut routes = routes.peekable();
        let Some(policy) = self.policy_in_force().filter(|_| routes.peek().is_some()) else { return BTreeSet::new() };
        let user = node.user.filter(|_| !node.is_tagged()).and_then(|user| self.user(user));
        let user = user.map(|user| self.inventory_user(user));
        let facts = self.inventory_node(node);
        routes.filter(|route| policy.auto_approves(&facts, user.as_ref(), route)).collect()
    }

    /// Whether a user may register a node with these tags (`tagOwners`).
    pub(super) fn may_bring_tags(&self, user: &User, tags: &BTreeSet<String>) -> bool {
        let user = self.inventory_user(user);
        self.policy_in_force().is_some_and(|policy| tags.iter().all(|tag| policy.may_own_tag(&user, tag)))
    }

    /// Whether the policy defines these tags. Without a policy every tag is allowed.
    pub(super) fn check_tags_exist(&self, tags: &BTreeSet<String>) -> Result<(), Refusal> {
        let Some(policy) = self.policy_in_force() else { return Ok(()) };
        let unknown: Vec<String> = tags.iter().filter(|tag| !policy.has_tag(tag)).cloned().collect();
        match unknown.is_empty() {
            true => Ok(()),
            false => Err(Refusal::TagsNotPermitted { tags: unknown }),
        }
    }
}
