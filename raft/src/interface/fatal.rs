//! Why a member cannot continue.

use tokio::sync::watch;

/// Why a member cannot continue.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fatal {
    #[error("this member was removed from the cluster")]
    Removed,
    /// CA generations: the other members', and the newest in this folder.
    #[error(
        "outdated CA: the other members use CA generation {theirs}, but this data directory has {ours}, so it was \
         restored from an old copy or this member was removed; run hsraft member list on another member, and replace this \
         one: hsraft join --replace"
    )]
    Outdated { theirs: u64, ours: u64 },
    /// Damaged storage, or a State that differs from the majority's.
    #[error("storage integrity: {0}")]
    Quarantined(String),
    /// This member's log has continued from an old copy, and differs from the original's.
    #[error("{0}")]
    Forked(Abandoned),
    /// A recovery or restore has replaced the cluster.
    #[error("{0}")]
    Superseded(Abandoned),
    #[error("the cluster is at feature level {needs}, but this version supports only level {has}; run a newer version")]
    ProgramTooOld { has: u32, needs: u32 },
    /// The names of the members.
    #[error(
        "{0} run an earlier version, so this member does not start; reinstall that version here, and start it; {steps}",
        steps = state_machine::steps_without_rolling_upgrade()
    )]
    OlderCluster(String),
    #[error("{0}")]
    Failed(String),
}

/// The tailnet continues without this member's log.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{why}{}", lost_from.map(|index| format!("; its changes from log index {index} on are lost")).unwrap_or_default())]
pub struct Abandoned {
    pub why: String,
    /// The first entry that the tailnet lacks.
    pub lost_from: Option<u64>,
}

/// Keeps the first reason: later ones are only its consequences. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct FatalSignal(watch::Sender<Option<Fatal>>);

impl FatalSignal {
    pub fn report(&self, why: Fatal) {
        self.0.send_if_modified(|known| {
            let first = known.is_none();
            known.get_or_insert(why);
            first
        });
    }

    pub fn get(&self) -> Option<Fatal> {
        self.0.borrow().clone()
    }

    /// Resolves once there is a reason.
    pub async fn wait(&self) -> Fatal {
        let mut reasons = self.0.subscribe();
        loop {
            if let Some(why) = reasons.borrow_and_update().clone() {
                return why;
            }
            reasons.changed().await.expect("self holds the sender");
        }
    }
}
