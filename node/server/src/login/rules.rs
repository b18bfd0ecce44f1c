//! Authorization of verified users, and which of their claims are stored. Pure.
//!
//! A claim that is unknown grants nothing new and takes nothing away.

use std::collections::BTreeSet;

use state_machine::{OidcIdentity, Role, SignInRules, State, User, provider_id};

use super::{
    provider::{Claims, GOOGLE, Groups},
    user_names,
};

/// Why a user is not allowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SignInDenied {
    Group,
    Domain,
    User,
    NoGroups,
    GroupSpelling,
    TooManyGroups,
    NoEmail,
    UnverifiedEmail,
    UnmanagedAccount,
}

impl SignInDenied {
    /// What the person is told.
    pub fn text(self) -> &'static str {
        match self {
            SignInDenied::Group => "unauthorised group: none of your groups is allowed to join this network",
            SignInDenied::Domain => "unauthorised domain: your email domain is not allowed to join this network",
            SignInDenied::User => "unauthorised user: your email address is not allowed to join this network",
            SignInDenied::NoGroups => "unauthorised group: the identity provider sent no groups",
            SignInDenied::GroupSpelling => {
                "unauthorised group: a group differs from oidc.allowed_groups only in case or in a leading slash"
            }
            SignInDenied::TooManyGroups => {
                "too many groups: configure the identity provider to send only those assigned to this application"
            }
            SignInDenied::NoEmail => "no email: the identity provider sent no email address",
            SignInDenied::UnverifiedEmail => {
                "unverified email: the identity provider has not verified the email address"
            }
            SignInDenied::UnmanagedAccount => {
                "unauthorised domain: the Google account is not managed by an allowed domain"
            }
        }
    }

    /// Whether the provider says that the person does not qualify. The others may be a change in its configuration,
    /// even `email_verified: false`, which Authentik began to send for everybody.
    pub fn is_certain(self) -> bool {
        matches!(self, SignInDenied::Group | SignInDenied::Domain | SignInDenied::User)
    }
}

/// What the rules make of a person's claims.
pub struct Decision {
    /// A certain one, if there are several.
    pub denied: Option<SignInDenied>,
    pub identity: OidcIdentity,
    /// The role that `oidc.console` gives; none: it does not name the person.
    pub console_role: Option<Role>,
}

pub fn decide(state: &State, rules: &SignInRules, claims: &Claims) -> Decision {
    let provider_id = provider_id(&claims.issuer, &claims.subject);
    let (known, named) = (state.user_by_provider_id(&provider_id).map(|user| &**user), state.named_groups(rules));
    let groups = match &claims.groups {
        Groups::TooMany => known.map(|user| user.groups.clone()).unwrap_or_default(),
        sent => stored_groups(sent.names(), &named),
    };
    let same_address = known.filter(|user| claims.email.is_empty() || user.email.eq_ignore_ascii_case(&claims.email));
    let is_believed = claims.email_verified == Some(true) || !rules.email_verified_required;
    let console_role = console_role(rules, claims, &groups, same_address);
    let by_groups = match claims.groups {
        Groups::TooMany => (!named.is_empty()).then_some(SignInDenied::TooManyGroups),
        _ => denial_by_groups(&rules.allowed_groups, claims, &groups),
    };
    let has_name = user_names::is_valid(&claims.username);
    let name = match has_name {
        true => claims.username.clone(),
        // The state machine then keeps the name, or takes the address.
        false if known.is_some() || (is_believed && user_names::is_valid(&claims.email)) => String::new(),
        false => user_names::derive(state, claims),
    };
    let picture = url::Url::parse(&claims.picture).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    Decision {
        denied: by_groups
            .into_iter()
            .chain(denial_by_email(rules, claims, is_believed))
            .min_by_key(|it| !it.is_certain()),
        // Texts are cut where the state machine would refuse them: a long name is nobody's fault.
        identity: OidcIdentity {
            provider_id,
            name,
            display_name: clean(if claims.name.is_empty() && !has_name { &claims.username } else { &claims.name }, 255),
            email: match is_believed && (1..=255).contains(&claims.email.len()) {
                true => claims.email.clone(),
                false => same_address.map(|user| user.email.clone()).unwrap_or_default(),
            },
            profile_pic_url: picture.map(String::from).filter(|url| url.len() <= 2_048).unwrap_or_default(),
            groups,
            expiry: rules.use_expiry_from_token.then_some(claims.expires),
            role: console_role.unwrap_or_default(),
            email_verified: claims.email_verified == Some(true),
            refresh_token: None,
        },
        console_role,
    }
}

