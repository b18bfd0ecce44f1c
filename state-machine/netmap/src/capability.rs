//! What older clients understand, and the capabilities of a node.
//!
//! A client sends its version of the protocol with every request (`tailcfg.CapabilityVersion`).

use serde_json::value::RawValue;
use state_machine::Settings;
use tailcfg::CapMap;

/// The oldest supported client: 1.80. All clients get every field that this version understands.
pub const MINIMUM: u16 = 113;

/// From this version on clients read `default-auto-update` from their capabilities; before, from a field of the frame.
pub const READS_AUTO_UPDATE_CAPABILITY: u16 = 131;

/// Whether a client of this version is served.
pub fn is_served(version: u16) -> bool {
    version >= MINIMUM
}

/// The capabilities of a node: to use SSH and, where it is enabled, Taildrop. `is_admin`: clients link to the console.
pub(crate) fn of_self(settings: &Settings, is_admin: bool) -> CapMap {
    let mut capabilities = default_set(settings.auto_update, settings.taildrop, is_admin);
    // There is no Funnel. With the capability, clients ask this server how to enable it and show its answer.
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
pub(crate) fn default_set(auto_update: impl Into<Option<bool>>, taildrop: bool, is_admin: bool) -> CapMap {
    let mut capabilities = CapMap::from([
        ("https://tailscale.com/cap/ssh".to_owned(), vec![]),
        // Without it the SSH server of a node drops what `acceptEnv` allows.
        ("ssh-env-vars".to_owned(), vec![]),
    ]);
    if let Some(auto_update) = auto_update.into() {
        let value = json(if auto_update { "true" } else { "false" });
        capabilities.insert("default-auto-update".to_owned(), vec![value]);
    }
    if is_admin {
        capabilities.insert("https://tailscale.com/cap/is-admin".to_owned(), vec![]);
    }
    if taildrop {
        capabilities.insert("https://tailscale.com/cap/file-sharing".to_owned(), vec![]);
    }
    capabilities
}

/// Whether two settings lead to different capabilities.
pub(crate) fn differ(old: &Settings, new: &Settings) -> bool {
    let parts = |of: &Settings| (of.taildrop, of.randomize_client_port, of.node_certificates.is_off(), of.auto_update);
    parts(old) != parts(new)
}

fn json(text: &str) -> Box<RawValue> {
    RawValue::from_string(text.to_owned()).expect("a literal of this file")
}
