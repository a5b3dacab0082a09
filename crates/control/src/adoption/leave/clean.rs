//! The clean copy of a topic: each unfit partition gets its records again, groups move there, and the originals are deleted.
//!
//! Nothing is appended before the clusters have shown that they can do every later part. Nothing is deleted before the copy is whole and
//! every commit is translated. After any error the step can be repeated.

use super::{
    checkpoint::{self, Checkpoint, Overrides},
    groups, job,
    readback::{self, start_of},
    report::{Order, TopicState},
    site::{self, Site, retried},
    topics::{self, Flaws, REORDERED},
};
use crate::{
    console::clients,
    handle::lists::List,
    kafka::{
        ACKS_MS, Brokers, Cause, Fault, Side,
        admin::{
            ANY,
            groups::{Commit, Commits},
            topics::Setting,
        },
    },
};
use pointsman_core::{
    TopicPartition,
    log::{
        Deletion, Stage,
        copy::Original,
        settings::{CLEANUP_POLICY, RETENTION_BYTES, RETENTION_MS, TIMESTAMP_TYPE, is_same},
    },
};
use pointsman_wire::ApiKey;
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    slice::from_ref,
    sync::Arc,
    time::Duration,
};
use tokio::time::sleep;

const UNLIMITED: &str = "9223372036854775807";
/// Meanwhile the topic deletes nothing, and takes records with their timestamps. A cleaner would prefer the copy of an old value.
const LIFTED: [(&str, &str); 7] = [
    (CLEANUP_POLICY, "delete"),
    (RETENTION_MS, "-1"),
    (RETENTION_BYTES, "-1"),
    (TIMESTAMP_TYPE, "CreateTime"),
    ("message.timestamp.after.max.ms", UNLIMITED),
    ("message.timestamp.before.max.ms", UNLIMITED),
    ("message.timestamp.difference.max.ms", UNLIMITED),
];
/// A topic must not grow for so long before its copy begins.
const QUIET: Duration = Duration::from_secs(2);

/// The offsets of each partition's copy, with its doubled first record.
type Copies = BTreeMap<TopicPartition, Range<i64>>;

/// How a step ends that leaves nothing unfinished.
enum Outcome {
    Replaced,
    /// A cluster cannot do its part, for this reason.
    Unchanged(Fault),
}

pub(super) async fn run(site: &mut Site<'_>, topic: &Arc<str>, order: &Order) -> Result<(), Fault> {
    let earlier = site.chain.holds.clean_copies.get(topic);
    if order.resumes.is_some() && order.resumes != earlier.map(|copy| copy.attempt) {
        return Ok(());
    } else if let Some(copy) = earlier.filter(|copy| copy.term != site.chain.term) {
        return give_up(site, topic, copy.attempt, order.accept_loss).await;
    }
    let (unfinished, mut flaws) = (checkpoint::load(site).await?, Flaws::new());
    let found = topics::inspect(site, topic, &unfinished, &mut flaws).await?;
    match (found.state, earlier) {
        (TopicState::Fit, None) => return Ok(()),
        (TopicState::Fit, Some(copy)) => return job::end(site, topic, copy.attempt).await,
        (TopicState::Blocked, _) => return refuse(topic, &found.reason.unwrap_or_default()),
        (TopicState::NeedsCopy, _) => {}
    }
    let logs = Vec::from_iter(flaws.into_keys());
    check_stopped(site, topic, &logs).await?;
    let why = match replace(site, topic, &logs, order.accept_loss).await {
        Ok(Outcome::Replaced) => return job::end(site, topic, site.id).await,
        Ok(Outcome::Unchanged(why)) => {
            let left = job::end(site, topic, site.id).await.err();
            let closed =
                left.map(|fault| format!(", but may stay closed until you repeat the step: {fault}"));
            format!("{why}. The topic is unchanged{}", closed.unwrap_or_default())
        }
        Err(why) => {
            format!("{why}. Its clean copy is unfinished: repeat the step before any application starts")
        }
    };
    refuse(topic, &why)
}

