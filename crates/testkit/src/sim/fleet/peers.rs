//! The channel between instances: late and lost messages, and what an instance does with those that arrive.

use super::{Guard, World};
use pointsman_core::{
    Now,
    fleet::{
        Failsafe, Peer, PeerId,
        channel::{Ask, Message, Versions},
    },
};
use std::{collections::BTreeMap, time::Duration};

/// The `failsafe_timeout` of all instances.
pub(super) const TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct Network {
    /// Until when a process reaches only those that are apart too.
    pub(super) apart_until: BTreeMap<PeerId, Now>,
    /// Arrival, sender, receiver and message.
    in_flight: Vec<(Now, PeerId, PeerId, Message)>,
}

/// A process as it knows itself.
pub(super) fn process(name: usize, seat: usize, id: usize, world: &World) -> Peer {
    Peer {
        name: name.to_string().into(),
        id: PeerId(id as u64),
        seat: Some(if world.has(Guard::Seat) { seat } else { name }.to_string().into()),
        failsafe_timeout: Some(if world.has(Guard::Timeout) { TIMEOUT } else { 10 * TIMEOUT }),
        ..Peer::default()
    }
}

/// Takes in what has arrived, and asks if that is due.
pub(super) fn exchange(own: PeerId, failsafe: &mut Failsafe, clock: Now, world: &mut World) {
    let now = world.now;
    let arrived = world.network.in_flight.extract_if(.., |(at, _, to, _)| *to == own && *at <= now);
    for (_, from, _, message) in arrived.collect::<Vec<_>>() {
        match message {
            Message::Ask(ask) if vouch(failsafe, from, ask, world) => {
                send(own, from, Message::Vouch(ask), world);
            }
            Message::Vouch(ask) if !world.has(Guard::AskAll) => {
                let others: Vec<PeerId> = failsafe.others().map(|member| member.id).collect();
                others.into_iter().for_each(|id| failsafe.on_vouch(id, ask));
            }
            Message::Vouch(ask) if world.has(Guard::CountFromAsking) => failsafe.on_vouch(from, ask),
            Message::Vouch(ask) => failsafe.on_vouch(from, Ask { sent: clock, ..ask }),
            Message::Goodbye(needed) if world.has(Guard::Goodbye) => failsafe.on_goodbye(from, needed),
            Message::Goodbye(_) => failsafe.on_goodbye(from, Versions::default()),
            _ => {}
        }
    }
    if let Some(ask) = failsafe.ask() {
        failsafe.others().for_each(|member| send(own, member.id, Message::Ask(ask), world));
    }
    if !world.has(if failsafe.roster().has(own) { Guard::LostRoster } else { Guard::NewcomersWait }) {
        failsafe.forget();
    }
}

fn vouch(failsafe: &mut Failsafe, from: PeerId, mut ask: Ask, world: &World) -> bool {
    let (needed, versions) = (failsafe.needed(), &mut ask.versions);
    match world.off {
        Some(Guard::Promise) => return failsafe.clone().vouch(from, ask),
        Some(Guard::RefusePassed) => versions.generation = versions.generation.max(needed.generation),
        Some(Guard::RefuseOldRoster) => versions.roster = needed.roster,
        Some(Guard::RosterInFlight) if versions.roster == failsafe.roster().version => {
            versions.roster = needed.roster;
        }
        _ => {}
    }
    failsafe.vouch(from, ask)
}

pub(super) fn send(from: PeerId, to: PeerId, message: Message, world: &mut World) {
    let is_apart = |id| world.network.apart_until.get(&id).is_some_and(|until| world.now < *until);
    if is_apart(from) == is_apart(to) {
        let arrives = world.arrival(6_000);
        world.network.in_flight.push((arrives, from, to, message));
    }
}
