//! DERP maps in Headscale's spelling (`regions: {900: {regionid, regioncode, nodes: […]}}`) or in Tailscale's
//! (`{"Regions": {"900": {"RegionID": 900, …}}}`), read by the rules of the configuration file.

use std::net::IpAddr;

use state_machine::{DerpNode, DerpRegion};

use super::{
    keys, names,
    problem::{self, ConfigProblem, Finding},
    tree::{self, Node},
    values,
};
use crate::options::DerpRegionMap;

/// The fields of `tailcfg/derpmap.go`.
const MAP_KEYS: &str = "regions homeparams omitdefaultregions";
const REGION_KEYS: &str = "regionid regioncode regionname latitude longitude avoid nomeasurenohome nodes";
const RELAY_KEYS: &str =
    "name regionid hostname certname ipv4 ipv6 stunport stunonly derpport insecurefortests stuntestip canport80";

/// Before the hash of a certificate that clients accept whoever signed it.
const PINNED: &str = "sha256-raw:";

/// Reads a map that problems name `place`. What clients cannot use gets a warning.
pub fn read_derp_map(text: &str, place: &str) -> Result<(DerpRegionMap, Vec<ConfigProblem>), ConfigProblem> {
    let mut warnings = Vec::new();
    let root = tree::parse(text, &mut warnings).map_err(|error| error.at(place))?;
    let regions = map(&root, &mut warnings).map_err(|error| error.at(place))?;
    let is_headscales = root.entries().unwrap_or_default().iter().any(|(key, _)| key == "regions");
    if is_headscales && !text.trim_start().starts_with('{') {
        find_capitals(&root, &mut warnings);
    }
    Ok((regions, problem::bounded(warnings).into_iter().map(|warning| warning.at(place)).collect()))
}

/// The same without the warnings.
pub fn derp_map(text: &str) -> Result<DerpRegionMap, String> {
    read_derp_map(text, "DERP map").map(|(regions, _)| regions).map_err(|error| error.to_string())
}

/// The address of one family of a relay: empty (ask DNS), a literal, or `none`. Clients would take any other text for `none`.
pub fn relay_address(text: &str, is_family: fn(&IpAddr) -> bool) -> Result<String, String> {
    match names::ip(text).filter(|ip| is_family(ip) && !ip.is_unspecified()) {
        Some(ip) => Ok(ip.to_string()),
        None if text.is_empty() || text.eq_ignore_ascii_case("none") => Ok(text.to_ascii_lowercase()),
        None => Err(format!(
            "{text:?} is not a usable address of this family, so it is ignored and clients use DNS; correct it, or set \
             it to none"
        )),
    }
}

/// In its own form Headscale skips these keys, so they may have been without effect until now.
fn find_capitals(node: &Node, warnings: &mut Vec<Finding>) {
    for (key, child) in node.items().flat_map(|item| item.entries().unwrap_or_default()) {
        let name = key.to_ascii_lowercase();
        if name != *key && [REGION_KEYS, RELAY_KEYS].iter().flat_map(|keys| keys.split(' ')).any(|known| known == name)
        {
            warnings.push(Finding::new(child.line, format!("{key} is accepted, but Headscale ignores it; use {name}")));
        }
        find_capitals(child, warnings);
    }
}

fn map(root: &Node, warnings: &mut Vec<Finding>) -> Result<DerpRegionMap, Finding> {
    let mut top = Section::open(root, String::new(), MAP_KEYS, warnings)?;
    let listed = top.entries("regions")?;
    let mut regions = DerpRegionMap::new();
    for (key, node) in listed {
        let Some(id) = values::integer(key) else {
            return Err(Finding::new(
                node.line,
                format!("regions.{key}: the key of a region must be its ID, such as 900"),
            ));
        };
        // Clients use the id as a port (`tailcfg.DerpMagicIP`).
        let Some(id) = u16::try_from(id).ok().filter(|id| *id > 0).map(u32::from) else {
            warnings.push(Finding::new(node.line, format!("region ID {id} must be between 1 and 65535; ignored")));
            continue;
        };
        let region = if matches!(node.value, tree::Value::Null) { None } else { Some(region(id, node, warnings)?) };
        if regions.insert(id, region).is_some() {
            warnings.push(Finding::new(node.line, format!("regions.{id}: replaces an earlier region with this ID")));
        }
    }
    if let Some(node) = root.get("homeparams") {
        let mut params = Section::open(node, "homeparams.".to_owned(), "regionscore", warnings)?;
        for (key, node) in params.entries("regionscore")? {
            let region = key.parse().ok().and_then(|id: u32| regions.get_mut(&id)?.as_mut());
            let score = node.text().and_then(|text| text.parse::<f64>().ok()).filter(|it| *it > 0.0 && *it <= 1e6);
            match region.zip(score) {
                Some((region, score)) => region.home_score = Some((score * 1000.0).round().max(1.0) as u32),
                None => {
                    let why = "ignored; it must refer to a region in this file and be a number greater than 0";
                    warnings.push(Finding::new(node.line, format!("homeparams.regionscore.{key}: {why}")));
                }
            }
        }
    }
    Ok(regions)
}