/// After a switch the copy looks like its originals, and the offsets in its checkpoints are those of another cluster. Nothing is deleted.
async fn give_up(
    site: &mut Site<'_>,
    topic: &Arc<str>,
    attempt: u64,
    accept_loss: bool,
) -> Result<(), Fault> {
    if !accept_loss {
        return refuse(
            topic,
            "a forced switch has interrupted its clean copy, so it can have records twice, and a table older values: \
             add --accept-loss to open it as it is",
        );
    }
    let mut checkpoints = checkpoint::load(site).await?;
    checkpoints.retain(|(name, _), _| name == topic);
    for (name, value) in checkpoints.values().take(1).flat_map(|known| &known.restore) {
        site.warn(&format!(
            "topic {topic} had {name}={} before its copy",
            value.as_deref().unwrap_or("the default")
        ));
    }
    let logs = Vec::from_iter(checkpoints.into_keys());
    if !logs.is_empty() {
        checkpoint::store(site, &logs, |_| None).await?;
    }
    site.warn(&format!(
        "topic {topic} can have records twice, and its retention, compaction and limits on timestamps may still be off: \
         repair its records, and then its settings"
    ));
    job::end(site, topic, attempt).await
}

fn refuse<T>(topic: &str, why: &str) -> Result<T, Fault> {
    Err(Fault::lasting(format!("topic {topic}: {why}")))
}

async fn check_stopped(site: &mut Site<'_>, topic: &Arc<str>, logs: &[TopicPartition]) -> Result<(), Fault> {
    stopped_groups(site, topic).await?;
    let before = site.brokers.offsets(logs).await;
    sleep(QUIET).await;
    check_no_reader(site, topic).await?;
    for log in logs {
        let end = site.offsets(log).await?.end;
        if before.get(log).is_some_and(|before| before.end < end) {
            return refuse(topic, "a producer still writes to it: stop that first");
        } else if retried!(site, site.brokers.read_on(log, end, true))?.stable < end {
            return refuse(topic, "a transaction is open in it: wait until that has ended");
        }
    }
    Ok(())
}

/// A reader that uses `assign` is in no group, and its position would not be translated.
async fn check_no_reader(site: &mut Site<'_>, topic: &str) -> Result<(), Fault> {
    let Some(metrics) = site.metrics else { return Ok(()) };
    let (others, missing) =
        site.handle.list_of_others(List::Clients, Some(true)).await.lists::<clients::Connected>();
    for warning in missing {
        site.warn(&format!("not all readers are known: {warning}"));
    }
    let lists = others.into_iter().map(|(_, list)| list).chain([clients::connected(metrics)]);
    let mut all = lists.flat_map(|mut list| list.remove(site.chain.id.virtual_cluster()).unwrap_or_default());
    match all.find(|(_, client)| client.topics.get(topic).is_some_and(|used| used.consumes)) {
        Some(((id, _, address), _)) => Err(Fault::lasting(format!(
            "client {id:?} at {address} has read topic {topic}, and is still connected: stop it first"
        ))),
        None => Ok(()),
    }
}

async fn stopped_groups(site: &mut Site<'_>, topic: &Arc<str>) -> Result<Vec<groups::Group>, Fault> {
    let groups = groups::read(site, &BTreeSet::new(), &[topic.clone()].into()).await?;
    match groups.iter().find(|group| group.is_running) {
        Some(group) => {
            Err(Fault::lasting(format!("group {:?} reads topic {topic}: stop it first", group.name)))
        }
        None => Ok(groups),
    }
}

/// Takes over the checkpoints as they are now. Returns the settings to restore, and the copies that are whole.
async fn claim(
    site: &mut Site<'_>,
    logs: &[TopicPartition],
    present: &[Setting],
) -> Result<(Overrides, Copies), Fault> {
    let own = |setting: &Setting| (setting.name.clone(), setting.value.clone().filter(|_| setting.is_own));
    let mut restore = Overrides::from_iter(present.iter().filter(|setting| is_unlifted(setting)).map(own));
    let mut unfinished = checkpoint::load(site).await?;
    unfinished.retain(|log, _| logs.contains(log));
    restore.extend(unfinished.values().flat_map(|known| known.restore.clone()));
    let copies =
        Copies::from_iter(unfinished.into_iter().filter_map(|(log, known)| Some((log, known.copy?))));
    let owner = site.id;
    let claimed = |log: &TopicPartition| {
        Some(Checkpoint { owner, restore: restore.clone(), copy: copies.get(log).cloned() })
    };
    checkpoint::store(site, logs, claimed).await?;
    Ok((restore, copies))
}

