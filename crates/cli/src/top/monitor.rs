//! From answers of the admin API, one after the other, to models. Pure: time is an argument.

use super::{
    fleet,
    metrics::{Counters, counters, quantile},
    model::{Answer, Counted, Event, Model, Rates},
};
use crate::{
    screen::events::EventKind,
    status::{list, number, text},
};
use serde_json::Value;
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

/// Events of its own that it remembers; switches are in the status.
const EVENTS: usize = 200;

/// Clients whose connections were closed or refused that have an event.
const CLOSED: usize = 100;

/// What is known so far.
pub(super) struct Monitor {
    model: Model,
    /// The counters of the last answer, and when it came.
    counted: Option<(BTreeMap<String, Counters>, Duration)>,
    /// What was seen to happen, as the status has no history of it.
    seen: VecDeque<Event>,
    /// Why connections of clients were refused or closed.
    closed: Vec<Event>,
    /// The last answer of `GET /v1/rates`; null: there is none.
    of_fleet: Value,
}

impl Monitor {
    pub(super) fn new(admin: &str) -> Self {
        let model = Model {
            admin: admin.into(),
            now_ms: 0,
            answer: Answer::Awaited,
            status: Arc::new(Value::Null),
            rates: BTreeMap::new(),
            counted: Counted::Alone,
            events: Vec::new(),
        };
        Self { model, counted: None, seen: VecDeque::new(), closed: Vec::new(), of_fleet: Value::Null }
    }

    pub(super) fn model(&self) -> Model {
        self.model.clone()
    }

    pub(super) fn is_fleet(&self) -> bool {
        self.model.status["fleet"].is_object()
    }

    /// Takes the answer of `GET /v1/rates`, before that of the status. An instance that is newly missing is an event.
    pub(super) fn update_fleet(&mut self, answer: Option<&str>) {
        let answer: Value = answer.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
        for warning in list(&answer["warnings"]) {
            if !list(&self.of_fleet["warnings"]).contains(warning) {
                self.note(EventKind::Problem, text(warning).into());
            }
        }
        self.of_fleet = answer;
    }

    /// Takes the answer of `GET /v1/connections`, before that of the status.
    pub(super) fn update_closed(&mut self, answer: &str) {
        let answer: Value = serde_json::from_str(answer).unwrap_or_default();
        let wrong = list(&answer["connections"]).iter().filter(|closed| !text(&closed["remedy"]).is_empty());
        self.closed = wrong.take(CLOSED).map(closed).collect();
    }

    /// Takes an answer: status and metrics, or why there is none. `at` is a clock that only goes forward.
    pub(super) fn update(&mut self, asked: Result<(String, String), String>, now_ms: u64, at: Duration) {
        self.model.now_ms = now_ms;
        let read = asked.and_then(|(status, metrics)| {
            let status: Value =
                serde_json::from_str(&status).map_err(|error| format!("the status is no JSON: {error}"))?;
            Ok((with_chains(status), metrics))
        });
        match read {
            Ok((status, metrics)) => self.answered(status, &metrics, at),
            Err(why) => self.missed(why),
        }
        self.model.events = events(&self.model.status, self.seen.iter().chain(&self.closed));
    }

    fn answered(&mut self, status: Value, metrics: &str, at: Duration) {
        if matches!(self.model.answer, Answer::Missing { .. }) && !self.model.status.is_null() {
            self.note(EventKind::Recovery, "the admin API answers again".into());
        }
        self.model.answer = Answer::Good;
        let before = std::mem::replace(&mut self.model.status, Arc::new(status));
        let restarted = before["uptime_s"].as_f64() > self.model.status["uptime_s"].as_f64();
        if restarted {
            self.note(EventKind::Note, "the process was started anew".into());
        }
        let after = Arc::clone(&self.model.status);
        for (kind, words) in changes(&before, &after) {
            self.note(kind, words);
        }
        let now = counters(metrics);
        let then = self.counted.take().filter(|_| !restarted);
        self.model.rates =
            then.map(|(then, since)| rates(&then, &now, at.saturating_sub(since))).unwrap_or_default();
        self.counted = Some((now, at));
        self.model.counted = Counted::Alone;
        if self.is_fleet() {
            fleet::apply(&self.of_fleet, &mut self.model);
        }
    }

