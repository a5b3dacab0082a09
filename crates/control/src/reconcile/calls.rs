//! The handlers that a chain can ask for in its [`Effects`](super::effects::Effects), as plain data. Each enum has its `match` beside its handlers.

use pointsman_core::{Now, failover::Action, log::ClusterId};
use std::sync::Arc;
use tokio::sync::oneshot;

/// A further handler of the chain, with its arguments.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Call {
    Chain(ChainCall),
    Slot(SlotCall),
    Move(MoveCall),
    Logs(LogsCall),
    Measure(MeasureCall),
    Sync(SyncCall),
    Copier(CopierCall),
}

/// Calls that step the machine of a chain, or follow its actions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ChainCall {
    StepStandings,
    StepStanding(Arc<str>),
    /// Of the fleet, on this cluster.
    CountVotes(Arc<str>),
    CheckDrain(Now),
    StepTimer(Now),
    ConfigureMachines,
    CarryOut(Action),
    EndStep(BeforeStep, Now),
    /// Follows `Effect::Save`, whose ticket is that of the fence.
    KeepTicketAndAwaitFence(u64),
    SaveActivation,
    BeginDrain(Now),
    ExpectGroups(Now),
}

/// The chain's machine before a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct BeforeStep {
    /// It waited for produces in flight.
    pub(super) was_unsettled: bool,
    pub(super) was_forming: bool,
    pub(super) held_transactions: bool,
}

/// Calls that step the machines of slots.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum SlotCall {
    StepStanding { slot: usize, cluster: Arc<str> },
    AllFenced(u64),
    Fenced { slot: usize, generation: u64 },
    StepTimers(Now),
    StepTimer { slot: usize, now: Now },
    ConfigureAll,
    Configure(usize),
    CarryOut { slot: usize, action: Action },
}

/// Calls that carry out the move of a chain. Each number is a generation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum MoveCall {
    Advance,
    CheckOutage,
    CheckFailback,
    CheckPlaceholders,
    CheckTransactions,
    CheckSettled,
    AdvanceInPlace,
    BeginInPlace(Now),
    AwaitAnswers,
    PollPlanned,
    AwaitFence(u64),
    AwaitStore(u64),
    End(u64, Now),
    /// With the reason.
    Revert(String),
}

/// Calls that keep the logs of a chain up to date.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum LogsCall {
    Check(Now),
    NoteLive,
    NoteTerm,
    Lead(Now),
    PrepareFailover(Now),
    DropOutdated,
}

/// Calls that begin to make the logs of a switch to the cluster `to`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum MeasureCall {
    Report { to: Arc<str>, generation: u64, now: Now },
    MakeLogs { to: Arc<str>, generation: u64, now: Now },
}

/// Calls that change which standbys are in sync.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum SyncCall {
    Check,
    Shrink,
    TakeBehind,
    Leave {
        standby: ClusterId,
        why: String,
    },
    /// Keeps the reply to a vote until all instances have this generation.
    ConfirmVote(u64),
}

/// Calls that update the copiers of a chain, or answer them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum CopierCall {
    Run,
    NoteCorrections,
    NoteCopying,
    Update,
    /// Keeps the reply to a change until the present generation is stored.
    AcceptChange,
    /// Drops that reply.
    RefuseChange,
}

/// Reply channels that a chain keeps from a handler to the call that takes them. Both are `None` between events.
#[derive(Default)]
pub(super) struct Replies {
    /// For [`SyncCall::ConfirmVote`].
    pub(super) vote: Option<oneshot::Sender<u64>>,
    /// For [`CopierCall::AcceptChange`] or [`CopierCall::RefuseChange`].
    pub(super) change: Option<oneshot::Sender<()>>,
}

impl From<ChainCall> for Call {
    fn from(call: ChainCall) -> Self {
        Self::Chain(call)
    }
}

impl From<SlotCall> for Call {
    fn from(call: SlotCall) -> Self {
        Self::Slot(call)
    }
}

impl From<MoveCall> for Call {
    fn from(call: MoveCall) -> Self {
        Self::Move(call)
    }
}

impl From<LogsCall> for Call {
    fn from(call: LogsCall) -> Self {
        Self::Logs(call)
    }
}

impl From<MeasureCall> for Call {
    fn from(call: MeasureCall) -> Self {
        Self::Measure(call)
    }
}

impl From<SyncCall> for Call {
    fn from(call: SyncCall) -> Self {
        Self::Sync(call)
    }
}

impl From<CopierCall> for Call {
    fn from(call: CopierCall) -> Self {
        Self::Copier(call)
    }
}
