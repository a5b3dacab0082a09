//! The metrics of open failover reports.

use super::{Family, Input, count, family, number, text::Page};
use pointsman_core::observe::status::ReportSummary;

pub(super) const OPEN: Family = family(
    "pointsman_failover_reports",
    "gauge",
    "Open failover reports that name missing, lost or discarded records, or cannot rule them out.",
    |input, page| {
        each_chain(input, page, |page, labels, open| {
            page.sample(labels, count(open.iter().filter(|report| report.needs_attention).count()));
        });
    },
);
pub(super) const RECORDS: Family = family(
    "pointsman_failover_report_records",
    "gauge",
    "Records in open failover reports, by their fate.",
    |input, page| {
        each_chain(input, page, |page, labels, open| {
            let sum = |of: fn(&ReportSummary) -> u64| open.iter().map(of).fold(0, u64::saturating_add);
            for (fate, records) in [
                ("missing", sum(|report| report.missing_records)),
                ("lost", sum(|report| report.lost_records)),
                ("late", sum(|report| report.late_records)),
                ("discarded", sum(|report| report.discarded_records)),
            ] {
                page.sample(&[labels, &[("fate", fate)]].concat(), number(records));
            }
        });
    },
);

/// Those with an open report.
fn each_chain(
    input: &Input<'_>,
    page: &mut Page,
    write: impl Fn(&mut Page, &[(&str, &str)], &[ReportSummary]),
) {
    for virtual_cluster in &input.status.virtual_clusters {
        for (name, chain) in virtual_cluster.chains().filter(|(_, chain)| !chain.failover_reports.is_empty())
        {
            let mut labels = vec![("virtual_cluster", &*virtual_cluster.name)];
            labels.extend((!name.is_empty()).then_some(("chain", name)));
            write(page, &labels, &chain.failover_reports);
        }
    }
}
