//! Configuration profiles (`.mobileconfig`) that tell Tailscale's apps for Apple devices which server to use.

use sha2::{Digest, Sha256};

use super::pages::escaped;

/// Makes Safari offer the installation.
pub const MEDIA_TYPE: &str = "application/x-apple-aspen-config; charset=utf-8";

/// One of Tailscale's apps.
pub struct AppleApp {
    /// The last part of the profile's path.
    pub name: &'static str,
    /// The domain of its preferences.
    pub bundle_id: &'static str,
}

/// Only a device management system can apply it, so no page links to it.
const IOS: AppleApp = AppleApp { name: "ios", bundle_id: "io.tailscale.ipn.ios" };
pub const MACOS_APP_STORE: AppleApp = AppleApp { name: "macos-app-store", bundle_id: "io.tailscale.ipn.macos" };
pub const MACOS_STANDALONE: AppleApp = AppleApp { name: "macos-standalone", bundle_id: "io.tailscale.ipn.macsys" };
pub const APPS: [AppleApp; 3] = [IOS, MACOS_APP_STORE, MACOS_STANDALONE];

impl AppleApp {
    /// The profile as a property list. An app has one server, so a later profile for it replaces the earlier one: they
    /// have the same identifier.
    pub fn profile(&self, server_url: &str) -> String {
        let (url, identifier) = (escaped(server_url), format!("hsraft.{}", self.name));
        let payload = |kind: &str, identifier: &str| {
            text("PayloadType", kind)
                + &text("PayloadIdentifier", identifier)
                + &text("PayloadUUID", &uuid(&format!("{identifier} {server_url}")))
                + "<key>PayloadVersion</key><integer>1</integer>\n"
        };
        // The client's policy key is `LoginURL`; older apps for macOS read the other.
        let keys = text("LoginURL", &url) + &text("ControlURL", &url);
        let settings = payload(self.bundle_id, &format!("{identifier}.server")) + &keys;
        let profile = payload("Configuration", &identifier)
            + &text("PayloadDisplayName", "Tailscale server (hsraft)")
            + &text("PayloadDescription", &format!("Sets the Tailscale login server to {url}"));
        format!(
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n\
             <!DOCTYPE plist PUBLIC \"-//Apple//DTD PLIST 1.0//EN\" \"http://www.apple.com/DTDs/PropertyList-1.0.dtd\">\n\
             <plist version=\"1.0\"><dict>\n{profile}\
             <key>PayloadContent</key><array><dict>\n{settings}</dict></array>\n\
             </dict></plist>\n"
        )
    }
}

/// An entry of a dictionary; `value` is escaped already.
fn text(key: &str, value: &str) -> String {
    format!("<key>{key}</key><string>{value}</string>\n")
}

/// From a hash (RFC 9562, version 8), so that all members serve the same bytes.
fn uuid(name: &str) -> String {
    let mut bytes = Sha256::digest(name);
    bytes[6] = (bytes[6] & 0x0f) | 0x80;
    bytes[8] = (bytes[8] & 0x3f) | 0x80;
    [0..4, 4..6, 6..8, 8..10, 10..16].map(|part| hex::encode_upper(&bytes[part])).join("-")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn each_payload_has_its_own_uuid_and_the_url_is_escaped() {
        let profiles = APPS.map(|app| app.profile("https://hs.example.com/a&<b>")).concat();
        for key in ["LoginURL", "ControlURL"] {
            assert!(
                profiles.contains(&format!("<key>{key}</key><string>https://hs.example.com/a&amp;&lt;b&gt;</string>"))
            );
        }
        assert!(!profiles.contains("<b>"));
        let uuids: BTreeSet<_> = profiles.lines().filter(|line| line.contains("PayloadUUID")).collect();
        assert_eq!(uuids.len(), 2 * APPS.len());
        assert_eq!(uuid("x").split('-').map(str::len).collect::<Vec<_>>(), [8, 4, 4, 4, 12]);
    }
}
