//! Gives the active cluster the commits back that its coordinator has lost.

use super::{
    super::{
        losses::{Reading, Since},
        plan::{read, stamped},
        write::write,
    },
    Turn,
};
use crate::{
    kafka::{CallError, admin::groups::Commits},
    replication::link::Fault,
};
use pointsman_core::{
    Now, TopicPartition,
    access::reserved::COPY_GROUP,
    log::{Entry, Position, Stamp},
    support::error::UNKNOWN_MEMBER_ID,
};
use std::{collections::BTreeSet, time::Duration};

/// A reset through Pointsman reaches the active cluster first. By this time it has reached the standby, or is stored as a correction.
const CONFIRMED_AFTER: Duration = Duration::from_secs(2);

/// What a group has lost, and has not got back yet.
#[derive(Default)]
pub(in super::super) struct Losses {
    /// The partitions without any commit. The group was running.
    kept: BTreeSet<TopicPartition>,
    /// What all turns since this time would have written.
    proposed: Option<(Commits, Now)>,
}

/// A partition in which the active cluster has less than it had.
pub(super) struct Shortfall {
    log: TopicPartition,
    /// The last turn has seen that commit. Otherwise only the standby knows it, and it is newer than the last reading.
    was_seen: bool,
}

impl Turn<'_> {
    /// Leaves out what a client is known to have deleted or reset.
    pub(super) fn shortfalls<'a>(
        &'a self,
        present: &'a Commits,
        found: Option<&'a Commits>,
    ) -> impl Iterator<Item = Shortfall> {
        let (plan, link) = (self.plan, self.plan.link);
        let seen = self.known.positions.iter().filter(move |_| found.is_none());
        let copied = found.into_iter().flatten().filter_map(move |(log, commit)| {
            let entry = read(commit).filter(|entry| entry.stamp.is_some() && !entry.is_original())?;
            let is_valid = plan.published.is_settled(&log.0, link.target.id)
                && plan.corrected(log, link.target.id, entry) == Some(entry)
                && !self.known.outdated.contains(log);
            Some((log, plan.position(log, link.target.id, Some(commit)).filter(|_| is_valid)?))
        });
        seen.map(|(log, number)| (log, *number)).chain(copied).filter_map(move |(log, number)| {
            let is_short = plan.position(log, link.source.id, present.get(log)) < Some(number);
            let was_seen = self.known.position(log) >= Some(number);
            (is_short && plan.group != COPY_GROUP && plan.has_partition(log))
                .then(|| Shortfall { log: log.clone(), was_seen })
        })
    }

    /// Fails until it has written, so that a further turn reads anew. `found` loses the commits that the standby has to keep until the group is idle.
    pub(super) async fn restore(
        &mut self,
        reading: &Reading,
        present: &Commits,
        found: Option<&mut Commits>,
    ) -> Result<(), Fault> {
        let link = self.plan.link;
        let lost = self.lost(reading, present, found.as_deref()).await?;
        let Some(found) = found else {
            self.known.is_whole = lost.is_empty();
            let why = "only it has the commits that the active cluster has lost";
            return if lost.is_empty() { Ok(()) } else { Err(link.target.transient(why)) };
        };
        let mut writes = self.restored(reading, lost, [present, found]).await?;
        if !writes.is_empty() && !link.around.groups.is_running(self.plan.group) {
            self.write_unless_running(&writes).await?;
        }
        // Its members commit their own positions, but perhaps never in an idle partition.
        writes.retain(|log, _| !present.contains_key(log));
        found.retain(|log, _| !writes.contains_key(log));
        self.known.positions.retain(|(log, _)| !writes.contains_key(log));
        self.known.losses.kept = writes.into_keys().collect();
        self.known.losses.proposed.take_if(|_| self.known.losses.kept.is_empty());
        self.known.is_whole = true;
        Ok(())
    }

    async fn lost(
        &mut self,
        reading: &Reading,
        present: &Commits,
        found: Option<&Commits>,
    ) -> Result<Vec<TopicPartition>, Fault> {
        let is_kept =
            |of: &Shortfall| self.known.losses.kept.contains(&of.log) && !present.contains_key(&of.log);
        let (mut lost, new): (Vec<_>, Vec<_>) = self.shortfalls(present, found).partition(is_kept);
        if !new.is_empty() {
            let since = reading.since(&mut self.source.brokers, self.plan.group).await?;
            lost.extend(
                new.into_iter().filter(|of| since == Since::Cut || (since == Since::Elected && !of.was_seen)),
            );
        }
        Ok(lost.into_iter().map(|of| of.log).collect())
    }

    /// Succeeds only if the group has members.
    async fn write_unless_running(&mut self, writes: &Commits) -> Result<(), Fault> {
        let (link, group) = (self.plan.link, self.plan.group);
        let proposed = &mut self.known.losses.proposed;
        proposed.take_if(|(known, _)| known != writes);
        if link.now() < proposed.get_or_insert_with(|| (writes.clone(), link.now())).1 + CONFIRMED_AFTER {
            return Err(link.source.transient("it seems to have lost commits"));
        }
        match write(self.source, link, group, writes.clone()).await? {
            Err(CallError::Code { code: UNKNOWN_MEMBER_ID, .. }) => return Ok(()),
            answer => link.source.part(Some(answer))?,
        }
        let (cluster, partitions) = (&*link.source.cluster.name, writes.len());
        tracing::warn!(
            cluster,
            ?group,
            partitions,
            "commits that an election has lost are restored from their copy"
        );
        Err(link.source.transient("it has got lost commits back"))
    }

    /// The entries that bring the active cluster forward. None lies behind records that it may have lost as well.
    async fn restored(
        &mut self,
        reading: &Reading,
        lost: Vec<TopicPartition>,
        [present, found]: [&Commits; 2],
    ) -> Result<Commits, Fault> {
        let (plan, active, mut writes) = (self.plan, self.plan.link.source.id, Commits::new());
        for key in lost {
            let (log, copy) = (plan.link.log(&key), found.get(&key));
            let Some(stamp) = copy.and_then(read).and_then(|entry| entry.stamp) else { continue };
            let kept = log.open().number(reading.kept(&mut self.source.brokers, &key).await?);
            let number = stamp.at.number.min(kept);
            if plan.position(&key, active, present.get(&key)) < Some(number) {
                let stamp = Some(Stamp { at: Position::main(number), ..stamp });
                let entry = Entry { offset: log.unread_on(active, number).unwrap_or(0), stamp };
                writes.insert(key, stamped(entry, copy));
            }
        }
        Ok(writes)
    }
}
