//! The usage of an instance in etcd, where the fleet finds it when the instance is gone (docs/decisions/0040-shared-changes.md).
//!
//! Each row names its *source*: the usage directory that has it too, or else the process. A query takes a row from etcd only if no running
//! instance has answered for that source. An hour that is too large loses its minutes, and then its smallest names, but no counts.

use super::journal::{Journal, MINUTE_MS};
use crate::{
    clock::Clock,
    packed::{pack, unpack},
    state::hours::{HourKey, Hours},
    tasks::spawn_blocking,
};
use pointsman_core::{
    config::{EtcdConfig, traffic::UsageConfig},
    limits::{ARCHIVE_INTERVAL, ARCHIVED_HOUR, ARCHIVED_ROWS, ETCD_OPERATIONS, ETCD_TIMEOUT},
    traffic::usage::{Counts, DIMENSIONS, OTHER, Row, add, generalise},
};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    mem::take,
    ops::Range,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};
use tokio::time::{sleep, timeout};
use tokio_util::task::TaskTracker;
use uuid::Uuid;

/// Hours that wait in memory while etcd is lost.
const UNSTORED: usize = 24;

#[derive(Debug)]
pub(crate) struct Archive {
    store: Hours,
    instance: Arc<str>,
    process: String,
    memory: Mutex<Memory>,
}

#[derive(Debug, Default)]
struct Memory {
    hours: BTreeMap<u64, Hour>,
    /// By virtual cluster: the source of its directory, and its `usage.keep` in hours.
    recorded: BTreeMap<String, (Option<String>, u64)>,
}

#[derive(Debug, Default)]
struct Hour {
    rows: BTreeMap<RowKey, Counts>,
    /// Minutes that share a row; 0 is 1.
    step: u64,
    is_stored: bool,
}

/// Source, virtual cluster, dimensions and minute.
pub(crate) type RowKey = (String, String, [String; DIMENSIONS.len()], u64);

/// What the running instances have answered for.
#[derive(Default)]
pub(crate) struct Covered {
    pub(crate) sources: BTreeSet<String>,
    /// Those that have not named their sources.
    pub(crate) instances: BTreeSet<Arc<str>>,
}

impl Archive {
    pub(crate) fn new(etcd: &EtcdConfig, instance: Arc<str>) -> Self {
        Self {
            store: Hours::new(etcd),
            instance,
            process: Uuid::new_v4().simple().to_string(),
            memory: Mutex::default(),
        }
    }

    /// Notes where a virtual cluster records its usage. It reads a file, so it blocks.
    pub(super) fn configure(&self, virtual_cluster: &str, usage: Option<&UsageConfig>) {
        let Some(usage) = usage else { return drop(self.memory().recorded.remove(virtual_cluster)) };
        let source = usage
            .directory
            .as_ref()
            .and_then(|directory| Journal::new(directory, virtual_cluster).source().ok());
        self.memory().recorded.insert(virtual_cluster.into(), (source, usage.keep.as_secs() / 3_600));
    }

    /// The sources for which this instance answers.
    pub(crate) fn sources(&self) -> Vec<String> {
        self.memory()
            .recorded
            .values()
            .filter_map(|(source, _)| source.clone())
            .chain([self.process.clone()])
            .collect()
    }

    pub(super) fn add(&self, virtual_cluster: &str, rows: &[Row]) {
        let mut memory = self.memory();
        let source =
            memory.recorded.get(virtual_cluster).and_then(|(source, _)| source.clone()).unwrap_or_default();
        for row in rows {
            let hour = memory.hours.entry(row.minute / 60).or_default();
            hour.add(
                (source.clone(), virtual_cluster.into(), row.key.names().map(Into::into), row.minute),
                &row.counts,
            );
            while hour.rows.len() > ARCHIVED_ROWS && hour.shrink() {}
        }
        while memory.hours.len() > UNSTORED {
            memory.hours.pop_first();
        }
    }

    /// Stores what is new, until the recorders have ended.
    pub(super) async fn run(self: Arc<Self>, recorders: TaskTracker) {
        let rounds = async {
            let mut pruned = 0;
            loop {
                sleep(ARCHIVE_INTERVAL).await;
                self.store_hours(false).await;
                let (now, keep) =
                    (Clock::unix_ms() / MINUTE_MS / 60, self.memory().recorded.values().map(|of| of.1).max());
                if let Some(keep) = keep.filter(|_| pruned != now)
                    && self.store.prune(now.saturating_sub(keep)).await.is_ok()
                {
                    pruned = now;
                }
                // The hour before may still get rows, and a write replaces all of it.
                self.memory().hours.retain(|number, hour| !hour.is_stored || number + 1 >= now);
            }
        };
        tokio::select! {
            () = rounds => {}
            () = recorders.wait() => {}
        }
        drop(timeout(2 * ETCD_TIMEOUT, self.store_hours(true)).await);
    }

