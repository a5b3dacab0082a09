//! The list of this instance's newest audit entries.

use super::query::Query;
use crate::access::audit::recent::{Listed, Recent};
use schemars::JsonSchema;
use serde::Serialize;

/// One page of this instance's audit log, the newest first.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Audit")]
pub(crate) struct Page {
    /// Rows on all pages.
    total: usize,
    entries: Vec<Listed>,
}

pub(crate) fn list(recent: &Recent, query: &Query) -> Page {
    // The place keeps entries of the same millisecond in order.
    let rows: Vec<_> = recent.all().into_iter().filter(|entry| matches(entry, query)).enumerate().collect();
    Page {
        total: rows.len(),
        entries: query.page(rows, |a, b| (&b.1.at, a.0).cmp(&(&a.1.at, b.0)), |row| row.1.clone()),
    }
}

fn matches(entry: &Listed, query: &Query) -> bool {
    let Listed { user, from, request, details, error, .. } = entry;
    let concerns = |name: &str| {
        request.contains(&format!("/virtual-clusters/{name}/"))
            || request.ends_with(&format!("virtual cluster {name}"))
    };
    let mut texts = [user, from, error].into_iter().flatten().chain([request, details]);
    query.virtual_cluster.as_deref().is_none_or(concerns) && texts.any(|text| query.finds(text))
}
