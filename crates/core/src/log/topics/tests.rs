//! The stored form of topics: its exact bytes, what it keeps for later releases, and the damage that it refuses.

use super::*;
use crate::fleet::facts::Correction;
use serde_json::json;

const PRIMARY: ClusterId = ClusterId(0);
const STANDBY: ClusterId = ClusterId(1);
const LEDGER: &str = r#"{"active":0,"clusters":{"0":[1,"active"]}}"#;

/// The text of [`full`].
const FULL: &str = concat!(
    r#"{"ids":{"0":{"t":"000000000000000000000000000000ab"},"#,
    r#""32736":{":accepted":"{\"term\":3,\"from\":0,\"to\":1,\"tails\":{},\"transactions\":[]}","#,
    r#"":begun":"{\"term\":4,\"from\":0,\"to\":1,\"tails\":{},\"transactions\":[]}"},"#,
    r#""32737":{"t":"1"},"#,
    r#""32752":{"g":"{\"1\":{\"group\":6}}"},"#,
    r#""32753":{"t":"9,2,1"},"#,
    r#""32764":{"":"3","!unprotected":""},"#,
    r#""32765":{"t":"0"},"#,
    r#""32766":{"t":"1@8"},"#,
    r#""32767":{"t":"{\"active\":0,\"clusters\":{\"0\":[1,\"active\"]}}"},"#,
    r#""65533":{"t":"200,0"},"#,
    r#""65535":{"t":"12@1000","u":""}},"#,
    r#""restarted":{"t":[0,5]},"deletions":{"1":{"t":["topic",8]}}}"#,
);

fn replay(term: u32) -> Replay {
    let (tails, undecided, transactions) = (BTreeMap::new(), BTreeMap::new(), Vec::new());
    Replay { term, from: PRIMARY, to: STANDBY, landmark: None, tails, undecided, transactions }
}

/// A value with every field that this release writes.
fn full() -> Topics {
    let mut topics = Topics::default();
    let topic: Arc<str> = "t".into();
    topics.restart(&topic, PRIMARY, 5);
    topics.ids.entry(PRIMARY).or_default().insert(topic.clone(), Uuid::from_u128(0xab));
    topics.emptied.entry(STANDBY).or_default().insert(topic.clone(), Arc::from(vec![200_i64, 0]));
    topics.deletions.entry(STANDBY).or_default().insert(topic.clone(), (Deletion::Topic, 8));
    topics.set_replay(ReplayStage::Accepted, Some(&replay(3)));
    topics.set_replay(ReplayStage::Begun, Some(&replay(4)));
    topics.set_waiting(&topic, Some(STANDBY));
    let correction =
        Correction { standby: 1, group: "g".into(), generation: 6, partition: None, number: None };
    assert!(topics.add_corrections(vec![correction]).is_empty());
    topics.settle(&topic, STANDBY, 9);
    topics.settle(&topic, ClusterId(2), 9);
    topics.note_handover(3);
    topics.set_had_unprotected(true);
    topics.note_deletion(&topic, STANDBY, 8);
    topics.set_orphan(&topic, Some(PRIMARY));
    let ledger: Ledger = serde_json::from_str(LEDGER).unwrap();
    assert!(topics.replace_ledger(&topic, None, &ledger));
    topics.add_passed_over(&topic, 12, 1_000);
    topics.set_table(&"u".into(), true);
    topics
}

fn read(text: &str) -> Topics {
    serde_json::from_str(text).unwrap()
}

fn text(topics: &Topics) -> String {
    serde_json::to_string(topics).unwrap()
}

