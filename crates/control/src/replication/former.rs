//! Copies the records that a migrated topic has left on this chain to a cluster that lacks them, such as a replacement.
//!
//! These spans no longer grow, so their places are stored once, when the copy is whole. A new copier begins anew behind what it finds.

use super::{
    link::{Change, Fault, Link, RETRY_STOPPED, Request, Side, View},
    topics::{Reach, Topics},
};
use crate::{
    kafka::{ACKS_MS, Brokers, CallError},
    tasks::spawn_blocking,
};
use pointsman_core::{
    Now, TopicPartition,
    log::{
        self, Places, Span,
        copy::{Batch, Cursor, Packing, Run},
    },
};
use std::{collections::BTreeMap, ops::Range, slice::from_ref, sync::Arc, time::Duration};
use tokio::{sync::oneshot, time::sleep};
use uuid::Uuid;

const INTERVAL: Duration = Duration::from_millis(500);
/// The present chain of a topic waits no longer for a copy that gets no further.
const PATIENCE: Duration = Duration::from_secs(60);

/// Copies in one direction. The active cluster is the one that lacks the records if a failback has come first.
struct Refiller {
    link: Arc<Link>,
    from: Brokers,
    to: Brokers,
    copies: BTreeMap<TopicPartition, Progress>,
    /// The topics whose last attempt has failed: how far their copies were, and since when.
    stalls: BTreeMap<Arc<str>, (i64, Now)>,
}

/// How far the copy of a partition is.
struct Progress {
    /// Of its topic on both clusters.
    ids: [Uuid; 2],
    places: Places,
    cursor: Cursor,
}

pub(super) async fn run(link: Arc<Link>) {
    let mut refillers =
        [[&link.source, &link.target], [&link.target, &link.source]].map(|[from, to]| Refiller {
            link: link.clone(),
            from: Brokers::new(from),
            to: Brokers::new(to),
            copies: BTreeMap::new(),
            stalls: BTreeMap::new(),
        });
    let mut pause = INTERVAL;
    loop {
        sleep(std::mem::replace(&mut pause, INTERVAL)).await;
        for refiller in refillers.iter_mut().filter(|_| link.is_up()) {
            for (topic, partitions) in refiller.due() {
                match Box::pin(refiller.copy_topic(&topic, &partitions)).await {
                    Ok(()) => link.unrefilled.send_modify(|all| _ = all.remove(&topic)),
                    Err(why) if why.is_transient() && !refiller.has_stalled(&topic) => {
                        tracing::debug!(%topic, "the records from before its migration are copied later: {why}");
                        refiller.sides().iter().for_each(|side| (side.look_up)(from_ref(&topic)));
                    }
                    Err(why) => {
                        tracing::error!(%topic, "the records from before its migration get no copy: {why}");
                        link.unrefilled.send_modify(|all| _ = all.insert(topic));
                        pause = RETRY_STOPPED;
                    }
                }
            }
            refiller.from.close();
            refiller.to.close();
        }
    }
}

/// Whether the copier is about to give a cluster the records that a partition has left on its chain.
pub(super) fn is_due(link: &Link, cluster: &str, (topic, index): &TopicPartition) -> bool {
    let view = link.view();
    let mut directions = [[&link.source, &link.target], [&link.target, &link.source]].into_iter();
    link.is_up()
        && !link.unrefilled.borrow().contains(topic)
        && directions
            .any(|sides| *sides[1].cluster.name == *cluster && lacks_copy(&view, sides, topic, *index))
}

/// A table has taken its records along.
fn lacks_copy(view: &View, [from, to]: [&Side; 2], topic: &str, index: i32) -> bool {
    let log = view.logs.get(topic, index).filter(|log| log.open().cluster.is_foreign());
    let start = || from.cluster.ends.start(topic, index).unwrap_or(0);
    log.is_some_and(|log| log.lacks_former_copy([from.id, to.id], start()))
        && !view.copy.excludes(topic)
        && !view.topics.is_table(topic)
}

