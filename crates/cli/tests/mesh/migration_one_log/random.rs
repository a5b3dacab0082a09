//! Random sequences of migrations, switches and faults under a producer and a slow group. `MIGRATION_SEEDS=50` plays more of them.

use super::{
    chains::{CHAINS, Chains},
    readers::{Member, Reader},
};
use crate::support::ground::PARTITIONS;
use std::{ops::RangeInclusive, time::Duration};

const STEPS: usize = 12;
/// After a crash a group may have to wait for the session of its stale member. Brokers allow none that is shorter.
const SHORT_SESSION: Duration = Duration::from_secs(6);

#[derive(Clone, Copy, Debug)]
enum Step {
    Migrate,
    /// Of the chain with this index.
    Switch(usize),
    FailOver(usize),
    /// Of all clusters that are down.
    Return,
    Crash,
}

const PLANNED: [Step; 3] = [Step::Migrate, Step::Switch(0), Step::Switch(1)];
/// In this order the default seeds let each chain fail over as the current one and as the former one.
const ALL: [Step; 8] = [
    Step::FailOver(0),
    Step::Crash,
    Step::FailOver(1),
    Step::Return,
    Step::Migrate,
    Step::Migrate,
    Step::Switch(0),
    Step::Switch(1),
];

/// A linear congruential generator with Knuth's constants.
struct Dice(u64);

impl Dice {
    fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(self.0 >> 33).expect("31 bits") % limit
    }
}

fn seeds() -> RangeInclusive<u64> {
    1..=std::env::var("MIGRATION_SEEDS").map_or(2, |count| count.parse().expect("a number of seeds"))
}

/// Plays one sequence, brings all clusters back, and lets the member read every record.
async fn play(chains: &mut Chains, slow: &mut Member, steps: &[Step], seed: u64) {
    let (mut dice, mut current) = (Dice(seed), 0);
    let first = chains.write("first").await;
    slow.read(&chains.ground, &first).await;
    for number in 0..STEPS {
        let step = steps[dice.below(steps.len())];
        eprintln!("seed {seed}, step {number}: {step:?}, with the topic on {}", CHAINS[current][0]);
        take(chains, step, &mut current).await;
        // Some spans stay empty, and others get more records than the member takes.
        for _ in 0..dice.below(4) {
            chains.write(&format!("step-{number}")).await;
        }
        slow.take_fetched().await;
    }
    bring_back(chains, CHAINS.as_flattened()).await;
    chains.write("last").await;
    slow.read(&chains.ground, &chains.acked).await;
}

/// First brings back the clusters that the step needs.
async fn take(chains: &mut Chains, step: Step, current: &mut usize) {
    match step {
        Step::Migrate => {
            bring_back(chains, CHAINS.as_flattened()).await;
            *current = 1 - *current;
            chains.migrate(CHAINS[*current][0]);
        }
        Step::Switch(chain) => {
            let [_, standby] = active_and_standby(chains, chain).await;
            chains.switch(standby);
        }
        Step::FailOver(chain) => {
            let [active, _] = active_and_standby(chains, chain).await;
            chains.kill(active);
        }
        Step::Return => bring_back(chains, CHAINS.as_flattened()).await,
        Step::Crash => chains.crash(),
    }
}

/// Both run when this returns.
async fn active_and_standby(chains: &mut Chains, chain: usize) -> [&'static str; 2] {
    bring_back(chains, &CHAINS[chain]).await;
    let [first, second] = CHAINS[chain];
    if chains.until_settled()[chain] == first { [first, second] } else { [second, first] }
}

async fn bring_back(chains: &mut Chains, names: &[&str]) {
    for name in names {
        if chains.down.contains(*name) {
            chains.bring_back(name).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn planned_switches_and_migrations_in_any_order_repeat_and_skip_nothing() {
    for seed in seeds() {
        let mut chains = Chains::start().await;
        chains.commit("slow", &[0; PARTITIONS]);
        let mut slow = Member::join(chains.client("slow"), "slow");

        play(&mut chains, &mut slow, &PLANNED, seed).await;

        slow.got.assert_entries(&chains.acked);
        chains.assert_exact();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failovers_and_crashes_between_them_skip_nothing_and_give_no_offset_two_records() {
    for seed in seeds() {
        let mut chains = Chains::start().await;
        chains.commit("slow", &[0; PARTITIONS]);
        let mut slow = Member::join_with_session(chains.client("slow"), "slow", SHORT_SESSION);

        play(&mut chains, &mut slow, &ALL, seed).await;

        let mut reader = Reader::new(&chains.ground);
        reader.read(&chains.ground, &chains.acked);
        slow.got.assert_agrees_with(&[chains.acked, reader.got.0].concat());
    }
}
