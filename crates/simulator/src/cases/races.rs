//! Cases in which two things have to meet within milliseconds. Each has to pass.

use super::{
    CRASH, CUT, Case, KILL, QUIET, RESTART, RETURN, SWITCH, SWITCHED, case, change, lose, mesh, own, plain,
    uncopied, world,
};
use crate::{
    change::{At, Change},
    plan::{Ending, Event, Fault, Step},
    setup::{Setup, Synchronous},
    slow_standby,
};
use std::time::Duration;

const SUDDEN: Step = lose(Ending::Sudden);
/// The transactions of a mesh are on its second chain.
const SUDDEN_SECOND: Step = Step::of(Event::Lose { chain: 1, ending: Ending::Sudden });
const STRAY: Step = Step::of(Event::Stray { is_resent: false }).pause(0);
const ADD_MEMBERS: Step = QUIET.fault(0, Fault::Join);
const REPLAYED: &str = "the journal is replayed, and 1 open transactions go on";

pub(super) const ALL: &[Case] = &[
    own("commit-overtakes-a-note", near_fleet, slow_standby::commit_overtakes_a_note),
    own("commit-is-resent-elsewhere", near_fleet, slow_standby::commit_is_resent_elsewhere),
    own("refresh-meets-a-commit", near_fleet, slow_standby::refresh_meets_a_commit),
    own("abort-meets-a-commit", near_fleet, slow_standby::abort_meets_a_commit),
    // The successor has ended its own copier at the fence, and still has to find the copies of the last second.
    case(
        "leader-stops-amid-a-failover",
        |usual| usual.with_peers(false),
        &[SUDDEN.fault_at(SWITCHED, 0, Fault::RestartLeader), RETURN],
    ),
    // The standby's marks are forgotten when it leaves, also those of the partitions that only a quiet Fetch names.
    case(
        "standby-rejoins-among-quiet-partitions",
        |usual| Setup { partitions: 130, ..synchronous(fleet(usual)) },
        &[QUIET.pause(9_000), super::LOSE_STANDBY.pause(9_000), RETURN.pause(9_000), SUDDEN, RETURN],
    ),
    // A stray write pushes a copy from its place. The producer resends that batch after the failover.
    case(
        "resent-batch-has-a-misplaced-copy",
        |usual| Setup { synchronous: Some(Synchronous::Unclean), ..slow(plain(usual)) },
        &[SWITCH, STRAY, logged("the standby has other records"), SUDDEN],
    ),
    // The batch is resent on a new connection while the fence still holds it in the dead one.
    case("dead-connection-holds-a-batch", |usual| slow(plain(usual)), &[SWITCH.lag(700).fault(300, CUT)]),
    // The new process does not know the copied batches. The cleaner then removes the first instance of a duplicate.
    case(
        "duplicate-outlives-its-first-instance",
        |usual| synchronous(slow(plain(usual))),
        &[SUDDEN.fault(0, CRASH).pause(4_000), RETURN],
    ),
    // The new process cannot place the commit of a member from before a return, which then drops its id. The group must not wait for that.
    case(
        "commit-is-refused-after-a-restart",
        uncopied,
        &[KILL, RETURN.pause(3_000), QUIET.fault(0, CRASH), logged("OffsetCommit: UNKNOWN_MEMBER_ID")],
    ),
    case("member-joins-a-fleet-at-a-switch", fleet, super::JOIN_AT_A_SWITCH),
    case(
        "heartbeating-member-joins-at-a-switch",
        |usual| {
            let mut setup = fleet(usual);
            setup.variety.protocol = pointsman_sandbox::client::GroupProtocol::Consumer;
            setup
        },
        super::JOIN_AT_A_SWITCH,
    ),
    case(
        "fleet-fails-over-after-a-stray-write",
        fleet,
        &[SWITCH, Step::of(Event::Stray { is_resent: true }).pause(50), SUDDEN],
    ),
    case(
        "standby-in-sync-has-a-stray-write",
        |usual| synchronous(fleet(usual)),
        &[SWITCH, Step::of(Event::Stray { is_resent: true }).pause(0), SUDDEN],
    ),
    case("member-joins-before-a-switch", fleet, &[ADD_MEMBERS.pause(0), SWITCH]),
    // The leader of a group learns of the new partition at the switch, and joins again without being asked.
    case(
        "member-rejoins-by-itself-at-a-switch",
        fleet,
        &[Step::of(Event::Grow).pause(0), ADD_MEMBERS, SWITCH],
    ),
    // One instance stops the copy, another one begins it anew, and the third one has heard only of the stop.
    case(
        "copy-begins-anew-on-another-instance",
        |usual| synchronous(world(fleet(usual))),
        &[SWITCH.pause(100), change(Change::StandbyDefault), SWITCH],
    ),
    // The copier still knows where the deleted copy has ended.
    case(
        "copy-is-deleted-after-a-switch",
        |usual| synchronous(slow(world(fleet(usual)))),
        &[SWITCH.pause(0), change(Change::DeleteCopy), SWITCH],
    ),
    // The followers hear of the deletion before one of them leads. No id shows that the next topic is another one.
    case(
        "leader-dies-at-a-deletion",
        |usual| Setup { has_topic_ids: false, ..synchronous(world(fleet(usual))) },
        &[change(Change::RecreateWithoutLeader), SUDDEN],
    ),
    case(
        "leader-dies-while-records-are-deleted",
        |usual| world(fleet(usual)),
        &[change(Change::DeleteRecordsWithoutLeader), SUDDEN],
    ),
    // The new process has missed the election, so its answers wait until it has checked the copies that others make.
    case(
        "instance-starts-after-an-election",
        |usual| synchronous(world(fleet(usual))),
        &[change(Change::UncleanElection(At::Active)).fault(0, CRASH), SWITCH, SWITCH],
    ),
    // The new process has to look up the time-out of a producer that it renews on the next cluster.
    case(
        "producer-is-renewed-after-a-restart",
        |usual| Setup { has_long_transactions: true, prefix: "", ..usual },
        &[QUIET.fault(0, CRASH).pause(0), SWITCH, open(true), SUDDEN.fault(0, CRASH), RETURN],
    ),
    case(
        "transaction-goes-on-in-the-second-chain",
        |usual| synchronous(slow_transactions(usual)),
        &[open(true), SUDDEN_SECOND, logged(REPLAYED), RETURN],
    ),
    // The abort names no topic, and the new process does not know its producer.
    case(
        "abort-follows-a-replay-and-a-restart",
        slow_transactions,
        &[open(false).pause(50), SUDDEN_SECOND.fault_at(SWITCHED, 10, RESTART), logged(REPLAYED), RETURN],
    ),
];

fn fleet(usual: Setup) -> Setup {
    plain(usual).with_peers(false)
}

/// More is in flight then.
fn slow(usual: Setup) -> Setup {
    Setup { latency: Duration::from_millis(10), ..usual }
}

fn synchronous(usual: Setup) -> Setup {
    Setup { synchronous: Some(Synchronous::Clean), ..usual }
}

/// Only the network in memory can delay a link.
fn near_fleet(usual: Setup) -> Setup {
    let near = Setup { brokers: 1, prefix: "", latency: Duration::from_micros(200), ..usual };
    Setup { has_large_records: false, ..synchronous(near) }.with_peers(false)
}

/// They last longer than a failover and a restart.
fn slow_transactions(usual: Setup) -> Setup {
    let latency = Duration::from_millis(2);
    Setup { has_transactions: true, has_long_transactions: true, prefix: "", latency, ..mesh(usual) }
}

const fn open(commits: bool) -> Step {
    Step::of(Event::OpenTransaction { commits }).pause(0)
}

const fn logged(text: &'static str) -> Step {
    Step::of(Event::Logged(text)).pause(0)
}
