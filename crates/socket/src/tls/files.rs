//! Certificates and keys in files, which are read again when they change.

use pointsman_core::{
    config::{ClientAuth, ClientTls, ListenerTls, ServerNameRule},
    text,
};
use rustls::{
    ClientConfig, RootCertStore, ServerConfig,
    crypto::{CryptoProvider, aws_lc_rs},
    pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer, pem::PemObject},
    server::{VerifierBuilderError, WebPkiClientVerifier},
};
use std::{
    fmt, fs,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};
use tokio::time::Instant;

use super::{
    keys::{self, KeyFault},
    names::AnyName,
};

/// Time between two checks of the files.
const MAX_AGE: Duration = Duration::from_secs(1);

/// An error in a file. It never contains the content of the file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileFault {
    /// The key of `tls` that names the file.
    pub key: &'static str,
    /// The file and the problem.
    pub problem: String,
    /// What to do.
    pub remedy: String,
}

impl fmt::Display for FileFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}; {}", self.key, self.problem, self.remedy)
    }
}

impl std::error::Error for FileFault {}

/// Changes whenever a file does, also if it is replaced by one with the same time and length, or if only its permissions change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stamp {
    /// Time of the last change of the inode, which cannot be set.
    changed: (i64, i64),
    inode: u64,
    len: u64,
}

impl Stamp {
    /// The stamp of a file; `None`: it is missing or not accessible.
    pub fn of(file: &Path) -> Option<Self> {
        let data = fs::metadata(file).ok()?;
        Some(Self { changed: (data.ctime(), data.ctime_nsec()), inode: data.ino(), len: data.len() })
    }
}

/// A part of the configuration that names files.
pub trait Reads {
    /// The result of reading the files.
    type Config;

    /// The paths of the files.
    fn files(&self) -> Vec<&Path>;

    /// Reads the files.
    ///
    /// # Errors
    /// A file is missing or invalid.
    fn read(&self) -> Result<Self::Config, FileFault>;
}

/// The last valid content of some files. They are read when the content is requested.
#[derive(Debug)]
pub struct Watched<R: Reads> {
    rules: R,
    seen: Mutex<Seen<R::Config>>,
}

#[derive(Debug)]
struct Seen<T> {
    looked: Option<Instant>,
    stamps: Vec<Option<Stamp>>,
    good: Option<Arc<T>>,
    fault: Option<FileFault>,
}

impl<R: Reads> From<R> for Watched<R> {
    fn from(rules: R) -> Self {
        let seen = Seen { looked: None, stamps: Vec::new(), good: None, fault: None };
        Self { rules, seen: Mutex::new(seen) }
    }
}

impl<R: Reads> Watched<R> {
    /// The present content. If the files are invalid now, it is the last valid one.
    ///
    /// # Errors
    /// The files have never been valid.
    pub fn current(&self) -> Result<Arc<R::Config>, FileFault> {
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        if seen.looked.is_none_or(|looked| looked.elapsed() >= MAX_AGE) {
            seen.looked = Some(Instant::now());
            // The stamps come first, so that a change during the read is noticed later.
            let stamps: Vec<_> = self.rules.files().into_iter().map(Stamp::of).collect();
            if stamps != seen.stamps || seen.good.is_none() || seen.fault.is_some() {
                match self.rules.read() {
                    Ok(read) => (seen.good, seen.fault) = (Some(Arc::new(read)), None),
                    Err(fault) => seen.fault = Some(fault),
                }
                seen.stamps = stamps;
            }
        }
        let fault = seen.fault.clone();
        seen.good.clone().ok_or_else(|| fault.unwrap_or_else(|| internal("nothing was read")))
    }

    /// The error in the present files, if there is one.
    pub fn fault(&self) -> Option<FileFault> {
        let unread = self.current().err();
        unread.or_else(|| self.seen.lock().unwrap_or_else(PoisonError::into_inner).fault.clone())
    }

    /// The part of the configuration that names the files.
    pub fn rules(&self) -> &R {
        &self.rules
    }
}

pub(super) fn provider() -> Arc<CryptoProvider> {
    Arc::new(aws_lc_rs::default_provider())
}

impl Reads for ClientTls {
    type Config = ClientConfig;

    fn files(&self) -> Vec<&Path> {
        let identity = self.identity.iter().flat_map(|(certificate, key)| [certificate, key]);
        self.ca_file.iter().chain(identity).map(PathBuf::as_path).collect()
    }

