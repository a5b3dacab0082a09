//! `run --takeover`: the listening sockets pass from a running process to a new one (docs/decisions/0026-takeover.md).
//!
//! ```text
//!  new   connect ─▶ open all ports, read the state ─▶ READY          wait ─▶ lock the state, accept
//!           │           ▲                               │              ▲
//!  old      └─▶ SOCKET … END                            └─▶ LEAVING, drain, store the state, exit
//! ```
//!
//! The two never serve at the same time. In between, new connections wait in the kernel. Each message begins with one byte, and the next release has
//! to understand them.

use crate::service;
use pointsman_control::state::place;
use pointsman_core::config::{Config, StateConfig};
use pointsman_socket::Ports;
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage,
    SendFlags, recvmsg, sendmsg,
};
use std::{
    future::pending,
    io::{self, ErrorKind, IoSlice, IoSliceMut},
    mem::MaybeUninit,
    net::SocketAddr,
    os::fd::{AsFd, OwnedFd},
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, Interest},
    net::{UnixListener, UnixStream},
    time::{sleep, timeout},
};
use tracing::{info, warn};

/// Comes with one listening socket.
const SOCKET: u8 = b'S';
/// Comes before the place of the state: a length of 16 bits, and text.
const END: u8 = b'E';
/// Instead of the sockets: the end of the old process would end its service or container.
const SUPERVISED: u8 = b'N';
const READY: u8 = b'R';
const LEAVING: u8 = b'L';
/// How long each side waits for the other before `READY`.
const PATIENCE: Duration = Duration::from_secs(30);
/// Pause after a failed takeover, so that repeated attempts cost little.
const PAUSE: Duration = Duration::from_millis(100);

/// The running process, as the new one sees it. It goes on if this is dropped.
pub(crate) struct Predecessor {
    stream: UnixStream,
    pid: i32,
}

impl Predecessor {
    /// Gets the sockets of the process with the same `admin.listen`, if it has the same state.
    pub(crate) async fn find(config: &Config) -> Result<(Self, Ports), String> {
        let admin = config.admin.listen;
        let mut stream = UnixStream::connect(name(admin)).await.map_err(|error| {
            format!(
                "no process with `admin.listen: {admin}` offers a takeover: {error}; start without --takeover"
            )
        })?;
        let failed =
            |error| format!("the process with `admin.listen: {admin}` cannot be taken over: {error}");
        let pid = peer(&stream).map_err(failed)?;
        let sockets = in_time(receive_all(&stream)).await.map_err(failed)?;
        let (theirs, own) =
            (in_time(read_text(&mut stream)).await.map_err(failed)?, state_place(&config.state));
        if theirs != own {
            return Err(format!(
                "the state of process {pid} is {theirs}, but this configuration has it {own}; use the same `state`"
            ));
        }
        Ok((Self { stream, pid }, Ports::inherit(sockets)))
    }

    /// Asks it to end, and waits until it has. There is no deadline: whenever it ends, somebody has to serve.
    pub(crate) async fn replace(mut self) -> Result<(), String> {
        let answer = async {
            self.stream.write_u8(READY).await?;
            self.stream.read_u8().await
        };
        if answer.await.ok() != Some(LEAVING) {
            return Err(format!("process {} has cancelled the takeover; see its log", self.pid));
        }
        info!("taking over from process {}; waiting for it to end", self.pid);
        drop(self.stream.read_u8().await);
        Ok(())
    }
}

/// Offers these sockets until a new process is ready to serve them, and returns its id. This process has to exit then.
pub(crate) fn offer(config: &Config, sockets: Vec<OwnedFd>) -> impl Future<Output = i32> + use<> {
    let (admin, state) = (config.admin.listen, config.state.clone());
    let listener =
        UnixListener::bind(name(admin)).inspect_err(|error| warn!("no takeover is possible: {error}"));
    async move {
        let Ok(listener) = listener else { return pending().await };
        loop {
            let attempt = async { in_time(hand_over(listener.accept().await?.0, &sockets, &state)).await };
            match attempt.await {
                Ok(pid) => return pid,
                Err(error) => warn!("a takeover has failed, and this process goes on: {error}"),
            }
            sleep(PAUSE).await;
        }
    }
}

