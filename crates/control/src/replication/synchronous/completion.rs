//! At a switch, when no lane writes any more: the standby gets the rest of the staged transactions, records first.

use super::{
    ENDS_PAUSE,
    offsets::{ByGroup, Call, Coordinators, position},
    staging::{Staged, Staging, Tail},
};
use crate::{
    kafka::{CallError, Log, admin::groups::Commits},
    replication::{
        brokers::{ACKS_MS, Brokers},
        commits::Plan,
        link::{Fault, Link},
    },
};
use pointsman_core::{
    log::{
        Rule,
        copy::{Batch, Cursor, Packing},
    },
    support::error::UNKNOWN_MEMBER_ID,
};
use std::{collections::BTreeMap, time::Duration};
use tokio::time::{sleep, timeout};

/// The size of merged batches if no lane has had the partition: the default `batch.size` of producers.
const BATCH_BYTES: usize = 16 << 10;

/// Returns false if a write may still be in flight.
pub(in crate::replication) async fn complete_transactions(
    link: &Link,
    staging: &Staging,
    patience: Duration,
) -> bool {
    let Some(staged) = staging.take().filter(|_| Rule::Completion.holds()) else { return true };
    let (mut target, mut why) = (Coordinators::new(&link.target), "a broker does not answer".to_owned());
    let attempts = async {
        while let Err(fault) = Box::pin(write(link, &staged, &mut target)).await {
            why = super::words(fault);
            (link.target.look_up)(&[]);
            sleep(ENDS_PAUSE).await;
        }
    };
    let is_complete = timeout(patience, attempts).await.is_ok();
    if !is_complete {
        tracing::error!(
            cluster = &*link.target.cluster.name,
            "the switch goes on, and a transaction whose commit was in flight may be partly visible: {why}"
        );
    }
    is_complete
}

async fn write(link: &Link, staged: &Staged, target: &mut Coordinators) -> Result<(), Fault> {
    let current = staged
        .tails
        .iter()
        .filter(|(log, tail)| !tail.parts.is_empty() && link.topic_ids(&log.0) == Some(tail.ids));
    let logs = Vec::from_iter(current.map(|(log, _)| log.clone()));
    let (mut found, mut led) = (target.brokers.offsets(&logs).await, BTreeMap::<i32, Vec<_>>::new());
    for log in logs {
        let (end, tail) = (link.target.part(found.remove(&log).map(Ok))?.end, &staged.tails[&log]);
        let Some(place) =
            link.whole_place(&log).filter(|place| place.real <= end && place.number(end) >= tail.span.first)
        else {
            continue;
        };
        let batch_bytes = link.partitions().get(&log).and_then(|of| of.batch_bytes).unwrap_or(BATCH_BYTES);
        let batches = pack(tail, tail.span.offset(place.number(end)), batch_bytes)?;
        let cursor = Cursor { offset: end, run: None, shift: place.first - place.real };
        led.entry(link.target.leader(&log)?).or_default().push((log, cursor, batches));
    }
    for (node, due) in led {
        write_records(link, (&mut target.brokers, node), due).await?;
    }
    write_offsets(link, &staged.offsets, target).await
}

/// The batches from the offset `next` on. No further place can be stored now, so every gap is filled.
fn pack(tail: &Tail, mut next: i64, batch_bytes: usize) -> Result<Vec<Batch>, Fault> {
    let (packing, mut all) = (Packing { batch_bytes, longest_gap: i64::MAX }, Vec::new());
    for (offsets, fetched) in &tail.parts {
        while offsets.contains(&next) {
            let batches = packing.pack_keeping(fetched, next..offsets.end, true)?.batches;
            next += batches.iter().map(|batch| i64::from(batch.count)).sum::<i64>();
            all.extend(batches);
        }
    }
    Ok(all)
}

async fn write_records(
    link: &Link,
    (brokers, node): (&mut Brokers, i32),
    mut due: Vec<(Log, Cursor, Vec<Batch>)>,
) -> Result<(), Fault> {
    let (side, mut admin) = brokers.admin(node).await?;
    loop {
        due.retain(|(.., batches)| !batches.is_empty());
        if due.is_empty() {
            return Ok(());
        }
        let expected = Vec::from_iter(due.iter().map(|(_, cursor, _)| cursor.offset));
        let request = Vec::from_iter(due.iter_mut().map(|(log, cursor, batches)| {
            let Batch { bytes, count, has_fillers } = batches.remove(0);
            link.activity().note_sent(&log.0, log.1, i64::MAX);
            (log.clone(), cursor.append(bytes, count, has_fillers))
        }));
        check_permit(link)?;
        let mut answers = side.ask(admin.produce(&request, ACKS_MS)).await?;
        for ((log, _), offset) in request.iter().zip(expected) {
            if side.part(answers.remove(log))? != offset {
                return Err(side.transient("a batch has got another offset than expected"));
            }
        }
    }
}

/// A group may have committed since, so a staged offset only replaces a lower one.
async fn write_offsets(
    link: &Link,
    staged: &ByGroup<Commits>,
    target: &mut Coordinators,
) -> Result<(), Fault> {
    let (found, mut changed) =
        (target.read(&Vec::from_iter(staged.keys().cloned()), false).await?, ByGroup::<Commits>::new());
    for (group, commits) in staged {
        let plan = Plan::new(link, group);
        for (key, commit) in commits {
            let (log, found) = (link.log(key), found.get(group).and_then(|all| all.get(key)));
            if found.and_then(|found| position(&log, &link.target, found))
                < position(&log, &link.source, commit)
                && let Some(commit) = plan.copy(key, commit, found)
            {
                changed.entry(group.clone()).or_default().insert(key.clone(), commit);
            }
        }
    }
    write_commits(link, changed, target).await
}

/// It removes the members that refuse a commit, so the next attempt succeeds.
pub(super) async fn write_commits(
    link: &Link,
    changed: ByGroup<Commits>,
    target: &mut Coordinators,
) -> Result<(), Fault> {
    check_permit(link)?;
    for (group, answer) in target.call(Call::Write, changed).await? {
        if matches!(answer, Err(CallError::Code { code: UNKNOWN_MEMBER_ID, .. })) {
            if link.view().shared.contains(&link.target.id) {
                continue;
            }
            target.remove_members(&group).await?;
        }
        link.target.part(Some(answer))?;
    }
    Ok(())
}

/// Another leader may have let clients in.
fn check_permit(link: &Link) -> Result<(), Fault> {
    (link.around.has_permit)()
        .then_some(())
        .ok_or_else(|| Fault::Transient("this instance has lost its permit".into()))
}
