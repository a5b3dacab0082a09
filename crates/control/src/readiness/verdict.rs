//! The verdict on each chain, from its last round and the present status. So a lost quorum counts at once, and not with the next round.

use super::{
    copy,
    coverage::never_copied,
    holds, jobs,
    kinds::{
        BAD_CERTIFICATE, CREDENTIALS, HASTY, NO_QUORUM, NO_STANDBY, NOT_IN_SYNC, OLD_CERTIFICATE, PANIC,
        PENDING, QUORUM_ONLY, SWITCH, TABLES, UNAVAILABLE, UNHEALTHY, UNPROTECTED, UNSEEN,
    },
    phase::Phase,
    schedule::{self, Round},
    store,
};
use crate::{clock::Clock, live::rights::listed, state::chain_id::ChainId};
use pointsman_core::{
    Now,
    config::{ReadinessConfig, Replication},
    failover::Holds,
    limits::{READINESS_FINDINGS, READINESS_GRACE},
    observe::{
        readiness::{ChainReadiness, Finding, LastRehearsal, Readiness, Severity, Verdict},
        replication::{StandbyCopy, SyncStandby},
        status::{CertificateStatus, ChainStatus, ClusterStatus, Status, VirtualClusterStatus},
    },
};
use std::{collections::BTreeSet, sync::Arc, time::Duration};

/// What the verdict needs beside the status.
pub(crate) struct Evidence {
    pub(crate) now: Now,
    pub(crate) config: ReadinessConfig,
    pub(crate) has_etcd: bool,
    /// Whether a task has panicked that nothing restarts.
    pub(crate) has_panicked: bool,
    pub(crate) etcd: Option<Round>,
    pub(crate) chains: Vec<ChainEvidence>,
}

pub(crate) struct ChainEvidence {
    pub(crate) id: ChainId,
    pub(crate) replication: Replication,
    pub(crate) copies_access: bool,
    pub(crate) is_automatic: bool,
    pub(crate) unfinished_copies: BTreeSet<Arc<str>>,
    /// It is replicated, and has no `failover.unavailable_after`.
    pub(crate) counts_only_quorum: bool,
    /// If a failover can leave records behind: the stall of its active cluster that causes one.
    pub(crate) patience: Option<Duration>,
    pub(crate) is_passthrough: bool,
    /// Whether its active cluster has topics of applications. Otherwise no end offsets are polled.
    pub(crate) has_topics: bool,
    /// See [`Watched::interval`](super::schedule::Watched::interval).
    pub(crate) interval: Duration,
    /// For how long it has had the same active cluster and standbys with quorum.
    pub(crate) watched: Duration,
    /// The last one in that time.
    pub(crate) round: Option<Round>,
    /// By standby.
    pub(crate) rehearsals: Vec<(Arc<str>, LastRehearsal)>,
}

struct Judged<'a> {
    all: &'a Evidence,
    own: &'a ChainEvidence,
    status: &'a Status,
    virtual_cluster: &'a VirtualClusterStatus,
    chain: &'a ChainStatus,
}

impl Evidence {
    pub(crate) fn judge(&self, status: &Status) -> Readiness {
        if !self.config.enabled {
            return Readiness::default();
        }
        let judge = |own: &ChainEvidence| {
            let of = status.virtual_clusters.iter().find(|of| *of.name == *own.id.virtual_cluster())?;
            let (_, chain) = of.chains().find(|(name, _)| *name == own.id.own_name().unwrap_or_default())?;
            Some(Judged { all: self, own, status, virtual_cluster: of, chain }.readiness())
        };
        let chains = Vec::from_iter(self.chains.iter().filter_map(judge));
        Readiness { verdict: chains.iter().map(|of| of.verdict).max().unwrap_or(Verdict::Unknown), chains }
    }
}