    fn missed(&mut self, why: String) {
        self.counted = None;
        self.model.rates.clear();
        let since_ms = match &self.model.answer {
            Answer::Missing { since_ms, .. } => *since_ms,
            answer => {
                if *answer == Answer::Good {
                    self.note(EventKind::Problem, format!("no answer: {why}"));
                }
                self.model.now_ms
            }
        };
        self.model.answer = Answer::Missing { since_ms, why };
    }

    fn note(&mut self, kind: EventKind, text: String) {
        if self.seen.len() == EVENTS {
            self.seen.pop_front();
        }
        self.seen.push_back(Event { at_ms: self.model.now_ms, kind, text });
    }
}

/// Puts the further chains of a virtual cluster behind it, as if each were a virtual cluster of its own: they switch alone.
fn with_chains(mut status: Value) -> Value {
    if let Some(virtual_clusters) = status.get_mut("virtual_clusters").and_then(Value::as_array_mut) {
        let rows = std::mem::take(virtual_clusters).into_iter().flat_map(|virtual_cluster| {
            let name = text(&virtual_cluster["name"]).to_owned();
            let mut further = list(&virtual_cluster["further_chains"]).to_vec();
            for chain in further.iter_mut().filter(|chain| chain.is_object()) {
                chain["name"] = format!("{name}/{}", text(&chain["name"])).into();
            }
            std::iter::once(virtual_cluster).chain(further)
        });
        *virtual_clusters = rows.collect();
    }
    status
}

/// What happened in a second between two answers. A counter that went back began anew.
fn rates(
    then: &BTreeMap<String, Counters>,
    now: &BTreeMap<String, Counters>,
    passed: Duration,
) -> BTreeMap<String, Rates> {
    let seconds = passed.as_secs_f64().max(0.001);
    let rate = |(name, now): (&String, &Counters)| {
        let then = then.get(name)?;
        let per = |now: f64, then: f64| (now - then).max(0.0) / seconds;
        let rates = Rates {
            received: per(now.received, then.received),
            sent: per(now.sent, then.sent),
            requests: per(now.requests, then.requests),
            accepted: per(now.accepted, then.accepted),
            errors: per(now.errors, then.errors),
            produce_p99: quantile(0.99, &then.produced, &now.produced),
        };
        Some((name.clone(), rates))
    };
    now.iter().filter_map(rate).collect()
}

/// Brokers whose state is another one than before. That a broker is well once it has been asked at all is no change, and brokers
/// that are new say nothing.
fn changes(before: &Value, after: &Value) -> Vec<(EventKind, String)> {
    let states: BTreeMap<_, _> =
        brokers(before).map(|(place, broker)| (place, text(&broker["state"]))).collect();
    let changed = |(place, broker): ((&str, &str), &Value)| {
        let state = text(&broker["state"]);
        let changed = |before: &&str| *before != state && (*before, state) != ("unknown", "healthy");
        states.get(&place).is_some_and(changed).then(|| {
            let (cluster, address) = place;
            let why = broker["reason"].as_str().filter(|_| state != "healthy");
            let why = why.map(|why| format!(": {why}")).unwrap_or_default();
            let kind = match state {
                "healthy" => EventKind::Recovery,
                "unknown" => EventKind::Note,
                _ => EventKind::Fault,
            };
            (kind, format!("{cluster} {address} is {state}{why}"))
        })
    };
    brokers(after).filter_map(changed).collect()
}

/// Every broker by cluster and address.
fn brokers(status: &Value) -> impl Iterator<Item = ((&str, &str), &Value)> {
    list(&status["clusters"]).iter().flat_map(|cluster| {
        let name = text(&cluster["name"]);
        list(&cluster["brokers"]).iter().map(move |broker| ((name, text(&broker["address"])), broker))
    })
}

/// `client 10.0.0.7 (billing), 12 times: no password fits; compare …`.
fn closed(closed: &Value) -> Event {
    let who = closed["principal"].as_str().map_or(String::new(), |name| format!(" ({name})"));
    let times = match number(&closed["count"]) {
        0 | 1 => String::new(),
        count => format!(", {count} times"),
    };
    let word = if closed["refused"] == true { "refused" } else { "closed" };
    let [client, detail, remedy] = ["client", "detail", "remedy"].map(|key| text(&closed[key]));
    let why = if detail.is_empty() { text(&closed["reason"]) } else { detail };
    let words = format!("client {client}{who} {word}{times}: {why}; {remedy}");
    Event { at_ms: number(&closed["at_ms"]), kind: EventKind::Problem, text: words }
}

