//! Editions: which policy texts are valid.
//!
//! All members of a cluster must decide alike about a text, also while they run different programs. So an edition never
//! changes. A text that should be decided otherwise needs a new edition, and a feature level for it.
//!
//! A text that is valid in two editions has the same effect in both on everything that is replicated: owners of tags,
//! approvers of routes, groups and address pools. Approvers of services are the exception: older editions ignore them,
//! and no service exists at their feature levels.

/// A version of the rules for valid policies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum PolicyEdition {
    /// The first released edition.
    First,
    /// Follows Tailscale's own control plane where the first edition did not. It refuses SSH to other users' machines.
    Second,
    /// Also accepts what Headscale 0.29 accepts and Tailscale has no rule against. It refuses attributes that harm
    /// clients. It has services, device postures and Taildrop grants, and checks the definitions of app connectors.
    Third,
    /// Has the autogroups of network admins, IT admins and auditors.
    Fourth,
    /// IP sets can contain `autogroup:internet`.
    #[default]
    Fifth,
}
