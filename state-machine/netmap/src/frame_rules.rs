//! Rules that every frame must follow, so that the Go and the Rust client accept it.
//!
//! Go's JSON reader is lenient. The Rust client ends its stream over a `null`, a missing field or an escaped string.
//! [`check`] reports what the stricter of the two would reject. For tests, and for simulated clients that should fail
//! early.

mod json_tree;

use std::{
    borrow::Cow,
    collections::BTreeSet,
    fmt,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
};

use ipnet::IpNet;

use self::json_tree::JsonTree;
use crate::services::{SERVICE_HOST, SERVICE_PREFIX};

/// Which rule a frame breaks, and where.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FrameError {
    /// `Peers[3].Addresses`.
    pub at: String,
    pub why: String,
}

impl fmt::Display for FrameError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.at, self.why)
    }
}

impl std::error::Error for FrameError {}

type CheckResult = Result<(), FrameError>;

/// Checks one frame: the JSON of a MapResponse, without length and compression.
pub fn check(frame: &[u8]) -> CheckResult {
    let tree: JsonTree = serde_json::from_slice(frame).map_err(|error| bad("frame", error))?;
    let JsonTree::Map(pages) = &tree else { return Err(bad("frame", "is not an object")) };
    if frame.first() != Some(&b'{') || frame.last() != Some(&b'}') {
        return Err(bad("frame", "has bytes around its object"));
    }
    text_and_nulls(&tree, "frame", Borrow::Always)?;
    let has = |name: &str| pages.iter().any(|(key, _)| key == name);
    for (name, page) in pages {
        check_page(name, page)?;
    }
    if has("KeepAlive") {
        let allowed = ["KeepAlive", "PingRequest", "ControlTime", "PopBrowserURL"];
        let extra = pages.iter().find(|(key, _)| !allowed.contains(&&**key));
        return extra.map_or(Ok(()), |(key, _)| Err(bad(key, "is not read in a keep-alive")));
    }
    if !has("ControlTime") {
        return Err(bad("ControlTime", "is missing"));
    }
    if has("Peers") && (has("PeersChanged") || has("PeersRemoved") || has("PeersChangedPatch")) {
        return Err(bad("Peers", "makes clients skip the changes beside it"));
    }
    Ok(())
}

fn check_page(name: &str, page: &JsonTree) -> CheckResult {
    match name {
        // Only the viewer itself may be waiting for approval.
        "Node" => {
            page.need("MachineAuthorized", name)?.flag(name)?;
            key(page.need("Machine", name)?, "mkey", name)?;
            check_node(page, name)
        }
        "Peers" | "PeersChanged" => {
            each(page, name, check_node)?;
            each(page, name, |peer, at| match *peer.need("MachineAuthorized", at)? {
                JsonTree::Bool(true) => Ok(()),
                _ => Err(bad(at, "is not authorized")),
            })?;
            // Service hosts follow the other peers.
            not_empty_and_sorted(page, name, "ID", 2)
        }
        "PeersChangedPatch" => {
            each(page, name, check_patch)?;
            not_empty_and_sorted(page, name, "NodeID", 1)
        }
        "PeersRemoved" => {
            each(page, name, |id, at| id.id().map(drop).ok_or_else(|| bad(at, "is not an id")))?;
            not_empty(page, name)
        }
        "DERPMap" => check_derp_map(page),
        "DNSConfig" => check_dns(page),
        "Domain" => page.text().filter(|text| !text.is_empty()).map(drop).ok_or_else(|| bad(name, "is not a name")),
        "CollectServices" | "KeepAlive" | "DefaultAutoUpdate" => page.flag(name),
        "PacketFilters" => check_filters(page),
        "UserProfiles" => {
            each(page, name, check_profile)?;
            not_empty(page, name)
        }
        "ControlTime" => page.time(name),
        "PingRequest" => check_ping(page),
        "ControlDialPlan" => each(page.need("Candidates", name)?, name, |one, at| {
            let timeout = one.need("DialTimeoutSec", at)?;
            timeout.number().filter(|secs| *secs > 0.0).map(drop).ok_or_else(|| bad(at, "allows no time to dial"))
        }),
        "SSHPolicy" => each(page.need("rules", name)?, name, |rule, at| {
            ["principals", "sshUsers", "action"].iter().try_for_each(|key| rule.need(key, at).map(drop))
        }),
        "Debug" | "PopBrowserURL" | "Health" | "DisplayMessages" | "ClientVersion" | "TKAInfo" => Ok(()),
        _ => Err(bad(name, "is not a page that clients know or that we send")),
    }
}

