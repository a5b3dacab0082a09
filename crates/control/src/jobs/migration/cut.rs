//! One attempt to migrate a set of topics.
//!
//! ```text
//!  preflight ─▶ let transactions end ─▶ hold produces ─▶ wait for those in flight ─▶ read the ends ─▶ store ─▶ release
//! ```
//!
//! Only the store changes anything for clients, and no session sees its result before it has succeeded. So a crash leaves all topics old or all
//! new. Compacted topics are copied after the preflight, and their rest after the ends are read.

use super::{
    Run, chain_checks,
    clients::objection,
    copy::{Copier, Side},
    direct,
    job::{Stop, Topics, refuse},
    placements, preflight, replicas,
    requests::Requests,
    shared::Chains,
    single_instance, span_limit, standbys,
    transactions::{self, Held},
};
use crate::{
    clock::Clock,
    handle::MigrationStep,
    kafka::{Admin, CallError, OwnClient},
};
use pointsman_core::{
    config::{Replication, refusals},
    limits,
    log::migration::{Extent, Placements},
    snapshot::{Barrier, ChainIndex, VirtualCluster},
    support::error::GROUP_AUTHORIZATION_FAILED,
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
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
    copier: Copier,
}

/// How far an attempt goes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Goal {
    /// Nothing changes.
    Check,
    Copy,
    Cut,
}

/// Retries the copy for as long as it gets further, and the cut for a limited time, because that holds produces.
pub(super) async fn migrate(run: &Run, topics: &Topics, to: ChainIndex) -> Result<(), Stop> {
    let mut copies = run.order.copy && !run.order.dry_run;
    while copies {
        let before = run.copied_bytes();
        match run.retry(|| async { attempt(run, run.virtual_cluster()?, topics, to, Goal::Copy).await }).await
        {
            Ok(()) => copies = false,
            Err(Stop::Failed(_)) if run.copied_bytes() > before => {}
            Err(stop) => return Err(stop),
        }
    }
    let goal = if run.order.dry_run { Goal::Check } else { Goal::Cut };
    run.retry(|| async { attempt(run, run.virtual_cluster()?, topics, to, goal).await }).await
}

/// Fails unless topics could move in this virtual cluster, which need not be the published one.
pub(super) async fn check(
    run: &Run,
    of: Arc<VirtualCluster>,
    topics: &Topics,
    to: ChainIndex,
) -> Result<(), Stop> {
    attempt(run, of, topics, to, Goal::Check).await
}

async fn attempt(
    run: &Run,
    of: Arc<VirtualCluster>,
    topics: &Topics,
    to: ChainIndex,
    goal: Goal,
) -> Result<(), Stop> {
    let from = source_of(&of, topics)?;
    let (source, target) = (run.requests(&of, from)?, run.requests(&of, to)?);
    let (old, new) = (source.name.clone(), target.name.clone());
    let outcome = match (from == to, run.order.dry_run) {
        (true, _) => format!("is on {new} already"),
        (_, true) => format!("can move from {old} to {new}"),
        _ => format!("moved from {old} to {new}"),
    };
    let mut warnings = BTreeMap::new();
    if from != to {
        preflight::check_names(topics, &target.cluster.name)?;
        Box::pin(span_limit::check(run, &of)).await?;
        Chains { of: &of, from, to }.check_replication(topics)?;
        chain_checks::check_steady(of.chain(from), topics)?;
        chain_checks::check_steady(of.chain(to), topics)?;
        let copier = Copier::new(run, &of, [(from, &source), (to, &target)]);
        let mut cut =
            Box::new(Cut { run, of, topics, from, to, source, target, targets: Vec::new(), copier });
        // Nothing is created unless all topics can move.
        let is_complete = cut.preflight(true).await?;
        warnings = Box::pin(direct::check(run, &cut.of, (from, &mut cut.source), topics)).await?;
        Box::pin(warn_of_standbys(run, &cut.of, (from, to), topics, &mut warnings)).await?;
        if goal != Goal::Check {
            if !is_complete {
                cut.preflight(false).await?;
                return Err(Stop::Failed(format!("topics are being created on {new}")));
            }
            Box::pin(transactions::check_coordinators(&cut.of, topics, &mut cut.target)).await?;
            Box::pin(cut.read_commits()).await?;
            Box::pin(cut.copy_ahead()).await?;
            if goal == Goal::Copy {
                return Ok(());
            }
            let result = Box::pin(cut.hold_and_store()).await;
            run.step(MigrationStep::Release).await?;
            result?;
            Box::pin(cut.copier.clean_up(&mut cut.target)).await;
        }
    }
    for topic in topics.iter().filter(|_| goal == Goal::Cut || run.order.dry_run) {
        let warning = warnings.get(topic).map(|text| format!("; warning: {text}")).unwrap_or_default();
        run.report(topic, &format!("{outcome}{warning}"));
    }
    Ok(())
}

