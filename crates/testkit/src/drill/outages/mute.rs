//! A relay in front of a broker, which can hold back Produce requests as a hung disk does.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy, sink},
    net::{TcpListener, TcpStream},
    sync::watch,
};

/// While `is_mute` holds, a connection passes nothing on from its first Produce.
pub(super) async fn serve(port: u16, broker: SocketAddr, is_mute: watch::Receiver<bool>) -> io::Result<()> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await?;
    loop {
        tokio::spawn(relay(listener.accept().await?.0, broker, is_mute.clone()));
    }
}

async fn relay(mut client: TcpStream, broker: SocketAddr, is_mute: watch::Receiver<bool>) -> io::Result<u64> {
    let mut broker = TcpStream::connect(broker).await?;
    client.set_nodelay(true).and(broker.set_nodelay(true))?;
    let ((mut requests, mut to_client), (mut answers, mut to_broker)) = (client.split(), broker.split());
    let forward = async {
        loop {
            let size = requests.read_u32().await?;
            let mut frame = size.to_be_bytes().to_vec();
            (&mut requests).take(size.into()).read_to_end(&mut frame).await?;
            if *is_mute.borrow() && frame[4..].starts_with(&[0, 0]) {
                return copy(&mut requests, &mut sink()).await;
            }
            to_broker.write_all(&frame).await?;
        }
    };
    tokio::select! {
        end = forward => end,
        end = copy(&mut answers, &mut to_client) => end,
    }
}