/// The switches of the status and what was seen, by time.
fn events<'a>(status: &Value, seen: impl Iterator<Item = &'a Event>) -> Vec<Event> {
    let chains = list(&status["virtual_clusters"]);
    let named = chains.len() > 1;
    let switch = |chain: &Value, switch: &Value| {
        let cluster = |key: &str| switch[key].as_str().unwrap_or("no cluster").to_owned();
        let name = if named { format!("{}: ", text(&chain["name"])) } else { String::new() };
        let took = switch["decided_in_ms"].as_f64().map_or(String::new(), |ms| format!(" in {ms:.0} ms"));
        let (from, to, reason) = (cluster("from"), cluster("to"), text(&switch["reason"]));
        Event {
            at_ms: number(&switch["at_ms"]),
            kind: EventKind::Switch,
            text: format!("{name}{from} → {to}{took}: {reason}"),
        }
    };
    let switches =
        chains.iter().flat_map(|chain| list(&chain["switches"]).iter().rev().map(move |s| switch(chain, s)));
    let mut all: Vec<Event> = switches.chain(seen.cloned()).collect();
    all.sort_by_key(|event| event.at_ms);
    all
}

#[cfg(test)]
mod tests {
    use super::{super::sample, *};

    fn page(requests: u64, bytes: u64) -> String {
        format!(
            "pointsman_requests_total{{virtual_cluster=\"main\",api=\"Fetch\"}} {requests}\n\
             pointsman_sent_bytes_total{{virtual_cluster=\"main\"}} {bytes}\n"
        )
    }

    type Asked = Result<(String, String), &'static str>;

    fn model_after(answers: &[(Asked, u64)]) -> Model {
        let mut monitor = Monitor::new("127.0.0.1:9901");
        for (answer, second) in answers {
            let at = Duration::from_secs(*second);
            monitor.update(answer.clone().map_err(str::to_owned), 1_000 * second, at);
        }
        monitor.model()
    }

    fn answer(status: &Value, metrics: String) -> Asked {
        Ok((status.to_string(), metrics))
    }

    #[test]
    fn rates_are_what_happened_between_two_answers() {
        let status = sample::status();
        let model =
            model_after(&[(answer(&status, page(100, 5_000)), 1), (answer(&status, page(300, 4_000)), 3)]);
        assert_eq!(model.rates["main"], Rates { requests: 100.0, ..Rates::default() }, "bytes began anew");
        assert_eq!(
            model_after(&[(answer(&status, page(100, 0)), 1)]).rates.len(),
            0,
            "one answer has no rate"
        );
    }

    #[test]
    fn a_broker_that_changes_its_state_is_an_event_beside_the_switches() {
        let mut before = sample::status();
        let after = before.clone();
        before["clusters"][0]["brokers"][0]["state"] = "healthy".into();
        before["clusters"][1]["brokers"][0]["state"] = "unhealthy".into();
        before["clusters"][1]["brokers"][1]["state"] = "unknown".into();
        let model = model_after(&[(answer(&before, String::new()), 90), (answer(&after, String::new()), 95)]);
        let words: Vec<(u64, &str)> = model.events.iter().map(|e| (e.at_ms, e.text.as_str())).collect();
        assert_eq!(
            words,
            [
                (61_000, "no cluster → primary: first start"),
                (
                    81_000,
                    "primary → secondary in 250 ms: primary lost quorum: 2 of 5 brokers are healthy, 3 needed"
                ),
                (95_000, "primary kafka-a0:9092 is unhealthy: connection refused"),
                (95_000, "secondary kafka-b0:9092 is healthy"),
            ]
        );
    }

