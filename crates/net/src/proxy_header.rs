//! The PROXY protocol header, in which a load balancer reports the address of a client.

use pointsman_core::{
    access::{
        foreign,
        proxy_protocol::{self, Look},
    },
    limits,
    observe::metrics::CloseReason,
    session::Close,
};
use std::{io, net::SocketAddr};
use tokio::{io::AsyncReadExt, net::TcpStream, time::timeout};

/// Reads exactly the header, and returns the address of the client. `None`: there is no header, or it reports no
/// client. So a load balancer may begin to send headers at any time.
pub(crate) async fn read(stream: &mut TcpStream, expects_tls: bool) -> Result<Option<SocketAddr>, Close> {
    let wait = limits::HELLO_TIMEOUT;
    let late =
        |_| Close { reason: CloseReason::HelloTimeout, detail: format!("no PROXY header within {wait:?}") };
    timeout(wait, take(stream, expects_tls)).await.map_err(late)?
}

async fn take(stream: &mut TcpStream, expects_tls: bool) -> Result<Option<SocketAddr>, Close> {
    let lost = |error: io::Error| Close { reason: CloseReason::ClientError, detail: error.to_string() };
    let closed = || {
        let detail =
            "the client closed the connection before it sent any data, or in its PROXY header".into();
        Close { reason: CloseReason::ClientClosed, detail }
    };
    let mut first = [0];
    if stream.peek(&mut first).await.map_err(lost)? == 0 {
        return Err(closed());
    }
    if !proxy_protocol::begins(first[0]) {
        return Ok(None);
    }
    let mut head = Vec::new();
    loop {
        match proxy_protocol::look(&head) {
            Look::From(client) => return Ok(client),
            Look::Needs(more) => {
                let mut more = (&mut *stream).take(more as u64);
                if more.read_buf(&mut head).await.map_err(lost)? == 0 {
                    return Err(closed());
                }
            }
            Look::Broken(why) => {
                // POST and PUT begin like a header.
                if let Some(http) = foreign::on_plain_port(&head).filter(|_| foreign::is_http(&head)) {
                    let reason = if expects_tls { CloseReason::NotTls } else { CloseReason::NotKafka };
                    return Err(Close { reason, detail: http.into() });
                }
                let detail = format!("a load balancer sends a broken PROXY protocol header: {why}");
                return Err(Close { reason: CloseReason::ProxyHeader, detail });
            }
        }
    }
}
