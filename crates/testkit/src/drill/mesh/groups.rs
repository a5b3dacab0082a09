//! The kinds of groups, and who owned which partition when.
//!
//! One process has all members of a group (`drill.members`), every second one static. While `drill.churn_file` exists it restarts them in
//! turn. Its notes are `owns MEMBER PARTITION`, `releases MEMBER PARTITION`, `stopping MEMBER` and `restarted MEMBER`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::stage::{STANDBY, Stage, TOPICS};
use crate::clients::{ClientKind, Driver, DriverSpec, Event, Mode, group_members};

const MEMBERS: usize = 6;

#[derive(Debug)]
pub(super) struct Kind {
    pub(super) name: &'static str,
    pub(super) protocol: Protocol,
    client: ClientKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Protocol {
    /// With this assignor.
    Classic(&'static str),
    /// KIP-848, perhaps subscribed with a regular expression.
    Consumer(Option<&'static str>),
    Share,
}

const fn java(name: &'static str, protocol: Protocol) -> Kind {
    Kind { name, protocol, client: ClientKind::Java }
}

pub(super) static KINDS: [Kind; 8] = [
    java("range", Protocol::Classic("Range")),
    java("roundrobin", Protocol::Classic("RoundRobin")),
    java("sticky", Protocol::Classic("Sticky")),
    java("cooperative-sticky", Protocol::Classic("CooperativeSticky")),
    java("kip848", Protocol::Consumer(None)),
    // It also matches the topic without a route.
    java("kip848-regex", Protocol::Consumer(Some("^[a-c].*"))),
    Kind { name: "kip848-librdkafka", protocol: Protocol::Consumer(None), client: ClientKind::Librdkafka },
    java("share", Protocol::Share),
];

impl Kind {
    pub(super) fn start(&self, stage: &Stage, churn_file: &Path) -> Result<Driver, String> {
        let (bootstrap, mut topics) = (stage.place.bootstrap(), TOPICS.map(|(topic, _)| topic).join(","));
        let own = match self.protocol {
            Protocol::Classic(name) => {
                ("partition.assignment.strategy", format!("org.apache.kafka.clients.consumer.{name}Assignor"))
            }
            Protocol::Consumer(regex) => {
                topics = regex.map_or(topics, Into::into);
                ("group.protocol", "consumer".into())
            }
            // The mesh configures the group on all active clusters.
            Protocol::Share => {
                ("drill.earliest_at", format!("{bootstrap} {}", stage.clusters[STANDBY].bootstrap()))
            }
        };
        let settings = [
            own,
            ("drill.members", MEMBERS.to_string()),
            ("drill.churn_file", churn_file.display().to_string()),
        ];
        let settings = settings.map(|(key, value)| (key.to_owned(), value)).into();
        let spec = DriverSpec::new(Mode::Consume, self.name, &bootstrap, &topics);
        Driver::start(&group_members(self.client)?, &DriverSpec { group: self.name.into(), settings, ..spec })
    }
}

/// What the notes of a group say.
#[derive(Debug, Default)]
pub(super) struct Ownership {
    /// The members that own each partition now.
    pub(super) owners: BTreeMap<String, BTreeSet<String>>,
    /// When a partition got a second owner.
    pub(super) overlaps: Vec<(u64, String)>,
    pub(super) releases: Vec<(u64, String)>,
    pub(super) restarts: usize,
    is_restarting: bool,
    pub(super) last_change: u64,
}

impl Ownership {
    pub(super) fn of(events: &[Event]) -> Self {
        let mut all = Self::default();
        for event in events {
            let Event::Note { t, msg } = event else { continue };
            all.last_change = *t;
            match msg.split(' ').collect::<Vec<_>>()[..] {
                ["owns", member, partition] => {
                    let owners = all.owners.entry(partition.into()).or_default();
                    if owners.insert(member.into()) && owners.len() > 1 {
                        all.overlaps.push((*t, partition.into()));
                    }
                }
                ["releases", member, partition] => {
                    all.owners.entry(partition.into()).or_default().remove(member);
                    all.releases.push((*t, partition.into()));
                }
                ["stopping", _] => all.is_restarting = true,
                ["restarted", _] => (all.restarts, all.is_restarting) = (all.restarts + 1, false),
                _ => {}
            }
        }
        all
    }

    /// Whether every partition has an owner, and every member a partition. Share consumers own none.
    pub(super) fn is_complete(&self) -> bool {
        let members: BTreeSet<&String> = self.owners.values().flatten().collect();
        !self.is_restarting
            && self.owners.values().all(|owners| !owners.is_empty() && members.len() == MEMBERS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_owner_is_found_and_a_handover_is_none() {
        let notes = ["owns 0 a-0", "releases 0 a-0", "owns 1 a-0", "owns 1 a-0", "owns 2 a-0"];
        let events: Vec<Event> =
            (0..).zip(notes).map(|(t, msg)| Event::Note { t, msg: msg.into() }).collect();
        assert_eq!(Ownership::of(&events).overlaps, [(4, "a-0".to_owned())]);
    }
}
