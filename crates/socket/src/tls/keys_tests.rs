//! Keys and stores as OpenSSL and keytool write them. `tests/certificates/make.sh` makes the files.

use super::{Reads, Watched, accept, tests::sockets, validity_of_chain};
use crate::encrypt::encrypt;
use pointsman_core::{
    config::{ClientAuth, ClientTls, ListenerTls, Passwords, SecretSource, ServerNameRule},
    support::secret::Secret,
};
use pointsman_testkit::process::run_dir;
use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

pub(crate) fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/certificates").join(name)
}

fn passwords(source: SecretSource) -> Arc<Passwords> {
    Arc::new(Passwords { key: Some(source.clone()), trusted: Some(source) })
}

fn written(password: &str) -> Arc<Passwords> {
    passwords(SecretSource::Text(Secret::new(password.into())))
}

pub(crate) fn listener(certificate: &str, key: &str, trusted: &str) -> ListenerTls {
    ListenerTls {
        cert_file: fixture(certificate),
        key_file: fixture(key),
        client_ca_file: Some(fixture(trusted)),
        client_auth: ClientAuth::Required,
        crl_file: None,
        principal: None,
        names: None,
        passwords: written("secret"),
    }
}

/// A client with the same files.
pub(crate) fn client(like: &ListenerTls) -> ClientTls {
    ClientTls {
        ca_file: like.client_ca_file.clone(),
        identity: Some((like.cert_file.clone(), like.key_file.clone())),
        server_name: ServerNameRule::Host,
        passwords: like.passwords.clone(),
    }
}

/// The client's error, or else the server's.
pub(super) async fn handshake(client: ClientTls, server: &ListenerTls, host: &str) -> Result<(), String> {
    let ((near, far), client) = (sockets().await, client.into());
    let server = server.read().map_err(|fault| fault.to_string())?.into();
    let (near, far) = tokio::join!(encrypt(&client, near, host), accept(far, server, &[]));
    near.map_err(|error| error.to_string())?;
    far.map(drop).map_err(|error| error.to_string())
}

/// A handshake in which both sides have these files.
pub(super) async fn mutual(certificate: &str, key: &str, trusted: &str) -> Result<(), String> {
    let server = listener(certificate, key, trusted);
    handshake(client(&server), &server, "localhost").await
}

#[track_caller]
pub(super) fn assert_refused(result: Result<(), String>, words: &[&str]) {
    let error = result.expect_err(words[0]);
    assert!(words.iter().all(|word| error.contains(word)), "expected {words:?}: {error}");
}

#[tokio::test]
async fn every_supported_kind_of_key_signs_on_both_sides() {
    for kind in ["p256", "p384", "p521", "ed25519", "rsa2048"] {
        let own = format!("{kind}.pem");
        assert_eq!(mutual(&own, &format!("{kind}.key"), &own).await, Ok(()), "{kind}");
    }
}

#[tokio::test]
async fn an_ec_key_without_its_public_part_works_with_its_own_certificate_only() {
    for curve in ["p256", "p384", "p521"] {
        let own = format!("{curve}.pem");
        for key in ["sec1", "pkcs8"].map(|form| format!("{curve}-bare-{form}.key")) {
            assert_eq!(mutual(&own, &key, &own).await, Ok(()), "{key}");
            assert_refused(mutual("ca.pem", &key, &own).await, &[".key does not fit the certificate"]);
        }
    }
}

#[tokio::test]
async fn stores_encrypted_keys_and_der_work_on_both_sides() {
    for key in ["aes.key", "aes.der", "des3.key", "pbe.key", "key.der"] {
        assert_eq!(mutual("leaf.der", key, "ca.pem").await, Ok(()), "{key}");
    }
    for (store, trusted) in
        [("openssl.p12", "trust.p12"), ("legacy.p12", "open.p12"), ("keytool.p12", "keytool.p12")]
    {
        assert_eq!(mutual(store, store, trusted).await, Ok(()), "{store}");
        assert!(validity_of_chain(&fixture(store), &written("secret")).is_some(), "{store}");
    }
}

#[test]
fn the_chain_of_a_store_has_the_issuers() {
    let chain = |name| super::configs::cert_file(&fixture(name), &Passwords::default()).chain().expect(name);
    assert_eq!(chain("open.p12"), [chain("leaf.pem"), chain("ca.pem")].concat());
}

#[tokio::test]
async fn an_unusable_file_is_named_with_cause_and_remedy() {
    for (key, words) in [
        ("ed448.key", ["not supported", "P-521"]),
        ("rsa1024.key", ["not supported", "2048 to 8192"]),
        ("md5.key", ["encrypted in a way", "openssl pkcs8 -topk8"]),
        ("traditional.key", ["traditional format", "openssl pkcs8 -topk8"]),
        ("trust.jks", ["JKS", "keytool -importkeystore"]),
        ("two.p12", ["several private keys", "-srcalias"]),
        ("trust.p12", ["has no private key", "key_file"]),
        ("leaf.der", ["has no private key", "key_file"]),
    ] {
        assert_refused(mutual("leaf.pem", key, "ca.pem").await, &words);
    }
    assert_refused(mutual("leaf.pem", "p256.key", "trust.jks").await, &["client_ca_file", "JKS"]);
}

#[test]
fn a_missing_or_wrong_password_names_its_key() {
    for (key, trusted, named) in
        [("aes.key", "ca.pem", "`key_password`"), ("p256.key", "legacy.p12", "`client_ca_password`")]
    {
        for (passwords, cause) in
            [(Arc::default(), "needs a password"), (written("hunter2"), "another password")]
        {
            let tls = ListenerTls { passwords, ..listener("leaf.pem", key, trusted) };
            let fault = tls.read().expect_err(cause).to_string();
            assert!(fault.contains(cause) && fault.contains(named) && !fault.contains("hunter2"), "{fault}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_password_file_is_watched_and_may_be_saved_by_any_editor() {
    let file = run_dir().join("key-password");
    let passwords = passwords(SecretSource::File(file.clone()));
    let tls = Watched::from(ListenerTls { passwords, ..listener("leaf.pem", "pbe.key", "ca.pem") });
    let utf16: Vec<u8> = "\u{feff}secret\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (content, is_right) in [(&utf16[..], true), (b"other", false), ("\u{feff}secret\n".as_bytes(), true)]
    {
        fs::write(&file, content).expect("written");
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(tls.fault().is_none(), is_right, "{content:?}");
    }
    fs::remove_file(file).expect("a file");
}
