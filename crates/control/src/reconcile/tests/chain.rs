//! The effects of a chain's events.

use super::super::calls::ChainCall;
use super::{
    super::effects::{
        Effect::{Count, Publish, Refresh, Save},
        Effects,
    },
    bench::Bench,
};
use pointsman_core::{cluster::health::Standing, failover::Action};

#[tokio::test(start_paused = true)]
async fn a_failover_publishes_and_stores_its_fence_before_any_cluster_serves() {
    let mut bench = Bench::serving("positions: switch_point");
    let fence = bench.decisions.generation + 1;

    let effects = bench.report("a", Standing::Lost);

    assert_eq!(effects, [Count(fence), Publish(fence), Save]);
    assert_eq!(bench.active(), None);
}

#[tokio::test(start_paused = true)]
async fn an_activation_is_published_and_then_stored_with_the_newest_groups() {
    let mut bench = Bench::serving("positions: switch_point");
    bench.report("a", Standing::Lost);

    let effects = bench.pass_fence();

    assert!(matches!(effects[..], [Count(_), Publish(_), Refresh(_), Save, ..]), "{effects:?}");
    assert_eq!(bench.active(), Some("b"));
}

#[tokio::test(start_paused = true)]
async fn the_chain_of_a_follower_decides_nothing() {
    let mut bench = Bench::serving("positions: switch_point");
    bench.fleet = Some(bench.follower());

    let effects = bench.report("a", Standing::Lost);

    assert_eq!((effects, bench.active()), (vec![], Some("a")));
}

#[tokio::test(start_paused = true)]
async fn the_ticket_of_a_fence_is_taken_after_its_write() {
    let mut bench = Bench::serving("positions: switch_point");
    let fence = ChainCall::CarryOut(Action::Fence { generation: 7 });

    let effects = bench.call(|chain, cx| fence.run(chain, cx));

    assert_eq!(effects, Effects::of([Publish(7), Save]).then(ChainCall::KeepTicketAndAwaitFence(7)));
}

#[tokio::test(start_paused = true)]
async fn standings_are_stepped_in_the_order_of_the_chain() {
    let mut bench = Bench::serving("positions: switch_point");

    let effects = bench.call(|chain, cx| ChainCall::StepStandings.run(chain, cx));

    let calls = ["a", "b"].map(|cluster| ChainCall::StepStanding(cluster.into()));
    assert_eq!(effects, Effects::NONE.then_each(calls));
}
