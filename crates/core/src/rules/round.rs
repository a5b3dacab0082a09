//! Rounds: calls of Pointsman's own to several clusters in the place of a client's request, until there is one answer.
//!
//! ```text
//!  request ─▶ rule ─▶ Next::Ask(calls, then) ─▶ all are answered, lost or overdue ─▶ then(answers) ─▶ … ─▶ Next::Answer
//! ```
//!
//! The rules of [`mesh`](super::mesh) call chains, and those of [`group_offsets`](super::group_offsets) call the clusters of one chain.
//! Nothing here sends a request: see `session/round.rs`.

use super::Context;
use crate::{
    Now, groups::signature::Signature, log::ClusterId, observe::signal::Signal, snapshot::ChainIndex,
    support::work::Work,
};
use bytes::Bytes;
use pointsman_wire::{ApiKey, value::Struct};
use std::{fmt, sync::Arc, time::Duration};

/// A request of Pointsman's own.
#[derive(Debug, Clone)]
pub(crate) struct Call {
    pub(crate) to: Target,
    pub(crate) key: ApiKey,
    /// The newest version that may be used. Fields that the version in use does not have are left out.
    pub(crate) version: i16,
    pub(crate) body: Struct,
    /// How long its answer is waited for; `None`: until it comes or its connection ends. The active cluster is always waited for.
    pub(crate) wait: Option<Duration>,
}

/// Who gets a call.
#[derive(Debug, Clone)]
pub(crate) enum Target {
    /// The branch of a chain in a mesh, in virtual identifiers.
    Branch(ChainIndex, Hints),
    /// The coordinator of a group on one cluster of the session's chain, in real identifiers.
    Coordinator(ClusterId, Box<str>),
    /// The leader of a topic's first partition there.
    Leader(ClusterId, Box<str>),
}

/// What a branch has to know of a call beside its frame.
#[derive(Debug, Clone, Default)]
pub(crate) struct Hints {
    /// The generation in which consumers moved to the cluster that an OffsetCommit's offsets belong to.
    pub(crate) offsets_since: Option<u64>,
    /// With one log: the cluster that is to describe a group; `None`: the active one.
    pub(crate) on_cluster: Option<ClusterId>,
    /// For an OffsetCommit to a chain that has the cluster of its member.
    pub(crate) signature: Option<Arc<Signature>>,
}

/// By call; `None`: it was not answered.
pub(crate) type Answers = Vec<Option<Struct>>;

/// What follows.
pub(crate) enum Next {
    /// The request is one chain's as it is. Only a first step can say so.
    Pass(ChainIndex),
    /// These are asked, and their answers lead on.
    Ask(Vec<Call>, Then),
    /// A step that looks at the session's chain as it is by now.
    InChain(Box<Step>),
    /// Costly work that must not run on a serving thread.
    Work(Work<Then>),
    /// For the client. Fields that its version does not have are left out.
    Answer(Struct),
    /// An answer that refuses the request, with the reason for the log.
    Refuse(Struct, Box<Signal>),
    /// An encoded answer for the client.
    Encoded(Vec<u8>),
    /// The frame of the answer to an EndTxn, which has waited for the calls.
    Committed(Bytes),
}

type Step = dyn FnOnce(&Context<'_>, Now) -> Next + Send;

/// What becomes of the answers.
pub(crate) struct Then(Box<dyn FnOnce(Answers) -> Next + Send>);

impl Call {
    /// The chain that it goes to. A session that calls clusters knows only its own.
    pub(crate) fn chain(&self) -> ChainIndex {
        if let Target::Branch(chain, _) = self.to { chain } else { ChainIndex::HOME }
    }

    /// Makes this call alone, and continues with its answer.
    pub(crate) fn then(self, next: impl FnOnce(Option<Struct>) -> Next + Send + 'static) -> Next {
        Next::Ask(vec![self], Then::new(|mut answers| next(answers.pop().flatten())))
    }
}

impl Next {
    /// Edits the answer, if it is made here.
    pub(crate) fn map_answer(self, edit: impl FnOnce(Struct) -> Struct + Send + 'static) -> Self {
        self.and_then(|answer| Self::Answer(edit(answer)))
    }

    /// Continues with the answer, if it is made here.
    pub(crate) fn and_then(self, next: impl FnOnce(Struct) -> Self + Send + 'static) -> Self {
        match self {
            Self::Answer(answer) => next(answer),
            Self::Ask(calls, then) => Self::Ask(calls, Then::new(|answers| then.run(answers).and_then(next))),
            Self::InChain(step) => Self::InChain(Box::new(|cx, now| step(cx, now).and_then(next))),
            Self::Work(work) => Self::Work(Work::new(|is_overdue| {
                let then = work.run(is_overdue);
                Then::new(|answers| then.run(answers).and_then(next))
            })),
            other => other,
        }
    }
}

impl Then {
    pub(crate) fn new(then: impl FnOnce(Answers) -> Next + Send + 'static) -> Self {
        Self(Box::new(then))
    }

    /// One that also looks at the session's chain.
    pub(crate) fn in_chain(
        then: impl FnOnce(&[Option<Struct>], &Context<'_>, Now) -> Next + Send + 'static,
    ) -> Self {
        Self::new(|answers| Next::InChain(Box::new(move |cx, now| then(&answers, cx, now))))
    }

    pub(crate) fn run(self, answers: Answers) -> Next {
        (self.0)(answers)
    }
}

impl fmt::Debug for Then {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Then")
    }
}
