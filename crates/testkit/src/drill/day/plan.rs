//! The events of a day, and their seeded order.

use std::str::FromStr;

use super::cuts::{Cuts, Trouble};
use super::setup::Setup;
use crate::rng::Rng;
use crate::sites::written;

/// Something that happens while the clients run. A number is the index of a chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    Switch(usize),
    /// The active cluster is killed.
    Lose(usize),
    Return,
    /// SIGTERM and a start.
    Restart,
    /// SIGKILL and a start.
    Crash,
    Takeover,
    Migrate,
    Reset,
    Delete,
    Create,
    Grow,
    KillLeader,
    PauseInstance,
    LoseEtcd,
    /// SIGTERM and a start of each instance in turn.
    Roll,
    /// All members are down for `--outage`, and clients have to go on.
    StopEtcd,
    /// The lost cluster returns without the tails of its files.
    ReturnCut,
    World(Change),
    /// Further consumers of each library are reset to exact targets.
    Seek,
    /// All topics leave the first chain.
    Evacuate,
    /// A crash that removes the state file.
    CrashBlank,
    /// A crash that restores the state file from the start of the day.
    CrashStale,
    /// SIGKILL and a start of one member of etcd.
    KillMember,
    /// An instance stays down until all producers have gone on.
    KillInstance,
    Busy,
    SlowBroker,
    /// Nothing happens, so no connection may end.
    Idle,
    /// `pointsman rehearse`, which no client may notice.
    Rehearse,
    /// Links between sites fail, and heal.
    Cuts(Cuts),
    /// A command, and the fault that strikes while it runs.
    During(&'static Self, &'static Self),
}

/// What happens to a running cluster, past Pointsman.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    /// A producer writes to the former active cluster.
    DirectWriter,
    /// The standby has a default retention of seconds for a while.
    ShortDefault,
    /// The records of a topic are deleted on the standby.
    TrimCopy,
    /// That topic is deleted there.
    DeleteCopy,
    /// The active cluster has a low fetch quota for a while.
    Quota,
}

/// Each event with its name, and how often a round has it. Each loss brings its own return.
const EVENTS: [(Event, &str, usize); 51] = [
    (Event::Switch(0), "switch", 2),
    (Event::Switch(1), "switch-b", 1),
    (Event::Lose(0), "lose", 1),
    (Event::Lose(1), "lose-b", 1),
    (Event::Return, "return", 0),
    (Event::Restart, "restart", 1),
    (Event::Crash, "crash", 1),
    (Event::Takeover, "takeover", 1),
    (Event::Migrate, "migrate", 2),
    (Event::Reset, "reset", 1),
    (Event::Delete, "delete", 1),
    (Event::Create, "create", 1),
    (Event::Grow, "grow", 1),
    (Event::KillLeader, "kill-leader", 1),
    (Event::PauseInstance, "pause-instance", 1),
    (Event::LoseEtcd, "lose-etcd", 1),
    (Event::Roll, "roll", 0),
    (Event::StopEtcd, "etcd", 0),
    (Event::ReturnCut, "return-cut", 0),
    (Event::World(Change::DirectWriter), "direct-writer", 0),
    (Event::World(Change::ShortDefault), "short-default", 0),
    (Event::World(Change::TrimCopy), "trim-copy", 0),
    (Event::World(Change::DeleteCopy), "delete-copy", 0),
    (Event::World(Change::Quota), "quota", 0),
    (Event::Seek, "seek", 0),
    (Event::Evacuate, "evacuate", 0),
    (Event::CrashBlank, "crash-blank", 0),
    (Event::CrashStale, "crash-stale", 0),
    (Event::KillMember, "kill-member", 0),
    (Event::KillInstance, "kill-instance", 0),
    (Event::Busy, "busy", 0),
    (Event::SlowBroker, "slow-broker", 0),
    (Event::Idle, "idle", 0),
    (Event::Rehearse, "rehearse", 0),
    (Event::During(&Event::Switch(0), &Event::Restart), "switch+restart", 0),
    (Event::During(&Event::Switch(0), &Event::Crash), "switch+crash", 0),
    (Event::During(&Event::Switch(0), &Event::CrashBlank), "switch+crash-blank", 0),
    (Event::During(&Event::Switch(0), &Event::CrashStale), "switch+crash-stale", 0),
    (Event::During(&Event::Switch(0), &Event::KillLeader), "switch+kill-leader", 0),
    (Event::During(&Event::Switch(0), &Event::KillMember), "switch+kill-member", 0),
    (Event::During(&Event::Switch(0), &Event::KillInstance), "switch+kill-instance", 0),
    (Event::During(&Event::Switch(0), &Event::PauseInstance), "switch+pause-instance", 0),
    (Event::During(&Event::Switch(0), &Event::LoseEtcd), "switch+lose-etcd", 0),
    (Event::During(&Event::Migrate, &Event::Crash), "migrate+crash", 0),
    (Event::During(&Event::Reset, &Event::Crash), "reset+crash", 0),
    (Event::Cuts(Cuts::Drawn), "cut", 2),
    (Event::Cuts(Cuts::Destroying), "cut+destroy", 1),
    (Event::Cuts(Cuts::With(Trouble::KillInstance)), "cut+kill-instance", 0),
    (Event::Cuts(Cuts::With(Trouble::PauseInstance)), "cut+pause-instance", 0),
    (Event::Cuts(Cuts::With(Trouble::KillMember)), "cut+kill-member", 0),
    (Event::Cuts(Cuts::With(Trouble::Switch)), "cut+switch", 0),
];

