//! The ids that a cluster gives to producers.

use super::Admin;
use crate::kafka::error::CallError;
use pointsman_core::producers::producer_ids::ProducerIds;
use pointsman_wire::{ApiKey, Struct, Value};

impl Admin<'_> {
    /// Asks for an id, as an idempotent producer does. Returns it if it is too large for Pointsman to pass on (decision 6).
    pub(crate) async fn oversized_producer_id(&mut self) -> Result<Option<i64>, CallError> {
        // Without a transactional id nobody is fenced.
        let request =
            Struct::new().with("TransactionalId", Value::Null).with("TransactionTimeoutMs", i32::MAX);
        let id = self.call(ApiKey::INIT_PRODUCER_ID, 0..=2, request).await?.int("ProducerId");
        Ok(ProducerIds::default().given(id).is_none().then_some(id))
    }
}
