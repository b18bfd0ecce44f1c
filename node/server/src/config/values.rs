//! Spans, lists and records as configuration files write them.

use std::{collections::BTreeMap, time::Duration};

use serde::Deserialize;
use serde_yaml_ng::Value;
use state_machine::{DerpNode, DerpRegion, DnsRecord};

use crate::options::DerpRegionMap;

/// Go and Prometheus spans: numbers with units from `ns` to `y`, one after the other; a bare `0` is zero.
pub fn parse_duration(text: &str) -> Option<Duration> {
    if text == "0" {
        return Some(Duration::ZERO);
    }
    let mut rest = text;
    let mut total = 0f64;
    while !rest.is_empty() {
        let digits = rest.find(|c: char| !c.is_ascii_digit() && c != '.')?;
        let number: f64 = rest[..digits].parse().ok()?;
        let after = &rest[digits..];
        let letters = after.find(|c: char| c.is_ascii_digit()).unwrap_or(after.len());
        let secs = match after[..letters].to_ascii_lowercase().as_str() {
            // A month to some, a minute to others.
            "m" if after.starts_with('M') => return None,
            "ns" => 1e-9,
            "us" | "µs" => 1e-6,
            "ms" => 1e-3,
            "s" => 1.0,
            "m" => 60.0,
            "h" => 3_600.0,
            "d" => 86_400.0,
            "w" => 604_800.0,
            "y" => 31_536_000.0,
            _ => return None,
        };
        total += number * secs;
        rest = &after[letters..];
    }
    if text.is_empty() { None } else { Duration::try_from_secs_f64(total).ok() }
}

/// `$NAME` and `${NAME}`; a variable that is not set is empty.
pub fn expand_variables(text: &str, env: &BTreeMap<String, String>) -> String {
    let mut out = String::new();
    let mut rest = text;
    while let Some(at) = rest.find('$') {
        out.push_str(&rest[..at]);
        rest = &rest[at + 1..];
        let (name, after) = match rest.strip_prefix('{').and_then(|inner| inner.split_once('}')) {
            Some(found) => found,
            None => {
                let is_name = |c: char| c.is_ascii_alphanumeric() || c == '_';
                rest.split_at(rest.find(|c| !is_name(c)).unwrap_or(rest.len()))
            }
        };
        out.push_str(env.get(name).map_or("", String::as_str));
        rest = after;
    }
    out + rest
}

/// A list of texts, or one text split at blanks and commas.
pub fn string_list(value: &Value) -> Option<Vec<String>> {
    match value {
        Value::Sequence(items) => items
            .iter()
            .map(|item| match item {
                Value::String(text) => Some(text.trim().to_owned()),
                Value::Number(number) => Some(number.to_string()),
                _ => None,
            })
            .collect(),
        Value::String(text) => {
            Some(text.split([' ', ',', '\n', '\t']).filter(|word| !word.is_empty()).map(ToOwned::to_owned).collect())
        }
        Value::Null => Some(Vec::new()),
        _ => None,
    }
}

/// A name server, and whether it is asked also while a node uses an exit node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resolver {
    pub address: String,
    pub use_with_exit_node: bool,
}

/// Name servers: texts as [`texts`] reads them, or `{address: …, use_with_exit_node: true}`.
pub fn resolvers(value: &Value) -> Option<Vec<Resolver>> {
    let plain = |address| Resolver { address, use_with_exit_node: false };
    let Value::Sequence(items) = value else {
        return Some(string_list(value)?.into_iter().map(plain).collect());
    };
    let resolver = |item: &Value| {
        let Value::Mapping(fields) = item else {
            return string_list(&Value::Sequence(vec![item.clone()]))?.pop().map(plain);
        };
        let known = |key: &Value| matches!(key.as_str(), Some("address" | "use_with_exit_node"));
        let address = item.get("address")?.as_str()?.trim().to_owned();
        let use_with_exit_node = item.get("use_with_exit_node").map_or(Some(false), Value::as_bool)?;
        fields.keys().all(known).then_some(Resolver { address, use_with_exit_node })
    };
    items.iter().map(resolver).collect()
}

