//! The files that the sides of a test need: certificates of one CA, a user with a password, and tokens.

use std::fmt::Write as _;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use serde::Serialize;

use super::issuer::{AUDIENCE, ISSUER, Issuer};
use super::{Mechanism, Method, Transport};
use crate::cache;
use crate::kafka::Guard;

/// Who clients are, and who Pointsman is towards brokers.
pub const USER: &str = "billing";
/// The user's password, with what must be escaped somewhere.
pub const PASSWORD: &str = "s3cret,=of billing";
const BROKER: &str = "127.0.0.1";
const LIFETIME: Duration = Duration::from_secs(24 * 3600);

/// What a client's program is told, in words that are no library's; what it does not need is absent.
#[derive(Clone, Debug, Default, Serialize, PartialEq, Eq)]
pub struct Credentials {
    /// PEM file with the CA that the client trusts. Without it there is no TLS.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca: Option<PathBuf>,
    /// PEM file with the client's own certificate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cert: Option<PathBuf>,
    /// PEM file with its key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<PathBuf>,
    /// PEM file with both.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keystore: Option<PathBuf>,
    /// The SASL mechanism. Without it the client does not log in.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mechanism: Option<&'static str>,
    /// The user, for all mechanisms but OAUTHBEARER.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<&'static str>,
    /// The password.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password: Option<&'static str>,
    /// The file with the token, for OAUTHBEARER.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<PathBuf>,
}

/// The files.
#[derive(Debug)]
pub struct Files {
    dir: PathBuf,
    issuer: Issuer,
}

impl Files {
    /// Makes them in a directory of their own, with the commands of the binary under test.
    pub fn make(binary: &Path, dir: &Path) -> Result<Self, String> {
        fs::create_dir_all(dir).map_err(|e| format!("{}: {e}", dir.display()))?;
        let names = ["localhost", "b0.localhost", "b1.localhost", "b2.localhost"];
        let names = names.into_iter().flat_map(|name| ["--proxy", name]);
        let certs = ["certs", "--force", "--out", ".", "--broker", BROKER, "--client", USER];
        run(binary, dir, certs.into_iter().chain(names), "")?;
        let _ = fs::remove_file(dir.join("users.scram"));
        let files = Self { dir: dir.to_owned(), issuer: Issuer::new()? };
        files.add_user(binary, USER)?;
        cache::write(&files.path("jwks.json"), &files.issuer.keys())?;
        files.renew_token(LIFETIME)?;
        Ok(files)
    }

    /// Adds a user of Pointsman, with [`PASSWORD`].
    pub fn add_user(&self, binary: &Path, name: &str) -> Result<(), String> {
        run(binary, &self.dir, ["users", "add", name, "-f", "users.scram"], PASSWORD)
    }

