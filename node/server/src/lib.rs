//! The server: puts the crates together and speaks Tailscale's protocol.
//!
//! [`Server::start`] is the only entry point; production passes the machine's world, a simulation its own. Start
//! reading there, then `control/session.rs`.
//!
//! | file | holds |
//! |---|---|
//! | `server.rs`, `server/` | [`Server`]: build, serve, drain |
//! | `config.rs`, `config/` | Headscale-shaped file → [`options::Options`] |
//! | `listen.rs` | ports, TLS, and routing of paths |
//! | `preflight.rs` | checks disk and processor before a member is created |
//! | `public_address.rs` | the address of this member for the others and for clients |
//! | `wellness.rs` | health checks behind `/readyz` |
//! | `quarantine_notice.rs` | the last scrape of a quarantined member |
//! | `reload.rs` | what SIGHUP takes over |
//! | `fetch.rs` | small HTTP requests |
//! | `acme.rs` | certificates from an ACME server |
//! | `cert_dns.rs`, `cert_dns/` | DNS for certificate authorities that validate nodes' names |
//! | `control.rs`, `control/` | the paths a Tailscale client knows |
//! | `login.rs`, `login/` | OpenID Connect: the pages a client sends people to |
//! | `machine.rs` | host name and addresses of this machine |
//! | `mockoidc.rs` | a mock login provider for tests |
//! | `atlas.rs` | the task that recomputes the atlas when the state changes |
//! | `rounds.rs` | passes new atlases on to the map streams that they concern |
//! | `presence.rs` | reports the connected nodes to the cluster, in batches |
//! | `chores.rs`, `chores/` | background tasks, most of them the leader's |
//! | `relay.rs` | the embedded DERP relay |
//! | `keys.rs`, `observe.rs` | long-lived keys; logs and metrics |
//! | `journal.rs`, `service_manager.rs` | log lines for systemd's journal; sd_notify |

// Futures of ACME orders are deeply nested: a dozen HTTP requests, each inside the other.
#![recursion_limit = "256"]

mod certificates;
pub mod config;
pub mod control;
mod host;
mod listen;
mod login;
mod net;
pub mod observe;
pub mod options;
mod process;
mod relay;
pub mod reload;
mod server;
mod settings;
mod webhooks;

pub use admin::verdict;
pub use certificates::acme::error_chain as with_causes;
pub use control::{atlas, rounds};
pub use host::{machine, preflight, public_address};
pub use listen::quarantine_notice;
pub use login::mockoidc;
pub use net::proxy;
pub use options::Options;
pub use process::{failpoints, journal, service_manager};
pub use server::{Server, StartError, raft_options};

/// When the certificate in these files ends.
pub fn certificate_ends(
    files: &options::TlsFiles,
    disk: &dyn world::Disk,
) -> std::io::Result<state_machine::Timestamp> {
    Ok(certificates::tls::ServedCertificate::load(files, disk)?.expires_at())
}
