//! Faults that only certain applications or clocks meet. Those that [`known`](crate::known) names fail, and the others have to pass.

use super::{
    CRASH, Case, EXPIRE, QUIET, RESTART, RETURN, SWITCH, case, change, long_transactions, lose, own, plain,
    world,
};
use crate::{
    applications::WRITERS,
    change::{At, Change},
    old_records,
    plan::{Ending, Event, Fault, Step},
    setup::Setup,
    sys::clock::Clocks,
    variety::{EndReader, Idle, MINUTE_MS, Variety},
};
use pointsman_sandbox::client::GroupProtocol;
use std::time::Duration;

const FAIL: Step = lose(Ending::Sudden);
/// The standby gets no copies from here until after the failover.
const LAG: Step = QUIET.lag(1_500).pause(300);
/// The instance dies, and has not stored what it has learnt since the step before.
const UNSTORED: Step = QUIET.fault(0, Fault::Disk(Duration::from_secs(2)));

/// The leader logs that before it stores them.
const LOGS_MADE: &str = "the logs go on on";

pub(super) const ALL: &[Case] = &[
    case(
        "empty-partition-at-a-failover",
        |usual| {
            let end_readers = [Some(EndReader::Follower), None];
            with(usual, Variety { idle: Some([Idle::Never; 2]), end_readers, ..Variety::default() })
        },
        &[FAIL.pause(13_000), RETURN.pause(0)],
    ),
    case(
        "end-goes-back-at-a-failover",
        |usual| with(usual, engine(None)),
        &[LAG, Step::of(Event::Sleep(WRITERS, Duration::from_secs(8))).pause(700), FAIL, RETURN.pause(0)],
    ),
    case(
        "small-steps-after-a-failover",
        |usual| {
            with(usual, Variety { idle: Some([Idle::AtStart, Idle::AfterFailover]), ..engine(Some(1_000)) })
        },
        &[FAIL, RETURN.pause(0)],
    ),
    // The standby refuses copies, so the fence lasts.
    case(
        "leader-dies-in-the-fence-of-a-switch",
        small_steps_in_a_fleet,
        &[SWITCH.lag(1_500).fault(700, Fault::CrashLeader)],
    ),
    case(
        "leader-dies-before-the-logs-of-a-switch",
        small_steps_in_a_fleet,
        &[SWITCH.fault_at(LOGS_MADE, 0, Fault::CrashLeader)],
    ),
    case(
        "lone-instance-dies-in-a-switch",
        |usual| with(usual, engine(Some(100))),
        &[SWITCH.fault_at("switch: an operator's command", 1, Fault::Disk(Duration::from_millis(500)))],
    ),
    case(
        "member-returns-to-its-former-self",
        heartbeating,
        &[SWITCH.pause(300), Step::of(Event::Reset).pause(0), FAIL, RETURN.pause(0)],
    ),
    case(
        "switch-back-after-a-restart",
        heartbeating,
        &[SWITCH.pause(0), QUIET.fault(0, CRASH).pause(4_000), SWITCH.pause(3_000)],
    ),
    case(
        "restart-while-the-other-chain-hangs",
        |usual| Setup { is_replicated: false, ..super::crossed(heartbeating(usual)) },
        &[lose(Ending::Hangs).fault(0, Fault::Restart { instance: 0, down: Duration::from_secs(4) }), RETURN],
    ),
    case(
        "static-member-comes-back",
        |usual| {
            with(usual, Variety { protocol: GroupProtocol::Consumer, is_static: true, ..Variety::default() })
        },
        &[FAIL.pause(3_000), RETURN.pause(0), SWITCH.pause(3_000)],
    ),
    case(
        "static-member-after-a-restart",
        classic_static,
        &[FAIL.pause(3_000), RETURN.pause(0), QUIET.fault(0, CRASH).pause(0), FAIL, RETURN.pause(0)],
    ),
    case(
        "stale-member-blocks-copied-commits",
        heartbeating,
        &[FAIL.pause(10_000), RETURN.fault(30, CRASH).pause(8_500), FAIL.fault(10, RESTART), RETURN.pause(0)],
    ),
    case(
        "stale-member-on-a-shared-cluster",
        |usual| super::crossed(heartbeating(usual)),
        &[FAIL.pause(10_000), RETURN.fault(30, CRASH).pause(8_500), FAIL.fault(10, RESTART), RETURN.pause(0)],
    ),
    case(
        "crash-right-after-a-switch",
        |usual| usual,
        &[SWITCH.pause(0), UNSTORED, SWITCH.pause(0), UNSTORED],
    ),
    case(
        "switch-amid-a-transaction-and-a-slow-clock",
        |usual| {
            // Each instance is over 14 minutes behind the brokers.
            let clocks = Clocks { seed: 237, most_ms: 600_000, ..Clocks::default() };
            Setup { variety: Variety { clocks, ..Variety::default() }, ..long_transactions(usual) }
        },
        &[SWITCH, SWITCH],
    ),
    case(
        "producer-clock-is-ahead",
        |usual| with(usual, Variety { skews_ms: [2 * MINUTE_MS, 0], ..Variety::default() }),
        &[LAG, FAIL, RETURN],
    ),
    case(
        "deleted-copies-and-a-fast-clock",
        |usual| {
            // By the clock of the first instance, each record has expired when it is written.
            let clocks = Clocks { seed: 10_098_350_269_124_967_055, most_ms: 600_000, ..Clocks::default() };
            Setup { variety: Variety { clocks, ..Variety::default() }, ..world(usual) }
        },
        &[EXPIRE.pause(200), change(Change::DeleteRecords(At::Standby))],
    ),
    own("old-records-in-transactions", |usual| Setup { prefix: "", ..world(usual) }, old_records::play),
    case(
        "stray-write-and-a-slow-clock",
        // The instance is 45 s behind.
        |usual| {
            with(
                usual,
                Variety { clocks: Clocks { most_ms: 60_000, ..Clocks::default() }, ..Variety::default() },
            )
        },
        &[SWITCH.pause(1_000), Step::of(Event::Stray { is_resent: true })],
    ),
];

fn with(usual: Setup, variety: Variety) -> Setup {
    Setup { variety, ..plain(usual) }
}

fn heartbeating(usual: Setup) -> Setup {
    with(usual, Variety { protocol: GroupProtocol::Consumer, ..Variety::default() })
}

fn classic_static(usual: Setup) -> Setup {
    with(usual, Variety { is_static: true, ..Variety::default() })
}

/// With the keys of `init`, so the seed decides the kind of replication.
fn small_steps_in_a_fleet(usual: Setup) -> Setup {
    let setup = with(usual, engine(Some(100))).with_peers(false);
    Setup { is_patient: true, latency: Duration::from_millis(2), ..setup }
}

fn engine(limit: Option<u64>) -> Variety {
    Variety { end_readers: [Some(EndReader::Engine { limit }), None], ..Variety::default() }
}