fn check_node(node: &JsonTree, at: &str) -> CheckResult {
    let id = node.need("ID", at)?.id().ok_or_else(|| bad(at, "has no id"))?;
    if node.need("StableID", at)?.text().is_none_or(str::is_empty) {
        return Err(bad(at, "has no stable id"));
    }
    let at = &format!("{at}({id})");
    let name = node.need("Name", at)?.text().unwrap_or_default();
    if name.is_empty() || (name.contains('.') && !name.ends_with('.')) {
        return Err(bad(at, "has no full name with a dot at its end"));
    }
    node.need("User", at)?.id().ok_or_else(|| bad(at, "has no user"))?;
    key(node.need("Key", at)?, "nodekey", at)?;
    node.get("DiscoKey").map_or(Ok(()), |disco| key(disco, "discokey", at))?;
    let addresses: Vec<IpNet> = prefixes(node.need("Addresses", at)?, at)?;
    match addresses[..] {
        [IpNet::V4(v4), IpNet::V6(v6)] if v4.prefix_len() == 32 && v6.prefix_len() == 128 => {}
        // The policy hides IPv4 (`disable-ipv4`). The Rust client cannot read such a node.
        [IpNet::V6(v6)] if v6.prefix_len() == 128 => {}
        _ => return Err(bad(at, "does not have exactly an IPv4 and an IPv6 address")),
    }
    let allowed = node.get("AllowedIPs").map_or(Ok(addresses.clone()), |allowed| prefixes(allowed, at))?;
    if !addresses.iter().all(|address| allowed.contains(address)) {
        return Err(bad(at, "may not use its own addresses"));
    }
    let primary = node.get("PrimaryRoutes").map_or(Ok(Vec::new()), |routes| prefixes(routes, at))?;
    if !primary.iter().all(|route| allowed.contains(route)) {
        return Err(bad(at, "is the primary of a route that it may not use"));
    }
    endpoints(node.need("Endpoints", at)?, at)?;
    node.get("HomeDERP").map_or(Ok(()), |region| region.positive(at))?;
    if !matches!(node.need("Hostinfo", at)?, JsonTree::Map(_)) {
        return Err(bad(at, "has a Hostinfo that is not an object"));
    }
    node.need("Created", at)?.time(at)?;
    node.get("KeyExpiry").map_or(Ok(()), |time| time.time(at))?;
    node.get("LastSeen").map_or(Ok(()), |time| time.time(at))?;
    let online = node.need("Online", at)?;
    online.flag(at)?;
    if *online == JsonTree::Bool(true) && node.get("LastSeen").is_some() {
        return Err(bad(at, "is online and was last seen before"));
    }
    node.get("Expired").map_or(Ok(()), |flag| flag.flag(at))?;
    if let Some(JsonTree::Map(caps)) = node.get("CapMap") {
        let is_list = |value: &JsonTree| matches!(value, JsonTree::List(_) | JsonTree::Null);
        caps.iter().try_for_each(|(cap, value)| if is_list(value) { Ok(()) } else { Err(bad(at, cap)) })?;
        caps.iter().try_for_each(|(cap, values)| check_service_capability(cap, values, at))?;
    }
    Ok(())
}

/// Clients silently ignore these capabilities unless they have the expected shape (`netmap.go`).
fn check_service_capability(name: &str, values: &JsonTree, at: &str) -> CheckResult {
    if name != SERVICE_HOST && !name.starts_with(SERVICE_PREFIX) {
        return Ok(());
    }
    let at = &format!("{at}.CapMap[{name}]");
    let value = if let JsonTree::List(values) = values { values.as_slice() } else { &[] };
    let [value @ JsonTree::Map(fields)] = value else { return Err(bad(at, "is not exactly one object")) };
    let service = |name: &str| ::policy::check_service_name(name).map_err(|why| bad(at, why));
    let addresses = |list: &JsonTree| each(list, at, |one, at| address::<IpAddr>(Some(one), at));
    if name == SERVICE_HOST {
        return fields.iter().try_for_each(|(name, list)| service(name).and_then(|()| addresses(list)));
    }
    service(value.need("Name", at)?.text().unwrap_or_default())?;
    addresses(value.need("Addrs", at)?)?;
    let is_range = |port: &str| port.ends_with(|last: char| last == '*' || last.is_ascii_digit());
    value.get("Ports").map_or(Ok(()), |ports| {
        each(ports, at, |port, at| if port.text().is_some_and(is_range) { Ok(()) } else { Err(bad(at, "is no port")) })
    })
}

