//! One reload for all instances of a fleet. Each reads its own file.

use super::{NEEDS_RESTART, Outcome, Reloader};
use crate::{
    access::audit::{Audit, Entry},
    handle::{
        Request, ShuttingDown,
        reloads::{Order, Outcomes, Reloaded},
    },
};
use std::{
    hash::{BuildHasher, RandomState},
    sync::Arc,
};

/// An answer passes through etcd.
const MOST_LINES: usize = 100;
const MOST_CHARACTERS: usize = 500;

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
    pub(crate) async fn reload_others(&self, caller: Option<Arc<str>>) -> Result<Outcomes, ShuttingDown> {
        let order = Order { id: RandomState::new().hash_one(0), caller };
        self.handle.ask(|reply| Request::Reload(order, reply)).await
    }
}

impl From<Outcome> for Reloaded {
    fn from(outcome: Outcome) -> Self {
        let Some((_, mut details)) = outcome.summary() else {
            return Self::failure(&ShuttingDown.to_string());
        };
        if matches!(outcome, Outcome::Refused(_)) {
            details.insert(0, NEEDS_RESTART.into());
        }
        if details.len() > MOST_LINES {
            let rest = details.split_off(MOST_LINES).len();
            details.push(format!("and {rest} more lines, which its log has"));
        }
        for line in &mut details {
            if let Some((end, _)) = line.char_indices().nth(MOST_CHARACTERS) {
                line.replace_range(end.., "…");
            }
        }
        Self { applied: matches!(outcome, Outcome::Changed(_)), details }
    }
}
