//! Flags, numbers, spans, addresses and lists as configuration files write them.

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    time::Duration,
};

use super::{
    names,
    tree::{Node, Value},
};

/// The words of YAML 1.1 and of Go's `strconv.ParseBool`, and numbers.
pub fn flag(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "t" => Some(true),
        "false" | "f" | "no" | "n" | "off" => Some(false),
        _ if is_true_only_here(text) => Some(true),
        _ => integer(text).map(|number| number != 0),
    }
}

/// Headscale's configuration takes these for text, and any text that Go does not know for false.
pub fn is_true_only_here(text: &str) -> bool {
    matches!(text.to_ascii_lowercase().as_str(), "yes" | "y" | "on")
}

/// A whole number, also as `10_000`, `0x1f` or `443.0`.
pub fn integer(text: &str) -> Option<i64> {
    let text = text.trim().replace('_', "");
    match text.strip_prefix("0x") {
        Some(digits) => i64::from_str_radix(digits, 16).ok(),
        None => text.strip_suffix(".0").unwrap_or(&text).parse().ok(),
    }
}

/// `host:port` as Go's `net.Listen` takes it: without a host it is every address, and both parts may be names.
pub fn listen_address(text: &str, resolve: fn(&str) -> Vec<IpAddr>) -> Result<SocketAddr, &'static str> {
    const NO_ADDRESS: &str = "is not an address with a port";
    if let Ok(address) = text.parse() {
        return Ok(address);
    }
    let (host, port) = text.rsplit_once(':').ok_or(NO_ADDRESS)?;
    let port = match port.to_ascii_lowercase().as_str() {
        "http" => 80,
        "https" => 443,
        "domain" => 53,
        digits => digits.parse().map_err(|_| NO_ADDRESS)?,
    };
    let ip = match (names::ip(host), names::domain(host)) {
        _ if host.is_empty() => Ipv6Addr::UNSPECIFIED.into(),
        // Without brackets the port could be a part of an IPv6 address.
        (Some(ip), _) if ip.is_ipv4() || host.starts_with('[') => ip,
        (None, Some(name)) if name == "localhost" => Ipv4Addr::LOCALHOST.into(),
        (None, Some(name)) if name.contains(|c: char| c.is_ascii_alphabetic()) => resolve(&name)
            .into_iter()
            .min_by_key(IpAddr::is_ipv6)
            .ok_or("contains a host name that cannot be resolved")?,
        _ => return Err(NO_ADDRESS),
    };
    Ok(SocketAddr::new(ip, port))
}

/// Go and Prometheus spans: numbers with units from `ns` to `y`, one after the other; a bare `0` is zero.
pub fn parse_duration(text: &str) -> Option<Duration> {
    if text == "0" {
        return Some(Duration::ZERO);
    }
    let mut rest = text.strip_prefix('+').filter(|rest| !rest.is_empty()).unwrap_or(text);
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
            "us" | "µs" | "μs" => 1e-6,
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

/// The words of a text that stands for a list: Headscale splits at blanks, people also write commas. Those in the name
/// of an LDAP group (`cn=dev,ou=groups`) or in a query separate nothing.
pub fn words(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split_whitespace().flat_map(|word| {
        let is_whole = word.contains('=');
        word.trim_end_matches(',').split(move |c| c == ',' && !is_whole)
    });
    words.filter(|word| !word.is_empty())
}

/// The items of a list, or the words of a text, each with its line. Empty items stay: without them a list of allowed
/// groups that a template left blank would allow everybody.
pub fn texts(list: &Node) -> Option<Vec<(Option<usize>, String)>> {
    let text = |item: &Node| Some((item.line, item.text().or(item.is_empty().then_some(""))?.to_owned()));
    match &list.value {
        Value::Text(text) => Some(words(text).map(|word| (list.line, word.to_owned())).collect()),
        Value::List(items) => items.iter().map(text).collect(),
        Value::Null | Value::Map(_) => list.is_empty().then(Vec::new),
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
    fn listen_addresses_are_read_as_go_reads_them() {
        let resolve = |host: &str| match host {
            "hs" => vec!["2001:db8::1".parse().unwrap(), "192.0.2.1".parse().unwrap()],
            _ => Vec::new(),
        };
        for (text, address) in [
            (":http", Some("[::]:80")),
            ("0.0.0.0:https", Some("0.0.0.0:443")),
            ("[::1]:https", Some("[::1]:443")),
            ("LocalHost:1", Some("127.0.0.1:1")),
            ("hs:1", Some("192.0.2.1:1")),
            ("other:1", None),
            ("10.0.1:1", None),
            ("2001:db8::1:80", None),
            ("8080", None),
            (":65536", None),
        ] {
            assert_eq!(listen_address(text, resolve).ok(), address.map(|it| it.parse().unwrap()), "{text}");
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
    fn a_text_is_split_into_words() {
        assert_eq!(words("a b,c,\n cn=dev,ou=x, d").collect::<Vec<_>>(), ["a", "b", "c", "cn=dev,ou=x", "d"]);
    }
}
