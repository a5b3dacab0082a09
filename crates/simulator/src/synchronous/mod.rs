//! A lean day with replication: a few requests around the loss of the active cluster, often with a standby in trouble.
//!
//! Pointsman's status only says when to take the next step. The judge learns what the simulator did, what clients saw and what brokers held.

pub(crate) mod cases;
mod clients;
mod history;
mod lagging;
mod script;

pub(crate) use script::Script;

use crate::{
    family, log,
    operator::is_closed,
    plan::Fault,
    setup::Setup,
    stage::{PATIENCE, Stage, committed_ids, journaled_ids},
    sys,
};
use clients::{Client, LONGEST_BACKOFF, LONGEST_TRANSACTION};
use history::{Author, History, LOG, OUTPUT, PARTITIONS};
use pointsman_sandbox::{Action, Injected};
use pointsman_testkit::{
    judge::{
        Class, Copied, Incident, Loss,
        promises::{Event, Mode},
    },
    rng::Rng,
};
use pointsman_wire::ApiKey;
use script::{Ending, Role, Round, Trouble};
use serde_json::Value;
use std::{mem::ManuallyDrop, time::Duration};

const PROCESS: &str = "clients";
/// What the status of a copy says while it waits for the end of a transaction there.
const OPEN_ON_STANDBY: &str = "a transaction is still open at the standby's offset";

struct Day {
    stage: Stage,
    history: History,
    /// The active cluster and the standby.
    clusters: [&'static str; 2],
    /// The events that concern all topics.
    incidents: Vec<Incident>,
    /// The trouble that goes on, with its beginning.
    trouble: Option<(Trouble, Duration)>,
    /// The place among the incidents of the failover whose cluster is still lost.
    outage: Option<usize>,
    /// The clusters that have hung with requests of an instance that has crashed since, until they rejoin.
    with_orphans: Vec<&'static str>,
    /// The clients so far.
    clients: usize,
}

/// Plays a script, or draws one and leaves it there. Returns a summary, and the faults.
pub(crate) fn play(
    setup: &Setup,
    script: &mut Option<Script>,
    rng: Rng,
) -> Result<(String, Vec<String>), String> {
    // The process ends next, which frees everything faster.
    let mut day = ManuallyDrop::new(Day::start(setup, rng)?);
    family::branch(&mut day.stage)?;
    let mut endings = Vec::new();
    match script.get_or_insert_with(|| Script::draw(setup, &mut day.stage.rng)) {
        Script::Asynchronous(lag) => day.lose_lagging_cluster(lag)?,
        Script::Synchronous(rounds) => {
            for round in rounds {
                if !endings.is_empty() {
                    day.end_outage(round.replaces)?;
                    day.await_protected()?;
                }
                endings.push(day.lose_cluster(round)?);
            }
            day.read_all()?;
        }
    }
    Ok((format!("{:.0?}, {endings:?}, digest {:016x}", sys::now(), sys::digest()), day.judge()))
}

impl Day {
    /// Returns when the standby may take over.
    fn start(setup: &Setup, rng: Rng) -> Result<Self, String> {
        // An answer has up to four hops, and each can take ten latencies.
        let delay = setup.latency * 40;
        let mut day = Self {
            stage: Stage::new(setup, rng)?,
            history: History::new(delay, delay + LONGEST_BACKOFF),
            clusters: [setup.chains[0][0], setup.chains[0][1]],
            incidents: Vec::new(),
            trouble: None,
            outage: None,
            with_orphans: Vec::new(),
            clients: 0,
        };
        [LOG, OUTPUT].iter().try_for_each(|topic| day.stage.create_topic(0, topic, PARTITIONS, false))?;
        (0..setup.instances).for_each(|instance| day.stage.start_instance(instance));
        if setup.is_lagging { day.copy_input() } else { day.await_protected() }?;
        Ok(day)
    }

    fn lose_cluster(&mut self, round: &Round) -> Result<Ending, String> {
        let (start, mut tasks) = (sys::now(), Vec::new());
        for &actor in &round.clients {
            let client = self.client(actor.role).play(actor, start);
            tasks.push((actor.role, self.stage.machine.spawn(PROCESS, client)));
        }
        self.stage.machine.run_for(round.trouble_at);
        self.begin(round.trouble)?;
        if let Some(time) = round.trouble_lasts {
            self.stage.machine.run_for(time);
            self.heal()?;
        }
        self.stage.machine.run_for((start + round.loss_at).saturating_sub(sys::now()));
        self.heal()?;
        let since = self.lose(round.hangs, round.crash)?;
        let ending = self.await_ending(since, round.trouble != Trouble::None || round.crash.is_some())?;
        if round.ending.is_some_and(|meant| meant != ending) {
            return Err(format!("the case has missed its situation: its loss ends as {ending:?}"));
        }
        for (role, mut task) in tasks {
            self.stage
                .machine
                .finish(&mut task, PATIENCE)
                .ok_or_else(|| format!("the client {role:?} is stuck"))?;
        }
        Ok(ending)
    }

