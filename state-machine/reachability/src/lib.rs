//! Who can reach what: answers to questions about a policy, without input or output.
//!
//! All answers come from one model of what clients do with their maps: `network` for routes and peers,
//! `inbound` for packet filters and SSH rules, `services` and `domains` for destinations that are not nodes. `flows` lists
//! the access between two subjects for `review`, `matrix` and `coverage`, and `labels` names nodes as a policy does.

mod connection;
pub mod coverage;
mod delivery;
mod difference;
mod domains;
mod flows;
mod groups;
pub mod impact;
mod inbound;
mod labels;
mod link;
pub mod matrix;
mod network;
mod places;
pub mod reach;
pub mod review;
mod rules;
mod service_notes;
mod services;
mod source_index;
mod subject;
pub mod testing;
#[cfg(test)]
mod tests;
mod why;

pub use connection::{Connection, Path};
pub use network::compiled_in_force;
pub use service_notes::advice;
