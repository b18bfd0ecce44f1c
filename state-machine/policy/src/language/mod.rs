//! The language: text → [`Document`](document::Document).

pub(crate) mod alias;
pub(crate) mod app_connectors;
pub(crate) mod auto_approvers;
pub(crate) mod conditions;
pub(crate) mod document;
pub(crate) mod duration;
pub(crate) mod fields;
pub(crate) mod host_bits;
pub(crate) mod ip_sets;
pub(crate) mod names;
pub(crate) mod node_attributes;
pub(crate) mod ports;
pub(crate) mod postures;
pub(crate) mod read;
pub(crate) mod recorders;
pub(crate) mod references;
pub(crate) mod rules;
pub(crate) mod ssh;
mod ssh_checks;
pub(crate) mod tree;
