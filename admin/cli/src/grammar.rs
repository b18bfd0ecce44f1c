//! The subcommands, by noun.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::{
    InitArgs, JoinArgs, api_keys, audit, backup, certificates, clock, cluster, debug, diagnose, dns, drill,
    federated_identities, history, lab_command, lock, nodes, oauth_clients, policy, pre_auth_keys, program, relays,
    routes, services, settings, shell, ssh, upgrade, users, verify, webhooks,
};

/// The top-level subcommands.
#[derive(Debug, Subcommand)]
pub enum CliCommand {
    /// Create a cluster with this machine as its first member, and print the join command for the next member
    #[command(
        after_help = "Examples:\n  hsraft init https://hs.example.com\n  hsraft init https://hs.example.com --cert fullchain.pem --key privkey.pem\n  hsraft init http://203.0.113.1:8080\n  hsraft init https://hs.example.com --plain-http   # behind a proxy that terminates TLS"
    )]
    Init(InitArgs),
    /// Join this machine to a cluster, and start the hsraft service or, if there is none, run the member in this
    /// process
    #[command(
        after_help = "Examples:\n  hsraft join 10.0.0.1 --token hsr1.…\n  hsraft join 10.0.0.1 --token hsr1.… --config config.yaml   # runs the member in this process"
    )]
    Join(JoinArgs),
    /// Run a member; if the data directory is empty, this creates a new cluster
    #[command(after_help = "Example:\n  hsraft serve --config /etc/hsraft/config.yaml")]
    Serve(ServeArgs),
    /// Migrate from Headscale, or back to it
    #[command(subcommand)]
    Migrate(MigrateCommand),
    /// Run a test cluster on this machine
    #[command(subcommand)]
    Lab(lab_command::LabCommand),

    /// Manage users, who own nodes
    #[command(subcommand, alias = "user", aliases = ["namespaces", "namespace", "ns"])]
    Users(users::UserCommand),
    /// Manage nodes, the machines of the tailnet
    #[command(subcommand, alias = "node", aliases = ["machines", "machine"])]
    Nodes(NodesCommand),
    /// Manage pre-auth keys, which register nodes without a login
    #[command(subcommand, name = "preauthkeys", aliases = ["preauthkey", "authkey", "pre"])]
    PreAuthKeys(pre_auth_keys::PreAuthKeyCommand),
    /// Approve or reject pending logins and SSH connections
    #[command(subcommand)]
    Auth(AuthCommand),
    /// Manage the access control policy
    #[command(subcommand)]
    Policy(policy::PolicyCommand),
    /// Show and change nameservers, MagicDNS and extra records
    #[command(subcommand)]
    Dns(dns::DnsCommand),
    /// Manage services, which have their own name and are served by any healthy host
    #[command(subcommand, aliases = ["service", "svc"])]
    Services(services::ServiceCommand),
    /// Manage API keys, which authenticate API clients
    #[command(subcommand, name = "apikeys", aliases = ["apikey", "api"])]
    ApiKeys(api_keys::ApiKeyCommand),
    /// Manage OAuth clients, which obtain tokens for the Tailscale API
    #[command(subcommand, name = "oauth-clients", aliases = ["oauth-client", "oauthclients", "oauthclient", "oauth"])]
    OauthClients(OauthCommand),

    /// Show cluster health; exit codes: 0 healthy, 1 degraded, 3 no quorum, 12 unreachable
    #[command(after_help = "Example:\n  hsraft status -o json | jq .verdict")]
    Status,
    /// List, admit, drain, restart and remove members
    #[command(subcommand)]
    Member(MemberCommand),
    /// Manage upgrades, certificates, relays and webhooks; read the history and the audit log; recover
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Show, change, reload and roll back the cluster-wide settings
    #[command(subcommand, alias = "setting")]
    Settings(settings::SettingsCommand),
    /// Save, list, verify and restore backups
    #[command(subcommand, alias = "backups")]
    Backup(backup::BackupCommand),
    /// Manage the keys that encrypt the cluster's secrets
    #[command(subcommand)]
    Key(KeyCommand),
    /// Explain an error code such as HSR-2001; lists all codes if none is given
    #[command(after_help = "Example:\n  hsraft explain HSR-2001")]
    Explain(ExplainArgs),

    /// Check the configuration file and print its errors
    #[command(after_help = "Example:\n  hsraft configtest --config /etc/hsraft/config.yaml")]
    Configtest(ConfigtestArgs),
    /// Create test nodes and support bundles
    #[command(subcommand)]
    Debug(debug::DebugCommand),
    /// Check whether the member can serve requests; exits with code 1 if not
    #[command(after_help = "Example:\n  hsraft health && echo fine")]
    Health,
    /// Show the version of this binary
    #[command(after_help = "Example:\n  hsraft version -o json")]
    Version,
    /// Generate a key for a configuration file, or man pages
    #[command(subcommand, alias = "gen")]
    Generate(shell::GenerateCommand),
    /// Generate shell completions
    #[command(after_help = "Example:\n  hsraft completion bash > /etc/bash_completion.d/hsraft")]
    Completion(shell::Completion),
    /// Run an OpenID Connect provider for tests; it accepts every login
    #[command(
        name = "mockoidc",
        after_help = "Example:\n  MOCKOIDC_CLIENT_ID=hsraft MOCKOIDC_CLIENT_SECRET=secret MOCKOIDC_ADDR=127.0.0.1 MOCKOIDC_PORT=10000 \\\n    MOCKOIDC_USERS='[{\"Subject\":\"1\",\"Email\":\"ann@example.com\",\"EmailVerified\":true,\"PreferredUsername\":\"ann\"}]' hsraft mockoidc"
    )]
    MockOidc,
    /// Manage routes with the syntax of Headscale before 0.26; use nodes list-routes and nodes approve-routes instead
    #[command(subcommand, hide = true, alias = "route")]
    Routes(routes::RouteCommand),
}