async fn replace(
    site: &mut Site<'_>,
    topic: &Arc<str>,
    logs: &[TopicPartition],
    accept_loss: bool,
) -> Result<Outcome, Fault> {
    let present = retried!(site, settings(&mut site.brokers, &logs[0]))?;
    let limit = present.iter().find(|setting| setting.name == "max.message.bytes");
    let batch_bytes = limit.and_then(|limit| limit.value.as_ref()?.parse().ok()).unwrap_or(usize::MAX);
    let begun = checkpoint::load(site).await?;
    let (restore, mut copies) = claim(site, logs, &present).await?;
    let due = Vec::from_iter(logs.iter().filter(|log| !copies.contains_key(*log)).cloned());
    let mut standbys = following(site, logs);
    let prepared = async {
        job::begin(site, topic).await?;
        prepare(site, logs, &restore, &mut standbys).await
    };
    match prepared.await {
        Err(why) if logs.iter().all(|log| !begun.contains_key(log)) => {
            return undo(site, logs, restore).await.map(|()| Outcome::Unchanged(why));
        }
        prepared => prepared?,
    }
    checkpoint::check_owned(site, logs).await?;
    for log in due {
        if begun.contains_key(&log) && !accept_loss {
            readback::check_abandoned(site, &log).await?;
        }
        let copy = append(site, &log, batch_bytes).await?;
        checkpoint::check_owned(site, logs).await?;
        let whole = Checkpoint { owner: site.id, restore: restore.clone(), copy: Some(copy.clone()) };
        checkpoint::store(site, from_ref(&log), |_| Some(whole.clone())).await?;
        copies.insert(log, copy);
    }
    let whole = read_back(site, &mut copies, &restore, accept_loss).await?;
    await_standbys(site, &mut standbys, &copies, |own, copy| (own.end, copy.end)).await?;
    checkpoint::check_owned(site, logs).await?;
    translate(site, topic, &copies).await?;
    check_no_reader(site, topic).await?;
    check_unchanged(site, &whole).await?;
    checkpoint::check_owned(site, logs).await?;
    delete_originals(site, &copies).await?;
    if !standbys.is_empty() {
        site.chain.logs.deletions.note(topic, Deletion::Records, None);
        await_standbys(site, &mut standbys, &copies, |own, copy| (own.start, start_of(copy))).await?;
    }
    checkpoint::check_owned(site, logs).await?;
    alter(site, topic, &restore).await?;
    tracing::info!(%topic, partitions = logs.len(), "the topic has a clean copy");
    checkpoint::store(site, logs, |_| None).await.map(|()| Outcome::Replaced)
}

/// Lifts the settings, and tries a deletion on each cluster. Some allow that only under the lifted policy.
async fn prepare(
    site: &mut Site<'_>,
    logs: &[TopicPartition],
    restore: &Overrides,
    standbys: &mut [Brokers],
) -> Result<(), Fault> {
    let of_standby =
        |why: Fault| Fault::lasting(format!("{why}; repair that standby, or remove it from the chain"));
    retried!(site, check_offered(&mut site.brokers, &logs[0]))?;
    for standby in &mut *standbys {
        retried!(site, check_offered(standby, &logs[0])).map_err(of_standby)?;
    }
    let lifted = LIFTED.iter().filter(|(name, _)| restore.contains_key(*name));
    alter(site, &logs[0].0, &lifted.map(|(name, value)| ((*name).into(), Some((*value).into()))).collect())
        .await?;
    retried!(site, check_lifted(&mut site.brokers, logs, is_unlifted))?;
    retried!(site, try_deletion(&mut site.brokers, &logs[0]))?;
    for standby in standbys {
        let is_policy = |setting: &Setting| setting.name == CLEANUP_POLICY && is_unlifted(setting);
        retried!(site, check_lifted(standby, logs, is_policy)).map_err(of_standby)?;
        retried!(site, try_deletion(standby, &logs[0])).map_err(of_standby)?;
    }
    Ok(())
}

