//! Which state a handler reads, and how its commands enter the log.
//!
//! This member's own state may be old, so nothing is changed and no secret is returned on its word alone: a credential is
//! checked again in a state that a quorum has confirmed, or by apply.

#[cfg(test)]
mod tests;

use std::sync::{Arc, atomic::Ordering};

use limits::throttle::Activity;
use state_machine::{
    ApiRequest, Command, CommandResult, LogEntry, Outcome, Proposer, Refusal, RequestId, State, Version,
    access::{self, Ground},
};

use crate::{
    caller::Caller,
    context::{Api, CATCH_UP},
    request::{Consistency, Query},
    stale,
    status::ApiError,
};

/// How often a change is repeated because its object changed at the same moment. Each round has one winner, and
/// Terraform changes ten resources at a time, starting the next when one is done.
const ATTEMPTS: usize = 64;

impl Api {
    /// The state to answer from: what is certainly current, because consoles change at one member and look at another.
    /// Without a majority that cannot be had; then what this member has is better than nothing.
    /// `?consistency=local` does not ask around, `?consistency=linearizable` wants certainty or an error.
    pub(crate) async fn read<T>(&self, query: &Query<T>) -> Result<Arc<State>, ApiError> {
        match query.consistency {
            None if self.confirm_soon().await.is_none() => stale::mark(),
            None | Some(Consistency::Local) => {}
            Some(Consistency::Linearizable) => return self.current().await,
        }
        let state = self.backend.latest();
        let Some(caller) = &self.reader else { return Ok(state) };
        Ok(caller.rights_in(&state, self.now())?.view(state))
    }

    /// The state to look things up in before changing them: what another member answered a moment ago is in it. A
    /// repeated request finds its objects as it did the first time.
    pub(crate) async fn current(&self) -> Result<Arc<State>, ApiError> {
        let Some(caller) = &self.reader else { return Ok(self.backend.confirm().await?) };
        let (state, rights) = self.confirm_for(caller).await?;
        let as_at_first = caller.request.as_ref().map(|request| Arc::new(state.before_request(request.first())));
        Ok(rights.view(as_at_first.unwrap_or(state)))
    }

    /// The state to reply from after a change: the object of the request's last command is as that command left it.
    pub(crate) fn written(&self) -> Arc<State> {
        let state = self.backend.latest();
        let Some(caller) = &self.reader else { return state };
        let as_written = caller.progress.last_command().map(|id| Arc::new(state.after_command(id)));
        caller.rights.view(as_written.unwrap_or(state))
    }

    /// What is certainly current, if that can be had soon.
    pub(crate) async fn confirm_soon(&self) -> Option<Arc<State>> {
        let confirmed = self.confirm_once(self.reader.as_deref());
        tokio::time::timeout(CATCH_UP.max(self.backend.confirm_time()), confirmed).await.ok()?.ok()
    }

    /// The whole current state and the caller's rights in it, if the caller may still use its route.
    pub(crate) async fn confirm_for(&self, caller: &Caller) -> Result<(Arc<State>, access::Rights), ApiError> {
        let state = self.confirm_once(Some(caller)).await?;
        caller.rights_in(&state, self.now()).map(|rights| (state, rights))
    }

    async fn confirm_once(&self, caller: Option<&Caller>) -> Result<Arc<State>, ApiError> {
        let is_confirmed = caller.map(|caller| &caller.progress.is_confirmed);
        if !is_confirmed.is_some_and(|flag| flag.load(Ordering::Acquire)) {
            self.backend.confirm().await?;
            is_confirmed.inspect(|flag| flag.store(true, Ordering::Release));
        }
        Ok(self.backend.latest())
    }

    /// Has a command done; afterwards [`Api::written`] shows it.
    pub(crate) async fn propose(&self, caller: &Caller, command: Command) -> Result<Outcome, ApiError> {
        Ok(self.ask(caller, command, None).await??)
    }

