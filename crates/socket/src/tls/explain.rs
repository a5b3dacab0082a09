//! Causes of failed handshakes that clients and servers have in common, each with its remedy.

use rustls::{AlertDescription, CertificateError, Error, PeerIncompatible};

/// The kinds of keys that can be used.
pub(super) const SUPPORTED: &str = "RSA with 2048 to 8192 bits, ECDSA on P-256, P-384 or P-521, or Ed25519";

/// The command that issues a certificate with this extension.
pub(crate) fn issue_with(extension: &str) -> String {
    format!(
        "`openssl x509 -req -in own.csr -CA ca.pem -CAkey ca.key -days 365 -out own.pem -extfile <(echo {extension})`"
    )
}

/// The cause and the remedy. `trusted`: the key of the file with the trusted certificates.
pub(crate) fn explain(error: &Error, trusted: &str) -> String {
    match error {
        Error::InvalidCertificate(error) => {
            format!("the other side's certificate {}", refusal(error, trusted))
        }
        Error::AlertReceived(AlertDescription::HandshakeFailure) => format!(
            "{error}: the other side needs a client certificate, or has no supported cipher suite or key; \
             use AES-GCM or ChaCha20, and a key that is {SUPPORTED}"
        ),
        Error::NoCertificatesPresented => {
            format!("{error}: the client needs one, with a key that is {SUPPORTED}")
        }
        Error::PeerIncompatible(PeerIncompatible::NoKxGroupsInCommon) => {
            "the other side offers no supported key exchange: allow X25519, P-256, P-384 or X25519MLKEM768"
                .into()
        }
        other => other.to_string(),
    }
}

fn refusal(error: &CertificateError, trusted: &str) -> String {
    match error {
        CertificateError::Revoked => "has been revoked".into(),
        CertificateError::UnknownRevocationStatus => "is from a CA of which `crl_file` has no list".into(),
        CertificateError::UnknownIssuer => {
            format!("is from a CA that is not in `{trusted}`: add that CA, or the certificate itself")
        }
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => "has expired: renew it".into(),
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            "is not valid yet: compare the clocks".into()
        }
        CertificateError::BadSignature => format!(
            "has a signature that cannot be verified: `{trusted}` has another CA of the same name, or a key is not {SUPPORTED}"
        ),
        CertificateError::UnsupportedSignatureAlgorithmContext { .. }
        | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => format!(
            "has a signature that is not supported, such as one with SHA-1: issue it with `openssl x509 -req -sha256`, \
             and with keys that are {SUPPORTED}"
        ),
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => format!(
            "is not for its side of a connection: issue it with {}",
            issue_with("extendedKeyUsage=serverAuth,clientAuth")
        ),
        CertificateError::Other(other) => path_refusal(&other.0.to_string(), trusted),
        other => format!("is invalid: {other}"),
    }
}

/// For errors of webpki that rustls passes on. Their type is not part of its API, so they are known by name.
fn path_refusal(name: &str, trusted: &str) -> String {
    let again = || format!("issue it with {}", issue_with("subjectAltName=DNS:HOST"));
    let (cause, remedy) = match name {
        "UnsupportedCertVersion" => ("has X.509 version 1", again()),
        "CaUsedAsEndEntity" => ("is that of a CA (CA:TRUE)", again()),
        "UnsupportedCriticalExtension" => ("has an unknown critical extension", again()),
        "EndEntityUsedAsCa" => (
            "has an issuer that is not a CA",
            format!("issue the issuer's with {}", issue_with("basicConstraints=CA:TRUE")),
        ),
        "NameConstraintViolation" => ("has a name that its CA may not certify", "use another CA".into()),
        _ => ("has no valid path to a CA", format!("examine it with `openssl verify -x509_strict` ({name})")),
    };
    format!("{cause}: add the certificate itself to `{trusted}`, or {remedy}")
}