async fn check_offered(brokers: &mut Brokers, log: &TopicPartition) -> Result<(), Fault> {
    let (side, admin) = brokers.leader(log).await?;
    let missing =
        || side.fault(Cause::Unfit("does not offer DeleteRecords, so the originals would stay".into()));
    admin.offers(ApiKey::DELETE_RECORDS, ANY).then_some(()).ok_or_else(missing)
}

/// No record lies before offset 0.
async fn try_deletion(brokers: &mut Brokers, log: &TopicPartition) -> Result<(), Fault> {
    let (side, mut admin) = brokers.leader(log).await?;
    side.ask(admin.delete_records(log, 0, ACKS_MS)).await
}

/// Ends a step that has appended nothing. A leader may not show the lifted settings yet, so only a refusal lets one be left out.
async fn undo(site: &mut Site<'_>, logs: &[TopicPartition], mut restore: Overrides) -> Result<(), Fault> {
    checkpoint::check_owned(site, logs).await?;
    match alter(site, &logs[0].0, &restore).await {
        Err(refusal) if refusal.is_lasting() => {
            let present = retried!(site, settings(&mut site.brokers, &logs[0]))?;
            restore.retain(|name, _| {
                present.iter().any(|setting| setting.name == *name && !is_unlifted(setting))
            });
            alter(site, &logs[0].0, &restore).await?;
        }
        restored => restored?,
    }
    checkpoint::store(site, logs, |_| None).await
}

/// Returns the copies that are whole. A damaged one fails the step, unless its originals are damaged too and that loss is accepted.
async fn read_back(
    site: &mut Site<'_>,
    copies: &mut Copies,
    restore: &Overrides,
    accept_loss: bool,
) -> Result<Copies, Fault> {
    let mut whole = Copies::new();
    for (log, copy) in copies {
        if readback::is_whole(site, (log, &*copy), copy.start).await? {
            whole.insert(log.clone(), copy.clone());
            continue;
        }
        let present = site.offsets(log).await?;
        let originals = present.start..copy.start.min(present.end);
        let kept = kept_before(site, log, originals.clone(), &[originals.end]).await?;
        let is_truncated =
            !originals.is_empty() && !readback::is_whole(site, (log, &*copy), copy.end - 1).await?;
        if kept == [copy.end.abs_diff(start_of(copy))] || (accept_loss && is_truncated) {
            abandon(site, (log, &*copy), restore).await?;
            return Err(Fault::lasting(format!(
                "the copy of partition {} has lost records, and is made again from the originals",
                log.1
            )));
        } else if !accept_loss {
            return Err(readback::loss(log));
        }
        site.warn(&format!("topic {}: partition {} has lost records during its copy", log.0, log.1));
        *copy = copy.start.min(present.end)..copy.end.min(present.end);
    }
    Ok(whole)
}

/// A group that was moved to this copy would count as having read all originals.
async fn abandon(
    site: &mut Site<'_>,
    (log, copy): (&TopicPartition, &Range<i64>),
    restore: &Overrides,
) -> Result<(), Fault> {
    for group in stopped_groups(site, &log.0).await? {
        if site.committed(&group.name).await?.get(log).is_some_and(|commit| commit.offset > copy.start) {
            return Err(Fault::lasting(format!(
                "the copy of partition {} has lost records, and group {:?} is in it: move that back with `pointsman reset-offsets`",
                log.1, group.name
            )));
        }
    }
    checkpoint::check_owned(site, from_ref(log)).await?;
    let begun = Checkpoint { owner: site.id, restore: restore.clone(), copy: None };
    checkpoint::store(site, from_ref(log), |_| Some(begun.clone())).await
}

