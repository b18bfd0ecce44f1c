//! Indexes over the tables. They are never stored.
//!
//! Each function gets a row before and after a change and updates only the entries that differ, so an update costs
//! O(log n) per change.

use std::{
    collections::BTreeSet,
    net::{Ipv4Addr, Ipv6Addr},
    sync::Arc,
};

use imbl::OrdMap;
use ipnet::IpNet;
use tailcfg::{MachineKey, NodeKey};

use crate::{
    allocate,
    deadlines::{self, ScheduledEvent},
    free_ranges::FreeRanges,
    model::*,
    policy_input, primaries,
    state::{StoredAnswer, Tables},
};

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Indexes {
    pub online_count: u64,
    pub users_by_name: OrdMap<String, UserId>,
    /// By [`User::name_keys`].
    pub users_by_name_key: OrdMap<(String, UserId), ()>,
    /// Only for non-empty provider ids.
    pub users_by_provider_id: OrdMap<(String, UserId), ()>,
    /// Users with ranges of their own.
    pub users_with_ranges: OrdMap<UserId, ()>,
    pub nodes_by_key: OrdMap<NodeKey, NodeId>,
    pub nodes_by_machine: OrdMap<(MachineKey, NodeId), ()>,
    pub nodes_by_user: OrdMap<(UserId, NodeId), ()>,
    pub nodes_by_name: OrdMap<String, NodeId>,
    pub owners_by_ipv4: OrdMap<Ipv4Addr, AddressOwner>,
    pub owners_by_ipv6: OrdMap<Ipv6Addr, AddressOwner>,
    /// Pre-auth key → nodes registered with it.
    pub nodes_by_pre_auth_key: OrdMap<(PreAuthKeyId, NodeId), ()>,
    pub free_ipv4: FreeRanges,
    pub free_ipv6: FreeRanges,
    /// Route → nodes that could serve it: advertised and approved.
    pub routes: OrdMap<(IpNet, NodeId), ()>,
    pub sessions: OrdMap<(MemberId, NodeId), ()>,
    pub pre_auth_keys_by_prefix: OrdMap<String, PreAuthKeyId>,
    pub pre_auth_keys_by_user: OrdMap<(UserId, PreAuthKeyId), ()>,
    pub api_keys_by_prefix: OrdMap<String, ApiKeyId>,
    /// Waiting logins.
    pub logins_by_keys: OrdMap<(MachineKey, NodeKey), LoginId>,
    pub logins_by_age: OrdMap<(Timestamp, LoginId), ()>,
    /// Without the pinned ones.
    pub requests_by_revision: OrdMap<Revision, RequestId>,
    pub pinned_requests: OrdMap<Revision, RequestId>,
    pub lasting_audit: AuditIndex,
    pub routine_audit: AuditIndex,
    /// The second has those of ephemeral nodes.
    pub freed_by_age: [imbl::OrdSet<(Revision, IpNet)>; 2],
    pub spent_keys: OrdMap<(Timestamp, PreAuthKeyId), ()>,
    pub ssh_checks_by_pair: OrdMap<(NodeId, NodeId, String), ()>,
    /// By the keys of their rows.
    pub text_records_by_node: OrdMap<(NodeId, String), ()>,
    pub sign_ins_by_age: OrdMap<(Timestamp, String), ()>,
    pub sign_ins_by_subject: OrdMap<(SignInSubject, Timestamp, String), ()>,
    pub policy: CurrentPolicy,
    pub lock: Option<Arc<tailnet_lock::Chain>>,
    pub service_names: OrdMap<ServiceId, String>,
    /// What the policy compiler reads of the services.
    pub policy_services: OrdMap<String, Arc<policy::PolicyService>>,
    /// Service, which need not be defined → nodes that offer it.
    pub offers: OrdMap<(String, NodeId), ()>,
    /// Node → services of which it is a host (`hosts.rs`).
    pub hosts: OrdMap<(NodeId, String), ()>,
    /// Service, whether the host is unresponsive, host → its region.
    pub eligible_hosts: OrdMap<(String, bool, NodeId), u32>,
    /// The nodes that are online, by [`Affinity::since`].
    pub arrivals: OrdMap<(Revision, NodeId), ()>,
    /// Nodes that advertise themselves as app connectors and may serve.
    pub connectors: OrdMap<NodeId, ()>,
    /// The deadlines for [`Command::Elapse`](crate::Command::Elapse), in order.
    pub deadlines: OrdMap<(Timestamp, ScheduledEvent), ()>,
    /// Node keys that have not expired, by expiry.
    pub expiries: OrdMap<(Timestamp, NodeId), ()>,
    /// Node keys that have expired.
    pub expired: OrdMap<NodeId, Timestamp>,
}