    /// [`Api::propose`] for callers who want to know a refusal from a failure, or have read a version of the object.
    pub(crate) async fn ask(
        &self,
        caller: &Caller,
        command: Command,
        based_on: Option<Version>,
    ) -> Result<CommandResult, ApiError> {
        let id = caller.request.as_ref().map_or_else(|| self.backend.new_request(), |request| request.next());
        self.ask_as(caller, id, command, based_on).await
    }

    /// Proposes a command that is computed from the current state, and again if its object has changed meanwhile.
    pub(crate) async fn propose_computed(
        &self,
        caller: &Caller,
        compute: impl Fn(&State) -> Result<(Command, Option<Version>), ApiError>,
    ) -> Result<Outcome, ApiError> {
        let mut attempt = 1;
        loop {
            let (command, based_on) = compute(&*self.current().await?)?;
            match self.ask(caller, command, based_on).await? {
                Err(Refusal::Changed { .. }) if attempt < ATTEMPTS => attempt += 1,
                answer => return Ok(answer?),
            }
        }
    }

    /// The id of a command that does not depend on the order of the request's commands.
    pub(crate) fn command_id(&self, caller: &Caller, name: &str) -> RequestId {
        caller.request.as_ref().map_or_else(|| self.backend.new_request(), |request| request.named(name))
    }

    pub(crate) async fn ask_as(
        &self,
        caller: &Caller,
        id: RequestId,
        command: Command,
        based_on: Option<Version>,
    ) -> Result<CommandResult, ApiError> {
        // Apply does not check the credential of a repetition, and the reply may contain a secret.
        let state = match caller.request.is_some() {
            true => self.confirm_for(caller).await?.0,
            false => self.backend.latest(),
        };
        *caller.progress.last_command() = Some(id);
        if let Some(answer) = state.answer_to(id) {
            return Ok(answer.clone());
        }
        // Also checked here, so that a caller without the rights cannot fill the log.
        let now = self.now();
        let rights = caller.rights_in(&state, now)?;
        let ground = access::authorize(&state, &rights, now, &command)?;
        let throttled = caller.source().filter(|_| !rights.is_admin());
        let request =
            ApiRequest { credential: caller.credential.clone(), idempotent: caller.request.is_some(), based_on };
        let is_routine = state.is_routine_change(&request, &command);
        let proposer = Proposer { by: caller.by.clone(), api: Some(Box::new(request)) };
        if let Some(source) = throttled {
            // The refusal of a request that may be repeated is stored, so that a late copy of it cannot succeed.
            if caller.may_skip_log()
                && let Some(refusal) = self.certain_refusal(caller, &proposer, &command).await?
            {
                return Ok(Err(refusal));
            }
            let activity = match ground {
                Ground::SelfService => Activity::SelfService,
                _ if is_routine => Activity::RoutineChange,
                Ground::Administrator => Activity::LimitedChange,
            };
            let passed = self.options.limits.throttle.pass_command(activity, source, &command).await;
            passed.map_err(|throttled| ApiError::throttled(activity, throttled))?;
        }
        Ok(self.backend.propose_as(id, proposer, command).await?)
    }

    /// What the confirmed state answers to a command, if that is a refusal.
    async fn certain_refusal(
        &self,
        caller: &Caller,
        proposer: &Proposer,
        command: &Command,
    ) -> Result<Option<Refusal>, ApiError> {
        let (by, api) = (proposer.by.clone(), proposer.api.clone());
        let entry = LogEntry { request: None, at: self.now(), by, command: command.clone(), api };
        let refusal = |state: Arc<State>| State::clone(&state).apply_entry(state.revision(), &entry).err();
        match refusal(self.backend.latest()) {
            Some(_) => Ok(refusal(self.confirm_once(Some(caller)).await?)),
            None => Ok(None),
        }
    }

    /// The caller as an entry of the log names it.
    pub(crate) fn proposer(&self, caller: &Caller) -> Proposer {
        let request = Box::new(ApiRequest { credential: caller.credential.clone(), ..ApiRequest::default() });
        Proposer { by: caller.by.clone(), api: Some(request) }
    }
}
