//! Orders of other instances to reload this one's file. They are repeated until they are answered, and carried out once.

use schemars::JsonSchema;
use serde::Serialize;
use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};
use tokio::sync::Notify;

/// Orders that are remembered, so that a repetition reloads nothing.
const KEPT: usize = 16;

/// An order to all other instances of a fleet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Order {
    /// A random number.
    pub(crate) id: u64,
    /// Who has given the command, for the audit log.
    pub(crate) caller: Option<Arc<str>>,
}

/// How the reload of an instance has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Reloaded {
    /// Whether its file is in force.
    pub(crate) applied: bool,
    /// Its changes, or why nothing was applied; one line each.
    pub(crate) details: Vec<String>,
}

/// By instance.
pub type Outcomes = BTreeMap<Arc<str>, Reloaded>;

/// The orders that this instance has got, the oldest first.
#[derive(Debug, Default)]
pub(crate) struct Orders {
    all: Mutex<VecDeque<Taken>>,
    news: Notify,
}

#[derive(Debug)]
struct Taken {
    order: Order,
    outcome: Option<Reloaded>,
    /// The outcome was sent after the last repetition.
    is_answered: bool,
}

impl Reloaded {
    pub(crate) fn failure(why: &str) -> Self {
        Self { applied: false, details: vec![why.into()] }
    }
}

impl Orders {
    /// A known order only gets its answer again.
    pub(crate) fn take(&self, order: Order) {
        let mut all = self.locked();
        if let Some(known) = all.iter_mut().find(|known| known.order.id == order.id) {
            known.is_answered = false;
            return;
        }
        if all.len() >= KEPT {
            all.pop_front();
        }
        all.push_back(Taken { order, outcome: None, is_answered: false });
        self.news.notify_one();
    }

    /// Waits for an order without an outcome.
    pub(crate) async fn next(&self) -> Order {
        loop {
            let due =
                self.locked().iter().find(|taken| taken.outcome.is_none()).map(|taken| taken.order.clone());
            match due {
                Some(order) => return order,
                None => self.news.notified().await,
            }
        }
    }

    pub(crate) fn finish(&self, id: u64, reloaded: Reloaded) {
        if let Some(taken) = self.locked().iter_mut().find(|taken| taken.order.id == id) {
            taken.outcome = Some(reloaded);
        }
    }

    /// The outcomes that have to be sent, each with the id of its order. They count as sent then.
    pub(crate) fn take_answers(&self) -> Vec<(u64, Reloaded)> {
        let mut answers = Vec::new();
        for taken in self.locked().iter_mut().filter(|taken| !taken.is_answered) {
            answers.extend(taken.outcome.clone().map(|outcome| (taken.order.id, outcome)));
            taken.is_answered = taken.outcome.is_some();
        }
        answers
    }

    fn locked(&self) -> MutexGuard<'_, VecDeque<Taken>> {
        self.all.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_order_gets_the_first_outcome_again() {
        let (orders, order) = (Orders::default(), Order { id: 7, caller: None });
        orders.take(order.clone());
        assert_eq!(orders.take_answers(), []);
        orders.finish(7, Reloaded::failure("why"));
        assert_eq!([orders.take_answers().len(), orders.take_answers().len()], [1, 0]);

        orders.take(order);

        assert_eq!(orders.take_answers(), [(7, Reloaded::failure("why"))]);
    }
}
