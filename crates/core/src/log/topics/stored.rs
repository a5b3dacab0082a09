//! The stored form of [`Topics`].
//!
//! Older releases refuse unknown fields, but keep all of `ids`: a map from clusters to topics to texts. So the other facts are stored
//! in that map, as *sections* under cluster ids that no chain has. Only this file knows those ids.
//!
//! | section | key | text |
//! | --- | --- | --- |
//! | a cluster's id | topic | the topic's id, in 32 hex digits |
//! | [`REPLAYS`] | [`BEGUN`], [`ACCEPTED`] | JSON |
//! | [`WAITING`] | topic | `cluster` |
//! | [`REPEATS`] | topic | JSON |
//! | [`CORRECTIONS`] | group | JSON |
//! | [`SETTLED`] | topic | `term,standby,…` |
//! | [`HANDOVER`] | [`TERM`], [`UNPROTECTED`] | `term`, nothing |
//! | [`ORPHANS`] | topic | `cluster` |
//! | [`LAST_DELETIONS`] | topic | `cluster@generation` |
//! | [`LEDGERS`] | topic | JSON |
//! | [`EMPTIED`] minus a cluster's id | topic | a client's offset for each partition, with commas between them |
//! | [`TABLES`] | topic | nothing, or `records@seconds` |
//!
//! A text of another form is damage, and the state is refused. Ledgers are the exception: see [`LazyLedger`].
//! A later release may add sections in [`RESERVED`], and keys in [`REPLAYS`] and [`HANDOVER`]. This one keeps them.

use super::{
    Topics,
    values::{ByName, Handover, Json, LazyLedger, PassedOver, Replays, Settled},
};
use crate::log::{ClusterId, DueDeletions, Generation};
use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{DeserializeOwned, Error},
    ser::SerializeMap,
};
use std::{borrow::Cow, collections::BTreeMap, ops::RangeInclusive, str::FromStr, sync::Arc};
use uuid::Uuid;

const REPLAYS: u16 = 0x7fe0;
const WAITING: u16 = 0x7fe1;
const REPEATS: u16 = 0x7fe2;
const CORRECTIONS: u16 = 0x7ff0;
const SETTLED: u16 = 0x7ff1;
const HANDOVER: u16 = 0x7ffc;
const ORPHANS: u16 = 0x7ffd;
const LAST_DELETIONS: u16 = 0x7ffe;
const LEDGERS: u16 = 0x7fff;
const EMPTIED: u16 = 0xfffe;
const TABLES: u16 = 0xffff;
/// The sections below these have the topic ids of a cluster, and those above have its emptied spans.
const RESERVED: RangeInclusive<u16> = 0x7f00..=EMPTIED - 0x7f00;

// No topic can have one of these names.
const BEGUN: &str = ":begun";
const ACCEPTED: &str = ":accepted";
const TERM: &str = "";
const UNPROTECTED: &str = "!unprotected";

/// The object in the state.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Format<'a, S> {
    ids: BTreeMap<u16, S>,
    restarted: Cow<'a, BTreeMap<Arc<str>, (ClusterId, Generation)>>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    deletions: Cow<'a, DueDeletions>,
}

/// A section as it is read.
type Texts = BTreeMap<Arc<str>, String>;

/// A section as it is written, in the order of its keys.
struct Section<'a>(Vec<(&'a str, &'a dyn Text)>);

/// A value that is stored as text.
trait Text {
    fn write(&self, out: &mut String);

    /// # Errors
    /// What was expected.
    fn read(text: &str) -> Result<Self, String>
    where
        Self: Sized;
}

/// The text of a key whose presence says everything.
struct Flag;

