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

/// Logs each hour which chains are held.
pub(crate) async fn holds(handle: Handle) {
    loop {
        tokio::time::sleep(DAY / 24).await;
        let Ok(status) = handle.status().await else { return };
        for of in &status.virtual_clusters {
            for (chain, _) in of.chains().filter(|(_, chain)| chain.holds.is_some()) {
                let (virtual_cluster, chain) = (&*of.name, Some(chain).filter(|name| !name.is_empty()));
                tracing::warn!(
                    virtual_cluster,
                    chain,
                    "automatic failover is held; `pointsman status` says why"
                );
            }
        }
    }
}
