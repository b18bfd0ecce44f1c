//! A client whose synchronization fails, for example with a member, tries again only after its next large change of the
//! map. Until then it would trust a removed key, or enforce no lock at all. So its stream repeats `TKAInfo`.

use std::time::Duration;

use state_machine::{LockInfo, NodeId, State};
use tokio::time::{Instant, sleep_until};
use world::Backoff;

/// It doubles, because a client never follows after `tailscale lock local-disable`.
const FIRST_DELAY: Duration = Duration::from_secs(5);
const DELAY_MAX: Duration = Duration::from_secs(3_600);

#[derive(Default)]
pub struct LockReminder(Option<Pending>);

struct Pending {
    info: LockInfo,
    delays: Backoff,
    at: Instant,
}

impl LockReminder {
    /// After the client was sent the map of this state.
    pub fn follow(&mut self, state: &State, node: NodeId) {
        let node = state.node(node).filter(|node| !state.is_expired(node.id));
        let info = node
            .and_then(|node| state.lock_info(node).filter(|info| node.lock_head.map(LockInfo::Head) != Some(*info)));
        if info != self.0.as_ref().map(|pending| pending.info) {
            self.0 = {
                let mut delays = Backoff::new(FIRST_DELAY, DELAY_MAX);
                let at = Instant::now() + delays.next_pause();
                info.map(|info| Pending { info, delays, at })
            };
        }
    }

    /// Cancel safe.
    pub async fn due(&mut self) -> LockInfo {
        let Some(pending) = &mut self.0 else { return std::future::pending().await };
        sleep_until(pending.at).await;
        pending.at = Instant::now() + pending.delays.next_pause();
        pending.info
    }
}
