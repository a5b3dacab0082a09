//! `near_reads`: a Fetch carries the client's zone as its rack, and goes to the follower that the leader has named for it.

use super::tally::walk;
use crate::{
    rules::{Context, request::Leader},
    session::{
        Peer, Session,
        complete::body_at,
        links::Purpose,
        stages::{Request, Verdict, Whole},
    },
};
use pointsman_wire::{ApiKey, cursor::Kind, edit::walk_mut, tables::fetch_request, write::Writer};
use std::ops::Range;

/// The first flexible version of Fetch.
const FLEXIBLE: i16 = 12;

impl Session {
    /// Notes the rack of a Fetch before its translation hides it.
    pub(crate) fn find_rack(&mut self, request: &mut Request<'_, Whole>) -> Verdict {
        if self.is_governed() {
            request.form.rack = self.near_rack(request.version, &request.form.frame, request.form.at);
        }
        Ok(())
    }

    /// Where the rack stands in the frame of a Fetch, if that is to be read near its client.
    fn near_rack(&mut self, version: i16, frame: &[u8], at: usize) -> Option<Range<usize>> {
        self.bind(frame);
        self.metering.meter.as_mut()?.state.has_fetched = true;
        let binding =
            &mut self.metering.meter.as_mut().filter(|meter| meter.binding.rules.config.near_reads)?.binding;
        let mut place = None;
        let walked = walk(ApiKey::FETCH.request(version).ok()?, version, &frame[at..], |event, bytes| {
            if let (fetch_request::RACK_ID, Kind::Text { prefix, .. }) = (event.field.id, event.kind) {
                binding.note_rack(&bytes[usize::from(prefix)..]);
                place = Some(at + event.at..at + event.at + event.len);
            }
        });
        let place = place.filter(|_| walked.is_ok() && !binding.zone.is_empty())?;
        self.reads.followers.get_or_insert_default();
        Some(place)
    }

    /// Chooses the followers for a translated Fetch, and puts the zone in the place of its rack.
    pub(crate) fn read_near(&mut self, request: &mut Request<'_, Whole>, cx: &Context<'_>) -> Verdict {
        let Some(followers) = self.reads.followers.clone() else { return Ok(()) };
        let Some(exchange) = self.pipeline.get_mut(request.id) else { return Ok(()) };
        let (frame, rack, now) = (&mut request.form.frame, request.form.rack.take(), request.now);
        let (mut table, scan) = (followers.table(), &mut exchange.scan);
        // Only leaders know where a log ends that is drained, or that goes on elsewhere.
        let is_on =
            table.renew(rack.is_some() && scan.asked.is_empty() && cx.chain.draining().is_none(), cx, now);
        if std::mem::take(&mut table.has_changed) {
            self.reads.end_fetch_sessions();
        }
        let Some((place, meter)) = rack.filter(|_| is_on).zip(self.metering.meter.as_ref()) else {
            return Ok(());
        };
        let chosen =
            scan.partitions.iter().map(|p| table.follower(scan.topics.get(p.topic)?.name.as_ref()?, p.index));
        (scan.followers, scan.leader) = (chosen.collect(), Leader::Several);
        let mut rest = Vec::new();
        Writer::new(&mut rest).string(&meter.binding.zone, exchange.version >= FLEXIBLE);
        rest.extend_from_slice(&frame[place.end..]);
        frame.truncate(place.start);
        frame.extend_from_slice(&rest);
        let size = u32::try_from(frame.len() - 4).unwrap_or(u32::MAX);
        frame[..4].copy_from_slice(&size.to_be_bytes());
        Ok(())
    }

    /// Takes a broker's response before anything else reads it.
    pub(crate) fn note_redirects(&self, peer: Peer, purpose: &Purpose, frame: &mut [u8]) -> Option<()> {
        let mut redirects = self.reads.followers.as_ref()?.redirects(peer);
        let version = match purpose {
            Purpose::Exchange { id, .. } => {
                self.exchange_of(*id).filter(|e| e.rule.key == ApiKey::FETCH)?.version
            }
            Purpose::Spare { version, .. } => *version,
            _ => return None,
        };
        let (cx, at) = (self.views.of(peer)?, body_at(ApiKey::FETCH, version, frame).ok()?);
        let message = ApiKey::FETCH.response(version).ok()?;
        walk_mut(message, version, &mut frame[at..], |event, bytes| redirects.event(event, bytes, &cx)).ok()
    }
}
