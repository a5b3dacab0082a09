//! The list of topics: where each one is, how fast it grows, and how many clients use it.

use super::{
    clients::{Connected, Identity, identity},
    query::{Accepted, Query, Source, passes},
};
use crate::handle::lists::Others;
use pointsman_core::{
    Now,
    cluster::{Cluster, LogOffsets, topology::Topic},
    limits::OFFSETS_INTERVAL,
    observe::clients::TopicUse,
    snapshot::{Chain, ChainIndex},
};
use schemars::JsonSchema;
use serde::Serialize;
use std::{
    collections::HashMap,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

pub(crate) const ACCEPTED: Accepted = Accepted {
    parameters: &["search", "topic", "sort", "scope"],
    orders: &["name", "clients", "rate", "records"],
};

/// The least and the longest time over which a rate is measured.
const RATE_SPAN: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(120));

/// One page of topics.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Topics")]
pub(crate) struct Page {
    /// Rows on all pages.
    total: usize,
    topics: Vec<Shown>,
    /// The instances of the fleet whose clients are missing.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

/// A topic as clients see it.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Topic")]
struct Shown {
    virtual_cluster: Arc<str>,
    topic: Arc<str>,
    /// The cluster that serves it.
    active: Option<Arc<str>>,
    partitions: usize,
    /// End offsets less first offsets, as last polled.
    records: Option<u64>,
    /// Growth of the end offsets since an earlier request for this list; null at the first one.
    records_per_s: Option<f64>,
    /// Connected clients that have produced to it.
    producers: usize,
    /// Connected clients that have fetched it.
    consumers: usize,
    /// Its chain.
    clusters: Vec<OnCluster>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
struct OnCluster {
    cluster: Arc<str>,
    /// `None`: the cluster lacks the topic.
    partitions: Option<usize>,
    records: Option<u64>,
}

/// By cluster: its end offsets at the last two requests. So rates cost nothing while nobody asks.
#[derive(Debug, Default)]
pub(crate) struct Rates(Mutex<HashMap<Arc<str>, Growth>>);

#[derive(Debug, Clone, Default)]
struct Growth {
    older: Option<Arc<(Now, LogOffsets)>>,
    newer: Option<Arc<(Now, LogOffsets)>>,
}

/// By topic: what each client does with it.
type Users = HashMap<Arc<str>, HashMap<Identity, TopicUse>>;

/// What the topics of one chain share.
struct Place<'a> {
    source: Source<'a>,
    index: ChainIndex,
    chain: &'a Chain,
    /// The cluster that serves, or served last.
    cluster: &'a Cluster,
    growth: Growth,
    users: &'a Users,
}

struct Row<'a> {
    place: &'a Place<'a>,
    topic: Arc<Topic>,
    /// The figure to sort by.
    rank: f64,
}

pub(crate) fn list(sources: &[Source<'_>], rates: &Rates, query: &Query, others: &Others, now: Now) -> Page {
    let (lists, warnings) = others.lists::<Connected>();
    let users: Vec<Users> = sources.iter().map(|source| users(source, &lists)).collect();
    let mut places = Vec::new();
    for (&source, users) in sources.iter().zip(&users) {
        for (index, chain) in source.0.chains.iter().enumerate() {
            let Some(term) = chain.active.as_ref().or(chain.last.as_ref()) else { continue };
            let (index, cluster) = (ChainIndex(index), &*term.cluster);
            places.push(Place { source, index, chain, cluster, growth: rates.of(cluster, now), users });
        }
    }
    let rows: Vec<Row<'_>> = places.iter().flat_map(|place| place.rows(query)).collect();
    let order = |a: &Row<'_>, b: &Row<'_>| b.rank.total_cmp(&a.rank).then_with(|| a.key().cmp(&b.key()));
    Page { total: rows.len(), topics: query.page(rows, order, Row::show), warnings }
}

fn users((of, metrics): &Source<'_>, others: &[(Arc<str>, Connected)]) -> Users {
    let mut users = Users::new();
    metrics.open.visit(&mut |activity| {
        for (topic, used) in &activity.topics {
            users.entry(topic.clone()).or_default().entry(identity(activity)).or_default().add(*used);
        }
    });
    for (identity, client) in others.iter().filter_map(|(_, list)| list.get(&of.name)).flatten() {
        for (topic, used) in &client.topics {
            users.entry(topic.clone()).or_default().entry(identity.clone()).or_default().add(*used);
        }
    }
    users
}

impl Place<'_> {
    fn rows(&self, query: &Query) -> Vec<Row<'_>> {
        let listed = |name: &str| {
            passes(query.topic.as_deref(), name)
                && query.finds(name)
                && self.source.0.serves(self.index, name)
        };
        let rank = |topic: &Topic| match &*query.sort {
            "clients" => self.users.get(&topic.name).map(|users| users.len() as f64),
            "rate" => self.growth.rate(topic),
            "records" => records(self.cluster, topic).map(|records| records as f64),
            _ => None,
        };
        let row =
            |topic: &Arc<Topic>| Row { place: self, topic: topic.clone(), rank: rank(topic).unwrap_or(0.0) };
        self.cluster.topology.load().topics.values().filter(|topic| listed(&topic.name)).map(row).collect()
    }
}

