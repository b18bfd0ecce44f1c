//! The map streams that are open at this member, for the tasks that probe clients or move them.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use state_machine::{NodeId, SessionId};
use tokio::{
    sync::{Notify, mpsc},
    time::Instant,
};
use tokio_util::sync::CancellationToken;
use world::Entropy;

use super::{
    connection::ClientLink,
    wire::{EncodedFrame, FrameEncoding},
};

/// Streams of one node. It has several while a dead one is not noticed yet, or when its machine was cloned.
const STREAMS_PER_NODE_MAX: usize = 16;
/// A node whose streams are replaced twice within this time may be on two machines.
const REPLACED_AGAIN: Duration = Duration::from_secs(60);
/// So many streams that end within a moment have a common cause.
const MANY_ENDS: usize = 32;
/// A client that ends its stream within this time after the first map may be unable to read that map.
const SHORT_STREAM: Duration = Duration::from_secs(3);
/// So many in a row are no coincidence: `tailscale up` causes two or three.
const SHORT_STREAMS_MIN: u32 = 5;
/// Go waits up to 30 s between two attempts, and may make some at other members.
const SHORT_STREAM_REMEMBERED: Duration = Duration::from_secs(120);

/// Cheap to clone.
#[derive(Clone, Default)]
pub struct OpenStreams(Arc<Mutex<Table>>);

#[derive(Default)]
struct Table {
    streams: BTreeMap<(NodeId, SessionId), OpenStream>,
    duplicated: BTreeSet<(NodeId, SessionId)>,
    /// When a newer stream of the node last replaced one at this member.
    replaced_at: BTreeMap<NodeId, Instant>,
    /// When the last [`MANY_ENDS`] streams ended.
    ended_at: VecDeque<Instant>,
    /// How many streams in a row a node has ended just after their first map, and when last.
    short_streams: BTreeMap<NodeId, (u32, Instant)>,
}

#[derive(Clone)]
pub struct OpenStream {
    pub link: ClientLink,
    /// Ends the stream.
    pub leaving: CancellationToken,
    /// Notified when the node's row has changed.
    pub node_changed: Arc<Notify>,
    pub frames: FrameSink,
}

/// Takes frames without keeping the stream open.
pub type FrameSink = (mpsc::WeakSender<EncodedFrame>, FrameEncoding);

/// Lists a stream until it is dropped.
pub struct StreamEntry {
    all: OpenStreams,
    key: (NodeId, SessionId),
}

impl OpenStreams {
    /// None: the node has too many streams.
    pub fn add(&self, node: NodeId, id: SessionId, stream: OpenStream) -> Option<StreamEntry> {
        let mut table = self.table();
        if table.count(node) >= STREAMS_PER_NODE_MAX {
            return None;
        }
        table.streams.insert((node, id), stream);
        Some(StreamEntry { all: self.clone(), key: (node, id) })
    }

    pub fn has(&self, node: NodeId) -> bool {
        self.table().count(node) > 0
    }

    pub fn link(&self, node: NodeId, id: SessionId) -> Option<ClientLink> {
        self.table().streams.get(&(node, id)).map(|stream| stream.link.clone())
    }

    pub fn frames(&self, node: NodeId, id: SessionId) -> Option<FrameSink> {
        self.table().streams.get(&(node, id)).map(|stream| stream.frames.clone())
    }

    /// Any stream, by chance; none if there is none.
    pub fn random(&self, entropy: &Entropy) -> Option<(NodeId, SessionId, ClientLink)> {
        let table = self.table();
        let (first, last) = (table.streams.first_key_value()?.0.0, table.streams.last_key_value()?.0.0);
        let from = (NodeId(first.0 + entropy.below(last.0 - first.0 + 1)), SessionId(0));
        table
            .streams
            .range(from..)
            .find(|(_, stream)| !stream.link.is_silent())
            .map(|((node, id), stream)| (*node, *id, stream.link.clone()))
    }

    pub fn notify_node_changed(&self, node: NodeId) {
        self.table().of(node).for_each(|stream| stream.node_changed.notify_one());
    }

    pub fn have_many_ended_since(&self, since: Instant) -> bool {
        self.table().ended_at.iter().filter(|at| **at >= since).count() == MANY_ENDS
    }

    /// The streams whose clients can be sent to another member, the newest first.
    pub fn movable(&self) -> Vec<(NodeId, CancellationToken)> {
        let table = self.table();
        let can_move = |link: &ClientLink| link.can_move() && !link.is_silent();
        let mut movable: Vec<_> = table.streams.iter().filter(|(_, stream)| can_move(&stream.link)).collect();
        movable.sort_by_key(|(_, stream)| std::cmp::Reverse(stream.link.opened_at()));
        movable.into_iter().map(|((node, _), stream)| (*node, stream.leaving.clone())).collect()
    }

