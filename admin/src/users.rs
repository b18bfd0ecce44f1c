//! Users, with their roles, identities, suspension and address ranges.

mod identities;
mod ranges;
pub(crate) mod roles;
pub(crate) mod v1;
mod v2;

pub(crate) use v1::{find, reply, tagged_devices, view};
pub(crate) use v2::login_name;

use state_machine::access::Scope::{Cluster, Users};

use crate::{
    permission::{read, write},
    route::{Route, routes},
};

pub(crate) const ROUTES: &[Route] = routes! {
    GET "/api/v1/user" => v1::list, read(Users).own(), "ListUsers", "List users, optionally filtered by name, email or id";
    POST "/api/v1/user" => v1::create, write(Users), "CreateUser", "Create a user";
    POST "/api/v1/user/{oldId}/rename/{newName}" => v1::rename, write(Users), "RenameUser", "Rename a user";
    DELETE "/api/v1/user/{id}" => v1::delete, write(Users), "DeleteUser", "Delete a user that has no nodes";
    GET "/api/v1/user/{id}" => v1::one, read(Users).delegated(), "GetUser", "Show a user, by id or name";
    GET "/api/v1/cluster/users/ranges" => ranges::list, read(Users), "ListUserRanges", "List the address ranges of users";
    POST "/api/v1/cluster/users/{user}/ranges" => ranges::set, write(Users), "SetUserRanges", "Set the address ranges of a user";
    POST "/api/v1/cluster/users/{user}/role" => roles::set_role, write(Users), "SetUserRole", "Set the role of a user and, for a delegated administrator, the managed users and tags";
    POST "/api/v1/cluster/users/{user}/suspend" => roles::suspend, write(Users).delegated(), "SuspendUser", "Suspend a user, and list the keys that the user created for automation";
    POST "/api/v1/cluster/users/{user}/restore" => roles::restore, write(Users).delegated(), "RestoreUser", "Restore a suspended user's access";
    POST "/api/v1/cluster/users/{user}/identity" => identities::link, write(Cluster), "LinkUser", "Set or remove the identity that signs in as a user";
    POST "/api/v1/cluster/users/{user}/merge" => identities::merge, write(Cluster), "MergeUser", "Give a duplicate's identity, nodes and pre-auth keys to another user, and delete it";
    POST "/api/v1/cluster/users/issuer" => identities::change_issuer, write(Cluster), "ChangeIssuer", "Replace the issuer in the identities of all users";
    POST "/api/v1/cluster/users/offboard" => identities::offboard, write(Users), "OffboardUsers", "End the access of users until they sign in again, or apply held answers of the identity provider";
    GET "/api/v2/tailnet/{tailnet}/users" => v2::list, read(Users).delegated(), "V2ListUsers", "List users";
    GET "/api/v2/users/{userId}" => v2::one, read(Users).delegated(), "V2GetUser", "Show a user";
    POST "/api/v2/users/{userId}/role" => v2::set_role, write(Users), "V2SetUserRole", "Set the role of a user";
    POST "/api/v2/users/{userId}/suspend" => v2::suspend, write(Users).delegated(), "V2SuspendUser", "Suspend a user";
    POST "/api/v2/users/{userId}/restore" => v2::restore, write(Users).delegated(), "V2RestoreUser", "Restore a suspended user";
};
