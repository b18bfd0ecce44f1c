//! The complete map of one node.

use state_machine::NodeId;

use crate::{
    Atlas, MapFrame, capability, client_messages, dial_plan, peer_ranges,
    viewer_dns::DnsView,
    wire::{FrameBuilder, FrameTime},
};

/// The JSON of [`full_map_frame`].
pub fn full_map(atlas: &Atlas, viewer: NodeId, moment: &FrameTime) -> Option<Vec<u8>> {
    full_map_frame(atlas, viewer, moment).map(|frame| frame.to_json())
}

/// A complete map; `None` when there is no such node.
///
/// Contains the peers that the policy allows, ordered by id. Without peers the list is left out, because one client
/// reads an empty list as "no change" and the other as "remove all".
pub fn full_map_frame(atlas: &Atlas, viewer: NodeId, moment: &FrameTime) -> Option<MapFrame> {
    let rendered = atlas.rendered_node(viewer)?;
    let inner = atlas.inner();
    let pages = &inner.pages;
    let mut frame = FrameBuilder::new(pages.derp_map.len() + 4096);
    frame.page("Node", &rendered.self_json(&inner.state));
    frame.page("DERPMap", pages.derp_map_for(rendered));
    let mut owners = peer_ranges::write_peers(&mut frame, inner, &atlas.viewer_of(rendered), viewer);
    DnsView::of(atlas, rendered).write(&mut frame, &pages.dns);
    if let Some(domain) = &pages.domain {
        frame.page("Domain", domain);
    }
    frame.page("CollectServices", b"false");
    atlas.write_filters(&mut frame, rendered);
    owners.remove(&rendered.own_user());
    let own_profile = atlas.own_profile(rendered);
    let profiles = owners.iter().filter_map(|owner| inner.profiles.get(owner)).chain(&own_profile);
    frame.list("UserProfiles", profiles.map(|profile| &**profile));
    frame.page("SSHPolicy", &atlas.ssh_policy(rendered.facts.viewer_class()));
    frame.page("ControlDialPlan", dial_plan::dial_plan_of(&pages.dial_plans, viewer));
    if let Some(debug) = &pages.debug {
        frame.page("Debug", debug);
    }
    client_messages::first_messages(&mut frame, atlas, rendered);
    let auto_update = inner.state.settings().auto_update;
    if rendered.row.capability_version < capability::READS_AUTO_UPDATE_CAPABILITY
        && let Some(auto_update) = auto_update
    {
        frame.page("DefaultAutoUpdate", if auto_update { b"true" } else { b"false" });
    }
    Some(frame.into_frame(moment))
}
