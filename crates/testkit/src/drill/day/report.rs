//! The result of a day, as text and as a decision.

use std::collections::BTreeMap;
use std::fmt;

use crate::judge::{Class, Kind, Verdict};

const SECTIONS: [(Class, &str); 3] = [
    (Class::Fault, "Faults"),
    (Class::NeedsCopy, "Only a copy on the standby can prevent"),
    (Class::Tolerated, "Other effects that the promises allow"),
];

pub(super) struct Report {
    pub(super) verdicts: Vec<Verdict>,
    /// What no client reports: an event that failed, and lines of Pointsman's log.
    pub(super) problems: Vec<String>,
}

impl Report {
    /// Why the day has failed; empty if it has passed.
    pub(super) fn failures(&self, exact: bool) -> Vec<String> {
        let counts = self.counts(|class| exact || class == Class::Fault);
        self.problems.iter().take(1).cloned().chain(counts).collect()
    }

    /// The longest silence, and the total of each kind of finding that only a copy can prevent, also if it is 0.
    pub(super) fn summary(&self) -> String {
        let longest = self.verdicts.iter().max_by_key(|verdict| verdict.silence.end - verdict.silence.start);
        let silence = longest.map(|Verdict { client, silence, .. }| {
            format!("longest silence: {:.1} s ({client})", (silence.end - silence.start).as_secs_f64())
        });
        let totals = self.totals(|class| class == Class::NeedsCopy);
        let counts = [Kind::Late, Kind::PassedOver, Kind::Waited, Kind::CommitInDoubt]
            .map(|kind| format!("{}: {}", kind.title(), totals.get(&kind).unwrap_or(&0)));
        silence.into_iter().chain(counts).collect::<Vec<_>>().join("; ")
    }

    /// The total of each kind of finding in some classes.
    fn counts(&self, chosen: impl Fn(Class) -> bool) -> Vec<String> {
        self.totals(chosen).iter().map(|(kind, total)| format!("{}: {total}", kind.title())).collect()
    }

    fn totals(&self, chosen: impl Fn(Class) -> bool) -> BTreeMap<Kind, usize> {
        let mut totals = BTreeMap::new();
        let findings = self.verdicts.iter().flat_map(|verdict| &verdict.findings);
        for (kind, finding) in findings.filter(|(kind, _)| chosen(kind.class())) {
            *totals.entry(*kind).or_default() += finding.count;
        }
        totals
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:30} records  longest silence", "client")?;
        for Verdict { client, records, silence, .. } in &self.verdicts {
            let length = (silence.end - silence.start).as_secs_f64();
            writeln!(f, "{client:30} {records:7}  {length:5.1}s from {:.1?}", silence.start)?;
        }
        for (class, title) in SECTIONS {
            let totals = self.totals(|other| other == class);
            writeln!(f, "\n{title}:{}", if totals.is_empty() { " none" } else { "" })?;
            for (kind, total) in totals {
                writeln!(f, "  {}: {total}", kind.title())?;
                for verdict in &self.verdicts {
                    if let Some(finding) = verdict.findings.get(&kind) {
                        writeln!(f, "    {}: {}; {:.300}", verdict.client, finding.count, finding.first)?;
                    }
                }
            }
        }
        writeln!(f, "\nSummary: {}", self.summary())?;
        self.problems.iter().try_for_each(|problem| writeln!(f, "Problem: {problem}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::judge::Finding;

    fn report(kinds: &[Kind]) -> Report {
        let findings = kinds.iter().map(|kind| (*kind, Finding { count: 1, first: String::new() })).collect();
        let verdict = Verdict { client: String::new(), records: 0, silence: Default::default(), findings };
        Report { verdicts: vec![verdict; 2], problems: Vec::new() }
    }

    #[test]
    fn the_summary_has_the_longest_silence_and_every_excuse() {
        let mut report = report(&[Kind::Waited, Kind::Repeated]);
        report.verdicts[1].client = "slow".into();
        report.verdicts[1].silence.end = std::time::Duration::from_secs(46);
        let expected = "longest silence: 46.0 s (slow); late records out of order: 0; values that a running follower \
                        passed over: 0; readers that got no record during an outage: 2; commits in doubt: 0";
        assert_eq!(report.summary(), expected);
        assert!(report.to_string().contains(expected));
    }

    #[test]
    fn only_faults_and_problems_fail_a_day_unless_it_has_to_be_exact() {
        let excused = report(&[Kind::Late, Kind::PassedOver, Kind::Waited, Kind::Repeated]);
        assert_eq!([false, true].map(|exact| excused.failures(exact).len()), [0, 4]);
        assert_eq!(Report { problems: vec!["refused".into()], ..excused }.failures(false), ["refused"]);
        assert_eq!(
            report(&[Kind::Unconsumed, Kind::Dead, Kind::WrongValue, Kind::Late]).failures(false),
            ["acknowledged records not consumed: 2", "dead clients: 2", "wrong values in a table: 2"]
        );
    }
}
