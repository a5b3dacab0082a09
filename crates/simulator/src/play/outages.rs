//! Clusters that are lost, cut off or behind, and their return.

use super::{Play, Scope, claims::Closure};
use crate::{
    applications::READERS,
    log, observer,
    plan::{Ending, STALL_MS, Step},
    sys,
};
use pointsman_sandbox::{Action, Injected};
use pointsman_testkit::judge::{Loss, promises::Event};
use pointsman_wire::ApiKey;
use std::{ops::Range, time::Duration};

/// How long a returning cluster is watched for the copier's first Fetch.
const REJOIN: Duration = Duration::from_secs(3);

/// A cluster that is down.
pub(super) struct Lost {
    name: &'static str,
    /// From the loss until the standbys were active.
    failover: Range<Duration>,
    /// What the loss means for each chain with this cluster.
    events: Vec<(usize, Event)>,
    is_final: bool,
    /// In a chain of three: the cluster that was already down.
    earlier: Option<Box<Lost>>,
}

impl Lost {
    /// Whether another cluster serves its chains.
    pub(super) fn is_replaced(&self) -> bool {
        self.events.iter().all(|(_, event)| *event != Event::Unavailable)
    }

    /// This loss, and the one before it.
    fn all(&self) -> impl Iterator<Item = &Self> {
        [self].into_iter().chain(self.earlier.as_deref())
    }
}

impl Play {
    pub(super) fn lose(&mut self, chain: usize, ending: Ending, step: &Step) -> Result<(), String> {
        // The promises are those for a standby that is ready, which the world or another loss may have ended.
        let needs_standby = ending == Ending::Destroyed || self.stage.setup.has_world || self.lost.is_some();
        let before = self.stage.actives()?;
        if needs_standby {
            self.stage.await_ready()?;
        }
        if self.stage.setup.strands_records() {
            self.catch_up();
        } else if ending != Ending::Sudden {
            // The lost cluster gets records that nobody has read.
            let backlog = self.stage.rng.ms(0, 2_000);
            self.stall(READERS, Scope::All, backlog + self.stage.setup.latency * 20);
            self.stage.machine.run_for(backlog);
        }
        let actives = self.stage.actives()?;
        let name = actives[chain];
        if needs_standby && actives != before {
            // An automatic failback has come in between.
            self.stage.await_ready()?;
        }
        if self.stage.setup.is_replicated && ending != Ending::Sudden && self.stage.rng.chance(60) {
            self.delay_copy(chain, name);
        }
        if ending == Ending::Overslept {
            let time = Duration::from_secs(8);
            let instance = crate::stage::process(self.stage.rng.below(self.stage.setup.instances));
            self.stage.machine.freeze(&instance, time);
            self.note_during(Event::Instance, Scope::All, sys::now()..sys::now() + time, None);
            self.burst();
        }
        if !self.stage.setup.strands_records() {
            self.burst();
        }
        log::note(&format!("{name} is lost"));
        self.note_copies();
        let (since, mut copies) = (sys::now(), self.copies_of_standbys(name));
        if ending == Ending::SilentSite {
            self.silence_leaders()?;
        }
        self.stage.lose(name, matches!(ending, Ending::Hangs | Ending::SilentSite));
        self.applications.resume_writers();
        if ending == Ending::Overslept {
            self.applications.rewrite_uncopied(&self.prices);
        }
        self.strike(step)?;
        let mut events = self.await_failovers(name, &actives, since)?;
        let is_served = events.iter().all(|(_, event)| *event != Event::Unavailable);
        if ending == Ending::Destroyed && !is_served && step.fault.is_none() {
            return Err("a standby in sync has not taken over".into());
        }
        let is_final = ending == Ending::Destroyed && is_served;
        if ending == Ending::Hangs && self.stage.setup.is_patient && is_served {
            events.push((chain, Event::Hang));
        }
        let earlier = self.lost.take().map(Box::new);
        self.lost = Some(Lost { name, failover: since..sys::now(), events, is_final, earlier });
        if is_served && !copies.is_empty() {
            let successor = self.stage.active(chain)?;
            self.note_copies_of_successor(copies.remove(successor).unwrap_or_default());
        }
        self.start_further_readers();
        Ok(())
    }

