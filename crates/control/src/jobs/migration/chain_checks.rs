//! What a migration checks on chains with `positions: one_log`. Any of their clusters may have records of a topic, or get them later.

use super::{
    Run,
    job::{Stop, Topics, refuse},
    preflight,
    requests::Requests,
};
use pointsman_core::{
    Now,
    config::Replication,
    log::{
        ClusterId, Log, OPEN, Rule,
        migration::{Extent, Placements},
    },
    snapshot::{Chain, ChainIndex, OneLog, Term, VirtualCluster},
};
use std::sync::Arc;

/// Fails while records of a chain may still get new numbers. No other chain could give them any.
pub(super) fn check_steady(chain: &Chain, topics: &Topics) -> Result<(), Stop> {
    let Some(logs) = &chain.one_log else { return Ok(()) };
    if let Some(topic) = topics.iter().find(|topic| logs.closed.contains(topic)) {
        return Err(Stop::Refused("its clean copy is unfinished: finish that first".into()).of(topic));
    }
    let is_read = |id: ClusterId| chain.replication != Replication::MirrorMaker2 || id == logs.clusters.home;
    for (id, term) in logs.terms.iter().filter(|(id, _)| is_read(*id)) {
        let name = &term.cluster.name;
        if !logs.clusters.is_live(*id) {
            return Err(Stop::Failed(format!(
                "cluster {name} is left out of its chain: bring it back, and wait until it is taken in"
            )));
        }
        if let Some(topic) = topics.iter().find(|topic| logs.is_replaced(*id, topic)) {
            let why =
                format!("it was created again on {name}: if this lasts, run `pointsman migrate retire`");
            return Err(Stop::Failed(why).of(topic));
        }
    }
    let is_behind = |log: &Log| {
        log.all_places().iter().any(|of| {
            logs.term(of.cluster).is_some()
                && (of.diverged().is_some() || (!of.is_whole && of.open().is_some()))
        })
    };
    if let Some(topic) =
        topics.iter().find(|topic| logs.logs.of(topic).unwrap_or_default().iter().any(is_behind))
    {
        return Err(Stop::Failed(
            "its copy on a standby has not caught up: see `pointsman replication`".into(),
        )
        .of(topic));
    }
    let is_scattered =
        |log: &Log| log.is_replicated() && log.is_scattered() && !log.open().cluster.is_foreign();
    if let Some(topic) =
        topics.iter().find(|topic| logs.logs.of(topic).unwrap_or_default().iter().any(is_scattered))
    {
        return Err(Stop::Refused(
            "the active cluster lacks some of its older records: switch its chain once".into(),
        )
        .of(topic));
    }
    if chain.settling || chain.members.is_forming() || logs.clusters.joining.is_some() {
        return Err(Stop::Failed("a chain is switching, or taking a cluster in".into()));
    }
    Ok(())
}

/// Fails if the logs of a chain have changed since an attempt began.
pub(super) fn check_unchanged(before: &Chain, now: &Chain, topics: &Topics) -> Result<(), Stop> {
    let (old, new) = (before.one_log.as_deref(), now.one_log.as_deref());
    let is_same = |topic: &str| {
        let pairs = (0..).map(|index| [old, new].map(|of| of.and_then(|of| of.logs.get(topic, index))));
        pairs.take_while(|pair| *pair != [None, None]).all(|[old, new]| old == new)
    };
    if !topics.iter().all(|topic| is_same(topic)) {
        return Err(Stop::Failed("a chain has given the topics new spans meanwhile".into()));
    }
    check_steady(now, topics)
}

/// Whether a topic's offsets on a chain are the numbers of a log.
fn has_log(chain: &Chain, topic: &str) -> bool {
    chain.one_log.as_ref().is_some_and(|logs| logs.logs.get(topic, 0).is_some())
}

/// Gives the placements the logs that switches have made of a topic before its first migration.
pub(super) fn take_logs(placements: &mut Placements, source: &Chain, topic: &Arc<str>) {
    let Some(all) = source.one_log.as_ref().filter(|_| !placements.topics.contains_key(topic)) else {
        return;
    };
    let names: Vec<_> = all.terms.iter().map(|(id, term)| (*id, term.cluster.name.clone())).collect();
    all.logs.of(topic).into_iter().for_each(|logs| placements.take_logs(topic, logs, &names));
}

/// Requests to each cluster of a chain with one log.
fn clusters(run: &Run, of: &VirtualCluster, chain: ChainIndex) -> Vec<(ClusterId, Requests)> {
    let terms = of.chain(chain).one_log.iter().flat_map(|logs| &logs.terms);
    let connect = |(id, term): &(ClusterId, Term)| {
        (*id, Requests::direct(of, chain, term, &run.all.dialer, run.all.clock))
    };
    terms.map(connect).collect()
}

pub(super) fn standbys(run: &Run, of: &VirtualCluster, chain: ChainIndex) -> Vec<(ClusterId, Requests)> {
    let active = of.chain(chain).one_log.as_ref().map(|logs| logs.clusters.home);
    clusters(run, of, chain).into_iter().filter(|(id, _)| Some(*id) != active).collect()
}

