//! `produce` of a cluster, for requests that are collected and for those that pass while they arrive.

use crate::{
    bodies::{batch, errors, good, produce},
    harness::Rig,
    produce_stream::frame,
};
use bytes::{Bytes, BytesMut};
use pointsman_core::config::ProduceConfig;

/// Sends two batches: a plain one, and this one. Returns the `acks` of what leaves, and the error codes; `None`: the connection is closed.
fn outcome(settings: ProduceConfig, acks: i16, second: &[u8]) -> Option<(Vec<i16>, Vec<i16>)> {
    let [collected, streamed] = [false, true].map(|streams| {
        let mut rig = Rig::new();
        rig.change_chain(0, |chain| chain.produce = Some(settings));
        let mut request = produce(&[("orders", &[0, 1])], acks, None);
        let last =
            request.structs_mut("TopicData").flat_map(|topic| topic.structs_mut("PartitionData")).last();
        last.expect("a partition").set("Records", Bytes::copy_from_slice(second));
        if streams {
            let frame = frame(9, &request);
            rig.begin(1, (0, 9), frame.len() - 4);
            rig.receive(&mut BytesMut::from(&frame[..]));
        } else {
            rig.ask(0, 9, &request);
        }
        rig.close.is_none().then(|| {
            let (sent, _) = rig.sent_pieces();
            sent.iter().filter(|sent| sent.answered).for_each(|sent| rig.answer(sent, &good(sent)));
            let codes =
                rig.replies().into_iter().flat_map(|reply| errors(0, &reply.body)).map(|(.., code)| code);
            (sent.iter().map(|sent| sent.body.i16("Acks")).collect(), codes.collect())
        })
    });
    assert_eq!(collected, streamed);
    collected
}

#[test]
fn acks_1_is_raised_and_acks_0_passes() {
    let all = ProduceConfig { acks_all: true, ..ProduceConfig::default() };
    assert_eq!(outcome(all, 1, &batch(None)), Some((vec![-1, -1], vec![0, 0])));
    assert_eq!(outcome(all, 0, &batch(None)), Some((vec![0, 0], vec![])));
    assert_eq!(outcome(ProduceConfig::default(), 1, &batch(None)), Some((vec![1, 1], vec![0, 0])));
}

#[test]
fn a_batch_that_is_too_large_or_has_another_codec_fails_alone() {
    let settings =
        ProduceConfig { acks_all: false, max_batch_bytes: Some(batch(None).len()), refused_codecs: 0b10 };
    let (large, mut gzip) = ([&batch(None)[..], &[0]].concat(), batch(None).to_vec());
    gzip[22] = 1;
    assert_eq!(outcome(settings, 1, &large), Some((vec![1], vec![0, 10])));
    assert_eq!(outcome(settings, 1, &gzip), Some((vec![1], vec![0, 76])));
    assert_eq!(outcome(settings, 0, &gzip), None);
}
