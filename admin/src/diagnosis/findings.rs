//! All that a diagnosis can find: check, status, code, text, remedy and command.

use api::diagnosis::{ConnectionCheck, ConnectionFinding, FindingStatus};
use state_machine::Node;

/// Of what a client has written.
const DETAIL_CHARS_MAX: usize = 400;

pub(super) struct Finding(ConnectionCheck, FindingStatus, [&'static str; 4]);

impl Finding {
    pub fn at(&self, node: &Node) -> ConnectionFinding {
        self.with(node, "")
    }

    pub fn with(&self, node: &Node, detail: impl ToString) -> ConnectionFinding {
        let detail: String = api::terminal::clean_line(&detail.to_string()).chars().take(DETAIL_CHARS_MAX).collect();
        // The command replaces the whole list.
        let routes: String = node.approved_routes.iter().map(|route| format!("{route},")).collect();
        let [code, text, remedy, command] = self.2.map(|text| {
            let text = text.replace("{id}", &node.id.to_string()).replace("{routes}", &routes);
            text.replace("{node}", &node.given_name).replace("{detail}", &detail)
        });
        ConnectionFinding {
            check: self.0,
            status: self.1,
            code,
            node: node.given_name.clone(),
            detail,
            text,
            remedy,
            command,
        }
    }
}

macro_rules! findings {
    ($($name:ident: $check:ident $status:ident $($text:literal),+;)+) => {
        $(pub(super) const $name: Finding = Finding(ConnectionCheck::$check, FindingStatus::$status, [$($text),+]);)+
    };
}

findings! {
    REGISTERED: Registration Ok "registered", "{node} is approved, and its key is valid", "", "";
    KEY_EXPIRED: Registration Failed "keyExpired", "the key of {node} has expired",
        "log in again on {node}", "tailscale up";
    NOT_APPROVED: Registration Failed "notApproved", "{node} is awaiting approval",
        "approve it", "hsraft nodes approve --identifier {id}";
    USER_SUSPENDED: Registration Failed "userSuspended", "the user of {node} is suspended",
        "restore the user", "hsraft users restore --identifier {detail}";
    LOCKED_OUT: Registration Failed "lockedOut", "{node} is locked out by tailnet lock",
        "if you trust it, sign it on a signing node", "{detail}";
    UNKNOWN_LOCK: Registration Failed "unknownLock", "{node} enforces a tailnet lock that the cluster does not have",
        "disable that lock on an administrator's node", "tailscale lock disable SECRET";
    ALLOWED: Policy Ok "allowed", "the policy allows the connection", "", "";
    NO_RULE: Policy Failed "noRule", "no rule of the policy allows the connection",
        "add a grant, or add the user to a group that has one", "";
    POSTURE_FAILED: Policy Failed "postureFailed", "{node} does not meet the device posture that the rule requires",
        "make {node} meet the posture, or change the rule", "";
    MAP_CURRENT: Map Ok "mapCurrent", "{node} has the current map", "", "";
    OFFLINE: Map Failed "offline", "{node} is offline",
        "check that {node} is on, that tailscaled runs, and that it can reach the server URL", "tailscale status";
    UNRESPONSIVE: Map Failed "unresponsive", "{node} does not respond; it is probably off, or has lost its network or its member",
        "check that {node} is on, that tailscaled runs, and that it can reach the server URL", "tailscale status";
    MAP_DELAYED: Map Warning "mapDelayed", "{node} responds, but has not received the latest changes yet",
        "if this persists, check its member", "hsraft status";
    SETTINGS_OK: Settings Ok "settingsOk", "the settings of {node} allow the connection", "", "";
    SETTINGS_UNKNOWN: Settings NotChecked "settingsUnknown", "{node} does not report its settings",
        "look at them on {node}", "tailscale debug prefs";
    SHIELDS_UP: Settings Failed "shieldsUp", "{node} has its shields up, so it refuses all incoming connections",
        "allow them on {node}", "tailscale set --shields-up=false";
    ROUTES_NOT_ACCEPTED: Settings Failed "routesNotAccepted", "{node} does not accept routes",
        "accept them on {node}", "tailscale set --accept-routes";
    DNS_NOT_ACCEPTED: Settings Failed "dnsNotAccepted", "{node} does not use the DNS settings of the tailnet, which apps require",
        "accept them on {node}", "tailscale set --accept-dns";
    EXIT_NODE_NOT_SELECTED: Settings Failed "exitNodeNotSelected", "{node} has not selected an exit node that allows the connection",
        "select one on {node}", "tailscale set --exit-node={detail}";
    CLIENT_WARNING: Settings Warning "clientWarning", "{node} reports: {detail}", "", "";
    NO_ROUTE_NEEDED: Route Ok "noRouteNeeded", "{node} is a peer, and needs no route", "", "";
    ROUTED: Route Ok "routed", "{node} serves {detail}", "", "";
    ROUTE_NOT_APPROVED: Route Failed "routeNotApproved", "{node} advertises {detail}, which is not approved",
        "approve it", "hsraft nodes approve-routes --identifier {id} --routes {routes}{detail}";
    NO_ROUTE: Route Failed "noRoute", "{node} receives no route to {detail}",
        "advertise and approve a route or an exit node, and check via and disable-ipv4 in the policy", "hsraft nodes list-routes";
    NOT_SERVED: Route Failed "notServed", "no host or connector serves this connection to {detail}",
        "check that one is online and approved, and offers the port", "hsraft status";
    FORWARDING_OFF: Route Failed "forwardingOff", "IP forwarding is off at the router {node}",
        "turn it on at {node}, also in /etc/sysctl.d", "sysctl -w net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1";
    DIRECT: Ping Ok "direct", "{node} answers over a direct path: {detail}", "", "";
    PEER_RELAYED: Ping Ok "peerRelayed", "{node} answers through a peer relay: {detail}", "", "";
    ANSWERED: Ping Ok "answered", "{node} answers in {detail}; the path is unknown", "", "";
    RELAYED: Ping Warning "relayed", "the connection works, but is relayed through {detail}; UDP is blocked between the nodes, or their NATs prevent a direct path",
        "allow outbound UDP on both nodes, and inbound UDP port 41641 on one; to test a node, run on it", "tailscale netcheck";
    NO_PATH: Ping Failed "noPath", "{node} answers neither directly nor through a relay",
        "check on both nodes that they can reach the relays", "tailscale netcheck";
    NO_TUNNEL: Ping Failed "noTunnel", "{node} can be reached, but nothing passes through the WireGuard tunnel",
        "check for a firewall that drops WireGuard, and for a clock that was set back; restart tailscaled on both nodes", "";
    PING_REFUSED: Ping Failed "pingRefused", "{node} cannot send a ping: {detail}",
        "check its list of peers", "tailscale status";
    HOST_SILENT: Ping Warning "hostSilent", "the tunnel to {node} works, but {detail} does not answer ICMP",
        "check that the host is up, its firewall and its route back; some hosts only ignore ICMP", "";
    PORT_UNTESTED: Ping NotChecked "portUntested", "clients cannot test whether a program listens on the port, or whether a host firewall blocks it", "", "";
    NO_REFUSALS: Refusals Ok "noRefusals", "{node} has not refused the source recently", "", "";
    REFUSED: Refusals Warning "refused", "{node} has refused the source: {detail}", "", "";
    HOST_FIREWALL: Refusals Warning "hostFirewall", "the firewall of {node} has refused this connection: {detail}",
        "allow it in the firewall of {node}, unless you have done so since", "";
    REFUSALS_UNKNOWN: Refusals NotChecked "refusalsUnknown", "{node} does not report refused connections",
        "use Tailscale 1.104 or later, and give the node debug-conn-reject in nodeAttrs", "";
    SKIPPED: Refusals NotChecked "skipped", "depends on an earlier check", "", "";
}
