//! One thing that a policy gives to a node, and its text.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// One kind of access that a node gains or loses. Fields that do not apply to the kind are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Access {
    pub kind: AccessKind,
    /// Whether the access takes effect only when other routers fail, this router comes back online, or a host begins to
    /// serve the service.
    pub standby: bool,
    /// The destination, for `traffic`, `app`, `route` and `approval`.
    pub to: Place,
    /// For `traffic`: `["tcp", "udp"]`, or one protocol. Clients accept ICMP wherever they accept anything else, so
    /// `icmp` is listed only when it is the only protocol.
    pub protocols: Vec<String>,
    /// For `traffic`: `*`, or ports and ranges such as `22,80-90`.
    pub ports: String,
    /// The capability of `app`, the name of an `attribute`, or the local user of `ssh`, where `*` is any user except
    /// root. The service of `hosting`, or the app of `connector`.
    pub name: String,
    /// For `ssh` as `*`: additional users that are excluded.
    pub except: Vec<String>,
    /// For `ssh`: whether each connection requires a check.
    pub check: bool,
    /// For `ssh`: the addresses of the session recorders.
    pub recorders: Vec<String>,
    /// For `ssh`: whether a session is terminated when no recorder accepts it.
    pub enforced: bool,
    /// For `ssh`: the environment variables that are accepted.
    pub environment: Vec<String>,
    /// For `app` and `attribute`: one value as JSON, if it has any. For `connector`: the domains.
    pub value: String,
}

/// The kind of access that is gained or lost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum AccessKind {
    /// Network traffic is allowed.
    #[default]
    Traffic,
    /// A Tailscale SSH login is allowed, and port 22 is open.
    Ssh,
    /// An application capability.
    App,
    /// The sources receive a route. Listed only if no traffic, login or capability changes between the two sides.
    Route,
    /// The sources see the destinations as peers. Listed only if no traffic, login or capability changes between the
    /// two sides.
    Peer,
    /// An attribute from `nodeAttrs`.
    Attribute,
    /// `autoApprovers` approves a route that the sources advertise.
    Approval,
    /// `autoApprovers` makes the sources hosts of a service that they offer.
    Hosting,
    /// The sources resolve the domains of an app through its connectors.
    Connector,
}

/// A set of addresses on a node or behind it.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Place {
    pub kind: PlaceKind,
    /// The included addresses and prefixes. Empty means all addresses of the kind. Never empty for `subnet`.
    pub addresses: Vec<String>,
    /// The excluded addresses and prefixes. Set only if `addresses` is empty.
    pub except: Vec<String>,
    /// The only address family that is included, although the source has both. Set only if `addresses` is empty.
    pub family: Option<AddressFamily>,
}

/// The location of a set of addresses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum PlaceKind {
    /// The own addresses of the node or service.
    #[default]
    Node,
    /// Addresses behind a subnet router.
    Subnet,
    /// Public addresses behind an exit node.
    Internet,
    /// Other IPv6 addresses behind an exit node, which `*` includes and `autogroup:internet` does not. Omitted if the
    /// same traffic to the internet is listed.
    PrivateIpv6,
}

/// IPv4 or IPv6.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum AddressFamily {
    Ipv4,
    Ipv6,
}

/// Empty for all addresses of the node itself.
impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.addresses.is_empty() {
            return f.write_str(&self.addresses.join(" "));
        }
        let family = self.family.map(|family| match family {
            AddressFamily::Ipv4 => "IPv4",
            AddressFamily::Ipv6 => "IPv6",
        });
        let name = match self.kind {
            PlaceKind::Node | PlaceKind::Subnet => None,
            PlaceKind::Internet => Some("internet"),
            PlaceKind::PrivateIpv6 => Some("private IPv6"),
        };
        f.write_str(&family.into_iter().chain(name).collect::<Vec<_>>().join(" "))?;
        match self.except.is_empty() {
            true => Ok(()),
            false => write!(f, " (except {})", self.except.join(" ")),
        }
    }
}

impl fmt::Display for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (to, name, value) = (self.to.to_string(), &self.name, self.value.clone());
        let mut words = match self.kind {
            AccessKind::Traffic => match &self.protocols[..] {
                [protocol] => vec![to, format!("{protocol}:{}", self.ports)],
                _ => vec![to, self.ports.clone()],
            },
            AccessKind::Ssh => self.ssh_words(),
            AccessKind::App => vec![to, format!("app {name}"), value],
            AccessKind::Route => vec![format!("route to {to}")],
            AccessKind::Peer => vec!["visibility".to_owned()],
            AccessKind::Attribute => vec![format!("attribute {name}"), value],
            AccessKind::Approval => vec![format!("approved route to {to}")],
            AccessKind::Hosting => vec![format!("hosting of {name}")],
            AccessKind::Connector => vec![format!("connectors of {name}"), value],
        };
        words.extend(self.standby.then(|| "(standby)".to_owned()));
        words.retain(|word| !word.is_empty());
        f.write_str(&words.join(" "))
    }
}

impl Access {
    /// Whether it lets traffic of a protocol through: to this port, or to any.
    pub fn allows(&self, protocol: &str, port: Option<u16>) -> bool {
        let has_port = |span: &str| {
            let (first, last) = span.split_once('-').unwrap_or((span, span));
            span == "*" || port.is_none() || (first.parse().ok()..=last.parse().ok()).contains(&port)
        };
        let is_listed = self.protocols.iter().any(|it| it == protocol) && self.ports.split(',').any(has_port);
        self.kind == AccessKind::Traffic && (is_listed || protocol.contains("icmp"))
    }

    fn ssh_words(&self) -> Vec<String> {
        let mut words = vec![if self.check { "ssh after a check as" } else { "ssh as" }.to_owned()];
        words.push(if self.name == "*" { "any user but root".to_owned() } else { self.name.clone() });
        words.extend(self.except.iter().map(|user| format!("or {user}")));
        if !self.recorders.is_empty() {
            let how = if self.enforced { "only if recorded" } else { "recorded" };
            words.push(format!("({how} at {})", self.recorders.join(" ")));
        }
        if !self.environment.is_empty() {
            words.push(format!("(accepts {})", self.environment.join(" ")));
        }
        words
    }
}
