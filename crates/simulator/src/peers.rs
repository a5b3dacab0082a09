//! Episodes of a fleet with peers, and what must hold: one cluster acknowledges, traffic outlives etcd, and everything recovers.

use crate::{
    family, log,
    setup::{self, Setup},
    stage::{PATIENCE, Stage},
    sys,
};
use pointsman_testkit::{
    partitions::{Action, Episode, INSTANCES, NEWCOMER, Node, Scene, Witnesses, check_settled},
    rng::Rng,
};
use std::{mem::ManuallyDrop, sync::Arc, time::Duration};

/// It is never stalled, so it gets answers in the order in which instances send them.
const PROCESS: &str = "witness";
/// One for each chain.
const TOPICS: [&str; 2] = ["witness", "b-witness"];
const PACE: Duration = Duration::from_millis(400);
/// The longest silence while only etcd fails.
const SILENCE: Duration = Duration::from_secs(2);

/// The witnesses of a day.
pub(crate) struct Trial {
    /// By chain.
    witnesses: Vec<Arc<Witnesses>>,
    has_newcomer: bool,
    scenes: Vec<Scene>,
}

/// A lean day: one episode, and no applications but the witnesses. Returns a summary, and the faults.
pub(crate) fn play(setup: &Setup, rng: Rng) -> Result<(String, Vec<String>), String> {
    // The process ends next, which frees everything faster.
    let stage = &mut *ManuallyDrop::new(Stage::new(setup, rng)?);
    let mut trial = Trial::new(stage)?;
    (0..setup.instances).for_each(|instance| stage.start_instance(instance));
    let played = trial.play_lean(stage);
    let (summary, faults) = trial.judge(stage, Vec::from_iter(played.err()));
    Ok((format!("{:.0?}, {summary}digest {:016x}", sys::now(), sys::digest()), faults))
}

impl Trial {
    pub(crate) fn new(stage: &mut Stage) -> Result<Self, String> {
        let topics = &TOPICS[..stage.setup.chains.len()];
        topics
            .iter()
            .enumerate()
            .try_for_each(|(chain, topic)| stage.create_topic(chain, topic, 1, false))?;
        let witnesses = topics
            .iter()
            .map(|topic| Witnesses::new(topic, PACE, stage.setup.synchronous.is_some()))
            .collect();
        let trial = Self { witnesses, has_newcomer: false, scenes: Vec::new() };
        (0..=NEWCOMER).for_each(|number| trial.add_witness(stage, number));
        Ok(trial)
    }

    fn play_lean(&mut self, stage: &mut Stage) -> Result<(), String> {
        self.await_settled(stage)?;
        family::branch(stage)?;
        let chain = stage.rng.below(stage.setup.chains.len());
        self.episode(stage, chain, stage.setup.chains[chain][0])?;
        if stage.rng.chance(5) {
            let active = stage.active(chain)?;
            let command = stage.begin_switch(chain, stage.setup.standby(chain, active));
            stage.complete(command).map_err(|why| format!("no switch after the repair: {why}"))?;
            self.await_served(stage, PATIENCE)?;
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
        let episode = Episode::draw(&mut stage.rng, clusters, number, stage.setup.latency);
        self.scenes.push(episode.scene);
        // Renewals and heartbeats are in any phase.
        stage.machine.run_for(stage.rng.ms(0, 500));
        let (begun, since) = (sys::now(), self.witnesses[0].now());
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
        let silences =
            self.witnesses.iter().flat_map(|of| (0..INSTANCES).map(|number| of.silence(number, since)));
        match silences.max().filter(|silence| must_serve && *silence > SILENCE) {
            Some(silence) => Err(format!("a silence of {silence:.1?} while only etcd failed")),
            None => Ok(episode),
        }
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

    /// Adds what the records show to the faults of the day. Returns them after a part of the summary.
    pub(crate) fn judge(&self, stage: &mut Stage, mut faults: Vec<String>) -> (String, Vec<String>) {
        let (setup, mut summary) = (&stage.setup, format!("{:?}, ", self.scenes));
        for (witnesses, chain) in self.witnesses.iter().cloned().zip(&setup.chains) {
            let clusters = chain.iter().map(|name| ((*name).to_owned(), setup.servers(name))).collect();
            let (prefix, bootstrap, has_recovered) = (setup.prefix, setup.bootstrap(), faults.is_empty());
            let mut task = stage.machine.spawn(PROCESS, async move {
                let counts = witnesses.judge(clusters, prefix, true).await?;
                if has_recovered { witnesses.read_back(bootstrap).await.map(|()| counts) } else { Ok(counts) }
            });
            match stage.machine.finish(&mut task, PATIENCE).unwrap_or_else(|| Err("no verdict".into())) {
                Ok((acks, changes)) => {
                    summary += &format!("{acks} acknowledgements over {changes} switches, ");
                }
                Err(why) => faults.push(why),
            }
        }
        (summary, faults)
    }

    fn await_served(&self, stage: &mut Stage, limit: Duration) -> Result<(), String> {
        let (deadline, mut since) = (sys::now() + limit, self.witnesses[0].now());
        self.witnesses.iter().for_each(|witnesses| witnesses.hurry());
        loop {
            stage.machine.run_for(PACE / 10);
            for number in self.instances() {
                if !stage.supervise(number.into())? {
                    since = self.witnesses[0].now() + PACE;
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

    fn instances(&self) -> std::ops::Range<u8> {
        0..INSTANCES + u8::from(self.has_newcomer)
    }

    fn add_witness(&self, stage: &mut Stage, number: u8) {
        for witnesses in &self.witnesses {
            stage.machine.spawn(PROCESS, witnesses.clone().write(number, setup::first_slot(number.into())));
        }
    }
}
