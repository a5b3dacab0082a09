//! The TLS handshake for clients and servers. The caller sets the deadline.

use super::{
    buffers::Buffer,
    explain::explain,
    session::{Progress, Session},
    stream::TlsStream,
};
use rustls::{
    CertificateError, ClientConfig, Error, ServerConfig, client::UnbufferedClientConnection,
    pki_types::ServerName, server::UnbufferedServerConnection,
};
use std::{future::poll_fn, io, sync::Arc};
use tokio::{io::AsyncWriteExt, net::TcpStream};

/// First byte of a handshake record. A Kafka request that begins with it would have 369 MB.
const HANDSHAKE: u8 = 0x16;

/// Why the handshake failed.
#[derive(Debug, thiserror::Error)]
pub enum HandshakeError {
    /// The socket failed, or the peer closed the connection.
    #[error("the connection ended before the TLS handshake did: {0}")]
    Io(#[from] io::Error),
    /// The peer does not speak TLS.
    #[error("the other side does not speak TLS")]
    NotTls,
    /// One side refused the other. The message is worded for a listener.
    #[error("the TLS handshake failed: {}", explain(.0, "tls.client_ca_file"))]
    Tls(#[from] rustls::Error),
}

impl HandshakeError {
    /// Why this side refused the peer's certificate; `None`: the handshake failed for another reason. Unlike the full
    /// message the text contains no time, so repeated refusals are equal.
    pub fn certificate_refusal(&self) -> Option<&'static str> {
        let error = match self {
            Self::Tls(Error::NoCertificatesPresented) => return Some("no certificate"),
            Self::Tls(Error::InvalidCertificate(error)) => error,
            _ => return None,
        };
        Some(match error {
            CertificateError::Expired | CertificateError::ExpiredContext { .. } => "expired certificate",
            CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
                "certificate is not valid yet"
            }
            CertificateError::Revoked => "revoked certificate",
            CertificateError::UnknownIssuer => "certificate of an unknown CA",
            _ => "invalid certificate",
        })
    }
}

/// Waits for the handshake of a client. `read`: the bytes that have already been read from the connection.
///
/// # Errors
/// The handshake failed.
pub async fn accept(
    socket: TcpStream,
    config: Arc<ServerConfig>,
    read: &[u8],
) -> Result<TlsStream, HandshakeError> {
    let session = Session::Server(Box::new(UnbufferedServerConnection::new(config)?));
    handshake(socket, session, read).await
}

/// Starts a handshake with a server of this name.
///
/// # Errors
/// The handshake failed.
pub async fn connect(
    socket: TcpStream,
    config: Arc<ClientConfig>,
    name: ServerName<'static>,
) -> Result<TlsStream, HandshakeError> {
    let session = Session::Client(Box::new(UnbufferedClientConnection::new(config, name)?));
    handshake(socket, session, &[]).await
}

/// Sends the alert `unrecognized_name`: there is no host with the requested name.
pub async fn refuse_name(socket: &mut TcpStream) {
    const ALERT: [u8; 7] = [21, 3, 3, 0, 2, 2, 112];
    // The client may have closed the connection.
    let _ = socket.write_all(&ALERT).await;
}

async fn handshake(
    mut socket: TcpStream,
    mut session: Session,
    read: &[u8],
) -> Result<TlsStream, HandshakeError> {
    let (mut incoming, mut outgoing, mut plain) = (Buffer::default(), Buffer::default(), Buffer::default());
    incoming.extend(read);
    let mut first = read.first().copied();
    loop {
        let taken = session.process(&mut incoming, &mut outgoing, |payload| plain.extend(payload));
        // If the handshake fails, this is an alert. Then an error of the write does not matter.
        let written = socket.write_all(outgoing.filled()).await;
        if taken.is_ok() {
            written?;
        }
        outgoing.consume(outgoing.filled().len());
        outgoing.release();
        match taken {
            Ok(Progress::Handshaking) => {}
            Ok(_) => break,
            Err(_) if first.is_some_and(|byte| byte != HANDSHAKE && byte != 0x15) => {
                return Err(HandshakeError::NotTls);
            }
            Err(error) => return Err(error.into()),
        }
        if poll_fn(|cx| incoming.poll_fill(&mut socket, cx)).await? == 0 {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
        }
        first = first.or(incoming.filled().first().copied());
    }
    incoming.release();
    Ok(TlsStream::new(socket, session, incoming, plain))
}
