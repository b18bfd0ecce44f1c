//! The built pages of the web console.

use std::{
    fmt,
    sync::{Arc, OnceLock},
};

use axum::body::Bytes;

/// The files that are served under `/console/`; by default none. Cheap to clone.
#[derive(Clone, Default)]
pub struct ConsoleFiles(pub(crate) Arc<[ConsoleFile]>);

impl ConsoleFiles {
    /// From the name and the content of each file.
    pub fn new(files: &[(&'static str, &'static [u8])]) -> ConsoleFiles {
        ConsoleFiles(
            files.iter().map(|&(name, content)| ConsoleFile { name, content, gzip: OnceLock::new() }).collect(),
        )
    }
}

impl fmt::Debug for ConsoleFiles {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_list().entries(self.0.iter().map(|file| file.name)).finish()
    }
}

pub(crate) struct ConsoleFile {
    pub name: &'static str,
    pub content: &'static [u8],
    /// Compressed once somebody asked for it.
    pub gzip: OnceLock<Bytes>,
}
