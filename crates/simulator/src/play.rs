//! The course of a day: which applications run, what each event does, and what the judge finds.

use crate::{
    applications::{Applications, READERS, Topic},
    log,
    peers::Trial,
    plan::{Event, Fault, STALL_MS, Step},
    setup::Setup,
    stage::{PATIENCE, Stage},
    sys,
};
use pointsman_testkit::{judge::Kind, rng::Rng};
use std::{iter, time::Duration};

const PARTITIONS: u16 = 2;
/// How long readers go on after they have everything. An old value of a key could still arrive.
const AFTERMATH: Duration = Duration::from_secs(4);
/// It still covers the rejoin of a group after a switch.
const SHORT_AFTERMATH: Duration = Duration::from_millis(1_500);
/// A partition that is retried after this can miss a long poll of its consumer, and with it a drain.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) struct Play {
    stage: Stage,
    applications: Applications,
    /// The topic that migrates, and the compacted one. Readers join them all day.
    orders: Topic,
    prices: Topic,
    /// The newest topic. It is on the last chain.
    seasonal: Topic,
    /// Those of `orders` and `prices` that have applications.
    followed: Vec<Topic>,
    migrations: usize,
    /// The cluster that is lost, and since when.
    lost: Option<(&'static str, Duration)>,
    /// Until when clients may be waiting to reconnect.
    reconnected_at: Duration,
    /// Only with peers: the witnesses, and the topic of the transactions.
    peers: Option<(Trial, Topic)>,
}

impl Play {
    pub(crate) fn new(setup: &Setup, rng: Rng) -> Result<Self, String> {
        let mut stage = Stage::new(setup, rng)?;
        let applications =
            Applications::new(setup, Duration::from_millis(STALL_MS as u64) + setup.latency * 20);
        let mut create = |chain, name, is_table| {
            stage.create_topic(chain, name, PARTITIONS, is_table)?;
            Ok::<_, String>(applications.add_topic(name, PARTITIONS, is_table))
        };
        // Pointsman keeps a table in order over a switch only with one log.
        let (orders, prices) = (create(0, "orders", false)?, create(0, "prices", !setup.strands_records())?);
        let seasonal = create(setup.chains.len() - 1, "b-0", false)?;
        let peers = match setup.peers {
            Some(_) => {
                let payments = create(setup.chains.len() - 1, "b-payments", false)?;
                Some((Trial::new(&mut stage)?, payments))
            }
            None => None,
        };
        Ok(Self {
            peers,
            stage,
            applications,
            orders,
            prices,
            seasonal,
            followed: Vec::new(),
            migrations: 0,
            lost: None,
            reconnected_at: Duration::ZERO,
        })
    }

    pub(crate) fn run(&mut self, steps: &[Step]) -> Result<(), String> {
        (0..self.stage.setup.instances).for_each(|instance| self.stage.start_instance(instance));
        // The first probes need about this long.
        self.stage.machine.run_for(CHECK_INTERVAL + self.stage.setup.latency * 10);
        self.stage.await_complete()?;
        self.open_topics(steps);
        if let Some((_, payments)) = &self.peers {
            self.applications.start_transactions(
                &mut self.stage.machine,
                payments,
                Rng::new(self.stage.rng.bits()),
            );
        }
        self.start_further_readers();
        self.stage.machine.run_for(self.stage.setup.scaled(Duration::from_secs(2)));
        for (step, number) in steps.iter().zip(1..) {
            log::note(&format!("step {number}: {step:?}"));
            self.apply(step).map_err(|why| format!("step {number}: {why}"))?;
            self.applications.resume_writers();
            self.stage.machine.run_for(step.pause);
        }
        self.finish()
    }

    /// Some of the judge's findings, one line for each client and kind.
    pub(crate) fn findings(&self, is_meant: impl Fn(Kind) -> bool) -> Vec<String> {
        let mut lines = Vec::new();
        for verdict in self.applications.day().judge() {
            for (kind, found) in verdict.findings.iter().filter(|(kind, _)| is_meant(**kind)) {
                lines.push(format!("{}: {}: {}; {}", verdict.client, kind.title(), found.count, found.first));
            }
        }
        lines
    }

    /// See [`Trial::judge`].
    pub(crate) fn judge_witnesses(&mut self, faults: Vec<String>) -> (String, Vec<String>) {
        match &self.peers {
            Some((trial, _)) => trial.judge(&mut self.stage, faults),
            None => (String::new(), faults),
        }
    }

    /// The numbers of records that were written and read.
    pub(crate) fn records(&self) -> (usize, usize) {
        let day = self.applications.day();
        let written = day.topics.iter().flat_map(|topic| &topic.writers).map(|writer| writer.writes.len());
        let read = day.topics.iter().flat_map(|topic| &topic.readers).map(|reader| reader.reads.len());
        (written.sum(), read.sum())
    }

