//! `pointsman migrate --copy` on the sandbox. Most tests use partition 0 only.

use super::{
    Load, about, call, commit, committed, expect, ground_with, grows, member, offset_at, run, shows, until,
};
use crate::mesh::{
    direct,
    support::{
        ground::{Ground, PARTITIONS, TOPIC, produce, read},
        raw::Raw,
        spawn,
    },
    written,
};
use bytes::Bytes;
use pointsman_control::state::{FileStore, StateStore as _};
use pointsman_core::log::migration::{Copied, Placements};
use pointsman_sandbox::{
    Action, Injected,
    client::{
        ClientConfig,
        batch::{self, Record, Stamp},
    },
};
use pointsman_wire::Struct;
use std::{
    collections::BTreeMap,
    sync::Arc,
    thread::{self, JoinHandle},
    time::SystemTime,
};
use tokio::task::block_in_place;

const COMPACT: (&str, &str) = ("cleanup.policy", "compact");
const THERE: &str = "migrate orders --to new --create --copy";

async fn ground() -> Ground {
    ground_with(&[COMPACT]).await
}

/// A key is one letter. `a1` gives it a value, and `a` alone is its tombstone.
fn record(word: &str) -> Record {
    let text = |text: &str| Some(Bytes::copy_from_slice(text.as_bytes())).filter(|bytes| !bytes.is_empty());
    let (key, value) = word.split_at(1);
    let timestamp = word.bytes().map(i64::from).sum();
    Record { key: text(key), value: text(value), headers: vec![("word".into(), text(word))], timestamp }
}

/// Sends a Produce or a Fetch until its one partition has no error.
fn partition_of(ground: &Ground, (key, version): (i16, i16), request: &Struct, list: &str) -> Struct {
    let mut client = Raw::new(ground.proxy.bootstrap().parse().expect("an address"), None);
    until(|| {
        let answer = client.call(key, version, request)?;
        let first = answer.structs("Responses").flat_map(|topic| topic.structs(list)).next().cloned();
        first.filter(|partition| partition.int("ErrorCode") == 0).ok_or_else(|| format!("{answer:?}"))
    })
}

/// Writes one batch, and returns its offset.
fn write(ground: &Ground, words: &str) -> i64 {
    let records: Vec<Record> = words.split(' ').map(record).collect();
    let partition = Struct::new().with("Records", batch::encode(&records, Stamp::NONE));
    let topic = Struct::new().with("Name", TOPIC).with("PartitionData", vec![partition]);
    let request = Struct::new().with("Acks", -1).with("TimeoutMs", 60_000).with("TopicData", vec![topic]);
    partition_of(ground, (0, 8), &request, "PartitionResponses").int("BaseOffset")
}

/// Reads from an offset to the end.
fn records_from(ground: &Ground, mut offset: i64) -> Vec<(i64, Record)> {
    let (end, mut records) = (offset_at(ground, -1), Vec::new());
    until(|| {
        let partition = Struct::new().with("FetchOffset", offset).with("PartitionMaxBytes", 1 << 20);
        let topic = Struct::new().with("Topic", TOPIC).with("Partitions", vec![partition]);
        let request = Struct::new().with("ReplicaId", -1).with("Topics", vec![topic]);
        let fetched = partition_of(ground, (1, 11), &request, "Partitions");
        let fetched = fetched.bytes("Records").cloned().unwrap_or_default();
        let decoded = batch::decode(&fetched, offset).expect("valid batches");
        offset = decoded.next_offset.unwrap_or(offset);
        records.extend(decoded.records.into_iter().map(|of| (of.offset, of.record)));
        if offset >= end { Ok(()) } else { Err(format!("at {offset} of {end}")) }
    });
    records
}

/// The records that give the keys their final values.
fn table(records: Vec<(i64, Record)>) -> Vec<Record> {
    let latest: BTreeMap<Option<Bytes>, Record> =
        records.into_iter().map(|(_, record)| (record.key.clone(), record)).collect();
    latest.into_values().filter(|record| record.value.is_some()).collect()
}

/// Leaves `b1` at offset 1, `c` at 4, `a3` at 7, `d2` at 8 and `e1` at 9.
fn write_and_compact(ground: &Ground) {
    for words in ["a1 b1 c1", "a2 c", "d1", "d9 a3 d2", "e1"] {
        write(ground, words);
    }
    ground.primary.compact(TOPIC);
    let offsets: Vec<i64> = records_from(ground, 0).iter().map(|(offset, _)| *offset).collect();
    assert_eq!(offsets, [1, 4, 7, 8, 9]);
}

