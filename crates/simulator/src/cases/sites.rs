//! Cuts between three sites. All of them have to pass.

use super::{Case, SWITCH, case};
use crate::{
    plan::{Event, Step},
    setup::{Setup, Synchronous},
    sites::Sites,
    variety::Variety,
};
use pointsman_testkit::sites::{
    Change, Cut, Failure,
    Node::{self, Clients, Cluster, Etcd, Instance},
    Nodes,
    Site::{A, B, C},
    written::{self, Written},
};
use std::time::Duration;

/// No packet of the cluster in A reaches an instance.
const NO_ANSWERS: Change =
    Change::Cut(Cut { is_one_way: true, ..Cut::between(Nodes::of(&[Cluster(A)]), Nodes::INSTANCES) });
const HEAL: (Change, Duration) = (Change::Heal, Duration::from_secs(30));
/// The instances in A and C lose the standby, and later the active cluster is destroyed.
const LEADER_LOSES_STANDBY: Written =
    &[cut(&[Instance(A), Instance(C)], &[Cluster(B)], 25), (Change::Destroy, Duration::from_secs(12)), HEAL];
/// The instance in C loses the standby, and its clients the other instances.
const CLIENTS_ARE_STRANDED: Written =
    &[cut(&[Clients(C)], &[Instance(A), Instance(B)], 0), cut(&[Instance(C)], &[Cluster(B)], 32), HEAL];
/// The same, and that instance loses its peers too.
const CLIENTS_ARE_STRANDED_WITHOUT_PEERS: Written = &[
    cut(&[Clients(C), Instance(C)], &[Instance(A), Instance(B)], 0),
    cut(&[Instance(C)], &[Cluster(B)], 45),
    HEAL,
];
/// The active cluster is destroyed while the leader waits for the standby in place of the instance in C.
const HELPER_LOSES_ACTIVE: Written = &[
    cut(&[Clients(C)], &[Instance(A), Instance(B)], 0),
    cut(&[Instance(C)], &[Cluster(B)], 25),
    (Change::Destroy, Duration::from_secs(12)),
    HEAL,
];
/// The instance in B has no etcd. The one in C loses the site of the active cluster, and so do its clients.
const VOTES_ARE_TIED: Written = &[
    cut(&[Instance(B)], &[Etcd(A), Etcd(B), Etcd(C)], 0),
    cut(&[Clients(C), Instance(C)], &[Instance(A), Cluster(A)], 32),
    HEAL,
];
/// The active cluster gets tombstones that are not copied, and is then away for longer than it keeps them.
const TOMBSTONES_EXPIRE_UNCOPIED: Written = &[
    (reset(Nodes::of(&[Cluster(B)])), Duration::from_secs(12)),
    (Change::Heal, Duration::ZERO),
    (reset(Nodes::of(&[Cluster(A)])), Duration::from_secs(70)),
    (Change::Heal, Duration::from_secs(10)),
];
/// Two peers still confirm each other's updates, but only after 2 s.
const PEER_LINK_IS_SLOW: Written = &[
    (
        Change::Cut(Cut {
            failure: Failure::Delay(Duration::from_secs(1)),
            ..Cut::between(Nodes::of(&[Instance(A)]), Nodes::of(&[Instance(B), Instance(C)]))
        }),
        Duration::from_secs(45),
    ),
    HEAL,
];
/// The clients of each site lose its instance for a moment.
const CLIENTS_LOSE_THEIR_INSTANCE: Written = &[
    cut(&[Clients(A)], &[Instance(A)], 0),
    cut(&[Clients(B)], &[Instance(B)], 0),
    cut(&[Clients(C)], &[Instance(C)], 6),
    (Change::Heal, Duration::from_millis(300)),
];
/// The active cluster gets requests, and its answers are lost.
const ACTIVE_IS_MUTE: Written =
    &[(NO_ANSWERS, Duration::from_secs(12)), (Change::Heal, Duration::from_secs(10))];
