//! A parsed policy: all names are resolved, all rules are in their sections.

use std::{collections::BTreeMap, sync::Arc};

use ipnet::IpNet;
use serde_json::Value;

use super::{
    alias::{Alias, DefinedNames},
    ports::PolicyPorts,
    references::Reference,
};
use crate::{
    app_connector::ConnectorApp, attribute_effects::Requirement, compile::bit_set::BitSet, edition::PolicyEdition,
    posture_attributes::PostureAttributes, prefixes::Prefixes, tailnet::PolicyNode,
};

/// All sections.
#[derive(Clone, Debug, Default)]
pub(crate) struct Document {
    /// The edition with which the text was read; its tests use the same.
    pub edition: PolicyEdition,
    pub names: DefinedNames,
    /// Grants, then ACLs: the order of the rules in packet filters.
    pub rules: Vec<Rule>,
    /// Whether there is an `acls` or `grants` section at all; without one everything is allowed.
    pub restricts: bool,
    pub ssh: Vec<SshRule>,
    pub node_attributes: Vec<NodeAttributes>,
    /// `randomizeClientPort`.
    pub randomize_client_port: bool,
    /// `disableIPv4`.
    pub disable_ipv4: bool,
    pub approvers: Vec<(IpNet, Vec<Alias>)>,
    pub exit_approvers: Vec<Alias>,
    /// The name or a tag of a service → the tags of its hosts.
    pub service_approvers: BTreeMap<String, Vec<Alias>>,
    /// The byte position of `autoApprovers.services` in an edition that does not read it.
    pub ignored_service_approvers: Option<u32>,
    /// The apps of app connectors, in the order of the text.
    pub apps: Vec<ConnectorApp>,
    pub tests: Vec<Test>,
    pub ssh_tests: Vec<SshTest>,
    /// In the order of the sections.
    pub mentions: Vec<Reference>,
    pub requirements: Vec<RequiringEntry>,
    /// Harmful attributes that an older edition accepted, with their byte positions. No node gets them.
    pub withheld: Vec<(u32, String)>,
}

impl Document {
    /// The addresses and prefixes in the sources and destinations of rules; each set once.
    pub fn sets_in_rules(&self) -> impl Iterator<Item = &Prefixes> {
        let sets = self.rules.iter().flat_map(Rule::aliases).filter_map(|alias| match alias {
            Alias::Nets(set) => Some((&set.name, &set.nets)),
            _ => None,
        });
        BTreeMap::from_iter(sets).into_values()
    }

    /// Whether the node is a connector of any app.
    pub fn is_connector(&self, node: &PolicyNode) -> bool {
        node.app_connector && self.apps.iter().any(|app| app.has_connector(node))
    }
}

/// An entry that has an effect only with certain settings.
#[derive(Clone, Debug)]
pub(crate) struct RequiringEntry {
    /// Byte position.
    pub at: u32,
    /// As warnings name it.
    pub name: String,
    pub requirement: Requirement,
}

/// An ACL or a grant.
#[derive(Clone, Debug)]
pub(crate) struct Rule {
    /// Byte position.
    pub at: u32,
    pub section: Section,
    /// Index in its section.
    pub index: usize,
    pub sources: Vec<Alias>,
    pub targets: Vec<Target>,
    /// The allowed traffic; a grant may have several protocols.
    pub traffic: Vec<Traffic>,
    /// Capability → values.
    pub app: Arc<BTreeMap<String, Vec<Value>>>,
    /// Tags of the routers that must be used; empty: any.
    pub via: Vec<String>,
    /// A source must meet one of them; empty: no condition. The default is already applied.
    pub postures: BitSet,
}

impl Rule {
    /// Its sources and destinations.
    pub fn aliases(&self) -> impl Iterator<Item = &Alias> {
        self.sources.iter().chain(self.targets.iter().map(|target| &target.alias))
    }
}

/// The section of a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Section {
    Grants,
    Acls,
}

#[derive(Clone, Debug)]
pub(crate) struct Target {
    pub alias: Alias,
    /// Only for ACLs; the ports of a grant are in [`Rule::traffic`].
    pub ports: Vec<PolicyPorts>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Traffic {
    /// `None` is the default set.
    pub protocol: Option<u8>,
    /// Only for grants.
    pub ports: Vec<PolicyPorts>,
}

#[derive(Clone, Debug)]
pub(crate) struct SshRule {
    pub at: u32,
    pub check: bool,
    pub check_period: CheckPeriod,
    pub sources: Vec<Alias>,
    pub targets: Vec<Alias>,
    pub users: Vec<SshUser>,
    pub accept_env: Vec<String>,
    /// Tags of session recorders.
    pub recorders: Vec<String>,
    pub enforce_recorder: bool,
    /// As in [`Rule::postures`].
    pub postures: BitSet,
}

/// How long an approval is valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckPeriod {
    /// Every connection is checked.
    Always,
    Secs(u64),
}

impl Default for CheckPeriod {
    /// Twelve hours: Tailscale's documentation of `checkPeriod`.
    fn default() -> CheckPeriod {
        CheckPeriod::Secs(12 * 3600)
    }
}

/// The local user of an SSH session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SshUser {
    Name(String),
    /// `autogroup:nonroot`.
    NonRoot,
    /// `localpart:*@domain`: the part of the user's mail address before the `@`.
    LocalPart(String),
}

#[derive(Clone, Debug)]
pub(crate) struct NodeAttributes {
    /// Byte position.
    pub at: u32,
    pub targets: Arc<[Alias]>,
    pub attributes: Vec<String>,
    /// Capability → values.
    pub app: BTreeMap<String, Vec<Value>>,
    /// The pool for addresses of the targets.
    pub pools: Vec<IpNet>,
}

/// A test of the policy. Its names are resolved when it runs: a name that does not exist makes the test fail.
#[derive(Clone, Debug)]
pub(crate) struct Test {
    pub at: u32,
    pub index: usize,
    pub source: String,
    /// `srcPostureAttrs`.
    pub attributes: PostureAttributes,
    pub protocol: String,
    pub accept: Vec<String>,
    pub deny: Vec<String>,
}

#[derive(Clone, Debug)]
pub(crate) struct SshTest {
    pub at: u32,
    pub index: usize,
    pub source: String,
    /// `srcPostureAttrs`.
    pub attributes: PostureAttributes,
    pub targets: Vec<Alias>,
    pub accept: Vec<String>,
    pub deny: Vec<String>,
    pub check: Vec<String>,
}
