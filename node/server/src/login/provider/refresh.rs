//! Asks the provider about a user who is not present.

use std::{collections::BTreeMap, time::Duration};

use openidconnect::{AccessToken, OAuth2TokenResponse, core::CoreProviderMetadata};
use serde::{Deserialize, Serialize};
use state_machine::{ProviderAnswer, Timestamp, User};

use super::{
    Claims, GOOGLE, Groups, Provider, Tokens,
    dialects::{self, RawClaims},
    token_endpoint::{Grant, TokenFailure},
};

const OFFLINE_ACCESS: &str = "offline_access";
/// Beyond the interval. Not for longer, because some userinfo endpoints also answer for a disabled account.
const ACCESS_TOKEN_USE_MAX: Duration = Duration::from_secs(300);

/// What is sealed for each user. It has no `Debug`, so that it cannot be logged.
#[derive(Serialize, Deserialize)]
pub struct Credentials {
    subject: String,
    refresh_token: String,
    /// The userinfo endpoint has all groups, so a check can do without an ID token.
    user_info_suffices: bool,
    /// The userinfo endpoint has described the user at some time since the sign-in.
    #[serde(default)]
    was_in_user_info: bool,
    /// With its end. If the response to the next refresh is lost, it still finds out what that said.
    access_token: Option<(String, Timestamp)>,
}

impl Credentials {
    /// Some providers go on refreshing the token of a deleted user, and only have nothing left to say about that user.
    pub fn has_lost_claims(&self, user: &User, claims: &Claims) -> bool {
        let was_described = !user.email.is_empty() || !user.display_name.is_empty() || !user.groups.is_empty();
        let is_described = [&claims.email, &claims.name, &claims.username].iter().any(|text| !text.is_empty())
            || claims.groups == Groups::TooMany
            || !claims.groups.names().is_empty();
        (was_described && !is_described) || (self.was_in_user_info && !claims.is_in_user_info)
    }
}

/// A refresh that the provider has accepted. The new token counts even if the claims are missing.
pub struct Refreshed {
    pub next: Credentials,
    pub is_same_token: bool,
    pub claims: Result<Claims, String>,
}

pub enum RefreshFailure {
    Refused { why: String, answer: ProviderAnswer },
    Failed { why: String, may_have_acted: bool, wait: Duration },
}

impl Provider {
    /// OpenID Connect Core, 11. Google has its own parameters, and sends a token only after its consent page.
    pub(super) fn request_refresh_token(
        &self,
        metadata: &CoreProviderMetadata,
        scope: &mut Vec<String>,
        params: &mut BTreeMap<String, String>,
    ) {
        let is_offered = metadata.scopes_supported().is_none_or(|all| all.iter().any(|it| **it == OFFLINE_ACCESS));
        if self.options.issuer == GOOGLE {
            for (name, value) in [("access_type", "offline"), ("prompt", "consent")] {
                params.entry(name.into()).or_insert(value.into());
            }
        } else if is_offered && !scope.iter().any(|it| it == OFFLINE_ACCESS) {
            scope.push(OFFLINE_ACCESS.into());
        }
    }

    /// Whether a sign-in asks for more than the configured scopes.
    pub fn adds_offline_access(&self) -> bool {
        let rules = self.rules();
        rules.offboarding && self.options.issuer != GOOGLE && !rules.scope.iter().any(|it| it == OFFLINE_ACCESS)
    }

    pub(super) fn credentials(
        &self,
        subject: &str,
        token: &str,
        tokens: &Tokens,
        user_info_suffices: bool,
        was_in_user_info: bool,
    ) -> Credentials {
        let interval = self.rules().offboarding_interval.duration();
        let life = tokens.expires_in().filter(|life| user_info_suffices && *life > interval);
        let end = life.map(|life| self.now().after(life.min(interval + ACCESS_TOKEN_USE_MAX)));
        Credentials {
            subject: subject.into(),
            refresh_token: token.into(),
            user_info_suffices,
            was_in_user_info,
            access_token: end.map(|end| (tokens.access_token().secret().clone(), end)),
        }
    }

    pub async fn refresh(&self, old: &Credentials) -> Result<Refreshed, RefreshFailure> {
        let failed = |why: String| RefreshFailure::Failed { why, may_have_acted: false, wait: Duration::ZERO };
        let metadata = self.metadata().await.map_err(|error| failed(error.to_string()))?;
        let tokens = self.tokens(&metadata, Grant::Refresh(&old.refresh_token)).await.map_err(|failure| {
            let why = failure.to_string();
            match failure {
                TokenFailure::Grant { .. } => RefreshFailure::Refused { answer: dialects::refusal(&why), why },
                TokenFailure::Service { may_have_acted, wait, .. } => {
                    RefreshFailure::Failed { why, may_have_acted, wait }
                }
                TokenFailure::Client(_) => failed(why),
            }
        })?;
        // The ID token is optional here (OpenID Connect Core, 12.2).
        let read = match &tokens.extra_fields().extra_fields().signed_id_token {
            Some(signed) => match self.claims(signed, tokens.access_token(), None).await {
                Ok((claims, _)) if claims.subject != old.subject => Err("the token belongs to another user".into()),
                read => read.map_err(|error| error.to_string()),
            },
            None => self.user_info_alone(old, tokens.access_token()).await.map(|claims| (claims, true)),
        };
        let suffices = read.as_ref().map_or(old.user_info_suffices, |(_, suffices)| *suffices);
        let was_in_user_info = old.was_in_user_info || read.as_ref().is_ok_and(|(claims, _)| claims.is_in_user_info);
        let token =
            tokens.refresh_token().map(|it| it.secret()).filter(|it| !it.is_empty()).unwrap_or(&old.refresh_token);
        Ok(Refreshed {
            next: self.credentials(&old.subject, token, &tokens, suffices, was_in_user_info),
            is_same_token: *token == old.refresh_token,
            claims: read.map(|(claims, _)| claims),
        })
    }

    /// Without the refresh token, whose second use would end the user's session at a provider that rotates them.
    pub async fn ask_with_access_token(&self, credentials: &Credentials) -> Option<Claims> {
        let (token, _) = credentials.access_token.clone().filter(|(_, end)| self.now() < *end)?;
        self.metadata().await.ok()?.userinfo_endpoint()?;
        self.user_info_alone(credentials, &AccessToken::new(token)).await.ok()
    }

    async fn user_info_alone(&self, of: &Credentials, access: &AccessToken) -> Result<Claims, String> {
        let no_token = RawClaims::default();
        let info = self.user_info(access, &of.subject, &no_token).await.map_err(|error| error.to_string())?;
        let claims = Claims::read(&info, None, &self.rules());
        let has_lost_claims = of.was_in_user_info && !claims.is_in_user_info;
        if !of.user_info_suffices && claims.groups == Groups::Absent && !has_lost_claims {
            return Err("the provider sends groups only in the ID token, and none with a refreshed token".into());
        }
        Ok(Claims { issuer: self.options.issuer.clone(), subject: of.subject.clone(), ..claims })
    }

    fn now(&self) -> Timestamp {
        Timestamp(self.outside.world.clock.now_ms())
    }
}
