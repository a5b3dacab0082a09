//! Which standbys of a chain are in sync, as a state machine.
//!
//! | from | input | to |
//! | --- | --- | --- |
//! | out | `Await` | joining |
//! | joining | `CaughtUp` | in sync |
//! | joining or in sync | `Behind` | in a fleet: out. On a single instance: leaving, and out once that is stored |
//!
//! An *answer* is a response to a client about a synchronous topic: to a Produce with `acks=all`, a Fetch, a commit of offsets, or the end of a
//! transaction. Always true: if the stored state lists a standby as in sync, it has everything that answers have told clients, apart from its
//! *excepted* topics. A topic is excepted when only its copy has stopped or is slow. It takes the same steps out and back in.
//!
//! So answers must wait for a standby until the stored state no longer lists it. An instance *publishes* a decision by applying it to its own
//! connections. A fleet publishes only what is stored. A single instance publishes first, and needs `Leaving`. If a leader dies before its
//! decision is stored, the standby is still listed, and answers still wait for it. Only the leader gives the inputs.
//! After a switch or a failover all standbys are out.
//!
//! A *generation* counts the decisions of a fleet, and a *term* is one stay of a chain on a cluster. The *scope* is a checksum of the settings
//! that say which topics are synchronous. After a change of it the leader takes all standbys out, and they join again.

use super::InSync;
use crate::log::ClusterId;
use std::{collections::BTreeMap, sync::Arc};

/// The standbys of one term.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Membership {
    /// See [`InSync::scope`].
    scope: u32,
    /// A standby without an entry is out.
    members: BTreeMap<ClusterId, Member>,
    /// A topic without an entry is in sync with its standbys.
    topics: BTreeMap<Arc<str>, Excepted>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Excepted {
    /// As [`Member::Leaving`].
    Leaving(u64),
    Out,
    /// As [`Member::Joining`].
    Joining(Option<u64>),
}

/// What is learnt about a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TopicInput {
    /// Its copy follows the active cluster again.
    Await,
    /// All standbys have what was answered before this generation, in which `Await` was decided.
    CaughtUp(u64),
    /// Answers about it are not to wait.
    Behind {
        /// As in [`Input::Behind`].
        publishes_first: bool,
    },
}

/// Answers wait for a standby in each of these states.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Member {
    /// Answers have waited without a break since this generation; `None`: only a former process or leader knew it, so `Await` has to come again.
    Joining(Option<u64>),
    /// Since this Unix time in milliseconds.
    InSync(u64),
    /// The decision of this generation is without it, and is not stored yet.
    Leaving(u64),
}

/// What is learnt about a standby.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Input {
    /// It has caught up within `copy.synchronous.timeout` while no answer waited for it, so waiting for it will not stall clients.
    Await {
        /// The present scope.
        scope: u32,
    },
    /// It has all that was answered before a generation.
    CaughtUp {
        /// The generation in which its [`Input::Await`] was decided.
        generation: u64,
        /// The present in Unix time.
        now_ms: u64,
    },
    /// Answers are not to wait for it.
    Behind {
        /// A single instance publishes a decision before it is stored, and a fleet after.
        publishes_first: bool,
    },
}

/// What an input has changed. Each one is a decision that has to be stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Transition {
    /// Answers wait for the standby.
    Awaited,
    /// An automatic failover may choose it.
    Joined,
    /// It no longer may.
    Left,
    /// It has not come into sync.
    Withdrawn,
}

impl From<&InSync> for Membership {
    fn from(stored: &InSync) -> Self {
        let member = |since: &Option<u64>| since.map_or(Member::Joining(None), Member::InSync);
        Self {
            scope: stored.scope,
            topics: stored
                .except
                .iter()
                .map(|(topic, waits)| {
                    (topic.clone(), if *waits { Excepted::Joining(None) } else { Excepted::Out })
                })
                .collect(),
            members: stored.standbys.iter().map(|(id, since)| (*id, member(since))).collect(),
        }
    }
}

