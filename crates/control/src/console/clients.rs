//! The list of connected clients. Connections with the same client id, principal and address are one client.

use super::query::{Accepted, Query, Source};
use crate::{handle::lists::Others, metrics::AllMetrics};
use pointsman_core::{
    limits::LIST_NAMES,
    observe::{
        clients::{Activity, TopicUse},
        metrics::VirtualClusterMetrics,
    },
};
use pointsman_wire::{ApiKey, tables};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    net::IpAddr,
    sync::Arc,
};

pub(crate) const ACCEPTED: Accepted = Accepted {
    parameters: &["search", "topic", "group", "sort", "scope"],
    orders: &["name", "connections", "old"],
};

/// One page of clients.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Clients")]
pub(crate) struct Page {
    /// Rows on all pages.
    total: usize,
    clients: Vec<Shown>,
    /// Clients with old protocol versions, on all pages.
    old_total: usize,
    /// Who uses an active cluster without Pointsman, by chain. Filters do not apply.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) direct: BTreeMap<String, Arc<pointsman_core::observe::direct::DirectClients>>,
    /// The instances of the fleet that are missing.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

/// The connections with one client id, principal and address.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Client")]
struct Shown {
    virtual_cluster: Arc<str>,
    client_id: Arc<str>,
    principal: Option<Arc<str>>,
    address: IpAddr,
    /// Name and version of its library, if it sends them.
    software: Option<Arc<str>>,
    connections: usize,
    /// With the scope `fleet`: the instances that have them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    instances: Vec<Arc<str>>,
    /// It uses a version that Kafka 4 has removed, Produce below 7, or Fetch below 10.
    old: bool,
    /// At most 20.
    groups: Vec<Arc<str>>,
    topics_total: usize,
    /// At most 20; that of the parameter `topic` first.
    topics: Vec<UsedTopic>,
    apis: Vec<UsedApi>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
struct UsedTopic {
    topic: Arc<str>,
    produces: bool,
    consumes: bool,
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
struct UsedApi {
    api: &'static str,
    version: i16,
    /// The newest version that is offered.
    newest: Option<i16>,
    old: bool,
}

/// Client id, principal and address.
pub(crate) type Identity = (Arc<str>, Option<Arc<str>>, IpAddr);

/// The clients of one instance, by virtual cluster.
pub(crate) type Connected = BTreeMap<Arc<str>, Vec<(Identity, Client)>>;

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Client {
    #[serde(skip)]
    instances: BTreeSet<Arc<str>>,
    connections: usize,
    software: Option<Arc<str>>,
    /// The lowest version of each API.
    apis: BTreeMap<i16, i16>,
    old: bool,
    pub(crate) topics: HashMap<Arc<str>, TopicUse>,
    groups: BTreeSet<Arc<str>>,
}

struct Row<'a> {
    source: Source<'a>,
    identity: Identity,
    client: Client,
}

pub(super) fn identity(activity: &Activity) -> Identity {
    (activity.client_id.clone(), activity.principal.clone(), activity.address)
}

/// For the other instances of a fleet.
pub(crate) fn connected(all: &AllMetrics) -> Connected {
    all.iter().map(|(name, metrics)| (name.clone(), own_clients(metrics).into_iter().collect())).collect()
}

pub(crate) fn own_clients(metrics: &VirtualClusterMetrics) -> HashMap<Identity, Client> {
    let mut clients: HashMap<Identity, Client> = HashMap::new();
    metrics.open.visit(&mut |activity| clients.entry(identity(activity)).or_default().add(activity));
    clients
}

pub(crate) fn list(sources: &[Source<'_>], query: &Query, others: &Others) -> Page {
    let (mut rows, (mut lists, warnings)) = (Vec::new(), others.lists::<Connected>());
    for &source in sources {
        let mut clients = own_clients(source.1);
        clients.values_mut().for_each(|client| client.instances.extend(others.own.clone()));
        for (instance, list) in &mut lists {
            for (identity, client) in list.remove(&source.0.name).unwrap_or_default() {
                clients.entry(identity).or_default().merge(instance, client);
            }
        }
        rows.extend(clients.into_iter().map(|(identity, client)| Row { source, identity, client }));
    }
    rows.retain(|row| row.matches(query));
    let old = rows.iter().filter(|row| row.client.old).count();
    let rank = |row: &Row<'_>| match &*query.sort {
        "connections" => row.client.connections,
        "old" => row.client.old.into(),
        _ => 0,
    };
    let order = |a: &Row<'_>, b: &Row<'_>| {
        (rank(b), &a.identity, &a.source.0.name).cmp(&(rank(a), &b.identity, &b.source.0.name))
    };
    Page {
        total: rows.len(),
        clients: query.page(rows, order, |row| row.show(query)),
        old_total: old,
        direct: BTreeMap::new(),
        warnings,
    }
}

impl Client {
    fn merge(&mut self, instance: &Arc<str>, other: Self) {
        self.instances.insert(instance.clone());
        self.connections = self.connections.saturating_add(other.connections);
        self.software = self.software.take().max(other.software);
        self.old |= other.old;
        for (key, version) in other.apis {
            self.apis.entry(key).and_modify(|lowest| *lowest = version.min(*lowest)).or_insert(version);
        }
        other.topics.into_iter().for_each(|(topic, used)| self.topics.entry(topic).or_default().add(used));
        self.groups.extend(other.groups);
    }