impl Indexes {
    /// Builds all indexes from the tables.
    pub fn build(tables: &Tables) -> Indexes {
        let mut indexes = Indexes::default();
        indexes.prefixes(&Settings { prefix_v4: None, prefix_v6: None, ..Settings::default() }, tables);
        for user in tables.users.values() {
            indexes.user(None, Some(user));
        }
        for node in tables.nodes.values() {
            indexes.node(None, Some(node), tables.clock.now);
        }
        for (id, presence) in &tables.presences {
            indexes.presence(*id, None, Some(presence));
        }
        for key in tables.pre_auth_keys.values() {
            indexes.pre_auth_key(None, Some(key));
        }
        for key in tables.api_keys.values() {
            indexes.api_key(None, Some(key));
        }
        for login in tables.logins.values() {
            indexes.login(None, Some(login));
        }
        for check in tables.ssh_checks.values() {
            indexes.ssh_check(None, Some(check));
        }
        for sign_in in tables.sign_ins.values() {
            indexes.sign_in(None, Some(sign_in));
        }
        for record in tables.text_records.values() {
            indexes.text_record(None, Some(record));
        }
        tables.audit.values().for_each(|row| indexes.audit_of(row).add(row));
        for (address, freed) in &tables.freed_addresses {
            indexes.freed_by_age[usize::from(freed.ephemeral)].insert((freed.at, *address));
        }
        indexes.policy = CurrentPolicy::read(tables);
        indexes.lock = tailnet_lock::Chain::from_verified(tables.lock_updates.values()).ok().map(Arc::new);
        for token in tables.join_tokens.values() {
            indexes.join_token(None, Some(token));
        }
        indexes.deadlines.extend(tables.deleted_nodes.values().map(|row| (deadlines::deleted_node_deadline(row), ())));
        let outages = tables.node_outages.iter().filter_map(|(id, row)| deadlines::long_outage_deadline(*id, row));
        indexes.deadlines.extend(outages.map(|due| (due, ())));
        for (id, remembered) in &tables.requests {
            indexes.request(*id, remembered);
        }
        for id in tables.nodes.keys() {
            indexes.node_deadlines([None, None], deadlines::node_deadline(tables, *id));
        }
        for service in tables.services.values() {
            indexes.service(None, Some(service));
        }
        for (service, node) in indexes.offers.clone().keys() {
            indexes.host(tables, service, *node);
        }
        indexes
    }

    /// After a change of the prefixes the free addresses are computed again; that is rare.
    pub fn prefixes(&mut self, old: &Settings, tables: &Tables) {
        let new = &tables.settings;
        if old.prefix_v4 != new.prefix_v4 {
            self.free_ipv4 = new.prefix_v4.map(allocate::free_in_v4).unwrap_or_default();
            self.owners_by_ipv4.keys().for_each(|address| self.free_ipv4.take(address.to_bits().into()));
        }
        if old.prefix_v6 != new.prefix_v6 {
            self.free_ipv6 = new.prefix_v6.map(allocate::free_in_v6).unwrap_or_default();
            self.owners_by_ipv6.keys().for_each(|address| self.free_ipv6.take(address.to_bits()));
        }
    }

    pub fn user(&mut self, old: Option<&User>, new: Option<&User>) {
        let name = |user: &User| (user.name.clone(), user.id);
        replace(&mut self.users_by_name, old.map(name), new.map(name));
        if let Some(user) = old {
            user.name_keys().into_iter().for_each(|key| _ = self.users_by_name_key.remove(&(key, user.id)));
        }
        if let Some(user) = new {
            self.users_by_name_key.extend(user.name_keys().into_iter().map(|key| ((key, user.id), ())));
        }
        let person = |user: &User| (!user.provider_id.is_empty()).then(|| ((user.provider_id.clone(), user.id), ()));
        replace(&mut self.users_by_provider_id, old.and_then(person), new.and_then(person));
        let ranges = |user: &User| (!user.ranges.is_empty()).then_some((user.id, ()));
        replace(&mut self.users_with_ranges, old.and_then(ranges), new.and_then(ranges));
    }

