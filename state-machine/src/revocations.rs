//! What was revoked between two states, and the commands that revoke it again after a restore of the earlier one.
//!
//! The commands only take access away: what the later state grants may be the reason for the restore. The exception is a
//! policy that does both, which cannot be split.

mod nodes;
mod settings;
mod users;

use crate::{ApplyContext, Command, State, model::*};

/// Each kind is kept or undone as a whole, because the restore may be meant to undo the deletion of nodes, for example.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RevocationKind {
    /// First, because it decides what the others mean.
    Policy,
    Settings,
    ApiKeys,
    PreAuthKeys,
    Users,
    Nodes,
    Services,
    Webhooks,
    RelayHosts,
}

impl RevocationKind {
    /// One of its objects.
    pub fn noun(self) -> &'static str {
        match self {
            RevocationKind::Policy => "policy",
            RevocationKind::Settings => "setting",
            RevocationKind::ApiKeys => "API key",
            RevocationKind::PreAuthKeys => "pre-auth key",
            RevocationKind::Users => "user",
            RevocationKind::Nodes => "node",
            RevocationKind::Services => "service",
            RevocationKind::Webhooks => "webhook",
            RevocationKind::RelayHosts => "relay host",
        }
    }
}

/// One loss of access.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Revocation {
    pub kind: RevocationKind,
    /// Such as `user alice was suspended`.
    pub text: String,
    /// The first of them that the earlier state accepts repeats it; later ones take more away.
    commands: Vec<Command>,
}

/// How to restore an earlier state without undoing revocations.
pub struct KeptRevocations {
    /// To be applied to `state`, in this order.
    pub commands: Vec<Command>,
    pub state: State,
    /// Those that the earlier state cannot express.
    pub failed: Vec<Revocation>,
}

