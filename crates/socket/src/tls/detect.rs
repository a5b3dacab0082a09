//! Detection of TLS on a port, for error messages.

use super::{HandshakeError, connect, provider::provider};
use rustls::{ClientConfig, RootCertStore, pki_types::ServerName};
use std::{net::Ipv4Addr, sync::Arc};
use tokio::net::TcpStream;

/// Whether the peer answers a TLS handshake. The connection cannot be used afterwards. The caller sets the deadline.
pub async fn speaks_tls(socket: TcpStream) -> bool {
    let config = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    // Without trusted roots the handshake ends at the first certificate.
    let config = config.map(|c| c.with_root_certificates(RootCertStore::empty()).with_no_client_auth());
    let Ok(config) = config else { return false };
    let nameless = ServerName::IpAddress(Ipv4Addr::LOCALHOST.into());
    match connect(socket, Arc::new(config), nameless).await {
        Ok(_) | Err(HandshakeError::Tls(_)) => true,
        Err(HandshakeError::Io(_) | HandshakeError::NotTls) => false,
    }
}
