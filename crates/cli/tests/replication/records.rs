//! What a copy has of the records, and what clients get of it.

use super::{client::*, world::*};
use pointsman_core::log::copy::Fetched;
use pointsman_sandbox::{
    Action, Injected,
    client::batch::{Record, Stamp, encode},
};
use pointsman_wire::{batch::HEADER_LEN, codec::Codec};
use serde_json::json;
use std::time::{Duration, Instant};

#[test]
fn history_is_copied_by_default() {
    let (world, history) = (World::new(2), ["a"; 11_000].join(" "));
    world.direct[PRIMARY].write(ORDERS, &history);
    world.stall(SECONDARY, ORDERS);
    let world = world.start();
    world.until_reported(SECONDARY, ORDERS, &json!({ "state": "first_copy", "lag_records": 11_000 }));

    world.clusters[SECONDARY].refuse_produces(None);

    world.until_reported(SECONDARY, ORDERS, &json!({ "state": "following", "lag_records": 0 }));
    world.fail_over();
    assert_eq!(world.client.read(ORDERS), history);
}

#[test]
fn a_copy_honours_the_start_of_the_log_also_within_a_batch() {
    let world = World::new(2);
    world.direct[PRIMARY].write(ORDERS, "a b c d");
    world.direct[PRIMARY].delete_before(ORDERS, 2);

    let world = world.start();

    world.direct[SECONDARY].until_read(ORDERS, "c d");
    world.fail_over();
    assert_eq!(world.client.numbered(ORDERS), "2:c 3:d");
}

#[test]
fn compressed_batches_stay_compressed() {
    let world = World::new(2).start();
    let plain = Fetched { records: batch("a b", Stamp::NONE), ..Fetched::default() };
    let sent = Codec::ALL.map(|codec| (codec as i16, recoded(&plain.batches().expect("a batch")[0], codec)));

    for (_, batch) in &sent {
        world.client.produce(ORDERS, batch.clone(), None);
    }

    world.direct[SECONDARY].until_read(ORDERS, &["a b"; 5].join(" "));
    let copy = world.direct[SECONDARY].fetch(ORDERS, 0).expect("the copy");
    let copied = copy
        .batches()
        .expect("batches")
        .into_iter()
        .map(|of| (of.header.attributes, &of.bytes[HEADER_LEN..]));
    assert_eq!(Vec::from_iter(copied), sent.each_ref().map(|(codec, batch)| (*codec, &batch[HEADER_LEN..])));
}

#[test]
fn headers_and_timestamps_are_kept_also_in_rebuilt_batches() {
    let world = World::new(2);
    let record = |key: &'static str, timestamp| {
        let headers = vec![("trace".into(), Some(key.into())), ("null".into(), None)];
        Record { key: Some(key.into()), value: Some("1".into()), headers, timestamp }
    };
    let sent = [record("a", 9_000), record("b", 5), record("b", 70), record("c", 1 << 40)];
    world.direct[PRIMARY].create(TABLE.0, 1, COMPACTED);
    for batch in sent.chunks(3) {
        world.direct[PRIMARY].produce(TABLE, encode(batch, Stamp::NONE), None);
    }
    world.clusters[PRIMARY].compact(TABLE.0);

    let world = world.start();

    world.direct[SECONDARY].until_read(TABLE, "a=1 _ b=1 c=1");
    world.fail_over();
    let read = world.client.records(TABLE).into_iter().map(|of| (of.offset, of.record));
    assert_eq!(Vec::from_iter(read), Vec::from_iter((0..).zip(sent).filter(|(offset, _)| *offset != 1)));
}

#[test]
fn a_long_gap_takes_no_fillers_and_changes_no_offset() {
    let world = World::new(2);
    world.direct[PRIMARY].write(ORDERS, "a");
    world.direct[PRIMARY].begin(ORDERS, &["x"; 2_000].join(" ")).abort();
    world.direct[PRIMARY].until_read(ORDERS, "a");
    world.direct[PRIMARY].write(ORDERS, "b");

    let world = world.start();

    world.direct[SECONDARY].until_read(ORDERS, "a b");
    world.fail_over();
    assert_eq!(world.client.numbered(ORDERS), "0:a 2002:b");
}

#[test]
fn aborted_records_and_markers_become_fillers_that_no_client_gets() {
    let world = World::new(2).start();
    world.client.begin(ORDERS, "a").commit();
    world.client.begin(ORDERS, "x y").abort();
    world.client.begin(ORDERS, "b").commit();
    world.direct[SECONDARY].until_read(ORDERS, "a _ _ _ _ b _");

    world.fail_over();

    assert_eq!(world.client.numbered(ORDERS), "0:a 5:b");
}

#[test]
fn records_that_expire_before_their_copy_are_reported_as_a_gap() {
    let mut world = World::copied(2, "a");

    world.restart(|world| {
        world.direct[PRIMARY].write(ORDERS, "b c d");
        world.direct[PRIMARY].delete_before(ORDERS, 3);
    });

    world.until_logged("records were deleted before they were copied");
    world.direct[SECONDARY].until_read(ORDERS, "a d");
    world.fail_over();
    assert_eq!(world.client.numbered(ORDERS), "0:a 3:d");
}

#[test]
fn a_batch_whose_answer_is_lost_is_copied_once() {
    let world = World::copied(2, "a");
    world.clusters[SECONDARY].inject(Injected { api: 0, broker: None, times: 3, action: Action::Close });

    for (word, all) in [("b", "a b"), ("c", "a b c"), ("d", "a b c d"), ("e", "a b c d e")] {
        world.client.write(ORDERS, word);
        world.direct[SECONDARY].until_read(ORDERS, all);
    }
}

#[test]
fn a_rate_slows_the_copy() {
    let (mut world, large) = (World::new(2), "x".repeat(10_000));
    world.main += ", copy: { rate: 100kB/s }";
    for _ in 0..40 {
        world.direct[PRIMARY].write(ORDERS, &large);
    }
    let begun = Instant::now();

    let world = world.start();

    until_eq(|| world.direct[SECONDARY].fetch(ORDERS, 40).map(|copy| copy.end), &Ok(40));
    // The bytes of the first second may come at once.
    assert!(begun.elapsed() >= Duration::from_secs(3), "400 kB in {:?}", begun.elapsed());
}