/// Each event with its name, also the written scenes.
fn named() -> impl Iterator<Item = (Event, &'static str)> {
    let written = written::ALL.map(|(name, scene)| (Event::Cuts(Cuts::Written(scene)), name));
    EVENTS.map(|(event, name, _)| (event, name)).into_iter().chain(written)
}

#[derive(Clone, Copy, Default)]
struct State {
    is_lost: bool,
    is_deleted: bool,
    is_evacuated: bool,
    /// Both clusters of the first chain have been active.
    has_moved: bool,
}

/// Each round has every event that the set-up allows, as often as [`EVENTS`] says.
pub(super) fn seeded(setup: &Setup, seed: u64, rounds: u64) -> Vec<Event> {
    let (mut rng, mut state, mut plan) = (Rng::new(seed), State::default(), Vec::new());
    for _ in 0..rounds {
        let applicable = EVENTS.iter().filter(|(event, ..)| event.applies_to(setup));
        let mut left: Vec<Event> = applicable.flat_map(|&(event, _, times)| vec![event; times]).collect();
        while !left.is_empty() {
            let possible: Vec<(usize, State)> =
                left.iter().enumerate().filter_map(|(at, event)| Some((at, state.after(*event)?))).collect();
            let (at, next) = possible[rng.below(possible.len())];
            if matches!(left[at], Event::Lose(_)) {
                left.push(Event::Return);
            }
            plan.push(left.remove(at));
            state = next;
        }
    }
    plan
}

/// Cuts the files of each lost cluster, and adds each change at a seeded place.
pub(super) fn with_world(plan: &[Event], seed: u64) -> Vec<Event> {
    let cut = |event: &Event| if *event == Event::Return { Event::ReturnCut } else { *event };
    let (mut rng, mut plan) = (Rng::new(seed), Vec::from_iter(plan.iter().map(cut)));
    for (change, ..) in EVENTS.into_iter().filter(|(event, ..)| matches!(event, Event::World(_))) {
        let fits = |at: &usize| {
            plan[..*at].iter().copied().chain([change]).try_fold(State::default(), State::after).is_some()
        };
        let places = Vec::from_iter((0..=plan.len()).filter(fits));
        plan.insert(places[rng.below(places.len())], change);
    }
    plan
}

/// Checks a list that was given with `--events`.
pub(super) fn check(setup: &Setup, events: &[Event]) -> Result<(), String> {
    let mut state = State::default();
    for (event, number) in events.iter().zip(1..) {
        let name = event.name();
        if !event.applies_to(setup) {
            return Err(format!("--events: the set-up {} has no event {name}", setup.name));
        }
        state = state.after(*event).ok_or_else(|| {
            format!(
                "--events: event {number}, {name}, is not possible there. Between lose and return only Pointsman and etcd \
                 can fail or restart, delete and create take turns, nothing migrates after evacuate, and direct-writer needs an earlier switch"
            )
        })?;
    }
    if state.is_lost { Err("--events: a cluster stays lost: add return".to_owned()) } else { Ok(()) }
}

