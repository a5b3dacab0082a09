//! The logs of a failover that may come, made in advance for the topics that are idle.
//!
//! This decides nothing. A switch takes a topic's logs from here only if everything that they follow from is still the same.

use super::{Back, ChainSwitch, Generation, Holding, Logs};
use crate::cluster::LogOffsets;

/// An expected switch with a part of its result.
#[derive(Debug, Default)]
pub struct Prepared {
    switch: ChainSwitch,
    before: Logs,
    /// Only the idle topics, with their text.
    after: Logs,
}

impl Logs {
    /// The logs after a switch. Topics that only other clusters than `from` have stay as they are there.
    #[must_use]
    pub fn switched(&self, by: &ChainSwitch) -> Self {
        Prepared::default().switched(self, by).0
    }
}

impl Prepared {
    /// Prepares the topics that have not been written to since this one was made.
    #[must_use]
    pub fn renewed(&self, before: Logs, switch: ChainSwitch) -> Self {
        // The real switch comes later, so its logs must not depend on that.
        let latest = ChainSwitch { generation: Generation::MAX, seconds: u32::MAX, ..switch.clone() };
        let mut after = Logs::default();
        for (topic, partitions) in switch.moved_topics(&before) {
            let is_kept = self.holds(&before, &switch, &topic) && after.share(&self.after, &topic);
            let ends = self.switch.polled.row(&topic);
            if !is_kept && (ends.is_empty() || ends == switch.polled.row(&topic)) {
                let logs = switch.topic(&before, &topic, partitions);
                if logs == latest.topic(&before, &topic, partitions) {
                    after.set(topic, logs);
                }
            }
        }
        after.texts().for_each(drop);
        Self { switch, before, after }
    }

    /// The logs of the idle topics after the switch.
    pub fn logs(&self) -> &Logs {
        &self.after
    }

    /// The result of [`Logs::switched`], and how many of its topics were prepared.
    pub fn switched(&self, before: &Logs, by: &ChainSwitch) -> (Logs, usize) {
        let (mut after, mut taken) = (before.clone(), 0);
        for (topic, partitions) in by.moved_topics(before) {
            if self.after.of(&topic).is_some() && self.holds(before, by, &topic) {
                taken += usize::from(after.share(&self.after, &topic));
                continue;
            }
            let logs = by.topic(before, &topic, partitions);
            if before.of(&topic) != Some(&logs) {
                after.set(topic, logs);
            }
        }
        (after, taken)
    }

    fn holds(&self, before: &Logs, switch: &ChainSwitch, topic: &str) -> bool {
        inputs(&self.switch, topic) == inputs(switch, topic) && self.before.agrees(before, topic)
    }
}

/// All that a switch knows of a topic, except the time. It names every field, so a new one cannot be forgotten.
fn inputs<'a>(switch: &'a ChainSwitch, topic: &str) -> impl PartialEq + use<'a> {
    let ChainSwitch {
        generation: _,
        seconds: _,
        from,
        to,
        topics,
        likely,
        exact,
        fenced,
        polled,
        ceilings,
        live,
        in_doubt,
        is_replicated,
        copied,
        in_sync,
        unprotected,
        is_in_fleet,
        tables,
        maybe_tables,
        table_ends,
        settled,
        has_overdue_copies,
        undecided,
        replayed,
    } = switch;
    let row = |offsets: &'a LogOffsets| offsets.row(topic);
    let live = live.iter().map(|(cluster, Holding { starts, ends, deleted, returned })| {
        let returned = returned.as_ref().map(|Back { passed, kept }| [passed, kept].map(row));
        (cluster, [starts, ends].map(row), deleted.contains(topic), returned)
    });
    (
        (from, to, in_doubt, in_sync, replayed.get(topic), undecided.get(topic)),
        [*is_replicated, *is_in_fleet, *has_overdue_copies, topics.is_some(), polled.is_empty()],
        topics.as_ref().unwrap_or(likely).get(topic),
        [copied, tables, maybe_tables, unprotected].map(|all| all.contains(topic)),
        [exact, fenced, polled].map(row),
        (!switch.protects(topic)).then(|| row(ceilings)),
        [table_ends.as_ref().filter(|_| tables.contains(topic)), settled.as_ref()].map(|ends| ends.map(row)),
        Vec::from_iter(live),
    )
}