    fn apply(&mut self, step: &Step) -> Result<(), String> {
        match step.event {
            Event::Quiet => {
                self.burst();
                self.strike(step)
            }
            Event::Switch { chain } => self.switch(chain, step),
            Event::Lose { chain, hangs } => self.lose(chain, hangs, step),
            Event::Partition { chain } => self.partition(chain),
            Event::Return => self.bring_back(step),
            Event::Replicate => {
                self.stage.setup.is_replicated = true;
                (0..self.stage.setup.instances).try_for_each(|instance| {
                    self.stage.strike(Fault::Restart { instance, down: Duration::ZERO })
                })?;
                self.stage.await_complete()
            }
            Event::Migrate => {
                self.migrations += 1;
                self.burst();
                let command = self.stage.begin_migration(&self.orders.name, self.migrations % 2);
                self.strike(step)?;
                self.stage.complete(command)
            }
            Event::Reset => {
                self.burst();
                let group = self.applications.mark_rewound(&self.orders);
                let command = self.stage.begin_reset(&group, &self.orders.name);
                self.strike(step)?;
                self.stage.complete(command).map(|()| self.applications.confirm_rewound(&self.orders))
            }
            Event::Create => {
                let name = format!("b-{}", self.applications.day().topics.len());
                self.stage.create_topic(self.stage.setup.chains.len() - 1, &name, PARTITIONS, false)?;
                self.seasonal = self.applications.add_topic(&name, PARTITIONS, false);
                self.open(&self.seasonal.clone());
                self.strike(step)
            }
            Event::Grow => {
                self.seasonal.partitions += 1;
                self.stage.grow(self.stage.setup.chains.len() - 1, &self.seasonal)?;
                self.open(&self.seasonal.clone());
                self.strike(step)
            }
        }
    }

    fn partition(&mut self, chain: usize) -> Result<(), String> {
        let (trial, _) = self.peers.as_mut().ok_or("the fleet has no peers")?;
        trial.await_settled(&mut self.stage)?;
        let (active, mut since) = (self.stage.active(chain)?, sys::now());
        self.applications.burst();
        let episode = trial.episode(&mut self.stage, chain, active)?;
        trial.retire_newcomer(&mut self.stage)?;
        self.stage.await_complete()?;
        // The fleet may count a cluster as lost at any moment while an instance lacks it. The copy may stall from the beginning.
        let begun = since;
        let cut = self.stage.setup.clusters().zip(0..).filter(|(_, number)| episode.cuts(*number));
        let cut: Vec<&str> = cut.map(|(name, _)| name).collect();
        while since < sys::now() {
            cut.iter().for_each(|name| self.add_outage(name, since, Some(since.saturating_sub(begun))));
            since += Duration::from_millis(STALL_MS as u64);
        }
        Ok(())
    }

    /// Notes an outage that ends now. `lag`: that of the copy at its start.
    fn add_outage(&self, lost: &str, since: Duration, lag: Option<Duration>) {
        let (last, has_migrated) = (self.stage.setup.chains.len() - 1, self.migrations > 0);
        let has = |chain: usize| self.stage.setup.chains[chain].contains(&lost);
        // The day has `orders`, `prices`, and then the seasonal topics.
        let is_on_chain = [has(0) || has_migrated, has(0)].into_iter().chain(iter::repeat(has(last)));
        for (topic, is_on_chain) in self.applications.day().topics.iter_mut().zip(is_on_chain) {
            topic.outages.extend(is_on_chain.then_some(since..sys::now()));
            topic.lags.extend(lag.map(|lag| (since, lag)));
        }
    }

    /// Puts requests in flight.
    fn burst(&mut self) {
        self.applications.burst();
        self.stage.machine.run_for(self.stage.setup.latency * 10);
    }

    fn strike(&mut self, step: &Step) -> Result<(), String> {
        let Some((delay, fault)) = step.fault else { return Ok(()) };
        self.stage.machine.run_for(delay);
        log::note(&format!("{fault:?}"));
        if matches!(fault, Fault::Cut { .. }) {
            self.reconnected_at = sys::now() + RETRY_BACKOFF;
        }
        self.stage.strike(fault)
    }

    fn switch(&mut self, chain: usize, step: &Step) -> Result<(), String> {
        if self.stage.setup.strands_records() {
            self.catch_up();
        }
        let active = self.stage.active(chain)?;
        // Only a drain that nothing disturbs has to deliver the last records.
        if !self.stage.setup.strands_records() || (step.fault.is_none() && sys::now() >= self.reconnected_at)
        {
            self.burst();
        }
        let standby = self.stage.setup.chains[chain].iter().find(|cluster| **cluster != active);
        let command = self.stage.begin_switch(chain, standby.ok_or("there is no standby")?);
        self.strike(step)?;
        self.stage.complete(command)?;
        if self.stage.setup.strands_records() {
            self.stage.active(chain)?;
            self.catch_up();
        }
        Ok(())
    }

