//! Scopes: groups of operations.

/// A group of operations, by Tailscale's names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    ApiKeys,
    AuthKeys,
    Devices,
    DeviceAttributes,
    Routes,
    Dns,
    Settings,
    OauthClients,
    Policy,
    Services,
    Users,
    /// Members, join tokens, backups, webhooks, drills and the audit log. An OAuth client cannot ask for it.
    Cluster,
}

/// Each scope with its name and an older one.
const NAMES: [(Scope, &str, Option<&str>); 12] = [
    (Scope::ApiKeys, "api_access_tokens", None),
    (Scope::AuthKeys, "auth_keys", None),
    (Scope::Devices, "devices:core", Some("devices")),
    (Scope::DeviceAttributes, "devices:posture_attributes", None),
    (Scope::Routes, "devices:routes", Some("routes")),
    (Scope::Dns, "dns", None),
    (Scope::Settings, "feature_settings", None),
    (Scope::OauthClients, "oauth_keys", None),
    (Scope::Policy, "policy_file", Some("acl")),
    (Scope::Services, "services", None),
    (Scope::Users, "users", None),
    (Scope::Cluster, "cluster", None),
];

/// A set of scopes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Scopes(u16);

impl Scopes {
    pub const NONE: Scopes = Scopes(0);
    pub const ALL: Scopes = Scopes((1 << NAMES.len()) - 1);

    pub const fn with(self, scope: Scope) -> Scopes {
        Scopes(self.0 | 1 << scope as u16)
    }

    pub fn of(scopes: &[Scope]) -> Scopes {
        scopes.iter().fold(Scopes::NONE, |set, scope| set.with(*scope))
    }

    pub fn has(self, scope: Scope) -> bool {
        self.with(scope) == self
    }

    pub fn union(self, other: Scopes) -> Scopes {
        Scopes(self.0 | other.0)
    }

    pub fn intersection(self, other: Scopes) -> Scopes {
        Scopes(self.0 & other.0)
    }

    pub fn covers(self, other: Scopes) -> bool {
        self.union(other) == self
    }

    pub fn names(self) -> Vec<&'static str> {
        NAMES.iter().filter(|(scope, ..)| self.has(*scope)).map(|(_, name, _)| *name).collect()
    }

    /// The scope of an OAuth client by its current or older name: its current name, what it reaches, and whether it
    /// may write.
    pub fn parse(text: &str) -> Option<(String, Scopes, bool)> {
        let (base, suffix) = text.strip_suffix(":read").map_or((text, ""), |base| (base, ":read"));
        let (scopes, name, _) = Scopes::for_clients().find(|(_, name, older)| *name == base || *older == Some(base))?;
        Some((format!("{name}{suffix}"), scopes, suffix.is_empty()))
    }

    /// What an OAuth client can ask for, with its name and an older one.
    pub fn for_clients() -> impl Iterator<Item = (Scopes, &'static str, Option<&'static str>)> {
        let single = NAMES.into_iter().filter(|(scope, ..)| *scope != Scope::Cluster);
        let single = single.map(|(scope, name, older)| (Scopes::NONE.with(scope), name, older));
        [(Scopes::ALL, "all", None)].into_iter().chain(single)
    }
}
