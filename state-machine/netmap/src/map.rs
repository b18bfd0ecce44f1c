//! The complete map of one node.

use state_machine::NodeId;

use crate::{
    Atlas, MapFrame, peer_ranges,
    wire::{FrameBuilder, FrameTime, ListBuilder},
};

/// The JSON of [`full_map_frame`].
pub fn full_map(atlas: &Atlas, viewer: NodeId, moment: &FrameTime) -> Option<Vec<u8>> {
    full_map_frame(atlas, viewer, moment).map(|frame| frame.to_json())
}

/// A complete map; `None` when there is no such node.
///
/// Contains the peers that the policy allows, ordered by id; service hosts come last. Without peers the list is left out, because one client
/// reads an empty list as "no change" and the other as "remove all".
pub fn full_map_frame(atlas: &Atlas, viewer: NodeId, moment: &FrameTime) -> Option<MapFrame> {
    let rendered = atlas.rendered_node(viewer)?;
    let peers = &atlas.inner().peers;
    let mut frame = FrameBuilder::new(8192);
    let fields = atlas.fields_of(rendered);
    fields.write(rendered, &mut frame);
    let (mut list, service_viewer) = (ListBuilder::new(&mut frame, "Peers"), atlas.service_viewer(rendered, &fields));
    let mut owners = peer_ranges::write_peers(&mut list, peers, &service_viewer.class, viewer);
    peers.host_groups.write(&mut list, &service_viewer, &mut owners);
    list.finish();
    owners.remove(&rendered.facts.own_user(&rendered.row));
    let own_profile = atlas.own_profile(rendered);
    let profiles = owners.iter().filter_map(|owner| peers.profiles.get(owner)).chain(&own_profile);
    frame.list("UserProfiles", profiles.map(|profile| &**profile));
    Some(frame.into_frame(moment))
}
