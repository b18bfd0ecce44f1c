//! The only code that changes rows: the table, its indexes, and what depends on them.

use std::{collections::BTreeSet, sync::Arc};

use crate::{
    Feature, deadlines,
    indexes::{CurrentPolicy, Indexes},
    model::*,
    primaries,
    state::*,
};

impl State {
    /// The cluster row is small and is changed in place.
    pub(crate) fn cluster_mut(&mut self) -> &mut ClusterRow {
        Arc::make_mut(&mut self.tables.cluster)
    }

    /// Advances the time, and expires node keys.
    pub(crate) fn advance_clock(&mut self, at: Timestamp) {
        let at = at.after(std::time::Duration::ZERO); // limits it to the maximum
        if at <= self.tables.clock.now {
            return;
        }
        let before = std::mem::replace(&mut self.tables.clock.now, at);
        self.record_expiries_since(before);
        while let Some(((expiry, id), ())) = self.indexes.expiries.get_min().cloned()
            && expiry <= at
        {
            self.indexes.expiries.remove(&(expiry, id));
            self.indexes.expired.insert(id, expiry);
            let node = self.tables.nodes.get(&id).cloned();
            self.elect(node.iter().flat_map(|node| primaries::subnet_routes(node)));
            self.review_offers_of(id);
        }
    }

    /// Sets the time back, after times in the rows have changed without their indexes.
    pub(crate) fn rewind_clock(&mut self, to: Timestamp) {
        self.tables.clock.now = to;
        let before = std::mem::replace(&mut self.indexes, Indexes::build(&self.tables));
        // Placements change when the indexes of hosts do.
        (self.indexes.hosts, self.indexes.eligible_hosts) = (before.hosts, before.eligible_hosts);
        let changed =
            self.tables.nodes.values().filter(|node| before.expired.contains_key(&node.id) != self.is_expired(node.id));
        for node in changed.cloned().collect::<Vec<_>>() {
            self.elect(primaries::subnet_routes(&node));
            self.review_offers_of(node.id);
        }
    }

    pub(crate) fn put_settings(&mut self, settings: Settings) {
        let old = std::mem::replace(&mut self.tables.settings, Arc::new(settings));
        self.indexes.prefixes(&old, &self.tables);
        if self.offboarding_interval().is_none() {
            self.tables.user_checks.clear();
        }
        if old.route_selection != self.tables.settings.route_selection {
            self.elect(BTreeSet::from_iter(self.subnet_routers().map(|(route, _)| route)));
        }
        if old.prefix_v4 != self.tables.settings.prefix_v4 {
            self.cluster_mut().last_ipv4 = None;
        }
        if old.prefix_v6 != self.tables.settings.prefix_v6 {
            self.cluster_mut().last_ipv6 = None;
        }
        if old.ephemeral_inactivity_secs != self.tables.settings.ephemeral_inactivity_secs {
            // The only deadline that depends on settings. They change rarely, so all nodes are updated.
            let before = Tables { settings: old, ..self.tables.clone() };
            for (id, node) in &self.tables.nodes {
                if node.ephemeral {
                    let new = deadlines::node_deadline(&self.tables, *id);
                    self.indexes.node_deadlines(deadlines::node_deadline(&before, *id), new);
                }
            }
        }
    }

    pub(crate) fn put_user(&mut self, user: User) {
        let old = self.tables.users.get(&user.id).cloned();
        self.indexes.user(old.as_deref(), Some(&user));
        let (id, suspension_changed) = (user.id, old.is_some_and(|old| old.suspended != user.suspended));
        self.tables.users.insert(id, Arc::new(user));
        if suspension_changed {
            let owned: Vec<_> = self.nodes_of_user(id).filter(|node| !node.is_tagged()).cloned().collect();
            owned.into_iter().for_each(|node| self.put_node((*node).clone()));
        }
    }

    pub(crate) fn put_user_check(&mut self, user: UserId, row: UserCheck) {
        self.tables.user_checks.insert(user, Arc::new(row));
    }

    pub(crate) fn drop_user_check(&mut self, user: UserId) {
        self.tables.user_checks.remove(&user);
    }