impl Judged<'_> {
    fn readiness(&self) -> ChainReadiness {
        let target = self.standbys().min_by_key(|standby| {
            let is_up = self.is_up(standby);
            (!is_up, is_up && self.sync_of(&standby.name).is_some_and(|of| !of.in_sync))
        });
        let mut findings = match target {
            Some(target) => self.findings(target),
            None => vec![NO_STANDBY.found(None, "the chain has only one cluster")],
        };
        if self.own.id.own_name().is_none() {
            findings.extend(jobs::findings(self.virtual_cluster));
        }
        findings.sort_by_key(|of| of.severity);
        let verdict = findings.first().map_or(Verdict::Ready, |worst| worst.severity.verdict());
        let omitted = findings.len().saturating_sub(READINESS_FINDINGS);
        findings.truncate(READINESS_FINDINGS);
        let age = self.own.round.as_ref().map(|round| self.all.now.saturating_sub(round.begun));
        let rehearsal =
            self.own.rehearsals.iter().find(|(name, _)| target.is_some_and(|of| of.name == *name));
        ChainReadiness {
            virtual_cluster: self.own.id.virtual_cluster().into(),
            chain: self.own.id.own_name().map(Into::into),
            active: self.chain.active.clone(),
            standby: target.map(|of| of.name.clone()),
            verdict,
            outcome: self.outcome(target, verdict),
            age_ms: age.and_then(|age| age.as_millis().try_into().ok()),
            findings,
            omitted,
            rehearsal: rehearsal.map(|(_, last)| last.clone()),
        }
    }

    fn cluster(&self, name: &str) -> Option<&ClusterStatus> {
        self.status.clusters.iter().find(|of| *of.name == *name)
    }

    /// Whether this instance misses a cluster that others reach.
    fn is_cut_off(&self, cluster: &Arc<str>) -> bool {
        self.status.fleet.as_ref().is_some_and(|fleet| fleet.is_cut_off(cluster))
    }

    fn is_up(&self, cluster: &ClusterStatus) -> bool {
        cluster.quorum || self.is_cut_off(&cluster.name)
    }

    fn standbys(&self) -> impl Iterator<Item = &ClusterStatus> {
        let ChainStatus { chain, active, .. } = self.chain;
        let others = chain.iter().filter(move |name| chain.len() > 1 && Some(*name) != active.as_ref());
        others.filter_map(|name| self.cluster(name))
    }

    fn copy_on(&self, name: &str) -> Option<&StandbyCopy> {
        self.chain.one_log.as_ref()?.standbys.iter().find(|of| *of.cluster == *name)
    }

    fn sync_of(&self, name: &str) -> Option<&SyncStandby> {
        self.chain.one_log.as_ref()?.synchronous.as_ref()?.standbys.iter().find(|of| *of.cluster == *name)
    }

    fn findings(&self, target: &ClusterStatus) -> Vec<Finding> {
        let Evidence { now, config, .. } = *self.all;
        let mut found = Vec::new();
        if let Some(fleet) = &self.status.fleet {
            found.extend(self.chain.chain.iter().filter_map(|cluster| store::cut_off(fleet, cluster)));
        }
        // Its rounds and measurements would blame the clusters for its own network.
        let is_blind = self.is_cut_off(&target.name)
            || self.chain.active.as_ref().is_some_and(|active| self.is_cut_off(active));
        if is_blind {
            found.push(UNSEEN.found(None, "this instance is cut off, so it cannot compare the clusters"));
        } else {
            let interval = config.interval.max(self.own.interval);
            found.extend(schedule::findings(self.own.round.as_ref(), "the clusters", now, interval));
        }
        if self.all.has_etcd {
            found.extend(schedule::findings(self.all.etcd.as_ref(), "etcd", now, config.interval));
        }
        found.extend(self.status.fleet.iter().flat_map(|fleet| store::of_fleet(fleet, &target.name)));
        let fault = self.chain.one_log.as_ref().and_then(|logs| logs.switch_fault.as_ref());
        found.extend(fault.map(|why| SWITCH.found(None, why)));
        found
            .extend(self.all.has_panicked.then(|| PANIC.found(None, "a task of this instance has panicked")));
        found.extend(self.advice());
        found.extend(super::losses::finding(&self.chain.failover_reports));
        let none = Holds::default();
        let held = self.chain.holds.as_ref().unwrap_or(&none);
        found.extend(holds::findings(held, &self.own.unfinished_copies, Clock::unix_ms()));
        let phase = Phase {
            hold: held.operator.as_ref().map(|hold| hold.purpose),
            is_automatic: self.own.is_automatic,
            is_copied: self.own.replication == Replication::Asynchronous,
            direct: self.chain.direct.as_deref().filter(|direct| !direct.is_empty()),
        };
        found.retain(|finding| phase.shows(finding));
        found.extend(phase.findings(self.chain.active.as_ref()));
        for standby in self.standbys() {
            if self.is_up(standby) && (is_blind || self.is_cut_off(&standby.name)) {
                found.extend(self.of_protection(&standby.name));
            } else {
                found.extend(self.of_standby(standby));
            }
        }
        found.extend(self.status.certificates.iter().filter_map(|of| self.of_certificate(of)));
        found.extend(self.tables().into_iter().chain(self.stale_offsets().filter(|_| !is_blind)));
        // A failover goes to one standby, so the others cannot block it.
        for other in self.standbys().filter(|of| of.name != target.name) {
            let own = found.iter_mut().filter(|of| of.cluster.as_ref() == Some(&other.name));
            own.for_each(|finding| finding.severity = Severity::Warning);
        }
        found
    }

    fn advice(&self) -> impl Iterator<Item = Finding> {
        let hasty = self.own.patience.filter(|patience| *patience < Duration::from_secs(5));
        let hasty = hasty.map(|stall| {
            HASTY.found(None, &format!("a stall of {:.1} s causes a failover", stall.as_secs_f64()))
        });
        hasty.into_iter().chain(
            self.own
                .counts_only_quorum
                .then(|| QUORUM_ONLY.found(None, "a partial outage causes no failover")),
        )
    }

    fn of_standby(&self, standby: &ClusterStatus) -> Vec<Finding> {
        let name = &standby.name;
        if !standby.quorum {
            return vec![without_quorum(standby)];
        }
        let unhealthy = standby.brokers.iter().filter(|of| of.state != "healthy").map(|of| &of.address);
        let mut found =
            Vec::from_iter(UNHEALTHY.naming(name, &format!("brokers of {name} are not healthy"), unhealthy));
        found.extend(self.chain.one_log.iter().flat_map(|logs| copy::of_logs(logs, name)));
        found.extend(
            standby.unavailable.iter().map(|some| UNAVAILABLE.found(name, &format!("{name} has {some}"))),
        );
        found.extend(self.of_protection(name));
        if self.own.replication == Replication::Asynchronous {
            found.extend(copy::of_copier(
                self.copy_on(name),
                name,
                self.all.config.max_lag,
                self.own.watched,
            ));
        }
        found
    }

    /// What the leader has decided about a synchronous standby.
    fn of_protection(&self, name: &Arc<str>) -> Vec<Finding> {
        let mut found = Vec::new();
        let synchronous = self.chain.one_log.iter().flat_map(|logs| &logs.synchronous);
        found.extend(UNPROTECTED.naming(
            name,
            "topics are not in sync",
            synchronous.flat_map(|chain| &chain.unprotected_topics),
        ));
        let reason = self.sync_of(name).and_then(|of| of.reason.as_ref());
        found.extend(reason.map(|why| NOT_IN_SYNC.found(name, &format!("{name} is not in sync: {why}"))));
        found
    }

    fn of_certificate(&self, certificate: &CertificateStatus) -> Option<Finding> {
        let CertificateStatus { of, name, key, file, expires_at_ms, note, .. } = certificate;
        let cluster = match *of {
            "cluster" if self.chain.chain.contains(name) => Some(name),
            "virtual_cluster" if **name == *self.own.id.virtual_cluster() => None,
            _ => return None,
        };
        let has_expired = key.ends_with("cert_file") && (1..Clock::unix_ms()).contains(expires_at_ms);
        let kind = if has_expired { BAD_CERTIFICATE } else { OLD_CERTIFICATE };
        Some(kind.found(cluster, &format!("{key} of {name}: {file} {}", note.as_ref()?)))
    }

    /// Without a replication that is a limit of the mode, and the copier reports its own faults.
    fn tables(&self) -> Option<Finding> {
        let tables = &self.chain.compacted_topics.without_copy;
        let names = Vec::from_iter(tables.topics.iter().map(|topic| &**topic));
        let problem = format!("compacted topics have no copy: {} ({} in all)", listed(&names), tables.total);
        (tables.total > 0)
            .then(|| TABLES.blocking_if(self.own.replication.is_external()).found(None, &problem))
    }

    /// Every lag is measured against the end offsets of the active cluster.
    fn stale_offsets(&self) -> Option<Finding> {
        let ClusterStatus { name, offsets_age_s, .. } = self.cluster(self.chain.active.as_ref()?)?;
        let is_stale = offsets_age_s.is_none_or(|age| age > READINESS_GRACE.as_secs_f64());
        (is_stale && self.own.has_topics && self.own.replication != Replication::None).then(|| {
            PENDING.found(
                name,
                &format!("the lag is unknown: not all brokers of {name} report their end offsets"),
            )
        })
    }

    fn outcome(&self, target: Option<&ClusterStatus>, verdict: Verdict) -> String {
        let Some(from) = &self.chain.active else { return "No cluster serves the whole chain now.".into() };
        let Some(to) = target.filter(|of| self.is_up(of)).map(|of| &of.name) else {
            return format!("If {from} dies now, no cluster takes over, and clients wait.");
        };
        match verdict {
            _ if self.chain.holds.is_some() => {
                format!("If {from} dies now, clients wait, because automatic failover is held.")
            }
            Verdict::Ready if self.own.replication == Replication::Asynchronous => {
                format!(
                    "If {from} dies now, clients move to {to}. {} {}",
                    self.records(from, to),
                    never_copied(self.own.copies_access)
                )
            }
            Verdict::Ready => format!("If {from} dies now, clients move to {to}. {}", self.records(from, to)),
            Verdict::NotReady => {
                format!("If {from} dies now, the failover to {to} does not work as it should.")
            }
            Verdict::Unknown | Verdict::Off => {
                format!("It is not known whether {to} can take over from {from}.")
            }
        }
    }

    fn records(&self, from: &Arc<str>, to: &Arc<str>) -> String {
        match self.own.replication {
            _ if self.own.is_passthrough => {
                "Offsets are not translated, so consumers can skip or repeat records.".into()
            }
            _ if self.sync_of(to).is_some_and(|of| of.in_sync) => {
                "It has every acknowledged record of the synchronous topics.".into()
            }
            Replication::Asynchronous => match self.copy_on(to).map_or(0, |of| of.lag_records) {
                0 => "Its copy was complete at the last measurement.".into(),
                lag => format!("About {lag} uncopied records follow when {from} is back."),
            },
            Replication::IdenticalOffsets | Replication::MirrorMaker2 => {
                "Records that are not copied yet are lost.".into()
            }
            Replication::None => {
                format!("Nothing is copied, so the records on {from} are unreadable until it is back.")
            }
        }
    }
}

fn without_quorum(ClusterStatus { name, healthy, needed, brokers, .. }: &ClusterStatus) -> Finding {
    let failed =
        brokers.iter().filter(|of| of.state != "healthy").find_map(|of| Some((of, of.reason.as_ref()?)));
    let kind = match failed {
        Some((_, why)) if why.starts_with("TLS") => BAD_CERTIFICATE,
        Some((broker, _)) if broker.denied => CREDENTIALS,
        _ => NO_QUORUM,
    };
    let why = failed.map(|(broker, why)| format!("; {}: {why}", broker.address)).unwrap_or_default();
    kind.found(name, &format!("{name} has {healthy} of {needed} needed healthy brokers{why}"))
}
