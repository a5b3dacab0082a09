//! Transactional producers in a mesh: transactions that have no chain yet, replaced producers, and where each producer was last.

use super::{Holder, Holders, Identity, Renewal};
use crate::producers::producer_ids::ProducerIds;
use std::sync::Arc;

impl Holders {
    /// Begins a transaction that no cluster has yet. Returns false if one is open, or may be open without this table knowing it.
    pub(crate) fn defer(&self, producer: Identity) -> bool {
        let defer = |holder: &mut Holder| {
            holder.deferred |= holder.open.is_none();
            holder.open.is_none()
        };
        !self.is_partial() && self.edit(producer, defer) == Some(true)
    }

    /// Whether no coordinator has confirmed the transaction that this producer has begun.
    pub(crate) fn is_deferred(&self, producer: Identity) -> bool {
        self.table().producers.get(&producer.id).is_some_and(|h| h.epoch == producer.epoch && h.deferred)
    }

    /// Whether this producer is known to be between two transactions.
    pub(crate) fn is_idle(&self, producer: Identity) -> bool {
        let table = self.table();
        let is_idle = |h: &Holder| h.epoch == producer.epoch && !h.deferred && h.open.is_none();
        !table.is_partial() && table.producers.get(&producer.id).is_some_and(is_idle)
    }

    /// The open transaction of a producer has this topic.
    pub(crate) fn note_topic(&self, producer: i64, topic: &Arc<str>) {
        if let Some(holder) = self.table().producers.get_mut(&producer) {
            holder.topic = Some(topic.clone());
        }
    }

    pub(crate) fn topic_of(&self, name: &str) -> Option<Box<str>> {
        let table = self.table();
        table.producers.get(table.names.get(name)?)?.topic.as_deref().map(Into::into)
    }

    /// A new producer with this id takes the transactional id over.
    pub(crate) fn replace(&self, name: &str, by: i64) {
        let mut table = self.table();
        let former = table.names.get(name).copied().filter(|id| *id != by);
        let former = former.and_then(|id| Some(Identity { id, epoch: table.producers.get(&id)?.epoch }));
        former.into_iter().for_each(|former| table.announce_replaced(former));
    }

    pub(crate) fn is_replaced(&self, producer: Identity) -> bool {
        let table = self.table();
        match table.producers.get(&producer.id) {
            Some(holder) if holder.epoch == producer.epoch => false,
            // Its InitProducerId would reach a coordinator without id and epoch, and so take the transactional id back.
            Some(holder) if holder.moved_to.is_some() && producer.epoch < holder.epoch => true,
            _ => table.replaced.contains(&producer),
        }
    }

    /// The transactional id that a producer holds.
    pub(crate) fn name_of(&self, producer: i64) -> Option<Arc<str>> {
        Some(self.table().producers.get(&producer)?.name.clone())
    }

    /// The term in which the producer of a transactional id was known last: where its transaction is open, or else where it was renewed, or
    /// else where its topics have migrated to, or else where it got its id.
    pub fn last_in(&self, name: &str) -> Option<i64> {
        let table = self.table();
        let id = table.names.get(name)?;
        let holder = table.producers.get(id)?;
        match (holder.open, holder.renewal) {
            (Some(open), _) => Some(open.term),
            (None, Renewal::Done(term, _)) => Some(term),
            _ => holder.moved_to.or_else(|| ProducerIds::term_of(*id)),
        }
    }
}
