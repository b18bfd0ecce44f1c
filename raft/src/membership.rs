//! Who belongs to the cluster and who votes: founding, joining, removal and upgrades.

pub mod announce;
pub mod discovery;
pub mod founding;
pub mod handover;
pub mod join;
pub mod removal;
pub mod token;
pub mod upgrade;
pub mod voters;
