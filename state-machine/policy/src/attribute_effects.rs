//! The table of node attributes: what each does, or why it does nothing.
//!
//! The names are those of `tailcfg.NodeCapability` in Tailscale 1.106, and those that only control servers read.

use ipnet::IpNet;

use crate::Capabilities;

/// Hides a node's IPv4 address.
pub const DISABLE_IPV4: &str = "disable-ipv4";
/// Names below the node's name resolve to it. Its peers must know that as well.
pub const DNS_SUBDOMAIN_RESOLVE: &str = "dns-subdomain-resolve";
/// Turns off post-quantum WireGuard handshakes with the node. Its peers must know that as well.
pub const DISABLE_HYBRID_HANDSHAKES: &str = "https://tailscale.com/cap/disable-hybrid-handshakes";
/// Makes clients suggest a peer as exit node.
pub const SUGGEST_EXIT_NODE: &str = "suggest-exit-node";
/// Access from the internet.
pub const FUNNEL: &str = "funnel";
/// Sent with Funnel when no certificates are available.
pub const WARN_FUNNEL_NO_HTTPS: &str = "https://tailscale.com/cap/warn-funnel-no-https";
/// Turns on network flow logs.
pub const FLOW_LOGS: &str = "https://tailscale.com/cap/data-plane-audit-logs";
/// The entry of `app` that defines app connectors.
pub(crate) const APP_CONNECTORS: &str = "tailscale.com/app-connectors";
pub(crate) const RANDOMIZE_CLIENT_PORT: &str = "randomize-client-port";

const NEXT_DNS_PREFIX: &str = "nextdns:";
const NEXT_DNS_NO_DEVICE_INFO: &str = "nextdns:no-device-info";

/// What an attribute does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AttributeEffect {
    /// The client acts on it, or this server does.
    Works,
    /// The same, if the settings have something.
    Needs(Requirement),
    /// Nothing, and why.
    Nothing(&'static str),
    /// It is refused in new policies and never sent, and why.
    Harms(&'static str),
}

/// What an entry of the policy needs from the settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Requirement {
    NextDnsResolver,
    Ipv6Addresses,
    NodeCertificates,
    /// A prefix that overlaps this pool.
    Prefix(IpNet),
}

use AttributeEffect::{Harms, Needs, Nothing, Works};

const NO_FUNNEL: AttributeEffect = Nothing("this server does not support Funnel");