    fn begin(&mut self, trouble: Trouble) -> Result<(), String> {
        log::note(&format!("trouble: {trouble:?}"));
        let (stage, [active, standby], since) = (&mut self.stage, self.clusters, sys::now());
        self.trouble = Some((trouble, since));
        match trouble {
            Trouble::None => {}
            Trouble::StandbyHangs => stage.lose(standby, true),
            Trouble::StandbyDies => stage.lose(standby, false),
            Trouble::StandbyRefuses(topic) => stage.refuse_produces(standby, Some(topic)),
            Trouble::Unread => {
                let broker = Some(stage.rng.below(stage.setup.brokers.into()));
                stage.inject(
                    active,
                    Injected { api: ApiKey::FETCH.0, broker, times: 1 << 30, action: Action::Close },
                );
            }
            Trouble::Cut => {
                stage.strike(Fault::Cut { percent: 50 })?;
                self.note(Event::Connections, since);
            }
            Trouble::Crash => self.crash()?,
            Trouble::Switch => {
                stage.poll(|stage| {
                    let command = stage.begin_switch(0, standby);
                    stage.complete(command)?;
                    (stage.active(0)? == standby)
                        .then_some(())
                        .ok_or_else(|| "the switch was cancelled".to_owned())
                })?;
                self.clusters.reverse();
                self.note(Event::Switch, since);
                self.note_move(since);
            }
        }
        Ok(())
    }

    fn heal(&mut self) -> Result<(), String> {
        let Some((trouble, since)) = self.trouble.take() else { return Ok(()) };
        self.stage.refuse_produces(self.clusters[1], None);
        self.stage.bring_back()?;
        match trouble {
            Trouble::StandbyHangs | Trouble::StandbyDies | Trouble::StandbyRefuses(_) => {
                self.note(Event::Standby, since);
            }
            Trouble::Unread => self.note(Event::Stall, since),
            Trouble::None | Trouble::Cut | Trouble::Crash | Trouble::Switch => {}
        }
        Ok(())
    }

    fn crash(&mut self) -> Result<(), String> {
        let (stage, since) = (&mut self.stage, sys::now());
        let (instance, down) = (stage.rng.below(stage.setup.instances), stage.rng.ms(0, 50));
        stage.strike(Fault::Crash { instance, down })?;
        self.note(self.stage.setup.peers.map_or(Event::LoneInstance, |_| Event::Instance), since);
        Ok(())
    }

    /// Returns the time of the loss.
    fn lose(&mut self, hangs: bool, crash: Option<Duration>) -> Result<Duration, String> {
        let since = sys::now();
        log::note(&format!("{} is lost", self.clusters[0]));
        self.note_copies();
        self.stage.lose(self.clusters[0], hangs);
        if let Some(after) = crash {
            self.stage.machine.run_for(after);
            self.crash()?;
            self.with_orphans.extend(hangs.then_some(self.clusters[0]));
        }
        Ok(since)
    }

    /// If the standby may not take all topics over, the lost cluster has to return. Only trouble that the simulator has caused explains that.
    fn await_ending(&mut self, since: Duration, had_trouble: bool) -> Result<Ending, String> {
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
        let has_moved = chain["active"] == standby;
        if has_moved {
            self.note_failover(since);
        }
        if has_moved && !has_waiting_topic(&chain) {
            Ok(Ending::Failover)
        } else if !had_trouble {
            Err("a healthy standby has not taken over all topics".into())
        } else if has_moved {
            self.release_topics(since).map(|()| Ending::TopicWaits)
        } else {
            let refused = self.refused_topics()?;
            self.stage.bring_back()?;
            self.note_for(&refused, &self.incident(Event::Unavailable, since));
            self.note(Event::Return, sys::now());
            Ok(Ending::ChainWaits)
        }
    }

    /// Brings the lost cluster back for the topics that wait for it.
    fn release_topics(&mut self, since: Duration) -> Result<(), String> {
        let mut refused = self.refused_topics()?;
        // Its transactions commit offsets of the log.
        if refused.iter().any(|topic| topic == LOG) {
            refused.push(OUTPUT.to_owned());
        }
        let loss = Some(Loss { until: sys::now(), is_final: false });
        self.end_outage(false)?;
        self.await_rejoin("a topic still waits", |chain| is_protected(chain) && !has_waiting_topic(chain))?;
        self.note_for(&refused, &Incident { loss, ..self.incident(Event::Unprotected, since) });
        Ok(())
    }