    #[test]
    fn a_client_that_is_refused_has_one_event_with_the_remedy() {
        let mut monitor = Monitor::new("127.0.0.1:9901");
        monitor.update_closed(
            r#"{"connections":[{"at_ms":70000,"count":12,"refused":false,"client":"10.0.0.7","principal":null,
                "reason":"tls_failed","detail":"unknown CA","remedy":"compare the CA"},
                {"at_ms":70001,"count":1,"client":"10.0.0.8","reason":"idle","detail":"","remedy":""}]}"#,
        );
        monitor.update(Ok((sample::status().to_string(), String::new())), 90_000, Duration::from_secs(1));
        let words: Vec<_> = monitor.model().events.iter().map(|e| (e.at_ms, e.text.clone())).collect();
        let expected = "client 10.0.0.7 closed, 12 times: unknown CA; compare the CA";
        assert_eq!(words[1], (70_000, expected.into()), "between the switches: {words:?}");
        assert_eq!(words.len(), 3, "{words:?}");
    }

    #[test]
    fn a_fleet_has_the_sums_of_its_instances_or_says_that_it_has_not() {
        let (mut monitor, mut status) = (Monitor::new("127.0.0.1:9901"), sample::status());
        status["fleet"] = serde_json::json!({ "instance": "a" });
        let sums = r#"{"instances":["a","b"],"warnings":["instance c is missing"],"virtual_clusters":
            [{"name":"main","connections":90,"requests_per_s":7.5,"steps":[[1,1,1,1,1],[4,3,0,800,60]]}]}"#;
        let mut look = |answer| {
            monitor.update_fleet(answer);
            monitor.update(Ok((status.to_string(), page(1, 1))), 0, Duration::ZERO);
            monitor.model()
        };

        let [_, whole, own] = [Some(sums), Some(sums), None].map(&mut look);

        assert_eq!(whole.counted, Counted::Fleet { instances: 2, missing: 1 });
        assert_eq!(
            whole.rates["main"],
            Rates { received: 800.0, sent: 60.0, requests: 7.5, ..Rates::default() }
        );
        assert_eq!(whole.events.iter().filter(|e| e.text == "instance c is missing").count(), 1);
        assert_eq!(
            [&whole, &own].map(|model| number(&model.status["virtual_clusters"][0]["connections"])),
            [90, 31]
        );
        assert_eq!((own.counted, own.rates["main"]), (Counted::Instance, Rates::default()));
    }

    #[test]
    fn each_chain_of_a_mesh_has_its_own_row_and_events() {
        let mut status = sample::status();
        let switch = serde_json::json!({ "generation": 9, "at_ms": 90_000, "from": "c", "to": "d", "reason": "c lost quorum" });
        status["virtual_clusters"][0]["further_chains"] = serde_json::json!([{ "name": "bills", "chain": ["c", "d"], "active": "d", "switches": [switch] }]);
        let model = model_after(&[(answer(&status, String::new()), 95)]);
        let names: Vec<&str> =
            list(&model.status["virtual_clusters"]).iter().map(|v| text(&v["name"])).collect();
        assert_eq!(names, ["main", "main/bills"]);
        assert_eq!(model.events.last().map(|e| &*e.text), Some("main/bills: c → d: c lost quorum"));
    }

    #[test]
    fn silence_keeps_what_was_known_and_says_since_when() {
        let status = sample::status();
        let lost = (Err("connection refused"), 5);
        let model = model_after(&[(answer(&status, page(1, 1)), 4), lost.clone(), (Err("still refused"), 9)]);
        assert_eq!(model.answer, Answer::Missing { since_ms: 5_000, why: "still refused".into() });
        assert_eq!((*model.status).clone(), status);
        assert!(model.rates.is_empty());
        assert!(model.events.iter().any(|e| e.text == "no answer: connection refused"));

        let model = model_after(&[(answer(&status, page(1, 1)), 4), lost, (answer(&status, page(1, 1)), 6)]);
        assert_eq!(model.answer, Answer::Good);
        assert!(model.events.iter().any(|e| e.text == "the admin API answers again"));
        assert!(model.rates.is_empty(), "what passed meanwhile is no rate");
    }

    #[test]
    fn a_new_process_and_an_answer_that_is_no_status_are_said() {
        let status = sample::status();
        let mut young = status.clone();
        young["uptime_s"] = 0.5.into();
        let model = model_after(&[(answer(&status, page(9, 9)), 1), (answer(&young, page(1, 1)), 2)]);
        assert!(model.events.iter().any(|e| e.text == "the process was started anew"));
        assert!(model.rates.is_empty());

        let model = model_after(&[(Ok(("<html>".into(), String::new())), 1)]);
        assert!(
            matches!(model.answer, Answer::Missing { why, .. } if why.starts_with("the status is no JSON"))
        );
    }
}
