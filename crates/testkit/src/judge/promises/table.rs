//! The rows. After a change, `UPDATE_GOLDEN=1 cargo test -p pointsman-testkit --lib promises` rewrites the tables of Guarantees.

use super::{Effect, Effect::*, Event, Mode::*, Promise};

const NOTHING: Promise = Promise {
    event: Event::Stall,
    modes: &[],
    lost: &[],
    repeated: &[],
    reordered: &[],
    errors: &[],
    paused: &[],
};

/// What clients of one Kafka cluster see when a broker fails.
const RECONNECT: Promise = Promise {
    repeated: &[ResentPlain, Uncommitted],
    reordered: &[Retried],
    errors: &[ConsumerError, ProducerError],
    paused: &[Lasts, Pause(2), Session],
    ..NOTHING
};

/// The new cluster does not know a batch whose acknowledgement was lost before a move.
const RESENT_AFTER_FAULT: Effect =
    ResentWith(&[Event::Instance, Event::LoneInstance, Event::Etcd, Event::Connections]);

const SWITCH: Promise =
    Promise { event: Event::Switch, repeated: &[RESENT_AFTER_FAULT], paused: &[Pause(5)], ..NOTHING };

const FAILOVER: Promise = Promise {
    event: Event::Failover,
    errors: &[Abort, Fenced, ConsumerError, ProducerError],
    paused: &[Pause(8)],
    ..NOTHING
};

/// A synchronous standby that cannot follow leaves after its `timeout`.
const OUT_OF_SYNC: Effect = SynchronousPause(5);

const CUT: Promise = Promise {
    event: Event::Cut,
    errors: &[Abort, ConsumerError, ProducerError],
    paused: &[UntilStable, Session],
    ..RECONNECT
};

const ELECTION: Promise = Promise {
    event: Event::UncleanElection,
    lost: &[Released("truncated records without a copy"), EndBack, CopiedAgain],
    repeated: &[TruncatedAgain, OffsetsAgain],
    reordered: &[TruncatedLate],
    paused: &[Pause(2), OUT_OF_SYNC],
    ..NOTHING
};

