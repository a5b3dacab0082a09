//! The proposals of a fleet's leader.

use super::{
    super::membership::{Fleet, FleetEffect},
    bench::{Bench, snapshot},
};
use crate::state::State;
use pointsman_core::Now;
use std::sync::Arc;

const ELECTION: u64 = 7;
const PROPOSED: u64 = 20;

fn state() -> State {
    State { generation: PROPOSED, ..State::default() }
}

/// A leader with a proposal in flight.
fn proposing() -> (Bench, Fleet) {
    let mut bench = Bench::serving("positions: one_log");
    let mut fleet = bench.follower();
    bench.decisions.generation = PROPOSED;
    fleet.begin_leading(ELECTION);
    fleet.send_proposal(&bench.local(), snapshot(PROPOSED), state());
    (bench, fleet)
}

#[tokio::test(start_paused = true)]
async fn no_generation_is_proposed_twice() {
    let (_bench, mut fleet) = proposing();
    assert_eq!(fleet.next_proposal(), None);
    fleet.end_leading();

    fleet.begin_leading(ELECTION + 1);

    assert_eq!(fleet.next_proposal(), Some(PROPOSED + 1));
}

#[tokio::test(start_paused = true)]
async fn only_the_failure_of_the_proposal_in_flight_ends_the_lead() {
    let (bench, mut fleet) = proposing();

    let effects =
        [PROPOSED - 1, PROPOSED].map(|failed| fleet.on_not_stored(&bench.local(), failed, "no room"));

    assert!(matches!(effects, [None, Some(FleetEffect::StepDown)]), "{effects:?}");
}

#[tokio::test(start_paused = true)]
async fn a_leader_steps_down_after_another_election_or_when_its_proposal_is_overdue() {
    let (_bench, fleet) = proposing();

    let cases = [(ELECTION, 1), (ELECTION + 1, 1), (ELECTION, 60)];
    let found = cases.map(|(election, second)| fleet.must_step_down(Some(election), Now::from_secs(second)));

    assert_eq!(found, [false, true, true]);
}

#[tokio::test(start_paused = true)]
async fn a_stored_state_is_not_the_own_proposal_unless_etcd_has_the_own_election() {
    let (_bench, mut fleet) = proposing();

    let published = fleet.take_proposal(&Arc::new(state()), &[]);

    assert!(published.is_none() && fleet.state.generation == 0);
}
