//! Members as processes, the official Rust client, and drills.

mod concurrent_changes;
mod devices;
mod drills;
mod lists;
mod lock;
mod partition;
mod policy;
mod revoked_keys;
mod rust_client;
