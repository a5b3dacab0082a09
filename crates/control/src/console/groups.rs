//! The list of groups with their lag: polled end offsets, less the commits that passed through Pointsman.

use super::{
    lag_history::{LagHistory, Point},
    query::{Accepted, Query, Source, passes},
};
use pointsman_core::{
    groups::GroupPosition,
    limits::{LIST_NAMES, LIST_POSITIONS},
    log::{Log, Span},
    rules::Side,
    snapshot::{Chain, Snapshot, VirtualCluster},
};
use schemars::JsonSchema;
use serde::Serialize;
use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

pub(crate) const ACCEPTED: Accepted =
    Accepted { parameters: &["search", "topic", "group", "sort"], orders: &["name", "lag"] };

/// One page of groups.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Groups")]
pub(crate) struct Page {
    /// Rows on all pages.
    total: usize,
    groups: Vec<Shown>,
}

/// A group with its lag.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Group")]
struct Shown {
    virtual_cluster: Arc<str>,
    group: String,
    /// Seconds since its last request; `None`: none since the start.
    idle_s: Option<u64>,
    /// Uncommitted records on the clusters that serve it.
    lag: Option<u64>,
    /// Uncommitted records on the other clusters.
    unread_elsewhere: u64,
    /// At most 20.
    topics: Vec<Arc<str>>,
    topics_total: usize,
    positions_total: usize,
    /// Only with the parameter `group`; the 2000 with most lag.
    positions: Vec<Position>,
    /// Only with the parameter `group`: a sample every 15 s of the last hour, the oldest first.
    history: Vec<Point>,
}

#[derive(Default)]
struct Group {
    idle: Option<Duration>,
    /// `None`: no end offset is known.
    lag: Option<u64>,
    unread_elsewhere: u64,
    topics: BTreeSet<Arc<str>>,
    /// Only if the query names the group.
    positions: Vec<Position>,
}

#[derive(Clone, Serialize, JsonSchema)]
#[schemars(inline)]
struct Position {
    topic: Arc<str>,
    partition: i32,
    cluster: Arc<str>,
    serving: bool,
    /// As clients see it.
    offset: i64,
    /// As clients see it. Offsets have gaps, so this can be more than `offset` and `lag` together.
    end: Option<i64>,
    lag: Option<u64>,
    /// What the cluster itself calls `offset`.
    cluster_offset: i64,
    /// What the cluster itself calls `end`.
    cluster_end: Option<i64>,
}

/// The spans that one cluster has of a partition's log. Without any, clients see that cluster's own offsets.
struct Spans<'a>(Vec<&'a Span>);

/// Name, virtual cluster and figures.
type Row<'a> = (String, &'a str, Group);

pub(crate) fn list(sources: &[Source<'_>], history: &LagHistory, query: &Query) -> Page {
    let mut rows: Vec<Row<'_>> = Vec::new();
    for (virtual_cluster, _) in sources {
        let groups = collect(virtual_cluster, query);
        rows.extend(groups.into_iter().map(|(name, group)| (name, &*virtual_cluster.name, group)));
    }
    let rank = |group: &Group| {
        (query.sort == "lag").then(|| group.unread_elsewhere.saturating_add(group.lag.unwrap_or(0)))
    };
    let show = |row: &Row<'_>| {
        show(row, query.group.as_ref().map(|name| history.of(history.key(row.1, name))).unwrap_or_default())
    };
    Page {
        total: rows.len(),
        groups: query.page(rows, |a, b| (rank(&b.2), &a.0, a.1).cmp(&(rank(&a.2), &b.0, b.1)), show),
    }
}

/// Adds the present lag of all groups to their history.
pub(super) fn sample(snapshot: &Snapshot, history: &LagHistory, at_ms: u64) {
    let mut lags = Vec::new();
    for of in &snapshot.virtual_clusters {
        for (name, Group { lag, unread_elsewhere, .. }) in collect(of, &Query::default()) {
            let elsewhere = Some(unread_elsewhere).filter(|unread| *unread > 0);
            lags.push((
                history.key(&of.name, &name),
                lag.into_iter().chain(elsewhere).reduce(u64::saturating_add),
            ));
        }
    }
    history.add(at_ms, lags);
}

