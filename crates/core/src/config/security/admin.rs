//! `admin`: the address of the admin API, its users and its audit log.

use super::{
    files::{file, identity},
    listener::ListenerTls,
    passwords::Passwords,
    principal::ClientAuth,
};
use crate::config::{
    error::{Mark, Problems},
    listen::Listener,
    read::{Field, Keys, Table},
    yaml::Value,
};
use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
};

const ADMIN: Keys = Keys { known: &["listen", "tls", "users_file", "audit_file"], later: &[] };
const TLS: Keys = Keys { known: &["cert_file", "key_file", "key_password"], later: &[] };
const TLS_REMEDY: &str = "write tls: { cert_file: admin.pem, key_file: admin.key }";
const DEFAULT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 9901);

/// The admin API: status, metrics, reload, switches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AdminConfig {
    /// The listening address. Without users it must be loopback. Default 127.0.0.1:9901.
    pub listen: SocketAddr,
    /// Its certificate; `None`: plain HTTP.
    pub tls: Option<ListenerTls>,
    /// The users file; `None`: everybody on this machine has access.
    pub users_file: Option<PathBuf>,
    /// The audit log; `None`: the log of the process.
    pub audit_file: Option<PathBuf>,
}

/// Access for everybody on this machine.
impl From<SocketAddr> for AdminConfig {
    fn from(listen: SocketAddr) -> Self {
        Self { listen, tls: None, users_file: None, audit_file: None }
    }
}

impl AdminConfig {
    /// Warnings about unusual settings.
    pub(in crate::config) fn warning(&self) -> Option<String> {
        (!self.listen.ip().is_loopback() && self.tls.is_none()).then(|| {
            format!(
                "admin: passwords and tokens cross the network in clear text to {}; {TLS_REMEDY}",
                self.listen
            )
        })
    }
}

pub(in crate::config) fn read_admin(
    root: &Table<'_>,
    base_dir: &Path,
    listeners: &mut Vec<Listener>,
    problems: &mut Problems,
) -> AdminConfig {
    let field = root.get("admin");
    let short =
        field.filter(|field| matches!(field.node.value, Value::Scalar { .. }) && !field.node.is_null());
    let table = field.filter(|_| short.is_none()).and_then(|field| {
        field.table(&ADMIN, "a mapping", "write admin: { listen: 127.0.0.1:9901 }", problems)
    });
    let get = |key: &str| table.as_ref().and_then(|table| table.get(key));
    let has_users = get("users_file").is_some();
    let place = short.or(get("listen"));
    let listen = place.map_or(Some(DEFAULT), |field| read_listen(field, has_users, problems));
    if let Some(listen) = listen {
        listeners.push(Listener {
            path: "admin.listen".into(),
            mark: place.map_or(Mark::START, |field| field.node.mark),
            bind: listen.ip(),
            ports: (listen.port(), listen.port()),
        });
    }
    AdminConfig {
        listen: listen.unwrap_or(DEFAULT),
        tls: get("tls").and_then(|field| read_tls(field, base_dir, problems)),
        users_file: get("users_file").and_then(|f| file(f, base_dir, "a file with users", problems)),
        audit_file: get("audit_file").and_then(|f| file(f, base_dir, "a file for the audit log", problems)),
    }
}

fn read_listen(field: &Field<'_>, has_users: bool, problems: &mut Problems) -> Option<SocketAddr> {
    let expected = if has_users {
        "an IP address of this machine with a port"
    } else {
        "a loopback address with a port"
    };
    let text = field.text(expected, "write 127.0.0.1:9901", problems)?;
    let address = text.strip_prefix("localhost:").map_or(text.into(), |port| format!("127.0.0.1:{port}"));
    match address.parse::<SocketAddr>() {
        Ok(listen) if listen.port() != 0 && (has_users || listen.ip().is_loopback()) => Some(listen),
        Ok(listen) if !has_users && !listen.ip().is_loopback() => {
            let remedy = format!(
                "write 127.0.0.1:{}, or name its users in `admin.users_file`: without users it must not be reachable from outside",
                listen.port()
            );
            field.expected(expected, remedy, problems);
            None
        }
        _ => {
            field.expected(expected, "write 127.0.0.1:9901", problems);
            None
        }
    }
}

fn read_tls(field: &Field<'_>, base_dir: &Path, problems: &mut Problems) -> Option<ListenerTls> {
    let table = field.table(&TLS, "a mapping with `cert_file` and `key_file`", TLS_REMEDY, problems)?;
    if table.get("cert_file").or(table.get("key_file")).is_none() {
        table.require("cert_file", TLS_REMEDY, problems);
    }
    let (cert_file, key_file) = identity(&table, base_dir, problems)?;
    Some(ListenerTls {
        cert_file,
        key_file,
        client_ca_file: None,
        client_auth: ClientAuth::None,
        crl_file: None,
        principal: None,
        names: None,
        passwords: Passwords::read(&table, None, base_dir, problems),
    })
}
