//! Keys and certificates as OpenSSL writes them.

use super::{FileFault, Reads, accept, connect, tests::sockets};
use pointsman_core::config::{ClientAuth, ClientTls, ListenerTls, ServerNameRule};
use pointsman_testkit::{process::run_dir, skip::skipped};
use std::{fs, path::PathBuf, process::Command};

const P256: &str = "ec -pkeyopt ec_paramgen_curve:P-256";
const P384: &str = "ec -pkeyopt ec_paramgen_curve:P-384";
const P521: &str = "ec -pkeyopt ec_paramgen_curve:P-521";

struct Files(PathBuf);

impl Files {
    fn new(test: &str) -> Option<Self> {
        Command::new("openssl").arg("version").output().map_err(|_| skipped(test, "no openssl")).ok()?;
        let files = Self(run_dir().join(test));
        fs::create_dir_all(&files.0).expect("a directory");
        Some(files)
    }

    fn openssl(&self, args: &str) {
        let output =
            Command::new("openssl").args(args.split(' ')).current_dir(&self.0).output().expect("runs");
        assert!(output.status.success(), "{args}: {}", String::from_utf8_lossy(&output.stderr));
    }

    /// Makes `ca.pem`, and `own.pem` with `own.key`.
    fn issue(&self, ca: &str, own: &str) {
        self.openssl(&format!("req -x509 -nodes -subj /CN=ca -keyout ca.key -out ca.pem -newkey {ca}"));
        self.openssl(&format!(
            "req -x509 -nodes -subj /CN=own -CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE \
             -keyout own.key -out own.pem -newkey {own}"
        ));
    }

    fn listener(&self, key: &str) -> ListenerTls {
        ListenerTls {
            cert_file: self.0.join("own.pem"),
            key_file: self.0.join(key),
            client_ca_file: Some(self.0.join("ca.pem")),
            client_auth: ClientAuth::Required,
            crl_file: None,
            principal: None,
            names: None,
        }
    }

    fn fault(&self, key: &str) -> FileFault {
        self.listener(key).read().expect_err("the key is refused")
    }

    /// A handshake in which both sides sign with this key.
    async fn handshake(&self, key: &str) -> Result<(), String> {
        let server = self.listener(key);
        let client = ClientTls {
            ca_file: server.client_ca_file.clone(),
            identity: Some((server.cert_file.clone(), server.key_file.clone())),
            server_name: ServerNameRule::Any,
        };
        let (near, far) = sockets().await;
        let near = connect(near, client.read().expect(key).into(), "localhost".try_into().expect("a name"));
        let (near, far) = tokio::join!(near, accept(far, server.read().expect(key).into(), &[]));
        near.and(far).map(drop).map_err(|error| error.to_string())
    }
}

impl Drop for Files {
    fn drop(&mut self) {
        drop(fs::remove_dir_all(&self.0));
    }
}

#[tokio::test]
async fn every_supported_kind_of_key_signs_on_both_sides() {
    let Some(files) = Files::new("supported-keys") else { return };
    for kind in [P256, P384, "ed25519", "rsa:2048"] {
        files.issue(P384, kind);
        assert_eq!(files.handshake("own.key").await, Ok(()), "{kind}");
    }
}

#[tokio::test]
async fn an_ec_key_without_its_public_part_works_with_its_own_certificate_only() {
    let Some(files) = Files::new("incomplete-keys") else { return };
    for curve in [P256, P384] {
        files.issue(curve, curve);
        files.openssl("ec -no_public -in own.key -out sec1.key");
        files.openssl("pkcs8 -topk8 -nocrypt -in sec1.key -out pkcs8.key");
        let size = |key| fs::metadata(files.0.join(key)).expect("a file").len();
        for key in ["sec1.key", "pkcs8.key"] {
            assert!(size(key) + 64 < size("own.key"), "{key} has a public part");
            assert_eq!(files.handshake(key).await, Ok(()), "{curve}, {key}");
        }
        files.openssl("ec -no_public -in ca.key -out other.key");
        let fault = files.fault("other.key");
        assert!(fault.problem.contains("other.key does not fit the certificate"), "{fault}");
    }
}

#[test]
fn the_error_for_an_unsupported_key_names_the_supported_ones() {
    let Some(files) = Files::new("unsupported-keys") else { return };
    for kind in [P521, "ed448", "rsa:1024"] {
        files.issue(P256, kind);
        let fault = files.fault("own.key");
        assert!(fault.problem.contains("not supported") && fault.remedy.contains("P-384"), "{kind}: {fault}");
    }
}

#[tokio::test]
async fn the_error_for_an_unsupported_signature_says_how_to_issue_the_certificate() {
    let Some(files) = Files::new("unsupported-signatures") else { return };
    for (ca, hash) in [(P384, "sha512"), (P521, "sha256")] {
        files.issue(ca, &format!("{P256} -{hash}"));
        let error = files.handshake("own.key").await.expect_err("it is not supported");
        assert!(error.contains("issue it with SHA-256 or SHA-384"), "{ca}, {hash}: {error}");
    }
}
