//! The finding about open failover reports.

use super::kinds::OPEN_LOSS;
use pointsman_core::observe::{readiness::Finding, status::ReportSummary};

/// One for all reports of a chain. It is a warning, because the next failover does not depend on them.
pub(super) fn finding(open: &[ReportSummary]) -> Option<Finding> {
    let words = |report: &ReportSummary| {
        let counts = [
            (report.lost_records, "lost"),
            (report.missing_records, "missing"),
            (report.discarded_records, "discarded"),
        ];
        let counts =
            counts.iter().filter(|(count, _)| *count > 0).map(|(count, fate)| format!("{count} {fate}"));
        let counts = Vec::from_iter(counts).join(", ");
        format!("{} ({})", report.id, if counts.is_empty() { "number unknown" } else { &counts })
    };
    let reports = open.iter().filter(|report| report.needs_attention).map(words);
    OPEN_LOSS.naming(None, "open failover reports name records that the log lacks or may lack", reports)
}
