//! A change through the API is authorized where it is applied: the member that was asked may not know of a revocation.

use super::{ApplyContext, audit};
use crate::{
    ApiRequest, Command, CommandResult, Feature, LogEntry, Outcome, State,
    access::{self, Denial, Rights, Scope},
    model::*,
};

impl State {
    pub(super) fn apply_for_caller(
        &mut self,
        stamp: ApplyContext,
        entry: &LogEntry,
        request: &ApiRequest,
    ) -> CommandResult {
        self.advance(stamp.revision);
        self.advance_clock(stamp.at);
        let (now, credential) = (self.now(), request.credential.as_ref());
        let rights = match credential {
            Some(_) if crate::mutants::is_active("revoked-key-accepted") => Rights::of_role(Role::Admin),
            Some(credential) => credential.rights_in(self, now).ok_or(Denial::InvalidCredential)?,
            None => Rights::of_role(Role::Owner),
        };
        let ground = access::authorize(self, &rights, now, &entry.command)?;
        if let Some(seen) = request.based_on {
            self.check_version(&entry.command, seen)?;
        }
        let creator = Creator { name: audit::actor(&entry.by).0.to_owned(), user: rights.person };
        let command = access::prepare(self, creator, ground, now, entry.command.clone());
        let origin = credential.map(|credential| self.origin_through(credential.key)).unwrap_or_default();
        let approves_routes = match command {
            Command::SetNodeTags { node, .. } | Command::EditNodeTags { node, .. } => {
                let approval = Command::ApproveRoutes { node, routes: Default::default() };
                self.has(Feature::TagsKeepApprovals) && access::authorize(self, &rights, now, &approval).is_ok()
            }
            _ => false,
        };
        let outcome = self.apply_as(stamp, command, approves_routes)?;
        self.record_origin(&entry.command, &outcome, origin);
        if let (Command::SuspendUser { .. }, Outcome::User(id), false) =
            (&entry.command, &outcome, rights.write.has(Scope::Users))
        {
            self.put_user(User { suspended_by_delegate: true, ..self.known_user(*id)? });
        }
        Ok(outcome)
    }
}
