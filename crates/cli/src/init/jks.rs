//! Java keystores in the format JKS, as PEM. An error never quotes the file.
//!
//! The format is that of `JavaKeyStore` and `KeyProtector` in the JDK. Decision 13 says why no crate reads it.

use aws_lc_rs::digest::{Digest, SHA1_FOR_LEGACY_USE_ONLY, SHA1_OUTPUT_LEN, digest};
use base64::{Engine, engine::general_purpose::STANDARD};
use pkcs8::der::{Decode, asn1::AnyRef};
use pointsman_core::limits::MAX_CONFIG;
use std::{fs::File, io::Read, iter::successors, path::Path};

const MAGIC: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];
const PRIVATE_KEY: u32 = 1;
const TRUSTED_CERTIFICATE: u32 = 2;
/// Stands between the password and the content in the checksum of a store.
const CHECKSUM_SALT: &[u8] = b"Mighty Aphrodite";
const BYTES_PER_PEM_LINE: usize = 48;

/// The entries of a store. They borrow from the file, so no length in it causes an allocation.
#[derive(Default)]
pub(super) struct Store<'a> {
    trusted: Vec<&'a [u8]>,
    keys: Vec<KeyEntry<'a>>,
}

struct KeyEntry<'a> {
    /// An `EncryptedPrivateKeyInfo` of PKCS #8.
    encrypted: &'a [u8],
    /// Its own certificate first.
    chain: Vec<&'a [u8]>,
}

/// What is wrong with a store. The text follows the name of its file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum Fault {
    #[error("is truncated or damaged; copy it again, as a binary file")]
    Damaged,
    #[error("has more than {MAX_CONFIG} bytes; copy the entries that Kafka needs into a new store")]
    TooLarge,
    #[error("has another password, or is damaged")]
    StorePassword,
    #[error("has a key with another password")]
    KeyPassword,
    #[error("has no certificate; add that of the brokers' CA with `keytool -importcert`")]
    NoCertificate,
    #[error("has no private key; check that it is not the truststore")]
    NoKey,
    #[error(
        "has several private keys; copy one: `keytool -importkeystore -srckeystore OLD -srcalias NAME -destkeystore NEW.p12`"
    )]
    SeveralKeys,
}

/// The unread part of a file.
struct Cursor<'a>(&'a [u8]);

/// The bytes of a JKS file. `None`: it has another format or is unreadable, which loading the configuration reports.
pub(super) fn read(path: &Path) -> Option<Vec<u8>> {
    // A pipe can be read only once.
    let file = path.is_file().then(|| File::open(path))?.ok()?;
    let mut bytes = Vec::new();
    file.take(MAX_CONFIG as u64 + 1).read_to_end(&mut bytes).ok()?;
    bytes.starts_with(&MAGIC).then_some(bytes)
}

impl<'a> Store<'a> {
    /// Without a password the checksum is not verified, as in Java.
    pub(super) fn open(bytes: &'a [u8], password: Option<&str>) -> Result<Self, Fault> {
        if bytes.len() > MAX_CONFIG {
            return Err(Fault::TooLarge);
        }
        let mut cursor = Cursor(bytes);
        let store = cursor.store().ok_or(Fault::Damaged)?;
        let content = &bytes[..bytes.len() - cursor.0.len()];
        let checksum = cursor.take(SHA1_OUTPUT_LEN).ok_or(Fault::Damaged)?;
        let fits = |password| hash(password, &[CHECKSUM_SALT, content].concat()).as_ref() == checksum;
        if password.is_none_or(fits) { Ok(store) } else { Err(Fault::StorePassword) }
    }

    /// What Java trusts: the trusted entries, and the certificate of each key without its issuers.
    pub(super) fn trusted(&self) -> Result<String, Fault> {
        let own = self.keys.iter().filter_map(|key| key.chain.first());
        let all = String::from_iter(self.trusted.iter().chain(own).map(|der| pem("CERTIFICATE", der)));
        if all.is_empty() { Err(Fault::NoCertificate) } else { Ok(all) }
    }

    /// The certificates of its only key.
    pub(super) fn chain(&self) -> Result<String, Fault> {
        Ok(self.only_key()?.chain.iter().map(|der| pem("CERTIFICATE", der)).collect())
    }

    /// Its only key, decrypted.
    pub(super) fn private_key(&self, password: &str) -> Result<String, Fault> {
        let fields = Vec::<AnyRef<'_>>::from_der(self.only_key()?.encrypted).map_err(|_| Fault::Damaged)?;
        let [_algorithm, data] = fields[..] else { return Err(Fault::Damaged) };
        let (salt, rest) = data.value().split_first_chunk::<SHA1_OUTPUT_LEN>().ok_or(Fault::Damaged)?;
        let (encrypted, checksum) = rest.split_last_chunk::<SHA1_OUTPUT_LEN>().ok_or(Fault::Damaged)?;
        let blocks = successors(Some(hash(password, salt)), |last| Some(hash(password, last.as_ref())));
        let stream = blocks.flat_map(|block| block.as_ref().to_vec());
        let key = Vec::from_iter(encrypted.iter().zip(stream).map(|(byte, mask)| byte ^ mask));
        let fits = hash(password, &key).as_ref() == checksum;
        if fits { Ok(pem("PRIVATE KEY", &key)) } else { Err(Fault::KeyPassword) }
    }

