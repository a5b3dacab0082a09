//! The list of connected clients. Connections with the same client id, principal and address are one client.

use super::query::{Accepted, Query, Source};
use pointsman_core::{
    clients::{Activity, TopicUse},
    limits::LIST_NAMES,
};
use pointsman_wire::{ApiKey, tables};
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    net::IpAddr,
    sync::Arc,
};

pub(crate) const ACCEPTED: Accepted =
    Accepted { parameters: &["search", "topic", "group", "sort"], orders: &["name", "connections", "old"] };

/// Client id, principal and address.
pub(super) type Identity = (Arc<str>, Option<Arc<str>>, IpAddr);

#[derive(Default)]
struct Client {
    connections: usize,
    software: Option<Arc<str>>,
    /// The lowest version of each API.
    apis: BTreeMap<i16, i16>,
    old: bool,
    topics: HashMap<Arc<str>, TopicUse>,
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

pub(crate) fn list(sources: &[Source<'_>], query: &Query) -> Value {
    let mut rows = Vec::new();
    for &source in sources {
        let mut clients: HashMap<Identity, Client> = HashMap::new();
        source.1.open.visit(&mut |activity| clients.entry(identity(activity)).or_default().add(activity));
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
    let mut page = query.page("clients", rows, order, |row| row.show(query));
    page["old_total"] = old.into();
    page
}

impl Client {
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

    fn show(&self, query: &Query) -> Value {
        let (client, (id, principal, address)) = (&self.client, &self.identity);
        let api = |(&key, &version): (&i16, &i16)| {
            let (name, newest) =
                (tables::api(key).map_or("", |api| api.name), self.source.0.api_versions.newest(ApiKey(key)));
            json!({ "api": name, "version": version, "newest": newest, "old": is_old(key, version) })
        };
        let mut topics: Vec<_> = client.topics.iter().collect();
        topics.sort_unstable_by_key(|(name, _)| (query.topic.as_deref() != Some(&***name), *name));
        let topic = |(name, used): (&Arc<str>, &TopicUse)| json!({ "topic": name, "produces": used.produces, "consumes": used.consumes });
        let mut shown = json!({
            "virtual_cluster": self.source.0.name,
            "client_id": id,
            "principal": principal,
            "address": address,
            "software": client.software,
            "connections": client.connections,
            "old": client.old,
            "groups": client.groups.iter().take(LIST_NAMES).collect::<Vec<_>>(),
            "topics_total": topics.len(),
        });
        shown["topics"] = topics.into_iter().take(LIST_NAMES).map(topic).collect();
        shown["apis"] = client.apis.iter().map(api).collect();
        shown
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
