//! Who makes a request, and how far it has come.

use std::{
    net::IpAddr,
    sync::{Arc, Mutex, atomic::AtomicBool},
};

use axum::extract::Request;
use limits::{Source, body::Meter};
use state_machine::{
    RequestId, Role, State, Timestamp,
    access::{Credential, Denial, Rights},
};

use crate::{
    idempotency_key::IdempotencyKey,
    permission::{ANY_KEY, Permission},
    status::ApiError,
};

/// Who makes a request.
#[derive(Clone, Debug)]
pub struct Caller {
    /// `cli`, or a name such as `api key <prefix>` or `oidc <person>` followed by `from <address>`.
    pub by: String,
    /// When the request began.
    pub rights: Arc<Rights>,
    /// None on the unix socket.
    pub credential: Option<Credential>,
    /// What the route of the request needs.
    pub need: Permission,
    /// Of a request that may come twice.
    pub request: Option<IdempotencyKey>,
    pub progress: Arc<RequestProgress>,
}

impl Caller {
    /// Anyone with access to the unix socket.
    pub fn local() -> Caller {
        Caller::new("cli".into(), None, Rights::of_role(Role::Owner))
    }

    pub fn new(by: String, credential: Option<Credential>, rights: Rights) -> Caller {
        Caller { by, rights: rights.into(), credential, need: ANY_KEY, request: None, progress: Arc::default() }
    }

    /// Its rights in a later state, if it may still use the route there.
    pub fn rights_in(&self, state: &State, now: Timestamp) -> Result<Rights, ApiError> {
        let Some(credential) = &self.credential else { return Ok((*self.rights).clone()) };
        let rights = credential.rights_in(state, now).ok_or(Denial::InvalidCredential)?;
        self.need.admit(&rights).map(|()| rights)
    }

    /// Whether a write that would change nothing can be answered without an entry in the log. A request that may be
    /// repeated needs one: otherwise its repetition could undo a later change.
    pub fn may_skip_log(&self) -> bool {
        self.request.is_none()
    }

    /// Whom its requests count for: the person behind a personal key or session, or else the key.
    pub fn source(&self) -> Option<Source> {
        self.credential.as_ref().map(|credential| self.rights.own.map_or(Source::ApiKey(credential.key), Source::User))
    }

    /// Moves the request from the budget of strangers to that of this caller.
    pub fn take_over(&self, request: &Request) -> Result<(), ApiError> {
        let meter = request.extensions().get::<Meter>().zip(self.source());
        Ok(meter.map_or(Ok(()), |(meter, source)| meter.authenticate(source))?)
    }

    /// Who it is, wherever it calls from.
    pub fn name(&self) -> &str {
        without_address(&self.by)
    }
}

pub fn without_address(by: &str) -> &str {
    match by.rsplit_once(" from ") {
        Some((name, from)) if from.parse::<IpAddr>().is_ok() => name,
        _ => by,
    }
}

/// What one request has done so far.
#[derive(Debug, Default)]
pub struct RequestProgress {
    /// Since it began, this member has caught up with the cluster. Once is enough for a linearizable request.
    pub is_confirmed: AtomicBool,
    last_command: Mutex<Option<RequestId>>,
}

impl RequestProgress {
    pub fn last_command(&self) -> std::sync::MutexGuard<'_, Option<RequestId>> {
        self.last_command.lock().expect("nothing panics under this lock")
    }
}
