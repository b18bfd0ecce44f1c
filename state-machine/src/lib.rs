//! The replicated state machine: the data of a tailnet ([`State`]) and the function that changes it ([`State::apply`]).
//!
//! Deterministic and without I/O: no clock, random numbers, files, sockets or log output. Time and seeds are part of
//! commands. Start reading at [`command`], then [`apply`](State::apply) and one file under `apply/`, then one file of
//! `tests/scripts`.
//!
//! | module | content |
//! |---|---|
//! | [`model`] | the types of rows |
//! | [`command`], [`command_names`], [`outcome`] | all commands and results |
//! | [`state`] | the tables, and functions to read them; cloning is cheap |
//! | [`tables`], [`indexes`] | the only code that changes a row, and the indexes |
//! | [`apply`] | the commands, one file per group |
//! | [`access`], [`version`] | whether a caller may make a change, and whether its object is still as the caller read it |
//! | [`replies`] | the object of a change as that change found it and left it |
//! | [`allocate`], [`free_ranges`], [`names`], [`primaries`] | deterministic choices |
//! | [`freed_addresses`], [`retired_names`] | what deleted nodes had, and is not given to others soon |
//! | [`eviction`] | which row a full table drops |
//! | [`hosts`], [`service_ports`], [`placement`] | which nodes may serve a service, and which one each viewer uses |
//! | [`policy_input`] | the tailnet in the types of the policy compiler |
//! | [`subset`] | a part of a state, for callers with limited rights |
//! | [`upgrade_losses`] | who loses access at the next feature level |
//! | [`revocations`] | who would regain access by a restore |
//! | [`log_history`] | whether one state continues another |
//! | [`offboarding`] | which user is checked with the identity provider next, and with what result |
//! | [`lock`] | tailnet lock: who is signed, and what each node is told |
//! | [`deadlines`] | what happens without a request, and when |
//! | [`rows`], [`snapshot`], [`codec`] | storage formats, with versions |
//! | [`dns_names`] | what extra records and aliases mean |
//! | [`availability`] | which members store entries, could lead, and may be away |
//! | [`findings`] | what can be wrong with the cluster, in English and Chinese |
//! | [`text`] | counts in messages |
//! | [`reason`] | why a value is invalid |
//! | [`invariants`] | what must be true after every command |

pub mod access;
mod allocate;
mod apply;
pub mod availability;
pub mod codec;
pub mod codes;
pub mod command;
mod command_names;
mod deadlines;
mod dns_names;
mod eviction;
pub mod findings;
mod free_ranges;
mod freed_addresses;
mod hosts;
mod indexes;
mod invariants;
mod lock;
mod log_history;
pub mod model;
mod names;
mod offboarding;
pub mod outcome;
mod placement;
pub mod policy_input;
mod primaries;
mod reason;
mod replies;
mod retired_names;
mod revocations;
mod rows;
mod service_ports;
mod settings_history;
mod snapshot;
mod state;
mod subset;
mod tables;
mod text;
mod upgrade_losses;
mod version;

pub use apply::{
    ApplyContext, DrillWriter, FEATURE_LEVEL, Feature, IssuerMove, PREVIOUS_RELEASE, SERVING_LEVEL, UpdateState,
    ValidAgain, steps_without_rolling_upgrade,
};
pub use codec::DecodeError;
pub use command::{
    ApiRequest, ClientRegistration, Command, ImportedRows, LogEntry, NodeReport, PresenceChange, Proposer,
};
pub use dns_names::{DnsNames, ServerName, parent_domains};
pub use eviction::address_block;
pub use findings::{Finding, MessageLanguage, Severity};
pub use log_history::{Fork, LogHistory};
pub use model::*;
pub use mutants;
pub use offboarding::{CHECK_LEASE, CHECK_SPACING, CheckState};
pub use outcome::{CommandResult, ObjectKind, Outcome, Refusal};
pub use policy::{AttributeValue, PostureAttributes};
pub use reason::Reason;
pub use revocations::{KeptRevocations, Revocation, RevocationKind};
pub use service_ports::ports_include;
pub use settings_history::SettingsVersion;
pub use state::State;
pub use tailcfg::is_control;
pub use tailnet_lock;
pub use text::{counted, shell_word};
pub use upgrade_losses::UpgradeLoss;
pub use version::Version;
