//! Reads and writes Headscale's databases, and compares access before and after an import.
//!
//! | module | holds |
//! |---|---|
//! | [`read`] | reads the SQLite database of Headscale 0.23 to 0.30 unchanged |
//! | [`postgres`] | the same from Postgres |
//! | [`schema`] | the migrations, tables and columns that are known |
//! | [`repair`] | converts it to our rows, and lists the corrections |
//! | [`release`] | the releases between which the meaning of a policy changed |
//! | [`plan`] | what an import will send and what that means; start reading there |
//! | [`keep`] | changes rows and policy so that they allow what they allowed |
//! | [`access`] | compares who reaches whom before and after |
//! | [`causes`] | explains the differences |
//! | [`merge`] | compares an import with the rows of the cluster |
//! | [`import`] | sends the rows to a member |
//! | [`mod@write`] | rows of ours as a SQLite file that Headscale 0.29 opens |
//! | [`export_policy`] | a policy of ours as one that Headscale loads, and that allows no more |

pub mod access;
pub mod causes;
mod export_policy;
pub mod import;
mod keep;
pub mod merge;
pub mod plan;
pub mod postgres;
pub mod read;
pub mod release;
pub mod repair;
mod schema;
mod tables;
pub mod write;
