//! Linearizable reads: the leader returns a log index after confirming its quorum (ReadIndex, Raft thesis section 6.4),
//! and the reader waits until it has applied that index. No clocks are involved.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use openraft::{
    ReadPolicy,
    errors::{LinearizableReadError, RaftError},
};
use state_machine::{MemberId, Revision, State, mutants};
use tokio::time::timeout;

use crate::{
    encoding::{LeaderRejection, PeerMethod},
    engine::publish::WaitError,
    interface::error::ReadError,
    requests::{Requests, forward::rejection_of_forward},
    transport::{self, deadline::Deadline},
};

const PAUSE: Duration = Duration::from_millis(20);

impl Requests {
    /// The log index that covers everything committed so far; only the leader knows it.
    pub async fn read_index_here(&self) -> Result<u64, LeaderRejection> {
        if mutants::is_active("read-without-quorum") {
            return Ok(self.replica.latest.borrow().revision().0);
        }
        // A read would send heartbeats.
        if self.replica.raft.are_heartbeats_paused() {
            return Err(LeaderRejection::NotYet);
        }
        match self.replica.raft.call(|raft| async move { raft.get_read_linearizer(ReadPolicy::ReadIndex).await }).await
        {
            Ok(linearizer) => Ok(linearizer.read_log_id().index()),
            Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward))) => {
                Err(rejection_of_forward(forward))
            }
            Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => Err(LeaderRejection::NotYet),
            Err(RaftError::Fatal(fatal)) => Err(LeaderRejection::Unknown(fatal.to_string())),
        }
    }

    async fn read_index_of(&self, leader: MemberId) -> Result<u64, LeaderRejection> {
        let within = self.replica.dialer.timeout(leader);
        let answer =
            transport::call(self.replica.dialer.control(leader), PeerMethod::ReadIndex, Bytes::new(), within).await;
        answer.map_err(|status| LeaderRejection::Unknown(format!("leader {leader}: {}", status.message())))?
    }

    /// The same index from whichever member leads, if that answers at once.
    pub async fn read_index(&self) -> Option<u64> {
        let leader = self.replica.leadership.borrow().leader?;
        if leader == self.replica.me { self.read_index_here().await } else { self.read_index_of(leader).await }.ok()
    }

    /// A State that includes every write acknowledged before this call.
    pub async fn confirm(&self, within: Duration) -> Result<Arc<State>, ReadError> {
        let deadline = Deadline::after(within, &self.replica.dialer.links);
        let mut leadership = self.replica.leadership.clone();
        let mut why = "no leader known".to_string();
        while !deadline.has_passed() {
            // The sender ends with the engine, and nothing below would wait any more.
            if self.replica.tasks.is_stopped() || leadership.has_changed().is_err() {
                return Err(ReadError::Stopped);
            }
            if let Some(failed) = self.replica.failed_entry() {
                return Err(ReadError::EntryFailed(failed.advice("this member")));
            }
            let now = *leadership.borrow_and_update();
            if now.alone {
                return Err(ReadError::Deadline("this member is the leader but has no quorum".into()));
            }
            let leader = now.leader;
            if let Some(leader) = leader {
                let attempt = self.reads.index(async {
                    if leader == self.replica.me {
                        self.read_index_here().await
                    } else {
                        self.read_index_of(leader).await
                    }
                });
                let is_new = |other| other != leader && !mutants::is_active("read-waits-for-former-leader");
                let answer = tokio::select! { biased;
                    answer = deadline.run(attempt) => answer,
                    // The former leader may never answer.
                    _ = leadership.wait_for(|now| now.alone || now.leader.is_some_and(is_new)) => continue,
                };
                match answer {
                    Some(Ok(index)) => return self.at_least(Revision(index), &deadline).await,
                    Some(Err(declined)) => why = declined.to_string(),
                    None => break,
                }
            }
            let _ = timeout(PAUSE, leadership.changed()).await;
        }
        Err(ReadError::Deadline(why))
    }

    pub async fn at_least(&self, revision: Revision, deadline: &Deadline) -> Result<Arc<State>, ReadError> {
        self.replica.published.at_least(revision, deadline).await.map_err(|missed| match missed {
            WaitError::Stopped => ReadError::Stopped,
            WaitError::Deadline => ReadError::Deadline(format!("this member has not applied {revision} yet")),
        })
    }
}
