//! Verification of the certificates of servers and clients (docs/decisions/0013-tls.md).
//!
//! A certificate is trusted if webpki finds a path to a CA, or if it is *pinned*: the trusted file has exactly these bytes.
//! This module never validates a path itself.

use super::{
    provider::provider,
    x509::{self, Validity},
};
use rustls::{
    CertRevocationListError, CertificateError, DigitallySignedStruct, DistinguishedName, Error,
    RootCertStore, SignatureScheme,
    client::{
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor,
    },
    crypto::{self, WebPkiSupportedAlgorithms},
    pki_types::{CertificateDer, CertificateRevocationListDer, ServerName, UnixTime},
    server::{
        ParsedCertificate, VerifierBuilderError, WebPkiClientVerifier,
        danger::{ClientCertVerified, ClientCertVerifier},
    },
};
use std::{iter::once, sync::Arc};
use x509_parser::{
    asn1_rs::{Any, FromDer},
    prelude::{X509Certificate, X509Version},
};

/// Trusted certificates.
#[derive(Debug)]
pub(super) struct Trust {
    /// Those that may issue others.
    roots: Arc<RootCertStore>,
    /// All certificates of the file. Empty for the CAs of the system.
    pinned: Vec<CertificateDer<'static>>,
    algorithms: WebPkiSupportedAlgorithms,
}

/// Whose certificates a trusted file is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Peer {
    Server,
    Client,
}

/// Verifies servers.
#[derive(Debug)]
pub(super) struct Servers {
    pub(super) trust: Trust,
    pub(super) checks_name: bool,
}

/// Verifies clients.
#[derive(Debug)]
pub(super) struct Clients {
    trust: Trust,
    /// `None`: the file has no CA.
    paths: Option<Arc<dyn ClientCertVerifier>>,
    /// Pinned certificates that a revocation list names.
    revoked: Vec<CertificateDer<'static>>,
    /// Java and Go send a certificate only if its issuer is among these.
    issuers: Vec<DistinguishedName>,
    is_required: bool,
}

impl Trust {
    pub(super) fn of_roots(roots: RootCertStore) -> Self {
        Self {
            roots: roots.into(),
            pinned: Vec::new(),
            algorithms: provider().signature_verification_algorithms,
        }
    }

    pub(super) fn of_file(pinned: Vec<CertificateDer<'static>>, peer: Peer) -> Result<Self, Error> {
        let mut roots = RootCertStore::empty();
        for der in &pinned {
            let read = parse(der)?;
            if is_authority(&read) || (peer == Peer::Server && is_plain_root(&read)) {
                roots.add(der.clone())?;
            }
        }
        Ok(Self { pinned, ..Self::of_roots(roots) })
    }

    /// Accepts a certificate without a path if it is pinned and valid now. `refusal`: why it has no path.
    fn check_pinned(&self, own: &CertificateDer<'_>, now: UnixTime, refusal: Error) -> Result<(), Error> {
        if !self.pinned.contains(own) || refusal == CertificateError::Revoked.into() {
            return Err(refusal);
        }
        let Validity { from, until } = Validity::of_certificate(own).ok_or(refusal)?;
        match now.as_secs() {
            now if now < from.as_secs() => Err(CertificateError::NotValidYet.into()),
            now if now > until.as_secs() => Err(CertificateError::Expired.into()),
            _ => Ok(()),
        }
    }

    /// Whether the CN may name the host. webpki applies name constraints only to alternative names, so no CA that may be
    /// on the path can have any. The CAs of the system do not vouch for a CN.
    fn allows_common_name(&self, own: &CertificateDer<'_>, intermediates: &[CertificateDer<'_>]) -> bool {
        let sent: Option<Vec<_>> = once(own).chain(intermediates).map(|der| x509::certificate(der)).collect();
        let Some(sent) = sent.filter(|_| !self.pinned.is_empty()) else { return false };
        let is_free = |read: &X509Certificate<'_>| matches!(read.name_constraints(), Ok(None));
        let trusted = self.pinned.iter().filter_map(|der| x509::certificate(der));
        let mut issuers =
            trusted.filter(|ca| sent.iter().any(|sent| sent.issuer().as_raw() == ca.subject().as_raw()));
        sent.iter().all(is_free) && issuers.all(|ca| is_free(&ca))
    }

    /// Checks that the peer has the private key. webpki cannot read the public key of a version 1 certificate.
    fn check_tls13(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if ParsedCertificate::try_from(own).is_ok() {
            return crypto::verify_tls13_signature(message, own, signed, &self.algorithms);
        }
        let key = parse(own)?.tbs_certificate.subject_pki.raw;
        crypto::verify_tls13_signature_with_raw_key(message, &key.into(), signed, &self.algorithms)
    }

    /// The same for TLS 1.2, where a scheme stands for several curves, and rustls has no function for a bare key.
    fn check_tls12(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if ParsedCertificate::try_from(own).is_ok() {
            return crypto::verify_tls12_signature(message, own, signed, &self.algorithms);
        }
        let key = parse(own)?.tbs_certificate.subject_pki;
        let kind = content(key.raw).and_then(content);
        let schemes = self.algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
        schemes
            .flat_map(|(_, algorithms)| *algorithms)
            .find(|algorithm| Some(algorithm.public_key_alg_id().as_ref()) == kind)
            .and_then(|found| {
                found.verify_signature(&key.subject_public_key.data, message, signed.signature()).ok()
            })
            .map(|()| HandshakeSignatureValid::assertion())
            .ok_or(CertificateError::BadSignature.into())
    }
}

