//! Learns which relays have a destination, so that a slow uplink does not carry each packet once for every member.
//!
//! A packet goes to all relays until one announces that it has delivered. The others then get one packet a second, in case
//! the client has connected there too.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use bytes::Bytes;
use state_machine::MemberId;
use tailcfg::NodeKey;
use tokio::{sync::broadcast, time::Instant};

const REPEAT: Duration = Duration::from_secs(1);
const VALID: Duration = Duration::from_secs(2);
const QUEUED_MAX: usize = 256;

pub struct Locations {
    me: MemberId,
    tables: Mutex<Tables>,
    announcements: broadcast::Sender<Bytes>,
}

struct Tables {
    announced: BTreeMap<(NodeKey, MemberId), Instant>,
    /// The last packet to a member that has not announced the key; for this member, its last announcement.
    sent: BTreeMap<(NodeKey, MemberId), Instant>,
    pruned_at: Instant,
}

impl Locations {
    pub fn new(me: MemberId) -> Locations {
        let tables = Tables { announced: BTreeMap::new(), sent: BTreeMap::new(), pruned_at: Instant::now() };
        Locations { me, tables: tables.into(), announcements: broadcast::Sender::new(QUEUED_MAX) }
    }

    /// Each is a key and a member's id. That is shorter than any packet.
    pub fn announcements(&self) -> broadcast::Receiver<Bytes> {
        self.announcements.subscribe()
    }

    pub fn announce(&self, key: NodeKey) {
        if self.tables().is_due(key, self.me) {
            drop(self.announcements.send([&key.0[..], &self.me.0.to_be_bytes()].concat().into()));
        }
    }

    /// False if this is no announcement.
    pub fn learn(&self, bytes: &[u8]) -> bool {
        let place = bytes
            .split_first_chunk()
            .and_then(|(key, member)| Some((NodeKey(*key), MemberId(u64::from_be_bytes(member.try_into().ok()?)))));
        self.tables().announced.extend(place.map(|place| (place, Instant::now())));
        place.is_some()
    }

    pub fn should_forward(&self, key: NodeKey, to: MemberId) -> bool {
        let mut tables = self.tables();
        let all = tables.announced.range((key, MemberId(0))..=(key, MemberId(u64::MAX)));
        let is_there = all.filter(|(_, at)| at.elapsed() < VALID).map(|((_, member), _)| *member == to).max();
        is_there.unwrap_or(true) || tables.is_due(key, to)
    }

    fn tables(&self) -> MutexGuard<'_, Tables> {
        let mut tables = self.tables.lock().unwrap_or_else(PoisonError::into_inner);
        if tables.pruned_at.elapsed() >= VALID {
            tables.pruned_at = Instant::now();
            tables.announced.retain(|_, at| at.elapsed() < VALID);
            tables.sent.retain(|_, at| at.elapsed() < VALID);
        }
        tables
    }
}

impl Tables {
    fn is_due(&mut self, key: NodeKey, member: MemberId) -> bool {
        let is_due = self.sent.get(&(key, member)).is_none_or(|at| at.elapsed() >= REPEAT);
        self.sent.extend(is_due.then(|| ((key, member), Instant::now())));
        is_due
    }
}

#[cfg(test)]
#[tokio::test(start_paused = true)]
async fn packets_go_to_all_relays_unless_one_has_announced_the_destination() {
    let ([first, second], key) = ([1, 2].map(|id| Locations::new(MemberId(id))), NodeKey([7; 32]));
    let of_ten = || [2, 3].map(|to| (0..10).filter(|_| first.should_forward(key, MemberId(to))).count());
    let mut announcements = second.announcements();
    assert!(!first.learn(&[0; 39]) && !first.learn(&[0; 41]));
    assert_eq!(of_ten(), [10, 10]);
    (0..10).for_each(|_| second.announce(key));
    assert!(first.learn(&announcements.try_recv().unwrap()) && announcements.is_empty());
    for expected in [[10, 1], [10, 1], [10, 10]] {
        assert_eq!(of_ten(), expected);
        tokio::time::sleep(REPEAT).await;
    }
}
