//! `clusters.NAME.tls`, `sasl` and `credentials`: how Pointsman connects to a cluster's brokers.

use super::{
    client_tls::{ClientTls, read_client_tls},
    login::{ClusterSasl, read_credentials, read_login},
    source::SecretSource,
};
use crate::{
    access::acl::{ANONYMOUS, USER},
    config::{
        acls::is_principal,
        error::Problems,
        read::{Field, Table},
    },
    routes::Renaming,
};
use std::{collections::BTreeMap, path::Path, sync::Arc};

const TLS_REMEDY: &str = "write tls: { ca_file: ca.pem }, or tls: {} for a certificate of a public CA";

/// TLS and credentials for the brokers of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ClusterAccess {
    /// `None`: plain TCP.
    pub tls: Option<ClientTls>,
    /// `None`: no authentication, or only by certificate.
    pub sasl: Option<ClusterSasl>,
    /// Credentials for the requests of these principals, instead of `sasl`. By name, without `User:`.
    pub credentials: BTreeMap<Arc<str>, ClusterSasl>,
    /// What the brokers call Pointsman, with its type; see [`Self::own_principal`].
    pub principal: Option<String>,
    /// Principals whose ACLs, quotas and users are neither compared with other clusters nor copied.
    pub local_principals: Vec<String>,
    /// Idle connections that are kept while the cluster is a standby; `None`: [`SPARE_CONNECTIONS`](crate::limits::SPARE_CONNECTIONS).
    pub spare_connections: Option<u32>,
    /// How names change on each connection, from `as` of a route.
    pub renaming: Option<Arc<Renaming>>,
}

impl ClusterAccess {
    /// Pointsman's principal on this cluster; `None`: rules of the brokers derive it from a certificate or a token.
    pub fn own_principal(&self) -> Option<String> {
        self.principal.clone().or_else(|| match &self.sasl {
            Some(sasl) => sasl.principal(),
            None if self.tls.as_ref().is_some_and(|tls| tls.identity.is_some()) => None,
            None => Some(format!("{USER}{ANONYMOUS}")),
        })
    }

    /// All secrets, with their keys below the cluster.
    pub fn secrets(&self) -> Vec<(String, &SecretSource)> {
        let own = self.sasl.iter().map(|sasl| ("sasl".to_owned(), sasl));
        let others = self.credentials.iter().map(|(name, sasl)| (format!("credentials.User:{name}"), sasl));
        own.chain(others).filter_map(|(above, sasl)| secret_of(&above, sasl)).collect()
    }
}

fn secret_of<'a>(above: &str, sasl: &'a ClusterSasl) -> Option<(String, &'a SecretSource)> {
    sasl.secret().map(|(key, secret)| (format!("{above}.{key}"), secret))
}

pub(crate) fn read_access(table: &Table<'_>, base_dir: &Path, problems: &mut Problems) -> ClusterAccess {
    let tls = table.get("tls").and_then(|field| read_client_tls(field, base_dir, TLS_REMEDY, problems));
    let sasl = table.get("sasl").and_then(|field| read_login(field, None, base_dir, problems));
    let credentials = read_credentials(table, sasl.as_ref(), base_dir, problems);
    let spare_connections =
        table.get("spare_connections").and_then(|field| field.integer(0..=4096, problems));
    let principal = table.get("principal").and_then(|field| read_principal(field, problems));
    let listed = table
        .get("local_principals")
        .map(|field| field.list("a list of principals", "write e.g. [User:monitor]", problems));
    let local_principals =
        listed.iter().flatten().filter_map(|field| read_principal(field, problems)).collect();
    ClusterAccess { tls, sasl, credentials, principal, local_principals, spare_connections, renaming: None }
}

fn read_principal(field: &Field<'_>, problems: &mut Problems) -> Option<String> {
    let (expected, remedy) = ("a single principal with its type", "write e.g. \"User:CN=pointsman\"");
    let text = field.text(expected, remedy, problems)?;
    if !is_principal(text) || text.ends_with(":*") {
        field.expected(expected, remedy, problems);
    }
    Some(text.to_owned())
}
