//! The types of Tailscale's protocol: keys, and the messages between clients and a control server.
//!
//! Only types, without behaviour of this server. Used by netmaps, server, DERP server and simulated clients.
//! Numbers and field names come from `tailcfg/tailcfg.go` and `types/key` of the client.
//!
//! | module | content |
//! |---|---|
//! | [`keys`] [`time`] [`text`] [`blob`] | keys, timestamps, strings without escapes, bytes |
//! | [`lenient`] | parses messages of clients: [`from_client_json`] |
//! | [`map_request`] [`register`] [`hostinfo`] [`requests`] [`lock`] | requests of clients, and short answers |
//! | [`node`] [`derp_map`] [`dns`] [`filter`] [`ssh`] [`signals`] | the fields of a map |
//! | [`peer_hostinfo`] | what peers get of a node's report |
//! | [`early`] | the first bytes of a Noise connection |
//!
//! Output follows the stricter of two readers. Go's is lenient; the Rust client accepts no `null`, no missing field and
//! no escaped string. The types here ensure what concerns a single value; `netmap::frame_rules` checks whole frames.

mod blob;
mod derp_map;
mod dns;
mod early;
mod filter;
mod hostinfo;
mod hostinfo_limits;
mod hostinfo_roles;
mod keys;
mod lenient;
mod lock;
mod map_request;
mod node;
mod peer_hostinfo;
mod register;
mod requests;
mod signals;
mod ssh;
mod text;
mod time;

pub use blob::Blob;
pub use derp_map::{DerpHomeParams, DerpMap, DerpNode, DerpRegion};
pub use dns::{DnsConfig, DnsRecord, DnsResolver};
pub use early::{EARLY_PAYLOAD_MAGIC, EarlyNoise};
pub use filter::{ApplicationRule, CapGrant, FilterRule, NetPortRange, NetworkRule, PortRange};
pub use hostinfo::{Hostinfo, device_model};
pub use hostinfo_limits::{
    HOSTINFO_BYTES_MAX, Omission, ROUTES_MAX, TAGS_MAX, TEXT_BYTES_MAX, only_omits_slightly_more,
};
pub use hostinfo_roles::{allows_update, is_app_connector, peer_api_port, peer_api_ports, services_hash};
pub use keys::{ChallengeKey, DiscoKey, KeyError, MachineKey, NlKey, NodeKey};
pub use lenient::{ClientMessage, DecodeError, FieldKind, MESSAGE_BYTES_MAX, MessageFields, from_client_json};
pub use lock::LockRequest;
pub use map_request::{ENDPOINTS_MAX, MapRequest, MapRequestKind, ReportedEndpoint};
pub use node::{CapMap, Node, PeerChange, UserProfile};
pub use peer_hostinfo::{HOST_KEYS_MAX, hostinfo_for_peers};
pub use register::{Login, OverTlsPublicKeyResponse, RegisterAuth, RegisterRequest, RegisterResponse, User};
pub use requests::{
    AuditLogRequest, DerpAdmitClientRequest, DerpAdmitClientResponse, HealthChangeRequest, QueryFeatureRequest,
    QueryFeatureResponse, SetDeviceAttributesRequest, SetDnsRequest, TokenRequest, TokenResponse,
};
pub use signals::{
    ClientVersion, ControlDialPlan, ControlIpCandidate, Debug, DisplayMessage, KEEP_ALIVE, PingRequest,
    READS_DISPLAY_MESSAGES, Severity,
};
pub use ssh::{SshAction, SshPolicy, SshPrincipal, SshRecordingFailure, SshRule};
pub use text::{is_control, is_plain, strip_escaped};
pub use time::Time;
