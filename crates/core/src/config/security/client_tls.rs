//! `tls` of connections that Pointsman opens: to brokers, health probes and identity providers.

use super::{
    files::{identity, pem},
    passwords::Passwords,
};
use crate::config::{
    address::valid_host,
    error::Problems,
    read::{Field, Keys},
    yaml::Value,
};
use std::{
    net::IpAddr,
    path::{Path, PathBuf},
    sync::Arc,
};

const TLS: Keys = Keys {
    known: &["ca_file", "ca_password", "cert_file", "key_file", "key_password", "server_name"],
    later: &[],
};

/// TLS of connections to a server.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ClientTls {
    /// File with the trusted CA certificates; `None`: those of the system.
    pub ca_file: Option<PathBuf>,
    /// Files with the certificate chain and the key of Pointsman.
    pub identity: Option<(PathBuf, PathBuf)>,
    /// The name that the certificate of the server must have.
    pub server_name: ServerNameRule,
    /// The passwords of the files.
    pub passwords: Arc<Passwords>,
}

/// The name that the certificate of a server must have.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum ServerNameRule {
    /// The host name of the connection.
    #[default]
    Host,
    /// This name.
    Named(Arc<str>),
    /// Any name: only the CA is checked, as with an empty `ssl.endpoint.identification.algorithm`.
    Any,
}

/// Reads the settings. The content of the files is checked later.
pub(crate) fn read_client_tls(
    field: &Field<'_>,
    base_dir: &Path,
    remedy: &str,
    problems: &mut Problems,
) -> Option<ClientTls> {
    // An empty mapping means TLS with defaults.
    if matches!(&field.node.value, Value::Mapping(entries) if entries.is_empty()) {
        return Some(ClientTls::default());
    }
    let table = field.table(&TLS, "a mapping with e.g. `ca_file`", remedy, problems)?;
    let server_name = table.get("server_name").map(|field| read_server_name(field, problems));
    Some(ClientTls {
        ca_file: pem(&table, "ca_file", base_dir, problems),
        identity: identity(&table, base_dir, problems),
        server_name: server_name.unwrap_or_default(),
        passwords: Passwords::read(&table, Some("ca"), base_dir, problems),
    })
}

fn read_server_name(field: &Field<'_>, problems: &mut Problems) -> ServerNameRule {
    let expected = "a host name, an IP address, or `none` to accept every name";
    let remedy = "write e.g. kafka.example.com";
    match field.text(expected, remedy, problems) {
        Some("none") => ServerNameRule::Any,
        Some(name) if valid_host(name).is_some() || name.parse::<IpAddr>().is_ok() => {
            ServerNameRule::Named(name.into())
        }
        Some(_) => {
            field.expected(expected, remedy, problems);
            ServerNameRule::Host
        }
        None => ServerNameRule::Host,
    }
}