/// Those that a rule names come first and in the rule's spelling, because not all may fit.
fn stored_groups(sent: &[String], named: &BTreeSet<&str>) -> BTreeSet<String> {
    // In other names case can tell two groups apart, as at Keycloak.
    let key = |name: &str| {
        let is_object_id = name.len() == 36 && name.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-');
        let is_distinguished = name.get(..3).is_some_and(|start| start.eq_ignore_ascii_case("cn="));
        if is_object_id || is_distinguished { name.to_ascii_lowercase() } else { name.to_owned() }
    };
    let keys = BTreeSet::from_iter(sent.iter().map(|name| key(name)));
    let all = named.iter().copied().filter(|name| keys.contains(&key(name)));
    let all = all.chain(BTreeSet::from_iter(sent.iter().map(String::as_str).filter(|name| !named.contains(name))));
    let is_valid = |name: &&str| (1..=255).contains(&name.len()) && !name.chars().any(char::is_control);
    all.filter(is_valid).take(512).map(str::to_owned).collect()
}

fn denial_by_groups(allowed: &[String], claims: &Claims, groups: &BTreeSet<String>) -> Option<SignInDenied> {
    if allowed.is_empty() || allowed.iter().any(|group| groups.contains(group) || claims.groups.names().contains(group))
    {
        return None;
    }
    let is_similar =
        |one: &str, other: &str| one.trim_start_matches('/').eq_ignore_ascii_case(other.trim_start_matches('/'));
    Some(match claims.groups {
        Groups::Absent => SignInDenied::NoGroups,
        _ if allowed.iter().any(|it| groups.iter().any(|own| is_similar(it, own))) => SignInDenied::GroupSpelling,
        _ => SignInDenied::Group,
    })
}

/// Only ASCII letters have a case here: Unicode would turn other characters into them.
fn denial_by_email(rules: &SignInRules, claims: &Claims, is_believed: bool) -> Option<SignInDenied> {
    let (domains, users) = (&rules.allowed_domains, &rules.allowed_users);
    let allows = |list: &[String], text: &str| list.is_empty() || list.iter().any(|it| it.eq_ignore_ascii_case(text));
    let domain = claims.email.rsplit_once('@').map_or("", |(_, domain)| domain);
    // A private Google account can have a verified company address, and keeps it when its owner leaves.
    let is_private = claims.issuer == GOOGLE && !matches!(domain, "gmail.com" | "googlemail.com");
    let manager = claims.hosted_domain.as_deref().unwrap_or(if is_private { "" } else { domain });
    let reasons = [
        (claims.email.is_empty(), SignInDenied::NoEmail),
        (!allows(domains, domain), SignInDenied::Domain),
        (!allows(users, &claims.email), SignInDenied::User),
        (!is_believed, SignInDenied::UnverifiedEmail),
        (!allows(domains, manager), SignInDenied::UnmanagedAccount),
    ];
    reasons.into_iter().find(|(applies, _)| *applies && !(domains.is_empty() && users.is_empty())).map(|(_, why)| why)
}

/// The highest role that names the person. At many providers anybody can type any unverified address.
fn console_role(
    rules: &SignInRules,
    claims: &Claims,
    groups: &BTreeSet<String>,
    same_address: Option<&User>,
) -> Option<Role> {
    let fits = |role: Role, entry: &str| match (entry.strip_prefix("oidc:"), claims.email_verified) {
        _ if entry == "*" => true,
        (Some(group), _) => groups.contains(group),
        (None, Some(is_verified)) => is_verified && entry.eq_ignore_ascii_case(&claims.email),
        (None, None) => same_address.is_some_and(|user| {
            let was_granted = user.role_from_provider || (role.is_member() && rules.email_verified_required);
            was_granted && user.role == role && entry.eq_ignore_ascii_case(&user.email)
        }),
    };
    rules.roles().into_iter().find(|(role, list)| list.iter().any(|entry| fits(*role, entry))).map(|(role, _)| role)
}