    pub fn node(&mut self, old: Option<&Node>, new: Option<&Node>, now: Timestamp) {
        let key = |node: &Node| (node.node_key, node.id);
        replace(&mut self.nodes_by_key, old.map(key), new.map(key));
        let machine = |node: &Node| ((node.machine_key, node.id), ());
        replace(&mut self.nodes_by_machine, old.map(machine), new.map(machine));
        let user = |node: &Node| node.user.map(|user| ((user, node.id), ()));
        replace(&mut self.nodes_by_user, old.and_then(user), new.and_then(user));
        let made_with = |node: &Node| node.pre_auth_key.map(|key| ((key, node.id), ()));
        replace(&mut self.nodes_by_pre_auth_key, old.and_then(made_with), new.and_then(made_with));

        if old.map(|node| &node.given_name) != new.map(|node| &node.given_name) {
            let name = |node: &Node| (node.given_name.clone(), node.id);
            replace(&mut self.nodes_by_name, old.map(name), new.map(name));
        }

        let id = old.or(new).expect("a change has a before or an after").id;
        let pair = |node: Option<&Node>| node.map_or((None, None), |node| (node.ipv4, node.ipv6));
        self.addresses(AddressOwner::Node(id), pair(old), pair(new));
        self.node_roles(id, old, new);

        let none = BTreeSet::new();
        let before = old.map_or_else(|| none.clone(), primaries::subnet_routes);
        let after = new.map_or_else(|| none.clone(), primaries::subnet_routes);
        if before != after {
            before.difference(&after).for_each(|route| _ = self.routes.remove(&(*route, id)));
            after.difference(&before).for_each(|route| _ = self.routes.insert((*route, id), ()));
        }

        let expiry = |node: &Node| node.expiry.map(|expiry| (expiry, node.id));
        if old.and_then(expiry) != new.and_then(expiry) {
            if let Some((at, id)) = old.and_then(expiry) {
                self.expiries.remove(&(at, id));
                self.expired.remove(&id);
            }
            match new.and_then(expiry) {
                Some((at, id)) if at <= now => _ = self.expired.insert(id, at),
                Some((at, id)) => _ = self.expiries.insert((at, id), ()),
                None => {}
            }
        }
    }

    /// The only place where an address gets or loses its owner.
    fn addresses(&mut self, owner: AddressOwner, old: AddressPair, new: AddressPair) {
        if old.0 != new.0 {
            replace(&mut self.owners_by_ipv4, old.0.zip(Some(owner)), new.0.zip(Some(owner)));
            old.0.into_iter().for_each(|address| self.free_ipv4.give_back(address.to_bits().into()));
            new.0.into_iter().for_each(|address| self.free_ipv4.take(address.to_bits().into()));
        }
        if old.1 != new.1 {
            replace(&mut self.owners_by_ipv6, old.1.zip(Some(owner)), new.1.zip(Some(owner)));
            old.1.into_iter().for_each(|address| self.free_ipv6.give_back(address.to_bits()));
            new.1.into_iter().for_each(|address| self.free_ipv6.take(address.to_bits()));
        }
    }

    /// The indexes of offers, attributes and connectors.
    fn node_roles(&mut self, id: NodeId, old: Option<&Node>, new: Option<&Node>) {
        let only_in = |one: Option<&Node>, other: Option<&Node>| {
            let names = one.into_iter().flat_map(|node| node.offered.services.keys());
            let names = names.filter(|name| other.is_none_or(|other| !other.offered.services.contains_key(*name)));
            names.map(|name| (name.clone(), id)).collect::<Vec<_>>()
        };
        only_in(old, new).iter().for_each(|offer| _ = self.offers.remove(offer));
        only_in(new, old).into_iter().for_each(|offer| _ = self.offers.insert(offer, ()));

        let due = |node: &Node| deadlines::attribute_deadline(node).map(|due| (due, ()));
        replace(&mut self.deadlines, old.and_then(due), new.and_then(due));

        let inputs = |node: &Node| (node.hostinfo.raw.clone(), node.may_serve());
        if old.map(inputs) != new.map(inputs) {
            let was = self.connectors.contains_key(&id);
            let is = new.is_some_and(|node| node.may_serve() && node.hostinfo.is_app_connector());
            replace(&mut self.connectors, was.then_some((id, ())), is.then_some((id, ())));
        }
    }