    /// `all`: also those whose write may have been cancelled.
    async fn store_hours(self: &Arc<Self>, all: bool) {
        let due: Vec<u64> = self
            .memory()
            .hours
            .iter()
            .filter(|(_, hour)| all || !hour.is_stored)
            .map(|(number, _)| *number)
            .collect();
        for hour in due {
            let archive = self.clone();
            let Ok(Some(text)) = spawn_blocking(move || archive.memory().hours.get_mut(&hour)?.text()).await
            else {
                continue;
            };
            let key = HourKey { hour, instance: self.instance.to_string(), process: self.process.clone() };
            if let Err(why) = self.store.store(&key, &text).await {
                self.memory().hours.entry(hour).and_modify(|hour| hour.is_stored = false);
                return tracing::warn!(
                    "usage is not stored for the fleet, and is missing while this instance is stopped: {why}"
                );
            }
        }
    }

    /// Visits the rows that no running instance has, each with its instance. Returns the number of damaged hours.
    pub(crate) async fn read(
        &self,
        minutes: &Range<u64>,
        covered: &Covered,
        mut visit: impl FnMut(&str, &RowKey, &Counts),
    ) -> Result<u64, String> {
        let (mut keys, mut damaged) = (self.store.list().await?, 0);
        keys.retain(|key| (minutes.start / 60..minutes.end.div_ceil(60)).contains(&key.hour));
        keys.retain(|key| {
            !covered.sources.contains(&key.process) && !covered.instances.contains(&*key.instance)
        });
        for keys in keys.chunks(ETCD_OPERATIONS) {
            for (key, text) in keys.iter().zip(self.store.read(keys).await?) {
                let rows = text.map_or(Some(Vec::new()), |text| unpack::<Vec<(RowKey, Counts)>>(&text));
                damaged += u64::from(rows.is_none());
                for (row, counts) in
                    rows.iter().flatten().filter(|(row, _)| !covered.sources.contains(&row.0))
                {
                    visit(&key.instance, row, counts);
                }
            }
        }
        Ok(damaged)
    }

    fn memory(&self) -> MutexGuard<'_, Memory> {
        self.memory.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Hour {
    fn add(&mut self, mut key: RowKey, counts: &Counts) {
        key.3 -= key.3 % self.step.max(1);
        add(self.rows.entry(key).or_default(), counts);
        self.is_stored = false;
    }

    /// The text to store now.
    fn text(&mut self) -> Option<String> {
        loop {
            let text = pack(&Vec::from_iter(&self.rows)).ok()?;
            if text.len() <= ARCHIVED_HOUR || !self.shrink() {
                self.is_stored = true;
                return Some(text);
            }
        }
    }

    /// Merges rows. Returns false if that is no longer possible.
    fn shrink(&mut self) -> bool {
        let before = self.rows.len();
        if self.step < 60 {
            self.step = if self.step < 10 { 10 } else { 60 };
            take(&mut self.rows).into_iter().for_each(|(key, counts)| self.add(key, &counts));
            return true;
        }
        // Principals go last, because bills are made by them.
        for keeps_principals in [true, false] {
            let mut rows = Vec::from_iter(take(&mut self.rows));
            rows.sort_by_key(|(_, counts)| Reverse(counts[0].saturating_add(counts[1])));
            for (rank, (mut key, counts)) in rows.into_iter().enumerate() {
                if rank >= before / 2 {
                    generalise(&mut key.2);
                    if !keeps_principals {
                        key.2[0] = OTHER.into();
                    }
                }
                self.add(key, &counts);
            }
            if self.rows.len() < before - before / 8 {
                break;
            }
        }
        self.rows.len() < before
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_hour_keeps_its_sums_and_its_largest_rows() {
        let mut hour = Hour::default();
        for number in 1..=3_000_u64 {
            let client = Uuid::new_v5(&Uuid::NAMESPACE_OID, &number.to_be_bytes()).to_string();
            let names = ["User:a", &client, "", "orders", "primary", "", ""].map(Into::into);
            hour.add((String::new(), "main".into(), names, number % 60), &[number, 0, 1, 0, 0, 0]);
        }

        let text = hour.text().unwrap();

        let rows: Vec<(RowKey, Counts)> = unpack(&text).unwrap();
        assert!(text.len() <= ARCHIVED_HOUR && rows.iter().all(|(key, _)| key.2[0] == "User:a"));
        assert_eq!(rows.iter().map(|(_, counts)| counts[2]).sum::<u64>(), 3_000);
        assert!(rows.iter().any(|(key, counts)| counts[0] == 3_000 && key.2[1] != OTHER));
    }
}
