//! The steps of a lean day as a plain value, and how a seed draws them.
//!
//! While a script is played, the seed decides only details: latencies, the instance that crashes, and which transactions abort.

use crate::setup::{Setup, Synchronous};
use pointsman_testkit::rng::Rng;
use std::time::Duration;

/// How often each client acts before a loss.
pub(super) const STEPS: usize = 3;
/// The most transactions that a counting producer begins.
pub(super) const TRANSACTIONS: u32 = 15;

/// Each role with the percentage of days that have it.
const ROLES: &[(Role, usize)] = &[
    (Role::Idempotent, 85),
    (Role::Plain, 25),
    (Role::Consumer, 50),
    (Role::Transactional, 20),
    (Role::Creator, 10),
];
/// The same with long transactions.
const JOURNALED: &[(Role, usize)] = &[
    (Role::Idempotent, 100),
    (Role::Lasting, 100),
    (Role::Lasting, 60),
    (Role::Neighbour, 50),
    (Role::Transactional, 30),
];
/// The same for a day of transactions.
const TRANSACTING: &[(Role, usize)] =
    &[(Role::Idempotent, 100), (Role::Transactional, 100), (Role::Transactional, 50)];

#[derive(Clone, Debug)]
pub(crate) enum Script {
    Synchronous(Vec<Round>),
    Asynchronous(Lag),
}

/// A loss of the active cluster of a synchronous chain. Times count from the moment at which the standby is in sync.
#[derive(Clone, Debug, Default)]
pub(crate) struct Round {
    /// An empty cluster replaces the one that is still lost. Otherwise that one returns.
    pub(super) replaces: bool,
    pub(super) clients: Vec<Actor>,
    pub(super) trouble: Trouble,
    pub(super) trouble_at: Duration,
    /// `None`: until the loss.
    pub(super) trouble_lasts: Option<Duration>,
    pub(super) loss_at: Duration,
    /// The cluster stops answering. Otherwise it is killed.
    pub(super) hangs: bool,
    /// An instance crashes so long after the loss.
    pub(super) crash: Option<Duration>,
    /// A case fails with any other ending, because it has then missed its situation.
    pub(super) ending: Option<Ending>,
}

/// A loss of the active cluster of an asynchronous chain. Times count from the moment at which the standby is ready.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lag {
    pub(super) producers: Vec<Counter>,
    pub(super) trouble: Trouble,
    /// Plain records are written just before.
    pub(super) trouble_at: Duration,
    pub(super) loss_at: Duration,
    /// An instance crashes so long after the loss.
    pub(super) crash: Option<Duration>,
    /// Whether the lost cluster returns.
    pub(super) returns: bool,
}

/// A client of a synchronous chain.
#[derive(Clone, Copy, Debug)]
pub(super) struct Actor {
    pub(super) role: Role,
    /// When it acts. It acts again after the last of them.
    pub(super) times: [Duration; STEPS],
    /// An idempotent producer ignores the first answers of its last step before the loss, and resends. A lasting one does so with its
    /// first batch after the loss.
    pub(super) misses_answers: bool,
    /// A lasting producer uses version 2 of the transaction protocol.
    pub(super) is_version_2: bool,
}

/// A producer whose transaction `n` commits the offset `n`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Counter {
    /// The longest time for which it keeps a transaction open.
    pub(super) longest: Duration,
    pub(super) is_version_2: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Idempotent,
    Plain,
    Consumer,
    Transactional,
    Creator,
    /// One producer for all its transactions, which are open nearly all the time.
    Lasting,
    /// An idempotent producer in the partitions of the transactions.
    Neighbour,
    /// See [`Counter`].
    Counting,
}

/// What happens before a loss.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Trouble {
    #[default]
    None,
    StandbyHangs,
    /// It takes no copies of this topic, and answers everything else.
    StandbyRefuses(&'static str),
    StandbyDies,
    /// A broker of the active cluster answers no Fetch.
    Unread,
    Cut,
    Crash,
    Switch,
}

/// What clients see of a loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ending {
    Failover,
    /// The standby serves only some topics until the lost cluster is back.
    TopicWaits,
    /// No cluster serves until then.
    ChainWaits,
}

