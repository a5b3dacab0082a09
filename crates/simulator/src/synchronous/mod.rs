//! A lean day with `replication: synchronous`: a few requests around the loss of the active cluster, often with a standby in trouble.

mod clients;
mod history;
mod lagging;

use crate::{
    family, log,
    operator::is_closed,
    plan::Fault,
    setup::{Setup, Synchronous},
    stage::{PATIENCE, Stage},
    sys,
};
use clients::{Client, Role};
use history::{History, Place};
use pointsman_testkit::rng::Rng;
use serde_json::Value;
use std::{collections::BTreeMap, mem::ManuallyDrop, time::Duration};

const LOG: &str = "log";
/// The topic of transactions.
const OUTPUT: &str = "output";
const PROCESS: &str = "clients";
/// How often each client acts before a loss.
const STEPS: usize = 3;
/// The time from a crash until its clients have resent their requests.
const RECONNECT: Duration = Duration::from_millis(500);

/// What happens before a loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Trouble {
    None,
    StandbyHangs,
    /// It takes no copies, and answers everything else.
    StandbyRefuses,
    StandbyDies,
    Cut,
    Crash,
    Switch,
}

struct Day {
    stage: Stage,
    history: History,
    /// The active cluster and the standby.
    clusters: [&'static str; 2],
    /// An instance has died together with a cluster, so duplicates are allowed.
    has_crashed: bool,
    failovers: usize,
}

/// A summary, and the faults.
pub(crate) fn play(setup: &Setup, rng: Rng) -> Result<(String, Vec<String>), String> {
    let (stage, clusters) = (Stage::new(setup, rng)?, [setup.chains[0][0], setup.chains[0][1]]);
    // The process ends next, which frees everything faster.
    let mut day = ManuallyDrop::new(Day {
        stage,
        history: History::default(),
        clusters,
        has_crashed: false,
        failovers: 0,
    });
    [LOG, OUTPUT].iter().try_for_each(|topic| day.stage.create_topic(0, topic, 2, false))?;
    (0..setup.instances).for_each(|instance| day.stage.start_instance(instance));
    if setup.synchronous.is_none() {
        let faults = day.lose_lagging_cluster()?;
        return Ok((format!("{:.0?}, digest {:016x}", sys::now(), sys::digest()), faults));
    }
    day.lose_cluster(0)?;
    if day.stage.rng.chance(10) {
        if day.failovers > 0 && day.stage.rng.chance(50) {
            day.stage.replace_lost()?;
        } else {
            day.stage.bring_back()?;
        }
        day.lose_cluster(1)?;
    }
    let found = day.read_all()?;
    let summary = format!(
        "{:.0?}, {} failovers, {} records, digest {:016x}",
        sys::now(),
        day.failovers,
        found.len(),
        sys::digest()
    );
    Ok((summary, day.history.judge(&found, day.has_crashed)))
}

impl Day {
    fn lose_cluster(&mut self, round: usize) -> Result<(), String> {
        use Trouble::{Crash, Cut, StandbyDies, StandbyHangs, StandbyRefuses, Switch};
        self.wait("the standby is not in sync", |chain| {
            chain["one_log"]["synchronous"]["protected"] == true
        })?;
        family::branch(&mut self.stage)?;
        let are_long = self.stage.setup.has_long_transactions;
        let transacts = are_long || self.stage.setup.synchronous == Some(Synchronous::Transactions);
        let (rng, latency) = (&mut self.stage.rng, self.stage.setup.latency);
        let all = [
            StandbyHangs,
            StandbyHangs,
            StandbyHangs,
            StandbyRefuses,
            StandbyRefuses,
            StandbyDies,
            Cut,
            Crash,
            Switch,
        ];
        let trouble = all.get(rng.below(2 * all.len())).copied().unwrap_or(Trouble::None);
        // A long time lets the standby leave.
        let time = latency * 40
            + if trouble != Trouble::None && rng.chance(50) { rng.ms(0, 1_200) } else { Duration::ZERO };
        // A fleet first hands the topic over to its leader.
        let is_fleet = self.stage.setup.instances > 1;
        let (time, last) = match transacts {
            true => (time + latency * 120 + Duration::from_secs(is_fleet.into()), latency * 100),
            false => (time, latency * 12),
        };
        let (ends_early, hangs, crashes) =
            (rng.chance(40), rng.chance(10), rng.chance(if are_long { 25 } else { 5 }));
        log::note(&format!(
            "{trouble:?} for {time:?}, ends early: {ends_early}; the cluster hangs: {hangs}, with a crash: {crashes}"
        ));
        let mut tasks = Vec::new();
        let roles: &[_] = match (are_long, transacts) {
            (true, _) => &Role::JOURNALED,
            (_, true) => &Role::TRANSACTING,
            _ => &Role::ALL,
        };
        for &(role, percent) in roles {
            if self.stage.rng.chance(percent) {
                // The last step is in flight at the loss, or has just ended.
                let mut times = [time, time, last].map(|span| sys::now() + time - self.part_of(span));
                times.sort_unstable();
                let client = self.client().play(role, round * Role::ALL.len() + tasks.len(), times);
                tasks.push((role, self.stage.machine.spawn(PROCESS, client)));
            }
        }
        let (loss, calm) = (sys::now() + time, self.part_of(time / 2));
        self.stage.machine.run_for(calm);
        self.begin(trouble)?;
        let is_recent = loss < sys::now() + RECONNECT;
        if ends_early || trouble == StandbyDies {
            let lasts = self.part_of(time - calm);
            self.stage.machine.run_for(lasts);
            self.heal()?;
        }
        self.stage.machine.run_for(loss.saturating_sub(sys::now()));
        self.heal()?;
        log::note(&format!("{} is lost", self.clusters[0]));
        self.stage.lose(self.clusters[0], hangs);
        // A crash shortly before also loses what is known of the requests in flight.
        self.has_crashed |= crashes || (trouble == Crash && is_recent);
        if crashes && are_long {
            // Before or amid the replay.
            let after = self.part_of(Duration::from_millis(100) + latency * 100);
            self.stage.machine.run_for(after);
        }
        if crashes {
            self.begin(Crash)?;
        }
        let before = self.failovers;
        self.await_failover(trouble == Trouble::None && !crashes)?;
        tasks.iter_mut().try_for_each(|(role, task)| {
            self.stage.machine.finish(task, PATIENCE).ok_or_else(|| format!("the client {role:?} is stuck"))
        })?;
        // A switch can abort a transaction whose end is in flight. So does a restart while no cluster serves.
        let must_go_on = self.failovers > before && trouble != Switch && !self.history.told().has_waited;
        self.history.judge_refusals(must_go_on, crashes || trouble == Crash);
        Ok(())
    }

