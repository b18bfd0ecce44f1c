//! The last synced log id and vote, stored outside the database.
//!
//! RocksDB stops its recovery at the first damaged record of the write-ahead log and silently drops the rest, and a
//! note in the same log would be dropped with it. So the last synced log id and vote are kept in a small file. A start
//! that finds less than the file names refuses to open (exit code 40): this member has acknowledged entries or a vote
//! that it no longer has, and must not take part again.
//!
//! The file is overwritten after each sync and before the sync is acknowledged, without waiting for the disk (a few
//! microseconds). It survives a crash of the process; after a power loss an older version may be found. That only
//! weakens the check: what it names still exists, because the mark is lowered and synced before a truncation.

use std::path::Path;

use serde::{Deserialize, Serialize};
use world::Disk;

use crate::{
    encoding::{
        self, WireLogId, WireVote,
        types::{LogId, Vote},
    },
    storage::database::OpenError,
};

/// The file's name in the member's folder.
pub(super) const FILE: &str = "synced";

/// Fixed, so that a short note overwrites a longer one completely. Within one sector.
const SIZE: usize = 256;

/// The last synced log id and vote.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SyncMark {
    pub last: Option<LogId>,
    pub vote: Option<Vote>,
}

#[derive(Serialize, Deserialize)]
struct Row {
    last: Option<WireLogId>,
    vote: Option<WireVote>,
}

impl SyncMark {
    pub(super) fn read(disk: &dyn Disk, path: &Path) -> Result<SyncMark, OpenError> {
        match disk.read(path)? {
            None => Ok(SyncMark::default()),
            // Power was lost within half a minute after the file was made: its name was on disk, its content not yet.
            Some(bytes) if bytes.is_empty() => Ok(SyncMark::default()),
            Some(bytes) => SyncMark::from_bytes(&bytes)
                .ok_or_else(|| OpenError::Integrity(format!("{} is damaged", path.display()))),
        }
    }

    pub(super) fn write(&self, disk: &dyn Disk, path: &Path) -> std::io::Result<()> {
        disk.write(path, &self.to_bytes())
    }

    pub(super) fn note(&self, disk: &dyn Disk, path: &Path) -> std::io::Result<()> {
        disk.note(path, &self.to_bytes())
    }

    /// Length, checksum, row, zeros.
    fn to_bytes(&self) -> Vec<u8> {
        let row = encoding::encode(&Row { last: self.last.map(Into::into), vote: self.vote.map(Into::into) });
        let mut bytes = Vec::with_capacity(SIZE);
        bytes.extend((row.len() as u16).to_le_bytes());
        bytes.extend(crc32c::crc32c(&row).to_le_bytes());
        bytes.extend(row);
        assert!(bytes.len() <= SIZE, "seven numbers fit");
        bytes.resize(SIZE, 0);
        bytes
    }

    fn from_bytes(bytes: &[u8]) -> Option<SyncMark> {
        let (length, rest) = bytes.split_first_chunk::<2>()?;
        let (sum, rest) = rest.split_first_chunk::<4>()?;
        let row = rest.get(..usize::from(u16::from_le_bytes(*length)))?;
        if crc32c::crc32c(row) != u32::from_le_bytes(*sum) {
            return None;
        }
        let row: Row = encoding::decode(row).ok()?;
        Some(SyncMark { last: row.last.map(Into::into), vote: row.vote.map(Into::into) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encoding::types::log_id;

    #[test]
    fn round_trip_and_flipped_bit() {
        let mark = SyncMark { last: Some(log_id(u64::MAX, u64::MAX, u64::MAX)), vote: None };
        let mut bytes = mark.to_bytes();
        assert_eq!(SyncMark::from_bytes(&bytes), Some(mark));
        bytes[20] ^= 1;
        assert_eq!(SyncMark::from_bytes(&bytes), None);
        assert_eq!(SyncMark::from_bytes(&[]), None);
    }

    #[test]
    fn an_empty_file_is_no_mark_and_a_damaged_one_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let (disk, path) = (world::real::world().disk, folder.path().join(FILE));
        disk.write(&path, b"").unwrap();
        assert_eq!(SyncMark::read(&*disk, &path).unwrap(), SyncMark::default());
        disk.write(&path, &[0xff; SIZE]).unwrap();
        assert!(SyncMark::read(&*disk, &path).is_err());
    }
}
