//! What Pointsman promises for each mode and event. The judge excuses nothing else, and the page Guarantees is generated from it.

#[cfg(test)]
mod page;
#[cfg(test)]
mod summary;
mod table;

use std::time::Duration;

/// The standby has a record or a commit after so much time without an event.
pub const COPIED_WITHIN: Duration = Duration::from_secs(2);

/// After so much time the verdict on a copy shows what has happened to the records on a cluster.
pub const NOTICED_WITHIN: Duration = Duration::from_secs(4);

/// Pointsman compares the settings of a topic so often.
pub const SETTINGS_WITHIN: Duration = Duration::from_secs(10);

/// Links between sites have to be stable for so long until a majority of instances serves, and until a standby is in sync again.
pub const SERVED_WITHIN: Duration = Duration::from_secs(20);

/// After a change of links, an instance that reaches both clusters takes over the copy within this time.
pub const COPY_RESUMES_WITHIN: Duration = Duration::from_secs(15);

/// How a chain keeps the records of a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// `replication: synchronous`, with a standby in sync.
    Synchronous,
    /// `replication: asynchronous`.
    Asynchronous,
    /// Replication, while the log is not yet whole on both clusters.
    FirstCopy,
    /// `positions: one_log`.
    OneLog,
    /// `positions: switch_point`.
    SwitchPoint,
    /// `replication: identical_offsets`.
    IdenticalOffsets,
    /// `replication: mirrormaker2`.
    MirrorMaker,
    /// `mode: passthrough`.
    Passthrough,
}

/// Something that applications may notice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// A command or a failback moves a chain while its old cluster works.
    Switch,
    /// The active cluster is lost, and a standby takes over.
    Failover,
    /// The cluster of a failover hangs, and the probes are as patient as `init` makes them.
    Hang,
    /// A lost cluster returns, or an empty one replaces it.
    Return,
    /// In a mesh, the chain that coordinates the groups loses a cluster or gets it back.
    HomeChain,
    /// A topic moves to another chain.
    Migration,
    /// A group's offsets are reset.
    Reset,
    /// A member of a group stops or joins.
    Rebalance,
    /// Replication is turned on for logs that lie on several clusters.
    Replication,
    /// An instance with peers restarts, dies, or is paused or cut off.
    Instance,
    /// The same without peers, so what it knew of transactions is gone.
    LoneInstance,
    /// A fleet without peers, which has no journal, has a switch or a failover.
    MoveWithoutPeers,
    /// A fleet loses etcd.
    Etcd,
    /// Connections break, or a minority of brokers fails.
    Connections,
    /// Links between sites fail or heal, and a majority of instances reaches etcd and an eligible cluster.
    Cut,
    /// There is no such majority, or the clients of a site reach none of its instances.
    CutOff,
    /// A process stands still, or a broker refuses writes, for too short a time for a failover.
    Stall,
    /// Partitions in use are unavailable on a cluster with quorum, and the chain leaves it. For one without a leader that is a failover too.
    PartialOutage,
    /// A synchronous topic is not in sync, and the active cluster is lost.
    Unprotected,
    /// A standby is down.
    Standby,
    /// With `without_standby: refuse`, only one cluster of the chain runs. It ends when another one starts.
    Refusal,
    /// The active cluster is lost, and no other may take over.
    Unavailable,
    /// The owner changes the retention of a topic, or the default of all clusters. A standby may refuse that.
    Retention,
    /// Records or topics are deleted through Pointsman, or records on the active cluster.
    Deletion,
    /// A running standby loses records: by a request, by its own settings, or in an unclean election.
    StandbyDamage,
    /// A cluster returns without the ends of its logs.
    LostTail,
    /// The active cluster elects a leader that lacks the end of the log.
    UncleanElection,
    /// The same, and it lacks records from before the last switch.
    DeepElection,
    /// A producer bypasses Pointsman.
    DirectWrite,
    /// A cluster throttles all Fetch requests.
    Quota,
}

