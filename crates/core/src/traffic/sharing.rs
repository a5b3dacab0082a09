//! Limits and circuit breakers in a fleet. Each instance has all budgets and breakers, and reports to the others what it has added to
//! them.
//!
//! No request waits for that. What passes before the others know of it becomes their debt, so a rate holds on average.

use super::{
    Rules, Traffic,
    breaker::{Breaker, Samples, State},
    bucket::Spending,
    budgets::Key,
    quotas::ActiveLimit,
};
use crate::{
    Now,
    config::traffic::{BreakerRule, Limit},
    limits::TRAFFIC_RULES,
};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::{collections::BTreeMap, time::Duration};

/// Commands that are remembered: all limits and breakers, and as many that were removed.
const REMEMBERED: usize = 4 * TRAFFIC_RULES;

/// What one instance reports to the others.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Update(Change);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Change {
    Spent(Key, Spending),
    Sampled(String, Samples, Option<Spending>),
    Entered {
        breaker: String,
        state: State,
        reason: String,
        for_distress: bool,
    },
    /// The highest version counts. Without a command the rule was removed.
    Commanded {
        rule: String,
        version: u64,
        command: Option<Value>,
        open_for: Option<Duration>,
    },
}

/// A command as JSON, and when its breaker closes.
type Command = (Value, Option<Now>);

/// What the fleet knows of the rules of one virtual cluster on this instance.
#[derive(Debug, Default)]
pub struct SharedRules {
    /// The revision of the rules that was compared last.
    revision: Option<u64>,
    /// With their versions. Removed ones stay, or an instance that has missed the removal would bring them back.
    commands: BTreeMap<String, (u64, Option<Command>)>,
    /// The states of the breakers with triggers.
    states: BTreeMap<String, State>,
}

impl Update {
    /// The rule that a command has set or removed, and its version.
    pub fn command(&self) -> Option<(&str, u64)> {
        let Change::Commanded { rule, version, .. } = &self.0 else { return None };
        Some((rule, *version))
    }

    /// This update so much later. A breaker may have run out by then.
    #[must_use]
    pub fn after(mut self, age: Duration) -> Self {
        if let Change::Commanded { version, command, open_for: Some(left), .. } = &mut self.0 {
            *left = left.saturating_sub(age);
            if left.is_zero() {
                (*version, *command) = (version.saturating_add(1), None);
            }
        }
        self
    }

    /// Whether it says what clients have just used. That is of no use later.
    pub fn is_sample(&self) -> bool {
        matches!(self.0, Change::Spent(..) | Change::Sampled(..))
    }
}

impl Traffic {
    /// What clients have used since the last call.
    pub fn samples(&self, now: Now) -> Vec<Update> {
        let spent = self.quotas.report(now).into_iter().map(|(key, spending)| Change::Spent(key, spending));
        let rules = self.rules();
        let sampled = rules.breakers.iter().filter_map(|breaker| {
            let samples = Some(breaker.report()).filter(|samples| *samples != Samples::default())?;
            Some(Change::Sampled(breaker_id(breaker), samples, breaker.bucket().and_then(|b| b.report(now))))
        });
        spent.chain(sampled).map(Update).collect()
    }
}

impl SharedRules {
    /// The commands and states of breakers that have changed since the last call; or `all`, for an instance that is new.
    pub fn changes(&mut self, traffic: &Traffic, all: bool, unix_ms: u64) -> Vec<Update> {
        let rules = traffic.rules();
        let changed = self.compare(&rules, traffic.now(), unix_ms);
        let commands = self.commands.iter().filter(|(rule, _)| all || changed.contains(rule));
        let commanded = |(rule, (version, command)): (&String, &(u64, Option<Command>))| {
            let (command, until) = command.clone().unzip();
            let open_for = until.flatten().map(|until| until.saturating_sub(traffic.now()));
            Update(Change::Commanded { rule: rule.clone(), version: *version, command, open_for })
        };
        let mut updates: Vec<_> = commands.map(commanded).collect();
        let before = std::mem::take(&mut self.states);
        for of in rules.breakers.iter().filter(|breaker| !breaker.by_command()) {
            let (breaker, state, status) = (breaker_id(of), of.state(), of.status());
            self.states.insert(breaker.clone(), state);
            if state != before.get(&breaker).copied().unwrap_or(State::Closed)
                || (all && state != State::Closed)
            {
                updates.push(Update(Change::Entered {
                    breaker,
                    state,
                    for_distress: status.for_distress,
                    reason: status.reason,
                }));
            }
        }
        updates
    }

