//! What a broker shows over TLS. The clients' side is [`client::Tls`](crate::client::Tls).

use rustls::{
    ServerConfig,
    crypto::aws_lc_rs::default_provider,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
};
use std::sync::Arc;

/// Reads a key and the chain of its certificates, as PEM. Clients are not asked for one.
///
/// # Errors
/// There is no key, or no certificate that fits it.
pub fn server_tls(keystore: &str) -> Result<Arc<ServerConfig>, String> {
    let chain = CertificateDer::pem_slice_iter(keystore.as_bytes()).collect::<Result<_, _>>();
    let key = PrivateKeyDer::from_pem_slice(keystore.as_bytes()).map_err(|e| e.to_string())?;
    let config = ServerConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()
        .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain.unwrap_or_default(), key));
    config.map(Arc::new).map_err(|e| e.to_string())
}