/// The last check before the deletion. Without compaction a log loses records only at its ends.
async fn check_unchanged(site: &mut Site<'_>, copies: &Copies) -> Result<(), Fault> {
    for (log, copy) in copies {
        let present = retried!(site, settings(&mut site.brokers, log))?;
        if let Some(Setting { name, .. }) = present.into_iter().find(can_delete) {
            return Err(Fault::lasting(format!(
                "its {name} was changed during the copy, so the originals are kept: stop what changes it"
            )));
        }
        if !readback::is_whole(site, (log, copy), copy.end - 1).await? {
            return Err(Fault::lasting(format!(
                "the copy of partition {} has lost records, so the originals are kept",
                log.1
            )));
        }
    }
    Ok(())
}

fn can_delete(setting: &Setting) -> bool {
    [CLEANUP_POLICY, RETENTION_MS, RETENTION_BYTES].contains(&setting.name.as_str()) && is_unlifted(setting)
}

fn is_unlifted(setting: &Setting) -> bool {
    LIFTED.iter().any(|(name, value)| {
        *name == setting.name && !setting.value.as_deref().is_some_and(|own| is_same(name, own, value))
    })
}

/// As the leader of a partition has them.
async fn settings(brokers: &mut Brokers, log: &TopicPartition) -> Result<Vec<Setting>, Fault> {
    let (side, mut admin) = brokers.leader(log).await?;
    side.part(side.ask(admin.settings(from_ref(&log.0), None)).await?.pop().map(|(_, settings)| settings))
}

async fn check_lifted(
    brokers: &mut Brokers,
    logs: &[TopicPartition],
    is_due: fn(&Setting) -> bool,
) -> Result<(), Fault> {
    for log in logs {
        if let Some(setting) = settings(brokers, log).await?.into_iter().find(is_due) {
            return Err(brokers.side.transient(&format!("the topic's {} has not changed", setting.name)));
        }
    }
    Ok(())
}

async fn alter(site: &mut Site<'_>, topic: &str, overrides: &Overrides) -> Result<(), Fault> {
    let settings = Vec::from_iter(overrides.iter().map(|(name, value)| (&**name, value.as_deref())));
    if settings.is_empty() {
        return Ok(());
    }
    retried!(site, async {
        let (side, mut admin) = site.brokers.controller().await?;
        side.ask(admin.alter(topic, &settings)).await
    })
}

/// The standbys that copy these partitions. They stay fit for a switch back.
fn following(site: &Site<'_>, logs: &[TopicPartition]) -> Vec<Brokers> {
    let follows = |standby: &&Side| {
        let is_copied =
            |log| site.log(log).places(standby.id).is_some_and(|places| places.stage() == Stage::Following);
        logs.iter().all(is_copied)
    };
    site.chain.standbys.iter().filter(follows).map(Brokers::new).collect()
}

/// `bounds` picks an offset of the standby, and one of the clean copy that it has to reach.
async fn await_standbys(
    site: &mut Site<'_>,
    standbys: &mut [Brokers],
    copies: &Copies,
    bounds: fn(&Range<i64>, &Range<i64>) -> (i64, i64),
) -> Result<(), Fault> {
    for standby in standbys {
        for (key, copy) in copies.iter().filter(|(_, copy)| !copy.is_empty()) {
            let log = site.log(key);
            retried!(site, async {
                let (reached, needed) = bounds(&site::offsets(standby, key).await?, copy);
                let reached = log.places(standby.side.id).map(|places| places.end(reached));
                let is_there = reached >= Some(log.open().number(needed));
                is_there
                    .then_some(())
                    .ok_or_else(|| standby.side.transient("it is behind: wait, or remove it from the chain"))
            })?;
        }
    }
    Ok(())
}

fn original(site: &Site<'_>, log: &TopicPartition, offsets: Range<i64>) -> Result<Original, Fault> {
    Original::new(&site.log(log), offsets).ok_or_else(|| Fault::lasting(REORDERED))
}