fn check_patch(patch: &JsonTree, at: &str) -> CheckResult {
    patch.need("NodeID", at)?.id().ok_or_else(|| bad(at, "has no id"))?;
    let JsonTree::Map(fields) = patch else { return Err(bad(at, "is not an object")) };
    for (name, value) in fields {
        match &**name {
            "NodeID" => Ok(()),
            "DERPRegion" | "Cap" => value.positive(at),
            "Endpoints" => endpoints(value, at),
            "Key" => key(value, "nodekey", at),
            "DiscoKey" => key(value, "discokey", at),
            "KeySignature" => Ok(()),
            "Online" => value.flag(at),
            "LastSeen" | "KeyExpiry" => value.time(at),
            _ => Err(bad(at, format!("{name} cannot be patched"))),
        }?;
    }
    if fields.len() < 2 { Err(bad(at, "changes nothing")) } else { Ok(()) }
}

fn check_derp_map(map: &JsonTree) -> CheckResult {
    let JsonTree::Map(regions) = map.need("Regions", "DERPMap")? else { return Err(bad("DERPMap", "has no regions")) };
    map.need("omitDefaultRegions", "DERPMap")?.flag("DERPMap")?;
    let mut names = BTreeSet::new();
    for (id, region) in regions {
        let at = &format!("DERPMap.Regions[{id}]");
        let matches = |tree: &JsonTree| tree.id().is_some_and(|number| number != 0 && number.to_string() == **id);
        if !matches(region.need("RegionID", at)?) {
            return Err(bad(at, "has another id than its key"));
        }
        for field in ["RegionCode", "RegionName"] {
            region.need(field, at)?.text().ok_or_else(|| bad(at, "has no code or name"))?;
        }
        each(region.need("Nodes", at)?, at, |node, at| {
            if !matches(node.need("RegionID", at)?) {
                return Err(bad(at, "belongs to another region"));
            }
            let name = node.need("Name", at)?.text().unwrap_or_default();
            if name.is_empty() || !names.insert(name.to_owned()) {
                return Err(bad(at, "has a name that is not unique in the map"));
            }
            node.need("HostName", at)?.text().ok_or_else(|| bad(at, "has no host name"))?;
            address::<Ipv4Addr>(node.get("IPv4"), at)?;
            address::<Ipv6Addr>(node.get("IPv6"), at)?;
            let stun = node.get("STUNPort").map_or(Some(0.0), JsonTree::number);
            stun.filter(|port| (-1.0..=65535.0).contains(port))
                .map(drop)
                .ok_or_else(|| bad(at, "has a wrong STUN port"))
        })?;
    }
    Ok(())
}

