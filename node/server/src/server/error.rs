//! Why a member could not start.

use std::io;

use state_machine::codes::{self, ErrorCode};
use thiserror::Error;

/// A member could not start.
#[derive(Debug, Error)]
pub enum StartError {
    #[error(transparent)]
    Raft(#[from] raft::StartError),
    #[error("cannot listen on {address} for {what}")]
    Listen { what: &'static str, address: String, source: io::Error },
    #[error("cannot start the relay")]
    Relay(#[source] io::Error),
    #[error("the certificate is invalid")]
    Certificate(#[source] io::Error),
    #[error("cannot register the metrics")]
    Metrics(#[from] prometheus::Error),
    #[error("cannot reach the identity provider, and oidc.only_start_if_oidc_is_available is set: {0}")]
    LoginProvider(String),
    #[error("the cluster's Noise key is missing from this member's state; see: hsraft status")]
    NoNoiseKey,
    #[error(
        "the policy in the configuration file cannot be applied, and this member does not serve without it: {0}; \
         correct the policy and start again; if a test fails only because its nodes do not exist yet, add that test \
         later"
    )]
    Policy(String),
}

impl StartError {
    /// Its line in the table of codes.
    pub fn code(&self) -> &'static ErrorCode {
        match self {
            StartError::Raft(error) => error.code(),
            StartError::Listen { .. } => &codes::START_PLACE,
            StartError::Relay(_) => &codes::START_RELAY,
            StartError::Certificate(_) => &codes::START_CERTIFICATE,
            StartError::Metrics(_) => &codes::START_FATAL,
            StartError::LoginProvider(_) => &codes::START_PROVIDER,
            StartError::NoNoiseKey => &codes::START_NO_NOISE_KEY,
            StartError::Policy(_) => &codes::POLICY_REJECTED,
        }
    }

    /// The process's exit code.
    pub fn exit_code(&self) -> i32 {
        match self {
            StartError::Raft(error) => error.exit_code(),
            StartError::Listen { .. } | StartError::Relay(_) | StartError::Certificate(_) => 16,
            StartError::Metrics(_) => 70,
            StartError::LoginProvider(_) => 16,
            StartError::NoNoiseKey => 20,
            StartError::Policy(_) => 2,
        }
    }
}
