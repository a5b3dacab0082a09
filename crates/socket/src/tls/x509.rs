//! Certificates and revocation lists (RFC 5280), parsed by `x509-parser`. Nothing here checks a signature.

use rustls::{
    client::verify_server_name,
    pki_types::{CertificateDer, ServerName},
    server::ParsedCertificate,
};
use std::time::Duration;
use x509_parser::prelude::{ASN1Time, CertificateRevocationList, FromDer, GeneralName, X509Certificate};

/// A period of validity, as time since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Validity {
    /// Its begin.
    pub from: Duration,
    /// Its end.
    pub until: Duration,
}

impl Validity {
    /// When a certificate in DER is valid; `None`: it cannot be read.
    pub fn of_certificate(der: &[u8]) -> Option<Self> {
        let validity = certificate(der)?.tbs_certificate.validity;
        Some(Self { from: since_1970(validity.not_before), until: since_1970(validity.not_after) })
    }

    /// When a revocation list in DER is current. Without an end it always is. `None`: it cannot be read.
    pub fn of_list(der: &[u8]) -> Option<Self> {
        let list = revocation_list(der)?;
        let until = list.next_update().map_or(Duration::MAX, since_1970);
        Some(Self { from: since_1970(list.last_update()), until })
    }

    pub(super) fn and(self, other: Self) -> Self {
        Self { from: self.from.max(other.from), until: self.until.min(other.until) }
    }
}

pub(super) fn certificate(der: &[u8]) -> Option<X509Certificate<'_>> {
    X509Certificate::from_der(der).ok().and_then(|(rest, read)| rest.is_empty().then_some(read))
}

pub(super) fn revocation_list(der: &[u8]) -> Option<CertificateRevocationList<'_>> {
    CertificateRevocationList::from_der(der).ok().and_then(|(rest, read)| rest.is_empty().then_some(read))
}

/// Whether a subject alternative name is that of the host.
pub(super) fn has_alternative_name(der: &CertificateDer<'_>, host: &ServerName<'_>) -> bool {
    ParsedCertificate::try_from(der).is_ok_and(|parsed| verify_server_name(&parsed, host).is_ok())
}

/// Whether the most specific CN names the host. It counts only without alternative DNS names, and never for an IP
/// address (RFC 2818, section 3.1).
pub(super) fn has_common_name(der: &[u8], host: &ServerName<'_>) -> bool {
    let (Some(read), ServerName::DnsName(host)) = (certificate(der), host) else { return false };
    let Ok(alternatives) = read.subject_alternative_name() else { return false };
    let may_be_host =
        |name: &GeneralName<'_>| matches!(name, GeneralName::DNSName(_) | GeneralName::Invalid(..));
    if alternatives.is_some_and(|names| names.value.general_names.iter().any(may_be_host)) {
        return false;
    }
    let Some(name) = read.subject().iter_common_name().last().and_then(|name| name.as_str().ok()) else {
        return false;
    };
    let host = host.as_ref().trim_end_matches('.');
    match name.strip_prefix("*.") {
        Some(domain) => host.split_once('.').is_some_and(|(_, rest)| rest.eq_ignore_ascii_case(domain)),
        None => host.eq_ignore_ascii_case(name),
    }
}

fn since_1970(time: ASN1Time) -> Duration {
    Duration::from_secs(u64::try_from(time.timestamp()).unwrap_or(0))
}
