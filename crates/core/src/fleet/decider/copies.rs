//! What an instance reads from the [reports](CopyReport) of the others on the copy to one standby.

use crate::fleet::{copy_report::CopyReport, report::Report};
use std::sync::Arc;

/// Stands for a reason that a report has no room for.
const UNLISTED: &str = "the leader's status has the reason";

/// The reports of the other instances on one copy. The default is that of an instance that is alone.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Others {
    /// That of the leader, if it is one of them.
    pub(super) leader: Option<Arc<CopyReport>>,
    /// All of them.
    pub(super) reports: Vec<Arc<CopyReport>>,
    /// One of the copiers has not reported that it has tried all its partitions.
    pub(super) is_incomplete: bool,
    /// Some instance cannot read reports: it has an older release, or the fleet has no leader, as without etcd.
    pub(super) needs_facts: bool,
}

/// Names a copy.
#[derive(Debug, Clone, Copy)]
pub struct CopyId<'a> {
    /// The name of the chain.
    pub chain: &'a str,
    /// The name of the cluster.
    pub standby: &'a str,
    /// The chain's present term.
    pub term: u32,
}

/// What the other instances report of one partition.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Remark {
    /// The leader has taken it. The other fields are then the leader's word alone.
    pub is_taken: bool,
    /// Its copy does not get further.
    pub is_troubled: bool,
    /// Why it needs an operator.
    pub stop: Option<Arc<str>>,
}

impl Others {
    /// `leader`: `None` if this instance knows of none. `copiers`: the instances that divide the partitions.
    pub fn of<'a>(
        reports: impl Iterator<Item = (&'a Arc<str>, &'a Report)>,
        copy: CopyId<'_>,
        leader: Option<&str>,
        copiers: &[Arc<str>],
    ) -> Self {
        let mut others = Self { needs_facts: leader.is_none(), ..Self::default() };
        for (name, report) in reports.filter(|(_, report)| report.copies_chain(copy.chain)) {
            let Some(chains) = &report.copiers else {
                others.needs_facts = true;
                continue;
            };
            let found = chains.get(copy.chain).and_then(|standbys| standbys.get(copy.standby));
            let current = found.filter(|report| report.term == copy.term);
            others.is_incomplete |=
                copiers.contains(name) && !current.is_some_and(|report| report.has_tried_all);
            others.reports.extend(current.cloned());
            if leader == Some(name) {
                others.leader = current.cloned();
            }
        }
        others
    }

    /// What they say about a partition. A former leader has taken nothing, although its report may still say so.
    pub fn remark(&self, topic: &str, index: i32) -> Remark {
        let taker = self.leader.as_ref().filter(|leader| leader.taken.has(topic, index));
        let reports = taker.map_or(&self.reports[..], std::slice::from_ref);
        let stopped = reports.iter().find(|report| report.has_stopped(topic, index));
        Remark {
            is_taken: taker.is_some(),
            is_troubled: reports.iter().any(|report| report.troubled.has(topic, index)),
            stop: stopped.map(|report| report.reasons.get(topic).cloned().unwrap_or_else(|| UNLISTED.into())),
        }
    }

    /// The topics that they ask the leader to *audit*: to compare all their records on both clusters.
    pub fn unaudited(&self) -> impl Iterator<Item = &Arc<str>> {
        self.reports.iter().flat_map(|report| &report.unaudited)
    }

    /// Whether the leader has done that for a topic.
    pub fn is_audited(&self, topic: &str) -> bool {
        self.leader.as_ref().is_some_and(|leader| leader.audited.contains(topic))
    }

    /// Whether each copier has tried all its partitions, so that no trouble is unknown.
    pub fn have_tried_all(&self) -> bool {
        !self.is_incomplete
    }

    /// Whether troubles also have to be sent as [facts](crate::fleet::facts::Fact::CopyWaits), which are messages that expire.
    pub fn need_facts(&self) -> bool {
        self.needs_facts
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::copy_report::PartitionSet;

    const COPY: CopyId<'_> = CopyId { chain: "main", standby: "west", term: 3 };

    /// `None`: of an older release.
    fn report(copier: Option<CopyReport>) -> Report {
        let chains = |copier| [("main".into(), [("west".into(), Arc::new(copier))].into())].into();
        Report { copies: Some(vec!["main".into()]), copiers: copier.map(chains), ..Report::default() }
    }

    fn others(report: &Report, leader: Option<&str>) -> Others {
        let name = Arc::from("b");
        Others::of([(&name, report)].into_iter(), COPY, leader, std::slice::from_ref(&name))
    }

    #[test]
    fn only_the_present_leader_has_taken_a_partition() {
        let taken = PartitionSet::of([("orders", 1)]);
        let report = report(Some(CopyReport { term: 3, taken, ..CopyReport::default() }));

        let is_taken =
            [Some("b"), Some("a"), None].map(|leader| others(&report, leader).remark("orders", 1).is_taken);

        assert_eq!(is_taken, [true, false, false]);
    }

    #[test]
    fn a_report_of_another_term_says_nothing() {
        let troubled = PartitionSet::of([("orders", 1)]);
        let of_term = |term| CopyReport {
            term,
            has_tried_all: true,
            troubled: troubled.clone(),
            ..CopyReport::default()
        };

        let read = [2, 3].map(|term| others(&report(Some(of_term(term))), Some("a")));

        assert_eq!(
            read.map(|others| (others.have_tried_all(), others.remark("orders", 1).is_troubled)),
            [(false, false), (true, true)]
        );
    }

    #[test]
    fn an_older_release_and_a_fleet_without_a_leader_need_facts() {
        let (new, old) = (report(Some(CopyReport::default())), report(None));

        let needs = [(&new, Some("a")), (&new, None), (&old, Some("a"))]
            .map(|(report, leader)| others(report, leader).need_facts());

        assert_eq!(needs, [false, true, true]);
    }
}
