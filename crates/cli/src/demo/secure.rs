//! The demo with TLS and logins: clients have one set of credentials, for Pointsman, and each cluster another one, for Pointsman alone.
//!
//! Everything is a file in a directory of its own, with a configuration that can be copied.

use super::{ground::CLUSTERS, scene::now_ns};
use crate::{certs::Authority, users};
use aws_lc_rs::rand::{SecureRandom, SystemRandom};
use pointsman_core::{access::auth::users::Users, limits::SCRAM_MIN_ITERATIONS};
use pointsman_sandbox::local::{
    kafka::{ClusterSpec, Guard},
    security::{Mechanism, Method},
};
use pointsman_sandbox::{
    self as sandbox,
    client::{Login, Tls},
};
use std::{
    fs::{self, DirBuilder},
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};

/// The name by which clients call Pointsman.
pub(super) const NAME: &str = "localhost";
const BROKER: &str = "127.0.0.1";
/// The clients' user, whom no cluster knows.
const CLIENT: &str = "billing";
/// Who Pointsman is towards each cluster, and how it says so there.
const LOGINS: [(Mechanism, &str); CLUSTERS.len()] =
    [(Mechanism::Scram512, "pointsman"), (Mechanism::Plain, "api-key")];

/// Whom a client trusts, and who it is.
#[derive(Clone)]
pub(super) struct Access {
    pub(super) tls: Tls,
    pub(super) login: Login,
}

/// The files, and what is in them.
pub(super) struct Secure {
    dir: PathBuf,
    /// What clients need.
    pub(super) client: Access,
    clusters: Vec<Member>,
}

/// A cluster's own.
struct Member {
    access: Access,
    /// A key and a chain of certificates, as PEM: what its brokers show.
    keystore: String,
}

impl Secure {
    /// Makes everything.
    pub(super) fn prepare() -> Result<Self, String> {
        // In a container every demo may have the same process id, and a killed one leaves its directory behind.
        let dir = std::env::temp_dir().join(format!("pointsman-demo-{}-{}", std::process::id(), now_ns()));
        DirBuilder::new().mode(0o700).create(&dir).map_err(|e| format!("{}: {e}", dir.display()))?;
        let made = make(&dir);
        if made.is_err() {
            let _ = fs::remove_dir_all(&dir);
        }
        made
    }

    /// One of the files.
    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.dir.join(name)
    }

    /// How a cluster is reached past Pointsman.
    pub(super) fn access(&self, cluster: usize) -> &Access {
        &self.clusters[cluster].access
    }

    /// The sandbox's brokers with this security.
    pub(super) fn sandbox(&self, cluster: usize, spec: sandbox::ClusterSpec) -> sandbox::ClusterSpec {
        let Member { access: Access { login, .. }, keystore } = &self.clusters[cluster];
        sandbox::ClusterSpec {
            users: vec![(login.user.clone(), login.password.clone())],
            mechanisms: vec![login.mechanism],
            keystores: vec![keystore.clone(); spec.brokers],
            ..spec
        }
    }

    /// Real brokers with this security, on a listener beside the one by which the demo itself looks at them.
    pub(super) fn kafka(&self, cluster: usize, spec: ClusterSpec) -> ClusterSpec {
        let (name, login) = (CLUSTERS[cluster].0, &self.access(cluster).login);
        let guard = Guard {
            keystore: self.path(&format!("{name}.keystore.pem")),
            trusted: self.path(&format!("{name}-ca.pem")),
            user: login.user.clone(),
            password: login.password.clone(),
            tokens: None,
        };
        ClusterSpec { methods: vec![method(cluster)], guard: Some(guard), ..spec }
    }

    /// The lines that a cluster has in the configuration.
    pub(super) fn of_cluster(&self, cluster: usize) -> String {
        let (name, (mechanism, user)) = (CLUSTERS[cluster].0, LOGINS[cluster]);
        format!(
            "    tls: {{ ca_file: {name}-ca.pem }}\n    \
             sasl: {{ mechanism: {}, username: {user}, password: {{ file: {name}.password }} }}\n",
            mechanism.name()
        )
    }

    /// The lines that the virtual cluster has.
    pub(super) const fn of_clients() -> &'static str {
        "    tls: { cert_file: server.pem, key_file: server.key }\n    \
         sasl: { mechanisms: [SCRAM-SHA-512], users_file: users.scram }\n    \
         authorization: allow_everything\n"
    }

    /// Options of kcat with which one more client joins.
    pub(super) fn of_kcat(&self) -> String {
        let Login { mechanism, user, password } = &self.client.login;
        format!(
            " -X security.protocol=sasl_ssl -X ssl.ca.location={} -X sasl.mechanism={mechanism} \
             -X sasl.username={user} -X sasl.password={password}",
            self.path("ca.pem").display()
        )
    }
}

/// How Pointsman gets into a cluster.
pub(super) const fn method(cluster: usize) -> Method {
    Method::sasl_ssl(LOGINS[cluster].0)
}

impl Drop for Secure {
    fn drop(&mut self) {
        // A directory that is gone already is no trouble.
        let _ = fs::remove_dir_all(&self.dir);
    }
}

fn make(dir: &Path) -> Result<Secure, String> {
    let write = |name: &str, text: &str| {
        let path = dir.join(name);
        fs::write(&path, text).map_err(|e| format!("{}: {e}", path.display()))
    };
    let authority = Authority::new()?;
    let server = authority.broker(NAME, &[BROKER.to_owned()])?;
    write("ca.pem", &authority.pem())?;
    write("server.pem", &server.chain)?;
    write("server.key", &server.key)?;
    let login = login(Mechanism::Scram512, CLIENT)?;
    let user = users::with_password(&login.password, SCRAM_MIN_ITERATIONS)?;
    write("users.scram", &Users([(CLIENT.to_owned(), user)].into()).to_string())?;
    let client = Access { tls: Tls::trusting(&authority.pem())?, login };
    let mut clusters = Vec::new();
    for ((name, _), (mechanism, user)) in CLUSTERS.iter().zip(LOGINS) {
        // Each cluster has a CA and a password of its own, as those of different operators have.
        let authority = Authority::new()?;
        let issued = authority.broker(BROKER, &[])?;
        let access = Access { tls: Tls::trusting(&authority.pem())?, login: self::login(mechanism, user)? };
        let keystore = format!("{}{}", issued.key, issued.chain);
        write(&format!("{name}-ca.pem"), &authority.pem())?;
        write(&format!("{name}.password"), &access.login.password)?;
        write(&format!("{name}.keystore.pem"), &keystore)?;
        clusters.push(Member { access, keystore });
    }
    Ok(Secure { dir: dir.to_owned(), client, clusters })
}

/// With a new password.
fn login(mechanism: Mechanism, user: &str) -> Result<Login, String> {
    let mut bytes = [0_u8; 12];
    SystemRandom::new().fill(&mut bytes).map_err(|_| "the system has no random numbers")?;
    let password = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    Ok(Login { mechanism: mechanism.name(), user: user.to_owned(), password })
}
