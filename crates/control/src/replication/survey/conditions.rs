//! The preconditions that the machine asks for. Each error says why one does not hold.

use super::{Survey, questions::Subject};
use crate::replication::{commits, cuts, link::Fault};
use pointsman_core::log::{
    Log, OPEN,
    standby::{Condition, Facts},
};
use std::sync::Arc;

impl Survey {
    pub(super) async fn confirm(&mut self, subject: &mut Subject, condition: Condition) -> Result<(), Fault> {
        let topic = &subject.key.0;
        match condition {
            Condition::CurrentPolicy => {
                subject.facts.answers.policy = Some(self.configure(topic, self.begun).await?.policy());
                Ok(())
            }
            Condition::SameTopic => self.check_identity(subject).await,
            Condition::NoFormerTopic => match self.has_former_topic(topic).await? {
                true => Err(self.link.target.transient("it has the former topic of this name")),
                false => Ok(()),
            },
            Condition::FormerChains => self.check_former_chains(subject).await,
            Condition::Settled => self.check_scattered(subject).await,
        }
    }

    /// The leaders are asked, because the topology may be older than their records.
    async fn check_identity(&mut self, Subject { key, .. }: &Subject) -> Result<(), Fault> {
        cuts::exclude(&self.link, key, self.source.present_epoch(key).await?)?;
        self.target.present_epoch(key).await.map(drop)
    }

    async fn check_former_chains(&mut self, Subject { key, facts, .. }: &Subject) -> Result<(), Fault> {
        let (view, standby) = (self.link.view(), &self.link.target);
        if view.sharers(standby.id).any(|sharer| sharer.is_refilling(key)) {
            return Err(standby.transient("it gets the records from before the migration first"));
        }
        let offsets = self.target.offsets(std::slice::from_ref(key)).await.remove(key);
        match offsets.is_some_and(|offsets| offsets.end == facts.target.end) {
            true => Ok(()),
            false => Err(standby.transient("its end has moved")),
        }
    }

    /// Whether the standby has records of a former topic of this name. It is asked, because its polled ends may be older than those.
    async fn has_former_topic(&mut self, topic: &Arc<str>) -> Result<bool, Fault> {
        let (view, standby) = (self.link.view(), self.link.target.id);
        let is_there = |log: &Log| log.places(standby).is_some() || log.end_on(standby).is_some();
        let may_have =
            view.topics.has_restarted(topic) && !view.logs.of(topic).unwrap_or_default().iter().any(is_there);
        if !may_have {
            return Ok(false);
        } else if let Some(known) = self.former_topics.get(topic) {
            return known.clone();
        }
        let has_records = self.topics.is_empty_on_standby(topic).await.map(|is_empty| !is_empty);
        self.former_topics.insert(topic.clone(), has_records.clone());
        has_records
    }

    /// In a replicated log no record gets another number, and no group goes back. So nothing of that may still be due.
    async fn check_scattered(&mut self, Subject { key, facts, .. }: &Subject) -> Result<(), Fault> {
        let (link, Facts { log, source, target, answers, .. }) = (&self.link, facts);
        let view = link.view();
        for side in view.sides.iter().filter(|side| side.id != link.source.id) {
            let end = if side.id == link.target.id {
                Some(target.end)
            } else {
                side.cluster.ends.end(&key.0, key.1)
            };
            if !view.clusters.is_live(side.id)
                || view.clusters.joining.is_some()
                || log.end_on(side.id).is_some_and(|known| Some(known) < end)
            {
                return Err(side.transient("its records are being taken into the log"));
            }
        }
        if answers.policy.is_some_and(|policy| policy.tombstones.is_some()) {
            return Ok(());
        } else if self.entries.is_none() {
            self.entries = Some(commits::of_scattered_logs(link).await);
        }
        let all = self.entries.as_ref().map(Result::as_ref).transpose().map_err(Fault::clone)?;
        for (group, entries) in all.and_then(|all| all.get(key)).into_iter().flatten() {
            let next = log
                .standing(&view.clusters, entries)
                .map(|read| log.resume(&read, OPEN, link.starts(key, source.start)));
            if next.is_some_and(|next| next.siding || Some(next.number) < log.last_commit(entries)) {
                return Err(Fault::lasting(format!(
                    "group {group} has yet to read records that it passed over in an outage: start it, or delete it"
                )));
            }
        }
        Ok(())
    }
}
