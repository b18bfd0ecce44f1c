//! Renders netmaps: what one node is told about the tailnet.
//!
//! A map is a function of an [`Atlas`] and a viewer ([`full_map`]); a delta is a function of two atlases ([`delta()`]).
//! This crate knows no sessions, sockets or clocks. Start reading at `atlas.rs`, then `fields.rs` and `delta.rs`.
//!
//! | module | content |
//! |---|---|
//! | [`atlas`] | [`Atlas`]: one state, prepared for rendering; `redraw` reuses what did not change |
//! | [`map`] | [`full_map`]: the complete map of a node |
//! | [`mod@delta`] | [`delta()`]: what changed between two atlases, computed once per class of viewers |
//! | [`fields`] | the table of the fields of a map, from which both are written |
//! | [`field_inputs`] | what those fields are computed from |
//! | [`node_info`] | the table of the facts about a node, each with its inputs |
//! | [`node`] [`self_node`] | a node as its peers see it, and as it sees itself |
//! | [`policy_in_force`] | the compiled policy |
//! | [`node_routes`] | what of a node depends on the viewer |
//! | [`simple_fields`] [`filter`] [`ssh`] [`dns`] [`derp`] [`derp_variants`] [`dial_plan`] [`profiles`] | the other fields of a map |
//! | [`source_pieces`] | long lists of sources in pieces, so that a delta has only those that changed |
//! | [`viewer_dns`] | the DNS configuration of one node: NextDNS profiles, aliases of its peers |
//! | [`services`] [`service_hosts`] | names and capabilities of services; the routes to them through their hosts |
//! | [`host_groups`] [`host_changes`] | those hosts in full maps and in deltas, shared between viewers |
//! | [`connectors`] | split DNS through app connectors |
//! | [`client_messages`] [`feature_messages`] | health messages for users of clients |
//! | [`preview`] | the effect of a policy, without a server |
//! | [`capability`] | what older clients understand |
//! | [`frame`] | [`MapFrame`]: a frame in parts, some of which many clients share |
//! | [`peer_changes`] | the nodes that differ between two atlases |
//! | [`peer_delta`] | what classes are told about them, shared between classes that see the same |
//! | [`peer_ranges`] | the peers of full maps, cached by ranges of ids |
//! | [`wire`] | serialises frames |
//! | [`frame_rules`] | rules that every frame must follow; for tests |
//! | [`client_map`] | the netmap of a client; for tests and simulated clients |

mod atlas;
pub mod capability;
pub mod client_map;
mod client_messages;
mod connectors;
mod delta;
mod derp;
mod derp_variants;
mod dial_plan;
mod dns;
mod feature_messages;
mod field_inputs;
mod fields;
mod filter;
mod frame;
pub mod frame_rules;
mod host_changes;
mod host_groups;
mod map;
mod node;
mod node_info;
mod node_routes;
mod peer_changes;
mod peer_delta;
mod peer_ranges;
mod policy_in_force;
pub mod preview;
mod profiles;
mod self_node;
mod service_hosts;
mod services;
mod simple_fields;
mod source_pieces;
mod ssh;
mod viewer_dns;
pub mod wire;

pub use atlas::Atlas;
pub use client_map::ClientMap;
pub use delta::{Delta, deleted_node_frame, delta, may_concern, may_revoke, unknown_node_map};
pub use derp::relay_partners;
pub use dial_plan::DialPlans;
pub use frame::{Effort, FramePart, MapFrame, SharedChunk};
pub use map::{full_map, full_map_frame};
pub use profiles::{TAGGED_DEVICES, profile};
pub use ssh::accepted as ssh_accepted;
pub use wire::FrameTime;