/// `nodes`.
#[derive(Debug, Subcommand)]
pub enum NodesCommand {
    #[command(flatten)]
    Manage(nodes::NodeCommand),
    /// Find out why a connection fails, by asking the nodes; exits with code 1 if a check fails
    #[command(
        after_help = "Examples:\n  hsraft nodes diagnose laptop web1:443\n  hsraft nodes diagnose laptop 10.1.2.3:22 --proto tcp"
    )]
    Diagnose(diagnose::DiagnoseArgs),
    /// Allow and inspect tailnet lock, with which nodes accept only signed peers
    #[command(subcommand)]
    Lock(lock::LockCommand),
}

/// `auth`.
#[derive(Debug, Subcommand)]
pub enum AuthCommand {
    #[command(flatten)]
    Logins(nodes::AuthCommand),
    /// Approve or reject SSH connections that require a check
    #[command(subcommand)]
    Ssh(ssh::SshCommand),
}

/// `oauth-clients`.
#[derive(Debug, Subcommand)]
pub enum OauthCommand {
    #[command(flatten)]
    Clients(oauth_clients::OauthClientCommand),
    /// Manage federated identities, with which CI jobs and pods join without a secret
    #[command(subcommand)]
    Federated(federated_identities::FederatedIdentityCommand),
}

/// `member`.
#[derive(Debug, Subcommand)]
pub enum MemberCommand {
    /// List the members of the cluster
    #[command(alias = "ls", after_help = "Example:\n  hsraft member list --watch")]
    List(cluster::MembersArgs),
    /// Check the disk, network, DNS, certificates, clocks and backups of this machine; exits with code 16 if a check
    /// fails
    #[command(
        after_help = "Example:\n  hsraft member check\n  hsraft member check perf,net --members 10.0.0.1:7443 -o json"
    )]
    Check(program::CheckArgs),
    /// Manage join tokens, which admit new members
    #[command(subcommand)]
    Token(cluster::TokenCommand),
    /// Drain a member before maintenance: it gives up leadership, moves its clients, and reports itself as not ready
    #[command(after_help = "Example:\n  hsraft member drain hs2")]
    Drain(cluster::DrainArgs),
    /// Return a drained member to service
    #[command(after_help = "Example:\n  hsraft member undrain hs2")]
    Undrain(cluster::DrainArgs),
    /// Restart the local member once all other members are healthy; concurrent restarts take turns
    #[command(
        after_help = "Examples:\n  hsraft member restart\n  hsraft member restart --command 'docker restart hsraft'\nExits with code 20 if the other members do not become healthy in time; you can then run it again."
    )]
    Restart(program::RestartArgs),
    /// Transfer leadership to another member
    #[command(after_help = "Example:\n  hsraft member transfer-leader --to hs2")]
    TransferLeader(cluster::TransferArgs),
    /// Remove a member from the cluster: drain it, transfer its leadership, delete it from the member list
    #[command(
        after_help = "Examples:\n  hsraft member leave --drain-timeout 1m\n  hsraft member leave --wipe --config /etc/hsraft/config.yaml"
    )]
    Leave(program::LeaveArgs),
    #[command(flatten)]
    Change(cluster::MembershipCommand),
    /// Inspect the data directory of this machine, or set its data aside
    #[command(subcommand)]
    Data(program::DataCommand),
}

