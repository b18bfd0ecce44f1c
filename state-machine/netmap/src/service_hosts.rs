//! The peers that host services. Their routes depend on the viewer, because each viewer has its own host of a service.
//!
//! They follow the other peers in `Peers` and `PeersChanged`, so that those stay the same bytes for a whole class.
//! Clients keep peers by id and do not need one order (`controlclient/map.go`, `updatePeersStateFromResponse`).

use std::{net::IpAddr, sync::Arc};

use ipnet::IpNet;
use state_machine::{NodeId, Service, ServicePlacement, State};

use crate::{
    atlas::Viewer,
    node::RenderedNode,
    services::{self, AccessibleServices},
    wire::SharedBytes,
};

/// A service of which a node is a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HostedService {
    pub service: Arc<Service>,
    /// Absent while no host serves it.
    pub placement: Option<Arc<ServicePlacement>>,
}

/// The services of which a node is a host, by name.
pub(crate) fn hosted_by(state: &State, node: NodeId) -> Vec<HostedService> {
    let hosted = |name: &String| {
        Some(HostedService { service: state.service(name)?.clone(), placement: state.placements().get(name).cloned() })
    };
    state.services_hosted_by(node).filter_map(hosted).collect()
}

/// One viewer in one atlas.
pub(crate) struct ServiceViewer<'a> {
    pub node: &'a RenderedNode,
    pub class: Viewer<'a>,
    pub services: &'a AccessibleServices,
}

impl ServiceViewer<'_> {
    /// A host as this viewer's peer.
    pub fn json_of(&self, host: &RenderedNode) -> SharedBytes {
        let mut look = self.class.look(host);
        look.routes.extend(self.routes_through(host).map(IpNet::from));
        host.json_for(&look)
    }

    pub fn routes_through(&self, host: &RenderedNode) -> impl Iterator<Item = IpAddr> {
        host.facts.hosted.iter().flat_map(|hosted| self.routes_to(hosted, host))
    }

    /// The addresses of a service, if this is the viewer's host of it. As [`State::host_for`], without its lookups.
    pub fn routes_to(&self, hosted: &HostedService, host: &RenderedNode) -> impl Iterator<Item = IpAddr> + use<> {
        let RenderedNode { row, facts, .. } = self.node;
        let is_chosen = self.services.contains(hosted.service.id)
            && hosted.placement.as_ref().is_some_and(|placement| {
                placement.host_for(row.id, facts.affinity) == Some(host.row.id)
                    && (facts.hosted.is_empty() || !placement.is_serving(row.id))
            });
        // A host without IPv4 drops all IPv4 packets of its peers.
        services::addresses(&hosted.service, facts.hides_ipv4 || host.facts.hides_ipv4).filter(move |_| is_chosen)
    }

    pub fn has_peer(&self, host: &RenderedNode) -> bool {
        self.class.sees(host) && host.row.id != self.node.row.id
    }
}
