//! Every offset in every message is either translated, or listed here with the reason why not.
//!
//! The fields are those of the message definitions that look like offsets by name and type. Each is filled with an offset of the secondary,
//! and what comes out must be its number: after [`SPANS`] offset 100 is number 231.

use crate::{
    bodies::{fetch, list_offsets, offset_for_leader_epoch, produce},
    harness::{BASE, Rig, Sent},
    one_log::{SPANS, after_switch},
};
use pointsman_core::rules;
use pointsman_wire::{
    sample::{record_batch, sample},
    schema::{Field, Message, Type, Versions},
    tables,
    value::{Struct, Value},
};
use std::collections::BTreeSet;

const OFFSET: i64 = 100;
const NUMBER: i64 = 231;

const GROUPS: &str =
    "what a group has read is one entry on each cluster: Log::commit and Log::standing make them";
const SHARED: &str = "a share group reads the active cluster alone, in its offsets";
const FOLLOWERS: &str = "only followers send it, and they do not connect to Pointsman";
const TASKS: &str = "an offset of a Streams task, over all its partitions";

/// Messages, or single fields of them, whose offsets pass as they are.
const AS_THEY_ARE: [(&str, &str); 15] = [
    ("FetchRequest.Topics.Partitions.LogStartOffset", FOLLOWERS),
    ("FetchRequest.Topics.Partitions.HighWatermark", FOLLOWERS),
    ("OffsetCommitRequest", GROUPS),
    ("OffsetFetchResponse", GROUPS),
    ("TxnOffsetCommitRequest", GROUPS),
    ("DescribeQuorumResponse", "the log of the cluster's metadata"),
    ("DescribeProducersResponse", "kafka-transactions.sh looks for it in the same answer"),
    ("ShareFetchRequest", SHARED),
    ("ShareFetchResponse", SHARED),
    ("ShareAcknowledgeRequest", SHARED),
    ("DescribeShareGroupOffsetsResponse", SHARED),
    ("AlterShareGroupOffsetsRequest", SHARED),
    ("StreamsGroupHeartbeatRequest", TASKS),
    ("StreamsGroupDescribeResponse", TASKS),
    ("ProduceRequest", "the broker gives the offsets of new batches"),
];

fn is_offset(field: &Field) -> bool {
    let named = ["Offset", "Offsets", "Watermark"].iter().any(|end| field.name.ends_with(end));
    match field.ty {
        Type::Int64 | Type::Array(Type::Int64) => named,
        Type::Records => true,
        _ => false,
    }
}

/// The reason why an offset passes as it is.
fn reason(path: &str) -> Option<&'static str> {
    let is_it =
        |listed: &str| path.strip_prefix(listed).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'));
    AS_THEY_ARE.iter().find(|(listed, _)| is_it(listed)).map(|(_, reason)| *reason)
}

/// The offset fields of a message, by path.
fn offsets(message: &'static Message) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    walk(message.fields, message.name, &mut |path, field| {
        if is_offset(field) {
            found.insert(path.to_owned());
        }
    });
    found
}

fn walk(fields: &'static [Field], parent: &str, visit: &mut dyn FnMut(&str, &Field)) {
    for field in fields {
        let path = format!("{parent}.{}", field.name);
        visit(&path, field);
        walk(field.ty.fields(), &path, visit);
    }
}

/// Fields that hold the number of an offset, or not, over all versions.
#[derive(Default)]
struct Seen {
    translated: BTreeSet<String>,
    raw: BTreeSet<String>,
}

impl Seen {
    /// Sorts the offsets of a body by whether they are `right`.
    fn look(&mut self, body: &Struct, parent: &str, right: i64, wrong: i64) {
        for (name, value) in body.fields() {
            self.value(value, &format!("{parent}.{name}"), right, wrong);
        }
    }

    fn value(&mut self, value: &Value, path: &str, right: i64, wrong: i64) {
        match value {
            Value::Struct(fields) => self.look(fields, path, right, wrong),
            Value::Array(items) => items.iter().for_each(|item| self.value(item, path, right, wrong)),
            Value::Int(number) if *number == right => drop(self.translated.insert(path.to_owned())),
            Value::Int(number) if *number == wrong => drop(self.raw.insert(path.to_owned())),
            Value::Bytes(batch) if path.ends_with(".Records") && batch.len() > 8 => {
                let base = batch[..8].try_into().map(i64::from_be_bytes).expect("eight bytes");
                self.value(&Value::Int(base), path, right, wrong);
            }
            _ => {}
        }
    }
}