/// The groups that a query asks for, by name.
fn collect(of: &VirtualCluster, query: &Query) -> HashMap<String, Group> {
    let mut groups: HashMap<String, Group> = HashMap::new();
    for chain in &of.chains {
        let wanted = |name: &str| passes(query.group.as_deref(), name) && query.finds(name);
        chain.groups.visit(wanted, |name, idle, mut positions| {
            positions.retain(|position| passes(query.topic.as_deref(), &position.topic));
            let group = groups.entry(name.into()).or_default();
            group.idle = group.idle.into_iter().chain(idle).min();
            positions.iter().for_each(|position| group.add(chain, position, query.group.is_some()));
        });
    }
    groups.retain(|_, group| !group.topics.is_empty());
    groups
}

/// The highest lags, each with its group and topic. Records on other clusters of a chain count if the group will get them.
pub(crate) fn highest_lags(of: &VirtualCluster, count: usize) -> Vec<(u64, String, Arc<str>)> {
    let mut lags: HashMap<(String, Arc<str>), u64> = HashMap::new();
    for chain in &of.chains {
        chain.groups.visit(
            |_| true,
            |name, _, positions| {
                for same in positions.chunk_by(|a, b| a.topic == b.topic) {
                    let mut group = Group::default();
                    same.iter().for_each(|position| group.add(chain, position, false));
                    let follows = chain.one_log.is_some() || chain.draining().is_some();
                    let elsewhere = Some(group.unread_elsewhere).filter(|unread| follows && *unread > 0);
                    for lag in group.lag.into_iter().chain(elsewhere) {
                        let sum = lags.entry((name.into(), same[0].topic.clone())).or_default();
                        *sum = sum.saturating_add(lag);
                    }
                }
            },
        );
    }
    let mut lags: Vec<_> = lags.into_iter().map(|((group, topic), lag)| (lag, group, topic)).collect();
    lags.sort_unstable_by(|a, b| b.cmp(a));
    lags.truncate(count);
    lags
}

impl Group {
    fn add(&mut self, chain: &Chain, position: &GroupPosition, detailed: bool) {
        let GroupPosition { topic, partition, cluster, offset } = position;
        if chain.logs().is_some_and(|logs| {
            logs.migrated.has_original(topic) || logs.migrated.has_handed_over(topic, cluster)
        }) {
            return;
        }
        let Some(ends) = chain.clusters.iter().find(|c| c.name == *cluster).map(|c| &c.ends) else { return };
        let end = ends.end(topic, *partition);
        // Nobody can read what retention has deleted. A commit may be newer than the last poll.
        let next = ends.start(topic, *partition).unwrap_or(0).max(*offset);
        let term = chain.serving(Side::Consume).or(chain.last.as_ref());
        let serving = term.is_some_and(|term| term.cluster.name == *cluster);
        let spans = Spans::of(chain, position);
        // A former cluster may have records behind its last span.
        let unread = |end: i64| if serving { spans.records(next, end) } else { end - next };
        let lag = end.map(|end| u64::try_from(unread(end)).unwrap_or(0));
        self.topics.insert(topic.clone());
        let log = chain.one_log.as_ref().and_then(|one_log| one_log.logs.get(topic, *partition));
        if serving {
            self.lag = self.lag.into_iter().chain(lag).reduce(u64::saturating_add);
        } else if chain.replication.keeps_offsets() || log.is_some_and(Log::is_replicated) {
            // A replica has the same records.
            return;
        } else {
            self.unread_elsewhere = self.unread_elsewhere.saturating_add(lag.unwrap_or(0));
        }
        if detailed {
            let GroupPosition { topic, partition, cluster, offset } = position.clone();
            self.positions.push(Position {
                topic,
                partition,
                cluster,
                serving,
                offset: spans.number(offset),
                end: end.map(|end| spans.number(end)),
                lag,
                cluster_offset: offset,
                cluster_end: end,
            });
        }
    }
}

impl<'a> Spans<'a> {
    fn of(chain: &'a Chain, GroupPosition { topic, partition, cluster, .. }: &GroupPosition) -> Self {
        let log = chain.logs().and_then(|logs| logs.logs.get(topic, *partition).zip(logs.named(cluster)));
        let spans =
            log.into_iter().flat_map(|(log, id)| log.spans().iter().filter(move |span| span.cluster == id));
        Self(spans.collect())
    }

