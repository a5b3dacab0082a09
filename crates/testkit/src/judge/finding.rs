//! The kinds of findings, and which of them fail a day.

/// All cases of one kind that one client had.
#[derive(Clone, Debug)]
pub struct Finding {
    /// Their number.
    pub count: usize,
    /// A description of the first.
    pub first: String,
}

/// What a finding means for the day.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// A wrong result.
    Fault,
    /// A result of an outage that only a copy of the records on the standby can prevent.
    NeedsCopy,
    /// Another effect that the table of promises allows for an event.
    Tolerated,
}

/// What was found.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// A reader lacks an acknowledged record of a topic without compaction.
    Unconsumed,
    /// A client had a fatal error, or a writer gets no acknowledgements any more.
    Dead,
    /// A reader ends with a wrong value of a key of a table.
    WrongValue,
    /// A reader got a record for the first time after a newer one of its key.
    OutOfOrder,
    /// A reader got a record of an aborted transaction.
    AbortedRead,
    /// A reader got only a part of a transaction with an unknown outcome.
    PartialTransaction,
    /// A reader got a record that nobody wrote to this topic.
    NeverWritten,
    /// Two different records were read at one offset.
    OffsetReused,
    /// A reader started during an outage, and got a record that the standby had only after its end.
    Withheld,
    /// A record has more offsets than the events allow.
    Duplicate,
    /// A reader got an offset once more, and no event allows that.
    Reread,
    /// An application got an error that no event allows.
    UnexpectedError,
    /// An acknowledgement or a record took longer than the events allow.
    Silence,
    /// The standby lacked a record for which the copier has had the time.
    Uncopied,
    /// A client has waited although its links and those of a majority of instances were stable.
    Unserved,
    /// The standby lacked a record, although an instance of the majority has reached both clusters for long enough.
    CopyStalled,
    /// A record was acknowledged without a copy while the standby had to be in sync.
    Unprotected,
    /// The chain has left a cluster that a majority of instances reached.
    NeedlessFailover,
    /// A destroyed cluster has taken more records with it than Pointsman had called uncopied.
    Unannounced,
    /// A write was acknowledged while no standby ran, although its owner has chosen a refusal.
    Unrefused,
    /// A record has left the last cluster that had it, before its owner gave it up.
    Vanished,
    /// A cluster lacked a record while the verdict was green, and Pointsman has had the time to notice.
    FalseGreen,
    /// A reader got an offset that was deleted through Pointsman before it started.
    DeletedRead,
    /// The end of a partition was below an offset that the reader had seen before.
    EndWentBack,
    /// The start of a partition has moved without retention or a deletion.
    StartMoved,
    /// A reader had all records of a partition, and stayed before its end.
    ShortOfEnd,
    /// A snapshot has an acknowledged record, but not at the offset in its acknowledgement.
    Displaced,
    /// A snapshot lacks a record at the offset where an earlier reader got it.
    Retracted,
    /// A snapshot has no record at some offsets.
    Jump,
    /// A group's offset is below a commit that was acknowledged.
    CommitLost,
    /// A group has the offset of a transaction whose records are absent.
    OffsetWithoutRecords,
    /// A group lacks the offset of a transaction whose records are there.
    RecordsWithoutOffset,
    /// A transaction whose records were all acknowledged has failed at a failover that has to continue it.
    Discontinued,
    /// No cluster has an acknowledged record from its producer, or several have.
    UnclearOrigin,
    /// A cluster acknowledged a record after its successor had acknowledged one of the same partition.
    TwoClusters,
    /// A cluster acknowledged an offset that is not above an earlier one.
    OffsetWentBack,
    /// A reader lacks a record that was not copied when its cluster was lost for good.
    Lost,
    /// A reader lacks a record that a move without a copy has left behind, or has made it skip.
    Stranded,
    /// A record that an outage has moved came after a newer one. On a table this is [`Self::OutOfOrder`], unless the newer one follows again.
    Late,
    /// A reader of a table ran when a cluster was lost, and never got the last value of a key from before that.
    PassedOver,
    /// A reader started during an outage, and got nothing until its end.
    Waited,
    /// A transactional producer had to be replaced, because only the lost cluster knows the outcome of its commit.
    CommitInDoubt,
    /// A reader got a record once more because of an event, at any offset.
    Repeated,
    /// Records of a producer without idempotence changed places during an event.
    RetryOutOfOrder,
    /// An application got an error that its event allows.
    ApplicationError,
}

