//! A day on three sites: its clients, its scenes, and what the judge learns of them.

use super::{HISTORY, Play};
use crate::{
    applications::Topic,
    balancer, log,
    operator::{REPLICATION, items},
    plan::Step,
    sites::Sites,
    sys::{self, network},
};
use pointsman_testkit::{
    judge::{Announcement, Cause, Kind, Move, Network, promises::SERVED_WITHIN},
    rng::Rng,
    sites::{Change, Links, Node, Site, written::Written},
};
use serde_json::Value;
use std::time::Duration;

/// A transaction with two slow steps fits in twice, because every other one may abort.
const SETTLING: Duration = Duration::from_secs(7);
/// How often the instances are asked for the active cluster.
const LOOK: Duration = Duration::from_millis(500);
/// How often the logs of both clusters are read.
const SAMPLE: Duration = Duration::from_secs(3);
/// An instance has become the leader by then.
const HEAD_START: Duration = Duration::from_secs(1);

/// What is broken.
#[derive(Default)]
struct Damage {
    links: Links,
    /// The site of a cluster that is destroyed, and not yet replaced.
    destroyed: Option<Site>,
}

impl Play {
    pub(super) fn run_on_sites(&mut self, sites: Sites, steps: &[Step]) -> Result<(), String> {
        self.start_servers(sites)?;
        self.start_clients(sites);
        self.start_variety(steps);
        self.stage.machine.run_for(HISTORY);
        self.stage.await_ready()?;
        let network = Network::new(self.mode(), self.stage.setup.refuses_without_standby, sys::now());
        self.applications.day().network = Some(network);
        for (step, number) in steps.iter().zip(1..) {
            log::note(&format!("step {number}: {step:?}"));
            self.begin_step(step);
            self.apply(step)
                .map(|()| self.end_step(step))
                .and_then(|()| self.look(Cause::Command, sys::now()))
                .and_then(|()| self.watch(step.pause))
                .map_err(|why| format!("step {number}: {why}"))?;
        }
        // An abandoned write matters only to a cluster that is active again.
        let has_moved_twice = self.network(|network| network.moves.len() > 1);
        let last = network::arrivals().filter(|_| has_moved_twice).map_or(Duration::ZERO, |(_, last)| last);
        self.watch(last.saturating_sub(sys::now()))
    }

    pub(super) fn play_scene(&mut self, scene: Written) -> Result<(), String> {
        let (mut damage, first) = (Damage::default(), self.active_site());
        for (change, time) in scene {
            if !time.is_zero() {
                self.burst();
            }
            log::note(&format!("{change:?}, for a chain that is active in {first:?}"));
            match change {
                Change::Cut(cut) => damage.links.cut(cut.for_active(first)),
                Change::Destroy if self.active_site() == first => self.destroy(&mut damage, first)?,
                Change::Destroy => {}
                Change::Heal => damage.links = Links::default(),
            }
            self.apply_damage(&damage);
            if *change == Change::Heal && damage.destroyed.is_some() {
                self.replace(&mut damage)?;
            }
            self.watch(*time)?;
        }
        Ok(())
    }

    fn start_servers(&mut self, sites: Sites) -> Result<(), String> {
        let stage = &mut self.stage;
        if !sites.lingering.is_zero() {
            network::set_lingering(sites.lingering, Rng::new(stage.rng.bits()));
        }
        stage.start_instance(sites.leader.number().into());
        stage.machine.run_for(HEAD_START);
        for site in Site::ALL.into_iter().filter(|site| *site != sites.leader) {
            stage.start_instance(site.number().into());
        }
        stage.await_complete()?;
        // With `refuse`, nobody could write before that.
        stage.await_ready()?;
        balancer::start(&mut stage.machine, sites.balancers_end_sessions);
        Ok(())
    }

    /// Each site writes `orders`. The other clients are each in one site.
    fn start_clients(&mut self, sites: Sites) {
        self.applications.day().settling = SETTLING;
        self.followed = vec![self.orders.clone(), self.prices.clone()];
        let (orders, prices) = (self.orders.clone(), self.prices.clone());
        for site in Site::ALL {
            self.start_writer_in(site, &orders);
        }
        let [writer, group, reader] = [(); 3].map(|()| Site::ALL[self.stage.rng.below(Site::ALL.len())]);
        self.start_writer_in(writer, &prices);
        self.start_in(group, |play| play.applications.start_reader(&mut play.stage.machine, &orders, 1));
        self.start_in(reader, |play| play.applications.start_reader(&mut play.stage.machine, &prices, 0));
        if let Some(payments) = self.payments.clone() {
            let rng = Rng::new(self.stage.rng.bits());
            self.start_in(sites.payer, |play| {
                play.applications.start_transactions(&mut play.stage.machine, &payments, rng);
            });
            self.start_in(reader, Self::read_payments);
        }
    }

    fn start_writer_in(&mut self, site: Site, topic: &Topic) {
        let rng = Rng::new(self.stage.rng.bits());
        self.start_in(site, |play| play.applications.start_writer(&mut play.stage.machine, topic, rng));
    }

