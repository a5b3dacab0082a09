//! Days with a name and fixed steps. Unlike a seed, a case still has its events after the code has changed. The seed draws only the rest.

mod applications;
mod races;
mod sites;

use crate::{
    applications::READERS,
    change::{At, Change, LONG, SHORT},
    plan::{self, Ending, Event, Fault, Impairment, Plant, Step},
    quiet_damage,
    setup::{self, CleanCopies, Setup, Synchronous},
    stage::Stage,
    synchronous::{self, Script},
    variety::Variety,
};
use pointsman_testkit::rng::Rng;
use std::time::Duration;

pub(crate) struct Case {
    pub(crate) name: &'static str,
    setup: fn(Setup) -> Setup,
    steps: &'static [Step],
    /// A lean day has it in place of steps.
    pub(crate) script: Option<fn() -> Script>,
    /// So has a day without applications.
    pub(crate) day: Option<Day>,
}

/// It ends at its first fault.
pub(crate) type Day = fn(&mut Stage) -> Result<(), String>;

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
const EXPIRE: Step = change(Change::Retention(At::Active, SHORT));
const RESTART: Fault = Fault::Restart { instance: 0, down: Duration::ZERO };
const CRASH: Fault = Fault::Crash { instance: 0, down: Duration::ZERO };
const CUT: Fault = Fault::Cut { percent: 100 };
/// Pointsman logs that when another cluster is active.
const SWITCHED: &str = "switch: ";
const JOIN_AT_A_SWITCH: &[Step] = &[SWITCH.fault_at(SWITCHED, 0, Fault::Join)];
const JOINS_AND_SWITCHES: &[Step] = &[
    JOIN.pause(170),
    JOIN.pause(170),
    JOIN.pause(170),
    JOIN,
    SWITCH.pause(100),
    SWITCH.pause(200),
    SWITCH.pause(300),
    SWITCH.pause(400),
    SWITCH,
];