fn region(id: u32, node: &Node, warnings: &mut Vec<Finding>) -> Result<DerpRegion, Finding> {
    let mut section = Section::open(node, format!("regions.{id}."), REGION_KEYS, warnings)?;
    section.check_id(id)?;
    let mut region = DerpRegion {
        id,
        code: section.label("regioncode")?,
        name: section.label("regionname")?,
        latitude: section.microdegrees("latitude", 90.0)?,
        longitude: section.microdegrees("longitude", 180.0)?,
        avoid: section.flag("avoid")?,
        no_measure_no_home: section.flag("nomeasurenohome")?,
        ..DerpRegion::default()
    };
    for item in node.get("nodes").into_iter().flat_map(Node::items) {
        let mut section = Section::open(item, format!("regions.{id}.nodes."), RELAY_KEYS, section.warnings)?;
        section.check_id(id)?;
        region.nodes.push(relay(&mut section)?);
    }
    if region.nodes.is_empty() {
        section.warn("nodes", "the region has no relay, so clients cannot use it");
    }
    Ok(region)
}

fn relay(section: &mut Section<'_, '_>) -> Result<DerpNode, Finding> {
    let mut relay = DerpNode {
        // Missing and repeated names are replaced when the maps are merged.
        name: section.label("name")?,
        host_name: String::new(),
        cert_name: certificate_name(&section.label("certname")?),
        ipv4: section.address("ipv4", IpAddr::is_ipv4)?,
        ipv6: section.address("ipv6", IpAddr::is_ipv6)?,
        derp_port: section.port("derpport")?,
        stun_port: if section.integer("stunport")? < 0 { -1 } else { section.port("stunport")?.into() },
        stun_only: section.flag("stunonly")?,
        can_port_80: section.flag("canport80")?,
        insecure_for_tests: section.flag("insecurefortests")?,
    };
    let written = &section.label("hostname")?;
    let has_address = [&relay.ipv4, &relay.ipv6].iter().any(|text| names::ip(text).is_some());
    match (names::host(written), names::host_and_port(written)) {
        (Some(host), _) => relay.host_name = host,
        (None, Some((host, port))) => {
            let (key, is_unset) = match relay.stun_only {
                true => ("stunport", relay.stun_port == 0),
                false => ("derpport", relay.derp_port == 0),
            };
            let used = port.filter(|_| is_unset);
            match used {
                Some(port) if relay.stun_only => relay.stun_port = port.into(),
                Some(port) => relay.derp_port = port,
                None => {}
            }
            let with_port = used.map(|port| format!(" with {key}: {port}")).unwrap_or_default();
            section
                .warn("hostname", &format!("{written:?} contains more than a host name; treated as {host}{with_port}"));
            relay.host_name = host;
        }
        (None, None) if !written.is_empty() => {
            section.warn("hostname", &format!("{written:?} is neither a DNS name nor an IP address"));
            written.clone_into(&mut relay.host_name);
        }
        (None, None) if !has_address => section.warn("hostname", "missing, so clients cannot connect to this relay"),
        (None, None) if relay.stun_only || relay.insecure_for_tests || !relay.cert_name.is_empty() => {}
        (None, None) => section.warn("hostname", "missing, so clients cannot verify the certificate of this relay"),
    }
    if relay.ipv4 == "none" && relay.ipv6 == "none" {
        section.warn("ipv4", "both address families are disabled, so clients cannot connect to this relay");
    }
    if relay.stun_only && relay.stun_port < 0 {
        section.warn("stunonly", "with stunport: -1, this relay provides no service");
    }
    if section.node.get("stuntestip").is_some() {
        section.warn("stuntestip", "is not sent to clients; use ipv4 or ipv6");
    }
    Ok(relay)
}

