//! The course of a day: which applications run, what each event does, and what the judge finds.

mod claims;
mod cues;
mod evidence;
mod outages;
mod partial;
mod positions;
mod sites;
mod variety;
mod world;

use crate::{
    applications::{Applications, READERS, Topic},
    log, observer,
    peers::Trial,
    plan::{Ending, Event, Fault, Plant, STALL_MS, Step},
    requests::Request,
    setup::{PARTITIONS, Setup},
    stage::{PATIENCE, Stage},
    sys,
};
use evidence::Scope;
use outages::Lost;
use pointsman_sandbox::{Action, Injected, client::batch::Record};
use pointsman_testkit::{
    judge::{Kind, promises},
    rng::Rng,
};
use pointsman_wire::{ApiKey, Struct};
use std::{sync::Arc, time::Duration};

/// The most partitions of the compacted topic. The copier needs two lanes for them.
const TABLE_PARTITIONS: u16 = 40;
/// How long readers go on after they have everything. An old value of a key could still arrive.
const AFTERMATH: Duration = Duration::from_secs(4);
/// It still covers the rejoin of a group after a switch.
const SHORT_AFTERMATH: Duration = Duration::from_millis(1_500);
/// A partition that is retried after this can miss a long poll of its consumer, and with it a drain.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// The calm before the first event. Its records and commits have to be copied by then.
const HISTORY: Duration = Duration::from_secs(5);
const INVALID_TXN_STATE: i16 = 48;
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
    /// Whether a step may have kept instances from knowing which offsets clients have seen.
    is_disturbed: bool,
    lost: Option<Lost>,
    closures: Vec<claims::Closure>,
    /// Until when clients may be waiting to reconnect.
    reconnected_at: Duration,
    /// The topic of the transactions. It is on the last chain.
    payments: Option<Topic>,
    /// The topic with empty and idle partitions.
    idle: Option<Topic>,
    /// Only with network partitions.
    witnesses: Option<Trial>,
    world: world::World,
}

impl Play {
    pub(crate) fn new(setup: &Setup, rng: Rng) -> Result<Self, String> {
        let mut stage = Stage::new(setup, rng)?;
        let mut applications =
            Applications::new(setup, Duration::from_millis(STALL_MS as u64) + setup.latency * 20);
        let mut create = |chain, name, is_table| {
            let partitions = match name {
                "orders" => setup.partitions,
                "prices" => setup.partitions.min(TABLE_PARTITIONS),
                _ => PARTITIONS,
            };
            stage.create_topic(chain, name, partitions, is_table)?;
            Ok::<_, String>(applications.add_topic(name, partitions, is_table))
        };
        // Pointsman keeps a table in order over a switch only with one log.
        let (orders, prices) = (create(0, "orders", false)?, create(0, "prices", !setup.strands_records())?);
        let seasonal = create(setup.chains.len() - 1, "b-0", false)?;
        let payments = setup
            .has_transactions
            .then(|| create(setup.chains.len() - 1, "b-payments", false))
            .transpose()?;
        Ok(Self {
            payments,
            witnesses: setup.has_partitions().then(|| Trial::new(&mut stage)).transpose()?,
            stage,
            applications,
            orders,
            prices,
            seasonal,
            followed: Vec::new(),
            idle: None,
            migrations: 0,
            is_disturbed: false,
            lost: None,
            closures: Vec::new(),
            world: world::World::default(),
            reconnected_at: Duration::ZERO,
        })
    }

    /// Returns what `replication verify` objects to at the end. An error says why the day has not got there.
    pub(crate) fn run(&mut self, steps: &[Step]) -> Result<Option<String>, String> {
        self.prepare_variety(steps)?;
        if let Some(sites) = self.stage.setup.sites {
            return self.run_on_sites(sites, steps).and_then(|()| self.finish());
        }
        (0..self.stage.setup.instances).for_each(|instance| self.stage.start_instance(instance));
        // The first probes need about this long.
        self.stage.machine.run_for(CHECK_INTERVAL + self.stage.setup.latency * 10);
        self.stage.await_complete()?;
        self.open_topics(steps);
        self.start_variety(steps);
        observer::restart(&mut self.stage, &self.applications);
        if let Some(payments) = &self.payments {
            let Stage { machine, rng, .. } = &mut self.stage;
            self.applications.start_transactions(machine, payments, Rng::new(rng.bits()));
        }
        self.start_further_readers();
        self.read_payments();
        self.applications.burst();
        self.stage.machine.run_for(HISTORY);
        cues::expect_lines(steps);
        for (step, number) in steps.iter().zip(1..) {
            log::note(&format!("step {number}: {step:?}"));
            if self.lost.is_none() {
                self.note_copies();
            }
            self.begin_step(step);
            self.play(*step).map_err(|why| format!("step {number}: {why}"))?;
            self.end_step(step);
            self.applications.resume_writers();
            self.stage.machine.run_for(step.pause);
        }
        self.finish()
    }

