//! Lean days with a name and a written script. Each has to pass.

use super::{
    history::LOG,
    script::{Actor, Counter, Ending, Lag, Role, Round, STEPS, Script, Trouble},
};
use crate::{
    cases::{Case, lean},
    setup::{Setup, Synchronous},
};
use std::time::Duration;

pub(crate) const ALL: &[Case] = &[
    lean("new-topic-on-a-cluster-that-hangs", plain, new_topic),
    lean("batch-resent-to-a-topic-that-has-waited", plain, resent_after_a_wait),
    lean("commit-for-a-topic-with-a-slow-copy", plain, commit_with_a_slow_copy),
    lean("first-batch-resent-after-a-restart", journaled, resent_after_a_restart),
    lean(
        "transactions-meet-new-lanes",
        |usual| Setup { brokers: 3, ..near(usual) },
        transactions_meet_new_lanes,
    ),
    lean("offsets-without-a-member-while-a-cluster-joins", near, offsets_during_a_join),
    lean("output-with-a-slow-copy", journaled, slow_output),
    lean("commits-during-a-rejoin", lagging, || after_a_switch(3_000)),
    lean("loss-right-after-a-rejoin", |usual| lagging(usual).with_peers(false), || after_a_switch(0)),
];

/// Creations are in flight when the cluster stops answering. Its silence must not take a new topic out of sync.
fn new_topic() -> Script {
    let clients = vec![
        actor(Role::Creator, [0, 70, 80]),
        actor(Role::Creator, [0, 76, 80]),
        actor(Role::Idempotent, [0, 40, 78]),
    ];
    Script::Synchronous(vec![Round { hangs: true, ..round(clients, 80, Ending::Failover) }])
}

/// Only the lost cluster has the batch, and its producer can resend it only after its late delivery.
fn resent_after_a_wait() -> Script {
    let producer = Actor { misses_answers: true, ..actor(Role::Idempotent, [10, 900, 1_170]) };
    let trouble = Trouble::StandbyRefuses(LOG);
    Script::Synchronous(vec![Round { trouble, ..round(vec![producer], 1_200, Ending::TopicWaits) }])
}

/// The topic has left the set in sync, and its commits still have to reach the standby.
fn commit_with_a_slow_copy() -> Script {
    let clients = vec![
        actor(Role::Idempotent, [0, 150, 1_190]),
        actor(Role::Consumer, [100, 1_000, 1_170]),
        actor(Role::Plain, [0, 50, 900]),
    ];
    let (trouble, trouble_at) = (Trouble::StandbyRefuses(LOG), ms(100));
    Script::Synchronous(vec![Round { trouble, trouble_at, ..round(clients, 1_200, Ending::TopicWaits) }])
}

/// The transaction is replayed without a batch, so only the instance knows where its sequence numbers begin on the new cluster.
fn resent_after_a_restart() -> Script {
    let producer = Actor { misses_answers: true, ..actor(Role::Lasting, [200, 400, 600]) };
    Script::Synchronous(vec![Round {
        crash: Some(ms(1_500)),
        ..round(vec![producer], 900, Ending::Failover)
    }])
}

/// After a switch the partitions of the output are on their way to different lanes, and one of those finds a transaction first.
fn transactions_meet_new_lanes() -> Script {
    let clients = vec![
        actor(Role::Idempotent, [0, 500, 1_490]),
        actor(Role::Lasting, [350, 450, 1_510]),
        Actor { is_version_2: true, ..actor(Role::Lasting, [400, 600, 1_480]) },
    ];
    let (trouble, trouble_at, loss_at, crash) = (Trouble::Switch, ms(100), ms(1_500), Some(ms(50)));
    // An open transaction with group offsets can keep the former cluster out of sync, so either ending is right.
    Script::Synchronous(vec![Round { clients, trouble, trouble_at, loss_at, crash, ..Round::default() }])
}

/// An instance restarts at the first loss. At the second, transactions commit offsets right after the former cluster has joined.
fn offsets_during_a_join() -> Script {
    let clients = || {
        vec![
            actor(Role::Idempotent, [0, 10, 30]),
            actor(Role::Transactional, [0, 5, 20]),
            actor(Role::Lasting, [10, 20, 30]),
        ]
    };
    let first = Round { crash: Some(ms(50)), ..round(clients(), 32, Ending::Failover) };
    Script::Synchronous(vec![first, round(clients(), 32, Ending::Failover)])
}

/// Only the output is behind. Its late records would come without the offsets of their transactions, so the whole standby has to leave.
fn slow_output() -> Script {
    let clients = vec![
        actor(Role::Idempotent, [0, 20, 990]),
        actor(Role::Lasting, [150, 800, 980]),
        actor(Role::Neighbour, [0, 120, 950]),
        actor(Role::Transactional, [0, 700, 900]),
    ];
    let (trouble, trouble_at) = (Trouble::StandbyHangs, ms(100));
    Script::Synchronous(vec![Round { trouble, trouble_at, ..round(clients, 1_000, Ending::ChainWaits) }])
}

/// The former cluster rejoins while transactions commit. It takes over when it is ready, and not before so many ms after the switch began.
fn after_a_switch(loss_after: u64) -> Script {
    let producer = |longest, is_version_2| Counter { longest: ms(longest), is_version_2 };
    Script::Asynchronous(Lag {
        producers: vec![producer(300, false), producer(300, true), producer(2_000, false)],
        trouble: Trouble::Switch,
        trouble_at: ms(500),
        loss_at: ms(500 + loss_after),
        crash: None,
        returns: true,
    })
}

/// A killed cluster without trouble.
fn round(clients: Vec<Actor>, loss_at: u64, ending: Ending) -> Round {
    Round { clients, loss_at: ms(loss_at), ending: Some(ending), ..Round::default() }
}

fn actor(role: Role, times: [u64; STEPS]) -> Actor {
    Actor { role, times: times.map(ms), misses_answers: false, is_version_2: false }
}

fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

fn plain(usual: Setup) -> Setup {
    Setup {
        synchronous: Some(Synchronous::Lean),
        brokers: 1,
        prefix: "",
        has_large_records: false,
        latency: ms(2),
        ..usual
    }
}

fn journaled(usual: Setup) -> Setup {
    Setup { has_long_transactions: true, ..plain(usual) }
}

fn near(usual: Setup) -> Setup {
    Setup { latency: Duration::from_micros(200), ..journaled(usual) }
}

fn lagging(usual: Setup) -> Setup {
    Setup { synchronous: None, is_lagging: true, brokers: 3, ..journaled(usual) }
}
