//! The arguments of `init`.

use clap::Args;
use pointsman_core::config::Address;
use std::{net::SocketAddr, path::PathBuf};

const CLUSTERS: &str = "Logins at the clusters";
const CLIENTS: &str = "Clients";
const FLEET: &str = "Fleet";

/// Ask two clusters, and write a configuration with replication between them
///
/// It finds the brokers of both, writes the file, and prints what `check --live` says about it. Each secret goes into a file of its own beside
/// it, which only you can read. It overwrites nothing, and changes nothing on the clusters.
///
/// Exit codes: 0 written, 1 nothing was written, 2 wrong usage, 3 written, but the check has found faults.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pointsman init kafka-a0:9092 kafka-b0:9092
  pointsman init kafka-a0:9093 kafka-b0:9093 --properties client.properties
  pointsman init kafka-a0:9092 kafka-b0:9092 --advertise kafka.example.com --etcd etcd-1:2379")]
pub(crate) struct InitArgs {
    /// The cluster that has the topics, as HOST:PORT, or several with commas
    #[arg(value_parser = servers)]
    pub(crate) primary: Servers,
    /// The standby, in the same form
    #[arg(value_parser = servers)]
    pub(crate) secondary: Servers,
    /// The file to write
    #[arg(short, long, value_name = "FILE", default_value = "pointsman.yaml")]
    pub(crate) output: PathBuf,
    /// The name of the virtual cluster
    #[arg(long, default_value = "main")]
    pub(crate) name: String,
    /// The address of the admin API, on loopback
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:9901")]
    pub(crate) admin_listen: SocketAddr,
    /// Acknowledge a write only when the standby has it
    #[arg(long)]
    pub(crate) synchronous: bool,

    /// A client.properties of Java or librdkafka with TLS and the login, for both clusters
    #[arg(long, alias = "command-config", value_name = "FILE", help_heading = CLUSTERS)]
    pub(crate) properties: Option<PathBuf>,
    /// Another one for the primary
    #[arg(long, value_name = "FILE", help_heading = CLUSTERS)]
    pub(crate) primary_properties: Option<PathBuf>,
    /// Another one for the secondary
    #[arg(long, value_name = "FILE", help_heading = CLUSTERS)]
    pub(crate) secondary_properties: Option<PathBuf>,

    /// The name under which clients on other machines reach Pointsman [default: only this machine is served]
    #[arg(long, value_name = "HOST", help_heading = CLIENTS)]
    pub(crate) advertise: Option<String>,
    /// The first port for clients; each further broker gets the next one [default: free ports from 9092 on]
    #[arg(long, value_name = "IP:PORT", help_heading = CLIENTS)]
    pub(crate) listen: Option<SocketAddr>,
    /// Clients use TLS, and get this certificate
    #[arg(long, value_name = "FILE", requires = "key_file", help_heading = CLIENTS)]
    pub(crate) cert_file: Option<PathBuf>,
    /// Its key
    #[arg(long, value_name = "FILE", requires = "cert_file", help_heading = CLIENTS)]
    pub(crate) key_file: Option<PathBuf>,
    /// Clients log in with SCRAM-SHA-512, as one of these users
    #[arg(long, value_name = "FILE", help_heading = CLIENTS)]
    pub(crate) users_file: Option<PathBuf>,
    /// What they may do [default: the ACLs of the primary]
    #[arg(long, value_name = "FILE", requires = "users_file", help_heading = CLIENTS)]
    pub(crate) acls_file: Option<PathBuf>,
    /// Serve other machines without a login, although the clusters need one
    #[arg(long, conflicts_with = "users_file", help_heading = CLIENTS)]
    pub(crate) allow_anonymous: bool,

    /// Write a fleet, with its state at these endpoints of etcd
    #[arg(long, value_name = "URL,...", value_delimiter = ',', help_heading = FLEET)]
    pub(crate) etcd: Vec<String>,
    /// Also write the values of the Helm chart, beside the file and with `-values` in its name
    #[arg(
        long,
        requires_all = ["etcd", "advertise"],
        conflicts_with_all = ["peer_listen", "admin_listen"],
        help_heading = FLEET
    )]
    pub(crate) helm: bool,
    /// Where instances talk to each other [default: port 9903 on the interface for clients]
    #[arg(long, value_name = "IP:PORT", requires = "etcd", help_heading = FLEET)]
    pub(crate) peer_listen: Option<SocketAddr>,
    /// The prefix of its keys [default: /pointsman]
    #[arg(long, value_name = "PATH", requires = "etcd", help_heading = FLEET)]
    pub(crate) etcd_prefix: Option<String>,
    /// The CA of etcd's certificates
    #[arg(long, value_name = "FILE", requires = "etcd", help_heading = FLEET)]
    pub(crate) etcd_ca_file: Option<PathBuf>,
    /// The user in etcd
    #[arg(long, value_name = "NAME", requires_all = ["etcd", "etcd_password_file"], help_heading = FLEET)]
    pub(crate) etcd_user: Option<String>,
    /// The file with its password
    #[arg(long, value_name = "FILE", requires = "etcd_user", help_heading = FLEET)]
    pub(crate) etcd_password_file: Option<PathBuf>,
}

/// At least one address.
#[derive(Debug, Clone)]
pub(crate) struct Servers(pub(crate) Vec<Address>);

/// As `bootstrap.servers`, which may name the listener before each address.
fn servers(text: &str) -> Result<Servers, String> {
    let mut all = Vec::new();
    for server in text.trim().trim_end_matches(',').split(',').map(str::trim) {
        let address = server.split_once("://").map_or(server, |(_, address)| address);
        let address = address.parse::<Address>().map_err(|error| error.to_string())?;
        if !all.contains(&address) {
            all.push(address);
        }
    }
    Ok(Servers(all))
}