    pub(crate) fn drop_user(&mut self, id: UserId) {
        self.drop_user_check(id);
        if let Some(old) = self.tables.users.remove(&id) {
            self.indexes.user(Some(&old), None);
        }
    }

    pub(crate) fn put_node(&mut self, node: Node) {
        self.put_node_keeping(node, false);
    }

    /// `keeps_approvals`: the routes that an administrator has approved outlast a change of owner.
    pub(crate) fn put_node_keeping(&mut self, mut node: Node, keeps_approvals: bool) {
        node.suspended = !node.is_tagged() && node.user.and_then(|id| self.user(id)).is_some_and(|user| user.suspended);
        let id = node.id;
        if self.lock().is_none() {
            node.key_signature = tailcfg::Blob::default();
        }
        node.locked_out = self.locks_out(&node);
        if !node.offered.is_empty() && node.hostinfo.services_hash().is_empty() {
            node.offered = OfferedServices::default();
        }
        if let Some(old) = self.node(id).filter(|old| (old.user, &old.tags) != (node.user, &node.tags)).cloned() {
            node = self.end_approvals(&old, node, keeps_approvals);
        }
        let due = deadlines::node_deadline(&self.tables, id);
        let node = Arc::new(node);
        let old = self.tables.nodes.insert(id, node.clone());
        self.reindex_node(id, old.as_deref(), Some(&node));
        self.record_signature_change(old.as_deref(), &node);
        if let Some(old) = old.filter(|old| old.expiry != node.expiry) {
            self.record_expiry_change(&old, &node);
        }
        self.indexes.node_deadlines(due, deadlines::node_deadline(&self.tables, id));
    }

    /// Replaces the chain of tailnet lock. The nodes get their new signatures in the same step, so that no route moves.
    pub(crate) fn put_lock(&mut self, chain: Option<tailnet_lock::Chain>, signed: Vec<Node>) {
        let rows = &mut self.tables.lock_updates;
        let count = chain.as_ref().map_or(0, |chain| chain.updates().len());
        (count..rows.len()).for_each(|position| _ = rows.remove(&(position as u64)));
        for (position, update) in (0..).zip(chain.iter().flat_map(|chain| chain.updates())) {
            if rows.get(&position) != Some(update) {
                rows.insert(position, update.clone());
            }
        }
        self.indexes.lock = chain.map(Arc::new);
        signed.into_iter().for_each(|node| self.put_node(node));
        for node in self.nodes().clone().values() {
            if count == 0 || node.locked_out != self.locks_out(node) {
                self.put_node(Node::clone(node));
            }
        }
    }

    /// What was granted to a machine in one owner's hands does not pass to the next. A node that only loses a tag loses
    /// what the policy approved because of that tag.
    fn end_approvals(&mut self, old: &Node, mut node: Node, keeps_approvals: bool) -> Node {
        let has_other_owner = node.has_other_owner_than(old);
        if has_other_owner {
            node.attributes.clear();
            node.expiry_disabled = false;
            self.withdraw_host_approvals(node.id);
            if self.has(Feature::SshChecksEndWithOwner) {
                self.drop_ssh_checks_of(node.id);
            }
        }
        if !self.has(Feature::ApprovalOrigins) {
            return node;
        }
        let ended = match has_other_owner {
            true if keeps_approvals => node.auto_approved.keys().copied().collect(),
            true => node.approved_routes.clone(),
            false => &self.routes_without_rule(&node) - &self.routes_without_rule(old),
        };
        node.withdraw_routes(&ended);
        self.with_approvals(node)
    }

    /// Deletes the node and all rows that belong only to it.
    pub(crate) fn drop_node(&mut self, id: NodeId) {
        let due = deadlines::node_deadline(&self.tables, id);
        if let Some(presence) = self.tables.presences.remove(&id) {
            self.indexes.presence(id, Some(&presence), None);
        }
        self.drop_ssh_checks_of(id);
        self.end_text_records(id);
        self.withdraw_host_approvals(id);
        self.put_node_outages(id, NodeOutages::default());
        self.tables.client_updates.remove(&id);
        if let Some(old) = self.tables.nodes.remove(&id) {
            self.reindex_node(id, Some(&old), None);
            self.retire_name_of(&old);
        }
        self.indexes.node_deadlines(due, [None, None]);
    }

