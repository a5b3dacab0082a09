//! An order of `reload --all` that waits for the answers of the other instances. Facts can be lost, so it is repeated.

use crate::handle::reloads::{Order, Outcomes, Reloaded};
use pointsman_core::{
    Now,
    fleet::{View, facts::Fact},
    limits::FLEET_RELOAD_WAIT,
};
use std::{sync::Arc, time::Duration};
use tokio::sync::oneshot::Sender;

const REPEAT: Duration = Duration::from_secs(2);
/// After so long the log says whom an order waits for.
const SLOW: Duration = Duration::from_secs(12);

const TOO_OLD: &str = "its release is too old for this command: reload it directly";
const LEFT: &str = "it has left the fleet or lost its lease before it answered: see its log";
const SILENT: &str = "it has not answered in time: see its log, or reload it directly";

/// An order of this instance.
pub(super) struct Given {
    pub(super) order: Order,
    pub(super) awaited: Vec<Arc<str>>,
    pub(super) outcomes: Outcomes,
    repeat_at: Now,
    /// `None`: the log has said it.
    slow_at: Option<Now>,
    until: Now,
    pub(super) reply: Sender<Outcomes>,
}

impl Given {
    pub(super) fn new(order: Order, awaited: Vec<Arc<str>>, reply: Sender<Outcomes>, now: Now) -> Self {
        let (slow_at, until) = (Some(now + SLOW), now + FLEET_RELOAD_WAIT);
        Self { order, awaited, outcomes: Outcomes::new(), repeat_at: now, slow_at, until, reply }
    }

    /// Ends the wait for each instance that has an outcome.
    pub(super) fn settle(&mut self, outcome: impl Fn(&str) -> Option<Reloaded>) {
        self.outcomes.extend(self.awaited.iter().filter_map(|name| Some((name.clone(), outcome(name)?))));
        self.awaited.retain(|name| !self.outcomes.contains_key(name));
    }

    /// Gives up on the instances that will not answer. Returns the order if it is to be sent.
    pub(super) fn advance(&mut self, view: &View, now: Now) -> Option<Fact> {
        let is_overdue = now >= self.until;
        self.settle(|name| match view.instances.get(name) {
            None => Some(Reloaded::failure(LEFT)),
            // An instance that has just registered has not said its release yet.
            Some(report) if !report.takes_reload_orders && !report.version.is_empty() => {
                Some(Reloaded::failure(TOO_OLD))
            }
            Some(_) => is_overdue.then(|| Reloaded::failure(SILENT)),
        });
        if self.awaited.is_empty() || now < self.repeat_at {
            return None;
        }
        if self.slow_at.take_if(|at| now >= *at).is_some() {
            tracing::info!("the reload of the fleet waits for {}", self.awaited.join(", "));
        }
        self.repeat_at = now + REPEAT;
        Some(Fact::ReloadOrdered { id: self.order.id, caller: self.order.caller.clone() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_core::fleet::Report;
    use tokio::sync::oneshot::channel;

    #[test]
    fn an_order_is_repeated_for_slow_and_starting_instances_until_its_limit() {
        let report = |version: &str, takes_reload_orders| Report {
            version: version.into(),
            takes_reload_orders,
            ..Report::default()
        };
        let all = [
            ("old", report("0.1.0", false)),
            ("slow", report("0.2.0", true)),
            ("starting", report("", false)),
        ];
        let view = View {
            instances: all.into_iter().map(|(name, of)| (name.into(), of)).collect(),
            ..View::default()
        };
        let names = ["gone", "old", "slow", "starting"].map(Arc::from).into();
        let mut given = Given::new(Order { id: 7, caller: None }, names, channel().0, Now::ZERO);

        let times = [Now::ZERO, REPEAT / 2, FLEET_RELOAD_WAIT / 2, FLEET_RELOAD_WAIT];
        let steps = times.map(|now| (given.advance(&view, now).is_some(), given.awaited.len()));

        assert_eq!(steps, [(true, 2), (false, 2), (true, 2), (false, 0)]);
        assert_eq!(
            Vec::from_iter(given.outcomes.into_values()),
            [LEFT, TOO_OLD, SILENT, SILENT].map(Reloaded::failure)
        );
    }
}
