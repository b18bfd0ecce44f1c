//! What a member needs as a process: the service manager and its journal, background tasks, key files and failpoints.

pub mod derived_key;
pub mod failpoints;
pub mod journal;
pub mod keys;
pub mod service_manager;
pub mod task;
