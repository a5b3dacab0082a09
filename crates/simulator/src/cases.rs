//! Days with a name and fixed steps. Unlike a seed, a case still has its events after the code has changed. The seed draws only the rest.

use crate::{
    applications::READERS,
    plan::{self, Ending, Event, Fault, Plant, Step},
    setup::{self, Setup, Synchronous},
};
use pointsman_testkit::rng::Rng;
use std::time::Duration;

pub(crate) struct Case {
    pub(crate) name: &'static str,
    setup: fn(Setup) -> Setup,
    steps: &'static [Step],
}

const QUIET: Step = Step::of(Event::Quiet);
const SWITCH: Step = Step::of(plan::SWITCH);
const KILL: Step = lose(Ending::Killed);
const DESTROY: Step = lose(Ending::Destroyed);
const DESTROY_SECOND: Step = Step::of(Event::Lose { chain: 1, ending: Ending::Destroyed });
const LOSE_STANDBY: Step = Step::of(Event::LoseStandby { chain: 0 });
const RETURN: Step = Step::of(Event::Return);
const JOIN: Step = Step::of(Event::Join);
const MIGRATE: Step = Step::of(Event::Migrate);
const REPLICATE: Step = Step::of(Event::Replicate);
const RESTART: Fault = Fault::Restart { instance: 0, down: Duration::ZERO };
const CUT: Fault = Fault::Cut { percent: 100 };

/// Coincidences that drawn steps seldom have. Each has to pass.
const RARE: &[Case] = &[
    case("destroyed-for-good", plain, &[DESTROY]),
    case("reset-before-a-loss", plain, &[Step::of(Event::Reset).pause(0), lose(Ending::Sudden), RETURN]),
    case("drain-after-cut-connections", switch_points, &[QUIET.fault(0, CUT).pause(110), SWITCH]),
    case("write-after-a-switch", plain, &[Step::of(Event::Switch { chain: 0, strays: true }), SWITCH]),
    case("restart-during-a-switch", plain, &[SWITCH, SWITCH.lag(700).fault(300, RESTART)]),
    case(
        "standby-fails-after-its-return",
        plain,
        &[KILL.fault(1_000, RESTART), RETURN, LOSE_STANDBY, JOIN.pause(30_000), RETURN],
    ),
    case(
        "crash-while-late-records-come",
        plain,
        &[KILL, RETURN.fault(0, Fault::Disk(Duration::from_secs(2)))],
    ),
    case(
        "three-outages",
        |usual| Setup { latency: Duration::from_millis(10), ..usual },
        &[KILL.pause(0), RETURN, KILL.pause(0), RETURN, KILL.pause(0), RETURN],
    ),
    case(
        "instance-sleeps-through-a-failover",
        |usual| plain(usual).with_peers(false),
        &[Step::of(Event::Sleep("i1", Duration::from_secs(8))).pause(0), KILL.pause(8_000), RETURN],
    ),
    case(
        "first-copy-is-refused",
        plain,
        &[Step::of(Event::RefuseFirstCopy).pause(0), lose(Ending::Sudden), RETURN],
    ),
    case(
        "crash-during-a-first-copy",
        plain,
        &[DESTROY, RETURN.fault(0, Fault::Disk(Duration::from_secs(4))).pause(6_000)],
    ),
    case("tombstones-expire", plain, &[LOSE_STANDBY.pause(80_000), RETURN, SWITCH]),
    case("migration-with-a-lag", mesh, &[MIGRATE.lag(700).pause(6_000), DESTROY]),
    case(
        "scattered-with-groups-behind",
        one_log,
        &[
            sleep(6),
            lose(Ending::Sudden).fault(300, RESTART).pause(8_000),
            sleep(25).pause(0),
            RETURN,
            REPLICATE,
        ],
    ),
    case(
        "scattered-and-standby-fails",
        one_log,
        &[SWITCH.pause(4_000), sleep(6), SWITCH.pause(500), REPLICATE, LOSE_STANDBY.pause(15_000), RETURN],
    ),
    case("scattered-twice", one_log, &[SWITCH, SWITCH, REPLICATE, QUIET]),
    case("scattered-and-excluded", one_log, &[SWITCH, REPLICATE, Step::of(Event::Exclude), SWITCH]),
];

