//! The rule that says what becomes of each setting on the active cluster and on a standby.

use super::{
    catalog::{
        self, AGE_LIMITS, ANY_TIME, CLEANUP_POLICY, COMPACTION_LAG, COMPACTION_LAGS, MIN_IN_SYNC,
        OUTAGE_TOMBSTONES, RETENTION_BYTES, RETENTION_MS, TIMESTAMP_TYPE, TOMBSTONES_MS,
    },
    ledger::{Entry, Ledger, Seen, Wanted, Writing},
    observed::{Observed, Value},
    refused::Refused,
};
use std::collections::BTreeMap;

/// What follows from the observations of one topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decision {
    /// It has to be stored before any write to the active cluster, and before any adaptation. Otherwise those would be taken for intent.
    pub ledger: Ledger,
    /// For the active cluster.
    pub active: Verdicts,
    /// Empty if no standby was observed.
    pub standby: Verdicts,
    /// The part of `standby` that needs neither a stored ledger nor the adaptations.
    pub harmless: Verdicts,
}

/// The verdicts of one cluster by the name of the setting, without those that are [in step](Verdict::InStep).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Verdicts(pub BTreeMap<String, Verdict>);

/// What becomes of a setting on one cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// It is as it should be.
    InStep,
    /// It gets the override that users want, or with `None` loses its override.
    Follow(Option<String>),
    /// It gets an override that only this cluster needs.
    Adapt(String),
    /// It has an override of unknown origin, which does no harm today. That stays.
    Tolerate,
    /// The wanted value could delete or refuse records that this cluster was found to keep. It stays as it is.
    Withhold,
}

/// One setting on one cluster.
struct Case<'a> {
    name: &'a str,
    value: &'a Value,
    topic: &'a Observed,
    wanted: &'a Wanted,
    /// What the cluster needs for now, whatever users want.
    floor: Option<&'a str>,
    is_active: bool,
}

/// Decides about all settings of a topic. `standby`: `None` if it is down, or if its topic is none of Pointsman's business.
///
/// `ledger` must have been read before the clusters were. With the new ledger, the same observations give the same decision.
pub fn decide(
    ledger: Option<&Ledger>,
    active: &Observed,
    standby: Option<&Observed>,
    refused: Refused,
) -> Decision {
    let mut ledger = Ledger::learn(ledger, active, standby);
    let keeps_tombstones = active.awaits_late
        && !ledger.is_found(active.cluster, TOMBSTONES_MS)
        && active.effective(CLEANUP_POLICY).is_some_and(|policy| policy.contains("compact"));
    let for_late_records = |name: &str| match name {
        TOMBSTONES_MS if keeps_tombstones => Some(OUTAGE_TOMBSTONES.into()),
        _ => (refused.late && AGE_LIMITS.contains(&name)).then(|| ANY_TIME.into()),
    };
    let of_active = judge(&mut ledger, active, for_late_records);
    // A cluster that does not describe the lag accepts it without an effect, which is as bad as a refusal.
    let ignores_lag = standby.is_some_and(|standby| standby.effective(COMPACTION_LAG).is_none())
        && of_active.outcome(active, COMPACTION_LAG).is_some_and(|lag| lag != "0")
        && ledger.wanted(CLEANUP_POLICY).is_some_and(|policy| policy.contains("compact"));
    let refused = if ignores_lag { refused.uncompacted() } else { refused };
    // A copy holds all that clients can read, also where the active cluster keeps more than is wanted.
    let kept = |name: &str| {
        let is_kept = matches!(of_active.0.get(name), Some(Verdict::Tolerate | Verdict::Withhold));
        active
            .effective(name)
            .filter(|_| is_kept && catalog::is_limit(name) && catalog::stock(name).is_some())
    };
    let floor = |name: &str| match name {
        // Otherwise the standby would give the copies timestamps of its own.
        TIMESTAMP_TYPE if standby.is_some_and(|standby| standby.takes_copies) => Some("CreateTime".into()),
        _ => higher(name, kept(name), refused.needs(name).as_deref()).map(str::to_owned),
    };
    let of_standby = standby.map(|standby| judge(&mut ledger, standby, floor)).unwrap_or_default();
    let harmless = standby.map(|standby| of_standby.harmless(standby)).unwrap_or_default();
    ledger.shrink();
    Decision { ledger, active: of_active, standby: of_standby, harmless }
}

