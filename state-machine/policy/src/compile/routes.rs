//! Which routes a viewer may use through which router.

use ipnet::IpNet;

use super::{bit_set::BitSet, classes::NodeClasses, relations::ClassRelations};
use crate::{
    app_connector::is_app_route,
    posture::NODE_ADDRESSES,
    tailnet::{PolicyNode, Tailnet, is_exit_route},
};

/// The routes of `router` that nodes of class `viewer` in `region` may use through it, sorted.
pub(crate) fn offered(
    table: &ClassRelations,
    classes: &NodeClasses,
    tailnet: &Tailnet,
    (viewer, region): (usize, u32),
    router: &PolicyNode,
) -> Vec<IpNet> {
    permitted_where(table, classes, tailnet, viewer, router, |route, steered| match steered {
        _ if is_exit_route(route) => true,
        None => tailnet.preferred_routers(region, route).next() == Some(router.id),
        Some(steered) => steered_primary(classes, tailnet, steered, region, route) == Some(router.id),
    })
}

/// The routes of `router` that would be [`offered`] if it were their only router, sorted.
pub(crate) fn permitted(
    table: &ClassRelations,
    classes: &NodeClasses,
    tailnet: &Tailnet,
    viewer: usize,
    router: &PolicyNode,
) -> Vec<IpNet> {
    permitted_where(table, classes, tailnet, viewer, router, |_, _| true)
}

/// The routers that rules with `via` demand.
#[derive(Clone, Copy)]
struct Steered<'a> {
    classes: &'a BitSet,
    is_app_route: bool,
}

/// `keep` gets the routers of rules with `via`, unless another rule allows the route.
fn permitted_where(
    table: &ClassRelations,
    classes: &NodeClasses,
    tailnet: &Tailnet,
    viewer: usize,
    router: &PolicyNode,
    keep: impl Fn(&IpNet, Option<Steered>) -> bool,
) -> Vec<IpNet> {
    let Some(own) = classes.of(router.id).map(|own| own as usize) else { return Vec::new() };
    let connector = classes.list[own].role.is_connector().then(|| table.connectors.access_of(viewer));
    let is_kept = |route: &&IpNet| {
        let app = connector.as_ref().filter(|_| is_app_route(route));
        // Such a route would compete with the owner of the address. A connector learns whatever a DNS answer contains,
        // so it gets no address that a node has or may get later.
        let is_inside = route.prefix_len() == route.max_prefix_len() && NODE_ADDRESSES.contains(route.addr());
        if is_inside && (app.is_some() || tailnet.service_at(route.addr()).is_some()) {
            return false;
        }
        if app.map_or_else(|| table.uses(viewer, route), |app| app.uses(route)) {
            return keep(route, None);
        }
        let through = app.map_or_else(|| table.steered(viewer, route), |app| app.steered(route));
        through.contains(own) && keep(route, Some(Steered { classes: &through, is_app_route: app.is_some() }))
    };
    router.routes.iter().filter(is_kept).copied().collect()
}

/// The router for nodes that must use certain routers: the best of them in the region, or the primary if it is one of
/// them, otherwise the lowest online id, otherwise the lowest id.
fn steered_primary(
    classes: &NodeClasses,
    tailnet: &Tailnet,
    steered: Steered,
    region: u32,
    route: &IpNet,
) -> Option<u64> {
    let rank = |id: u64| tailnet.preferred_routers(region, route).position(|it| it == id).unwrap_or(usize::MAX);
    let through = steered.classes.iter().map(|class| &classes.list[class]);
    let through = through.filter(|class| steered.is_app_route || class.role.routes.contains(route));
    let nodes = through.flat_map(|class| class.members.iter()).filter_map(|id| tailnet.nodes.get(id));
    let serving = nodes.filter(|node| !steered.is_app_route || node.routes.binary_search(route).is_ok());
    serving.min_by_key(|node| (rank(node.id), !node.online, node.id)).map(|node| node.id)
}