    /// One of them.
    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.join(name)
    }

    /// Puts a fresh token in the place of the last one. Who reads the file sees either of the two.
    pub fn renew_token(&self, lifetime: Duration) -> Result<(), String> {
        let (new, token) = (self.path("token.new"), self.path("token"));
        cache::write(&new, &self.issuer.token(USER, lifetime)?)?;
        fs::rename(new, &token).map_err(|e| format!("{}: {e}", token.display()))
    }

    /// What a client needs for a method; nothing for plain TCP without a login.
    pub fn credentials(&self, method: Method) -> Option<Credentials> {
        let tls = method.transport != Transport::Plain;
        let own = method.transport == Transport::Mutual;
        let token = method.login == Some(Mechanism::OAuthBearer);
        let password = method.login.is_some() && !token;
        let file = |wanted: bool, name: &str| wanted.then(|| self.path(name));
        let credentials = Credentials {
            ca: file(tls, "ca.pem"),
            cert: file(own, "billing.pem"),
            key: file(own, "billing.key"),
            keystore: file(own, "billing.keystore.pem"),
            mechanism: method.login.map(Mechanism::name),
            user: password.then_some(USER),
            password: password.then_some(PASSWORD),
            token: file(token, "token"),
        };
        (credentials != Credentials::default()).then_some(credentials)
    }

    /// What brokers need for all methods.
    pub fn guard(&self) -> Guard {
        Guard {
            keystore: self.path("127.0.0.1.keystore.pem"),
            trusted: self.path("ca.pem"),
            user: USER.to_owned(),
            password: PASSWORD.to_owned(),
            tokens: Some((self.path("jwks.json"), ISSUER.to_owned(), AUDIENCE.to_owned())),
        }
    }

    /// The keys of `clusters.NAME` for a cluster that wants this method, each with a comma before it.
    pub fn of_cluster(&self, method: Method) -> String {
        let mut text = String::new();
        let file = |name: &str| self.path(name).display().to_string();
        if method.transport != Transport::Plain {
            let own = match method.transport {
                Transport::Mutual => {
                    format!(", cert_file: {}, key_file: {}", file("billing.pem"), file("billing.key"))
                }
                _ => String::new(),
            };
            let _ = write!(text, ", tls: {{ ca_file: {}{own} }}", file("ca.pem"));
        }
        if let Some(mechanism) = method.login {
            let who = match mechanism {
                Mechanism::OAuthBearer => format!("token: {{ file: {} }}", file("token")),
                _ => format!("username: {USER}, password: '{PASSWORD}'"),
            };
            let _ = write!(text, ", sasl: {{ mechanism: {}, {who} }}", mechanism.name());
        }
        text
    }

    /// The keys of `virtual_clusters.NAME` for clients that use one of these methods, which share a transport; a line each. `more`:
    /// further keys of `sasl`, with a comma before each.
    pub fn of_clients(&self, methods: &[Method], more: &str) -> String {
        let mut text = String::new();
        let file = |name: &str| self.path(name).display().to_string();
        let transport = methods.first().map_or(Transport::Plain, |method| method.transport);
        if transport != Transport::Plain {
            let clients = match transport {
                Transport::Mutual => format!(", client_ca_file: {}", file("ca.pem")),
                _ => String::new(),
            };
            let (cert, key) = (file("127.0.0.1.pem"), file("127.0.0.1.key"));
            let _ = writeln!(text, "    tls: {{ cert_file: {cert}, key_file: {key}{clients} }}");
        }
        let mechanisms: Vec<&str> = methods.iter().filter_map(|m| m.login.map(Mechanism::name)).collect();
        if !mechanisms.is_empty() {
            let tokens = match mechanisms.contains(&Mechanism::OAuthBearer.name()) {
                true => format!(
                    ", oauthbearer: {{ jwks_file: {}, expected_issuer: '{ISSUER}', expected_audience: {AUDIENCE} }}",
                    file("jwks.json")
                ),
                false => String::new(),
            };
            let (names, users) = (mechanisms.join(", "), file("users.scram"));
            let _ =
                writeln!(text, "    sasl: {{ mechanisms: [{names}], users_file: {users}{tokens}{more} }}");
        }
        if transport == Transport::Mutual || !mechanisms.is_empty() {
            text.push_str("    authorization: allow_everything\n");
        }
        text
    }
}

fn run<'a>(
    binary: &Path,
    dir: &Path,
    args: impl IntoIterator<Item = &'a str>,
    input: &str,
) -> Result<(), String> {
    let mut command = Command::new(std::path::absolute(binary).map_err(|e| e.to_string())?);
    command.args(args).current_dir(dir).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().map_err(|e| format!("{}: {e}", binary.display()))?;
    if let Some(mut stdin) = child.stdin.take() {
        stdin.write_all(input.as_bytes()).map_err(|e| format!("standard input of {command:?}: {e}"))?;
    }
    let output = child.wait_with_output().map_err(|e| format!("{command:?}: {e}"))?;
    let printed = String::from_utf8_lossy(&output.stderr);
    if output.status.success() { Ok(()) } else { Err(format!("{command:?}: {}", printed.trim())) }
}