/// A request about partition 0 of `orders`, with [`NUMBER`] for each offset.
fn request(rig: &Rig, key: i16, version: i16) -> Struct {
    let one = &[("orders", &[0][..])];
    let mut body = match key {
        0 => produce(one, -1, None),
        1 => fetch(one),
        2 => list_offsets(one),
        21 => {
            let partition = Struct::new().with("PartitionIndex", 0).with("Offset", NUMBER);
            let topic = Struct::new().with("Name", "orders").with("Partitions", vec![partition]);
            Struct::new().with("Topics", vec![topic])
        }
        _ => offset_for_leader_epoch(one, -1, BASE + 5),
    };
    let partitions = body.structs_mut("Topics").flat_map(|topic| topic.structs_mut("Partitions"));
    partitions.filter(|partition| partition.has("FetchOffset")).for_each(|p| p.set("FetchOffset", NUMBER));
    if version >= 13 {
        let id = rig.virtual_id("orders").into_bytes();
        for (topics, name) in [("Topics", "Topic"), ("TopicData", "Name")] {
            for topic in body.structs_mut(topics) {
                topic.remove(name);
                topic.set("TopicId", id);
            }
        }
    }
    body
}

/// The answer to it, full of `offset`.
fn response(sent: &Sent, offset: i64) -> Struct {
    let message = tables::response(sent.key, sent.version).expect("offered");
    let mut body = sample(message, sent.version, &mut |_, field| match field.name {
        _ if matches!(field.ty, Type::Records) => Some(record_batch(offset, 5).into()),
        "OldStyleOffsets" => Some(vec![Value::from(offset)].into()),
        _ if is_offset(field) => Some(offset.into()),
        "TopicId" => Some(Value::Uuid(uuid::Uuid::from_u128(0xb1).into_bytes())),
        "Topic" | "Name" => Some("orders".into()),
        "ErrorCode" | "PartitionIndex" | "Partition" | "Index" => Some(0.into()),
        name if name.ends_with("Id") && matches!(field.ty, Type::Int32) => Some(1.into()),
        _ => None,
    });
    shorten(&mut body);
    body
}

/// Leaves one element in each array.
fn shorten(body: &mut Struct) {
    let names: Vec<&'static str> = body.fields().map(|(name, _)| name).collect();
    for name in names {
        if let Some(items) = body.array_mut(name) {
            items.truncate(1);
        }
        body.structs_mut(name).for_each(shorten);
    }
}

#[test]
fn every_offset_is_translated_or_has_a_reason() {
    let mut seen = Seen::default();
    for key in [0, 1, 2, 21, 23] {
        let (min, max) = rules::ours().apis[&key];
        for version in min..=max {
            let mut rig = after_switch(SPANS);
            let (asked, reported) = (tables::request(key, version), tables::response(key, version));
            let (asked, reported) = (asked.expect("offered").name, reported.expect("offered").name);
            rig.ask(key, version, &request(&rig, key, version));
            for sent in rig.sent() {
                let is_old = sent.to.since == 1;
                if !is_old {
                    seen.look(&sent.body, asked, OFFSET, NUMBER);
                }
                // The old cluster, if it was asked too, has deleted everything.
                let answer = response(&sent, if is_old { 200 } else { OFFSET });
                rig.answer(&sent, &answer);
            }
            seen.look(&rig.reply(), reported, NUMBER, OFFSET);
        }
    }
    assert!(seen.raw.is_empty(), "offsets that pass as they are: {:#?}", seen.raw);
    let offered = tables::apis().iter().filter(|api| rules::rule(api.key).is_some());
    let messages = offered.flat_map(|api| api.requests.iter().chain(api.responses).copied());
    let fields: BTreeSet<String> = messages.flat_map(offsets).collect();
    let open: Vec<_> =
        fields.iter().filter(|path| !seen.translated.contains(*path) && reason(path).is_none()).collect();
    assert!(open.is_empty(), "translate these in core/src/rules/numbers/, or say here why not:\n{open:#?}");
    for (listed, _) in AS_THEY_ARE {
        let is_it = |path: &&String| path.starts_with(listed);
        assert!(fields.iter().any(|path| is_it(&path)), "{listed} has no offset any more");
        assert!(!seen.translated.iter().any(|path| is_it(&path)), "{listed} is translated");
    }
}

#[test]
fn a_field_that_nobody_knows_is_found() {
    static FIELDS: &[Field] = &[
        Field::new(0, "LastCleanOffset", Type::Int64, 0, i16::MAX),
        Field::new(1, "OffsetCount", Type::Int32, 0, i16::MAX),
    ];
    static UNKNOWN: Message = Message {
        key: 1,
        name: "FetchResponse",
        versions: Versions::new(99, 99),
        flexible: Versions::new(12, i16::MAX),
        fields: FIELDS,
    };
    assert_eq!(offsets(&UNKNOWN), ["FetchResponse.LastCleanOffset".to_owned()].into());
    assert_eq!(reason("FetchResponse.LastCleanOffset"), None);
}
