//! The first place of a copy.

use super::{Found, Next, Survey, resume::Origin};
use crate::replication::{commits, link::Fault};
use pointsman_core::log::{OPEN, Places, Span};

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
        if log.is_scattered() && !log.is_replicated() {
            self.check_scattered(found).await?;
        }
        let kept = log.trimmed(standby, target);
        if !self.is_table(&key.0) || kept.enclosed(standby).next().is_none() {
            return Ok(Next::Store(Some(found.first_places(&kept.leading(standby)))));
        } else if log.places(standby).is_none() {
            return Ok(Next::Store(Some(Places::none(standby))));
        }
        // The current values among the standby's records are produced again, so that the table needs none of them.
        let rest = kept.rest_from(known.delivered, |on| if on == standby { target.start } else { OPEN });
        Ok(if rest.cluster == standby { Next::Deliver(rest) } else { Next::Release })
    }

    async fn check_unused(&mut self, Found { link, key, target, .. }: &Found<'_>) -> Result<(), Fault> {
        let (view, ends) = (link.view(), &link.target.cluster.ends);
        let has_records =
            |index| ends.end(&key.0, index).map(|end| end > ends.start(&key.0, index).unwrap_or(0));
        let is_former = view.topics.has_restarted(&key.0)
            && view.logs.of(&key.0).is_none()
            && (0..).map_while(has_records).any(|has| has);
        if is_former && target.is_empty() {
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