    fn add(&mut self, activity: &Activity) {
        self.connections += 1;
        self.software = self.software.take().max(activity.software.clone());
        for &(key, version) in &activity.apis {
            self.apis.entry(key).and_modify(|lowest| *lowest = version.min(*lowest)).or_insert(version);
            self.old |= is_old(key, version);
        }
        for (topic, used) in &activity.topics {
            self.topics.entry(topic.clone()).or_default().add(*used);
        }
        self.groups.extend(activity.groups.iter().cloned());
    }
}

impl Row<'_> {
    fn matches(&self, query: &Query) -> bool {
        let (client, (id, principal, address)) = (&self.client, &self.identity);
        let mut texts = [Some(id), principal.as_ref(), client.software.as_ref()].into_iter().flatten();
        query.topic.as_deref().is_none_or(|topic| client.topics.contains_key(topic))
            && query.group.as_deref().is_none_or(|group| client.groups.contains(group))
            && (texts.any(|text| query.finds(text)) || query.finds(&address.to_string()))
    }

    fn show(&self, query: &Query) -> Shown {
        let (client, (id, principal, address)) = (&self.client, &self.identity);
        let api = |(&key, &version): (&i16, &i16)| {
            let (name, newest) =
                (tables::api(key).map_or("", |api| api.name), self.source.0.api_versions.newest(ApiKey(key)));
            UsedApi { api: name, version, newest, old: is_old(key, version) }
        };
        let mut topics: Vec<_> = client.topics.iter().collect();
        topics.sort_unstable_by_key(|(name, _)| (query.topic.as_deref() != Some(&***name), *name));
        let topic = |(name, used): (&Arc<str>, &TopicUse)| UsedTopic {
            topic: name.clone(),
            produces: used.produces,
            consumes: used.consumes,
        };
        Shown {
            virtual_cluster: self.source.0.name.clone(),
            client_id: id.clone(),
            principal: principal.clone(),
            address: *address,
            software: client.software.clone(),
            connections: client.connections,
            instances: client.instances.iter().cloned().collect(),
            old: client.old,
            groups: client.groups.iter().take(LIST_NAMES).cloned().collect(),
            topics_total: topics.len(),
            topics: topics.into_iter().take(LIST_NAMES).map(topic).collect(),
            apis: client.apis.iter().map(api).collect(),
        }
    }
}

/// Whether Kafka 4 has removed a version, or it moves records as before Kafka 2.1, the baseline of KIP-896.
fn is_old(key: i16, version: i16) -> bool {
    let oldest = match ApiKey(key) {
        ApiKey::PRODUCE => 7,
        ApiKey::FETCH => 10,
        _ => tables::api(key).and_then(|api| api.requests.first()).map_or(0, |newest| newest.versions.min),
    };
    version < oldest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_versions_end_at_the_baseline() {
        for (key, first) in
            [(ApiKey::PRODUCE, 7), (ApiKey::FETCH, 10), (ApiKey::LIST_OFFSETS, 1), (ApiKey::OFFSET_COMMIT, 2)]
        {
            assert!(is_old(key.0, first - 1) && !is_old(key.0, first), "{key}");
        }
        assert!(!is_old(ApiKey::API_VERSIONS.0, 0));
    }
}
