//! A simulator of a fleet: instances with Pointsman's own protocol, permit and failover machine, on a model of etcd.
//!
//! Instances crash, are suspended and cut off; their clocks differ and drift; messages are late; etcd and clusters fail; operators switch.
//! With peers, instances also stop, come anew and lose each other, and etcd is emptied.
//! The checker sees only what clients see: acknowledgements. `SIM_SEEDS=n` runs more seeds.

mod etcd;
mod faults;
mod instance;
mod peers;

use crate::rng::Rng;
use etcd::Etcd;
use instance::{Instance, Served};
use pointsman_core::{Now, config::OnStateLoss};
use std::time::Duration;

const STEP: Duration = Duration::from_millis(25);
/// Faults begin until then. At the end all instances must serve one term.
const CALM: Now = Duration::from_secs(20);
const END: Now = Duration::from_secs(36);
/// Newcomers may have to wait for vanished members first.
const END_WITH_PEERS: Now = Duration::from_secs(55);
/// With `on_state_loss: serve` an instance may serve an old term for so long after it could not reach etcd: one failed round, and one that
/// succeeds.
const CATCH_UP: Duration = Duration::from_secs(3);
const CLUSTERS: [&str; 2] = ["a", "b"];

/// A rule that the simulation can do without, to show that it is needed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Guard {
    /// Connections check the permit.
    Permit,
    /// The permit counts from before the renewal was sent.
    CountFromSending,
    /// It is shorter than the lease.
    Margin,
    /// Its clock goes on during a suspension.
    BootTime,
    /// The leader waits for all instances at a fence.
    WaitForAll,
    /// An instance confirms only when its connections have left the old snapshot.
    LeaveFirst,
    /// A write succeeds only for the leader, and on the state that it has read.
    CompareAndSwap,
    /// The leader publishes only what is stored.
    StoreFirst,
    /// An instance serves only while it is registered.
    Register,
    /// Failures from before a pause do not count as a loss of etcd.
    NoticePause,
    /// Most instances must see a quorum lost.
    Majority,
    /// All members must vouch.
    AskAll,
    /// Their permit counts from before the ask was sent.
    CountFromAsking,
    /// A member that has vouched does not go on without the other for a lease.
    Promise,
    /// It does not vouch for a generation that it has taken for passed.
    RefusePassed,
    /// Nor for an older roster.
    RefuseOldRoster,
    /// A roster counts for that while its write is in flight.
    RosterInFlight,
    /// A goodbye has the conditions of a vouch.
    Goodbye,
    /// A newcomer does not lead without the members.
    NewcomersWait,
    /// They stop serving before its wait ends.
    Timeout,
    /// The same name does not prove that a member has ended.
    Seat,
    /// A roster replaces only the one that its writer has read.
    RosterBasis,
    /// A member without a permit waits for the others if etcd has lost the roster.
    LostRoster,
}

impl Guard {
    /// All of them.
    pub const ALL: [Self; 23] = [
        Self::Permit,
        Self::CountFromSending,
        Self::Margin,
        Self::BootTime,
        Self::WaitForAll,
        Self::LeaveFirst,
        Self::CompareAndSwap,
        Self::StoreFirst,
        Self::Register,
        Self::NoticePause,
        Self::Majority,
        Self::AskAll,
        Self::CountFromAsking,
        Self::Promise,
        Self::RefusePassed,
        Self::RefuseOldRoster,
        Self::RosterInFlight,
        Self::Goodbye,
        Self::NewcomersWait,
        Self::Timeout,
        Self::Seat,
        Self::RosterBasis,
        Self::LostRoster,
    ];
}

/// What a seed plays. All but the first have peers, and a function in [`faults`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Scene {
    WithoutPeers,
    Chaos(u64),
    Outage,
    Emptied,
}

impl Scene {
    fn of(seed: u64, off: Option<Guard>) -> Self {
        match (off, seed % 20) {
            (Some(guard), _) if guard < Guard::AskAll => Self::WithoutPeers,
            (None, 0..10) => Self::WithoutPeers,
            (None, 10) => Self::Outage,
            (None, 11) | (Some(Guard::LostRoster), _) => Self::Emptied,
            (Some(guard), _) => Self::Chaos(faults::against(guard)),
            (None, 12..15) => {
                Self::Chaos(faults::against(Guard::ALL[Rng::new(!seed).below(Guard::ALL.len())]))
            }
            _ => Self::Chaos(Rng::new(!seed).bits()),
        }
    }
}

/// Everything outside of the instances.
struct World {
    now: Now,
    rng: Rng,
    etcd: Etcd,
    scene: Scene,
    network: peers::Network,
    off: Option<Guard>,
    on_state_loss: OnStateLoss,
    /// No cluster ever fails, but the first instance reaches none.
    has_blind_instance: bool,
    /// Until when each cluster has no quorum.
    lost_until: [Now; 2],
}

impl World {
    fn new(seed: u64, off: Option<Guard>) -> Self {
        let (mut rng, scene) = (Rng::new(seed), Scene::of(seed, off));
        let is_plain = scene == Scene::WithoutPeers;
        let on_state_loss = if is_plain && rng.chance(50) { OnStateLoss::Serve } else { OnStateLoss::Fence };
        let (has_blind_instance, now) = (is_plain && rng.chance(20), Now::ZERO);
        // With them an instance is waited out while it is still in the roster.
        let has_long_leases = !is_plain && (rng.chance(30) || off == Some(Guard::RefusePassed));
        let (etcd, network) = (Etcd::new(has_long_leases), peers::Network::default());
        Self { now, rng, etcd, scene, network, off, on_state_loss, has_blind_instance, lost_until: [now; 2] }
    }