impl Script {
    pub(super) fn draw(setup: &Setup, rng: &mut Rng) -> Self {
        if setup.is_lagging {
            return Self::Asynchronous(Lag::draw(setup, rng));
        }
        let rounds = 1 + usize::from(rng.chance(10));
        Self::Synchronous((0..rounds).map(|_| Round::draw(setup, rng)).collect())
    }
}

impl Round {
    fn draw(setup: &Setup, rng: &mut Rng) -> Self {
        use Trouble::{Crash, Cut, StandbyDies, StandbyHangs, Switch};
        let (are_long, latency) = (setup.has_long_transactions, setup.latency);
        let transacts = are_long || setup.synchronous == Some(Synchronous::Transactions);
        let refuses = Trouble::StandbyRefuses(super::history::LOG);
        let all =
            [StandbyHangs, StandbyHangs, StandbyHangs, refuses, refuses, StandbyDies, Cut, Crash, Switch];
        let trouble = all.get(rng.below(2 * all.len())).copied().unwrap_or_default();
        // A long time lets the standby leave.
        let extra =
            if trouble != Trouble::None && rng.chance(50) { rng.ms(0, 1_200) } else { Duration::ZERO };
        // A fleet first hands the topic over to its leader.
        let (loss_at, last) = match transacts {
            true => (extra + latency * 160 + Duration::from_secs(setup.is_fleet().into()), latency * 100),
            false => (extra + latency * 40, latency * 12),
        };
        let roles = match (are_long, transacts) {
            (true, _) => JOURNALED,
            (_, true) => TRANSACTING,
            _ => ROLES,
        };
        let mut clients = Vec::new();
        for &(role, percent) in roles {
            if rng.chance(percent) {
                // The last step is in flight at the loss, or has just ended.
                let mut times = [loss_at, loss_at, last].map(|span| loss_at - part_of(span, rng));
                times.sort_unstable();
                let misses_answers = rng.chance(30) && role != Role::Lasting;
                clients.push(Actor {
                    role,
                    times,
                    misses_answers,
                    is_version_2: rng.chance(50) && setup.has_features(),
                });
            }
        }
        let trouble_at = part_of(loss_at / 2, rng);
        let ends_early = rng.chance(40) || trouble == StandbyDies;
        let crashes = rng.chance(if are_long { 25 } else { 5 });
        Self {
            replaces: rng.chance(50),
            clients,
            trouble,
            trouble_at,
            trouble_lasts: ends_early.then(|| part_of(loss_at - trouble_at, rng)),
            loss_at,
            hangs: rng.chance(10),
            crash: crashes.then(|| if are_long { draw_crash(setup, rng) } else { Duration::ZERO }),
            ending: None,
        }
    }
}

impl Lag {
    fn draw(setup: &Setup, rng: &mut Rng) -> Self {
        let all = [Trouble::StandbyHangs, Trouble::Cut, Trouble::Crash, Trouble::Switch];
        let otherwise = if rng.chance(60) { Trouble::Unread } else { Trouble::None };
        let trouble = all.get(rng.below(3 * all.len())).copied().unwrap_or(otherwise);
        let loss_at = rng.ms(300, 4_000) + setup.latency * 100;
        let producer = |_| Counter {
            longest: loss_at * 2 / [1, 4, TRANSACTIONS][rng.below(3)],
            is_version_2: rng.chance(50) && setup.has_features(),
        };
        Self {
            producers: (0..3).map(producer).collect(),
            trouble,
            trouble_at: part_of(loss_at, rng),
            loss_at,
            crash: rng.chance(15).then(|| draw_crash(setup, rng)),
            returns: trouble != Trouble::Unread && rng.chance(60),
        }
    }
}

/// Before or amid the replay of the journal.
fn draw_crash(setup: &Setup, rng: &mut Rng) -> Duration {
    part_of(Duration::from_millis(100) + setup.latency * 100, rng)
}

pub(super) fn part_of(time: Duration, rng: &mut Rng) -> Duration {
    time / 1_000 * u32::try_from(rng.below(1_000)).unwrap_or(0)
}
