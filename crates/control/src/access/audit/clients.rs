//! Writes the events of Kafka clients to the audit log: failed logins, denied requests and changed quotas.

use super::{Audit, Change, Entry, Line, is_power_of_ten};
use crate::{metrics::AllMetrics, tasks::Tasks};
use pointsman_core::{
    access::audit::{QuotaChange, Refused},
    limits,
    observe::metrics::VirtualClusterMetrics,
};
use std::{collections::HashMap, sync::Arc, time::Duration};
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

/// Time between two writes.
const TICK: Duration = Duration::from_secs(1);

/// Starts a task for each virtual cluster. Without a file there is nothing to do: the log of the process has these events already.
pub(crate) fn start(audit: &Arc<Audit>, all: &AllMetrics, tasks: &Tasks) {
    if audit.file.is_none() {
        return;
    }
    for (name, metrics) in all {
        // Not `tasks.spawn`: it ends by itself, after its last write.
        tasks.spawn_to_end(record(name.clone(), metrics.clone(), audit.clone(), tasks.stop.clone()));
    }
}

async fn record(
    name: Arc<str>,
    metrics: Arc<VirtualClusterMetrics>,
    audit: Arc<Audit>,
    stop: CancellationToken,
) {
    let mut logins = Refusals::new(format!("login to virtual cluster {name}"), 401);
    let mut denials = Refusals::new(format!("request to virtual cluster {name}"), 403);
    loop {
        let is_last = timeout(TICK, stop.cancelled()).await.is_ok();
        let (events, now) = (&metrics.audit, Instant::now());
        let mut lines = quota_lines(&name, events.quota_changes.take());
        for (refusals, queue) in [(&mut logins, &events.failed_logins), (&mut denials, &events.denials)] {
            lines.extend(refusals.lines(queue.take(), now));
            lines.extend(refusals.summary(now, is_last));
        }
        audit.write(&lines).await;
        if is_last {
            return;
        }
    }
}

fn quota_lines(name: &str, (changes, suppressed): (Vec<QuotaChange>, usize)) -> Vec<Line> {
    let entry = |change| Entry::of(format!("quotas of virtual cluster {name}"), change);
    let line = |QuotaChange { principal, host, before, after }| {
        Line::new(entry(Change { before, after, ..Change::default() }).by(principal, host))
    };
    let mut lines: Vec<Line> = changes.into_iter().map(line).collect();
    if suppressed > 0 {
        lines.push(Line { suppressed: Some(suppressed), ..Line::new(entry(Change::default())) });
    }
    lines
}

/// Chooses the refusals of one kind that get a line. They have their own table, so that clients cannot crowd out the admin API.
struct Refusals {
    request: String,
    status: u16,
    /// How often each has occurred, and when last.
    seen: HashMap<Refused, (u64, Instant)>,
    /// Refusals since the last summary that found no room, in the queue or in `seen`.
    suppressed: usize,
    last_summary: Option<Instant>,
}

impl Refusals {
    fn new(request: String, status: u16) -> Self {
        Self { request, status, seen: HashMap::new(), suppressed: 0, last_summary: None }
    }

    /// Lines for the 1st, 10th, 100th … of equal refusals.
    fn lines(&mut self, (refusals, suppressed): (Vec<Refused>, usize), now: Instant) -> Vec<Line> {
        self.seen.retain(|_, (_, last)| now.duration_since(*last) < limits::AUDIT_MEMORY);
        self.suppressed += suppressed;
        refusals.into_iter().filter_map(|refused| self.line(refused, now)).collect()
    }

    fn line(&mut self, mut refused: Refused, now: Instant) -> Option<Line> {
        // A client that varies its id must not fill the table.
        let client_id = refused.client_id.take();
        if self.seen.len() >= limits::AUDIT_REFUSED && !self.seen.contains_key(&refused) {
            self.suppressed += 1;
            return None;
        }
        let seen = self.seen.entry(refused.clone()).or_insert((0, now));
        let count = seen.0 + 1;
        *seen = (count, now);
        let Refused { principal, host, why, .. } = refused;
        let entry = Entry { user: principal, from: Some(host.to_canonical()), ..self.entry(Some(why)) };
        is_power_of_ten(count).then(|| Line { client_id, count: Some(count), ..Line::new(entry) })
    }

