//! The permission that a route needs.

use state_machine::access::{Rights, Scope, Scopes, require};

use crate::status::ApiError;

/// The current name of a scope that an OAuth client asks for.
pub fn scope_name(text: &str) -> Result<String, ApiError> {
    Scopes::parse(text).map(|(name, ..)| name).ok_or_else(|| {
        let names = Scopes::for_clients().map(|(_, name, _)| name).collect::<Vec<_>>().join(", ");
        ApiError::invalid(format!(
            "no such scope: {text:?}; the valid scopes are {names}, each with an optional :read suffix"
        ))
    })
}

/// What a route needs: any one of its scopes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Permission {
    /// None: any key will do.
    pub scopes: Scopes,
    pub writes: bool,
    /// Also open to delegated administrators, for the objects that they manage.
    pub delegated: bool,
    /// Also open to users, for their own objects.
    pub own: bool,
    /// Also open to the token of a drill that runs on a member.
    pub drill_token: bool,
    pub confirmation: Confirmation,
}

/// When the member makes sure that a credential was not revoked while it was cut off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Confirmation {
    /// When the handler reads the current state or proposes a command.
    InHandler,
    /// Before the handler runs, because it may act on the member itself or return a secret.
    First,
    /// The same, except while a drill is running, whose faults may be the reason why there is no quorum.
    FirstOutsideDrills,
}

pub const ANY_KEY: Permission = Permission {
    scopes: Scopes::NONE,
    writes: false,
    delegated: false,
    own: false,
    drill_token: false,
    confirmation: Confirmation::InHandler,
};

pub const fn read(scope: Scope) -> Permission {
    ANY_KEY.or(scope)
}

pub const fn write(scope: Scope) -> Permission {
    let confirmation = if matches!(scope, Scope::Cluster) { Confirmation::First } else { Confirmation::InHandler };
    Permission { writes: true, confirmation, ..read(scope) }
}

impl Permission {
    /// For a request that has no row in a table of routes.
    pub const UNKNOWN: Permission = write(Scope::Cluster);

    pub const fn or(self, scope: Scope) -> Permission {
        Permission { scopes: self.scopes.with(scope), ..self }
    }

    pub const fn delegated(self) -> Permission {
        Permission { delegated: true, ..self }
    }

    pub const fn own(self) -> Permission {
        Permission { own: true, ..self.delegated() }
    }

    /// The handler does nothing but propose a command, so a confirmation would be one more round trip.
    pub const fn only_proposes(self) -> Permission {
        Permission { confirmation: Confirmation::InHandler, ..self }
    }

    pub const fn during_drills(self) -> Permission {
        Permission { confirmation: Confirmation::FirstOutsideDrills, ..self.or_drill_token() }
    }

    pub const fn or_drill_token(self) -> Permission {
        Permission { drill_token: true, ..self }
    }

    /// Whether a caller may use the route at all.
    pub fn admit(self, rights: &Rights) -> Result<(), ApiError> {
        let has = if self.writes { rights.write } else { rights.read };
        let holds = self.scopes == Scopes::NONE
            || has.intersection(self.scopes) != Scopes::NONE
            || (self.delegated && rights.delegation.is_some())
            || (self.own && rights.own.is_some());
        Ok(require("route", holds, || rights.lacks(self.scopes))?)
    }
}
