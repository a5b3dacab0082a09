//! Certificates and keys as PEM, DER or PKCS #12. The content decides the format, not the name of the file.

use super::{
    encrypted::{self, Locked},
    files::FileFault,
    x509,
};
use crate::secrets;
use base64::{Engine, engine::general_purpose::STANDARD};
use p12_keystore::{Certificate, CertificateBag, Pkcs12Archive, PrivateKeyBag};
use pointsman_core::{config::SecretSource, support::text};
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer, pem::PemObject};
use std::{fs, path::Path, sync::Arc};

const SEQUENCE: u8 = 0x30;
const CONVERT_KEY: &str =
    "convert it: `openssl pkcs8 -topk8 -v2 aes256 -provider legacy -provider default -in OLD -out NEW`";
const CONVERT_STORE: &str =
    "convert it: `keytool -importkeystore -srckeystore OLD -destkeystore NEW.p12 -deststoretype PKCS12`";

/// A file that the configuration names.
#[derive(Debug, Clone, Copy)]
pub(super) struct File<'a> {
    /// The key of `tls` that names it.
    pub(super) key: &'static str,
    pub(super) path: &'a Path,
    pub(super) password: Option<&'a SecretSource>,
    /// What it should contain.
    pub(super) remedy: &'static str,
}

enum Content {
    Pem(Vec<u8>),
    Der(Vec<u8>),
    Store(Arc<Pkcs12Archive>),
}

