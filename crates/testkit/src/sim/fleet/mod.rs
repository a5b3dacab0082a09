//! A simulator of a fleet: three instances with Pointsman's own protocol, permit and failover machine, on a model of etcd.
//!
//! Instances crash, are suspended and cut off; their clocks differ and drift; messages are late; etcd and clusters fail; operators switch.
//! The checker sees only what clients see: acknowledgements. `SIM_SEEDS=n` runs more seeds.

mod etcd;
mod instance;

use crate::rng::Rng;
use etcd::Etcd;
use instance::{Instance, Served};
use pointsman_core::{Now, config::OnStateLoss};
use std::time::Duration;

const STEP: Duration = Duration::from_millis(25);
/// Faults begin until then. At the end all instances must serve one term.
const CALM: Now = Duration::from_secs(20);
const END: Now = Duration::from_secs(36);
/// With `on_state_loss: serve` an instance may serve an old term for so long after it could not reach etcd: one failed round, and one that
/// succeeds.
const CATCH_UP: Duration = Duration::from_secs(3);
const CLUSTERS: [&str; 2] = ["a", "b"];

/// A rule that the simulation can do without, to show that it is needed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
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
}

impl Guard {
    /// All of them.
    pub const ALL: [Self; 11] = [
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
    ];
}

/// Everything outside of the instances.
struct World {
    now: Now,
    rng: Rng,
    etcd: Etcd,
    off: Option<Guard>,
    on_state_loss: OnStateLoss,
    /// No cluster ever fails, but the first instance reaches none.
    has_blind_instance: bool,
    /// Until when each cluster has no quorum.
    lost_until: [Now; 2],
}

impl World {
    fn has(&self, guard: Guard) -> bool {
        self.off != Some(guard)
    }

    /// When a message that is sent now arrives. Some take up to `longest` milliseconds.
    fn arrival(&mut self, longest: usize) -> Now {
        let longest = if self.now < CALM && self.rng.chance(8) { longest } else { 0 };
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
    let mut rng = Rng::new(seed);
    let on_state_loss = if rng.chance(50) { OnStateLoss::Serve } else { OnStateLoss::Fence };
    let (has_blind_instance, now, etcd) = (rng.chance(20), Now::ZERO, Etcd::default());
    let mut world = World { now, rng, etcd, off, on_state_loss, has_blind_instance, lost_until: [now; 2] };
    let mut instances = [0, 1, 2].map(|number| Instance::start(number, &mut world));
    let mut terms: Vec<Served> = Vec::new();
    while world.now < END {
        world.now += STEP;
        if world.now < CALM {
            world.disturb(&mut instances);
        }
        world.etcd.advance(world.now, world.has(Guard::CompareAndSwap));
        for (number, instance) in instances.iter_mut().enumerate() {
            // Connections come first: after a suspension they may run before the control plane does.
            let checked = check(instance, &world, &mut terms).and_then(|()| instance.step(&mut world));
            checked.map_err(|broken| format!("seed {seed}, {:?}, instance {number}: {broken}", world.now))?;
        }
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
        return if world.now >= END { Err("clients are not served at the end".into()) } else { Ok(()) };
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
    fn no_acknowledgement_of_an_older_generation_follows_a_newer_one() {
        let seeds = std::env::var("SIM_SEEDS").ok().and_then(|seeds| seeds.parse().ok()).unwrap_or(200);
        let terms: usize = (0..seeds).map(|seed| run(seed, None).unwrap_or_else(|e| panic!("{e}"))).sum();
        println!("{seeds} seeds, {terms} terms");
        assert!(terms as u64 > 3 * seeds, "only {terms} terms");
    }

    #[test]
    fn each_guard_is_missed_when_it_is_off() {
        for guard in Guard::ALL {
            let found = (0..2_000).find_map(|seed| run(seed, Some(guard)).err());
            println!("{guard:?}: {}", found.unwrap_or_else(|| panic!("{guard:?} was not missed")));
        }
    }
}
