//! On the leader: the waits that instances have reported for its standbys, until an [inquiry](Inquiry) has found their cause.

use crate::replication::Overdue;
use pointsman_core::{
    fleet::{Assignment, Inquiry},
    log::ClusterId,
};
use std::{collections::BTreeMap, sync::Arc};

/// Those of one chain.
#[derive(Default)]
pub(crate) struct Complaints {
    /// By standby and term.
    pub(crate) open: BTreeMap<(ClusterId, u32), Complaint>,
    /// Only in a fleet.
    pub(crate) assignments: BTreeMap<ClusterId, Assignment>,
}

/// What is overdue on one standby.
#[derive(Default)]
pub(crate) struct Complaint {
    /// The reason, if it concerns the whole standby.
    pub(crate) whole: Option<String>,
    /// Single topics, each with its reason.
    pub(crate) topics: BTreeMap<Arc<str>, String>,
    /// `None`: it has not begun.
    pub(crate) inquiry: Option<Inquiry>,
}

impl Complaints {
    pub(crate) fn add(&mut self, standby: ClusterId, term: u32, overdue: Overdue) {
        let complaint = self.open.entry((standby, term)).or_default();
        match overdue {
            Overdue::Standby(why) => complaint.whole = Some(why),
            Overdue::Topics(topics) => complaint.topics.extend(topics),
        }
    }

    pub(crate) fn inquiries(&self) -> impl Iterator<Item = &Inquiry> {
        self.open.values().filter_map(|complaint| complaint.inquiry.as_ref())
    }
}
