//! The `produce` settings of the active cluster: `acks=1` is raised, and batches that are too large or have another codec are refused.
//! Only the header of a batch is read. Brokers accept one batch for each partition of a request.

use super::{
    Close, Session,
    stages::{Form, Request, Stop, Verdict},
};
use crate::{
    config::ProduceConfig,
    observe::metrics::CloseReason,
    rules::request::Scan,
    support::error::{MESSAGE_TOO_LARGE, UNSUPPORTED_COMPRESSION_TYPE},
};
use pointsman_wire::batch::{ATTRIBUTES_AT, MAGIC_AT};
use std::num::NonZero;

impl Session {
    #[inline]
    pub(crate) fn apply_produce_settings(&mut self, request: &mut Request<'_, impl Form>) -> Verdict {
        let Some(settings) = &self.virtual_cluster.home().produce else { return Ok(()) };
        let Some(exchange) = self.pipeline.get_mut(request.id) else { return Ok(()) };
        let (scan, mut refused) = (&mut exchange.scan, 0);
        request.form.each_batch(request.version, |number, header, len| {
            refused += u64::from(refuse_batch(settings, scan, number, header, len));
        });
        self.metrics.refused_batches.add(refused);
        raise_acks(settings, request.form.acks(scan), refused > 0).map_err(Stop::Close)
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