/// Each partition's end on a cluster that has spans of it, with the end of these spans.
fn ends(logs: &OneLog, (cluster, topic): (ClusterId, &str), found: &Extent) -> Vec<(i32, i64, i64)> {
    let ends = (0..).zip(&found.partitions).filter_map(|(index, offsets)| {
        let log = logs.logs.get(topic, index)?;
        let known = log.end_on(cluster).map(|end| if end == OPEN { log.open().real } else { end })?;
        Some((index, offsets.end, known))
    });
    ends.collect()
}

/// Whether the log of a topic needs a cluster that the configuration no longer has in the chain.
fn has_removed_holder(logs: &OneLog, topic: &str) -> bool {
    let all = (0..).map_while(|index| logs.logs.get(topic, index));
    all.flat_map(Log::holders).any(|holder| logs.term(holder).is_none())
}

/// Why a member on this instance keeps a topic on its chain: its next commit would count for the records that it has passed over.
pub(super) fn awaited_rejoin(source: &Chain, topic: &str, now: Now) -> Option<&'static str> {
    let taken_in = source.one_log.as_ref()?.clusters.newest();
    (taken_in > 0 && has_log(source, topic) && !source.members.have_rejoined(taken_in, now))
        .then_some("a group has not joined again since a cluster came back")
}

/// Fails until the standbys of the source answer, their spans end where their logs do, and all members know these spans.
pub(super) async fn check_source(
    run: &Run,
    of: &VirtualCluster,
    from: ChainIndex,
    topic: &str,
) -> Result<(), Stop> {
    let Some(logs) = of.chain(from).one_log.as_deref() else { return Ok(()) };
    if has_removed_holder(logs, topic) {
        // Readers pass over such a cluster now, and would wait for it after the migration.
        return refuse(
            "a cluster with its records or committed offsets is no longer in its chain: add it again",
        );
    }
    if let Some(why) = awaited_rejoin(of.chain(from), topic, run.all.clock.now()) {
        return Err(Stop::Failed(why.into()));
    }
    for (id, mut standby) in standbys(run, of, from) {
        let found = standby.extent(topic).await?.unwrap_or_default();
        if let Some((index, end, known)) = ends(logs, (id, topic), &found).into_iter().find(|of| of.1 != of.2)
        {
            return Err(Stop::Failed(format!(
                "partition {index} ends at {end} on the standby {}, expected {known}: stop what writes there, and if this lasts, switch once",
                standby.name
            )));
        }
    }
    Ok(())
}

