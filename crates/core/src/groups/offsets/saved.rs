//! What is known of groups in the form that the state store keeps.

use super::{Group, Groups, OnCluster, Spot, is_log};
use crate::limits;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};
use std::{collections::BTreeMap, fmt::Write, sync::Arc};

/// Where groups were, by group, topic and cluster. Bounded by [`limits::SAVED_POSITIONS`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SavedGroups(BTreeMap<Box<str>, Topics>);

/// By topic and cluster.
type Topics = BTreeMap<Arc<str>, BTreeMap<Arc<str>, Spots>>;

/// By partition. As a text such as `12@7,,9`: an offset, and the generation of the switch that had made the cluster active, if the group
/// has committed there.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Spots(Vec<Spot>);

impl SavedGroups {
    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The highest generation that a position names; 0: none does.
    pub fn newest_generation(&self) -> u64 {
        let spots = self.0.values().flat_map(BTreeMap::values).flat_map(BTreeMap::values);
        spots.flat_map(|spots| &spots.0).map(|spot| spot.since).max().unwrap_or(0)
    }

    /// These groups, with the beginnings of another state that may be newer. Of two beginnings the lower one stays.
    #[must_use]
    pub fn with_beginnings_of(&self, other: &Self) -> Self {
        let mut beginnings = other.clone();
        for clusters in beginnings.0.values_mut().flat_map(BTreeMap::values_mut) {
            clusters.retain(|name, _| is_log(name));
        }
        let groups = Groups::restore(self);
        groups.merge(&beginnings);
        groups.saved()
    }
}

impl Groups {
    /// What is to be kept: groups with commits first, and those that were seen last, as far as there is room. Sessions are served in between.
    ///
    /// A tenth of the room is left to groups that have never committed, because they skip records without their beginnings.
    pub fn saved(&self) -> SavedGroups {
        let mut names: Vec<((bool, crate::Now), Box<str>)> = self
            .table()
            .groups
            .iter()
            .map(|(name, group)| ((group.has_commits(), group.seen), name.clone()))
            .collect();
        names.sort_by(|a, b| b.cmp(a));
        let (mut saved, mut room) = (SavedGroups::default(), limits::SAVED_POSITIONS);
        for chunk in names.chunks(super::CHUNK) {
            let table = self.table();
            for ((has_commits, _), name) in chunk {
                let Some(group) = table.groups.peek(name) else { continue };
                let needed = super::heap(name, group) / size_of::<Spot>();
                let reserved = if *has_commits { limits::SAVED_POSITIONS / 10 } else { 0 };
                if needed + reserved > room {
                    continue;
                }
                room -= needed;
                let topics =
                    group.topics.iter().map(|(topic, clusters)| (topic.clone(), on_clusters(clusters)));
                saved.0.insert(name.clone(), topics.collect());
            }
        }
        saved
    }

    /// Adds what the leader of a fleet has stored, where a group is not known in that term or a later one.
    pub fn merge(&self, saved: &SavedGroups) {
        for (group, topics) in &saved.0 {
            let mut table = self.table();
            let seen = table.groups.peek(group).map(|known| (known.seen, known.ran));
            let all = topics.iter().flat_map(|(topic, clusters)| clusters.iter().map(move |on| (topic, on)));
            for (topic, (cluster, spots)) in all {
                for (partition, spot) in (0..).zip(&spots.0).filter(|(_, spot)| spot.offset >= 0) {
                    if spot.since == 0 {
                        table.keep_earliest((&**group, &**topic, partition), cluster, spot.offset);
                    } else if table.spot(group, topic, partition, cluster).since < spot.since {
                        table.set(group, topic, partition, cluster, spot.since, spot.offset);
                    }
                }
            }
            // A stored position is no sign of life.
            if let Some(known) = table.groups.peek_mut(group) {
                (known.seen, known.ran) = seen.unwrap_or_default();
            }
        }
    }

    /// What was kept before a restart.
    pub fn restore(saved: &SavedGroups) -> Self {
        let groups = Self::default();
        let mut table = groups.table();
        for (name, topics) in &saved.0 {
            let mut group = Group::default();
            for (topic, clusters) in topics {
                let on_cluster = |(cluster, spots): (&Arc<str>, &Spots)| OnCluster {
                    cluster: cluster.clone(),
                    spots: spots.0.clone(),
                };
                group.topics.insert(topic.clone(), clusters.iter().map(on_cluster).collect());
            }
            let heap = super::heap(name, &group);
            table.groups.insert(name.clone(), group, heap);
        }
        drop(table);
        groups
    }
}

fn on_clusters(clusters: &[OnCluster]) -> BTreeMap<Arc<str>, Spots> {
    let spots = |c: &OnCluster| Spots(c.spots.iter().map(|s| Spot { noted: 0, ..*s }).collect());
    clusters.iter().map(|c| (c.cluster.clone(), spots(c))).collect()
}

