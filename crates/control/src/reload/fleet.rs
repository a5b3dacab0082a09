//! One reload for all instances of a fleet. Each reads its own file.

use super::{NEEDS_RESTART, Outcome, Reloader};
use crate::{
    access::audit::{Audit, Entry},
    clock::Clock,
    handle::{
        ShuttingDown,
        reloads::{Order, Reloaded},
    },
};
use std::{
    collections::BTreeMap,
    hash::{BuildHasher, RandomState},
    sync::Arc,
    time::Duration,
};
use tokio::time::{Instant, sleep};

/// No query begins later. One can take 7 s, and the command line waits for 10 s.
const PATIENCE: Duration = Duration::from_millis(2_500);
const PAUSE: Duration = Duration::from_millis(100);
/// An answer passes through etcd.
const MOST_LINES: usize = 100;

impl Reloader {
    /// Carries out the orders of other instances until it is dropped.
    pub async fn on_orders(self, audit: Arc<Audit>) {
        loop {
            let Order { id, caller } = self.handle.reloads.next().await;
            let (outcome, change) = self.reload_for_audit().await;
            let by = caller.map(|caller| format!(" by {caller}")).unwrap_or_default();
            audit.done(&Entry::of(format!("reload of the fleet{by}"), change)).await;
            self.handle.reloads.finish(id, outcome.into());
        }
    }

    /// Lets each other instance that has a lease reload, and returns the outcomes by name.
    pub(crate) async fn reload_others(
        &self,
        caller: Option<Arc<str>>,
    ) -> Result<BTreeMap<Arc<str>, Reloaded>, ShuttingDown> {
        let question = Order { id: RandomState::new().hash_one(0), caller }.question();
        let (deadline, mut all) = (Instant::now() + PATIENCE, BTreeMap::<_, Option<Reloaded>>::new());
        while self.handle.instance.is_some() {
            for (instance, text) in self.handle.usage_of_others(&question, Clock::unix_ms()).await? {
                let known = all.entry(instance).or_default();
                *known = known.take().or_else(|| outcome_in(&text?));
            }
            if all.values().all(Option::is_some) || Instant::now() >= deadline {
                break;
            }
            sleep(PAUSE).await;
        }
        let silent = || failure("it has not answered in time: see its log, or reload it directly");
        Ok(all.into_iter().map(|(instance, outcome)| (instance, outcome.unwrap_or_else(silent))).collect())
    }
}

/// An earlier release takes the order for a usage query.
fn outcome_in(answer: &str) -> Option<Reloaded> {
    serde_json::from_str(answer)
        .unwrap_or_else(|_| Some(failure("its release takes no such order: reload it directly")))
}

fn failure(why: &str) -> Reloaded {
    Reloaded { applied: false, details: vec![why.into()] }
}

impl From<Outcome> for Reloaded {
    fn from(outcome: Outcome) -> Self {
        let Some((_, mut details)) = outcome.summary() else { return failure(&ShuttingDown.to_string()) };
        if matches!(outcome, Outcome::Refused(_)) {
            details.insert(0, NEEDS_RESTART.into());
        }
        if details.len() > MOST_LINES {
            let rest = details.split_off(MOST_LINES).len();
            details.push(format!("and {rest} more lines, which its log has"));
        }
        Self { applied: matches!(outcome, Outcome::Changed(_)), details }
    }
}
