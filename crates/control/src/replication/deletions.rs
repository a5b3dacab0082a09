//! Repeats on a standby what clients have deleted through Pointsman, as far as the active cluster shows it.

use super::link::{Fault, Link, Request};
use crate::kafka::{ACKS_MS, Brokers};
use pointsman_core::{
    Now, TopicPartition,
    limits::COPY_DELETION_WAIT,
    log::{Deletion, Rule},
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::time::sleep;

const INTERVAL: Duration = Duration::from_millis(500);
/// The same while a client may wait for a deletion.
const SHORT_INTERVAL: Duration = Duration::from_millis(50);
/// A topic that keeps its copy for so long after a deletion is a new one of that name.
const NOTICED_WITHIN: Duration = Duration::from_secs(30);
/// The pause after a deletion that a cluster has refused.
const RETRY_REFUSED: Duration = Duration::from_secs(30);

struct Deleter {
    link: Arc<Link>,
    source: Brokers,
    target: Brokers,
}

pub(super) async fn run(link: Arc<Link>) {
    // By topic and generation: when a deletion was first tried, and when it is tried next. `Now::MAX`: it has followed.
    let mut times = BTreeMap::<(Arc<str>, u64), [Now; 2]>::new();
    let mut views = link.around.view.clone();
    loop {
        if times.is_empty() {
            drop(views.wait_for(|view| view.topics.deletions.contains_key(&link.target.id)).await);
        }
        let is_old =
            !times.is_empty() && times.values().all(|[first, _]| *first + COPY_DELETION_WAIT < link.now());
        sleep(if is_old || !link.is_up() { INTERVAL } else { SHORT_INTERVAL }).await;
        let (view, before, mut done) = (link.view(), std::mem::take(&mut times), BTreeMap::new());
        let Some(due) =
            view.topics.deletions.get(&link.target.id).filter(|_| view.share.leads && link.is_up())
        else {
            continue;
        };
        let mut deleter = Deleter {
            source: Brokers::new(&link.source),
            target: Brokers::new(&link.target),
            link: link.clone(),
        };
        for (topic, &(deletion, generation)) in due {
            let key = (topic.clone(), generation);
            let [first, next] =
                times.entry(key.clone()).or_insert(before.get(&key).copied().unwrap_or([link.now(); 2]));
            if *next == Now::MAX {
                // A repetition would also follow what was deleted directly since.
                done.extend([key]);
                continue;
            } else if link.now() < *next {
                continue;
            }
            match deleter.follow(topic, deletion, *first).await {
                Ok(()) => {
                    *next = Now::MAX;
                    done.extend([key]);
                }
                Err(why) if why.is_transient() => tracing::debug!(%topic, "a deletion follows later: {why}"),
                Err(why) => {
                    tracing::warn!(%topic, "a deletion does not follow: {why}");
                    *next = link.now() + RETRY_REFUSED;
                }
            }
        }
        if !done.is_empty() {
            (link.around.ask)(Request::Deleted(link.target.id, done));
        }
    }
}

impl Deleter {
    async fn follow(&mut self, topic: &Arc<str>, deletion: Deletion, since: Now) -> Result<(), Fault> {
        if !Rule::Deletion.holds() {
            return Ok(());
        }
        let (link, view) = (self.link.clone(), self.link.view());
        let logs = (0..)
            .zip(view.logs.of(topic).unwrap_or_default())
            .filter(|(_, log)| log.places(link.target.id).is_some());
        let copies: Vec<TopicPartition> = logs.map(|(index, _)| (topic.clone(), index)).collect();
        let exists = link.source.cluster.topology.load().topics.contains_key(topic);
        if deletion == Deletion::Topic && (!exists || copies.is_empty()) {
            let is_read = exists
                && view
                    .logs
                    .of(topic)
                    .unwrap_or_default()
                    .iter()
                    .any(|log| log.end_on(link.target.id).is_some());
            return if is_read || (copies.is_empty() && !(view.wants)(topic)) {
                Ok(())
            } else {
                self.delete_topic(topic).await
            };
        } else if deletion == Deletion::Topic && link.now() < since + NOTICED_WITHIN {
            (link.source.look_up)(&[]);
            return Err(link.source.transient("it still lists the topic"));
        }
        if link.topic_ids(topic).is_some() { self.delete_records(&copies).await } else { Ok(()) }
    }

    async fn delete_topic(&mut self, topic: &Arc<str>) -> Result<(), Fault> {
        let (side, mut admin) = self.target.controller().await?;
        let _writing = self.link.begin_write().await;
        side.ask(admin.delete(topic, ACKS_MS)).await?;
        (side.look_up)(&[]);
        // A new topic of this name must not begin its copy in the old one.
        if side.cluster.topology.load().topics.contains_key(topic) {
            return Err(side.transient("it still lists the topic"));
        }
        tracing::info!(cluster = &*side.cluster.name, "topic {topic} was deleted like its source");
        Ok(())
    }

    async fn delete_records(&mut self, copies: &[TopicPartition]) -> Result<(), Fault> {
        let (link, mut sources, mut targets) =
            (&self.link, self.source.offsets(copies).await, self.target.offsets(copies).await);
        if copies.iter().any(|key| link.log(key).is_scattered()) {
            for side in link.view().sides.iter().filter(|side| side.id != link.source.id) {
                let found = Brokers::new(side).offsets(copies).await;
                side.cluster.ends.take_starts(
                    found.iter().map(|((topic, index), offsets)| (topic, *index, offsets.start)),
                );
            }
        }
        for key in copies {
            let (source, target) = (
                link.source.part(sources.remove(key).map(Ok))?,
                link.target.part(targets.remove(key).map(Ok))?,
            );
            let log = link.log(key);
            let Some(places) = log.places(link.target.id) else { continue };
            if places.diverged().is_some() {
                return Err(link.target.transient("it has late records"));
            }
            let first = log
                .rest_from(0, link.starts(key, source.start))
                .first
                .min(log.first_left(link.source.id, source.start).unwrap_or(i64::MAX));
            let read =
                log.own_spans().find(|span| span.cluster == link.target.id && span.number(span.end) > first);
            let before = places.offset(first).min(read.map_or(target.end, |span| span.offset(first)));
            let before = if Rule::Undeleted.holds() { before } else { target.end };
            if before > target.start && (source.start > 0 || log.is_scattered()) {
                let (side, mut admin) = self.target.admin(link.target.leader(key)?).await?;
                let _writing = link.begin_write().await;
                side.ask(admin.delete_records(key, before, ACKS_MS)).await?;
            }
        }
        Ok(())
    }
}
