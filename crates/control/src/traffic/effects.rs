//! What a command for limits or circuit breakers would change, in words.

use pointsman_core::{
    config::{
        duration_text,
        traffic::{BreakerMode, BreakerRule, Flow, Limit, Quantity, Selector, bytes_text, shadowed},
    },
    traffic::{
        Rules,
        breaker::{Breaker, State},
    },
};
use std::{collections::BTreeSet, sync::Arc};

/// The difference that a command makes.
#[derive(Default)]
pub(crate) struct Effects {
    pub(crate) sentences: Vec<String>,
    pub(crate) scopes: Vec<Scope>,
}

/// Traffic that a command concerns.
pub(crate) struct Scope {
    pub(crate) selector: Selector,
    /// `None`: all requests.
    pub(crate) flow: Option<Flow>,
    pub(crate) cluster: Option<Arc<str>>,
}

impl Effects {
    /// Of setting or removing the limit with this selector.
    pub(crate) fn of_limit(before: &Rules, after: &Rules, selector: &Selector) -> Self {
        let mut effects = Self::default();
        for quantity in Quantity::ALL {
            let [old, new] = [before, after].map(|rules| budget(rules, selector, quantity));
            if old == new {
                continue;
            }
            let [old, new] = [old, new].map(|budget| budget_text(budget, quantity));
            effects
                .sentences
                .push(format!("Limit {selector}: {} changes from {old} to {new}.", quantity.word()));
            let flow = match quantity {
                Quantity::Produce => Some(Flow::Produce),
                Quantity::Fetch => Some(Flow::Consume),
                _ => None,
            };
            effects.scopes.push(Scope { selector: selector.clone(), flow, cluster: None });
        }
        if effects.sentences.is_empty() {
            effects.sentences.push(format!("Limit {selector} keeps its values."));
        }
        let [old, new] = [before, after].map(|rules| BTreeSet::from_iter(shadowed(limits(rules))));
        effects.sentences.extend(new.difference(&old).map(|warning| format!("{warning}.")));
        effects
    }

    pub(crate) fn of_opening(before: &Rules, rule: &BreakerRule) -> Self {
        let (name, clients) = (&rule.name, clients(rule.flow));
        let until =
            rule.open_for.map_or("until it is closed".into(), |time| format!("for {}", duration_text(time)));
        let mut effects = Self {
            sentences: vec![format!("Breaker {name} opens for {clients}, {until}."), consequence(rule)],
            scopes: vec![Scope::of(rule)],
        };
        for replaced in named(before, name, Some(rule.flow)).filter(|breaker| breaker.by_command()) {
            let (state, selector) = (replaced.state().word(), &replaced.rule.selector);
            effects
                .sentences
                .push(format!("It replaces the open breaker of this name: {state} for {selector}."));
            effects.scopes.push(Scope::of(&replaced.rule));
        }
        effects
    }

    pub(crate) fn of_closing(before: &Rules, name: &str, side: Option<Flow>) -> Self {
        let mut effects = Self::default();
        for breaker in named(before, name, side) {
            let clients = clients(breaker.rule.flow);
            if breaker.state() == State::Closed {
                effects.sentences.push(format!("Breaker {name} is already closed for {clients}."));
                continue;
            }
            let next =
                if breaker.by_command() { "It leaves the list" } else { "Its triggers can open it again" };
            effects
                .sentences
                .push(format!("Breaker {name} closes, and no longer holds {clients} back. {next}."));
            effects.scopes.push(Scope::of(&breaker.rule));
        }
        effects
    }
}

impl Scope {
    fn of(rule: &BreakerRule) -> Self {
        Self { selector: rule.selector.clone(), flow: Some(rule.flow), cluster: rule.cluster.clone() }
    }
}

/// A value, with the burst if that is not the default, and whether it is shared.
type Budget = (u64, Option<String>, bool);

fn limits(rules: &Rules) -> impl Iterator<Item = &Limit> {
    rules.limits.iter().map(|active| &active.limit)
}

/// That of a command, or else that of the file.
fn budget(rules: &Rules, selector: &Selector, quantity: Quantity) -> Option<Budget> {
    limits(rules).filter(|limit| limit.selector == *selector).find_map(|limit| {
        let has_burst =
            quantity != Quantity::Connections && limit.burst != Limit::new(Selector::default()).burst;
        Some((limit.values[quantity as usize]?, has_burst.then(|| duration_text(limit.burst)), limit.shared))
    })
}

fn budget_text(budget: Option<Budget>, quantity: Quantity) -> String {
    let Some((value, burst, shared)) = budget else { return "none".into() };
    let amount = if quantity.is_bytes() { bytes_text(value) } else { value.to_string() };
    let unit = if quantity == Quantity::Connections { "" } else { "/s" };
    let burst = burst.map(|time| format!(" with a burst of {time}")).unwrap_or_default();
    format!("{amount}{unit}{burst}{}", if shared { " (shared)" } else { "" })
}

fn named<'a>(rules: &'a Rules, name: &str, side: Option<Flow>) -> impl Iterator<Item = &'a Arc<Breaker>> {
    rules
        .breakers
        .iter()
        .filter(move |it| *it.rule.name == *name && side.is_none_or(|side| side == it.rule.flow))
}

fn clients(flow: Flow) -> &'static str {
    if flow == Flow::Produce { "producers" } else { "consumers" }
}

fn consequence(rule: &BreakerRule) -> String {
    match (rule.mode, rule.flow) {
        (BreakerMode::Slow, _) => format!("All of them together get {}/s.", bytes_text(rule.limit.unwrap_or(0))),
        (BreakerMode::Hold, Flow::Produce) => {
            "They wait, and their records fail at their delivery time-out. Without idempotence, a hold of over 15 s can reorder records.".into()
        }
        (BreakerMode::Hold, Flow::Consume) => "They get no records and no error. Close it before a planned switch.".into(),
        (BreakerMode::Refuse, Flow::Produce) => "Their records fail with POLICY_VIOLATION.".into(),
        (BreakerMode::Refuse, Flow::Consume) => "They get TOPIC_AUTHORIZATION_FAILED.".into(),
    }
}