/// Every known attribute, except the profiles of NextDNS.
const ATTRIBUTES: &[(AttributeEffect, &[&str])] = &[
    (
        // `ipnlocal/local.go`, `setControlClientStatusLocked`: a client that sends no logs saves `WantRunning: false`.
        Harms(
            "it disconnects clients until someone runs tailscale up on each, and this server cannot receive flow logs",
        ),
        &[FLOW_LOGS],
    ),
    (Needs(Requirement::NextDnsResolver), &[NEXT_DNS_NO_DEVICE_INFO]),
    (Needs(Requirement::Ipv6Addresses), &[DISABLE_IPV4]),
    (Needs(Requirement::NodeCertificates), &["https"]),
    (
        NO_FUNNEL,
        &[
            FUNNEL,
            WARN_FUNNEL_NO_HTTPS,
            "https://tailscale.com/cap/funnel-ports",
            "https://tailscale.com/cap/warn-funnel-no-invite",
        ],
    ),
    (Nothing("approve hosts with autoApprovers.services or hsraft services approve"), &["service-host"]),
    (Nothing("this server cannot receive flow logs"), &["log-exit-flows"]),
    (
        Nothing("every node has it; allow tailnet lock with hsraft nodes lock allow"),
        &["https://tailscale.com/cap/tailnet-lock"],
    ),
    (Nothing("Mullvad exit nodes exist only in Tailscale's own service"), &["mullvad"]),
    (Nothing("list recorders in the recorder field of SSH rules"), &["ssh-aggregator"]),
    (Nothing("set auto_update.enabled in the configuration"), &["default-auto-update"]),
    (
        Nothing("clients read its value, and a policy cannot give it one"),
        &["tailnet-display-name", "tailnet.maxKeyDuration", "native-ipv4", "conn25-connector-apps", "log-upload-auth"],
    ),
    (
        Works,
        &[
            // The server acts on these.
            DISABLE_HYBRID_HANDSHAKES,
            DNS_SUBDOMAIN_RESOLVE,
            SUGGEST_EXIT_NODE,
            // Features.
            "auto-exit-node",
            "disable-relay-client",
            "disable-relay-server",
            "disable-web-client",
            "drive:access",
            "drive:share",
            "https://tailscale.com/cap/file-sharing",
            "https://tailscale.com/cap/is-admin",
            "https://tailscale.com/cap/is-owner",
            "https://tailscale.com/cap/mac-ui-v2",
            "https://tailscale.com/cap/services-in-desktop-clients",
            "https://tailscale.com/cap/ssh",
            "https://tailscale.com/cap/ssh-rule-in",
            "ssh-behavior-v1",
            "ssh-behavior-v2",
            "ssh-env-vars",
            "store-appc-routes",
            "suggest-exit-node-ui",
            "traffic-steering",
            // DNS.
            "disable-hosts-file-updates",
            "disable-local-dns-override-via-nrpt",
            "disable-split-dns-when-no-custom-resolvers",
            "dns-forwarder-disable-tcp-retries",
            "force-register-magicdns-ipv4-only",
            "magicdns-aaaa",
            "scope-quad100-macos",
            // Routes, firewalls and sockets.
            "client-side-reachability",
            "client-side-reachability-routecheck",
            "disable-android-bind-to-active-network",
            "disable-captive-portal-detection",
            "disable-linux-cgnat-drop-rule",
            "disable-magicsock-crypto-routing",
            "disable-tun-tcp-gro",
            "disable-tun-udp-gro",
            "disable-udp-gro",
            "disable-udp-gso",
            "https://tailscale.com/cap/bind-to-interface-by-route",
            "linux-netfilter?v=iptables",
            "linux-netfilter?v=nftables",
            "never-gso-equal-tail",
            "one-cgnat?v=false",
            "one-cgnat?v=true",
            "only-tcp-443",
            "peer-mtu-enable",
            "probe-udp-lifetime",
            RANDOMIZE_CLIENT_PORT,
            "silent-disco",
            "user-dial-routes",
            // Network maps and debugging.
            "cache-network-maps",
            "debug-always-stun",
            "debug-conn-reject",
            "debug-disable-subnets-if-pac",
            "debug-disable-upnp",
            "debug-no-wg-trim",
            "disable-cache-network-maps",
            "disable-delta-updates",
            "disable-skip-status-queue",
            "emit-runtime-metrics",
            "https://tailscale.com/cap/debug",
            "https://tailscale.com/cap/debug-disable-alternate-default-route-interface",
            "https://tailscale.com/cap/debug-disable-bind-conn-to-interface",
            "https://tailscale.com/cap/debug-disable-bind-conn-to-interface-apple-ext",
            "https://tailscale.com/cap/debug-ts-dns-resolution",
        ],
    ),
];

/// What an attribute does; `None` if it is unknown.
pub(crate) fn effect_of(name: &str) -> Option<AttributeEffect> {
    if let Some((effect, _)) = ATTRIBUTES.iter().find(|(_, names)| names.contains(&name)) {
        return Some(*effect);
    }
    if name.starts_with(NEXT_DNS_PREFIX) {
        return Some(match NextDns::profile_in(name) {
            Some(_) => Needs(Requirement::NextDnsResolver),
            None => Nothing("a profile ID must follow, as in nextdns:abc123"),
        });
    }
    if name.starts_with("https://tailscale.com/cap/funnel-ports?") {
        return Some(NO_FUNNEL);
    }
    is_own_capability(name).then_some(Works)
}

/// Whether it is `example.com/cap/name` or such a URL: programs on the node read those from their client.
pub(crate) fn is_own_capability(name: &str) -> bool {
    let Some((domain, _)) = name.strip_prefix("https://").unwrap_or(name).split_once('/') else { return false };
    let is_domain = domain.contains('.') && domain.bytes().all(|c| c.is_ascii_alphanumeric() || b"-.".contains(&c));
    is_domain && !format!(".{}", domain.to_ascii_lowercase()).ends_with(".tailscale.com")
}

