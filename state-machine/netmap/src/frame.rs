//! A frame as a list of parts, so that what many clients get is serialised and compressed once.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, OnceLock, PoisonError,
        atomic::{AtomicU32, Ordering},
    },
};

use crate::wire::SharedBytes;

/// A chunk of at least this size is compressed again, harder, when it has been sent so often. Most chunks are outdated
/// sooner, and would not repay the time.
const POPULAR_BYTES_MIN: usize = 64 << 10;
const POPULAR_USES: u32 = 32;

/// How hard to compress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effort {
    Fast,
    Thorough,
}

/// One message of a map stream. Its JSON is the concatenation of its parts.
#[derive(Debug, PartialEq, Eq)]
pub struct MapFrame(pub(crate) Vec<FramePart>);

/// A part of a frame's JSON.
#[derive(Debug, PartialEq, Eq)]
pub enum FramePart {
    /// For this client alone.
    Own(Vec<u8>),
    /// Also in the frames of other clients.
    Shared(Arc<SharedChunk>),
}

/// JSON that is the same in many frames: items with commas between them.
#[derive(Debug, Default)]
pub struct SharedChunk {
    items: Vec<SharedBytes>,
    json_bytes: usize,
    compressed: OnceLock<SharedBytes>,
    uses: AtomicU32,
    smaller: OnceLock<SharedBytes>,
}

impl MapFrame {
    /// The parts, in order.
    pub fn parts(&self) -> &[FramePart] {
        &self.0
    }

    /// The whole JSON text.
    pub fn to_json(&self) -> Vec<u8> {
        let mut json = Vec::new();
        for part in &self.0 {
            match part {
                FramePart::Own(bytes) => json.extend_from_slice(bytes),
                FramePart::Shared(chunk) => chunk.write_to(&mut json),
            }
        }
        json
    }
}

impl From<Vec<u8>> for MapFrame {
    fn from(json: Vec<u8>) -> MapFrame {
        MapFrame(vec![FramePart::Own(json)])
    }
}

impl FromIterator<FramePart> for MapFrame {
    fn from_iter<I: IntoIterator<Item = FramePart>>(parts: I) -> MapFrame {
        MapFrame(parts.into_iter().collect())
    }
}

impl SharedChunk {
    /// A chunk of these items.
    pub fn new(items: Vec<SharedBytes>) -> Arc<SharedChunk> {
        let json_bytes = items.iter().map(|item| item.len() + 1).sum::<usize>().saturating_sub(1);
        Arc::new(SharedChunk { items, json_bytes, ..SharedChunk::default() })
    }

    /// The compressed JSON, for one more client. The results of `compress` are kept, so all callers must use the same format.
    pub fn compressed<E>(&self, compress: impl Fn(&[u8], Effort) -> Result<Vec<u8>, E>) -> Result<&SharedBytes, E> {
        let compress = |effort| {
            let mut json = Vec::new();
            self.write_to(&mut json);
            compress(&json, effort)
        };
        let fast = match self.compressed.get() {
            Some(fast) => fast,
            None => {
                let fast = compress(Effort::Fast)?;
                self.compressed.get_or_init(|| fast.into())
            }
        };
        if self.json_bytes >= POPULAR_BYTES_MIN && self.uses.fetch_add(1, Ordering::Relaxed) == POPULAR_USES {
            let thorough = compress(Effort::Thorough)?;
            if thorough.len() < fast.len() {
                self.smaller.get_or_init(|| thorough.into());
            }
        }
        Ok(self.smaller.get().unwrap_or(fast))
    }

    pub(crate) fn items(&self) -> &[SharedBytes] {
        &self.items
    }

    pub(crate) fn json_bytes(&self) -> usize {
        self.json_bytes
    }

    pub(crate) fn write_to(&self, json: &mut Vec<u8>) {
        json.reserve(self.json_bytes);
        for (at, item) in self.items.iter().enumerate() {
            if at > 0 {
                json.push(b',');
            }
            json.extend_from_slice(item);
        }
    }
}

impl PartialEq for SharedChunk {
    fn eq(&self, other: &SharedChunk) -> bool {
        let is_same = |(one, other): (&SharedBytes, &SharedBytes)| Arc::ptr_eq(one, other) || one == other;
        self.items.len() == other.items.len() && self.items.iter().zip(&other.items).all(is_same)
    }
}

impl Eq for SharedChunk {}

/// Chunks by the addresses in memory of their items, which they keep alive.
#[derive(Default)]
pub(crate) struct ChunkCache(Mutex<BTreeMap<Vec<usize>, Arc<SharedChunk>>>);

impl ChunkCache {
    /// The chunk of these items. A cache that has `chunks_max` others forgets them.
    pub fn chunk_of(&self, items: Vec<SharedBytes>, chunks_max: usize) -> Arc<SharedChunk> {
        let key: Vec<usize> = items.iter().map(|item| Arc::as_ptr(item).addr()).collect();
        let mut chunks = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = chunks.get(&key) {
            return known.clone();
        }
        if chunks.len() >= chunks_max {
            chunks.clear();
        }
        chunks.entry(key).or_insert(SharedChunk::new(items)).clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The lengths that a chunk has for its first and for its hundredth client, and how often it was compressed.
    fn lengths(json_bytes: usize, thorough_bytes: usize) -> (usize, usize, u32) {
        let (chunk, calls) = (SharedChunk::new(vec![vec![b'1'; json_bytes].into()]), AtomicU32::new(0));
        let compress = |_: &[u8], effort| {
            calls.fetch_add(1, Ordering::Relaxed);
            Ok::<_, ()>(vec![0; if effort == Effort::Fast { 10 } else { thorough_bytes }])
        };
        let lengths: Vec<usize> = (0..100).map(|_| chunk.compressed(compress).unwrap().len()).collect();
        (lengths[0], lengths[99], calls.into_inner())
    }

    #[test]
    fn a_large_chunk_that_many_get_is_compressed_again() {
        assert_eq!(lengths(POPULAR_BYTES_MIN, 9), (10, 9, 2));
        assert_eq!(lengths(POPULAR_BYTES_MIN, 11), (10, 10, 2));
        assert_eq!(lengths(POPULAR_BYTES_MIN - 1, 9), (10, 10, 1));
    }
}
