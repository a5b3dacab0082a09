//! Both sides of a TLS connection over loopback.

use super::*;
use pointsman_core::config::{ClientAuth, ListenerTls};
use pointsman_testkit::process::run_dir;
use rustls::{
    ClientConfig, RootCertStore, ServerConfig,
    pki_types::{CertificateDer, PrivateKeyDer},
};
use std::{io, path::PathBuf, sync::Arc, time::Duration};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    time::timeout,
};

const DEADLINE: Duration = Duration::from_secs(120);

fn configs(versions: &[&'static rustls::SupportedProtocolVersion]) -> (Arc<ServerConfig>, Arc<ClientConfig>) {
    let made = rcgen::generate_simple_self_signed(vec!["localhost".into()]).expect("a certificate");
    let certificate = CertificateDer::from(made.cert.der().to_vec());
    let key = PrivateKeyDer::try_from(made.signing_key.serialize_der()).expect("a key");
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let server = ServerConfig::builder_with_provider(provider.clone()).with_protocol_versions(versions);
    let server = server.expect("versions").with_no_client_auth();
    let server = server.with_single_cert(vec![certificate.clone()], key).expect("a pair");
    let mut roots = RootCertStore::empty();
    roots.add(certificate).expect("a root");
    let client = ClientConfig::builder_with_provider(provider).with_protocol_versions(versions);
    let client = client.expect("versions").with_root_certificates(roots).with_no_client_auth();
    (Arc::new(server), Arc::new(client))
}

pub(super) async fn sockets() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("bound");
    let (near, far) = tokio::join!(TcpStream::connect(address), listener.accept());
    (near.expect("connects"), far.expect("accepts").0)
}

