//! The reader of MirrorMaker's checkpoints on one cluster.
//!
//! It follows the topic all the time, so a switch never waits for it. It holds one fetch at a time, and each request has a deadline.

use crate::{kafka::CallError, state::copies::Partition};
use pointsman_core::{
    cluster::topology::{Topic, Topology, TopologyCell, checkpoints_source},
    limits::{CHECKPOINTS_FETCH, CHECKPOINTS_INTERVAL, MIRROR_BYTES},
    log::mirror::{
        Checkpoints,
        checkpoint::{self, SUFFIX},
    },
    support::error::TOPIC_AUTHORIZATION_FAILED,
};
use pointsman_socket::Dialer;
use std::sync::Arc;
use tokio::{sync::watch, time::sleep};
use uuid::Uuid;

/// What is read, and where the results go.
pub(crate) struct Reader {
    pub(crate) cluster: Arc<str>,
    /// The cluster whose records are copied.
    pub(crate) source: Arc<str>,
    pub(crate) topology: Arc<TopologyCell>,
    pub(crate) dialer: Dialer,
    pub(crate) checkpoints: Arc<Checkpoints>,
    pub(crate) error: watch::Sender<Option<String>>,
    /// Set when the end of the topic is first reached, or reading fails.
    pub(crate) has_read: watch::Sender<bool>,
}

#[derive(Default)]
struct Progress {
    /// The name and the id of the topic.
    topic: Option<(Arc<str>, Uuid)>,
    partition: Option<Partition>,
    next: i64,
    /// What the last fetch with records has left out.
    skipped: Option<String>,
}

impl Reader {
    pub(crate) async fn run(self) {
        let mut progress = Progress::default();
        loop {
            let read = Box::pin(self.read(&mut progress)).await;
            let has_more = matches!(read, Ok(true));
            let error = read.err().or_else(|| progress.skipped.clone());
            let before = self.error.send_replace(error.clone());
            if let Some(error) = error.filter(|error| before.as_ref() != Some(error)) {
                tracing::warn!(
                    cluster = &*self.cluster,
                    "groups without a synced offset may read its whole copy after a switch: {error}"
                );
            }
            if !has_more {
                self.has_read.send_replace(true);
                sleep(CHECKPOINTS_INTERVAL).await;
            }
        }
    }

    /// Fetches once. Returns whether the topic may have more.
    async fn read(&self, progress: &mut Progress) -> Result<bool, String> {
        let topology = self.topology.load();
        let chosen = choose(&topology, &self.source);
        let identity = chosen.as_ref().ok().map(|topic| (topic.name.clone(), topic.id));
        if identity != progress.topic {
            self.checkpoints.clear();
            *progress = Progress { topic: identity, ..Progress::default() };
        }
        let topic = &chosen?.name;
        let batches =
            self.fetch(&topology, topic, progress).await.map_err(|error| unreadable(topic, &error))?;
        let fetched = checkpoint::read(&batches, progress.next);
        let mut is_full = false;
        for checkpoint in &fetched.checkpoints {
            let topic_id = topology.topics.get(checkpoint.topic).map(|topic| topic.id);
            is_full |= !self.checkpoints.insert(checkpoint, topic_id);
        }
        if is_full {
            progress.skipped =
                Some(format!("{topic}: checkpoints beyond {} MiB were skipped", MIRROR_BYTES >> 20));
        } else if fetched.skipped.is_some() || !fetched.checkpoints.is_empty() {
            progress.skipped = fetched.skipped.map(|why| format!("{topic}: {why}"));
        }
        Ok(std::mem::replace(&mut progress.next, fetched.next) < fetched.next)
    }

