//! What peers learn of a node's Hostinfo.
//!
//! A value that a client cannot decode ends its map stream, and with it every revocation. So the stored text is never
//! passed on: each field is read into a type that every client accepts, bounded and cleaned.

use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::value::RawValue;

use crate::TEXT_BYTES_MAX;

/// A client has one for each address family, and one for DNS.
const SERVICES_MAX: usize = 8;
/// The SSH host keys that peers get. A client has three.
pub const HOST_KEYS_MAX: usize = 8;
/// An RSA key of 8,192 bits has 1,400.
const HOST_KEY_BYTES_MAX: usize = 2_048;

/// The fields that clients read of a peer (`ipn/ipnlocal/local.go`, `feature/taildrop`, `appc`).
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct PeerHostinfo {
    #[serde(rename = "OS", skip_serializing_if = "Option::is_none")]
    os: Option<Line>,
    #[serde(skip_serializing_if = "Option::is_none")]
    hostname: Option<Line>,
    #[serde(skip_serializing_if = "Option::is_none")]
    sharee_node: Option<bool>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    services: Vec<Service>,
    #[serde(rename = "sshHostKeys", skip_serializing_if = "Vec::is_empty")]
    ssh_host_keys: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    app_connector: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    location: Option<Location>,
}

/// The same fields as they are stored, so that a wrong one costs only itself.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Stored<'a> {
    #[serde(borrow, rename = "OS")]
    os: Option<&'a RawValue>,
    hostname: Option<&'a RawValue>,
    sharee_node: Option<&'a RawValue>,
    services: Option<&'a RawValue>,
    #[serde(rename = "sshHostKeys")]
    ssh_host_keys: Option<&'a RawValue>,
    app_connector: Option<&'a RawValue>,
    location: Option<&'a RawValue>,
}

/// A port of the peer API. Clients use no other service of a peer.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Service {
    proto: Line,
    #[serde(default)]
    port: u16,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Location {
    #[serde(skip_serializing_if = "Option::is_none")]
    country: Option<Line>,
    #[serde(skip_serializing_if = "Option::is_none")]
    country_code: Option<Line>,
    #[serde(skip_serializing_if = "Option::is_none")]
    city: Option<Line>,
    #[serde(skip_serializing_if = "Option::is_none")]
    city_code: Option<Line>,
    #[serde(skip_serializing_if = "Option::is_none")]
    latitude: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    longitude: Option<f64>,
    /// An `int` of Go, which has 32 bits on some clients.
    #[serde(skip_serializing_if = "Option::is_none")]
    priority: Option<i32>,
}

/// Text that clients print.
#[derive(Deserialize, Serialize)]
#[serde(from = "String")]
struct Line(String);

impl From<String> for Line {
    fn from(mut text: String) -> Line {
        text.retain(is_printable);
        text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
        Line(text)
    }
}

fn is_printable(c: char) -> bool {
    !crate::is_control(c) && c != '"' && c != '\\'
}

/// The Hostinfo for peers, without serial numbers, tokens and hardware addresses. An empty object for an invalid
/// Hostinfo.
pub fn hostinfo_for_peers(raw: &str) -> Box<RawValue> {
    let stored: Stored = serde_json::from_str(raw).unwrap_or_default();
    let is_peer_api = |service: &Service| service.proto.0.starts_with("peerapi");
    // `tailscale ssh` writes each to a line of a file, where half a key is of no use.
    let is_host_key = |key: &String| key.len() <= HOST_KEY_BYTES_MAX && key.chars().all(is_printable);
    let shown = PeerHostinfo {
        os: typed(stored.os),
        hostname: typed(stored.hostname),
        sharee_node: typed(stored.sharee_node),
        services: items(stored.services).filter(is_peer_api).take(SERVICES_MAX).collect(),
        ssh_host_keys: items(stored.ssh_host_keys).filter(is_host_key).take(HOST_KEYS_MAX).collect(),
        app_connector: typed(stored.app_connector),
        location: typed(stored.location),
    };
    serde_json::value::to_raw_value(&shown).expect("its keys are texts")
}

fn typed<T: DeserializeOwned>(value: Option<&RawValue>) -> Option<T> {
    serde_json::from_str(value?.get()).ok()
}

fn items<T: DeserializeOwned>(list: Option<&RawValue>) -> impl Iterator<Item = T> {
    let items: Vec<&RawValue> = list.and_then(|list| serde_json::from_str(list.get()).ok()).unwrap_or_default();
    items.into_iter().filter_map(|item| typed(Some(item)))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::{hostinfo::HOSTINFO, lenient::FieldKind};

    #[test]
    fn peers_get_only_the_fields_that_they_use() {
        let raw = r#"{"IPNVersion":"1.102.0","BackendLogID":"ab","OS":"iOS","PushDeviceToken":"secret","Hostname":"phone",
            "WoLMACs":["02:00:00:00:00:01"],"Services":[{"Proto":"tcp","Port":22},{"Proto":"peerapi4","Port":7}],
            "sshHostKeys":["k"],"ExitNodeID":"9","Location":{"City":"x"},"AppConnector":true,"ShareeNode":true,
            "New":{"a":1}}"#;
        let reported =
            r#"{"OS":"iOS","Hostname":"phone","ShareeNode":true,"Services":[{"Proto":"peerapi4","Port":7}],"#;
        let rest = r#""sshHostKeys":["k"],"AppConnector":true,"Location":{"City":"x"}}"#;
        assert_eq!(hostinfo_for_peers(raw).get(), format!("{reported}{rest}"));
        for nothing in ["", "{}", "[]", "{\"OS\":", "null", r#"{"App":"x"}"#] {
            assert_eq!(hostinfo_for_peers(nothing).get(), "{}", "{nothing}");
        }
    }

    #[test]
    fn no_field_passes_on_an_unknown_key_a_control_character_or_a_long_value() {
        let text = format!("peerapi\u{1b}[2J\n\u{202e}\"{}", "x".repeat(9_000));
        let odd = [json!(text), json!(vec!["k"; 9_000]), json!([text]), json!(1_u64 << 40), json!({"ſ": text})];
        for (name, kind) in HOSTINFO.known {
            let mut values = odd.to_vec();
            if let FieldKind::Object(inner) | FieldKind::Objects(inner) = kind {
                let keys = inner.known.iter().map(|(key, _)| *key).chain(["Deſcription", "New"]);
                for (key, value) in keys.flat_map(|key| odd.iter().map(move |value| (key, value))) {
                    let mut object = json!({"Proto": "peerapi4"});
                    object[key] = value.clone();
                    values.extend([json!(vec![&object; 20]), object]);
                }
            }
            for value in values {
                let shown = hostinfo_for_peers(&json!({*name: value, "ShareeNode": true}).to_string());
                let shown = shown.get();
                assert!(shown.len() < 4_096 && shown.is_ascii() && !shown.contains('\\'), "{name}: {shown}");
                assert!(!shown.contains("New") && !shown.contains("1099511627776,"), "{name}: {shown}");
                let shown: Value = serde_json::from_str(shown).unwrap();
                assert!(shown["Location"]["Priority"].is_null() && shown["ShareeNode"] == true, "{name}: {shown}");
            }
        }
    }
}
