//! Where groups began in partitions that they have not committed (`positions: one_log`, and in a mesh).
//!
//! OffsetFetch names the group, and does not show its `auto.offset.reset`. The ListOffsets that follows shows where the client begins, and
//! does not name the group. The client id links the two: a group began at the lowest offset that its client id got after it had learned that
//! there is no commit. Clients that share an id can lower that offset, which repeats records.
//!
//! A beginning never rises, because a later OffsetFetch may be a tool's. After a topic was created again, its groups begin at 0.

use super::{Groups, LOG, Table, uncommitted::Pair};
use crate::{Now, fleet::facts::Fact, limits};

/// Client id, topic and partition.
pub(super) type Key = (Box<str>, Box<str>, i32);

/// A client id that looks for its first offset in a partition.
#[derive(Debug, Default)]
pub(super) struct Start {
    /// The groups of which it has found no commit, and when.
    groups: Vec<(Box<str>, Now)>,
    /// The name of the log, and the lowest offset that ListOffsets has returned to it.
    lowest: Option<(String, i64)>,
}

impl Start {
    pub(super) fn has_groups(&self) -> bool {
        !self.groups.is_empty()
    }

    fn heap(&self, (client, topic, _): &Key) -> usize {
        let groups = self.groups.iter().map(|(group, _)| size_of::<(Box<str>, Now)>() + group.len());
        client.len() + topic.len() + groups.sum::<usize>()
    }
}

impl Groups {
    /// OffsetFetch has returned no offset of a running group to this client id.
    pub(crate) fn found_no_commit(&self, client: &str, pair: Pair<'_>) {
        let mut table = self.table();
        table.add_start(client, pair);
        if let Some(journal) = &table.journal {
            let (group, topic, partition) = pair;
            journal.note(Fact::NoCommit((group.into(), topic.into(), partition), client.into()));
        }
    }

    /// Whether answers to ListOffsets matter now.
    pub(crate) fn awaits_beginnings(&self) -> bool {
        let table = self.table();
        table.journal.is_some() || !table.starts.is_empty()
    }

    /// ListOffsets has returned this number to a client id. `cluster`: the only one on which the number has its meaning.
    pub(crate) fn listed(
        &self,
        client: &str,
        (topic, partition): (&str, i32),
        (incarnation, cluster): (u32, Option<&str>),
        number: i64,
    ) {
        let mut table = self.table();
        let key: Key = (client.into(), topic.into(), partition);
        // In a fleet another instance may have answered the OffsetFetch, and its fact can arrive later.
        if table.journal.is_some() && table.starts.peek(&key).is_none() {
            let start = Start::default();
            let heap = start.heap(&key);
            table.starts.insert(key.clone(), start, heap);
        }
        let Some(start) = table.starts.peek_mut(&key) else { return };
        let log = log_name(incarnation) + &cluster.map(|name| format!("@{name}")).unwrap_or_default();
        let before = start.lowest.take().filter(|(of, _)| *of == log);
        start.lowest = Some((log.clone(), before.map_or(number, |(_, lowest)| lowest.min(number))));
        for (group, _) in start.groups.clone() {
            table.begin((&*group, topic, partition), &log, number);
        }
    }

    /// The number at which a group began; `None`: it is not known, or the group has committed the partition.
    pub(crate) fn beginning(&self, pair: Pair<'_>, incarnation: u32) -> Option<i64> {
        self.beginning_on(pair, incarnation, |_| false)
    }

    /// The same, with the offsets of those clusters that `counts` accepts.
    pub(crate) fn beginning_on(
        &self,
        pair: Pair<'_>,
        incarnation: u32,
        counts: impl Fn(&str) -> bool,
    ) -> Option<i64> {
        let number = self.table().beginning(pair, incarnation, counts)?;
        (!self.has_committed(pair)).then_some(number)
    }

    /// Members that joined before this generation of the logs have to rejoin.
    pub(crate) fn note_generation(&self, generation: u64) {
        let mut table = self.table();
        if table.generation.is_none_or(|(known, _)| known < generation) {
            table.generation = Some((generation, table.now));
        }
    }

    /// Whether members may still be rejoining because the logs have changed. A start counts, because it may follow a crash during a switch.
    pub(crate) fn has_new_generation(&self) -> bool {
        let table = self.table();
        table.generation.is_some_and(|(_, since)| table.now <= since + limits::ARRIVAL)
    }
}

impl Table {
    fn beginning(
        &self,
        (group, topic, partition): Pair<'_>,
        incarnation: u32,
        counts: impl Fn(&str) -> bool,
    ) -> Option<i64> {
        let (index, present) = (usize::try_from(partition).ok()?, log_name(incarnation));
        let clusters = self.groups.peek(group)?.topics.get(topic)?;
        let numbers = clusters.iter().filter(|on| !on.is_cluster()).filter_map(|on| {
            let spot = on.spots.get(index).filter(|spot| spot.offset >= 0)?;
            let log = match on.cluster.split_once('@') {
                Some((log, cluster)) => counts(cluster).then_some(log)?,
                None => &*on.cluster,
            };
            // A number of a former topic could be behind unread records.
            Some(if log == present { spot.offset } else { 0 })
        });
        numbers.min()
    }

    /// Applies a [`Fact::NoCommit`].
    pub(super) fn learn_no_commit(&mut self, client: &str, pair: Pair<'_>) {
        if let Some((log, number)) = self.add_start(client, pair) {
            self.begin(pair, &log, number);
        }
    }

