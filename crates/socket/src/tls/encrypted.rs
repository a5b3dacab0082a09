//! Decryption of PKCS #12 stores and PKCS #8 keys.

use aws_lc_rs::digest::{SHA256, digest};
use p12_keystore::{Pkcs12Archive, error::Error};
use pkcs8::{
    ObjectIdentifier,
    der::{self, Encode, Tag, TagNumber, asn1::AnyRef},
};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
};

/// Why a file cannot be decrypted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Locked {
    /// The password is wrong, or the file is damaged. Without a checksum both look alike.
    Password,
    /// The cipher or its parameters are not supported.
    Unsupported,
}

type Opened = Result<Arc<Pkcs12Archive>, Locked>;

/// The last result for each configured file, with a digest of content and password. Key derivation is slow by design,
/// and every status reads the files.
static LAST: Mutex<BTreeMap<PathBuf, (Vec<u8>, Opened)>> = Mutex::new(BTreeMap::new());

/// Decrypts a PKCS #12 store.
pub(super) fn store(path: &Path, der: &[u8], password: &str) -> Opened {
    let last = || LAST.lock().unwrap_or_else(PoisonError::into_inner);
    let input = [der, password.as_bytes()].map(|part| digest(&SHA256, part).as_ref().to_vec()).concat();
    if let Some((_, opened)) = last().get(path).filter(|(known, _)| *known == input) {
        return opened.clone();
    }
    let opened = Pkcs12Archive::from_pkcs12(der, password).map(Arc::new).map_err(|error| match error {
        Error::UnsupportedContentType
        | Error::UnsupportedCertificateType
        | Error::UnsupportedEncryptionScheme
        | Error::UnsupportedMacAlgorithm
        | Error::InvalidParameters => Locked::Unsupported,
        _ => Locked::Password,
    });
    last().insert(path.to_owned(), (input, opened.clone()));
    opened
}

/// A store with this encrypted PKCS #8 key alone (RFC 7292, section 4). Keys for Java often have a cipher of PKCS #12
/// (`-v1 PBE-SHA1-3DES`), which only the reader of stores knows.
pub(super) fn store_of_key(key: &[u8]) -> der::Result<Vec<u8>> {
    const DATA: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.7.1");
    const SHROUDED_KEY: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.12.10.1.2");
    const EXPLICIT: Tag = Tag::ContextSpecific { constructed: true, number: TagNumber(0) };
    let wrap = |tag, content: &[u8]| AnyRef::new(tag, content)?.to_der();
    let typed = |kind: ObjectIdentifier, value: &[u8]| {
        wrap(Tag::Sequence, &[kind.to_der()?, wrap(EXPLICIT, value)?].concat())
    };
    let list = |item: &[u8]| typed(DATA, &wrap(Tag::OctetString, &wrap(Tag::Sequence, item)?)?);
    wrap(Tag::Sequence, &[3_u8.to_der()?, list(&list(&typed(SHROUDED_KEY, key)?)?)?].concat())
}
