//! Three brokers that answer by the [`model`], each request after the one before it, as brokers do.

use crate::{model, random::Random, world::BROKERS};
use bytes::Bytes;
use pointsman_wire::value::{self, Struct, Value};
use socket2::SockRef;
use std::{io, net::SocketAddr, sync::Arc, time::Duration};
use tokio::{
    io::AsyncReadExt,
    net::{TcpListener, TcpStream},
    task::JoinSet,
};

const FIND_COORDINATOR: i16 = 10;

/// Serves until it is dropped. `brokers` are the addresses of all.
pub(crate) async fn serve(listener: TcpListener, brokers: Arc<[SocketAddr]>) {
    let mut connections = JoinSet::new();
    loop {
        let Ok((socket, _)) = listener.accept().await else { return };
        connections.spawn(connection(socket, brokers.clone()));
        while connections.try_join_next().is_some() {}
    }
}

/// Ends with the other side. A reset leaves no socket behind that the system remembers for a minute.
async fn connection(mut socket: TcpStream, brokers: Arc<[SocketAddr]>) -> io::Result<()> {
    SockRef::from(&socket).set_linger(Some(Duration::ZERO))?;
    socket.set_nodelay(true)?;
    loop {
        let mut frame = vec![0; socket.read_u32().await? as usize];
        socket.read_exact(&mut frame).await?;
        let frame = Bytes::from(frame);
        let (key, version, correlation, client, body) =
            value::decode_request(&frame).map_err(io::Error::other)?;
        if key == model::PRODUCE && body.i16("Acks") == 0 {
            continue;
        }
        let answer = match key {
            FIND_COORDINATOR => coordinators(&body, &brokers),
            _ => model::answer(key, &body, 0),
        };
        let answer = value::encode_response(key, version, correlation, &answer).map_err(io::Error::other)?;
        // How an answer comes is a matter of the seed too, which stands in the client id.
        let seed = client.and_then(|id| id.parse().ok()).unwrap_or(0);
        Random::new(seed + u64::from(correlation.unsigned_abs())).write(&mut socket, &answer).await?;
    }
}

/// The coordinator of group `n` is broker `n % 3`.
fn coordinators(request: &Struct, brokers: &[SocketAddr]) -> Struct {
    let place = |key: &str| {
        let broker = key.parse().unwrap_or(0) % BROKERS;
        let at = Struct::new().with("NodeId", i32::try_from(broker).expect("small"));
        at.with("Host", "127.0.0.1").with("Port", i32::from(brokers[broker].port()))
    };
    let many = request.array("CoordinatorKeys").iter().filter_map(Value::as_str);
    let many: Vec<Struct> = many.map(|key| place(key).with("Key", key)).collect();
    if many.is_empty() { place(request.str("Key")) } else { Struct::new().with("Coordinators", many) }
}
