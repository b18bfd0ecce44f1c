//! Finds subnet routers, service hosts and app connectors that have failed while a standby could take over. All three
//! are called routers here, as in the configuration and the metrics.
//!
//! The member that holds a router's map stream pings it on that connection. The leader looks after the routers that no
//! member can ping: those without a stream, and those whose member is silent. `state-machine/src/primaries.rs` moves
//! the routes. A host that closes its stream is noticed sooner, by `control/host_loss.rs`.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::future::join_all;
use raft::RaftStatus;
use state_machine::{Command, NodeId, Session, SessionId, State};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::{control::Control, options::RouterProbes};

/// A router becomes a standby again after so many answers in a row.
const ANSWERS_TO_RECOVER: u32 = 3;
const LEADER_CHECKS_EVERY: Duration = Duration::from_millis(500);

pub async fn run(control: Arc<Control>, probes: RouterProbes) {
    tokio::join!(ping_own_routers(&control, probes), watch_unreachable_routers(&control, probes));
}

/// The routers with a standby, each with its stream and whether it counts as responding. One that was `probed` and has
/// failed stays in the list when its standby leaves, so that it can recover.
fn routers(state: &State, probed: impl Iterator<Item = NodeId>) -> Vec<(NodeId, Option<Session>, bool)> {
    let router = |node| state.presence(node).map(|presence| (node, presence.session, !presence.unresponsive));
    let mut nodes = state.nodes_to_probe();
    nodes.extend(probed.filter(|node| state.presence(*node).is_some_and(|presence| presence.unresponsive)));
    nodes.into_iter().filter_map(router).collect()
}

async fn ping_own_routers(control: &Control, probes: RouterProbes) {
    let mut answers_in_a_row: BTreeMap<(NodeId, SessionId), u32> = BTreeMap::new();
    loop {
        let next = Instant::now() + probes.interval;
        let ping = |(node, session, responded): (NodeId, Option<Session>, bool)| {
            let session = session?.id;
            let link = control.streams.link(node, session)?;
            let before = answers_in_a_row.get(&(node, session)).copied().unwrap_or_default();
            Some(async move {
                let responds = timeout(probes.timeout, link.ping()).await.is_ok();
                let answers = if responds { before.saturating_add(1) } else { 0 };
                if !responds {
                    control.metrics.router_probes_failed.inc();
                }
                if responds != responded && (!responds || answers >= ANSWERS_TO_RECOVER) {
                    report(control, node, Some(session), responds);
                }
                ((node, session), answers)
            })
        };
        let probed = answers_in_a_row.keys().map(|(node, _)| *node);
        let pings: Vec<_> = routers(&control.cluster.latest(), probed).into_iter().filter_map(ping).collect();
        answers_in_a_row = join_all(pings).await.into_iter().collect();
        sleep_until(next).await;
    }
}

async fn watch_unreachable_routers(control: &Control, probes: RouterProbes) {
    let mut unreachable = UnreachableRouters::default();
    loop {
        sleep(LEADER_CHECKS_EVERY).await;
        if !control.cluster.is_leader() {
            unreachable = UnreachableRouters::default();
            continue;
        }
        let routers = routers(&control.cluster.latest(), std::iter::empty());
        for (node, session) in unreachable.overdue(&routers, &control.cluster.status(), probes, Instant::now()) {
            report(control, node, session, false);
        }
    }
}

/// Since when the leader sees routers without a stream, or at a member that it has never heard from.
#[derive(Default)]
struct UnreachableRouters(BTreeMap<(NodeId, Option<SessionId>), Instant>);

impl UnreachableRouters {
    /// Those that have been so for a probe's timeout, or whose member has been silent for as long as a probe would need
    /// to notice. Each is returned again after another timeout.
    fn overdue(
        &mut self,
        routers: &[(NodeId, Option<Session>, bool)],
        status: &RaftStatus,
        probes: RouterProbes,
        now: Instant,
    ) -> Vec<(NodeId, Option<SessionId>)> {
        let is_unreachable = |session: &Option<Session>| {
            session.is_none_or(|at| at.member != status.me && !status.heard_within(at.member, probes.interval))
        };
        let found = routers.iter().filter(|(_, session, responds)| *responds && is_unreachable(session));
        let keys = found.map(|(node, session, _)| (*node, session.map(|session| session.id)));
        self.0 = keys.map(|key| (key, self.0.get(&key).copied().unwrap_or(now))).collect();
        let overdue = self.0.extract_if(.., |_, since| now >= *since + probes.timeout);
        overdue.map(|(key, _)| key).collect()
    }
}

/// Does not wait: without a quorum the next probe finds the same again.
pub fn report(control: &Control, node: NodeId, session: Option<SessionId>, responds: bool) {
    if !control.cluster.quorum().can_commit() {
        return;
    }
    let state = control.cluster.latest();
    let Some(row) = state.node(node) else { return };
    let (role, what_moves) = match (state.is_service_host(node), row.hostinfo.is_app_connector()) {
        (true, _) => ("a service host", "clients"),
        (false, true) => ("an app connector", "domains and routes"),
        (false, false) => ("a subnet router", "routes"),
    };
    let (cluster, by) = (control.cluster.clone(), control.name.clone());
    control.tasks.spawn(control.drain.clone().run_until_cancelled_owned(async move {
        match cluster.propose(&by, Command::RouterHealth { node, session, responds }).await {
            Ok(_) if responds => tracing::info!(%node, "{role} is responding again"),
            Ok(_) => tracing::warn!(%node, "{role} does not respond; its {what_moves} move to a healthy standby"),
            Err(error) => tracing::debug!(%node, %error, "cannot record the result of a probe"),
        }
    }));
}

#[cfg(test)]
mod tests {
    use raft::ReplicationProgress;
    use state_machine::MemberId;

    use super::*;

    #[tokio::test]
    async fn the_leader_reports_routers_that_no_member_can_ping() {
        let secs = Duration::from_secs;
        let probes = RouterProbes { interval: secs(3), timeout: secs(3) };
        let heard = |ago: Option<u64>| ReplicationProgress { last_contact: ago.map(secs), ..Default::default() };
        let members = [(2, heard(Some(1))), (3, heard(Some(4))), (4, heard(None))];
        let members = members.into_iter().map(|(id, progress)| (MemberId(id), progress)).collect();
        let status = RaftStatus { me: MemberId(1), members, ..RaftStatus::default() };
        let at = |member| (NodeId(member), Some(Session { member: MemberId(member), id: SessionId(7) }), true);
        let mut routers = vec![at(1), at(2), at(3), at(4), (NodeId(5), None, true), (NodeId(6), None, false)];
        routers.push((NodeId(7), None, true));

        let (mut unreachable, start) = (UnreachableRouters::default(), Instant::now());
        assert_eq!(unreachable.overdue(&routers, &status, probes, start), []);
        routers[6].1 = at(2).1;
        assert_eq!(unreachable.overdue(&routers, &status, probes, start + secs(2)), []);
        routers[6].1 = None;
        let expected = [(NodeId(3), Some(SessionId(7))), (NodeId(4), Some(SessionId(7))), (NodeId(5), None)];
        assert_eq!(unreachable.overdue(&routers, &status, probes, start + secs(3)), expected);
    }
}