fn check_dns(dns: &JsonTree) -> CheckResult {
    let at = "DNSConfig";
    let resolver = |one: &JsonTree, at: &str| {
        let addr = one.need("Addr", at)?.text().unwrap_or_default();
        let good = tailcfg::DnsResolver::new(addr).is_some();
        if good { Ok(()) } else { Err(bad(at, "is no resolver clients understand")) }
    };
    for list in ["Resolvers", "FallbackResolvers"] {
        dns.get(list).map_or(Ok(()), |list| each(list, at, resolver))?;
    }
    if let Some(JsonTree::Map(routes)) = dns.get("Routes") {
        let routes = routes.iter().filter(|(_, list)| *list != JsonTree::Null);
        routes.into_iter().try_for_each(|(suffix, list)| each(list, suffix, resolver))?;
    }
    dns.get("Domains").map_or(Ok(()), |list| {
        each(list, at, |domain, at| match domain.text() {
            Some(text) if !text.is_empty() && !text.ends_with('.') => Ok(()),
            _ => Err(bad(at, "is a search domain with a dot at its end")),
        })
    })?;
    dns.get("CertDomains").map_or(Ok(()), |list| {
        each(list, at, |domain, at| match domain.text() {
            Some(text) if text.contains('.') && !text.ends_with('.') => Ok(()),
            _ => Err(bad(at, "is a certificate's name with a dot at its end, or with none in it")),
        })
    })?;
    let mut with_ipv4 = BTreeSet::new();
    dns.get("ExtraRecords").map_or(Ok(()), |list| {
        each(list, at, |record, at| {
            let name = record.need("Name", at)?.text().unwrap_or_default().to_owned();
            match record.need("Value", at)?.text().and_then(|text| text.parse::<IpAddr>().ok()) {
                _ if record.get("Type").is_some() => return Err(bad(at, "has a type, so userspace clients ignore it")),
                None => return Err(bad(at, "has no address")),
                Some(IpAddr::V4(_)) => _ = with_ipv4.insert(name),
                Some(_) if with_ipv4.contains(&name) => return Err(bad(at, "hides IPv4 from userspace clients")),
                Some(_) => {}
            }
            Ok(())
        })
    })
}

fn check_filters(filters: &JsonTree) -> CheckResult {
    let JsonTree::Map(filters) = filters else { return Err(bad("PacketFilters", "is not an object")) };
    for (name, rules) in filters {
        if *rules == JsonTree::Null {
            continue;
        }
        each(rules, &format!("PacketFilters.{name}"), |rule, at| {
            each(rule.need("SrcIPs", at)?, at, |source, at| range(source, at, true))?;
            let network = rule.get("DstPorts").is_some() || rule.get("IPProto").is_some();
            match (network, rule.get("CapGrant")) {
                (true, None) => each(rule.need("DstPorts", at)?, at, |target, at| {
                    range(target.need("IP", at)?, at, false)?;
                    let ports = target.need("Ports", at)?;
                    let (first, last) = (ports.need("First", at)?.number(), ports.need("Last", at)?.number());
                    match (first, last) {
                        (Some(first), Some(last)) if 0.0 <= first && first <= last && last <= 65535.0 => Ok(()),
                        _ => Err(bad(at, "has a wrong range of ports")),
                    }
                }),
                (false, Some(grants)) => each(grants, at, |grant, at| {
                    prefixes(grant.need("Dsts", at)?, at)?;
                    grant.need("CapMap", at).map(drop)
                }),
                _ => Err(bad(at, "is not a rule of exactly one kind")),
            }
        })?;
    }
    Ok(())
}

fn check_profile(profile: &JsonTree, at: &str) -> CheckResult {
    profile.need("ID", at)?.id().ok_or_else(|| bad(at, "has no id"))?;
    for field in ["LoginName", "DisplayName"] {
        profile.need(field, at)?.text().ok_or_else(|| bad(at, "has no name"))?;
    }
    let picture = profile.get("ProfilePicURL").map(|url| url.text().is_some_and(crate::profiles::is_web_url));
    if picture == Some(false) { Err(bad(at, "has a picture that is no URL")) } else { Ok(()) }
}

fn check_ping(ping: &JsonTree) -> CheckResult {
    let at = "PingRequest";
    ping.need("URLIsNoise", at)?.flag(at)?;
    ping.need("Types", at)?.text().ok_or_else(|| bad(at, "has no types"))?;
    let url = ping.need("URL", at)?.text().unwrap_or_default();
    if url.starts_with("https://") || url.starts_with("http://") { Ok(()) } else { Err(bad(at, "has no absolute URL")) }
}

/// Addresses as filters name them.
fn range(value: &JsonTree, at: &str, source: bool) -> CheckResult {
    let text = value.text().unwrap_or_default();
    let good = text == "*"
        || text.parse::<IpAddr>().is_ok()
        || text.parse::<IpNet>().is_ok_and(|prefix| prefix.trunc() == prefix)
        || text.split_once('-').is_some_and(|(a, b)| {
            matches!((a.parse::<IpAddr>(), b.parse::<IpAddr>()), (Ok(a), Ok(b)) if a <= b && a.is_ipv4() == b.is_ipv4())
        })
        || (source && text.strip_prefix("cap:").is_some_and(|cap| !cap.is_empty()));
    if good { Ok(()) } else { Err(bad(at, format!("{text:?} is no range of addresses"))) }
}