/// Coincidences that drawn steps seldom have. Each has to pass.
const RARE: &[Case] = &[
    case("switch-while-members-join", plain, JOINS_AND_SWITCHES),
    case("switch-without-a-copy-while-members-join", uncopied, JOINS_AND_SWITCHES),
    case("clean-copy", |usual| cleaned(usual, CleanCopies::Held), &[]),
    case("destroyed-for-good", plain, &[DESTROY]),
    case("former-chain-is-destroyed-twice", mesh, &[MIGRATE, DESTROY, RETURN.pause(8_000), DESTROY]),
    case("migration-back-to-a-replaced-cluster", mesh, &[MIGRATE, DESTROY, RETURN, MIGRATE]),
    case(
        "migration-back-to-a-replaced-shared-cluster",
        crossed,
        &[MIGRATE, SWITCH, MIGRATE, DESTROY_SECOND, RETURN, MIGRATE],
    ),
    case("return-on-crossed-chains", crossed, &[lose(Ending::Hangs), RETURN.pause(10_000)]),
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
        "new-values-meet-late-ones",
        |usual| Setup { latency: Duration::from_millis(10), ..plain(usual) },
        &[KILL.lag(1_500).pause(0), RETURN.pause(0), KILL.lag(1_500).pause(0), RETURN],
    ),
    case(
        "instance-sleeps-through-a-failover",
        |usual| plain(usual).with_peers(false),
        &[lose(Ending::Overslept), RETURN],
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
    case("commits-on-crossed-chains", crossed, &[QUIET.fault(0, RESTART), DESTROY_SECOND]),
    case(
        "synchronous-on-crossed-chains",
        |usual| Setup { synchronous: Some(Synchronous::Clean), ..crossed(usual) },
        &[SWITCH, DESTROY, RETURN.pause(6_000), DESTROY_SECOND],
    ),
    case(
        "commit-resent-after-a-switch",
        |usual| Setup { has_transactions: true, ..world(usual) },
        &[Step::of(Event::LoseCommitAnswer).pause(0), SWITCH],
    ),
    case(
        "commit-in-doubt-at-a-switch",
        long_transactions,
        &[Step::of(Event::HideOutcomes).pause(3_500), SWITCH],
    ),
    case(
        "migration-after-a-failback",
        |usual| Setup { is_replicated: false, fails_back: true, ..crossed(usual) },
        &[
            MIGRATE,
            Step::of(Event::Lose { chain: 1, ending: Ending::Hangs }).pause(270),
            RETURN.pause(0),
            MIGRATE.pause(0),
            MIGRATE.pause(0),
            MIGRATE,
        ],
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
    case("switch-during-a-rebalance", uncopied, JOIN_AT_A_SWITCH),
    case("member-joins-at-a-switch", plain, JOIN_AT_A_SWITCH),
    case(
        "shared-cluster-is-replaced-after-a-migration",
        |usual| Setup { chains: setup::SHARING[0].iter().map(|chain| &chain[..]).collect(), ..plain(usual) },
        &[MIGRATE, SWITCH, DESTROY, RETURN.pause(8_000)],
    ),
    case(
        "failover-right-after-a-stray-write",
        plain,
        &[SWITCH, Step::of(Event::Stray { is_resent: true }).pause(50), lose(Ending::Sudden)],
    ),
    case(
        "failover-right-after-an-abandoned-write",
        plain,
        &[SWITCH, Step::of(Event::Stray { is_resent: false }).pause(50), lose(Ending::Sudden)],
    ),
    case("group-reads-a-standby", plain, &[change(Change::ReadStandby)]),
];

/// Two standbys, many partitions, and the keys of the recommended set-up. Each has to pass.
const WIDE: &[Case] = &[
    case("two-of-three-are-destroyed", three, &[DESTROY, DESTROY]),
    case("switch-while-one-of-three-is-away", three, &[KILL, SWITCH, RETURN]),
    case("writes-wait-for-a-standby", refusing, &[KILL.pause(4_000), RETURN]),
    case("writes-go-on-with-a-second-standby", |usual| three(refusing(usual)), &[KILL.pause(15_000), RETURN]),
    case(
        "hang-with-patient-probes",
        |usual| Setup { is_patient: true, ..plain(usual) },
        &[lose(Ending::Hangs), RETURN],
    ),
    case("thousand-partitions", |usual| Setup { partitions: 1_001, ..plain(usual) }, &[SWITCH, DESTROY]),
];

/// One for each change on the clusters. Each has to pass.
const WORLD: &[Case] = &[
    case("records-expire", world, &[EXPIRE.pause(12_000), SWITCH, KILL, RETURN]),
    case(
        "retention-is-raised",
        world,
        &[EXPIRE.pause(8_000), change(Change::Retention(At::Pointsman, LONG)), DESTROY],
    ),
    case(
        "retention-raised-in-an-outage",
        world,
        &[EXPIRE.pause(8_000), KILL, change(Change::Retention(At::Pointsman, LONG)), RETURN, SWITCH],
    ),
    case("retention-is-refused", world, &[EXPIRE.pause(8_000), change(Change::RefusedRetention), DESTROY]),
    case(
        "retention-is-refused-after-an-election",
        |usual| Setup { brokers: 1, ..world(usual) },
        &[
            EXPIRE.pause(2_000),
            SWITCH,
            change(Change::DeepElection).pause(200),
            KILL.pause(1_200),
            RETURN.pause(1_300),
            change(Change::RefusedRetention).pause(6_000),
        ],
    ),
    case(
        "standby-gets-a-short-retention",
        world,
        &[QUIET.pause(6_000), change(Change::Retention(At::Standby, SHORT)), DESTROY],
    ),
    case(
        "defaults-are-raised",
        world,
        &[change(Change::Defaults(SHORT)), SWITCH, change(Change::Defaults(LONG)), DESTROY],
    ),
    case("standby-gets-a-short-default", world, &[change(Change::StandbyDefault), SWITCH, DESTROY]),
    case("copy-is-compacted", world, &[change(Change::CompactCopy), DESTROY]),
    case("records-are-deleted", world, &[change(Change::DeleteRecords(At::Pointsman)), DESTROY]),
    case("records-are-deleted-directly", world, &[change(Change::DeleteRecords(At::Active)), SWITCH]),
    case("copied-records-are-deleted", world, &[change(Change::DeleteRecords(At::Standby)), DESTROY]),
    case(
        "failback-right-after-a-deletion",
        |usual| Setup { fails_back: true, ..world(usual) },
        &[KILL, RETURN.pause(0), change(Change::DeleteRecords(At::Standby))],
    ),
    case(
        "failback-right-after-a-deleted-copy",
        |usual| Setup { fails_back: true, ..world(usual) },
        &[KILL, RETURN.pause(0), change(Change::DeleteCopy)],
    ),
    case("switches-amid-transactions", long_transactions, &[SWITCH, SWITCH, SWITCH, SWITCH]),
    case(
        "restarts-amid-replays",
        long_transactions,
        &[SWITCH.fault(400, RESTART), SWITCH.fault(550, RESTART), SWITCH.fault(700, RESTART)],
    ),
    case("copy-is-deleted", world, &[change(Change::DeleteCopy), DESTROY]),
    case(
        "topic-is-created-again-without-ids",
        |usual| Setup { has_topic_ids: false, ..world(usual) },
        &[change(Change::Recreate), DESTROY],
    ),
    case(
        "direct-writer",
        world,
        &[change(Change::Write(At::Active)), SWITCH, change(Change::Write(At::Standby)), SWITCH],
    ),
    case(
        "lost-tail",
        |usual| Setup { has_transactions: true, ..world(usual) },
        &[KILL, change(Change::LoseTail), RETURN, SWITCH],
    ),
    case("standby-loses-its-tail", world, &[LOSE_STANDBY, change(Change::LoseTail), RETURN, DESTROY]),
    case("unclean-election", world, &[change(Change::UncleanElection(At::Active)), SWITCH]),
    case("unclean-election-behind-a-failover", world, &[KILL, RETURN, change(Change::DeepElection), SWITCH]),
    case(
        "unclean-election-behind-a-failback",
        world,
        &[KILL, RETURN, SWITCH, QUIET, change(Change::DeepElection), DESTROY],
    ),
    case("unclean-election-after-a-rejoin", world, &[SWITCH.pause(500), change(Change::DeepElection)]),
    case(
        "crash-before-a-cut-is-stored",
        world,
        &[SWITCH, change(Change::DeepElection).fault(0, Fault::Disk(Duration::from_secs(2)))],
    ),
    case(
        "unclean-election-after-a-switch-back",
        world,
        &[SWITCH.pause(1_100), SWITCH, change(Change::DeepElection)],
    ),
    case("unclean-election-on-a-standby", world, &[change(Change::UncleanElection(At::Standby)), DESTROY]),
    own(
        "quiet-copies-are-damaged",
        |usual| Setup { brokers: 1, prefix: "", ..world(usual) },
        quiet_damage::play,
    ),
    case("fetch-quota", world, &[change(Change::Quota(At::Active, Duration::from_secs(10))), DESTROY]),
];

/// With the keys that `init` writes. Each has to pass.
const PARTIAL: &[Case] = &[
    case("below-minimum", |usual| patient(usual, 5), &[impair(Impairment::BelowMinimum), SWITCH]),
    case(
        "leaderless",
        |usual| Setup { replicas: 1, ..patient(usual, 3) },
        &[impair(Impairment::Leaderless), SWITCH],
    ),
    case("no-produce", |usual| patient(usual, 3), &[impair(Impairment::Mute), SWITCH]),
    case(
        "transactions-below-minimum",
        |usual| Setup { has_transactions: true, ..patient(usual, 5) },
        &[impair(Impairment::BelowMinimum)],
    ),
    case("stalls", |usual| patient(usual, 1), &[Step::of(Event::StandStill); 3]),
    case("maintenance", |usual| patient(usual, 3), &[Step::of(Event::Maintain)]),
    case("append-time", |usual| patient(usual, 1), &[Step::of(Event::AppendTime), SWITCH, DESTROY]),
    case(
        "unprotected-topic",
        |usual| Setup { synchronous: Some(Synchronous::Clean), ..patient(usual, 1) },
        &[Step::of(Event::LoseUnprotected), SWITCH],
    ),
    case("silent-site", |usual| patient(usual, 1).with_peers(false), &[lose(Ending::SilentSite), RETURN]),
];

/// Planted faults, and the [known](crate::known) ones. `tests/seeds/` says what the judge has to find in a planted one.
const FAILING: &[Case] = &[
    case("planted-duplicate", plain, &[Step::of(Event::Plant(Plant::Duplicate))]),
    case("planted-error", |usual| usual, &[Step::of(Event::Plant(Plant::Error))]),
    case("planted-pause", plain, &[Step::of(Event::Plant(Plant::Pause))]),
    case("planted-expiry", world, &[Step::of(Event::Plant(Plant::Expiry))]),
    case("planted-holes", world, &[Step::of(Event::Plant(Plant::Holes)).pause(7_000)]),
    case(
        "failover-before-a-group-goes-back",
        |usual| Setup { is_replicated: false, latency: Duration::from_millis(10), ..plain(usual) },
        &[SWITCH, KILL.fault(70, RESTART), RETURN.pause(80), KILL.fault(700, RESTART).pause(1_700), RETURN],
    ),
    case(
        "standby-fails-with-unread-records",
        uncopied,
        &[sleep(8).pause(4_000), SWITCH.pause(0), LOSE_STANDBY.pause(10_000), RETURN],
    ),
    case("clean-copy-and-a-forced-switch", |usual| cleaned(usual, CleanCopies::Moved), &[]),
    case("old-cluster-fails-after-a-switch", plain, &[SWITCH.pause(0), LOSE_STANDBY.pause(8_000), RETURN]),
    case(
        "switch-points-fail-over-and-back",
        switch_points,
        &[KILL.fault(100, CRASH).pause(500), RETURN.pause(500), KILL, RETURN],
    ),
];

pub(crate) fn all() -> impl Iterator<Item = &'static Case> {
    RARE.iter()
        .chain(races::ALL)
        .chain(WIDE)
        .chain(WORLD)
        .chain(PARTIAL)
        .chain(FAILING)
        .chain(sites::ALL)
        .chain(applications::ALL)
        .chain(synchronous::cases::ALL)
}