/// The first row that fits counts.
pub(super) const ROWS: &[Promise] = &[
    Promise { modes: &[Synchronous, Asynchronous, FirstCopy, OneLog], ..SWITCH },
    Promise {
        modes: &[SwitchPoint],
        lost: &[Stranded, LatestSkips, OtherEnds],
        repeated: &[RESENT_AFTER_FAULT, Uncommitted],
        reordered: &[Other("reads until the member rejoins")],
        errors: &[ConsumerError],
        paused: &[Pause(5), Other("`consumer_drain` for consumers")],
        ..SWITCH
    },
    Promise { modes: &[IdenticalOffsets], repeated: &[Uncommitted], errors: &[ConsumerError], ..SWITCH },
    Promise {
        modes: &[MirrorMaker],
        lost: &[Other("up to 5 offsets of a partition may be uncopied"), OtherEnds],
        repeated: &[SinceCheckpoint],
        reordered: &[LateCopies],
        errors: &[ConsumerError],
        ..SWITCH
    },
    Promise { event: Event::Switch, ..PASSTHROUGH },
    Promise {
        modes: &[Synchronous],
        repeated: &[ResentPlain, ResentWith(&[Event::Instance, Event::LoneInstance]), Uncommitted],
        errors: &[ConsumerError, ProducerError, Continued],
        ..FAILOVER
    },
    Promise {
        modes: &[Asynchronous],
        lost: &[
            UncopiedLost,
            Other("a transaction is whole or absent, with [these exceptions](transactions.md#asynchronous)"),
            OffsetsForgotten,
        ],
        repeated: &[
            ResentPlain,
            ResentWith(&[Event::Instance, Event::LoneInstance, Event::Migration]),
            UncopiedAgain,
            UncopiedCommits,
        ],
        reordered: &[UncopiedLate, Retried],
        ..FAILOVER
    },
    Promise {
        modes: &[FirstCopy],
        lost: &[UncopiedLost, HalfTransaction, ValuesPassed],
        repeated: &[Resent, MovedAgain, UncopiedCommits],
        reordered: &[UncopiedLate, UnreadLate, Retried],
        paused: &[Pause(8), History],
        ..FAILOVER
    },
    Promise {
        modes: &[OneLog],
        lost: &[Other("unread records, until the cluster is back"), ValuesPassed],
        repeated: &[Resent, MovedAgain, Uncommitted],
        reordered: &[UnreadLate, Retried],
        paused: &[Pause(8), History],
        ..FAILOVER
    },
    Promise {
        modes: &[SwitchPoint],
        lost: &[Stranded, OtherEnds],
        repeated: &[Resent, Uncommitted],
        reordered: &[UnreadLate, Retried],
        ..FAILOVER
    },
    Promise {
        modes: &[IdenticalOffsets],
        lost: &[Other("uncopied records"), EndBack],
        repeated: &[ResentPlain, Uncommitted],
        reordered: &[Retried],
        errors: &[Other("producers of uncopied records can fail"), ConsumerError, ProducerError],
        ..FAILOVER
    },
    Promise {
        modes: &[MirrorMaker],
        lost: &[Unmirrored, OtherEnds],
        repeated: &[Resent, SinceCheckpoint],
        reordered: &[LateCopies, Retried],
        ..FAILOVER
    },
    PASSTHROUGH,
    Promise { event: Event::Hang, paused: &[Pause(9), Other("that of the failover")], ..NOTHING },
    Promise {
        event: Event::Return,
        modes: &[Synchronous, Asynchronous],
        paused: &[Pause(2), OpenTransaction],
        ..NOTHING
    },
    Promise {
        event: Event::Return,
        repeated: &[Uncommitted, OutageAgain],
        errors: &[ConsumerError],
        paused: &[Pause(20)],
        ..NOTHING
    },
    Promise { event: Event::Standby, modes: &[Synchronous], paused: &[Pause(5)], ..NOTHING },
    Promise { event: Event::Standby, modes: &[Asynchronous], ..NOTHING },
    Promise { event: Event::Standby, paused: &[Lasts], ..NOTHING },
    Promise { event: Event::Refusal, errors: &[Abort, ProducerError], paused: &[Refused(5)], ..NOTHING },
    Promise { event: Event::Replication, lost: &[NoCopyYet], repeated: &[ValuesAgain], ..NOTHING },
    Promise {
        event: Event::HomeChain,
        repeated: &[Uncommitted],
        errors: &[ConsumerError],
        paused: &[Lasts, Pause(9)],
        ..NOTHING
    },
    Promise { event: Event::Migration, ..SWITCH },
    Promise {
        event: Event::Reset,
        repeated: &[Rewound],
        errors: &[ConsumerError],
        paused: &[Pause(2)],
        ..NOTHING
    },
    Promise { event: Event::Rebalance, repeated: &[Uncommitted], paused: &[Lasts, Session], ..NOTHING },
    Promise { event: Event::Instance, ..RECONNECT },
    Promise { event: Event::LoneInstance, errors: &[Abort, ConsumerError, ProducerError], ..RECONNECT },
    Promise { event: Event::MoveWithoutPeers, errors: &[Abort], ..NOTHING },
    Promise { event: Event::Etcd, ..RECONNECT },
    Promise { event: Event::Connections, ..RECONNECT },
    Promise { modes: &[Synchronous], ..CUT },
    Promise { lost: &[CopyPauses], ..CUT },
    Promise { event: Event::CutOff, paused: &[Lasts, Session], ..CUT },
    Promise { event: Event::Stall, paused: &[Lasts], ..NOTHING },
    Promise {
        event: Event::PartialOutage,
        lost: &[Other(
            "for partitions that have lost their leader and transactions that cannot end, it is a failover",
        )],
        errors: &[Abort, ConsumerError, ProducerError],
        paused: &[Pause(35)],
        ..RECONNECT
    },
    Promise {
        event: Event::Unprotected,
        reordered: &[Retried, Other("in other topics, parts of its transactions come late")],
        repeated: &[
            ResentPlain,
            ResentWith(&[Event::Instance, Event::LoneInstance]),
            ResentAmongThree,
            UncopiedAgain,
            UncopiedCommits,
        ],
        errors: FAILOVER.errors,
        ..RECONNECT
    },
    Promise { event: Event::Unavailable, errors: FAILOVER.errors, ..RECONNECT },
    Promise {
        event: Event::Retention,
        lost: &[Released("what expires"), CopiedAgain],
        paused: &[OUT_OF_SYNC],
        ..NOTHING
    },
    Promise { event: Event::Deletion, lost: &[Released("what was deleted")], ..NOTHING },
    Promise { event: Event::StandbyDamage, lost: &[CopiedAgain], paused: &[OUT_OF_SYNC], ..NOTHING },
    Promise { event: Event::LostTail, lost: &[Released("its uncopied records"), CopiedAgain], ..NOTHING },
    ELECTION,
    Promise { event: Event::DeepElection, repeated: &[TruncatedAgain, OffsetsAgain, Renumbered], ..ELECTION },
    Promise {
        event: Event::DirectWrite,
        reordered: &[DirectLate],
        paused: &[Pause(2), OUT_OF_SYNC],
        ..NOTHING
    },
    Promise { event: Event::Quota, paused: &[ReadersWait, OUT_OF_SYNC], ..NOTHING },
];

const PASSTHROUGH: Promise = Promise {
    event: Event::Failover,
    modes: &[Passthrough],
    lost: &[Untranslated, OtherEnds],
    repeated: &[AnyAgain],
    reordered: &[Overtaken],
    errors: &[AnyError],
    paused: &[Pause(8), Session],
};