    pub fn service(&mut self, old: Option<&Service>, new: Option<&Service>) {
        let id = old.or(new).expect("a change has a before or an after").id;
        let pair = |service: Option<&Service>| service.map_or((None, None), |service| (service.ipv4, service.ipv6));
        self.addresses(AddressOwner::Service(id), pair(old), pair(new));
        let name = |service: &Service| (id, service.name.clone());
        replace(&mut self.service_names, old.map(name), new.map(name));
        let for_policy = |service: &Service| (service.name.clone(), Arc::new(policy_input::service(service)));
        replace(&mut self.policy_services, old.map(for_policy), new.map(for_policy));
    }

    pub fn presence(&mut self, id: NodeId, old: Option<&Presence>, new: Option<&Presence>) {
        let session = |presence: &Presence| presence.session.map(|session| ((session.member, id), ()));
        replace(&mut self.sessions, old.and_then(session), new.and_then(session));
        let arrival = |presence: &Presence| presence.affinity.map(|affinity| ((affinity.since, id), ()));
        replace(&mut self.arrivals, old.and_then(arrival), new.and_then(arrival));
        let [was, is] = [old, new].map(|presence| u64::from(presence.is_some_and(|presence| presence.online)));
        self.online_count = (self.online_count + is).saturating_sub(was);
    }

    pub fn node_deadlines(
        &mut self,
        old: [Option<(Timestamp, ScheduledEvent)>; 2],
        new: [Option<(Timestamp, ScheduledEvent)>; 2],
    ) {
        for (old, new) in old.into_iter().zip(new) {
            replace(&mut self.deadlines, old.map(|due| (due, ())), new.map(|due| (due, ())));
        }
    }

    pub fn pre_auth_key(&mut self, old: Option<&PreAuthKey>, new: Option<&PreAuthKey>) {
        let prefix = |key: &PreAuthKey| (key.prefix.clone(), key.id);
        replace(&mut self.pre_auth_keys_by_prefix, old.map(prefix), new.map(prefix));
        let user = |key: &PreAuthKey| key.user.map(|user| ((user, key.id), ()));
        replace(&mut self.pre_auth_keys_by_user, old.and_then(user), new.and_then(user));
        let spent = |key: &PreAuthKey| key.spent_at.filter(|_| key.removable).map(|at| ((at, key.id), ()));
        replace(&mut self.spent_keys, old.and_then(spent), new.and_then(spent));
        let due = |key: &PreAuthKey| deadlines::spent_key_deadline(key).map(|due| (due, ()));
        replace(&mut self.deadlines, old.and_then(due), new.and_then(due));
    }

    pub fn api_key(&mut self, old: Option<&ApiKey>, new: Option<&ApiKey>) {
        let prefix = |key: &ApiKey| (key.prefix.clone(), key.id);
        replace(&mut self.api_keys_by_prefix, old.map(prefix), new.map(prefix));
    }

    pub fn login(&mut self, old: Option<&Login>, new: Option<&Login>) {
        let keys = |login: &Login| match login.result {
            LoginResult::Waiting => Some(((login.machine_key, login.node_key), login.id.clone())),
            _ => None,
        };
        replace(&mut self.logins_by_keys, old.and_then(keys), new.and_then(keys));
        let age = |login: &Login| ((login.created_at, login.id.clone()), ());
        replace(&mut self.logins_by_age, old.map(age), new.map(age));
        let due = |login: &Login| ((login.expires_at, ScheduledEvent::Login(login.id.clone())), ());
        replace(&mut self.deadlines, old.map(due), new.map(due));
    }

    pub fn ssh_check(&mut self, old: Option<&SshCheck>, new: Option<&SshCheck>) {
        let pair = |check: &SshCheck| ((check.source, check.target, check.id.clone()), ());
        replace(&mut self.ssh_checks_by_pair, old.map(pair), new.map(pair));
        let due = |check: &SshCheck| ((check.expires_at, ScheduledEvent::SshCheck(check.id.clone())), ());
        replace(&mut self.deadlines, old.map(due), new.map(due));
    }

    pub fn sign_in(&mut self, old: Option<&SignIn>, new: Option<&SignIn>) {
        let age = |row: &SignIn| ((row.created_at, row.id.clone()), ());
        replace(&mut self.sign_ins_by_age, old.map(age), new.map(age));
        let subject = |row: &SignIn| ((row.subject.clone(), row.created_at, row.id.clone()), ());
        replace(&mut self.sign_ins_by_subject, old.map(subject), new.map(subject));
        let due = |row: &SignIn| ((row.expires_at, ScheduledEvent::SignIn(row.id.clone())), ());
        replace(&mut self.deadlines, old.map(due), new.map(due));
    }