/// An effect that an event may have. Each has its bound in the judge, and its words in the manual.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Records that only the lost cluster has are missing until it returns.
    UncopiedLost,
    /// So is the uncopied part of a committed transaction.
    HalfTransaction,
    /// A transaction stays without its group offsets, if an instance without peers has stopped between its beginning and the loss.
    OffsetsForgotten,
    /// Running readers of a table pass over the values on the lost cluster.
    ValuesPassed,
    /// Readers get the records of a former cluster only when it serves again.
    Stranded,
    /// Records that one cluster without Pointsman loses too. The [`Custody`](super::Custody) names them.
    Released(&'static str),
    /// The end of a log goes back.
    EndBack,
    /// The start and the end of a log become those of another cluster.
    OtherEnds,
    /// The standby can lack records that it has had, until they are copied again.
    CopiedAgain,
    /// A truncated record gets a second offset.
    TruncatedAgain,
    /// Another record gets the offset of a truncated one.
    OffsetsAgain,
    /// A record that is written before Pointsman has noticed the event gets a second offset.
    Renumbered,
    /// Truncated records come after newer ones.
    TruncatedLate,
    /// Records that were written to a standby come when their producer has paused.
    DirectLate,
    /// A record in flight is written twice.
    Resent,
    /// The same, only without idempotence.
    ResentPlain,
    /// The same, only if one of these events has met the record too.
    ResentWith(&'static [Event]),
    /// The same, only on a chain of more than two clusters.
    ResentAmongThree,
    /// An uncopied record gets a second offset.
    UncopiedAgain,
    /// A record of the lost cluster gets a second offset.
    MovedAgain,
    /// The current values of a table get second offsets.
    ValuesAgain,
    /// A group reads again what it has read since a cluster was lost.
    OutageAgain,
    /// Records can be without a copy from then on.
    NoCopyYet,
    /// A group reads again what it has not committed.
    Uncommitted,
    /// A group reads again what it has committed within [`COPIED_WITHIN`].
    UncopiedCommits,
    /// The group that is reset reads everything again.
    Rewound,
    /// Records in flight of a producer without idempotence change places.
    Retried,
    /// Uncopied records come after newer ones.
    UncopiedLate,
    /// Unread records come after newer ones.
    UnreadLate,
    /// A transaction has to be aborted.
    Abort,
    /// It narrows that: a transaction whose records are all acknowledged goes on, even if an instance stops too.
    Continued,
    /// A producer with a commit in flight is fenced.
    Fenced,
    /// A consumer reports an error, and goes on.
    ConsumerError,
    /// A producer without transactions reports an error, and goes on.
    ProducerError,
    /// Clients pause for as long as the event lasts.
    Lasts,
    /// Clients pause until the links have been stable for [`SERVED_WITHIN`].
    UntilStable,
    /// The copy pauses until the links have been stable for [`COPY_RESUMES_WITHIN`].
    CopyPauses,
    /// Clients pause for so many seconds.
    Pause(u64),
    /// The same, only with synchronous replication.
    SynchronousPause(u64),
    /// Readers pause for as long as the event lasts.
    ReadersWait,
    /// No write is acknowledged during the event. Writers then wait for so many seconds, and for the end of open transactions.
    Refused(u64),
    /// Groups pause for their session timeout.
    Session,
    /// The copy and the late records of a topic wait for the timeout of its transactions.
    OpenTransaction,
    /// Readers wait until the lost cluster returns.
    History,
    /// A reader that starts at the end skips records from before the end of the event's window.
    LatestSkips,
    /// Readers lack the older records that MirrorMaker has not copied.
    Unmirrored,
    /// An older record comes once more, as MirrorMaker's copy.
    SinceCheckpoint,
    /// That copy comes after newer records.
    LateCopies,
    /// Running readers skip any record, and get any again. The logs stay whole.
    Untranslated,
    /// A record in flight is written any number of times.
    AnyAgain,
    /// Records in flight change places, also with idempotence.
    Overtaken,
    /// Clients get any error from then on, also a fatal one.
    AnyError,
    /// Words for a mode or a client that only a drill of its own judges. They excuse nothing here.
    Other(&'static str),
}

/// A row of the table. An empty list promises that nothing of that kind happens.
#[derive(Debug)]
pub struct Promise {
    event: Event,
    /// Empty for all modes that have no row of their own.
    modes: &'static [Mode],
    lost: &'static [Effect],
    repeated: &'static [Effect],
    reordered: &'static [Effect],
    errors: &'static [Effect],
    paused: &'static [Effect],
}

impl Promise {
    /// The row for an event in a mode.
    pub fn of(mode: Mode, event: Event) -> &'static Self {
        let fits = |row: &&Self| row.event == event && (row.modes.is_empty() || row.modes.contains(&mode));
        table::ROWS.iter().find(fits).expect("a row for each mode and event")
    }

    /// Whether the event may have this effect.
    pub fn allows(&self, effect: Effect) -> bool {
        self.effects().any(|allowed| allowed == effect)
    }

    pub(super) fn effects(&self) -> impl Iterator<Item = Effect> {
        self.columns().into_iter().flatten().copied()
    }

    fn columns(&self) -> [&'static [Effect]; 5] {
        [self.lost, self.repeated, self.reordered, self.errors, self.paused]
    }
}
