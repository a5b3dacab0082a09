//! What the operator does. Only the admin API and Kafka's protocol are used, and a refused command is repeated.

use crate::{
    applications::{Topic, client},
    http, log,
    machine::Task,
    requests::Request,
    setup::{self, Synchronous},
    stage::{PATIENCE, Stage, process},
    sys,
};
use pointsman_sandbox::client::{Admin, ClientError, batch::Record, connection::Connection};
use pointsman_testkit::judge::claims::Failback;
use pointsman_wire::{Struct, Value as Field};
use serde_json::{Value, json};
use std::time::Duration;

const PROCESS: &str = "operator";
const POLL: Duration = Duration::from_millis(400);
const SWITCH: &str = "/v1/virtual-clusters/main/switch";
const MIGRATIONS: &str = "/v1/virtual-clusters/main/migrations";
pub(crate) const REPLICATION: &str = "/v1/virtual-clusters/main/replication";
const CREATE_PARTITIONS: i16 = 37;
const INVALID_PARTITIONS: i16 = 37;

/// A command that was sent to an instance.
pub(crate) struct Command {
    instance: usize,
    path: String,
    body: Value,
    answer: Option<Task<Result<Value, String>>>,
}

impl Stage {
    /// Repeats an attempt until it succeeds.
    pub(crate) fn poll<T>(
        &mut self,
        mut attempt: impl FnMut(&mut Self) -> Result<T, String>,
    ) -> Result<T, String> {
        let (deadline, mut last) = (sys::now() + PATIENCE, String::new());
        loop {
            self.check_instances()?;
            match attempt(self) {
                Err(why) if sys::now() < deadline => {
                    if why != last {
                        log::note(&format!("waiting: {why}"));
                    }
                    last = why;
                }
                result => return result,
            }
            self.machine.run_for(POLL);
        }
    }

