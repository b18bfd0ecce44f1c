//! SSH rules: who may open an SSH session on a node.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
};

use super::{
    admission::Admission,
    bit_set::BitSet,
    classes::{ClassKey, NodeClasses},
    explain::RuleId,
    indexed::{IndexedDocument, IndexedSshRule},
};
use crate::{
    language::{
        document::{self, CheckPeriod, SshUser},
        recorders::RECORDER_PORT,
    },
    tailnet::{PolicyNode, Tailnet},
};

/// An SSH rule of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SshRule {
    /// The addresses of the sources, sorted.
    pub principals: Vec<IpAddr>,
    /// The requested user, or `*` → the local user; `=` means the same name, empty means no access.
    pub users: BTreeMap<String, String>,
    /// Whether the node must ask for approval of each connection.
    pub check: bool,
    pub accept_env: Vec<String>,
    pub recorders: Vec<SocketAddr>,
    /// Whether a session ends when no recorder accepts it.
    pub enforce_recorder: bool,
}

impl SshRule {
    /// Whether the rule is about logins as this local user.
    pub fn allows_login_as(&self, user: &str) -> bool {
        allows_login_as(&self.users, user)
    }
}

/// Builds SSH rules.
pub(crate) struct SshCompiler<'a> {
    pub program: &'a IndexedDocument,
    pub classes: &'a NodeClasses,
    pub of_user: &'a BTreeMap<u64, BitSet>,
    pub tailnet: &'a Tailnet,
}

impl SshCompiler<'_> {
    /// The rules for all nodes of a class. Rules with a check come first, because the first match decides.
    pub fn by_rule(&self, class: usize, admission: &Admission) -> Vec<(RuleId, SshRule)> {
        let (mut rules, mut part) = (Vec::new(), Vec::new());
        for (number, (code, rule)) in self.program.ssh.iter().zip(&self.program.document.ssh).enumerate() {
            if admission.admits(class, RuleId::Ssh(number)) {
                self.rule(class, code, rule, &mut part);
            }
            rules.extend(part.drain(..).map(|rule| (RuleId::Ssh(number), rule)));
        }
        rules.sort_by_key(|(_, rule)| !rule.check);
        rules
    }

    /// Classes that match one of the aliases.
    fn meant(&self, words: &BitSet) -> BitSet {
        if words.is_empty() { BitSet::default() } else { self.matching(|role| role.words.intersects(words)) }
    }

    fn matching(&self, is_meant: impl Fn(&ClassKey) -> bool) -> BitSet {
        let meant = self.classes.list.iter().enumerate().filter(|(_, class)| is_meant(&class.role));
        meant.map(|(number, _)| number).collect()
    }

    fn rule(&self, class: usize, code: &IndexedSshRule, rule: &document::SshRule, rules: &mut Vec<SshRule>) {
        let role = &self.classes.list[class].role;
        let is_target = role.words.intersects(&code.targets);
        if !is_target && !code.own && !code.local_parts {
            return;
        }
        let is_source = |it: &ClassKey| it.words.intersects(&code.sources) && it.meets(code.requirement);
        let user = Some(role.user).filter(|_| !role.tagged);
        let own = user.and_then(|user| self.of_user.get(&user)).into_iter().flat_map(BitSet::iter);
        let own: BitSet = own.filter(|class| is_source(&self.classes.list[*class].role)).collect();
        if code.own && !role.tagged {
            self.rules_of(&own, user, code, rule, rules);
        }
        // With `autogroup:self` alone, each user is a class, and none of them needs the others.
        if !is_target && !code.local_parts {
            return;
        }
        let sources = self.matching(is_source);
        if is_target {
            match code.local_parts {
                true => self.add_rules_by_user(&sources, code, rule, rules),
                false => self.rules_of(&sources, None, code, rule, rules),
            }
        } else if code.local_parts && !code.targets.is_empty() && sources.contains(class) {
            // A source gets the rules that apply to itself elsewhere, as far as they concern its own user.
            match role.tagged {
                true => self.rules_of(&self.tagged(&sources), None, code, rule, rules),
                false => self.rules_of(&own, user, code, rule, rules),
            }
        }
    }

    fn tagged(&self, sources: &BitSet) -> BitSet {
        sources.iter().filter(|class| self.classes.list[*class].role.tagged).collect()
    }

    /// Adds a rule per user, because each user has another local name.
    fn add_rules_by_user(
        &self,
        sources: &BitSet,
        code: &IndexedSshRule,
        rule: &document::SshRule,
        rules: &mut Vec<SshRule>,
    ) {
        for (user, own) in self.of_user {
            self.rules_of(&own.both(sources), Some(*user), code, rule, rules);
        }
        self.rules_of(&self.tagged(sources), None, code, rule, rules);
    }

    /// Adds the rule for these sources, and a second one if users log in with the local part of their mail address.
    fn rules_of(
        &self,
        sources: &BitSet,
        user: Option<u64>,
        code: &IndexedSshRule,
        rule: &document::SshRule,
        rules: &mut Vec<SshRule>,
    ) {
        let principals = self.principals(sources, code);
        if principals.is_empty() {
            return;
        }
        let recorders = self.addresses(&self.meant(&code.recorders));
        let of = |users| SshRule {
            principals: principals.clone(),
            users,
            check: rule.check,
            accept_env: rule.accept_env.clone(),
            recorders: recorders.iter().map(|ip| SocketAddr::new(*ip, RECORDER_PORT)).collect(),
            enforce_recorder: rule.enforce_recorder,
        };
        rules.push(of(shared_users(rule)));
        if let Some(name) = user.and_then(|user| self.local_part(rule, user)) {
            rules.push(of(BTreeMap::from([(name.clone(), name)])));
        }
    }

    fn local_part(&self, rule: &document::SshRule, user: u64) -> Option<String> {
        local_part(rule, &self.tailnet.users.get(&user)?.email)
    }

    /// `autogroup:tagged` stands for every tag: a node is listed once for each of its tags, as the hosted control plane
    /// does it.
    fn principals(&self, classes: &BitSet, code: &IndexedSshRule) -> Vec<IpAddr> {
        let times = |node: &PolicyNode| if code.from_tagged && node.is_tagged() { node.tags.len() } else { 1 };
        let repeated = self.nodes(classes).flat_map(|node| std::iter::repeat_n(node, times(node)));
        let mut addresses: Vec<IpAddr> = repeated.flat_map(PolicyNode::addresses).collect();
        addresses.sort_unstable();
        addresses
    }

    fn addresses(&self, classes: &BitSet) -> Vec<IpAddr> {
        let mut addresses: Vec<IpAddr> = self.nodes(classes).flat_map(PolicyNode::addresses).collect();
        addresses.sort_unstable();
        addresses
    }

    fn nodes(&self, classes: &BitSet) -> impl Iterator<Item = &PolicyNode> {
        let members = classes.iter().flat_map(|class| self.classes.list[class].members.iter());
        members.filter_map(|member| self.tailnet.nodes.get(member)).map(|node| &**node)
    }
}

