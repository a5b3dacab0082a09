//! The faults that Pointsman still has. The page Guarantees describes each, and the gate fails when its case stops showing it.
//!
//! They would bury new findings, so drawn days avoid them. A draw may avoid nothing else.

use pointsman_testkit::judge::Kind;
use std::{ops::Range, sync::OnceLock};

/// A fault, named after the case that shows it.
pub(crate) struct Known {
    pub(crate) case: &'static str,
    /// At least one of them fails. They are tried in order.
    pub(crate) seeds: Range<u64>,
    /// What the judge finds.
    pub(crate) finding: Kind,
}

/// The known faults that this run does not avoid.
#[derive(Clone, Copy)]
pub(crate) enum Met {
    None,
    /// That of this case, if it has one.
    Case(&'static str),
    All,
}

/// When a fault is fixed, delete its row and each call of [`avoids`] with its name. Its case then has to pass.
pub(crate) const ALL: &[Known] = &[
    known("failover-before-a-group-goes-back", 7..200, Kind::Duplicate),
    known("standby-fails-with-unread-records", 1..8, Kind::OutOfOrder),
    known("switch-points-fail-over-and-back", 0..5, Kind::Reread),
    known("deleted-copies-and-a-fast-clock", 0..8, Kind::FalseGreen),
];

static MET: OnceLock<Met> = OnceLock::new();

const fn known(case: &'static str, seeds: Range<u64>, finding: Kind) -> Known {
    Known { case, seeds, finding }
}

/// Decides for the whole process, before its first draw.
pub(crate) fn meet(met: Met) {
    MET.get_or_init(|| met);
}

/// Whether a day has to stay clear of the fault of this case.
pub(crate) fn avoids(case: &str) -> bool {
    assert!(ALL.iter().any(|known| known.case == case), "{case} is no known fault");
    match MET.get() {
        Some(Met::All) => false,
        Some(Met::Case(played)) => *played != case,
        Some(Met::None) | None => true,
    }
}

/// The option that a replay of this run needs, with a space before it.
pub(crate) fn option() -> &'static str {
    if matches!(MET.get(), Some(Met::All)) { " --meet-known-faults" } else { "" }
}

/// Prints a line for each: its case, the start and the end of its seeds, and its finding. Tabs separate them.
pub(crate) fn print() {
    for Known { case, seeds, finding } in ALL {
        println!("{case}\t{}\t{}\t{}", seeds.start, seeds.end, finding.title());
    }
}