impl Case {
    /// The usual set-up is one instance with an asynchronous chain and transactions.
    ///
    /// With the world or partial outages, odd seeds are synchronous, and the last two of each four have a fleet with peers.
    pub(crate) fn draw(&self, seed: u64, rng: &mut Rng) -> (Setup, Vec<Step>) {
        let drawn = Setup { variety: Variety::default(), ..Setup::draw(setup::REPLICATED, rng) };
        let chains = vec![&setup::CHAINS[0][..]];
        let usual = Setup { instances: 1, chains, has_transactions: true, fails_back: false, ..drawn };
        let setup = (self.setup)(usual);
        let is_synchronous = seed % 2 == 1 || setup.synchronous.is_some();
        (
            if setup.has_world || setup.is_patient {
                setup.varied(is_synchronous, seed % 4 >= 2)
            } else {
                setup
            },
            self.steps.to_vec(),
        )
    }
}

const fn case(name: &'static str, setup: fn(Setup) -> Setup, steps: &'static [Step]) -> Case {
    Case { name, setup, steps, script: None, day: None }
}

pub(crate) const fn lean(name: &'static str, setup: fn(Setup) -> Setup, script: fn() -> Script) -> Case {
    Case { script: Some(script), ..case(name, setup, &[]) }
}

const fn own(name: &'static str, setup: fn(Setup) -> Setup, day: Day) -> Case {
    Case { day: Some(day), ..case(name, setup, &[]) }
}

