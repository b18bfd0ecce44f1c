//! Authorization: who may make which change.
//!
//! An entry names the caller's [`Credential`], and apply decides at that position of the log. A change of these rules
//! therefore needs a feature level, like any other in apply.
//!
//! | module | holds |
//! |---|---|
//! | [`scope`] | groups of operations |
//! | [`visible`] | the fields that limited callers see |
//! | [`rights`] | what each role and key may do and see |
//! | [`credential`] | the key or access token behind a request |
//! | [`changes`] | the check of a command: who, which change, which object |
//! | [`addresses`] | addresses that give access by themselves |
//! | [`self_service`] | limits for users who manage their own objects |
//! | [`denial`] | why a change is not allowed |

mod addresses;
mod changes;
mod credential;
mod denial;
mod rights;
mod scope;
mod self_service;
mod visible;

pub use changes::{Ground, authorize, prepare};
pub use credential::Credential;
pub use denial::Denial;
pub use rights::Rights;
pub use scope::{Scope, Scopes};

/// One check. It has a name so that a property test can remove it and see that this is noticed.
pub fn require(check: &'static str, holds: bool, otherwise: impl FnOnce() -> Denial) -> Result<(), Denial> {
    if holds || mutants::is_removed(check) { Ok(()) } else { Err(otherwise()) }
}
