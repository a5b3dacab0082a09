//! The rules for modes in which Pointsman makes no copy: switch points, MirrorMaker 2 and passthrough.

use std::time::Duration;

use super::promises::Effect;
use super::{Evidence, Incident, Reader, Write};

impl Evidence<'_> {
    /// Whether a reader may lack a record because of a move. Only the log of the last cluster can show that a record was left behind.
    pub(super) fn may_miss(&self, reader: &Reader, write: &Write) -> bool {
        let is_left_behind =
            |incident: &Incident| write.flight(write.sent).end <= incident.time.end + self.day.delay;
        let is_missed = self.topic.on_last_cluster.as_ref().is_some_and(|ids| {
            let mut moves = self.with(Effect::Stranded).chain(self.with(Effect::Unmirrored));
            (!ids.contains(&write.id) && moves.any(is_left_behind))
                || (reader.starts_at_end && self.allows(Effect::LatestSkips, &(write.sent..Duration::MAX)))
        });
        is_missed || self.is_untranslated(reader, Duration::MAX)
    }

    /// Whether a record that was read at this time may stand behind newer ones.
    pub(super) fn may_trail(&self, reader: &Reader, write: &Write, at: Duration) -> bool {
        self.moves_after(Effect::LateCopies, write, at) > 0
            || self.allows(Effect::Overtaken, &write.flight(at))
            || self.is_untranslated(reader, at)
    }

    /// How many further offsets a record may have got by this time.
    pub(super) fn foreign_offsets(&self, write: &Write, at: Duration) -> usize {
        if self.allows(Effect::AnyAgain, &write.flight(at)) {
            return usize::MAX;
        }
        self.moves_after(Effect::SinceCheckpoint, write, at)
    }

    /// Whether a reader has taken its offsets to another cluster by this time.
    pub(super) fn is_untranslated(&self, reader: &Reader, at: Duration) -> bool {
        self.with(Effect::Untranslated).any(|incident| (reader.started..=at).contains(&incident.time.start))
    }

    /// Whether a client may have any error at this time, also a fatal one.
    pub(super) fn allows_any_error(&self, at: Duration) -> bool {
        self.with(Effect::AnyError).any(|incident| incident.time.start <= at)
    }

    /// The number of events with an effect that have begun by this time, and had not ended when a record was sent.
    fn moves_after(&self, effect: Effect, write: &Write, at: Duration) -> usize {
        self.with(effect)
            .filter(|incident| incident.time.start <= at && write.sent <= incident.time.end)
            .count()
    }

    fn with(&self, effect: Effect) -> impl Iterator<Item = &Incident> {
        self.topic.incidents.iter().filter(move |incident| incident.promise().allows(effect))
    }
}
