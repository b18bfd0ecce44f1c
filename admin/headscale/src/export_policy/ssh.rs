//! Decides which SSH rules cannot be exported.
//!
//! The first rule that matches a login decides it. So leaving out a rule that demands a check or a recording is not
//! enough: a later rule for the same logins would allow them without either.

use std::collections::{BTreeMap, BTreeSet};

use api::policy::convert::field;
use serde_json::Value;

use super::{selectors::Selectors, words};

pub(super) fn is_check(rule: &Value) -> bool {
    field(rule, "action").as_str().is_some_and(|action| action.trim() == "check")
}

/// Index → reason.
pub(super) fn omitted_rules(document: &Value, selectors: &Selectors) -> BTreeMap<usize, String> {
    let mut rules: Vec<(usize, &Value)> = field(document, "ssh").as_array().into_iter().flatten().enumerate().collect();
    rules.sort_by_key(|(_, rule)| !is_check(rule));
    let (mut omitted, mut stricter) = (BTreeMap::new(), Vec::<(usize, Logins)>::new());
    for (index, rule) in rules {
        let is_enforced = field(rule, "enforceRecorder") == true && !words(rule, "recorder").is_empty();
        let mut named = [words(rule, "src"), words(rule, "dst")].concat();
        named.retain(|word| !matches!(word.trim(), "autogroup:member" | "autogroup:self"));
        let reason = if is_enforced {
            "it requires a recording, and Headscale does not record sessions".to_owned()
        } else if !words(rule, "srcPosture").is_empty() || !words(document, "defaultSrcPosture").is_empty() {
            "it requires a device posture, which Headscale cannot check".to_owned()
        } else if is_check(rule)
            && named.into_iter().flat_map(|word| selectors.users(word)).any(|user| selectors.spelling(user).is_none())
        {
            "Headscale cannot tell some of its users apart".to_owned()
        } else {
            let logins = (!stricter.is_empty()).then(|| Logins::of(rule, selectors));
            let overlaps = |(_, other): &&(usize, Logins)| logins.as_ref().is_some_and(|it| it.overlaps(other));
            let Some((earlier, _)) = stricter.iter().find(overlaps) else { continue };
            format!("it would allow logins that ssh[{earlier}] restricts")
        };
        omitted.insert(index, reason);
        if is_enforced || is_check(rule) {
            stricter.push((index, Logins::of(rule, selectors)));
        }
    }
    omitted
}

/// The logins that a rule may match.
struct Logins<'a> {
    sources: BTreeSet<Party<'a>>,
    targets: BTreeSet<Party<'a>>,
    /// `None`: any. A rule whose recorders are all gone rejects every local user.
    users: Option<Vec<&'a str>>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Party<'a> {
    User(u64),
    Node(u64),
    /// Also matches nodes and users that do not exist yet.
    Selector(&'a str),
}

impl<'a> Logins<'a> {
    fn of(rule: &'a Value, selectors: &'a Selectors) -> Logins<'a> {
        let nodes = || selectors.tailnet.nodes.values();
        let parties = |name| {
            let mut parties = BTreeSet::new();
            for word in words(rule, name).into_iter().map(str::trim) {
                let has_tag = |tag: &String| tag == word || word == "autogroup:tagged";
                parties.insert(Party::Selector(word));
                parties.extend(selectors.users(word).into_iter().map(Party::User));
                parties.extend(nodes().filter(|node| node.tags.iter().any(has_tag)).map(|node| Party::Node(node.id)));
            }
            parties
        };
        let recorders = words(rule, "recorder");
        let has_recorder = nodes().flat_map(|node| &node.tags).any(|tag| recorders.contains(&tag.as_str()));
        let rejects = field(rule, "enforceRecorder") == true && !has_recorder;
        let users = (!rejects).then(|| words(rule, "users").into_iter().map(str::trim).collect());
        let mut targets = parties("dst");
        // The sources of such a rule get it too, for logins among themselves.
        if words(rule, "users").iter().any(|user| user.trim().starts_with("localpart:")) {
            targets.extend(parties("src"));
        }
        Logins { sources: parties("src"), targets, users }
    }

    fn overlaps(&self, other: &Logins) -> bool {
        let includes = |pattern: &str, user: &str| {
            pattern == user || pattern.starts_with("localpart:") || (pattern == "autogroup:nonroot" && user != "root")
        };
        let shares_user = self.users.as_ref().zip(other.users.as_ref()).is_none_or(|(ours, theirs)| {
            ours.iter().any(|one| theirs.iter().any(|another| includes(one, another) || includes(another, one)))
        });
        shares_user && !self.sources.is_disjoint(&other.sources) && !self.targets.is_disjoint(&other.targets)
    }
}
