//! What a seed draws next: the events of the day, and the faults that strike during them.

use crate::{
    applications::READERS,
    change::{At, Change, LONG, SHORT},
    known,
    setup::{Setup, TOMBSTONES},
};
use pointsman_testkit::{rng::Rng, sites::written::Written};
use std::time::Duration;

/// The longest [`Fault::Stall`]. It is too short to look like an outage.
pub(crate) const STALL_MS: usize = 700;
/// By then groups have followed a move and committed.
const SETTLED_WITHIN: Duration = Duration::from_secs(4);
pub(crate) const SWITCH: Event = Event::Switch { chain: 0, strays: false };

#[derive(Clone, Copy, Debug)]
pub(crate) struct Step {
    pub(crate) event: Event,
    /// It strikes this long after the event has begun, or after the cue.
    pub(crate) fault: Option<(Duration, Fault)>,
    /// The fault waits until a process logs this text.
    pub(crate) cue: Option<&'static str>,
    /// The standbys refuse copies for this time, from just before the event.
    pub(crate) lag: Option<Duration>,
    /// The time until the next step.
    pub(crate) pause: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    /// Nothing but the fault.
    Quiet,
    /// With `strays` the network delivers a write to the old cluster afterwards.
    Switch {
        chain: usize,
        strays: bool,
    },
    /// Only that write, after an earlier switch.
    Stray {
        is_resent: bool,
    },
    /// The active cluster fails.
    Lose {
        chain: usize,
        ending: Ending,
    },
    LoseStandby {
        chain: usize,
    },
    Return,
    /// The writers go on until no log is longer on the standby than on the active cluster.
    Outgrow {
        chain: usize,
    },
    /// The topic `orders` moves to the other chain.
    Migrate,
    /// A group of `orders` is reset to the beginning.
    Reset,
    Create,
    /// A new group starts.
    Join,
    /// The newest topic gets another partition.
    Grow,
    /// All instances restart with `replication: asynchronous`.
    Replicate,
    /// All instances restart with `orders` in `copy.exclude`.
    Exclude,
    /// A process stands still for this time, while the day goes on.
    Sleep(&'static str, Duration),
    /// The producer does not get the answer to its next commit, and sends that again a little later.
    LoseCommitAnswer,
    /// The transactional producer will pause so long after the first batch of its next transaction.
    PauseTransaction(Duration),
    /// Ends when a slow transaction has all its records. Its producer then commits it, or aborts it.
    OpenTransaction {
        commits: bool,
    },
    /// The active cluster ends transactions, and answers with an error that clients retry.
    HideOutcomes,
    /// A topic gets its first records, and the standby refuses just the first batch of their copy.
    RefuseFirstCopy,
    /// The active cluster fails in part, and is repaired when the chain has left it.
    Impair(Impairment),
    /// The active cluster stands still for 3 s, which must move nobody.
    StandStill,
    /// Rolling restarts of both clusters and a long crash of one broker, which must move nobody.
    Maintain,
    /// The standby refuses the copy of `orders`, and the active cluster is lost for a while.
    LoseUnprotected,
    /// The topic `orders` gets `LogAppendTime`.
    AppendTime,
    World(Change),
    /// The day fails unless a process has logged this text. So a case notices when it has lost its situation.
    Logged(&'static str),
    /// A fault of which the judge is not told, and that it has to find.
    Plant(Plant),
    /// Cuts between three sites, and their end.
    Scene(Written),
    /// An episode of a fleet with peers.
    Partition {
        chain: usize,
    },
}

/// How a cluster with quorum fails its clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Impairment {
    /// Two of five brokers die, with replicas of one partition.
    BelowMinimum,
    /// The only replica of a partition dies.
    Leaderless,
    /// A broker answers no Produce.
    Mute,
}

/// How a cluster is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    /// It is killed while an instance sleeps, for which its last records are waiting.
    Overslept,
    Killed,
    /// It is killed right after the event before.
    Sudden,
    /// It stops answering.
    Hangs,
    /// The same, together with the leader of the fleet and a member of etcd.
    SilentSite,
    /// Its records are gone. An empty cluster replaces it, or none.
    Destroyed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Plant {
    /// A record of an idempotent producer is written once more.
    Duplicate,
    /// A transaction fails.
    Error,
    /// The readers stand still.
    Pause,
    /// All clusters delete the records of `orders` too early.
    Expiry,
    /// The standby loses records in the middle of a log.
    Holes,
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
    /// The disk of a single instance takes no writes for this time, and then the instance is killed.
    Disk(Duration),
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
    /// The instance that leads the fleet when the step begins restarts.
    RestartLeader,
    /// It is killed, and starts again.
    CrashLeader,
    /// A further member joins each group. That is no event for the judge.
    Join,
}

impl Step {
    /// Without a fault.
    pub(crate) const fn of(event: Event) -> Self {
        Self { event, fault: None, cue: None, lag: None, pause: Duration::from_secs(2) }
    }

