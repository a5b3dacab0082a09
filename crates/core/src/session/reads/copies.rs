//! The answers that `replication: asynchronous` has to read: deletions follow to the copies, and share groups get no fillers.

use crate::{
    config::Replication,
    log::{Deletion, copy::without_fillers},
    session::{
        Session,
        pipeline::exchange::{Exchange, State},
    },
};
use bytes::Bytes;
use pointsman_wire::{
    ApiKey,
    value::{self, Struct},
};

impl Session {
    /// Whether Pointsman copies the logs of the session's chain. In a mesh only branches have one.
    pub(crate) fn has_copies(&self) -> bool {
        self.mesh.is_none() && self.virtual_cluster.home().replication == Replication::Asynchronous
    }

    /// Takes the answer to DeleteTopics or DeleteRecords.
    pub(crate) fn note_deletions(&self, done: &Exchange) {
        let logs = self.virtual_cluster.home().one_log.as_ref();
        let (Some(logs), State::Ready(frame)) = (logs, &done.state) else { return };
        let Ok((_, answer)) = value::decode_response(done.rule.key.0, done.version, &frame.slice(4..)) else {
            return;
        };
        // After a timeout the deletion goes on.
        let is_accepted =
            |of: &Struct| matches!(of.i16("ErrorCode"), 0 | crate::support::error::REQUEST_TIMED_OUT);
        for topic in answer.structs("Responses").filter(|topic| is_accepted(topic)) {
            logs.deletions.note(topic.str("Name"), Deletion::Topic);
        }
        for topic in answer.structs("Topics").filter(|topic| topic.structs("Partitions").any(is_accepted)) {
            logs.deletions.note(topic.str("Name"), Deletion::Records);
        }
    }
}

impl Exchange {
    /// Takes the fillers out of the answer to a ShareFetch. Its client acknowledges their offsets as gaps, like compacted ones.
    pub(crate) fn hide_fillers(&mut self) {
        let State::Ready(frame) = &mut self.state else { return };
        if let Some(shown) = shown(self.version, frame) {
            *frame = shown;
        }
    }
}

fn shown(version: i16, frame: &Bytes) -> Option<Bytes> {
    let (correlation, mut answer) =
        value::decode_response(ApiKey::SHARE_FETCH.0, version, &frame.slice(4..)).ok()?;
    let mut has_changed = false;
    for partition in answer.structs_mut("Responses").flat_map(|topic| topic.structs_mut("Partitions")) {
        if let Some(records) = partition.bytes("Records").and_then(|records| without_fillers(records)) {
            partition.set("Records", Bytes::from(records));
            has_changed = true;
        }
    }
    has_changed
        .then(|| value::encode_response(ApiKey::SHARE_FETCH.0, version, correlation, &answer).ok())?
        .map(Bytes::from)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::copy::{Cursor, Fetched, Packing};
    use pointsman_wire::{builder::Builder, codec::Codec, record::Record};

    #[test]
    fn a_share_group_gets_a_copied_record_without_the_fillers_before_it() {
        let mut source = Builder::default();
        for offset in [1, 3] {
            source.push(&Record { offset, timestamp: 1, content: b"\x02k\x02v\0" });
        }
        let source = Fetched { records: source.finish(Codec::None).unwrap().into(), ..Fetched::default() };
        let batch =
            Packing { batch_bytes: 1_000, longest_gap: 9 }.pack(&source, 0..4).unwrap().batches.remove(0);
        let copy = Cursor { offset: 0, run: None, shift: 0 }.append(batch.bytes, batch.count, true);
        let frame = |records: Bytes| {
            let topic = Struct::new().with("Partitions", vec![Struct::new().with("Records", records)]);
            Bytes::from(
                value::encode_response(
                    ApiKey::SHARE_FETCH.0,
                    1,
                    7,
                    &Struct::new().with("Responses", vec![topic]),
                )
                .unwrap(),
            )
        };

        assert_eq!(shown(1, &frame(copy)), Some(frame(source.records)));
    }
}
