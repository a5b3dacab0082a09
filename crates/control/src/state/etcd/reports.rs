//! Failover reports in etcd: `PREFIX/reports/ID`. Any instance writes one, if nobody has changed it since that instance read it.

use super::{
    client::Client,
    wire::{ABSENT, Found, Txn, TxnAnswer, delete, names_below, put, read, unchanged},
};
use pointsman_core::config::EtcdConfig;
use std::collections::BTreeMap;

#[derive(Debug)]
pub(in crate::state) struct Keys {
    client: Client,
    above: String,
}

impl Keys {
    pub(in crate::state) fn new(config: &EtcdConfig) -> Self {
        Self { client: Client::new(config), above: format!("{}/reports/", config.prefix) }
    }

    /// The revision of each report.
    pub(in crate::state) async fn list(&self) -> Result<BTreeMap<u64, String>, String> {
        let found: Found =
            self.client.call(&names_below(&self.above)).await.map_err(|fault| fault.to_string())?;
        let revisions = found.kvs.into_iter().filter_map(|entry| {
            Some((entry.key().ok()?.strip_prefix(&self.above)?.parse().ok()?, entry.mod_revision))
        });
        Ok(revisions.collect())
    }

    /// An empty text if it is gone.
    pub(in crate::state) async fn read(&self, id: u64) -> Result<String, String> {
        let found: Found =
            self.client.call(&read(&self.path(id))).await.map_err(|fault| fault.to_string())?;
        Ok(found.kvs.first().and_then(|entry| entry.value().ok()).unwrap_or_default())
    }

    /// Replaces or deletes a report. Returns the new revision; `None`: it no longer has the one `before`.
    pub(in crate::state) async fn write(
        &self,
        id: u64,
        text: Option<&str>,
        before: Option<&str>,
    ) -> Result<Option<String>, String> {
        let key = self.path(id);
        let txn = Txn {
            conditions: vec![unchanged(&key, before.unwrap_or(ABSENT))],
            then: vec![text.map_or_else(|| delete(&key), |text| put(&key, text))],
        };
        let answer: TxnAnswer = self.client.call(&(&txn).into()).await.map_err(|fault| fault.to_string())?;
        Ok(answer.succeeded.then_some(answer.header.revision))
    }

    fn path(&self, id: u64) -> String {
        format!("{}{id}", self.above)
    }
}
