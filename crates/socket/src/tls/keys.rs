//! The kinds of keys and signatures that the crypto provider supports, and EC keys that lack their public part.

use super::x509::{Certificate, elements, octets};
use rustls::{
    AlertDescription, CertificateError, Error, PeerIncompatible,
    crypto::aws_lc_rs::sign::any_supported_type,
    pki_types::{PrivateKeyDer, alg_id},
};
use yasna::Tag;

/// The kinds of private keys that can be used.
pub(super) const SUPPORTED: &str = "RSA with 2048, 3072 or 4096 bits, ECDSA on P-256 or P-384, or Ed25519";

/// Why a private key cannot be used.
#[derive(Debug)]
pub(super) enum KeyFault {
    /// Its kind or size is not [supported](SUPPORTED), or it is damaged.
    Unsupported,
    /// The certificate is for another key.
    Mismatch,
}

/// The key in a form that AWS-LC reads. Java writes EC keys without their public part, which is optional (RFC 5915). It
/// is taken from the certificate then, and AWS-LC checks that both parts belong together.
pub(super) fn usable(
    key: PrivateKeyDer<'static>,
    certificate: &[u8],
) -> Result<PrivateKeyDer<'static>, KeyFault> {
    if any_supported_type(&key).is_ok() {
        return Ok(key);
    }
    let key = with_public_part(&key, certificate).ok_or(KeyFault::Unsupported)?;
    any_supported_type(&key).map_err(|_| KeyFault::Mismatch)?;
    Ok(key)
}

/// `None`: the certificate has no key on a supported curve, or the key cannot be read.
fn with_public_part(key: &PrivateKeyDer<'_>, certificate: &[u8]) -> Option<PrivateKeyDer<'static>> {
    let [algorithm, point] = &elements(&Certificate::read(certificate)?.public_key)?[..] else { return None };
    [alg_id::ECDSA_P256, alg_id::ECDSA_P384].iter().find(|curve| algorithm.ends_with(curve))?;
    let fields = match key {
        PrivateKeyDer::Pkcs8(_) => elements(&octets(elements(key.secret_der())?.get(2)?)?)?,
        _ => elements(key.secret_der())?,
    };
    let [version, secret, ..] = &fields[..] else { return None };
    let complete = yasna::construct_der(|writer| {
        writer.write_sequence(|fields| {
            fields.next().write_der(version);
            fields.next().write_der(secret);
            fields.next().write_tagged(Tag::context(1), |field| field.write_der(point));
        });
    });
    Some(PrivateKeyDer::Sec1(complete.into()))
}

/// The cause and the cure, if a handshake has failed because of the algorithms of the other side.
pub(crate) fn explain_algorithms(error: &Error) -> Option<String> {
    match error {
        Error::InvalidCertificate(
            CertificateError::UnsupportedSignatureAlgorithmContext { .. }
            | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. },
        ) => Some(format!(
            "the other side's certificate has a signature that is not supported, such as ECDSA with SHA-512 or on P-521: \
             issue it with SHA-256 or SHA-384, and with keys that are {SUPPORTED}"
        )),
        Error::AlertReceived(AlertDescription::HandshakeFailure) => Some(format!(
            "{error}: the other side needs a client certificate, or has no supported cipher suite or key; \
             use AES-GCM or ChaCha20, and a key that is {SUPPORTED}"
        )),
        Error::NoCertificatesPresented => {
            Some(format!("{error}: the client needs one, with a key that is {SUPPORTED}"))
        }
        Error::PeerIncompatible(PeerIncompatible::NoKxGroupsInCommon) => {
            Some("the other side offers no supported key exchange: allow X25519, P-256 or P-384".into())
        }
        _ => None,
    }
}
