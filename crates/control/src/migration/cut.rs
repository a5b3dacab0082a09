//! One attempt to migrate a set of topics.
//!
//! ```text
//!  preflight ─▶ let transactions end ─▶ hold produces ─▶ wait for those in flight ─▶ read the ends ─▶ store ─▶ release
//! ```
//!
//! Only the store changes anything, and no session sees its result before it has succeeded. So a crash leaves all topics old or all new.

use super::{
    Run,
    job::{Stop, Topics, refuse},
    placements, preflight,
    requests::Requests,
    transactions::{self, Held},
};
use crate::handle::MigrationStep;
use pointsman_core::{
    limits,
    migration::{Extent, Placements},
    snapshot::{Barrier, ChainIndex, VirtualCluster},
};
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, sleep, timeout};

/// The ends must stay the same for so long. A Produce with acks=0 may still be on its way.
const QUIET: Duration = Duration::from_millis(20);

struct Cut<'a> {
    run: &'a Run,
    of: Arc<VirtualCluster>,
    topics: &'a Topics,
    from: ChainIndex,
    to: ChainIndex,
    source: Requests,
    target: Requests,
    /// By topic: what the target has.
    targets: Vec<Extent>,
}

pub(super) async fn attempt(run: &Run, topics: &Topics, to: ChainIndex) -> Result<(), Stop> {
    let of = run.virtual_cluster()?;
    let from = source_of(&of, topics)?;
    let (source, target) = (run.requests(&of, from)?, run.requests(&of, to)?);
    let (old, new) = (source.cluster.name.clone(), target.cluster.name.clone());
    let outcome = match (from == to, run.order.dry_run) {
        (true, _) => format!("is on {new} already"),
        (_, true) => format!("can move from {old} to {new}"),
        _ => format!("moved from {old} to {new}"),
    };
    if from != to {
        let mut cut = Box::new(Cut { run, of, topics, from, to, source, target, targets: Vec::new() });
        // Nothing is created unless all topics can move.
        let is_complete = cut.preflight(true).await?;
        if !run.order.dry_run {
            if !is_complete {
                cut.preflight(false).await?;
                return Err(Stop::Failed(format!("topics are being created on {new}")));
            }
            let result = cut.hold_and_store().await;
            run.step(MigrationStep::Release).await?;
            result?;
        }
    }
    topics.iter().for_each(|topic| run.report(topic, &outcome));
    Ok(())
}

fn source_of(of: &VirtualCluster, topics: &Topics) -> Result<ChainIndex, Stop> {
    let mut from = None;
    for topic in topics {
        let why = match of.chain_of(topic) {
            _ if topic.starts_with("__") => "it is internal to its cluster",
            None if of.is_zoned(topic) => "it has a log in each zone",
            None => "it does not exist",
            Some(chain) if *from.get_or_insert(chain) != chain => {
                "it is on another chain than the others: migrate it separately"
            }
            Some(_) => continue,
        };
        return refuse(format!("topic {topic}: {why}"));
    }
    from.map_or_else(|| refuse("there is no topic"), Ok)
}

