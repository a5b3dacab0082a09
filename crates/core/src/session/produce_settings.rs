//! The `produce` settings of the active cluster: `acks=1` is raised, and batches that are too large or have another codec are refused.
//! Only the header of a batch is read. Brokers accept one batch for each partition of a request.

use super::{Close, ExchangeId, Session};
use crate::{config::ProduceConfig, metrics::CloseReason, rules::request::Scan};
use pointsman_wire::{
    ApiKey,
    batch::{ATTRIBUTES_AT, MAGIC_AT},
    cursor::Kind,
    edit::walk,
    tables::produce_request as ids,
};
use std::num::NonZero;

const MESSAGE_TOO_LARGE: i16 = 10;
const UNSUPPORTED_COMPRESSION_TYPE: i16 = 76;
/// `Acks` and `TimeoutMs` end the part of a request before its topics.
const ACKS_FROM_END: usize = 6;

impl Session {
    /// Applies the settings to a complete request.
    pub(crate) fn apply_produce_settings(&mut self, id: ExchangeId, body: &mut [u8]) -> Result<(), Close> {
        let Some(settings) = self.virtual_cluster.home().produce else { return Ok(()) };
        let Some(exchange) =
            self.pipeline.get_mut(id).filter(|exchange| exchange.rule.key == ApiKey::PRODUCE)
        else {
            return Ok(());
        };
        let Ok(message) = ApiKey::PRODUCE.request(exchange.version) else { return Ok(()) };
        let (scan, mut acks_at, mut partitions, mut refused) = (&mut exchange.scan, 0, 0, 0);
        let walked =
            walk(message, exchange.version, body, |event, bytes| match (event.field.id, event.kind) {
                (ids::ACKS, _) => acks_at = event.at,
                (ids::TOPIC_DATA_PARTITION_DATA_INDEX, _) => partitions += 1,
                (ids::TOPIC_DATA_PARTITION_DATA_RECORDS, Kind::Chunk { .. }) => {
                    refused += u64::from(refuse_batch(&settings, scan, partitions - 1, bytes, bytes.len()));
                }
                _ => {}
            });
        debug_assert!(walked.is_ok(), "it was walked before");
        self.metrics.refused_batches.add(refused);
        raise_acks(&settings, &mut body[acks_at..], refused > 0)
    }

    /// Applies the settings to the next batch of a large request. It has `len` bytes, and begins with `header`.
    pub(crate) fn apply_produce_settings_to_batch(
        &mut self,
        id: ExchangeId,
        prelude: &mut [u8],
        header: &[u8],
        len: usize,
    ) -> Result<(), Close> {
        let Some(settings) = self.virtual_cluster.home().produce else { return Ok(()) };
        let number = self.last_partition(id);
        let Some(exchange) = self.exchange(id) else { return Ok(()) };
        let refused = refuse_batch(&settings, &mut exchange.scan, number, header, len);
        self.metrics.refused_batches.add(refused.into());
        let acks_at = prelude.len().saturating_sub(ACKS_FROM_END);
        raise_acks(&settings, &mut prelude[acks_at..], refused)
    }
}

/// Marks a partition whose batch the cluster does not accept. Returns whether it did.
fn refuse_batch(settings: &ProduceConfig, scan: &mut Scan, number: usize, header: &[u8], len: usize) -> bool {
    let Some(partition) = scan.partitions.get_mut(number).filter(|partition| partition.refused.is_none())
    else {
        return false;
    };
    // Formats 0 and 1 have one byte of attributes, right behind the format.
    let attributes =
        header.get(if header.get(MAGIC_AT) == Some(&2) { ATTRIBUTES_AT + 1 } else { MAGIC_AT + 1 });
    if attributes.is_some_and(|attributes| !settings.allows_codec(attributes & 7)) {
        partition.refused = NonZero::new(UNSUPPORTED_COMPRESSION_TYPE);
    } else if settings.max_batch_bytes.is_some_and(|most| len > most) {
        partition.refused = NonZero::new(MESSAGE_TOO_LARGE);
    }
    partition.refused.is_some()
}

/// `acks=0` passes unchanged: its producer reads no response, and so would still learn of no loss. As in Kafka, it notices a refused batch by
/// a closed connection.
fn raise_acks(settings: &ProduceConfig, from_acks: &mut [u8], has_refused: bool) -> Result<(), Close> {
    let Some(acks) = from_acks.first_chunk_mut::<2>() else { return Ok(()) };
    match (i16::from_be_bytes(*acks), settings.acks_all) {
        (0, _) if has_refused => {
            let detail =
                format!("a Produce request with acks=0 does not meet `produce` of its cluster: {settings}");
            return Err(Close { reason: CloseReason::BadRequest, detail });
        }
        (1, true) => *acks = (-1_i16).to_be_bytes(),
        _ => {}
    }
    Ok(())
}
