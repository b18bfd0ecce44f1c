//! Local test clusters: several members on this machine with one command, for tests and drills.
//!
//! Every member is a process with its own folder. This module writes their configuration files, starts them, lets them
//! join, and records that in `lab.json`, so that a second `up` continues.

pub mod balancer;
pub mod layout;
pub mod memory;
pub mod process;
pub mod status;
pub mod up;

use std::time::Duration;

use api::{
    client::{Client, Target},
    problem::Problem,
};
use state_machine::codes;

use layout::MemberLayout;

/// A client for one member.
pub fn client(place: &MemberLayout) -> Client {
    Client::new(Target::Socket(place.socket.clone()), Duration::from_secs(15))
}

/// The lab cluster of a folder, or an error that names the command to create one.
pub fn open(dir: &std::path::Path) -> Result<(layout::Layout, memory::LabState), Problem> {
    let dir = layout::absolute(dir)?;
    match memory::LabState::load(&dir)? {
        Some(memory) => Ok((layout::Layout { dir, base_port: memory.base_port }, memory)),
        None => Err(Problem::of(
            &codes::LAB_ABSENT,
            format!(
                "there is no lab cluster in {}; start one with: hsraft lab up --dir {}",
                dir.display(),
                dir.display()
            ),
        )),
    }
}

/// The place of a member by name.
pub fn place(layout: &layout::Layout, memory: &memory::LabState, name: &str) -> Result<MemberLayout, Problem> {
    match memory.members.iter().position(|member| member.name == name) {
        Some(index) => Ok(layout.place(index)),
        None => {
            let names: Vec<&str> = memory.members.iter().map(|member| member.name.as_str()).collect();
            Err(Problem::of(
                &codes::LAB_MEMBER,
                format!("this lab cluster has no member {name:?}; its members are {}", names.join(", ")),
            ))
        }
    }
}
