//! Connections to brokers with deadlines, and the errors that the control plane learns of.

use pointsman_core::{config::Address, limits, observe::signal::Failure};
use pointsman_socket::{AccessError, DialError, Dialer, Opened, Transport, is_shortage, leaves_reserve};
use rustix::io::Errno;
use std::{io, time::Duration};
use tokio::{net::TcpStream, time::timeout};

/// Connects to a broker and logs in, unless a spare connection has done that.
pub(crate) async fn open(dialer: &Dialer, address: &Address) -> io::Result<Opened> {
    if let Some(opened) = dialer.take_spare(address) {
        return Ok(opened);
    }
    let socket = dial(dialer, address, limits::CONNECT_TIMEOUT).await?;
    enter(dialer.enter(socket, address)).await
}

/// Logs in again on a connection without requests in flight.
pub(crate) async fn renew(dialer: &Dialer, transport: Transport) -> io::Result<Opened> {
    enter(dialer.renew(transport)).await
}

async fn enter(entering: impl Future<Output = Result<Opened, DialError>>) -> io::Result<Opened> {
    match timeout(limits::ENTRY_TIMEOUT, entering).await {
        Ok(entered) => entered.map_err(DialError::into),
        Err(_) => Err(io::ErrorKind::TimedOut.into()),
    }
}

/// Opens a TCP connection.
pub(crate) async fn dial(dialer: &Dialer, address: &Address, limit: Duration) -> io::Result<TcpStream> {
    match timeout(limit, dialer.dial(address, limit)).await {
        Ok(Ok(stream)) if !leaves_reserve(&stream, 0) => Err(Errno::MFILE.into()),
        Ok(dialled) => dialled.map_err(DialError::into),
        Err(_) => Err(io::ErrorKind::TimedOut.into()),
    }
}

/// The error, if a broker has refused credentials that belong to the client.
pub(crate) fn denial(error: &io::Error) -> Option<&AccessError> {
    let denied = error.get_ref()?.downcast_ref::<AccessError>()?;
    matches!(denied, AccessError::OfClient(..)).then_some(denied)
}

/// The kind of an error, for the control plane.
pub(crate) fn failure(error: &io::Error) -> Failure {
    match error.kind() {
        _ if is_shortage(error) => Failure::Shortage,
        io::ErrorKind::ConnectionRefused => Failure::Refused,
        io::ErrorKind::TimedOut => Failure::Timeout,
        io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe | io::ErrorKind::UnexpectedEof => {
            Failure::Reset
        }
        _ => Failure::Other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_core::{
        access::auth::Mechanism,
        config::{ClusterAccess, ClusterSasl, Login, SecretSource},
        support::secret::Secret,
    };
    use pointsman_sandbox::{Cluster, ClusterSpec};
    use std::{pin::pin, sync::Arc};

    #[tokio::test]
    async fn a_busy_broker_has_more_time_for_a_login_than_for_the_connection() {
        let (user, password) = ("pointsman".to_owned(), "secret".to_owned());
        let users = vec![(user.clone(), password.clone())];
        let cluster = Cluster::start(ClusterSpec { users, ..ClusterSpec::new("busy", 1) }).await;
        let cluster = cluster.expect("it starts");
        let login = Login::Password { username: user, password: SecretSource::Text(Secret::new(password)) };
        let sasl = Some(ClusterSasl { mechanism: Mechanism::Plain, login });
        let (name, dialer) = (Arc::<str>::from("busy"), Dialer::default());
        dialer.set_access(name.clone(), &ClusterAccess { sasl, ..ClusterAccess::default() });
        let broker = cluster.addresses()[0];
        let address = Address { host: broker.ip().to_string().into(), port: broker.port() };
        // given a broker that accepts connections, and then does nothing for longer than a connection may take
        cluster.pause(0);
        let dialer = dialer.of(&name);
        let mut opening = pin!(open(&dialer, &address));
        let early = timeout(limits::CONNECT_TIMEOUT + Duration::from_millis(200), &mut opening).await;
        early.expect_err("it waits for the broker");
        // when
        cluster.resume(0);
        // then
        opening.await.expect("it lets Pointsman in as soon as it can");
    }
}