impl Row<'_> {
    fn key(&self) -> (&str, &str) {
        (&self.topic.name, &self.place.source.0.name)
    }

    fn show(&self) -> Shown {
        let Self { place, topic, .. } = self;
        let users = || place.users.get(&topic.name).into_iter().flat_map(HashMap::values);
        let on = |cluster: &Arc<Cluster>| {
            let there = cluster.topology.load().topics.get(&topic.name).cloned();
            OnCluster {
                cluster: cluster.name.clone(),
                partitions: there.as_ref().map(|topic| topic.partitions.len()),
                records: there.and_then(|topic| records(cluster, &topic)),
            }
        };
        Shown {
            virtual_cluster: place.source.0.name.clone(),
            topic: topic.name.clone(),
            active: place.chain.active.as_ref().map(|term| term.cluster.name.clone()),
            partitions: topic.partitions.len(),
            records: records(place.cluster, topic),
            records_per_s: place.growth.rate(topic),
            producers: users().filter(|used| used.produces).count(),
            consumers: users().filter(|used| used.consumes).count(),
            clusters: place.chain.clusters.iter().map(on).collect(),
        }
    }
}

/// End offsets less first offsets.
fn records(cluster: &Cluster, topic: &Topic) -> Option<u64> {
    total(topic, &|index| {
        Some(cluster.ends.end(&topic.name, index)? - cluster.ends.start(&topic.name, index)?)
    })
}

/// The sum over all partitions; `None`: it is unknown for one of them.
fn total(topic: &Topic, of: &dyn Fn(i32) -> Option<i64>) -> Option<u64> {
    let mut partitions = (0..).take(topic.partitions.len());
    partitions.try_fold(0_u64, |sum, index| Some(sum.saturating_add(of(index)?.try_into().unwrap_or(0))))
}

impl Rates {
    fn of(&self, cluster: &Cluster, now: Now) -> Growth {
        // While a broker is down no poll is complete, but the others still report their offsets.
        let polled = cluster.ends.polled().filter(|at| now < *at + 2 * OFFSETS_INTERVAL).unwrap_or(now);
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, growth| growth.newer.as_ref().is_some_and(|newer| polled <= newer.0 + RATE_SPAN.1));
        let growth = all.entry(cluster.name.clone()).or_default();
        if growth.newer.as_ref().is_none_or(|newer| polled >= newer.0 + RATE_SPAN.0) {
            growth.older = growth.newer.replace(Arc::new((polled, cluster.ends.all())));
        }
        growth.clone()
    }
}

impl Growth {
    /// Records per second.
    fn rate(&self, topic: &Topic) -> Option<f64> {
        let ((from, older), (to, newer)) = (self.older.as_deref()?, self.newer.as_deref()?);
        let records =
            total(topic, &|index| Some(newer.get(&topic.name, index)? - older.get(&topic.name, index)?))?;
        Some((records as f64 / (*to - *from).as_secs_f64() * 10.0).round() / 10.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_core::cluster::topology::Partition;

    #[test]
    fn a_rate_needs_two_recent_polls() {
        let (rates, cluster) = (Rates::default(), Cluster::default());
        let topic =
            Topic { name: "orders".into(), id: uuid::Uuid::nil(), partitions: vec![Partition::UNKNOWN; 2] };
        let found = [(10, 0), (15, 100), (15, 100), (20, 0), (900, 5_000)].map(|(second, end)| {
            cluster.ends.take_ends((0..2).map(|index| (&topic.name, index, end)));
            cluster.ends.set_polled(Now::from_secs(second));
            rates.of(&cluster, Now::from_secs(second)).rate(&topic)
        });
        assert_eq!(found, [None, Some(40.0), Some(40.0), Some(0.0), None]);
    }
}
