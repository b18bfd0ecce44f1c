//! Which routes a viewer may use through which router.

use ipnet::IpNet;

use super::{bit_set::BitSet, classes::NodeClasses, relations::ClassRelations};
use crate::tailnet::{PolicyNode, Tailnet, is_exit_route};

/// The routes of `router` that nodes of class `viewer` may use through it, sorted.
pub(crate) fn offered(
    table: &ClassRelations,
    classes: &NodeClasses,
    tailnet: &Tailnet,
    viewer: usize,
    router: &PolicyNode,
) -> Vec<IpNet> {
    let Some(own) = classes.of(router.id) else { return Vec::new() };
    let offered = router.routes.iter().filter(|route| {
        let plain = table.uses(viewer, route);
        let through = if table.has_via_routes() { table.steered(viewer, route) } else { BitSet::default() };
        if is_exit_route(route) {
            return plain || through.contains(own as usize);
        }
        match plain || !through.contains(own as usize) {
            true => plain && tailnet.primaries.get(*route) == Some(&router.id),
            false => steered_primary(classes, tailnet, &through, route) == Some(router.id),
        }
    });
    offered.copied().collect()
}

/// The routes of `router` that would be [`offered`] if it were their only router, sorted.
pub(crate) fn permitted(
    table: &ClassRelations,
    classes: &NodeClasses,
    viewer: usize,
    router: &PolicyNode,
) -> Vec<IpNet> {
    let Some(own) = classes.of(router.id) else { return Vec::new() };
    let is_permitted =
        |route: &&IpNet| table.uses(viewer, route) || table.steered(viewer, route).contains(own as usize);
    router.routes.iter().filter(is_permitted).copied().collect()
}

/// The router for nodes that must use certain routers: the primary if it is one of them, otherwise the lowest online
/// id, otherwise the lowest id.
fn steered_primary(classes: &NodeClasses, tailnet: &Tailnet, through: &BitSet, route: &IpNet) -> Option<u64> {
    let primary = tailnet.primaries.get(route).copied();
    let serving = |class: &usize| classes.list[*class].role.routes.contains(route);
    let mut candidates: Vec<u64> =
        through.iter().filter(serving).flat_map(|class| classes.list[class].members.iter().copied()).collect();
    candidates.sort_unstable();
    let is_online = |id: &&u64| tailnet.nodes.get(*id).is_some_and(|node| node.online);
    primary
        .filter(|primary| candidates.contains(primary))
        .or_else(|| candidates.iter().find(is_online).copied())
        .or_else(|| candidates.first().copied())
}