    fn lose(&mut self, chain: usize, hangs: bool, step: &Step) -> Result<(), String> {
        if self.stage.setup.strands_records() {
            self.catch_up();
        } else {
            // The lost cluster gets records that nobody has read.
            let backlog = self.stage.rng.ms(0, 2_000);
            self.stage.machine.freeze(READERS, backlog + self.stage.setup.latency * 20);
            self.stage.machine.run_for(backlog);
        }
        let active = self.stage.active(chain)?;
        if self.stage.setup.is_replicated && self.stage.rng.chance(60) {
            self.delay_copy(chain, active);
        }
        if !self.stage.setup.strands_records() {
            self.burst();
        }
        log::note(&format!("{active} is lost"));
        self.stage.lose(active, hangs);
        self.lost = Some((active, sys::now()));
        self.applications.resume_writers();
        self.strike(step)?;
        if self.stage.setup.has_standbys() {
            self.stage.await_leaving(chain, active)?;
        }
        self.start_further_readers();
        Ok(())
    }

    /// Leaves records on the active cluster that its standby lacks, and copies in flight.
    fn delay_copy(&mut self, chain: usize, active: &str) {
        let Stage { machine, rng, setup, .. } = &mut self.stage;
        let time = setup.latency * 30;
        for standby in setup.chains[chain].iter().filter(|cluster| **cluster != active) {
            machine.freeze(standby, time + rng.ms(0, 200));
        }
        self.applications.burst();
        machine.run_for(time);
    }

    fn bring_back(&mut self, step: &Step) -> Result<(), String> {
        // Without a standby an outage excuses nothing.
        if let Some((lost, since)) = self.lost.take().filter(|_| self.stage.setup.has_standbys()) {
            self.add_outage(lost, since, self.stage.setup.turns_replication_on.then_some(Duration::MAX));
        }
        self.stage.bring_back()?;
        self.start_further_readers();
        self.strike(step)?;
        self.stage.await_complete()
    }

    /// A short day has applications on the topics that its events concern, and seldom on others.
    fn open_topics(&mut self, steps: &[Step]) {
        let Stage { rng, setup, .. } = &mut self.stage;
        let has = |is_meant: fn(Event) -> bool| steps.iter().any(|step| is_meant(step.event));
        let has_all = setup.is_long || rng.chance(5);
        let has_orders = has(|event| matches!(event, Event::Migrate | Event::Reset)) || rng.chance(40);
        self.followed.extend((has_all || has_orders).then(|| self.orders.clone()));
        self.followed.extend((has_all || !has_orders).then(|| self.prices.clone()));
        self.followed.clone().iter().for_each(|topic| self.open(topic));
        if has_all
            || has(|event| {
                matches!(
                    event,
                    Event::Grow
                        | Event::Switch { chain: 1 }
                        | Event::Partition { chain: 1 }
                        | Event::Lose { chain: 1, .. }
                )
            })
        {
            self.open(&self.seasonal.clone());
        }
    }

    /// Starts a writer and a group.
    fn open(&mut self, topic: &Topic) {
        let Stage { machine, rng, .. } = &mut self.stage;
        self.applications.start_writer(machine, topic, Rng::new(rng.bits()));
        self.applications.start_reader(machine, topic, 1 + usize::from(rng.chance(30)));
    }

    /// Starts readers that need the whole history, most of them with `assign`.
    fn start_further_readers(&mut self) {
        let Stage { machine, rng, setup, .. } = &mut self.stage;
        for topic in self.followed.iter().filter(|_| !setup.strands_records()) {
            self.applications.start_reader(machine, topic, usize::from(rng.chance(30)));
        }
    }

    fn finish(&mut self) -> Result<(), String> {
        log::note("last readers");
        self.stage.await_complete()?;
        self.start_further_readers();
        if let Some((_, payments)) = &self.peers {
            self.applications.read_transactions(
                &mut self.stage.machine,
                payments,
                Rng::new(self.stage.rng.bits()),
            );
        }
        self.applications.expect_progress();
        self.wait(|play| play.findings(|kind| kind == Kind::Dead).is_empty());
        self.catch_up();
        self.stage.machine.run_for(if self.stage.setup.is_long { AFTERMATH } else { SHORT_AFTERMATH });
        if self.stage.setup.is_replicated {
            self.stage.verify_copies()?;
        }
        self.stage.check_instances()
    }

    /// Stops the writers, and waits until the readers have all records.
    fn catch_up(&mut self) {
        self.applications.stop_writers();
        self.wait(|play| !play.applications.has_records_in_flight());
        self.wait(|play| {
            play.findings(|kind| matches!(kind, Kind::Unconsumed | Kind::WrongValue)).is_empty()
        });
    }

    /// What is still missing after the wait is left to the judge.
    fn wait(&mut self, is_done: impl Fn(&Self) -> bool) {
        let started = sys::now();
        while sys::now() < started + PATIENCE && !is_done(self) {
            // Most waits are short, and each check runs the judge.
            self.stage.machine.run_for(CHECK_INTERVAL + sys::now().saturating_sub(started) / 4);
        }
    }
}
