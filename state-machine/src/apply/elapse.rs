//! Executes everything that is due, in order.

use crate::{deadlines::ScheduledEvent, model::*, outcome::CommandResult, state::State};

use super::changed;

impl State {
    pub(super) fn elapse(&mut self) -> CommandResult {
        let now = self.now();
        let mut count = 0;
        while let Some(((at, due), ())) = self.indexes.deadlines.get_min().cloned()
            && at <= now
        {
            match &due {
                ScheduledEvent::Offline(node) => self.go_offline(*node),
                ScheduledEvent::EphemeralIdle(node) => self.drop_node(*node),
                ScheduledEvent::Login(id) => self.drop_login(id),
                ScheduledEvent::JoinToken(id) => self.drop_join_token(id),
                ScheduledEvent::SshCheck(id) => self.drop_ssh_check(id),
                ScheduledEvent::SignIn(id) => self.drop_sign_in(id),
                ScheduledEvent::TextRecord(key) => self.drop_text_record(key),
                ScheduledEvent::Attributes(node) => self.expire_attributes(*node),
                ScheduledEvent::SpentKey(id) => self.forget_pre_auth_key(*id),
                ScheduledEvent::DeletedNode(id) => self.drop_deleted_node(*id),
                ScheduledEvent::LongOutage(node) => self.report_long_outage(*node),
            }
            // Each event removes its own deadline. If one does not, the entry must still end.
            self.indexes.deadlines.remove(&(at, due));
            count += 1;
        }
        changed(count)
    }

    fn go_offline(&mut self, node: NodeId) {
        if let Some(presence) = self.presence(node).cloned() {
            self.put_presence(node, Presence { online: false, offline_at: None, ..(*presence).clone() });
            self.bequeath_name(node);
        }
    }
}
