//! The built web console and the manual. Only the binary depends on this crate, so a changed page recompiles no library.

/// The name of each file below `/console/`, and its content.
pub static FILES: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/files.rs"));
