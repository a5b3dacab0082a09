//! TLS of the generator, of the sink and of the proxies between them: certificates of one CA, and one cipher suite for everybody.
//!
//! Kafka's clients negotiate AES-256-GCM with all these proxies. Left to choose, each library would choose something else.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::client::Resumption;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
use rustls::{ClientConfig, RootCertStore, ServerConfig};

use crate::security::Files;

const CERTIFICATE: &str = "127.0.0.1.pem";

/// The files, and what is made of them.
#[derive(Clone, Debug)]
pub(super) struct Tls {
    /// The CA that everybody trusts.
    pub(super) ca: PathBuf,
    /// The certificate that servers show, for `127.0.0.1` and `localhost`.
    pub(super) cert: PathBuf,
    /// Its key.
    pub(super) key: PathBuf,
    /// Both in one file.
    pub(super) keystore: PathBuf,
    /// The users of Pointsman.
    pub(super) users: PathBuf,
    /// Whether clients log in with SCRAM after the handshake.
    pub(super) logs_in: bool,
    /// How clients connect: each with a full handshake.
    pub(super) client: Arc<ClientConfig>,
    /// What a sink shows that speaks TLS.
    pub(super) server: Arc<ServerConfig>,
}

impl Tls {
    /// Makes the files with the commands of this binary.
    pub(super) fn make(binary: &Path, dir: &Path) -> Result<Self, String> {
        let files = Files::make(binary, dir)?;
        let [ca, cert, key, keystore] =
            ["ca.pem", CERTIFICATE, "127.0.0.1.key", "127.0.0.1.keystore.pem"].map(|name| files.path(name));
        let (client, server) = (Arc::new(client(&ca)?), Arc::new(server(&cert, &key)?));
        Ok(Self { ca, cert, key, keystore, users: files.path("users.scram"), logs_in: false, client, server })
    }
}

fn provider() -> Arc<CryptoProvider> {
    let mut provider = aws_lc_rs::default_provider();
    provider.cipher_suites = vec![aws_lc_rs::cipher_suite::TLS13_AES_256_GCM_SHA384];
    Arc::new(provider)
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let read = CertificateDer::pem_file_iter(path).and_then(Iterator::collect);
    read.map_err(|e| format!("{}: {e}", path.display()))
}

fn client(ca: &Path) -> Result<ClientConfig, String> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates(ca)?);
    let builder = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    let builder = builder.map_err(|e| e.to_string())?;
    let mut config = builder.with_root_certificates(roots).with_no_client_auth();
    config.resumption = Resumption::disabled();
    Ok(config)
}

fn server(cert: &Path, key: &Path) -> Result<ServerConfig, String> {
    let own = PrivateKeyDer::from_pem_file(key).map_err(|e| format!("{}: {e}", key.display()))?;
    let builder = ServerConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    let builder = builder.map_err(|e| e.to_string())?.with_no_client_auth();
    builder.with_single_cert(certificates(cert)?, own).map_err(|e| format!("{}: {e}", cert.display()))
}
