//! What an instance of a fleet knows of routing: that of its file, the stored one, and whom a change waits for.

use crate::state::routing::StoredRouting;
use pointsman_core::{
    Now,
    config::{Config, Routing},
    fleet::{Digests, Member, Report, RoutingReport, View},
    limits::{ROUTING_ABSENCE, ROUTING_START_WAIT},
    observe::status::PendingRouting,
};
use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::AtomicBool},
};

pub(super) struct RoutingNotes {
    /// The configuration as the file has it.
    pub(super) file: Config,
    /// By virtual cluster.
    pub(super) of: BTreeMap<Arc<str>, Routed>,
    /// Why this instance cannot serve with the routing of its fleet.
    pub(super) conflict: Option<String>,
    /// Until then an instance that starts may hold its clients.
    pub(super) start_until: Now,
    /// When it next looks for topics that its file would move.
    pub(super) moves_at: Now,
    /// The generation of a step that this instance has proposed, and until when it waits for that.
    pub(super) proposed: (u64, Now),
    /// Instances that have left lately: their last reports, and until when those count.
    absent: BTreeMap<Arc<str>, (Report, Now)>,
}

#[derive(Default)]
pub(super) struct Routed {
    /// That of the file.
    pub(super) wanted: Routing,
    pub(super) report: RoutingReport,
    /// The stored routing that was applied last.
    pub(super) applied: Option<Arc<StoredRouting>>,
    /// The digest of the routing in force.
    pub(super) digest: Arc<str>,
    /// What the configuration lacks for it, so that the chains of this instance are not those of the fleet.
    pub(super) lacks: Option<String>,
    /// Its clusters that this instance does not know.
    pub(super) missing: Vec<Arc<str>>,
    /// An instance with another file or `on_state_loss: serve` that has vanished without a stop, and has not returned.
    pub(super) lost: Option<Arc<str>>,
    /// The next proposal has the wanted routing.
    pub(super) is_decided: bool,
    /// The leader looks for obstacles again at this time.
    pub(super) check_at: Now,
    /// A fence, and whether the topics were polled after it had passed.
    pub(super) polled: (u64, Arc<AtomicBool>),
}

impl Routed {
    pub(super) fn is_pending(&self) -> bool {
        self.report.wanted != self.digest
    }
}

impl RoutingNotes {
    pub(super) fn new(config: &Config, now: Now) -> Self {
        let mut file = config.clone();
        let of = file.virtual_clusters.iter_mut().map(|config| {
            config.unrouted.clear();
            let wanted = Routing::of(config);
            let report = RoutingReport {
                wanted: wanted.digest(),
                shape: wanted.shape(),
                is_fresh: true,
                by_restart: true,
                is_starting: true,
                is_leaving: false,
                obstacle: None,
                moves: None,
            };
            (config.name.clone(), Routed { digest: wanted.digest(), wanted, report, ..Routed::default() })
        });
        let (of, start_until) = (of.collect(), now + ROUTING_START_WAIT);
        Self {
            file,
            of,
            conflict: None,
            start_until,
            moves_at: now,
            proposed: (0, Now::ZERO),
            absent: BTreeMap::new(),
        }
    }

    pub(super) fn set_file(&mut self, file: &Config) {
        for config in &file.virtual_clusters {
            let (Some(of), wanted) = (self.of.get_mut(&config.name), Routing::of(config)) else { continue };
            of.report.by_restart &= wanted == of.wanted;
            (of.report.wanted, of.report.is_fresh, of.report.obstacle) = (wanted.digest(), true, None);
            (of.wanted, of.check_at) = (wanted, Now::ZERO);
        }
        self.file = file.clone();
    }

    pub(super) fn note_view(&mut self, old: &View, new: &View, now: Now) {
        let left = old.instances.iter().filter(|(name, _)| !new.instances.contains_key(*name));
        for (name, of) in &mut self.of {
            let objects = |report: &Report| {
                report.routing_of(name).is_some_and(|other| {
                    !other.is_leaving && (report.serves_without_etcd || other.wanted != of.report.wanted)
                })
            };
            let lost = left.clone().find(|(_, report)| objects(report)).map(|(instance, _)| instance.clone());
            of.lost = of.lost.take().filter(|instance| !new.instances.contains_key(instance)).or(lost);
        }
        self.absent
            .extend(left.map(|(name, report)| (name.clone(), (report.clone(), now + ROUTING_ABSENCE))));
        self.absent.retain(|name, (_, until)| now < *until && !new.instances.contains_key(name));
    }

