//! The routes of all resources.

use crate::{cluster, keys, legacy, lock, logins, nodes, policies, route::Route, services, settings, transfer, users};

const TABLES: [&[Route]; 10] = [
    users::ROUTES,
    nodes::ROUTES,
    services::ROUTES,
    lock::ROUTES,
    logins::ROUTES,
    keys::ROUTES,
    policies::ROUTES,
    settings::ROUTES,
    cluster::ROUTES,
    transfer::ROUTES,
];

/// The routes that need a credential, without those that Headscale has removed.
pub(crate) fn current() -> impl Iterator<Item = &'static Route> {
    TABLES.into_iter().flatten()
}

/// All routes that need a credential.
pub(crate) fn all() -> impl Iterator<Item = &'static Route> {
    current().chain(legacy::ROUTES)
}