/// Clients compare a hash in lower case and without the colons that `openssl x509 -fingerprint` prints.
fn certificate_name(text: &str) -> String {
    match text.to_ascii_lowercase().strip_prefix(PINNED) {
        Some(hash) => format!("{PINNED}{}", hash.trim().replace(':', "")),
        None => names::host(text).unwrap_or_else(|| text.to_owned()),
    }
}

/// One mapping of a map.
struct Section<'a, 'w> {
    node: &'a Node,
    /// What stands before its keys in messages.
    path: String,
    warnings: &'w mut Vec<Finding>,
}

impl<'a, 'w> Section<'a, 'w> {
    fn open(node: &'a Node, path: String, known: &str, warnings: &'w mut Vec<Finding>) -> Result<Self, Finding> {
        let what = path.strip_suffix('.').unwrap_or("a DERP map");
        let why = || Finding::new(node.line, format!("{what} must be a section with keys such as: {known}"));
        for (key, child) in node.entries().ok_or_else(why)? {
            let name = key.trim().to_lowercase();
            if !known.split(' ').any(|known| known == name) {
                let nearest = known.split(' ').map(|known| (keys::distance(&name, known), known)).min();
                let nearest = nearest.filter(|(distance, _)| *distance <= 3);
                let hint = nearest.map(|(_, known)| format!("; did you mean {known}?")).unwrap_or_default();
                warnings.push(Finding::new(child.line, format!("unknown key {path}{key}, ignored{hint}")));
            }
        }
        Ok(Section { node, path, warnings })
    }

    fn finding(&self, key: &str, why: &str) -> Finding {
        Finding::new(self.node.get(key).unwrap_or(self.node).line, format!("{}{key}: {why}", self.path))
    }

    fn warn(&mut self, key: &str, why: &str) {
        self.warnings.push(self.finding(key, why));
    }

