//! Episodes of a fleet with peers, and what must hold: one cluster acknowledges, traffic outlives etcd, and everything recovers.

use crate::{
    family, log,
    plan::STALL_MS,
    setup::{self, Setup},
    stage::{PATIENCE, Stage},
    sys,
};
use pointsman_testkit::{
    judge::{
        Class, Day, Incident, Loss,
        promises::{Event, Mode},
    },
    partitions::{Action, Episode, INSTANCES, NEWCOMER, Node, Scene, Witnesses, check_settled},
    rng::Rng,
};
use std::{mem::ManuallyDrop, ops::Range, sync::Arc, time::Duration};

/// It is never stalled, so it gets answers in the order in which instances send them.
const PROCESS: &str = "witness";
/// One for each chain.
const TOPICS: [&str; 2] = ["witness", "b-witness"];
const PACE: Duration = Duration::from_millis(400);
/// The longest silence without an event. A failure of etcd alone is none for a fleet with peers.
const SILENCE: Duration = Duration::from_secs(2);

/// The witnesses of a day.
pub(crate) struct Trial {
    /// By chain.
    witnesses: Vec<Arc<Witnesses>>,
    has_newcomer: bool,
    scenes: Vec<Scene>,
    /// The episodes in which only etcd has failed.
    without_etcd: Vec<Range<Duration>>,
}

/// A lean day: one episode, and no applications but the witnesses. Returns a summary, and the faults.
pub(crate) fn play(setup: &Setup, rng: Rng) -> Result<(String, Vec<String>), String> {
    // The process ends next, which frees everything faster.
    let stage = &mut *ManuallyDrop::new(Stage::new(setup, rng)?);
    let mut trial = Trial::new(stage)?;
    (0..setup.instances).for_each(|instance| stage.start_instance(instance));
    let mut incidents = vec![Vec::new(); setup.chains.len()];
    let played = trial.play_lean(stage, &mut incidents);
    let (summary, faults) = trial.judge(stage, incidents, Vec::from_iter(played.err()));
    Ok((format!("{:.0?}, {summary}digest {:016x}", sys::now(), sys::digest()), faults))
}

impl Trial {
    pub(crate) fn new(stage: &mut Stage) -> Result<Self, String> {
        let topics = &TOPICS[..stage.setup.chains.len()];
        topics
            .iter()
            .enumerate()
            .try_for_each(|(chain, topic)| stage.create_topic(chain, topic, 1, false))?;
        let witnesses = topics.iter().map(|topic| Witnesses::new(topic, PACE, sys::now())).collect();
        let trial = Self { witnesses, has_newcomer: false, scenes: Vec::new(), without_etcd: Vec::new() };
        (0..=NEWCOMER).for_each(|number| trial.add_witness(stage, number));
        Ok(trial)
    }

    /// `incidents`: those of each chain.
    fn play_lean(&mut self, stage: &mut Stage, incidents: &mut [Vec<Incident>]) -> Result<(), String> {
        self.await_settled(stage)?;
        family::branch(stage)?;
        let mode = if stage.setup.is_replicated { Mode::Asynchronous } else { Mode::OneLog };
        let incident = |event, since, loss| Incident { event, mode, time: since..sys::now(), loss };
        let (chain, begun) = (stage.rng.below(stage.setup.chains.len()), sys::now());
        let episode = self.episode(stage, chain, stage.setup.chains[chain][0])?;
        for (of_chain, first) in incidents.iter_mut().zip([0, 2]) {
            of_chain.push(incident(Event::Instance, begun, None));
            if episode.cuts(first) || episode.cuts(first + 1) {
                // The fleet may count a cluster as lost at any moment while an instance lacks it.
                of_chain.push(incident(
                    Event::Failover,
                    begun,
                    Some(Loss { until: sys::now(), is_final: false }),
                ));
                of_chain.push(incident(Event::Return, sys::now(), None));
            }
        }
        incidents[chain].push(incident(Event::Switch, begun, None));
        if stage.rng.chance(5) {
            let (active, since) = (stage.active(chain)?, sys::now());
            let command = stage.begin_switch(chain, stage.setup.standby(chain, active));
            stage.complete(command).map_err(|why| format!("no switch after the repair: {why}"))?;
            self.await_served(stage, PATIENCE)?;
            incidents[chain].push(incident(Event::Switch, since, None));
        }
        Ok(())
    }

