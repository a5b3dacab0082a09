//! Failover reports in words, for `status`, `replication` and `failover reports`.

use super::{list, number, text};
use serde_json::Value;

/// A line for each open report of a chain that needs attention.
pub(crate) fn report_lines(chain: &Value) -> impl Iterator<Item = String> {
    list(&chain["failover_reports"]).iter().filter(|report| report["needs_attention"] == true).map(|report| {
        let id = &report["id"];
        format!("failover report {id}: {}; see `pointsman failover reports show {id}`", report_words(report))
    })
}

/// The sums of a report.
pub(crate) fn report_words(report: &Value) -> String {
    let (from, uncertain) = (text(&report["from"]), number(&report["uncertain_partitions"]));
    let least = if uncertain > 0 { "at least " } else { "" };
    let count = |key: &str| Some(number(&report[key])).filter(|count| *count > 0);
    let (lost, missing) = (count("lost_records"), count("missing_records"));
    let parts = [
        lost.map(|count| format!("{least}{count} records were lost with {from}")),
        missing.map(|count| format!("{least}{count} records are only on {from}")),
        count("discarded_records").map(|count| format!("{count} records were discarded")),
        count("late_records").map(|count| format!("{count} records came late")),
        (uncertain > 0 && lost.or(missing).is_none())
            .then(|| format!("{uncertain} partitions may lack their last records from {from}")),
    ];
    let parts = Vec::from_iter(parts.into_iter().flatten());
    if parts.is_empty() {
        "none that was acknowledged with acks=all is known to be lost".into()
    } else {
        parts.join(", ")
    }
}
