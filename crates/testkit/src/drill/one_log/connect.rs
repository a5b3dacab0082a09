//! The part `connect`: two distributed workers, one exactly-once and one plain, each with a source and a sink.
//!
//! Exactly-once is a setting of a worker, and only for sources. The exactly-once sink stores its offsets with its output.

use std::fs;
use std::path::PathBuf;

use serde_json::json;

use super::stage::{Application, INPUT, LIMIT, RATE, Stage};
use crate::cache;
use crate::clients::Program;
use crate::clients::connect::{Worker, create_internal_topics, plugins};
use crate::drill::outputs;
use crate::drill::traffic::table::Figure;
use crate::drill::trial::{EXACT, Trial};
use crate::kafka::Kafka;
use crate::log::LogRecord;
use crate::process::wait_for;

/// The group of each worker, and whether it is exactly-once.
const WORKERS: [(&str, bool); 2] = [("exactly-once", true), ("plain", false)];

struct Pipeline {
    group: &'static str,
    worker: Worker,
    /// The output of the sink.
    file: PathBuf,
}

/// Workers are among Kafka's own jars, so only the connectors are built.
pub(super) fn install() -> Result<Program, String> {
    let kafka = Kafka::install()?;
    plugins(&kafka).map(|_| Program::Java(kafka))
}

pub(super) fn start(stage: &Stage) -> Result<Vec<Box<dyn Application>>, String> {
    let (kafka, place, mut pipelines) = (&stage.bench.kafka, &stage.bench.place, Vec::new());
    for (group, is_exactly_once) in WORKERS {
        stage.clusters().into_iter().try_for_each(|cluster| create_internal_topics(cluster, group))?;
        stage.create_topic(&source(group), 1, &[])?;
        let worker = Worker::start(kafka, &place.bootstrap(), &place.dir, group, is_exactly_once)?;
        pipelines.push((
            Pipeline { group, worker, file: place.dir.join(format!("{group}.sink")) },
            is_exactly_once,
        ));
    }
    let mut started: Vec<Box<dyn Application>> = Vec::new();
    for (mut pipeline, is_exactly_once) in pipelines {
        pipeline
            .add_connectors(is_exactly_once)
            .map_err(|why| format!("{why}\n{}", pipeline.worker.log_tail(5)))?;
        started.push(Box::new(pipeline));
    }
    Ok(started)
}

/// The name of the source, and of its topic.
fn source(group: &str) -> String {
    format!("{group}-source")
}

fn sink(group: &str) -> String {
    format!("{group}-sink")
}

impl Pipeline {
    fn add_connectors(&mut self, is_exactly_once: bool) -> Result<(), String> {
        cache::write(&self.file, "")?;
        let (source, sink) = (source(self.group), sink(self.group));
        self.worker
            .add(&source, &json!({ "connector.class": "Counter", "tasks.max": "1", "topic": source }))?;
        let settings = json!({
            "connector.class": "Collector", "tasks.max": "1", "topics": INPUT,
            "file": self.file, "own.offsets": is_exactly_once.to_string(),
        });
        self.worker.add(&sink, &settings)?;
        wait_for(LIMIT, || self.stopped_tasks().pop().map_or(Ok(()), Err))
    }

    /// A task that has failed stays so, because nothing restarts it.
    fn stopped_tasks(&self) -> Vec<String> {
        [source(self.group), sink(self.group)]
            .iter()
            .filter_map(|name| self.worker.check_task(name).err())
            .collect()
    }

    /// The lines `<partition> <offset> <value>` of the sink.
    fn collected(&self) -> Vec<LogRecord> {
        let record = |line: &str| {
            let mut words = line.split(' ');
            let (partition, offset) = (words.next()?.parse().ok()?, words.next()?.parse().ok()?);
            Some(LogRecord { partition, offset, value: words.next()?.to_owned() })
        };
        fs::read_to_string(&self.file).unwrap_or_default().lines().filter_map(record).collect()
    }
}

impl Application for Pipeline {
    fn name(&self) -> &'static str {
        self.group
    }

    fn progress(&self) -> Result<usize, String> {
        Ok(self.collected().len())
    }

    fn finish(self: Box<Self>, stage: &Stage, mut trial: Trial) -> Result<Vec<Figure>, String> {
        let (name, topic, limit) = (self.group, source(self.group), stage.options.observe);
        // A sink that does not catch up is a result, which the verdict names.
        let _ = wait_for(limit, || {
            trial.check_read(&Vec::from_iter(self.collected().iter().map(|record| &*record.value)))
        });
        let wanted = stage.committed(&topic)?.len() + RATE as usize;
        let continued = wait_for(limit, || match stage.committed(&topic)?.len() {
            count if count < wanted && self.stopped_tasks().is_empty() => {
                Err(format!("the source stands at {count} records"))
            }
            _ => Ok(()),
        });
        let stopped: Vec<String> = self.stopped_tasks().into_iter().chain(continued.err()).collect();
        let mut source = trial.clone();
        source.topic.writers.clear();
        let mut figures =
            outputs::of_counter(source, &stage.committed(&topic)?).figures("connect's source", name);
        trial.add_log("the sink", self.collected());
        figures.extend(trial.judge(EXACT).figures("connect's sink", name));
        figures.push(Figure::none_of("connect: tasks that failed or stand still", name, &stopped));
        Ok(figures)
    }
}
