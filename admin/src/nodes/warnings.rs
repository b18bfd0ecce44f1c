//! Problems that clients report about their machines, as sentences.

use state_machine::Node;

/// Flags of `tailcfg.MapRequest.DebugFlags`, with what to do about them.
const FLAGS: [(&str, &str); 3] = [
    (
        "warn-ip-forwarding-off",
        "the system does not forward packets, so the node's routes do not work; on Linux: sysctl -w \
         net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1",
    ),
    (
        "warn-router-unhealthy",
        "the system rejects Tailscale's routes or firewall rules; see the log of tailscaled on the node",
    ),
    (
        "warn-etc-apt-source-disabled",
        "a system upgrade disabled the package source of Tailscale, so it gets no updates; enable it in \
         /etc/apt/sources.list.d",
    ),
];

/// The meaning of a flag; unknown flags stay as they are.
fn in_words(flag: &str) -> &str {
    FLAGS.iter().find(|(known, _)| *known == flag).map_or(flag, |(_, words)| words)
}

/// A sentence each.
pub fn of(node: &Node) -> Vec<String> {
    // Everything with a flag is also in the client's own list of warnings.
    let is_new = |name: &str| !node.debug_flags.contains(&format!("warn-{name}"));
    let health = node.health.iter().filter(|(name, _)| is_new(name)).map(|(_, text)| text.clone());
    node.debug_flags.iter().map(|flag| in_words(flag).to_owned()).chain(health).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_thing_is_told_once() {
        let text = |text: &str| text.to_owned();
        let node = Node {
            debug_flags: [text("warn-ip-forwarding-off"), text("warn-new")].into(),
            health: [(text("ip-forwarding-off"), text("Subnet routing is off")), (text("dns"), text("DNS is slow"))]
                .into(),
            ..Node::default()
        };
        assert_eq!(of(&node), [FLAGS[0].1, "warn-new", "DNS is slow"]);
    }
}
