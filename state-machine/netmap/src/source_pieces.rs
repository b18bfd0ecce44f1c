//! Long lists of sources, cut into pieces.
//!
//! Where a piece ends depends on the source that follows, not on its position. So a source that is added or removed
//! changes its own piece and seldom the next.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError, Weak},
};

use ::policy::SourceList;

use crate::{SharedChunk, wire::to_bytes};

/// Pieces have twice as many on average: about a kilobyte compressed, against 300 bytes that each adds to a full map.
const SOURCES_MIN: usize = 256;

/// A part of a list.
pub(crate) struct SourcePiece {
    /// Its first source, with which no other piece of the list begins.
    pub first: Arc<str>,
    /// A JSON list.
    pub json: Arc<SharedChunk>,
}

/// The pieces of lists, by the address of the list in memory.
#[derive(Default)]
pub(crate) struct SourcePieces(Mutex<BTreeMap<usize, CachedPieces>>);

struct CachedPieces {
    /// Keeps the address from being used for another list.
    list: Weak<SourceList>,
    pieces: Arc<[SourcePiece]>,
}

impl SourcePieces {
    pub fn of(&self, list: &Arc<SourceList>) -> Arc<[SourcePiece]> {
        let mut cached = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let address = Arc::as_ptr(list).addr();
        if let Some(known) = cached.get(&address) {
            return known.pieces.clone();
        }
        cached.retain(|_, known| known.list.strong_count() > 0);
        // A piece that did not change keeps its chunk: it is compressed already, and compared by its address.
        let piece = |sources: &[String]| {
            let json = SharedChunk::new(vec![to_bytes(&sources)]);
            let mut known = cached.values().flat_map(|known| &*known.pieces);
            let equal = known.find(|known| *known.first == sources[0] && known.json == json);
            SourcePiece { first: sources[0].as_str().into(), json: equal.map_or(json, |equal| equal.json.clone()) }
        };
        let pieces: Arc<[SourcePiece]> = cut(list.words()).into_iter().map(piece).collect();
        cached.insert(address, CachedPieces { list: Arc::downgrade(list), pieces: pieces.clone() });
        pieces
    }
}

/// Leaves what may differ. When a node joins, that is one piece of each list.
pub(crate) fn without_common_ends([mut old, mut new]: [&[SourcePiece]; 2]) -> [&[SourcePiece]; 2] {
    while let ([one, others @ ..], [same, rest @ ..]) = (old, new)
        && Arc::ptr_eq(&one.json, &same.json)
    {
        (old, new) = (others, rest);
    }
    while let ([others @ .., one], [rest @ .., same]) = (old, new)
        && Arc::ptr_eq(&one.json, &same.json)
    {
        (old, new) = (others, rest);
    }
    [old, new]
}

fn cut(sources: &[String]) -> Vec<&[String]> {
    let (mut pieces, mut start) = (Vec::new(), 0);
    // A list may name an address twice.
    let mut firsts: BTreeSet<&String> = sources.first().into_iter().collect();
    for (at, source) in sources.iter().enumerate() {
        if at - start >= SOURCES_MIN && hash(source).is_multiple_of(SOURCES_MIN as u64) && firsts.insert(source) {
            pieces.push(&sources[start..at]);
            start = at;
        }
    }
    pieces.extend(Some(&sources[start..]).filter(|last| !last.is_empty()));
    pieces
}

/// The upper half of a multiplicative hash: consecutive addresses differ only in their last characters.
fn hash(source: &str) -> u64 {
    source
        .bytes()
        .fold(0, |hash: u64, byte| (hash.rotate_left(29) ^ u64::from(byte)).wrapping_mul(0x9e37_79b9_7f4a_7c15))
        >> 32
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses(count: u32) -> Vec<String> {
        (0..count).map(|number| std::net::Ipv4Addr::from(0x6440_0000 + number).to_string()).collect()
    }

    #[test]
    fn a_removed_source_changes_few_pieces() {
        let sources = addresses(20_000);
        let before = cut(&sources);
        assert_eq!(before.concat(), sources);
        assert!((30..50).contains(&before.len()), "{}", before.len());
        let removed = (0..sources.len()).step_by(400);
        let changed = removed.clone().map(|at| {
            let fewer = [&sources[..at], &sources[at + 1..]].concat();
            cut(&fewer).into_iter().filter(|piece| !before.contains(piece)).count()
        });
        assert!(changed.sum::<usize>() <= removed.count() * 5 / 4);
    }

    #[test]
    fn repeated_sources_do_not_begin_two_pieces() {
        let sources = [addresses(3000), addresses(3000)].concat();
        let pieces = cut(&sources);
        assert_eq!(pieces.concat(), sources);
        assert_eq!(pieces.iter().map(|piece| &piece[0]).collect::<BTreeSet<_>>().len(), pieces.len());
        assert!(cut(&[]).is_empty());
    }
}
