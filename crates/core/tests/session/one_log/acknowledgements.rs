//! The offsets that producers are told.

use super::{SPANS, after_switch, change};
use crate::bodies::{each, good, of, produce};
use pointsman_wire::value::{Struct, Value};

const PRODUCE: i16 = 0;

#[test]
fn producers_are_told_numbers() {
    for (version, producer) in [(3, None), (9, Some((5, 0, 0)))] {
        let mut rig = after_switch(SPANS);
        rig.ask(PRODUCE, version, &produce(&[("orders", &[0]), ("lines", &[0])], -1, producer));
        for sent in rig.sent() {
            let mut answer = good(&sent);
            let partitions =
                answer.structs_mut("Responses").flat_map(|t| t.structs_mut("PartitionResponses"));
            partitions.for_each(|partition| partition.set("BaseOffset", 75));
            rig.answer(&sent, &answer);
        }
        let reported = each(PRODUCE, &rig.reply(), "BaseOffset");
        assert_eq!(reported, [of("orders", 0, 206), of("lines", 0, 206)], "version {version}");
    }
}

/// Asks with four partitions of one broker: some whose logs differ, and one that no switch has changed. `edit` gets each partition of the
/// answer with its position. Returns the base offsets, log start offsets and times that the client gets.
fn acknowledged(version: i16, edit: impl Fn(usize, &mut Struct)) -> [Vec<i64>; 3] {
    let mut rig = after_switch(SPANS);
    change(&mut rig, |one_log| {
        let spans = ["0:0:0:500;501:1:70:", "0:0:0:900;901:1:60:"];
        one_log.logs.set("lines".into(), spans.iter().map(|s| s.parse().expect("spans")).collect());
    });
    let mut request = produce(&[("orders", &[1]), ("lines", &[2, 1, 0])], -1, None);
    for topic in request.structs_mut("TopicData").filter(|_| version >= 13) {
        let id = *rig.virtual_id(topic.str("Name")).as_bytes();
        topic.remove("Name");
        topic.set("TopicId", id);
    }
    rig.ask(PRODUCE, version, &request);
    let sent = rig.sent_one();
    let mut answer = good(&sent);
    let partitions = answer.structs_mut("Responses").flat_map(|t| t.structs_mut("PartitionResponses"));
    partitions.enumerate().for_each(|(at, partition)| edit(at, partition));
    rig.answer(&sent, &answer);
    let reply = rig.reply();
    ["BaseOffset", "LogStartOffset", "LogAppendTimeMs"]
        .map(|field| each(PRODUCE, &reply, field).into_iter().map(|(.., n)| n).collect())
}

/// From version 9 on, a response without an error is read without the schema tables.
#[test]
fn both_offsets_of_each_acknowledgement_are_translated_once() {
    for (version, error) in (8..=13).flat_map(|version| [(version, 0), (version, 7)]) {
        let told = acknowledged(version, |at, partition| {
            let (base, start, code) = [(75, 71, 0), (76, 72, 0), (77, -1, 0), (78, 74, error)][at];
            partition.set("BaseOffset", base);
            partition.set("LogStartOffset", start);
            partition.set("LogAppendTimeMs", 80);
            partition.set("ErrorCode", code);
        });
        let expected = [[206, 76, 918, 509], [202, 72, -1, 505], [80; 4]];
        assert_eq!(told, expected, "version {version}, error {error}");
    }
}

#[test]
fn acknowledgements_with_odd_partitions_and_offsets_are_translated_as_by_the_general_walk() {
    let offsets = [i64::MIN, -1, 0, 69, 70, i64::MAX];
    let places = (0..4).flat_map(|at| [-1, 0, 1, 2, 3, i32::MAX].map(|index| (at, index)));
    for ((odd, index), offset) in places.flat_map(|place| offsets.map(|offset| (place, offset))) {
        for version in [12, 13] {
            // A response with an error message takes the general walk.
            let [short, walked] = [Value::Null, "text".into()].map(|message| {
                acknowledged(version, |at, partition| {
                    partition.set("BaseOffset", if at == odd { offset } else { 75 });
                    partition.set("LogStartOffset", offset);
                    if at == odd {
                        partition.set("Index", index);
                    }
                    partition.set("ErrorMessage", message.clone());
                })
            });
            assert_eq!(short, walked, "version {version}, partition {index} at {odd}, offset {offset}");
        }
    }
}