    fn await_failovers(
        &mut self,
        lost: &str,
        actives: &[&str],
        since: Duration,
    ) -> Result<Vec<(usize, Event)>, String> {
        let mut events = Vec::new();
        for (chain, active) in actives.iter().enumerate() {
            if *active == lost {
                let moves = self.stage.setup.has_standbys() && self.stage.await_leaving(chain, lost)?;
                if !moves && self.stage.setup.has_standbys() {
                    self.closures.push(Closure { chain, time: since..sys::now() });
                }
                events.push((chain, if moves { Event::Failover } else { Event::Unavailable }));
            } else if self.stage.setup.chains[chain].contains(&lost) {
                events.push((chain, Event::Standby));
            }
            if self.stage.setup.refuses_without_standby && self.stage.live(chain).len() < 2 {
                events.push((chain, Event::Refusal));
            }
        }
        Ok(events)
    }

    /// Leaves records on the active cluster that its standby lacks, and copies in flight.
    fn delay_copy(&mut self, chain: usize, active: &str) {
        let (time, standby) = (self.stage.setup.latency * 30, self.stage.draw_standby(chain, active));
        let longer = time + self.stage.rng.ms(0, 200);
        if self.stage.rng.chance(30) {
            // Only some connections are slow. The copies behind a delayed answer are written after it.
            let slow = Injected {
                api: ApiKey::PRODUCE.0,
                broker: None,
                times: 3,
                action: Action::Delay(time * 3 / 4),
            };
            self.stage.inject(standby, slow);
            self.note_during(Event::Stall, Scope::Cluster(standby), sys::now()..sys::now() + time * 2, None);
        } else {
            self.stall(standby, Scope::Cluster(standby), longer);
        }
        self.applications.burst();
        self.stage.machine.run_for(time);
    }

    /// The standbys take no copies of a topic for some time, and answer everything else.
    pub(super) fn refuse_copies(&mut self, time: Duration) -> Result<(), String> {
        for (chain, active) in self.stage.actives()?.into_iter().enumerate() {
            let standby = self.stage.draw_standby(chain, active);
            self.stage.refuse_for(standby, &self.followed[0].name, time);
        }
        self.note_during(Event::Stall, Scope::All, sys::now()..sys::now() + time, None);
        self.burst();
        Ok(())
    }

    pub(super) fn refuse_first_copy(&mut self) -> Result<(), String> {
        let (active, topic, since) = (self.stage.active(0)?, self.seasonal.clone(), sys::now());
        let standby = self.stage.setup.standby(0, active);
        self.stage.refuse_produces(standby, Some(&self.stage.real(&topic.name)));
        self.open(&topic);
        self.followed.push(topic);
        // Several batches wait by then.
        self.stage.machine.run_for(Duration::from_secs(4));
        self.catch_up();
        self.stage.accept_after_next_refusal(standby);
        self.note(Event::Stall, Scope::All, since);
        Ok(())
    }

    pub(super) fn stall(&mut self, process: &str, scope: Scope, time: Duration) {
        self.stage.machine.freeze(process, time);
        self.note_during(Event::Stall, scope, sys::now()..sys::now() + time, None);
    }

    pub(super) fn lose_standby(&mut self, chain: usize, step: &Step) -> Result<(), String> {
        let actives = self.stage.actives()?;
        let name = self.stage.draw_standby(chain, actives[chain]);
        self.burst();
        log::note(&format!("the standby {name} is lost"));
        self.note_copies();
        let since = sys::now();
        self.stage.lose(name, false);
        self.strike(step)?;
        let events = self.await_failovers(name, &actives, since)?;
        let earlier = self.lost.take().map(Box::new);
        self.lost = Some(Lost { name, failover: since..sys::now(), events, is_final: false, earlier });
        Ok(())
    }