impl ServerCertVerifier for Servers {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Trust { roots, algorithms, .. } = &self.trust;
        ParsedCertificate::try_from(own)
            .and_then(|own| {
                verify_server_cert_signed_by_trust_anchor(&own, roots, intermediates, now, algorithms.all)
            })
            .or_else(|refusal| self.trust.check_pinned(own, now, refusal))?;
        let is_named = !self.checks_name
            || x509::has_alternative_name(own, host)
            || (x509::has_common_name(own, host) && self.trust.allows_common_name(own, intermediates));
        is_named.then(ServerCertVerified::assertion).ok_or(CertificateError::NotValidForName.into())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trust.check_tls12(message, own, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trust.check_tls13(message, own, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.trust.algorithms.supported_schemes()
    }
}

impl Clients {
    pub(super) fn new(
        trust: Trust,
        lists: Vec<CertificateRevocationListDer<'static>>,
        is_required: bool,
    ) -> Result<Self, VerifierBuilderError> {
        let (mut issuers, mut revoked) = (trust.roots.subjects(), Vec::new());
        let parsed: Option<Vec<_>> = lists.iter().map(|list| x509::revocation_list(list)).collect();
        let parsed = parsed.ok_or(VerifierBuilderError::InvalidCrl(CertRevocationListError::ParseError))?;
        for (der, read) in trust.pinned.iter().filter_map(|der| Some((der, x509::certificate(der)?))) {
            let issuer = read.issuer().as_raw();
            if !is_authority(&read) && issuers.iter().all(|known| known.as_ref() != issuer) {
                issuers.push(issuer.to_vec().into());
            }
            let mut lists = parsed.iter().filter(|list| list.issuer().as_raw() == issuer);
            if lists.any(|list| list.iter_revoked_certificates().any(|entry| *entry.serial() == read.serial))
            {
                revoked.push(der.clone());
            }
        }
        let paths = WebPkiClientVerifier::builder_with_provider(trust.roots.clone(), provider());
        let paths = (!trust.roots.is_empty()).then(|| paths.with_crls(lists).build()).transpose()?;
        Ok(Self { trust, paths, revoked, issuers, is_required })
    }
}

impl ClientCertVerifier for Clients {
    fn client_auth_mandatory(&self) -> bool {
        self.is_required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.issuers
    }

    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let path = match &self.paths {
            _ if self.revoked.contains(own) => Err(CertificateError::Revoked.into()),
            Some(paths) => paths.verify_client_cert(own, intermediates, now).map(drop),
            None => Err(CertificateError::UnknownIssuer.into()),
        };
        path.or_else(|refusal| self.trust.check_pinned(own, now, refusal))?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trust.check_tls12(message, own, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trust.check_tls13(message, own, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.trust.algorithms.supported_schemes()
    }
}

/// Whether a trusted certificate may issue others. webpki assumes that of every root, so a pinned client could give
/// itself any principal. Old roots have no basic constraints.
fn is_authority(read: &X509Certificate<'_>) -> bool {
    let may_sign = matches!(read.key_usage(), Ok(Some(usage)) if usage.value.key_cert_sign());
    let is_old_root = read.version() == X509Version::V1 && read.subject().as_raw() == read.issuer().as_raw();
    read.basic_constraints().is_ok_and(|found| found.map_or(may_sign || is_old_root, |found| found.value.ca))
}

/// Whether a certificate is its own issuer and has no basic constraints. `keytool -genkeypair` makes both roots and leaves so.
fn is_plain_root(read: &X509Certificate<'_>) -> bool {
    read.subject().as_raw() == read.issuer().as_raw() && matches!(read.basic_constraints(), Ok(None))
}

fn parse(der: &[u8]) -> Result<X509Certificate<'_>, CertificateError> {
    x509::certificate(der).ok_or(CertificateError::BadEncoding)
}

/// The content of the first element.
fn content(der: &[u8]) -> Option<&[u8]> {
    Any::from_der(der).ok().map(|(_, element)| element.data)
}