/// The active cluster takes writes that are neither answered nor copied. It is back before their producers are.
const CLIENTS_RETURN_LAST: Written = &[
    (NO_ANSWERS, Duration::from_secs(1)),
    cut(&[Clients(A), Clients(B), Clients(C)], &[Instance(A), Instance(B), Instance(C)], 12),
    (Change::Heal, Duration::ZERO),
    cut(&[Clients(A), Clients(B), Clients(C)], &[Instance(A), Instance(B), Instance(C)], 5),
    HEAL,
];
/// The active cluster takes writes without an answer. The standby is lost right after it has taken over, and the former cluster returns first.
const BOTH_ARE_LOST: Written = &[
    (NO_ANSWERS, Duration::from_secs(1)),
    (reset(Nodes::of(&[Cluster(A)])), Duration::ZERO),
    (reset(Nodes::of(&[Cluster(B)])), Duration::from_secs(10)),
    HEAL,
];
/// The active cluster takes writes without an answer. The standby takes over, and is lost before their producers are back.
const CLIENTS_MISS_A_TERM: Written = &[
    (NO_ANSWERS, Duration::from_secs(1)),
    cut(&[Clients(A), Clients(B), Clients(C)], &[Instance(A), Instance(B), Instance(C)], 12),
    (reset(Nodes::of(&[Cluster(B)])), Duration::from_secs(1)),
    (Change::Heal, Duration::ZERO),
    (reset(Nodes::of(&[Cluster(B)])), Duration::ZERO),
    cut(&[Clients(A), Clients(B), Clients(C)], &[Instance(A), Instance(B), Instance(C)], 5),
    HEAL,
];
/// The active cluster takes writes without an answer. The standby is chosen, and given up before it has served.
const STANDBY_IS_TOO_SLOW: Written = &[
    (NO_ANSWERS, Duration::from_secs(4)),
    (
        Change::Cut(Cut {
            failure: Failure::Delay(Duration::from_secs(2)),
            ..Cut::between(Nodes::INSTANCES, Nodes::of(&[Cluster(B)]))
        }),
        Duration::from_secs(15),
    ),
    HEAL,
];
/// Two instances lose each other amid a transaction, and all forget its producer before the failover.
const PEERS_PART_BEFORE_A_FAILOVER: Written = &[
    cut(&[Instance(A)], &[Instance(C)], 4),
    cut(&[Instance(A), Instance(B), Instance(C)], &[Cluster(A)], 20),
    HEAL,
];
/// No instance reaches a cluster, and the active one is destroyed. An empty one replaces it before the failover has made its logs.
const REPLACED_AMID_A_FAILOVER: Written = &[
    (
        Change::Cut(Cut {
            failure: Failure::Reset,
            ..Cut::between(
                Nodes::of(&[Cluster(A), Instance(B), Cluster(B), Instance(C)]),
                Nodes::of(&[Instance(A), Etcd(A), Cluster(A), Etcd(B), Cluster(B), Etcd(C)]),
            )
        }),
        Duration::from_secs(10),
    ),
    (Change::Destroy, Duration::from_secs(5)),
    HEAL,
];

