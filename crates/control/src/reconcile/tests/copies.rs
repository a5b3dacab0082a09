//! The effects of a copier's requests.

use super::{
    super::{
        calls::SyncCall,
        chain::Chain,
        effects::{
            Effect::{self, Decide, Hurry},
            Effects,
        },
    },
    bench::Bench,
};
use crate::replication::{Request, Vote};
use pointsman_core::log::ClusterId;
use tokio::sync::oneshot::{channel, error::TryRecvError};

const STANDBY: ClusterId = ClusterId(1);

fn vote(bench: &mut Bench, vote: Vote) -> Vec<Effect> {
    bench.drive(|chain, cx| chain.on_copier_request(cx, Request::Vote(chain.machine.term(), STANDBY, vote)))
}

fn store(bench: &mut Bench) {
    bench.decisions.stored = bench.decisions.generation;
    bench.drive(Chain::check_in_sync);
}

fn is_awaited(bench: &Bench) -> bool {
    bench.chain.synchronous().is_some_and(|view| view.awaited.contains(&STANDBY))
}

#[tokio::test(start_paused = true)]
async fn a_vote_is_answered_only_when_its_decision_is_stored() {
    let (mut bench, (reply, mut answer)) = (Bench::serving("replication: synchronous"), channel());
    assert_eq!(vote(&mut bench, Vote::Await(reply)), [Decide]);
    let decided = bench.decisions.generation;
    bench.drive(Chain::check_in_sync);
    assert_eq!(answer.try_recv(), Err(TryRecvError::Empty));

    store(&mut bench);

    assert_eq!(answer.try_recv(), Ok(decided));
}

#[tokio::test(start_paused = true)]
async fn answers_wait_for_a_standby_that_is_behind_until_the_store_knows_that() {
    let mut bench = Bench::serving("replication: synchronous");
    vote(&mut bench, Vote::Await(channel().0));
    vote(&mut bench, Vote::Behind("it is slow".into()));
    let effects = bench.drive(Chain::check_in_sync);
    assert!(matches!(effects[..], [.., Hurry(_), Decide]) && is_awaited(&bench), "{effects:?}");

    store(&mut bench);

    assert!(!is_awaited(&bench));
}

#[tokio::test(start_paused = true)]
async fn a_follower_refuses_to_wait_for_a_standby_by_itself() {
    let (mut bench, (reply, mut answer)) = (Bench::serving("replication: synchronous"), channel());
    bench.fleet = Some(bench.follower());

    let effects = vote(&mut bench, Vote::Await(reply));

    assert_eq!((effects, answer.try_recv()), (vec![], Err(TryRecvError::Closed)));
}

#[tokio::test(start_paused = true)]
async fn the_chain_keeps_the_reply_to_a_vote_while_it_is_decided() {
    let mut bench = Bench::serving("replication: synchronous");
    let request = Request::Vote(bench.chain.machine.term(), STANDBY, Vote::Await(channel().0));
    let next = bench.decisions.generation + 1;

    let effects = bench.call(|chain, cx| chain.on_copier_request(cx, request));

    assert_eq!(effects, Effects::of([Decide]).then(SyncCall::ConfirmVote(next)));
    assert!(bench.chain.replies.vote.is_some());
}