#[cfg(test)]
mod tests {
    use super::{super::ClusterId, *};
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    const FIELDS: usize = 24;
    const LOGS: [&str; 3] = ["0:0:0:", "0:1:0:5;6:0:0:", "0:0:0:|1/1//0:1:0:"];

    /// A failover of one partition. Each choice that is not 0 changes one thing.
    fn case(choices: [u8; FIELDS], time: u32) -> (Logs, ChainSwitch) {
        let is = |at: usize| choices[at] > 0;
        let set = |at| BTreeSet::from_iter(is(at).then(|| "t".into()));
        let offsets = |at: usize, usual: i64| {
            let mut offsets = LogOffsets::default();
            offsets.set(&"t".into(), 0, [usual, -1, 3][usize::from(choices[at])]);
            offsets
        };
        let mut logs = Logs::default();
        logs.set("t".into(), [LOGS[usize::from(choices[0])].parse().expect("a log")].into());
        let returned = is(1).then(|| Back { passed: offsets(2, 2), kept: offsets(3, 5) });
        let holding = Holding { starts: offsets(4, 0), ends: offsets(5, 7), deleted: set(6), returned };
        let switch = ChainSwitch {
            replayed: Default::default(),
            undecided: Default::default(),
            generation: time.into(),
            seconds: time,
            from: ClusterId(0),
            to: ClusterId(u16::from(!is(7))),
            topics: (choices[8] != 1).then(|| [("t".into(), 1 + usize::from(choices[8]))].into()),
            likely: [("t".into(), 1 + usize::from(choices[9]))].into(),
            exact: offsets(10, -1),
            fenced: offsets(23, -1),
            polled: offsets(11, 9),
            ceilings: offsets(22, 9),
            live: [(ClusterId(1), holding)].into(),
            in_doubt: is(12).then_some(ClusterId(2)).into_iter().collect(),
            is_replicated: is(13),
            copied: set(14),
            in_sync: is(15).then(Default::default),
            unprotected: Default::default(),
            is_in_fleet: is(16),
            tables: set(17),
            maybe_tables: set(18),
            table_ends: is(19).then(|| offsets(19, 0)),
            settled: is(20).then(|| offsets(20, 0)),
            has_overdue_copies: is(21),
        };
        (logs, switch)
    }

    fn prepared(rounds: &[[u8; FIELDS]]) -> Prepared {
        let cases = rounds.iter().zip(1..).map(|(choices, time)| case(*choices, time));
        cases.fold(Prepared::default(), |last, (logs, switch)| last.renewed(logs, switch))
    }

    #[test]
    fn a_topic_is_prepared_while_it_is_idle() {
        let (idle, mut written) = ([0; FIELDS], [0; FIELDS]);
        written[11] = 2;
        let (logs, switch) = case(idle, 900);
        let taken = |rounds: &[_]| prepared(rounds).switched(&logs, &switch).1;
        assert_eq!([taken(&[idle]), taken(&[idle; 2]), taken(&[written, idle, idle])], [1; 3]);
        assert_eq!([taken(&[written, idle]), taken(&[written; 2])], [0, 0]);
    }

    proptest! {
        #[test]
        fn whatever_has_changed_since_the_logs_are_those_of_an_unprepared_switch(
            expected in prop::array::uniform24(prop_oneof![3 => Just(0_u8), 1 => 1..3_u8]),
        ) {
            let prepared = prepared(&[expected; 2]);
            for (at, choice) in (0..FIELDS).flat_map(|at| [0, 1, 2].map(|choice| (at, choice))) {
                let mut real = expected;
                real[at] = choice;
                let (logs, switch) = case(real, 900);
                for of in [&prepared, &prepared.renewed(logs.clone(), switch.clone())] {
                    prop_assert_eq!(of.switched(&logs, &switch).0, logs.switched(&switch), "{:?}", real);
                }
            }
        }
    }
}
