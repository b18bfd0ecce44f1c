//! Names that meant nobody in Headscale and mean a user here, in the parts of a policy that open no ports.

use std::collections::{BTreeMap, BTreeSet};

use policy::{PolicyUser, Tailnet, name_key};

use super::source::SourceTailnet;

/// A sentence for each such name among owners of tags, approvers of routes, grants with `app` and node attributes.
pub(crate) fn new_rights(source: &SourceTailnet, tailnet: &Tailnet) -> Vec<String> {
    let mut meant: BTreeMap<String, &PolicyUser> = BTreeMap::new();
    for user in tailnet.users.values() {
        let domain = user.email.split_once('@').map(|(_, domain)| name_key(&format!("*@{domain}")));
        for name in user.called().chain(domain) {
            meant.entry(name).or_insert(user);
        }
    }
    let (mut seen, mut found) = (BTreeSet::new(), Vec::new());
    for (place, alias) in &source.policy.rights {
        let members = source.policy.groups.get(alias);
        for name in members.map_or(std::slice::from_ref(alias), Vec::as_slice) {
            let is_name = name.contains('@') || (!name.contains(':') && source.policy.net(name).is_none());
            if !is_name || source.user(name, members.is_some()).is_some() {
                continue;
            }
            let bare = name.strip_prefix("user:").unwrap_or(name);
            let user = meant.get(&name_key(bare.strip_suffix('@').unwrap_or(bare)));
            if let Some(user) = user.filter(|_| seen.insert((place, name))) {
                found.push(format!(
                    "{place}: {name:?} matched no user before, and now matches user {} ({})",
                    user.id, user.name
                ));
            }
        }
    }
    found
}