    /// Gives changed commands a new version, and returns their rules.
    fn compare(&mut self, rules: &Rules, now: Now, unix_ms: u64) -> Vec<String> {
        let mut changed = Vec::new();
        let is_first = match self.revision.replace(rules.revision) {
            Some(before) if before == rules.revision => return changed,
            before => before.is_none(),
        };
        self.forget_oldest();
        let mut present: BTreeMap<_, _> = commands(rules, |_| true).collect();
        for rule in present.keys() {
            self.commands.entry(rule.clone()).or_default();
        }
        for (rule, (version, known)) in &mut self.commands {
            let command = present.remove(rule);
            if command != *known {
                *version = match command {
                    // It comes from `overrides_file`, and the fleet may know better.
                    _ if is_first => 0,
                    // A breaker that has run out must not close one that was opened again elsewhere.
                    None if matches!(known, Some((_, Some(until))) if *until <= now) => {
                        version.saturating_add(1)
                    }
                    _ => version.saturating_add(2).max(unix_ms),
                };
                *known = command;
                changed.push(rule.clone());
            }
        }
        changed
    }

    fn forget_oldest(&mut self) {
        while self.commands.len() > REMEMBERED {
            let removed = self.commands.iter().filter(|(_, (_, command))| command.is_none());
            let Some(oldest) = removed.min_by_key(|(_, (version, _))| *version).map(|(rule, _)| rule.clone())
            else {
                return;
            };
            self.commands.remove(&oldest);
        }
    }

    /// Applies an update of another instance. Call [`changes`](Self::changes) first.
    pub fn learn(&mut self, traffic: &Traffic, Update(change): Update, now: Now) {
        let find =
            |id: &str| traffic.rules().breakers.iter().find(|breaker| breaker_id(breaker) == id).cloned();
        match change {
            Change::Spent(key, spending) => traffic.quotas.learn(key, spending, now),
            Change::Sampled(breaker, samples, spending) => {
                let Some(breaker) = find(&breaker) else { return };
                breaker.learn(samples);
                if let Some((bucket, spending)) = breaker.bucket().zip(spending) {
                    bucket.learn(spending, now);
                }
            }
            Change::Entered { breaker, state, reason, for_distress } => {
                find(&breaker)
                    .into_iter()
                    .for_each(|own| own.follow(state, reason.clone(), for_distress, now));
                self.states.insert(breaker, state);
            }
            Change::Commanded { rule, version, command, open_for } => {
                // Among equal versions all instances choose the same.
                let known = self
                    .commands
                    .get(&rule)
                    .map(|(version, own)| (*version, own.as_ref().map(|own| own.0.to_string())));
                if known >= Some((version, command.as_ref().map(Value::to_string))) {
                    return;
                }
                if let Err(why) = apply(traffic, &rule, command.as_ref(), open_for) {
                    return traffic
                        .notice(format!("the {rule} of another instance is not in force here: {why}"));
                }
                let own = commands(&traffic.rules(), |id| id == rule).next().map(|(_, command)| command);
                self.commands.insert(rule, (version, own));
            }
        }
    }
}

fn apply(
    traffic: &Traffic,
    rule: &str,
    command: Option<&Value>,
    open_for: Option<Duration>,
) -> Result<(), String> {
    let Some(command) = command else {
        traffic.change(|rules| {
            rules.limits.retain(|limit| !limit.by_command || limit_id(limit) != rule);
            let ended = rules.breakers.extract_if(.., |breaker| breaker_id(breaker) == rule);
            ended.for_each(|breaker| breaker.close(traffic.now()));
        });
        return Ok(());
    };
    if rule.starts_with("limit ") {
        let limit = Limit::parse(&command.to_string())?;
        return traffic.edit_limit(&limit.selector, |own| *own = limit.clone());
    }
    // This instance may not have its cluster yet.
    let rule = BreakerRule::parse(&command.to_string(), command["cluster"].as_str().as_slice())?;
    traffic.open_breaker(BreakerRule { open_for, ..rule })
}

/// The commands in force for the rules with these ids.
fn commands(
    rules: &Rules,
    is_wanted: impl Fn(&str) -> bool + Copy,
) -> impl Iterator<Item = (String, Command)> {
    let limits = rules.limits.iter().filter(move |limit| limit.by_command && is_wanted(&limit_id(limit)));
    let breakers = rules.breakers.iter().filter(move |b| b.by_command() && is_wanted(&breaker_id(b)));
    let until =
        |breaker: &Breaker| breaker.rule.open_for.map(|time| breaker.status().since.saturating_add(time));
    let breakers =
        breakers.map(move |breaker| (breaker_id(breaker), (breaker.rule.command(), until(breaker))));
    limits.map(|limit| (limit_id(limit), (limit.limit.command(), None))).chain(breakers)
}

fn limit_id(limit: &ActiveLimit) -> String {
    format!("limit {}", limit.name)
}

fn breaker_id(breaker: &Breaker) -> String {
    let kind = if breaker.by_command() { "breaker" } else { "trigger" };
    format!("{kind} {} ({})", breaker.rule.name, breaker.rule.flow.word())
}

#[cfg(test)]
mod tests;
