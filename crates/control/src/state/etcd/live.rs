//! `check --live` for etcd. It changes no key.

use super::{
    claim,
    client::Client,
    wire::{Fault, Found, read},
};
use pointsman_core::config::EtcdConfig;

/// What the endpoints of etcd have answered.
#[derive(Debug, Default)]
pub struct EtcdReport {
    /// The number of endpoints that let Pointsman read its state and get a lease.
    pub usable: usize,
    /// Why each of the others does not.
    pub faults: Vec<String>,
    /// Set if leases last longer than requested.
    pub warning: Option<String>,
}

impl EtcdReport {
    /// Asks each endpoint alone.
    pub async fn ask(etcd: &EtcdConfig) -> Self {
        let mut report = Self::default();
        for endpoint in &etcd.endpoints {
            let client = Client::new(&EtcdConfig { endpoints: vec![endpoint.clone()], ..etcd.clone() });
            match try_out(&client, &etcd.prefix).await {
                Ok(()) => report.usable += 1,
                Err(Fault::Unreachable(why) | Fault::Refused(why)) => report.faults.push(why),
            }
            report.warning = report.warning.or_else(|| claim::long_lease(&client));
        }
        report
    }
}

async fn try_out(client: &Client, prefix: &str) -> Result<(), Fault> {
    client.call::<Found>(&read(&format!("{prefix}/state"))).await?;
    claim::measure_lease(client).await
}
