//! The usage and the lists of this instance, for the console of another one.

use crate::{
    access::audit::Audit,
    console::{clients, rates, rows},
    handle::lists::List,
    metrics::AllMetrics,
    packed::pack,
    traffic::{archive::Archive, query},
};
use pointsman_core::limits::FLEET_USAGE;

/// Answers a usage query, or the word of a list. It blocks.
pub(in super::super) fn answer_query(
    question: &str,
    now_ms: u64,
    metrics: &AllMetrics,
    audit: &Audit,
    archive: Option<&Archive>,
) -> String {
    let packed = match List::ALL.into_iter().find(|list| list.word() == question) {
        None => return query::answer(question, now_ms, metrics),
        Some(List::Clients) => pack(&clients::connected(metrics)),
        Some(List::Connections) => pack(&rows::closed(metrics)),
        Some(List::Advice) => pack(&rows::findings(metrics)),
        Some(List::Audit) => pack(&audit.recent.all()),
        Some(List::Rates) => pack(&rates::measured(metrics)),
        Some(List::Sources) => pack(&archive.map(Archive::sources)),
    };
    packed.ok().filter(|text| text.len() <= FLEET_USAGE).unwrap_or_else(|| "too long".into())
}
