//! TLS 1.3 with raw public keys (RFC 7250). Each process makes a key at its start, and publishes the public half in etcd.
//!
//! A handshake proves only that the other side has the key that it shows. Whoever gets a stream from here must compare that key with those in etcd.

use aws_lc_rs::{rand::SystemRandom, signature::Ed25519KeyPair};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use rustls::{
    ClientConfig, DigitallySignedStruct, DistinguishedName, Error, PeerIncompatible, ServerConfig,
    SignatureScheme,
    client::{
        AlwaysResolvesClientRawPublicKeys, Resumption,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    crypto::{
        CryptoProvider, WebPkiSupportedAlgorithms,
        aws_lc_rs::{default_provider, kx_group::X25519, sign::any_eddsa_type},
        verify_tls13_signature_with_raw_key,
    },
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::{
        AlwaysResolvesServerRawPublicKeys,
        danger::{ClientCertVerified, ClientCertVerifier},
    },
    sign::CertifiedKey,
    version::TLS13,
};
use std::{io, net::Ipv4Addr, sync::Arc};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

pub(super) type Encrypted = TlsStream<TcpStream>;

/// The key of this process. Its private half never leaves the memory.
pub(super) struct Identity {
    /// As [`Peer::key`](pointsman_core::fleet::Peer::key).
    pub(super) key: Arc<str>,
    connector: TlsConnector,
    acceptor: TlsAcceptor,
}

/// Checks that the other side has the private half of its key.
#[derive(Debug)]
struct Possession(WebPkiSupportedAlgorithms);

impl Identity {
    pub(super) fn generate() -> Result<Self, Error> {
        let document = Ed25519KeyPair::generate_pkcs8v1(&SystemRandom::new())
            .map_err(|_| Error::FailedToGetRandomBytes)?;
        let private = any_eddsa_type(&document.as_ref().into())?;
        let public = private.public_key().ok_or(Error::NoCertificatesPresented)?.to_vec();
        let key = STANDARD.encode(&public).into();
        let own = Arc::new(CertifiedKey::new(vec![public.into()], private));
        let provider = Arc::new(CryptoProvider { kx_groups: vec![X25519], ..default_provider() });
        let verifier = Arc::new(Possession(provider.signature_verification_algorithms));
        let mut client = ClientConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&[&TLS13])?
            .dangerous()
            .with_custom_certificate_verifier(verifier.clone())
            .with_client_cert_resolver(Arc::new(AlwaysResolvesClientRawPublicKeys::new(own.clone())));
        client.resumption = Resumption::disabled();
        let mut server = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&TLS13])?
            .with_client_cert_verifier(verifier)
            .with_cert_resolver(Arc::new(AlwaysResolvesServerRawPublicKeys::new(own)));
        server.send_tls13_tickets = 0;
        Ok(Self { key, connector: Arc::new(client).into(), acceptor: Arc::new(server).into() })
    }

    /// The stream, and the key of the other side.
    pub(super) async fn connect(&self, socket: TcpStream) -> io::Result<(Encrypted, String)> {
        // Names mean nothing here, and an address is not sent.
        let name = ServerName::from(Ipv4Addr::UNSPECIFIED);
        with_key(self.connector.connect(name, socket).await?.into())
    }

    /// As [`connect`](Self::connect).
    pub(super) async fn accept(&self, socket: TcpStream) -> io::Result<(Encrypted, String)> {
        with_key(self.acceptor.accept(socket).await?.into())
    }
}

fn with_key(stream: Encrypted) -> io::Result<(Encrypted, String)> {
    let key = stream.get_ref().1.peer_certificates().and_then(<[_]>::first).map(|key| STANDARD.encode(key));
    Ok((stream, key.ok_or_else(|| io::Error::other(Error::NoCertificatesPresented))?))
}

impl ServerCertVerifier for Possession {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(PeerIncompatible::Tls12NotOffered.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        key: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature_with_raw_key(message, &key.as_ref().into(), signature, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}

impl ClientCertVerifier for Possession {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(PeerIncompatible::Tls12NotOffered.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        key: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature_with_raw_key(message, &key.as_ref().into(), signature, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}
