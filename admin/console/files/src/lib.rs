//! The built web console. Only the binary depends on this crate, so a changed page recompiles no library.

/// The name of each file below `dist`, and its content.
pub static FILES: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/files.rs"));
