//! The server: puts the crates together and speaks Tailscale's protocol.
//!
//! [`Server::start`] is the only entry point; production passes the machine's world, a simulation its own. Start
//! reading there, then `control/session.rs`.
//!
//! | module | subject |
//! |---|---|
//! | [`process`] | systemd and its journal, restarts of tasks, key files, failpoints |
//! | [`options`] | what a member is told at its start |
//! | [`observe`] | logs and metrics |
//! | [`net`] | the accept loop, connection limits, HTTP servers, outgoing requests and their proxy |
//! | [`certificates`] | the certificate for clients, ACME, DNS for the certificates of nodes |
//! | [`host`] | this machine's name and addresses, and checks before a member is created |
//! | [`config`] | from Headscale's file format to [`Options`] |
//! | [`settings`] | applies the edits in this member's files to the cluster |
//! | [`control`] | Tailscale's control protocol: registration, map streams, presence, placement of clients |
//! | [`leader`] | the leader's tasks: expiries, lost members, updates of clients |
//! | [`login`] | OpenID Connect, and the pages that a client sends people to |
//! | [`stored_options`] | options that the cluster stores in place of the files |
//! | [`relay`] | the embedded DERP relay, and external DERP regions |
//! | [`relay_host`] | a host that runs only a relay |
//! | [`webhooks`] | events for external receivers |
//! | [`monitor`] | runs the policy's tests, records findings, and announces the loss of writes |
//! | [`listen`] | the client port and its paths; the metrics port with `/readyz` |
//! | [`server`] | [`Server`]: start, serve, drain |
//! | [`reload`] | what SIGHUP takes over |
//!
//! A module imports only from those listed before it. A background task lives with its subject.

// Futures of ACME orders are deeply nested: a dozen HTTP requests, each inside the other.
#![recursion_limit = "256"]

mod certificates;
pub mod config;
pub mod control;
mod host;
mod leader;
mod listen;
mod login;
mod monitor;
mod net;
pub mod observe;
pub mod options;
mod process;
mod relay;
pub mod relay_host;
pub mod reload;
mod server;
mod settings;
mod stored_options;
mod webhooks;

pub use certificates::acme::error_chain as with_causes;
pub use control::{atlas, rounds};
pub use health::Verdict;
pub use host::{machine, preflight, public_address};
pub use listen::quarantine_notice;
pub use login::mockoidc;
pub use net::proxy;
pub use options::Options;
pub use process::{failpoints, journal, service_manager};
pub use server::{Server, StartError, raft_options};

/// The verdict at this member now.
pub fn verdict(cluster: &raft::Cluster) -> Verdict {
    health::verdict(&cluster.latest(), &health::RaftView::of(cluster))
}

/// When the certificate in these files ends.
pub fn certificate_ends(
    files: &options::TlsFiles,
    disk: &dyn world::Disk,
) -> std::io::Result<state_machine::Timestamp> {
    Ok(certificates::tls::ServedCertificate::load(files, disk)?.expires_at())
}
