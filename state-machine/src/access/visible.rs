//! What a caller without the right to read everything sees of their own user, nodes and pre-auth keys.
//!
//! Every field is named, so that a new one does not compile until it is decided whether such a caller may see it. They see
//! no API keys at all.

use std::sync::Arc;

use crate::model::*;

/// A copy of a row in which the hidden fields have their defaults.
macro_rules! without_hidden {
    ($row:expr => $kind:ident { shown: $($shown:ident),*; hidden: $($hidden:ident),*; }) => {
        Arc::new($kind { $($shown: Clone::clone(&$row.$shown),)* $($hidden: Default::default(),)* })
    };
}

/// A delegated administrator sees the same of the users that they manage.
pub(super) fn user(user: &User) -> Arc<User> {
    without_hidden!(user => User {
        shown: id, name, display_name, email, provider, provider_id, profile_pic_url, groups, created_at, ranges, role,
            role_from_provider, delegation, suspended, suspended_by_delegate, renamed;
        hidden: ;
    })
}

/// Notes and custom attributes are among administrators.
pub(super) fn node(node: &Node) -> Arc<Node> {
    without_hidden!(node => Node {
        shown: id, machine_key, node_key, disco_key, nl_key, ipv4, ipv6, hostname, given_name, renamed, user, tags,
            register_method, pre_auth_key, ephemeral, created_at, expiry, expiry_disabled, hostinfo, endpoints, home_derp,
            capability_version, approved_routes, unapproved, suspended, claimed_tags, withdrawn_routes, debug_flags, health,
            offered, origin, auto_approved, login_url, key_signature, locked_out, lock_head;
        hidden: note, attributes;
    })
}

/// A delegated administrator sees the same of the keys that they manage. A repeated request finds its key by the
/// hash, which no reply has.
pub(super) fn pre_auth_key(key: &PreAuthKey) -> Arc<PreAuthKey> {
    without_hidden!(key => PreAuthKey {
        shown: id, prefix, user, reusable, ephemeral, used, tags, description, not_preauthorized, expiration, created_at,
            creator, self_service, origin, removable, spent_at, secret_sha256;
        hidden: bcrypt;
    })
}
