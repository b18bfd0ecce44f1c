//! What one source can take from a member: memory through its requests, time, and entries of the log.
//! The API and the control protocol share it.
//!
//! | module | holds |
//! |---|---|
//! | [`memory`] | the budgets of bytes for requests that are under way |
//! | [`body`] | the one reader of request bodies, which puts each under a budget |
//! | [`throttle`] | how often a source may do something |
//! | [`offload`] | computations that take long |
//! | [`refused_keys`] | the log line for a key that is refused |

pub mod body;
pub mod memory;
pub mod offload;
pub mod refused_keys;
pub mod slow_hash;
pub mod throttle;

use std::{
    fmt,
    net::{IpAddr, Ipv6Addr},
    sync::Arc,
};

use state_machine::{ApiKeyId, NodeId, PreAuthKeyId, State, UserId};
use tailcfg::MachineKey;

use self::{
    memory::{Lease, MemoryBudget},
    throttle::Throttle,
};

/// Whom a request counts for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    /// A caller that has not authenticated; see [`Source::address`].
    Address(IpAddr),
    /// A machine that is not a node yet.
    Machine(MachineKey),
    Node(NodeId),
    PreAuthKey(PreAuthKeyId),
    ApiKey(ApiKeyId),
    /// All keys and sessions of a person.
    User(UserId),
    RelayHost(u32),
    /// All callers of this member together.
    Everybody,
}

impl Source {
    /// Callers without an address count as one.
    pub fn address(from: Option<IpAddr>) -> Source {
        Source::Address(state_machine::address_block(from.unwrap_or(Ipv6Addr::UNSPECIFIED.into())))
    }

    /// As `hsraft status` names it.
    pub fn describe(self, state: &State) -> impl fmt::Display {
        let named = |kind: &str, id: u64, name: Option<&String>| match name {
            Some(name) => format!("{kind} {id} ({})", api::terminal::clean_line(name)),
            None => format!("{kind} {id}"),
        };
        match self {
            Source::Address(IpAddr::V4(address)) => format!("address {address}"),
            Source::Address(IpAddr::V6(block)) => format!("network {block}/64"),
            Source::Machine(key) => format!("machine {key}"),
            Source::Node(id) => named("node", id.0, state.node(id).map(|node| &node.given_name)),
            Source::PreAuthKey(id) => named("pre-auth key", id.0, state.pre_auth_key(id).map(|key| &key.prefix)),
            Source::ApiKey(id) => named("API key", id.0, state.api_keys().get(&id).map(|key| &key.prefix)),
            Source::User(id) => named("user", id.0, state.user(id).map(|user| &user.name)),
            Source::RelayHost(region) => format!("the relay host of region {region}"),
            Source::Everybody => "all callers together".to_owned(),
        }
    }
}

/// The limits of one member, for all its ports.
#[derive(Default)]
pub struct Limits {
    pub throttle: Throttle,
    /// Apart, so that strangers cannot use up what nodes and administrators need.
    strangers: Arc<MemoryBudget>,
    authenticated: Arc<MemoryBudget>,
}

impl Limits {
    /// An empty share of the budget that the source belongs to.
    fn lease(&self, source: Source) -> Lease {
        Lease::new(if matches!(source, Source::Address(_)) { &self.strangers } else { &self.authenticated }, source)
    }
}