async fn streams(versions: &[&'static rustls::SupportedProtocolVersion]) -> (TlsStream, TlsStream) {
    let ((near, far), (server, client)) = (sockets().await, configs(versions));
    let name = "localhost".try_into().expect("a name");
    let (near, far) = tokio::join!(connect(near, client, name), accept(far, server, &[]));
    (near.expect("a client"), far.expect("a server"))
}

/// Pseudo-random bytes.
pub(super) fn bytes(len: usize, mut seed: u64) -> Vec<u8> {
    let mut next = || {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        seed.to_be_bytes()[0]
    };
    (0..len).map(|_| next()).collect()
}

#[tokio::test]
async fn every_byte_arrives_in_both_directions_whatever_the_sizes() {
    for versions in [&[&rustls::version::TLS13], &[&rustls::version::TLS12]] {
        let (near, far) = streams(versions).await;
        let (mut near_in, mut near_out) = tokio::io::split(near);
        let (mut far_in, mut far_out) = tokio::io::split(far);
        let sent = bytes(3 << 20, 7);
        let send = async {
            let (mut rest, mut size) = (&sent[..], 1);
            while !rest.is_empty() {
                let (part, after) = rest.split_at(size.min(rest.len()));
                near_out.write_all(part).await?;
                (rest, size) = (after, size * 3 % 200_003 + 1);
            }
            near_out.shutdown().await
        };
        let echo = async {
            tokio::io::copy(&mut far_in, &mut far_out).await?;
            far_out.shutdown().await
        };
        let receive = async {
            let mut got = Vec::new();
            near_in.read_to_end(&mut got).await.map(|_| got)
        };
        let all = async { tokio::try_join!(send, echo, receive) };
        let ((), (), got) = timeout(DEADLINE, all).await.expect("in time").expect("no error");
        assert!(got == sent, "{} bytes came back", got.len());
    }
}

/// A peer that does not read fills the socket. The writer has to wait, and loses nothing.
#[tokio::test]
async fn a_write_that_the_socket_does_not_take_goes_on_later() {
    let (mut near, mut far) = streams(&[&rustls::version::TLS13]).await;
    let sent = bytes(8 << 20, 3);
    let (mut got, copy) = (vec![0; sent.len()], sent.clone());
    let writer = tokio::spawn(async move { near.write_all(&copy).await.map(|()| near) });
    timeout(DEADLINE, far.read_exact(&mut got)).await.expect("in time").expect("all of it");
    assert!(got == sent);
    writer.await.expect("no panic").expect("written");
}

#[tokio::test]
async fn plain_bytes_are_told_from_a_failed_handshake() {
    let (server, client) = configs(&[&rustls::version::TLS13]);
    let (mut near, far) = sockets().await;
    near.write_all(&[0, 0, 0, 20, 0, 18, 0, 3, 0, 0, 0, 1]).await.expect("written");
    assert!(matches!(accept(far, server.clone(), &[]).await, Err(HandshakeError::NotTls)));
    // A name that the certificate does not have.
    let (near, far) = sockets().await;
    let name = "example.com".try_into().expect("a name");
    let (near, far) = tokio::join!(connect(near, client, name), accept(far, server.clone(), &[]));
    assert!(matches!(near, Err(HandshakeError::Tls(rustls::Error::InvalidCertificate(_)))), "{near:?}");
    assert!(matches!(far, Err(HandshakeError::Tls(rustls::Error::AlertReceived(_)))), "{far:?}");
    // A client that closes the connection.
    let (near, far) = sockets().await;
    drop(near);
    let error = accept(far, server, &[]).await.expect_err("nobody is there");
    assert!(matches!(error, HandshakeError::Io(e) if e.kind() == io::ErrorKind::UnexpectedEof));
}

/// A directory with a certificate for `localhost` and its key.
struct Files(PathBuf);

impl Files {
    fn new() -> Self {
        let files = Self(run_dir().join("tls-files"));
        std::fs::create_dir_all(&files.0).expect("a directory");
        files.renew();
        files
    }

    fn renew(&self) {
        let made = rcgen::generate_simple_self_signed(vec!["localhost".into()]).expect("a certificate");
        std::fs::write(self.0.join("own.pem"), made.cert.pem()).expect("written");
        std::fs::write(self.0.join("own.key"), made.signing_key.serialize_pem()).expect("written");
    }

    fn listener(&self) -> Watched<ListenerTls> {
        let (cert_file, key_file) = (self.0.join("own.pem"), self.0.join("own.key"));
        ListenerTls {
            cert_file,
            key_file,
            client_ca_file: None,
            client_auth: ClientAuth::None,
            crl_file: None,
            principal: None,
            names: None,
            passwords: Arc::default(),
        }
        .into()
    }
}

impl Drop for Files {
    fn drop(&mut self) {
        drop(std::fs::remove_dir_all(&self.0));
    }
}

#[tokio::test(start_paused = true)]
async fn a_renewed_certificate_serves_the_next_handshake_and_a_broken_one_changes_nothing() {
    let (files, look) = (Files::new(), Duration::from_secs(1));
    let listener = files.listener();
    let first = listener.current().expect("good files");
    files.renew();
    assert!(Arc::ptr_eq(&first, &listener.current().expect("good files")), "not at each handshake");
    tokio::time::advance(look).await;
    let second = listener.current().expect("good files");
    assert!(!Arc::ptr_eq(&first, &second));
    std::fs::write(files.0.join("own.key"), "").expect("written");
    tokio::time::advance(look).await;
    assert!(Arc::ptr_eq(&second, &listener.current().expect("good files")));
    let fault = listener.fault().expect("a fault");
    assert!(fault.problem.ends_with("own.key has no private key"), "{fault}");
}

#[tokio::test]
async fn tls_is_detected_without_trusting_a_certificate() {
    let (near, far) = sockets().await;
    let (server, _) = configs(&[&rustls::version::TLS13]);
    let (spoken, refused) =
        timeout(DEADLINE, async { tokio::join!(speaks_tls(near), accept(far, server, &[])) })
            .await
            .expect("in time");
    assert!(spoken && refused.is_err(), "no certificate is trusted");

    let (near, mut far) = sockets().await;
    // A broker without TLS closes the connection after an invalid request.
    let plain = async {
        far.read_exact(&mut [0; 4]).await.expect("a handshake");
        drop(far);
    };
    assert!(!timeout(DEADLINE, async { tokio::join!(speaks_tls(near), plain).0 }).await.expect("in time"));
}
