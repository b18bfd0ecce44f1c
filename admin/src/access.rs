//! Authorization, the same for REST v1, v2, gRPC and the console.
//!
//! A request passes three steps, all decided by the caller's [`Rights`]: its route names a [`Permission`]; its handler
//! reads a state that has only the objects which the caller may see; and each command that it proposes is checked.
//! Operations that the cluster performs itself, such as removing a member, pass only the first step.
//!
//! | module | holds |
//! |---|---|
//! | [`permission`] | scopes, and what a route needs |
//! | [`rights`] | what each role and key may do and see |
//! | [`changes`] | the check of a command: who, which change, which object |
//! | [`self_service`] | limits for users who manage their own objects |
//! | [`middleware`] | from a request to its caller |

mod changes;
#[cfg(test)]
mod key_tests;
pub mod middleware;
mod permission;
#[cfg(test)]
mod properties;
mod rights;
#[cfg(test)]
pub(crate) mod sample;
mod self_service;
#[cfg(test)]
mod table;
#[cfg(test)]
mod tests;

pub use changes::{authorize, prepare};
pub use permission::{ANY_KEY, Permission, Scope, Scopes, read, write};
pub use rights::Rights;
pub use self_service::ChangeRates;

use crate::status::ApiError;

/// One check. It has a name so that `properties.rs` can remove it and see that this is noticed.
fn require(_check: &'static str, holds: bool, otherwise: impl FnOnce() -> ApiError) -> Result<(), ApiError> {
    #[cfg(test)]
    let holds = holds || properties::is_removed(_check);
    if holds { Ok(()) } else { Err(otherwise()) }
}
