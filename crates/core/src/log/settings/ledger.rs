//! What users want of a topic's settings, and which overrides each cluster had when it was last seen.
//!
//! Only a change on the active cluster that Pointsman has not made is intent. A mere difference between two clusters never is.

use super::{
    catalog::{
        self, ANY_TIME, CLEANUP_POLICY, ESSENTIAL, LIFTED, MIN_IN_SYNC, OUTAGE_TOMBSTONES, POLICY_STEP,
        TOMBSTONES_MS,
    },
    observed::{Observed, Value},
};
use crate::log::ClusterId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The stored knowledge about the settings of one topic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ledger {
    /// The cluster that was last seen active.
    active: ClusterId,
    /// For each cluster that was seen: its topic's id, and its role then.
    clusters: BTreeMap<ClusterId, (u32, Role)>,
    /// Without the entries that equal [`Entry::new`].
    #[serde(default, skip_serializing_if = "is_default")]
    settings: BTreeMap<String, Entry>,
    /// Only older releases write this: the age limits that they have lifted on each cluster, with the former overrides.
    #[serde(default, skip_serializing_if = "is_default")]
    lifted: BTreeMap<ClusterId, BTreeMap<String, Option<String>>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Role {
    Active,
    Standby,
}

/// One setting.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) wanted: Wanted,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) on: BTreeMap<ClusterId, Seen>,
}

/// What clients may rely on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Wanted {
    /// Each cluster has its own default.
    Nothing,
    /// A user has set this on the topic.
    Intent(String),
    /// The default of the active cluster. It changes with that.
    Default(String),
    /// The default of a cluster that was active before. It stays until the active one's default suffices, or a user sets a value.
    Inherited(String),
}

/// One setting on one cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Seen {
    /// The topic's override.
    #[serde(default, skip_serializing_if = "is_default")]
    own: Option<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) writing: Writing,
    /// Pointsman has found the value there, and does not know who relies on it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) is_found: bool,
}

/// A change by Pointsman that may have taken effect since.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Writing {
    #[default]
    Nothing,
    /// `None` removes the override.
    Override(Option<String>),
}

