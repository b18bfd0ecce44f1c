//! Third-party programs against real members: proxies, where this machine has them, the pinned `tailscaled`, and schemathesis.

mod app_connectors;
mod daemon;
mod federation;
mod lock_chains;
mod posture;
mod proxies;
mod schemathesis;
mod services;
mod taildrop;
mod tailnet;
mod tailscaled;
mod trio;
