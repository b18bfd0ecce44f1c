//! What every handler holds.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use axum::http::Extensions;
use state_machine::Timestamp;

use crate::{
    backend::{Backend, Random},
    caller::Caller,
    options::RouterOptions,
};

/// How long a status waits for proof of a quorum.
pub(crate) const QUORUM_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a reader on a LAN waits for this member to catch up with the cluster.
pub(crate) const CATCH_UP: Duration = Duration::from_millis(500);

/// What every handler holds.
#[derive(Clone)]
pub(crate) struct Api {
    pub backend: Arc<dyn Backend>,
    pub options: Arc<RouterOptions>,
    shared: Arc<Mutex<Extensions>>,
    /// Decides which states the handlers read.
    pub reader: Option<Arc<Caller>>,
}

impl Api {
    pub fn new(backend: Arc<dyn Backend>, options: RouterOptions) -> Api {
        Api { backend, options: Arc::new(options), shared: Arc::default(), reader: None }
    }

    /// What a module keeps between the requests to this member.
    pub fn shared<T: Default + Send + Sync + 'static>(&self) -> Arc<T> {
        self.shared.lock().expect("nothing panics under this lock").get_or_insert_default::<Arc<T>>().clone()
    }

    pub fn seen_by(&self, caller: &Caller) -> Api {
        Api { reader: Some(Arc::new(caller.clone())), ..self.clone() }
    }

    /// Randomness for a secret that is shown once. A repeated request gets the same for the same `name`.
    pub fn random(&self, caller: &Caller, name: &str) -> Random {
        match &caller.request {
            Some(request) => request.random(&self.signing_key(), name),
            None => self.options.random.clone(),
        }
    }

    /// The time of day, or the log's if that is later.
    pub fn now(&self) -> Timestamp {
        (self.options.now)().max(self.backend.latest().now())
    }

    /// A random number for choices the state machine makes.
    pub fn seed(&self) -> u64 {
        let mut bytes = [0; 8];
        (self.options.random)(&mut bytes);
        u64::from_le_bytes(bytes)
    }

    /// What signs sessions and access tokens.
    pub(crate) fn signing_key(&self) -> [u8; 32] {
        self.backend.token_key()
    }
}