impl Kind {
    /// What it means for the day.
    pub fn class(self) -> Class {
        self.row().0
    }

    /// What is counted.
    pub fn title(self) -> &'static str {
        self.row().1
    }

    fn row(self) -> (Class, &'static str) {
        match self {
            Self::Unconsumed => (Class::Fault, "acknowledged records not consumed"),
            Self::Dead => (Class::Fault, "dead clients"),
            Self::WrongValue => (Class::Fault, "wrong values in a table"),
            Self::OutOfOrder => (Class::Fault, "records out of order"),
            Self::AbortedRead => (Class::Fault, "aborted records consumed"),
            Self::PartialTransaction => (Class::Fault, "records missing from a transaction"),
            Self::NeverWritten => (Class::Fault, "records that nobody wrote"),
            Self::OffsetReused => (Class::Fault, "offsets with two records"),
            Self::Withheld => (Class::Fault, "copied records that a reader had to wait for"),
            Self::Duplicate => (Class::Fault, "duplicates without a cause"),
            Self::Reread => (Class::Fault, "records read again without a cause"),
            Self::UnexpectedError => (Class::Fault, "application errors without a cause"),
            Self::Silence => (Class::Fault, "pauses above the bound"),
            Self::Uncopied => (Class::Fault, "records that the copier has left behind"),
            Self::Unserved => (Class::Fault, "clients that a majority could have served"),
            Self::CopyStalled => (Class::Fault, "records that an instance could have copied"),
            Self::Unprotected => (Class::Fault, "records acknowledged without their copy"),
            Self::NeedlessFailover => (Class::Fault, "failovers without a reason"),
            Self::Unannounced => (Class::Fault, "losses above what was announced"),
            Self::Unrefused => (Class::Fault, "writes acknowledged without a standby"),
            Self::Vanished => (Class::Fault, "records gone before their retention"),
            Self::FalseGreen => (Class::Fault, "records missing under a green verdict"),
            Self::DeletedRead => (Class::Fault, "deleted records consumed"),
            Self::EndWentBack => (Class::Fault, "ends of logs that went back"),
            Self::StartMoved => (Class::Fault, "starts of logs that moved without a cause"),
            Self::ShortOfEnd => (Class::Fault, "ends of logs that a reader cannot reach"),
            Self::Displaced => (Class::Fault, "acknowledged records gone from their offset"),
            Self::Retracted => (Class::Fault, "consumed records gone from their offset"),
            Self::Jump => (Class::Fault, "jumps of offsets without a cause"),
            Self::CommitLost => (Class::Fault, "commits that have gone back"),
            Self::OffsetWithoutRecords => (Class::Fault, "group offsets without their transaction"),
            Self::RecordsWithoutOffset => (Class::Fault, "transactions without their group offset"),
            Self::Discontinued => (Class::Fault, "open transactions that did not go on"),
            Self::UnclearOrigin => (Class::Fault, "acknowledged records not on exactly one cluster"),
            Self::TwoClusters => (Class::Fault, "times that two clusters acknowledge one partition"),
            Self::OffsetWentBack => (Class::Fault, "acknowledged offsets that go back"),
            Self::Lost => (Class::NeedsCopy, "uncopied records lost with their cluster"),
            Self::Stranded => (Class::NeedsCopy, "records left unread at a move"),
            Self::Late => (Class::NeedsCopy, "late records out of order"),
            Self::PassedOver => (Class::NeedsCopy, "values that a running follower passed over"),
            Self::Waited => (Class::NeedsCopy, "readers that got no record during an outage"),
            Self::CommitInDoubt => (Class::NeedsCopy, "commits in doubt"),
            Self::Repeated => (Class::Tolerated, "records read again"),
            Self::RetryOutOfOrder => (Class::Tolerated, "records out of order without idempotence"),
            Self::ApplicationError => (Class::Tolerated, "application errors"),
        }
    }
}