    fn has_ended(&self) -> bool {
        self.now >= if matches!(self.scene, Scene::Chaos(_)) { END_WITH_PEERS } else { END }
    }

    fn has(&self, guard: Guard) -> bool {
        self.off != Some(guard)
    }

    /// When a message that is sent now arrives. Some take up to `longest` milliseconds.
    fn arrival(&mut self, longest: usize) -> Now {
        let is_rough = matches!(self.scene, Scene::WithoutPeers | Scene::Chaos(_));
        let longest = if self.now < CALM && is_rough && self.rng.chance(8) { longest } else { 0 };
        self.now + self.rng.ms(0, longest)
    }

    fn disturb(&mut self, instances: &mut [Instance]) {
        let (number, until) = (self.rng.below(instances.len()), self.now + self.rng.ms(100, 6_000));
        match self.rng.below(500) {
            0..3 => instances[number].suspended_until = until,
            3..6 => instances[number].cut_off_until = until,
            6 => instances[number] = Instance::start(number, self),
            7 => self.etcd.down_until = until,
            8 if !self.has_blind_instance => self.lost_until[self.rng.below(2)] = until,
            9..120 => instances[number].switch(self),
            _ => {}
        }
    }
}

/// Runs one seed, perhaps without a guard. Returns the number of terms that clients saw; an error says which promise was broken.
pub fn run(seed: u64, off: Option<Guard>) -> Result<usize, String> {
    let mut world = World::new(seed, off);
    let count = if matches!(world.scene, Scene::Chaos(_)) { 2 + world.rng.below(2) } else { 3 };
    let mut instances: Vec<Instance> = (0..count).map(|number| Instance::start(number, &mut world)).collect();
    let mut terms: Vec<Served> = Vec::new();
    while !world.has_ended() {
        world.now += STEP;
        match world.scene {
            // A rule for peers must be missed for safety, and not only for progress.
            Scene::Chaos(_) if off.is_some() && world.now >= faults::HEALED => return Ok(terms.len()),
            _ if world.now >= CALM => {}
            Scene::WithoutPeers => world.disturb(&mut instances),
            Scene::Chaos(kinds) => faults::chaos(kinds, &mut world, &mut instances),
            Scene::Outage => faults::outage(&mut world, &mut instances),
            Scene::Emptied => faults::emptied(&mut world, &mut instances),
        }
        world.etcd.change_rosters(world.now, world.has(Guard::RosterBasis));
        world.etcd.advance(world.now, world.has(Guard::CompareAndSwap));
        for (number, instance) in instances.iter_mut().enumerate() {
            // Connections come first: after a suspension they may run before the control plane does.
            let checked = check(instance, &world, &mut terms).and_then(|()| instance.step(&mut world));
            checked.map_err(|broken| format!("seed {seed}, {:?}, instance {number}: {broken}", world.now))?;
        }
    }
    if !instances.iter().any(Instance::leads) {
        return Err(format!("seed {seed}: nobody decides at the end"));
    }
    Ok(terms.len())
}

fn check(instance: &mut Instance, world: &World, terms: &mut Vec<Served>) -> Result<(), String> {
    let serves_without = world.on_state_loss == OnStateLoss::Serve;
    let Some(served) = instance.acknowledge(world) else {
        if serves_without && instance.alone_for > CATCH_UP + Duration::from_secs(2) && instance.has_cluster()
        {
            return Err("clients are not served without etcd".into());
        }
        if world.scene == Scene::Outage && world.now >= faults::STARTED {
            return Err("clients wait although all peers answer".into());
        }
        return if world.has_ended() { Err("clients are not served at the end".into()) } else { Ok(()) };
    };
    let may_be_old = serves_without && instance.failed_at.is_some_and(|at| world.now < at + CATCH_UP);
    let follows = |last: &Served| {
        served.since > last.since
            && served.epoch_base > last.epoch_base
            && (served.term > last.term || served.cluster == last.cluster)
    };
    match terms.last() {
        Some(last) if served == *last || (may_be_old && served.since < last.since) => {}
        Some(last) if !follows(last) => {
            return Err(format!("an acknowledgement of {served:?} after one of {last:?}"));
        }
        _ => terms.push(served),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{Guard, run};

    #[test]
    #[ignore = "needs minutes"]
    fn no_acknowledgement_of_an_older_generation_follows_a_newer_one() {
        let seeds = std::env::var("SIM_SEEDS").ok().and_then(|seeds| seeds.parse().ok()).unwrap_or(200);
        let terms: usize = (0..seeds).map(|seed| run(seed, None).unwrap_or_else(|e| panic!("{e}"))).sum();
        println!("{seeds} seeds, {terms} terms");
        assert!(terms as u64 > 3 * seeds, "only {terms} terms");
    }

    #[test]
    #[ignore = "needs minutes"]
    fn each_guard_is_missed_when_it_is_off() {
        let is_needless = |guard: &Guard| {
            let found = (0..2_000).find_map(|seed| run(seed, Some(*guard)).err());
            found.inspect(|broken| println!("{guard:?}: {broken}")).is_none()
        };
        assert_eq!(Guard::ALL.into_iter().filter(is_needless).collect::<Vec<_>>(), []);
    }
}