#[test]
fn every_field_is_written_as_released() {
    assert_eq!(text(&full()), FULL);
    assert_eq!(text(&Topics::default()), r#"{"ids":{},"restarted":{}}"#);
}

#[test]
fn every_field_is_read_back() {
    assert_eq!(read(FULL), full());
}

#[test]
fn an_emptied_section_stays_in_the_state() {
    let mut topics = full();
    topics.deletions.clear();
    topics.retain(|_| false);
    topics.set_had_unprotected(false);
    topics.set_replay(ReplayStage::Begun, None);
    topics.set_replay(ReplayStage::Accepted, None);
    let missed = topics.corrections("g")[&STANDBY].clone();
    topics.end_correction(&"g".into(), STANDBY, &missed);

    let expected = concat!(
        r#"{"ids":{"0":{},"32736":{},"32737":{},"32752":{},"32753":{},"32764":{},"32765":{},"32766":{},"#,
        r#""32767":{},"65533":{},"65535":{}},"restarted":{}}"#,
    );
    assert_eq!(text(&topics), expected);
    assert_eq!(read(expected), topics);
    assert!(!topics.is_empty());
}

#[test]
fn removing_what_is_absent_adds_no_section() {
    let mut topics = Topics::default();
    let topic: Arc<str> = "t".into();
    topics.set_table(&topic, false);
    topics.set_orphan(&topic, None);
    topics.set_waiting(&topic, None);
    topics.set_had_unprotected(false);
    topics.set_replay(ReplayStage::Begun, None);
    topics.forget_id(PRIMARY, &topic);
    assert!(topics.is_empty());
}

#[test]
fn replays_corrections_and_the_last_failover_outlast_all_topics() {
    let mut topics = full();

    topics.retain(|_| false);

    assert_eq!(topics.replay(ReplayStage::Begun), Some(replay(4)));
    assert_eq!(topics.uncorrected(STANDBY).count(), 1);
    assert_eq!((topics.had_unprotected(), topics.handed_over()), (true, None));
}

#[test]
fn a_restarted_topic_keeps_only_its_last_deletion() {
    let mut topics = full();

    topics.restart(&"t".into(), STANDBY, 10);

    assert_eq!((topics.last_deletion("t"), topics.orphaned_by("t")), (Some((STANDBY, 8)), None));
    assert!(topics.id(PRIMARY, "t").is_nil() && topics.emptied[&STANDBY].is_empty());
    assert!(!topics.is_table("t") && !topics.has_ledger("t") && !topics.is_waiting("t"));
    assert!(!topics.is_settled("t", STANDBY, 9));
}

#[test]
fn what_a_later_release_has_added_is_written_back() {
    let later = concat!(
        r#"{"ids":{"32736":{":aborted":"x","#,
        r#"":begun":"{\"term\":4,\"from\":0,\"to\":1,\"tails\":{},\"transactions\":[],\"more\":1}"},"#,
        r#""32739":{"t":"y"},"32764":{"":"3","!more":"z","!unprotected":""},"#,
        r#""32767":{"t":"{\"version\":2}"}},"restarted":{}}"#,
    );

    let topics = read(later);

    assert_eq!(text(&topics), later);
    assert_eq!(topics.replay(ReplayStage::Begun), Some(replay(4)));
    assert!(topics.has_ledger("t") && topics.ledger("t").is_err());
}

#[test]
fn an_unknown_entry_ends_with_its_topic() {
    let mut topics = read(r#"{"ids":{"32739":{"t":"1","u":"2","v":"3"}},"restarted":{}}"#);

    topics.retain(|topic| topic != "t");
    topics.restart(&"u".into(), PRIMARY, 5);

    assert_eq!(text(&topics), r#"{"ids":{"32739":{"v":"3"}},"restarted":{"u":[0,5]}}"#);
}

#[test]
fn damage_is_refused_with_the_name_of_its_entry() {
    for (id, key, damaged, what) in [
        ("0", "t", "id", "id of topic"),
        ("32736", ":begun", "{", "replay"),
        ("32736", ":accepted", r#"{"term":3}"#, "replay"),
        ("32737", "t", "", "waiting topic"),
        ("32738", "t", "1", "repeats of topic"),
        ("32752", "g", "[]", "corrections of group"),
        ("32753", "t", "9", "settled commits of topic"),
        ("32753", "t", "9,x", "settled commits of topic"),
        ("32764", "", "-1", "handover"),
        ("32764", "!unprotected", "no", "handover"),
        ("32765", "t", "65536", "orphaned topic"),
        ("32766", "t", "1", "last deletion of topic"),
        ("65534", "t", "200,", "emptied spans of topic"),
        ("65535", "t", "12@", "compacted topic"),
    ] {
        let stored = json!({ "ids": { id: { key: damaged } }, "restarted": {} }).to_string();

        let error = serde_json::from_str::<Topics>(&stored).unwrap_err().to_string();

        assert!(error.starts_with(&format!("topics.ids.{id}: {what} {key:?}: expected ")), "{error}");
    }
}

#[test]
fn an_unknown_field_is_refused() {
    assert!(serde_json::from_str::<Topics>(r#"{"ids":{},"restarted":{},"more":{}}"#).is_err());
}
