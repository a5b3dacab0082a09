//! What happens to a fleet with peers.

use super::{CALM, Guard, STEP, World, instance::Instance};
use Fault::*;
use pointsman_core::Now;
use std::time::Duration;

/// The fleet serves by then.
pub(super) const STARTED: Now = Duration::from_secs(4);
/// No fault lasts longer.
pub(super) const HEALED: Now = Duration::from_secs(26);
/// Further instances start only below this number.
const CROWD: usize = 4;

#[derive(Clone, Copy)]
enum Fault {
    Pause,
    CutOff,
    EtcdDown,
    LostPeers,
    Partition,
    Crash,
    Stop,
    Newcomer,
    ReplaceAll,
    LostCluster,
}

/// Each entry happens once in 300 steps.
const FAULTS: [Fault; 15] = [
    Pause,
    Pause,
    CutOff,
    CutOff,
    CutOff,
    EtcdDown,
    EtcdDown,
    LostPeers,
    Partition,
    Crash,
    Stop,
    Stop,
    Newcomer,
    ReplaceAll,
    LostCluster,
];

/// The kinds of faults that a guard is for, a bit for each.
pub(super) fn against(guard: Guard) -> u64 {
    let faults: &[Fault] = match guard {
        Guard::AskAll => &[Partition],
        Guard::CountFromAsking => &[Pause, EtcdDown],
        Guard::Promise | Guard::RefusePassed => &[CutOff, EtcdDown],
        Guard::RefuseOldRoster | Guard::RosterInFlight => &[Newcomer],
        Guard::Goodbye => &[CutOff, Stop],
        Guard::NewcomersWait | Guard::Timeout | Guard::Seat => &[ReplaceAll],
        Guard::RosterBasis => &[CutOff],
        _ => &FAULTS,
    };
    faults.iter().fold(0, |kinds, fault| kinds | 1 << *fault as u8)
}

/// Faults and switches at random. Each seed has only some kinds of faults, so that they meet more often.
pub(super) fn chaos(kinds: u64, world: &mut World, instances: &mut Vec<Instance>) {
    let (number, until) = (world.rng.below(instances.len()), world.now + world.rng.ms(100, 6_000));
    let fault = FAULTS.get(world.rng.below(300)).copied();
    match fault.filter(|fault| world.now >= STARTED && kinds & (1 << *fault as u8) != 0) {
        Some(Pause) => instances[number].suspended_until = until,
        Some(CutOff) => instances[number].cut_off_until = HEALED.min(until + world.rng.ms(0, 3_000)),
        Some(EtcdDown) => world.etcd.down_until = until,
        Some(LostPeers) => _ = world.network.apart_until.insert(instances[number].id(), until),
        Some(Partition) => instances[..=number].iter_mut().for_each(|of| separate(of, until, world)),
        Some(Crash) => instances[number] = Instance::start_at(instances[number].place, world),
        Some(Stop) if instances.len() > 1 => instances.remove(number).stop(instances, world),
        Some(Newcomer) if instances.len() < CROWD => add_newcomer(until, world, instances),
        Some(ReplaceAll) if instances.len() < CROWD => replace_all(world, instances),
        Some(LostCluster) => world.lost_until[world.rng.below(2)] = until,
        _ if world.rng.chance(35) => instances[number].switch(world),
        _ => {}
    }
    if world.now + STEP >= CALM {
        // Of two processes with one name, one exits.
        instances.sort_by_key(|instance| instance.place);
        instances.dedup_by_key(|instance| instance.place.0);
    }
}

/// The others may lose etcd before they see it, while they admit it, or just after that.
fn add_newcomer(until: Now, world: &mut World, instances: &mut Vec<Instance>) {
    if world.rng.chance(60) {
        for instance in &mut *instances {
            instance.next_cut = Some((world.now + STEP * [0, 1, 2][world.rng.below(3)], until));
        }
    }
    instances.insert(0, Instance::start(world.rng.below(usize::MAX), world));
}

/// All instances crash or only seem to, and as many start elsewhere, perhaps with the same names.
fn replace_all(world: &mut World, instances: &mut Vec<Instance>) {
    let (count, keeps_names) = (instances.len(), world.rng.chance(50));
    for number in 0..count {
        separate(&mut instances[number], HEALED, world);
        let seat = world.rng.below(usize::MAX);
        instances.push(Instance::start_at(
            (if keeps_names { instances[number].place.0 } else { seat }, seat),
            world,
        ));
    }
    if world.rng.chance(30) {
        instances.drain(..count);
    }
}

fn separate(instance: &mut Instance, until: Now, world: &mut World) {
    instance.cut_off_until = until;
    world.network.apart_until.insert(instance.id(), until);
}

/// etcd fails once, and the instances reach it again one after the other. Some stop meanwhile.
pub(super) fn outage(world: &mut World, instances: &mut Vec<Instance>) {
    if world.now >= STARTED && world.etcd.down_until.is_zero() && world.rng.chance(2) {
        world.etcd.down_until = world.now + world.rng.ms(2_000, 5_000);
        instances.iter_mut().for_each(|of| of.cut_off_until = world.etcd.down_until + world.rng.ms(0, 3_000));
    } else if world.now < world.etcd.down_until && instances.len() > 1 && world.rng.below(200) == 0 {
        instances.remove(world.rng.below(instances.len())).stop(instances, world);
    }
}

/// The others switch without one instance. Then etcd returns empty, and that one reaches it first.
pub(super) fn emptied(world: &mut World, instances: &mut [Instance]) {
    let back = Duration::from_secs(17);
    match world.now.as_millis() {
        5_000 => separate(&mut instances[0], back, world),
        ..12_000 if world.rng.chance(10) => instances[world.rng.below(instances.len())].switch(world),
        14_000 => {
            world.etcd.clear();
            instances[1..].iter_mut().for_each(|of| of.cut_off_until = back + world.rng.ms(0, 3_000));
        }
        _ => {}
    }
}
