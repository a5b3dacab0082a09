//! One Pointsman with its own user, topic, group and transactional id, which all have one name.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::requests::{Operation, Resource, Server};
use super::summary;
use crate::cache;
use crate::fleet::Instance;
use crate::kafka::{Cluster, Kafka};
use crate::pointsman::Place;
use crate::process::{self, last_lines, wait_for};
use crate::security::{Files, Mechanism, Method, PASSWORD};

pub(super) const METHOD: Method = Method::sasl_ssl(Mechanism::Scram512);
/// A fault must be named so soon.
const GOAL: Duration = Duration::from_secs(30);
const PATIENCE: Duration = Duration::from_secs(90);
const POLL: Duration = Duration::from_millis(300);

/// What all tenants share.
pub(super) struct Ground {
    pub(super) binary: PathBuf,
    pub(super) kafka: Kafka,
    pub(super) files: Files,
    pub(super) clusters: [Cluster; 2],
}

pub(super) struct Tenant {
    pub(super) name: String,
    pub(super) place: Place,
    instance: Option<Instance>,
}

impl Ground {
    pub(super) fn server(&self, cluster: usize) -> Server {
        Server(self.clusters[cluster].address(0))
    }
}

impl Tenant {
    /// What is there before Pointsman: a user on both clusters, its properties, and a topic on the primary.
    pub(super) fn prepare(ground: &Ground, number: usize) -> Result<Self, String> {
        let tenant =
            Self { name: format!("app-{number:02}"), place: Place::free(&ground.binary, 1)?, instance: None };
        let name = tenant.name.as_str();
        let rights = [
            (Resource::Cluster, "kafka-cluster", Operation::Describe),
            (Resource::Topic, name, Operation::All),
            (Resource::Topic, "__pointsman-", Operation::All),
            (Resource::Group, "app-", Operation::Read),
            (Resource::TransactionalId, name, Operation::Write),
        ];
        for cluster in &ground.clusters {
            ground.kafka.admin()?.add_user(&cluster.bootstrap(), name, PASSWORD)?;
            Server(cluster.address(0)).add_acls(name, true, &rights)?;
            tenant.trust(cluster.name(), &ground.files)?;
            let properties = format!(
                "security.protocol=SASL_SSL\r\nssl.truststore.type=PEM\r\nssl.truststore.location={}.pem\r\nsasl.mechanism=SCRAM-SHA-512\r\n\
                 sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \\\r\n  \
                 username=\"{name}\" password=\"{PASSWORD}\";\r\n",
                cluster.name()
            );
            cache::write(&tenant.place.dir.join(format!("{}.properties", cluster.name())), &properties)?;
        }
        ground.clusters[0].create_topic(name, 1, 1, &[])?;
        Ok(tenant)
    }

    /// Makes the CA of these files the trusted one for a cluster.
    pub(super) fn trust(&self, cluster: &str, files: &Files) -> Result<(), String> {
        let to = self.place.dir.join(format!("{cluster}.pem"));
        fs::copy(files.path("ca.pem"), &to).map(drop).map_err(|e| format!("{}: {e}", to.display()))
    }

    /// Runs `init` and `run`, and writes a record before and after.
    pub(super) fn start(&mut self, ground: &Ground, is_patient: bool) -> Result<(), String> {
        let (name, Place { binary, dir, admin_port, .. }) = (&self.name, &self.place);
        ground.server(0).produce(name)?;
        ground.server(0).use_coordinators(name)?;
        let [primary, secondary] = ground.clusters.each_ref().map(|cluster| cluster.guarded(METHOD)[0]);
        let (listen, admin) = (self.place.addresses()[0], ([127, 0, 0, 1], *admin_port).into());
        self.command(&format!(
            "init {primary} {secondary} --primary-properties primary.properties --secondary-properties secondary.properties \
             --name {name} --listen {listen} --admin-listen {admin}"
        ))?;
        let written =
            fs::read_to_string(dir.join("pointsman.yaml")).map_err(|e| format!("the file of init: {e}"))?;
        let written = if is_patient { patient(&written) } else { written };
        self.instance =
            Some(Instance::start_in(vec![("STATE_DIRECTORY", dir.into())], binary, dir, admin, &written)?);
        Server(listen).produce(name).map_err(|why| self.with_log(&why))
    }

