//! Certificates and revocation lists in the configuration: whether they are valid, and whether clients accept them.

use pointsman_core::{
    config::{ClientTls, Config, ConfigError, ListenerTls, ProbeKind, VirtualClusterConfig, fault_at},
    observe::status::CertificateStatus,
};
use pointsman_socket::tls::{self, Reads, Validity};
use std::{
    collections::BTreeSet,
    path::PathBuf,
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

pub(crate) const DAY: Duration = Duration::from_secs(86_400);
/// A certificate should be renewed this long before it expires, or in the last third of a shorter lifetime.
const SOON: Duration = Duration::from_secs(30 * 86_400);

/// A file with the key that names it.
#[derive(Debug, Clone)]
pub(crate) struct Source {
    /// `cluster`, `virtual_cluster` or `admin`.
    of: &'static str,
    /// Empty for the admin API.
    name: Arc<str>,
    /// The key below that.
    key: &'static str,
    file: PathBuf,
    /// The settings that are reloaded together with this certificate.
    settings: Option<Settings>,
}

#[derive(Debug, Clone)]
enum Settings {
    Listener(Box<ListenerTls>),
    Client(ClientTls),
}

/// All files except CA certificates, which are renewed elsewhere.
pub(crate) fn sources(config: &Config) -> Vec<Source> {
    let admin = config.admin.tls.as_ref().map(|tls| tls.cert_file.clone());
    let admin = admin.map(|file| Source {
        of: "admin",
        name: "".into(),
        key: "tls.cert_file",
        file,
        settings: config.admin.tls.clone().map(Box::new).map(Settings::Listener),
    });
    let mut found: Vec<Source> = admin.into_iter().collect();
    for cluster in &config.clusters {
        let mut add = |key, tls: Option<&ClientTls>| {
            if let Some((file, _)) = tls.and_then(|tls| tls.identity.as_ref()) {
                found.push(Source {
                    of: "cluster",
                    name: cluster.name.clone(),
                    key,
                    file: file.clone(),
                    settings: tls.cloned().map(Settings::Client),
                });
            }
        };
        add("tls.cert_file", cluster.access.tls.as_ref());
        if let ProbeKind::Http { tls, .. } = &cluster.health.probe {
            add("health.probe.http.tls.cert_file", tls.as_ref());
        }
    }
    for virtual_cluster in &config.virtual_clusters {
        let Some(tls) = &virtual_cluster.security.tls else { continue };
        let mut add = |key, file: &PathBuf, settings| {
            let name = virtual_cluster.name.clone();
            found.push(Source { of: "virtual_cluster", name, key, file: file.clone(), settings });
        };
        add("tls.cert_file", &tls.cert_file, Some(Settings::Listener(Box::new(tls.clone()))));
        tls.crl_file.iter().for_each(|file| add("tls.crl_file", file, None));
    }
    found
}

impl Source {
    fn is_list(&self) -> bool {
        self.key.ends_with("crl_file")
    }

    /// When everything in the file is valid; `None`: it cannot be read, which is reported elsewhere.
    fn validity(&self) -> Option<Validity> {
        match &self.settings {
            Some(Settings::Listener(tls)) => tls::validity_of_chain(&self.file, &tls.passwords),
            Some(Settings::Client(tls)) => tls::validity_of_chain(&self.file, &tls.passwords),
            None => tls::validity_of_lists(&self.file),
        }
    }

    /// The entry in the status.
    fn status(&self, now: Duration) -> Option<CertificateStatus> {
        let fault = self.settings.as_ref().and_then(|settings| match settings {
            Settings::Listener(tls) => tls.read().err(),
            Settings::Client(tls) => tls.read().err(),
        });
        // The process keeps a certificate whose end is not known here. Zero makes the alert fire.
        let unknown = Validity { from: Duration::ZERO, until: Duration::ZERO };
        let Validity { from, until } = if fault.is_some() { unknown } else { self.validity()? };
        let left = until.checked_sub(now);
        let renew_at = if self.is_list() { until } else { renew_at(Validity { from, until }) };
        let note = match left {
            _ if fault.is_some() => {
                fault.map(|fault| format!("is not reloaded, and the former one stays: {fault}"))
            }
            None if self.is_list() => Some(format!(
                "out of date since {}: what was revoked later is accepted; fetch the newest list",
                days(now - until)
            )),
            None => Some(format!("expired {} ago: who checks it refuses it; renew it", days(now - until))),
            Some(left) if now > renew_at => Some(format!("expires in {}; renew it", days(left))),
            Some(_) => None,
        };
        Some(CertificateStatus {
            of: self.of,
            name: self.name.clone(),
            key: self.key,
            file: self.file.display().to_string(),
            expires_at_ms: ms(until),
            renew_at_ms: ms(renew_at),
            note,
        })
    }
}

/// From when on a certificate should be renewed.
pub(crate) fn renew_at(Validity { from, until }: Validity) -> Duration {
    until.saturating_sub(SOON.min(until.saturating_sub(from) / 3))
}

fn ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

pub(crate) fn days(time: Duration) -> String {
    match time.as_secs() / DAY.as_secs() {
        0 => "less than a day".into(),
        1 => "1 day".into(),
        days => format!("{days} days"),
    }
}

pub(crate) fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// The keys of the configuration that lead to a file.
fn keys<'a>(of: &'static str, name: &'a str, key: &'static str) -> Vec<&'a str> {
    let above = match of {
        "cluster" => vec!["clusters", name],
        "virtual_cluster" => vec!["virtual_clusters", name],
        alone => vec![alone],
    };
    above.into_iter().chain(key.split('.')).collect()
}