/// `dns.extra_records`: `{name, type, value}`. Types clients cannot answer are left out and returned as second.
pub fn records(value: &Value) -> Result<(Vec<DnsRecord>, Vec<String>), String> {
    let Value::Sequence(items) = value else { return Err("must be a list of {name, type, value}".to_owned()) };
    let mut records = Vec::new();
    let mut left_out = Vec::new();
    for (nth, item) in items.iter().enumerate() {
        let field = |name: &str| super::yaml::at(item, name).and_then(Value::as_str).map(|text| text.trim().to_owned());
        let (Some(name), Some(text)) = (field("name"), field("value")) else {
            return Err(format!("entry {} needs name and value", nth + 1));
        };
        let kind = field("type").filter(|kind| !kind.is_empty()).map(|kind| kind.to_ascii_uppercase());
        match (kind.as_deref().unwrap_or("A"), text.parse::<std::net::IpAddr>()) {
            ("A", Ok(value)) if value.is_ipv4() => records.push(DnsRecord { name, kind: "A".to_owned(), value }),
            ("A", Ok(value)) if kind.is_none() => records.push(DnsRecord { name, kind: "AAAA".to_owned(), value }),
            ("AAAA", Ok(value)) if value.is_ipv6() => {
                records.push(DnsRecord { name, kind: "AAAA".to_owned(), value });
            }
            ("A" | "AAAA", _) => return Err(format!("entry {}: {text:?} is not an address of its type", nth + 1)),
            (kind, _) => left_out.push(format!("{name} ({kind})")),
        }
    }
    Ok((records, left_out))
}

/// A DERP map in Headscale's spelling (`regions: {900: {regionid, regioncode, regionname, nodes: […]}}`) or in
/// Tailscale's (`{"Regions": {"900": {"RegionID": 900, …}}}`): letters count as small ones, JSON is YAML.
pub fn derp_map(text: &str) -> Result<DerpRegionMap, String> {
    super::spelling::check(text)?;
    let value: Value = api::yaml::parse(text).map_err(|error| error.to_string())?;
    let map: RawMap = serde_yaml_ng::from_value(lowercase_keys(value)).map_err(|error| error.to_string())?;
    let scores = map.homeparams.unwrap_or_default().regionscore;
    if let Some(id) = map.regions.keys().find(|id| !(1..=65_535).contains(*id)) {
        return Err(format!("region id {id} must lie between 1 and 65535"));
    }
    Ok(map.regions.into_iter().map(|(id, region)| (id, region.map(|region| region.read(id, &scores)))).collect())
}

