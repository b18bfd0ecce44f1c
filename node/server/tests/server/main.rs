//! Members in this process, and clients that speak the real protocols to them.
//!
//! One executable for all: each would be made of the whole server again, which costs minutes.

mod common;
#[path = "../../../../raft/tests/common/held_port.rs"]
mod held_port;

mod asked_to_log_in;
mod behind_proxy;
mod clock_reset;
mod config_verdict;
mod consoles;
mod derp_map;
mod extra_records;
mod failover;
mod grpc;
mod limits;
mod old_keys;
mod one_member;
mod policy_file;
mod relay;
mod relay_host;
mod services;
mod settings_file;
mod setup_pages;
mod shutdown;
mod sign_in;
mod small_questions;
mod ssh_check;
mod two_members;
mod unread_maps;
mod webhooks;
