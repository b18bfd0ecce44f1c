//! What both ends of the API share: the objects that travel, a client, and errors with their exit codes.
//!
//! | module | holds |
//! |---|---|
//! | [`types`] | the objects of REST v1, with Headscale's names |
//! | [`cluster`], [`certificates`], [`policy`], [`transfer`] | our own objects below `/api/v1/cluster` |
//! | [`services`], [`posture`] | services and their hosts; the attributes of a node |
//! | [`lock`] | the state of tailnet lock, and the nodes that need attention |
//! | [`relays`], [`urls`] | relay hosts and their tokens; the URLs that nodes use |
//! | [`identities`], [`issuers`] | users at the identity provider; issuers of workload tokens that have many customers |
//! | [`diagnosis`] | the findings about one connection |
//! | [`updates`] | the update of a client |
//! | [`formats`] | how ids and times are written |
//! | [`client`] | HTTP over the local member's socket, or to a remote member |
//! | [`problem`] | why a command failed, and its exit code |
//! | [`translations`] | the error codes in Chinese |
//! | [`invitations`] | links that sign a user in once |
//! | [`key_format`], [`version`] | keys as text; the version of this program |
//! | [`secrets`] | which settings and which prefixes are secret |
//! | [`terminal`] | text of nodes and users without control characters |
//! | [`yaml`] | parsing YAML within limits |
//! | [`files`], [`systemd`] | files of the command line; how this machine's member is started |

pub mod certificates;
pub mod client;
pub mod cluster;
pub mod diagnosis;
pub mod files;
mod formats;
pub mod identities;
pub mod invitations;
pub mod issuers;
pub mod key_format;
pub mod lock;
pub mod policy;
pub mod posture;
pub mod prefixes;
pub mod problem;
pub mod relays;
pub mod secrets;
pub mod services;
pub mod settings;
pub mod systemd;
pub mod terminal;
pub mod transfer;
pub mod translations;
pub mod types;
pub mod updates;
pub mod urls;
pub mod version;
pub mod yaml;

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The port for other members, unless another is configured.
pub const PEER_PORT: u16 = 7443;
/// A member that shall crash in a drill still answers the request; it ends after this time.
pub const CRASH_AFTER: Duration = Duration::from_millis(50);

/// An empty object.
#[derive(Debug, Default, Deserialize, Serialize, JsonSchema)]
pub struct Empty {}