    fn begin(&mut self, trouble: Trouble) -> Result<(), String> {
        let (stage, standby) = (&mut self.stage, self.clusters[1]);
        match trouble {
            Trouble::None => {}
            Trouble::StandbyHangs => stage.lose(standby, true),
            Trouble::StandbyDies => stage.lose(standby, false),
            Trouble::StandbyRefuses => stage.refuse_produces(standby, Some(LOG)),
            Trouble::Cut => stage.strike(Fault::Cut { percent: 50 })?,
            Trouble::Crash => {
                let (instance, down) = (stage.rng.below(stage.setup.instances), stage.rng.ms(0, 50));
                stage.strike(Fault::Crash { instance, down })?;
            }
            Trouble::Switch => {
                self.stage.poll(|stage| {
                    let command = stage.begin_switch(0, standby);
                    stage.complete(command)?;
                    (stage.active(0)? == standby)
                        .then_some(())
                        .ok_or_else(|| "the switch was cancelled".to_owned())
                })?;
                self.clusters.reverse();
            }
        }
        Ok(())
    }

    fn heal(&mut self) -> Result<(), String> {
        self.stage.refuse_produces(self.clusters[1], None);
        self.stage.bring_back()
    }

    /// If the standby may not take all topics over, the lost cluster has to return.
    fn await_failover(&mut self, must: bool) -> Result<(), String> {
        let standby = self.clusters[1];
        // After a crash the history can lack the entry that has closed the chain.
        let decided_by = sys::now() + PATIENCE / 4;
        let stays_blocked = |chain: &Value| {
            sys::now() > decided_by
                && chain["active"].is_null()
                && chain["one_log"]["synchronous"]["failover_blocked"] == true
        };
        let chain = self.wait("nothing is decided", |chain| {
            chain["active"] == standby || is_closed(chain) || stays_blocked(chain)
        })?;
        if chain["active"] == standby {
            self.clusters.reverse();
            self.failovers += 1;
            let waits = |chain: &Value| chain["one_log"]["synchronous"]["waiting_topics"][0].is_string();
            if waits(&chain) && must {
                return Err("a topic with a healthy standby waits".into());
            } else if waits(&chain) {
                self.history.told().has_waited = true;
                self.stage.bring_back()?;
                self.wait("a topic still waits", |chain| {
                    chain["one_log"]["synchronous"]["protected"] == true && !waits(chain)
                })?;
            }
            return Ok(());
        }
        if must { Err("a healthy standby has not taken over".into()) } else { self.stage.bring_back() }
    }

    fn wait(&mut self, problem: &str, is_met: impl Fn(&Value) -> bool) -> Result<Value, String> {
        let (deadline, mut pause) = (sys::now() + PATIENCE, Duration::from_millis(100));
        loop {
            self.stage.machine.run_for(pause);
            self.stage.check_instances()?;
            let chain = self.stage.get(0, "/v1/status").unwrap_or_default()["virtual_clusters"][0].clone();
            if is_met(&chain) {
                return Ok(chain);
            } else if sys::now() > deadline {
                return Err(format!("{problem}: {}", chain["one_log"]["synchronous"]["standbys"]));
            }
            pause += pause / 2;
        }
    }

    fn read_all(&mut self) -> Result<BTreeMap<Place, String>, String> {
        let reading = self.client().read_all();
        self.finish(reading)
    }

    fn finish<T: Send + 'static>(
        &mut self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, String> {
        let mut task = self.stage.machine.spawn(PROCESS, work);
        self.stage
            .machine
            .finish(&mut task, PATIENCE)
            .ok_or_else(|| "the logs cannot be read or written".into())
    }

    fn client(&mut self) -> Client {
        Client::new(self.stage.setup.bootstrap(), Rng::new(self.stage.rng.bits()), self.history.clone())
    }

    fn part_of(&mut self, time: Duration) -> Duration {
        time / 1_000 * u32::try_from(self.stage.rng.below(1_000)).unwrap_or(0)
    }
}