/// Fails if another chain may write to the partition there.
fn check_sharers(view: &View, to: &Side, key: &TopicPartition) -> Result<(), Fault> {
    let has_own_number = view.published.migrated.has_alias(&key.0, &to.cluster.name);
    match view.sharers(to.id).find(|of| of.may_write(key) || (of.log(key).is_some() && !has_own_number)) {
        Some(other) if has_own_number && other.is_outdated(&key.0, to.topic_id(&key.0)) => {
            Err(to.transient("another chain has not noticed yet that its copy is gone"))
        }
        Some(_) => {
            Err(Fault::lasting(format!("another chain may have records of it on {}", to.cluster.name)))
        }
        None => Ok(()),
    }
}

impl Refiller {
    fn sides(&self) -> [&Side; 2] {
        [&self.from.side, &self.to.side]
    }

    /// After a failed attempt.
    fn has_stalled(&mut self, topic: &Arc<str>) -> bool {
        let copies = self.copies.iter().filter(|((of, _), _)| of == topic);
        let (written, now) = (copies.map(|(_, progress)| progress.cursor.offset).sum(), self.link.now());
        let known = self.stalls.entry(topic.clone()).or_insert((written, now));
        if known.0 != written {
            *known = (written, now);
        }
        now >= known.1 + PATIENCE
    }

    /// The partitions without a copy, by topic.
    fn due(&mut self) -> BTreeMap<Arc<str>, Vec<TopicPartition>> {
        let (view, mut due) = (self.link.view(), BTreeMap::<_, Vec<TopicPartition>>::new());
        let all = view.logs.iter().take_while(|_| view.share.leads);
        for (topic, logs) in
            all.filter(|(_, logs)| logs.first().is_some_and(|log| log.open().cluster.is_foreign()))
        {
            for index in (0..).take(logs.len()) {
                if lacks_copy(&view, self.sides(), topic, index) {
                    due.entry(topic.clone()).or_default().push((topic.clone(), index));
                }
            }
        }
        self.copies.retain(|(topic, _), _| due.contains_key(topic));
        self.stalls.retain(|topic, _| due.contains_key(topic));
        due
    }

    async fn copy_topic(&mut self, topic: &Arc<str>, partitions: &[TopicPartition]) -> Result<(), Fault> {
        let (link, [from, to]) = (self.link.clone(), self.sides().map(|side| side.id));
        partitions.iter().try_for_each(|key| check_sharers(&link.view(), &self.to.side, key))?;
        if partitions.iter().any(|key| link.log(key).own_spans().any(|span| span.cluster != from)) {
            return Err(Fault::lasting("they lie on several clusters"));
        }
        let mut topics = Topics::between(&link, &self.from.side, &self.to.side);
        topics.create(topic).await?;
        let ids = link.topic_ids(topic).ok_or_else(|| self.to.side.transient("the topic is new"))?;
        for key in partitions {
            self.check_unused(key).await?;
        }
        let settings = topics.configure(vec![(topic.clone(), Reach::Both)]).await.remove(topic);
        let settings = self.from.side.part(settings.map(Ok))??;
        if settings.tombstones.is_some() {
            // The polls of the cleanup policies have not reached it yet.
            return Ok(());
        } else if let Some(name) = settings.unapplied {
            return Err(Fault::lasting(format!("a copy would differ because of {name}")));
        }
        let mut changes = Vec::new();
        for key in partitions {
            let known = self.copies.remove(key).filter(|known| known.ids == ids);
            let (before, mut progress) = (link.log(key), known.unwrap_or_else(|| Progress::new(ids, to)));
            let outcome = self.copy_partition((key, &before), &mut progress, settings.batch_bytes).await;
            let after = Some(progress.places.closed(progress.next()));
            self.copies.insert(key.clone(), progress);
            outcome?;
            changes.push(Change {
                log: key.clone(),
                clusters: [from, to],
                before,
                kept: 0..log::OPEN,
                after,
                repeat: None,
            });
        }
        let (reply, stored) = oneshot::channel();
        (link.around.ask)(Request::Change(changes, reply));
        stored.await.map_err(|_| Fault::transient("a switch is in progress"))
    }