/// Begins a copy at one byte per second, which pauses for more than a minute after each batch.
fn stalled_copy(ground: &Ground) -> JoinHandle<(i32, String)> {
    let admin = ground.proxy.admin;
    let command = thread::spawn(move || run(admin, &format!("{THERE} --rate 1B/s")));
    shows(ground, "migrate status", "offsets behind");
    let status = run(admin, "migrate status --json").1;
    assert!(
        status.contains(r#""topics_total":1,"topics_done":0,"#) && !status.contains(r#""offsets_left":0"#),
        "{status}"
    );
    command
}

/// Kills Pointsman, and starts it again with edited placements.
fn restart(ground: &mut Ground, edit: impl FnOnce(&mut Placements)) {
    let directory = ground.proxy.scratch.0.clone();
    ground.proxy.process.kill();
    let store = FileStore::shared(directory.join("state.json"));
    let mut state = store.load().expect("a valid state").expect("a state");
    edit(Arc::make_mut(&mut state.virtual_clusters.get_mut("main").expect("main").migrated));
    store.store(&state).expect("it is stored");
    drop(store);
    ground.proxy.process = spawn(&directory.join("pointsman.yaml"), &directory);
    shows(ground, "/v1/virtual-clusters/main/migrations", "jobs");
}

/// A topic without gaps whose state has a renumbered copy, which serves after so many milliseconds.
async fn renumbered(after_ms: u128) -> Ground {
    let mut ground = ground().await;
    write(&ground, "a1 b1 a2");
    expect(&ground, THERE, 0, "orders moved from old to new");
    let until_ms = SystemTime::UNIX_EPOCH.elapsed().expect("a time").as_millis() + after_ms;
    let copied = Copied { until_ms: until_ms.try_into().expect("a time"), serves: false, ends: vec![3] };
    restart(&mut ground, |all| {
        all.logs = std::mem::take(&mut all.originals);
        let of = all.topics.get_mut(TOPIC).expect("a placement");
        (of.copied, of.has_fillers, of.returns_until_ms) = (Some(copied), false, None);
    });
    write(&ground, "b2");
    ground
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_keeps_all_offsets_and_serves_at_once() {
    let mut ground = ground().await;
    write_and_compact(&ground);
    commit(&ground, "idle", 4);
    let mut expected = records_from(&ground, 0);

    expect(&ground, THERE, 0, "orders moved from old to new");

    assert_eq!((records_from(&ground, 0), committed(&ground, "idle")), (expected.clone(), 4));
    shows(&ground, "/v1/groups?group=idle", r#""lag":6,"unread_elsewhere":0"#);
    shows(&ground, "migrate status", "readers get the copy: run `pointsman migrate retire`");
    expect(&ground, "migrate retire orders", 0, "may be deleted");
    direct(&ground.primary).delete_topic(TOPIC).await.expect("deleted");
    restart(&mut ground, |_| {});
    write(&ground, "f1");
    ground.secondary.compact(TOPIC);
    expected.push((10, record("f1")));
    for position in 0..=10 {
        expected.retain(|(offset, _)| *offset >= position);
        assert_eq!(records_from(&ground, position), expected);
    }
    assert_eq!((offset_at(&ground, -2), committed(&ground, "idle")), (0, 4));
    let state = std::fs::read_to_string(ground.proxy.scratch.0.join("state.json")).expect("a state");
    assert_eq!(serde_json::from_str::<serde_json::Value>(&state).expect("JSON")["format"], 7);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_gaps_take_no_room_in_a_copy_nor_in_a_copy_of_that() {
    let ground = ground().await;
    for (word, count) in [("a1", 3_000), ("b1", 3_000), ("c1", 3), ("d1", 1)] {
        write(&ground, &vec![word; count].join(" "));
    }
    ground.primary.compact(TOPIC);
    let (old, new, before) = (&ground.primary, &ground.secondary, records_from(&ground, 0));

    for (words, from, to) in [(THERE, old, new), ("migrate back orders --copy --create", new, old)] {
        expect(&ground, words, 0, "orders moved");
        expect(&ground, "migrate retire orders", 0, "may be deleted");
        direct(from).delete_topic(TOPIC).await.expect("deleted");

        assert_eq!(records_from(&ground, 0), before);
        assert_eq!(
            ([-2, -1].map(|time| offset_at(&ground, time)), written(to, TOPIC).await),
            ([0, 6_004], 6)
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn running_groups_get_every_record_once_there_and_back_and_the_last_copy_has_all() {
    let ground = ground().await;
    let load = Load::start(&ground).await;
    grows(&ground.primary).await;

    for (words, to) in [
        (THERE, &ground.secondary),
        ("migrate back orders --copy", &ground.primary),
        (THERE, &ground.secondary),
    ] {
        expect(&ground, words, 0, "orders moved");
        grows(to).await;
    }

    let (count, [mut fast, mut slow]) = load.finish(&ground).await;
    ground.until_committed("fast", &mut fast).await;
    ground.until_committed("slow", &mut slow).await;
    expect(&ground, "migrate retire orders", 0, "may be deleted");
    direct(&ground.primary).delete_topic(TOPIC).await.expect("deleted");
    let first = (0..PARTITIONS).map(|number| format!("first-{number}"));
    let all = (0..count).map(|number| format!("live-{number}")).chain(first).collect();
    read(&mut member(&ground, "late"), &all).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_continues_after_a_lost_acknowledgement_and_kill_9_and_ends_with_the_right_values() {
    let mut ground = ground().await;
    write(&ground, "a1 b1 c1");
    write(&ground, "a2 d1");
    write(&ground, "c1");
    ground.secondary.inject(Injected { api: 0, broker: None, times: 1, action: Action::Close });
    let command = stalled_copy(&ground);

    ground.proxy.process.kill();
    // Before the start: a command that misses the gap follows the job in the new process.
    assert_eq!(block_in_place(|| command.join()).expect("it ends").0, 1);
    restart(&mut ground, |_| {});
    write(&ground, "b d2");
    write(&ground, "e1");
    ground.primary.compact(TOPIC);
    let before = records_from(&ground, 0);
    expect(&ground, THERE, 0, "orders moved from old to new");

    assert_eq!(written(&ground.secondary, TOPIC).await, 9, "no batch is there twice");
    expect(&ground, "migrate retire orders", 0, "may be deleted");
    assert_eq!(table(records_from(&ground, 0)), ["a2", "c1", "d2", "e1"].map(record));
    for of in before {
        assert!(records_from(&ground, 0).contains(&of), "{of:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cancelled_copy_does_not_continue_behind_other_records_and_begins_anew_without_them() {
    let ground = ground().await;
    write_and_compact(&ground);
    let command = stalled_copy(&ground);
    expect(&ground, "migrate cancel", 0, "cancelled");
    assert_eq!(block_in_place(|| command.join()).expect("it ends").0, 1);
    produce(ClientConfig::new(ground.secondary.bootstrap().split(',')), "foreign", 1).await;

    expect(&ground, THERE, 1, "the target has other records: delete the topic on new");

    direct(&ground.secondary).delete_topic(TOPIC).await.expect("deleted");
    expect(&ground, "evacuate old --to new --create --copy", 0, "orders moved from old to new");
    expect(&ground, "migrate retire orders", 0, "may be deleted");
    assert_eq!(table(records_from(&ground, 0)), ["a3", "b1", "d2", "e1"].map(record));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_renumbered_copy_serves_at_its_deadline_and_migrates_on_when_it_is_retired() {
    let ground = renumbered(2_000).await;
    let before = records_from(&ground, 0);

    shows(&ground, "migrate status", "readers get the copy: run `pointsman migrate retire`");

    direct(&ground.primary).delete_topic(TOPIC).await.expect("deleted");
    assert_eq!(records_from(&ground, 0), before);
    expect(&ground, "migrate back orders --copy --create", 1, "cannot be copied before old is retired");
    expect(&ground, "migrate retire orders", 0, "may be deleted");
    expect(&ground, "migrate back orders --copy --create", 0, "orders moved from new to old");
    assert_eq!(records_from(&ground, 0), before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_renumbered_copy_that_does_not_serve_yet_can_return() {
    let ground = renumbered(3_600_000).await;
    let deletion = about(Struct::new().with("Offset", 1)).with("TimeoutMs", 60_000);
    assert_eq!(call(&ground, 21, 1, &deletion).int("ErrorCode"), 44);
    let before = records_from(&ground, 0);

    expect(&ground, "migrate back orders --copy", 0, "orders moved from new to old");

    expect(&ground, "migrate retire orders", 0, "may be deleted");
    assert_eq!((records_from(&ground, 0), written(&ground.primary, TOPIC).await), (before, 4));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_that_could_be_wrong_is_refused() {
    let ground = ground().await;
    let (old, new) = (&ground.primary, &ground.secondary);
    for (topic, on_old, on_new) in [
        ("hasty", ("delete.retention.ms", "0"), ("delete.retention.ms", "0")),
        ("shorter", ("delete.retention.ms", "60000"), ("delete.retention.ms", "1000")),
        ("stamped", ("message.timestamp.type", "LogAppendTime"), ("message.timestamp.type", "LogAppendTime")),
    ] {
        old.create_topic(topic, 1, 2, &[COMPACT, on_old]).expect("a topic");
        new.create_topic(topic, 1, 2, &[COMPACT, on_new]).expect("a topic");
    }

    for (words, code, message) in [
        ("orders --to new --create", 1, "add --copy"),
        ("orders --to new --create --rate 5", 1, "`rate` is only for `copy`"),
        ("orders --to new --copy --rate 0", 2, "zero"),
        ("retire orders --copy", 1, "`copy` is not for retire"),
        ("hasty --to new --copy", 1, "it could miss tombstones"),
        ("shorter --to new --copy", 1, "delete.retention.ms is 1000 on the target"),
        ("stamped --to new --copy", 1, "a copy would get new timestamps"),
        ("orders --to new --create --copy --dry-run", 0, "orders can move from old to new"),
        ("orders --to new --create --copy", 0, "orders moved from old to new"),
        ("back orders", 1, "add --copy"),
    ] {
        expect(&ground, &format!("migrate {words}"), code, message);
    }

    produce(ClientConfig::new(old.bootstrap().split(',')), "stray", 1).await;
    expect(
        &ground,
        "migrate back orders --copy",
        1,
        "the target has other records: run `pointsman migrate retire`",
    );
    expect(&ground, "migrate retire orders", 1, "old has 1 stray records that the copy lacks");
}
