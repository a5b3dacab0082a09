//! TLS on a new connection to a host. Errors say what to change.

use crate::{
    error::AccessError,
    tls::{self, HandshakeError, Watched},
};
use pointsman_core::config::{ClientTls, ServerNameRule};
use rustls::{AlertDescription, CertificateError, Error, pki_types::ServerName};
use std::{io, net::IpAddr};
use tokio::net::TcpStream;

/// Starts TLS on a connection to `host`.
pub(crate) async fn encrypt(
    files: &Watched<ClientTls>,
    socket: TcpStream,
    host: &str,
) -> Result<tls::TlsStream, AccessError> {
    let named = match &files.rules().server_name {
        ServerNameRule::Named(name) => name,
        _ => host,
    };
    let name = match named.parse::<IpAddr>() {
        Ok(address) => ServerName::IpAddress(address.into()),
        Err(_) => ServerName::try_from(named.to_owned()).map_err(|_| {
            AccessError::Tls(format!("`{named}` is not a server name; set `tls.server_name`"))
        })?,
    };
    let config = files.current().map_err(|fault| AccessError::Tls(fault.to_string()))?;
    tls::connect(socket, config, name).await.map_err(|error| match error {
        HandshakeError::Io(error) => AccessError::Io(error),
        HandshakeError::NotTls => AccessError::Tls("the port does not speak TLS: remove `tls`".into()),
        HandshakeError::Tls(error) => AccessError::Tls(explain(&error, named)),
    })
}

/// The message for a connection that ended because of TLS. With TLS 1.3 a server refuses a client certificate only
/// after the handshake.
pub fn tls_refusal(error: &io::Error, host: &str) -> Option<String> {
    let error: &Error = error.get_ref()?.downcast_ref()?;
    Some(explain(error, host))
}

/// The message for a TLS error, with what to change.
fn explain(error: &Error, name: &str) -> String {
    match error {
        Error::InvalidCertificate(CertificateError::UnknownIssuer) => {
            "its certificate is from a CA that is not in `tls.ca_file`".into()
        }
        Error::InvalidCertificate(
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
        ) => {
            let kind = if name.parse::<IpAddr>().is_ok() { "IP" } else { "DNS" };
            let command = tls::issue_with(&format!("subjectAltName={kind}:{name}"));
            format!(
                "its certificate is not for `{name}`: set `tls.server_name` to a name that it has, or issue it with {command}"
            )
        }
        Error::InvalidCertificate(CertificateError::Expired | CertificateError::ExpiredContext { .. }) => {
            "its certificate has expired".into()
        }
        Error::AlertReceived(
            AlertDescription::CertificateRequired
            | AlertDescription::BadCertificate
            | AlertDescription::UnknownCA,
        ) => "it wants a certificate that it knows: set `tls.cert_file` and `tls.key_file`".into(),
        Error::InvalidMessage(_) => "the port does not speak TLS: remove `tls`".into(),
        other => tls::explain(other, "tls.ca_file"),
    }
}
