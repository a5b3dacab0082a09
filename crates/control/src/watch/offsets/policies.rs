//! Polls `cleanup.policy`: that of a new topic at once, the others every [`POLICIES_INTERVAL`]. A failover cannot ask the lost cluster.

use crate::kafka::{Admin, CallError, Connection, admin::ANY};
use pointsman_core::{
    Now,
    cluster::{CleanupPolicies, LogEndOffsets, topology::Topology},
    limits::{POLICIES_INTERVAL, POLICIES_POLL},
    support::error::UNKNOWN_TOPIC_OR_PARTITION,
};
use pointsman_wire::ApiKey;
use std::{collections::BTreeMap, sync::Arc};
use uuid::Uuid;

const KEY: &str = "cleanup.policy";

/// Which topics are still to be asked for.
#[derive(Default)]
pub(super) struct Policies {
    /// The topics that were asked for in this interval, with their ids.
    asked: BTreeMap<Arc<str>, Uuid>,
    /// The revision of a topology that has no other topics.
    complete: Option<u64>,
    /// When the next interval begins.
    due: Now,
    /// Requests in a row without a response.
    failures: u32,
    /// No request is sent before this time.
    retry_at: Now,
}

impl Policies {
    /// The topics to ask for now.
    pub(super) fn wanted(
        &mut self,
        (topology, ends): (&Topology, &LogEndOffsets),
        now: Now,
    ) -> Vec<Arc<str>> {
        if now >= self.due {
            (self.asked, self.complete, self.due) = (BTreeMap::new(), None, now + POLICIES_INTERVAL);
        }
        if self.complete == Some(topology.revision) || now < self.retry_at {
            return Vec::new();
        }
        let topics = topology.topics.values().filter(|topic| ends.tracks(&topic.name));
        let new = topics.filter(|topic| self.asked.get(&topic.name) != Some(&topic.id));
        let wanted: Vec<Arc<str>> = new.map(|topic| topic.name.clone()).collect();
        self.complete = wanted.is_empty().then_some(topology.revision);
        wanted
    }

    /// Asks for these topics. The future may be dropped: each response takes effect by itself.
    pub(super) async fn poll(
        &mut self,
        connection: &mut Connection,
        wanted: &[Arc<str>],
        (topology, ends): (&Topology, &LogEndOffsets),
        now: Now,
    ) -> Result<(), CallError> {
        for topics in wanted.chunks(POLICIES_POLL) {
            // A request that fails takes its connection with it, so it is repeated less and less often.
            self.retry_at = now + POLICIES_INTERVAL.min(Now::from_secs(2_u64.saturating_pow(self.failures)));
            self.failures = self.failures.saturating_add(1);
            let found = ask(Admin::Broker(connection), topics).await?;
            (self.failures, self.retry_at) = (0, now);
            self.take(found, topology, ends);
        }
        Ok(())
    }

    fn take(&mut self, found: Vec<(Arc<str>, Option<bool>)>, topology: &Topology, ends: &LogEndOffsets) {
        let listed = found.iter().filter_map(|(name, _)| topology.topics.get(name));
        self.asked.extend(listed.map(|topic| (topic.name.clone(), topic.id)));
        let known = ends.policies();
        if found.iter().any(|(topic, answer)| known.compacted.get(topic) != Some(answer)) {
            let mut compacted = known.compacted.clone();
            compacted.extend(found);
            compacted.retain(|topic, _| topology.topics.contains_key(topic));
            ends.set_policies(CleanupPolicies { revision: known.revision + 1, compacted });
        }
    }
}

async fn ask(mut admin: Admin<'_>, topics: &[Arc<str>]) -> Result<Vec<(Arc<str>, Option<bool>)>, CallError> {
    if !admin.offers(ApiKey::DESCRIBE_CONFIGS, ANY) {
        return Ok(topics.iter().map(|topic| (topic.clone(), None)).collect());
    }
    let mut found = Vec::new();
    for (topic, settings) in admin.settings(topics, Some(&[KEY])).await? {
        // The broker may not have learned of a new topic yet.
        if !matches!(settings, Err(CallError::Code { code: UNKNOWN_TOPIC_OR_PARTITION, .. })) {
            let policy = settings.into_iter().flatten().find(|setting| setting.name == KEY);
            found.push((topic, policy.and_then(|of| of.value).as_deref().map(CleanupPolicies::compacts)));
        }
    }
    Ok(found)
}