impl State {
    /// `None`: the event is not possible in this state.
    fn after(self, event: Event) -> Option<Self> {
        match event {
            Event::Restart | Event::Crash | Event::Takeover | Event::Roll => Some(self),
            Event::KillLeader | Event::PauseInstance | Event::LoseEtcd => Some(self),
            Event::KillMember | Event::KillInstance => Some(self),
            Event::Return | Event::ReturnCut => self.is_lost.then_some(Self { is_lost: false, ..self }),
            _ if self.is_lost => None,
            Event::Lose(_) => Some(Self { is_lost: true, ..self }),
            Event::Delete => (!self.is_deleted).then_some(Self { is_deleted: true, ..self }),
            Event::Create => self.is_deleted.then_some(Self { is_deleted: false, ..self }),
            Event::Grow => (!self.is_deleted).then_some(self),
            Event::Switch(0) => Some(Self { has_moved: true, ..self }),
            Event::World(change) => (self.has_moved || change != Change::DirectWriter).then_some(self),
            Event::During(command, _) => self.after(*command),
            Event::Migrate | Event::Evacuate if self.is_evacuated => None,
            Event::Evacuate => Some(Self { is_evacuated: true, ..self }),
            Event::Switch(_) | Event::Migrate | Event::Reset | Event::StopEtcd => Some(self),
            Event::CrashBlank | Event::CrashStale | Event::Seek | Event::Rehearse => Some(self),
            Event::Busy | Event::SlowBroker | Event::Idle | Event::Cuts(_) => Some(self),
        }
    }
}

impl Event {
    pub(super) fn name(self) -> &'static str {
        named().find(|(event, _)| *event == self).map_or("", |(_, name)| name)
    }

    /// Its share of the day's length. An outage has to last until clients work on the standby.
    pub(super) fn weight(self) -> u32 {
        match self {
            Self::Lose(_) | Self::Return | Self::ReturnCut => 4,
            Self::Delete | Self::Create | Self::Grow => 1,
            _ => 2,
        }
    }

    pub(super) fn ends_process(self) -> bool {
        match self {
            Self::During(_, fault) => fault.ends_process(),
            Self::Restart
            | Self::Crash
            | Self::CrashBlank
            | Self::CrashStale
            | Self::Takeover
            | Self::KillLeader
            | Self::KillInstance
            | Self::Roll => true,
            _ => false,
        }
    }

    pub(super) fn applies_to(self, setup: &Setup) -> bool {
        match self {
            Self::During(command, fault) => command.applies_to(setup) && fault.applies_to(setup),
            Self::Switch(_) | Self::Lose(_) | Self::Return if setup.is_flat => false,
            Self::Evacuate => setup.is_flat,
            // Without one log, a state from before a migration is refused.
            Self::CrashStale if setup.is_flat => false,
            Self::CrashBlank | Self::CrashStale | Self::Idle => !setup.is_control && !setup.is_fleet,
            // The log is read without a login.
            Self::Seek => !setup.is_control && !setup.is_secure,
            Self::KillMember => setup.has_peers,
            Self::Cuts(_) => setup.has_sites,
            Self::Rehearse => setup.is_replicated,
            Self::Lose(0) | Self::Return | Self::Delete | Self::Create | Self::Grow => true,
            Self::Switch(0)
            | Self::Restart
            | Self::Crash
            | Self::Takeover
            | Self::Reset
            | Self::Busy
            | Self::SlowBroker => !setup.is_control,
            Self::Switch(_) | Self::Lose(_) | Self::Migrate => setup.is_mesh,
            Self::ReturnCut | Self::World(_) => setup.is_replicated && !setup.is_mesh,
            Self::KillLeader
            | Self::KillInstance
            | Self::PauseInstance
            | Self::LoseEtcd
            | Self::Roll
            | Self::StopEtcd => setup.is_fleet,
        }
    }
}

impl FromStr for Event {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let found = named().find(|(_, name)| *name == text).map(|(event, _)| event);
        found.ok_or_else(|| {
            format!("expected one of {}", Vec::from_iter(named().map(|(_, name)| name)).join(", "))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;

    #[test]
    fn the_world_adds_each_change_at_a_possible_place() {
        let setup = "copy+peers".parse().unwrap();
        for seed in 0..200 {
            let usual = seeded(&setup, seed, 1);
            let plan = with_world(&usual, seed);
            assert_eq!((check(&setup, &plan), plan.len()), (Ok(()), usual.len() + 5), "{seed}");
        }
    }

    #[test]
    fn every_seed_gives_a_possible_order_of_every_kind_of_event() {
        for (name, kinds) in
            [("control", 5), ("secure", 10), ("mesh", 13), ("fleet", 13), ("fleet+mesh", 16), ("sites", 15)]
        {
            let setup = name.parse().unwrap();
            for seed in 0..200 {
                let plan = seeded(&setup, seed, 1 + seed % 3);
                assert_eq!(check(&setup, &plan), Ok(()), "{name} {seed}");
                assert_eq!(plan.iter().map(|event| event.name()).collect::<HashSet<_>>().len(), kinds);
            }
            assert_eq!(seeded(&setup, 1, 3), seeded(&setup, 1, 3));
            assert_ne!(seeded(&setup, 1, 3), seeded(&setup, 2, 3));
        }
    }
}
