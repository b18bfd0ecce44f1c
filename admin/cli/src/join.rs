//! What `join` takes, and the line that brings the next machine in.

use std::time::Duration;

use api::PEER_PORT;
use clap::Args;

use super::duration;

/// `join`.
#[derive(Args, Clone)]
pub struct JoinArgs {
    /// Comma-separated host names or addresses of existing members; the default port is 7443
    #[arg(required = true, value_delimiter = ',', value_name = "ADDRESS", value_parser = address)]
    pub addresses: Vec<String>,
    /// Join token that `hsraft init` or `hsraft member token create` printed
    #[arg(long, env = "HSRAFT_JOIN_TOKEN", hide_env_values = true)]
    pub token: String,
    /// Name of the lost member to replace; the token must have been created for that name
    #[arg(long, default_value = "", hide_default_value = true, value_name = "NAME")]
    pub replace: String,
    /// Name of this member [default: the host name]
    #[arg(long, value_name = "NAME")]
    pub name: Option<String>,
    /// Address at which other members reach this one; overrides cluster.peer_advertise_addr
    #[arg(long, value_name = "HOST:PORT", value_parser = address)]
    pub advertise: Option<String>,
    /// Data directory, for a member that does not run as the system service
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<std::path::PathBuf>,
    /// How long to keep trying to be admitted, and then to receive the cluster state
    #[arg(long, default_value = "10m", value_parser = duration::parse, value_name = "DURATION")]
    pub retry_for: Duration,
    /// Exit once the member has this role; use it when your own service then runs hsraft serve
    #[arg(long, value_name = "WHAT")]
    pub wait: Option<WaitFor>,
    /// Stop waiting for the role after this time and exit with code 20; run the command again to continue
    #[arg(long, default_value = "10m", value_parser = duration::parse, value_name = "DURATION")]
    pub wait_for: Duration,
}

/// What a join waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum WaitFor {
    /// The member is a voter.
    Voter,
    /// The member has caught up with the others.
    Learner,
}

impl std::fmt::Debug for JoinArgs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("JoinArgs")
            .field("addresses", &self.addresses)
            .field("replace", &self.replace)
            .finish_non_exhaustive()
    }
}

/// `host`, `host:port`, `[::1]:port` or a bare IPv6 address, to `host:port`.
pub fn address(text: &str) -> Result<String, String> {
    let text = text.trim();
    if let Ok(ip) = text.trim_matches(['[', ']']).parse::<std::net::IpAddr>() {
        return Ok(std::net::SocketAddr::new(ip, PEER_PORT).to_string());
    }
    let (host, port) = text.rsplit_once(':').unwrap_or((text, "7443"));
    let is_host = !host.is_empty() && !host.contains(['/', ' ', '@']) && (!host.contains(':') || host.starts_with('['));
    match port.parse::<u16>() {
        Ok(port) if is_host => Ok(format!("{host}:{port}")),
        _ => Err("expected an address such as 10.0.0.1, or host:port".into()),
    }
}

/// What is typed on the next machine.
pub fn join_command(address: &str, token: &str) -> String {
    let host = address.strip_suffix(&format!(":{PEER_PORT}")).map(|host| host.trim_matches(['[', ']']));
    format!("hsraft join {} --token {token}", host.unwrap_or(address))
}

/// Whether no other machine can dial it.
pub fn is_inner(address: &str) -> bool {
    address
        .parse::<std::net::SocketAddr>()
        .map_or(address.starts_with("localhost:"), |address| address.ip().is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_without_a_port_means_7443() {
        for (text, whole) in [
            ("10.0.0.1", "10.0.0.1:7443"),
            ("10.0.0.1:50444", "10.0.0.1:50444"),
            ("hs1.example.com", "hs1.example.com:7443"),
            ("hs1:9000", "hs1:9000"),
            ("fd00::1", "[fd00::1]:7443"),
            ("[fd00::1]", "[fd00::1]:7443"),
            ("[fd00::1]:9000", "[fd00::1]:9000"),
        ] {
            assert_eq!(address(text).as_deref(), Ok(whole));
            assert_eq!(
                address(join_command(whole, "t").split(' ').nth(2).unwrap()).as_deref(),
                Ok(whole),
                "as it is printed"
            );
        }
        for text in ["", ":7443", "https://hs.example.com", "a b", "hs1:x", "hs1:99999"] {
            assert!(address(text).is_err(), "{text}");
        }
    }
}