    /// The cluster that was lost last returns, or an empty one replaces a destroyed one.
    pub(super) fn bring_back(&mut self, step: &Step) -> Result<(), String> {
        let Some(mut lost) = self.lost.take() else { return Ok(()) };
        self.lost = lost.earlier.take().map(|earlier| *earlier);
        let since = sys::now();
        self.note_outage(&lost, since);
        if lost.is_final { self.stage.replace_lost() } else { self.stage.bring_back() }?;
        observer::restart(&mut self.stage, &self.applications);
        self.start_further_readers();
        if self.stage.setup.is_replicated && self.stage.rng.chance(50) {
            // New values and the fault then meet the delivery of late records.
            let names = Vec::from_iter(self.followed.iter().map(|topic| &*topic.name));
            self.stage.await_fetch(lost.name, &names, REJOIN);
            self.stage
                .machine
                .run_for(self.stage.setup.latency * u32::try_from(self.stage.rng.below(30)).unwrap_or(0));
            self.applications.rewrite_uncopied(&self.prices);
        }
        self.strike(step)?;
        self.stage.await_complete()?;
        self.note(Event::Return, Scope::Cluster(lost.name), since);
        self.meet_damage_of_outage(since)
    }

    /// Returns whether the day ends without a cluster. One that no standby has replaced, or that writers wait for, has to come back.
    pub(super) fn stays_lost(&mut self) -> Result<bool, String> {
        let is_missed =
            |lost: &Lost| !lost.is_final || lost.events.iter().any(|(_, event)| *event == Event::Refusal);
        while self.lost.as_ref().is_some_and(|lost| lost.all().any(is_missed)) {
            self.bring_back(&Step::of(crate::plan::Event::Return))?;
        }
        let Some(lost) = self.lost.take() else { return Ok(false) };
        lost.all().for_each(|lost| self.note_outage(lost, sys::now() + crate::stage::PATIENCE * 4));
        Ok(true)
    }

    fn note_outage(&self, Lost { failover, events, is_final, .. }: &Lost, until: Duration) {
        for &(chain, event) in events {
            let loss = Some(Loss { until, is_final: *is_final });
            match event {
                Event::Failover => self.note_during(event, Scope::Chain(chain), failover.clone(), loss),
                Event::Hang => self.note_during(event, Scope::Chain(chain), failover.clone(), None),
                Event::Refusal => self.note_during(event, Scope::Writes(chain), failover.start..until, None),
                _ => self.note_during(event, Scope::Chain(chain), failover.start..until, None),
            }
        }
    }

    pub(super) fn partition(&mut self, chain: usize) -> Result<(), String> {
        self.note_copies();
        let trial = self.witnesses.as_mut().ok_or("the day has no witnesses")?;
        trial.await_settled(&mut self.stage)?;
        let (active, begun) = (self.stage.active(chain)?, sys::now());
        self.applications.burst();
        let episode = trial.episode(&mut self.stage, chain, active)?;
        trial.retire_newcomer(&mut self.stage)?;
        self.stage.await_complete()?;
        self.note(Event::Instance, Scope::All, begun);
        self.note(Event::Switch, Scope::Chain(chain), begun);
        if episode.cuts_peers() {
            // The row for cuts allows this abort. It would also allow longer pauses, which these days do not need.
            self.note(Event::MoveWithoutPeers, Scope::All, begun);
        }
        let cut = self.stage.setup.clusters().zip(0..).filter(|(_, number)| episode.cuts(*number));
        for (name, _) in cut {
            // The fleet may count a cluster as lost at any moment while an instance lacks it.
            let (step, loss) =
                (Duration::from_millis(STALL_MS as u64), Loss { until: sys::now(), is_final: false });
            for since in (0..).map(|steps| begun + step * steps).take_while(|since| *since < sys::now()) {
                self.note_during(Event::Failover, Scope::Cluster(name), since..since + step, Some(loss));
            }
            self.note(Event::Return, Scope::Cluster(name), sys::now());
        }
        Ok(())
    }
}
