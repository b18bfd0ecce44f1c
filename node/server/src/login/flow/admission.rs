//! What follows from a complete answer of the login provider, for machines, SSH checks and the console alike.

use http::StatusCode;
use state_machine::{Command, codes};

use super::{SignInFailure, SignInHandler};
use crate::{
    config::replicated::of_file,
    login::{
        provider::{Claims, Credentials, Provider},
        rules::{self, Decision, SignInDenied},
        sealed_tokens,
    },
};

/// Decides by the cluster's rules, and stores groups and role of a known user unless the claims leave the decision open.
pub(super) async fn admit(
    handler: &SignInHandler,
    provider: &Provider,
    (claims, credentials): &(Claims, Option<Credentials>),
) -> Result<Decision, SignInFailure> {
    let cluster = &handler.control.cluster;
    let state = cluster.confirm().await.map_err(|_| SignInFailure::no_quorum())?;
    let in_force = state.settings().oidc.clone().unwrap_or_else(|| of_file(&provider.options));
    let decision = rules::decide(&state, &in_force, claims);
    let mut identity = decision.identity;
    let known = state.user_by_provider_id(&identity.provider_id);
    let is_known = known.is_some();
    let by = format!("oidc {}", rules::audit_name(claims));
    if let Some(denied) = decision.denied {
        tracing::info!(
            subject = claims.subject,
            email = claims.email,
            why = denied.text(),
            "sign-in denied by the configuration"
        );
        match known {
            Some(user) if !denied.is_certain() => {
                provider.report_claims(&format!("{} was refused, but keeps all nodes: {}", user.name, denied.text()));
            }
            // The file of one member, which may differ from the others, expires nobody's nodes.
            Some(_) if state.settings().oidc.is_some() => {
                _ = handler.propose(&by, Command::DenyUser { identity }).await?
            }
            None if denied == SignInDenied::TooManyGroups => provider.report_claims(denied.text()),
            _ => {}
        }
        return Err(SignInFailure::new(&codes::SIGN_IN_REFUSED, StatusCode::UNAUTHORIZED, denied.text()));
    }
    if let Some(credentials) = credentials.as_ref().filter(|_| state.offboarding_interval().is_some()) {
        let key = sealed_tokens::current_key(&handler.control.cluster, &handler.control.name)
            .await
            .ok_or_else(SignInFailure::no_quorum)?;
        identity.refresh_token = key.seal(credentials, provider, &identity.provider_id, &handler.control.entropy);
    }
    if is_known {
        handler.propose(&by, Command::RefreshUser { identity: identity.clone() }).await?;
    }
    Ok(Decision { identity, ..decision })
}
