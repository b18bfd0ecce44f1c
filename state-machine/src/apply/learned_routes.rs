//! An app connector advertises whatever addresses DNS answers contain, and somebody else may control those. The policy
//! approves none that clients already rely on, unless the app lists it.

use std::{collections::BTreeSet, net::IpAddr, sync::Arc};

use ipnet::IpNet;

use crate::{Feature, State, model::*, policy_input, primaries};

impl State {
    pub(super) fn may_learn_routes(&self) -> bool {
        self.has(Feature::ApprovalOrigins) && !self.indexes.connectors.is_empty()
    }

    /// The learned addresses of a connector that are behind a subnet router, or belong to a name server, a DNS record, a
    /// member or a relay.
    pub fn contested_routes(&self, node: &Node) -> BTreeSet<IpNet> {
        let Some(listed) = self.routes_of_apps(node).filter(|_| self.has(Feature::ApprovalOrigins)) else {
            return BTreeSet::new();
        };
        let (listed, in_use) = (BTreeSet::from_iter(listed), self.prefixes_in_use());
        let is_in = |set: &BTreeSet<IpNet>, route: &IpNet| {
            std::iter::successors(Some(*route), IpNet::supernet).any(|net| set.contains(&net))
        };
        let learned = node.hostinfo.routable_ips.iter().filter(|route| primaries::is_single_address(route));
        learned.filter(|route| is_in(&in_use, route) && !is_in(&listed, route)).copied().collect()
    }

    /// None for a node that is no connector of any app.
    fn routes_of_apps(&self, node: &Node) -> Option<Vec<IpNet>> {
        let policy =
            self.policy_in_force().filter(|it| !it.connector_apps().is_empty() && node.hostinfo.is_app_connector())?;
        let node = ::policy::PolicyNode { app_connector: true, ..policy_input::owner(node) };
        policy.is_connector(&node).then(|| policy.apps_of(&node).flat_map(|app| app.routes.iter().copied()).collect())
    }

    fn connector_nodes(&self) -> Vec<Arc<Node>> {
        let nodes = self.indexes.connectors.keys().filter_map(|id| self.node(*id));
        nodes.filter(|node| self.routes_of_apps(node).is_some()).cloned().collect()
    }

    fn prefixes_in_use(&self) -> BTreeSet<IpNet> {
        let connectors = BTreeSet::from_iter(self.connector_nodes().iter().map(|node| node.id));
        let routes = self
            .indexes
            .routes
            .keys()
            .filter(|(route, node)| !(connectors.contains(node) && primaries::is_single_address(route)));
        let settings = self.settings();
        let own_relays =
            self.active_members().filter_map(|member| member.relay.as_ref()).flat_map(|it| [&it.ipv4, &it.ipv6]);
        let relays = self.derp_regions().values().flat_map(|region| &region.nodes).flat_map(|it| [&it.ipv4, &it.ipv6]);
        let texts =
            settings.nameservers.iter().chain(settings.split_dns.values().flatten()).chain(own_relays).chain(relays);
        let addresses = (texts.filter_map(|text| text.parse::<IpAddr>().ok()))
            .chain(self.relay_hosts().values().filter_map(|host| Some(host.joined.as_ref()?.address.ip())))
            .chain(settings.extra_records.iter().map(|record| record.value))
            .chain(self.active_members().flat_map(|member| member.addresses.iter().copied()));
        routes.map(|(route, _)| *route).chain(addresses.map(IpNet::from)).collect()
    }

    /// An address may come into use, or cease to be used, after a connector has learned it.
    pub(super) fn review_learned_routes(&mut self, before: &State) {
        // By content: whether two maps share their memory differs between members.
        let is_same = self.indexes.routes == before.indexes.routes
            && self.indexes.connectors == before.indexes.connectors
            && self.settings() == before.settings()
            && self.members() == before.members()
            && self.relay_hosts() == before.relay_hosts()
            && self.derp_regions() == before.derp_regions();
        if !is_same && self.prefixes_in_use() != before.prefixes_in_use() {
            self.approve_by_policy(self.connector_nodes());
        }
    }

    /// Earlier levels did not record who approved a route, but nobody approves learned addresses by hand.
    pub(super) fn mark_learned_routes(&mut self) {
        for node in self.connector_nodes() {
            let learned = self
                .approved_by_policy(&node, node.approved_routes.iter().copied().filter(primaries::is_single_address));
            let auto_approved = learned.into_iter().map(|route| (route, 0)).collect();
            self.put_node(Node { auto_approved, ..Node::clone(&node) });
        }
    }
}
