//! What clients have on the active cluster, and would miss on a standby.

use super::{
    coordinators,
    inspect::Seen,
    kinds::{
        COPIER_RIGHTS, COPY_INCOMPLETE, FEW_REPLICAS, HARMFUL_SETTINGS, HIDDEN_SETTINGS, INHERITED_DEFAULTS,
        LEADERLESS, NOT_VISIBLE, PRODUCE, RENAMED, RIGHTS, SAME_CLUSTER, SETTINGS, SHORT_TRANSACTIONS,
        TOPICS, UNEXPLAINED_OVERRIDES, UNUSED_TOPICS, WITHHELD_SETTINGS,
    },
    scope::{Member, Memory, Scope},
};
use crate::{
    live::{coordinated::KINDS, rights, settings},
    watch::replication::renamed,
};
use pointsman_core::{
    cluster::topology::{Topic, Topology},
    config::{Positions, Replication},
    log::settings::{Ledger, Note},
    observe::readiness::Finding,
};
use std::{collections::BTreeSet, sync::Arc};

/// A cluster that has answered.
#[derive(Clone, Copy)]
pub(super) struct Side<'a> {
    pub(super) member: &'a Member,
    pub(super) seen: &'a Seen,
    pub(super) memory: &'a Memory,
}

pub(super) struct Pair<'a> {
    pub(super) scope: &'a Scope,
    pub(super) active: Side<'a>,
    pub(super) standby: Side<'a>,
}

impl Side<'_> {
    /// What Pointsman's user lacks for its own work.
    pub(super) fn findings(&self, scope: &Scope) -> Vec<Finding> {
        let name = self.name();
        let hidden = self.settings().filter(|(_, of)| of.is_none()).map(|(topic, _)| topic);
        let kind = HIDDEN_SETTINGS
            .blocking_if(scope.positions == Positions::OneLog && !scope.replication.is_external());
        let mut found =
            Vec::from_iter(kind.naming(name, &format!("{name} hides the settings of topics"), hidden));
        match &self.seen.rights {
            Some(answer) => {
                let missing = rights::missing_for_copier(answer, |topic| scope.copies(topic));
                found
                    .extend(missing.iter().map(|line| COPIER_RIGHTS.found(name, &format!("{name}: {line}"))));
            }
            None => found.push(NOT_VISIBLE.found(name, &format!("{name} does not report rights on topics"))),
        }
        found.extend(self.notes(scope).into_iter().flatten());
        found
    }

    /// The settings that the copier leaves to an operator.
    fn notes(&self, scope: &Scope) -> [Option<Finding>; 3] {
        let (name, [mut withheld, mut unexplained, mut inherited]) =
            (self.name(), <[Vec<String>; 3]>::default());
        for (topic, _) in self.settings() {
            let Some((ledger, cluster)) = ledger(scope, topic).zip(self.member.id) else { continue };
            let mut overrides = Vec::new();
            for (key, note) in ledger.notes(cluster) {
                match note {
                    Note::Withheld(value) => withheld.push(format!("{topic}: {key}={value}")),
                    Note::Inherited(value) => inherited.push(format!("{topic}: {key}={value}")),
                    Note::Unexplained(value) => overrides.push(format!("{key}={value}")),
                }
            }
            unexplained.extend((!overrides.is_empty()).then(|| format!("{topic}: {}", overrides.join(" "))));
        }
        [
            WITHHELD_SETTINGS.naming(name, &format!("wanted settings are not applied on {name}"), withheld),
            UNEXPLAINED_OVERRIDES.naming(
                name,
                &format!("{name} has overrides of unknown origin"),
                unexplained,
            ),
            INHERITED_DEFAULTS.naming(
                name,
                &format!("{name} keeps defaults of a former active cluster"),
                inherited,
            ),
        ]
    }

    fn withholds(&self, scope: &Scope, topic: &str, key: &str) -> bool {
        ledger(scope, topic).zip(self.member.id).is_some_and(|(ledger, cluster)| {
            ledger.notes(cluster).any(|(name, note)| name == key && matches!(note, Note::Withheld(_)))
        })
    }

    fn name(&self) -> &Arc<str> {
        &self.member.config.name
    }

    /// Those of the topics of clients.
    fn settings(&self) -> impl Iterator<Item = (&Arc<str>, &Option<Arc<settings::TopicSettings>>)> {
        self.memory.settings.answers().filter(|(topic, _)| !coordinators::is_log(topic))
    }

    pub(super) fn setting(&self, topic: &str, key: &str) -> Option<&str> {
        self.memory.settings.answer(topic)?.as_ref()?.get(key).map(String::as_str)
    }

    fn min_in_sync(&self, topic: &str) -> usize {
        self.setting(topic, "min.insync.replicas").and_then(|least| least.parse().ok()).unwrap_or(0)
    }
}

