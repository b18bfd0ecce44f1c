//! `/api/v1/cluster/delivery`: which online nodes have not received a change yet.

use std::{collections::BTreeMap, time::Duration};

use api::cluster::Delivery;
use axum::Json as Reply;
use schemars::JsonSchema;
use serde::Deserialize;
use state_machine::{MemberId, Presence, State};

use super::view::RaftView;
use crate::{
    Api,
    request::{Query, Shared},
    status::ApiError,
};

/// A member that has not answered for so long sends its clients no changes.
const SILENT: Duration = Duration::from_secs(1);
/// After its timeout, a client dials another member and gets a map.
const RECONNECT: Duration = Duration::from_secs(5);
const NAMES_MAX: usize = 10;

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

pub(super) fn of(state: &State, view: &RaftView, revision: u64) -> Delivery {
    let (mut delivery, mut streams) = (Delivery { revision, ..Delivery::default() }, BTreeMap::<MemberId, u64>::new());
    for (id, presence) in state.presences().iter().filter(|(_, presence)| presence.online) {
        delivery.online += 1;
        match (time_without_member(state, view, presence), presence.session) {
            (Some(time), _) => {
                delivery.delayed += 1;
                delivery.within_secs =
                    delivery.within_secs.max((Presence::CLIENT_TIMEOUT + RECONNECT).saturating_sub(time).as_secs());
                let named = state.node(*id).filter(|_| delivery.delayed_names.len() < NAMES_MAX);
                delivery.delayed_names.extend(named.map(|node| node.given_name.to_string()));
            }
            (None, Some(session)) => *streams.entry(session.member).or_default() += 1,
            // It is reconnecting, or about to be offline. In a large tailnet some node always is.
            (None, None) => {}
        }
    }
    let unconfirmed = streams.into_iter().map(|(member, count)| {
        let report = view.contacts.get(&member).and_then(|contact| contact.report.as_ref()?.maps_delivered);
        report.filter(|(sent, _)| *sent >= revision).map_or(count, |(_, exceptions)| exceptions.min(count))
    });
    Delivery { pending: delivery.delayed + unconfirmed.sum::<u64>(), ..delivery }
}

/// At least for how long a node has been waiting on a dead stream.
fn time_without_member(state: &State, view: &RaftView, presence: &Presence) -> Option<Duration> {
    let Some(session) = presence.session else {
        let (ended, offline_at) = presence.last_seen.zip(presence.offline_at)?;
        return (offline_at.since(ended) != Duration::from_secs(state.settings().presence_grace_secs))
            .then(|| view.now.since(ended));
    };
    // A new leader has never heard from the one that failed.
    let contact = view
        .contacts
        .get(&session.member)
        .filter(|_| view.seen_by != Some(session.member) && view.me != session.member)?;
    let silence =
        contact.silent_for.or_else(|| Some(Duration::from_millis(view.links.get(&session.member)?.silent_ms)))?;
    // At a follower, it includes the age of the leader's view.
    let unobserved = if contact.silent_for.is_some() { view.seen_ago } else { Duration::ZERO };
    (silence >= SILENT.max(view.election_timeout * 2) + unobserved).then_some(silence)
}

#[cfg(test)]
mod tests {
    use state_machine::{Command, NodeId, PresenceChange, SessionId};

    use super::*;
    use crate::{Backend, access::sample::Sample, cluster::view::MemberContact};

    #[tokio::test]
    async fn nodes_are_pending_until_their_member_confirms_and_delayed_if_it_fails() {
        let (sample, member) = (Sample::new().await, MemberId(1));
        let changes =
            [1, 2].map(|node| PresenceChange { node: NodeId(node), session: SessionId(1), here: true }).into();
        sample.cluster.apply(Command::Presence { member, changes }).unwrap();
        let counts = |maps_delivered, secs| {
            let (state, time) = (sample.cluster.latest(), Duration::from_secs(secs));
            let report = Some(raft::HealthReport { maps_delivered, ..Default::default() });
            let contacts = [(member, MemberContact { report, silent_for: Some(time), ..Default::default() })].into();
            let view = RaftView {
                me: MemberId(2),
                seen_by: None,
                seen_ago: time.min(Duration::from_secs(2)),
                contacts,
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
