//! The state of a TLS connection, without its socket.

use super::buffers::{Buffer, RECORD};
use rustls::{
    CommonState, Error,
    client::UnbufferedClientConnection,
    server::UnbufferedServerConnection,
    unbuffered::{ConnectionState, EncodeError, EncryptError, UnbufferedStatus},
};

use std::fmt;

/// Largest overhead of an encrypted record.
const OVERHEAD: usize = 128;

pub(super) enum Session {
    Client(Box<UnbufferedClientConnection>),
    Server(Box<UnbufferedServerConnection>),
}

/// The state after processing the input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Progress {
    /// The handshake needs more data.
    Handshaking,
    /// Application data may be sent.
    Open,
    /// The peer will send no more data.
    PeerClosed,
}

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if matches!(self, Self::Client(_)) { "Client" } else { "Server" })
    }
}

impl Session {
    pub(super) fn common(&self) -> &CommonState {
        match self {
            Self::Client(connection) => connection,
            Self::Server(connection) => connection,
        }
    }

    /// Processes the input. Decrypted data goes to `plain`, and responses of the protocol to `outgoing`.
    pub(super) fn process(
        &mut self,
        incoming: &mut Buffer,
        outgoing: &mut Buffer,
        mut plain: impl FnMut(&[u8]),
    ) -> Result<Progress, Error> {
        let mut closed = false;
        loop {
            match self.step(incoming, outgoing, &mut plain) {
                Ok(Step::Again) => {}
                Ok(Step::PeerClosed) => closed = true,
                Ok(Step::Rest(_)) if closed => return Ok(Progress::PeerClosed),
                Ok(Step::Rest(progress)) => return Ok(progress),
                Err(error) => {
                    // The remaining output is the alert for the peer.
                    while self.common().wants_write() {
                        self.step(incoming, outgoing, &mut plain)?;
                    }
                    return Err(error);
                }
            }
        }
    }

    fn step(
        &mut self,
        incoming: &mut Buffer,
        outgoing: &mut Buffer,
        plain: &mut impl FnMut(&[u8]),
    ) -> Result<Step, Error> {
        let (discard, step) = match self {
            Self::Client(c) => step(c.process_tls_records(incoming.filled_mut()), outgoing, plain),
            Self::Server(c) => step(c.process_tls_records(incoming.filled_mut()), outgoing, plain),
        };
        incoming.consume(discard);
        step
    }

    /// Encrypts application data. The handshake must have ended.
    pub(super) fn encrypt(&mut self, data: &[u8], outgoing: &mut Buffer) -> Result<(), Error> {
        // Without new input the state is that of an open connection.
        match self {
            Self::Client(c) => write(c.process_tls_records(&mut []), data, outgoing),
            Self::Server(c) => write(c.process_tls_records(&mut []), data, outgoing),
        }
    }

    /// Writes a `close_notify` alert.
    pub(super) fn close_notify(&mut self, outgoing: &mut Buffer) {
        let room = outgoing.room(OVERHEAD);
        let written = match self {
            Self::Client(c) => write_close_notify(c.process_tls_records(&mut []), room),
            Self::Server(c) => write_close_notify(c.process_tls_records(&mut []), room),
        };
        outgoing.commit(written);
    }
}

enum Step {
    Again,
    PeerClosed,
    Rest(Progress),
}

fn step<Data>(
    UnbufferedStatus { mut discard, state, .. }: UnbufferedStatus<'_, '_, Data>,
    outgoing: &mut Buffer,
    plain: &mut impl FnMut(&[u8]),
) -> (usize, Result<Step, Error>) {
    let state = match state {
        Ok(state) => state,
        Err(error) => return (discard, Err(error)),
    };
    let step = match state {
        ConnectionState::ReadTraffic(mut traffic) => {
            while let Some(record) = traffic.next_record() {
                match record {
                    Ok(record) => {
                        plain(record.payload);
                        discard += record.discard;
                    }
                    Err(error) => return (discard, Err(error)),
                }
            }
            Step::Again
        }
        ConnectionState::EncodeTlsData(mut data) => {
            let mut room = RECORD + OVERHEAD;
            loop {
                let encoded = data.encode(outgoing.room(room));
                outgoing.commit(encoded.as_ref().copied().unwrap_or(0));
                match encoded {
                    Ok(_) => break,
                    Err(EncodeError::InsufficientSize(needs)) => room = needs.required_size,
                    Err(EncodeError::AlreadyEncoded) => break,
                }
            }
            Step::Again
        }
        // The caller sends `outgoing` before it waits.
        ConnectionState::TransmitTlsData(data) => {
            data.done();
            Step::Again
        }
        ConnectionState::PeerClosed => Step::PeerClosed,
        ConnectionState::Closed => Step::Rest(Progress::PeerClosed),
        ConnectionState::WriteTraffic(_) => Step::Rest(Progress::Open),
        // Early data is disabled, so all other states belong to the handshake.
        _ => Step::Rest(Progress::Handshaking),
    };
    (discard, Ok(step))
}

fn write<Data>(
    UnbufferedStatus { state, .. }: UnbufferedStatus<'_, '_, Data>,
    data: &[u8],
    outgoing: &mut Buffer,
) -> Result<(), Error> {
    let ConnectionState::WriteTraffic(mut traffic) = state? else {
        return Err(Error::General("the connection takes no data now".into()));
    };
    let mut room = data.len() + (data.len() / RECORD + 1) * OVERHEAD;
    loop {
        let written = traffic.encrypt(data, outgoing.room(room));
        outgoing.commit(written.as_ref().copied().unwrap_or(0));
        match written {
            Ok(_) => return Ok(()),
            Err(EncryptError::InsufficientSize(needs)) => room = needs.required_size,
            Err(error) => return Err(Error::General(error.to_string())),
        }
    }
}

fn write_close_notify<Data>(
    UnbufferedStatus { state, .. }: UnbufferedStatus<'_, '_, Data>,
    space: &mut [u8],
) -> usize {
    match state {
        Ok(ConnectionState::WriteTraffic(mut traffic)) => traffic.queue_close_notify(space).unwrap_or(0),
        _ => 0,
    }
}