fn prefixes(list: &JsonTree, at: &str) -> Result<Vec<IpNet>, FrameError> {
    let mut prefixes = Vec::new();
    each(list, at, |one, at| {
        let prefix = one.text().and_then(|text| text.parse::<IpNet>().ok()).filter(|prefix| prefix.trunc() == *prefix);
        prefixes.push(prefix.ok_or_else(|| bad(at, "is not a prefix without host bits"))?);
        Ok(())
    })?;
    Ok(prefixes)
}

fn endpoints(list: &JsonTree, at: &str) -> CheckResult {
    each(list, at, |one, at| match one.text().and_then(|text| text.parse::<SocketAddr>().ok()) {
        Some(SocketAddr::V6(v6)) if v6.ip().is_unicast_link_local() => Err(bad(at, "is of no use outside its link")),
        Some(_) => Ok(()),
        None => Err(bad(at, "is not an address with a port")),
    })
}

fn address<A: std::str::FromStr>(value: Option<&JsonTree>, at: &str) -> CheckResult {
    let Some(value) = value else { return Ok(()) };
    let text = value.text().ok_or_else(|| bad(at, "has an address that is no text"))?;
    let good = text.is_empty() || text == "none" || text.parse::<A>().is_ok();
    if good { Ok(()) } else { Err(bad(at, "has a wrong address")) }
}

fn key(value: &JsonTree, prefix: &str, at: &str) -> CheckResult {
    let digits = value.text().and_then(|text| text.strip_prefix(prefix)).and_then(|text| text.strip_prefix(':'));
    let lower_hex =
        |digits: &&str| digits.len() == 64 && digits.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'));
    match digits.filter(lower_hex) {
        Some(digits) if digits.bytes().any(|b| b != b'0') => Ok(()),
        _ => Err(bad(at, format!("has no {prefix}"))),
    }
}

fn each(list: &JsonTree, at: &str, mut check: impl FnMut(&JsonTree, &str) -> CheckResult) -> CheckResult {
    let JsonTree::List(list) = list else { return Err(bad(at, "is not a list")) };
    list.iter().enumerate().try_for_each(|(place, one)| check(one, &format!("{at}[{place}]")))
}

fn not_empty(list: &JsonTree, at: &str) -> CheckResult {
    if *list == JsonTree::List(Vec::new()) { Err(bad(at, "is empty, which clients read differently")) } else { Ok(()) }
}

/// `runs_max`: of how many sorted lists it may consist.
fn not_empty_and_sorted(list: &JsonTree, at: &str, field: &str, runs_max: usize) -> CheckResult {
    not_empty(list, at)?;
    let JsonTree::List(list) = list else { return Ok(()) };
    let ids: Vec<_> = list.iter().filter_map(|one| one.get(field).and_then(JsonTree::id)).collect();
    let sorted =
        ids.iter().collect::<BTreeSet<_>>().len() == list.len() && ids.chunk_by(|a, b| a < b).count() <= runs_max;
    if sorted { Ok(()) } else { Err(bad(at, "is not in the order of ids, each once")) }
}

/// Whether strings must not contain escapes.
#[derive(Clone, Copy, PartialEq)]
enum Borrow {
    Always,
    /// The Rust client skips these parts.
    Free,
}

/// No `null` except where both clients expect it, no escapes in borrowed strings, no duplicate keys.
fn text_and_nulls(tree: &JsonTree, at: &str, borrow: Borrow) -> CheckResult {
    match tree {
        JsonTree::Null => Err(bad(at, "is null")),
        JsonTree::Text(Cow::Owned(_)) if borrow == Borrow::Always => Err(bad(at, "is written with escapes")),
        JsonTree::List(list) => list.iter().try_for_each(|one| text_and_nulls(one, at, borrow)),
        JsonTree::Map(fields) => {
            let mut seen = BTreeSet::new();
            for (name, value) in fields {
                if !seen.insert(name) {
                    return Err(bad(at, format!("has {name} twice")));
                }
                if borrow == Borrow::Always && matches!(name, Cow::Owned(_)) {
                    return Err(bad(at, "has a key written with escapes"));
                }
                let nullable =
                    ["CapMap", "PacketFilters", "Routes", "DisplayMessages"].iter().any(|end| at.ends_with(end));
                if nullable && *value == JsonTree::Null {
                    continue;
                }
                let free =
                    ["Hostinfo", "SSHPolicy", "Health", "DisplayMessages"].contains(&&**name) || at.ends_with("CapMap");
                let inside = if free { Borrow::Free } else { borrow };
                text_and_nulls(value, &format!("{at}.{name}"), inside)?;
            }
            Ok(())
        }
        _ => Ok(()),
    }
}

