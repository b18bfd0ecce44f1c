//! Presence: which nodes are connected, and to which member.
//!
//! The newest stream in the log counts, whatever member it is connected to. The end of a stream counts only if it is
//! the known one, so that a delayed end of an old stream cannot end a newer one.

use std::{sync::Arc, time::Duration};

use crate::{
    Feature,
    command::PresenceChange,
    model::*,
    mutants,
    outcome::{CommandResult, ObjectKind},
    state::State,
};

use super::{changed, not_found};

impl State {
    pub(super) fn change_presence(&mut self, member: MemberId, changes: &[PresenceChange]) -> CommandResult {
        self.active_member(member)?;
        let mut count = 0;
        for change in changes {
            let moved = match change.here {
                true => self.stream_opened(change.node, Session { member, id: change.session }),
                false => self.stream_closed(change.node, Session { member, id: change.session }),
            };
            count += u64::from(moved);
        }
        changed(count)
    }

    fn stream_opened(&mut self, node: NodeId, session: Session) -> bool {
        if self.node(node).is_none() {
            return false;
        }
        let here = Presence {
            session: Some(session),
            online: true,
            offline_at: None,
            last_seen: Some(self.now()),
            unresponsive: false,
            ..self.known_presence(node)
        };
        if self.presence(node).is_some_and(|presence| **presence == here) {
            return false;
        }
        self.put_presence(node, here);
        true
    }

    fn stream_closed(&mut self, node: NodeId, session: Session) -> bool {
        let known = self.presence(node).and_then(|presence| presence.session);
        if known != Some(session) && !mutants::is_active("late-goodbye") {
            return false;
        }
        self.session_ended(node, self.settings().presence_grace_secs);
        true
    }

    /// A member was silent for too long.
    pub(super) fn forget_sessions_of(&mut self, member: MemberId) -> CommandResult {
        self.member(member).ok_or_else(|| not_found(ObjectKind::Member, member))?;
        changed(self.forget_sessions(member))
    }

    /// Its clients need time to notice, so their nodes stay online for the longer grace period.
    pub(super) fn forget_sessions(&mut self, member: MemberId) -> u64 {
        let range = (member, NodeId(0))..=(member, NodeId(u64::MAX));
        let nodes: Vec<_> = self.indexes.sessions.range(range).map(|((_, node), ())| *node).collect();
        let grace = self.member_loss_grace().as_secs();
        for node in &nodes {
            self.session_ended(*node, grace);
        }
        nodes.len() as u64
    }

    /// How long the nodes of a lost member stay online.
    pub fn member_loss_grace(&self) -> Duration {
        let unnoticed =
            if self.has(Feature::GraceAfterClientTimeout) { Presence::CLIENT_TIMEOUT } else { Duration::ZERO };
        unnoticed.saturating_add(Duration::from_secs(self.settings().member_loss_grace_secs))
    }

    fn session_ended(&mut self, node: NodeId, grace_secs: u64) {
        let now = self.now();
        let offline_at = Some(now.after(Duration::from_secs(grace_secs)));
        let known = self.known_presence(node);
        self.put_presence(node, Presence { session: None, online: true, offline_at, last_seen: Some(now), ..known });
    }

    /// The log has only the start and the end of a stream. While it is open, the node is seen now.
    pub fn last_seen(&self, node: NodeId, now: Timestamp) -> Option<Timestamp> {
        let presence = self.presence(node)?;
        presence.last_seen.max(presence.session.map(|_| now))
    }

    pub(super) fn known_presence(&self, node: NodeId) -> Presence {
        self.presence(node).map(|presence| (**presence).clone()).unwrap_or_default()
    }

    /// The result of a probe says nothing about a stream that was opened after it.
    pub(super) fn set_router_health(
        &mut self,
        node: NodeId,
        session: Option<SessionId>,
        responds: bool,
    ) -> CommandResult {
        let is_news = |presence: &&Arc<Presence>| {
            presence.session.map(|session| session.id) == session && presence.unresponsive == responds
        };
        let Some(presence) = self.presence(node).filter(is_news).cloned() else { return changed(0) };
        self.put_presence(node, Presence { unresponsive: !responds, ..(*presence).clone() });
        changed(1)
    }
}
