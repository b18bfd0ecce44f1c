//! Sign-in with OpenID Connect.
//!
//! | module | holds |
//! |---|---|
//! | [`flow`] | the browser's way: login provider, confirmation, and the commands they propose |
//! | `flow/console.rs` | the same way for a session of the console |
//! | `flow/answer.rs` | reads what the provider sends back, and repeats a sign-in whose added scope it refuses |
//! | `flow/admission.rs` | what a complete answer of the provider changes, and who is let in |
//! | [`provider`] | requests to the provider, and verification of its tokens |
//! | [`current_provider`], [`test_sign_in`] | follows a change of the provider; tries one before it is stored |
//! | [`rules`] | allowed domains, groups and users, and which claims are stored |
//! | [`user_names`] | a user name from the names that directories send |
//! | [`offboarding`], [`sealed_tokens`] | regular checks of users with their refresh tokens |
//! | [`pages`], [`translations`] | the HTML pages; their errors in Chinese |
//! | [`setup_pages`], [`apple_profile`] | how to install a client and connect it |
//! | [`issuers`] | requests to the issuers of federated identities |
//! | [`mockoidc`] | a mock provider for tests |

mod apple_profile;
pub mod current_provider;
pub mod flow;
pub mod issuers;
pub mod mockoidc;
pub mod offboarding;
pub mod pages;
pub mod provider;
pub mod rules;
mod sealed_tokens;
pub mod setup_pages;
pub mod test_sign_in;
mod translations;
mod user_names;
