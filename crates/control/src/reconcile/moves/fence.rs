//! The fence of a switch or a failover: the wait until nothing uses the old cluster, and the last checks before the new one becomes active.

use super::super::{
    catch_up::CatchUp, chain::Chain, cluster::ClusterMonitor, context::Context, effects::Effects,
    events::Event, one_log::copies_caught_up,
};
use crate::tasks::catch_panic;
use pointsman_core::{
    Now,
    failover::{
        Input,
        moves::{Kind, Move, Step, Turn},
    },
    limits::{ENDS_WAIT, FENCE_WAIT, METADATA_GAP},
};
use std::{future::Future, pin::Pin, sync::Arc, time::Duration};
use tokio::time::{sleep, timeout};

impl Chain {
    /// The logs of a chain take the move over from its machine. Nothing comes of an earlier one.
    pub(in super::super) fn begin_fence(&mut self, cx: &Context<'_>, now: Now) {
        let reads = self.planned(cx).first().map(|old| old.shared.ends.reads());
        let is_stuck = self.is_stuck(cx);
        let Self { machine, one_log: Some(logs), rules, outage, .. } = self else { return };
        outage.is_tied = outage.tied_since.take().is_some() && !is_stuck;
        outage.is_rescue = machine.rescuing().is_some();
        let is_planned = machine.planned().is_some_and(|[from, _]| logs.is_on(from));
        logs.interrupt();
        logs.copiers.replayed = None;
        if !is_planned && machine.last().is_some() {
            logs.sync.recent.expect_resends(now);
        }
        let kind = if is_planned { Kind::Switch } else { Kind::Failover };
        // A new leader finds the fence without its move.
        let taken = machine.take_move().filter(|of| of.kind() == kind);
        logs.moving = Some(taken.unwrap_or_else(|| Move::new(kind, Step::Fence, machine.since(), now)));
        logs.fenced = (now, reads.unwrap_or(0));
        if is_planned {
            machine.extend_fence(now + 4 * FENCE_WAIT + rules.catch_up);
        }
    }

    /// The fence has passed. A planned switch with one log stays in it until it knows where the old logs end: acknowledged records behind a
    /// guessed end would follow newer ones.
    pub(in super::super) fn on_fenced(&mut self, cx: &Context<'_>, generation: u64) -> Effects {
        if self.machine.rescuing().is_some() {
            self.share_copied_batches(false, cx.now());
        }
        let (now, missing) = (cx.now(), self.missing_ends(cx, generation).unwrap_or_default());
        let Self { id, machine, one_log, .. } = self;
        if one_log.iter().flat_map(|logs| &logs.copiers.replayed).any(|replayed| !replayed.is_intact()) {
            return self.step(cx, Input::Behind { generation });
        }
        let Some((moving, topic)) =
            one_log.as_mut().and_then(|logs| logs.moving.as_mut()).zip(missing.first())
        else {
            return self.step(cx, Input::Fenced { generation });
        };
        let pause = if moving.deadline() == Now::MAX { Duration::ZERO } else { METADATA_GAP };
        moving.miss_ends(now);
        if moving.turn(now) == Some(Turn::GiveUp) {
            tracing::error!(
                virtual_cluster = id.name(),
                "the switch was cancelled: a leader of topic {topic} does not report its end offset; switch again when it does, or force \
                 the switch, which delivers its last records late"
            );
            return self.step(cx, Input::Behind { generation });
        }
        machine.extend_fence(now + 4 * ENDS_WAIT);
        let (id, events) = (id.clone(), cx.events.clone());
        let Some(old) = self.planned(cx).first().copied() else { return Effects::NONE };
        if !pause.is_zero() {
            old.refresher.look_up(&missing);
        }
        let (asker, reads) = (old.poller.asker(), old.shared.ends.reads());
        if let Some(logs) = self.one_log.as_mut().filter(|_| pause.is_zero()) {
            logs.fenced.1 = reads;
        }
        cx.around.tasks.spawn(async move {
            sleep(pause).await;
            drop(timeout(2 * ENDS_WAIT, asker.fenced_ends(Default::default(), reads)).await);
            events.send(Event::Fenced(id, generation));
        });
        Effects::NONE
    }