/// Waits until the standbys of the source have copied these topics to their ends. Nothing is copied there afterwards.
pub(super) async fn await_copies(
    run: &Run,
    (of, from): (&VirtualCluster, ChainIndex),
    topics: &Topics,
    ends: &[Extent],
) -> Result<(), Stop> {
    const PAUSE: std::time::Duration = std::time::Duration::from_millis(10);
    let Some(all) =
        of.chain(from).one_log.as_deref().filter(|of| of.logs.has_places() && Rule::Migration.holds())
    else {
        return Ok(());
    };
    for (id, mut standby) in standbys(run, of, from) {
        for (topic, source) in topics.iter().zip(ends) {
            let logs = all.logs.of(topic).unwrap_or_default();
            let is_copied = |copy: &Extent| {
                logs.iter().zip(&source.partitions).enumerate().all(|(index, (log, offsets))| {
                    let end = copy.partitions.get(index).map_or(0, |copied| copied.end);
                    log.places(id)
                        .is_none_or(|of| !of.is_whole || of.end(end) == log.open().number(offsets.end))
                })
            };
            while !is_copied(&standby.extent(topic).await?.unwrap_or_default()) {
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
    Ok(())
}

/// With MirrorMaker: refuses the return to a chain that has switched since. Its active cluster has the old records at other offsets.
pub(super) fn check_return(target: &Chain, topic: &str) -> Result<(), Stop> {
    let Some(logs) = target.one_log.as_ref().filter(|_| target.replication == Replication::MirrorMaker2)
    else {
        return Ok(());
    };
    let mut spans = logs.logs.of(topic).unwrap_or_default().iter().flat_map(Log::own_spans);
    if spans.any(|span| span.cluster != logs.clusters.home) {
        return refuse(
            "the target has switched to a replica since the topic left it: switch back, or run `pointsman migrate retire` first",
        );
    }
    Ok(())
}

/// Fails while a cluster of the target is getting the records that the topic has left there. A part of them would count as new ones.
pub(super) async fn check_former_copies(
    run: &Run,
    (of, to): (&VirtualCluster, ChainIndex),
    topic: &str,
) -> Result<(), Stop> {
    let chain = of.chain(to);
    let Some(logs) = chain.one_log.as_deref().filter(|logs| {
        chain.replication == Replication::Asynchronous
            && logs.topics.has_ledger(topic)
            && !logs.topics.is_table(topic)
    }) else {
        return Ok(());
    };
    for (id, mut cluster) in clusters(run, of, to) {
        let has_it = |chain: &&Chain| chain.clusters.iter().any(|own| own.name == cluster.cluster.name);
        let is_shared = of.chains.iter().filter(has_it).count() > 1;
        let lacks = |log: &Log| {
            log.end_on(id).is_none() && log.places(id).is_none() && log.own_spans().next().is_some()
        };
        let all = logs.logs.of(topic).unwrap_or_default();
        if is_shared || !all.iter().any(lacks) {
            continue;
        }
        let has_begun = |found: Extent| {
            all.iter().zip(&found.partitions).any(|(log, offsets)| lacks(log) && !offsets.is_empty())
        };
        if cluster.extent(topic).await?.map_or(id == logs.clusters.home, has_begun) {
            return Err(Stop::Failed(format!(
                "{} has no whole copy of its older records: see `pointsman readiness`",
                cluster.cluster.name
            )));
        }
    }
    Ok(())
}

/// Returns whether all standbys of the target can take a topic over. What they lack is created, or with `validate_only` checked.
/// `has_records`: a standby has the topic for another chain, or from MirrorMaker.
pub(super) async fn prepare_target(
    run: &Run,
    (of, to): (&VirtualCluster, ChainIndex),
    (source, returns): (&mut Requests, bool),
    (topic, has_records): (&str, impl Fn(&str) -> bool),
    validate_only: bool,
) -> Result<bool, Stop> {
    let Some(logs) = of.chain(to).one_log.as_deref().filter(|logs| logs.terms.len() > 1) else {
        return Ok(true);
    };
    let Some(count) = source.extent(topic).await?.map(|from| from.partitions.len()) else {
        return refuse("it does not exist");
    };
    let (settings, mut is_ready) = (source.wanted_settings(topic).await?, true);
    for (id, mut standby) in standbys(run, of, to) {
        let name = standby.name.clone();
        let Some(found) = standby.extent(topic).await? else {
            if returns && logs.holds(id, topic) {
                return refuse(format!("it was deleted on {name}: run `pointsman migrate retire` first"));
            } else if !run.order.create && of.chain(to).replication != Replication::Asynchronous {
                return refuse(format!(
                    "the standby {name} does not have it: create it there, or add --create"
                ));
            }
            standby.create(topic, source, preflight::inherited(&settings, false), validate_only).await?;
            is_ready = false;
            continue;
        };
        let known = ends(logs, (id, topic), &found);
        let has_copy = |index| logs.logs.get(topic, index).is_some_and(|log| log.places(id).is_some());
        let is_ours = |index: i32| {
            has_records(&name) || returns && (has_copy(index) || known.iter().any(|of| of.0 == index))
        };
        if (0..).zip(&found.partitions).any(|(index, offsets)| !offsets.is_empty() && !is_ours(index)) {
            return refuse(format!(
                "the standby {name} has a topic of this name with records: delete it there"
            ));
        }
        if let Some((index, ..)) = known.iter().find(|(_, end, known)| returns && end < known) {
            return refuse(format!(
                "partition {index} is shorter on {name} than it was: records were lost there"
            ));
        }
        preflight::compare(&settings, &standby.settings(topic).await?, false).map_err(|stop| match stop {
            Stop::Refused(why) => Stop::Refused(format!("standby {name}: {why}")),
            other => other,
        })?;
        let partitions = found.partitions.len();
        if (returns || has_records(&name)) && partitions < count {
            standby.grow(topic, count, validate_only).await?;
            is_ready = false;
        } else if partitions != count {
            return refuse(format!(
                "it has {partitions} partitions on {name}, expected {count}: make the numbers equal"
            ));
        }
    }
    Ok(is_ready)
}

/// Refuses a former chain whose clusters have records of a topic that was not copied. Returns the groups that these clusters know, with their types.
pub(super) async fn check_empty(
    run: &Run,
    of: &VirtualCluster,
    chain: ChainIndex,
    topic: &str,
) -> Result<Vec<(String, String)>, Stop> {
    let mut groups = Vec::new();
    let Some(logs) = of.chain(chain).one_log.as_deref() else { return Ok(groups) };
    let all = || (0..).map_while(|index| logs.logs.get(topic, index));
    let placements = super::placements(of);
    let is_copied = placements.has_copy(topic);
    if has_removed_holder(logs, topic) {
        return refuse(
            "a cluster with its records is no longer in its chain: add it again, or give them up with --force",
        );
    }
    for (id, mut cluster) in clusters(run, of, chain) {
        groups.extend(cluster.groups().await?);
        if logs.terms.len() > 1 && all().all(|log| log.end_on(id).is_none()) {
            continue;
        }
        let found = cluster.extent(topic).await?.filter(|_| !logs.is_replaced(id, topic)).unwrap_or_default();
        let alias = placements.alias(topic, logs.migrated.id, &cluster.name);
        let left = (0..).zip(&found.partitions).map(|(index, offsets)| {
            alias.map_or(offsets.end - offsets.start, |alias| {
                placements.remains(topic, index, alias, offsets).0
            })
        });
        let left: i64 = left.sum();
        if left > 0 && !is_copied {
            return refuse(format!(
                "{} still has {left} records: wait for their retention, or delete them",
                cluster.name
            ));
        }
    }
    Ok(groups)
}