/// Planted faults, and those that Pointsman still has. `tests/seeds.rs` says what the judge has to find in each.
const FAILING: &[Case] = &[
    case("planted-duplicate", plain, &[Step::of(Event::Plant(Plant::Duplicate))]),
    case("planted-error", |usual| usual, &[Step::of(Event::Plant(Plant::Error))]),
    case("planted-pause", plain, &[Step::of(Event::Plant(Plant::Pause))]),
    case("former-chain-is-destroyed-twice", mesh, &[MIGRATE, DESTROY, RETURN.pause(8_000), DESTROY]),
    case("migration-back-to-a-replaced-cluster", mesh, &[MIGRATE, DESTROY, RETURN, MIGRATE]),
    case("old-cluster-fails-after-a-switch", plain, &[SWITCH.pause(0), LOSE_STANDBY.pause(8_000), RETURN]),
    case(
        "switch-during-a-rebalance",
        plain,
        &[
            JOIN.pause(170),
            JOIN.pause(170),
            JOIN.pause(170),
            JOIN,
            SWITCH.pause(100),
            SWITCH.pause(200),
            SWITCH.pause(300),
            SWITCH.pause(400),
            SWITCH,
        ],
    ),
    case(
        "commit-resent-after-a-switch",
        |usual| usual,
        &[Step::of(Event::LoseCommitAnswer).pause(0), SWITCH],
    ),
    case(
        "reset-on-crossed-chains",
        crossed,
        &[
            MIGRATE,
            Step::of(Event::Switch { chain: 1, strays: false }),
            KILL,
            RETURN.fault(500, RESTART).pause(0),
            Step::of(Event::Reset).pause(0),
            lose(Ending::Sudden),
            RETURN,
        ],
    ),
    case(
        "switch-points-fail-over-and-back",
        switch_points,
        &[
            KILL.fault(100, Fault::Crash { instance: 0, down: Duration::ZERO }).pause(500),
            RETURN.pause(500),
            KILL,
            RETURN,
        ],
    ),
    case("commits-on-crossed-chains", crossed, &[QUIET.fault(0, RESTART), DESTROY_SECOND]),
    case(
        "synchronous-on-crossed-chains",
        |usual| Setup { synchronous: Some(Synchronous::Clean), ..crossed(usual) },
        &[SWITCH, DESTROY, RETURN.pause(6_000), DESTROY_SECOND],
    ),
];

pub(crate) fn all() -> impl Iterator<Item = &'static Case> {
    RARE.iter().chain(FAILING)
}

impl Case {
    /// The usual set-up is one instance with an asynchronous chain and transactions.
    pub(crate) fn draw(&self, rng: &mut Rng) -> (Setup, Vec<Step>) {
        let drawn = Setup::draw(setup::REPLICATED, rng);
        let chains = vec![&setup::CHAINS[0][..]];
        let usual = Setup { instances: 1, chains, has_transactions: true, fails_back: false, ..drawn };
        ((self.setup)(usual), self.steps.to_vec())
    }
}

const fn case(name: &'static str, setup: fn(Setup) -> Setup, steps: &'static [Step]) -> Case {
    Case { name, setup, steps }
}

fn plain(usual: Setup) -> Setup {
    Setup { has_transactions: false, ..usual }
}

fn mesh(usual: Setup) -> Setup {
    Setup { chains: setup::CHAINS.iter().map(|chain| &chain[..]).collect(), ..plain(usual) }
}

/// The active cluster of each chain is the standby of the other.
fn crossed(usual: Setup) -> Setup {
    Setup { chains: setup::SHARING[1].iter().map(|chain| &chain[..]).collect(), ..plain(usual) }
}

fn one_log(usual: Setup) -> Setup {
    Setup { is_replicated: false, turns_replication_on: true, ..plain(usual) }
}

fn switch_points(usual: Setup) -> Setup {
    Setup { is_replicated: false, is_one_log: false, ..plain(usual) }
}

const fn sleep(seconds: u64) -> Step {
    Step::of(Event::Sleep(READERS, Duration::from_secs(seconds)))
}

const fn lose(ending: Ending) -> Step {
    Step::of(Event::Lose { chain: 0, ending })
}

impl Step {
    const fn lag(self, ms: u64) -> Self {
        Self { lag: Some(Duration::from_millis(ms)), ..self }
    }

    const fn fault(self, after_ms: u64, fault: Fault) -> Self {
        Self { fault: Some((Duration::from_millis(after_ms), fault)), ..self }
    }
}
