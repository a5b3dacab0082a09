//! The first place of a copy.

use super::{Found, Next, Survey, resume::Origin};
use crate::replication::{commits, link::Fault};
use pointsman_core::log::{Log, OPEN, Places, Rule, Span};
use std::sync::Arc;

pub(super) const SETS_TIMESTAMPS: &str =
    "a copy would get new timestamps: set message.timestamp.type to CreateTime, or exclude the topic";

impl Survey {
    /// The standby must have no records that somebody may want, other than those of the log.
    pub(super) async fn begin(
        &mut self,
        found @ Found { link, key, log, known, target, .. }: &Found<'_>,
    ) -> Result<Next, Fault> {
        let standby = link.target.id;
        if log.end_on(standby).is_none() {
            self.check_unused(found).await?;
        }
        if self.configure(&key.0, self.begun).await?.sets_timestamps {
            return Err(Fault::Lasting(SETS_TIMESTAMPS.into()));
        }
        if log.is_scattered() && !log.is_replicated() && Rule::ScatteredGroups.holds() {
            self.check_scattered(found).await?;
        }
        let kept = log.trimmed(standby, target);
        if !self.is_table(&key.0) || kept.enclosed(standby).next().is_none() || !Rule::ScatteredTable.holds()
        {
            return Ok(Next::Store(Some(found.first_places(&kept.leading(standby)))));
        } else if log.places(standby).is_none() {
            return Ok(Next::Store(Some(Places::none(standby))));
        }
        // The current values among the standby's records are produced again, so that the table needs none of them.
        let rest = kept.rest_from(known.delivered, |on| if on == standby { target.start } else { OPEN });
        Ok(if rest.cluster == standby { Next::Deliver(rest) } else { Next::Release })
    }

    async fn check_unused(&mut self, Found { link, key, target, .. }: &Found<'_>) -> Result<(), Fault> {
        if target.is_empty() && self.has_former_topic(&key.0).await? {
            return Err(link.target.transient("it has the former topic of this name"));
        }
        // A lane may have written there before it learnt that the topic was created again.
        if !target.is_empty()
            && !matches!(self.origin((key, None), target.start).await?, Origin::Misplaced(_))
        {
            return Err(Fault::Lasting(format!(
                "{} has records of its own, which the active cluster may have lost: save them and delete the topic there, or exclude it",
                link.target.cluster.name
            )));
        }
        Ok(())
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
    async fn check_scattered(
        &mut self,
        Found { link, key, log, source, target, .. }: &Found<'_>,
    ) -> Result<(), Fault> {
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
        if self.is_table(&key.0) {
            return Ok(());
        } else if self.entries.is_none() {
            self.entries = Some(commits::of_scattered_logs(link).await);
        }
        let all = self.entries.as_ref().map(Result::as_ref).transpose().map_err(Fault::clone)?;
        for (group, entries) in all.and_then(|all| all.get(*key)).into_iter().flatten() {
            let next = log
                .standing(&view.clusters, entries)
                .map(|read| log.resume(&read, OPEN, link.starts(key, source.start)));
            if next.is_some_and(|next| next.siding || Some(next.number) < log.last_commit(entries)) {
                return Err(Fault::Lasting(format!(
                    "group {group} has yet to read records that it passed over in an outage: start it, or delete it"
                )));
            }
        }
        Ok(())
    }

    fn is_table(&self, topic: &str) -> bool {
        self.configured.get(topic).is_some_and(|(_, settings)| settings.tombstones.is_some())
    }
}

impl Found<'_> {
    /// The places of a copy that begins behind these spans.
    pub(super) fn first_places(&self, leading: &Places) -> Places {
        let valid = leading.end(self.target.end);
        let rest = self.rest(valid);
        let mut places = leading.continued(valid, rest.first, &self.target);
        places.is_whole = self.is_near_end(&rest);
        places
    }

    /// Whether so little follows that a failover may treat it as late.
    pub(super) fn is_near_end(&self, rest: &Span) -> bool {
        self.log.active_spans().next().is_some_and(|first| first.first <= rest.first)
            && self.source.end - rest.real <= pointsman_core::limits::COPY_SHORT_HISTORY
    }
}
