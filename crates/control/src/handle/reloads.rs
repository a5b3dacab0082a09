//! Orders of other instances to reload this one's file. They travel as usage queries do, and are repeated until the answer has the outcome.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};
use tokio::sync::Notify;

const WORD: &str = "/reload ";
/// Orders that are remembered, so that a repetition reloads nothing.
const KEPT: usize = 16;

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
    /// The outcome as JSON, which is `null` until the reload has ended.
    pub(crate) fn answer(&self, order: Order) -> String {
        let mut all = self.locked();
        if let Some((_, outcome)) = all.iter().find(|(known, _)| known.id == order.id) {
            return serde_json::json!(outcome).to_string();
        }
        if all.len() >= KEPT {
            all.pop_front();
        }
        all.push_back((order, None));
        self.news.notify_one();
        "null".into()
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
    }

    fn locked(&self) -> MutexGuard<'_, VecDeque<(Order, Option<Reloaded>)>> {
        self.all.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