    fn read(&self) -> Result<ClientConfig, FileFault> {
        let roots = match &self.ca_file {
            Some(path) => authorities("ca_file", path)?,
            None => system_authorities()?,
        };
        let builder = ClientConfig::builder_with_provider(provider());
        let builder = builder.with_safe_default_protocol_versions().map_err(internal)?;
        let roots = Arc::new(roots);
        let builder = if self.server_name == ServerNameRule::Any {
            builder
                .dangerous()
                .with_custom_certificate_verifier(AnyName::new(roots, provider()).map_err(internal)?)
        } else {
            builder.with_root_certificates(roots)
        };
        let Some((certificate, key)) = &self.identity else { return Ok(builder.with_no_client_auth()) };
        let chain = certificates("cert_file", certificate, CLIENT_CHAIN)?;
        let private = private_key(key, certificate, &chain[0])?;
        builder.with_client_auth_cert(chain, private).map_err(|e| misfit(key, certificate, &e))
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
            .collect()
    }

    fn read(&self) -> Result<ServerConfig, FileFault> {
        let builder = ServerConfig::builder_with_provider(provider());
        let builder = builder.with_safe_default_protocol_versions().map_err(internal)?;
        let builder = match &self.client_ca_file {
            Some(path) if self.client_auth != ClientAuth::None => {
                let roots = Arc::new(authorities("client_ca_file", path)?);
                let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider());
                let optional = self.client_auth == ClientAuth::Optional;
                let verifier = if optional { verifier.allow_unauthenticated() } else { verifier };
                let lists = self.crl_file.as_deref().map(revocations).transpose()?;
                let verifier = verifier.with_crls(lists.unwrap_or_default());
                let refused = |e: VerifierBuilderError| {
                    let (key, path) = match (&e, &self.crl_file) {
                        (VerifierBuilderError::InvalidCrl(_), Some(lists)) => ("crl_file", lists),
                        _ => ("client_ca_file", path),
                    };
                    fault(
                        key,
                        path,
                        &format!("cannot be used: {e}"),
                        if key == "crl_file" { CRL } else { CA },
                    )
                };
                builder.with_client_cert_verifier(verifier.build().map_err(refused)?)
            }
            _ => builder.with_no_client_auth(),
        };
        let chain = chain(&self.cert_file)?;
        let private = private_key(&self.key_file, &self.cert_file, &chain[0])?;
        let config = builder.with_single_cert(chain, private);
        let mut config = config.map_err(|e| misfit(&self.key_file, &self.cert_file, &e))?;
        // Clients can resume a session without a full handshake, also after a restart of their application.
        config.ticketer = aws_lc_rs::Ticketer::new().map_err(internal)?;
        Ok(config)
    }
}

const CA: &str = "name a PEM file with the certificate of the CA that the other side's certificate is from";
const CRL: &str =
    "name a PEM or DER file with the revocation list of each CA that clients' certificates are from";
const CLIENT_CHAIN: &str = "name a PEM file with a chain of certificates, the client's own first";
const SERVER_CHAIN: &str = "name a PEM file with a chain of certificates, the server's own first";
const KEY: &str = "name a PEM file with the key of the certificate in `cert_file`, not encrypted";

fn authorities(key: &'static str, path: &Path) -> Result<RootCertStore, FileFault> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates(key, path, CA)? {
        let refused = |e| fault(key, path, &format!("has a certificate that is not valid for a CA: {e}"), CA);
        roots.add(certificate).map_err(refused)?;
    }
    Ok(roots)
}

fn system_authorities() -> Result<RootCertStore, FileFault> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    if roots.is_empty() {
        let problem = "this system has no certificates of public CAs".into();
        let remedy = "install them (Debian: ca-certificates), or name the CA's file";
        return Err(FileFault { key: "ca_file", problem, remedy: remedy.into() });
    }
    Ok(roots)
}

/// The certificate chain of a server, its own certificate first.
pub(super) fn chain(path: &Path) -> Result<Vec<CertificateDer<'static>>, FileFault> {
    certificates("cert_file", path, SERVER_CHAIN)
}