impl Serialize for Topics {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // A new field does not compile until it is stored.
        let Self {
            ids,
            restarted,
            deletions,
            tables,
            emptied,
            ledgers,
            last_deletions,
            orphans,
            waiting,
            repeats,
            handover,
            replays,
            corrections,
            settled,
            unknown,
        } = self;
        let fixed = [
            (REPLAYS, replays.as_ref().map(Section::of_replays)),
            (WAITING, waiting.0.as_ref().map(Section::new)),
            (REPEATS, (!repeats.is_empty()).then(|| Section::new(repeats))),
            (CORRECTIONS, corrections.0.as_ref().map(Section::new)),
            (SETTLED, settled.0.as_ref().map(Section::new)),
            (HANDOVER, handover.as_ref().map(Section::of_handover)),
            (ORPHANS, orphans.0.as_ref().map(Section::new)),
            (LAST_DELETIONS, last_deletions.0.as_ref().map(Section::new)),
            (LEDGERS, ledgers.0.as_ref().map(Section::new)),
            (TABLES, tables.0.as_ref().map(Section::new)),
        ];
        let mut all = BTreeMap::from_iter(fixed.into_iter().filter_map(|(id, section)| Some((id, section?))));
        all.extend(ids.iter().map(|(cluster, ids)| (cluster.0, Section::new(ids))));
        all.extend(
            emptied.iter().map(|(cluster, ends)| (EMPTIED.saturating_sub(cluster.0), Section::new(ends))),
        );
        all.extend(unknown.iter().map(|(id, entries)| (*id, Section::new(entries))));
        Format { ids: all, restarted: Cow::Borrowed(restarted), deletions: Cow::Borrowed(deletions) }
            .serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Topics {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let Format { ids, restarted, deletions } = Format::<'_, Texts>::deserialize(deserializer)?;
        let mut topics =
            Self { restarted: restarted.into_owned(), deletions: deletions.into_owned(), ..Self::default() };
        for (id, texts) in ids {
            read_section(&mut topics, id, texts)
                .map_err(|damage| D::Error::custom(format!("topics.ids.{id}: {damage}")))?;
        }
        Ok(topics)
    }
}

fn read_section(topics: &mut Topics, id: u16, mut texts: Texts) -> Result<(), String> {
    match id {
        REPLAYS => {
            let begun = take(&mut texts, "replay", BEGUN)?;
            let accepted = take(&mut texts, "replay", ACCEPTED)?;
            topics.replays = Some(Replays { begun, accepted, unknown: texts });
        }
        HANDOVER => {
            let term = take(&mut texts, "handover", TERM)?;
            let had_unprotected = take::<Flag>(&mut texts, "handover", UNPROTECTED)?.is_some();
            topics.handover = Some(Handover { term, had_unprotected, unknown: texts });
        }
        WAITING => topics.waiting = ByName(Some(read_all(texts, "waiting topic")?)),
        REPEATS => topics.repeats = read_all(texts, "repeats of topic")?,
        CORRECTIONS => topics.corrections = ByName(Some(read_all(texts, "corrections of group")?)),
        SETTLED => topics.settled = ByName(Some(read_all(texts, "settled commits of topic")?)),
        ORPHANS => topics.orphans = ByName(Some(read_all(texts, "orphaned topic")?)),
        LAST_DELETIONS => topics.last_deletions = ByName(Some(read_all(texts, "last deletion of topic")?)),
        LEDGERS => topics.ledgers = ByName(Some(read_all(texts, "settings of topic")?)),
        TABLES => topics.tables = ByName(Some(read_all(texts, "compacted topic")?)),
        _ if RESERVED.contains(&id) => {
            topics.unknown.insert(id, texts);
        }
        _ if id < *RESERVED.start() => {
            topics.ids.insert(ClusterId(id), read_all(texts, "id of topic")?);
        }
        _ => {
            topics.emptied.insert(ClusterId(EMPTIED - id), read_all(texts, "emptied spans of topic")?);
        }
    }
    Ok(())
}

fn read_all<V: Text>(texts: Texts, what: &str) -> Result<BTreeMap<Arc<str>, V>, String> {
    texts.into_iter().map(|(key, text)| read_entry(what, &key, &text).map(|value| (key, value))).collect()
}

fn take<V: Text>(texts: &mut Texts, what: &str, key: &str) -> Result<Option<V>, String> {
    texts.remove(key).map(|text| read_entry(what, key, &text)).transpose()
}

fn read_entry<V: Text>(what: &str, key: &str, text: &str) -> Result<V, String> {
    V::read(text).map_err(|expected| {
        let start = String::from_iter(text.chars().take(80));
        format!("{what} {key:?}: expected {expected}, found {start:?}")
    })
}

impl<'a> Section<'a> {
    fn new<V: Text>(values: &'a BTreeMap<Arc<str>, V>) -> Self {
        Self(values.iter().map(|(key, value)| (&**key, value as &dyn Text)).collect())
    }

    fn of_replays(replays: &'a Replays) -> Self {
        Self::new(&replays.unknown)
            .with(BEGUN, replays.begun.as_ref())
            .with(ACCEPTED, replays.accepted.as_ref())
    }

    fn of_handover(handover: &'a Handover) -> Self {
        let flag = handover.had_unprotected.then_some(&Flag);
        Self::new(&handover.unknown).with(TERM, handover.term.as_ref()).with(UNPROTECTED, flag)
    }

