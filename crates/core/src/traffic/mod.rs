//! Traffic governance of a virtual cluster: usage, limits, circuit breakers, policies and advice.
//!
//! The control plane sets the rules and reads the counters; sessions apply them (`session/traffic/`). Nothing here belongs to a cluster or a
//! term, so all of it goes on across switches. Without rules a session only reads one atomic number for each request.

pub mod advice;
pub(crate) mod applications;
pub mod breaker;
pub(crate) mod bucket;
mod budgets;
pub(crate) mod client_quotas;
pub(crate) mod produced;
pub mod quotas;
pub mod sharing;
pub mod usage;

use crate::{
    Now,
    config::traffic::{BreakerRule, Flow, Limit, Policy, Selector, TrafficConfig},
    limits,
};
use applications::Applications;
use breaker::Breaker;
use quotas::{ActiveLimit, Quotas};
use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
};
use usage::Ledger;

/// The rules and counters of one virtual cluster.
#[derive(Debug, Default)]
pub struct Traffic {
    /// [`Rules::revision`], or 0 while sessions have nothing to do.
    revision: AtomicU64,
    rules: Mutex<Arc<Rules>>,
    /// The time of the last [`tick`](Self::tick).
    now: Mutex<Now>,
    /// Who has used what.
    pub usage: Ledger,
    pub(crate) quotas: Quotas,
    pub(crate) applications: Applications,
    /// Violations by policy.
    violations: Mutex<BTreeMap<Arc<str>, u64>>,
    /// Lines for the log, each with its count.
    notices: Mutex<BTreeMap<String, u64>>,
}

/// The configuration, and what commands have added to it.
#[derive(Debug, Clone, Default)]
pub struct Rules {
    /// Grows with each change.
    pub revision: u64,
    /// What the file says.
    pub config: TrafficConfig,
    /// All clusters, each with its region.
    pub clusters: BTreeMap<Arc<str>, Option<Arc<str>>>,
    /// In order of precedence.
    pub limits: Vec<ActiveLimit>,
    /// Those of the file and those of commands.
    pub breakers: Vec<Arc<Breaker>>,
}

impl Rules {
    /// The names of all clusters.
    pub fn cluster_names(&self) -> Vec<&str> {
        self.clusters.keys().map(|name| &**name).collect()
    }

    fn is_empty(&self) -> bool {
        let TrafficConfig { usage, policies, advice, near_reads, overrides_file, .. } = &self.config;
        let is_off =
            usage.is_none() && policies.is_empty() && !advice && !near_reads && overrides_file.is_none();
        is_off && self.limits.is_empty() && self.breakers.is_empty()
    }

    /// Limits with the same selector have one counter, which lasts over changes.
    fn activate(&self, limit: Limit, by_command: bool) -> ActiveLimit {
        let same = self.limits.iter().find(|active| active.limit.selector == limit.selector);
        let throttled = same.map(|active| active.throttled.clone()).unwrap_or_default();
        ActiveLimit { name: limit.selector.to_string().into(), limit, by_command, throttled }
    }
}

impl Traffic {
    /// The rules in force.
    pub fn rules(&self) -> Arc<Rules> {
        lock(&self.rules).clone()
    }

    #[inline]
    pub(crate) fn revision(&self) -> u64 {
        self.revision.load(Ordering::Acquire)
    }

    /// A copy of the rules for a dry run. Commands on it reach no session.
    #[must_use]
    pub fn detached(&self) -> Self {
        let mut rules = Rules::clone(&self.rules());
        for breaker in &mut rules.breakers {
            *breaker = Arc::new(Breaker::new(breaker.rule.clone(), self.now()));
        }
        Self { rules: Mutex::new(Arc::new(rules)), ..Self::default() }
    }

    /// Applies the configuration. Commands stay in force, and unchanged breakers keep their state.
    pub fn configure(&self, config: &TrafficConfig, clusters: BTreeMap<Arc<str>, Option<Arc<str>>>) {
        let before = self.rules();
        if before.config == *config && before.clusters == clusters {
            return;
        }
        self.change(|rules| {
            let limits: Vec<_> =
                config.limits.iter().map(|limit| rules.activate(limit.clone(), false)).collect();
            rules.limits.retain(|limit| limit.by_command);
            rules.limits.extend(limits);
            rules.breakers.retain(|breaker| breaker.by_command() || config.breakers.contains(&breaker.rule));
            for rule in &config.breakers {
                if !rules.breakers.iter().any(|breaker| breaker.rule == *rule) {
                    rules.breakers.push(Arc::new(Breaker::new(rule.clone(), self.now())));
                }
            }
            (rules.config, rules.clusters) = (config.clone(), clusters);
        });
        lock(&self.violations).retain(|name, _| config.policies.iter().any(|policy| policy.name == *name));
    }