fn certificates(
    key: &'static str,
    path: &Path,
    remedy: &str,
) -> Result<Vec<CertificateDer<'static>>, FileFault> {
    let text = content(key, path, remedy)?;
    let found: Vec<_> = CertificateDer::pem_slice_iter(&text)
        .collect::<Result<_, _>>()
        .map_err(|e| fault(key, path, &format!("is not a PEM file: {e}"), remedy))?;
    if found.is_empty() {
        return Err(fault(key, path, "has no certificate", remedy));
    }
    Ok(found)
}

/// Certificate revocation lists. CAs publish them as DER, one list in each file.
pub(super) fn revocations(path: &Path) -> Result<Vec<CertificateRevocationListDer<'static>>, FileFault> {
    const SEQUENCE: u8 = 0x30;
    let bytes = content("crl_file", path, CRL)?;
    if bytes.first() == Some(&SEQUENCE) {
        return Ok(vec![bytes.into()]);
    }
    let found: Vec<_> = CertificateRevocationListDer::pem_slice_iter(&bytes)
        .collect::<Result<_, _>>()
        .map_err(|e| fault("crl_file", path, &format!("is not a PEM file: {e}"), CRL))?;
    if found.is_empty() { Err(fault("crl_file", path, "has no revocation list", CRL)) } else { Ok(found) }
}

/// The key of `certificate`, which is the first one in `cert_file`.
fn private_key(
    path: &Path,
    cert_file: &Path,
    certificate: &[u8],
) -> Result<PrivateKeyDer<'static>, FileFault> {
    let text = content("key_file", path, KEY)?;
    let key = PrivateKeyDer::from_pem_slice(&text)
        .map_err(|_| fault("key_file", path, "has no private key", KEY))?;
    keys::usable(key, certificate).map_err(|why| match why {
        KeyFault::Mismatch => misfit(path, cert_file, &rustls::InconsistentKeys::KeyMismatch.into()),
        KeyFault::Unsupported => {
            let remedy = format!("issue the certificate for a key that is {}", keys::SUPPORTED);
            fault(
                "key_file",
                path,
                "has a key whose kind or size is not supported, or a damaged one",
                &remedy,
            )
        }
    })
}

fn content(key: &'static str, path: &Path, remedy: &str) -> Result<Vec<u8>, FileFault> {
    let bytes = fs::read(path).map_err(|e| fault(key, path, &format!("cannot be read: {e}"), remedy))?;
    // PEM files may have text in any encoding between their blocks, which is kept if it cannot be decoded. DER is never
    // text.
    Ok(text::decode(&bytes).map_or(bytes, String::into_bytes))
}

fn misfit(key: &Path, certificate: &Path, error: &rustls::Error) -> FileFault {
    let problem = format!("does not fit the certificate in {}: {error}", certificate.display());
    fault("key_file", key, &problem, KEY)
}

/// Names the file, but not its content.
fn fault(key: &'static str, path: &Path, problem: &str, remedy: &str) -> FileFault {
    FileFault { key, problem: format!("{} {problem}", path.display()), remedy: remedy.to_owned() }
}

fn internal(error: impl fmt::Display) -> FileFault {
    FileFault { key: "cert_file", problem: error.to_string(), remedy: "report it".into() }
}

#[cfg(test)]
mod tests {
    use super::Stamp;
    use pointsman_testkit::process::run_dir;
    use std::{
        fs::{self, File, Permissions},
        os::unix::fs::PermissionsExt,
    };

    /// `cp -p` and the like keep the time of a file, and a new password has the length of the old one.
    #[test]
    fn every_change_of_a_file_is_noticed() {
        let file = run_dir().join("stamp");
        let (new, other) = (file.with_extension("new"), Permissions::from_mode(0o600));
        assert_eq!(Stamp::of(&file), None);
        fs::write(&file, "one").expect("a writable directory");
        let first = Stamp::of(&file);
        assert!(first.is_some() && first == Stamp::of(&file));
        fs::write(&new, "two").expect("a writable directory");
        let time = fs::metadata(&file).and_then(|data| data.modified()).expect("a time");
        File::options().write(true).open(&new).and_then(|f| f.set_modified(time)).expect("its owner");

        fs::rename(&new, &file).expect("a writable directory");
        let second = Stamp::of(&file);
        assert_ne!(second, first);

        // The time of a change has the grain of the kernel's clock: some milliseconds.
        let changed = (0..100_000).any(|_| {
            fs::set_permissions(&file, other.clone()).expect("its owner");
            Stamp::of(&file) != second
        });
        assert!(changed, "{second:?}");
        fs::remove_file(&file).expect("a file");
    }
}