fn plain(usual: Setup) -> Setup {
    Setup { has_transactions: false, ..usual }
}

fn uncopied(usual: Setup) -> Setup {
    Setup { is_replicated: false, ..plain(usual) }
}

fn three(usual: Setup) -> Setup {
    Setup { chains: vec![&setup::THREE[..]], ..plain(usual) }
}

fn refusing(usual: Setup) -> Setup {
    Setup { synchronous: Some(Synchronous::Clean), refuses_without_standby: true, ..plain(usual) }
}

fn world(usual: Setup) -> Setup {
    Setup { has_world: true, has_large_records: false, ..plain(usual) }
}

fn cleaned(usual: Setup, events: CleanCopies) -> Setup {
    Setup { clean_copies: Some(events), prefix: "", ..world(usual) }
}

fn patient(usual: Setup, brokers: u16) -> Setup {
    Setup { is_patient: true, brokers, has_large_records: false, ..plain(usual) }
}

const fn impair(how: Impairment) -> Step {
    Step::of(Event::Impair(how))
}

fn long_transactions(usual: Setup) -> Setup {
    Setup { has_transactions: true, has_long_transactions: true, prefix: "", ..world(usual) }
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

const fn change(change: Change) -> Step {
    Step::of(Event::World(change)).pause(0)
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

    /// The time counts from the first line of the step's log with this text.
    const fn fault_at(self, cue: &'static str, after_ms: u64, fault: Fault) -> Self {
        Self { cue: Some(cue), ..self.fault(after_ms, fault) }
    }
}