/// The known attribute that a misspelled name probably means.
pub(crate) fn nearest_attribute(name: &str) -> Option<&'static str> {
    let name = name.trim().to_ascii_lowercase();
    let distance = |known: &'static str| {
        // People leave out the URL before a name.
        let forms = [known, known.trim_start_matches("https://"), known.rsplit('/').next().unwrap_or(known)];
        let close = forms.into_iter().filter(|form| form.len().abs_diff(name.len()) <= EDITS_MAX);
        let edits = close.map(|form| strsim::levenshtein(&name, form)).min()?;
        (edits <= EDITS_MAX.min(name.len() / 3)).then_some((edits, known))
    };
    let known = ATTRIBUTES.iter().flat_map(|(_, names)| names.iter().copied());
    known.filter_map(distance).min().map(|(_, known)| known)
}

/// A name that needs more edits is another name.
const EDITS_MAX: usize = 3;

/// What a node's attributes say about NextDNS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NextDns<'a> {
    /// Replaces the profile in the resolver's URL. Of several, the first in alphabetical order, as in Headscale.
    pub profile: Option<&'a str>,
    /// Whether queries tell NextDNS the name, system and address of the node.
    pub device_info: bool,
}

impl<'a> NextDns<'a> {
    /// The resolver without a profile.
    pub const URL: &'static str = "https://dns.nextdns.io";

    pub fn of(attributes: &'a Capabilities) -> NextDns<'a> {
        NextDns {
            profile: attributes.keys().find_map(|name| NextDns::profile_in(name)),
            device_info: !attributes.contains_key(NEXT_DNS_NO_DEVICE_INFO),
        }
    }

    /// Whether a resolver is NextDNS over HTTPS.
    pub fn is_resolver(address: &str) -> bool {
        address.strip_prefix(NextDns::URL).is_some_and(|rest| rest.is_empty() || rest.starts_with(['/', '?']))
    }

    /// The profile that an attribute names. It becomes a part of a URL, so few characters are allowed.
    pub(crate) fn profile_in(attribute: &str) -> Option<&str> {
        let profile = attribute.strip_prefix(NEXT_DNS_PREFIX).filter(|_| attribute != NEXT_DNS_NO_DEVICE_INFO)?;
        let is_plain = profile.bytes().all(|c| c.is_ascii_alphanumeric() || b"._-".contains(&c));
        (is_plain && (1..=64).contains(&profile.len())).then_some(profile)
    }

    /// Whether clients find the servers of a profile (`publicdns.DoHIPsOfBase`).
    pub(crate) fn is_usable(profile: &str) -> bool {
        profile.len().is_multiple_of(2) && profile.len() <= 24 && profile.bytes().all(|c| c.is_ascii_hexdigit())
    }
}

/// The settings on which entries of a policy depend.
#[derive(Clone, Debug, Default)]
pub struct TailnetSettings {
    /// Global and split resolvers.
    pub resolvers: Vec<String>,
    /// The prefixes for addresses of nodes.
    pub prefixes: Vec<IpNet>,
    pub node_certificates: bool,
}

impl Requirement {
    /// What the settings lack, if anything.
    pub(crate) fn unmet_by(self, settings: &TailnetSettings) -> Option<&'static str> {
        let (is_met, why) = match self {
            Requirement::NextDnsResolver => (
                settings.resolvers.iter().any(|address| NextDns::is_resolver(address)),
                "no NextDNS resolver is configured; add https://dns.nextdns.io/PROFILE to dns.nameservers.global",
            ),
            Requirement::Ipv6Addresses => (
                settings.prefixes.iter().any(|prefix| prefix.addr().is_ipv6()),
                "nodes have no other address; set prefixes.v6",
            ),
            Requirement::NodeCertificates => {
                (settings.node_certificates, "certificates for nodes are not enabled; set cluster.cert_dns.mode")
            }
            Requirement::Prefix(pool) => (
                settings.prefixes.iter().any(|prefix| crate::ranges::overlap(prefix, &pool)),
                "it is outside prefixes.v4 and prefixes.v6, so no node gets an address from it",
            ),
        };
        (!is_met).then_some(why)
    }
}
