//! Warnings of `hsraft status` about nodes and relays that the members have found to be faulty.

use state_machine::State;

use super::view::RaftView;

pub(super) fn warnings(state: &State, raft_view: &RaftView) -> Vec<String> {
    let duplicated = raft_view.duplicated_nodes().into_iter().filter_map(|id| state.node(id)).map(|node| {
        format!(
            "node {} ({}) is running on more than one machine, probably because a machine was cloned, and peers can \
             reach only one of them; on each copy, stop tailscaled, delete tailscaled.state, start tailscaled and log \
             in again",
            node.id, node.given_name
        )
    });
    let regions = state.derp_regions().values().filter(|region| region.down).map(|region| {
        format!(
            "external DERP region {} ({}) does not respond, so clients use the other regions; start its relay, or \
             remove it from derp.paths or derp.urls",
            region.id,
            api::terminal::clean_line(&region.code)
        )
    });
    duplicated.chain(regions).chain(no_relay(state)).collect()
}

fn no_relay(state: &State) -> Option<String> {
    let has_relay = state.active_members().any(|member| member.relay.is_some())
        || state.derp_regions().values().flat_map(|region| &region.nodes).any(|node| !node.stun_only);
    let text = "the DERP map has no relay, so tailscale up does not finish on clients; set derp.server.enabled: true \
                with an https server_url, or add a DERP map to derp.urls or derp.paths";
    (!has_relay).then(|| text.to_owned())
}
