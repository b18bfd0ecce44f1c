//! Authorization, the same for REST v1, v2, gRPC and the console.
//!
//! A request passes three steps, all decided by the caller's rights: its route names a permission; its handler
//! reads a state that has only the objects which the caller may see; and each command that it proposes is checked by
//! [`state_machine::access`].
//!
//! | module | holds |
//! |---|---|
//! | [`middleware`] | from a request to its caller |

#[cfg(test)]
mod identity_tests;
#[cfg(test)]
mod key_tests;
pub mod middleware;
#[cfg(test)]
mod network_properties;
#[cfg(test)]
mod origin_tests;
#[cfg(test)]
mod properties;
#[cfg(test)]
mod revocation_tests;
#[cfg(test)]
mod role_tag_tests;
#[cfg(test)]
pub(crate) mod sample;
#[cfg(test)]
mod table;
#[cfg(test)]
mod tag_limit_tests;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod trust_tests;