#[derive(Deserialize)]
struct RawMap {
    #[serde(default)]
    regions: BTreeMap<u32, Option<RawRegion>>,
    #[serde(default)]
    homeparams: Option<HomeParams>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct HomeParams {
    regionscore: BTreeMap<u32, f64>,
}

#[derive(Deserialize)]
struct RawRegion {
    #[serde(default)]
    regioncode: String,
    #[serde(default)]
    regionname: String,
    #[serde(default)]
    latitude: f64,
    #[serde(default)]
    longitude: f64,
    #[serde(default)]
    avoid: bool,
    #[serde(default)]
    nomeasurenohome: bool,
    #[serde(default)]
    nodes: Vec<RawNode>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct RawNode {
    name: String,
    hostname: String,
    certname: String,
    ipv4: String,
    ipv6: String,
    stunport: i32,
    stunonly: bool,
    derpport: u16,
    canport80: bool,
    insecurefortests: bool,
}

impl RawRegion {
    fn read(self, id: u32, scores: &BTreeMap<u32, f64>) -> DerpRegion {
        let node = |node: RawNode| DerpNode {
            name: node.name,
            host_name: node.hostname,
            cert_name: node.certname,
            ipv4: node.ipv4,
            ipv6: node.ipv6,
            derp_port: node.derpport,
            stun_port: node.stunport,
            stun_only: node.stunonly,
            can_port_80: node.canport80,
            insecure_for_tests: node.insecurefortests,
        };
        DerpRegion {
            id,
            code: self.regioncode,
            name: self.regionname,
            latitude: microdegrees(self.latitude, 90.0),
            longitude: microdegrees(self.longitude, 180.0),
            avoid: self.avoid,
            no_measure_no_home: self.nomeasurenohome,
            // Clients ignore what is not above zero.
            down: false,
            home_score: scores
                .get(&id)
                .filter(|score| **score > 0.0 && **score <= 1e6)
                .map(|score| (score * 1000.0).round().max(1.0) as u32),
            nodes: self.nodes.into_iter().map(node).collect(),
        }
    }
}

/// Millionths of a degree; `None` for no place, and for none on earth.
fn microdegrees(degrees: f64, most: f64) -> Option<i32> {
    (degrees != 0.0 && degrees.abs() <= most).then(|| (degrees * 1e6).round() as i32)
}

/// Keys in small letters; numbers as keys stay numbers, and texts that are numbers become such (JSON has no others).
fn lowercase_keys(value: Value) -> Value {
    match value {
        Value::Mapping(mapping) => Value::Mapping(
            mapping
                .into_iter()
                .map(|(key, value)| {
                    let key = match key {
                        Value::String(text) => match text.parse::<u32>() {
                            Ok(number) => Value::Number(number.into()),
                            Err(_) => Value::String(text.to_lowercase()),
                        },
                        key => key,
                    };
                    (key, lowercase_keys(value))
                })
                .collect(),
        ),
        Value::Sequence(items) => Value::Sequence(items.into_iter().map(lowercase_keys).collect()),
        value => value,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_are_put_in() {
        let env = BTreeMap::from([("DIR".to_owned(), "/run/credentials".to_owned())]);
        assert_eq!(expand_variables("${DIR}/oidc", &env), "/run/credentials/oidc");
        assert_eq!(expand_variables("$DIR/oidc", &env), "/run/credentials/oidc");
        assert_eq!(expand_variables("/x/${NOT}y$", &env), "/x/y");
    }

    #[test]
    fn maps_are_read_in_both_spellings() {
        let ours = "homeparams: {regionscore: {7: 0.5}}\nregions:\n  8: null\n  7: {regionid: 7, regioncode: x, \
                    nomeasurenohome: true, latitude: 47.609722, nodes: [{name: 7a, hostname: h, derpport: 8443}]}\n";
        let theirs = r#"{"HomeParams": {"RegionScore": {"7": 0.5}}, "Regions": {"7": {"RegionID": 7, "RegionCode": "x",
            "NoMeasureNoHome": true, "Latitude": 47.609722, "Nodes": [{"Name": "7a", "RegionID": 7, "HostName": "h",
            "DERPPort": 8443}]}, "8": null}}"#;
        let map = derp_map(ours).unwrap();
        assert_eq!(map, derp_map(theirs).unwrap());
        let region = map[&7].as_ref().unwrap();
        assert_eq!(region.nodes[0].derp_port, 8443);
        assert!(region.no_measure_no_home && !region.avoid);
        assert_eq!((region.latitude, region.longitude, region.home_score), (Some(47_609_722), None, Some(500)));
        assert_eq!(map[&8], None);
        for bad in ["[", "regions: {0: {}}", "regions: {70000: {}}", "regions: 7", "<html>"] {
            assert!(derp_map(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn name_servers_are_texts_or_say_more() {
        let read = |text: &str| {
            let list = resolvers(&api::yaml::parse(text).unwrap())?;
            Some(list.into_iter().map(|one| (one.address, one.use_with_exit_node)).collect::<Vec<_>>())
        };
        let one = |address: &str, beside| (address.to_owned(), beside);
        assert_eq!(read("1.1.1.1, 9.9.9.9"), Some(vec![one("1.1.1.1", false), one("9.9.9.9", false)]));
        let mixed = "[1.1.1.1, {address: 10.0.0.1, use_with_exit_node: true}, {address: 10.0.0.2}]";
        assert_eq!(read(mixed), Some(vec![one("1.1.1.1", false), one("10.0.0.1", true), one("10.0.0.2", false)]));
        for bad in ["[{addr: 10.0.0.1}]", "[{address: 10.0.0.1, use_with_exit: true}]", "{a: b}", "[[x]]"] {
            assert_eq!(read(bad), None, "{bad}");
        }
    }

    #[test]
    fn spans() {
        for (text, secs) in [
            ("0", Some(0.0)),
            ("90s", Some(90.0)),
            ("1h30m", Some(5400.0)),
            ("1.5h", Some(5400.0)),
            ("800ms", Some(0.8)),
            ("180d", Some(15_552_000.0)),
            ("1y", Some(31_536_000.0)),
            ("", None),
            ("5", None),
            ("5 apples", None),
            ("h", None),
            ("..s", None),
        ] {
            assert_eq!(parse_duration(text).map(|span| span.as_secs_f64()), secs, "{text}");
        }
    }

    #[test]
    fn lists_come_from_files_and_variables() {
        let list: Value = api::yaml::parse("[1.1.1.1, 'https://dns.example/x']").unwrap();
        assert_eq!(string_list(&list).unwrap(), ["1.1.1.1", "https://dns.example/x"]);
        assert_eq!(string_list(&Value::String("a b,c".to_owned())).unwrap(), ["a", "b", "c"]);
        assert_eq!(string_list(&Value::Bool(true)), None);
    }

    #[test]
    fn only_addresses_are_answered() {
        let value: Value = api::yaml::parse(
            "[{name: a.x, type: A, value: 100.64.0.3}, {name: b.x, value: 'fd7a::1'}, {name: c.x, type: CNAME, value: d}]",
        )
        .unwrap();
        let (records, left_out) = super::records(&value).unwrap();
        assert_eq!(records.len(), 2);
        assert_eq!(records[1].kind, "AAAA");
        assert_eq!(left_out, ["c.x (CNAME)"]);
        let bad: Value = api::yaml::parse("[{name: a.x, type: A, value: 'fd7a::1'}]").unwrap();
        assert!(super::records(&bad).is_err());
    }
}
