//! The configurations of rustls for clients and servers, from the files of `tls`.

use super::{
    explain::SUPPORTED,
    files::{FileFault, Reads, internal},
    formats::File,
    provider::provider,
    trust::{Clients, Peer, Servers, Trust},
    x509,
};
use pointsman_core::config::{ClientAuth, ClientTls, ListenerTls, Passwords, ServerNameRule};
use rustls::{
    ClientConfig, RootCertStore, ServerConfig,
    crypto::aws_lc_rs::{Ticketer, sign::any_supported_type},
    sign::{CertifiedKey, SingleCertAndKey},
};
use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

const CA: &str = "name a PEM or PKCS #12 file with the other side's certificate, or with that of its CA";
const CRL: &str =
    "name a PEM or DER file with the revocation list of each CA that clients' certificates are from";
const CHAIN: &str = "name a PEM or PKCS #12 file with a chain of certificates, Pointsman's own first";
const KEY: &str = "name a PEM or PKCS #12 file with the key of the certificate in `cert_file`";

impl Reads for ClientTls {
    type Config = ClientConfig;

    fn files(&self) -> Vec<&Path> {
        let identity = self.identity.iter().flat_map(|(certificate, key)| [certificate, key]);
        self.ca_file.iter().chain(identity).map(PathBuf::as_path).chain(self.passwords.files()).collect()
    }

    fn read(&self) -> Result<ClientConfig, FileFault> {
        let trust = match &self.ca_file {
            Some(path) => trust("ca_file", Peer::Server, path, &self.passwords)?,
            None => system_trust()?,
        };
        let servers = Servers { trust, checks_name: self.server_name != ServerNameRule::Any };
        let builder = ClientConfig::builder_with_provider(provider());
        let builder = builder.with_safe_default_protocol_versions().map_err(internal)?;
        let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(servers));
        let Some((certificate, key)) = &self.identity else { return Ok(builder.with_no_client_auth()) };
        Ok(builder.with_client_cert_resolver(identity(certificate, key, &self.passwords)?))
    }
}

impl Reads for ListenerTls {
    type Config = ServerConfig;

    fn files(&self) -> Vec<&Path> {
        [&self.cert_file, &self.key_file]
            .into_iter()
            .chain(&self.client_ca_file)
            .chain(&self.crl_file)
            .map(PathBuf::as_path)
            .chain(self.passwords.files())
            .collect()
    }

    fn read(&self) -> Result<ServerConfig, FileFault> {
        let builder = ServerConfig::builder_with_provider(provider());
        let builder = builder.with_safe_default_protocol_versions().map_err(internal)?;
        let builder = match &self.client_ca_file {
            Some(path) if self.client_auth != ClientAuth::None => {
                let trust = trust("client_ca_file", Peer::Client, path, &self.passwords)?;
                let file = self.crl_file.as_deref().map(crl_file);
                let lists = file.as_ref().map(File::revocations).transpose()?.unwrap_or_default();
                let clients = Clients::new(trust, lists, self.client_auth == ClientAuth::Required);
                let clients = clients.map_err(|error| match file {
                    Some(file) => file.fault(&format!("cannot be used: {error}")),
                    None => internal(error),
                })?;
                builder.with_client_cert_verifier(Arc::new(clients))
            }
            _ => builder.with_no_client_auth(),
        };
        let mut config =
            builder.with_cert_resolver(identity(&self.cert_file, &self.key_file, &self.passwords)?);
        // Clients can resume a session without a full handshake, also after a restart of their application.
        config.ticketer = Ticketer::new().map_err(internal)?;
        Ok(config)
    }
}

pub(super) fn cert_file<'a>(path: &'a Path, passwords: &'a Passwords) -> File<'a> {
    File { key: "cert_file", path, password: passwords.key.as_ref(), remedy: CHAIN }
}

pub(super) fn crl_file(path: &Path) -> File<'_> {
    File { key: "crl_file", path, password: None, remedy: CRL }
}

fn trust(key: &'static str, peer: Peer, path: &Path, passwords: &Passwords) -> Result<Trust, FileFault> {
    let file = File { key, path, password: passwords.trusted.as_ref(), remedy: CA };
    Trust::of_file(file.trusted()?, peer).map_err(|_| file.fault("has a damaged certificate"))
}

fn system_trust() -> Result<Trust, FileFault> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    if roots.is_empty() {
        let problem = "this system has no certificates of public CAs".into();
        let remedy = "install them (Debian: ca-certificates), or name the CA's file";
        return Err(FileFault { key: "ca_file", problem, remedy: remedy.into() });
    }
    Ok(Trust::of_roots(roots))
}

/// The own certificate with its key. They are compared here, because rustls cannot read a version 1 certificate.
fn identity(
    certificate: &Path,
    key: &Path,
    passwords: &Passwords,
) -> Result<Arc<SingleCertAndKey>, FileFault> {
    let cert_file = cert_file(certificate, passwords);
    let key_file = File { key: "key_file", path: key, remedy: KEY, ..cert_file };
    let chain = cert_file.chain()?;
    let own = x509::certificate(&chain[0]).ok_or_else(|| cert_file.fault("has a damaged certificate"))?;
    let key = any_supported_type(&key_file.private_key()?).map_err(|_| {
        let remedy = format!("issue the certificate for a key that is {SUPPORTED}");
        key_file.fault_with("has a key whose kind or size is not supported, or a damaged one", &remedy)
    })?;
    if key.public_key().is_some_and(|public| public.as_ref() != own.public_key().raw) {
        let problem =
            format!("does not fit the certificate in {}: their public keys differ", certificate.display());
        return Err(key_file.fault(&problem));
    }
    Ok(Arc::new(CertifiedKey::new(chain, key).into()))
}