impl Cut<'_> {
    /// Returns whether the target has all topics. Those that it lacks are created, or with `validate_only` checked.
    async fn preflight(&mut self, validate_only: bool) -> Result<bool, Stop> {
        transactions::check_companions(&self.of, self.topics, self.from, self.run.all.clock.now())?;
        self.targets.clear();
        for topic in self.topics {
            self.check(topic, validate_only).await.map_err(|stop| stop.of(topic))?;
        }
        Ok(self.targets.len() == self.topics.len())
    }

    async fn check(&mut self, topic: &Arc<str>, validate_only: bool) -> Result<(), Stop> {
        let (from, settings) = preflight::source(&mut self.source, topic).await?;
        let (name, mut trial) = (self.target.cluster.name.clone(), Placements::clone(&placements(&self.of)));
        match self.target.extent(topic).await? {
            Some(to) if to.id == from.id => {
                refuse(format!("{name} is the same Kafka cluster as {}", from.cluster))
            }
            Some(to) => {
                trial.migrate(topic, &from, &to).map_err(Stop::Refused)?;
                self.targets.push(to);
                if self.target.replicas(topic).await? < self.source.replicas(topic).await? {
                    return refuse(format!("its replication factor is lower on {name}: raise it there"));
                }
                preflight::compare(&settings, &self.target.settings(topic).await?)
            }
            None if trial.holds(topic, &name) => {
                refuse(format!("it was deleted on {name}: run `pointsman migrate retire` first"))
            }
            None if self.run.order.create => {
                self.target
                    .create(topic, &mut self.source, preflight::inherited(&settings), validate_only)
                    .await
            }
            None => refuse(format!("{name} does not have it: create it there, or add --create")),
        }
    }

    async fn hold_and_store(&mut self) -> Result<(), Stop> {
        let (run, before) = (self.run, placements(&self.of));
        if self.topics.iter().any(|topic| before.topics.contains_key(topic)) {
            let fetched =
                timeout(limits::SETTLE_WAIT, run.step(MigrationStep::Await(Barrier::Fetches(self.to)))).await;
            fetched.map_err(|_| {
                Stop::Failed("a Fetch from before the last migration is still in flight".into())
            })??;
        }
        let (begun, held) = (Instant::now(), Held::new(&self.of, self.topics, self.from, run.all.clock));
        let result = async {
            held.await_ends(&mut self.source).await?;
            let after = timeout(limits::SETTLE_WAIT, self.hold(Placements::clone(&before), &held)).await.map_err(|_| {
                let why = "the topics did not come to rest while produces were held: a cluster is slow, they are too many, or somebody writes to them directly";
                Stop::Failed(why.into())
            })??;
            self.prepare_target(&before);
            run.store(before, after).await.map(|()| held.moved(self.to))
        };
        let result = result.await;
        run.edit(|job| {
            job.held_ms = job.held_ms.max(begun.elapsed().as_millis().try_into().unwrap_or(u64::MAX));
        });
        result
    }

    async fn hold(&mut self, mut placements: Placements, held: &Held) -> Result<Placements, Stop> {
        self.run
            .step(MigrationStep::Await(Barrier::Produces(self.from, Arc::new(self.topics.clone()))))
            .await?;
        self.check_no_retries()?;
        held.check_ended(&mut self.source).await?;
        let ends = loop {
            if let Some(ends) = self.final_ends().await? {
                break ends;
            }
        };
        for ((topic, from), to) in self.topics.iter().zip(&ends).zip(&self.targets) {
            placements.migrate(topic, from, to).map_err(|why| Stop::Refused(why).of(topic))?;
            // Readers skip what lies before a polled start, and the last poll may have seen a former topic of this name.
            for (cluster, extent) in [(&self.source.cluster, from), (&self.target.cluster, to)] {
                let each = || (0..).zip(&extent.partitions);
                cluster.ends.take_starts(each().map(|(index, offsets)| (topic, index, offsets.start)));
                cluster.ends.take_ends(each().map(|(index, offsets)| (topic, index, offsets.end)));
            }
        }
        Ok(placements)
    }

    /// `None`: they still change.
    async fn final_ends(&mut self) -> Result<Option<Vec<Extent>>, Stop> {
        let mut ends = Vec::new();
        for topic in self.topics {
            ends.push(
                transactions::stable_extent(&mut self.source, topic).await.map_err(|stop| stop.of(topic))?,
            );
        }
        sleep(QUIET).await;
        for (topic, extent) in self.topics.iter().zip(&ends) {
            if !self.source.ends_with(topic, extent).await? {
                return Ok(None);
            }
        }
        Ok(Some(ends))
    }

    fn check_no_retries(&self) -> Result<(), Stop> {
        let (guard, now) = (&self.of.chain(self.from).order_guard, self.run.all.clock.now());
        let awaited = self.topics.iter().find(|topic| guard.awaits(topic, now));
        awaited.map_or(Ok(()), |topic| {
            Err(Stop::Failed("a producer has yet to resend a failed batch".into()).of(topic))
        })
    }

    fn prepare_target(&self, before: &Placements) {
        let (target, name) = (self.of.chain(self.to), &self.target.cluster.name);
        let new: Topics = self.topics.iter().filter(|topic| !before.holds(topic, name)).cloned().collect();
        new.iter().for_each(|topic| self.of.topic_ids.forget_real(name, topic));
        // A group that stands still must show a lag on the target too.
        let since = target.active.as_ref().map_or(0, |term| term.since);
        self.of.chain(self.from).groups.visit(
            |_| !new.is_empty(),
            |group, _, positions| {
                for at in positions.iter().filter(|at| new.contains(&at.topic)) {
                    target.groups.saw(group, &at.topic, at.partition, name, since, 0);
                }
            },
        );
    }
}
