//! Tries a storage for backups with one small object.

use std::io;

use world::{Clock, ObjectStorage};

const CONTENT: &[u8] = b"hsraft checks whether backups can be kept here; this object can be deleted\n";

/// What a member must be able to do with the storage; none: it can.
#[derive(Debug, Default)]
pub struct StorageProbe {
    pub write: Option<io::Error>,
    pub read: Option<io::Error>,
    pub list: Option<io::Error>,
    /// Without this, backups are made, and old ones stay.
    pub delete: Option<io::Error>,
}

/// Writes, reads, lists and deletes an object. Without the permission to delete, it stays there. `by` tells
/// apart those who do this at the same time.
pub async fn probe_storage(storage: &dyn ObjectStorage, clock: &dyn Clock, by: &str) -> StorageProbe {
    // Some buckets refuse to write an object twice.
    let name = format!("hsraft-check-{}{by}.txt", clock.now_ms());
    if let Err(error) = storage.put(&name, CONTENT.to_vec()).await {
        return StorageProbe { write: Some(error), ..StorageProbe::default() };
    }
    let read = match storage.get(&name).await {
        Ok(Some(bytes)) if bytes == CONTENT => None,
        Ok(_) => Some(io::Error::new(io::ErrorKind::InvalidData, "the data read back differs from the data written")),
        Err(error) => Some(error),
    };
    let list = match storage.list("").await {
        Ok(names) if names.contains(&name) => None,
        Ok(_) => Some(io::Error::new(io::ErrorKind::InvalidData, "a newly written object is missing from the listing")),
        Err(error) => Some(error),
    };
    StorageProbe { write: None, read, list, delete: storage.remove(&name).await.err() }
}
