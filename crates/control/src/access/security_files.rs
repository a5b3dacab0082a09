//! Files with certificates, keys, users, ACLs and secrets: whether they are valid, and who can read them.

use crate::access::{acls, admin_users::UsersFile, certificates, realm};
use pointsman_core::config::{
    ClientTls, Config, ConfigError, ProbeKind, SecretSource, StateConfig, fault_at,
};
use pointsman_socket::tls::{FileFault, Reads};
use std::{
    fs,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

/// Warnings about the configuration and the files that it names.
pub fn warnings(config: &Config) -> Vec<String> {
    let certificates = certificates::statuses(&certificates::sources(config), certificates::now());
    let mut warnings = config.warnings();
    warnings.extend(certificates::warnings(&certificates));
    warnings.extend(secret_files(config).into_iter().filter(|(_, file)| is_open(file)).map(|(key, file)| {
        format!(
            "{key}: every user of this machine can read {}; write chmod o-r, or in Kubernetes defaultMode: 0440",
            file.display()
        )
    }));
    warnings
}

fn is_open(file: &Path) -> bool {
    const OTHERS_READ: u32 = 0o004;
    fs::metadata(file).is_ok_and(|data| data.mode() & OTHERS_READ != 0)
}

/// Files with secrets, and the keys that name them.
fn secret_files(config: &Config) -> Vec<(String, PathBuf)> {
    let mut files = Vec::new();
    let admin = [
        ("admin.tls.key_file", config.admin.tls.as_ref().map(|tls| &tls.key_file)),
        ("admin.users_file", config.admin.users_file.as_ref()),
    ];
    files.extend(admin.into_iter().filter_map(|(key, file)| Some((key.to_owned(), file?.clone()))));
    if let StateConfig::Etcd(etcd) = &config.state {
        let keys = etcd.endpoints.iter().filter_map(|endpoint| endpoint.tls.identity.as_ref());
        files.extend(keys.take(1).map(|(_, key_file)| ("state.etcd.tls.key_file".into(), key_file.clone())));
        if let Some((_, SecretSource::File(file))) = &etcd.login {
            files.push(("state.etcd.password".into(), file.clone()));
        }
    }
    for cluster in &config.clusters {
        let above = format!("clusters.{}", cluster.name);
        let mut add_key = |key: &str, tls: Option<&ClientTls>| {
            let key_file = tls.and_then(|tls| tls.identity.as_ref()).map(|(_, key_file)| key_file.clone());
            files.extend(key_file.map(|file| (format!("{above}.{key}.key_file"), file)));
        };
        add_key("tls", cluster.access.tls.as_ref());
        if let ProbeKind::Http { tls, .. } = &cluster.health.probe {
            add_key("health.probe.http.tls", tls.as_ref());
        }
        files.extend(cluster.access.secrets().into_iter().filter_map(|(key, secret)| match secret {
            SecretSource::File(file) => Some((format!("{above}.{key}"), file.clone())),
            _ => None,
        }));
    }
    for virtual_cluster in &config.virtual_clusters {
        let above = format!("virtual_clusters.{}", virtual_cluster.name);
        let security = &virtual_cluster.security;
        files
            .extend(security.tls.as_ref().map(|tls| (format!("{above}.tls.key_file"), tls.key_file.clone())));
        let users = security.sasl.as_ref().and_then(|sasl| sasl.users_file.clone());
        files.extend(users.map(|file| (format!("{above}.sasl.users_file"), file)));
    }
    files.extend(config.tls_passwords().into_iter().filter_map(|(key, password)| match password {
        SecretSource::File(file) => Some((key, file.clone())),
        _ => None,
    }));
    files
}

/// Faults in the files, each at the key that names the file.
pub(crate) fn faults(config: &Config, text: &str, file: &str) -> Vec<ConfigError> {
    let (mut faults, mut others) = (Vec::new(), Vec::new());
    let mut look = |path: &[&str], read: Result<(), FileFault>| {
        if let Err(FileFault { key, problem, remedy }) = read {
            let path = [path, &[key]].concat();
            faults.push(fault_at(text, file, &path, problem, remedy));
        }
    };
    if let Some(tls) = &config.admin.tls {
        look(&["admin", "tls"], tls.read().map(drop));
    }
    if let Some(file) = &config.admin.users_file {
        look(&["admin"], UsersFile(file.clone()).read().map(drop));
    }
    if let StateConfig::Etcd(etcd) = &config.state
        && let Some(endpoint) = etcd.endpoints.iter().find(|endpoint| endpoint.url.https)
    {
        look(&["state", "etcd", "tls"], endpoint.tls.read().map(drop));
    }
    for cluster in &config.clusters {
        if let Some(tls) = &cluster.access.tls {
            look(&["clusters", &cluster.name, "tls"], tls.read().map(drop));
        }
        if let ProbeKind::Http { tls: Some(tls), .. } = &cluster.health.probe {
            look(&["clusters", &cluster.name, "health", "probe", "http", "tls"], tls.read().map(drop));
        }
    }
    for virtual_cluster in &config.virtual_clusters {
        if let Some(realm::Fault { key, problem }) =
            virtual_cluster.security.sasl.as_ref().and_then(realm::fault)
        {
            let remedy = "correct the file; `pointsman users` writes users";
            let path = ["virtual_clusters", &virtual_cluster.name, "sasl", key];
            others.push(fault_at(text, file, &path, problem, remedy.to_owned()));
        }
        if let Some(rules) = virtual_cluster.security.authorization.rules() {
            match acls::read(&rules.acls_file) {
                Ok(_) => {}
                Err(acls::AclsFault::Invalid(faults)) => others.extend(faults.0),
                Err(fault) => {
                    let path = ["virtual_clusters", &virtual_cluster.name, "authorization", "acls_file"];
                    let remedy = "`pointsman acls import` makes one of the ACLs of a cluster";
                    others.push(fault_at(text, file, &path, fault.to_string(), remedy.to_owned()));
                }
            }
        }
        if let Some(tls) = &virtual_cluster.security.tls {
            look(&["virtual_clusters", &virtual_cluster.name, "tls"], tls.read().map(drop));
        }
    }
    faults.extend(others);
    faults
}
