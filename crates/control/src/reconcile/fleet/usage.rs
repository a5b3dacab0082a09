//! Traffic governance in a fleet: the exchange of limits and circuit breakers, and usage queries that all instances answer.
//!
//! A running instance answers from its own files, and only the sums pass through etcd. Its lists of clients travel the same way.

use super::super::{
    context::Local,
    membership::Fleet,
    relay::{Parts, Question},
};
use crate::{
    clock::Clock,
    handle::{UsageAnswers, lists::List},
    state::changes::{Change, Changes, Section},
};
use pointsman_core::{fleet::facts::Fact, limits::FLEET_BATCH, traffic::sharing::Update};
use std::{sync::Arc, time::Duration};
use tokio::sync::oneshot;

/// Least time between two reports of what clients have used.
const SAMPLES: Duration = Duration::from_millis(200);
/// Characters in one part of an answer.
const PART: usize = FLEET_BATCH / 4;

impl Fleet {
    /// Takes a fact of another instance in. `is_fresh`: it has not waited for this instance to start or to reach etcd.
    pub(in super::super) fn on_traffic_fact(&mut self, chain: &Arc<str>, fact: Fact, is_fresh: bool) {
        match fact {
            Fact::Traffic(update) if is_fresh || !update.is_sample() => {
                self.traffic.received.push((chain.clone(), *update));
            }
            Fact::UsageAsked(id, parameters, now_ms) => self.traffic.asked.push((id, parameters, now_ms)),
            Fact::UsageAnswered(id, instance, place, text) => {
                self.relay.add_part(&id, &instance, place, text);
            }
            _ => {}
        }
    }

    pub(super) fn exchange_traffic(&mut self, local: &Local<'_>) {
        self.answer_usage(local);
        let (notes, now) = (&mut self.traffic, local.now());
        let is_due = now >= notes.samples_at;
        if is_due {
            notes.samples_at = now + SAMPLES;
        } else if notes.received.is_empty() && !self.is_leaving {
            return;
        }
        let has_peers = self.member.lease().is_current() && self.member.others().next().is_some();
        let all = std::mem::take(&mut notes.has_newcomer);
        for (name, metrics) in &local.around.metrics {
            let Some(journal) = self.journals.get(name) else { continue };
            let (traffic, shared) = (&metrics.traffic, notes.rules.entry(name.clone()).or_default());
            let samples = is_due.then(|| traffic.samples(now)).filter(|_| has_peers).unwrap_or_default();
            let store = local.around.changes.as_deref().map(|changes| (changes, format!("traffic/{name}")));
            let keep = |update: &Update| {
                store.iter().for_each(|(changes, section)| keep_command(changes, section, update));
            };
            for update in samples.into_iter().chain(shared.changes(traffic, all, Clock::unix_ms())) {
                keep(&update);
                journal.note(Fact::Traffic(Box::new(update)));
            }
            for (_, update) in notes.received.extract_if(.., |(of, _)| of == name) {
                keep(&update);
                shared.learn(traffic, update, now);
            }
            if let Some((changes, section)) = &store {
                let stored = changes.section(section);
                let known = notes.stored.insert(name.clone(), stored.clone()).unwrap_or_default();
                if !Arc::ptr_eq(&known, &stored) {
                    new_commands(&known, &stored).for_each(|update| shared.learn(traffic, update, now));
                }
            }
        }
        notes.received.clear();
    }

    /// Asks the other instances for their usage.
    pub(in super::super) fn ask_usage(
        &mut self,
        local: &Local<'_>,
        parameters: Box<str>,
        now_ms: u64,
        reply: oneshot::Sender<UsageAnswers>,
    ) {
        // A lease ends within seconds. Rates must not drop so soon without a word.
        let left = self.relay.left().filter(|_| *parameters == *List::Rates.word());
        let others =
            self.member.view().instances.keys().chain(left).filter(|name| *name != self.member.name());
        let question = Question::Usage(others.map(|name| (name.clone(), Parts::default())).collect(), reply);
        let has_route = !self.is_cut_off() || self.member.lease().is_current();
        let journal = self.journals.values().next().filter(|_| has_route && parameters.len() <= PART);
        let id = self.relay.ask(question, journal.is_some(), local.now());
        if let Some((journal, id)) = journal.zip(id) {
            journal.note(Fact::UsageAsked(id, parameters, now_ms));
        }
    }

    fn answer_usage(&mut self, local: &Local<'_>) {
        for (id, parameters, now_ms) in self.traffic.asked.drain(..) {
            let Some(journal) = self.journals.values().next().cloned() else { return };
            let (metrics, name) = (local.around.metrics.clone(), self.member.name().clone());
            let archive = self.migrations.handle.archive.clone();
            let (audit, answer) = (local.around.audit.clone(), local.around.answer);
            let send = move |text: String| {
                let text = Vec::from_iter(text.chars());
                for (index, part) in text.chunks(PART).enumerate() {
                    let place = (index, text.len().div_ceil(PART));
                    journal.note(Fact::UsageAnswered(id.clone(), name.clone(), place, part.iter().collect()));
                }
            };
            let work = move || send(answer(&parameters, now_ms, &metrics, &audit, archive.as_deref()));
            local.around.tasks.spawn_blocking(work);
        }
    }
}

/// Stores a command for a limit or breaker, with the time from which its duration counts.
fn keep_command(changes: &Changes, section: &str, update: &Update) {
    let Some((rule, version)) = update.command() else { return };
    let change = Change {
        version,
        value: serde_json::to_string(&(update, Clock::unix_ms())).ok(),
        ..Change::default()
    };
    if let Err(why) = changes.offer(section, rule, change) {
        tracing::error!("the {rule} is not kept over a stop of all instances: {why}");
    }
}

fn new_commands(known: &Section, stored: &Section) -> impl Iterator<Item = Update> {
    stored.iter().filter(|(rule, change)| known.get(*rule) != Some(change)).filter_map(|(_, change)| {
        let (update, at_ms): (Update, u64) = serde_json::from_str(change.value.as_ref()?).ok()?;
        Some(update.after(Duration::from_millis(Clock::unix_ms().saturating_sub(at_ms))))
    })
}