/// The local users that all sources of a rule may log in as.
pub(crate) fn shared_users(rule: &document::SshRule) -> BTreeMap<String, String> {
    let mut users = BTreeMap::from([("root".to_owned(), String::new())]);
    for user in &rule.users {
        match user {
            SshUser::Name(name) => _ = users.insert(name.clone(), name.clone()),
            SshUser::NonRoot => _ = users.insert("*".to_owned(), "=".to_owned()),
            SshUser::LocalPart(_) => {}
        }
    }
    users
}

/// The local user that belongs to a mail address.
pub(crate) fn local_part(rule: &document::SshRule, email: &str) -> Option<String> {
    let (name, domain) = email.split_once('@').filter(|(name, _)| !name.is_empty())?;
    let is_meant = |user: &SshUser| matches!(user, SshUser::LocalPart(meant) if meant.eq_ignore_ascii_case(domain));
    rule.users.iter().any(is_meant).then(|| name.to_owned())
}

/// Whether a map of users allows a login as `user`.
pub(crate) fn allows_login_as(users: &BTreeMap<String, String>, user: &str) -> bool {
    match users.get(user).or_else(|| users.get("*")) {
        Some(local) => !local.is_empty(),
        None => false,
    }
}

/// The shortest period of the checks that allow `source` to log in to `target` as `user`; `None` without such a check.
pub(crate) fn check_period(shells: &SshCompiler, source: u64, target: u64, user: &str) -> Option<CheckPeriod> {
    let source_class = shells.classes.of(source)? as usize;
    let target_class = shells.classes.of(target)? as usize;
    let (from, to) = (&shells.classes.list[source_class].role, &shells.classes.list[target_class].role);
    let email = shells.tailnet.nodes.get(&source)?.user.and_then(|user| shells.tailnet.users.get(&user));
    for (code, rule) in shells.program.ssh.iter().zip(&shells.program.document.ssh).filter(|(_, rule)| rule.check) {
        let same_user = !from.tagged && !to.tagged && from.user == to.user;
        let applies = from.words.intersects(&code.sources)
            && from.meets(code.requirement)
            && (to.words.intersects(&code.targets) || (code.own && same_user));
        let as_self = email.filter(|_| !from.tagged).and_then(|user| local_part(rule, &user.email));
        if applies && (as_self.as_deref() == Some(user) || allows_login_as(&shared_users(rule), user)) {
            return Some(rule.check_period);
        }
    }
    None
}