fn judge(ledger: &mut Ledger, topic: &Observed, floor: impl Fn(&str) -> Option<String>) -> Verdicts {
    let may_expire = ledger.wanted(CLEANUP_POLICY).is_some_and(|policy| policy.contains("delete"));
    let (mut verdicts, is_active) = (Verdicts::default(), ledger.is_active(topic.cluster));
    // By the order of the names, the policy is decided before the retention.
    for (name, value) in &topic.values {
        let would_expire = [RETENTION_MS, RETENTION_BYTES].contains(&&**name)
            && verdicts.outcome(topic, CLEANUP_POLICY).is_some_and(|policy| policy.contains("delete"));
        let floor = if would_expire && !may_expire { Some("-1".into()) } else { floor(name) };
        let Entry { wanted, on } = ledger.entry(name);
        let seen = on.entry(topic.cluster).or_default();
        let verdict = Case { name, value, topic, wanted, floor: floor.as_deref(), is_active }.verdict(seen);
        seen.writing = verdict.write().map_or(Writing::Nothing, |own| Writing::Override(own.map(Into::into)));
        if verdict != Verdict::InStep {
            verdicts.0.insert(name.clone(), verdict);
        }
    }
    verdicts
}

impl Decision {
    /// The active cluster's value after the writes, without what only late records need.
    pub fn lasting<'a>(&'a self, active: &'a Observed, name: &str) -> Option<&'a str> {
        match name {
            TOMBSTONES_MS if active.awaits_late => self.ledger.wanted(name),
            _ => self.active.outcome(active, name),
        }
    }

    /// The verdicts that have to take effect on the standby before it may compact.
    pub fn restraints(&self, standby: &Observed) -> Verdicts {
        let is_table = self.ledger.wanted(CLEANUP_POLICY).is_some_and(|policy| policy.contains("compact"));
        let mut verdicts = self.standby.clone();
        verdicts.0.retain(|name, _| {
            let change = standby.effective(name).zip(self.standby.outcome(standby, name));
            is_table
                && COMPACTION_LAGS.contains(&name.as_str())
                && change.is_some_and(|(before, after)| !catalog::is_at_least(before, after))
        });
        verdicts
    }

    /// A setting by which the standby removes records that the active cluster keeps, once it has taken the verdicts in `written`.
    pub fn unapplied(
        &self,
        active: &Observed,
        standby: &Observed,
        written: &Verdicts,
    ) -> Option<&'static str> {
        let kept = |name: &str| self.lasting(active, name);
        let copied = |name: &str| written.outcome(standby, name).or((name == COMPACTION_LAG).then_some("0"));
        let has = |policy: Option<&str>, part: &str| policy.is_some_and(|policy| policy.contains(part));
        let is_short = |name: &str, needed: Option<&str>| {
            copied(name).zip(needed).is_some_and(|(value, needed)| !catalog::is_at_least(value, needed))
        };
        let (policy, own) = (kept(CLEANUP_POLICY), copied(CLEANUP_POLICY));
        // The active cluster may only withhold the compaction that users want. That must not bar the way back.
        if has(own, "compact")
            && !has(policy, "compact")
            && !has(self.ledger.intent(CLEANUP_POLICY), "compact")
        {
            return Some(CLEANUP_POLICY);
        }
        let retention = |name: &str| if has(policy, "delete") { kept(name) } else { Some("-1") };
        let expires =
            [RETENTION_MS, RETENTION_BYTES].into_iter().find(|name| is_short(name, retention(name)));
        let compacts = COMPACTION_LAGS.into_iter().find(|name| is_short(name, kept(name)));
        compacts.filter(|_| has(own, "compact")).or(expires.filter(|_| has(own, "delete")))
    }
}

impl Verdicts {
    /// The overrides to set, and with `None` to remove.
    pub fn writes(&self) -> Vec<(&str, Option<&str>)> {
        self.0.iter().filter_map(|(name, verdict)| Some((&**name, verdict.write()?))).collect()
    }

    /// Whether any is [`Verdict::Adapt`].
    pub fn adapts(&self) -> bool {
        self.0.values().any(|verdict| matches!(verdict, Verdict::Adapt(_)))
    }

    /// Whether any is [`Verdict::Withhold`].
    pub fn withholds(&self) -> bool {
        self.0.values().any(|verdict| *verdict == Verdict::Withhold)
    }

