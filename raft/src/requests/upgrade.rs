//! Rolling upgrades: the feature level of each member's program, and when the cluster may use a new level.
//!
//! Until a level is raised, every member can return to the older program, so nothing that an older program cannot read
//! may enter the log. Members report what their running program can apply once a second (health.rs).

use std::{sync::Arc, time::Duration};

use state_machine::{Command, Refusal};

use crate::requests::Requests;

/// All programs must have supported the level for this long, unless the operator overrides it.
pub const ABLE_FOR: Duration = Duration::from_secs(300);

impl Requests {
    /// Whether a command may enter the log now; called on the leader.
    pub async fn admits(self: &Arc<Self>, command: &Command) -> Result<(), Refusal> {
        if let Command::RaiseFeatureLevel { level, at_once } = command {
            return self.may_raise(*level, *at_once);
        }
        // No command needs more than the program that knows it.
        let has_all_features = self.replica.latest.borrow().feature_level() >= self.replica.feature_level;
        let seen = if has_all_features { Ok(()) } else { self.replica.latest.borrow().admits(command) };
        if seen.is_ok() {
            return seen;
        }
        // A new leader may not have applied the last raise yet.
        match self.confirm(Duration::from_secs(1)).await {
            Ok(state) => state.admits(command),
            Err(_) => seen,
        }
    }

    fn may_raise(&self, level: u32, at_once: bool) -> Result<(), Refusal> {
        let state = self.replica.latest.borrow().clone();
        if level <= state.feature_level() {
            return Ok(());
        }
        let not_now = |why: String| Refusal::UpgradeNotYet { why };
        for member in state.active_members() {
            let name = &member.name;
            let has = self.health.level_of(member.id).ok_or_else(|| {
                not_now(format!(
                    "no response from {name}, so its version is unknown; start it, or remove it: hsraft member remove \
                     {name}"
                ))
            })?;
            if has < level {
                return Err(Refusal::ProgramTooOld { has, needs: level });
            }
        }
        match self.health.tracker.able() {
            _ if at_once => Ok(()),
            Some((common, since)) if common >= level && since >= ABLE_FOR => Ok(()),
            able => {
                let since = able.filter(|(common, _)| *common >= level).map_or(0, |(_, since)| since.as_secs());
                Err(not_now(format!(
                    "all members have supported the level for {since} s, but {} s are required; wait, or pass --now if \
                     an interruption is acceptable",
                    ABLE_FOR.as_secs()
                )))
            }
        }
    }
}