    /// Puts the clients that `start` starts into a site.
    fn start_in(&mut self, site: Site, start: impl FnOnce(&mut Self)) {
        let before = Vec::from_iter(
            self.applications.day().topics.iter().map(|topic| (topic.writers.len(), topic.readers.len())),
        );
        self.stage.machine.site = Some(site);
        start(self);
        self.stage.machine.site = None;
        for (topic, (writers, readers)) in self.applications.day().topics.iter_mut().zip(before) {
            topic.writers[writers..].iter_mut().for_each(|writer| writer.site = Some(site));
            topic.readers[readers..].iter_mut().for_each(|reader| reader.site = Some(site));
        }
    }

    fn apply_damage(&mut self, damage: &Damage) {
        self.stage.set_links(&damage.links);
        let links =
            damage.destroyed.into_iter().map(Node::Cluster).fold(damage.links.clone(), Links::without);
        self.network(|network| network.changes.push((sys::now(), links)));
    }

    /// It does not wait for a green verdict.
    fn destroy(&mut self, damage: &mut Damage, site: Site) -> Result<(), String> {
        self.note_announcements()?;
        self.note_copies();
        self.network(|network| network.destructions.push(sys::now()));
        self.stage.lose(self.cluster_in(site), false);
        damage.destroyed = Some(site);
        Ok(())
    }

    /// The operator forces the failover if it does not come, and then sets up an empty cluster.
    fn replace(&mut self, damage: &mut Damage) -> Result<(), String> {
        let deadline = sys::now() + SERVED_WITHIN + 2 * SETTLING;
        while damage.destroyed == Some(self.active_site()) && sys::now() < deadline {
            self.watch(LOOK)?;
        }
        if damage.destroyed == Some(self.active_site()) {
            log::note("the operator forces the failover");
            let command = self.stage.begin_forced_switch(self.cluster_in(self.active_site().opposite()));
            self.stage.complete(command)?;
            self.stage.active(0)?;
            self.look(Cause::Force, sys::now())?;
        }
        self.stage.replace_lost()?;
        damage.destroyed = None;
        self.apply_damage(damage);
        Ok(())
    }

    /// Lets time pass, and notes the copies and the failovers.
    fn watch(&mut self, time: Duration) -> Result<(), String> {
        let (end, mut sampled) = (sys::now() + time, sys::now());
        while sys::now() < end {
            let before = sys::now();
            self.stage.machine.run_for(LOOK.min(end - before));
            self.look(Cause::Failover, before)?;
            if sys::now() >= sampled + SAMPLE {
                self.note_copies();
                self.stop_at_a_fault()?;
                sampled = sys::now();
            }
        }
        Ok(())
    }

    /// These days are long. Once the links are whole again, the rest of one that has failed would add nothing.
    fn stop_at_a_fault(&self) -> Result<(), String> {
        let is_whole = |network: &mut Network| {
            network.changes.last().is_none_or(|(_, links)| *links == Links::default())
        };
        let findings = if self.network(is_whole) { self.findings(is_final) } else { Vec::new() };
        if findings.is_empty() {
            Ok(())
        } else {
            Err(format!("the day ends early\n  {}", findings.join("\n  ")))
        }
    }

    /// Notes the moves since `before`. An instance that is cut off shows an older history, so the newest counts.
    fn look(&mut self, cause: Cause, before: Duration) -> Result<(), String> {
        self.stage.check_instances()?;
        let mut newest = Value::Null;
        for instance in 0..self.stage.setup.instances {
            let history = self.stage.get(instance, "/v1/status")?["virtual_clusters"][0]["switches"].take();
            if history[0]["generation"].as_u64() > newest[0]["generation"].as_u64() {
                newest = history;
            }
        }
        // A cluster can be active for less than the time between two looks.
        let mut served = Vec::from_iter(items(&newest).filter_map(|switch| switch["to"].as_str()));
        served.dedup();
        for cluster in served.iter().rev().skip(1 + self.network(|network| network.moves.len())) {
            log::note(&format!("the chain has moved to {cluster}: {cause:?}"));
            self.note_copies();
            self.network(|network| network.moves.push(Move { time: before..sys::now(), cause }));
        }
        Ok(())
    }

    fn note_announcements(&mut self) -> Result<(), String> {
        let mut reports = Vec::new();
        for instance in 0..self.stage.setup.instances {
            reports.push(self.stage.get(instance, REPLICATION)?);
        }
        for (topic, name) in self.applications.day().topics.iter_mut().zip(self.applications.names()) {
            let lag = |report: &Value| {
                let copy = items(&report["standbys"][0]["topics"]).find(|copy| copy["topic"] == *name)?;
                copy["lag_records"].as_u64()
            };
            let lags = Vec::from_iter(reports.iter().map(lag));
            log::note(&format!("{name} has {lags:?} uncopied offsets"));
            topic.announcements.push(Announcement::of(sys::now(), &lags));
        }
        Ok(())
    }

    fn active_site(&self) -> Site {
        self.network(|network| network.active(sys::now()))
    }

    fn cluster_in(&self, site: Site) -> &'static str {
        self.stage.setup.chains[0][usize::from(site.number())]
    }

    fn network<T>(&self, work: impl FnOnce(&mut Network) -> T) -> T {
        work(self.applications.day().network.as_mut().expect("a day on three sites"))
    }
}

/// Whether no later record or event can take such a finding back.
fn is_final(kind: Kind) -> bool {
    use Kind::{CopyStalled, Duplicate, NeedlessFailover, Unannounced, Unprotected, Unserved};
    matches!(kind, Unserved | CopyStalled | Unprotected | NeedlessFailover | Unannounced | Duplicate)
}
