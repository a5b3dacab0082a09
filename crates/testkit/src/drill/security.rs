//! Clusters that let Pointsman in by different methods. Clients have one method, whichever cluster serves them.

use std::path::Path;
use std::str::FromStr;

use serde::Serialize;

use crate::clients::DriverSpec;
use crate::kafka::{Cluster, ClusterSpec};
use crate::pointsman::Secured;
use crate::security::{Files, Mechanism, Method, Transport};

/// What differs between the clusters.
#[derive(Clone, Copy, Debug, Serialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum Security {
    /// Over TLS, the primary wants SCRAM-SHA-512 and the secondary PLAIN.
    Sasl,
    /// Without logins, the primary speaks TLS and the secondary does not.
    Tls,
}

impl FromStr for Security {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "sasl" => Ok(Self::Sasl),
            "tls" => Ok(Self::Tls),
            _ => Err(format!("--security: expected sasl or tls, got {text:?}")),
        }
    }
}

/// Files and methods of a drill.
#[derive(Debug)]
pub(super) struct Access {
    files: Files,
    clients: Method,
    /// The access methods of the primary and the secondary.
    clusters: [Method; 2],
}

impl Access {
    pub(super) fn new(security: Security, binary: &Path, dir: &Path) -> Result<Self, String> {
        let bare = |transport| Method { transport, login: None };
        let (clients, clusters) = match security {
            Security::Sasl => {
                let [scram, plain] = [Mechanism::Scram512, Mechanism::Plain].map(Method::sasl_ssl);
                (scram, [scram, plain])
            }
            Security::Tls => (bare(Transport::Tls), [bare(Transport::Tls), bare(Transport::Plain)]),
        };
        Ok(Self { files: Files::make(binary, &dir.join("files"))?, clients, clusters })
    }

    /// A cluster with listeners for both methods.
    pub(super) fn guarded(&self, spec: ClusterSpec) -> ClusterSpec {
        ClusterSpec { methods: self.clusters.to_vec(), guard: Some(self.files.guard()), ..spec }
    }

    /// Where Pointsman finds the primary (0) or the secondary (1).
    pub(super) fn servers(&self, place: usize, cluster: &Cluster) -> String {
        let servers = cluster.guarded(self.clusters[place]);
        servers.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
    }

    pub(super) fn secured(&self) -> Secured {
        let clusters = self.clusters.iter().map(|method| self.files.of_cluster(*method)).collect();
        Secured { clusters, clients: self.files.of_clients(&[self.clients], "") }
    }

    /// The client with the settings that it needs to connect.
    pub(super) fn client(&self, spec: DriverSpec) -> DriverSpec {
        DriverSpec { credentials: self.files.credentials(self.clients), ..spec }
    }
}
