//! Other programs against real members: proxies, where this machine has them, the pinned `tailscaled`, schemathesis, and
//! the commands `lab` and `drill`.

mod app_connectors;
mod daemon;
mod dead_connection;
mod federation;
mod lab;
mod lock_chains;
mod posture;
mod proxies;
mod schemathesis;
mod services;
mod taildrop;
mod tailnet;
mod tailscaled;
mod trio;
