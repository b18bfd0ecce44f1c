//! The machine of this member: its name and addresses, and whether it can hold a member.

pub mod addresses;
pub mod machine;
pub mod preflight;
pub mod public_address;
