//! What a seed draws next: the events of the day, and the faults that strike during them.

use crate::setup::Setup;
use pointsman_testkit::rng::Rng;
use std::time::Duration;

/// The longest [`Fault::Stall`]. It is too short to look like an outage.
pub(crate) const STALL_MS: usize = 700;
/// The numbers of events that a short day draws from. A lost cluster returns even after the last one.
const SHORT_DAYS: [usize; 16] = [1, 1, 1, 1, 1, 1, 1, 1, 1, 2, 2, 2, 2, 2, 3, 4];

#[derive(Clone, Copy, Debug)]
pub(crate) struct Step {
    pub(crate) event: Event,
    /// It strikes this long after the event has begun.
    pub(crate) fault: Option<(Duration, Fault)>,
    /// The time until the next step.
    pub(crate) pause: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    /// Nothing but the fault.
    Quiet,
    Switch {
        chain: usize,
    },
    /// The active cluster is killed, or stops answering.
    Lose {
        chain: usize,
        hangs: bool,
    },
    Return,
    /// The topic `orders` moves to the other chain.
    Migrate,
    /// A group of `orders` is reset to the beginning.
    Reset,
    Create,
    /// The newest topic gets another partition.
    Grow,
    /// All instances restart with `replication: asynchronous`.
    Replicate,
    /// An episode of a fleet with peers.
    Partition {
        chain: usize,
    },
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Fault {
    /// SIGTERM, and a start after this time.
    Restart {
        instance: usize,
        down: Duration,
    },
    /// SIGKILL, and a start after this time.
    Crash {
        instance: usize,
        down: Duration,
    },
    /// This share of all connections breaks.
    Cut {
        percent: usize,
    },
    /// A process of any kind stops for a moment.
    Stall(Duration),
    /// An instance of a fleet stops, often for longer than its lease.
    Pause {
        instance: usize,
        time: Duration,
    },
    LoseEtcd(Duration),
    /// One of three brokers is down for this time.
    KillBroker(Duration),
}

pub(crate) fn draw(setup: &Setup, rng: &mut Rng) -> Vec<Step> {
    if setup.is_lean() {
        return Vec::new();
    }
    let mut steps = draw_steps(setup, rng);
    if setup.has_standbys() && !setup.rebalance_delay.is_zero() {
        // Only a stable group gets a placeholder. The fault strikes while that joins, or while members follow it.
        let delay = setup.rebalance_delay;
        let fault = rng.chance(60).then(|| (delay / 2 + rng.ms(0, 2_000), draw_fault(setup, rng)));
        let switch = Step { event: Event::Switch { chain: 0 }, fault, pause: rng.ms(0, 2_000) };
        steps.splice(..0, [Step { event: Event::Quiet, fault: None, pause: 3 * delay }, switch]);
    }
    if setup.peers.is_some() {
        for at in [steps.len(), 0] {
            let event = Event::Partition { chain: rng.below(setup.chains.len()) };
            steps.insert(at, Step { event, fault: None, pause: rng.ms(0, 1_000) });
        }
    }
    if setup.turns_replication_on {
        for event in [Event::Switch { chain: 0 }, Event::Replicate] {
            steps.push(Step { event, fault: None, pause: rng.ms(0, 2_000) });
        }
        // A scattered log migrates only after another switch.
        steps.extend(
            draw_steps(setup, rng)
                .into_iter()
                .chain(draw_steps(setup, rng))
                .filter(|step| step.event != Event::Migrate),
        );
    }
    steps
}

fn draw_steps(setup: &Setup, rng: &mut Rng) -> Vec<Step> {
    let (mut steps, mut is_lost) = (Vec::new(), false);
    let count = if setup.is_long { 3 + rng.below(6) } else { SHORT_DAYS[rng.below(SHORT_DAYS.len())] };
    // A shared cluster matters where migrations and switches follow each other.
    let count = count + 2 * usize::from(setup.shares_clusters());
    while steps.len() < count || is_lost {
        let event = match is_lost {
            true if rng.chance(if setup.is_long { 35 } else { 15 }) => Event::Quiet,
            true => Event::Return,
            false => draw_event(setup, rng),
        };
        is_lost = matches!(event, Event::Lose { .. }) || is_lost && event != Event::Return;
        // Most steps of a switch follow each other within a few latencies.
        let delay = if rng.chance(70) {
            setup.latency * u32::try_from(rng.below(40)).unwrap_or(0)
        } else {
            setup.scaled(rng.ms(0, 3_000))
        };
        let fault = (event == Event::Quiet || rng.chance(35)).then(|| (delay, draw_fault(setup, rng)));
        let pause = if rng.chance(25) { rng.ms(0, 300) } else { setup.scaled(rng.ms(1_000, 7_000)) };
        steps.push(Step { event, fault, pause });
    }
    // The end of the day has waits of its own.
    if let Some(last) = steps.last_mut() {
        last.pause = setup.scaled(last.pause);
    }
    steps
}

fn draw_event(setup: &Setup, rng: &mut Rng) -> Event {
    let chain = rng.below(setup.chains.len());
    loop {
        return match rng.below(15) {
            0..4 if setup.has_standbys() => Event::Switch { chain },
            4..7 => Event::Lose { chain, hangs: rng.chance(30) },
            7..10 if setup.can_migrate() => Event::Migrate,
            10..13 if setup.shares_clusters() && rng.chance(70) => Event::Migrate,
            10 => Event::Create,
            11 => Event::Grow,
            12 | 13 => Event::Quiet,
            14 if !setup.strands_records() => Event::Reset,
            _ => continue,
        };
    }
}

fn draw_fault(setup: &Setup, rng: &mut Rng) -> Fault {
    let (instance, time) = (rng.below(setup.instances), rng.ms(0, 5_000));
    let down = if rng.chance(60) { Duration::ZERO } else { setup.scaled(time) };
    loop {
        return match rng.below(12) {
            0 | 1 => Fault::Restart { instance, down },
            2..5 => Fault::Crash { instance, down },
            5 | 6 => Fault::Cut { percent: 10 + rng.below(91) },
            7 => Fault::Stall(rng.ms(50, STALL_MS)),
            8 | 9 if setup.is_fleet() => Fault::Pause { instance, time },
            10 if setup.is_fleet() => Fault::LoseEtcd(time),
            11 if setup.brokers > 1 => Fault::KillBroker(time),
            _ => continue,
        };
    }
}
