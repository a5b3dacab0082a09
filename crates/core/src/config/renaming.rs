//! `as` on a route. Each cluster of its chain becomes a renamed cluster, which the rest of Pointsman treats as a cluster of its own.
//!
//! It is called `CLUSTER[~STRIPPED][@ADDED]`.

use super::{
    ClusterConfig, VirtualClusterConfig,
    clusters::is_name,
    error::Problems,
    read::{Field, Table},
};
use crate::routes::{Renaming, TopicPattern};
use std::{collections::BTreeMap, sync::Arc};

const STRIPPED: char = '~';
const ADDED: char = '@';
const SEPARATORS: [char; 3] = ['.', '_', '-'];
const REMEDY: &str = "write e.g. { topics: \"*\", as: \"team-a.*\" } or { topics: \"eu.*\", as: \"*\" }";

/// The name of a cluster in the file, and what `as` has appended to it.
pub fn split_cluster_name(name: &str) -> (&str, &str) {
    name.split_at(name.find([STRIPPED, ADDED]).unwrap_or(name.len()))
}

fn renaming_of(cluster: &str) -> Renaming {
    let suffix = split_cluster_name(cluster).1;
    let (strip, add) = suffix.split_once(ADDED).unwrap_or((suffix, ""));
    Renaming { strip: strip.trim_start_matches(STRIPPED).into(), add: add.into() }
}

/// Whether a topic has a name on a cluster. It has none if it lacks the prefix that is stripped.
pub fn can_hold(cluster: &str, topic: &str) -> bool {
    renaming_of(cluster).stripped(topic).is_some()
}

/// A cluster of the file, or another renaming of it, under this name.
pub(super) fn renamed(cluster: &ClusterConfig, name: &Arc<str>) -> ClusterConfig {
    let mut renamed = ClusterConfig { name: name.clone(), health_listeners: Vec::new(), ..cluster.clone() };
    renamed.access.renaming = name.contains([STRIPPED, ADDED]).then(|| Arc::new(renaming_of(name)));
    renamed
}

/// What renames the clusters of a route, if it has `as`.
pub(super) fn read_as(
    route: &Table<'_>,
    topics: &[TopicPattern],
    problems: &mut Problems,
) -> impl Fn(&[Arc<str>]) -> Vec<Arc<str>> + use<> {
    let suffix = route.get("as").map_or(Some(String::new()), |field| read_suffix(field, topics, problems));
    move |clusters| match &suffix {
        Some(suffix) => clusters.iter().map(|name| format!("{name}{suffix}").into()).collect(),
        // A faulty route must not count as a use without a prefix.
        None => Vec::new(),
    }
}

fn read_suffix(field: &Field<'_>, topics: &[TopicPattern], problems: &mut Problems) -> Option<String> {
    let expected = "`*`, or a prefix and `*`";
    let Some(to) = field.text(expected, REMEDY, problems)?.strip_suffix('*') else {
        field.expected(expected, REMEDY, problems);
        return None;
    };
    let suffix = match (topics.first()?.prefix(), topics.len()) {
        (Some(from), 1) => suffix(from, to),
        _ => Err(format!("`as` needs one pattern in `topics`: {expected}")),
    };
    suffix.map_err(|problem| problems.add(field.node.mark, &field.path, problem, REMEDY)).ok()
}

fn suffix(from: &str, to: &str) -> Result<String, String> {
    let is_prefix = |text: &&str| {
        text.is_empty() || is_name(text) && !text.starts_with(SEPARATORS) && text.ends_with(SEPARATORS)
    };
    // `app*` as `team.app*` only adds `team.`.
    let adds = to.strip_suffix(from).filter(is_prefix).map(|add| ["", add]);
    let strips = from.strip_suffix(to).filter(is_prefix).map(|strip| [strip, ""]);
    let prefixes = adds.or(strips).unwrap_or([from, to]);
    if !prefixes.iter().all(is_prefix) {
        return Err("a prefix that is stripped or added has up to 100 characters of a topic name, begins with a letter or digit, \
                    and ends with `.`, `_` or `-`"
            .into());
    }
    let parts = [STRIPPED, ADDED].into_iter().zip(prefixes).filter(|(_, prefix)| !prefix.is_empty());
    Ok(parts.map(|(mark, prefix)| format!("{mark}{prefix}")).collect())
}

