//! Members as processes, with emulated clients and the official Rust client.

mod concurrent_changes;
mod devices;
mod lists;
mod lock;
mod old_admins;
mod policy;
mod released;
mod revoked_keys;
mod rust_client;