    pub(crate) fn put_client_update(&mut self, node: NodeId, row: ClientUpdate) {
        self.tables.client_updates.insert(node, Arc::new(row));
    }

    pub(crate) fn put_deleted_node(&mut self, row: DeletedNode) {
        self.drop_deleted_node(row.node.id);
        self.indexes.deadlines.insert(deadlines::deleted_node_deadline(&row), ());
        self.tables.deleted_nodes.insert(row.node.id, Arc::new(row));
    }

    pub(crate) fn drop_deleted_node(&mut self, id: NodeId) {
        if let Some(old) = self.tables.deleted_nodes.remove(&id) {
            self.indexes.deadlines.remove(&deadlines::deleted_node_deadline(&old));
        }
    }

    /// An empty row is not stored.
    pub(crate) fn put_node_outages(&mut self, id: NodeId, row: NodeOutages) {
        let old = self.tables.node_outages.remove(&id);
        old.and_then(|old| deadlines::long_outage_deadline(id, &old))
            .inspect(|due| _ = self.indexes.deadlines.remove(due));
        self.indexes.deadlines.extend(deadlines::long_outage_deadline(id, &row).map(|due| (due, ())));
        if row != NodeOutages::default() {
            self.tables.node_outages.insert(id, Arc::new(row));
        }
    }

    fn drop_ssh_checks_of(&mut self, id: NodeId) {
        let checks = self.ssh_checks().values().filter(|check| check.source == id || check.target == id);
        let checks: Vec<String> = checks.map(|check| check.id.clone()).collect();
        checks.iter().for_each(|check| self.drop_ssh_check(check));
    }

    fn reindex_node(&mut self, id: NodeId, old: Option<&Node>, new: Option<&Node>) {
        let was_expired = self.is_expired(id);
        self.indexes.node(old, new, self.tables.clock.now);
        let addresses = |node: Option<&Node>| node.map_or((None, None), |node| (node.ipv4, node.ipv6));
        self.record_freed(addresses(old), addresses(new), old.is_some_and(|old| old.ephemeral));
        let left = old.filter(|old| old.ephemeral && old.pre_auth_key != new.and_then(|new| new.pre_auth_key));
        if let Some(key) = left.and_then(|old| self.pre_auth_key(old.pre_auth_key?)).filter(|key| key.removable) {
            self.put_pre_auth_key(PreAuthKey { spent_at: Some(self.now()), ..PreAuthKey::clone(key) });
        }
        let before = old.map(primaries::subnet_routes).unwrap_or_default();
        let after = new.map(primaries::subnet_routes).unwrap_or_default();
        if was_expired != self.is_expired(id) || before != after {
            self.elect(before.union(&after).copied());
        }
        let is_same_node = was_expired == self.is_expired(id)
            && old.zip(new).is_some_and(|(old, new)| old.tags == new.tags && old.may_serve() == new.may_serve());
        let [before, after] = [old, new].map(|node| node.map(|node| &node.offered.services));
        let names = before.into_iter().chain(after).flat_map(|offers| offers.keys());
        let differs = |name: &String| before.and_then(|it| it.get(name)) != after.and_then(|it| it.get(name));
        self.review_hosts(names.filter(|name| !is_same_node || differs(name)).map(|name| (name.clone(), id)));
    }

    fn withdraw_host_approvals(&mut self, id: NodeId) {
        if !self.node(id).is_some_and(|node| node.is_tagged()) {
            return;
        }
        let approving = self.services().values().filter(|service| service.approved_hosts.contains(&id));
        for mut service in approving.map(|service| (**service).clone()).collect::<Vec<_>>() {
            service.approved_hosts.remove(&id);
            self.put_service(service);
        }
    }