impl File<'_> {
    /// The certificates to trust. Where keytool has marked some as trusted, the issuers of the store's own do not count.
    pub(super) fn trusted(&self) -> Result<Vec<CertificateDer<'static>>, FileFault> {
        self.certificates(|store| {
            let has_marks = store.certs.iter().any(|bag| bag.trusted);
            let counts = |bag: &&CertificateBag| !has_marks || bag.trusted || bag.local_key_id.is_some();
            Ok(store.certs.iter().filter(counts).map(|bag| &bag.cert).collect())
        })
    }

    /// The own certificate, followed by its issuers. Never empty.
    pub(super) fn chain(&self) -> Result<Vec<CertificateDer<'static>>, FileFault> {
        self.certificates(|store| {
            let id = self.only_key(store)?.local_key_id.as_ref().map(|id| &id.0);
            let mut next = store.certs.iter().find(|bag| bag.local_key_id.as_ref() == id);
            let mut chain = Vec::new();
            while let Some(last) = next.map(|bag| &bag.cert).filter(|found| !chain.contains(found)) {
                chain.push(last);
                next = store.certs.iter().find(|bag| bag.cert.subject() == last.issuer());
            }
            Ok(chain)
        })
    }

    pub(super) fn private_key(&self) -> Result<PrivateKeyDer<'static>, FileFault> {
        let missing = || self.fault("has no private key");
        let decrypt =
            |key: &[u8]| self.decrypt(&encrypted::store_of_key(key).map_err(|_| missing())?, CONVERT_KEY);
        let store = match self.content()? {
            Content::Store(store) => store,
            Content::Der(der) if x509::certificate(&der).is_some() => return Err(missing()),
            // A key that is not encrypted begins with its version.
            Content::Der(der) if inside(&der).starts_with(&[SEQUENCE]) => decrypt(&der)?,
            Content::Der(der) => return der.try_into().map_err(|_| missing()),
            Content::Pem(pem) => match (PrivateKeyDer::from_pem_slice(&pem), String::from_utf8_lossy(&pem)) {
                (Ok(key), _) => return Ok(key),
                (_, text) if text.contains("Proc-Type: 4,ENCRYPTED") => {
                    return Err(self.fault_with("is encrypted in OpenSSL's traditional format", CONVERT_KEY));
                }
                (_, text) => decrypt(&encrypted_block(&text).ok_or_else(missing)?)?,
            },
        };
        Ok(PrivateKeyDer::Pkcs8(self.only_key(&store)?.key.as_der().to_vec().into()))
    }

    /// Certificate revocation lists. CAs publish them as DER, one list in each file.
    pub(super) fn revocations(&self) -> Result<Vec<CertificateRevocationListDer<'static>>, FileFault> {
        let found: Vec<CertificateRevocationListDer<'_>> = match self.content()? {
            Content::Pem(pem) => self.blocks(&pem)?,
            Content::Der(der) => vec![der.into()],
            Content::Store(_) => Vec::new(),
        };
        if found.is_empty() { Err(self.fault("has no revocation list")) } else { Ok(found) }
    }

    /// Names the file, but not its content.
    pub(super) fn fault(&self, problem: &str) -> FileFault {
        self.fault_with(problem, self.remedy)
    }

    pub(super) fn fault_with(&self, problem: &str, remedy: &str) -> FileFault {
        FileFault {
            key: self.key,
            problem: format!("{} {problem}", self.path.display()),
            remedy: remedy.into(),
        }
    }

    fn certificates(
        &self,
        choose: impl FnOnce(&Pkcs12Archive) -> Result<Vec<&Certificate>, FileFault>,
    ) -> Result<Vec<CertificateDer<'static>>, FileFault> {
        let found = match self.content()? {
            Content::Pem(pem) => self.blocks(&pem)?,
            Content::Der(der) if x509::certificate(&der).is_some() => vec![der.into()],
            Content::Der(_) => Vec::new(),
            Content::Store(store) => choose(&store)?.iter().map(|one| one.as_der().to_vec().into()).collect(),
        };
        if found.is_empty() { Err(self.fault("has no certificate")) } else { Ok(found) }
    }

    fn blocks<T: PemObject>(&self, pem: &[u8]) -> Result<Vec<T>, FileFault> {
        T::pem_slice_iter(pem)
            .collect::<Result<_, _>>()
            .map_err(|e| self.fault(&format!("is not a PEM file: {e}")))
    }

    fn only_key<'s>(&self, store: &'s Pkcs12Archive) -> Result<&'s PrivateKeyBag, FileFault> {
        match &store.keys[..] {
            [] => Err(self.fault("has no private key")),
            [only] => Ok(only),
            _ => Err(self.fault_with(
                "has several private keys",
                "copy one: `keytool -importkeystore -srckeystore OLD -srcalias NAME -destkeystore NEW.p12`",
            )),
        }
    }

    fn content(&self) -> Result<Content, FileFault> {
        /// The integer 3.
        const STORE_VERSION: [u8; 3] = [2, 1, 3];
        let bytes = fs::read(self.path).map_err(|e| self.fault(&format!("cannot be read: {e}")))?;
        match (text::decode(&bytes), &bytes[..]) {
            (Ok(text), _) => Ok(Content::Pem(text.into_bytes())),
            (_, [0xfe, 0xed, 0xfe, 0xed, ..] | [0xce, 0xce, 0xce, 0xce, ..]) => {
                Err(self.fault_with("is a Java keystore (JKS or JCEKS)", CONVERT_STORE))
            }
            (_, [SEQUENCE, 0x80, ..]) => Err(self.fault_with("is encoded as BER, not DER", CONVERT_STORE)),
            (_, [SEQUENCE, ..]) if inside(&bytes).starts_with(&STORE_VERSION) => {
                self.decrypt(&bytes, CONVERT_STORE).map(Content::Store)
            }
            (_, [SEQUENCE, ..]) => Ok(Content::Der(bytes)),
            // PEM files may have text in any encoding between their blocks.
            _ => Ok(Content::Pem(bytes)),
        }
    }

    /// `convert`: the remedy for an unsupported cipher.
    fn decrypt(&self, store: &[u8], convert: &str) -> Result<Arc<Pkcs12Archive>, FileFault> {
        let key = match self.key {
            "ca_file" => "ca_password",
            "client_ca_file" => "client_ca_password",
            _ => "key_password",
        };
        let remedy = format!("give its password in `{key}`, as {{ env: NAME }} or {{ file: PATH }}");
        let password = self.password.map(secrets::read_now).transpose();
        let password =
            password.map_err(|why| self.fault_with(&format!("needs a password, but {why}"), &remedy))?;
        let text = password.as_ref().map_or("", |password| password.expose());
        encrypted::store(self.path, store, text).map_err(|locked| match locked {
            Locked::Unsupported => self.fault_with("is encrypted in a way that is not supported", convert),
            Locked::Password if password.is_none() => self.fault_with("needs a password", &remedy),
            Locked::Password => self.fault_with("has another password, or is damaged", &remedy),
        })
    }
}

/// What follows the tag and the length of an element, even of a truncated one.
fn inside(der: &[u8]) -> &[u8] {
    let further = der.get(1).map_or(0, |length| length.saturating_sub(0x80));
    der.get(2 + usize::from(further)..).unwrap_or_default()
}

/// rustls skips this kind of PEM block.
fn encrypted_block(pem: &str) -> Option<Vec<u8>> {
    let (_, rest) = pem.split_once("-----BEGIN ENCRYPTED PRIVATE KEY-----")?;
    STANDARD.decode(rest.split_once("-----END")?.0.split_whitespace().collect::<String>()).ok()
}
