//! The file that the Helm chart renders for its recommended example. A day replaces only its addresses and paths.

use std::fs::{self, Permissions};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;

use crate::etcd::Etcd;
use crate::fleet::Environment;
use crate::kafka::Cluster;
use crate::process::run;
use crate::security::{Files, Method, PASSWORD};
use crate::{cache, tools};

const CHART: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/helm/pointsman");
/// The example has so many ports for clients.
pub(super) const SLOTS: u16 = 3;
/// The example's login on the clusters.
pub(super) const USER: &str = "pointsman";
/// Each file of the example's Secrets, and its name among the day's files.
const SECRETS: [(&str, &str); 6] = [
    ("kafka-tls/tls.crt", "127.0.0.1.pem"),
    ("kafka-tls/tls.key", "127.0.0.1.key"),
    ("kafka-users/users.scram", "users.scram"),
    ("kafka-users/acls.yaml", "acls.yaml"),
    ("kafka-clusters/primary", "password"),
    ("kafka-clusters/secondary", "password"),
];

/// What all pods have.
pub(super) struct Rendered {
    text: String,
    ca_file: PathBuf,
}

/// The addresses of one pod.
pub(super) struct Pod<'a> {
    pub(super) admin: SocketAddr,
    pub(super) slots: &'a [u16],
    pub(super) metrics: u16,
    pub(super) peers: u16,
}

impl Rendered {
    /// `method`: that of the brokers' listener.
    pub(super) fn new(
        chain: &[Cluster],
        method: Method,
        etcd: &[Etcd],
        files: &Files,
    ) -> Result<Self, String> {
        let mut helm = Command::new(tools::helm()?);
        helm.args(["template", "kafka", CHART, "--show-only", "templates/config.yaml", "-f"]);
        helm.arg(format!("{CHART}/examples/fleet.yaml"));
        let mut set = |key: &str, list: Vec<String>| {
            helm.arg("--set").arg(format!("{key}={{{}}}", list.join(",")));
        };
        set("fleet.etcd.endpoints", etcd.iter().map(Etcd::address).collect());
        for cluster in chain {
            let servers = cluster.guarded(method).iter().map(ToString::to_string).collect();
            set(&format!("config.clusters.{}.bootstrap_servers", cluster.name()), servers);
        }
        let map = run("helm template", &mut helm)?;
        let lines = map.lines().skip_while(|line| *line != "  pointsman.yaml: |").skip(1);
        let mut text = String::from_iter(
            lines.map_while(|line| line.strip_prefix("    ")).flat_map(|line| [line, "\n"]),
        );
        for (secret, name) in SECRETS {
            let file = files.path(name).display().to_string();
            text = replaced(&text, &format!("/etc/pointsman/secrets/{secret}"), &file)?;
        }
        let password = files.path("password");
        cache::write(&password, PASSWORD)?;
        fs::set_permissions(&password, Permissions::from_mode(0o440))
            .map_err(|e| format!("{}: {e}", password.display()))?;
        Ok(Self { text, ca_file: files.path("ca.pem") })
    }

    /// The file and the environment of a pod.
    pub(super) fn for_pod(&self, pod: &Pod<'_>) -> Result<(String, Environment), String> {
        let (host, first) = (pod.admin.ip(), pod.slots[0]);
        let mut text = format!("admin: {{ listen: {} }}\n{}", pod.admin, self.text);
        for (old, new) in [
            ("0.0.0.0:9092-9094", format!("{host}:{first}-{}", first + SLOTS - 1)),
            ("kafka-pointsman.default.svc", Ipv4Addr::LOCALHOST.to_string()),
            ("[::]:9902", format!("{host}:{}", pod.metrics)),
            ("[::]:9903", format!("{host}:{}", pod.peers)),
        ] {
            text = replaced(&text, old, &new)?;
        }
        // The example trusts the CAs of the system.
        let environment = vec![
            ("POINTSMAN_POD_IP", host.to_string().into()),
            ("SSL_CERT_FILE", self.ca_file.clone().into()),
        ];
        Ok((text, environment))
    }
}

fn replaced(text: &str, old: &str, new: &str) -> Result<String, String> {
    if text.contains(old) {
        Ok(text.replace(old, new))
    } else {
        Err(format!("the chart's file has no {old}:\n{text}"))
    }
}