    /// Draws and plays an episode on a settled fleet, and waits until it has recovered.
    pub(crate) fn episode(
        &mut self,
        stage: &mut Stage,
        chain: usize,
        active: &str,
    ) -> Result<Episode, String> {
        let clusters = if stage.setup.chains.len() > 1 { 4 } else { 2 };
        let number = (0..clusters).find(|number| Node::Cluster(*number).to_string() == active).unwrap_or(0);
        let (episode, since) =
            (Episode::draw(&mut stage.rng, clusters, number, stage.setup.latency), sys::now());
        self.scenes.push(episode.scene);
        // Renewals and heartbeats are in any phase.
        stage.machine.run_for(stage.rng.ms(0, 500));
        let begun = sys::now();
        for (at, action) in &episode.actions {
            stage.machine.run_for((begun + *at).saturating_sub(sys::now()));
            if matches!(action, Action::Pause(_)) {
                // The pause begins with requests in flight.
                self.witnesses[chain].hurry();
                stage.machine.run_for(stage.setup.latency * 3 / 2);
            }
            log::note(&format!("episode: {action}"));
            self.has_newcomer |= *action == Action::Start(NEWCOMER);
            stage.act(action, (chain, stage.setup.standby(chain, active)))?;
        }
        stage.machine.run_for((begun + episode.length).saturating_sub(sys::now()));
        let must_serve =
            episode.scene == Scene::Outage && episode.length + SILENCE < stage.setup.failsafe_timeout();
        if must_serve {
            self.await_served(stage, SILENCE)
                .map_err(|why| format!("traffic has stopped without etcd: {why}"))?;
        }
        log::note("episode: Repair");
        stage.repair();
        self.await_settled(stage).map_err(|why| format!("no recovery: {why}"))?;
        self.without_etcd.extend(must_serve.then(|| since..sys::now()));
        Ok(episode)
    }

    /// Stops the newcomer, if there is one.
    pub(crate) fn retire_newcomer(&mut self, stage: &mut Stage) -> Result<(), String> {
        if std::mem::take(&mut self.has_newcomer) { stage.retire(NEWCOMER.into()) } else { Ok(()) }
    }

    /// Waits until every instance serves, and has etcd and its peers.
    pub(crate) fn await_settled(&self, stage: &mut Stage) -> Result<(), String> {
        self.await_served(stage, PATIENCE)?;
        self.instances().try_for_each(|number| {
            stage.poll(|stage| check_settled(&stage.get(number.into(), "/v1/status")?))
        })
    }

    /// Adds the judge's findings to the faults of the day. Returns them after a part of the summary. `incidents`: those of each chain.
    pub(crate) fn judge(
        &self,
        stage: &mut Stage,
        incidents: Vec<Vec<Incident>>,
        mut faults: Vec<String>,
    ) -> (String, Vec<String>) {
        let (setup, has_recovered) = (&stage.setup, faults.is_empty());
        let delay = Duration::from_millis(STALL_MS as u64) + setup.latency * 20;
        // The incidents of a day that has failed are incomplete, so its pauses say nothing.
        let mut day = Day { delay, settling: SILENCE, is_virtual: has_recovered, ..Day::default() };
        for ((witnesses, chain), mut incidents) in
            self.witnesses.iter().cloned().zip(&setup.chains).zip(incidents)
        {
            let clusters = chain.iter().map(|name| ((*name).to_owned(), setup.servers(name))).collect();
            let (prefix, bootstrap) = (setup.prefix, has_recovered.then(|| setup.bootstrap()));
            // A held acknowledgement leaves after a switch if the new cluster has its record.
            let has_exact_times = setup.synchronous.is_none();
            let notes = async move { witnesses.finish(clusters, prefix, has_exact_times, bootstrap).await };
            let mut task = stage.machine.spawn(PROCESS, notes);
            match stage
                .machine
                .finish(&mut task, PATIENCE)
                .unwrap_or_else(|| Err("the logs cannot be read".into()))
            {
                Ok(mut topic) => {
                    incidents.retain(|incident| {
                        !self.without_etcd.iter().any(|time| time.contains(&incident.time.start))
                    });
                    topic.incidents = incidents;
                    topic
                        .writers
                        .iter_mut()
                        .take(INSTANCES.into())
                        .for_each(|writer| writer.steady.clone_from(&self.without_etcd));
                    day.topics.push(topic);
                }
                Err(why) => faults.push(why),
            }
        }
        faults.extend(day.findings(|kind| kind.class() == Class::Fault));
        let writes = day.topics.iter().flat_map(|topic| &topic.writers).flat_map(|writer| &writer.writes);
        let acknowledged = writes.filter(|write| write.offset.is_some()).count();
        (format!("{:?}, {acknowledged} acknowledgements, ", self.scenes), faults)
    }

    fn await_served(&self, stage: &mut Stage, limit: Duration) -> Result<(), String> {
        let (deadline, mut since) = (sys::now() + limit, sys::now());
        self.witnesses.iter().for_each(|witnesses| witnesses.hurry());
        loop {
            stage.machine.run_for(PACE / 10);
            for number in self.instances() {
                if !stage.supervise(number.into())? {
                    since = sys::now() + PACE;
                }
            }
            let served = self.instances().try_for_each(|number| {
                self.witnesses.iter().try_for_each(|of| of.check_served(number, since))
            });
            if served.is_ok() || sys::now() >= deadline {
                return served;
            }
        }
    }

    fn instances(&self) -> Range<u8> {
        0..INSTANCES + u8::from(self.has_newcomer)
    }

    fn add_witness(&self, stage: &mut Stage, number: u8) {
        for witnesses in &self.witnesses {
            stage.machine.spawn(PROCESS, witnesses.clone().write(number, setup::first_slot(number.into())));
        }
    }
}
