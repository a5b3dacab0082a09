//! One offset for each partition of many topics.

use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};
use std::{collections::BTreeMap, sync::Arc};

const UNKNOWN: i64 = -1;

/// One offset for each partition of many topics. What was never set is unknown.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LogOffsets {
    topics: BTreeMap<Arc<str>, Vec<i64>>,
    slots: usize,
}

impl LogOffsets {
    /// The offset of a partition, if it is known.
    pub fn get(&self, topic: &str, partition: i32) -> Option<i64> {
        self.in_topic(topic)(partition)
    }

    /// Sets the offset of a partition. The caller vouches for the index: lower ones take room too.
    pub fn set(&mut self, topic: &Arc<str>, partition: i32, offset: i64) {
        self.set_all(topic, [(partition, offset)]);
    }

    /// [`set`](Self::set) for many partitions of one topic.
    pub fn set_all(&mut self, topic: &Arc<str>, offsets: impl IntoIterator<Item = (i32, i64)>) {
        let mut offsets = offsets
            .into_iter()
            .filter_map(|(partition, offset)| Some((usize::try_from(partition).ok()?, offset)))
            .peekable();
        let known = match self.topics.get_mut(topic) {
            Some(known) => known,
            None if offsets.peek().is_none() => return,
            None => self.topics.entry(topic.clone()).or_default(),
        };
        for (index, offset) in offsets {
            if known.len() <= index {
                self.slots += index + 1 - known.len();
                known.resize(index + 1, UNKNOWN);
            }
            known[index] = offset;
        }
    }

    /// Sets the offset of a partition, or what `both` makes of it and the known one.
    pub fn combine(&mut self, topic: &Arc<str>, partition: i32, offset: i64, both: fn(i64, i64) -> i64) {
        let row = self.topics.get_mut(topic).zip(usize::try_from(partition).ok());
        match row.and_then(|(row, index)| row.get_mut(index)).filter(|known| **known >= 0) {
            Some(known) => *known = both(*known, offset),
            None => self.set(topic, partition, offset),
        }
    }

    /// [`combine`](Self::combine) for all of these.
    pub fn merge(&mut self, other: &Self, both: fn(i64, i64) -> i64) {
        other.known().for_each(|(topic, partition, offset)| self.combine(topic, partition, offset, both));
    }

    /// [`get`](Self::get) for many partitions of one topic.
    pub fn in_topic(&self, topic: &str) -> impl Fn(i32) -> Option<i64> + use<'_> {
        let offsets = self.topics.get(topic);
        move |partition| offsets?.get(usize::try_from(partition).ok()?).copied().filter(|offset| *offset >= 0)
    }

    /// The offsets of a topic by partition. Unknown ones are negative.
    pub fn row(&self, topic: &str) -> &[i64] {
        self.topics.get(topic).map_or(&[], Vec::as_slice)
    }

    /// Partition and offset of all that are known of a topic.
    pub fn of(&self, topic: &str) -> impl Iterator<Item = (i32, i64)> {
        (0..).zip(self.topics.get(topic).into_iter().flatten().copied()).filter(|(_, offset)| *offset >= 0)
    }

    /// Topic, partition and offset of all that are known.
    pub fn known(&self) -> impl Iterator<Item = (&Arc<str>, i32, i64)> {
        let all = self.topics.iter().flat_map(|(topic, offsets)| {
            (0_i32..).zip(offsets).map(move |(partition, offset)| (topic, partition, *offset))
        });
        all.filter(|(_, _, offset)| *offset >= 0)
    }

    /// Records, over all partitions, that lie between these offsets and the others'; what is unknown there counts from 0.
    pub fn distance(&self, other: &Self) -> u64 {
        let topics = self.topics.iter().flat_map(|(topic, offsets)| {
            let known = (0..).zip(offsets).filter(|(_, offset)| **offset >= 0);
            known.map(move |(partition, offset)| offset.abs_diff(other.get(topic, partition).unwrap_or(0)))
        });
        topics.fold(0, u64::saturating_add)
    }

    /// Partitions that there is room for.
    pub fn len(&self) -> usize {
        self.slots
    }

    /// Whether nothing was ever set.
    pub fn is_empty(&self) -> bool {
        self.slots == 0
    }

    /// Whether an offset is below that of the same partition in `other`, where both are known.
    pub fn any_below(&self, other: &Self) -> bool {
        let below = |(own, theirs): (&i64, &i64)| *own >= 0 && own < theirs;
        let topic = |(topic, offsets): (&Arc<str>, &Vec<i64>)| {
            other.topics.get(topic).is_some_and(|theirs| offsets.iter().zip(theirs).any(below))
        };
        self.topics.iter().any(topic)
    }

    /// The topics in the order of their names.
    pub fn topics(&self) -> impl Iterator<Item = &Arc<str>> {
        self.topics.keys()
    }

    /// Forgets a topic.
    pub fn remove(&mut self, topic: &str) {
        self.slots -= self.topics.remove(topic).map_or(0, |offsets| offsets.len());
    }

    /// Forgets the topics that are not among these.
    pub fn retain(&mut self, keep: impl Fn(&str) -> bool) {
        let slots = &mut self.slots;
        self.topics.retain(|topic, offsets| {
            let kept = keep(topic);
            *slots -= if kept { 0 } else { offsets.len() };
            kept
        });
    }

    /// A copy of at most so many partitions: whole topics, in the order of their names.
    #[must_use]
    pub fn first(&self, partitions: usize) -> Self {
        if self.slots <= partitions {
            return self.clone();
        }
        let mut copy = Self::default();
        for (topic, offsets) in &self.topics {
            if copy.slots + offsets.len() > partitions {
                break;
            }
            copy.slots += offsets.len();
            copy.topics.insert(topic.clone(), offsets.clone());
        }
        copy
    }
}

