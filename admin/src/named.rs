//! A reference to an object in a reply.

use schemars::JsonSchema;
use serde::Serialize;
use state_machine::{State, User};

/// The id and name of a user or node.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
pub(crate) struct Named {
    pub id: String,
    pub name: String,
}

impl Named {
    pub fn user(user: &User) -> Named {
        Named { id: user.id.to_string(), name: user.shown_name() }
    }

    pub fn node(node: &state_machine::Node) -> Named {
        Named { id: node.id.to_string(), name: node.given_name.clone() }
    }
}

/// The member whose region it is, or the name of one outside.
pub(crate) fn region_name(state: &State, id: u32) -> String {
    let member = state.members().values().find(|member| member.region_id == id).map(|member| member.name.clone());
    member
        .or_else(|| state.derp_regions().get(&id).map(|region| region.name.clone()))
        .or_else(|| state.relay_hosts().values().find(|host| host.region_id == id).map(|host| host.name.clone()))
        .unwrap_or_default()
}