    /// The partition must be empty there, or end with an earlier copy.
    async fn check_unused(&mut self, key: &TopicPartition) -> Result<(), Fault> {
        let offsets = offsets(&mut self.to, key).await?;
        if offsets.is_empty() {
            return Ok(());
        }
        let last = self.to.read(key, offsets.end - 1, 1, false).await?;
        if last.batches()?.first().is_some_and(|batch| Run::of(&batch.header).is_some()) {
            return Ok(());
        }
        Err(Fault::lasting(format!(
            "{} has records of its own: save them, and delete the topic there",
            self.to.side.cluster.name
        )))
    }

    async fn copy_partition(
        &mut self,
        (key, log): (&TopicPartition, &log::Log),
        progress: &mut Progress,
        batch_bytes: usize,
    ) -> Result<(), Fault> {
        let (source, mut target) = (offsets(&mut self.from, key).await?, offsets(&mut self.to, key).await?);
        if target.end < progress.cursor.offset {
            *progress = Progress::new(progress.ids, self.to.side.id);
        }
        let mut rest = log.rest_from(progress.next(), |_| source.start);
        while !rest.cluster.is_foreign() {
            progress.place(&rest, &target);
            let fetched = self.from.read(key, rest.real, usize::MAX, true).await?;
            self.link.pace(fetched.records.len()).await;
            let packing = Packing { batch_bytes, longest_gap: progress.places.longest_gap() };
            let packed = spawn_blocking(move || packing.pack(&fetched, rest.real..rest.end)).await;
            let packed = packed.map_err(|error| Fault::lasting(error.to_string()))??;
            if packed.batches.is_empty() && packed.jump.is_none() {
                return Err(self.from.side.transient("its records cannot be read"));
            }
            for batch in packed.batches {
                self.write(key, batch, progress).await.inspect_err(|_| progress.cursor.run = None)?;
            }
            target.end = progress.cursor.offset;
            rest = log.rest_from(packed.jump.map_or(progress.next(), |offset| rest.number(offset)), |_| {
                source.start
            });
        }
        Ok(())
    }

    async fn write(
        &mut self,
        key: &TopicPartition,
        batch: Batch,
        progress: &mut Progress,
    ) -> Result<(), Fault> {
        let (link, size, mut after) = (&self.link, batch.bytes.len(), progress.cursor);
        let batches = [(key.clone(), after.append(batch.bytes, batch.count, batch.has_fillers))];
        let (side, mut admin) = self.to.leader(key).await?;
        let (_writing, view) = (link.begin_write().await, link.view());
        if !view.share.leads || !view.logs.has_left(&key.0) || link.topic_ids(&key.0) != Some(progress.ids) {
            return Err(side.transient("the topic or the leader has changed"));
        }
        check_sharers(&view, side, key)?;
        let answer = side.ask(admin.produce(&batches, ACKS_MS)).await?.remove(key);
        if let Some(Err(CallError::Code { code, .. })) = &answer
            && link.refusals.note(&key.0, *code, size, link.now()) == Some(true)
        {
            return Err(side.transient("the topic's settings are being adapted to its history"));
        }
        if side.part(answer)? != progress.cursor.offset {
            return Err(side.transient("a batch has got another offset than expected"));
        }
        progress.cursor = after;
        Ok(())
    }
}

impl Progress {
    fn new(ids: [Uuid; 2], cluster: log::ClusterId) -> Self {
        Self { ids, places: Places::none(cluster), cursor: Cursor { offset: 0, run: None, shift: 0 } }
    }

    /// The number behind the last acknowledged copy.
    fn next(&self) -> i64 {
        self.cursor.offset + self.cursor.shift
    }

    /// Begins a place for `rest` behind the `offsets` of the cluster, unless the open one goes on with it.
    fn place(&mut self, rest: &Span, offsets: &Range<i64>) {
        if self.places.open().is_none() || (self.next(), self.cursor.offset) != (rest.first, offsets.end) {
            self.places = self.places.continued(self.next(), rest.first, offsets);
            self.cursor = Cursor { offset: offsets.end, run: None, shift: rest.first - offsets.end };
        }
    }
}

async fn offsets(brokers: &mut Brokers, key: &TopicPartition) -> Result<Range<i64>, Fault> {
    let found = brokers.offsets(from_ref(key)).await.remove(key);
    found.ok_or_else(|| brokers.side.transient("no leader reports the partition's offsets"))
}
