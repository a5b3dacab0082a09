//! Traffic governance in a fleet: the exchange of limits and circuit breakers, and usage queries that all instances answer.
//!
//! Usage stays in the files of the instance that has counted it. Only the sums of a query pass through etcd.

use super::super::{
    reconciler::Reconciler,
    relay::{Parts, Question},
};
use crate::{clock::Clock, handle::UsageAnswers, traffic::query};
use pointsman_core::{fleet::facts::Fact, limits::FLEET_BATCH};
use std::{sync::Arc, time::Duration};
use tokio::sync::oneshot;

/// Least time between two reports of what clients have used.
const SAMPLES: Duration = Duration::from_millis(200);
/// Characters in one part of an answer.
const PART: usize = FLEET_BATCH / 4;

impl Reconciler {
    /// Takes a fact of another instance in. `is_fresh`: it has not waited for this instance to start or to reach etcd.
    pub(super) fn on_traffic_fact(&mut self, chain: &Arc<str>, fact: Fact, is_fresh: bool) {
        let Some(fleet) = &mut self.fleet else { return };
        match fact {
            Fact::Traffic(update) if is_fresh || !update.is_sample() => {
                fleet.traffic.received.push((chain.clone(), *update));
            }
            Fact::UsageAsked(id, parameters, now_ms) => fleet.traffic.asked.push((id, parameters, now_ms)),
            Fact::UsageAnswered(id, instance, place, text) => {
                fleet.relay.add_part(&id, &instance, place, text);
            }
            _ => {}
        }
    }

    pub(super) fn exchange_traffic(&mut self) {
        self.answer_usage();
        let Some(fleet) = &mut self.fleet else { return };
        let (notes, now) = (&mut fleet.traffic, self.around.clock.now());
        let is_due = now >= notes.samples_at;
        if is_due {
            notes.samples_at = now + SAMPLES;
        } else if notes.received.is_empty() && !fleet.is_leaving {
            return;
        }
        let has_peers = fleet.member.lease().is_current() && fleet.member.others().next().is_some();
        let all = std::mem::take(&mut notes.has_newcomer);
        for (name, metrics) in &self.around.metrics {
            let Some(journal) = fleet.journals.get(name) else { continue };
            let (traffic, shared) = (&metrics.traffic, notes.rules.entry(name.clone()).or_default());
            let samples = is_due.then(|| traffic.samples(now)).filter(|_| has_peers).unwrap_or_default();
            for update in samples.into_iter().chain(shared.changes(traffic, all, Clock::unix_ms())) {
                journal.note(Fact::Traffic(Box::new(update)));
            }
            for (_, update) in notes.received.extract_if(.., |(of, _)| of == name) {
                shared.learn(traffic, update, now);
            }
        }
        notes.received.clear();
    }

    /// Asks the other instances for their usage.
    pub(in super::super) fn ask_usage(
        &mut self,
        parameters: Box<str>,
        now_ms: u64,
        reply: oneshot::Sender<UsageAnswers>,
    ) {
        let Some(fleet) = &mut self.fleet else { return drop(reply.send(UsageAnswers::new())) };
        let others = fleet.member.view().instances.keys().filter(|name| *name != fleet.member.name());
        let question = Question::Usage(others.map(|name| (name.clone(), Parts::default())).collect(), reply);
        let has_route = !fleet.is_cut_off() || fleet.member.lease().is_current();
        let journal = fleet.journals.values().next().filter(|_| has_route && parameters.len() <= PART);
        let id = fleet.relay.ask(question, journal.is_some(), self.around.clock.now());
        if let Some((journal, id)) = journal.zip(id) {
            journal.note(Fact::UsageAsked(id, parameters, now_ms));
        }
    }

    fn answer_usage(&mut self) {
        let Some(fleet) = &mut self.fleet else { return };
        for (id, parameters, now_ms) in fleet.traffic.asked.drain(..) {
            let Some(journal) = fleet.journals.values().next().cloned() else { return };
            let (metrics, name) = (self.around.metrics.clone(), fleet.member.name().clone());
            self.around.tasks.tracker.spawn_blocking(move || {
                let text: Vec<char> = query::answer(&parameters, now_ms, &metrics).chars().collect();
                for (index, part) in text.chunks(PART).enumerate() {
                    let place = (index, text.len().div_ceil(PART));
                    journal.note(Fact::UsageAnswered(id.clone(), name.clone(), place, part.iter().collect()));
                }
            });
        }
    }
}