    /// The cluster that the fence of this generation was meant for lacks records.
    pub(in super::super) fn on_behind(
        &mut self,
        cx: &Context<'_>,
        generation: u64,
        why: Option<String>,
    ) -> Effects {
        if self.machine.since() == generation {
            self.reverted_for = why;
        }
        self.step(cx, Input::Behind { generation })
    }

    /// The topics with a leader that has not reported its end since the fence. A partition without a leader must not keep clients on its cluster.
    fn missing_ends(&self, cx: &Context<'_>, generation: u64) -> Option<Vec<Arc<str>>> {
        let logs = self.one_log.as_ref().filter(|_| !self.is_replicated())?;
        let moving =
            logs.moving.filter(|of| of.kind() == Kind::Switch && of.at(Step::Fence) == Some(generation))?;
        let old = &self.planned(cx).first().copied().filter(|old| old.health.verdict().quorum())?.shared;
        let topology = old.topology.load();
        // A poll that was in flight at the fence may have read an earlier end.
        let is_stale = moving.deadline() == Now::MAX && old.ends.polled() < Some(logs.fenced.0);
        let reads = if is_stale { i64::MAX } else { logs.fenced.1 };
        let missing = topology.topics.values().filter(|topic| {
            let mut led = (0..).zip(&topic.partitions).filter(|(_, partition)| partition.leader >= 0);
            old.ends.tracks(&topic.name)
                && led.any(|(index, _)| old.ends.end_after(&topic.name, index, reads).is_none())
        });
        Some(missing.map(|topic| topic.name.clone()).collect())
    }

    /// Starts the second phase of a switch when no connection uses an older snapshot and the state is stored. A planned switch also waits for
    /// new end offsets, or until the target has all records. The wait is bounded. `generation`: that of the switch.
    pub(in super::super) fn await_fence(&self, cx: &Context<'_>, generation: u64) {
        self.poll_planned(cx);
        // A fleet first waits for all its instances.
        if cx.fleet.is_none() {
            self.await_local_fence(cx, generation);
        }
    }

