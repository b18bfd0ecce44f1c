//! Rotation of the sealing key, after a leak or when people leave: `hsraft key rotate --sealing-key`.
//!
//! The key never enters the log, so members send it to each other; State is sealed with it in one log entry, so all
//! members must have it before that.
//!
//! 1. All secrets get a new data key, still under the old sealing key. That State is this rotation's alone: whatever
//!    another one began earlier can never come to pass after it.
//! 2. Each active member puts the new key beside the old one, on disk, and says so. Members that were admitted meanwhile
//!    are asked as well; whoever is admitted later is given both keys (join.rs).
//! 3. One command, which only fits the State of step 1, brings all secrets under another data key, sealed with the new
//!    sealing key, and a new recovery key. Who has applied it lets the new key take the old one's place (keyring.rs).
//!
//! If a member dies on the way, either the command is in the log or it never will be, and each member finds out which
//! of its two keys opens its State.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures::future::join_all;
use state_machine::{Member, MemberId, codes};
use tokio::time::{Instant, sleep};
use zeroize::Zeroizing;

use crate::{
    encoding::{PeerMethod, encode},
    interface::error::ProposeError,
    keys::Keys,
    sealing::keyring::{SealingKeySuccessor, SuccessorRejection},
    transport,
};

/// Timeout for one member to store the key.
const HAND_WITHIN: Duration = Duration::from_secs(10);
/// Time for a member to catch up with the requester.
const CATCH_UP: Duration = Duration::from_secs(5);
/// Interval between two checks.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Concurrent writes of secrets cause a retry; limited.
pub const ATTEMPTS: usize = 5;

/// Result of a rotation.
pub struct SealingKeyRotation {
    /// The id of the newest data key.
    pub data_key: u32,
    /// Number of secrets that were sealed again.
    pub secrets: usize,
    /// Opens the backups made from now on; shown once.
    pub recovery_key: Zeroizing<String>,
}

pub fn failed(error: impl ToString) -> ProposeError {
    ProposeError::Impossible(error.to_string())
}

pub fn rotation_blocked(why: impl Into<String>) -> ProposeError {
    ProposeError::NotReady { code: codes::SEALING_KEY_HELD_UP.number, why: why.into() }
}

impl Keys {
    /// Receives the new key in step 2.
    pub async fn take_successor(&self, successor: SealingKeySuccessor) -> Result<(), SuccessorRejection> {
        let until = Instant::now() + CATCH_UP;
        loop {
            let state = self.replica.latest.borrow().clone();
            match self.sealing.take(successor.clone(), &state) {
                // An earlier successor may be about to be activated.
                Err(SuccessorRejection::Behind | SuccessorRejection::Locked) if Instant::now() < until => {
                    sleep(POLL_INTERVAL).await
                }
                done => return done,
            }
        }
    }

    /// Sends the new key until every active member has it. False: the secrets changed, and the key is useless.
    ///
    /// The last check follows the last answer. A member admitted after that check was admitted by one that has both
    /// keys, and received both.
    pub async fn hand_to_all(self: &Arc<Self>, successor: &SealingKeySuccessor) -> Result<bool, ProposeError> {
        let mut have = BTreeSet::new();
        loop {
            let state = self.requests.confirm(HAND_WITHIN).await.map_err(failed)?;
            if *successor.seen.0 != state.secrets_fingerprint() {
                return Ok(false);
            }
            let missing: Vec<Arc<Member>> =
                state.active_members().filter(|member| !have.contains(&member.id)).cloned().collect();
            if missing.is_empty() {
                return Ok(true);
            }
            for done in join_all(missing.iter().map(|member| self.hand_to(member, successor))).await {
                match done? {
                    Ok(member) => have.insert(member),
                    Err(SuccessorRejection::Changed) => return Ok(false),
                    Err(_) => unreachable!("every other reason is an error"),
                };
            }
        }
    }

    async fn hand_to(
        &self,
        member: &Member,
        successor: &SealingKeySuccessor,
    ) -> Result<Result<MemberId, SuccessorRejection>, ProposeError> {
        let name = &member.name;
        let taken = match member.id == self.replica.me {
            true => self.take_successor(successor.clone()).await,
            false => {
                let client = self.replica.dialer.control(member.id);
                let answer = transport::call(client, PeerMethod::TakeSealingKey, encode(successor), HAND_WITHIN).await;
                answer.map_err(|_| {
                    rotation_blocked(format!(
                        "no response from {name}, and every member must have the new key before it is used; start it, or \
                         remove it: hsraft member remove {name}"
                    ))
                })?
            }
        };
        match taken {
            Ok(()) => Ok(Ok(member.id)),
            Err(SuccessorRejection::Changed) => Ok(Err(SuccessorRejection::Changed)),
            Err(SuccessorRejection::Behind) => Err(rotation_blocked(format!(
                "{name} is lagging; wait until it has caught up: hsraft member list --watch"
            ))),
            Err(SuccessorRejection::Place(why)) => Err(rotation_blocked(format!(
                "{name} cannot store the new key ({why}); make the location of its sealing key writable \
                 (cluster.sealing_key_path) for the rotation, and restart it"
            ))),
            Err(SuccessorRejection::Locked) => {
                Err(rotation_blocked(format!("{name} cannot decrypt the secrets with its sealing key; see its log")))
            }
        }
    }
}