    /// Ends the streams of a node, without taking that for a failure of the node.
    pub fn send_away(&self, node: NodeId) {
        for stream in self.table().of(node).filter(|stream| stream.link.can_move()) {
            stream.link.mark_sent_away();
            stream.leaving.cancel();
        }
    }

    /// The streams of clients that are not silent, and whether these may lack a frame that was sent to them.
    pub fn with_delivery(&self, revision: state_machine::Revision) -> Vec<(NodeId, SessionId, bool)> {
        let table = self.table();
        let heard = table.streams.iter().filter(|(_, stream)| !stream.link.is_silent());
        heard.map(|((node, id), stream)| (*node, *id, stream.link.may_lack(revision))).collect()
    }

    /// The nodes that run on several machines.
    pub fn duplicated(&self) -> BTreeSet<NodeId> {
        self.table().duplicated.iter().map(|(node, _)| *node).collect()
    }

    /// The nodes that reconnect after every first map.
    pub fn reconnecting(&self) -> Vec<NodeId> {
        let mut table = self.table();
        let mut short = std::mem::take(&mut table.short_streams);
        let has_lasted = |stream: &OpenStream| stream.link.opened_at().elapsed() > 3 * SHORT_STREAM;
        short.retain(|node, (_, at)| at.elapsed() < SHORT_STREAM_REMEMBERED && !table.of(*node).any(has_lasted));
        table.short_streams = short;
        table
            .short_streams
            .iter()
            .filter(|(_, (count, _))| *count >= SHORT_STREAMS_MIN)
            .map(|(node, _)| *node)
            .collect()
    }

    pub fn forget_old_replacements(&self) {
        self.table().replaced_at.retain(|_, at| at.elapsed() < REPLACED_AGAIN);
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Table {
    fn count(&self, node: NodeId) -> usize {
        self.of(node).count()
    }

    fn of(&self, node: NodeId) -> impl Iterator<Item = &OpenStream> {
        self.streams.range((node, SessionId(0))..=(node, SessionId(u64::MAX))).map(|(_, stream)| stream)
    }
}

impl StreamEntry {
    /// Notes that the node has a newer stream. True if that happened to another of its streams a moment ago.
    pub fn is_replaced_again(&self) -> bool {
        let before = self.all.table().replaced_at.insert(self.key.0, Instant::now());
        before.is_some_and(|at| at.elapsed() < REPLACED_AGAIN)
    }

    /// The client has ended the stream, so long after its first map.
    pub fn note_end(&self, after: Duration) {
        let short = &mut self.all.table().short_streams;
        let before = short.remove(&self.key.0).map_or(0, |(count, _)| count);
        short.extend((after < SHORT_STREAM).then(|| (self.key.0, (before.saturating_add(1), Instant::now()))));
    }

    /// The client still reads this stream, although the node has a newer one.
    pub fn mark_duplicated(&self) {
        self.all.table().duplicated.insert(self.key);
    }
}

impl Drop for StreamEntry {
    fn drop(&mut self) {
        let mut table = self.all.table();
        table.streams.remove(&self.key);
        table.duplicated.remove(&self.key);
        table.ended_at.truncate(MANY_ENDS - 1);
        table.ended_at.push_front(Instant::now());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(streams: &OpenStreams, node: u64, id: u64) -> Option<StreamEntry> {
        let stream = OpenStream {
            link: ClientLink::new(true),
            leaving: CancellationToken::new(),
            node_changed: Arc::default(),
            frames: (mpsc::channel(1).0.downgrade(), FrameEncoding::Zstd),
        };
        streams.add(NodeId(node), SessionId(id), stream)
    }

    #[tokio::test]
    async fn the_streams_of_a_node_are_limited() {
        let streams = OpenStreams::default();
        let mut open: Vec<_> = (0..100).filter_map(|id| add(&streams, 1, id)).collect();
        assert_eq!(open.len(), STREAMS_PER_NODE_MAX);
        assert!(add(&streams, 2, 0).is_some());
        open.pop();
        assert!(add(&streams, 1, 100).is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn streams_that_end_together_are_noticed() {
        let (streams, start) = (OpenStreams::default(), Instant::now());
        for ended in 1..100 {
            drop(add(&streams, 1, 0));
            assert_eq!(streams.have_many_ended_since(start), ended >= MANY_ENDS);
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
        drop(add(&streams, 1, 0));
        assert!(!streams.have_many_ended_since(Instant::now()));
    }

    #[tokio::test(start_paused = true)]
    async fn a_replacement_is_remembered_for_a_minute() {
        let streams = OpenStreams::default();
        let replace = |node| add(&streams, node, 0).unwrap().is_replaced_again();
        assert_eq!([replace(1), replace(2), replace(1)], [false, false, true]);
        tokio::time::sleep(REPLACED_AGAIN).await;
        assert!(!replace(1));
    }
}
