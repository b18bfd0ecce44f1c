//! Why nodes and users mean something else after an import, and what to do about it.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use ipnet::IpNet;
use serde::Serialize;
use state_machine::{ImportedRows, Node, RegisterMethod, Timestamp};

use crate::{
    access::{
        AccessChange, Direction, some_of,
        source::{SourceNode, SourceTailnet},
    },
    release::Release,
};

/// One difference between Headscale and hsraft, and whom it concerns.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Cause {
    pub reason: &'static str,
    pub remedy: &'static str,
    pub nodes: Vec<String>,
    /// The users of these nodes in Headscale.
    pub users: Vec<String>,
    pub rules: Vec<String>,
    /// Pre-auth keys that can still be used.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub keys: Vec<String>,
}

/// A reason and its remedy.
type Explanation = (&'static str, &'static str);

const ALSO_USERS: Explanation = (
    "a node with advertised tags used to have its user's access as well, and now has only the access of its tags",
    "add the tags to the rules that the node needs, or import with --keep-user-access",
);
const IN_GROUPS: Explanation = (
    "a tagged node used to belong to the groups of its user as well",
    "add the node's tags to the rules that it needs",
);
const UNOWNED_TAG: Explanation = (
    "a node that advertised a tag that its user does not own did not have the user's access, and now does",
    "make the user an owner of the tag, tag the node in Headscale, or delete the node",
);
const UNCHECKED_TAGS: Explanation = (
    "advertised tags are not imported, because there is no policy that defines their owners",
    "if Headscale has a policy file, import with --policy FILE",
);
const SKIPPED: Explanation = ("the node's database row could not be converted", "register the node again");
const NO_IDENTIFIER: Explanation = (
    "the user came from an OIDC login, but Headscale stored no identifier, so the next login creates another user",
    "add each person's email address to the policy next to the old name",
);
const SSH_CHECK: Explanation = (
    "the check action used to allow SSH sessions without a prompt, and now requires a login",
    "change the action to \"accept\" to keep the old behavior",
);
const SSH_OTHERS: Explanation =
    ("SSH reaches only tagged nodes and a user's own nodes", "tag the shared nodes, and use the tag in the rule");
const SSH_NON_ROOT: Explanation = (
    "autogroup:nonroot used to match no user, and now matches every user except root",
    "remove it from the rule if that is not intended",
);
const HIDDEN_ROUTER: Explanation = (
    "a rule for part of a route used to have no effect unless another rule made the router visible, and now takes \
     effect",
    "remove the destination from the rule if that is not intended",
);
const EXIT_NODES: Explanation = (
    "exit nodes are offered only for the whole internet",
    "use autogroup:internet, or advertise the prefix as a subnet route",
);

const KEY_CLAIMS_TAGS: Explanation = (
    "a key without tags used to refuse --advertise-tags, and now gives a node the tags that the key's user owns",
    "expire the key if whoever has it must not use these tags",
);
const KEY_TAGS_NODE: Explanation = (
    "a key with tags used to add a second node on a user's machine, and now turns the user's node into a tagged one",
    "to keep both, run tailscale login instead of tailscale up with the key",
);

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let subjects = [&self.nodes, &self.keys].into_iter().find(|names| !names.is_empty());
        f.write_str(&some_of(subjects.unwrap_or(&self.rules)))?;
        if !self.users.is_empty() {
            write!(f, " (of {})", some_of(&self.users))?;
        }
        write!(f, ": {}; {}", self.reason, self.remedy)
    }
}

/// The causes of the changes, and of changes that come later.
pub(crate) fn find(
    source: &SourceTailnet,
    rows: &ImportedRows,
    changes: &[AccessChange],
    has_policy: bool,
    now: Timestamp,
) -> Vec<Cause> {
    let imported: BTreeMap<u64, &Node> = rows.nodes.iter().map(|node| (node.id.0, node)).collect();
    let [wider, narrower] = [Direction::Wider, Direction::Narrower].map(|direction| {
        let changes = changes.iter().filter(|change| change.direction == direction);
        changes.flat_map(|change| change.sources.iter().chain(&change.destinations)).collect::<BTreeSet<&String>>()
    });
    let mut found: BTreeMap<Explanation, [Vec<String>; 3]> = BTreeMap::new();
    for old in &source.nodes {
        let user = old.user.and_then(|user| source.users.get(&user));
        let new = imported.get(&old.id);
        let name = new.map_or(&old.name, |new| &new.given_name);
        let is_oidc = new.is_some_and(|new| new.register_method == RegisterMethod::Oidc && !new.is_tagged());
        let is_unchecked = !has_policy && source.release <= Release::V27 && !old.advertised_tags.is_empty();
        let explanations = [
            new.is_none().then_some(SKIPPED),
            (is_oidc && user.is_some_and(|user| user.provider_identifier.is_empty())).then_some(NO_IDENTIFIER),
            is_unchecked.then_some(UNCHECKED_TAGS),
            new.and_then(|new| of_tags(source, old, new, wider.contains(name), narrower.contains(name))),
        ];
        for explanation in explanations.into_iter().flatten() {
            let [nodes, users, _] = found.entry(explanation).or_default();
            nodes.push(name.clone());
            users.extend(user.map(|user| user.name.clone()));
        }
    }
    for change in changes {
        if let Some((explanation, rule)) = of_rule(source, change).zip(change.rule.clone()) {
            found.entry(explanation).or_default()[2].push(rule);
        }
    }
    let cause = |((reason, remedy), [nodes, mut users, mut rules]): (Explanation, [Vec<String>; 3])| {
        users.sort();
        users.dedup();
        rules.dedup();
        Cause { reason, remedy, nodes, users, rules, keys: Vec::new() }
    };
    found.into_iter().map(cause).chain(of_keys(source, rows, now)).collect()
}

