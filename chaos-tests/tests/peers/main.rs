//! Third-party programs against real members: proxies, where this machine has them, and the pinned `tailscaled`.

mod proxies;
mod tailscaled;
mod trio;
