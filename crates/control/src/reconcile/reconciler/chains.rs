//! Calls into a chain, and what its effects do.

use super::{
    super::{
        calls::Call,
        chain::Chain,
        command::target_of,
        context::Context,
        effects::{Effect, Effects, Item},
    },
    Reconciler,
};
use crate::{
    handle::{CommandError, Decision, Order},
    state::chain_id::ChainId,
};
use pointsman_core::{Now, fleet::Progress};

impl Reconciler {
    /// Calls a handler of a chain, and applies its effects.
    pub(in super::super) fn drive<R: Into<Effects>>(
        &mut self,
        at: usize,
        handler: impl FnOnce(&mut Chain, &Context<'_>) -> R,
    ) {
        let (chain, cx) = self.chain_mut(at);
        let effects = handler(chain, &cx).into();
        self.apply(at, effects);
    }

    /// The same by id. An event for a chain that is gone is dropped.
    pub(super) fn with_chain<R: Into<Effects>>(
        &mut self,
        id: &ChainId,
        handler: impl FnOnce(&mut Chain, &Context<'_>) -> R,
    ) {
        if let Some(at) = self.find(id) {
            self.drive(at, handler);
        }
    }

    /// Carries out a command. Returns when the decision is published, which is before the switch has ended.
    pub(in super::super) fn command(&mut self, id: &ChainId, order: Order) -> Result<Decision, CommandError> {
        let at = target_of(&self.local(), id, &order.command)?;
        let (chain, cx) = self.chain_mut(at);
        let (outcome, effects) = chain.on_command(&cx, order);
        self.apply(at, effects);
        Ok(self.chains[at].decision(outcome.map_err(CommandError::Refused)?, self.decisions.generation))
    }

    pub(super) fn on_drain_checked(&mut self, at: usize, switch: u64, progress: Progress) {
        self.chains[at].handover.checked(self.around.clock.now());
        match &mut self.fleet {
            Some(fleet) => fleet.chains[at].drain = Some((switch, progress)),
            None => self.drive(at, |chain, cx| chain.step_drain(cx, switch, progress)),
        }
    }

    fn apply(&mut self, at: usize, effects: Effects) {
        for item in effects {
            match item {
                Item::Effect(effect) => self.apply_one(at, effect),
                Item::Then(call) => self.drive(at, |chain, cx| call.run(chain, cx)),
            }
        }
    }

    fn apply_one(&mut self, at: usize, effect: Effect) {
        match effect {
            Effect::Count(generation) => self.decisions.generation = generation,
            Effect::Publish(generation) => self.publish(generation),
            Effect::PublishNext => self.publish_next(),
            Effect::Save => drop(self.save()),
            Effect::Decide => _ = self.decide(),
            Effect::Hurry(now) => self.decisions.amending.hurry(now),
            Effect::Refresh(now) => self.refresh_state(at, now),
            Effect::KeepFormerCommits(now) => self.keep_former_commits(at, now),
            Effect::ExchangeLogs => self.exchange_logs(),
        }
    }

    /// Copies what a chain and its virtual cluster know for the state that is stored next.
    pub(in super::super) fn refresh_state(&mut self, at: usize, now: Now) {
        let chain = &mut self.chains[at];
        chain.refresh_state(now);
        let of = self.virtual_clusters.iter_mut().find(|v| chain.is_of(&v.config.name));
        of.into_iter().for_each(|v| v.refresh_state(now));
    }

    /// Stores the commits of all chains with a switch to a replica. Nothing else says how far a group without a synced commit has read the former
    /// chains of a migrated topic.
    fn keep_former_commits(&mut self, at: usize, now: Now) {
        let id = self.chains[at].id.clone();
        let others = self
            .chains
            .iter_mut()
            .filter(|of| of.is_replicated() && of.is_of(id.virtual_cluster()) && of.id != id);
        others.for_each(|chain| chain.refresh_state(now));
    }

    fn chain_mut(&mut self, at: usize) -> (&mut Chain, Context<'_>) {
        let (before, rest) = self.chains.split_at_mut(at);
        let (own, after) = rest.split_at_mut(1);
        let cx = Context {
            config: &self.config,
            around: &self.around,
            events: &self.events,
            clusters: &self.clusters,
            virtual_clusters: &self.virtual_clusters,
            before,
            after,
            fleet: self.fleet.as_deref(),
            decisions: &self.decisions,
            span_limit: &self.span_limit,
        };
        (&mut own[0], cx)
    }

    /// What one of the chains can read.
    pub(in super::super) fn context_of(&self, chain: &Chain) -> Context<'_> {
        let mut others = self.chains.split(|other| std::ptr::eq(other, chain));
        let (before, after) = (others.next().unwrap_or_default(), others.next().unwrap_or_default());
        Context {
            config: &self.config,
            around: &self.around,
            events: &self.events,
            clusters: &self.clusters,
            virtual_clusters: &self.virtual_clusters,
            before,
            after,
            fleet: self.fleet.as_deref(),
            decisions: &self.decisions,
            span_limit: &self.span_limit,
        }
    }
}

impl Call {
    pub(in super::super) fn run(self, chain: &mut Chain, cx: &Context<'_>) -> Effects {
        tracing::trace!(virtual_cluster = chain.id.name(), call = ?self, "next call");
        match self {
            Self::Chain(call) => call.run(chain, cx),
            Self::Slot(call) => call.run(chain, cx),
            Self::Move(call) => call.run(chain, cx),
            Self::Logs(call) => call.run(chain, cx),
            Self::Measure(call) => call.run(chain, cx),
            Self::Sync(call) => call.run(chain, cx),
            Self::Copier(call) => call.run(chain, cx),
        }
    }
}
