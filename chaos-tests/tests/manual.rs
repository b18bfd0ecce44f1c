//! Checks of the manual: links, commands, policies, translations and generated pages. `machines.rs` runs its procedures.
#![allow(clippy::disallowed_methods, reason = "these tests read and generate files of the repository")]

#[path = "manual/api_reference.rs"]
mod api_reference;
#[path = "manual/cli_reference.rs"]
mod cli_reference;
#[path = "manual/commands.rs"]
mod commands;
#[path = "manual/findings.rs"]
mod findings;
#[path = "manual/guides.rs"]
mod guides;
#[path = "manual/limits.rs"]
mod limits;
#[path = "manual/links.rs"]
mod links;
#[path = "manual/page.rs"]
mod page;
#[path = "manual/policies.rs"]
mod policies;
#[path = "manual/release.rs"]
mod release;
#[path = "manual/security_model.rs"]
mod security_model;
#[path = "manual/translations.rs"]
mod translations;
