//! What could make a copy differ from its source without an error.

use super::{
    client::{Client, batch, until_eq},
    world::{COMPACTED, ORDERS, PRIMARY, SECONDARY, TABLE, World},
};
use bytes::Bytes;
use pointsman_core::log::copy::Cursor;
use pointsman_sandbox::{
    Action, ClusterSpec, Injected,
    client::batch::{Record, Stamp, encode},
};

#[test]
fn the_fillers_of_a_copy_that_lands_after_a_failover_reach_no_client() {
    let world = World::copied(2, "a");
    // The copy of "b" has to stay in flight, and a copy of the state may come before it.
    world.clusters[SECONDARY].inject(Injected { api: 0, broker: None, times: 1_000, action: Action::Drop });
    world.client.write(ORDERS, "b");
    world.direct[SECONDARY].until_read(ORDERS, "a b");
    world.clusters[SECONDARY].clear_injected();
    world.fail_over();
    world.client.until_read(ORDERS, "a b");

    let copy = Cursor { offset: 2, run: None, shift: 0 }.append(
        batch("c __pointsman_filler=", Stamp::NONE).to_vec(),
        2,
        true,
    );
    world.direct[SECONDARY].produce(ORDERS, copy, None);
    world.client.write(ORDERS, "d");

    assert_eq!(world.client.read(ORDERS), "a b c d");
}

#[test]
fn a_copy_stops_without_topic_ids_if_its_source_has_none_of_its_records() {
    let mut world =
        World::with(2, |spec| ClusterSpec { has_topic_ids: spec.name == "primary", ..spec }).start();
    world.write_copied(ORDERS, "lost");

    world.restart(|world| {
        world.clusters[PRIMARY].truncate(ORDERS.0, 0, 0);
        world.direct[PRIMARY].write(ORDERS, "other");
    });

    world.until_stopped(ORDERS, "may have lost");
    assert_eq!([PRIMARY, SECONDARY].map(|cluster| world.direct[cluster].read(ORDERS)), ["other", "lost"]);
}

#[test]
fn a_key_that_is_deleted_during_a_long_first_copy_does_not_return() {
    let mut world = World::new(2);
    world.direct[PRIMARY].create(TABLE.0, 1, COMPACTED);
    world.direct[PRIMARY].write(TABLE, "deleted=1");
    // The copy cannot pass an open transaction.
    let producer = Client::new(world.clusters[PRIMARY].addresses()[0]);
    let open = producer.begin(TABLE, "t=0");
    world.direct[PRIMARY].write(TABLE, &["k=1"; 11_000].join(" "));
    world = world.start();
    world.direct[SECONDARY].until_read(TABLE, "deleted=1");

    world.restart(|world| {
        open.commit();
        ["deleted=", "last=2"].iter().for_each(|word| _ = world.direct[PRIMARY].write(TABLE, word));
        world.clusters[PRIMARY].compact_before(TABLE.0, i64::MAX);
    });

    world.until_ready(SECONDARY);
    world.switch(SECONDARY);
    assert_eq!(world.client.read(TABLE), "t=0 k=1 last=2");
}

/// What clients read on the standby. Its copy of a table has ended with an old record, and these were written and compacted while Pointsman was down.
fn after_uncopied_compaction(words: [&str; 3]) -> String {
    let mut world = World::new(2).start();
    world.client.create(TABLE.0, 1, COMPACTED);
    let mut old = Record::now(Some(Bytes::from("k")), Some(Bytes::from("1")));
    old.timestamp -= 7 * 24 * 3_600_000;
    world.client.produce(TABLE, encode(&[old], Stamp::NONE), None);
    world.direct[SECONDARY].until_read(TABLE, "k=1");

    world.restart(|world| {
        for word in words {
            world.direct[PRIMARY].write(TABLE, word);
        }
        world.clusters[PRIMARY].compact_before(TABLE.0, i64::MAX);
    });
    until_eq(|| world.direct[SECONDARY].read(TABLE).ends_with(words[2]), &true);
    world.switch(SECONDARY);
    world.client.numbered(TABLE)
}

#[test]
fn a_table_is_copied_anew_if_a_tombstone_has_expired_while_pointsman_was_down() {
    assert_eq!(after_uncopied_compaction(["k=", "other=3", "last=4"]), "2:other=3 3:last=4");
}

#[test]
fn a_table_keeps_its_copy_if_only_values_were_compacted_meanwhile() {
    assert_eq!(after_uncopied_compaction(["k=2", "k=3", "last=4"]), "0:k=1 2:k=3 3:last=4");
}

#[test]
fn a_failover_keeps_the_records_that_a_table_repeats_behind_a_stray_value() {
    let mut world = World::new(2);
    world.direct[PRIMARY].create(TABLE.0, 1, COMPACTED);
    world = world.start();
    world.write_copied(TABLE, "old=1");
    let stray = batch("k=0", Stamp::NONE);
    world.switch(SECONDARY);
    ["a=1", "k=1 b=1", "c=1"].into_iter().for_each(|words| _ = world.client.write(TABLE, words));
    world.direct[PRIMARY].until_read(TABLE, "old=1 a=1 k=1 b=1 c=1");
    let before = world.client.numbered(TABLE);
    world.restart(|world| {
        world.direct[PRIMARY].produce(TABLE, stray, None);
        world.stall(PRIMARY, TABLE);
    });
    world.until_reported(PRIMARY, TABLE, &serde_json::json!({ "state": "following", "lag_records": 3 }));

    world.kill(SECONDARY);
    world.clusters[PRIMARY].refuse_produces(None);

    world.until_active(PRIMARY);
    world.clusters[PRIMARY].compact(TABLE.0);
    assert_eq!(world.client.numbered(TABLE), before);
}
