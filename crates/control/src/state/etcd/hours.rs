//! Hours of usage in etcd: `PREFIX/usage/HOUR/INSTANCE/PROCESS`. Only its process writes a key, and any instance deletes old ones.

use super::{
    client::Client,
    wire::{Fault, Found, Txn, TxnAnswer, delete, get, names_below, put},
};
use pointsman_core::{
    config::EtcdConfig,
    limits::{ARCHIVED_HOURS, ETCD_OPERATIONS},
};
use serde_json::Value;

#[derive(Debug)]
pub(crate) struct Hours {
    client: Client,
    above: String,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HourKey {
    /// Since the Unix epoch.
    pub(crate) hour: u64,
    pub(crate) instance: String,
    pub(crate) process: String,
}

impl Hours {
    pub(crate) fn new(config: &EtcdConfig) -> Self {
        Self { client: Client::new(config), above: format!("{}/usage/", config.prefix) }
    }

    pub(crate) async fn store(&self, key: &HourKey, text: &str) -> Result<(), String> {
        self.run(vec![put(&self.path(key), text)]).await.map(drop)
    }

    /// All keys, oldest first.
    pub(crate) async fn list(&self) -> Result<Vec<HourKey>, String> {
        let found: Found =
            self.client.call(&names_below(&self.above)).await.map_err(|fault| fault.to_string())?;
        let keys = found.kvs.iter().filter_map(|entry| {
            let path = entry.key().ok()?;
            let (hour, rest) = path.strip_prefix(&self.above)?.split_once('/')?;
            let (instance, process) = rest.rsplit_once('/')?;
            Some(HourKey { hour: hour.parse().ok()?, instance: instance.into(), process: process.into() })
        });
        Ok(keys.collect())
    }

    /// The texts of at most [`ETCD_OPERATIONS`] keys; `None`: it was deleted meanwhile.
    pub(crate) async fn read(&self, keys: &[HourKey]) -> Result<Vec<Option<String>>, String> {
        let answer = self.run(keys.iter().map(|key| get(&self.path(key))).collect()).await?;
        Ok(answer.found().map(|entry| Some(entry?.value().unwrap_or_default())).collect())
    }

    /// Deletes the hours before this one, and the oldest of too many.
    pub(crate) async fn prune(&self, first: u64) -> Result<(), String> {
        let keys = self.list().await?;
        let old = keys.partition_point(|key| key.hour < first).max(keys.len().saturating_sub(ARCHIVED_HOURS));
        for keys in keys[..old].chunks(ETCD_OPERATIONS) {
            self.run(keys.iter().map(|key| delete(&self.path(key))).collect()).await?;
        }
        Ok(())
    }

    fn path(&self, HourKey { hour, instance, process }: &HourKey) -> String {
        format!("{}{hour:08}/{instance}/{process}", self.above)
    }

    async fn run(&self, then: Vec<Value>) -> Result<TxnAnswer, String> {
        Box::pin(self.client.call(&(&Txn { then, ..Txn::default() }).into()))
            .await
            .map_err(|fault: Fault| fault.to_string())
    }
}
