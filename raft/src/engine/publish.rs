//! The latest State as a watch channel; and one wake-up call for each proposer that waits for a revision: waking a
//! thousand proposers at every batch would cost more than applying it.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use state_machine::{Revision, State};
use tokio::sync::{oneshot, watch};

use crate::transport::deadline::Deadline;

/// By revision; `None` once nothing more is published.
type Waiting = Arc<Mutex<Option<BTreeMap<u64, Vec<oneshot::Sender<()>>>>>>;

/// The end that publishes; there is one.
pub struct StatePublisher {
    latest: watch::Sender<Arc<State>>,
    waiting: Waiting,
}

/// The end that reads and waits.
#[derive(Clone)]
pub struct StateReader {
    pub latest: watch::Receiver<Arc<State>>,
    waiting: Waiting,
}

/// Why a revision was not reached.
#[derive(Debug, PartialEq, Eq)]
pub enum WaitError {
    Deadline,
    Stopped,
}

/// Both ends.
pub fn state_channel(state: Arc<State>) -> (StatePublisher, StateReader) {
    let (sender, latest) = watch::channel(state);
    let waiting = Arc::new(Mutex::new(Some(BTreeMap::new())));
    (StatePublisher { latest: sender, waiting: waiting.clone() }, StateReader { latest, waiting })
}

impl StatePublisher {
    /// Publishes a State and wakes everyone who waits for its revision. False after [`StateReader::freeze`].
    pub fn put(&self, state: Arc<State>) -> bool {
        let next = state.revision().0 + 1;
        // The previous State is freed outside the lock.
        let (_previous, due) = {
            let mut waiting = self.waiting.lock().expect("nobody panics while holding the waiters");
            let Some(waiting) = &mut *waiting else { return false };
            let later = waiting.split_off(&next);
            (self.latest.send_replace(state), std::mem::replace(waiting, later))
        };
        for waiter in due.into_values().flatten() {
            let _ = waiter.send(());
        }
        true
    }
}

impl Drop for StatePublisher {
    fn drop(&mut self) {
        // Nothing more will be applied: dropping the senders wakes all waiters with an error.
        *self.waiting.lock().expect("nobody panics while holding the waiters") = None;
    }
}

impl StateReader {
    /// Ends publishing, and returns the last State. It has every write that this member acknowledges.
    pub fn freeze(&self) -> Arc<State> {
        *self.waiting.lock().expect("nobody panics while holding the waiters") = None;
        self.latest.borrow().clone()
    }

    /// The latest State, once it is at `revision` or later.
    pub async fn at_least(&self, revision: Revision, until: &Deadline) -> Result<Arc<State>, WaitError> {
        if let Some(state) = self.reached(revision) {
            return Ok(state);
        }
        let woken = self.wait_for(revision).ok_or(WaitError::Stopped)?;
        // It may have been published between the first check and the registration.
        if let Some(state) = self.reached(revision) {
            return Ok(state);
        }
        match until.run(woken).await {
            Some(Ok(())) => Ok(self.latest.borrow().clone()),
            Some(Err(_)) => Err(WaitError::Stopped),
            None => Err(WaitError::Deadline),
        }
    }

    fn wait_for(&self, revision: Revision) -> Option<oneshot::Receiver<()>> {
        let (waiter, woken) = oneshot::channel();
        let mut waiting = self.waiting.lock().expect("nobody panics while holding the waiters");
        waiting.as_mut()?.entry(revision.0).or_default().push(waiter);
        Some(woken)
    }

    fn reached(&self, revision: Revision) -> Option<Arc<State>> {
        Some(self.latest.borrow().clone()).filter(|state| state.revision() >= revision)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn at(revision: u64) -> Arc<State> {
        let mut state = State::default();
        state.advance(Revision(revision));
        Arc::new(state)
    }

    #[tokio::test]
    async fn nothing_is_published_after_a_freeze() {
        let (publisher, published) = state_channel(at(1));
        let waiter = published.wait_for(Revision(3)).unwrap();
        assert!(publisher.put(at(2)));
        assert_eq!(published.freeze().revision(), Revision(2));
        assert!(!publisher.put(at(3)));
        assert_eq!(published.latest.borrow().revision(), Revision(2));
        assert!(waiter.await.is_err());
    }

    #[tokio::test]
    async fn wakes_only_waiters_of_the_revision() {
        let (publisher, published) = state_channel(at(1));
        let soon = || Deadline::after(Duration::from_secs(10), &Default::default());
        assert_eq!(published.at_least(Revision(1), &soon()).await.unwrap().revision(), Revision(1));
        let five = tokio::spawn({
            let published = published.clone();
            async move { published.at_least(Revision(5), &soon()).await.map(|state| state.revision()) }
        });
        let nine = tokio::spawn({
            let published = published.clone();
            async move { published.at_least(Revision(9), &soon()).await.map(|state| state.revision()) }
        });
        tokio::task::yield_now().await;
        publisher.put(at(4));
        publisher.put(at(6));
        assert_eq!(five.await.unwrap(), Ok(Revision(6)));
        assert!(!nine.is_finished());
        drop(publisher);
        assert_eq!(nine.await.unwrap(), Err(WaitError::Stopped));
        assert_eq!(published.at_least(Revision(9), &soon()).await.unwrap_err(), WaitError::Stopped);
    }
}