    /// Some of the judge's findings, one line for each client and kind.
    pub(crate) fn findings(&self, is_meant: impl Fn(Kind) -> bool) -> Vec<String> {
        let mut day = self.applications.day();
        day.topics[self.prices.index].supplanted.clone_from(&self.stage.strays.borrow().supplanted);
        day.findings(is_meant)
    }

    /// See [`Trial::judge`].
    pub(crate) fn judge_witnesses(&mut self, faults: Vec<String>) -> (String, Vec<String>) {
        match &self.witnesses {
            Some(trial) => {
                // `prices` stays on the first chain, and the topic behind it on the last.
                let incidents = self.applications.day().topics[self.prices.index..]
                    .iter()
                    .map(|topic| topic.incidents.clone())
                    .collect();
                trial.judge(&mut self.stage, incidents, faults)
            }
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
        step.lag.map_or(Ok(()), |time| self.refuse_copies(time))?;
        let is_closed = self.lost.as_ref().is_some_and(|lost| !lost.is_replaced());
        match step.event {
            // No cluster is active, so there is none to leave and no standby to lose.
            Event::Switch { .. } | Event::Lose { .. } | Event::LoseStandby { .. } if is_closed => {
                self.strike(step)
            }
            Event::Quiet => {
                self.burst();
                self.strike(step)
            }
            Event::Switch { chain, strays } => self.switch(chain, strays, step),
            Event::Stray { is_resent } => {
                let active = self.stage.active(0)?;
                self.deliver_stray(self.unanswered(), self.stage.setup.standby(0, active), is_resent)
            }
            Event::Lose { chain, ending } => self.lose(chain, ending, step),
            Event::LoseStandby { chain } => self.lose_standby(chain, step),
            Event::Partition { chain } => self.partition(chain),
            Event::Scene(scene) => self.play_scene(scene),
            Event::Outgrow { chain } => self.outgrow_standby(chain),
            Event::Return => self.bring_back(step),
            Event::Replicate => self.restart_with(|setup| setup.is_replicated = true),
            Event::Exclude => self.restart_with(|setup| setup.excludes_orders = true),
            Event::RefuseFirstCopy => self.refuse_first_copy(),
            Event::Sleep(process, time) => {
                self.stage.machine.freeze(process, time);
                self.note_during(
                    promises::Event::Connections,
                    Scope::All,
                    sys::now()..sys::now() + time,
                    None,
                );
                Ok(())
            }
            Event::LoseCommitAnswer => {
                self.applications.lose_commit_answer();
                self.note(promises::Event::Connections, Scope::All, sys::now());
                Ok(())
            }
            Event::PauseTransaction(time) => {
                self.applications.pause_transaction(time);
                Ok(())
            }
            Event::OpenTransaction { commits } => self.open_transaction(commits),
            Event::Logged(text) => self.await_logged(text),
            Event::HideOutcomes => self.hide_outcomes(step),
            Event::World(change) => self.change(change, step),
            Event::Impair(how) => self.impair(how, step),
            Event::StandStill => self.stand_still(),
            Event::Maintain => self.maintain(),
            Event::LoseUnprotected => self.lose_unprotected(),
            Event::AppendTime => self.set_append_time(),
            Event::Plant(plant) => self.plant(plant),
            Event::Migrate => self.migrate(step),
            Event::Reset => self.reset(step),
            Event::Join => {
                self.applications.start_reader(&mut self.stage.machine, &self.followed[0], 2);
                self.strike(step)
            }
            Event::Create => {
                let name = format!("b-{}", self.applications.day().topics.len());
                self.stage.create_topic(self.stage.setup.chains.len() - 1, &name, PARTITIONS, false)?;
                self.seasonal = self.applications.add_topic(&name, PARTITIONS, false);
                observer::restart(&mut self.stage, &self.applications);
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

    fn restart_with(&mut self, change: fn(&mut Setup)) -> Result<(), String> {
        let since = sys::now();
        change(&mut self.stage.setup);
        for instance in 0..self.stage.setup.instances {
            self.stage.strike(Fault::Restart { instance, down: Duration::ZERO })?;
        }
        self.stage.await_complete()?;
        self.note(promises::Event::LoneInstance, Scope::All, since);
        self.note(promises::Event::Replication, Scope::All, since);
        Ok(())
    }

    fn migrate(&mut self, step: &Step) -> Result<(), String> {
        self.migrations += 1;
        self.burst();
        let (since, command) =
            (sys::now(), self.stage.begin_migration(&self.orders.name, self.migrations % 2));
        self.strike(step)?;
        self.stage.complete(command).map(|()| self.note(promises::Event::Migration, Scope::Orders, since))
    }

    fn reset(&mut self, step: &Step) -> Result<(), String> {
        let active = self.stage.setup.strands_records().then(|| self.stage.active(0)).transpose()?;
        self.burst();
        let held = active.map(|active| self.stage.held(active, &self.orders.name));
        let group = self.applications.mark_rewound(&self.orders, held);
        let (since, command) = (sys::now(), self.stage.begin_reset(&group, &self.orders.name));
        self.strike(step)?;
        self.stage.complete(command)?;
        self.applications.confirm_rewound(&self.orders);
        self.note(promises::Event::Reset, Scope::Orders, since);
        Ok(())
    }

    fn hide_outcomes(&mut self, step: &Step) -> Result<(), String> {
        let time = sys::now()..sys::now() + step.pause;
        self.note_during(promises::Event::Connections, Scope::Payments, time, None);
        self.alter_outcomes(pointsman_core::support::error::COORDINATOR_NOT_AVAILABLE, 1 << 30)
    }

    /// The active cluster carries out so many EndTxn requests, and answers with this error.
    fn alter_outcomes(&mut self, code: i16, times: usize) -> Result<(), String> {
        let fail = move |answer: &mut Struct| *answer = answer.clone().with("ErrorCode", code);
        let (active, action) = (self.stage.active(0)?, Action::Alter(Arc::new(fail)));
        self.stage.inject(active, Injected { api: ApiKey::END_TXN.0, broker: None, times, action });
        Ok(())
    }

    fn plant(&mut self, plant: Plant) -> Result<(), String> {
        match plant {
            Plant::Duplicate => {
                let record = self.applications.first_record(&self.orders);
                self.stage.write_at(self.stage.setup.bootstrap(), &self.orders.name, record);
            }
            Plant::Error => self.alter_outcomes(INVALID_TXN_STATE, 1)?,
            Plant::Pause => self.stage.machine.freeze(READERS, HISTORY),
            Plant::Expiry => {
                self.stage.setup.clusters().for_each(|name| self.stage.cluster(name).expire(i64::MAX));
            }
            Plant::Holes => {
                let active = self.stage.active(0)?;
                self.stage
                    .cluster(self.stage.setup.standby(0, active))
                    .compact(&self.stage.real(&self.orders.name));
            }
        }
        Ok(())
    }

    /// Puts requests in flight.
    fn burst(&mut self) {
        self.applications.burst();
        self.stage.machine.run_for(self.stage.setup.latency * 10);
    }

    fn strike(&mut self, step: &Step) -> Result<(), String> {
        let Some((delay, fault)) = step.fault else { return Ok(()) };
        step.cue.map_or(Ok(()), |cue| self.await_logged(cue))?;
        self.stage.machine.run_for(delay);
        log::note(&format!("{fault:?}"));
        if matches!(fault, Fault::Cut { .. }) {
            self.reconnected_at = sys::now() + RETRY_BACKOFF;
        }
        let event = match fault {
            Fault::Join => {
                self.applications.add_members(&mut self.stage.machine);
                return Ok(());
            }
            Fault::Restart { .. }
            | Fault::RestartLeader
            | Fault::CrashLeader
            | Fault::Crash { .. }
            | Fault::Disk(_)
            | Fault::Pause { .. } => {
                self.stage.setup.peers.map_or(promises::Event::LoneInstance, |_| promises::Event::Instance)
            }
            Fault::Cut { .. } | Fault::KillBroker(_) => promises::Event::Connections,
            Fault::Stall(_) => promises::Event::Stall,
            Fault::LoseEtcd(_) => promises::Event::Etcd,
        };
        let since = sys::now();
        self.stage.strike(fault).map(|()| self.note(event, Scope::All, since))
    }

    fn switch(&mut self, chain: usize, strays: bool, step: &Step) -> Result<(), String> {
        if self.stage.setup.strands_records() {
            self.catch_up();
        } else if self.lost.is_some() {
            // The last standby has to follow the new active cluster first.
            self.stage.await_ready()?;
        }
        let active = self.stage.active(chain)?;
        // Only a drain that nothing disturbs has to deliver the last records.
        if !self.stage.setup.strands_records() || (step.fault.is_none() && sys::now() >= self.reconnected_at)
        {
            self.burst();
        }
        let may_stray = |topic: &Topic| topic.is_table || self.migrations == 0;
        let stray =
            (strays && chain == 0 && self.followed.last().is_some_and(may_stray)).then(|| self.unanswered());
        let target = self.stage.draw_standby(chain, active);
        let (since, command) = (sys::now(), self.stage.begin_switch(chain, target));
        self.strike(step)?;
        self.stage.complete(command)?;
        let is_left = self.stage.await_switch(chain)? != active;
        self.note(promises::Event::Switch, Scope::Chain(chain), since);
        if let Some(stray) = stray.filter(|_| is_left) {
            let is_resent = self.stage.rng.chance(50);
            self.deliver_stray(stray, active, is_resent)?;
        }
        if self.stage.setup.strands_records() {
            self.stage.active(chain)?;
            self.catch_up();
        }
        Ok(())
    }

    /// A write of now that the network delays.
    fn unanswered(&self) -> (Topic, Record) {
        let topic = self.followed[self.followed.len() - 1].clone();
        let record = self.applications.unanswered_record(&topic);
        (topic, record)
    }

    /// It reaches the former cluster of the first chain. Its producer has resent it, or has given up.
    fn deliver_stray(
        &mut self,
        (topic, mut record): (Topic, Record),
        former: &str,
        is_resent: bool,
    ) -> Result<(), String> {
        let stage = &mut self.stage;
        if is_resent {
            self.applications.write_directly(&topic, 1, |resent| {
                record = Record { timestamp: record.timestamp - 1, ..resent };
                stage.ask(&stage.setup.bootstrap(), &Request::produce(&topic.name, record.clone()))
            })?;
        }
        self.stage.machine.run_for(self.stage.rng.ms(0, 1_500));
        self.burst();
        log::note(&format!("a write reaches {former}"));
        let uncleaned_until = Some(sys::now() + Duration::from_secs(1));
        self.stage.strays.send_modify(|strays| strays.uncleaned_until = uncleaned_until);
        self.stage.write_at(self.stage.setup.servers(former), &self.stage.real(&topic.name), record);
        self.note(promises::Event::Connections, Scope::Chain(0), sys::now());
        Ok(())
    }

    /// A short day has applications on the topics that its events concern, and seldom on others.
    fn open_topics(&mut self, steps: &[Step]) {
        let Stage { rng, setup, .. } = &mut self.stage;
        let has = |is_meant: fn(Event) -> bool| steps.iter().any(|step| is_meant(step.event));
        let has_partial_outage = has(|event| {
            matches!(
                event,
                Event::Impair(_)
                    | Event::StandStill
                    | Event::Maintain
                    | Event::LoseUnprotected
                    | Event::AppendTime
                    | Event::Lose { ending: Ending::SilentSite, .. }
            )
        });
        let has_all = setup.is_long || has_partial_outage || rng.chance(5);
        let has_orders =
            has(|event| matches!(event, Event::Migrate | Event::Reset | Event::Exclude | Event::Plant(_)))
                || setup.partitions > TABLE_PARTITIONS
                || rng.chance(40);
        self.followed.extend((has_all || has_orders || setup.has_world).then(|| self.orders.clone()));
        self.followed.extend((has_all || !has_orders).then(|| self.prices.clone()));
        self.followed.clone().iter().for_each(|topic| self.open(topic));
        if has_all
            || has(|event| {
                matches!(
                    event,
                    Event::Grow
                        | Event::Switch { chain: 1, .. }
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

    fn read_payments(&mut self) {
        if let Some(payments) = &self.payments {
            self.applications.read_transactions(
                &mut self.stage.machine,
                payments,
                Rng::new(self.stage.rng.bits()),
            );
        }
    }

    fn finish(&mut self) -> Result<Option<String>, String> {
        log::note("last readers");
        let is_complete = !self.stays_lost()?;
        if is_complete {
            self.stage.await_complete()?;
        }
        self.start_further_readers();
        self.read_payments();
        self.applications.expect_progress();
        self.wait(|play| play.findings(|kind| kind == Kind::Dead).is_empty());
        self.catch_up();
        self.stage.machine.run_for(if self.stage.setup.is_long { AFTERMATH } else { SHORT_AFTERMATH });
        if is_complete {
            self.note_copies();
        }
        if self.stage.setup.fails_back {
            self.note_failbacks()?;
        }
        self.check_closures()?;
        self.stage.check_instances()?;
        Ok((self.stage.setup.is_replicated && is_complete)
            .then(|| self.stage.verify_copies().err())
            .flatten())
    }

    /// Stops the writers, and waits until the readers have all records.
    fn catch_up(&mut self) {
        self.applications.stop_writers();
        self.wait(|play| !play.applications.has_records_in_flight());
        self.wait(|play| {
            play.findings(|kind| {
                matches!(kind, Kind::Unconsumed | Kind::WrongValue | Kind::PartialTransaction)
            })
            .is_empty()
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