/// The entries for status and metrics.
pub(crate) fn statuses(sources: &[Source], now: Duration) -> Vec<CertificateStatus> {
    sources.iter().filter_map(|source| source.status(now)).collect()
}

/// Warnings about certificates that expire soon or have expired.
pub(crate) fn warnings(certificates: &[CertificateStatus]) -> impl Iterator<Item = String> {
    certificates.iter().filter_map(|CertificateStatus { of, name, key, file, note, .. }| {
        note.as_ref().map(|note| format!("{}: {file} {note}", keys(of, name, key).join(".")))
    })
}

/// Faults that make clients or brokers reject a certificate. Only `check` reports them. A running process uses the
/// certificate, because some clients do not verify it.
pub(crate) fn faults(config: &Config, text: &str, file: &str, now: Duration) -> Vec<ConfigError> {
    let mut faults = Vec::new();
    for source in sources(config).iter().filter(|source| !source.is_list()) {
        let Some(Validity { from, until }) = source.validity() else { continue };
        let problem = if until <= now {
            format!("expired {} ago", days(now - until))
        } else if now < from {
            format!("is not valid yet, but in {}", days(from - now))
        } else {
            continue;
        };
        let keys = keys(source.of, &source.name, source.key);
        let problem = format!("{} {problem}", source.file.display());
        faults.push(fault_at(
            text,
            file,
            &keys,
            problem,
            "renew it, or look at the clock of this machine".into(),
        ));
    }
    for virtual_cluster in &config.virtual_clusters {
        faults.extend(unnamed(virtual_cluster).map(|(problem, remedy)| {
            let keys = ["virtual_clusters", &virtual_cluster.name, "tls", "cert_file"];
            fault_at(text, file, &keys, problem, remedy)
        }));
    }
    faults
}

/// Host names that clients connect to, but that the certificate does not have.
fn unnamed(virtual_cluster: &VirtualClusterConfig) -> Option<(String, String)> {
    let tls = virtual_cluster.security.tls.as_ref()?;
    let slots = virtual_cluster.all_slot_addresses().concat();
    let bootstrap = virtual_cluster.server_names().map(|names| &names.bootstrap);
    let hosts: BTreeSet<&str> =
        slots.iter().map(|slot| &*slot.host).chain(bootstrap.map(|name| &**name)).collect();
    let missing = tls::unnamed(tls, hosts);
    let (first, more) = (missing.first()?, missing.len() - 1);
    let others = if more > 0 { format!(" and {more} more") } else { String::new() };
    Some((
        format!("{} is not for `{first}`{others}, where clients connect", tls.cert_file.display()),
        "get a certificate with these names, or change `advertise` or `listen`".into(),
    ))
}

#[cfg(test)]
mod tests;