    fn with<V: Text>(mut self, key: &'a str, value: Option<&'a V>) -> Self {
        if let Some(value) = value {
            let at = self.0.partition_point(|(other, _)| *other < key);
            self.0.insert(at, (key, value as &dyn Text));
        }
        self
    }
}

impl Serialize for Section<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (mut map, mut text) = (serializer.serialize_map(Some(self.0.len()))?, String::new());
        for (key, value) in &self.0 {
            text.clear();
            value.write(&mut text);
            map.serialize_entry(key, &text)?;
        }
        map.end()
    }
}

impl Text for Uuid {
    fn write(&self, out: &mut String) {
        out.push_str(self.simple().encode_lower(&mut Self::encode_buffer()));
    }

    fn read(text: &str) -> Result<Self, String> {
        Self::try_parse(text).map_err(|_| "32 hex digits".into())
    }
}

impl Text for u32 {
    fn write(&self, out: &mut String) {
        write_number("", *self, out);
    }

    fn read(text: &str) -> Result<Self, String> {
        text.parse().map_err(|_| "a number".into())
    }
}

impl Text for ClusterId {
    fn write(&self, out: &mut String) {
        write_number("", self.0, out);
    }

    fn read(text: &str) -> Result<Self, String> {
        text.parse().map(Self).map_err(|_| "the number of a cluster".into())
    }
}

impl Text for (ClusterId, Generation) {
    fn write(&self, out: &mut String) {
        let (cluster, generation) = *self;
        write_number("", cluster.0, out);
        write_number("@", generation, out);
    }

    fn read(text: &str) -> Result<Self, String> {
        let (cluster, generation) = read_pair(text).ok_or("cluster@generation")?;
        Ok((ClusterId(cluster), generation))
    }
}

impl Text for Option<PassedOver> {
    fn write(&self, out: &mut String) {
        if let Some(PassedOver { records, at }) = *self {
            write_number("", records, out);
            write_number("@", at, out);
        }
    }

    fn read(text: &str) -> Result<Self, String> {
        if text.is_empty() {
            return Ok(None);
        }
        let (records, at) = read_pair(text).ok_or("nothing or records@seconds")?;
        Ok(Some(PassedOver { records, at }))
    }
}

impl Text for Arc<[i64]> {
    fn write(&self, out: &mut String) {
        for (index, offset) in self.iter().enumerate() {
            write_number(if index > 0 { "," } else { "" }, *offset, out);
        }
    }

    fn read(text: &str) -> Result<Self, String> {
        let offsets: Result<Self, _> = text.split(',').map(str::parse::<i64>).collect();
        offsets.map_err(|_| "offsets with commas between them".into())
    }
}

impl Text for Settled {
    fn write(&self, out: &mut String) {
        write_number("", self.term, out);
        for standby in &self.standbys {
            write_number(",", standby.0, out);
        }
    }

    fn read(text: &str) -> Result<Self, String> {
        let read = || {
            let (term, standbys) = text.split_once(',')?;
            let standbys = standbys.split(',').map(|standby| standby.parse().ok().map(ClusterId));
            Some(Self { term: term.parse().ok()?, standbys: standbys.collect::<Option<_>>()? })
        };
        read().ok_or_else(|| "a term and its standbys with commas between them".into())
    }
}

impl<T: Serialize + DeserializeOwned> Text for Json<T> {
    fn write(&self, out: &mut String) {
        out.push_str(self.text());
    }

    fn read(text: &str) -> Result<Self, String> {
        Self::parse(text).map_err(|error| format!("JSON of this release ({error})"))
    }
}

impl Text for LazyLedger {
    fn write(&self, out: &mut String) {
        out.push_str(&self.0);
    }

    fn read(text: &str) -> Result<Self, String> {
        Ok(Self(text.into()))
    }
}

impl Text for String {
    fn write(&self, out: &mut String) {
        out.push_str(self);
    }

    fn read(text: &str) -> Result<Self, String> {
        Ok(text.into())
    }
}

impl Text for Flag {
    fn write(&self, _: &mut String) {}

    fn read(text: &str) -> Result<Self, String> {
        if text.is_empty() { Ok(Self) } else { Err("nothing".into()) }
    }
}

fn write_number(prefix: &str, number: impl itoa::Integer, out: &mut String) {
    out.push_str(prefix);
    out.push_str(itoa::Buffer::new().format(number));
}

/// Two numbers with `@` between them.
fn read_pair<A: FromStr, B: FromStr>(text: &str) -> Option<(A, B)> {
    let (first, second) = text.split_once('@')?;
    Some((first.parse().ok()?, second.parse().ok()?))
}