impl Pair<'_> {
    pub(super) fn findings(&self) -> Vec<Finding> {
        let (from, to) = (self.active.name(), self.standby.name());
        let [one, other] = self.topologies().map(|of| of.cluster_id.as_ref());
        if let Some(id) = one.filter(|_| one == other) {
            return vec![
                SAME_CLUSTER.found(to, &format!("{to} and {from} are one cluster: both have the id {id}")),
            ];
        }
        let pairs = [self.differences(), self.partitions(), self.topic_rights()];
        pairs
            .into_iter()
            .flatten()
            .chain([self.copies()])
            .chain(self.settings())
            .chain([self.transactions(), self.produce(), self.renamed()])
            .flatten()
            .chain(self.other_rights())
            .collect()
    }

    fn topologies(&self) -> [&Topology; 2] {
        [&self.active.seen.topology, &self.standby.seen.topology]
    }

    /// Whether clients can use a topic now.
    fn is_used(&self, topic: &str) -> bool {
        self.active.seen.replicas.contains_key(topic) && (self.scope.serves)(topic)
    }

    fn differences(&self) -> [Option<Finding>; 2] {
        let (name, all) = (self.standby.name(), (self.scope.differences)(self.topologies()));
        [(TOPICS, true, "topics"), (UNUSED_TOPICS, false, "unused topics")].map(|(kind, in_use, which)| {
            let topics = all.iter().filter(|of| of.in_use == in_use).map(|of| of.difference.to_string());
            kind.naming(name, &format!("{which} differ on {name}"), topics)
        })
    }

    fn partitions(&self) -> [Option<Finding>; 2] {
        let (name, seen) = (self.standby.name(), self.standby.seen);
        let needed = seen
            .topology
            .topics
            .values()
            .filter(|of| self.is_used(&of.name) || coordinators::is_log(&of.name));
        let leaderless = needed.filter(|of| of.partitions.iter().any(|partition| partition.leader < 0));
        let few = seen.replicas.iter().filter_map(|(topic, replicas)| {
            let mut needed = self.standby.min_in_sync(topic);
            // Newer brokers need no more replicas than a topic has. The active cluster shows that this is relied on.
            if self.active.min_in_sync(topic) > self.active.seen.replicas.get(topic)?.assigned {
                needed = needed.min(replicas.assigned);
            }
            (replicas.in_sync < needed).then(|| format!("{topic} has {} of {needed}", replicas.in_sync))
        });
        [
            LEADERLESS.naming(
                name,
                &format!("topics have partitions without a leader on {name}"),
                leaderless.map(|of| &of.name),
            ),
            FEW_REPLICAS.naming(name, &format!("too few replicas are in sync on {name}"), few),
        ]
    }

    fn settings(&self) -> [Option<Finding>; 3] {
        // Here the active cluster may be the one that is wrong.
        let mut disputed = Vec::new();
        let (name, mut harmful, mut others) = (self.standby.name(), Vec::new(), Vec::new());
        for (topic, expected) in self.active.settings() {
            let (Some(expected), Some(Some(found))) = (expected, self.standby.memory.settings.answer(topic))
            else {
                continue;
            };
            let has_copy = self.scope.copies(topic) || self.scope.replication.is_external();
            let is_compacted_copy = self.scope.copies(topic)
                && [expected, found]
                    .iter()
                    .any(|side| side.get("cleanup.policy").is_some_and(|policy| policy.contains("compact")));
            for difference in settings::differences(expected, found) {
                let is_for_outage = |ledger: Ledger| {
                    let mut values = [difference.expected, difference.found].into_iter();
                    values.any(|value| ledger.without_outage(difference.key, value).is_some())
                };
                if ledger(self.scope, topic).is_some_and(is_for_outage) {
                    continue;
                }
                let list = match is_harmful(&difference, has_copy, is_compacted_copy) {
                    true if [self.active, self.standby]
                        .iter()
                        .any(|side| side.withholds(self.scope, topic, difference.key)) =>
                    {
                        &mut disputed
                    }
                    true => &mut harmful,
                    false => &mut others,
                };
                list.push(format!("{topic}: {difference}"));
            }
        }
        let what = format!("settings differ on {name}");
        [
            HARMFUL_SETTINGS.naming(name, &what, harmful),
            WITHHELD_SETTINGS.blocking_if(true).naming(name, &what, disputed),
            SETTINGS.naming(name, &what, others),
        ]
    }

    /// What the copier's own report cannot show yet, because that rests on the last poll of the topics.
    fn copies(&self) -> Option<Finding> {
        let (name, [active, standby]) = (self.standby.name(), self.topologies());
        let copied = || active.topics.keys().filter(|topic| self.scope.copies(topic));
        let count = |of: &Topology, topic: &str| of.topics.get(topic).map(|of| of.partitions.len());
        let mut lacking =
            BTreeSet::from_iter(copied().filter(|topic| count(standby, topic) < count(active, topic)));
        for side in [self.active, self.standby] {
            let polled = side.member.shared.topology.load();
            let unseen =
                Vec::from_iter(copied().filter(|topic| {
                    !is_same(polled.topics.get(*topic), side.seen.topology.topics.get(*topic))
                }));
            if !unseen.is_empty() {
                (side.member.refresh)();
            }
            lacking.extend(unseen);
        }
        COPY_INCOMPLETE.naming(name, &format!("topics or partitions have no copy on {name} yet"), lacking)
    }

    fn topic_rights(&self) -> [Option<Finding>; 2] {
        [rights::READ, rights::WRITE].map(|operation| {
            let [now, then] = [self.active, self.standby].map(|side| {
                BTreeSet::from_iter(side.seen.rights.iter().flat_map(|of| rights::denied(of, operation)))
            });
            let lost = then.difference(&now).copied().filter(|topic| self.is_used(topic));
            self.lacking(operation.1, "topic", &Vec::from_iter(lost)).filter(|_| !self.scope.is_passthrough)
        })
    }

    fn other_rights(&self) -> impl Iterator<Item = Finding> {
        self.standby.memory.rights.iter().zip(&KINDS).filter_map(|(sweep, kind)| {
            let denied = sweep.answers().filter(|(_, is_allowed)| !**is_allowed).map(|(name, _)| &**name);
            self.lacking(kind.right, kind.noun, &Vec::from_iter(denied))
        })
    }

    fn lacking(&self, right: &str, noun: &str, names: &[&str]) -> Option<Finding> {
        let name = self.standby.name();
        Some(RIGHTS.found(name, &format!("{name}: {}", rights::lacking(right, noun, names)?)))
    }

    fn transactions(&self) -> Option<Finding> {
        let (name, key) = (self.standby.name(), coordinators::LONGEST_TRANSACTION);
        let (expected, found) =
            self.active.seen.longest_transaction.zip(self.standby.seen.longest_transaction)?;
        (found < expected).then(|| {
            SHORT_TRANSACTIONS.found(name, &format!("{name} has {key} {found}, expected {expected}"))
        })
    }

    fn produce(&self) -> Option<Finding> {
        let [now, then] =
            [self.active, self.standby].map(|side| side.member.config.produce.unwrap_or_default());
        let [most_now, most_then] = [now, then].map(|of| of.max_batch_bytes.unwrap_or(usize::MAX));
        let (name, is_stricter) =
            (self.standby.name(), most_then < most_now || then.refused_codecs & !now.refused_codecs != 0);
        (is_stricter && !self.scope.is_passthrough)
            .then(|| PRODUCE.found(name, &format!("{name} has stricter produce settings: {then}")))
    }

    fn renamed(&self) -> Option<Finding> {
        let (name, [active, standby]) = (self.standby.name(), self.topologies());
        let (topic, copy) =
            (self.scope.replication == Replication::MirrorMaker2).then(|| renamed(active, standby))??;
        Some(RENAMED.found(name, &format!("{name} has {topic} as {copy}")))
    }
}