    pub fn text_record(&mut self, old: Option<&TextRecord>, new: Option<&TextRecord>) {
        let node = |record: &TextRecord| ((record.node, TextRecord::key(&record.name, &record.value)), ());
        replace(&mut self.text_records_by_node, old.map(node), new.map(node));
        let due = |record: &TextRecord| (deadlines::text_record_deadline(record), ());
        replace(&mut self.deadlines, old.map(due), new.map(due));
    }

    pub fn join_token(&mut self, old: Option<&JoinToken>, new: Option<&JoinToken>) {
        let due = |token: &JoinToken| (deadlines::join_token_deadline(token), ());
        replace(&mut self.deadlines, old.map(due), new.map(due));
    }

    pub fn audit_of(&mut self, row: &AuditRow) -> &mut AuditIndex {
        if row.routine { &mut self.routine_audit } else { &mut self.lasting_audit }
    }

    pub fn request(&mut self, id: RequestId, remembered: &StoredAnswer) {
        let index = if remembered.is_pinned() { &mut self.pinned_requests } else { &mut self.requests_by_revision };
        index.insert(remembered.revision, id);
    }
}

/// The audit entries of one kind, and their size.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct AuditIndex {
    pub numbers: imbl::OrdSet<u64>,
    pub bytes: u64,
    by_source: OrdMap<AuditSource, SourceEntries>,
    /// By [`SourceEntries::weight`].
    sources: imbl::OrdSet<(u64, AuditSource)>,
}

#[derive(Clone, Debug, Default, PartialEq)]
struct SourceEntries {
    numbers: imbl::OrdSet<u64>,
    /// The share of the log that they take, in entries of the usual size.
    weight: u64,
}

impl AuditIndex {
    /// What the limit of routine entries allows for each.
    pub const BYTES_PER_ROW: u64 = 2_048;

    pub fn add(&mut self, row: &AuditRow) {
        self.numbers.insert(row.number);
        self.bytes += row.text.len() as u64;
        self.change_source(row, |entries, weight| {
            entries.numbers.insert(row.number);
            entries.weight += weight;
        });
    }

    pub fn remove(&mut self, row: &AuditRow) {
        self.numbers.remove(&row.number);
        self.bytes -= row.text.len() as u64;
        self.change_source(row, |entries, weight| {
            entries.numbers.remove(&row.number);
            entries.weight -= weight;
        });
    }

    /// The weight and the entries of the source that has the most.
    pub fn largest_source(&self) -> Option<(u64, &imbl::OrdSet<u64>)> {
        self.sources.get_max().map(|(weight, source)| (*weight, &self.by_source[source].numbers))
    }

    fn change_source(&mut self, row: &AuditRow, change: impl FnOnce(&mut SourceEntries, u64)) {
        let Some(source) = row.source else { return };
        let mut entries = self.by_source.remove(&source).unwrap_or_default();
        self.sources.remove(&(entries.weight, source));
        change(&mut entries, (row.text.len() as u64).div_ceil(AuditIndex::BYTES_PER_ROW));
        if !entries.numbers.is_empty() {
            self.sources.insert((entries.weight, source));
            self.by_source.insert(source, entries);
        }
    }
}

pub(crate) type AddressPair = (Option<Ipv4Addr>, Option<Ipv6Addr>);

/// The parsed current policy. Equal if the texts are equal.
#[derive(Clone, Debug, Default)]
pub(crate) struct CurrentPolicy(Option<policy::Policy>);

impl CurrentPolicy {
    pub fn read(tables: &Tables) -> CurrentPolicy {
        let newest = tables.policies.get_max().map(|(_, version)| version);
        CurrentPolicy(newest.and_then(|version| policy::Policy::parse_stored(&version.text).ok()))
    }

    pub fn get(&self) -> Option<&policy::Policy> {
        self.0.as_ref()
    }
}

impl PartialEq for CurrentPolicy {
    fn eq(&self, other: &CurrentPolicy) -> bool {
        self.0.as_ref().map(policy::Policy::text) == other.0.as_ref().map(policy::Policy::text)
    }
}

/// Moves one entry, if it changed.
fn replace<K: Ord + Clone, V: Clone + PartialEq>(map: &mut OrdMap<K, V>, old: Option<(K, V)>, new: Option<(K, V)>) {
    if old == new {
        return;
    }
    if let Some((key, value)) = old
        && map.get(&key) == Some(&value)
    {
        map.remove(&key);
    }
    if let Some((key, value)) = new {
        map.insert(key, value);
    }
}