    pub(crate) const fn pause(self, ms: u64) -> Self {
        Self { pause: Duration::from_millis(ms), ..self }
    }
}

pub(crate) fn draw(setup: &Setup, rng: &mut Rng) -> Vec<Step> {
    if setup.is_lean() {
        return Vec::new();
    } else if let Some(sites) = setup.sites {
        return crate::sites::draw_steps(sites);
    }
    let mut steps = if setup.has_world { draw_world(setup, rng) } else { draw_steps(setup, rng) };
    if setup.has_standbys() && !setup.rebalance_delay.is_zero() {
        // Only a stable group gets a placeholder. The fault strikes while that joins, or while members follow it.
        let delay = setup.rebalance_delay;
        let fault = rng.chance(60).then(|| (delay / 2 + rng.ms(0, 2_000), draw_fault(setup, rng)));
        let switch = Step { fault, pause: rng.ms(0, 2_000), ..Step::of(SWITCH) };
        steps.splice(..0, [Step { pause: 3 * delay, ..Step::of(Event::Quiet) }, switch]);
    }
    if setup.has_partitions() {
        for at in [steps.len(), 0] {
            let event = Event::Partition { chain: rng.below(setup.chains.len()) };
            steps.insert(at, Step { pause: rng.ms(0, 1_000), ..Step::of(event) });
        }
    }
    if setup.turns_replication_on {
        steps.extend(draw_turning_on(setup, rng));
    }
    leave_open_faults_to_cases(setup, &mut steps);
    steps
}

/// These orders of events often meet a [known fault](known), and would bury new findings. Delete the lines of a fault with it.
fn leave_open_faults_to_cases(setup: &Setup, steps: &mut Vec<Step>) {
    let (is_uncopied, is_return) = (setup.is_one_log && !setup.is_replicated, |event| event == Event::Return);
    if is_uncopied && known::avoids("failover-before-a-group-goes-back") {
        let moves =
            |event| matches!(event, Event::Lose { .. } | Event::Switch { .. } | Event::Partition { .. });
        keep_apart(steps, is_return, moves);
    }
    if is_uncopied && known::avoids("standby-fails-with-unread-records") {
        let leaves_unread = |event| is_return(event) || matches!(event, Event::Switch { .. });
        keep_apart(steps, leaves_unread, |event| matches!(event, Event::LoseStandby { .. }));
    }
    if setup.strands_records() && known::avoids("switch-points-fail-over-and-back") {
        for at in (0..steps.len()).rev() {
            if let Event::Switch { chain, .. } | Event::Lose { chain, .. } = steps[at].event {
                steps.insert(at, Step::of(Event::Outgrow { chain }).pause(0));
            }
        }
    }
}

/// Lengthens pauses until [`SETTLED_WITHIN`] lies between each event of the first kind and the next of the second.
fn keep_apart(steps: &mut [Step], is_first: impl Fn(Event) -> bool, is_second: impl Fn(Event) -> bool) {
    let mut missing = Duration::ZERO;
    for at in 1..steps.len() {
        let (next, step) = (steps[at].event, &mut steps[at - 1]);
        missing = if is_first(step.event) { SETTLED_WITHIN } else { missing }.saturating_sub(step.pause);
        if is_second(next) {
            step.pause += std::mem::take(&mut missing);
        }
    }
}

/// The replication begins on logs that lie on both clusters.
fn draw_turning_on(setup: &Setup, rng: &mut Rng) -> Vec<Step> {
    let (loss, sleep) =
        (Event::Lose { chain: 0, ending: Ending::Killed }, Event::Sleep(READERS, Duration::from_secs(25)));
    let mut steps = match rng.chance(15) {
        // Groups have yet to read what they have passed over.
        true => [loss, Event::Quiet, Event::Quiet, sleep, Event::Return].map(Step::of).to_vec(),
        false => vec![Step { pause: rng.ms(0, 2_000), ..Step::of(SWITCH) }],
    };
    steps.push(Step { pause: rng.ms(0, 2_000), ..Step::of(Event::Replicate) });
    if rng.chance(10) {
        steps.extend([Event::Quiet, Event::Exclude, SWITCH].map(Step::of));
    } else {
        // A scattered log migrates only after another switch.
        steps.extend(draw_steps(setup, rng).into_iter().filter(|step| step.event != Event::Migrate));
    }
    steps
}

fn draw_steps(setup: &Setup, rng: &mut Rng) -> Vec<Step> {
    let (mut steps, count) = (Vec::new(), if setup.is_long { 3 + rng.below(6) } else { 2 + rng.below(3) });
    // A shared cluster matters where migrations and switches follow each other.
    for _ in 0..count + 2 * usize::from(setup.shares_clusters()) {
        let event = draw_event(setup, rng);
        steps.extend(draw_episode(event, setup, rng));
    }
    if setup.can_destroy() && rng.chance(25) {
        // This cluster never returns.
        let chain = rng.below(setup.chains.len());
        steps.push(draw_step(Event::Lose { chain, ending: Ending::Destroyed }, setup, rng));
    }
    steps
}

/// Changes on the clusters, each with an event that can show its damage.
fn draw_world(setup: &Setup, rng: &mut Rng) -> Vec<Step> {
    let expiry = if rng.chance(50) { Change::Defaults(SHORT) } else { Change::Retention(At::Active, SHORT) };
    let mut steps = Vec::from_iter(rng.chance(40).then_some(Step::of(Event::World(expiry))));
    for _ in 0..2 + rng.below(2) {
        steps.extend(draw_change(setup, rng));
        let event = if rng.chance(40) { SWITCH } else { draw_event(setup, rng) };
        steps.extend(draw_episode(event, setup, rng));
    }
    if rng.chance(40) {
        steps.push(draw_step(Event::Lose { chain: 0, ending: Ending::Destroyed }, setup, rng));
    }
    steps
}

fn draw_change(setup: &Setup, rng: &mut Rng) -> Vec<Step> {
    let cluster = if rng.chance(50) { At::Active } else { At::Standby };
    let owner = if rng.chance(50) { At::Pointsman } else { At::Active };
    let change = match rng.below(19) {
        0 | 1 => Change::Retention(owner, LONG),
        2 => Change::Retention(At::Standby, SHORT),
        3 => Change::RefusedRetention,
        4 => Change::Defaults(LONG),
        5 => Change::StandbyDefault,
        6 => Change::DeleteRecords(At::Pointsman),
        7 => Change::DeleteRecords(cluster),
        8 => Change::DeleteCopy,
        9 => Change::Recreate,
        10 => Change::Write(At::Active),
        // The producer has stayed behind. On a standby that was never active its records would stop the copy.
        11 => return vec![Step::of(SWITCH), draw_step(Event::World(Change::Write(At::Standby)), setup, rng)],
        12 | 13 => Change::UncleanElection(cluster),
        14 => Change::Quota(cluster, rng.ms(500, 10_000)),
        18 => return vec![Step::of(SWITCH), draw_step(Event::World(Change::DeepElection), setup, rng)],
        number => {
            let change = if number == 15 { Change::Retention(owner, LONG) } else { Change::LoseTail };
            let loss = match cluster {
                At::Standby => Event::LoseStandby { chain: 0 },
                _ => Event::Lose { chain: 0, ending: Ending::Killed },
            };
            return [loss, Event::World(change), Event::Return]
                .map(|event| draw_step(event, setup, rng))
                .to_vec();
        }
    };
    vec![draw_step(Event::World(change), setup, rng)]
}

/// An event, and those that follow from it.
fn draw_episode(event: Event, setup: &Setup, rng: &mut Rng) -> Vec<Step> {
    let mut steps = vec![draw_step(event, setup, rng)];
    match event {
        Event::Reset if setup.is_replicated && rng.chance(40) => {
            steps[0].pause = Duration::ZERO;
            steps.extend(draw_episode(Event::Lose { chain: 0, ending: Ending::Sudden }, setup, rng));
        }
        Event::LoseStandby { chain } if setup.expires_tombstones() && rng.chance(15) => {
            steps[0].pause = TOMBSTONES + rng.ms(10_000, 20_000);
            let events = [Event::Return, Event::Switch { chain, strays: false }];
            steps.extend(events.map(|event| draw_step(event, setup, rng)));
        }
        Event::Lose { .. } | Event::LoseStandby { .. } => {
            while rng.chance(if setup.is_long { 35 } else { 15 }) {
                steps.push(draw_step(Event::Quiet, setup, rng));
            }
            if matches!(event, Event::LoseStandby { .. }) {
                steps.push(draw_step(Event::Join, setup, rng));
            }
            if setup.has_three() {
                steps.extend(draw_during_outage(setup, rng));
            }
            steps.push(draw_step(Event::Return, setup, rng));
        }
        _ => {}
    }
    steps
}

/// What a chain of three meets while one of its clusters is away.
fn draw_during_outage(setup: &Setup, rng: &mut Rng) -> Vec<Step> {
    let events = match rng.below(8) {
        0 | 1 => vec![Event::Lose { chain: 0, ending: Ending::Killed }, Event::Return],
        2 => vec![Event::Lose { chain: 0, ending: Ending::Destroyed }, Event::Return],
        3 => vec![Event::LoseStandby { chain: 0 }, Event::Return],
        4 => vec![SWITCH],
        _ => Vec::new(),
    };
    events.into_iter().map(|event| draw_step(event, setup, rng)).collect()
}

fn draw_step(event: Event, setup: &Setup, rng: &mut Rng) -> Step {
    // Most steps of a switch follow each other within a few latencies.
    let delay = if rng.chance(70) {
        setup.latency * u32::try_from(rng.below(40)).unwrap_or(0)
    } else {
        setup.scaled(rng.ms(0, 3_000))
    };
    let fault = (event == Event::Quiet || rng.chance(35)).then(|| (delay, draw_fault(setup, rng)));
    let is_move = matches!(event, Event::Switch { .. } | Event::Migrate);
    let lag = (is_move && setup.is_replicated && rng.chance(30)).then(|| rng.ms(50, STALL_MS));
    let pause = match rng.below(10) {
        0..2 => rng.ms(0, 300),
        // The window of the event ends, and the copier has to catch up.
        2 => rng.ms(6_000, 8_000),
        _ => setup.scaled(rng.ms(1_000, 7_000)),
    };
    Step { event, fault, cue: None, lag, pause }
}

fn draw_event(setup: &Setup, rng: &mut Rng) -> Event {
    let chain = rng.below(setup.chains.len());
    loop {
        return match rng.below(18) {
            0..4 if setup.has_standbys() => {
                Event::Switch { chain, strays: setup.is_replicated && rng.chance(20) }
            }
            4..7 => {
                Event::Lose { chain, ending: if rng.chance(30) { Ending::Hangs } else { Ending::Killed } }
            }
            7..10 if setup.can_migrate() => Event::Migrate,
            10..13 if setup.shares_clusters() && rng.chance(70) => Event::Migrate,
            10 => Event::Create,
            11 => Event::Grow,
            // An automatic failback may leave the cluster meanwhile.
            12 if setup.is_patient && !setup.fails_back => Event::StandStill,
            12 | 13 => Event::Quiet,
            14 => Event::Reset,
            15 | 16 if setup.can_destroy() => Event::Lose { chain, ending: Ending::Destroyed },
            17 if setup.has_standbys() => Event::LoseStandby { chain },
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
            8 | 9 if setup.is_replicated => Fault::Disk(rng.ms(200, 2_000)),
            10 if setup.is_fleet() => Fault::LoseEtcd(time),
            11 if setup.brokers > 1 => Fault::KillBroker(time),
            _ => continue,
        };
    }
}