impl Membership {
    /// Takes an input. `next`: the generation that a decision would get. `None`: it is stale, or changes nothing.
    pub fn step(&mut self, standby: ClusterId, input: Input, next: u64) -> Option<Transition> {
        let (after, transition) = match (self.members.get(&standby).copied(), input) {
            (None | Some(Member::Joining(_)), Input::Await { scope })
                if self.members.is_empty() || scope == self.scope =>
            {
                self.scope = scope;
                (Some(Member::Joining(Some(next))), Transition::Awaited)
            }
            (Some(Member::Joining(since)), Input::CaughtUp { generation, now_ms })
                if since == Some(generation) =>
            {
                (Some(Member::InSync(now_ms)), Transition::Joined)
            }
            (Some(Member::Joining(_)), Input::Behind { publishes_first }) => {
                (publishes_first.then_some(Member::Leaving(next)), Transition::Withdrawn)
            }
            (Some(Member::InSync(_)), Input::Behind { publishes_first }) => {
                (publishes_first.then_some(Member::Leaving(next)), Transition::Left)
            }
            _ => return None,
        };
        self.members.remove(&standby);
        self.members.extend(after.map(|member| (standby, member)));
        if self.members.is_empty() {
            self.topics.clear();
        }
        Some(transition)
    }

    /// The same for a topic.
    pub fn step_topic(&mut self, topic: &Arc<str>, input: TopicInput, next: u64) -> Option<Transition> {
        let (after, transition) = match (self.topics.get(topic).copied(), input) {
            (Some(Excepted::Out | Excepted::Joining(_)), TopicInput::Await) => {
                (Some(Excepted::Joining(Some(next))), Transition::Awaited)
            }
            (Some(Excepted::Joining(since)), TopicInput::CaughtUp(generation))
                if since == Some(generation) =>
            {
                (None, Transition::Joined)
            }
            (before @ (None | Some(Excepted::Joining(_))), TopicInput::Behind { publishes_first }) => (
                Some(if publishes_first { Excepted::Leaving(next) } else { Excepted::Out }),
                before.map_or(Transition::Left, |_| Transition::Withdrawn),
            ),
            _ => return None,
        };
        self.topics.remove(topic);
        self.topics.extend(after.map(|state| (topic.clone(), state)));
        Some(transition)
    }

    /// The topics that are not in sync.
    pub fn unprotected(&self) -> impl Iterator<Item = &Arc<str>> {
        self.topics.keys()
    }

    /// The same, each with whether its answers wait now. For a leaving topic they do, although the next stored state says otherwise.
    pub fn exceptions(&self) -> BTreeMap<Arc<str>, bool> {
        self.topics.iter().map(|(topic, state)| (topic.clone(), *state != Excepted::Out)).collect()
    }

    /// The store has this generation. Returns whether answers wait for fewer standbys now.
    pub fn note_stored(&mut self, stored: u64) -> bool {
        let has_left =
            |member: &Member| matches!(member, Member::Leaving(generation) if *generation <= stored);
        let mut has_changed = self.members.extract_if(.., |_, member| has_left(member)).count() > 0;
        if has_changed && self.members.is_empty() {
            self.topics.clear();
        }
        for state in self
            .topics
            .values_mut()
            .filter(|state| matches!(state, Excepted::Leaving(generation) if *generation <= stored))
        {
            (*state, has_changed) = (Excepted::Out, true);
        }
        has_changed
    }

    /// What is stored.
    pub fn decision(&self) -> InSync {
        let standbys = self.members.iter().filter_map(|(id, member)| match member {
            Member::Joining(_) => Some((*id, None)),
            Member::InSync(since) => Some((*id, Some(*since))),
            Member::Leaving(_) => None,
        });
        let standbys = BTreeMap::from_iter(standbys);
        let except = self
            .topics
            .iter()
            .filter(|_| !standbys.is_empty())
            .map(|(topic, state)| (topic.clone(), matches!(state, Excepted::Joining(_))));
        InSync { scope: self.scope, except: except.collect(), standbys }
    }

    /// The scope for which they were awaited.
    pub fn scope(&self) -> u32 {
        self.scope
    }

