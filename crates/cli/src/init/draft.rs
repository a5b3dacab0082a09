//! The text of the recommended configuration.

use super::origin::Origin;
use crate::{args::InitArgs, convert::quoted, output::File};
use pointsman_core::config::Address;
use std::{
    fmt,
    net::SocketAddr,
    path::{Path, PathBuf},
};

const PEER_PORT: u16 = 9903;

/// What the file says beside the arguments.
pub(super) struct Draft<'a> {
    pub(super) args: &'a InitArgs,
    pub(super) clusters: Vec<Cluster>,
    /// The first port, and the number of ports.
    pub(super) listen: (SocketAddr, u16),
    pub(super) excluded: Vec<String>,
    /// The only synchronous topics, if the others are not.
    pub(super) replayed: Vec<String>,
    /// Those of the primary.
    pub(super) acls: Option<File>,
    /// Each as YAML.
    pub(super) limits: Vec<String>,
    /// Whether the primary has topics or groups of applications, which then have to move.
    pub(super) is_in_use: bool,
}

pub(super) struct Cluster {
    pub(super) name: &'static str,
    pub(super) servers: Vec<Address>,
    pub(super) tls: Option<Mapping>,
    pub(super) sasl: Option<Mapping>,
    pub(super) origin: Origin,
    /// With two brokers a majority would let neither restart.
    pub(super) needs_one_broker: bool,
    /// Then Pointsman's user needs ACLs there.
    pub(super) has_authorizer: bool,
}

/// A YAML mapping. Its values are YAML already.
#[derive(Default)]
pub(super) struct Mapping(Vec<String>);

impl Draft<'_> {
    pub(super) fn text(&self) -> Result<String, String> {
        let clusters = String::from_iter(self.clusters.iter().map(Cluster::text));
        let (name, main) = (quoted(&self.args.name), self.virtual_cluster()?.lines("    "));
        let (state, admin) = (self.state()?, quoted(&self.args.admin_listen.to_string()));
        Ok(format!(
            "# Written by `pointsman init`. After a change, run `pointsman check --live` and `pointsman reload`.\n\
             clusters:\n{clusters}virtual_clusters:\n  {name}:\n{main}\
             readiness: {{ canary: true }}   # writes and reads a record on each cluster\n\
             admin: {{ listen: {admin} }}\n{state}"
        ))
    }

    fn virtual_cluster(&self) -> Result<Mapping, String> {
        let (args, (first, count)) = (self.args, self.listen);
        let last = if count > 1 {
            format!("-{}", u32::from(first.port()) + u32::from(count) - 1)
        } else {
            String::new()
        };
        let tls = file(args.cert_file.as_ref())?.zip(file(args.key_file.as_ref())?);
        let users = file(args.users_file.as_ref())?;
        let acls = file(args.acls_file.as_ref())?
            .or(self.acls.as_ref().map(|file| quoted(&file.name)))
            .map(|file| format!("{{ acls_file: {file} }}"));
        let replication =
            if args.synchronous || !self.replayed.is_empty() { "synchronous" } else { "asynchronous" };
        let limits = format!("  # the quotas of the primary\n      - {}", self.limits.join("\n      - "));
        Ok(Mapping::default()
            .with("listen", quoted(&format!("{first}{last}")))
            .with("advertise", args.advertise.as_deref().map(quoted))
            .with("chain", "[primary, secondary]".to_owned())
            .with(
                "replication",
                format!("{replication}   # copies topics, records and commits to the standby"),
            )
            .with(
                "failover",
                "{ unavailable_after: 20s }   # also leaves a cluster that fails in part".to_owned(),
            )
            .with("copy", self.copy())
            .with("tls", tls.map(|(cert, key)| format!("{{ cert_file: {cert}, key_file: {key} }}")))
            .with(
                "sasl",
                users.as_ref().map(|file| format!("{{ mechanisms: [SCRAM-SHA-512], users_file: {file} }}")),
            )
            .with("limits", (!self.limits.is_empty()).then_some(limits))
            .with("authorization", acls.or(users.map(|_| "allow_everything".into()))))
    }

    fn copy(&self) -> Option<String> {
        let (excluded, replayed) = (list(&self.excluded), list(&self.replayed));
        let exclude = format!("exclude: {excluded}   # each cluster has its own");
        let synchronous = format!(
            "synchronous: {{ topics: {replayed} }}   # their order matters; all others are asynchronous"
        );
        let keys = [(&self.excluded, exclude), (&self.replayed, synchronous)];
        let lines =
            keys.iter().filter(|(topics, _)| !topics.is_empty()).flat_map(|(_, line)| ["\n      ", line]);
        Some(String::from_iter(lines)).filter(|lines| !lines.is_empty())
    }

    fn state(&self) -> Result<String, String> {
        let args = self.args;
        if args.etcd.is_empty() {
            return Ok(String::new());
        }
        let etcd = Mapping::default()
            .with("endpoints", list(&args.etcd))
            .with("prefix", args.etcd_prefix.as_deref().map(quoted))
            .with("username", args.etcd_user.as_deref().map(quoted))
            .with(
                "password",
                file(args.etcd_password_file.as_ref())?.map(|file| format!("{{ file: {file} }}")),
            )
            .with("tls", file(args.etcd_ca_file.as_ref())?.map(|file| format!("{{ ca_file: {file} }}")));
        let peers = args.peer_listen.unwrap_or((self.listen.0.ip(), PEER_PORT).into());
        let fleet = Mapping::default()
            .with("on_state_loss", "fence".to_owned())
            .with("peer_listen", quoted(&peers.to_string()));
        Ok(format!("state:\n  etcd:\n{}  fleet: {fleet}\n", etcd.lines("    ")))
    }
}