/// What keys will do at a later login. In 0.28 and 0.29 a key alone decided about the tags.
fn of_keys(source: &SourceTailnet, rows: &ImportedRows, now: Timestamp) -> Vec<Cause> {
    let owners = source.tag_owners();
    let usable = rows
        .pre_auth_keys
        .iter()
        .filter(|key| key.is_usable(now) && matches!(source.release, Release::V28 | Release::V29));
    let (untagged, tagged): (Vec<_>, Vec<_>) = usable.partition(|key| key.tags.is_empty());
    let claiming = untagged.into_iter().filter(|key| key.user.is_some_and(|user| owners.contains(&user.0))).collect();
    let tagging = if rows.nodes.iter().all(Node::is_tagged) { Vec::new() } else { tagged };
    let cause = |((reason, remedy), keys): (Explanation, Vec<&state_machine::PreAuthKey>)| {
        let keys = Vec::from_iter(keys.iter().map(|key| format!("pre-auth key {}", key.id)));
        (!keys.is_empty()).then_some(Cause { reason, remedy, keys, nodes: vec![], users: vec![], rules: vec![] })
    };
    [(KEY_CLAIMS_TAGS, claiming), (KEY_TAGS_NODE, tagging)].into_iter().filter_map(cause).collect()
}

fn of_tags(source: &SourceTailnet, old: &SourceNode, new: &Node, gains: bool, loses: bool) -> Option<Explanation> {
    let is_unowned = !new.is_tagged() && source.advertises_defined_tag(old);
    match source.release {
        Release::V23 | Release::V24 if is_unowned && gains => Some(UNOWNED_TAG),
        Release::V23 | Release::V24 if new.is_tagged() && loses => Some(IN_GROUPS),
        Release::V27 if is_unowned && (gains || loses) => Some(UNOWNED_TAG),
        Release::V26 | Release::V27 if !old.owned_tags.is_empty() && loses => Some(ALSO_USERS),
        _ => None,
    }
}

fn of_rule(source: &SourceTailnet, change: &AccessChange) -> Option<Explanation> {
    let ssh = source.policy.ssh.iter().find(|rule| Some(&rule.name) == change.rule.as_ref());
    let is_routed = change.destinations.iter().any(|name| name.contains(" via "));
    match (change.direction, ssh) {
        (Direction::Wider, Some(rule)) => {
            let has_non_root = rule.users.iter().any(|user| user == "autogroup:nonroot");
            (has_non_root && source.release < Release::V27).then_some(SSH_NON_ROOT)
        }
        (Direction::Narrower, Some(_)) if change.traffic.iter().any(|traffic| traffic.ends_with("check")) => {
            Some(SSH_CHECK)
        }
        (Direction::Narrower, Some(rule)) => {
            let is_reachable =
                |alias: &String| alias.starts_with("tag:") || alias.ends_with(":tagged") || alias.ends_with(":self");
            (!rule.targets.iter().all(is_reachable)).then_some(SSH_OTHERS)
        }
        (direction, None) if is_routed => {
            let rule = source.policy.rules.iter().find(|rule| Some(&rule.name) == change.rule.as_ref())?;
            let mut nets = rule.targets.iter().filter_map(|(alias, _)| source.policy.net(alias));
            let mut routes = source.nodes.iter().flat_map(|node| &node.routes);
            match direction {
                Direction::Wider if source.release < Release::V26 => {
                    let is_part = |route: &IpNet| {
                        nets.clone().any(|net| route.contains(&net) && net.network() != route.network())
                    };
                    routes.any(|route| !policy::is_exit_route(route) && is_part(route)).then_some(HIDDEN_ROUTER)
                }
                Direction::Wider => None,
                Direction::Narrower => {
                    let is_public = nets.any(|net| net.prefix_len() > 0 && policy::internet().contains(net.addr()));
                    (is_public && routes.any(policy::is_exit_route)).then_some(EXIT_NODES)
                }
            }
        }
        (_, None) => None,
    }
}