/// Adds the standbys of the target that could not take a topic over to its warning.
async fn warn_of_standbys(
    run: &Run,
    of: &VirtualCluster,
    (from, to): (ChainIndex, ChainIndex),
    topics: &Topics,
    warnings: &mut BTreeMap<Arc<str>, String>,
) -> Result<(), Stop> {
    let is_replicated = of.chain(to).clusters.len() > 1 && of.chain(to).one_log.is_none();
    let Some(source) = of.chain(from).active.as_ref().filter(|_| is_replicated) else {
        return Ok(());
    };
    let status = run.handle.status().await.map_err(|_| Stop::Interrupted)?;
    let is_up = |name: &str| status.clusters.iter().any(|cluster| *cluster.name == *name && cluster.quorum);
    let topology = source.cluster.topology.load();
    for topic in topics {
        let partitions = topology.topics.get(topic).map_or(1, |known| known.partitions.len());
        let mut all = standbys::warnings(of.chain(to), topic, partitions, is_up);
        all.extend(warnings.remove(topic));
        if !all.is_empty() {
            warnings.insert(topic.clone(), all.join("; "));
        }
    }
    Ok(())
}

/// Waits until no Fetch could take new records of a former cluster for those of its span.
async fn await_fetches(run: &Run, to: ChainIndex) -> Result<(), Stop> {
    run.step(MigrationStep::Await(Barrier::Fetches(to))).await
}