/// `cluster`.
#[derive(Debug, Subcommand)]
pub enum ClusterCommand {
    /// Show past findings, leaders, restarts and outages of tagged nodes
    #[command(
        after_help = "Example:\n  hsraft cluster history --since 12h\n  hsraft cluster history --subject hs2 --severity degraded"
    )]
    History(history::HistoryArgs),
    /// Read the audit log: who changed what, when and from where
    #[command(subcommand)]
    Audit(audit::AuditCommand),
    /// Manage webhooks, which report changes to a URL
    #[command(subcommand, alias = "webhook")]
    Webhooks(webhooks::WebhookCommand),
    /// Upgrade the cluster: check a new version, show progress, finalize
    #[command(subcommand)]
    Upgrade(upgrade::UpgradeCommand),
    /// Manage member and server certificates
    #[command(subcommand, alias = "certs")]
    Cert(certificates::CertCommand),
    /// Manage relay hosts, which run only DERP and STUN
    #[command(subcommand, alias = "relay")]
    Relays(relays::RelayCommand),
    /// List the server URLs in use, and the nodes that do not use the current one
    #[command(after_help = "Example:\n  hsraft cluster urls")]
    Urls,
    /// Compare the states of all members, or verify the checksums on a disk; exits with code 40 on a mismatch
    #[command(
        after_help = "Examples:\n  hsraft cluster verify\n  hsraft cluster verify --deep\n  hsraft cluster verify --deep --data-dir /var/lib/hsraft   # of a stopped member"
    )]
    Verify(verify::VerifyArgs),
    /// Run failure drills: inject a fault under load and measure the recovery
    #[command(subcommand, alias = "drills")]
    Drill(drill::DrillCommand),
    /// Inspect cluster time, and set it back after a wrong clock has moved it ahead
    #[command(subcommand)]
    Clock(clock::ClockCommand),
    /// Recover when a majority of the members is lost, or all end at one log entry
    #[command(
        after_help = "Example:\n  hsraft cluster recover plan --survivor /var/lib/hsraft\n  hsraft cluster recover --force-new-cluster --data-dir /var/lib/hsraft --expect-last-log 184223 --acknowledge-data-loss"
    )]
    Recover(backup::RecoverArgs),
}

/// `key`.
#[derive(Debug, Subcommand)]
pub enum KeyCommand {
    #[command(flatten)]
    Data(certificates::DataKeyCommand),
    /// Manage the recovery key, which decrypts backups
    #[command(subcommand)]
    Recovery(backup::RecoveryKeyCommand),
}

/// `migrate`.
#[derive(Debug, Subcommand)]
pub enum MigrateCommand {
    /// Migrate the Headscale server on this machine to a new cluster: keys, files, database and service
    #[command(
        after_help = "Examples:\n  hsraft migrate from-headscale --dry-run\n  hsraft migrate from-headscale /etc/headscale/config.yaml"
    )]
    FromHeadscale(program::FromHeadscaleArgs),
    /// Import the database of a Headscale server
    #[command(
        after_help = "Examples:\n  hsraft migrate import --from headscale --db /var/lib/headscale/db.sqlite --dry-run\n  hsraft migrate import --from headscale --db postgres://headscale:secret@localhost:5432/headscale --dry-run"
    )]
    Import(program::ImportArgs),
    /// Export a database that a Headscale server can open
    #[command(after_help = "Example:\n  hsraft migrate export --to headscale --db headscale.sqlite")]
    Export(program::ExportArgs),
    /// Convert a configuration file from Headscale 0.22 to 0.28 to the current keys; keeps comments and lists the
    /// changes
    #[command(after_help = "Example:\n  hsraft migrate config /etc/headscale/config.yaml > /etc/hsraft/config.yaml")]
    Config {
        /// Configuration file to convert
        file: PathBuf,
    },
}

/// `serve`.
#[derive(Args, Clone, Debug, Default)]
pub struct ServeArgs {
    /// Check the configuration and exit; for upgrade scripts written for other servers
    #[arg(long, hide = true)]
    pub migrate_only: bool,
}

/// `explain`.
#[derive(Args, Clone, Debug)]
pub struct ExplainArgs {
    /// Error code: HSR-nnnn, or only the number
    pub code: Option<String>,
}

/// `configtest`.
#[derive(Args, Clone, Debug, Default)]
pub struct ConfigtestArgs {
    /// Check for a member that will join a cluster; settings needed only to create a cluster cause warnings, not errors
    #[arg(long)]
    pub joining: bool,
}