    pub(crate) fn put_service(&mut self, service: Service) {
        let service = Arc::new(service);
        let old = self.tables.services.insert(service.name.clone(), service.clone());
        self.indexes.service(old.as_deref(), Some(&service));
        self.record_freed(
            old.as_ref().map_or((None, None), |old| (old.ipv4, old.ipv6)),
            (service.ipv4, service.ipv6),
            false,
        );
        let nodes: Vec<NodeId> = match old.filter(|old| old.ports == service.ports && old.tags == service.tags) {
            Some(old) => old.approved_hosts.symmetric_difference(&service.approved_hosts).copied().collect(),
            None => self.offering(&service.name).collect(),
        };
        self.review_hosts(nodes.into_iter().map(|node| (service.name.clone(), node)));
    }

    pub(crate) fn drop_service(&mut self, name: &str) {
        if let Some(old) = self.tables.services.remove(name) {
            self.indexes.service(Some(&old), None);
            self.retire_name(old.label(), None, old.tags.iter().cloned().collect());
            self.record_freed((old.ipv4, old.ipv6), (None, None), false);
            self.review_hosts(self.offering(name).map(|node| (name.to_owned(), node)).collect::<Vec<_>>());
        }
    }

    /// Without hosts the row is removed.
    pub(crate) fn put_placement(&mut self, name: &str, mut cohorts: Vec<Cohort>) {
        cohorts.retain(|cohort| !cohort.hosts.is_empty());
        if let Some(first) = cohorts.first_mut() {
            first.from = Revision(0);
        }
        let service = self.service(name).filter(|_| !cohorts.is_empty());
        match service.map(|service| Arc::new(ServicePlacement { service: service.id, cohorts })) {
            new if new.as_ref() == self.placements().get(name) => {}
            Some(new) => _ = self.tables.placements.insert(name.to_owned(), new),
            None => _ = self.tables.placements.remove(name),
        }
    }

    pub(crate) fn put_presence(&mut self, id: NodeId, presence: Presence) {
        let due = deadlines::node_deadline(&self.tables, id);
        let presence = Arc::new(self.with_affinity(id, presence));
        let old = self.tables.presences.insert(id, presence.clone());
        self.indexes.presence(id, old.as_deref(), Some(&presence));
        self.indexes.node_deadlines(due, deadlines::node_deadline(&self.tables, id));
        if old.as_ref().is_some_and(|old| old.online) != presence.online
            && let Some(node) = self.tables.nodes.get(&id).cloned()
        {
            self.record_presence_event(&node, presence.online);
            self.record_outage(&node, &presence);
        }
        if primaries::standing(old.as_deref()) != primaries::standing(Some(&presence))
            && let Some(node) = self.tables.nodes.get(&id).cloned()
        {
            self.elect(primaries::subnet_routes(&node));
        }
        // Not the session: a host whose stream moves to another member keeps its viewers.
        let as_host = |presence: &Arc<Presence>| (presence.affinity, presence.unresponsive);
        if old.as_ref().map(as_host) != Some(as_host(&presence)) {
            self.review_offers_of(id);
        }
    }

    pub(crate) fn put_pre_auth_key(&mut self, key: PreAuthKey) {
        let old = self.tables.pre_auth_keys.get(&key.id).cloned();
        self.indexes.pre_auth_key(old.as_deref(), Some(&key));
        self.tables.pre_auth_keys.insert(key.id, Arc::new(key));
    }

    pub(crate) fn drop_pre_auth_key(&mut self, id: PreAuthKeyId) {
        if let Some(old) = self.tables.pre_auth_keys.remove(&id) {
            self.indexes.pre_auth_key(Some(&old), None);
        }
    }

    pub(crate) fn put_api_key(&mut self, key: ApiKey) {
        let old = self.tables.api_keys.get(&key.id).cloned();
        self.indexes.api_key(old.as_deref(), Some(&key));
        self.tables.api_keys.insert(key.id, Arc::new(key));
    }

    pub(crate) fn drop_api_key(&mut self, id: ApiKeyId) {
        if let Some(old) = self.tables.api_keys.remove(&id) {
            self.indexes.api_key(Some(&old), None);
        }
    }

    pub(crate) fn put_login(&mut self, login: Login) {
        let old = self.tables.logins.get(&login.id).cloned();
        self.indexes.login(old.as_deref(), Some(&login));
        self.tables.logins.insert(login.id.clone(), Arc::new(login));
    }

    pub(crate) fn drop_login(&mut self, id: &LoginId) {
        if let Some(old) = self.tables.logins.remove(id) {
            self.indexes.login(Some(&old), None);
        }
    }

