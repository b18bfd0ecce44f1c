//! `relays`: hosts that run only a relay.

use std::{
    net::{IpAddr, Ipv6Addr, SocketAddr},
    path::PathBuf,
    time::Duration,
};

use api::{
    client::escape,
    problem::Problem,
    relays::{NewRelayHost, RelayHostInfo, RelayHostList},
};
use clap::{Args, Subcommand};
use serde_json::{Value, json};

use crate::{
    CommandContext, duration,
    table::{Table, moment},
};

const PATH: &str = "/api/v1/cluster/relay-hosts";
/// That of the service `hsraft-relay`.
pub const DATA_DIR: &str = "/var/lib/hsraft-relay";

#[derive(Debug, Subcommand)]
pub enum RelayCommand {
    #[command(flatten)]
    Manage(ManageCommand),
    /// Make this machine a relay host, and start the hsraft-relay service or, if there is none, run the relay in this
    /// process
    #[command(after_help = "Example:\n  hsraft cluster relays join https://hs.example.com --token hsrelay-…")]
    Join(RelayJoinArgs),
    /// Run a relay host that has joined
    #[command(after_help = "Example:\n  hsraft cluster relays serve")]
    Serve {
        /// Directory for the relay's keys
        #[arg(long, value_name = "DIR", default_value = DATA_DIR)]
        data_dir: PathBuf,
    },
}

#[derive(Debug, Subcommand)]
pub enum ManageCommand {
    /// List relay hosts
    #[command(alias = "ls", after_help = "Example:\n  hsraft cluster relays list")]
    List,
    /// Create a relay host, and print the command that makes a machine join as that host
    #[command(after_help = "Example:\n  hsraft cluster relays create shanghai")]
    Create {
        /// Name of the relay host and of its region
        name: String,
        /// How long the command is valid, at most 24h
        #[arg(long, default_value = "1h", value_parser = duration::parse, value_name = "DURATION")]
        ttl: Duration,
    },
    /// Delete a relay host; its clients move to other regions, and it stops
    #[command(alias = "del", after_help = "Example:\n  hsraft cluster relays delete shanghai")]
    Delete {
        /// Name of the relay host and of its region
        name: String,
    },
}

#[derive(Args, Clone)]
pub struct RelayJoinArgs {
    /// URL of the server or of one member
    #[arg(value_name = "URL", value_parser = web_url)]
    pub url: String,
    /// Token printed by `relays create`
    #[arg(long, env = "HSRAFT_RELAY_TOKEN", hide_env_values = true)]
    pub token: String,
    /// IP address at which clients reach this host; by default, the one from which it reaches the member
    #[arg(long, value_name = "IP")]
    pub advertise: Option<IpAddr>,
    /// TCP address for DERP
    #[arg(long, value_name = "ADDRESS", default_value = ":443", value_parser = listen_address)]
    pub listen: SocketAddr,
    /// UDP address for STUN
    #[arg(long, value_name = "ADDRESS", default_value = ":3478", value_parser = listen_address)]
    pub stun_listen: SocketAddr,
    /// Address that serves the relay's metrics, such as 127.0.0.1:9090
    #[arg(long, value_name = "ADDRESS", value_parser = listen_address)]
    pub metrics_listen: Option<SocketAddr>,
    /// Directory for the relay's keys
    #[arg(long, value_name = "DIR", default_value = DATA_DIR)]
    pub data_dir: PathBuf,
}

impl std::fmt::Debug for RelayJoinArgs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RelayJoinArgs").field("url", &self.url).finish_non_exhaustive()
    }
}

fn web_url(text: &str) -> Result<String, &'static str> {
    let url = url::Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    url.map(|url| url.origin().ascii_serialization()).ok_or("expected a URL such as https://hs.example.com")
}

fn listen_address(text: &str) -> Result<SocketAddr, &'static str> {
    let everywhere = text.trim_start_matches(':').parse().map(|port: u16| (Ipv6Addr::UNSPECIFIED, port).into());
    everywhere.or(text.parse()).map_err(|_| "expected :PORT or IP:PORT")
}

pub async fn run(command: ManageCommand, ctx: &CommandContext) -> Result<(), Problem> {
    match command {
        ManageCommand::List => {
            let hosts = ctx.client.get::<RelayHostList>(PATH).await?.relay_hosts;
            ctx.output.show_native(&hosts, || table(&hosts))
        }
        ManageCommand::Create { name, ttl } => {
            let new: NewRelayHost = ctx.client.post(PATH, json!({ "name": name, "ttlSecs": ttl.as_secs() })).await?;
            ctx.output.warn(&new.warnings);
            ctx.output.hint("Open TCP port 443 and UDP port 3478 on the relay host, and run there as root:");
            ctx.output
                .show_native(&new, || format!("hsraft cluster relays join {} --token {}\n", new.server_url, new.token))
        }
        ManageCommand::Delete { name } => {
            ctx.client.delete::<Value>(&format!("{PATH}/{}", escape(&name))).await?;
            ctx.output.done("Relay host deleted")
        }
    }
}

pub fn table(hosts: &[RelayHostInfo]) -> String {
    let mut table = Table::new(["Relay host", "Region", "State", "Address", "Nodes", "Version", "Certificate expires"]);
    for RelayHostInfo { name, region_id, state, address, version, nodes, certificate_expires_at } in
        hosts.iter().cloned()
    {
        table.row([
            name,
            region_id.to_string(),
            state,
            address,
            nodes.to_string(),
            version,
            moment(certificate_expires_at).unwrap_or_default(),
        ]);
    }
    table.render()
}
