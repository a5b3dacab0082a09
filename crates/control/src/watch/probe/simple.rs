//! Probes without Kafka's protocol: an HTTP GET, or only a TCP connection.

use crate::kafka::CallError;
use pointsman_core::{access::auth::client::OnBehalf, config::Address};
use pointsman_socket::{Access, DialError, Dialer, tls_refusal};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// Longest status line.
const STATUS_LINE: u64 = 256;
/// The first byte of a TLS alert, which a TLS server sends when it gets plain text.
const ALERT: u8 = 21;

/// Succeeds if the port accepts a connection.
pub(super) async fn tcp(address: &Address, dialer: &Dialer, patience: Duration) -> Result<(), CallError> {
    Ok(dialer.dial(address, patience).await.map(drop)?)
}

/// Succeeds if a GET returns one of these status codes.
pub(super) async fn http(
    broker: &Address,
    port: u16,
    path: &str,
    status: (u16, u16),
    tls: Option<&Access>,
    dialer: &Dialer,
    patience: Duration,
) -> Result<(), CallError> {
    let address = Address { host: broker.host.clone(), port };
    let stream = dialer.dial(&address, patience).await?;
    let request = format!(
        "GET {path} HTTP/1.1\r\nHost: {address}\r\nUser-Agent: pointsman\r\nConnection: close\r\n\r\n"
    );
    match tls {
        Some(access) => {
            let opened =
                access.enter(stream, &broker.host, &OnBehalf::Pointsman).await.map_err(DialError::from)?;
            let explain = |error| match error {
                CallError::Io(error) => match tls_refusal(&error, &broker.host) {
                    Some(why) => CallError::Tls(why),
                    None => CallError::Io(error),
                },
                other => other,
            };
            ask(opened.transport, &request, status).await.map_err(explain)
        }
        None => ask(stream, &request, status).await,
    }
}

async fn ask(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    request: &str,
    status: (u16, u16),
) -> Result<(), CallError> {
    stream.write_all(request.as_bytes()).await?;
    stream.flush().await?;
    let mut line = Vec::new();
    let mut head = stream.take(STATUS_LINE);
    while !line.contains(&b'\n') {
        if head.read_buf(&mut line).await? == 0 {
            break;
        }
    }
    if line.first() == Some(&ALERT) {
        let remedy = "the port speaks TLS: write `tls: { ca_file: ca.pem }` under `http`";
        return Err(CallError::Protocol(remedy.into()));
    }
    check_status(&String::from_utf8_lossy(&line), status)
}

fn check_status(head: &str, (first, last): (u16, u16)) -> Result<(), CallError> {
    let line = head.lines().next().unwrap_or("");
    let mut words = line.split(' ');
    let version = words.next().unwrap_or("");
    match words.next().and_then(|code| code.parse::<u16>().ok()) {
        Some(code) if (first..=last).contains(&code) && version.starts_with("HTTP/1.") => Ok(()),
        Some(code) if version.starts_with("HTTP/1.") => {
            let expected = if first == last { first.to_string() } else { format!("{first} to {last}") };
            Err(CallError::Protocol(format!("HTTP status {code}, expected {expected}")))
        }
        _ => Err(CallError::Protocol("no HTTP status line".into())),
    }
}

#[cfg(test)]
mod tls_tests;

#[cfg(test)]
mod tests {
    use super::check_status;

    #[test]
    fn only_an_expected_status_is_well() {
        let check_status = |head| check_status(head, (200, 299));
        assert!(check_status("HTTP/1.1 200 OK\r\n").is_ok());
        assert!(check_status("HTTP/1.0 204 No Content\r\n").is_ok());
        assert!(super::check_status("HTTP/1.1 401 Unauthorized\r\n", (401, 401)).is_ok());
        for bad in ["HTTP/1.1 503 Service Unavailable\r\n", "HTTP/1.1 30", "220 smtp\r\n", ""] {
            assert!(check_status(bad).is_err(), "{bad}");
        }
    }
}
