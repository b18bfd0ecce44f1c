//! SSH check mode: a user approves or rejects a connection.
//!
//! An approval is stored for the pair of nodes. The policy decides how long it is valid, so that is checked by the
//! reader; a new policy invalidates all approvals.

use std::time::Duration;

use super::{check_text, invalid, not_found};
use crate::{
    eviction::of_largest_source,
    model::*,
    outcome::{CommandResult, ObjectKind, Outcome, Refusal},
    reason,
    state::State,
};

/// How long the node waits (`ssh/tailssh`: 30 minutes for a delegated action).
const SSH_CHECK_LIFETIME: Duration = Duration::from_secs(30 * 60);
/// The longest check period in a policy is 168 hours.
const APPROVAL_RETENTION: Duration = Duration::from_secs(168 * 3_600);
/// So that a node that asks through another member also gets the answer.
const REJECTION_RETENTION: Duration = Duration::from_secs(10 * 60);
/// When the limit is reached, the node that has asked for the most checks loses one.
const CHECKS_MAX: usize = 4_096;

impl State {
    /// Returns the open check for the same connection, or a new one.
    pub(super) fn begin_ssh_check(
        &mut self,
        id: String,
        source: NodeId,
        target: NodeId,
        local_user: String,
    ) -> CommandResult {
        if self.node(source).is_none() || self.node(target).is_none() {
            let missing = if self.node(source).is_none() { source } else { target };
            return Err(not_found(ObjectKind::Node, missing));
        }
        check_text(ObjectKind::SshCheck, "user", &local_user, 255)?;
        if id.is_empty() || id.len() > 64 {
            return Err(invalid(ObjectKind::SshCheck, reason::check_id_length()));
        }
        let now = self.now();
        let open = self.ssh_checks_of(source, target).find(|check| {
            check.result == SshCheckResult::Waiting && check.local_user == local_user && check.expires_at > now
        });
        if let Some(open) = open {
            return Ok(Outcome::SshCheck(open.id.clone()));
        }
        if self.ssh_check(&id).is_some() {
            return Err(Refusal::Taken { what: ObjectKind::SshCheck, name: id });
        }
        while self.ssh_checks().len() >= CHECKS_MAX
            && let Some(id) = self.ssh_check_to_drop()
        {
            self.drop_ssh_check(&id);
        }
        self.put_ssh_check(SshCheck {
            id: id.clone(),
            source,
            target,
            local_user,
            created_at: now,
            expires_at: now.after(SSH_CHECK_LIFETIME),
            result: SshCheckResult::Waiting,
        });
        Ok(Outcome::SshCheck(id))
    }

    /// Anybody who can connect makes a server ask, so among its checks the connecting node with the most loses one.
    fn ssh_check_to_drop(&self) -> Option<String> {
        let mut checks = Vec::from_iter(self.ssh_checks().values());
        if self.has(crate::Feature::FairTables) {
            checks = of_largest_source(of_largest_source(checks, |check| check.target), |check| check.source);
        }
        checks.into_iter().min_by_key(|check| (check.created_at, &check.id)).map(|check| check.id.clone())
    }

    pub(super) fn approve_ssh_check(&mut self, id: &str, by: String) -> CommandResult {
        let check = self.open_ssh_check(id, &by)?;
        let at = self.now();
        let expires_at = at.after(APPROVAL_RETENTION);
        self.put_ssh_check(SshCheck { result: SshCheckResult::Approved { at, by }, expires_at, ..check });
        Ok(Outcome::Done)
    }

    pub(super) fn reject_ssh_check(&mut self, id: &str, by: String) -> CommandResult {
        let check = self.open_ssh_check(id, &by)?;
        let at = self.now();
        let expires_at = at.after(REJECTION_RETENTION);
        self.put_ssh_check(SshCheck { result: SshCheckResult::Rejected { at, by }, expires_at, ..check });
        Ok(Outcome::Done)
    }

    /// Approvals under another policy are not valid any more.
    pub(super) fn forget_ssh_approvals(&mut self) {
        let approved = self.ssh_checks().values().filter(|check| check.approved_at().is_some());
        let ids: Vec<String> = approved.map(|check| check.id.clone()).collect();
        ids.iter().for_each(|id| self.drop_ssh_check(id));
    }

    fn open_ssh_check(&self, id: &str, by: &str) -> Result<SshCheck, Refusal> {
        let field = "approver's name";
        check_text(ObjectKind::SshCheck, field, by, 255)?;
        let check = self.ssh_check(id).ok_or_else(|| not_found(ObjectKind::SshCheck, id))?;
        match check.result == SshCheckResult::Waiting && check.expires_at > self.now() {
            true => Ok((**check).clone()),
            false => Err(invalid(ObjectKind::SshCheck, reason::check_over())),
        }
    }
}
