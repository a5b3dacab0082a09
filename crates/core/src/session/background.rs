//! Requests whose costly part runs on another thread. The connection reads no further request meanwhile, so it has one such job.

use super::{
    ExchangeId, Output, Session,
    output::close,
    pipeline::exchange::{Asker, State, Working},
};
use crate::{
    Now,
    observe::metrics::CloseReason,
    rules::round::{Next, Then},
    support::work::{Executor, Late, UNFINISHED, Work},
};
use pointsman_wire::value::{Pieces, Struct};
use std::{
    sync::{Arc, Weak},
    task::Waker,
};

/// Where a job leaves its result. It wakes the connection also if the job is dropped or panics.
struct Outcome(Weak<Late<Option<Then>>>);

impl Session {
    /// Gives costly work to this executor. Without one the session does it itself.
    #[must_use]
    pub fn with_executor(mut self, executor: Arc<dyn Executor>) -> Self {
        self.client.executor = Some(executor);
        self
    }

    /// Makes and encodes a local answer.
    pub(crate) fn answer_in_background(&mut self, id: ExchangeId, work: Work<Struct>, out: &mut Output) {
        let Some(exchange) = self.exchange_of(id) else { return };
        let (message, version, received) = (exchange.response().ok(), exchange.version, exchange.received);
        let encode = Work::new(move |is_overdue| {
            let answer = work.run(is_overdue);
            let encoded = message.and_then(|message| Pieces::new(message, version).whole(&answer).ok());
            // The session reports an answer that cannot be encoded.
            let next = encoded.map_or(Next::Answer(answer), Next::Encoded);
            Then::new(|_| next)
        });
        self.start_work(id, encode, Asker::default(), received, out);
    }

    /// Continues a request with the result of `work`.
    pub(crate) fn start_work(
        &mut self,
        id: ExchangeId,
        work: Work<Then>,
        asker: Asker,
        now: Now,
        out: &mut Output,
    ) {
        let Some(executor) = self.client.executor.clone() else {
            return self.follow(id, work.run(&|| false).run(Vec::new()), asker, None, now, out);
        };
        let Some(exchange) = self.exchange(id) else { return };
        let result = Arc::default();
        let outcome = Outcome(Arc::downgrade(&result));
        exchange.state = State::Working(Box::new(Working { result, asker }));
        self.pipeline.weigh(id);
        executor.submit(Work::new(move |is_overdue| outcome.give(|| Some(work.run(is_overdue)))));
    }

    /// Whether a job has ended. Otherwise the task is woken when one does.
    pub fn poll_work(&self, waker: &Waker) -> bool {
        let has_ended =
            |state: &State| matches!(state, State::Working(working) if working.result.poll(waker));
        self.pipeline.iter().any(|exchange| has_ended(&exchange.state))
            || self.mesh.iter().flat_map(|mesh| mesh.sessions()).any(|branch| branch.poll_work(waker))
    }

    /// Continues the requests whose jobs have ended.
    pub(crate) fn complete_work(&mut self, now: Now, out: &mut Output) {
        for id in self.pipeline.ids() {
            let Some(exchange) = self.exchange(id) else { continue };
            let State::Working(working) = &mut exchange.state else { continue };
            let Some(result) = working.result.take() else { continue };
            let Some(then) = result else { return close(CloseReason::BadRequest, UNFINISHED.into(), out) };
            let asker = std::mem::take(&mut working.asker);
            exchange.state = State::Routing;
            self.follow(id, then.run(Vec::new()), asker, None, now, out);
            self.pipeline.weigh(id);
        }
    }
}

impl Outcome {
    /// Computes nothing for a connection that has ended.
    fn give(&self, result: impl FnOnce() -> Option<Then>) {
        if let Some(late) = self.0.upgrade() {
            late.give(result());
        }
    }
}

impl Drop for Outcome {
    fn drop(&mut self) {
        self.give(|| None);
    }
}