    /// Both records and the commit must reach the standby.
    pub(super) fn check_copy(&self, ground: &Ground) -> Result<(), String> {
        let (name, admin) = (&self.name, self.instance()?.admin);
        self.until_green()?;
        let (helper, standby) = (ground.kafka.admin()?, ground.clusters[1].bootstrap());
        wait_for(PATIENCE, || {
            match (helper.end_offsets(&standby, name)?, helper.committed(&standby, name, name)?) {
                (ends, commits) if ends.first() >= Some(&2) && commits.get(&0) == Some(&1) => Ok(()),
                found => Err(format!("{name}: the standby has these ends and commits: {found:?}")),
            }
        })?;
        self.command(&format!("replication verify --admin {admin}")).map(drop)
    }

    pub(super) fn become_patient(&self) -> Result<(), String> {
        let Instance { config, admin, .. } = self.instance()?;
        cache::write(config, &patient(&fs::read_to_string(config).map_err(|e| e.to_string())?))?;
        self.command(&format!("reload --admin {admin}")).map(drop)
    }

    /// Breaks the standby with `set(true)`, and repairs it with `set(false)`. Returns the row of the table.
    pub(super) fn try_out(
        &self,
        way: &str,
        [check, words]: [&str; 2],
        mut set: impl FnMut(bool) -> Result<(), String>,
    ) -> Result<String, String> {
        let blocker = |chain: &Value| {
            let findings = chain["findings"].as_array().filter(|_| chain["verdict"] == "not_ready")?;
            let own = findings.iter().filter(|of| of["severity"] == "blocker" && of["check"] == check);
            own.filter_map(|of| of["problem"].as_str())
                .find(|problem| problem.contains(words))
                .map(str::to_owned)
        };
        let mut row = || -> Result<String, String> {
            self.until_green()?;
            let broken = Instant::now();
            set(true)?;
            let (problem, named) = (self.until(blocker)?, broken.elapsed());
            let repaired = Instant::now();
            set(false)?;
            self.until_green().map_err(|why| format!("after the remedy: {why}"))?;
            if named > GOAL {
                return Err(format!("named only after {named:.1?}"));
            }
            Ok(format!(
                "| {way} | {:.1} s | {:.1} s | {problem} |",
                named.as_secs_f64(),
                repaired.elapsed().as_secs_f64()
            ))
        };
        row().map_err(|why| format!("{way}: {why}"))
    }

    fn until_green(&self) -> Result<(), String> {
        self.until(|chain| (chain["verdict"] == "ready" && chain["active"] == "primary").then_some(()))
    }

    fn until<T>(&self, find: impl Fn(&Value) -> Option<T>) -> Result<T, String> {
        let instance = self.instance()?;
        let look = || {
            let chain = &instance.get("/v1/readiness")?["chains"][0];
            find(chain).ok_or_else(|| summary(chain))
        };
        wait_for(PATIENCE, || look().inspect_err(|_| sleep(POLL))).map_err(|why| self.with_log(&why))
    }

    fn instance(&self) -> Result<&Instance, &'static str> {
        self.instance.as_ref().ok_or("it does not run")
    }

    fn with_log(&self, why: &str) -> String {
        format!("{why}\n{}", last_lines(&self.instance().map(Instance::log).unwrap_or_default(), 10))
    }

    fn command(&self, line: &str) -> Result<String, String> {
        let Place { binary, dir, .. } = &self.place;
        process::run(
            line,
            Command::new(binary).args(line.split(' ')).current_dir(dir).env("STATE_DIRECTORY", dir),
        )
    }
}

/// The load of the other tenants must not count as an outage. A killed broker refuses connections at once.
fn patient(config: &str) -> String {
    config.replace(
        "    bootstrap_servers:",
        "    health: { interval: 2s, timeout: 20s }\n    bootstrap_servers:",
    )
}
