//! Backup files, and the snapshots and log entries inside them. Checksums are added here, since a fuzzer cannot guess them.

use std::sync::LazyLock;

use bytes::Bytes;
use raft::backup::format::{self, FullBackupHeader, LogSegmentHeader};
use sha2::{Digest, Sha256};
use state_machine::{Revision, State, codec};

const FILE: u8 = 0;
const SNAPSHOT: u8 = 1;
const ENTRY: u8 = 2;

/// The first byte says what the rest is.
pub fn check(input: &[u8]) -> bool {
    let Some((kind, bytes)) = input.split_first() else { return false };
    match kind % 3 {
        FILE => is_file(&[bytes, &crc32c::crc32c(bytes).to_le_bytes()].concat().into()),
        SNAPSHOT => is_snapshot(&[bytes, &Sha256::digest(bytes)].concat()),
        _ => bytes.split_first().is_some_and(|(state, entry)| is_entry(*state, entry)),
    }
}

fn is_file(file: &Bytes) -> bool {
    if let Ok(backup) = format::full_from_file(file) {
        assert_eq!(format::full_head(file).as_ref(), Ok(&backup.head));
        return true;
    }
    let Ok((head, entries)) = format::segment_from_file(file) else { return false };
    let again = format::segment_from_file(&format::segment_to_file(&head, &entries).into());
    assert!(again.is_ok_and(|(other, read)| other == head && read.len() == entries.len()));
    true
}

fn is_snapshot(bytes: &[u8]) -> bool {
    let Ok(state) = State::from_snapshot(bytes) else { return false };
    assert!(State::from_snapshot(&state.to_snapshot()).is_ok_and(|again| again.hash() == state.hash()));
    true
}

/// A restore applies the entries of segments to a state.
fn is_entry(state: u8, bytes: &[u8]) -> bool {
    let Ok(entry) = codec::decode_entry(bytes) else { return false };
    let mut state = LOGS[usize::from(state) % LOGS.len()].state.clone();
    let _ = state.apply_entry(Revision(state.revision().0 + 1), &entry);
    true
}

/// A log that a release wrote, and the state that it led to.
struct StoredLog {
    entries: Vec<Vec<u8>>,
    state: State,
}

/// `state-machine/tests/old.rs` describes the file.
static LOGS: LazyLock<Vec<StoredLog>> = LazyLock::new(|| {
    let compressed = include_bytes!("../../../state-machine/tests/old/d730167.zst");
    let file = zstd::decode_all(&compressed[..]).expect("a fixture");
    let mut rest = file.as_slice();
    let mut blocks = std::iter::from_fn(|| {
        let (length, tail) = rest.split_first_chunk()?;
        let (block, tail) = tail.split_at(u32::from_be_bytes(*length) as usize);
        rest = tail;
        Some(block)
    });
    let mut logs = Vec::new();
    while let Some(_name) = blocks.next() {
        let mut entries = Vec::new();
        while let Some((_revision, entry)) = blocks.next().and_then(<[u8]>::split_first_chunk::<8>) {
            entries.push(entry.to_vec());
            let _answer = blocks.next();
        }
        let (snapshot, _hash) = (blocks.next().expect("a fixture"), blocks.next());
        logs.push(StoredLog { entries, state: State::from_snapshot(snapshot).expect("a fixture") });
    }
    logs
});

pub fn seeds() -> Vec<Vec<u8>> {
    let unchecked = |kind: u8, bytes: &[u8], checksum: usize| [&[kind], &bytes[..bytes.len() - checksum]].concat();
    let smallest = LOGS.iter().map(|log| &log.state).min_by_key(|state| state.to_snapshot().len()).expect("a fixture");
    let mut head = FullBackupHeader { index: smallest.revision().0, ..FullBackupHeader::default() };
    head.state_hash.0 = smallest.hash_in_backup().to_vec().into();
    let mut seeds = vec![unchecked(FILE, &format::full_to_uncompressed_file(&head, smallest), 4), segment()];
    for (number, log) in (0..).zip(LOGS.iter()) {
        seeds.push(unchecked(SNAPSHOT, &log.state.to_snapshot(), 32));
        seeds.extend(log.entries.iter().step_by(5).map(|entry| [&[ENTRY, number], entry.as_slice()].concat()));
    }
    seeds
}

/// One entry of each kind, from the samples of the log's encoding.
fn segment() -> Vec<u8> {
    let head = LogSegmentHeader { first: 7, last: 9, ..LogSegmentHeader::default() };
    let file = format::segment_to_file(&head, &[]);
    // The magic of an uncompressed segment, and the length and bytes of the head.
    let head_bytes = u32::from_le_bytes(*file[8..].first_chunk().expect("a head has a length")) as usize;
    let mut seed = [&[FILE][..], b"HSRLOGS1", &file[8..12 + head_bytes]].concat();
    let samples = include_str!("../../../raft/tests/old/4bdd5f8.txt").lines();
    for (_, row) in samples.filter_map(|line| line.strip_prefix("row.")?.split_once(' ')) {
        let row = hex::decode(row).expect("a fixture");
        seed.extend((row.len() as u32).to_le_bytes());
        seed.extend(row);
    }
    seed
}
