//! The tasks that keep the state up to date. They run on every member, and act only while it leads.

pub mod client_updates;
pub mod elapse;
pub mod member_loss;