    fn entries(&mut self, key: &str) -> Result<&'a [(String, Node)], Finding> {
        let entries = self.node.get(key).map_or(Some(&[][..]), Node::entries);
        entries.ok_or_else(|| self.finding(key, "must be a section whose keys are region IDs"))
    }

    /// Empty where the key is not set.
    fn text(&self, key: &str) -> Result<&'a str, Finding> {
        let text = self.node.get(key).map_or(Some(""), Node::text);
        text.ok_or_else(|| self.finding(key, "must be a single value, not a list or a section"))
    }

    /// A text that is stored. With a control character the cluster would refuse the whole map.
    fn label(&mut self, key: &str) -> Result<String, Finding> {
        let text = self.text(key)?;
        if text.contains(char::is_control) {
            self.warn(key, "contains control characters, which are treated as spaces");
        }
        Ok(text.replace(char::is_control, " ").trim().to_owned())
    }

    fn parsed<T: Default>(&self, key: &str, what: &str, parse: fn(&str) -> Option<T>) -> Result<T, Finding> {
        match self.text(key)? {
            "" => Ok(T::default()),
            text => parse(text).ok_or_else(|| self.finding(key, &format!("must be {what}, not {text:?}"))),
        }
    }

    fn flag(&self, key: &str) -> Result<bool, Finding> {
        self.parsed(key, "true or false", values::flag)
    }

    fn integer(&self, key: &str) -> Result<i64, Finding> {
        self.parsed(key, "a whole number", values::integer)
    }

    /// Zero is the default port.
    fn port(&mut self, key: &str) -> Result<u16, Finding> {
        let number = self.integer(key)?;
        Ok(u16::try_from(number).unwrap_or_else(|_| {
            self.warn(key, &format!("{number} is not a valid port; the default is used"));
            0
        }))
    }

    fn address(&mut self, key: &str, is_family: fn(&IpAddr) -> bool) -> Result<String, Finding> {
        Ok(relay_address(self.text(key)?, is_family).unwrap_or_else(|why| {
            self.warn(key, &why);
            String::new()
        }))
    }

    /// Millionths of a degree; none for no place.
    fn microdegrees(&mut self, key: &str, most: f64) -> Result<Option<i32>, Finding> {
        let degrees: f64 = self.parsed(key, "a number", |text| text.parse().ok())?;
        let is_on_earth = degrees.abs() <= most;
        if !is_on_earth {
            self.warn(key, &format!("must be between -{most} and {most}; ignored"));
        }
        Ok((is_on_earth && degrees != 0.0).then(|| (degrees * 1e6).round() as i32))
    }

    fn check_id(&mut self, id: u32) -> Result<(), Finding> {
        let written = self.integer("regionid")?;
        if written != 0 && written != i64::from(id) {
            self.warn("regionid", &format!("{written} differs from the region's key; {id} is used"));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn maps_are_read_in_both_spellings() {
        let ours = "homeparams: {regionscore: {7: 0.5}}\nregions:\n  8: null\n  7: {regionid: '7', regioncode: 10, \
                    nomeasurenohome: yes, latitude: 47.609722, nodes: [{name: 7, hostname: H., derpport: '8443', \
                    stunonly: no, ipv4: ~, ipv6: '[2001:DB8::7]', certname: 'SHA256-raw:0A:1B'}, ~]}\n";
        let theirs = r#"{"HomeParams": {"RegionScore": {"7": 0.5}}, "Regions": {"7": {"RegionID": 7, "RegionCode": "10",
            "NoMeasureNoHome": true, "Latitude": 47.609722, "Nodes": [{"Name": "7", "RegionID": 7, "HostName": "h",
            "DERPPort": 8443, "IPv6": "2001:db8::7", "CertName": "sha256-raw:0a1b"}]}, "8": null}}"#;
        let (map, warnings) = read_derp_map(ours, "m").unwrap();
        assert_eq!((&map, warnings), (&derp_map(theirs).unwrap(), Vec::new()));
        let region = map[&7].as_ref().unwrap();
        assert_eq!(region.nodes[0].derp_port, 8443);
        assert!(region.no_measure_no_home && !region.avoid);
        assert_eq!((region.latitude, region.longitude, region.home_score), (Some(47_609_722), None, Some(500)));
        assert_eq!(map[&8], None);
    }

    #[test]
    fn problems_have_file_line_and_key() {
        let with = |line: &str| format!("regions:\n  900:\n    nodes:\n      - name: a\n        {line}\n");
        for (line, warning) in [
            ("host_name: r.example", "m:5: unknown key regions.900.nodes.host_name, ignored; did you mean hostname?"),
            ("stunport: 3478", "m:4: regions.900.nodes.hostname: missing"),
            (
                "hostname: r.example:8443",
                "m:5: regions.900.nodes.hostname: \"r.example:8443\" contains more than a host",
            ),
            ("ipv4: r.example", "m:5: regions.900.nodes.ipv4: \"r.example\" is not a usable address"),
            ("HostName: r.example", "m:5: HostName is accepted, but Headscale ignores it"),
            ("certname: \"a\\tb\"", "m:5: regions.900.nodes.certname: contains control characters"),
            ("regionid: 901", "m:5: regions.900.nodes.regionid: 901 differs"),
            ("derpport: 70000", "m:5: regions.900.nodes.derpport: 70000 is not a valid port"),
        ] {
            let (_, warnings) = read_derp_map(&with(line), "m").unwrap();
            assert!(warnings[0].to_string().starts_with(warning), "{line}: {warnings:?}");
        }
        let map = derp_map(&with("hostname: https://R.example:8443/")).unwrap();
        let relay = &map[&900].as_ref().unwrap().nodes[0];
        assert_eq!((relay.host_name.as_str(), relay.derp_port), ("r.example", 8443));
        let error = read_derp_map(&with("stunonly: maybe"), "m").unwrap_err();
        assert_eq!(error.to_string(), "m:5: regions.900.nodes.stunonly: must be true or false, not \"maybe\"");
        for bad in ["[", "regions: {a: {}}", "regions: 7", "regions: [{regionid: 7}]", "<html>"] {
            assert!(derp_map(bad).is_err(), "{bad}");
        }
        let (map, warnings) = read_derp_map("regions: {0: {}, 70000: {}}", "m").unwrap();
        assert_eq!((map.len(), warnings.len()), (0, 2));
    }
}