fn bad(at: &str, why: impl fmt::Display) -> FrameError {
    FrameError { at: at.to_owned(), why: why.to_string() }
}

#[cfg(test)]
mod tests {
    use super::check;

    fn refused(frame: &str) -> String {
        check(frame.as_bytes()).expect_err(frame).to_string()
    }

    #[test]
    fn what_kills_a_stream_is_found() {
        let time = r#""ControlTime":"2026-09-01T00:00:00Z""#;
        assert_eq!(check(format!("{{{time}}}").as_bytes()), Ok(()));
        assert_eq!(check(br#"{"KeepAlive":true}"#), Ok(()));
        for (page, why) in [
            (r#""Peers":null"#, "null"),
            (r#""Peers":[]"#, "empty"),
            (r#""PeersRemoved":[]"#, "empty"),
            (r#""Domain":"a\u0062c""#, "escapes"),
            (r#""Domain":"a","Domain":"b""#, "twice"),
            (r#""CollectServices":"false""#, "not true or false"),
            (r#""PeersChangedPatch":[{"NodeID":1}]"#, "changes nothing"),
            (r#""PeersChangedPatch":[{"NodeID":1,"Name":"x"}]"#, "cannot be patched"),
            (r#""PeersChangedPatch":[{"NodeID":1,"DERPRegion":0}]"#, "not positive"),
            (r#""PeersChangedPatch":[{"NodeID":2,"Online":true},{"NodeID":1,"Online":true}]"#, "order"),
            (r#""PacketFilters":{"base":[{"SrcIPs":["*"]}]}"#, "one kind"),
            (r#""PacketFilters":{"base":[{"SrcIPs":["10.0.0.1/8"],"DstPorts":[]}]}"#, "range"),
            (r#""UserProfiles":[{"ID":1,"LoginName":"a","DisplayName":"a","ProfilePicURL":"x"}]"#, "URL"),
            (r#""PingRequest":{"URL":"https://unused/x","URLIsNoise":true}"#, "Types"),
            (r#""ControlDialPlan":{"Candidates":[{"IP":"1.1.1.1","DialTimeoutSec":0}]}"#, "no time"),
            (r#""DNSConfig":{"ExtraRecords":[{"Name":"a","Type":"A","Value":"100.64.0.1"}]}"#, "has a type"),
            (r#""DNSConfig":{"ExtraRecords":[{"Name":"a","Value":"100.64.0.1"},{"Name":"a","Value":"::1"}]}"#, "hides"),
            (r#""Seq":1"#, "not a page"),
        ] {
            let found = refused(&format!("{{{page},{time}}}"));
            assert!(found.contains(why), "{page}: {found}");
        }
        for (name, values, why) in [
            ("service-host", r#"[{"svc:a":["100.64.0.9"]},{"svc:b":["100.64.0.8"]}]"#, "exactly one"),
            ("service-host", r#"[{"svc:a":["100.64.0.9/32"]}]"#, "wrong address"),
            ("services/a", r#"[{"Name":"svc:a","Addrs":[],"Ports":["do-not-validate"]}]"#, "no port"),
        ] {
            let found = super::check_service_capability(name, &serde_json::from_str(values).unwrap(), "Node");
            assert!(found.unwrap_err().why.contains(why), "{values}");
        }
        assert!(refused("{}").contains("ControlTime"));
        assert!(refused(&format!("{{{time}}} ")).contains("around"));
        assert!(refused(&format!("{{{time}}}{{}}")).contains("trailing"));
        assert!(refused(r#"{"KeepAlive":true,"Domain":"a"}"#).contains("keep-alive"));
        assert!(check(format!(r#"{{"PacketFilters":{{"*":null}},{time}}}"#).as_bytes()).is_ok());
    }
}
