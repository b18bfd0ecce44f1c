//! What a stored Hostinfo says about a node's work as a service host or an app connector, and about its updates.
//!
//! Most nodes set none of these, so each function looks for the name of its field before it parses the text.

use serde::Deserialize;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct RoleFields {
    services_hash: String,
    app_connector: bool,
    allows_update: bool,
    services: Vec<ListeningPort>,
}

/// `tailcfg.Service`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct ListeningPort {
    proto: String,
    port: u16,
}

fn read_if(is_mentioned: bool, raw: &str) -> RoleFields {
    if is_mentioned { serde_json::from_str(raw).unwrap_or_default() } else { RoleFields::default() }
}

/// `ServicesHash`; empty if the node offers no service.
pub fn services_hash(raw: &str) -> String {
    read_if(raw.contains("\"ServicesHash\""), raw).services_hash
}

/// `AllowsUpdate`.
pub fn allows_update(raw: &str) -> bool {
    read_if(raw.contains("\"AllowsUpdate\""), raw).allows_update
}

/// `AppConnector`.
pub fn is_app_connector(raw: &str) -> bool {
    // Current clients always send the field, with `false`.
    read_if(raw.contains("\"AppConnector\"") && !raw.contains("\"AppConnector\":false"), raw).app_connector
}

/// The port of the node's peer API: that of `peerapi4`, or else of `peerapi6`.
pub fn peer_api_port(raw: &str) -> Option<u16> {
    let [ipv4, ipv6] = peer_api_ports(raw);
    ipv4.or(ipv6)
}

/// The ports of the peer API at the node's IPv4 address, and at its IPv6 address.
pub fn peer_api_ports(raw: &str) -> [Option<u16>; 2] {
    let ports = read_if(raw.contains("\"peerapi"), raw).services;
    ["peerapi4", "peerapi6"].map(|proto| ports.iter().find(|it| it.proto == proto && it.port != 0).map(|it| it.port))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn roles_are_read_from_their_fields_only() {
        let raw = r#"{"AppConnector":true,"ServicesHash":"ab",
            "Services":[{"Proto":"peerapi6","Port":6},{"Proto":"peerapi4","Port":4}]}"#;
        assert_eq!((services_hash(raw).as_str(), is_app_connector(raw), peer_api_port(raw)), ("ab", true, Some(4)));
        for raw in ["", "{}", r#"{"AppConnector":false}"#, r#"{"New":{"AppConnector":true,"ServicesHash":"peerapi4"}}"#]
        {
            assert_eq!((services_hash(raw).as_str(), is_app_connector(raw), peer_api_port(raw)), ("", false, None));
        }
    }
}