/// A name that the person cannot choose, short enough for the description of an API key.
pub fn audit_name(claims: &Claims) -> String {
    match claims.email_verified == Some(true) && !claims.email.is_empty() {
        true => clean(&claims.email, 200),
        false => clean(&provider_id(&claims.issuer, &claims.subject), 200),
    }
}

fn clean(text: &str, bytes_max: usize) -> String {
    let mut kept = String::new();
    for c in text.chars().filter(|c| !c.is_control()) {
        if kept.len() + c.len_utf8() > bytes_max {
            break;
        }
        kept.push(c);
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::Pkce;
    use crate::{config::replicated::of_file, options::OidcOptions};

    fn rules() -> OidcOptions {
        OidcOptions {
            issuer: "https://idp.example.com".into(),
            client_id: "hsraft".into(),
            client_secret: Default::default(),
            scope: vec![],
            extra_params: Default::default(),
            allowed_domains: vec![],
            allowed_groups: vec![],
            allowed_users: vec![],
            console: Default::default(),
            username_claim: "preferred_username".into(),
            groups_claim: "groups".into(),
            misspelled: vec![],
            email_verified_required: true,
            use_expiry_from_token: false,
            offboarding: false,
            offboarding_interval: Default::default(),
            pkce: Pkce::S256,
            only_start_if_available: false,
            authorities: None,
        }
    }

    fn identity(options: &OidcOptions, claims: &Claims) -> OidcIdentity {
        decide(&State::default(), &of_file(options), claims).identity
    }

    fn console_role(rules: &SignInRules, claims: &Claims) -> Option<Role> {
        decide(&State::default(), rules, claims).console_role
    }

    fn ann() -> Claims {
        Claims {
            issuer: "https://idp.example.com".into(),
            subject: "1".into(),
            username: "ann".into(),
            email: "ann@example.com".into(),
            email_verified: Some(true),
            groups: Groups::Listed(vec!["/dev".into()]),
            ..Claims::default()
        }
    }

    #[test]
    fn the_rules_in_their_order() {
        let list = |text: &str| vec![text.to_owned()];
        let unverified = Claims { email_verified: Some(false), ..ann() };
        let nobody =
            Claims { email: String::new(), groups: Groups::Listed(vec![]), email_verified: Some(false), ..ann() };
        let table = [
            (rules(), ann(), Ok(())),
            (OidcOptions { allowed_groups: list("/ops"), ..rules() }, ann(), Err(SignInDenied::Group)),
            (OidcOptions { allowed_users: list("bob@example.com"), ..rules() }, ann(), Err(SignInDenied::User)),
            (
                OidcOptions { allowed_users: list("kim@example.com"), ..rules() },
                Claims { email: "\u{212a}im@example.com".into(), ..ann() },
                Err(SignInDenied::User),
            ),
            (
                OidcOptions { allowed_groups: list("z"), ..rules() },
                Claims { groups: Groups::TooMany, ..ann() },
                Err(SignInDenied::TooManyGroups),
            ),
            (rules(), Claims { groups: Groups::TooMany, ..ann() }, Ok(())),
            (rules(), nobody.clone(), Ok(())),
            (OidcOptions { allowed_groups: list("/dev"), ..rules() }, ann(), Ok(())),
            (OidcOptions { allowed_groups: list("dev"), ..rules() }, ann(), Err(SignInDenied::GroupSpelling)),
            (OidcOptions { allowed_groups: list("/DEV"), ..rules() }, ann(), Err(SignInDenied::GroupSpelling)),
            (OidcOptions { allowed_domains: list("example.com"), ..rules() }, ann(), Ok(())),
            (OidcOptions { allowed_domains: list("ample.com"), ..rules() }, ann(), Err(SignInDenied::Domain)),
            (
                OidcOptions { allowed_domains: list("example.com"), ..rules() },
                unverified.clone(),
                Err(SignInDenied::UnverifiedEmail),
            ),
            (
                OidcOptions { allowed_domains: list("example.com"), email_verified_required: false, ..rules() },
                unverified,
                Ok(()),
            ),
            (
                OidcOptions { allowed_domains: list("example.com"), email_verified_required: false, ..rules() },
                nobody,
                Err(SignInDenied::NoEmail),
            ),
            (OidcOptions { allowed_users: list("ann@example.com"), ..rules() }, ann(), Ok(())),
            (OidcOptions { allowed_users: list("Ann@example.com"), ..rules() }, ann(), Ok(())),
            (
                OidcOptions { allowed_domains: list("example.com"), ..rules() },
                Claims { email: "\"x@example.com\"@evil.org".into(), ..ann() },
                Err(SignInDenied::Domain),
            ),
        ];
        for (rules, claims, expected) in table {
            assert_eq!(
                decide(&State::default(), &of_file(&rules), &claims).denied.map_or(Ok(()), Err),
                expected,
                "{rules:?} {claims:?}"
            );
        }
    }

    #[test]
    fn the_highest_role_holds_and_an_unverified_address_gives_none() {
        let roles = SignInRules {
            admin: vec!["ann@example.com".into()],
            auditor: vec!["oidc:/dev".into()],
            ..SignInRules::default()
        };
        let unverified = Claims { email_verified: Some(false), ..ann() };
        let unauthenticated_from =
            Claims { email: "oidc:/dev".into(), groups: Groups::Listed(vec!["ann@example.com".into()]), ..ann() };
        assert_eq!(console_role(&roles, &ann()), Some(Role::Admin));
        assert_eq!(console_role(&roles, &unverified), Some(Role::Auditor));
        assert_eq!(console_role(&roles, &unauthenticated_from), None);
        assert_eq!(
            console_role(&SignInRules { member: vec!["*".into()], ..roles }, &unauthenticated_from),
            Some(Role::Member)
        );
        assert_eq!([audit_name(&ann()), audit_name(&unverified)], ["ann@example.com", "https://idp.example.com/1"]);
    }

    #[test]
    fn what_is_kept() {
        assert_eq!(identity(&rules(), &ann()).email, "ann@example.com");
        let unverified = Claims { email_verified: Some(false), picture: "javascript:alert(1)".into(), ..ann() };
        let kept = identity(&rules(), &unverified);
        assert_eq!((kept.email.as_str(), kept.profile_pic_url.as_str()), ("", ""));
        assert_eq!(
            identity(&OidcOptions { email_verified_required: false, ..rules() }, &unverified).email,
            "ann@example.com"
        );
        let long = Claims { name: "é".repeat(200), expires: Timestamp(7), ..ann() };
        assert_eq!(identity(&rules(), &long).display_name.len(), 254);
        assert_eq!(identity(&rules(), &long).expiry, None);
        let by_token = OidcOptions { use_expiry_from_token: true, ..rules() };
        assert_eq!(identity(&by_token, &long).expiry, Some(Timestamp(7)));
        for (name, kept) in
            [("ann", true), ("a", false), ("1ann", false), ("a@b@c", false), ("a b", false), ("a.b", true)]
        {
            assert_eq!(!identity(&rules(), &Claims { username: name.into(), ..ann() }).name.is_empty(), kept, "{name}");
        }
    }

    #[test]
    fn of_too_many_groups_those_in_rules_are_stored() {
        let sent = Vec::from_iter((1_000..2_000).map(|number| number.to_string()));
        let stored = stored_groups(&sent, &["1999", "other"].into());
        assert_eq!((stored.len(), stored.contains("1999"), stored.contains("other")), (512, true, false));
    }

    use state_machine::Timestamp;

    #[test]
    fn ids_are_as_headscale_writes_them() {
        for (issuer, subject, id) in [
            ("https://idp.example.com", "1", "https://idp.example.com/1"),
            ("https://idp.example.com/", "1", "https://idp.example.com/1"),
            ("HTTPS://idp.example.com//realms//x/", "/a//b", "https://idp.example.com/realms/x/a/b"),
            ("https://x.auth0.com/", "auth0|17", "https://x.auth0.com/auth0%7C17"),
        ] {
            assert_eq!(provider_id(issuer, subject), id);
        }
    }
}