    /// The active cluster of a chain, once all instances agree.
    pub(crate) fn active(&mut self, chain: usize) -> Result<&'static str, String> {
        self.poll(|stage| stage.agreed_active(chain))
    }

    /// A command is answered before its switch. Returns the active cluster when that is done or cancelled.
    pub(crate) fn await_switch(&mut self, chain: usize) -> Result<&'static str, String> {
        self.poll(|stage| {
            for instance in 0..stage.setup.instances {
                // After a loss of etcd only the leader may show it.
                let target = stage.chain_status(instance, chain)?["switching_to"].take();
                if !target.is_null() {
                    return Err(format!("the switch waits: {target}"));
                }
            }
            stage.agreed_active(chain)
        })
    }

    /// The instance that leads the fleet.
    pub(crate) fn leader(&mut self) -> Result<usize, String> {
        let leader = self.get(0, "/v1/status")?["fleet"]["leader"].take();
        (0..self.setup.instances)
            .find(|instance| leader == process(*instance))
            .ok_or_else(|| "no leader".into())
    }

    /// The active cluster of each chain.
    pub(crate) fn actives(&mut self) -> Result<Vec<&'static str>, String> {
        (0..self.setup.chains.len()).map(|chain| self.active(chain)).collect()
    }

    /// Waits until another cluster is active. Returns false if Pointsman says that no standby is in sync, which needs a reason.
    pub(crate) fn await_leaving(&mut self, chain: usize, old: &str) -> Result<bool, String> {
        let must_be_in_sync = self.setup.synchronous == Some(Synchronous::Clean);
        self.poll(|stage| match stage.agreed_active(chain) {
            Ok(active) if active == old => Err(format!("{old} is still active")),
            Err(_) if must_be_in_sync && is_closed(&stage.chain_status(0, chain)?) => Ok(false),
            agreed => agreed.map(|_| true),
        })
    }

    /// Waits until Pointsman says that every copy to a running standby follows, and that a synchronous chain is protected. The judge checks that.
    pub(crate) fn await_ready(&mut self) -> Result<(), String> {
        self.poll(|stage| {
            let (report, status) = (stage.get(0, REPLICATION)?, stage.get(0, "/v1/status")?);
            let is_running =
                |standby: &&Value| !stage.is_lost(standby["cluster"].as_str().unwrap_or_default());
            let standbys = Vec::from_iter(items(&report["standbys"]).filter(is_running));
            let mut topics = standbys.iter().flat_map(|standby| items(&standby["topics"]));
            if let Some(topic) = topics.find(|topic| topic["state"] != "following") {
                Err(format!("the copy of {} is {}: {}", topic["topic"], topic["state"], topic["reason"]))
            } else if standbys.iter().any(|standby| standby["commits_age_seconds"].is_null()) {
                Err("the commits are not copied".into())
            } else if stage.setup.has_world && report["standbys"][0]["ready"] != true {
                Err(format!("the standby is not ready: {}", report["standbys"][0]["topics"]))
            } else if chains(&status).any(|chain| chain["one_log"]["synchronous"]["protected"] == false) {
                Err("a chain is not protected".into())
            } else {
                Ok(())
            }
        })
    }

    /// The automatic failbacks of a chain in the order of time, also cancelled ones.
    pub(crate) fn failbacks(&mut self, chain: usize) -> Result<Vec<Failback>, String> {
        let status = self.poll(|stage| stage.chain_status(0, chain))?;
        let (epoch, mut failbacks) = (sys::clock::epoch_of(&process(0)), Vec::new());
        // The newest comes first. A switch is also cancelled by a move back, before its target has served anybody.
        let mut is_reverted = false;
        for switch in items(&status["switches"]) {
            let (is_failback, is_cancelled) = (switch["cause"] == "failback", switch["cause"] == "behind");
            let at = switch["at_ms"].as_u64().and_then(|ms| Duration::from_millis(ms).checked_sub(epoch));
            if let Some(at) = at.filter(|_| is_failback || is_cancelled) {
                let target =
                    self.setup.chains[chain].iter().find(|name| switch["to"] == self.setup.shown(name));
                let to = target.copied().filter(|_| is_failback && !is_reverted);
                failbacks.insert(0, Failback { time: at.saturating_sub(self.setup.latency * 40)..at, to });
            }
            is_reverted = is_cancelled && switch["from"] != switch["to"];
        }
        Ok(failbacks)
    }

    /// Sends a record for partition 0 to each of these servers until one takes it.
    pub(crate) fn write_at(&mut self, servers: Vec<String>, topic: &str, record: Record) {
        self.machine.spawn(PROCESS, Request::produce(topic, record).send(servers, PROCESS));
    }

    /// Waits until one of these servers has taken a request.
    pub(crate) fn ask(&mut self, servers: &[String], request: &Request) -> Result<(), String> {
        self.ask_watching(servers, request, || {})
    }

    /// The same, with a look at the world after each turn.
    pub(crate) fn ask_watching(
        &mut self,
        servers: &[String],
        request: &Request,
        mut look: impl FnMut(),
    ) -> Result<(), String> {
        self.poll(|stage| {
            let mut answer = stage.machine.spawn(PROCESS, request.clone().send(servers.to_vec(), PROCESS));
            stage
                .machine
                .watch(&mut answer, PATIENCE / 4, &mut look)
                .unwrap_or_else(|| Err("no answer".into()))
        })
    }

    /// Aborts the open transactions of a topic on the standby of the first chain.
    pub(crate) fn abort_on_standby(&mut self, topic: &str) -> Result<(), String> {
        self.poll(|stage| {
            let active = stage.agreed_active(0)?;
            let (config, real) =
                (client(stage.setup.servers(stage.setup.standby(0, active)), PROCESS), stage.real(topic));
            let abort = async move {
                Admin::new(config).abort_transactions(&real).await.map_err(|error| error.to_string())
            };
            let mut answer = stage.machine.spawn(PROCESS, abort);
            stage.answer(&mut answer)
        })
    }

    /// Waits until all running clusters serve, and the standbys are ready.
    pub(crate) fn settle(&mut self) -> Result<(), String> {
        self.await_complete()?;
        self.await_ready()
    }

    /// Moves the first chain to its standby.
    pub(crate) fn switch_and_settle(&mut self) -> Result<(), String> {
        let active = self.active(0)?;
        let standby = self.setup.standby(0, active);
        self.poll(|stage| {
            let command = stage.begin_switch(0, standby);
            stage.complete(command)?;
            (stage.await_switch(0)? == standby)
                .then_some(())
                .ok_or_else(|| "the switch was cancelled".to_owned())
        })?;
        self.settle()
    }

    /// Waits until every running cluster has quorum, and none of them is left out.
    pub(crate) fn await_complete(&mut self) -> Result<(), String> {
        self.poll(|stage| {
            (0..stage.setup.instances).try_for_each(|instance| {
                let status = stage.get(instance, "/v1/status")?;
                let mut shown = stage.setup.clusters().map(|name| stage.setup.shown(name));
                let has_quorum = shown.all(|name| {
                    stage.is_lost(&name)
                        || items(&status["clusters"]).any(|of| of["name"] == name && of["quorum"] == true)
                });
                let is_whole = |chain: &Value| {
                    let is_lost = |name: &Value| name.as_str().is_some_and(|name| stage.is_lost(name));
                    chain["active"].is_string() && items(&chain["one_log"]["left_out"]).all(is_lost)
                };
                (has_quorum && chains(&status).all(is_whole))
                    .then_some(())
                    .ok_or("a cluster is missing".into())
            })
        })
    }

    /// Waits until every standby has all records, and compares them.
    pub(crate) fn verify_copies(&mut self) -> Result<(), String> {
        let result = self.poll(|stage| {
            let mut answer = stage.send(0, &format!("{REPLICATION}/verify"), Some(json!({})));
            let path = format!("{REPLICATION}/verify/{}", stage.answer(&mut answer)?["id"]);
            let job = stage.poll(|stage| {
                Some(stage.get(0, &path)?).filter(|job| job["state"] != "running").ok_or("it runs".into())
            })?;
            let is_final =
                job["state"] == "different" || (job["state"] == "equal" && job["lag_records"] == 0);
            if is_final {
                Ok(job)
            } else {
                Err(format!("the copies are incomplete: {} {job}", job["findings"][0]["reason"]))
            }
        })?;
        (result["state"] == "equal")
            .then_some(())
            .ok_or_else(|| format!("the copies differ: {}", result["findings"]))
    }

    pub(crate) fn begin_switch(&mut self, chain: usize, to: &str) -> Command {
        self.begin(SWITCH, self.switch_body(chain, to))
    }

    pub(crate) fn begin_forced_switch(&mut self, to: &str) -> Command {
        self.begin(SWITCH, json!({ "to": to, "force": true }))
    }

    /// Sends the command once, and ignores the answer.
    pub(crate) fn try_switch(&mut self, instance: usize, chain: usize, to: &str) {
        self.send(instance, SWITCH, Some(self.switch_body(chain, to)));
    }

    fn switch_body(&self, chain: usize, to: &str) -> Value {
        let mut body = json!({ "to": self.setup.shown(to) });
        if self.setup.shares_clusters() {
            body["chain"] = self.setup.shown(self.setup.chains[chain][0]).into();
        }
        body
    }

    pub(crate) fn begin_migration(&mut self, topic: &str, chain: usize) -> Command {
        let to = self.setup.shown(self.setup.chains[chain][0]);
        self.begin(MIGRATIONS, json!({ "action": "move", "topics": [topic], "to": to, "create": true }))
    }

    pub(crate) fn begin_reset(&mut self, group: &str, topic: &str) -> Command {
        let path = format!("/v1/virtual-clusters/main/groups/{group}/reset");
        self.begin(&path, json!({ "topics": [topic], "to": "earliest" }))
    }

    /// Waits until a command has been accepted, and for a migration until its job has ended.
    pub(crate) fn complete(&mut self, mut command: Command) -> Result<(), String> {
        self.poll(|stage| {
            let Command { instance, path, body, answer } = &mut command;
            let mut answer = answer.take().unwrap_or_else(|| stage.send(*instance, path, Some(body.clone())));
            match stage.answer(&mut answer) {
                Ok(job) if *path == MIGRATIONS => stage.await_job(*instance, &job["id"]),
                Err(why) if !why.contains("already_active") => Err(why),
                _ => Ok(()),
            }
        })
    }

    /// Gives a topic its number of partitions: on the standbys directly, and then at the applications' address.
    pub(crate) fn grow(&mut self, chain: usize, topic: &Topic) -> Result<(), String> {
        let (active, real) = (self.active(chain)?, self.real(&topic.name));
        for standby in self.setup.chains[chain].iter().filter(|cluster| **cluster != active) {
            self.grow_at(&format!("127.0.0.1:{}", self.setup.ports(standby)[0]), &real, topic.partitions)?;
        }
        self.grow_at(&self.setup.bootstrap()[0], &topic.name, topic.partitions)
    }

    fn grow_at(&mut self, address: &str, topic: &str, partitions: u16) -> Result<(), String> {
        self.poll(|stage| {
            let request = create_partitions(address.to_owned(), topic.to_owned(), partitions);
            let mut answer =
                stage.machine.spawn(PROCESS, async { request.await.map_err(|error| error.to_string()) });
            match stage.answer(&mut answer)? {
                0 | INVALID_PARTITIONS => Ok(()),
                code => Err(format!("{address} answers CreatePartitions with error {code}")),
            }
        })
    }

    fn await_job(&mut self, instance: usize, id: &Value) -> Result<(), String> {
        let job = self.poll(|stage| {
            let overview = stage.get(instance, MIGRATIONS)?;
            let job = items(&overview["jobs"]).find(|job| job["id"] == *id).cloned().unwrap_or_default();
            if job["state"] == "running" { Err(format!("the job runs: {}", job["reason"])) } else { Ok(job) }
        })?;
        let why = || format!("the job is {}: {} {}", job["state"], job["reason"], job["topics"]);
        (job["state"] == "done").then_some(()).ok_or_else(why)
    }

    fn agreed_active(&mut self, chain: usize) -> Result<&'static str, String> {
        let mut clusters = self.setup.chains[chain].to_vec();
        for instance in 0..self.setup.instances {
            let status = self.chain_status(instance, chain)?;
            clusters.retain(|cluster| status["active"] == self.setup.shown(cluster));
        }
        clusters.pop().ok_or_else(|| "no cluster is active on all instances".into())
    }

    fn chain_status(&mut self, instance: usize, chain: usize) -> Result<Value, String> {
        let (status, preferred) =
            (self.get(instance, "/v1/status")?, self.setup.shown(self.setup.chains[chain][0]));
        Ok(chains(&status).find(|of| of["chain"][0] == preferred).cloned().unwrap_or_default())
    }

    fn begin(&mut self, path: &str, body: Value) -> Command {
        let instance = self.rng.below(self.setup.instances);
        Command {
            instance,
            path: path.to_owned(),
            answer: Some(self.send(instance, path, Some(body.clone()))),
            body,
        }
    }

    pub(crate) fn get(&mut self, instance: usize, path: &str) -> Result<Value, String> {
        let mut answer = self.send(instance, path, None);
        self.answer(&mut answer)
    }

    pub(crate) fn send(
        &mut self,
        instance: usize,
        path: &str,
        body: Option<Value>,
    ) -> Task<Result<Value, String>> {
        self.machine.spawn(PROCESS, http::call(setup::admin(instance), path.to_owned(), body))
    }

    pub(crate) fn answer<T>(&mut self, answer: &mut Task<Result<T, String>>) -> Result<T, String> {
        self.machine.finish(answer, PATIENCE / 4).unwrap_or_else(|| Err("no answer".into()))
    }
}

/// Returns the error code.
async fn create_partitions(address: String, topic: String, count: u16) -> Result<i16, ClientError> {
    let connection = Connection::open(&address, &client(vec![address.clone()], PROCESS)).await?;
    let topic =
        Struct::new().with("Name", topic).with("Count", i32::from(count)).with("Assignments", Field::Null);
    let request = Struct::new().with("Topics", vec![topic]).with("TimeoutMs", 10_000);
    let answer = connection.call_up_to(CREATE_PARTITIONS, 3, &request).await?;
    Ok(answer.structs("Results").next().map_or(-1, |result| result.i16("ErrorCode")))
}

/// Whether a synchronous chain waits for its lost cluster.
pub(crate) fn is_closed(chain: &Value) -> bool {
    chain["active"].is_null()
        && chain["switches"][0]["to"].is_null()
        && chain["one_log"]["synchronous"]["protected"] == false
}

fn chains(status: &Value) -> impl Iterator<Item = &Value> {
    let main = &status["virtual_clusters"][0];
    [main].into_iter().chain(items(&main["further_chains"]))
}

pub(crate) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