/// Adds the renamed clusters. They replace their original, unless that is used too.
pub(super) fn with_renamed(
    clusters: Vec<ClusterConfig>,
    virtual_clusters: &[VirtualClusterConfig],
) -> Vec<ClusterConfig> {
    let mut used: Vec<Arc<str>> = virtual_clusters.iter().flat_map(VirtualClusterConfig::clusters).collect();
    used.sort();
    used.dedup();
    let mut all = Vec::new();
    for cluster in clusters {
        let names =
            used.iter().filter(|name| **name != cluster.name && *split_cluster_name(name).0 == *cluster.name);
        let renamed: Vec<ClusterConfig> = names.map(|name| renamed(&cluster, name)).collect();
        let stays =
            renamed.is_empty() || used.contains(&cluster.name) || !cluster.health_listeners.is_empty();
        all.extend(stays.then_some(cluster).into_iter().chain(renamed));
    }
    all
}

/// Refuses prefixes on one cluster that do not keep their names apart.
pub(super) fn check_prefixes(
    root: &Table<'_>,
    virtual_clusters: &[VirtualClusterConfig],
    problems: &mut Problems,
) {
    let Some(field) = root.get("virtual_clusters") else { return };
    let uses =
        virtual_clusters.iter().flat_map(|v| v.clusters().into_iter().map(|cluster| (&v.name, cluster)));
    let uses: Vec<_> = uses.collect();
    for (at, (name, cluster)) in uses.iter().enumerate() {
        if let Some(problem) = uses[..at].iter().find_map(|(of, other)| conflict(other, cluster, of == name))
        {
            let path = format!("virtual_clusters.{name}.routes");
            problems.add(field.key, &path, problem, "give each use of the cluster its own prefix with `as`");
        }
    }
}

/// Why two uses of a cluster do not keep their names apart.
pub(super) fn conflict(one: &str, other: &str, in_one_mesh: bool) -> Option<String> {
    let cluster = split_cluster_name(one).0;
    if one == other || cluster != split_cluster_name(other).0 {
        return None;
    }
    let [a, b] = [one, other].map(|name| renaming_of(name).add);
    if a == b {
        // A member would join one coordinator twice, with different subscriptions.
        return in_one_mesh.then(|| {
            format!(
                "`{one}` and `{other}` would share their groups, because they add the same prefix or none"
            )
        });
    }
    if a.is_empty() || b.is_empty() {
        return in_one_mesh.then(|| format!("the cluster {cluster} is used with the prefix `{a}{b}` and without one, which shows the names of all tenants"));
    }
    // In Kafka, topics collide that differ only in `.` and `_`.
    let [x, y] = [&a, &b].map(|prefix| prefix.replace('.', "_"));
    let overlap = x.starts_with(&y) || y.starts_with(&x);
    overlap.then(|| format!("the prefixes `{a}` and `{b}` overlap on the cluster {cluster}"))
}

/// Warns of virtual clusters with the same prefix on one cluster. Two listeners for one tenant are allowed.
pub(super) fn shared_prefixes(virtual_clusters: &[VirtualClusterConfig]) -> Vec<String> {
    let (mut owners, mut warnings) = (BTreeMap::new(), Vec::new());
    for of in virtual_clusters {
        for name in of.clusters().iter().filter(|name| name.contains(ADDED)) {
            let (cluster, prefix) = (split_cluster_name(name).0, renaming_of(name).add);
            if let Some(other) = owners.insert((cluster.to_owned(), prefix.clone()), &of.name) {
                warnings.push(format!(
                    "virtual_clusters.{}.routes: {other} also adds `{prefix}` on {cluster}, so they share topics, groups and \
                     transactions; for another tenant write another `as`", of.name));
            }
        }
    }
    warnings
}

impl VirtualClusterConfig {
    /// Whether a chain or route that both have renames differently. Its topics would be replaced by others.
    pub(crate) fn renames_unlike(&self, other: &Self) -> bool {
        let renaming = |clusters: &[Arc<str>]| clusters.first().map(|name| renaming_of(name));
        let mut pairs = self.routes.iter().flat_map(|a| other.routes.iter().map(move |b| (a, b)));
        renaming(&self.chain) != renaming(&other.chain)
            || self.routes != other.routes
                && pairs.any(|(a, b)| {
                    (a.chain.name == b.chain.name || a.topics == b.topics)
                        && renaming(&a.chain.clusters) != renaming(&b.chain.clusters)
                })
    }
}