    /// Returns the lowest offset that the client id has got so far, as in [`Start`].
    fn add_start(&mut self, client: &str, (group, topic, partition): Pair<'_>) -> Option<(String, i64)> {
        let (key, now): (Key, _) = ((client.into(), topic.into(), partition), self.now);
        let mut start = self.starts.get(&key).map(std::mem::take).unwrap_or_default();
        start.groups.retain(|(other, at)| **other != *group && *at + limits::STARTING_CLIENTS.unused > now);
        start.groups.push((group.into(), now));
        let (heap, lowest) = (start.heap(&key), start.lowest.clone());
        self.starts.insert(key, start, heap);
        lowest
    }
}

fn log_name(incarnation: u32) -> String {
    format!("{LOG}{incarnation}")
}

#[cfg(test)]
mod tests {
    use super::{
        super::{LogOffsets, Place, SwitchPoint},
        *,
    };
    use crate::fleet::facts::Journal;
    use std::sync::Arc;

    const PAIR: Pair<'static> = ("g", "t", 0);

    fn begun_at(number: i64) -> Groups {
        let groups = Groups::default();
        groups.found_no_commit("app", PAIR);
        groups.listed("app", ("t", 0), (0, None), number);
        groups
    }

    #[test]
    fn a_beginning_survives_a_restart_and_is_no_position_on_a_cluster() {
        let text = serde_json::to_string(&begun_at(40).saved()).expect("texts by name");
        let groups = Groups::restore(&serde_json::from_str(&text).expect("as written"));
        let ends = LogOffsets::default();
        groups.keep(&SwitchPoint { generation: 3, cluster: "b".into(), epoch_base: 9, ends });
        assert_eq!(groups.beginning(PAIR, 0), Some(40));
        assert_eq!(groups.place("g", "t", 0, "b", 3), Place::New);

        groups.saw("g", "t", 0, &"b".into(), 3, 7);
        let mut clusters = Vec::new();
        groups.visit(|_| true, |_, _, positions| clusters.extend(positions.into_iter().map(|p| p.cluster)));
        assert_eq!((groups.beginning(PAIR, 0), clusters), (None, vec![Arc::<str>::from("b")]));
    }

    #[test]
    fn an_offset_of_one_cluster_is_a_beginning_only_there() {
        let groups = Groups::default();
        groups.found_no_commit("app", PAIR);
        groups.listed("app", ("t", 0), (0, Some("a")), 40);
        let on = |name: &str| groups.beginning_on(PAIR, 0, |cluster| cluster == name);
        assert_eq!((on("a"), on("b"), groups.beginning(PAIR, 0)), (Some(40), None, None));
    }

    #[test]
    fn a_lower_beginning_is_stored_again() {
        let groups = begun_at(40);
        let stored = groups.sightings();
        groups.listed("app", ("t", 0), (0, None), 5);
        assert_eq!((groups.beginning(PAIR, 0), groups.sightings()), (Some(5), stored + 1));
    }

    #[test]
    fn a_state_takes_the_lowest_beginnings_of_another_and_nothing_else() {
        let other = begun_at(40);
        other.saw("h", "t", 0, &"a".into(), 1, 7);
        for (own, lowest) in [(Groups::default(), 40), (begun_at(90), 40), (begun_at(5), 5)] {
            let both = Groups::restore(&own.saved().with_beginnings_of(&other.saved()));
            assert_eq!((both.beginning(PAIR, 0), both.knows("h")), (Some(lowest), false));
        }
    }

    #[test]
    fn both_requests_may_reach_different_instances_in_either_order() {
        for is_late in [false, true] {
            let [(one, of_one), (other, of_other)] = [(); 2].map(|()| {
                let (groups, journal) = (Groups::default(), Arc::<Journal>::default());
                groups.share(journal.clone());
                (groups, journal)
            });
            let send = |from: &Journal, to: &Groups| from.take(&mut 10_000).iter().for_each(|f| to.learn(f));
            one.found_no_commit("app", PAIR);
            if !is_late {
                send(&of_one, &other);
            }
            other.listed("app", ("t", 0), (0, None), 40);
            send(&of_one, &other);
            send(&of_other, &one);
            assert_eq!((one.beginning(PAIR, 0), other.beginning(PAIR, 0)), (Some(40), Some(40)));
        }
    }

    #[test]
    fn a_full_table_keeps_the_first_commit_of_a_new_group() {
        let (groups, long) = (Groups::default(), "g".repeat(30_000));
        for number in 0..1_500 {
            let name = format!("{long}{number}");
            groups.saw(&name, "t", 0, &"a".into(), 1, 7);
            assert!(groups.has_committed((&*name, "t", 0)), "group {number}");
        }
        assert!(groups.usages()[0].evicted.value() > 0);
    }

    #[test]
    fn groups_without_commits_push_out_no_commits() {
        let groups = Groups::default();
        groups.saw("committed", "t", 0, &"a".into(), 1, 7);
        groups.set_time(Now::from_secs(5));
        for number in 0..40 {
            groups.began((&*format!("g{number}"), "t", 49_999), &log_name(0), 0);
        }
        assert!(groups.usages()[0].evicted.value() > 0);
        assert!(Groups::restore(&groups.saved()).has_committed(("committed", "t", 0)));
    }
}
