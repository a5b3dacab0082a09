//! Work that SIGTERM and SIGINT end in order, so that it can remove its files.

use tokio::signal::unix::{SignalKind, signal};

/// Runs `work`, and drops it at SIGTERM or SIGINT.
///
/// It listens before `work` takes its first step. Until then a signal kills the process, and nothing is dropped.
pub(crate) async fn unless_signalled<T>(work: impl Future<Output = Result<T, String>>) -> Result<T, String> {
    let listen = |kind| signal(kind).map_err(|error| error.to_string());
    let (mut terminate, mut interrupt) = (listen(SignalKind::terminate())?, listen(SignalKind::interrupt())?);
    tokio::select! {
        done = work => done,
        _ = terminate.recv() => Err("ended by SIGTERM".into()),
        _ = interrupt.recv() => Err("ended by SIGINT".into()),
    }
}
