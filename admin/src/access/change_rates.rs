//! How often users may change their own nodes and pre-auth keys.

use std::{collections::BTreeMap, sync::Mutex, time::Duration};

use state_machine::{Timestamp, UserId, access::Ground};

use crate::status::ApiError;

/// Every change takes a row of the audit log. A user makes so many at once, and then one more each interval.
const BURST: u32 = 50;
const INTERVAL: Duration = Duration::from_secs(60);

/// For each user, when the changes made through this member have been paid for.
#[derive(Default)]
pub struct ChangeRates(Mutex<BTreeMap<UserId, Timestamp>>);

impl ChangeRates {
    /// Counts a change, or refuses it.
    pub fn count(&self, ground: Ground, user: Option<UserId>, now: Timestamp) -> Result<(), ApiError> {
        let Some(user) = user.filter(|_| ground == Ground::SelfService) else { return Ok(()) };
        let mut paid_until = self.0.lock().expect("nothing panics under this lock");
        paid_until.retain(|_, until| *until > now);
        let until = paid_until.entry(user).or_insert(now);
        if until.since(now) > INTERVAL * (BURST - 1) {
            return Err(ApiError::over_quota(format!("more than {BURST} changes in a short time; wait a minute")));
        }
        *until = until.after(INTERVAL);
        Ok(())
    }
}
