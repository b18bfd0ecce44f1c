//! Which online nodes have not received a change yet.

use std::{collections::BTreeMap, time::Duration};

use api::cluster::Delivery;
use state_machine::{Finding, MemberId, Presence, State, findings};

use crate::view::{RaftView, optional};

/// A member that has not answered for so long sends its clients no changes.
const SILENT: Duration = Duration::from_secs(1);
/// After its timeout, a client dials another member and gets a map.
const RECONNECT: Duration = Duration::from_secs(5);
const NAMES_MAX: usize = 10;

pub(crate) fn finding(state: &State, view: &RaftView) -> Option<Finding> {
    let delivery = Some(of(state, view, state.revision().0)).filter(|it| it.delayed > 0 && view.leader.is_some())?;
    let within = optional(Some(delivery.within_secs).filter(|secs| *secs > 0));
    Some(findings::delivery_delayed(delivery.delayed, delivery.online, delivery.names(), within))
}

pub fn of(state: &State, view: &RaftView, revision: u64) -> Delivery {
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
        let report = view.last_report_of(member).and_then(|report| report.maps_delivered);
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
    let contact =
        view.contact(session.member).filter(|_| view.seen.by != Some(session.member) && view.me != session.member)?;
    let silence =
        contact.last_contact.or_else(|| Some(Duration::from_millis(view.links.get(&session.member)?.silent_ms)))?;
    // At a follower, it includes the age of the leader's view.
    let unobserved = if contact.last_contact.is_some() { view.seen.age } else { Duration::ZERO };
    (silence >= SILENT.max(view.election_timeout * 2) + unobserved).then_some(silence)
}