async fn hand_over(mut stream: UnixStream, sockets: &[OwnedFd], state: &StateConfig) -> io::Result<i32> {
    let pid = peer(&stream)?;
    if service::is_supervised() || std::process::id() == 1 {
        stream.write_u8(SUPERVISED).await?;
        return Err(supervised());
    }
    for socket in sockets {
        stream.async_io(Interest::WRITABLE, || send(&stream, socket)).await?;
    }
    stream.write_u8(END).await?;
    let place = state_place(state);
    stream.write_u16(place.len().try_into().map_err(io::Error::other)?).await?;
    stream.write_all(place.as_bytes()).await?;
    if stream.read_u8().await.ok() != Some(READY) {
        return Err(io::Error::other(format!("process {pid} did not start")));
    }
    stream.write_u8(LEAVING).await?;
    // The kernel closes it when this process exits, which is what the other one waits for.
    std::mem::forget(stream);
    Ok(pid)
}

/// Where a state is. The endpoints of etcd are left out, because its members may change.
fn state_place(state: &StateConfig) -> String {
    match (state, place(state)) {
        (StateConfig::Etcd(etcd), _) => format!("in etcd under {}", etcd.prefix),
        (_, Ok(Some(file))) => format!("in {}", file.canonicalize().unwrap_or(file).display()),
        _ => "nowhere".into(),
    }
}

async fn read_text(stream: &mut UnixStream) -> io::Result<String> {
    let mut text = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut text).await?;
    String::from_utf8(text).map_err(io::Error::other)
}

/// An abstract Unix socket. Like the ports it belongs to the network namespace, and it needs no writable directory.
fn name(admin: SocketAddr) -> String {
    format!("\0pointsman/takeover/{admin}")
}

/// The id of the other process. Abstract sockets have no permissions, so it must be one that could kill this one anyway.
fn peer(stream: &UnixStream) -> io::Result<i32> {
    let peer = stream.peer_cred()?;
    // A process in another container has the id 0.
    let pid = peer.pid().filter(|pid| *pid > 0 && peer.uid() == rustix::process::geteuid().as_raw());
    pid.ok_or_else(|| io::Error::other("both processes must run as the same user, and in the same container"))
}

fn supervised() -> io::Error {
    io::Error::other("it is the main process of a systemd service or a container; restart that instead")
}

async fn in_time<T>(step: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    timeout(PATIENCE, step).await.map_err(|_| io::Error::other(format!("no answer within {PATIENCE:?}")))?
}

fn send(stream: &UnixStream, socket: &OwnedFd) -> io::Result<usize> {
    let (mut space, sockets) = ([MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))], [socket.as_fd()]);
    let mut control = SendAncillaryBuffer::new(&mut space);
    control.push(SendAncillaryMessage::ScmRights(&sockets));
    Ok(sendmsg(stream, &[IoSlice::new(&[SOCKET])], &mut control, SendFlags::NOSIGNAL)?)
}

async fn receive_all(stream: &UnixStream) -> io::Result<Vec<OwnedFd>> {
    let mut sockets = Vec::new();
    loop {
        match stream.async_io(Interest::READABLE, || receive(stream)).await? {
            (SOCKET, Some(socket)) => sockets.push(socket),
            (END, _) => return Ok(sockets),
            (SUPERVISED, _) => return Err(supervised()),
            _ => {
                return Err(io::Error::new(
                    ErrorKind::InvalidData,
                    "its sockets did not arrive; see its log",
                ));
            }
        }
    }
}

fn receive(stream: &UnixStream) -> io::Result<(u8, Option<OwnedFd>)> {
    let (mut space, mut byte) = ([MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))], [0]);
    let mut control = RecvAncillaryBuffer::new(&mut space);
    recvmsg(stream, &mut [IoSliceMut::new(&mut byte)], &mut control, RecvFlags::CMSG_CLOEXEC)?;
    let socket = control.drain().find_map(|message| match message {
        RecvAncillaryMessage::ScmRights(mut sockets) => sockets.next(),
        _ => None,
    });
    Ok((byte[0], socket))
}
