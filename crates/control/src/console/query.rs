//! The query string of a list: filters, order and page.

use pointsman_core::{
    limits::{LIST_PAGE, LIST_PAGE_MAX},
    observe::metrics::VirtualClusterMetrics,
    snapshot::{Snapshot, VirtualCluster},
};
use std::{cmp::Ordering, sync::Arc};

/// The parameters of every list.
const COMMON: [&str; 3] = ["virtual_cluster", "offset", "limit"];

/// What a list accepts besides the common parameters.
pub(crate) struct Accepted {
    pub(crate) parameters: &'static [&'static str],
    /// The values of `sort`.
    pub(crate) orders: &'static [&'static str],
}

/// A list that can only be searched.
pub(crate) const SEARCHED: Accepted = Accepted { parameters: &["search"], orders: &[] };

/// A valid query.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Query {
    pub(crate) virtual_cluster: Option<String>,
    pub(crate) topic: Option<String>,
    pub(crate) group: Option<String>,
    pub(crate) generation: Option<u64>,
    pub(crate) sort: String,
    /// Whether `scope` names the whole fleet.
    pub(crate) of_fleet: Option<bool>,
    /// In lower case.
    search: String,
    offset: usize,
    limit: usize,
}

/// A virtual cluster with its counters.
pub(crate) type Source<'a> = (&'a VirtualCluster, &'a VirtualClusterMetrics);

impl Query {
    /// Parses `application/x-www-form-urlencoded` text. The error is for the caller of the API.
    pub(crate) fn parse(text: &str, accepted: &Accepted) -> Result<Self, String> {
        let mut query = Self { limit: LIST_PAGE, ..Self::default() };
        for pair in text.split('&').filter(|pair| !pair.is_empty()) {
            let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
            if !COMMON.contains(&key) && !accepted.parameters.contains(&key) {
                let known = [accepted.parameters, &COMMON].concat().join(", ");
                return Err(format!("unknown parameter {key:?}; expected one of {known}"));
            }
            let expected = |what: &str| format!("{key}: expected {what}, found {value:?}");
            let value = decode(value).ok_or_else(|| expected("percent-encoded UTF-8"))?;
            match key {
                "virtual_cluster" => query.virtual_cluster = Some(value),
                "topic" => query.topic = Some(value),
                "group" => query.group = Some(value),
                "search" => query.search = value.to_lowercase(),
                "scope" => query.of_fleet = Some(crate::handle::lists::parse_scope(&value)?),
                "generation" => query.generation = Some(value.parse().map_err(|_| expected("a number"))?),
                "offset" => query.offset = value.parse().map_err(|_| expected("a number"))?,
                "limit" => {
                    let limit = value.parse().ok().filter(|limit| *limit <= LIST_PAGE_MAX);
                    query.limit = limit.ok_or_else(|| expected(&format!("0 to {LIST_PAGE_MAX}")))?;
                }
                _ if accepted.orders.contains(&&*value) => query.sort = value,
                _ => return Err(expected(&accepted.orders.join(" or "))),
            }
        }
        Ok(query)
    }

    /// The virtual clusters that it asks for. In passthrough mode nothing is known of clients and topics.
    pub(crate) fn sources<'a>(
        &self,
        snapshot: &'a Snapshot,
        metrics: &'a [(Arc<str>, Arc<VirtualClusterMetrics>)],
    ) -> Vec<Source<'a>> {
        let asked = metrics.iter().filter(|(name, _)| passes(self.virtual_cluster.as_deref(), name));
        let sources =
            asked.filter_map(|(name, metrics)| Some((&**snapshot.virtual_cluster(name)?, &**metrics)));
        sources.filter(|(virtual_cluster, _)| virtual_cluster.passthrough.is_none()).collect()
    }

    /// Whether a text contains the search term, in any case.
    pub(crate) fn finds(&self, text: &str) -> bool {
        self.search.is_empty() || text.to_lowercase().contains(&self.search)
    }

    /// The requested page. Rows after it are neither sorted nor shown.
    pub(crate) fn page<T, U>(
        &self,
        mut rows: Vec<T>,
        order: impl Fn(&T, &T) -> Ordering,
        show: impl Fn(&T) -> U,
    ) -> Vec<U> {
        let (total, end) = (rows.len(), self.offset.saturating_add(self.limit));
        if end < total {
            rows.select_nth_unstable_by(end, &order);
            rows.truncate(end);
        }
        rows.sort_unstable_by(&order);
        rows.iter().skip(self.offset).map(show).collect()
    }
}

/// Whether a name passes a filter for one exact name.
pub(crate) fn passes(filter: Option<&str>, name: &str) -> bool {
    filter.is_none_or(|wanted| wanted == name)
}

pub(super) fn decode(text: &str) -> Option<String> {
    let (mut bytes, mut decoded) = (text.bytes(), Vec::new());
    while let Some(byte) = bytes.next() {
        let mut digit = || char::from(bytes.next()?).to_digit(16);
        decoded.push(match byte {
            b'+' => b' ',
            b'%' => u8::try_from(digit()? * 16 + digit()?).ok()?,
            other => other,
        });
    }
    String::from_utf8(decoded).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const ACCEPTED: Accepted =
        Accepted { parameters: &["group", "search", "sort"], orders: &["name", "lag"] };

    #[test]
    fn faults_name_the_parameter_and_what_it_takes() {
        for (text, expected) in [
            ("topic=a", "unknown parameter \"topic\"; expected one of group, search"),
            ("sort=size", "sort: expected name or lag, found \"size\""),
            ("limit=1001", "limit: expected 0 to 1000"),
            ("offset=-1", "offset: expected a number"),
            ("group=%ff", "group: expected percent-encoded UTF-8"),
            ("group=%4", "group: expected percent-encoded UTF-8"),
        ] {
            let error = Query::parse(text, &ACCEPTED).unwrap_err();
            assert!(error.starts_with(expected), "{text}: {error}");
        }
    }

    #[test]
    fn every_short_name_survives_encoding_and_no_text_panics() {
        let alphabet = ["%", "+", "&", "=", "4", "f", "€", " "];
        for number in 0..4096 {
            let name: String = (0..4).map(|place| alphabet[number >> (3 * place) & 7]).collect();
            let encoded: String = name.bytes().map(|byte| format!("%{byte:02X}")).collect();
            drop(Query::parse(&format!("group={name}"), &ACCEPTED));
            assert_eq!(Query::parse(&format!("group={encoded}"), &ACCEPTED).unwrap().group, Some(name));
        }
    }

    #[test]
    fn pages_are_slices_of_the_sorted_list() {
        for offset in [0, 7, 45, 50, usize::MAX] {
            let query = Query::parse(&format!("offset={offset}&limit=7"), &ACCEPTED).unwrap();
            let page = query.page((0..50).map(|n| n * 13 % 50).collect(), i32::cmp, |n| *n);
            let expected: Vec<i32> = (0..50).skip(offset).take(7).collect();
            assert_eq!(page, expected);
        }
    }
}
