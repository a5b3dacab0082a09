//! Orders of other instances to reload this one's file. They travel as usage queries do, and are repeated until the answer has the outcome.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::{
    sync::{Notify, watch},
    time::timeout,
};

const WORD: &str = "/reload ";
/// Orders that are remembered, so that a repetition reloads nothing.
const KEPT: usize = 16;
const ANSWER_WAIT: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Order {
    /// A random number.
    pub(crate) id: u64,
    /// Who has given the command, for the audit log.
    pub(crate) caller: Option<Arc<str>>,
}

/// How the reload of an instance has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Reloaded {
    /// Whether its file is in force.
    pub(crate) applied: bool,
    /// Its changes, or why nothing was applied; one line each.
    pub(crate) details: Vec<String>,
}

/// The orders that this instance has got, the oldest first.
#[derive(Debug, Default)]
pub(crate) struct Orders {
    all: Mutex<VecDeque<(Order, Option<Reloaded>)>>,
    news: Notify,
    finished: watch::Sender<()>,
}

impl Order {
    pub(crate) fn question(&self) -> String {
        format!("{WORD}{}", serde_json::json!(self))
    }

    pub(crate) fn parse(question: &str) -> Option<Self> {
        serde_json::from_str(question.strip_prefix(WORD)?).ok()
    }
}

impl Orders {
    /// The outcome as JSON, or `null` if the reload takes longer. One query has to be enough, because a silent instance makes it slow.
    pub(crate) async fn answer(&self, order: &Order) -> String {
        let mut finished = self.finished.subscribe();
        drop(timeout(ANSWER_WAIT, finished.wait_for(|()| self.outcome(order).is_some())).await);
        serde_json::json!(self.outcome(order)).to_string()
    }

    /// Takes the order if it is new.
    fn outcome(&self, order: &Order) -> Option<Reloaded> {
        let mut all = self.locked();
        if let Some((_, outcome)) = all.iter().find(|(known, _)| known.id == order.id) {
            return outcome.clone();
        }
        if all.len() >= KEPT {
            all.pop_front();
        }
        all.push_back((order.clone(), None));
        self.news.notify_one();
        None
    }

    /// Waits for an order without an outcome.
    pub(crate) async fn next(&self) -> Order {
        loop {
            let due =
                self.locked().iter().find(|(_, outcome)| outcome.is_none()).map(|(order, _)| order.clone());
            match due {
                Some(order) => return order,
                None => self.news.notified().await,
            }
        }
    }

    pub(crate) fn finish(&self, id: u64, reloaded: Reloaded) {
        if let Some((_, outcome)) = self.locked().iter_mut().find(|(order, _)| order.id == id) {
            *outcome = Some(reloaded);
        }
        self.finished.send_replace(());
    }

    fn locked(&self) -> MutexGuard<'_, VecDeque<(Order, Option<Reloaded>)>> {
        self.all.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
