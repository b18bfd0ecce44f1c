//! What follows from a complete answer of the login provider, for machines, SSH checks and the console alike.

use http::StatusCode;
use state_machine::{Command, Feature, OidcIdentity, Role, State, codes};

use super::{SignInFailure, SignInHandler};
use crate::{
    config::replicated::of_file,
    login::{
        provider::{Claims, Provider},
        rules,
    },
};

/// A person who may sign in.
pub(super) struct Admitted {
    pub identity: OidcIdentity,
    /// The role that `oidc.console` gives; none: it does not name the person.
    pub console_role: Option<Role>,
}

/// Decides by the cluster's rules, and stores groups and role of a known user whatever the decision is.
pub(super) async fn admit(
    handler: &SignInHandler,
    provider: &Provider,
    claims: &Claims,
) -> Result<Admitted, SignInFailure> {
    let state = handler.control.cluster.confirm().await.map_err(|_| SignInFailure::no_quorum())?;
    let in_force = state.settings().oidc.clone().unwrap_or_else(|| of_file(&provider.options));
    let identity = as_of_level(&state, rules::identity(&in_force, claims));
    let is_known = state.has(Feature::UserRoles) && state.user_by_provider_id(&identity.provider_id).is_some();
    let by = format!("oidc {}", rules::audit_name(claims));
    if let Err(denied) = rules::admit(&in_force, claims) {
        tracing::info!(
            subject = claims.subject,
            email = claims.email,
            why = denied.text(),
            "sign-in denied by the configuration"
        );
        // The file of one member, which may differ from the others, expires nobody's nodes.
        if is_known && state.settings().oidc.is_some() {
            handler.propose(&by, Command::DenyUser { identity }).await?;
        }
        return Err(SignInFailure::new(&codes::SIGN_IN_REFUSED, StatusCode::UNAUTHORIZED, denied.text()));
    }
    if is_known {
        handler.propose(&by, Command::RefreshUser { identity: identity.clone() }).await?;
    }
    Ok(Admitted { identity, console_role: rules::console_role(&in_force, claims) })
}

/// Without the fields that an older program would not store.
fn as_of_level(state: &State, identity: OidcIdentity) -> OidcIdentity {
    match state.has(Feature::UserRoles) {
        true => identity,
        false => OidcIdentity { role: Role::Member, email_verified: false, ..identity },
    }
}
