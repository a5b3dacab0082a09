//! `state`: where decisions that must survive a restart are kept.

use super::{
    Address, HttpUrl, StateConfig, VirtualClusterConfig,
    error::Problems,
    fleet::{FleetConfig, read_fleet},
    listen::Listener,
    read::{Field, Keys, Table},
    security::{ClientTls, Endpoint, SecretSource, read_client_tls},
    yaml,
};
use std::path::Path;

const STATE: Keys = Keys { known: &["file", "etcd", "fleet"], later: &[] };
const ETCD: Keys = Keys { known: &["endpoints", "prefix", "username", "password", "tls"], later: &[] };

const REMEDY: &str = "write state: { file: pointsman-state.json }, or state: none to keep none";
const EXAMPLE: &str = "write etcd: { endpoints: [\"https://etcd-1:2379\"] }";
const TLS_REMEDY: &str = "write tls: { ca_file: ca.pem }, or tls: {} for a certificate of a public CA";
/// The default of `prefix`.
const PREFIX: &str = "/pointsman";
/// Longest prefix. etcd takes longer keys, but nobody reads them.
const MAX_PREFIX: usize = 200;

/// A state in etcd.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EtcdConfig {
    /// The members, as URLs without a path. At least one.
    pub endpoints: Vec<Endpoint>,
    /// Begins each key. It has no slash at its end.
    pub prefix: String,
    /// The user and its password; `None`: etcd wants no login.
    pub login: Option<(String, SecretSource)>,
    /// `None`: one process uses the state.
    pub fleet: Option<FleetConfig>,
}

/// The place in words, without the endpoints.
impl std::fmt::Display for EtcdConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "etcd under {}", self.prefix)?;
        self.fleet.iter().try_for_each(|fleet| write!(f, ", shared by {fleet}"))
    }
}

/// Reads `state`. `own`: the path of the configuration file.
pub(super) fn read_state(
    root: &Table<'_>,
    own: &Path,
    virtual_clusters: &[VirtualClusterConfig],
    listeners: &mut Vec<Listener>,
    problems: &mut Problems,
) -> StateConfig {
    let Some(field) = root.get("state") else { return StateConfig::Default(own.to_owned()) };
    if matches!(&field.node.value, yaml::Value::Scalar { text, .. } if text == "none") {
        return StateConfig::None;
    }
    let base_dir = own.parent().unwrap_or(Path::new(""));
    let read = field.table(&STATE, "a mapping", REMEDY, problems).and_then(|table| {
        if let (Some(etcd), Some(_)) = (table.get("etcd"), table.get("file")) {
            let problem = "`etcd` cannot be combined with `file`: there is one state";
            problems.add(etcd.key, &etcd.path, problem, "keep one of them");
        }
        if let Some(etcd) = table.get("etcd") {
            let fleet =
                table.get("fleet").and_then(|field| read_fleet(field, virtual_clusters, listeners, problems));
            let etcd = read_etcd(etcd, base_dir, problems)?;
            return Some(StateConfig::Etcd(Box::new(EtcdConfig { fleet, ..etcd })));
        }
        if let Some(fleet) = table.get("fleet") {
            problems.add(fleet.key, &fleet.path, "a fleet needs its state in etcd", EXAMPLE);
        }
        let file = table.get("file")?.text("the path of a file", REMEDY, problems)?;
        Some(StateConfig::File(base_dir.join(file)))
    });
    read.unwrap_or_else(|| StateConfig::Default(own.to_owned()))
}

fn read_etcd(field: &Field<'_>, base_dir: &Path, problems: &mut Problems) -> Option<EtcdConfig> {
    let table = field.table(&ETCD, "a mapping with `endpoints`", EXAMPLE, problems)?;
    let tls = table.get("tls").map(|field| (field, read_client_tls(field, base_dir, TLS_REMEDY, problems)));
    let endpoints = table.require("endpoints", EXAMPLE, problems).map(|field| {
        let elements = field.list("a list of URLs", EXAMPLE, problems);
        let rules = tls.as_ref().map(|(_, rules)| rules.clone().unwrap_or_default());
        elements.iter().filter_map(|e| read_endpoint(e, rules.as_ref(), problems)).collect::<Vec<_>>()
    });
    if let (Some((field, _)), Some(endpoints)) = (&tls, &endpoints)
        && endpoints.iter().any(|endpoint| !endpoint.url.https)
    {
        problems.add(field.key, &field.path, "this key needs https URLs", "write https://, or remove it");
    }
    let prefix = table.get("prefix").map_or(Some(PREFIX), |field| read_prefix(field, problems));
    let login = read_login(&table, base_dir, problems);
    Some(EtcdConfig { endpoints: endpoints?, prefix: prefix?.to_owned(), login, fleet: None })
}

/// A URL, or `host:port` as etcd's own tools take it.
fn read_endpoint(field: &Field<'_>, tls: Option<&ClientTls>, problems: &mut Problems) -> Option<Endpoint> {
    let (expected, remedy) = ("the URL of a member, without a path", "write e.g. https://etcd-1:2379");
    let text = field.text(expected, remedy, problems)?;
    let scheme = if tls.is_some() { "https" } else { "http" };
    let url = match text.parse::<Address>() {
        Ok(address) => HttpUrl::parse(&format!("{scheme}://{address}")),
        Err(_) => HttpUrl::parse(text),
    };
    let Some(url) = url.filter(|url| url.target == "/") else {
        field.expected(expected, remedy, problems);
        return None;
    };
    Some(Endpoint { url, tls: tls.cloned().unwrap_or_default() })
}

fn read_prefix<'a>(field: &Field<'a>, problems: &mut Problems) -> Option<&'a str> {
    let (expected, remedy) = ("a path of letters, digits, `.`, `_` and `-`", "write e.g. /pointsman/eu");
    let text = field.text(expected, remedy, problems)?;
    let prefix = text.strip_suffix('/').unwrap_or(text);
    let letter = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    let is_path = prefix.strip_prefix('/').is_some_and(|rest| {
        rest.len() < MAX_PREFIX && rest.split('/').all(|part| !part.is_empty() && part.chars().all(letter))
    });
    if !is_path {
        field.expected(expected, remedy, problems);
    }
    is_path.then_some(prefix)
}

fn read_login(table: &Table<'_>, base_dir: &Path, problems: &mut Problems) -> Option<(String, SecretSource)> {
    let remedy = "write username: pointsman, password: { file: etcd-password }";
    let (username, password) = (table.get("username"), table.get("password"));
    if username.is_none() && password.is_none() {
        return None;
    }
    let username = table.require("username", remedy, problems);
    let username = username.and_then(|f| f.text("a user name", "write e.g. pointsman", problems));
    let password = table.require("password", remedy, problems);
    let password = password.and_then(|f| SecretSource::read(f, base_dir, problems));
    Some((username?.to_owned(), password?))
}
