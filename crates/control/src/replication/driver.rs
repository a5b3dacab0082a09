//! The steps from a fetch to acknowledged batches, for lanes and for `migrate --copy`.
//!
//! ```text
//!  pack ─▶ window of each partition ─▶ produce ─▶ has each batch got its offset?
//! ```
//!
//! It keeps no state and never resends a batch. The caller decides what to fetch, and what follows an error.

use crate::{
    kafka::{ACKS_MS, CallError, Connection, admin::records::Results},
    tasks::spawn_blocking,
};
use bytes::Bytes;
use pointsman_core::{
    TopicPartition,
    limits::COPY_WINDOW,
    log::{
        Span,
        copy::{BadBatch, Batch, Cursor, Fetched, Packed, Packing},
    },
    support::error::{INVALID_PRODUCER_EPOCH, OUT_OF_ORDER_SEQUENCE_NUMBER, UNKNOWN_PRODUCER_ID},
};
use tokio::task::JoinError;

/// The broker does not continue the run.
const RUN_ENDED: [i16; 3] = [OUT_OF_ORDER_SEQUENCE_NUMBER, INVALID_PRODUCER_EPOCH, UNKNOWN_PRODUCER_ID];

/// A fetch of one partition, and how to pack it.
pub(crate) struct Unpacked {
    pub(crate) log: TopicPartition,
    pub(crate) fetched: Fetched,
    /// What is left of the span that is being copied.
    pub(crate) rest: Span,
    pub(crate) packing: Packing,
    /// See [`Packing::pack_keeping`].
    pub(crate) keeps_batches: bool,
}

/// A batch for one offset of the target.
pub(crate) struct Addressed {
    pub(crate) log: TopicPartition,
    pub(crate) bytes: Bytes,
    pub(crate) offset: i64,
    /// The end of the copy with this batch.
    pub(crate) after: Cursor,
}

/// The batches of one partition that can be in flight together.
pub(crate) type Window = Vec<Addressed>;

/// A batch that was sent.
pub(crate) struct Written {
    pub(crate) batch: Addressed,
    /// The offset that it has got; `None`: the response lacks its partition.
    pub(crate) answer: Option<Result<i64, CallError>>,
}

impl Written {
    /// Whether it has got the offset that it was addressed to.
    pub(crate) fn is_placed(&self) -> bool {
        matches!(self.answer, Some(Ok(offset)) if offset == self.batch.offset)
    }
}

/// Returns the results in the same order. Unless `is_small`, it packs on another thread, so that no other task waits for a codec.
pub(crate) async fn pack(
    fetches: Vec<Unpacked>,
    is_small: bool,
) -> Result<Vec<(TopicPartition, Result<Packed, BadBatch>)>, JoinError> {
    let one = |Unpacked { log, fetched, rest, packing, keeps_batches }| {
        (log, packing.pack_keeping(&fetched, rest.real..rest.end, keeps_batches))
    };
    let all = move || Vec::from_iter(fetches.into_iter().map(one));
    if is_small { Ok(all()) } else { spawn_blocking(all).await }
}

/// Takes the next window out of `batches`. `cursor`: the end of the copy.
pub(crate) fn window(log: &TopicPartition, cursor: Cursor, batches: &mut Vec<Batch>) -> Window {
    let mut next = cursor.offset;
    let address = |(bytes, after): (Bytes, Cursor)| {
        let offset = std::mem::replace(&mut next, after.offset);
        Addressed { log: log.clone(), bytes, offset, after }
    };
    cursor.window(batches).into_iter().map(address).collect()
}

/// Writes windows to their leader, and returns the batches in the order of sending. The partitions of a topic must be adjacent.
pub(crate) async fn produce(
    leader: &mut Connection,
    windows: Vec<Window>,
) -> Result<Vec<Written>, CallError> {
    produce_with(leader, windows, None).await.map(|(written, _)| written)
}

/// The same with a further batch in the first request, so that the network delivers no window without it. Also returns whether that is written.
pub(super) async fn produce_with(
    leader: &mut Connection,
    windows: Vec<Window>,
    further: Option<(TopicPartition, Bytes)>,
) -> Result<(Vec<Written>, bool), CallError> {
    let requests = requests(windows);
    let entry = |batch: &Addressed| (batch.log.clone(), batch.bytes.clone());
    let mut entries: Vec<Vec<_>> =
        requests.iter().map(|batches| batches.iter().map(entry).collect()).collect();
    if let Some(first) = entries.first_mut() {
        first.extend(further.clone());
    }
    let responses = leader.produce_all(&entries, ACKS_MS).await?;
    let answer = |log: &TopicPartition| responses.first()?.get(log);
    let is_written = further.is_none_or(|(log, _)| matches!(answer(&log), Some(Ok(_))));
    Ok((with_answers(requests, responses), is_written))
}

/// Whether the broker refuses to continue the run of a batch.
pub(crate) fn ends_run(error: &CallError) -> bool {
    matches!(error, CallError::Code { code, .. } if RUN_ENDED.contains(code))
}

/// A Produce takes only one batch of each partition.
fn requests(windows: Vec<Window>) -> Vec<Vec<Addressed>> {
    let mut requests = Vec::from_iter(std::iter::repeat_with(Vec::new).take(COPY_WINDOW));
    for window in windows {
        requests.iter_mut().zip(window).for_each(|(request, batch)| request.push(batch));
    }
    requests.retain(|batches| !batches.is_empty());
    requests
}

fn with_answers(requests: Vec<Vec<Addressed>>, responses: Vec<Results<i64>>) -> Vec<Written> {
    let mut written = Vec::new();
    for (batches, mut response) in requests.into_iter().zip(responses) {
        written
            .extend(batches.into_iter().map(|batch| Written { answer: response.remove(&batch.log), batch }));
    }
    written
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(index: i32, offset: i64) -> Addressed {
        let after = Cursor { offset: offset + 1, run: None, shift: 0 };
        Addressed { log: ("orders".into(), index), bytes: Bytes::new(), offset, after }
    }

    #[test]
    fn a_request_has_the_next_batch_of_each_window() {
        let requests = requests(vec![vec![batch(0, 10), batch(0, 11)], Vec::new(), vec![batch(2, 20)]]);
        let offsets = requests.iter().map(|batches| Vec::from_iter(batches.iter().map(|batch| batch.offset)));
        assert_eq!(Vec::from_iter(offsets), [vec![10, 20], vec![11]]);
    }

    #[test]
    fn a_batch_is_placed_only_if_its_answer_has_its_offset() {
        let request = (0..4).map(|index| batch(index, 10)).collect();
        let logs = (0..3).map(|index| batch(index, 10).log);
        let response = logs.zip([Ok(10), Ok(11), Err(CallError::no_leader())]).collect();
        let written = with_answers(vec![request], vec![response]);
        assert_eq!(Vec::from_iter(written.iter().map(Written::is_placed)), [true, false, false, false]);
    }
}
