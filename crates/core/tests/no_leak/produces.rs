//! Produce requests and their responses are mostly read without the schema tables. That gives the same bytes, notes and errors as the
//! general walk, for every damaged byte.

use crate::{
    identifiers::{Face, REAL_TOPIC},
    world::{World, virtual_cluster},
};
use pointsman_core::{
    rules::{self, Side, View, Views, request, response},
    snapshot::ChainIndex,
};
use pointsman_wire::{
    edit::Editor,
    schema::Message,
    tables,
    value::{self, Struct},
};
use uuid::Uuid;

fn view() -> View {
    let of = virtual_cluster();
    of.topic_ids.to_virtual(&"primary".into(), "topic", REAL_TOPIC);
    View::new(&Views::new(of), ChainIndex::HOME, Side::Produce)
}

/// The flexible versions, and the last one before them.
fn versions() -> impl Iterator<Item = i16> {
    8..=tables::api(0).expect("Produce").versions.max
}

/// The body, each of its beginnings, the body with a further byte, and with each byte replaced by several values.
fn damaged(message: &'static Message, version: i16, body: &Struct) -> Vec<Vec<u8>> {
    let mut sound = Vec::new();
    value::encode(message, version, body, &mut sound).expect("encodes");
    let mut bodies = vec![sound.clone(), [&sound[..], &[0]].concat()];
    for at in 0..sound.len() {
        bodies.push(sound[..at].to_vec());
        for byte in [0, 1, 2, 0x7f, 0x80, 0xff] {
            bodies.push([&sound[..at], &[byte], &sound[at + 1..]].concat());
        }
    }
    bodies
}

/// No topic, one, and two, each with these partitions in the field `list`.
fn topics(version: i16, id: Uuid, list: &'static str, partitions: &[Struct]) -> [Vec<Struct>; 3] {
    let topic = Struct::new().with(list, partitions.to_vec());
    let topic =
        if version < 13 { topic.with("Name", "topic") } else { topic.with("TopicId", id.into_bytes()) };
    [0, 1, 2].map(|count| vec![topic.clone(); count])
}

#[test]
fn a_request_is_translated_as_by_the_general_walk() {
    let (world, views, rule) = (World::new(), [view(), view()], rules::rule(0).expect("a rule"));
    for version in versions() {
        let message = tables::request(0, version).expect("known");
        // Under another key the same fields take the general walk.
        let general: &Message = Box::leak(Box::new(Message { key: -1, ..*message }));
        let full = world.request(0, version, Face::Asked);
        let first = full.structs("TopicData").flat_map(|topic| topic.structs("PartitionData")).next();
        let batch = first.and_then(|partition| partition.bytes("Records")).expect("a batch");
        let partition = |index: i32| Struct::new().with("Index", index).with("Records", batch.clone());
        let long = partition(200).with("Records", bytes::Bytes::from(batch.repeat(3)));
        let lists = topics(version, world.virtual_topic, "PartitionData", &[partition(1), long]);
        let mut plain = lists.map(|list| Struct::new().with("Acks", 1).with("TopicData", list));
        if version >= 3 {
            plain[2].set("TransactionalId", "id");
        }
        let bodies = plain.iter().chain([&full]).flat_map(|body| damaged(message, version, body));
        for body in bodies {
            let [short, walked] = [(message, &views[0]), (general, &views[1])].map(|(message, view)| {
                let (mut body, mut scan) = (body.clone(), request::Scan::default());
                let result =
                    request::translate(rule, message, version, &mut body, &view.context(), &mut scan);
                (result, body, format!("{scan:?}"))
            });
            assert_eq!(short, walked, "version {version}: {body:?}");
        }
    }
}

#[test]
fn a_response_is_translated_as_by_the_general_walk() {
    let (world, views, foreign) = (World::new(), [view(), view()], [Uuid::from_u128(0xf0e1)]);
    for version in versions() {
        let message = tables::response(0, version).expect("known");
        let written = |index: i32| Struct::new().with("Index", index).with("BaseOffset", 7);
        let lists = topics(version, REAL_TOPIC, "PartitionResponses", &[written(0), written(1)]);
        let (plain, full) =
            (lists.map(|list| Struct::new().with("Responses", list)), world.response(0, version, Face::Real));
        let bodies = plain.iter().chain([&full]).flat_map(|body| damaged(message, version, body));
        for body in bodies {
            // With a foreign id, here one that no body has, the general walk is taken.
            let ways = [(&[][..], &views[0]), (&foreign[..], &views[1])];
            let [short, walked] = ways.map(|(foreign, view)| {
                let (mut editor, mut shown) = (Editor::new(), Vec::new());
                let result =
                    response::translate(message, version, &body, foreign, &view.context(), &mut editor);
                editor.edits().apply(&body, &mut shown);
                (format!("{result:?}"), shown)
            });
            assert_eq!(short, walked, "version {version}: {body:?}");
        }
    }
}
