//! Tasks that read the status from time to time, and log what an operator has to fix.

pub(crate) mod differences;

use crate::{
    access::certificates::{DAY, warnings},
    handle::Handle,
};

/// Logs the warnings about certificates once a day. Starts and reloads log them too.
pub(crate) async fn certificates(handle: Handle) {
    loop {
        tokio::time::sleep(DAY).await;
        let Ok(status) = handle.status().await else { return };
        warnings(&status.certificates).for_each(|warning| tracing::warn!("{warning}"));
    }
}
