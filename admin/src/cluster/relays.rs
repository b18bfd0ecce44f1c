//! `/api/v1/cluster/relays`: what clients dial, for `hsraft member check`.

use api::cluster::{RelayList, RelayNode};
use axum::Json as Reply;

use crate::{context::Api, request::Shared};

/// Port 0 in a DERP map stands for this one.
const DEFAULT_PORT: u16 = 443;

/// `GET /cluster/relays`: also without a quorum. The relay of a silent member is not in the map.
pub(crate) async fn list(Shared(api): Shared<Api>) -> Reply<RelayList> {
    let (state, raft_view) = (api.backend.latest(), api.backend.raft_view());
    let or_default = |port: u16| if port == 0 { DEFAULT_PORT } else { port };
    let own = state.active_members().filter(|member| !member.silent && !member.relay_down).filter_map(|member| {
        let relay = member.relay.as_ref()?;
        Some(RelayNode {
            region: member.region_id,
            member: Some(member.name.clone()),
            me: member.id == raft_view.me,
            host_name: relay.host_name.clone(),
            ipv4: relay.ipv4.clone(),
            ipv6: relay.ipv6.clone(),
            port: or_default(relay.derp_port),
            key: raft_view.last_report_of(member.id).map(|report| report.relay_key.clone()).unwrap_or_default(),
        })
    });
    let regions = Vec::from_iter(state.other_regions());
    let external = regions.iter().flat_map(|region| {
        region.nodes.iter().filter(|node| !node.stun_only).map(|node| RelayNode {
            region: region.id,
            host_name: node.host_name.clone(),
            ipv4: node.ipv4.clone(),
            ipv6: node.ipv6.clone(),
            port: or_default(node.derp_port),
            ..RelayNode::default()
        })
    });
    Reply(RelayList { relays: own.chain(external).collect() })
}