    /// The line with the number of suppressed refusals: one in [`limits::LOG_INTERVAL`], and one at the end.
    fn summary(&mut self, now: Instant, is_last: bool) -> Option<Line> {
        let is_due = self.last_summary.is_none_or(|last| now.duration_since(last) >= limits::LOG_INTERVAL);
        if self.suppressed == 0 || !(is_due || is_last) {
            return None;
        }
        self.last_summary = Some(now);
        let suppressed = Some(std::mem::take(&mut self.suppressed));
        Some(Line { suppressed, ..Line::new(self.entry(None)) })
    }

    fn entry(&self, error: Option<String>) -> Entry {
        Entry {
            status: self.status,
            ..Entry::of(self.request.clone(), Change { error, ..Change::default() })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;
    use std::net::IpAddr;

    fn refused(why: usize) -> Refused {
        Refused { principal: None, client_id: None, host: IpAddr::from([10, 0, 0, 1]), why: why.to_string() }
    }

    fn counts(lines: &[Line]) -> Vec<u64> {
        lines.iter().filter_map(|line| line.count).collect()
    }

    #[test]
    fn a_changed_quota_has_its_client_and_both_values() {
        let (principal, host) = ("User:root".into(), IpAddr::from([10, 0, 0, 1]));
        let change = QuotaChange { principal, host, before: json!(1), after: json!(2) };
        let lines = quota_lines("main", (vec![change], 3));
        let written = serde_json::to_value(&lines).expect("JSON");
        let expected = json!({ "at": lines[0].at, "user": "User:root", "role": null, "from": "10.0.0.1", "agent": null,
                               "request": "quotas of virtual cluster main", "status": 200, "before": 1, "after": 2 });
        assert_eq!(written[0], expected);
        assert_eq!(written[1]["suppressed"], 3);
    }

    #[test]
    fn equal_refusals_get_few_lines_until_it_has_been_quiet() {
        let (mut refusals, now) = (Refusals::new("login".into(), 401), Instant::now());
        assert_eq!(counts(&refusals.lines((vec![refused(0); 150], 0), now)), [1, 10, 100]);
        assert_eq!(counts(&refusals.lines((vec![refused(0), refused(1)], 0), now)), [1]);
        assert!(refusals.summary(now, true).is_none());
        assert_eq!(counts(&refusals.lines((vec![refused(0)], 0), now + limits::AUDIT_MEMORY)), [1]);
    }

    #[test]
    fn refusals_with_other_client_ids_are_counted_together() {
        let named = |number: u8| Refused { client_id: Some(number.to_string().into()), ..refused(0) };
        let mut refusals = Refusals::new("login".into(), 401);
        let lines = refusals.lines(((1..=10).map(named).collect(), 0), Instant::now());
        let ids: Vec<_> = lines.iter().map(|line| line.client_id.as_deref()).collect();
        assert_eq!((ids, refusals.seen.len()), (vec![Some("1"), Some("10")], 1));
    }

    #[test]
    fn refusals_without_room_are_summed_up_now_and_then() {
        let (mut refusals, now) = (Refusals::new("login".into(), 401), Instant::now());
        let many = (0..limits::AUDIT_REFUSED + 2).map(refused).collect();
        assert_eq!(refusals.lines((many, 5), now).len(), limits::AUDIT_REFUSED);
        assert_eq!(refusals.seen.len(), limits::AUDIT_REFUSED);
        let mut summary = |more, at, is_last| {
            refusals.lines((Vec::new(), more), at);
            refusals.summary(at, is_last).and_then(|line| line.suppressed)
        };
        assert_eq!(summary(0, now, false), Some(7));
        assert_eq!(summary(1, now + TICK, false), None);
        assert_eq!(summary(1, now + limits::LOG_INTERVAL, false), Some(2));
        assert_eq!(summary(3, now + limits::LOG_INTERVAL, true), Some(3));
    }
}
