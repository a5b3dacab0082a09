//! Keeps the reports of failovers up to date (`docs/decisions/0072-failover-reports.md`).
//!
//! Each instance adds what it has seen of a failover. The leader delivers late records, so it also decides what became of the gaps.
//! Nothing waits for this task.

mod departure;
mod gaps;

use crate::{
    clock::Clock,
    handle::{Handle, Request, history::History},
    metrics::AllMetrics,
    replication::View,
    state::{
        chain_id::ChainId,
        reports::facts::{All, Change, Facts, Remains},
    },
};
use departure::{Departure, Source};
use pointsman_core::{Now, limits::REPORT_POLL, snapshot::Snapshot};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

/// Least time between two rounds, and the longest one.
const PAUSE: Duration = Duration::from_millis(100);
const INTERVAL: Duration = Duration::from_secs(1);
/// For so long after a switch another instance may make a report of which this one knows nothing.
const AFTER_SWITCH: Duration = Duration::from_secs(60);
/// The time for one attempt to date the gaps of a report, and the number of attempts.
const DATING: Duration = Duration::from_secs(5);
const DATING_ATTEMPTS: u8 = 3;

struct Keeper {
    handle: Handle,
    metrics: AllMetrics,
    clock: Clock,
    chains: BTreeMap<ChainId, Progress>,
    /// Attempts, by report.
    dated: BTreeMap<u64, u8>,
    /// When the store is read next, and until when it is although no report is open.
    poll_at: Now,
    polls_until: Now,
    health: Health,
}

/// The generations of a chain's newest switch.
struct Progress {
    /// When this process first saw the chain.
    at_start: u64,
    /// When it last looked for failovers.
    searched: Option<u64>,
}

#[derive(PartialEq, Eq)]
enum Health {
    Unread,
    Working,
    Failing,
}

/// Runs until the reconcile loop ends.
pub(crate) async fn keep(
    handle: Handle,
    mut snapshots: watch::Receiver<Arc<Snapshot>>,
    metrics: AllMetrics,
    clock: Clock,
) {
    let (chains, dated, poll_at, polls_until) = Default::default();
    let mut keeper =
        Keeper { handle, metrics, clock, chains, dated, poll_at, polls_until, health: Health::Unread };
    while let Ok(histories) = keeper.handle.ask(Request::Histories).await {
        Box::pin(keeper.round(histories)).await;
        sleep(PAUSE).await;
        let _ = timeout(INTERVAL, snapshots.changed()).await;
    }
}

impl Keeper {
    async fn round(&mut self, mut histories: Vec<History>) {
        let (known, mut changes) = (self.handle.reports.all(), Vec::new());
        for history in &mut histories {
            changes.extend(self.failovers(history, &known));
            let chain = Arc::<str>::from(history.id.name());
            changes.extend(history.found.drain(..).map(|found| Change::Found(chain.clone(), found)));
        }
        if self.health == Health::Unread && histories.is_empty() {
            return;
        }
        // A gap that has ended in these logs has had its deliveries before. Stored together, they never look like a loss.
        let led = Vec::from_iter(histories.iter().filter_map(|history| {
            Some((history.id.name(), history.view.as_deref().filter(|view| view.share.leads)?))
        }));
        let view_of = |chain: &str| led.iter().find(|(name, _)| *name == chain).map(|(_, view)| *view);
        for (id, facts) in &known {
            let Some(view) = view_of(&facts.chain) else { continue };
            let endings = gaps::endings(view, facts);
            if !endings.is_empty() {
                changes.push(Change::Returned(*id, gaps::ends_at_return(view, facts, &endings)));
                changes.push(Change::Ended(*id, endings));
            }
        }
        self.store(changes).await;

        let known = self.handle.reports.all();
        self.dated.retain(|id, _| known.contains_key(id));
        for (id, facts) in &known {
            if let Some(view) = view_of(&facts.chain) {
                self.date(*id, facts, view).await;
            }
        }
    }

    /// What this instance knows of the failovers that it has not reported yet.
    fn failovers(&mut self, history: &History, known: &All) -> Vec<Change> {
        let (newest, now) = (history.switches.first().map_or(0, |of| of.generation), self.clock.now());
        let progress =
            self.chains.entry(history.id.clone()).or_insert(Progress { at_start: newest, searched: None });
        let Some(view) = history.view.as_deref() else { return Vec::new() };
        let (at_start, searched) = (progress.at_start, progress.searched.replace(newest));
        let metrics = self.metrics.iter().find(|(name, _)| **name == *history.id.virtual_cluster());
        let mut changes = Vec::new();
        for departure in Departure::all(&history.switches) {
            let (generation, at_ms) = (departure.arriving.generation, departure.leaving.at_ms);
            let has_discards = history
                .found
                .iter()
                .any(|of| matches!(of.remains, Remains::Discarded(_)) && of.left_ms == Some(at_ms));
            let source = if has_discards && !known.values().any(|of| of.is_of(history.id.name(), at_ms)) {
                Source::Discards
            } else if Some(generation) <= searched {
                continue;
            } else if generation > at_start {
                self.polls_until = now + AFTER_SWITCH;
                Source::Witness
            } else {
                Source::History
            };
            let facts = departure.facts((history, view), metrics.map(|(_, of)| &**of), source, now);
            let change = if source == Source::Witness { Change::Seen } else { Change::Recalled };
            changes.extend(facts.map(|facts| change(facts.into())));
        }
        changes
    }

    async fn date(&mut self, id: u64, facts: &Facts, view: &View) {
        let attempts = self.dated.entry(id).or_default();
        if *attempts >= DATING_ATTEMPTS || facts.closed.is_some() || !facts.gaps.iter().any(gaps::lacks_time)
        {
            return;
        }
        *attempts += 1;
        let mut times = BTreeMap::new();
        let _ = timeout(DATING, Box::pin(gaps::read_times(view, facts, &mut times))).await;
        if !times.is_empty() {
            self.store(vec![Change::Dated(id, times)]).await;
        }
    }

    /// Without changes it sends a request only if another instance may have made some.
    async fn store(&mut self, changes: Vec<Change>) {
        let (reports, now) = (&self.handle.reports, self.clock.now());
        let before = reports.all();
        let is_unsettled =
            |facts: &Arc<Facts>| facts.closed.is_none() || facts.gaps.iter().any(|gap| gap.ending.is_none());
        let may_have_changed =
            self.handle.instance.is_some() && (now < self.polls_until || before.values().any(is_unsettled));
        let is_due = now >= self.poll_at && (may_have_changed || self.health != Health::Working);
        if changes.is_empty() && !is_due {
            return;
        }
        self.poll_at = now + REPORT_POLL;
        let outcome = reports.add(changes).await;
        if self.health != Health::Unread {
            log_losses(&before, &reports.all());
        }
        if let (Err(why), false) = (&outcome, self.health == Health::Failing) {
            tracing::warn!("failover reports cannot be read or stored, which is retried: {why}");
        }
        self.health = if outcome.is_ok() { Health::Working } else { Health::Failing };
    }
}

fn log_losses(before: &All, after: &All) {
    for (id, facts) in after.iter().filter(|(id, facts)| before.get(*id) != Some(*facts)) {
        let lost = facts.summary(*id).lost_records;
        if lost > before.get(id).map_or(0, |facts| facts.summary(*id).lost_records) {
            tracing::warn!(
                virtual_cluster = &*facts.chain,
                "at least {lost} records were lost with {}; `pointsman failover reports show {id}` lists them",
                facts.from
            );
        }
    }
}
