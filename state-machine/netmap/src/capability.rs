//! What older clients understand, and the capabilities of a node.
//!
//! A client sends its version of the protocol with every request (`tailcfg.CapabilityVersion`).

use ::policy::Capabilities;
use state_machine::Settings;
use tailcfg::CapMap;

use crate::node_routes;

/// The oldest supported client: 1.80. All clients get every field that this version understands.
pub const MINIMUM: u16 = 113;

/// From this version on clients read `default-auto-update` from their capabilities; before, from a field of the frame.
pub const READS_AUTO_UPDATE_CAPABILITY: u16 = 131;

/// From this version on clients read `StableTailnetID`.
pub const READS_TAILNET_ID: u16 = 148;

/// From this version on clients cache their map unless the policy says otherwise.
pub const CACHES_MAPS: u16 = 149;

/// Whether a client of this version is served.
pub fn is_served(version: u16) -> bool {
    version >= MINIMUM
}

/// The capabilities of every node: to use SSH and, where it is enabled, Taildrop.
pub(crate) fn of_all(settings: &Settings) -> Capabilities {
    let mut capabilities = default_set(settings.auto_update, settings.taildrop);
    // A node without it never enforces tailnet lock, so it cannot serve as the permission to enable that.
    capabilities.insert("https://tailscale.com/cap/tailnet-lock".to_owned(), vec![]);
    // Clients require it before they serve HTTPS (`tailcfg.go, CapabilityHTTPS`).
    if !settings.node_certificates.is_off() {
        capabilities.insert("https".to_owned(), vec![]);
    }
    if settings.randomize_client_port {
        capabilities.insert("randomize-client-port".to_owned(), vec![]);
    }
    capabilities
}

/// The same without a State. `auto_update` is the default for new clients. A client keeps the first value that it gets,
/// so nothing is sent while nobody has decided.
pub(crate) fn default_set(auto_update: impl Into<Option<bool>>, taildrop: bool) -> Capabilities {
    let mut capabilities = Capabilities::from([
        ("https://tailscale.com/cap/ssh".to_owned(), vec![]),
        // Without it the SSH server of a node drops what `acceptEnv` allows.
        ("ssh-env-vars".to_owned(), vec![]),
    ]);
    if let Some(auto_update) = auto_update.into() {
        capabilities.insert("default-auto-update".to_owned(), vec![auto_update.into()]);
    }
    if taildrop {
        capabilities.insert("https://tailscale.com/cap/file-sharing".to_owned(), vec![]);
    }
    capabilities
}

/// The capabilities of one node. `is_admin`: its client links to the console.
pub(crate) fn of_node(of_all: &Capabilities, is_admin: bool, attributes: &Capabilities) -> CapMap {
    let mut capabilities = CapMap::new();
    node_routes::add_attributes(&mut capabilities, of_all);
    if is_admin {
        capabilities.insert("https://tailscale.com/cap/is-admin".to_owned(), vec![]);
    }
    node_routes::add_attributes(&mut capabilities, attributes);
    capabilities
}
