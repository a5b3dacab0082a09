//! A TLS connection as a stream of application data.

use super::{
    buffers::Buffer,
    session::{Progress, Session},
};
use rustls::pki_types::CertificateDer;
use std::{
    io::{self, IoSlice},
    pin::Pin,
    task::{Context, Poll, ready},
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
};

/// Largest number of plain bytes that are encrypted before they are sent.
const WRITE: usize = 64 << 10;
/// Slices of this size or more get their own records. Smaller ones are combined, so that small frames share a record.
const OWN_RECORD: usize = 4 << 10;

/// An open TLS connection.
///
/// A write is complete when the socket has accepted all its encrypted bytes. So after [`Poll::Pending`] the next write
/// must begin with the same bytes, as with `write_all`. In return no flush is needed, and the number of written bytes
/// is exact.
#[derive(Debug)]
pub struct TlsStream {
    socket: TcpStream,
    session: Session,
    incoming: Buffer,
    /// Decrypted bytes that the last reader had no room for.
    plain: Buffer,
    outgoing: Buffer,
    /// Number of plain bytes in `outgoing`.
    promised: usize,
    peer_closed: bool,
}

impl TlsStream {
    pub(super) fn new(socket: TcpStream, session: Session, incoming: Buffer, plain: Buffer) -> Self {
        let outgoing = Buffer::default();
        Self { socket, session, incoming, plain, outgoing, promised: 0, peer_closed: false }
    }

    /// The certificate chain of the peer, its own certificate first.
    pub fn peer_certificates(&self) -> Option<&[CertificateDer<'static>]> {
        self.session.common().peer_certificates()
    }

    #[cfg(test)]
    pub(super) fn is_resumed(&self) -> bool {
        self.session.common().handshake_kind() == Some(rustls::HandshakeKind::Resumed)
    }

    /// The underlying socket. Reading or writing it would break the connection.
    pub fn socket(&self) -> &TcpStream {
        &self.socket
    }

    /// Replaces the socket, for example to register it with another thread.
    ///
    /// # Errors
    /// The error of `change`.
    pub fn with_socket(self, change: impl FnOnce(TcpStream) -> io::Result<TcpStream>) -> io::Result<Self> {
        Ok(Self { socket: change(self.socket)?, ..self })
    }

    /// Sends the encrypted bytes.
    fn poll_outgoing(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.outgoing.is_empty() {
            let n = ready!(Pin::new(&mut self.socket).poll_write(cx, self.outgoing.filled()))?;
            if n == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.outgoing.consume(n);
        }
        self.outgoing.release();
        Poll::Ready(Ok(()))
    }

    /// Decrypts the input, to `out` as far as it has room.
    fn decrypt(&mut self, out: &mut ReadBuf<'_>) -> io::Result<()> {
        let plain = &mut self.plain;
        let take = |payload: &[u8]| {
            let room = if plain.is_empty() { out.remaining().min(payload.len()) } else { 0 };
            out.put_slice(&payload[..room]);
            if room < payload.len() {
                plain.extend(&payload[room..]);
            }
        };
        let progress = self.session.process(&mut self.incoming, &mut self.outgoing, take);
        // The next write reuses this memory while it is in the CPU cache.
        self.incoming.release();
        self.peer_closed |= progress.map_err(invalid)? == Progress::PeerClosed;
        Ok(())
    }

    fn encrypt(&mut self, slices: &[IoSlice<'_>]) -> io::Result<()> {
        if let [only] = slices {
            self.promised = only.len().min(WRITE);
            return self.session.encrypt(&only[..self.promised], &mut self.outgoing).map_err(invalid);
        }
        let mut gathered = Buffer::default();
        for slice in slices {
            let data = &slice[..slice.len().min(WRITE - self.promised)];
            if data.len() < OWN_RECORD {
                gathered.extend(data);
            } else {
                self.encrypt_gathered(&mut gathered)?;
                self.session.encrypt(data, &mut self.outgoing).map_err(invalid)?;
            }
            self.promised += data.len();
            if self.promised == WRITE {
                break;
            }
        }
        self.encrypt_gathered(&mut gathered)?;
        gathered.release();
        Ok(())
    }

    fn encrypt_gathered(&mut self, gathered: &mut Buffer) -> io::Result<()> {
        if gathered.is_empty() {
            return Ok(());
        }
        self.session.encrypt(gathered.filled(), &mut self.outgoing).map_err(invalid)?;
        gathered.consume(gathered.filled().len());
        Ok(())
    }
}

fn invalid(error: rustls::Error) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

impl AsyncRead for TlsStream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, out: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let before = out.filled().len();
        loop {
            if !this.plain.is_empty() {
                let n = this.plain.filled().len().min(out.remaining());
                out.put_slice(&this.plain.filled()[..n]);
                this.plain.consume(n);
                this.plain.release();
            }
            if out.filled().len() > before || this.peer_closed || out.remaining() == 0 {
                return Poll::Ready(Ok(()));
            }
            if ready!(this.incoming.poll_fill(&mut this.socket, cx))? == 0 {
                // Kafka frames have a length, so a missing `close_notify` cannot hide lost data.
                return Poll::Ready(Ok(()));
            }
            this.decrypt(out)?;
            if !this.outgoing.is_empty() && this.promised == 0 {
                // Responses of the protocol, such as to a key update. The next write sends the rest.
                let _ = this.poll_outgoing(cx)?;
            }
        }
    }
}

impl AsyncWrite for TlsStream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(data)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        if this.promised == 0 {
            this.encrypt(slices)?;
        }
        ready!(this.poll_outgoing(cx))?;
        Poll::Ready(Ok(std::mem::take(&mut this.promised)))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().poll_outgoing(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.outgoing.is_empty() {
            this.session.close_notify(&mut this.outgoing);
        }
        ready!(this.poll_outgoing(cx))?;
        Pin::new(&mut this.socket).poll_shutdown(cx)
    }
}
