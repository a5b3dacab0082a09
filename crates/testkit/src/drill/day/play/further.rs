//! The applications of `--applications`: those that store offsets, share a queue or keep their identity.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::json;

use super::super::journal::poll;
use super::super::options::Further;
use super::super::records;
use super::{Java, Librdkafka, ORDERS, Play, Role, orders};
use crate::clients::connect::{Worker, create_internal_topics};
use crate::clients::{self, DriverSpec, Mode};
use crate::process::java_files;

/// The group of the worker, its connector, and the topic that this writes.
const SOURCE: &str = "counter";
/// A task that is stopping has fewer in flight: the source counts 50 in a second.
const FRESH_RECORDS: usize = 150;
/// Each query of Spark with its `maxOffsetsPerTrigger`.
const QUERIES: [(&str, Option<&str>); 2] = [("spark", None), ("spark-limited", Some("1000"))];
/// From the beginning of a failover until each query has a record from after it.
const QUERY_RESUMES: Duration = Duration::from_secs(30);

impl Play<'_> {
    fn has(&self, further: Further) -> bool {
        self.options.further.contains(&further)
    }

    /// Before Pointsman starts.
    pub(super) fn prepare_further(&mut self) -> Result<(), String> {
        if !self.has(Further::Connect) {
            return Ok(());
        }
        let clusters = if self.setup.is_replicated { 1 } else { self.stage.chains[0].len() };
        for at in 0..clusters {
            create_internal_topics(&self.stage.chains[0][at], SOURCE)?;
            self.change_directly((0, at), "create", SOURCE)?;
        }
        Ok(())
    }

    /// One after another, because each needs all cores to start.
    pub(super) fn start_further(&mut self) -> Result<(), String> {
        for &library in self.options.libraries.iter().filter(|library| matches!(library, Java | Librdkafka)) {
            if self.has(Further::Static) {
                self.start(library, &orders(library), &[Role::Static, Role::Static848])?;
            }
        }
        if self.has(Further::Share) {
            self.start(Java, ORDERS, &[Role::Share])?;
        }
        for (name, limit) in QUERIES {
            if self.has(Further::Spark) {
                self.start_query(name, limit)?;
                self.applications.wait_started()?;
            }
        }
        if self.has(Further::Connect) { self.start_source() } else { Ok(()) }
    }

    fn start_query(&mut self, name: &str, limit: Option<&str>) -> Result<(), String> {
        let mut spec = self.spec(Java, Mode::Consume, ORDERS);
        (spec.client, spec.group) = (format!("{ORDERS}.{name}"), String::new());
        let directory = self.journal.dir.join(name).display().to_string();
        spec.settings.extend([("directory".to_owned(), directory), ("java.option".to_owned(), java_files())]);
        spec.settings.extend(limit.map(|limit| ("maxOffsetsPerTrigger".to_owned(), limit.to_owned())));
        self.applications.start_program(&clients::spark()?, spec)
    }

    fn start_source(&mut self) -> Result<(), String> {
        let stage = &self.stage;
        let mut worker = Worker::start(&stage.kafka, &stage.bootstrap(), &self.journal.dir, SOURCE, false)?;
        worker.add(SOURCE, &json!({ "connector.class": "Counter", "tasks.max": "1", "topic": SOURCE }))?;
        self.source = Some(worker);
        let spec = self.spec(Java, Mode::Consume, SOURCE);
        self.applications
            .jvm
            .send("consume", &DriverSpec { client: SOURCE.into(), group: String::new(), ..spec })?;
        self.wait_counted(0)
    }

    /// After each event. A task begins by reading the offsets of all sources to their ends.
    pub(super) fn restart_source(&self) -> Result<(), String> {
        let Some(worker) = &self.source else { return Ok(()) };
        poll(self.options.patience, || worker.restart_task(SOURCE))?;
        self.wait_counted(self.counted().len())
    }

    fn wait_counted(&self, before: usize) -> Result<(), String> {
        poll(self.options.patience, || {
            self.source.iter().try_for_each(|worker| worker.check_task(SOURCE))?;
            let has_fresh = self.counted().len() >= before + FRESH_RECORDS;
            has_fresh.then_some(()).ok_or_else(|| "the task of Connect writes nothing".to_owned())
        })
    }

    /// The numbers that the reader of the source's topic has got.
    fn counted(&self) -> Vec<usize> {
        let reads = records::reads(&self.applications.jvm.events(SOURCE), self.journal.clock);
        reads.iter().filter_map(|read| read.id.rsplit_once('-')?.1.parse().ok()).collect()
    }

    /// A source may repeat numbers, and skips none.
    pub(super) fn finish_source(&mut self) -> Result<(), String> {
        let Some(worker) = self.source.take() else { return Ok(()) };
        worker.check_task(SOURCE).and(worker.stop())?;
        poll(self.options.patience, || {
            let all = BTreeSet::from_iter(self.counted());
            let skipped = (0..).zip(all).find(|(expected, number)| expected != number);
            skipped.map_or(Ok(()), |(number, _)| Err(format!("the source of Connect has skipped {number}")))
        })
    }

    /// `lost`: when the active cluster was killed.
    pub(super) fn await_queries(&self, lost: Duration) -> Result<(), String> {
        for (name, _) in QUERIES.into_iter().filter(|_| self.has(Further::Spark)) {
            let (reader, left) =
                (format!("{ORDERS}.{name}"), (lost + QUERY_RESUMES).saturating_sub(self.journal.clock.now()));
            let read = poll(left, || {
                let read = self.applications.first_read_since(&reader, lost);
                read.ok_or_else(|| format!("{reader} has no new record {QUERY_RESUMES:?} after the failover"))
            })?;
            self.journal.note(&format!("{reader} has a new record after {:.1?}", read - lost));
        }
        Ok(())
    }
}