    /// Changes the limit that commands have set for a selector. It takes precedence over the same selector in the file. A limit without
    /// values is removed.
    ///
    /// # Errors
    /// There are too many limits.
    pub fn edit_limit(&self, selector: &Selector, edit: impl FnOnce(&mut Limit)) -> Result<(), String> {
        self.change(|rules| {
            let is_same = |active: &ActiveLimit| active.limit.selector == *selector;
            let mut limit = match rules.limits.iter().find(|active| is_same(active)) {
                Some(active) if active.by_command => active.limit.clone(),
                Some(active) => Limit { values: [None; 5], ..active.limit.clone() },
                None => Limit::new(selector.clone()),
            };
            edit(&mut limit);
            let active = rules.activate(limit, true);
            rules.limits.retain(|active| !(active.by_command && is_same(active)));
            if active.limit.quantities().next().is_some() {
                check_room(rules.limits.iter().filter(|limit| limit.by_command).count(), "limits")?;
                rules.limits.push(active);
            }
            Ok(())
        })
    }

    /// Opens a breaker by command. It replaces an earlier command with the same name and side.
    ///
    /// # Errors
    /// There are too many breakers.
    pub fn open_breaker(&self, rule: BreakerRule) -> Result<(), String> {
        self.change(|rules| {
            rules
                .breakers
                .retain(|b| !(b.by_command() && b.rule.name == rule.name && b.rule.flow == rule.flow));
            check_room(rules.breakers.iter().filter(|breaker| breaker.by_command()).count(), "breakers")?;
            rules.breakers.push(Arc::new(Breaker::new(rule, self.now())));
            Ok(())
        })
    }

    /// Closes the breakers of this name, on one side or on both. Returns whether there are any. Triggers may open them again.
    pub fn close_breakers(&self, name: &str, flow: Option<Flow>) -> bool {
        let is_meant = |b: &Breaker| *b.rule.name == *name && flow.is_none_or(|flow| flow == b.rule.flow);
        self.change(|rules| {
            let found = rules.breakers.iter().any(|breaker| is_meant(breaker));
            rules.breakers.iter().filter(|b| is_meant(b)).for_each(|breaker| breaker.close(self.now()));
            rules.breakers.retain(|breaker| !breaker.has_ended());
            found
        })
    }

    /// Advances the breakers, and returns those whose state has changed. `terms` gives a number that changes with each switch that
    /// concerns a breaker.
    pub fn tick(&self, now: Now, terms: impl Fn(&BreakerRule) -> u64) -> Vec<Arc<Breaker>> {
        *lock(&self.now) = now;
        let rules = self.rules();
        let changed = rules.breakers.iter().filter(|breaker| breaker.step(now, terms(&breaker.rule)));
        let changed: Vec<_> = changed.cloned().collect();
        if changed.iter().any(|breaker| breaker.has_ended()) {
            self.change(|rules| rules.breakers.retain(|breaker| !breaker.has_ended()));
        }
        changed
    }

    /// Forgets clients that have left.
    pub fn sweep(&self, now: Now) {
        self.quotas.sweep(now);
        self.applications.sweep(now);
    }

    /// The time of the last [`tick`](Self::tick).
    pub fn now(&self) -> Now {
        *lock(&self.now)
    }

    /// What the owners of clients should change.
    pub fn advice(&self) -> Vec<advice::Advice> {
        self.applications.advice()
    }

    /// How often a policy was violated.
    pub fn violations(&self, policy: &str) -> u64 {
        lock(&self.violations).get(policy).copied().unwrap_or(0)
    }

    /// Takes the lines for the log, each with its count.
    pub fn take_notices(&self) -> BTreeMap<String, u64> {
        std::mem::take(&mut lock(&self.notices))
    }

    pub(crate) fn note_violation(&self, policy: &Policy, line: String) {
        *lock(&self.violations).entry(policy.name.clone()).or_default() += 1;
        self.notice(line);
    }

    pub(crate) fn notice(&self, line: String) {
        let mut notices = lock(&self.notices);
        if notices.len() < limits::TRAFFIC_NOTICES || notices.contains_key(&line) {
            *notices.entry(line).or_default() += 1;
        }
    }

    fn change<T>(&self, change: impl FnOnce(&mut Rules) -> T) -> T {
        let mut current = lock(&self.rules);
        let rules = Arc::make_mut(&mut current);
        let result = change(rules);
        rules
            .limits
            .sort_by_key(|active| std::cmp::Reverse((active.limit.selector.rank(), active.by_command)));
        rules.revision += 1;
        self.revision.store(if rules.is_empty() { 0 } else { rules.revision }, Ordering::Release);
        result
    }
}

fn check_room(count: usize, what: &str) -> Result<(), String> {
    if count < limits::TRAFFIC_RULES {
        return Ok(());
    }
    Err(format!("commands have already set {count} {what}; remove some, or use patterns"))
}

/// A client's text as it is stored and shown: one line of bounded length.
pub(crate) fn label(raw: &[u8]) -> Arc<str> {
    let text = String::from_utf8_lossy(&raw[..raw.len().min(limits::TRAFFIC_NAME)]);
    text.replace(char::is_control, "?").into()
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
