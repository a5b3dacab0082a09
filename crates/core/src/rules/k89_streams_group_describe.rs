//! StreamsGroupDescribe: to the coordinator of each group.

use super::{Fail, Keys, Route, Rule};
use crate::{cluster::topology::CoordinatorKind::Group, support::error};

const KEYS: Keys =
    Keys { keys: "GroupIds", key: "", results: "Groups", result_key: "GroupId", error_since: 0 };

pub(super) const RULE: Rule =
    Rule::new(89, Route::Coordinators(Group, &KEYS), Fail::Keys(&KEYS, error::NOT_COORDINATOR));