async fn append(site: &mut Site<'_>, log: &TopicPartition, batch_bytes: usize) -> Result<Range<i64>, Fault> {
    let mut unread = site.offsets(log).await?;
    let (original, mut end) = (original(site, log, unread.clone())?, unread.end);
    while let Some(from) = unread.next() {
        let original = original.clone();
        let (batches, next) = site
            .read((log, from), true, move |fetched| original.pack(fetched, from, end, batch_bytes))
            .await?;
        for (batch, meant) in batches {
            let offset = retried!(site, async {
                let (side, mut admin) = site.brokers.admin(site.chain.active.leader(log)?).await?;
                side.part(
                    side.ask(admin.produce(&[(log.clone(), batch.clone())], ACKS_MS)).await?.remove(log),
                )
            })?;
            if offset != meant.start {
                return Err(Fault::lasting("a producer has written to it meanwhile: stop that"));
            }
            end = meant.end;
            site.report.send_modify(|report| report.copied_records += meant.end.abs_diff(meant.start));
        }
        unread.start = next;
    }
    Ok(unread.end..end)
}

/// For each of these offsets: how many originals before it belong in a copy.
async fn kept_before(
    site: &mut Site<'_>,
    log: &TopicPartition,
    originals: Range<i64>,
    offsets: &[i64],
) -> Result<Vec<u64>, Fault> {
    let mut unread = originals.start..offsets.iter().copied().max().unwrap_or(0);
    let (original, mut counts) = (original(site, log, originals)?, vec![0; offsets.len()]);
    while let Some(from) = unread.next() {
        let original = original.clone();
        let (kept, next) = site.read((log, from), true, move |fetched| original.kept(fetched, from)).await?;
        for (count, end) in counts.iter_mut().zip(offsets) {
            *count += kept.partition_point(|offset| offset < end) as u64;
        }
        unread.start = next;
    }
    Ok(counts)
}

/// A group continues behind as many copies as it has read originals. If some have vanished since the copy, it only repeats records.
async fn translate(site: &mut Site<'_>, topic: &Arc<str>, copies: &Copies) -> Result<(), Fault> {
    let groups = stopped_groups(site, topic).await?;
    for (log, copy) in copies {
        let mut due = Vec::new();
        for group in &groups {
            let commit = group.positions.get(log).map(|position| &position.direct);
            due.extend(
                commit.filter(|commit| commit.offset <= copy.start).map(|commit| (&group.name, commit)),
            );
        }
        let start = site.offsets(log).await?.start;
        let offsets = Vec::from_iter(due.iter().map(|(_, commit)| commit.offset));
        let counts = kept_before(site, log, start..copy.start, &offsets).await?;
        for ((group, commit), read) in due.into_iter().zip(counts) {
            let offset = start_of(copy).saturating_add_unsigned(read).min(copy.end);
            site.commit(group, &Commits::from([(log.clone(), Commit { offset, ..commit.clone() })])).await?;
            // A standby's lower commit would outweigh one without a stamp.
            let number = site.log(log).open().number(offset);
            for standby in &site.chain.standbys {
                site.chain.logs.note_missed(standby.id, group, Some(log.clone()), Some(number));
            }
        }
    }
    retried!(site, check_translated(site, topic, copies))
}

/// A consumer without membership may have committed meanwhile, and would lose its position. And a standby's lower commit counts until its
/// correction is stored.
async fn check_translated(site: &mut Site<'_>, topic: &Arc<str>, copies: &Copies) -> Result<(), Fault> {
    for group in stopped_groups(site, topic).await? {
        for (log, copy) in copies {
            let is_behind = |commit: &Commit| commit.offset < start_of(copy);
            if !group.positions.get(log).is_some_and(|at| is_behind(&at.direct)) {
                continue;
            }
            return Err(if site.committed(&group.name).await?.get(log).is_none_or(is_behind) {
                Fault::lasting(format!("group {:?} has committed meanwhile: stop it", group.name))
            } else {
                Fault::transient(format!("a standby still has an older commit of group {:?}", group.name))
            });
        }
    }
    Ok(())
}

async fn delete_originals(site: &mut Site<'_>, copies: &Copies) -> Result<(), Fault> {
    for (log, copy) in copies {
        retried!(site, async {
            if site::offsets(&mut site.brokers, log).await?.end < copy.end {
                return Err(site.chain.active.transient("it lacks a part of the copy"));
            }
            let (side, mut admin) = site.brokers.admin(site.chain.active.leader(log)?).await?;
            side.ask(admin.delete_records(log, start_of(copy), ACKS_MS)).await
        })?;
    }
    Ok(())
}
