//! What the parts share: a broker, the programs of the libraries, and the way to start a Pointsman.

use super::{DEADLINE, LIBRARIES, Options, PARTITIONS, events::Records};
use crate::{
    build,
    clients::{ClientKind, Driver, DriverSpec, Mode, Program, install},
    drill::trial::Trial,
    judge::promises,
    kafka::{Cluster, ClusterSpec, Kafka},
    pointsman::{Place, Pointsman},
    process,
};
use serde_json::Value;
use std::{collections::BTreeMap, path::PathBuf, process::Command, sync::OnceLock};

/// Records per second with which a topic is filled.
const FILL_RATE: u32 = 2_000;

pub(super) struct Stage {
    pub(super) options: Options,
    pub(super) binary: PathBuf,
    pub(super) kafka: Kafka,
    /// One broker.
    pub(super) cluster: Cluster,
    /// The topic that limited consumers read, once it is filled.
    pub(super) backlog: OnceLock<Result<Trial, String>>,
    programs: BTreeMap<ClientKind, Program>,
}

/// A single instance. Dropping it ends it.
pub(super) struct Proxy {
    pub(super) place: Place,
    pub(super) pointsman: Pointsman,
}

impl Stage {
    /// Builds and installs everything first, so that this disturbs no measurement.
    pub(super) fn start(options: &Options) -> Result<Self, String> {
        let binary = options.binary.clone().map_or_else(build::pointsman, Ok)?;
        let mut programs = BTreeMap::new();
        for kind in LIBRARIES.iter().chain(options.clients.iter().flatten()) {
            programs.insert(*kind, install(*kind)?);
        }
        let kafka = Kafka::install()?;
        let cluster = Cluster::start(&kafka, ClusterSpec::new("traffic", 1))?;
        Ok(Self { options: options.clone(), binary, kafka, cluster, backlog: OnceLock::new(), programs })
    }

    pub(super) fn create_topic(&self, name: &str) -> Result<(), String> {
        self.cluster.create_topic(name, PARTITIONS as usize, 1, &[])?;
        self.cluster.wait_in_sync(name, DEADLINE)
    }

    pub(super) fn driver(&self, kind: ClientKind, spec: &DriverSpec) -> Result<Driver, String> {
        Driver::start(self.programs.get(&kind).ok_or("the library is not installed")?, spec)
    }

    /// Writes at least so many records, and returns a trial with their producer. The Java client puts a record of more than 8 kB into a batch of its own.
    pub(super) fn fill(&self, spec: DriverSpec, records: usize) -> Result<Trial, String> {
        let (mut trial, name) = (trial(), spec.client.clone());
        let writer =
            self.driver(ClientKind::Java, &DriverSpec { rate: FILL_RATE, flush_ms: 60_000, ..spec })?;
        Records::All.wait_for(&writer, records)?;
        trial.add_producer(&name, true, &writer.finish(DEADLINE));
        Ok(trial)
    }

    /// `keys`: those of its virtual cluster, separated by commas.
    pub(super) fn proxy(&self, cluster: &Cluster, keys: &str) -> Result<Proxy, String> {
        let place = Place::free(&self.binary, 1)?;
        let text = config(cluster, (&place.bootstrap(), place.admin_port), "none", keys);
        Ok(Proxy { pointsman: Pointsman::start_with(&place, &text, "log")?, place })
    }
}

impl Proxy {
    /// What `pointsman` prints with these words.
    pub(super) fn command(&self, words: &str) -> Result<String, String> {
        let line = format!("{words} --admin 127.0.0.1:{}", self.place.admin_port);
        process::run(words, Command::new(&self.place.binary).args(line.split(' ')))
    }

    /// A list in what a command prints with `--json`.
    pub(super) fn list(&self, words: &str, name: &str) -> Result<Vec<Value>, String> {
        let answer = self.command(&format!("{words} --json"))?;
        let answer: Value = serde_json::from_str(&answer).map_err(|e| format!("{words}: {e}"))?;
        answer[name].as_array().cloned().ok_or_else(|| format!("{words}: no {name} in {answer}"))
    }

    /// A measure of the usage that these options of `pointsman usage` select.
    pub(super) fn used(&self, measure: &str, filter: &str) -> Result<u64, String> {
        let rows = self.list(&format!("usage {filter}"), "rows")?;
        Ok(rows.iter().filter_map(|row| row[measure].as_u64()).sum())
    }
}

/// The configuration of an instance with this address and admin port.
pub(super) fn config(cluster: &Cluster, (listen, admin): (&str, u16), state: &str, keys: &str) -> String {
    format!(
        "admin: {{ listen: 127.0.0.1:{admin} }}\nstate: {state}\n\
         clusters: {{ only: {{ bootstrap_servers: [{}], health: {{ probe: kafka, timeout: 20s }} }} }}\n\
         virtual_clusters: {{ main: {{ listen: '{listen}', chain: [only], {keys} }} }}\n",
        cluster.bootstrap().replace(',', ", "),
    )
}

/// A topic behind a Pointsman with the default `positions`.
pub(super) fn trial() -> Trial {
    Trial::new(promises::Mode::SwitchPoint)
}

/// A driver for a topic of [`Stage::create_topic`].
pub(super) fn spec(mode: Mode, client: &str, bootstrap: &str, topic: &str) -> DriverSpec {
    DriverSpec { partitions: PARTITIONS, ..DriverSpec::new(mode, client, bootstrap, topic) }
}

pub(super) fn settings(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}
