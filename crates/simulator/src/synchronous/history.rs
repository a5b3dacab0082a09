//! What clients were told, and its comparison with the logs at the end.

use super::{LOG, OUTPUT};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// A topic, a partition and an offset.
pub(super) type Place = (String, i32, i64);

#[derive(Clone, Default)]
pub(super) struct History(Arc<Mutex<Told>>);

/// Values are `writer#number`.
#[derive(Default)]
pub(super) struct Told {
    /// Acknowledged and consumed records, each with a word for that.
    pub(super) records: Vec<(&'static str, Place, String)>,
    /// The values of transactions whose commit was not asked for.
    pub(super) uncommitted: BTreeSet<String>,
    /// The values of transactions whose end has failed, and whether their group had their offset afterwards.
    pub(super) in_doubt: Vec<(String, bool)>,
    /// Topics whose creation was acknowledged.
    pub(super) topics: Vec<String>,
    /// The errors that have ended transactions, and whether all their records had been acknowledged.
    pub(super) refusals: Vec<(String, bool)>,
    /// Groups that have got a lower offset than they have committed, with both.
    pub(super) setbacks: Vec<(String, Option<i64>, i64)>,
    /// What clients have noticed themselves.
    pub(super) faults: Vec<String>,
    /// A topic was not in sync at a failover. Its last records have new offsets, and so have those of its transactions.
    pub(super) has_waited: bool,
    /// On a day with a lagging copy: the first cluster is gone.
    pub(super) is_lost: bool,
}

impl Told {
    /// After a wait the uncopied offsets are a gap, and all positions in it lead to the same record.
    fn lost_commits(&self, found: &BTreeMap<Place, String>) -> impl Iterator<Item = String> {
        let place = |offset| (LOG.to_owned(), 0, offset);
        let lost = self.setbacks.iter().filter(move |(_, got, committed)| {
            let is_same = |got| found.range(place(got)..place(*committed)).next().is_none();
            !(self.has_waited && got.is_some_and(is_same))
        });
        lost.map(|(group, got, committed)| {
            format!("{group}: the acknowledged commit {committed} has gone back to {got:?}")
        })
    }
}

impl History {
    pub(super) fn told(&self) -> MutexGuard<'_, Told> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// After a loss. An instance that crashes forgets the producers of which the journal has nothing yet.
    pub(super) fn judge_refusals(&self, must_go_on: bool, has_crashed: bool) {
        let mut told = self.told();
        let refusals = std::mem::take(&mut told.refusals).into_iter();
        told.faults.extend(
            refusals
                .filter(|(_, was_flushed)| must_go_on && (*was_flushed || !has_crashed))
                .map(|(what, _)| what),
        );
    }

    pub(super) fn judge(&self, found: &BTreeMap<Place, String>, has_crashed: bool) -> Vec<String> {
        let told = self.told();
        let parts = |value: &String| found.values().filter(|known| *known == value).count();
        let has_moved = |place: &Place, value| {
            told.has_waited
                && found
                    .range(place.clone()..(place.0.clone(), place.1, i64::MAX))
                    .any(|(_, known)| known == value)
        };
        let lost = told
            .records
            .iter()
            .filter(|(_, place, value)| found.get(place) != Some(value) && !has_moved(place, value));
        let mut faults = Vec::from_iter(
            lost.map(|(how, place, value)| format!("the {how} record {value} is not at {place:?}")),
        );
        let (mut seen, mut last, mut next) = (BTreeSet::new(), BTreeMap::new(), BTreeMap::new());
        for (place @ (topic, index, offset), value) in found {
            let (writer, number) = value.split_once('#').unwrap_or_default();
            let (is_first, number) = (seen.insert((topic, index, value)), number.parse::<i32>().ok());
            let checks = [
                ("is no client's record", number.is_none()),
                (
                    "is half a transaction",
                    topic == OUTPUT && !writer.starts_with("Neighbour") && parts(value) < 2,
                ),
                ("was not committed", told.uncommitted.contains(value)),
                (
                    "is a duplicate",
                    !is_first
                        && (!has_crashed || writer.starts_with("Lasting"))
                        && !writer.starts_with("Plain")
                        && !writer.starts_with("Creator"),
                ),
                ("is out of order", is_first && last.insert((topic, index, writer), number) > Some(number)),
                (
                    "follows a jump",
                    topic == LOG
                        && !told.has_waited
                        && next.insert(index, offset + 1).unwrap_or(0) != *offset,
                ),
            ];
            faults.extend(
                checks
                    .iter()
                    .filter(|(_, is_so)| *is_so)
                    .map(|(what, _)| format!("{value} at {place:?} {what}")),
            );
        }
        for (value, has_offset) in &told.in_doubt {
            match (has_offset, parts(value)) {
                (true, 0 | 1) => faults.push(format!("{value} has its offset without its records")),
                (false, 1..) => {
                    faults.push(format!("{value} has records without its offset"));
                }
                _ => {}
            }
        }
        faults.into_iter().chain(told.lost_commits(found)).chain(told.faults.clone()).collect()
    }
}