/// As a map from topics to texts such as `12,,7`: offsets by partition, unknown ones empty. A number a line would make a
/// state file of megabytes.
impl Serialize for LogOffsets {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.topics.iter().map(|(topic, offsets)| (topic, text(offsets))))
    }
}

fn text(offsets: &[i64]) -> String {
    let mut text = String::new();
    for (index, offset) in offsets.iter().enumerate() {
        if index > 0 {
            text.push(',');
        }
        if *offset >= 0 {
            text.push_str(itoa::Buffer::new().format(*offset));
        }
    }
    text
}

impl<'de> Deserialize<'de> for LogOffsets {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let texts = BTreeMap::<Arc<str>, String>::deserialize(deserializer)?;
        let mut read = Self::default();
        for (topic, text) in texts {
            let offset = |t: &str| if t.is_empty() { Ok(UNKNOWN) } else { t.parse::<i64>() };
            let offsets: Result<Vec<i64>, _> = text.split(',').map(offset).collect();
            let offsets =
                offsets.map_err(|_| D::Error::custom(format!("offsets of topic {topic}: {text}")))?;
            read.slots += offsets.len();
            read.topics.insert(topic, offsets);
        }
        Ok(read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_distance_counts_both_ways_and_what_is_unknown_from_0() {
        let (mut a, mut b) = (LogOffsets::default(), LogOffsets::default());
        a.set(&"t".into(), 0, 10);
        a.set(&"t".into(), 2, 7);
        assert_eq!(a.distance(&b), 17);
        b.set(&"t".into(), 0, 14);
        b.set(&"u".into(), 0, 99);
        assert_eq!(a.distance(&b), 4 + 7);
        b.set(&"t".into(), 0, 10);
        b.set(&"t".into(), 2, 7);
        assert_eq!(a.distance(&b), 0);
    }

    fn logs() -> LogOffsets {
        let mut logs = LogOffsets::default();
        logs.set(&"a".into(), 2, 7);
        logs.set(&"a".into(), 0, 12);
        logs.set(&"b".into(), 0, 0);
        logs
    }

    #[test]
    fn what_was_set_is_known_and_nothing_else() {
        let logs = logs();
        let found = [("a", 0), ("a", 1), ("a", 2), ("a", 3), ("a", -1), ("b", 0), ("c", 0)];
        let found = found.map(|(topic, partition)| logs.get(topic, partition));
        assert_eq!(found, [Some(12), None, Some(7), None, None, Some(0), None]);
        assert_eq!(logs.len(), 4);
    }

    #[test]
    fn the_text_form_is_read_back() {
        let text = serde_json::to_string(&logs()).expect("it is a map of texts");
        assert_eq!(text, r#"{"a":"12,,7","b":"0"}"#);
        assert_eq!(serde_json::from_str::<LogOffsets>(&text).expect("as written"), logs());
        assert!(serde_json::from_str::<LogOffsets>(r#"{"a":"x"}"#).is_err());
    }

    #[test]
    fn a_bounded_copy_has_whole_topics() {
        let first = logs().first(3);
        assert_eq!((first.len(), first.get("a", 2), first.get("b", 0)), (3, Some(7), None));
        assert!(logs().first(2).is_empty());
    }

    #[test]
    fn topics_that_are_gone_are_forgotten() {
        let mut logs = logs();
        logs.retain(|topic| topic == "b");
        assert_eq!((logs.len(), logs.get("a", 0), logs.get("b", 0)), (1, None, Some(0)));
    }
}
