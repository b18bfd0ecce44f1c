//! Commands that add to a list or remove from it. Concurrent ones do not overwrite each other.

use std::{collections::BTreeSet, net::IpAddr};

use ipnet::IpNet;

use crate::{CommandResult, Refusal, State, dns_names, model::*};

impl State {
    pub(crate) fn edited_tags(
        &self,
        node: NodeId,
        add: &BTreeSet<String>,
        remove: &BTreeSet<String>,
    ) -> BTreeSet<String> {
        self.node(node).into_iter().flat_map(|node| node.tags.difference(remove)).chain(add).cloned().collect()
    }

    pub(super) fn edit_routes(&mut self, id: NodeId, approve: Routes, withdraw: Routes) -> CommandResult {
        let node = self.known_node(id)?;
        let routes = edited_routes(&node, &approve, &withdraw);
        self.approve_routes(id, &routes, approve.as_ref().unwrap_or(&node.hostinfo.routable_ips))
    }

    pub(super) fn edited_records(&self, add: Vec<DnsRecord>, remove: &[DnsRecord]) -> Result<Settings, Refusal> {
        let mut settings = Settings::clone(self.settings());
        if let Some(record) = add.iter().find(|record| settings.dns_aliases.contains_key(&record.name)) {
            return Err(Refusal::NameIsAlias { name: record.name.clone() });
        }
        let removed = BTreeSet::from_iter(remove.iter().map(identity));
        settings.extra_records.retain(|record| !removed.contains(&identity(record)));
        let mut present = BTreeSet::from_iter(settings.extra_records.iter().map(identity));
        settings.extra_records.extend(add.into_iter().filter(|record| present.insert(identity(record))));
        Ok(settings)
    }
}

type Routes = Option<BTreeSet<IpNet>>;

fn edited_routes(node: &Node, approve: &Routes, withdraw: &Routes) -> BTreeSet<IpNet> {
    let kept = node.approved_routes.difference(withdraw.as_ref().unwrap_or(&node.approved_routes));
    kept.chain(approve.as_ref().unwrap_or(&node.hostinfo.routable_ips)).copied().collect()
}

/// Older versions stored names from a configuration file as written.
fn identity(record: &DnsRecord) -> (String, IpAddr) {
    (dns_names::normalize(&record.name), record.value)
}
