//! The lag of a replication by another program. It reports no times, so its copy is compared with former end offsets.

use super::{
    kinds::{EXTERNAL_LAG, PENDING},
    scope::{Member, Memory, Scope},
};
use crate::{clock::Clock, watch::replication::is_copied};
use pointsman_core::{
    cluster::LogOffsets,
    config::{Replication, duration_text},
    limits::{READINESS_GRACE, UNCOPIED_BOUND, UNCOPIED_INTERVAL},
    observe::readiness::Finding,
};
use std::{collections::BTreeSet, time::Duration};

/// `active`: the memory of the active cluster.
pub(super) fn lags(scope: &Scope, active: &mut Memory) -> Vec<Finding> {
    if !scope.replication.is_external() {
        return Vec::new();
    }
    let mut ends = scope.active.shared.ends.all();
    ends.retain(|topic| (scope.serves)(topic) && is_copied(topic));
    let is_old = |(at, _): &(_, LogOffsets)| scope.now.saturating_sub(*at) >= scope.config.max_lag;
    if active.ends.last().is_none_or(is_old) && !ends.is_empty() {
        active.ends.drain(..active.ends.len().saturating_sub(1));
        active.ends.push((scope.now, ends.clone()));
    }
    let former = active.ends.first().filter(|first| is_old(first)).map(|(_, ends)| ends);
    let lag = |standby: &Member| {
        let (name, due) = (&standby.config.name, former.unwrap_or(&ends));
        let found = match scope.replication {
            Replication::MirrorMaker2 => by_count(scope, standby, [due, &ends]),
            _ => by_offsets(scope, standby, [due, &ends]),
        }?;
        Some(if former.is_some() {
            found
        } else {
            PENDING.found(name, &format!("the age of the lag of {name} is not known yet"))
        })
    };
    scope.standbys.iter().filter_map(lag).collect()
}

fn by_offsets(scope: &Scope, standby: &Member, [due, ends]: [&LogOffsets; 2]) -> Option<Finding> {
    let (name, copied) = (&standby.config.name, standby.shared.ends.all());
    let behind = due.known().filter(|(topic, index, end)| {
        copied.get(topic, *index).unwrap_or(0) < ends.get(topic, *index).unwrap_or(0).min(*end)
    });
    let what = format!("{name} lacks records older than {} in", duration_text(scope.config.max_lag));
    EXTERNAL_LAG.naming(name, &what, BTreeSet::from_iter(behind.map(|(topic, ..)| topic)))
}

/// A copy that lacks more than was written since `due` lacks older records.
fn by_count(scope: &Scope, standby: &Member, [due, ends]: [&LogOffsets; 2]) -> Option<Finding> {
    let name = &standby.config.name;
    let measured = scope.uncopied.iter().find(|of| {
        let age = Duration::from_millis(Clock::unix_ms().saturating_sub(of.at_ms));
        of.from == scope.active.config.name && of.to == *name && age <= UNCOPIED_INTERVAL + READINESS_GRACE
    });
    let Some(measured) = measured else {
        return Some(PENDING.found(name, &format!("the lag of {name} is not measured")));
    };
    let written = ends.known().map(|(topic, index, end)| end.abs_diff(due.get(topic, index).unwrap_or(0)));
    let old = measured.records.saturating_sub(written.sum());
    let problem =
        format!("{name} lacks about {old} records older than {}", duration_text(scope.config.max_lag));
    (old > 0)
        .then(|| EXTERNAL_LAG.blocking_if(old > UNCOPIED_BOUND * ends.len() as u64).found(name, &problem))
}
