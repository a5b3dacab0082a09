//! Traffic governance in a fleet: the exchange of limits and circuit breakers, and usage queries that all instances answer.
//!
//! A running instance answers from its own files, and only the sums pass through etcd. Its lists of clients travel the same way.

use super::super::{
    reconciler::Reconciler,
    relay::{Parts, Question},
};
use crate::{
    access::audit::Audit,
    clock::Clock,
    console::{clients, rows},
    handle::{UsageAnswers, lists::List},
    metrics::AllMetrics,
    packed::pack,
    state::changes::{Change, Changes, Section},
    traffic::{archive::Archive, query},
};
use pointsman_core::{
    fleet::facts::Fact,
    limits::{FLEET_BATCH, FLEET_USAGE},
    traffic::sharing::Update,
};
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
            let store = self.around.changes.as_deref().map(|changes| (changes, format!("traffic/{name}")));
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
            let archive = fleet.migrations.handle.archive.clone();
            let audit = self.around.audit.clone();
            self.around.tasks.tracker.spawn_blocking(move || {
                let text: Vec<char> =
                    answer(&parameters, now_ms, &metrics, &audit, archive.as_deref()).chars().collect();
                for (index, part) in text.chunks(PART).enumerate() {
                    let place = (index, text.len().div_ceil(PART));
                    journal.note(Fact::UsageAnswered(id.clone(), name.clone(), place, part.iter().collect()));
                }
            });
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

/// Answers a usage query, or the word of a list. It blocks.
fn answer(
    question: &str,
    now_ms: u64,
    metrics: &AllMetrics,
    audit: &Audit,
    archive: Option<&Archive>,
) -> String {
    let packed = match List::ALL.into_iter().find(|list| list.word() == question) {
        None => return query::answer(question, now_ms, metrics),
        Some(List::Clients) => pack(&clients::connected(metrics)),
        Some(List::Connections) => pack(&rows::closed(metrics)),
        Some(List::Advice) => pack(&rows::findings(metrics)),
        Some(List::Audit) => pack(&audit.recent.all()),
        Some(List::Sources) => pack(&archive.map(Archive::sources)),
    };
    packed.ok().filter(|text| text.len() <= FLEET_USAGE).unwrap_or_else(|| "too long".into())
}
