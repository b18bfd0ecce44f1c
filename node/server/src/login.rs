//! Sign-in with OpenID Connect.
//!
//! | file | holds |
//! |---|---|
//! | `flow.rs` | the browser's way: login provider, confirmation, and the commands they propose |
//! | `flow/console.rs` | the same way for a session of the console |
//! | `flow/admission.rs` | what a complete answer of the provider changes, and who is let in |
//! | `provider.rs` | requests to the provider, and verification of its tokens |
//! | `rules.rs` | allowed domains, groups and users, and which claims are stored |
//! | `pages.rs` | the HTML pages |
//! | `setup_pages.rs`, `apple_profile.rs` | how to connect Windows and Apple devices |

mod apple_profile;
pub mod flow;
pub mod issuers;
pub mod mockoidc;
pub mod pages;
pub mod provider;
pub mod rules;
pub mod setup_pages;
