//! Results of rehearsals in etcd: `PREFIX/rehearsals/KEY`. Any instance writes them, and the last write counts.

use super::{
    client::Client,
    wire::{Fault, Txn, TxnAnswer, get, put},
};
use pointsman_core::config::EtcdConfig;
use serde_json::Value;

pub(in crate::state) async fn read(config: &EtcdConfig, key: &str) -> Result<Option<String>, String> {
    let answer = run(config, get(&path(config, key))).await?;
    Ok(answer.found().next().flatten().map(|entry| entry.value().unwrap_or_default()))
}

pub(in crate::state) async fn store(config: &EtcdConfig, key: &str, text: &str) -> Result<(), String> {
    run(config, put(&path(config, key), text)).await.map(drop)
}

fn path(config: &EtcdConfig, key: &str) -> String {
    format!("{}/rehearsals/{key}", config.prefix)
}

async fn run(config: &EtcdConfig, operation: Value) -> Result<TxnAnswer, String> {
    let request = (&Txn { then: vec![operation], ..Txn::default() }).into();
    Box::pin(Client::new(config).call(&request)).await.map_err(|fault: Fault| fault.to_string())
}