impl Cluster {
    fn text(&self) -> String {
        let quorum = if self.needs_one_broker { ", quorum: 1" } else { "" };
        let keys = Mapping::default()
            .with("bootstrap_servers", list(&self.servers))
            .with(
                "health",
                format!(
                    "{{ unhealthy_after: 32, edge_interval: 250ms{quorum} }}   # waits out a stall of 9 s"
                ),
            )
            .with("tls", self.tls.as_ref().map(ToString::to_string))
            .with("sasl", self.sasl.as_ref().map(ToString::to_string));
        format!("  {}:\n{}", self.name, keys.lines("    "))
    }
}

impl Mapping {
    /// Adds a key, if it has a value.
    pub(super) fn with(mut self, key: &str, value: impl Into<Option<String>>) -> Self {
        self.0.extend(value.into().map(|value| {
            let space = if value.starts_with('\n') { "" } else { " " };
            format!("{}:{space}{value}", quoted(key))
        }));
        self
    }

    fn lines(&self, indent: &str) -> String {
        self.0.iter().flat_map(|entry| [indent, entry, "\n"]).collect()
    }
}

/// In one line.
impl fmt::Display for Mapping {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() { f.write_str("{}") } else { write!(f, "{{ {} }}", self.0.join(", ")) }
    }
}

/// In a configuration a relative path would start at another directory.
pub(super) fn absolute(path: &Path) -> Result<String, String> {
    let whole = std::path::absolute(path).map_err(|error| format!("{}: {error}", path.display()))?;
    whole.into_os_string().into_string().map_err(|_| format!("{}: the path is not UTF-8", path.display()))
}

pub(super) fn shell_word(text: &str) -> String {
    shlex::try_quote(text).unwrap_or_default().into_owned()
}

fn file(path: Option<&PathBuf>) -> Result<Option<String>, String> {
    path.map(|path| Ok(quoted(&absolute(path)?))).transpose()
}

fn list(items: &[impl ToString]) -> String {
    format!("[{}]", Vec::from_iter(items.iter().map(|item| quoted(&item.to_string()))).join(", "))
}
