//! What ApiVersions offers: the intersection of Pointsman's tables and of what every cluster of the chain last reported.

use pointsman_wire::{ApiKey, tables};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// Features that users know by a name, and the apis that they consist of.
const NAMED: [(&str, &[ApiKey]); 4] = [
    ("client telemetry", &[ApiKey::GET_TELEMETRY_SUBSCRIPTIONS, ApiKey::PUSH_TELEMETRY]),
    ("consumer groups of KIP-848", &[ApiKey::CONSUMER_GROUP_HEARTBEAT, ApiKey::CONSUMER_GROUP_DESCRIBE]),
    (
        "share groups",
        &[
            ApiKey::SHARE_GROUP_HEARTBEAT,
            ApiKey::SHARE_GROUP_DESCRIBE,
            ApiKey::SHARE_FETCH,
            ApiKey::SHARE_ACKNOWLEDGE,
            ApiKey::DESCRIBE_SHARE_GROUP_OFFSETS,
            ApiKey::ALTER_SHARE_GROUP_OFFSETS,
            ApiKey::DELETE_SHARE_GROUP_OFFSETS,
        ],
    ),
    ("streams groups", &[ApiKey::STREAMS_GROUP_HEARTBEAT, ApiKey::STREAMS_GROUP_DESCRIBE]),
];

/// Versions and features, of a broker, a cluster, or as offered to clients.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct ApiVersions {
    /// Lowest and highest version by api key.
    pub apis: BTreeMap<i16, (i16, i16)>,
    /// Supported features: name → lowest and highest version.
    pub supported: BTreeMap<Arc<str>, (i16, i16)>,
    /// Finalized features: name → lowest and highest version level.
    pub finalized: BTreeMap<Arc<str>, (i16, i16)>,
    /// As offered to clients: grows whenever `finalized` changes. Java clients take finalized features over with a higher epoch only.
    #[serde(default)]
    pub finalized_epoch: u64,
}

/// SaslHandshake and SaslAuthenticate. Version 0 of the first is followed by bytes without frames, which no client of today sends.
const SASL: [(i16, (i16, i16)); 2] = [(17, (1, 1)), (36, (0, 2))];
/// DescribeAcls, CreateAcls and DeleteAcls.
const ACLS: std::ops::RangeInclusive<i16> = 29..=31;
/// DescribeUserScramCredentials and AlterUserScramCredentials.
const USERS: [(i16, (i16, i16)); 2] = [(50, (0, 0)), (51, (0, 0))];
/// To create, renew, expire and describe them.
const DELEGATION_TOKENS: std::ops::RangeInclusive<i16> = 38..=41;

impl ApiVersions {
    /// Whether requests of this api and version are accepted.
    pub fn allows(&self, key: i16, version: i16) -> bool {
        self.apis.get(&key).is_some_and(|(min, max)| (*min..=*max).contains(&version))
    }

    /// The newest version of an api, if it is known.
    pub fn newest(&self, key: ApiKey) -> Option<i16> {
        self.apis.get(&key.0).map(|(_, newest)| *newest)
    }

    /// As offered where clients log in to Pointsman: SASL is spoken here, whatever the clusters have, and their delegation tokens are of
    /// no use, because a client cannot log in with them. What is empty stays so: clients are turned away until a cluster has spoken.
    pub fn with_logins(mut self) -> Self {
        if self.apis.is_empty() {
            return self;
        }
        self.apis.retain(|key, _| !DELEGATION_TOKENS.contains(key));
        self.apis.extend(SASL);
        self
    }

    /// As offered where ACLs are Pointsman's own, whatever the clusters have; `ours`: what it speaks.
    pub fn with_acls(mut self, ours: &Self) -> Self {
        // Before a cluster was reached nothing is offered.
        if !self.apis.is_empty() {
            self.apis.extend(ours.apis.range(ACLS));
        }
        self
    }

    /// As offered where Pointsman keeps the users, and clients can manage them.
    pub fn with_users(mut self) -> Self {
        if !self.apis.is_empty() {
            self.apis.extend(USERS);
        }
        self
    }

    /// What both sides can do.
    pub fn intersect(&self, other: &ApiVersions) -> ApiVersions {
        ApiVersions {
            apis: overlap(&self.apis, &other.apis),
            supported: overlap(&self.supported, &other.supported),
            finalized: lowest(&self.finalized, &other.finalized),
            finalized_epoch: 0,
        }
    }
}