    /// The topics that a client cannot read.
    fn refused_topics(&mut self) -> Result<Vec<String>, String> {
        let probe = self.client(Role::Consumer).refused_topics();
        self.finish(probe).inspect(|refused| log::note(&format!("not served: {refused:?}")))
    }

    fn end_outage(&mut self, replaces: bool) -> Result<(), String> {
        let Some(index) = self.outage.take() else { return Ok(()) };
        let since = sys::now();
        self.incidents[index].loss = Some(Loss { until: since, is_final: replaces });
        if replaces { self.stage.replace_lost() } else { self.stage.bring_back() }?;
        self.note(Event::Return, since);
        Ok(())
    }

    fn await_protected(&mut self) -> Result<(), String> {
        self.await_rejoin("the standby is not in sync", is_protected)
    }

    /// An orphaned request can open a transaction that no instance knows, and only its time-out ends that
    /// (`docs/decisions/0051-interrupted-transactions.md`).
    fn await_rejoin(&mut self, problem: &str, is_met: fn(&Value) -> bool) -> Result<(), String> {
        let standby = self.clusters[1];
        let has_orphans = self.with_orphans.contains(&standby);
        self.with_orphans.retain(|cluster| *cluster != standby);
        let Err(why) = self.wait(problem, is_met) else { return Ok(()) };
        let copies = self.stage.get(0, "/v1/virtual-clusters/main/replication").unwrap_or_default();
        if !has_orphans || !copies.to_string().contains(OPEN_ON_STANDBY) {
            return Err(why);
        }
        self.stage.machine.run_for(LONGEST_TRANSACTION);
        self.wait(problem, is_met).map(drop)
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

    fn read_all(&mut self) -> Result<(), String> {
        let reading = self.client(Role::Consumer).read_all();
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

    fn client(&mut self, role: Role) -> Client {
        let author = Author { name: format!("{role:?}{}", self.clients), role };
        self.clients += 1;
        Client::new(
            author,
            self.stage.setup.bootstrap(),
            Rng::new(self.stage.rng.bits()),
            self.history.clone(),
        )
    }

    /// An event that ends now.
    fn incident(&self, event: Event, since: Duration) -> Incident {
        let mode = if self.stage.setup.is_lagging { Mode::Asynchronous } else { Mode::Synchronous };
        log::note(&format!("{event:?} since {since:.3?}"));
        Incident { event, mode, time: since..sys::now(), loss: None }
    }

    fn note(&mut self, event: Event, since: Duration) {
        self.incidents.push(self.incident(event, since));
    }

    fn note_for(&self, topics: &[String], incident: &Incident) {
        let notes = &mut *self.history.notes();
        let meant = notes.day.topics.iter_mut().zip(&notes.names).filter(|(_, name)| topics.contains(name));
        meant.for_each(|(topic, _)| topic.incidents.push(incident.clone()));
    }

    fn note_failover(&mut self, since: Duration) {
        let loss = Some(Loss { until: Duration::MAX, is_final: false });
        self.clusters.reverse();
        // An instance that has started since the loss serves nobody before now, so its clients notice the restart only then.
        let restarts = self.incidents.iter_mut().filter(|of| of.event == Event::LoneInstance);
        restarts.filter(|of| of.time.start >= since).for_each(|of| of.time.end = sys::now());
        self.outage = Some(self.incidents.len());
        self.incidents.push(Incident { loss, ..self.incident(Event::Failover, since) });
        self.note_move(since);
    }

    fn note_move(&mut self, since: Duration) {
        if self.stage.setup.is_fleet() && self.stage.setup.peers.is_none() {
            self.note(Event::MoveWithoutPeers, since);
        }
    }

    /// Looks into the logs of the standby, just before a loss.
    fn note_copies(&self) {
        let (notes, standby) = (&mut *self.history.notes(), self.stage.cluster(self.clusters[1]));
        notes.has_loss = true;
        for (topic, name) in notes.day.topics.iter_mut().zip(&notes.names) {
            topic.copies.push(Copied::new(sys::now(), committed_ids(standby, name)));
            topic.journals.push(Copied::new(sys::now(), journaled_ids(standby, name).into_iter().collect()));
        }
    }

    /// Returns the faults.
    fn judge(&self) -> Vec<String> {
        let mut day = self.history.notes().day.clone();
        day.topics.iter_mut().for_each(|topic| topic.incidents.extend_from_slice(&self.incidents));
        day.findings(|kind| kind.class() != Class::Fault).iter().for_each(|line| log::note(line));
        day.findings(|kind| kind.class() == Class::Fault)
    }
}

fn is_protected(chain: &Value) -> bool {
    chain["one_log"]["synchronous"]["protected"] == true
}

fn has_waiting_topic(chain: &Value) -> bool {
    chain["one_log"]["synchronous"]["waiting_topics"][0].is_string()
}