    pub(crate) fn put_join_token(&mut self, token: JoinToken) {
        let old = self.tables.join_tokens.get(&token.id).cloned();
        self.indexes.join_token(old.as_deref(), Some(&token));
        self.tables.join_tokens.insert(token.id.clone(), Arc::new(token));
    }

    pub(crate) fn drop_join_token(&mut self, id: &str) {
        if let Some(old) = self.tables.join_tokens.remove(id) {
            self.indexes.join_token(Some(&old), None);
        }
    }

    pub(crate) fn put_member(&mut self, member: Member) {
        self.tables.members.insert(member.id, Arc::new(member));
    }

    pub(crate) fn put_secret(&mut self, name: String, secret: SealedSecret) {
        self.tables.secrets.insert(name, Arc::new(secret));
    }

    pub(crate) fn drop_secret(&mut self, name: &str) {
        self.tables.secrets.remove(name);
    }

    pub(crate) fn put_webhook(&mut self, webhook: Webhook) {
        self.tables.webhooks.insert(webhook.id.clone(), Arc::new(webhook));
    }

    pub(crate) fn drop_webhook(&mut self, id: &str) {
        self.tables.webhooks.remove(id);
    }

    pub(crate) fn put_authority(&mut self, authority: CertificateAuthority) {
        self.tables.authorities.insert(authority.generation, Arc::new(authority));
    }

    pub(crate) fn put_certificate(&mut self, certificate: ManagedCertificate) {
        self.tables.certificates.insert(certificate.request.name.clone(), Arc::new(certificate));
    }

    pub(crate) fn drop_certificate(&mut self, name: &str) {
        self.tables.certificates.remove(name);
    }

    pub(crate) fn put_policy(&mut self, version: PolicyVersion) {
        self.tables.policies.insert(version.number, Arc::new(version));
        self.indexes.policy = CurrentPolicy::read(&self.tables);
        self.review_hosts(self.offers().clone().keys().cloned());
    }

    pub(crate) fn put_ssh_check(&mut self, check: SshCheck) {
        let old = self.tables.ssh_checks.get(&check.id).cloned();
        self.indexes.ssh_check(old.as_deref(), Some(&check));
        self.tables.ssh_checks.insert(check.id.clone(), Arc::new(check));
    }

    pub(crate) fn drop_ssh_check(&mut self, id: &str) {
        if let Some(old) = self.tables.ssh_checks.remove(id) {
            self.indexes.ssh_check(Some(&old), None);
        }
    }

    pub(crate) fn put_sign_in(&mut self, sign_in: SignIn) {
        let old = self.tables.sign_ins.get(&sign_in.id).cloned();
        self.indexes.sign_in(old.as_deref(), Some(&sign_in));
        self.tables.sign_ins.insert(sign_in.id.clone(), Arc::new(sign_in));
    }

    pub(crate) fn drop_sign_in(&mut self, id: &str) {
        if let Some(old) = self.tables.sign_ins.remove(id) {
            self.indexes.sign_in(Some(&old), None);
        }
    }

    pub(crate) fn put_text_record(&mut self, record: TextRecord) {
        let key = TextRecord::key(&record.name, &record.value);
        let old = self.tables.text_records.get(&key).cloned();
        self.indexes.text_record(old.as_deref(), Some(&record));
        self.tables.text_records.insert(key, Arc::new(record));
    }

    pub(crate) fn drop_text_record(&mut self, key: &str) {
        if let Some(old) = self.tables.text_records.remove(key) {
            self.indexes.text_record(Some(&old), None);
        }
    }

    /// A known id is never stored twice: `apply_entry` returns its answer instead.
    pub(crate) fn put_request(&mut self, id: RequestId, remembered: StoredAnswer) {
        self.indexes.request(id, &remembered);
        self.tables.requests.insert(id, Arc::new(remembered));
    }

    pub(crate) fn drop_request(&mut self, revision: Revision, id: RequestId) {
        self.indexes.requests_by_revision.remove(&revision);
        self.indexes.pinned_requests.remove(&revision);
        self.tables.requests.remove(&id);
    }
}
