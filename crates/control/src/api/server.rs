//! Connections of the admin API and of health listeners. Their number and their time are limited.
//!
//! A response takes milliseconds. So when there are too many connections, the oldest one is closed: it is most likely idle, and a client that
//! holds many connections cannot lock others out.

use super::access::Peer;
use axum::{Router, extract::Request};
use hyper::{
    server::conn::http1,
    service::{Service, service_fn},
};
use hyper_util::{
    rt::{TokioIo, TokioTimer},
    service::TowerToHyperService,
};
use pointsman_core::{config::ListenerTls, limits, observe::metrics::PROCESS};
use pointsman_socket::tls::Watched;
use std::{collections::VecDeque, io, net::SocketAddr, pin::pin, sync::Arc, time::Duration};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    task::AbortHandle,
    time::timeout,
};
use tokio_rustls::{TlsAcceptor, server::TlsStream};
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use tracing::{debug, warn};

/// Pause after a failed accept, for example without a free file descriptor.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// First byte of a TLS connection.
const HANDSHAKE: u8 = 0x16;
/// The response to plain HTTP on a port with TLS.
const PLAIN: &str = "{\"error\":\"this port speaks HTTPS: ask for https://\"}";

/// Serves routes under the limits of the admin API until `stop`. Then idle connections end at once, and others after their response.
/// Connections are tasks of `tasks`. `tls`: the certificate.
pub(crate) async fn serve_router(
    listener: TcpListener,
    router: Router,
    tls: Option<Arc<Watched<ListenerTls>>>,
    tasks: TaskTracker,
    stop: CancellationToken,
) {
    // Oldest first.
    let mut open: VecDeque<AbortHandle> = VecDeque::new();
    while let Some(accepted) = stop.run_until_cancelled(listener.accept()).await {
        match accepted {
            Ok((stream, peer)) => {
                open.retain(|connection| !connection.is_finished());
                if open.len() >= limits::ADMIN_CONNECTIONS
                    && let Some(longest) = open.pop_front()
                {
                    longest.abort();
                    PROCESS.admin_connections_cut.add(1);
                    warn!("{} admin connections are open: the oldest makes room", limits::ADMIN_CONNECTIONS);
                }
                let connection = connection(stream, peer, router.clone(), tls.clone(), stop.clone());
                open.push_back(tasks.spawn(connection).abort_handle());
            }
            Err(error) => {
                warn!("the admin listener cannot accept: {error}");
                stop.run_until_cancelled(tokio::time::sleep(ACCEPT_PAUSE)).await;
            }
        }
    }
}

async fn connection(
    stream: TcpStream,
    peer: SocketAddr,
    router: Router,
    tls: Option<Arc<Watched<ListenerTls>>>,
    stop: CancellationToken,
) {
    let Some(tls) = tls else { return exchange(stream, peer, router, stop).await };
    let handshake = stop.run_until_cancelled(timeout(limits::ADMIN_TIMEOUT, accept_tls(stream, &tls)));
    match handshake.await {
        Some(Ok(Ok(stream))) => exchange(stream, peer, router, stop).await,
        Some(Ok(Err(error))) => debug!("admin connection from {peer}: no TLS: {error}"),
        Some(Err(_)) | None => {}
    }
}

async fn accept_tls(mut stream: TcpStream, tls: &Watched<ListenerTls>) -> io::Result<TlsStream<TcpStream>> {
    let mut first = [HANDSHAKE];
    stream.peek(&mut first).await?;
    if first != [HANDSHAKE] {
        // Otherwise closing the connection would discard the response.
        let _part = stream.read(&mut [0; 4096]).await?;
        let head = "HTTP/1.1 400 Bad Request\r\nContent-Type: application/json\r\nConnection: close";
        let answer = format!("{head}\r\nContent-Length: {}\r\n\r\n{PLAIN}", PLAIN.len());
        stream.write_all(answer.as_bytes()).await?;
        return Err(io::Error::new(io::ErrorKind::InvalidData, "the client speaks plain HTTP"));
    }
    let config = tls.current().map_err(io::Error::other)?;
    if let Some(fault) = tls.fault() {
        warn!("admin.tls: {fault}; the last valid certificate stays in use");
    }
    TlsAcceptor::from(config).accept(stream).await
}

async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    peer: SocketAddr,
    router: Router,
    stop: CancellationToken,
) {
    let router = TowerToHyperService::new(router);
    let service = service_fn(move |request| {
        let mut request: Request<hyper::body::Incoming> = request;
        request.extensions_mut().insert(Peer(peer));
        router.call(request)
    });
    let served = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(limits::ADMIN_TIMEOUT)
        .max_buf_size(limits::ADMIN_BODY)
        .serve_connection(TokioIo::new(stream), service);
    let mut served = pin!(served);
    let ended = tokio::select! {
        ended = &mut served => ended,
        () = stop.cancelled() => {
            served.as_mut().graceful_shutdown();
            // The reader of an event stream may have stopped reading.
            timeout(2 * limits::ADMIN_TIMEOUT, served).await.unwrap_or(Ok(()))
        }
    };
    if let Err(error) = ended {
        debug!("admin connection: {error}");
    }
}
