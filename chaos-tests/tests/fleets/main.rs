//! Members as processes, the official Rust client, and drills.

mod devices;
mod drills;
mod policy;
mod rust_client;