/// A ledger that cannot be read stops the copy, which is a finding of its own.
fn ledger(scope: &Scope, topic: &str) -> Option<Ledger> {
    scope.topics.ledger(topic).ok().flatten().filter(|_| scope.copies(topic))
}

/// Old versions of Metadata have no ids.
fn is_same(one: Option<&Arc<Topic>>, other: Option<&Arc<Topic>>) -> bool {
    let Some((one, other)) = one.zip(other) else { return one.is_none() && other.is_none() };
    one.partitions.len() == other.partitions.len()
        && one.real_id().zip(other.real_id()).is_none_or(|(a, b)| a == b)
}

/// Whether the standby would refuse or delete what the active cluster keeps.
fn is_harmful(difference: &settings::Difference<'_>, has_copy: bool, is_compacted_copy: bool) -> bool {
    // −1 means no limit.
    let [found, expected] =
        [difference.found, difference.expected].map(|limit| limit.parse().unwrap_or(u64::MAX));
    match difference.key {
        "cleanup.policy" => {
            difference.found.split(',').any(|word| !difference.expected.contains(word.trim()))
        }
        "max.message.bytes" => found < expected,
        "retention.ms" | "retention.bytes" => has_copy && found < expected,
        "min.compaction.lag.ms" | "delete.retention.ms" => is_compacted_copy && found < expected,
        _ => false,
    }
}
