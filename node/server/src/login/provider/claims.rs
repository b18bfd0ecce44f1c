//! What the ID token and the userinfo endpoint say together. A claim is true, false or unknown.

use state_machine::{SignInRules, Timestamp};

use super::dialects::RawClaims;

pub const GOOGLE: &str = "https://accounts.google.com";

/// Verified claims of a user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Claims {
    pub issuer: String,
    pub subject: String,
    pub username: String,
    pub name: String,
    pub email: String,
    pub email_verified: Option<bool>,
    /// The domain of the organization that manages a Google account.
    pub hosted_domain: Option<String>,
    pub picture: String,
    pub groups: Groups,
    /// Whether the userinfo endpoint has said anything about the person. A refreshed ID token may only repeat the first.
    pub is_in_user_info: bool,
    /// The end of the ID token.
    pub expires: Timestamp,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Groups {
    Listed(Vec<String>),
    /// Most providers omit an empty list, but so does one that is no longer configured to send groups.
    #[default]
    Absent,
    /// The provider says that there are more than it sends.
    TooMany,
}

impl Groups {
    pub fn names(&self) -> &[String] {
        match self {
            Groups::Listed(names) => names,
            Groups::Absent | Groups::TooMany => &[],
        }
    }
}

impl Claims {
    /// Without the issuer, the subject and the expiry. Of two values, that of the userinfo endpoint counts.
    pub(super) fn read(user_info: &RawClaims, id_token: Option<&RawClaims>, rules: &SignInRules) -> Claims {
        let sources = Vec::from_iter([Some(user_info), id_token].into_iter().flatten());
        let text = |claim: &str| sources.iter().find_map(|source| source.text(claim));
        let email = text("email").unwrap_or_default();
        let flag = |source: &RawClaims| {
            let is_same = source.text("email").map(|own| own.eq_ignore_ascii_case(&email));
            // A source without an address vouches for none, but can still deny it.
            source.email_verified().filter(|flag| !email.is_empty() && is_same.unwrap_or(!flag))
        };
        // Casdoor's userinfo endpoint calls every address verified, and only the ID token shows that it is Casdoor.
        let may_vouch = id_token.is_some_and(|token| !token.is_from_casdoor());
        let email_verified =
            flag(user_info).filter(|flag| may_vouch || !flag).into_iter().chain(id_token.and_then(flag)).min();
        // An address that anybody can type must not become a name that the policy trusts.
        let has_name =
            rules.username_claim != "email" || email_verified == Some(true) || !rules.email_verified_required;
        Claims {
            username: text(&rules.username_claim).filter(|_| has_name).unwrap_or_default(),
            name: text("name").unwrap_or_default(),
            picture: text("picture").unwrap_or_default(),
            hosted_domain: text("hd"),
            groups: match sources.iter().find_map(|source| source.groups(&rules.groups_claim)) {
                Some(groups) => Groups::Listed(groups),
                None if sources.iter().any(|source| source.leaves_out(&rules.groups_claim)) => Groups::TooMany,
                None => Groups::Absent,
            },
            is_in_user_info: user_info.describes_person(rules),
            email,
            email_verified,
            ..Claims::default()
        }
    }
}
