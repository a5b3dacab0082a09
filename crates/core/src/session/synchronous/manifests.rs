//! On an asynchronous chain no answer waits for a note. What it acknowledges goes into the [manifest](Manifest) of its transaction.

use super::{answers::name, notes::accepted};
use crate::{
    config::Replication,
    log::journal::{Coverage, Event, Manifest},
    producers::holders::Identity,
    rules::Side,
    session::{
        Output, Session,
        pipeline::exchange::{Exchange, State},
    },
};
use pointsman_wire::{
    ApiKey,
    value::{self, Struct},
};

impl Session {
    /// In a mesh only branches do.
    #[inline]
    pub(super) fn keeps_manifests(&self) -> bool {
        let chain = self.virtual_cluster.home();
        chain.replication == Replication::Asynchronous && self.mesh.is_none() && self.synchronous().is_none()
    }

    /// Takes an answer that is about to leave.
    #[inline]
    pub(crate) fn extend_manifest(&self, done: &Exchange, out: &mut Output) {
        let is_produce = done.rule.key == ApiKey::PRODUCE;
        if done.note.is_some()
            || (is_produce && done.scan.partitions.first().is_some_and(|entry| entry.transactional.is_some()))
        {
            out.awaits = out.awaits.max(self.list_in_manifest(done));
        }
    }

    /// Returns the update that the answer waits for.
    #[inline(never)]
    fn list_in_manifest(&self, done: &Exchange) -> Option<u64> {
        let (State::Ready(frame), true) = (&done.state, self.keeps_manifests()) else { return None };
        let (_, answer) =
            value::decode_response(done.rule.key.0, done.version, &frame.slice(frame.len().min(4)..)).ok()?;
        let holders = &self.virtual_cluster.home().commits.holders;
        let Some(note) = &done.note else {
            let (batch, change) = (done.scan.partitions.first()?.producer?, self.acknowledged(&answer)?);
            return holders.extend_manifest(
                Identity { id: batch.id, epoch: batch.epoch },
                done.received,
                |_| change,
            );
        };
        let note = accepted(note, &answer)?;
        holders.extend_manifest(note.client.into(), done.received, |known| match note.event {
            Event::Offsets(offsets) => known.with_offsets(offsets),
            Event::Added(added) => Manifest {
                partitions: added.into_iter().map(|partition| (partition, None)).collect(),
                ..Manifest::default()
            },
            _ => Manifest::default(),
        })
    }

    /// `None`: all batches of a Produce have failed.
    fn acknowledged(&self, answer: &Struct) -> Option<Manifest> {
        let (view, mut change) = (self.view(Side::Produce), None);
        for topic in answer.structs("Responses") {
            let name = view.as_ref().and_then(|view| name(topic, &view.context()));
            for entry in topic.structs("PartitionResponses").filter(|entry| entry.i16("ErrorCode") == 0) {
                let (change, number): (&mut Manifest, _) =
                    (change.get_or_insert_default(), entry.int("BaseOffset"));
                match name.clone().filter(|_| number >= 0) {
                    Some(name) => {
                        _ = change.partitions.insert((name, entry.i32("Index")), Some((number, number)));
                    }
                    None => change.coverage = Coverage::Broken,
                }
            }
        }
        change
    }
}
