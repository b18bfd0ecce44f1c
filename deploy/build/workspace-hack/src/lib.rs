//! Gives dependencies the same features, whichever package is tested.
//!
//! Cargo chooses features by the selected packages, so `cargo test -p raft` would compile a hundred crates again. This
//! crate asks for every feature that the workspace uses. It is only a development dependency of the other crates, so a
//! release gets no failpoints, mutants or test utilities from it.
