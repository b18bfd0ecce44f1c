use std::{
    collections::{BTreeMap, BTreeSet},
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::Arc,
};

use ipnet::IpNet;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tailcfg::{Blob, DiscoKey, MachineKey, NlKey, NodeKey};
use tailnet_lock::{NodeSignature, UpdateHash};

use super::{
    attribute::CustomAttribute,
    ids::{MemberId, NodeId, PreAuthKeyId, SessionId, UserId},
    placement::Affinity,
    role::Origin,
    service::OfferedServices,
    time::Timestamp,
};

/// A node of the tailnet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "StoredNode")]
pub struct Node {
    pub id: NodeId,
    #[schemars(with = "String")]
    pub machine_key: MachineKey,
    #[schemars(with = "String")]
    pub node_key: NodeKey,
    /// Zero until the client has sent it.
    #[schemars(with = "String")]
    pub disco_key: DiscoKey,
    #[schemars(with = "String")]
    pub nl_key: NlKey,
    /// The tailnet address; absent if the tailnet has no prefix of that family.
    pub ipv4: Option<Ipv4Addr>,
    pub ipv6: Option<Ipv6Addr>,
    /// The host name that the client reports (`Hostinfo.Hostname`).
    pub hostname: String,
    /// Unique DNS label, without the base domain.
    pub given_name: String,
    /// Whether an administrator has set `given_name` (then a new host name does not change it).
    pub renamed: bool,
    /// The owner. A tagged node keeps the user who registered it, but is owned by its tags.
    pub user: Option<UserId>,
    /// `tag:name`, sorted. A tagged node belongs to its tags, not to a user.
    pub tags: BTreeSet<String>,
    pub register_method: RegisterMethod,
    pub pre_auth_key: Option<PreAuthKeyId>,
    pub ephemeral: bool,
    pub created_at: Timestamp,
    /// When the node key expires. Absent means never.
    pub expiry: Option<Timestamp>,
    /// An administrator has disabled key expiry, also for later logins by the same owner.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub expiry_disabled: bool,
    pub hostinfo: Hostinfo,
    pub endpoints: Vec<Endpoint>,
    /// The id of the home DERP region (`NetInfo.PreferredDERP`), or 0 if there is none yet.
    pub home_derp: u32,
    /// The client's capability version (`MapRequest.Version`).
    pub capability_version: u16,
    /// Routes an administrator or the policy approved (exit routes included).
    pub approved_routes: BTreeSet<IpNet>,
    /// Whether the node is awaiting approval. Until then, it has no peers and serves no routes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub unapproved: bool,
    /// Whether the node belongs to a suspended user. The state machine keeps this up to date.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub suspended: bool,
    /// The tags that the node has because its user owns them. An administrator or a key assigned the others.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub claimed_tags: BTreeSet<String>,
    /// Routes that an administrator withdrew although the policy approves them. They stay withdrawn.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub withdrawn_routes: BTreeSet<IpNet>,
    /// Problems that the client reports about its machine, such as `warn-ip-forwarding-off`
    /// (`MapRequest.DebugFlags`).
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub debug_flags: BTreeSet<String>,
    /// The health warnings that the client last reported, each with a short name and a message.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub health: BTreeMap<String, String>,
    /// An administrator's note. It is not sent to clients or shown to the node's owner.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub note: String,
    /// The services that the node offers to host. It is empty while `Hostinfo.ServicesHash` is.
    #[serde(skip_serializing_if = "OfferedServices::is_empty")]
    pub offered: OfferedServices,
    /// Custom posture attributes, by name with `custom:`. They are removed when the node gets another owner.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub attributes: BTreeMap<String, CustomAttribute>,
    /// Recorded from feature level 8 on.
    #[serde(skip_serializing_if = "Origin::is_empty")]
    pub origin: Origin,
    /// The approved routes that no administrator has approved, each with the version of the policy that did.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(with = "BTreeMap<String, u64>")]
    pub auto_approved: BTreeMap<IpNet, u64>,
    /// The URL of this server that the client uses. Empty if it has not connected to a known one at feature level 8.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub login_url: String,
    /// The signature of the node key, in base64; only with tailnet lock. Its signer may no longer be trusted.
    #[serde(skip_serializing_if = "Blob::is_empty")]
    #[schemars(with = "String")]
    pub key_signature: Blob,
    /// Whether tailnet lock is enabled, and no trusted key has signed the node. The state machine keeps this up to date.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub locked_out: bool,
    /// The last update of tailnet lock that the client reports; absent if it enforces no lock.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub lock_head: Option<UpdateHash>,
}

