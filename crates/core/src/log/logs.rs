//! The logs of all partitions of a chain.

use super::Log;
use rpds::HashTrieMapSync;
use serde_json::value::{RawValue, to_raw_value};
use std::{
    fmt,
    sync::{Arc, OnceLock},
};

/// The logs of all partitions that a switch has changed. A copy costs nothing, and shares what did not change since.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Logs(HashTrieMapSync<Arc<str>, TopicLogs>);

#[derive(Clone)]
struct TopicLogs {
    logs: Arc<[Log]>,
    /// As it is stored. Clients wait for several writes of the state at a switch, and most topics are the same in all.
    text: OnceLock<Arc<RawValue>>,
    /// Clients would wait for a search for these too.
    has_void_tail: bool,
    has_tail: bool,
    awaits_end: bool,
    first_malformed: Option<i32>,
}

impl PartialEq for TopicLogs {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.logs, &other.logs) || self.logs == other.logs
    }
}

impl Eq for TopicLogs {}

impl TopicLogs {
    fn text(&self) -> &RawValue {
        self.text.get_or_init(|| text(&self.logs).into())
    }
}

impl fmt::Debug for TopicLogs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.logs.fmt(f)
    }
}

impl Logs {
    /// The log of a partition; `None`: it has always been on one cluster, and nothing is translated.
    pub fn get(&self, topic: &str, partition: i32) -> Option<&Log> {
        self.of(topic)?.get(usize::try_from(partition).ok()?)
    }

    /// The logs of a topic, in the order of its partitions.
    pub fn of(&self, topic: &str) -> Option<&[Log]> {
        self.0.get(topic).map(|of| &*of.logs)
    }

    /// Whether both have the same logs of a topic, or none. It is quick if they share them.
    pub fn agrees(&self, other: &Self, topic: &str) -> bool {
        let (own, theirs) = (self.of(topic), other.of(topic));
        own.zip(theirs).is_some_and(|(own, theirs)| std::ptr::eq(own, theirs)) || own == theirs
    }

    /// Whether a topic has migrated to another chain. No switch of this one changes its logs.
    pub fn has_left(&self, topic: &str) -> bool {
        self.get(topic, 0).is_some_and(|log| log.open().cluster.is_foreign())
    }

    /// Whether no switch has changed any log.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether standbys copy any of them.
    pub fn has_places(&self) -> bool {
        self.iter().any(|(_, logs)| logs.iter().any(|log| !log.all_places().is_empty()))
    }

    /// Whether a standby has a [void](super::Places::is_void) tail.
    pub fn has_void_tails(&self) -> bool {
        self.0.values().any(|of| of.has_void_tail)
    }

    /// The topics of which a standby may have records that the log lacks.
    pub fn with_tails(&self) -> impl Iterator<Item = (&Arc<str>, &Arc<[Log]>)> {
        self.0.iter().filter(|(_, of)| of.has_tail).map(|(topic, of)| (topic, &of.logs))
    }

    /// Gives a partition other places on one standby, if they fit.
    pub(super) fn set_places(&mut self, (topic, index): &crate::TopicPartition, places: &super::Places) {
        let log = |(at, log): (i32, &Log)| {
            (at == *index).then(|| log.with_places(places.clone())).flatten().unwrap_or_else(|| log.clone())
        };
        if let Some(logs) = self.of(topic) {
            self.set(topic.clone(), (0..).zip(logs).map(log).collect());
        }
    }

    /// The topics with a log that [awaits its end](Log::awaits_end).
    pub fn awaiting_ends(&self) -> impl Iterator<Item = (&Arc<str>, &Arc<[Log]>)> {
        self.0.iter().filter(|(_, of)| of.awaits_end).map(|(topic, of)| (topic, &of.logs))
    }

    /// A partition whose log is not [well-formed](Log::is_well_formed).
    pub(super) fn first_malformed(&self) -> Option<(&Arc<str>, i32)> {
        self.0.iter().find_map(|(topic, of)| Some((topic, of.first_malformed?)))
    }

    /// Replaces the logs of a topic, in the order of its partitions.
    pub fn set(&mut self, topic: Arc<str>, logs: Arc<[Log]>) {
        let has_void_tail = logs.iter().flat_map(Log::all_places).any(super::Places::is_void);
        let has_tail = logs.iter().any(Log::has_diverged);
        let awaits_end = logs.iter().any(Log::awaits_end);
        let first_malformed =
            (0..).zip(&*logs).find(|(_, log)| !log.is_well_formed()).map(|(index, _)| index);
        self.0.insert_mut(
            topic,
            TopicLogs { logs, text: OnceLock::new(), has_void_tail, has_tail, awaits_end, first_malformed },
        );
    }

    /// Takes the logs of a topic with their text from `other`. Returns whether that has any.
    pub fn share(&mut self, other: &Self, topic: &Arc<str>) -> bool {
        other.0.get(topic).map(|of| self.0.insert_mut(topic.clone(), of.clone())).is_some()
    }

    /// Topics with their logs as JSON, in no order.
    pub(super) fn texts(&self) -> impl Iterator<Item = (&Arc<str>, &RawValue)> {
        self.0.iter().map(|(topic, of)| (topic, of.text()))
    }

    /// Whether the logs of a topic are stored as this string.
    pub(super) fn has_text(&self, topic: &str, text: &str) -> bool {
        self.0.get(topic).is_some_and(|of| of.text().get().trim_matches('"') == text)
    }

    /// Forgets a topic that no cluster has any more.
    pub fn remove(&mut self, topic: &str) {
        self.0.remove_mut(topic);
    }

    /// Topics with their logs, in no order.
    pub fn iter(&self) -> impl Iterator<Item = (&Arc<str>, &Arc<[Log]>)> {
        self.0.iter().map(|(topic, of)| (topic, &of.logs))
    }
}

fn text(logs: &[Log]) -> Box<RawValue> {
    let mut text = String::new();
    for log in logs {
        log.write_text(&mut text);
        text.push(',');
    }
    text.pop();
    // Every string can be written as JSON.
    to_raw_value(&text).unwrap_or_default()
}