/// What an operator should know about a setting on one cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Note<'a> {
    /// It has this override, which no user is known to want. A release without a ledger may have left it.
    Unexplained(&'a str),
    /// It does not get this value, because that could delete or refuse records.
    Withheld(&'a str),
    /// It is active, and has this override because its own default would not suffice.
    Inherited(&'a str),
}

impl Ledger {
    /// The overrides of a new copy with so many replicas. Adaptations follow once they are recorded.
    pub fn for_new_copy(&self, replicas: usize) -> Vec<(String, String)> {
        let intents = self.settings.iter().filter_map(|(name, entry)| Some((name, entry.wanted.intent()?)));
        intents
            .filter(|(name, _)| !catalog::is_for_clients(name) && !catalog::is_local(name))
            .filter(|(name, value)| {
                *name != MIN_IN_SYNC || catalog::is_at_least(&replicas.to_string(), value)
            })
            .map(|(name, value)| (name.clone(), value.to_owned()))
            .collect()
    }

    /// The value that clients may rely on.
    pub fn wanted(&self, name: &str) -> Option<&str> {
        self.settings.get(name).map_or(catalog::stock(name), |entry| entry.wanted.value())
    }

    /// The wanted value, if a cluster has this one only while it waits for late records.
    pub fn without_outage(&self, name: &str, value: &str) -> Option<&str> {
        self.wanted(name).filter(|_| (name, value) == (TOMBSTONES_MS, OUTAGE_TOMBSTONES))
    }

    /// Gives the overrides that a cluster has capped their known values back. Otherwise a cap would pass for a user's change, and for too
    /// short a value.
    pub fn uncap(&self, topic: &mut Observed) {
        for (name, value) in &mut topic.values {
            let (Value::Override { value, .. }, Some(entry)) = (value, self.settings.get(name)) else {
                continue;
            };
            let seen = entry.on.get(&topic.cluster).into_iter().flat_map(Seen::overrides);
            if let Some(given) =
                seen.chain(entry.wanted.value()).find(|given| catalog::is_cap_of(name, value, given))
            {
                *value = given.into();
            }
        }
    }

    /// Whether a cluster has a value that Pointsman would never lower again.
    pub(super) fn is_found(&self, cluster: ClusterId, name: &str) -> bool {
        self.settings.get(name).and_then(|entry| entry.on.get(&cluster)).is_some_and(|seen| seen.is_found)
    }

    /// Records that a cluster is about to get this override, so that it is not taken for intent.
    pub fn note_write(&mut self, cluster: ClusterId, name: &str, value: &str) {
        self.entry(name).on.entry(cluster).or_default().writing = Writing::Override(Some(value.into()));
    }

    /// Ends the [lifted values](LIFTED) of a clean copy on all clusters. Any of them may have those unseen, even one that is down now.
    ///
    /// `restore`: the overrides before the copy. `restored_on`: the cluster that is known to have them again.
    pub fn end_lift(&mut self, restore: &BTreeMap<String, Option<String>>, restored_on: Option<ClusterId>) {
        let clusters = Vec::from_iter(self.clusters.keys().copied());
        for (name, lifted) in LIFTED {
            let Some(before) = restore.get(name) else { continue };
            let is_lifted =
                |value: Option<&str>| value.is_some_and(|value| catalog::is_same(name, value, lifted));
            let Entry { wanted, on } = self.entry(name);
            // A user can have changed it just before the copy.
            let is_unseen = restored_on
                .is_some_and(|id| on.get(&id).and_then(|seen| seen.own.as_ref()) != before.as_ref());
            if is_lifted(wanted.intent()) || (is_unseen && (before.is_some() || wanted.intent().is_some())) {
                *wanted = before.clone().map_or(Entry::new(name).wanted, Wanted::Intent);
            }
            for cluster in &clusters {
                let seen = on.entry(*cluster).or_default();
                if restored_on == Some(*cluster) {
                    seen.own.clone_from(before);
                } else if is_lifted(seen.own.as_deref()) {
                    seen.writing = Writing::Override(before.clone());
                } else {
                    seen.writing = Writing::Override(Some(lifted.into()));
                }
                seen.is_found &= seen.own != *before && !is_lifted(seen.own.as_deref());
            }
        }
        self.shrink();
    }

    /// Whether a cluster was last seen as the active one.
    pub(super) fn is_active(&self, cluster: ClusterId) -> bool {
        self.active == cluster
    }

    /// Whether a cluster was seen with the topic.
    pub fn knows(&self, cluster: ClusterId) -> bool {
        self.clusters.contains_key(&cluster)
    }

    /// The value that a user has set.
    pub fn intent(&self, name: &str) -> Option<&str> {
        self.settings.get(name)?.wanted.intent()
    }

    /// Whether a cluster has this override, or none, only because Pointsman has adapted the setting there.
    pub fn is_adapted(&self, cluster: ClusterId, name: &str, own: Option<&str>) -> bool {
        // Beside a withheld setting an adaptation can be all that keeps the records.
        let withholds = self.notes(cluster).any(|(_, note)| matches!(note, Note::Withheld(_)));
        let Some(entry) = self.settings.get(name).filter(|_| self.clusters.contains_key(&cluster)) else {
            return false;
        };
        let seen = entry.on.get(&cluster).cloned().unwrap_or_default();
        let own =
            own.map(|own| seen.overrides().find(|given| catalog::is_cap_of(name, own, given)).unwrap_or(own));
        let is_known = seen.own.as_deref() == own || seen.writing == Writing::Override(own.map(Into::into));
        is_known && !withholds && !seen.is_found && own != entry.wanted.intent()
    }

    /// The overrides that only Pointsman wants on a cluster, by name. Without one, records could expire or be refused there.
    pub fn adaptations(&self, cluster: ClusterId) -> impl Iterator<Item = (&str, &str)> {
        self.settings.iter().filter_map(move |(name, entry)| {
            let seen =
                entry.on.get(&cluster).filter(|seen| !seen.is_found && entry.wanted.intent().is_none())?;
            let value = match &seen.writing {
                Writing::Override(value) => value,
                Writing::Nothing => &seen.own,
            };
            Some((&**name, value.as_deref()?))
        })
    }

    /// The settings of a cluster that need a look, by name.
    pub fn notes(&self, cluster: ClusterId) -> impl Iterator<Item = (&str, Note<'_>)> {
        // Such a release has copied the overrides back too, and there they look like intent.
        let has_old_copy = self.clusters.keys().any(|cluster| self.is_old_copy(*cluster));
        self.settings.iter().filter_map(move |(name, entry)| {
            let seen = entry.on.get(&cluster)?;
            let note = match (seen.own.as_deref(), &entry.wanted) {
                (_, Wanted::Intent(value)) if seen.is_found => Note::Withheld(value),
                (None, wanted) if seen.is_found => Note::Withheld(wanted.value()?),
                (Some(own), wanted) if seen.is_found => wanted
                    .value()
                    .filter(|wanted| name == CLEANUP_POLICY && !catalog::suffices(name, own, wanted))
                    .map_or(Note::Unexplained(own), Note::Withheld),
                (Some(own), _) if has_old_copy && ESSENTIAL.contains(&&**name) => Note::Unexplained(own),
                (Some(own), Wanted::Inherited(_)) if cluster == self.active => Note::Inherited(own),
                _ => return None,
            };
            Some((&**name, note))
        })
    }

    fn is_old_copy(&self, cluster: ClusterId) -> bool {
        let all =
            ESSENTIAL.map(|name| self.settings.get(name)?.on.get(&cluster).filter(|seen| seen.own.is_some()));
        all.iter().all(Option::is_some) && all.iter().flatten().any(|seen| seen.is_found)
    }

    /// The ledger after these observations. A topic that was created again on the active cluster gets a new one.
    pub(super) fn learn(before: Option<&Self>, active: &Observed, standby: Option<&Observed>) -> Self {
        let before = before
            .filter(|known| !known.clusters.contains_key(&active.cluster) || known.role(active).is_some());
        let mut ledger = before.cloned().unwrap_or_else(|| Self::first(active));
        ledger.take_lifted();
        [active].into_iter().chain(standby).for_each(|topic| ledger.discount_copied_defaults(topic));
        ledger.learn_active(active);
        if let Some(standby) = standby {
            ledger.learn_standby(standby, active);
        }
        ledger
    }

    /// At first the overrides of the active cluster are the intent.
    fn first(active: &Observed) -> Self {
        let entries = active.values.iter().filter_map(|(name, value)| {
            Some((name.clone(), Entry { wanted: Wanted::Intent(value.own()?.into()), on: BTreeMap::new() }))
        });
        Self {
            active: active.cluster,
            clusters: BTreeMap::new(),
            settings: entries.collect(),
            lifted: BTreeMap::new(),
        }
    }

    /// Makes adaptations of them, so that they are not taken for intent.
    fn take_lifted(&mut self) {
        for (cluster, limits) in std::mem::take(&mut self.lifted) {
            for (name, own) in limits {
                let Entry { wanted, on } = self.entry(&name);
                if let Some(own) = own.as_ref().filter(|_| wanted.intent().is_none()) {
                    *wanted = Wanted::Intent(own.clone());
                }
                let writing = Writing::Override(Some(ANY_TIME.into()));
                on.insert(cluster, Seen { own, writing, is_found: false });
            }
        }
    }

    /// A release without a ledger copies defaults as overrides. Any cluster that is seen for the first time may be their origin.
    fn discount_copied_defaults(&mut self, origin: &Observed) {
        let is_overridden = |entry: &Entry| {
            entry.wanted.intent().is_some()
                || entry.on.get(&self.active).is_some_and(|seen| seen.own.is_some())
        };
        if self.clusters.contains_key(&origin.cluster)
            || !ESSENTIAL.iter().all(|name| self.settings.get(*name).is_some_and(is_overridden))
        {
            return;
        }
        for name in ESSENTIAL {
            let Entry { wanted, on } = self.entry(name);
            if let Some(Value::Default(default)) = origin.values.get(name)
                && wanted.intent() == Some(default.as_str())
            {
                *wanted = Wanted::Inherited(default.clone());
                on.values_mut().for_each(|seen| seen.is_found |= seen.own.is_some());
            }
        }
    }

    fn learn_active(&mut self, active: &Observed) {
        let (is_known, has_switched) = (self.role(active).is_some(), self.active != active.cluster);
        let clusters = Vec::from_iter(self.clusters.keys().copied());
        for (name, value) in &active.values {
            let entry = self.entry(name);
            if let (true, Wanted::Default(former)) = (has_switched, &entry.wanted) {
                entry.wanted = Wanted::Inherited(former.clone());
            }
            let seen = entry.on.entry(active.cluster).or_default();
            let before = seen.own.as_deref().or(value.broker_default()).or(entry.wanted.value());
            let keeps_less =
                before.is_some_and(|before| !catalog::is_harmless(name, before, value.effective()));
            let has_changed = seen.update(value, is_known);
            // Tools remove the overrides that they do not know. That says nothing if it hits an adaptation.
            if has_changed && value.own().or(entry.wanted.intent()).is_some() {
                entry.wanted = value.own().map_or(Entry::new(name).wanted, |own| Wanted::Intent(own.into()));
                for cluster in &clusters {
                    let seen = entry.on.entry(*cluster).or_default();
                    if has_switched {
                        // The change may be older than the switch, and meant for a standby alone.
                        seen.is_found = true;
                    } else if keeps_less || *cluster == active.cluster {
                        seen.is_found = false;
                    }
                }
            }
            entry.wanted.follow_default(name, value);
        }
        self.active = active.cluster;
        self.clusters.insert(active.cluster, (active.topic_id, Role::Active));
    }

    /// A change that a switch has overtaken is intent if there is no newer one. It may have been made on the standby, so it must be harmless.
    fn learn_standby(&mut self, standby: &Observed, active: &Observed) {
        let role = self.role(standby);
        for (name, value) in &standby.values {
            let Entry { wanted, on } = self.entry(name);
            let seen = on.entry(standby.cluster).or_default();
            let was_current = role == Some(Role::Active) && seen.own.as_deref() == wanted.intent();
            if seen.update(value, role.is_some())
                && was_current
                && let Some((own, present)) = value.own().zip(active.effective(name))
                && own != present
                && wanted
                    .value()
                    .into_iter()
                    .chain([present])
                    .all(|before| catalog::is_harmless(name, before, own))
            {
                *wanted = Wanted::Intent(own.into());
            }
        }
        self.clusters.insert(standby.cluster, (standby.topic_id, Role::Standby));
    }

    /// `None`: this topic of that cluster was never seen.
    fn role(&self, topic: &Observed) -> Option<Role> {
        let (id, role) = *self.clusters.get(&topic.cluster)?;
        (id == topic.topic_id || id == 0 || topic.topic_id == 0).then_some(role)
    }

    pub(super) fn entry(&mut self, name: &str) -> &mut Entry {
        self.settings.entry(name.into()).or_insert_with(|| Entry::new(name))
    }

    /// Drops what need not be stored.
    pub(super) fn shrink(&mut self) {
        self.settings.retain(|name, entry| {
            entry.on.retain(|_, seen| !is_default(seen));
            *entry != Entry::new(name)
        });
    }
}

impl Entry {
    fn new(name: &str) -> Self {
        let wanted = catalog::stock(name).map_or(Wanted::Nothing, |value| Wanted::Default(value.into()));
        Self { wanted, on: BTreeMap::new() }
    }
}

impl Wanted {
    pub(super) fn value(&self) -> Option<&str> {
        match self {
            Self::Nothing => None,
            Self::Intent(value) | Self::Default(value) | Self::Inherited(value) => Some(value),
        }
    }

    pub(super) fn intent(&self) -> Option<&str> {
        self.value().filter(|_| matches!(self, Self::Intent(_)))
    }

    fn follow_default(&mut self, name: &str, active: &Value) {
        let Some(default) = active.broker_default() else { return };
        match self {
            Self::Nothing | Self::Intent(_) => {}
            Self::Inherited(former) if !catalog::suffices(name, default, former) => {}
            Self::Default(_) | Self::Inherited(_) => *self = Self::Default(default.into()),
        }
    }
}

impl Seen {
    /// Those that the topic may have now, the newer first.
    fn overrides(&self) -> impl Iterator<Item = &str> {
        self.written().into_iter().chain(self.own.as_deref())
    }

    fn written(&self) -> Option<&str> {
        match &self.writing {
            Writing::Override(value) => value.as_deref(),
            Writing::Nothing => None,
        }
    }

    /// Returns whether somebody else has changed the override. `is_known`: this topic of that cluster was seen before.
    fn update(&mut self, value: &Value, is_known: bool) -> bool {
        let own = value.own().map(str::to_owned);
        let is_written = self.writing == Writing::Override(own.clone())
            || (own.as_deref() == Some(POLICY_STEP)
                && self.written().is_some_and(catalog::is_reached_by_step));
        let has_changed = is_known && own != self.own && !is_written;
        self.is_found |= has_changed || !is_known;
        self.own = own;
        has_changed
    }
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