pub(super) const ALL: &[Case] = &[
    case(
        "one-instance-loses-the-standby",
        |usual| quiet(usual, Sites::PLAIN),
        &[scene(written::ONE_LOSES_STANDBY)],
    ),
    case(
        "abandoned-write-after-a-failback",
        |usual| quiet(synchronous(usual), Sites { lingering: Duration::from_secs(60), ..Sites::PLAIN }),
        &[scene(written::ALL_LOSE_ACTIVE), SWITCH],
    ),
    case("two-instances-lose-the-active-cluster", transacting, &[scene(written::TWO_LOSE_ACTIVE)]),
    case("leader-loses-both-clusters", transacting, &[scene(written::ONE_LOSES_BOTH)]),
    case(
        "site-of-the-active-cluster-is-deaf",
        |usual| quiet(synchronous(usual), Sites::PLAIN),
        &[scene(written::ACTIVE_SITE_IS_DEAF)],
    ),
    case(
        "peers-are-cut-after-a-failover",
        transacting,
        &[scene(written::ALL_LOSE_ACTIVE), scene(written::PEERS_LOSE_EACH_OTHER)],
    ),
    case(
        "refuse-waits-for-a-transaction",
        |usual| {
            let sites = Sites { sends_offsets: true, ..Sites::PLAIN };
            Setup { refuses_without_standby: true, ..synchronous(usual).on_sites(sites) }
        },
        &[scene(written::ALL_LOSE_STANDBY)],
    ),
    case(
        "refuse-without-a-journal",
        |usual| {
            let sites = Sites { has_journal: false, ..Sites::PLAIN };
            Setup { refuses_without_standby: true, ..synchronous(usual).on_sites(sites) }
        },
        // The transaction has one batch when the standby leaves, and wants to write another.
        &[
            Step::of(Event::PauseTransaction(Duration::from_secs(12))).pause(2_500),
            scene(written::ALL_LOSE_STANDBY),
        ],
    ),
    case(
        "instance-keeps-its-clients",
        |usual| quiet(usual, Sites { balancers_end_sessions: false, ..Sites::PLAIN }),
        &[scene(written::ONE_LOSES_ACTIVE)],
    ),
    case(
        "leader-fails-over-without-the-standby",
        |usual| usual.on_sites(Sites::PLAIN),
        &[scene(written::ONE_LOSES_BOTH)],
    ),
    case("leader-loses-a-synchronous-standby", transacting, &[scene(LEADER_LOSES_STANDBY)]),
    case("clients-reach-only-a-cut-off-instance", transacting, &[scene(CLIENTS_ARE_STRANDED)]),
    case("cut-off-instance-has-no-peers", transacting, &[scene(CLIENTS_ARE_STRANDED_WITHOUT_PEERS)]),
    case("helper-loses-the-active-cluster", transacting, &[scene(HELPER_LOSES_ACTIVE)]),
    case("late-tombstone-expires", |usual| quiet(usual, Sites::PLAIN), &[scene(TOMBSTONES_EXPIRE_UNCOPIED)]),
    case("peer-link-is-slow", transacting, &[scene(PEER_LINK_IS_SLOW)]),
    case("votes-are-tied", |usual| quiet(usual, Sites::PLAIN), &[scene(VOTES_ARE_TIED)]),
    case(
        "client-write-arrives-after-a-switch",
        // The new cluster takes it only before its producer's next batch. Producers are calm again when the switch has waited for a transaction.
        |usual| {
            synchronous(usual).on_sites(Sites { lingering: Duration::from_millis(1_800), ..Sites::PLAIN })
        },
        &[scene(CLIENTS_LOSE_THEIR_INSTANCE), SWITCH],
    ),
    case(
        "unanswered-write-and-a-fast-clock",
        |usual| Setup {
            refuses_without_standby: true,
            variety: Variety { skews_ms: [120_000, 0], ..Variety::default() },
            ..quiet(synchronous(usual), Sites::PLAIN)
        },
        &[scene(ACTIVE_IS_MUTE)],
    ),
    case(
        "isolated-site-with-a-fast-clock",
        |usual| Setup {
            variety: Variety { skews_ms: [120_000, 0], ..Variety::default() },
            ..quiet(synchronous(usual), Sites::PLAIN)
        },
        &[scene(CLIENTS_RETURN_LAST)],
    ),
    case(
        "write-is-resent-after-its-late-delivery",
        |usual| quiet(usual, Sites::PLAIN),
        &[scene(CLIENTS_RETURN_LAST)],
    ),
    case("standby-is-lost-amid-a-failover", |usual| quiet(usual, Sites::PLAIN), &[scene(BOTH_ARE_LOST)]),
    case(
        "peers-are-cut-before-a-failover",
        |usual| usual.on_sites(Sites::PLAIN),
        &[
            Step::of(Event::PauseTransaction(Duration::from_secs(30))).pause(2_500),
            scene(PEERS_PART_BEFORE_A_FAILOVER),
        ],
    ),
    case(
        "write-is-resent-after-two-failovers",
        |usual| quiet(usual, Sites::PLAIN),
        &[scene(CLIENTS_MISS_A_TERM)],
    ),
    case("failover-is-never-completed", transacting, &[scene(STANDBY_IS_TOO_SLOW)]),
    case("cluster-is-replaced-amid-a-failover", transacting, &[scene(REPLACED_AMID_A_FAILOVER)]),
    case("all-instances-lose-etcd", transacting, &[scene(written::ALL_LOSE_ETCD)]),
];

const fn reset(cluster: Nodes) -> Change {
    Change::Cut(Cut { failure: Failure::Reset, ..Cut::between(cluster, Nodes::INSTANCES) })
}

const fn cut(from: &[Node], to: &[Node], seconds: u64) -> (Change, Duration) {
    (Change::Cut(Cut::between(Nodes::of(from), Nodes::of(to))), Duration::from_secs(seconds))
}

const fn scene(written: Written) -> Step {
    Step::of(Event::Scene(written)).pause(0)
}

fn synchronous(usual: Setup) -> Setup {
    Setup { synchronous: Some(Synchronous::Clean), ..usual }
}

fn transacting(usual: Setup) -> Setup {
    synchronous(usual).on_sites(Sites::PLAIN)
}

/// Without transactions.
fn quiet(usual: Setup, sites: Sites) -> Setup {
    Setup { has_transactions: false, ..usual.on_sites(sites) }
}