/// What one cluster takes away from the clients of a chain.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, schemars::JsonSchema)]
#[schemars(inline)]
pub struct FeatureDifferences {
    /// The cluster.
    pub cluster: Arc<str>,
    /// What it lacks and another cluster of the chain has: features by name, other apis by their own.
    pub missing: BTreeSet<String>,
}

/// The clusters of a chain that lack something which another one has and Pointsman can pass on.
pub fn compare_offers(members: &[(Arc<str>, ApiVersions)], ours: &ApiVersions) -> Vec<FeatureDifferences> {
    let offers = || members.iter().map(|(_, api_versions)| api_versions);
    let apis: BTreeSet<i16> =
        offers().flat_map(|o| o.apis.keys().copied()).filter(|key| ours.apis.contains_key(key)).collect();
    let levels = offers().flat_map(|o| &o.finalized).filter(|(name, _)| !INTERNAL.contains(&&***name));
    let mut highest: BTreeMap<&Arc<str>, i16> = BTreeMap::new();
    levels.for_each(|(name, (_, level))| {
        let known = highest.entry(name).or_insert(*level);
        *known = (*known).max(*level);
    });
    let lacks = |api_versions: &ApiVersions| {
        let missing = apis.iter().filter(|key| !api_versions.apis.contains_key(key)).map(|key| feature(*key));
        let lower = highest
            .iter()
            .filter(|(name, level)| api_versions.finalized.get(**name).map_or(0, |(_, own)| *own) < **level);
        missing.chain(lower.map(|(name, level)| format!("{name} {level}"))).collect()
    };
    let all = members.iter().map(|(name, api_versions)| FeatureDifferences {
        cluster: name.clone(),
        missing: lacks(api_versions),
    });
    all.filter(|d| !d.missing.is_empty()).collect()
}

/// Levels that say nothing to clients.
const INTERNAL: [&str; 3] = ["metadata.version", "kraft.version", "eligible.leader.replicas.version"];

fn feature(key: i16) -> String {
    let named = NAMED.iter().find(|(_, keys)| keys.contains(&ApiKey(key))).map(|(name, _)| *name);
    named.or_else(|| tables::api(key).map(|api| api.name)).map_or_else(|| format!("api {key}"), Into::into)
}

fn overlap<K: Ord + Clone>(
    a: &BTreeMap<K, (i16, i16)>,
    b: &BTreeMap<K, (i16, i16)>,
) -> BTreeMap<K, (i16, i16)> {
    let both = a.iter().filter_map(|(k, x)| b.get(k).map(|y| (k.clone(), (x.0.max(y.0), x.1.min(y.1)))));
    both.filter(|(_, (min, max))| min <= max).collect()
}

/// A feature is on only where it is on everywhere, at the lowest level.
fn lowest(
    a: &BTreeMap<Arc<str>, (i16, i16)>,
    b: &BTreeMap<Arc<str>, (i16, i16)>,
) -> BTreeMap<Arc<str>, (i16, i16)> {
    a.iter().filter_map(|(k, x)| b.get(k).map(|y| (k.clone(), (x.0.min(y.0), x.1.min(y.1))))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn api_versions(apis: &[i16], features: &[(&str, i16)]) -> ApiVersions {
        ApiVersions {
            apis: apis.iter().map(|key| (*key, (0, 1))).collect(),
            finalized: features.iter().map(|(name, level)| ((*name).into(), (1, *level))).collect(),
            ..ApiVersions::default()
        }
    }

    #[test]
    fn logins_are_offered_once_a_cluster_has_spoken() {
        assert!(ApiVersions::default().with_logins().apis.is_empty());
        assert!(api_versions(&[0, 38], &[]).with_logins().apis.into_keys().eq([0, 17, 36]));
    }

    #[test]
    fn what_one_cluster_of_a_chain_takes_away_is_named() {
        let ours = api_versions(&[0, 1, 32, 71, 72], &[]);
        let all = api_versions(&[0, 1, 32, 71, 72, 500], &[("transaction.version", 2)]);
        let less = api_versions(&[0, 1], &[("transaction.version", 1)]);
        let members = [("a".into(), all.clone()), ("b".into(), less), ("c".into(), all)];
        let missing = ["DescribeConfigs", "client telemetry", "transaction.version 2"].map(Into::into).into();
        assert_eq!(compare_offers(&members, &ours), [FeatureDifferences { cluster: "b".into(), missing }]);
        assert_eq!(compare_offers(&members[..1], &ours), []);
    }
}
