//! The server name in a TLS ClientHello (RFC 8446 section 4.1.2, RFC 6066 section 3), read without a TLS library.
//! Nothing is decrypted: every byte goes on unchanged to a broker, or to the TLS handshake of Pointsman.
//!
//! The input is not trusted: each length is checked against the available bytes, and none causes an allocation.

use pointsman_core::{access::foreign, observe::metrics::CloseReason, session::Close};
use tokio::{io::AsyncReadExt, net::TcpStream};

/// Largest ClientHello with its record headers. With post-quantum keys one has about 2 KiB.
const MAX_HELLO: usize = 16 << 10;
/// Initial buffer, which is enough for most clients.
const USUAL_HELLO: usize = 2 << 10;
const RECORD_HEADER: usize = 5;
const HANDSHAKE: u8 = 22;
const CLIENT_HELLO: u8 = 1;
const SERVER_NAME: u16 = 0;
const HOST_NAME: u8 = 0;

/// Reads a ClientHello. Returns the server name in lower case, and all bytes that were read. The caller sets the
/// deadline.
pub(crate) async fn read(client: &mut TcpStream) -> Result<(Option<String>, Vec<u8>), Close> {
    let close = |reason, detail: &str| Err(Close { reason, detail: detail.to_owned() });
    let mut head = Vec::with_capacity(USUAL_HELLO);
    loop {
        match parse(&head) {
            Hello::Complete(name) => return Ok((name, head)),
            Hello::NotTls => return close(CloseReason::NotTls, foreign::on_tls_port(&head)),
            Hello::Malformed(why) => return close(CloseReason::BadHello, why),
            Hello::Incomplete => {}
        }
        let mut more = client.take((MAX_HELLO - head.len()) as u64);
        match more.read_buf(&mut head).await {
            Ok(0) => {
                return close(
                    CloseReason::ClientClosed,
                    "the client closed the connection before its ClientHello",
                );
            }
            Ok(_) => {}
            Err(error) => return close(CloseReason::ClientError, &error.to_string()),
        }
    }
}

/// The error for a server name that no slot has.
pub(crate) fn unknown_host(name: &str) -> Close {
    // Quoted, because the client chooses the name.
    let detail = format!("the client asks for the host {name:?}, which this virtual cluster does not have");
    Close { reason: CloseReason::UnknownHost, detail }
}

/// The result of parsing the first bytes of a connection.
#[derive(Debug, PartialEq, Eq)]
enum Hello {
    /// An incomplete ClientHello.
    Incomplete,
    /// A complete one with its server name in lower case; `None`: it has none.
    Complete(Option<String>),
    /// Not TLS.
    NotTls,
    /// TLS, but not a valid ClientHello.
    Malformed(&'static str),
}

/// Parses the bytes that have come so far.
fn parse(bytes: &[u8]) -> Hello {
    let mut message = Vec::new();
    let mut rest = bytes;
    loop {
        match record(rest) {
            Record::Whole(body, after) => {
                message.extend_from_slice(body);
                rest = after;
            }
            Record::Partial => break,
            Record::NotTls => return Hello::NotTls,
            Record::Empty => return Hello::Malformed("an empty record"),
        }
        match handshake(&message) {
            Some(Ok(body)) => return server_name(body).map_or_else(Hello::Malformed, Hello::Complete),
            Some(Err(wrong)) => return Hello::Malformed(wrong),
            None => {}
        }
    }
    if bytes.len() >= MAX_HELLO { Hello::Malformed("larger than 16 KiB") } else { Hello::Incomplete }
}

enum Record<'a> {
    Whole(&'a [u8], &'a [u8]),
    Partial,
    Empty,
    NotTls,
}

/// Parses one record of the handshake. The first bytes are enough to recognise other protocols.
fn record(bytes: &[u8]) -> Record<'_> {
    let wrong = |at: usize, right: fn(u8) -> bool| bytes.get(at).is_some_and(|b| !right(*b));
    // Version 3.x, and a length of at most 2^14 bytes and some overhead.
    if wrong(0, |b| b == HANDSHAKE) || wrong(1, |b| b == 3) || wrong(2, |b| b <= 4) || wrong(3, |b| b <= 0x41)
    {
        return Record::NotTls;
    }
    let Some(&[_, _, _, high, low]) = bytes.first_chunk::<RECORD_HEADER>() else { return Record::Partial };
    let length = usize::from(u16::from_be_bytes([high, low]));
    if length == 0 {
        return Record::Empty;
    }
    let body = &bytes[RECORD_HEADER..];
    if body.len() < length { Record::Partial } else { Record::Whole(&body[..length], &body[length..]) }
}

/// The body of the ClientHello, if it is complete.
fn handshake(message: &[u8]) -> Option<Result<&[u8], &'static str>> {
    let (&kind, rest) = message.split_first()?;
    if kind != CLIENT_HELLO {
        return Some(Err("the first message is not a ClientHello"));
    }
    let (&[a, b, c], body) = rest.split_first_chunk::<3>()?;
    let length = usize::try_from(u32::from_be_bytes([0, a, b, c])).unwrap_or(usize::MAX);
    if length > MAX_HELLO {
        return Some(Err("larger than 16 KiB"));
    }
    (body.len() >= length).then(|| Ok(&body[..length]))
}

fn server_name(body: &[u8]) -> Result<Option<String>, &'static str> {
    let mut body = Reader(body);
    body.skip(2 + 32)?;
    let session = body.vector8()?;
    let (_ciphers, _compression) = (body.vector16()?, body.vector8()?);
    if session.len() > 32 {
        return Err("a session id of more than 32 bytes");
    }
    if body.0.is_empty() {
        return Ok(None);
    }
    let mut extensions = Reader(body.vector16()?);
    while !extensions.0.is_empty() {
        let kind = extensions.number()?;
        let data = extensions.vector16()?;
        if kind == SERVER_NAME {
            return host_name(data).map(Some);
        }
    }
    Ok(None)
}

fn host_name(data: &[u8]) -> Result<String, &'static str> {
    let mut names = Reader(Reader(data).vector16()?);
    while !names.0.is_empty() {
        let kind = names.byte()?;
        let name = names.vector16()?;
        if kind == HOST_NAME {
            let name = std::str::from_utf8(name).map_err(|_| "a server name that is not text")?;
            let sound = !name.is_empty() && name.len() <= 255 && name.is_ascii();
            return if sound { Ok(name.to_ascii_lowercase()) } else { Err("an invalid server name") };
        }
    }
    Err("a server name extension without a host name")
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, n: usize) -> Result<&'a [u8], &'static str> {
        let (taken, rest) = self.0.split_at_checked(n).ok_or("a length beyond the end")?;
        self.0 = rest;
        Ok(taken)
    }

    fn skip(&mut self, n: usize) -> Result<(), &'static str> {
        self.take(n).map(drop)
    }

    fn byte(&mut self) -> Result<u8, &'static str> {
        self.take(1).map(|b| b[0])
    }

    fn number(&mut self) -> Result<u16, &'static str> {
        self.take(2).map(|b| u16::from_be_bytes([b[0], b[1]]))
    }

    fn vector8(&mut self) -> Result<&'a [u8], &'static str> {
        let n = self.byte()?;
        self.take(n.into())
    }

    fn vector16(&mut self) -> Result<&'a [u8], &'static str> {
        let n = self.number()?;
        self.take(n.into())
    }
}

#[cfg(test)]
#[path = "hello_tests.rs"]
mod tests;
