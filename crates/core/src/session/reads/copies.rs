//! Share groups get none of the fillers that a replication has written.

use crate::{
    config::Replication,
    log::copy::without_fillers,
    session::{
        Session,
        pipeline::exchange::{Exchange, State},
    },
};
use bytes::Bytes;
use pointsman_wire::{ApiKey, value};

impl Session {
    /// Whether Pointsman copies the logs of the session's chain. In a mesh only branches have one.
    pub(crate) fn has_copies(&self) -> bool {
        self.mesh.is_none() && self.virtual_cluster.home().replication == Replication::Asynchronous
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
    use pointsman_wire::{builder::Builder, codec::Codec, record::Record, value::Struct};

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