    pub(super) fn reports(&self) -> BTreeMap<Arc<str>, RoutingReport> {
        self.of.iter().map(|(name, of)| (name.clone(), of.report.clone())).collect()
    }

    /// Whether a step that this instance has proposed may still be stored.
    pub(super) fn awaits_step(&self, stored: u64, now: Now) -> bool {
        stored < self.proposed.0 && now < self.proposed.1
    }

    /// What this instance and the others report of a virtual cluster.
    pub(super) fn all<'a>(
        &'a self,
        name: &'a str,
        member: &'a Member,
    ) -> impl Iterator<Item = &'a RoutingReport> {
        let others = member.others().filter_map(move |report| report.routing_of(name));
        self.of.get(name).map(|of| &of.report).into_iter().chain(others)
    }

    /// The instances that lack the routing with this digest, each with the reason. `digests`: those of this instance's file.
    pub(super) fn lacking(
        &self,
        name: &str,
        wanted: &str,
        member: &Member,
        digests: &Digests,
    ) -> Vec<(Arc<str>, &'static str)> {
        const OTHER: &str = "has another file";
        let Some(own) = self.of.get(name) else { return Vec::new() };
        // An older release applies other clusters of a chain by itself, and needs no fence for that.
        let has_applied = |report: &Report| {
            *own.report.wanted == *wanted
                && digests.differences(&report.digests).iter().all(|part| *part.virtual_cluster != *name)
                && own.wanted.shape() == own.report.shape
        };
        let why = |report: &Report| match &report.routing {
            Some(all) => all.get(name).filter(|of| *of.wanted != *wanted).map(|_| OTHER),
            None if report.version.is_empty() => Some("is starting"),
            None => (!has_applied(report)).then_some("needs an upgrade"),
        };
        let present = member.view().instances.iter().filter_map(|(instance, report)| {
            let why = if instance == member.name() {
                (*own.report.wanted != *wanted).then_some(OTHER)
            } else {
                why(report)
            };
            Some((instance.clone(), why?))
        });
        // An instance that refuses clients leads only if all do.
        let absent =
            self.absent.iter().filter(|(_, (report, _))| self.conflict.is_none() && why(report).is_some());
        present.chain(absent.map(|(instance, _)| (instance.clone(), "has just left without it"))).collect()
    }

    /// The virtual clusters for which a file has another routing than the one in force.
    pub(super) fn pending(&self, member: &Member, digests: &Digests) -> Vec<PendingRouting> {
        let pending = self.of.iter().filter_map(|(name, of)| {
            let mut differing = self.all(name, member).filter(|report| report.wanted != of.digest).peekable();
            differing.peek()?;
            let (waits_for, mut message) = match differing.find(|report| report.is_fresh) {
                Some(new) => {
                    self.describe_wait(name, &self.lacking(name, &new.wanted, member, digests), member)
                }
                None => {
                    let outdated = self.lacking(name, &of.digest, member, digests);
                    let names: Vec<_> = outdated.into_iter().map(|(instance, _)| instance).collect();
                    let message = format!(
                        "the routing in force is newer than the file of {}: update and reload it",
                        names.join(", ")
                    );
                    (names, message)
                }
            };
            if let Some(moves) = self.all(name, member).find_map(|report| report.moves.as_ref()) {
                message += &format!(". Warning: {moves}");
            }
            Some(PendingRouting { virtual_cluster: name.clone(), waits_for, message })
        });
        pending.collect()
    }

    fn describe_wait(
        &self,
        name: &str,
        lacking: &[(Arc<str>, &str)],
        member: &Member,
    ) -> (Vec<Arc<str>>, String) {
        let reasons: Vec<_> = lacking.iter().map(|(instance, why)| format!("{instance} ({why})")).collect();
        let message = match self.all(name, member).find_map(|report| report.obstacle.as_ref()) {
            _ if !reasons.is_empty() => format!("the new routing waits for {}", reasons.join(", ")),
            Some(obstacle) => format!("the new routing waits: {obstacle}"),
            None => "all instances have the new routing; the leader puts it in force".into(),
        };
        (lacking.iter().map(|(instance, _)| instance.clone()).collect(), message)
    }
}