    /// The standbys that answers wait for.
    pub fn awaited(&self) -> impl Iterator<Item = ClusterId> {
        self.members.keys().copied()
    }

    /// Since when a standby has been in sync for this scope.
    pub fn since(&self, standby: ClusterId, scope: Option<u32>) -> Option<u64> {
        match self.members.get(&standby) {
            Some(Member::InSync(since)) if scope == Some(self.scope) => Some(*since),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    const STANDBY: ClusterId = ClusterId(1);
    const DECISIONS: u64 = 7;

    /// One process with its store, its sessions and its copier.
    #[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
    struct World {
        set: Membership,
        generation: u64,
        /// The stored decision, and those on their way, with their generations.
        store: Vec<(u64, Membership)>,
        /// The generation of the last `Await`, and the answer of the copier, which may arrive at any later time.
        asked: Option<u64>,
        vote: Option<u64>,
        lacks_an_answer: bool,
    }

    impl World {
        fn take(&mut self, input: Input) {
            let Some(transition) = self.set.step(STANDBY, input, self.generation + 1) else { return };
            self.generation += 1;
            self.store.push((self.generation, Membership::from(&self.set.decision())));
            self.asked = if transition == Transition::Awaited { Some(self.generation) } else { self.asked };
        }

        fn successors(&self, publishes_first: bool, input_says: bool) -> Vec<Self> {
            let (stored, decision) = self.store[0].clone();
            let is_awaited = if publishes_first { &self.set } else { &decision }.awaited().next().is_some();
            let events: [&dyn Fn(&mut Self); 7] = [
                &|world| world.take(Input::Await { scope: 1 }),
                &|world| world.take(Input::Behind { publishes_first: input_says }),
                &|world| world.take(Input::CaughtUp { generation: world.vote.unwrap_or(0), now_ms: 0 }),
                &|world| world.lacks_an_answer |= !is_awaited,
                &|world| {
                    if let Some(generation) = world.asked.take_if(|asked| *asked <= stored) {
                        (world.vote, world.lacks_an_answer) = (Some(generation), false);
                    }
                },
                &|world| {
                    world.store.drain(..usize::from(self.store.len() > 1));
                    world.set.note_stored(world.store[0].0);
                },
                // A crash, or a new leader.
                &|world| (world.set, world.store) = (decision.clone(), self.store[..1].to_vec()),
            ];
            let mut all = vec![self.clone(); events.len()];
            all.iter_mut().zip(events).for_each(|(world, event)| event(world));
            all
        }
    }

    /// For each reachable state with the standby in sync: whether it lacks an answer.
    fn explore(publishes_first: bool, input_says: bool) -> BTreeSet<bool> {
        let (mut seen, mut open) =
            (BTreeSet::new(), vec![World { store: vec![Default::default()], ..World::default() }]);
        while let Some(world) = open.pop() {
            if world.generation <= DECISIONS && seen.insert(world.clone()) {
                open.extend(world.successors(publishes_first, input_says));
            }
        }
        let may_take_over = |world: &&World| {
            [&world.set, &world.store[0].1].iter().any(|set| set.since(STANDBY, Some(1)).is_some())
        };
        seen.iter().filter(may_take_over).map(|world| world.lacks_an_answer).collect()
    }

    #[test]
    fn in_no_order_of_events_does_a_standby_in_sync_lack_an_answer() {
        assert_eq!([explore(true, true), explore(false, false)], [[false].into(), [false].into()]);
    }

    #[test]
    fn the_search_finds_a_standby_that_leaves_before_that_is_stored() {
        assert!(explore(true, false).contains(&true));
    }

    #[test]
    fn a_standby_in_sync_for_one_scope_says_nothing_about_another() {
        let mut set = Membership::from(&InSync {
            scope: 1,
            except: BTreeMap::new(),
            standbys: [(STANDBY, Some(5))].into(),
        });

        assert_eq!(set.step(ClusterId(2), Input::Await { scope: 2 }, 1), None);

        assert_eq!([1, 2].map(|scope| set.since(STANDBY, Some(scope))), [Some(5), None]);
    }
}
