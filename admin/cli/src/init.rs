//! What `init` takes.

use std::path::PathBuf;

use clap::Args;

/// `init`.
#[derive(Args, Clone, Debug, Default)]
#[allow(rustdoc::bare_urls, reason = "the comments are the help text")]
pub struct InitArgs {
    /// URL that clients connect to, such as https://hs.example.com [default: server_url of the configuration file]
    #[arg(value_name = "URL")]
    pub url: Option<String>,
    /// Certificate chain file (PEM) for the URL's host name, used by all members [default: obtained from Let's Encrypt]
    #[arg(long, value_name = "FILE", requires = "key")]
    pub cert: Option<PathBuf>,
    /// Private key file (PEM) of the certificate
    #[arg(long, value_name = "FILE", requires = "cert")]
    pub key: Option<PathBuf>,
    /// Serve plain HTTP behind a proxy that terminates TLS, on port 8080 unless --listen is given
    #[arg(long, conflicts_with = "cert")]
    pub plain_http: bool,
    /// Address to listen on for clients, such as :8080; also applies to members that join later
    #[arg(long, value_name = "ADDRESS")]
    pub listen: Option<String>,
    /// Base domain of node names (NAME.DOMAIN) [default: tailnet. followed by the domain of the URL]
    #[arg(long, value_name = "DOMAIN")]
    pub base_domain: Option<String>,
    /// Name of this member [default: the host name]
    #[arg(long, value_name = "NAME")]
    pub name: Option<String>,
    /// Address at which other members reach this one
    #[arg(long, value_name = "HOST:PORT", value_parser = super::join::address)]
    pub advertise: Option<String>,
    /// Data directory, for a member that does not run as the system service
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
}
