//! The list of the newest audit entries.

use super::query::{Accepted, Query};
use crate::{
    access::audit::recent::{Listed, Recent},
    handle::lists::Others,
};
use schemars::JsonSchema;
use serde::Serialize;

pub(crate) const ACCEPTED: Accepted = Accepted { parameters: &["search", "scope"], orders: &[] };

/// One page of the audit log, the newest first.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Audit")]
pub(crate) struct Page {
    /// Rows on all pages.
    total: usize,
    entries: Vec<Listed>,
    /// The instances of the fleet that are missing.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

pub(crate) fn list(recent: &Recent, query: &Query, others: &Others) -> Page {
    let (lists, warnings) = others.lists::<Vec<Listed>>();
    let lists = lists.into_iter().map(|(instance, list)| (Some(instance), list));
    let all = lists.chain([(others.own.clone(), recent.all())]).flat_map(|(instance, list)| {
        list.into_iter().map(move |entry| Listed { instance: instance.clone(), ..entry })
    });
    // The place keeps entries of the same millisecond in order.
    let rows: Vec<_> = all.filter(|entry| matches(entry, query)).enumerate().collect();
    Page {
        total: rows.len(),
        entries: query.page(rows, |a, b| (&b.1.at, a.0).cmp(&(&a.1.at, b.0)), |row| row.1.clone()),
        warnings,
    }
}

fn matches(entry: &Listed, query: &Query) -> bool {
    let Listed { user, client_id, from, request, details, error, .. } = entry;
    let concerns = |name: &str| {
        request.contains(&format!("/virtual-clusters/{name}/"))
            || request.ends_with(&format!("virtual cluster {name}"))
    };
    let mut texts = [user, client_id, from, error].into_iter().flatten().chain([request, details]);
    query.virtual_cluster.as_deref().is_none_or(concerns) && texts.any(|text| query.finds(text))
}