    async fn fetch(
        &self,
        topology: &Topology,
        topic: &Arc<str>,
        progress: &mut Progress,
    ) -> Result<bytes::Bytes, CallError> {
        let mut partition = match progress.partition.take() {
            Some(partition) => partition,
            None => {
                let servers: Vec<_> =
                    topology.brokers.values().map(|broker| broker.address.clone()).collect();
                let opened = Partition::open(&self.dialer, &servers, topic).await?;
                let mut partition = opened.ok_or_else(CallError::no_leader)?;
                let offsets = partition.offsets().await?;
                if !(offsets.start..=offsets.end).contains(&progress.next) {
                    progress.next = offsets.start;
                }
                partition
            }
        };
        let batches = partition.fetch(progress.next, CHECKPOINTS_FETCH).await?;
        progress.partition = Some(partition);
        Ok(batches)
    }
}

/// The only topic of checkpoints, or the one whose alias is the name of the source. Those of another source say nothing about a group here.
fn choose<'a>(topology: &'a Topology, source: &str) -> Result<&'a Arc<Topic>, String> {
    // An application's topic is more likely to have such a name with another separator than the default.
    let rank =
        |name: &str| checkpoints_source(name).map(|(alias, separator)| (alias == source, separator == "."));
    let best = topology.topics.keys().filter_map(|name| rank(name)).max();
    let mut all = topology.topics.values().filter(|topic| best.is_some() && rank(&topic.name) == best);
    match (all.next(), all.next()) {
        (None, _) => Err(format!(
            "no topic ends in {SUFFIX}; let MirrorMaker emit checkpoints, and allow Pointsman's user to describe and read them"
        )),
        (Some(only), None) => Ok(only),
        _ => Err(format!(
            "several topics end in {SUFFIX}; give cluster {source} the name that it has as an alias in MirrorMaker"
        )),
    }
}

fn unreadable(topic: &str, error: &CallError) -> String {
    match error {
        CallError::Code { code: TOPIC_AUTHORIZATION_FAILED, .. } => {
            format!("{topic} cannot be read; allow Pointsman's user to read it")
        }
        _ => format!("{topic} cannot be read: {error}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(names: &[&str]) -> Result<String, String> {
        let mut topology = Topology::default();
        for name in names {
            let topic = Topic { name: (*name).into(), id: Uuid::nil(), partitions: Vec::new() };
            topology.topics.insert_mut((*name).into(), Arc::new(topic));
        }
        choose(&topology, "primary").map(|topic| topic.name.to_string())
    }

    #[test]
    fn among_several_aliases_only_that_of_the_source_is_read() {
        let [a, b, own] =
            ["a.checkpoints.internal", "b.checkpoints.internal", "primary.checkpoints.internal"];
        assert_eq!(chosen(&["orders", a]).unwrap(), a);
        assert_eq!(chosen(&[a, own, b]).unwrap(), own);
        assert!(chosen(&[a, b]).unwrap_err().starts_with("several topics"));
        assert!(chosen(&["orders"]).unwrap_err().starts_with("no topic"));
    }

    #[test]
    fn checkpoints_are_found_with_any_separator() {
        for separator in ["_", "-", "__", "._."] {
            let [other, own] =
                ["a", "primary"].map(|alias| [alias, "checkpoints", "internal"].join(separator));
            assert_eq!(chosen(&["orders", &other]).unwrap(), other);
            assert_eq!(chosen(&[&other, &own, "b.checkpoints.internal"]).unwrap(), own);
            let syncs = ["mm2-offset-syncs", "a", "internal"].join(separator);
            assert!(![own, syncs].iter().any(|topic| crate::watch::replication::is_copied(topic)));
        }
        assert!(chosen(&["a.checkpoints_internal", "checkpointsinternal"]).is_err());
        assert_eq!(
            chosen(&["app-checkpoints-internal", "a.checkpoints.internal"]).unwrap(),
            "a.checkpoints.internal"
        );
    }

    #[test]
    fn a_missing_permission_is_named() {
        assert!(
            unreadable("a", &CallError::code(pointsman_wire::ApiKey::FETCH, 29))
                .ends_with("allow Pointsman's user to read it")
        );
    }
}
