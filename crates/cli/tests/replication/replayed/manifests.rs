//! After an asynchronous failover a transaction is whole or absent.

use super::{
    journal::{INPUT, JOURNAL},
    *,
};

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::Relaxed},
};

impl World {
    /// Waits until the standby's journal has sealed `ORDERS` up to this offset.
    pub(super) fn until_journaled(&self, end: i64) {
        until_eq(|| self.has(SECONDARY, (JOURNAL, 0)), &true);
        let sealed = format!("\"end\":{end}}},\"epoch\"");
        until_eq(|| self.direct[SECONDARY].read((JOURNAL, 0)).contains(&sealed), &true);
    }
}

#[test]
fn an_open_one_that_is_wholly_copied_goes_on_with_its_offsets() {
    for (version, commits) in [(1, true), (2, true), (2, false)] {
        let world = world();
        let mut producer = world.open_transaction(version);
        producer.send_offset(&world.client, ORDERS, 1);
        world.until_journaled(3);

        world.fail_over();

        producer.send(&world.client, ORDERS, "c");
        if commits {
            producer.commit(&world.client);
        } else {
            producer.abort(&world.client);
        }
        let expected = if commits { ("a open b c", 1) } else { ("a b", 0) };
        assert_eq!((&*world.client.read(ORDERS), world.client.committed("sink", ORDERS).max(0)), expected);
        world.revive(PRIMARY);
        world.assert_on_both(PRIMARY, &world.client.numbered(ORDERS));
    }
}

#[test]
fn one_that_lacks_a_record_fails_and_the_history_names_its_records() {
    let world = world();
    let mut producer = world.open_transaction(1);
    world.until_journaled(3);
    world.stall(SECONDARY, (JOURNAL, 0));
    producer.send(&world.client, ORDERS, "lost");

    world.fail_over();

    assert!(producer.refusal(&world.client).is_some());
    assert_eq!(world.client.numbered(ORDERS), "0:a 2:b");
    let listed = &world.status()["virtual_clusters"][0]["switches"][0]["interrupted"]["transactions"][0];
    assert_eq!(listed["transactional_id"], "sink");
    assert_eq!(
        listed["records"],
        json!([{ "topic": "orders", "partition": 0, "first_batch": 1, "last_batch": 3 }])
    );
}

#[test]
fn a_commit_that_the_journal_lacks_comes_late_and_the_records_behind_it_once() {
    let world = world();
    let mut producer = world.open_transaction(2);
    world.until_journaled(3);
    world.stall(SECONDARY, (JOURNAL, 0));
    producer.commit(&world.client);
    world.fail_over();
    assert_eq!(world.client.read(ORDERS), "a b");

    world.revive(PRIMARY);

    world.client.until_read(ORDERS, "a b open");
    world.assert_on_both(PRIMARY, &world.client.numbered(ORDERS));
}

#[test]
fn a_commit_is_not_copied_while_one_of_its_partitions_rejoins() {
    let world = world();
    world.client.create(INPUT.0, 1, &[]);
    world.write_copied(ORDERS, "a");
    world.write_copied(INPUT, "a");
    world.until_ready(SECONDARY);
    world.stall(SECONDARY, INPUT);
    world.client.write(INPUT, "late");
    world.fail_over();
    world.client.write(ORDERS, "b");
    let mut producer = Producer::new(&world.client, "sink", 2);
    producer.send(&world.client, ORDERS, "part");
    producer.send(&world.client, INPUT, "part");
    producer.commit(&world.client);
    world.stall(SECONDARY, INPUT);
    world.revive(PRIMARY);
    until_eq(|| world.direct[PRIMARY].read(ORDERS).starts_with("a b"), &true);
    until_eq(|| world.has(PRIMARY, (JOURNAL, 0)), &true);
    until_eq(|| world.direct[PRIMARY].read((JOURNAL, 0)).contains("seal"), &true);

    world.kill(SECONDARY);
    world.until_active(PRIMARY);

    assert_eq!([ORDERS, INPUT].map(|partition| world.client.read(partition)), ["a b", "a late"]);
    world.clusters[SECONDARY].refuse_produces(None);
    world.revive(SECONDARY);
    world.client.until_read(ORDERS, "a b part");
    world.client.until_read(INPUT, "a late part");
}

#[test]
fn a_planned_switch_takes_offsets_along() {
    let world = world();
    let mut producer = world.open_transaction(1);
    producer.send_offset(&world.client, ORDERS, 1);

    world.switch(SECONDARY);

    producer.commit(&world.client);
    assert_eq!(
        (&*world.client.numbered(ORDERS), world.client.committed("sink", ORDERS)),
        ("0:a 1:open 2:b", 1)
    );
}

#[test]
fn a_member_finishes_its_transaction_after_a_move_unless_another_may_have_begun() {
    for (is_planned, is_synchronous, is_fetched) in
        [(true, false, false), (false, true, false), (false, true, true), (false, false, false)]
    {
        let world = if is_synchronous { World::new(2).journaled().start() } else { world() };
        let (mut producer, member) = (world.open_transaction(2), world.client.join("readers"));
        until(|| producer.send_as(&world.client, &member, 1));
        producer.commit(&world.client);
        producer.send(&world.client, ORDERS, "c");
        world.until_journaled(5);
        if is_planned {
            world.switch(SECONDARY);
        } else {
            world.fail_over();
        }
        if is_fetched {
            world.client.committed("readers", ORDERS);
        }

        let sent = || producer.send_as(&world.client, &member, 3);

        if is_fetched || !(is_planned || is_synchronous) {
            let code = || sent().map_or_else(|answer| answer, |_| "accepted".into());
            until(|| Some(code()).filter(|code| code.contains("25") || code == "accepted").ok_or_else(code));
            assert!(sent().is_err());
        } else {
            until(sent);
            producer.commit(&world.client);
            assert_eq!(world.client.committed("readers", ORDERS), 3);
        }
    }
}

