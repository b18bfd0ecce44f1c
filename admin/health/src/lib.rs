//! The health of a cluster: pure functions from the state and the members' reports to findings and one verdict.
//!
//! The kinds of findings are declared in [`state_machine::findings`].
//!
//! | module | holds |
//! |---|---|
//! | [`view`] | what one member knows of the others |
//! | [`links`], [`members`] | the rows of `hsraft status` |
//! | [`faults`] | what has failed: the quorum, or a part of a member |
//! | [`upkeep`] | certificates, backups, and what members report by themselves |
//! | [`delivery`], [`lock`], [`nodes`], [`policies`], [`users`], [`tailnet`] | what keeps clients from their traffic |
//! | [`mod@status`] | the verdict |
//! | [`recorder`], [`history`] | when a finding begins and ends, and queries of that |

pub mod delivery;
mod faults;
pub mod history;
mod links;
pub mod lock;
mod members;
pub mod nodes;
pub mod policies;
pub mod recorder;
mod status;
pub mod tailnet;
#[cfg(test)]
mod tests;
pub mod upkeep;
pub mod users;
mod view;

pub use faults::write_failures;
pub use status::{Verdict, cluster_findings, lacks_only_reports, member_list, status, texts, verdict};
pub use view::{RaftView, name_of};
