//! What a chain asks of the reconciler.
//!
//! A handler changes its chain and returns [`Effects`]. None of them has happened when it returns, and a snapshot or a stored state has the
//! chain as it is when that effect is applied. So whatever must follow an effect belongs in [`Effects::then`].

use super::calls::Call;
use pointsman_core::Now;

/// A change outside of the chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    /// Go on from this generation, up to which a failover machine has counted.
    Count(u64),
    /// Publish the snapshot of that generation. The leader of a fleet proposes it at the end of the round.
    Publish(u64),
    /// The same with a new generation.
    PublishNext,
    /// Store the state, and copy it to the clusters. Afterwards the writer's ticket is that of this state.
    Save,
    /// Publish and store a new generation that somebody waits for: see `Context::is_confirmed`.
    Decide,
    /// Keep the next writes short, because clients wait for them.
    Hurry(Now),
    /// Take the groups of the chain and the topics of its virtual cluster into the next state.
    Refresh(Now),
    /// The same for the groups of the virtual cluster's other chains with MirrorMaker 2.
    KeepFormerCommits(Now),
    /// Exchange the logs of migrated topics between chains and placements.
    ExchangeLogs,
}

/// Effects and calls, in their order. The effects of a call come before the next item.
#[must_use]
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Effects(Vec<Item>);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Item {
    Effect(Effect),
    Then(Call),
}

impl Effects {
    pub(super) const NONE: Self = Self(Vec::new());

    pub(super) fn of(effects: impl IntoIterator<Item = Effect>) -> Self {
        Self::NONE.and(effects)
    }

    pub(super) fn when(condition: bool, effects: impl IntoIterator<Item = Effect>) -> Self {
        if condition { Self::of(effects) } else { Self::NONE }
    }

    pub(super) fn and(mut self, effects: impl IntoIterator<Item = Effect>) -> Self {
        self.0.extend(effects.into_iter().map(Item::Effect));
        self
    }

    /// Continues when all earlier effects are applied, with a context that shows them. No other event comes between.
    pub(super) fn then(mut self, call: impl Into<Call>) -> Self {
        self.0.push(Item::Then(call.into()));
        self
    }

    /// One [`then`](Self::then) for each call.
    pub(super) fn then_each(mut self, calls: impl IntoIterator<Item = impl Into<Call>>) -> Self {
        self.0.extend(calls.into_iter().map(|call| Item::Then(call.into())));
        self
    }
}

impl From<()> for Effects {
    fn from((): ()) -> Self {
        Self::NONE
    }
}

impl IntoIterator for Effects {
    type Item = Item;
    type IntoIter = std::vec::IntoIter<Item>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}