    /// The two clusters of a planned switch during its fence.
    pub(in super::super) fn planned<'a>(&'a self, cx: &'a Context<'_>) -> Vec<&'a ClusterMonitor> {
        let names = self.machine.planned().into_iter().flatten();
        names.filter_map(|name| cx.clusters.iter().find(|c| c.config.name == *name)).collect()
    }

    /// Requests their end offsets, which arrive while the fence passes. [`CatchUp`] polls by itself.
    pub(in super::super) fn poll_planned(&self, cx: &Context<'_>) {
        if self.rules.catch_up.is_zero() {
            for cluster in self.planned(cx) {
                drop(cluster.poller.asker().poll());
            }
        }
    }

    /// The wait of a planned switch until its target has all records.
    fn catch_up(
        &self,
        cx: &Context<'_>,
        clusters: [&ClusterMonitor; 2],
        generation: u64,
    ) -> Pin<Box<dyn Future<Output = Event> + Send>> {
        let (id, patience) = (self.id.clone(), self.rules.catch_up);
        let outcome = move |has_all, id| {
            if has_all { Event::Fenced(id, generation) } else { Event::Behind(id, generation, None) }
        };
        if self.is_replicated() {
            let copied = Box::pin(copies_caught_up(clusters, patience, &cx.around.dialer, id.clone()));
            Box::pin(async move { outcome(copied.await, id) })
        } else if let Some(copier) =
            self.one_log.as_ref().and_then(|logs| logs.copiers.to(&clusters[1].config.name))
        {
            let copied = copier.caught_up(patience, self.resumable_producers(cx));
            Box::pin(async move {
                match copied.await {
                    Ok(Some(replayed)) => Event::Replayed(id, generation, replayed.into()),
                    Ok(None) => outcome(true, id),
                    Err(why) => cancelled(id, generation, &why),
                }
            })
        } else if self.wants_copies() {
            // Nothing is copied until all instances of a fleet agree.
            let has_all = self.one_log.as_ref().is_none_or(|logs| logs.copiers.views.is_none());
            Box::pin(std::future::ready(outcome(has_all, id)))
        } else {
            let catch_up = CatchUp::new(clusters, patience);
            Box::pin(async move { outcome(catch_up.reached(&id).await, id) })
        }
    }

    /// The wait of a rescue until its target has all records that can be read.
    fn catch_up_available(&self, generation: u64) -> Option<Pin<Box<dyn Future<Output = Event> + Send>>> {
        let id = self.id.clone();
        let (to, goes_on) = self.machine.rescuing()?;
        let goes_on = goes_on && !self.outage.is_tied;
        let copied = self.one_log.as_ref()?.copiers.to(to)?.caught_up_where_available(self.rules.catch_up);
        Some(Box::pin(async move {
            match copied.await {
                Ok(()) => {}
                Err(why) if goes_on => {
                    tracing::warn!(virtual_cluster = id.name(), "the failover goes on, although {why}");
                }
                Err(why) => return cancelled(id, generation, &why),
            }
            Event::Fenced(id, generation)
        }))
    }

    pub(in super::super) fn await_local_fence(&self, cx: &Context<'_>, generation: u64) {
        let (fence, events, published) =
            (cx.around.fence.clone(), cx.events.clone(), cx.decisions.snapshots.borrow().generation);
        let (id, ticket) = (self.id.clone(), cx.decisions.writer.ticket());
        let planned = self.planned(cx);
        let patience = self.rules.catch_up;
        let caught_up = match planned[..] {
            [from, to] if !patience.is_zero() => Some(self.catch_up(cx, [from, to], generation)),
            _ => self.catch_up_available(generation),
        };
        if let Some(caught_up) = caught_up {
            cx.around.tasks.spawn(async move {
                let all = async { tokio::join!(fence.passed(id.virtual_cluster(), published), ticket.stored()) };
                if timeout(FENCE_WAIT, all).await.is_err() {
                    tracing::warn!(
                        virtual_cluster = id.name(),
                        generation,
                        "connections or the state store did not follow within {FENCE_WAIT:?}; the switch goes on"
                    );
                }
                events.send(catch_panic(caught_up).await.unwrap_or(Event::Behind(id, generation, None)));
            });
            return;
        }
        let polls: Vec<_> = planned.into_iter().map(|c| c.poller.asker().polled()).collect();
        let polls = async move {
            for poll in polls {
                poll.await;
            }
        };
        cx.around.tasks.spawn(async move {
            let passed = fence.passed(id.virtual_cluster(), published);
            let all = async { tokio::join!(passed, ticket.stored(), polls) };
            if timeout(FENCE_WAIT, all).await.is_err() {
                tracing::warn!(
                    virtual_cluster = id.name(),
                    generation,
                    "connections, the state store or brokers did not follow within {FENCE_WAIT:?}; the switch goes on"
                );
            }
            events.send(Event::Fenced(id, generation));
        });
    }
}

fn cancelled(id: crate::state::chain_id::ChainId, generation: u64, why: &str) -> Event {
    let why = format!(
        "{why}; switch again when the copy has caught up, put a topic that cannot be copied into copy.exclude, or use --force; the last two \
         leave acknowledged records behind, which are lost if their cluster is"
    );
    tracing::error!(virtual_cluster = id.name(), "the switch was cancelled: {why}");
    Event::Behind(id, generation, Some(why))
}
