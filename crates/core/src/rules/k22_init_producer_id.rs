//! InitProducerId: to the transaction coordinator, or without a transactional id to any broker.

use super::{Fail, Route, Rule};
use crate::{cluster::topology::CoordinatorKind::Transaction, support::error};

// Not "not coordinator": a producer without a transactional id has no coordinator to look for.
pub(super) const RULE: Rule = Rule::new(
    22,
    Route::Coordinator(Transaction),
    Fail::TopLevel(error::COORDINATOR_LOAD_IN_PROGRESS, error::COORDINATOR_LOAD_IN_PROGRESS),
);