    /// The span in which a reader at an offset of the cluster goes on, and the later ones.
    fn ahead(&self, offset: i64) -> &[&'a Span] {
        let begun = self.0.iter().rposition(|span| span.real <= offset);
        let is_finished = |index: usize| self.0[index].end <= offset && index + 1 < self.0.len();
        &self.0[begun.map_or(0, |index| index + usize::from(is_finished(index)))..]
    }

    /// What clients call an offset of the cluster.
    fn number(&self, offset: i64) -> i64 {
        self.ahead(offset).first().map_or(offset, |span| span.number(offset))
    }

    /// The records between two offsets of the cluster, without those that no client gets.
    fn records(&self, from: i64, end: i64) -> i64 {
        let within = |span: &&Span| (span.end.min(end) - span.real.max(from)).max(0);
        if self.0.is_empty() { end - from } else { self.ahead(from).iter().map(within).sum() }
    }
}

fn show((name, virtual_cluster, group): &Row<'_>, history: Vec<Point>) -> Shown {
    let mut positions: Vec<&Position> = group.positions.iter().collect();
    positions.sort_by_key(|position| std::cmp::Reverse(position.lag));
    Shown {
        virtual_cluster: (*virtual_cluster).into(),
        group: name.clone(),
        idle_s: group.idle.map(|idle| idle.as_secs()),
        lag: group.lag,
        unread_elsewhere: group.unread_elsewhere,
        topics: group.topics.iter().take(LIST_NAMES).cloned().collect(),
        topics_total: group.topics.len(),
        positions_total: positions.len(),
        positions: positions.into_iter().take(LIST_POSITIONS).cloned().collect(),
        history,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_core::{cluster::Cluster, config::Replication, snapshot::Term};

    /// The lag and the unread records of a group at these offsets of an old and of the active cluster. Both logs hold 10 to 100.
    fn figures(replication: Replication, offsets: [i64; 2]) -> (Option<u64>, u64) {
        let topic: Arc<str> = "orders".into();
        let clusters =
            ["old", "new"].map(|name| Arc::new(Cluster { name: name.into(), ..Cluster::default() }));
        let active = Some(Term { cluster: clusters[1].clone(), ..Term::default() });
        let chain = Chain { clusters: clusters.to_vec(), active, replication, ..Chain::default() };
        let mut group = Group::default();
        for (cluster, offset) in clusters.iter().zip(offsets) {
            cluster.ends.take_starts([(&topic, 0, 10)].into_iter());
            cluster.ends.take_ends([(&topic, 0, 100)].into_iter());
            let position =
                GroupPosition { topic: topic.clone(), partition: 0, cluster: cluster.name.clone(), offset };
            group.add(&chain, &position, false);
        }
        (group.lag, group.unread_elsewhere)
    }

    #[test]
    fn positions_have_the_offsets_of_clients_and_lag_has_no_gap() {
        let mut logs = crate::example::one_log();
        // The cluster's offsets 40 to 59 are in no span.
        logs.logs.set("orders".into(), ["0:1:0:40;3000000:1:60:".parse().unwrap()].into());
        let term = logs.term(logs.clusters.home).unwrap().clone();
        let (clusters, one_log) = (vec![term.cluster.clone()], Some(Arc::new(logs)));
        let chain = Chain { clusters, active: Some(term), one_log, ..Chain::default() };

        let found = [30, 40, 90].map(|offset| {
            let (mut group, topic, cluster) = (Group::default(), "orders".into(), "secondary".into());
            group.add(&chain, &GroupPosition { topic, partition: 0, cluster, offset }, true);
            let shown = &group.positions[0];
            assert_eq!(
                (shown.end, shown.cluster_offset, shown.cluster_end),
                (Some(3_000_040), offset, Some(100))
            );
            (shown.offset, group.lag)
        });

        assert_eq!(found, [(30, Some(50)), (3_000_000, Some(40)), (3_000_030, Some(10))]);
    }

    #[test]
    fn lag_counts_records_that_can_be_read_once() {
        assert_eq!(figures(Replication::None, [70, 95]), (Some(5), 30));
        assert_eq!(figures(Replication::None, [0, 120]), (Some(0), 90));
        assert_eq!(figures(Replication::IdenticalOffsets, [70, 95]), (Some(5), 0));
    }
}