type Found = Vec<(&'static str, Vec<Command>)>;

/// A repeated revocation can uncover another: a deleted attribute makes a node meet a posture.
const ROUNDS_MAX: usize = 4;

impl State {
    /// Ordered by kind.
    pub fn revocations_in(&self, later: &State) -> Vec<Revocation> {
        let mut all = Vec::new();
        let mut add = |kind: RevocationKind, name: &str, found: Found| {
            let text = |event| format!("{} {name} {event}", kind.noun());
            all.extend(found.into_iter().map(|(event, commands)| Revocation { kind, text: text(event), commands }));
        };
        if let Some(version) = later.policy().filter(|_| settings::policy_may_be_narrower(self, later)) {
            let command = Command::SetPolicy { text: version.text.clone(), author: version.author.clone() };
            let event = "may allow less (if repeated, it is used with all that it allows)";
            add(RevocationKind::Policy, &format!("version {}", version.number), vec![(event, vec![command])]);
        }
        let (settings, names) = settings::narrowed(self.settings(), later.settings());
        for name in names {
            let command = Command::ApplySettings { settings: settings.clone() };
            add(RevocationKind::Settings, name, vec![("was restricted", vec![command])]);
        }
        let may_enable_lock = |state: &State| state.is_lock_allowed() && state.lock().is_none();
        if may_enable_lock(self) && !may_enable_lock(later) {
            let event =
                if later.lock().is_some() { "was enabled (if repeated, it is disallowed)" } else { "was disallowed" };
            let found = vec![(event, vec![Command::AllowLock { allowed: false }])];
            add(RevocationKind::Settings, "tailnet lock", found);
        }
        let now = self.now().max(later.now());
        for key in self.api_keys().values().filter(|key| !key.is_expired(now)) {
            add(RevocationKind::ApiKeys, &key.prefix, users::of_api_key(key, later));
        }
        for key in self.pre_auth_keys().values().filter(|key| key.is_usable(now)) {
            add(RevocationKind::PreAuthKeys, &key.prefix, users::of_pre_auth_key(key, later));
        }
        for user in self.users().values() {
            add(RevocationKind::Users, &user.name, users::of_user(self, user, later));
        }
        for node in self.nodes().values() {
            add(RevocationKind::Nodes, &node.given_name, nodes::of_node(self, node, later));
        }
        for service in self.services().values() {
            add(RevocationKind::Services, &service.name, nodes::of_service(service, later));
        }
        for id in self.webhooks().keys().filter(|id| !later.webhooks().contains_key(*id)) {
            add(RevocationKind::Webhooks, id, vec![("was deleted", vec![Command::DeleteWebhook { id: id.clone() }])]);
        }
        for (name, host) in self.relay_hosts().iter().filter(|(_, host)| host.joined.is_some()) {
            if later.relay_hosts().get(name).is_none_or(|now| now.region_id != host.region_id) {
                let found = vec![("was deleted", vec![Command::DeleteRelayHost { name: name.clone() }])];
                add(RevocationKind::RelayHosts, name, found);
            }
        }
        all
    }

    /// `now`: the time at which the commands will be applied.
    pub fn keep_revocations(
        &self,
        later: &State,
        is_kept: impl Fn(RevocationKind) -> bool,
        now: Timestamp,
    ) -> KeptRevocations {
        let open =
            |state: &State| Vec::from_iter(state.revocations_in(later).into_iter().filter(|it| is_kept(it.kind)));
        let mut state = self.clone();
        if open(self).iter().any(|it| it.kind == RevocationKind::Policy) {
            state.adopt_policy_of(later);
        }
        let (mut draft, mut commands) = (state.clone(), Vec::new());
        let stamp = ApplyContext { at: now, revision: self.revision() };
        for _ in 0..ROUNDS_MAX {
            for revocation in open(&draft) {
                let mut candidates = revocation.commands.into_iter();
                let applied = candidates.find_map(|it| Some((draft.apply(stamp, it.clone()).ok()?, it)));
                commands.extend(applied.filter(|(outcome, _)| *outcome != crate::Outcome::Unchanged).map(|it| it.1));
            }
        }
        KeptRevocations { failed: open(&draft), commands, state }
    }

    /// The later policy's own tests may name users and nodes that this state lacks, and then no command can set it.
    fn adopt_policy_of(&mut self, later: &State) {
        let Some(version) = later.policy() else { return };
        let command = Command::SetPolicy { text: version.text.clone(), author: version.author.clone() };
        if self.preview(command).is_err() && ::policy::Policy::parse_as(self.policy_edition(), &version.text).is_ok() {
            self.store_policy(version.text.clone(), version.author.clone());
        }
    }

    /// Prepares the restore of this state. The ids and addresses that `later` has given out are not given out again
    /// soon: their clients still use them, and rules may name them. What was in progress and has ended does not resume.
    pub fn avoid_reuse_from(&mut self, later: &State) {
        let pair = |node: &Node| ((node.ipv4, node.ipv6), node.ephemeral);
        let of_services = later.services().values().map(|service| ((service.ipv4, service.ipv6), false));
        for ((ipv4, ipv6), ephemeral) in later.nodes().values().map(|node| pair(node)).chain(of_services) {
            let ipv4 = ipv4.filter(|address| self.address_owner((*address).into()).is_none());
            let ipv6 = ipv6.filter(|address| self.address_owner((*address).into()).is_none());
            self.record_freed((ipv4, ipv6), (None, None), ephemeral);
        }
        let has_same_prefixes = (self.settings().prefix_v4, self.settings().prefix_v6)
            == (later.settings().prefix_v4, later.settings().prefix_v6);
        let (own, theirs) = (self.cluster_mut(), &later.tables.cluster);
        own.last_user = own.last_user.max(theirs.last_user);
        own.last_node = own.last_node.max(theirs.last_node);
        own.last_pre_auth_key = own.last_pre_auth_key.max(theirs.last_pre_auth_key);
        own.last_api_key = own.last_api_key.max(theirs.last_api_key);
        if has_same_prefixes {
            (own.last_ipv4, own.last_ipv6) = (theirs.last_ipv4, theirs.last_ipv6);
        }
        for id in self.ssh_checks().clone().keys().filter(|id| later.ssh_check(id).is_none()) {
            self.drop_ssh_check(id);
        }
        for id in self.sign_ins().clone().keys() {
            self.drop_sign_in(id);
        }
        for (id, _) in self.logins().clone().iter().filter(|(id, login)| later.login(id) != Some(login)) {
            self.drop_login(id);
        }
        let is_purged = |id: &&NodeId| later.node(**id).is_none() && !later.deleted_nodes().contains_key(*id);
        for id in self.deleted_nodes().clone().keys().filter(is_purged) {
            self.drop_deleted_node(*id);
        }
    }
}
