//! Cuts between three sites. Those that [`known`](crate::known) names fail, and the others have to pass.

use super::{Case, SWITCH, case};
use crate::{
    plan::{Event, Step},
    setup::{Setup, Synchronous},
    sites::Sites,
};
use pointsman_testkit::sites::written::{self, Written};
use std::time::Duration;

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
        "instance-keeps-its-clients",
        |usual| quiet(usual, Sites { balancers_end_sessions: false, ..Sites::PLAIN }),
        &[scene(written::ONE_LOSES_ACTIVE)],
    ),
    case(
        "leader-fails-over-without-the-standby",
        |usual| usual.on_sites(Sites::PLAIN),
        &[scene(written::ONE_LOSES_BOTH)],
    ),
    case("all-instances-lose-etcd", transacting, &[scene(written::ALL_LOSE_ETCD)]),
];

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
