//! Finds damage to the disk or to the State, and quarantines the member that has it.

pub mod damage;
pub mod fingerprints;
pub mod forks;
pub mod quarantine;
pub mod scrub;
pub mod skip_entry;
