//! A new member joins, after its address was checked (address.rs).
//!
//! ```text
//! joiner                                              any member
//! TLS without a client certificate; the server's CA
//! must match the token's pin, or nothing is sent
//! token id and secret, public key, member row ───►  token known? hash of the secret equal? clocks close?
//!                                                   AdmitMember through the log: its index is the member id
//! member id, certificate, CA,                 ◄───  certificate signed with the cluster's (unsealed) key
//! sealing key, addresses of the others
//! ```
//!
//! The cluster stores only the hash of the secret. The request id is derived from token and public key, so a retry
//! yields the same member; another joiner with the same token is refused. The leader then adds the member to Raft
//! (membership/voters.rs).

pub mod address;
pub mod client;
pub mod server;

use serde::{Deserialize, Serialize};
use state_machine::{Refusal, codes::ErrorCode};
use zeroize::Zeroizing;

use crate::{encoding::Blob, membership::token::JoinCredential, sealing::keyring::SealingKeySuccessor};

#[derive(Serialize, Deserialize)]
struct JoinRequest {
    token: String,
    public_key: Blob,
    /// [`state_machine::Member`], encoded.
    member: Blob,
    clock_ms: u64,
    #[serde(flatten)]
    credential: TokenSecret,
    /// Name of a dead member that this one replaces; empty: none.
    replaces: String,
    /// Always true: 0.4.0 requires the field.
    #[serde(default)]
    takes_successor: bool,
}

/// What shows that a joiner has the token.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct TokenSecret {
    secret: Zeroizing<String>,
    /// Always empty: 0.4.0 requires the field.
    proof: Blob,
}

impl TokenSecret {
    fn of(token: &JoinCredential) -> TokenSecret {
        TokenSecret { secret: token.secret(), proof: Blob::default() }
    }
}

/// Everything a new member needs to start.
#[derive(Serialize, Deserialize)]
pub struct JoinResponse {
    pub member: u64,
    pub certificate: Blob,
    pub sealing_key: Blob,
    pub peers: Vec<(u64, String)>,
    /// Number of CA rotations so far, and the chain and trust anchors while one is in progress.
    pub generation: u64,
    pub chain: Vec<Blob>,
    pub trusted: Vec<Blob>,
    /// The next sealing key while a rotation is in progress.
    pub successor: Option<SealingKeySuccessor>,
}

/// Why a join was refused.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum JoinRefusal {
    /// Unknown, used or expired token, or a wrong secret; an unknown id and a wrong secret look the same to the joiner.
    Token(String),
    Clock {
        behind_ms: i64,
    },
    /// The member row is invalid (for example, the name is taken).
    Member(String),
    /// Temporary; retry.
    Later(String),
}

/// Refusals are sent as text with the error code at the end.
fn with_code(why: &str, code: &ErrorCode) -> String {
    format!("{why} [{code}]")
}

pub fn refusal_with_code(refusal: &Refusal) -> String {
    with_code(&refusal.to_string(), refusal.code())
}

impl JoinRefusal {
    /// For the log of the refusing member.
    fn why(&self) -> String {
        match self {
            JoinRefusal::Token(why) | JoinRefusal::Member(why) | JoinRefusal::Later(why) => why.clone(),
            JoinRefusal::Clock { behind_ms } => format!("its clock is {behind_ms} ms behind"),
        }
    }
}

/// Frame kind of this request.
pub const SHARED_CONFIG_REQUEST: u32 = 1;

#[derive(Serialize, Deserialize)]
struct SharedConfigRequest {
    token_asked_with: String,
    clock_ms: u64,
    #[serde(flatten)]
    credential: TokenSecret,
}

/// What all members have in common.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SharedConfig {
    /// Text of a configuration file without machine-specific keys; empty: not available.
    pub configuration: String,
}