    /// The value that applies after the writes.
    pub fn outcome<'a>(&'a self, topic: &'a Observed, name: &str) -> Option<&'a str> {
        let value = topic.values.get(name)?;
        self.0.get(name).and_then(Verdict::write).unwrap_or(value.own()).or(value.broker_default())
    }

    fn harmless(&self, topic: &Observed) -> Self {
        let mut verdicts = self.0.clone();
        verdicts.retain(|name, verdict| {
            let change = topic.effective(name).zip(self.outcome(topic, name));
            matches!(verdict, Verdict::Follow(_))
                && change.is_some_and(|(before, after)| catalog::is_harmless(name, before, after))
        });
        Self(verdicts)
    }
}

impl Verdict {
    fn write(&self) -> Option<Option<&str>> {
        match self {
            Self::Follow(own) => Some(own.as_deref()),
            Self::Adapt(own) => Some(Some(own)),
            Self::InStep | Self::Tolerate | Self::Withhold => None,
        }
    }
}

impl Case<'_> {
    fn verdict(&self, seen: &mut Seen) -> Verdict {
        let usual = self.usual_override();
        let usual = usual.as_deref();
        seen.is_found &= !self.can_take_over(usual);
        if catalog::is_for_clients(self.name) && self.floor.is_none() && (seen.is_found || !self.is_active) {
            // A standby keeps what it has, unless that refuses a copy.
            return if seen.is_found { Verdict::Tolerate } else { Verdict::InStep };
        } else if seen.is_found {
            return self.verdict_on_found(usual);
        }
        let goal = match (self.floor, usual.or(self.value.broker_default())) {
            (None, _) => usual,
            (Some(floor), Some(outcome)) if catalog::suffices(self.name, outcome, floor) => usual,
            (floor, Some(_)) => floor,
            (floor, None) => higher(self.name, self.value.own(), floor),
        };
        match goal {
            _ if goal == self.value.own() => Verdict::InStep,
            Some(own) if goal != self.wanted.intent() => Verdict::Adapt(own.into()),
            _ => Verdict::Follow(goal.map(Into::into)),
        }
    }

    /// The override that the cluster needs without a floor.
    fn usual_override(&self) -> Option<String> {
        let default = self.value.broker_default();
        match self.wanted {
            Wanted::Nothing => None,
            Wanted::Intent(value) if self.name == MIN_IN_SYNC && self.value.own() != Some(value) => {
                let replicas = self.topic.replicas.max(1).to_string();
                match catalog::is_at_least(&replicas, value) {
                    true => Some(value.clone()),
                    false => Some(replicas).filter(|replicas| default != Some(replicas)),
                }
            }
            Wanted::Intent(value) => Some(value.clone()),
            Wanted::Default(value) | Wanted::Inherited(value) => Some(value.clone())
                .filter(|value| !default.is_some_and(|own| catalog::suffices(self.name, own, value))),
        }
    }

    /// Whether Pointsman may manage a found value from now on. It leaves an unexplained override alone, unless the copy needs more.
    fn can_take_over(&self, usual: Option<&str>) -> bool {
        let is_safe = usual.or(self.value.broker_default()).is_some_and(|after| self.is_safe(after));
        is_safe && (!self.is_unexplained() || self.floor.is_some_and(|floor| !self.suffices_for(floor)))
    }

    /// A found value is never removed, and only ever raised.
    fn verdict_on_found(&self, usual: Option<&str>) -> Verdict {
        let needed =
            higher(self.name, usual.or(self.wanted.value().filter(|_| self.is_unexplained())), self.floor);
        match needed.filter(|needed| !self.suffices_for(needed)) {
            Some(needed) if self.is_safe(needed) => Verdict::Adapt(needed.into()),
            None if self.is_unexplained() => Verdict::Tolerate,
            _ => Verdict::Withhold,
        }
    }

    fn is_unexplained(&self) -> bool {
        self.value.own().is_some() && self.wanted.intent().is_none()
    }

    fn is_safe(&self, after: &str) -> bool {
        self.topic.is_empty || catalog::is_harmless(self.name, self.value.effective(), after)
    }

    fn suffices_for(&self, needed: &str) -> bool {
        catalog::suffices(self.name, self.value.effective(), needed)
    }
}

/// `value` if it suffices for `floor`, and else that.
fn higher<'a>(name: &str, value: Option<&'a str>, floor: Option<&'a str>) -> Option<&'a str> {
    value.filter(|value| floor.is_none_or(|floor| catalog::suffices(name, value, floor))).or(floor)
}
