//! Services: names with addresses of their own, served by tagged nodes.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// A service.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct PolicyService {
    /// `svc:web`.
    pub name: String,
    pub tags: Vec<String>,
    pub ipv4: Option<Ipv4Addr>,
    pub ipv6: Option<Ipv6Addr>,
}

impl PolicyService {
    /// The addresses in the tailnet, IPv4 first.
    pub fn addresses(&self) -> impl Iterator<Item = IpAddr> + '_ {
        self.ipv4.map(IpAddr::V4).into_iter().chain(self.ipv6.map(IpAddr::V6))
    }
}

/// Why a text is not the name of a service: `svc:` and a DNS label (`tailcfg.ServiceName`). Clients also take capital
/// letters, but then compare the name in a request with it exactly, so only lower case works everywhere.
pub fn check_service_name(name: &str) -> Result<(), String> {
    let label = name.strip_prefix("svc:").ok_or("service names must start with 'svc:'")?;
    let is_allowed = |character: char| character.is_ascii_lowercase() || character.is_ascii_digit() || character == '-';
    let problem = match label {
        "" => "service names must not be empty",
        _ if !label.chars().all(is_allowed) => "service names consist of lowercase letters, digits and hyphens",
        _ if label.starts_with('-') || label.ends_with('-') => "service names must not start or end with a hyphen",
        _ if label.len() > 63 => "service names have at most 63 characters after 'svc:'",
        _ => return Ok(()),
    };
    Err(problem.to_owned())
}
