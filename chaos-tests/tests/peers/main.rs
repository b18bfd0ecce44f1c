//! Third-party programs against real members: proxies, where this machine has them, the pinned `tailscaled`, and schemathesis.

mod proxies;
mod schemathesis;
mod tailscaled;
mod trio;
