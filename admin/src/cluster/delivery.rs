//! `/api/v1/cluster/delivery`: which online nodes have not received a change yet.

use api::cluster::Delivery;
use axum::Json as Reply;
use health::delivery::of;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::{
    context::Api,
    request::{Query, Shared},
    status::ApiError,
};

/// The change to ask about.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct DeliveryQuery {
    /// By default, the current one.
    revision: Option<u64>,
}

pub(crate) async fn show(Shared(api): Shared<Api>, query: Query<DeliveryQuery>) -> Result<Reply<Delivery>, ApiError> {
    let state = api.current().await?;
    Ok(Reply(of(&state, &api.backend.raft_view(), query.revision.unwrap_or(state.revision().0))))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use health::RaftView;
    use state_machine::{Command, MemberId, NodeId, PresenceChange, SessionId};

    use super::*;
    use crate::{access::sample::Sample, backend::Backend};

    #[tokio::test]
    async fn nodes_are_pending_until_their_member_confirms_and_delayed_if_it_fails() {
        let (sample, member) = (Sample::new().await, MemberId(1));
        let changes =
            [1, 2].map(|node| PresenceChange { node: NodeId(node), session: SessionId(1), here: true }).into();
        sample.cluster.apply(Command::Presence { member, changes }).unwrap();
        let counts = |maps_delivered, secs| {
            let (state, time) = (sample.cluster.latest(), Duration::from_secs(secs));
            let report = Some(raft::HealthReport { maps_delivered, ..Default::default() });
            let members =
                [(member, raft::MemberHealth { report, last_contact: Some(time), ..Default::default() })].into();
            let view = RaftView {
                me: MemberId(2),
                seen: raft::ClusterHealth { age: time.min(Duration::from_secs(2)), members, ..Default::default() },
                now: state.now().after(time),
                ..sample.cluster.raft_view()
            };
            let delivery = of(&state, &view, 50);
            (delivery.pending, delivery.delayed, delivery.within_secs)
        };
        assert_eq!([None, Some((49, 0)), Some((50, 1)), Some((51, 0))].map(|report| counts(report, 0).0), [2, 2, 1, 0]);
        assert_eq!(counts(Some((51, 0)), 2), (0, 0, 0), "only the view is old");
        assert_eq!(counts(Some((49, 0)), 5), (2, 2, 120));
        sample.cluster.apply(Command::ForgetSessions { member }).unwrap();
        assert_eq!([25, 130].map(|secs| counts(Some((51, 0)), secs)), [(2, 2, 100), (2, 2, 0)]);
    }
}