impl Serialize for Spots {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut text = String::new();
        for (index, spot) in self.0.iter().enumerate() {
            // Writing to a string does not fail.
            let _ = match (index, spot) {
                (0, _) => Ok(()),
                _ => text.write_char(','),
            };
            let _ = match spot {
                Spot { offset: ..0, .. } => Ok(()),
                Spot { offset, since: 0, .. } => write!(text, "{offset}"),
                Spot { offset, since, .. } => write!(text, "{offset}@{since}"),
            };
        }
        serializer.serialize_str(&text)
    }
}

impl<'de> Deserialize<'de> for Spots {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let spots: Option<Vec<Spot>> = text.split(',').map(spot).collect();
        spots.map(Self).ok_or_else(|| D::Error::custom(format!("positions of a group: {text}")))
    }
}

fn spot(text: &str) -> Option<Spot> {
    if text.is_empty() {
        return Some(super::NOWHERE);
    }
    let (offset, since) = text.split_once('@').unwrap_or((text, "0"));
    let (offset, since) = (offset.parse().ok()?, since.parse().ok()?);
    (offset >= 0).then_some(Spot { offset, since, noted: 0 })
}

#[cfg(test)]
mod tests {
    use super::super::{LogOffsets, Place};
    use super::*;

    fn groups() -> Groups {
        let (groups, a, b) = (Groups::default(), Arc::<str>::from("a"), Arc::<str>::from("b"));
        groups.saw("g", "t", 0, &a, 1, 100);
        groups.saw("g", "t", 2, &a, 1, 7);
        groups.saw("g", "u", 0, &b, 3, 0);
        groups.saw("h", "t", 1, &a, 1, 5);
        let mut point = super::super::SwitchPoint {
            generation: 3,
            cluster: b,
            epoch_base: 9,
            ends: LogOffsets::default(),
        };
        point.ends.set(&"t".into(), 2, 40);
        groups.keep(&point);
        groups
    }

    fn through_text(groups: &Groups) -> (String, Groups) {
        let text = serde_json::to_string(&groups.saved()).expect("texts by name");
        let saved = serde_json::from_str(&text).expect("as written");
        (text, Groups::restore(&saved))
    }

    #[test]
    fn what_was_known_of_groups_is_known_after_a_restart() {
        let groups = groups();
        let (text, restored) = through_text(&groups);
        assert_eq!(
            text,
            r#"{"g":{"t":{"a":"100@1,,7@1","b":"0,,40"},"u":{"b":"0@3"}},"h":{"t":{"a":",5@1","b":",0"}}}"#
        );
        assert_eq!(restored.saved(), groups.saved());
        let bytes = |groups: &Groups| groups.usages()[0].bytes.value();
        assert_eq!(bytes(&restored), bytes(&groups));
        assert_eq!(restored.place("g", "t", 2, "b", 3), Place::Here(40));
        assert_eq!(restored.place("g", "t", 0, "a", 1), Place::Gone, "a commit of this stay");
        assert_eq!(restored.place("g", "t", 0, "a", 5), Place::Here(100));
        assert_eq!(restored.place("new", "t", 0, "a", 5), Place::New);
    }

    #[test]
    fn what_is_no_position_is_refused() {
        for text in [r#"{"g":{"t":{"a":"x"}}}"#, r#"{"g":{"t":{"a":"-3"}}}"#, r#"{"g":{"t":{"a":"3@"}}}"#] {
            assert!(serde_json::from_str::<SavedGroups>(text).is_err(), "{text}");
        }
    }

    #[test]
    fn what_is_kept_is_bounded_and_what_was_seen_last_goes_first() {
        let (groups, a) = (Groups::default(), Arc::<str>::from("a"));
        let last = i32::try_from(limits::SAVED_POSITIONS * 2 / 3).expect("small");
        groups.saw("old", "t", last, &a, 1, 1);
        groups.set_time(std::time::Duration::from_secs(5));
        groups.saw("young", "t", last, &a, 1, 1);
        let (_, restored) = through_text(&groups);
        assert_eq!(restored.place("young", "t", last, "b", 3), Place::Elsewhere);
        assert_eq!(restored.place("old", "t", last, "b", 3), Place::New);
    }

    #[test]
    fn beginnings_are_kept_beside_too_many_commits() {
        let (groups, a) = (Groups::default(), Arc::<str>::from("a"));
        let last = i32::try_from(limits::SAVED_POSITIONS * 2 / 3).expect("small");
        groups.saw("old", "t", last, &a, 1, 1);
        groups.saw("young", "t", last, &a, 1, 1);
        groups.table().keep_earliest(("new", "t", 0), "a", 5);

        assert!(groups.saved().0.contains_key("new"));
    }
}
