//! The service that runs the member of this machine, where there is one.

use std::path::Path;

/// Where units lie, the operator's own first (systemd.unit(5)).
const UNITS: [&str; 3] = ["/etc/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system"];

/// What starts the member of this machine: for people to type.
pub fn start_command() -> &'static str {
    let has_unit = || UNITS.iter().any(|folder| Path::new(folder).join("hsraft.service").exists());
    match Path::new("/run/systemd/system").exists() && has_unit() {
        true => "systemctl start hsraft",
        false => "hsraft serve",
    }
}

/// What starts a member that was restored here. The service of a new machine has no configuration yet.
pub fn start_restored(server_url: &str) -> String {
    match start_command() {
        service if service.starts_with("systemctl") && !Path::new("/etc/hsraft/config.yaml").exists() => {
            format!("hsraft init {server_url}, with the same certificate flags as before")
        }
        other => other.to_owned(),
    }
}