impl Node {
    /// Whether it runs Tailscale's Rust library instead of `tailscaled`.
    pub fn is_rust_client(&self) -> bool {
        self.hostinfo.raw.contains(r#""App":"tailscale-rs"#)
    }

    /// Whether its client can use a relay with a self-signed certificate. An imported node has no version yet.
    pub fn accepts_pins(&self) -> bool {
        !(1..super::CertificatePin::CAPABILITY_VERSION_MIN).contains(&self.capability_version) && !self.is_rust_client()
    }

    /// Whether the node has tags.
    pub fn is_tagged(&self) -> bool {
        !self.tags.is_empty()
    }

    /// Whether it has no peers and serves no routes: it waits for approval, or its user is suspended.
    pub fn is_excluded(&self) -> bool {
        self.unapproved || self.suspended
    }

    /// Whether it can be a router, host or connector. A locked-out node stays in the maps, but its peers ignore it.
    pub fn may_serve(&self) -> bool {
        !self.is_excluded() && !self.locked_out
    }

    pub fn signature(&self) -> Option<NodeSignature> {
        NodeSignature::decode(&self.key_signature).ok()
    }

    /// What signs it for tailnet lock. With the second key, the signature outlasts renewals of the node key.
    pub fn sign_command(&self) -> String {
        match self.nl_key.is_zero() {
            true => format!("tailscale lock sign {}", self.node_key),
            false => format!("tailscale lock sign {} {}", self.node_key, self.nl_key.for_people()),
        }
    }

    /// Whether the node has passed to another owner: another user, from a user to tags or back, or to tags of which it
    /// had none. What was granted to the machine in the old owner's hands ends then.
    pub(crate) fn has_other_owner_than(&self, old: &Node) -> bool {
        let has_other_user = self.user.is_some() && self.user != old.user;
        has_other_user || ((self.is_tagged() || old.is_tagged()) && self.tags.is_disjoint(&old.tags))
    }

    pub(crate) fn withdraw_routes(&mut self, routes: &BTreeSet<IpNet>) {
        self.approved_routes.retain(|route| !routes.contains(route));
        self.auto_approved.retain(|route, _| !routes.contains(route));
    }

    /// Whether the node key has expired at `now`.
    pub fn is_expired(&self, now: Timestamp) -> bool {
        self.expiry.is_some_and(|expiry| expiry <= now)
    }

    /// Routes that are advertised and approved; none unless it [may serve](Node::may_serve).
    pub fn enabled_routes(&self) -> impl Iterator<Item = IpNet> + '_ {
        let approved = |route: &IpNet| self.may_serve() && self.approved_routes.contains(route);
        self.hostinfo.routable_ips.iter().copied().filter(approved)
    }
}

/// How a node was registered (Headscale's `register_method`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "NodeRegisterMethod")]
pub enum RegisterMethod {
    #[default]
    Cli,
    AuthKey,
    Oidc,
}

/// The client's description of itself: its JSON unchanged, and the fields that the server reads.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "StoredHostinfo")]
pub struct Hostinfo {
    /// The JSON object in the format of `tailcfg.Hostinfo`, without `NetInfo`; at most 64 KiB. Empty at first.
    pub raw: Arc<str>,
    /// The advertised routes (`RoutableIPs`), sorted and without host bits.
    pub routable_ips: BTreeSet<IpNet>,
    /// The tags that the client requests (`RequestTags`).
    pub request_tags: BTreeSet<String>,
    pub os: String,
    pub ipn_version: String,
    /// Whether `sshHostKeys` is not empty.
    pub ssh_server: bool,
}

impl Hostinfo {
    /// `ServicesHash`, which changes with the services that the node offers; empty if there are none.
    pub fn services_hash(&self) -> String {
        tailcfg::services_hash(&self.raw)
    }

    /// Whether the client runs with `--advertise-connector`.
    pub fn is_app_connector(&self) -> bool {
        tailcfg::is_app_connector(&self.raw)
    }

    /// Whether the client runs with `--auto-update`.
    pub fn allows_update(&self) -> bool {
        tailcfg::allows_update(&self.raw)
    }

    /// The port of the peer API, at which an app connector answers DNS queries.
    pub fn peer_api_port(&self) -> Option<u16> {
        tailcfg::peer_api_port(&self.raw)
    }
}

/// An address at which peers can reach the node directly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "StoredEndpoint")]
pub struct Endpoint {
    pub addr: SocketAddr,
    /// `tailcfg.EndpointType`: 0 unknown, 1 local, 2 STUN, 3 portmap, 4 STUN with local port, 5 explicit.
    pub kind: u8,
}

/// Whether a node is connected, and to which member. A separate table, because it changes more often than the node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Presence {
    /// The newest stream; absent when none is open.
    pub session: Option<Session>,
    /// What peers see. Stays true during the grace period after the last stream has ended.
    pub online: bool,
    /// When `online` becomes false if no stream is opened.
    pub offline_at: Option<Timestamp>,
    /// Updated at the start and the end of streams.
    pub last_seen: Option<Timestamp>,
    /// A probed node that fails its probes, or has not replaced its stream in time. A new stream clears it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub unresponsive: bool,
    /// Present while the node is online, from feature level 7 on. Read it with `State::affinity`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub affinity: Option<Affinity>,
    /// When `online` became true; present with `affinity`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub online_at: Option<Timestamp>,
}

impl Presence {
    /// A Go client gives up a silent map stream after this time (`controlclient/direct.go`, `watchdogTimeout`).
    pub const CLIENT_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(120);
}

/// One open map stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Session {
    pub member: MemberId,
    pub id: SessionId,
}
