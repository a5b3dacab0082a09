//! What could make a copy differ from its source without an error.

use super::{
    client::{batch, until_eq},
    world::{COMPACTED, ORDERS, PRIMARY, SECONDARY, TABLE, World},
};
use bytes::Bytes;
use pointsman_core::log::copy::Cursor;
use pointsman_sandbox::{
    Action, Injected,
    client::batch::{Record, Stamp, encode},
};
use pointsman_wire::value::Struct;
use std::sync::Arc;

#[test]
fn the_fillers_of_a_copy_that_lands_after_a_failover_reach_no_client() {
    let world = World::copied(2, "a");
    world.clusters[SECONDARY].inject(Injected { api: 0, broker: None, times: 1, action: Action::Drop });
    world.client.write(ORDERS, "b");
    world.direct[SECONDARY].until_read(ORDERS, "a b");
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
fn a_copy_stops_if_its_source_has_given_an_offset_to_another_record() {
    let mut world = World::copied(2, "lost");
    let replace = |answer: &mut Struct| {
        for topic in answer.structs_mut("Responses").filter(|topic| topic.str("Topic") == ORDERS.0) {
            topic
                .structs_mut("Partitions")
                .for_each(|partition| partition.set("Records", batch("other", Stamp::NONE)));
        }
    };

    world.restart(|world| {
        world.clusters[PRIMARY].inject(Injected {
            api: 1,
            broker: None,
            times: 1_000,
            action: Action::Alter(Arc::new(replace)),
        });
    });

    world.until_stopped(ORDERS, "may have lost");
    assert_eq!(world.direct[SECONDARY].read(ORDERS), "lost");
}

#[test]
fn a_table_is_copied_anew_if_tombstones_may_have_expired_while_pointsman_was_down() {
    let mut world = World::new(2).start();
    world.client.create(TABLE.0, 1, COMPACTED);
    let mut old = Record::now(Some(Bytes::from("k")), Some(Bytes::from("1")));
    old.timestamp -= 7 * 24 * 3_600_000;
    world.client.produce(TABLE, encode(&[old], Stamp::NONE), None);
    world.direct[SECONDARY].until_read(TABLE, "k=1");

    world.restart(|world| {
        for word in ["k=2", "k=3", "last=4"] {
            world.direct[PRIMARY].write(TABLE, word);
        }
        world.clusters[PRIMARY].compact(TABLE.0);
    });
    until_eq(|| world.direct[SECONDARY].read(TABLE).ends_with("last=4"), &true);
    world.switch(SECONDARY);

    assert_eq!(world.client.numbered(TABLE), "2:k=3 3:last=4");
}