pub(super) fn source_of(of: &VirtualCluster, topics: &Topics) -> Result<ChainIndex, Stop> {
    let mut from = None;
    for topic in topics {
        let why = match of.chain_of(topic) {
            _ if topic.starts_with("__") => "it is internal to its cluster",
            None if of.is_zoned(topic) => &refusals::ZONE_LOGS_AS_ONE.to_string(),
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
    fn chains(&self) -> Chains<'_> {
        Chains { of: &self.of, from: self.from, to: self.to }
    }

    /// Returns whether the target has all topics and partitions. Those that it lacks are created, or with `validate_only` checked.
    async fn preflight(&mut self, validate_only: bool) -> Result<bool, Stop> {
        transactions::check_companions(&self.of, self.topics, self.from, self.run.all.clock.now())?;
        self.targets.clear();
        let mut is_ready = true;
        for topic in self.topics {
            Box::pin(chain_checks::check_former_copies(self.run, (&self.of, self.to), topic))
                .await
                .map_err(|stop| stop.of(topic))?;
            self.check(topic, validate_only).await.map_err(|stop| stop.of(topic))?;
            is_ready &=
                Box::pin(self.check_logs(topic, validate_only)).await.map_err(|stop| stop.of(topic))?;
        }
        Ok(is_ready && self.targets.len() == self.topics.len())
    }

    /// Like [`Cut::preflight`], for the standbys of chains with one log.
    async fn check_logs(&mut self, topic: &str, validate_only: bool) -> Result<bool, Stop> {
        Box::pin(chain_checks::check_source(self.run, &self.of, self.from, topic)).await?;
        let returns = placements(&self.of).holds(topic, &self.target.name);
        if returns && self.copier.has(topic) {
            // A part of a copy on a standby would join the log at the next switch.
            Box::pin(chain_checks::check_source(self.run, &self.of, self.to, topic)).await?;
        }
        if returns {
            chain_checks::check_return(self.of.chain(self.to), topic)?;
        }
        let (target, chains) = ((&*self.of, self.to), Chains { of: &self.of, from: self.from, to: self.to });
        let is_mirrored =
            self.of.chain(self.to).replication.is_external() && (returns || self.copier.has(topic));
        Box::pin(chain_checks::prepare_target(
            self.run,
            target,
            (&mut self.source, returns),
            (topic, |standby: &str| is_mirrored || chains.share(topic, standby)),
            validate_only,
        ))
        .await
    }

    async fn check(&mut self, topic: &Arc<str>, validate_only: bool) -> Result<(), Stop> {
        let (from, settings) = preflight::source(&mut self.source, topic).await?;
        if self.of.home().commits.holders.is_partial() {
            Box::pin(single_instance::check_producers(&mut self.source, topic, &from)).await?;
        }
        let (name, mut trial) = (self.target.name.clone(), Placements::clone(&placements(&self.of)));
        let found = self.target.extent(topic).await?;
        // As at a switch, all records stay in the topic's chain.
        let stays = found.as_ref().is_some_and(|to| to.covers(&from)) && !trial.has_copy(topic);
        let copies = !stays && preflight::needs_copy(&settings, trial.has_copy(topic), self.run.order.copy)?;
        let target = self.of.chain(self.to);
        if copies && target.replication == Replication::MirrorMaker2 && target.clusters.len() > 1 {
            return refuse(refusals::COPY_WITH_MIRRORMAKER.to_string());
        } else if copies {
            self.chains().check_own(topic, &self.target.cluster.name)?;
            trial.return_deadline(topic, &name, Clock::unix_ms()).map_err(Stop::Refused)?;
        }
        match found {
            Some(to) if to.id == from.id && self.target.cluster.name != self.source.cluster.name => {
                refuse(format!("{name} is the same Kafka cluster as {}", from.cluster))
            }
            Some(mut to) => {
                // A former cluster lacks the partitions that were added after the topic left it.
                let count = from.partitions.len();
                let grows = !copies && trial.holds(topic, &name) && to.partitions.len() < count;
                if grows {
                    to.partitions.resize(count, 0..0);
                }
                let tried = match copies {
                    true => trial.migrate(topic, &from, &to.emptied()),
                    false => trial.migrate(topic, &from, &to),
                };
                tried.map_err(Stop::Refused)?;
                Box::pin(self.check_target(topic, (&from, &settings), &to, copies)).await?;
                if grows {
                    return Box::pin(self.target.grow(topic, count, validate_only)).await;
                }
                if !copies {
                    standbys::check_caught_up(self.of.chain(self.to), topic, &to)?;
                }
                self.targets.push(to);
                Ok(())
            }
            None if trial.holds(topic, &name) => {
                refuse(format!("it was deleted on {name}: run `pointsman migrate retire` first"))
            }
            None if self.run.order.create => {
                let inherited = preflight::inherited(&settings, copies);
                self.target.create(topic, &mut self.source, inherited, validate_only).await
            }
            None => refuse(format!("{name} does not have it: create it there, or add --create")),
        }
    }

    /// Compares a topic that the target has, and plans its copy.
    async fn check_target(
        &mut self,
        topic: &Arc<str>,
        from: Side<'_>,
        to: &Extent,
        copies: bool,
    ) -> Result<(), Stop> {
        if self.target.replicas(topic).await? < self.source.replicas(topic).await? {
            return refuse(format!("its replication factor is lower on {}: raise it there", to.cluster));
        }
        let settings = self.target.settings(topic).await?;
        preflight::compare(from.1, &settings, copies)?;
        if copies {
            Box::pin(self.copier.plan(&mut self.target, topic, from, (to, &settings))).await?;
        }
        Ok(())
    }

    /// Lets the source's chain learn the commits of idle groups. They count while one of its clusters is lost.
    async fn read_commits(&mut self) -> Result<(), Stop> {
        let chain = self.of.chain(self.from);
        if chain.one_log.is_none() || chain.clusters.len() < 2 {
            return Ok(());
        }
        let mut client =
            OwnClient::new(self.of.branch(self.from), self.run.all.dialer.clone(), self.run.all.clock);
        for (group, _) in self.source.groups().await? {
            match Admin::Session(&mut client).committed(&group).await {
                // A group that Pointsman may not read cannot consume through it.
                Ok(_) | Err(CallError::Code { code: GROUP_AUTHORIZATION_FAILED, .. }) => {}
                Err(error) => {
                    return Err(Stop::Failed(format!(
                        "the commits of group {group:?} cannot be read: {error}"
                    )));
                }
            }
        }
        Ok(())
    }

    async fn copy_ahead(&mut self) -> Result<(), Stop> {
        if self.copier.is_empty() {
            return Ok(());
        }
        if self.topics.iter().any(|topic| placements(&self.of).has_copy(topic)) {
            let fetched = await_fetches(self.run, self.to).await;
            self.run.step(MigrationStep::Release).await?;
            fetched?;
        }
        self.copier.catch_up(self.run, &mut self.target).await?;
        self.await_replicas().await
    }

    async fn await_replicas(&mut self) -> Result<(), Stop> {
        for topic in self.topics {
            let ends = self.copier.ends(topic);
            if !ends.is_empty() {
                Box::pin(replicas::await_identical(self.run, (&self.of, self.to), topic, &ends)).await?;
            }
        }
        Ok(())
    }

    /// Reads the target again where it is a shared cluster, which has got records since the preflight.
    async fn read_shared_targets(&mut self) -> Result<(), Stop> {
        for (index, topic) in self.topics.iter().enumerate() {
            if self.chains().share(topic, &self.target.cluster.name) {
                self.targets[index] = self.target.extent(topic).await?.unwrap_or_default();
            }
        }
        Ok(())
    }

    /// Completes the copies, and checks that both clusters end with them.
    async fn copy_rest(&mut self, ends: &[Extent]) -> Result<(), Stop> {
        let sources: Vec<(&Arc<str>, &Extent)> = self.topics.iter().zip(ends).collect();
        self.copier.finish(self.run, &mut self.target, &sources).await?;
        for ((topic, from), to) in sources.into_iter().zip(&mut self.targets) {
            if !self.copier.has(topic) {
                continue;
            }
            for (end, offsets) in self.copier.ends(topic).into_iter().zip(&mut to.partitions) {
                offsets.end = end;
            }
            if !self.source.ends_with(topic, from).await? || !self.target.ends_with(topic, to).await? {
                return Err(Stop::Failed("somebody writes to it directly".into()).of(topic));
            }
        }
        self.await_replicas().await
    }

    async fn hold_and_store(&mut self) -> Result<(), Stop> {
        let (run, before) = (self.run, placements(&self.of));
        if self.topics.iter().any(|topic| before.topics.contains_key(topic)) {
            await_fetches(run, self.to).await?;
        }
        let (begun, held) = (Instant::now(), Held::new(&self.of, self.topics, self.from, run.all.clock));
        let result = async {
            held.await_ends(&mut self.source).await?;
            let after = timeout(limits::SETTLE_WAIT, self.hold(Placements::clone(&before), &held)).await.map_err(|_| {
                let why = "the topics did not come to rest while produces were held: a cluster or an instance is slow, they are too many, or somebody writes to them directly";
                Stop::Failed(why.into())
            })??;
            self.check_no_switch()?;
            self.prepare_target(&before);
            run.store(before, after).await?;
            held.moved(self.to).await;
            Ok(())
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
        if let Some(why) = objection(self.of.chain(self.from), self.topics, self.run.all.clock.now()) {
            return Err(Stop::Failed(why));
        }
        held.check_ended(&mut self.source).await?;
        let ends = loop {
            if let Some(ends) = self.final_ends().await? {
                break ends;
            }
        };
        if self.of.home().commits.holders.is_partial() {
            Box::pin(single_instance::check_held(&mut self.source, held, self.topics, &ends)).await?;
        }
        Box::pin(self.copy_rest(&ends)).await?;
        Box::pin(chain_checks::await_copies(self.run, (&self.of, self.from), self.topics, &ends)).await?;
        Box::pin(self.read_shared_targets()).await?;
        for ((topic, from), to) in self.topics.iter().zip(&ends).zip(&self.targets) {
            chain_checks::take_logs(&mut placements, self.of.chain(self.from), topic);
            self.copier
                .migrate(&mut placements, topic, from, to)
                .map_err(|why| Stop::Refused(why).of(topic))?;
            for (on, extent) in [(&self.source, from), (&self.target, to)] {
                placements.read_id(topic, &extent.cluster, &on.cluster.name, extent.id);
                // Readers skip what lies before a polled start, and the last poll may have seen a former topic of this name.
                on.note_offsets(topic, extent);
            }
        }
        Box::pin(self.chains().continue_copies(self.run, &mut placements, self.topics)).await?;
        Ok(placements)
    }

    /// `None`: they still change.
    async fn final_ends(&mut self) -> Result<Option<Vec<Extent>>, Stop> {
        let mut ends: Vec<Extent> = Vec::new();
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
        if self.of.chain(self.from).clusters.len() > 1 {
            ends.iter_mut()
                .for_each(|end| end.epoch = end.epoch.saturating_add(limits::MIGRATION_EPOCH_MARGIN));
        }
        Ok(Some(ends))
    }

    /// A later switch does no harm: produces are held, so it is like one after the migration. With one log the store refuses it.
    fn check_no_switch(&self) -> Result<(), Stop> {
        let now = self.run.virtual_cluster()?;
        let check = |chain: ChainIndex| -> Result<(), Stop> {
            let (before, now) = (self.of.chain(chain), now.chains.get(chain.0));
            standbys::check_no_switch(before, now)?;
            now.map_or(Ok(()), |now| chain_checks::check_unchanged(before, now, self.topics))
        };
        check(self.from).and_then(|()| check(self.to))
    }

    fn prepare_target(&self, before: &Placements) {
        let (target, name) = (self.of.chain(self.to), &self.target.cluster.name);
        let new: Topics =
            self.topics.iter().filter(|topic| !before.holds(topic, &self.target.name)).cloned().collect();
        for cluster in &target.clusters {
            new.iter().for_each(|topic| self.of.topic_ids.forget_real(&cluster.name, topic));
        }
        // A group that stands still must show a lag on the target too.
        let since = target.active.as_ref().map_or(0, |term| term.since);
        self.of.chain(self.from).groups.visit(
            |_| !new.is_empty() || !self.copier.is_empty(),
            |group, _, positions| {
                let mut unread = BTreeMap::new();
                for at in &positions {
                    let read = if at.cluster == *name { at.offset } else { 0 };
                    if let Some(offset) = self.copier.unread(at).or(new.contains(&at.topic).then_some(read)) {
                        let known = unread.entry((&at.topic, at.partition)).or_insert(0);
                        *known = offset.max(*known);
                    }
                }
                for ((topic, partition), offset) in unread {
                    target.groups.saw(group, topic, partition, name, since, offset);
                }
            },
        );
    }
}
