//! Tailscale's policy language: parser, compiler and tests. Independent of State and of the protocol.
//!
//! [`Policy::parse`] reads a text, [`CompiledPolicy::compile`] compiles it for a [`Tailnet`]. Start reading there.
//!
//! | module | content |
//! |---|---|
//! | [`hujson`] | the text format: JSON with comments and trailing commas; its standard layout; edits that keep the layout |
//! | [`saved_text`] | files as editors save them |
//! | [`edition`] | [`PolicyEdition`]: which texts are valid |
//! | [`language`] | text → document: all sections, aliases and errors |
//! | [`policy`] | [`Policy`]: what follows from the document alone: owners of tags, approvers of routes |
//! | [`attribute_effects`] | the table of node attributes: what each does, or why it does nothing |
//! | [`tailnet`] | [`Tailnet`]: users, nodes and services |
//! | [`service`] [`app_connector`] | [`PolicyService`]; [`ConnectorApp`] and what a connector is |
//! | [`posture`] [`posture_attributes`] | postures, and the attributes of a node that they test |
//! | [`compile`] | document and tailnet → relations between classes of nodes |
//! | [`compiled_policy`] | [`CompiledPolicy`]: packet filters, SSH rules, attributes, routes, who sees whom |
//! | [`checks`] [`checks_by_class`] [`subjects`] | the policy's own tests |
//! | [`budget`] | limits for what a policy expands to |
//! | [`ranges`] [`prefixes`] | sets of addresses |
//! | [`tag`] | [`check_tag`]: what a tag is |

pub mod budget;
pub mod hujson;
pub mod saved_text;

mod app_connector;
mod attribute_effects;
mod checks;
mod checks_by_class;
mod compile;
mod compiled_policy;
mod edition;
mod error;
mod language;
mod policy;
mod posture;
mod posture_attributes;
mod prefixes;
mod ranges;
mod service;
mod subjects;
mod tag;
mod tailnet;

pub use app_connector::ConnectorApp;
pub use attribute_effects::{
    DISABLE_HYBRID_HANDSHAKES, DISABLE_IPV4, DNS_SUBDOMAIN_RESOLVE, FLOW_LOGS, FUNNEL, NextDns, SUGGEST_EXIT_NODE,
    TailnetSettings, WARN_FUNNEL_NO_HTTPS,
};
pub use checks::{FailedTest, NodeNames, TESTS_FAILED};
pub use compile::{
    connectors::PermittedApps,
    explain::{AccessVerdict, RuleExplanation, RuleId},
    filter::{Capabilities, FILE_SEND, FilterRule, FilterTemplate},
    sources::{SourceList, tailnet_addresses},
    ssh::SshRule,
};
pub use compiled_policy::CompiledPolicy;
pub use edition::PolicyEdition;
pub use error::{PolicyError, PolicyWarning, TextPosition};
pub use language::{
    app_connectors::CONNECTOR_ROUTES_MAX,
    document::CheckPeriod,
    ports::{DEFAULT_PROTOCOLS, PolicyPorts, protocol_name},
    references::{UnmatchedKind, UnmatchedName},
    rules::is_taildrop_capability,
};
pub use policy::{ParsedPolicy, Policy};
pub use posture::PostureFailure;
pub use posture_attributes::{AttributeValue, PostureAttributes, check_attribute};
pub use ranges::{Ranges, internet};
pub use service::{PolicyService, check_service_name};
pub use tag::check_tag;
pub use tailnet::{PolicyNode, PolicyUser, Tailnet, UserRole, is_exit_route, name_key, name_keys};
