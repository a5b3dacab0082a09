//! Renaming, for every API and version that is offered. What a field holds is decided here by its path, not by the marks of the schema, and
//! a text or bytes that [`holds`] does not know fail the tests.

use bytes::{Bytes, BytesMut};
use pointsman_core::{
    routes::Renaming,
    rules::{self, renaming::Renamer},
    session::stream::Intake,
};
use pointsman_wire::{ApiKey, Message, Struct, Type, Value, Writer, sample::sample, value};
use std::sync::Arc;

/// A topic, and the id of a group or transaction.
type Names = [&'static str; 2];
const CLIENT: Names = ["eu.orders", "billing"];
const CLUSTER: Names = ["team.orders", "team.billing"];
const OTHER_TENANT: Names = ["other.orders", "other.billing"];

/// Ends of the paths of fields without such names.
const NAMELESS: &str = "Host Rack RackId ClusterId MemberId InstanceId ClientId ProcessId Leader Reason CommittedMetadata Partitions.Metadata \
    ProtocolType ProtocolName ProtocolData Protocols.Name GroupState GroupType StatesFilter TypesFilter StateFilters TransactionState \
    ServerAssignor AssignorName SubtopologyId Configs.Name Configs.Key Synonyms.Name ClientTags.Key Value ConfigurationKeys Documentation \
    Principal PrincipalFilter HostFilter Path LogDir Nodes.Name Source.Name Processor.Name Stores Successors";

/// Logins, versions, tokens, quotas, users, the quorum, features and telemetry.
fn is_about_cluster(key: i16) -> bool {
    matches!(key, 17 | 18 | 36 | 38..=41 | 48..=51 | 55 | 57 | 71 | 72)
}

/// The value of a text or bytes, if it depends on the names. `resource`: the name of resources.
fn holds(message: &Message, path: &str, names @ [topic, id]: Names, resource: &str) -> Option<Value> {
    let ends = |ends: &str| ends.split_whitespace().any(|end| path.ends_with(end));
    Some(match message.key {
        key if is_about_cluster(key) || ends(NAMELESS) => return None,
        10 if ends("Key Keys") => id.into(),
        _ if ends("ResourceName ResourceNameFilter") => resource.into(),
        _ if ends("GroupId GroupIds Groups GroupsNames TransactionalId TransactionalIds") => id.into(),
        _ if ends(".Name Topic Topics TopicName TopicNames") => topic.into(),
        _ if names == OTHER_TENANT || ends("Regex") => return ends("Regex").then(|| "".into()),
        _ if ends("ErrorMessage StatusDetail") => format!("'{id}' of my-team.x: [{id}]").into(),
        _ if ends("TransactionalIdPattern") => if names == CLIENT { "^a|b" } else { r"team\.(?:a|b)" }.into(),
        _ if ends("Metadata") => subscription(topic).into(),
        _ if ends("Assignment") => Bytes::from([&[0, 1], &partitions(topic)[..], &[0xff; 4]].concat()).into(),
        _ => panic!("{} {path}: say here whether it names a topic, a group or a transaction", message.name),
    })
}

fn partitions(topic: &str) -> Vec<u8> {
    let mut bytes = vec![0, 0, 0, 1];
    Writer::new(&mut bytes).string(topic, false);
    [&bytes[..], &[0, 0, 0, 1, 0, 0, 0, 7]].concat()
}

/// Version 2, with user data, owned partitions and a generation.
fn subscription(topic: &str) -> Bytes {
    let mut bytes = vec![0, 2, 0, 0, 0, 1];
    Writer::new(&mut bytes).string(topic, false);
    Writer::new(&mut bytes).bytes(b"eu.orders", false);
    [bytes, partitions(topic), vec![0, 0, 0, 9]].concat().into()
}

/// A frame with every field filled. Resources are of the type `kind`.
fn frame(message: &'static Message, version: i16, kind: i8, names: Names) -> Bytes {
    let resource = match kind {
        2 => names[0],
        4 => "kafka-cluster",
        _ => names[1],
    };
    let body = sample(message, version, &mut |path, field| match field.ty {
        Type::Int8 if field.name.starts_with("ResourceType") => Some(kind.into()),
        Type::Int8 if field.name.contains("PatternType") => Some(3.into()),
        Type::String | Type::Bytes => holds(message, path, names, resource),
        Type::Array(Type::String) => Some(vec![holds(message, path, names, resource)?].into()),
        _ => None,
    });
    let frame = match message.is_request() {
        true => value::encode_request(message.key, version, 7, Some("client"), &body),
        false => value::encode_response(message.key, version, 7, &body),
    };
    frame.expect("encodes").into()
}

fn renaming(strip: &str, add: &str) -> Renaming {
    Renaming { strip: strip.into(), add: add.into() }
}

fn renamer() -> Renamer {
    Renamer::new(Arc::new(renaming("eu.", "team.")))
}

fn messages(key: i16, version: i16) -> [&'static Message; 2] {
    [ApiKey(key).request(version), ApiKey(key).response(version)].map(|message| message.expect("known"))
}

/// Each API and version with each type of resource.
fn cases() -> Vec<(i16, i16, i8)> {
    let mut cases = Vec::new();
    for (&key, &(min, max)) in &rules::ours().apis {
        for version in min..=max {
            let kinds: &[i8] = match (key, version) {
                (29..=31, _) => &[2, 3, 4, 5],
                // It lists client metrics only.
                (74, 0) => &[4],
                (32 | 33 | 44 | 74, _) => &[2, 4, 32],
                _ => &[2],
            };
            cases.extend(kinds.iter().map(|kind| (key, version, *kind)));
        }
    }
    assert!(cases.len() > 300, "{}", cases.len());
    cases
}

#[test]
fn every_name_is_renamed_and_every_other_byte_stays() {
    let mut renamer = renamer();
    for (key, version, kind) in cases() {
        let [request, response] =
            messages(key, version).map(|of| move |names| frame(of, version, kind, names));
        assert_eq!(renamer.request(request(CLIENT), true), Ok(request(CLUSTER)), "{key} v{version}");
        assert_eq!(
            renamer.response(response(CLUSTER).into()),
            Ok(response(CLIENT).into()),
            "{key} v{version}"
        );
    }
}

#[test]
fn no_response_shows_a_name_of_another_tenant() {
    for (key, version, kind) in cases() {
        let ([request, response], mut renamer) = (messages(key, version), renamer());
        renamer.request(frame(request, version, kind, CLIENT), true).expect("renamed");
        match renamer.response(frame(response, version, kind, OTHER_TENANT).into()) {
            Ok(shown) => assert!(!String::from_utf8_lossy(&shown).contains("other."), "{key} v{version}"),
            Err(why) => assert_eq!(key, 1, "only a Fetch fails as a whole: {why}"),
        }
    }
}

#[test]
fn a_produce_in_pieces_gives_the_same_bytes_as_a_whole_one() {
    let produce = |version, [topic, id]: Names| {
        let partition = Struct::new().with("Records", Bytes::from(vec![7; 100]));
        let topic = Struct::new().with("Name", topic).with("PartitionData", vec![partition]);
        let body = Struct::new().with("TransactionalId", id).with("TopicData", vec![topic]);
        Bytes::from(value::encode_request(0, version, 7, None, &body).expect("encodes"))
    };
    let mut renamer = renamer();
    for version in 3..=13 {
        let mut head = produce(version, CLIENT);
        let mut spliced = head.split_off(head.len() - 100);
        let tail = spliced.split_off(50);
        let head = renamer.request(head, true).expect("renamed");
        renamer.moved(spliced.len());
        let tail = renamer.request(tail, false).expect("passed");
        assert_eq!([head, spliced, tail].concat(), produce(version, CLUSTER));
    }
}

#[test]
fn only_a_fetch_by_topic_id_is_streamed() {
    for (version, intake) in [(12, Intake::Collect), (13, Intake::Stream)] {
        let mut renamer = renamer();
        renamer.request(frame(messages(1, version)[0], version, 2, CLIENT), true).expect("renamed");
        assert_eq!(renamer.intake(Intake::Stream, 1 << 20), intake);
    }
}

#[test]
fn nothing_is_sent_after_a_request_that_cannot_be_confined() {
    let long = "x".repeat(32_767);
    let wildcard = Struct::new().with("ResourceType", 2).with("ResourceName", "*");
    for (key, version, body) in [
        (0, 8, Struct::new().with("TransactionalId", &*long)),
        (12, 0, Struct::new().with("GroupId", &*long)),
        (30, 0, Struct::new().with("Creations", vec![wildcard])),
        (68, 1, Struct::new().with("SubscribedTopicRegex", ".*")),
    ] {
        let (mut renamer, request) = (renamer(), value::encode_request(key, version, 7, None, &body));
        assert!(renamer.request(request.expect("encodes").into(), true).is_err(), "{key}");
        assert!(renamer.request(frame(messages(3, 9)[0], 9, 2, CLIENT), true).is_err());
    }
}

/// Renames a message with one entry in an array, and returns what is left of that.
fn entry(renaming: &Renaming, message: &Message, array: &'static str, entry: Struct) -> Option<Struct> {
    let mut body = Struct::new().with(array, vec![entry]);
    renaming.rename(message, &mut body).expect("renamed");
    body.structs(array).next().cloned()
}

#[test]
fn a_wildcard_acl_covers_the_prefix_only() {
    let acl = |(name, pattern): (&str, i8), field| {
        Struct::new().with("ResourceType", 2).with("ResourceName", name).with(field, pattern)
    };
    let listed = |renaming: &Renaming, stored| {
        entry(renaming, messages(29, 3)[1], "Resources", acl(stored, "PatternType"))
    };
    for (renaming, asked, stored, shown) in [
        (renaming("", "team."), ("*", 3), ("team.", 4), ("*", 3)),
        (renaming("", "team."), ("or", 4), ("team.or", 4), ("or", 4)),
        (renaming("eu.", "team."), ("e", 4), ("team.", 4), ("eu.", 4)),
        (renaming("eu.", ""), ("eu.", 4), ("*", 3), ("eu.", 4)),
        (renaming("eu.", ""), ("us.", 4), ("!us.", 4), ("us.", 4)),
    ] {
        let created = entry(&renaming, messages(30, 3)[0], "Creations", acl(asked, "ResourcePatternType"));
        assert_eq!(created, Some(acl(stored, "ResourcePatternType")));
        assert_eq!(listed(&renaming, stored), Some(acl(shown, "PatternType")));
    }
    let mut literal = Struct::new().with("ResourceNameFilter", Value::Null).with("PatternTypeFilter", 3);
    renaming("", "team.").rename(messages(29, 3)[0], &mut literal).expect("renamed");
    assert_eq!(literal.int("PatternTypeFilter"), 1, "it has to find the wildcard, too");
    for of_operator in [("*", 3), ("te", 4)] {
        assert_eq!(listed(&renaming("", "team."), of_operator), None);
    }
}

#[test]
fn any_member_metadata_comes_back_unchanged() {
    let parts = ["", "eu.", "team.", "__", "_", "!", "x"];
    let mut all: Vec<Bytes> =
        parts.iter().flat_map(|a| parts.map(|b| subscription(&format!("{a}{b}")))).collect();
    let valid = subscription("eu.orders");
    for at in 0..valid.len() {
        all.push(valid.slice(..at));
        for byte in [0, 1, 2, 0x7f, 0xff] {
            let mut damaged = BytesMut::from(&valid[..]);
            damaged[at] = byte;
            all.push(damaged.freeze());
        }
    }
    let [request, response] = messages(11, 5);
    for renaming in [renaming("", "team."), renaming("eu.", ""), renaming("eu.", "team.")] {
        for member in all.iter().map(|bytes| Struct::new().with("Metadata", bytes.clone())) {
            let sent = entry(&renaming, request, "Protocols", member.clone()).expect("sent");
            assert_eq!(entry(&renaming, response, "Members", sent), Some(member));
        }
    }
}