    fn only_key(&self) -> Result<&KeyEntry<'a>, Fault> {
        match &self.keys[..] {
            [] => Err(Fault::NoKey),
            [only] => Ok(only),
            _ => Err(Fault::SeveralKeys),
        }
    }
}

impl<'a> Cursor<'a> {
    fn store(&mut self) -> Option<Store<'a>> {
        self.take(MAGIC.len())?;
        let version = self.number().filter(|version| (1..=2).contains(version))?;
        let mut store = Store::default();
        for _ in 0..self.number()? {
            let (kind, _alias, _created) = (self.number()?, self.text()?, self.take(size_of::<u64>())?);
            match kind {
                PRIVATE_KEY => store.keys.push(self.key(version)?),
                TRUSTED_CERTIFICATE => store.trusted.push(self.certificate(version)?),
                _ => return None,
            }
        }
        Some(store)
    }

    fn key(&mut self, version: u32) -> Option<KeyEntry<'a>> {
        let mut key = KeyEntry { encrypted: self.bytes()?, chain: Vec::new() };
        for _ in 0..self.number()? {
            key.chain.push(self.certificate(version)?);
        }
        Some(key)
    }

    fn certificate(&mut self, version: u32) -> Option<&'a [u8]> {
        if version > 1 {
            let _format = self.text()?;
        }
        self.bytes()
    }

    fn text(&mut self) -> Option<&'a [u8]> {
        let length = u16::from_be_bytes(self.take(2)?.try_into().ok()?);
        self.take(length.into())
    }

    fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = self.number()?;
        self.take(length.try_into().ok()?)
    }

    fn number(&mut self) -> Option<u32> {
        self.take(4)?.try_into().ok().map(u32::from_be_bytes)
    }

    fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        self.0.split_off(..length)
    }
}

/// SHA-1 of a password in UTF-16, followed by the data.
fn hash(password: &str, data: &[u8]) -> Digest {
    let password = Vec::from_iter(password.encode_utf16().flat_map(u16::to_be_bytes));
    digest(&SHA1_FOR_LEGACY_USE_ONLY, &[&password[..], data].concat())
}

fn pem(label: &str, der: &[u8]) -> String {
    let lines = String::from_iter(der.chunks(BYTES_PER_PEM_LINE).map(|line| STANDARD.encode(line) + "\n"));
    format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Made by keytool: see `make.sh` beside it.
    const KEYSTORE: &[u8] = include_bytes!("../../../socket/tests/certificates/keystore.jks");
    const LEAF: &str = include_str!("../../../socket/tests/certificates/leaf.pem");
    const CA: &str = include_str!("../../../socket/tests/certificates/ca.pem");
    const KEY: &str = include_str!("../../../socket/tests/certificates/p256.key");
    const KEY_PASSWORD: &str = "sécret€";

    #[test]
    fn a_store_of_keytool_gives_back_what_was_put_in() {
        let store = Store::open(KEYSTORE, Some("secret")).unwrap();

        assert_eq!(store.chain().unwrap(), [LEAF, CA].concat());
        assert_eq!(store.private_key(KEY_PASSWORD).unwrap(), KEY);
        assert_eq!(store.trusted().unwrap(), LEAF);
    }

    #[test]
    fn a_truncated_store_is_not_taken_for_a_wrong_password() {
        for length in 0..KEYSTORE.len() {
            assert_eq!(Store::open(&KEYSTORE[..length], Some("secret")).err(), Some(Fault::Damaged));
        }
    }

    #[test]
    fn a_changed_byte_is_noticed_and_never_gives_another_key() {
        for (at, mask) in (0..KEYSTORE.len()).flat_map(|at| [0x01, 0x80, 0xff].map(|mask| (at, mask))) {
            let mut bytes = KEYSTORE.to_vec();
            bytes[at] ^= mask;

            assert!(Store::open(&bytes, Some("secret")).is_err(), "byte {at}");
            let unverified = Store::open(&bytes, None).and_then(|store| store.private_key(KEY_PASSWORD));
            assert!(unverified.ok().is_none_or(|key| key == KEY), "byte {at}");
        }
    }

    #[test]
    fn no_key_is_chosen_among_several() {
        let (entry, checksum) = KEYSTORE[12..].split_last_chunk::<SHA1_OUTPUT_LEN>().unwrap();
        let bytes = [&KEYSTORE[..8], &2_u32.to_be_bytes(), entry, entry, checksum].concat();

        assert_eq!(Store::open(&bytes, None).unwrap().chain(), Err(Fault::SeveralKeys));
    }
}
