//! What a chain asks of the reconciler.
//!
//! A handler changes its chain and returns [`Effects`]. None of them has happened when it returns, and a snapshot or a stored state has the
//! chain as it is when that effect is applied. So whatever must follow an effect belongs in [`Effects::then`].

use super::{chain::Chain, context::Context};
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
    /// Publish and store a new generation that somebody waits for: see [`Context::is_confirmed`].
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

/// Effects and further handlers, in their order. The effects of such a handler come before the next item.
#[must_use]
pub(super) struct Effects(Vec<Item>);

pub(super) enum Item {
    Effect(Effect),
    Then(Handler),
}

type Handler = Box<dyn FnOnce(&mut Chain, &Context<'_>) -> Effects>;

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
    pub(super) fn then<R: Into<Self>>(
        mut self,
        handler: impl FnOnce(&mut Chain, &Context<'_>) -> R + 'static,
    ) -> Self {
        self.0.push(Item::Then(Box::new(|chain, cx| handler(chain, cx).into())));
        self
    }

    /// One [`then`](Self::then) for each value.
    pub(super) fn then_each<T: 'static>(
        self,
        values: impl IntoIterator<Item = T>,
        handler: impl Fn(&mut Chain, &Context<'_>, T) -> Self + Copy + 'static,
    ) -> Self {
        values.into_iter().fold(self, |all, value| all.then(move |chain, cx| handler(chain, cx, value)))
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