#[test]
fn a_member_finishes_its_transaction_after_a_switch_that_leaves_a_produce_unanswered() {
    for world in [world(), World::new(2).journaled().start()] {
        let (mut producer, member) = (world.open_transaction(2), world.client.join("readers"));
        until(|| producer.send_as(&world.client, &member, 1));
        producer.commit(&world.client);
        producer.send(&world.client, ORDERS, "c");
        world.until_journaled(5);
        let (primary, action) = (&world.clusters[PRIMARY], Action::Delay(Duration::from_secs(3_600)));
        primary.inject(Injected { api: PRODUCE.0, broker: None, times: usize::MAX, action });
        let writer = world.connect();
        let writing = std::thread::spawn(move || writer.write(ORDERS, "slow"));
        until_eq(|| primary.ends(ORDERS.0)[&0] > 5, &true);
        primary.clear_injected();

        world.switch(SECONDARY);

        until(|| producer.send_as(&world.client, &member, 3));
        producer.commit(&world.client);
        assert_eq!(world.client.committed("readers", ORDERS), 3);
        writing.join().expect("an acknowledgement");
    }
}

#[test]
fn without_the_right_to_a_journal_the_copy_goes_on_and_readiness_names_it() {
    for world in [World::new(2), World::new(2).synchronous("timeout: 20s")] {
        let is_denied = Arc::new(AtomicBool::new(true));
        let flag = is_denied.clone();
        let action = Action::Alter(Arc::new(move |answer: &mut Struct| {
            let own = answer.structs_mut("Topics").filter(|topic| topic.str("Name") == JOURNAL);
            own.filter(|_| flag.load(Relaxed)).for_each(|topic| topic.set("ErrorCode", 29));
        }));
        world.clusters[SECONDARY].inject(Injected {
            api: pointsman_wire::ApiKey::METADATA.0,
            broker: None,
            times: 1 << 30,
            action,
        });
        let world = world.start();
        world.client.begin(ORDERS, "a").commit();

        until_eq(|| world.has(SECONDARY, ORDERS) && world.clusters[SECONDARY].ends(ORDERS.0)[&0] == 2, &true);
        world.until_ready(SECONDARY);
        let findings = || world.instances[0].get("/v1/readiness").unwrap_or_default().to_string();
        until_eq(
            || findings().contains("Create, Read and Write on the topics __pointsman-*. Or set copy.journal"),
            &true,
        );

        is_denied.store(false, Relaxed);
        until_eq(
            || {
                world.has(SECONDARY, (JOURNAL, 0))
                    && world.direct[SECONDARY].read((JOURNAL, 0)).contains("seal")
            },
            &true,
        );
    }
}

/// Three producers commit to three partitions until the cluster dies, while another transaction stays open before 300 records.
#[test]
#[ignore = "needs Apache Kafka"]
fn apache_kafka_leaves_no_half_transaction_and_keeps_the_records_behind_an_open_one() {
    const OUTPUT: [Partition<'_>; 3] = [INPUT, ("input", 1), ("input", 2)];
    let test = "apache_kafka_leaves_no_half_transaction_and_keeps_the_records_behind_an_open_one";
    let Some((kafka, etcd)) = kafka_or_skip(test).zip(etcd_or_skip(test)) else { return };
    let [mut primary, secondary] = ["primary", "secondary"]
        .map(|name| Cluster::start(&kafka, ClusterSpec::new(name, 3)).expect("a cluster"));
    let mut world = World::on(&[primary.address(0), secondary.address(0)]);
    [ORDERS, INPUT].iter().for_each(|(topic, _)| primary.create_topic(topic, 3, 3, &[]).expect("a topic"));
    world.add_peers(&etcd);
    world.until_in_step();
    let mut open = world.open_transaction(2);
    let plain = Vec::from_iter((0..299).map(|number| number.to_string()));
    plain.iter().for_each(|word| _ = world.client.write(ORDERS, word));
    let names = ["first", "second", "third"];
    let mut producers =
        [0, 1, 2].map(|at| Producer::new(&world.client, names[at], if at == 1 { 2 } else { 1 }));
    let prepare = |producer: &mut Producer, count| {
        OUTPUT.iter().for_each(|partition| _ = producer.send(&world.client, *partition, producer.name));
        producer.send_offset(&world.client, ORDERS, count);
    };
    for count in 1..=20 {
        producers.iter_mut().for_each(|producer| prepare(producer, count));
        if count == 20 {
            // Its partition gets no marker, while the others do.
            primary.kill(&[2]);
        }
        producers.iter_mut().for_each(|producer| {
            if count < 20 { producer.commit(&world.client) } else { drop(producer.refusal(&world.client)) }
        });
    }
    drop(primary);

    world.until_active(SECONDARY);
    open.commit(&world.client);
    world.client.until_read(ORDERS, &format!("a open b {}", plain.join(" ")));
    names.iter().for_each(|name| drop(Producer::new(&world.client, name, 1)));
    for name in names {
        let count = world.client.committed(name, ORDERS);
        assert!(count > 10, "{name} has {count} transactions");
        for partition in OUTPUT {
            until_eq(|| world.client.read(partition).matches(name).count().try_into(), &Ok(count));
        }
    }
}
