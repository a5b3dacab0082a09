//! Delivers the records that only a standby has: they are produced again on the active cluster.
//!
//! For a compacted topic produces are held during the last comparison and the write. Otherwise a newer value could come between the two.
//! So they are for a batch that its producer can still resend.

mod expired;

use super::{
    clients::Clients,
    cuts,
    found::Read,
    link::{Event, Fault, Hold, Link, Request},
    partition::Order,
};
use crate::kafka::{ACKS_MS, Brokers, CallError};
use pointsman_core::{
    TopicPartition,
    fleet::facts::Fact,
    limits::{COPY_DISCARDS, COPY_LATE_BYTES, COPY_REQUEST, COPY_SEARCHED_KEYS},
    log::{
        OPEN, Places, Rule, Span,
        copy::{DeletedKeys, Discards, Fetched, FetchedBatch, ForeignRecords, LateRecords, Owed, Searched},
        standby::Delivered,
        synchronous::RecentBatches,
    },
    observe::replication::Discarded,
};
use pointsman_wire::BatchHeader;
use std::{collections::BTreeMap, ops::Range, sync::Arc};
use tokio::{sync::oneshot, time::timeout};
use uuid::Uuid;

/// Partitions that share one hold. Each takes two or three requests of it.
const HELD: usize = 16;

pub(super) struct Deliverer {
    link: Arc<Link>,
    active: Brokers,
    standby: Brokers,
    /// Of the partitions that need a further pass.
    searches: BTreeMap<TopicPartition, Search>,
}

/// What a pass leaves to the next one.
struct Search {
    searched: Searched,
    premises: Premises,
    /// It holds for the late records from this number on.
    from: i64,
}

/// If one of these changes, the log may have other records at the offsets that were searched, or they mean something else.
#[derive(Clone, Copy, PartialEq)]
struct Premises {
    open: Span,
    ids: Option<[Uuid; 2]>,
    epoch: i32,
    is_table: bool,
    tail: Option<(u32, i64)>,
}

/// The late records of a partition on their way.
struct Delivery {
    log: TopicPartition,
    records: Box<dyn Owed>,
    /// They were compared with the active cluster's records before this number.
    compared: i64,
    /// The offset at which that cluster's log begins.
    start: i64,
    order: Order,
    searched: Searched,
    premises: Premises,
    /// The producers of a waiting topic resend these batches only after the delivery.
    batches: Vec<Fact>,
    read: Read,
}

/// An unfinished clean copy is owed to nobody, because its originals are still there. A finished one has deleted its own first offset.
async fn add_late(
    (records, read): (&mut dyn Owed, &mut Read),
    (holder, log): (&mut Brokers, &TopicPartition),
    fetched: &Fetched,
) -> Result<(), Fault> {
    let (batches, mut start) = (fetched.batches()?, OPEN);
    if batches.iter().any(|batch| batch.clean_base().is_some()) {
        let offsets = holder.offsets(std::slice::from_ref(log)).await.remove(log);
        start = holder.side.part(offsets.map(Ok))?.start;
    }
    for batch in batches {
        let is_committed = batch.is_committed && batch.clean_base() < Some(start);
        let batch = FetchedBatch { is_committed, ..batch };
        records.add(&batch)?;
        read.add(&batch);
    }
    Ok(())
}

pub(super) async fn run(link: Arc<Link>) {
    let mut deliverer = Deliverer::new(&link);
    loop {
        link.late.notified().await;
        let _alone = link.around.delivering.lock().await;
        let mut all = Vec::new();
        link.table.review(link.now(), |log, known| {
            all.push((log.clone(), **known.order.as_ref()?));
            Some(Event::DeliveryBegan)
        });
        let mut held = Vec::new();
        for (log, order) in all {
            match deliverer.prepare(&log, order).await {
                Ok(delivery) if deliverer.needs_hold(&delivery) => {
                    held.push(delivery);
                }
                Ok(delivery) => link.give_back(&log, deliverer.write(delivery, None).await),
                Err(fault) => link.give_back(&log, Err(fault)),
            }
            if held.len() >= HELD || held.iter().map(|of| of.records.size()).sum::<usize>() >= COPY_LATE_BYTES
            {
                deliverer.write_under_hold(std::mem::take(&mut held)).await;
            }
        }
        deliverer.write_under_hold(held).await;
        deliverer.active.close();
        deliverer.standby.close();
        deliverer.searches.retain(|log, search| *link.log(log).open() == search.premises.open);
    }
}

impl Deliverer {
    pub(super) fn new(link: &Arc<Link>) -> Self {
        let [active, standby] = [&link.source, &link.target].map(Brokers::new);
        Self { link: link.clone(), active, standby, searches: BTreeMap::new() }
    }

    /// One pass that the survey has not ordered, and does not learn of. Returns the number at which it has ended.
    pub(super) async fn deliver(&mut self, log: &TopicPartition, order: Order) -> Result<i64, Fault> {
        let mut delivery = self.prepare(log, order).await?;
        if delivery.records.count() > 0 {
            let hold = self.hold().await.ok_or_else(not_held)?;
            self.compare_held(&mut delivery, &hold).await?;
            self.produce(&delivery, Some(&hold)).await?;
        }
        Ok(delivery.records.end())
    }

    /// Reads the late records, and compares them with all that the active cluster has got since.
    async fn prepare(&mut self, log: &TopicPartition, order: Order) -> Result<Delivery, Fault> {
        let Order { place, tail, is_table, .. } = order;
        let ids = self.link.around.producers.as_ref().map(|producers| producers.ids).unwrap_or_default();
        let mut records: Box<dyn Owed> = match tail {
            Some(tail) => {
                let is_void = tail.discards == Discards::Everything && self.late_term(&place).is_some();
                let term = self.link.around.producers.as_ref().filter(|_| is_void).map(|of| of.term - 1);
                let clients = Clients::gather(&self.link, &mut self.active, log, term).await?;
                Box::new(
                    ForeignRecords::new(place, tail, is_table)
                        .with_clients(move |batch| clients.have_sent(batch)),
                )
            }
            None => Box::new(
                LateRecords::new(place, is_table)
                    .with_producers(move |id| ids.real(id))
                    .with_spans(self.link.log(log).spans()),
            ),
        };
        let (term, taken) =
            (self.waiting_term(log, &place).filter(|_| tail.is_none()), RecentBatches::default());
        let (mut has_hole, mut read) = (false, Read::default());
        while let Some(offset) = records.wanted() {
            let holder =
                if place.cluster == self.link.source.id { &mut self.active } else { &mut self.standby };
            let fetched = holder.read_on(log, offset, true).await?;
            add_late((&mut *records, &mut read), (holder, log), &fetched).await?;
            has_hole |= fetched.has_hole(&(offset..place.end));
            if let Some(term) = term {
                taken.note(
                    (term, log),
                    &Span { end: place.offset(records.end()), ..place },
                    &fetched,
                    self.link.now(),
                );
            }
            if records.wanted() == Some(offset) {
                return Err(self.link.target.transient("a transaction is still open"));
            }
        }
        let has_read_all = records.end() >= place.number(place.end);
        if records.needs_look_ahead() {
            let holder =
                if place.cluster == self.link.source.id { &mut self.active } else { &mut self.standby };
            let scan = holder.scan(log, place.offset(records.end())..place.end, false, |batch| {
                records.look_ahead(batch);
                Ok(())
            });
            scan.await?;
        }
        let offsets = self.active.offsets(std::slice::from_ref(log)).await.remove(log);
        let Range { start, end } = self.link.source.part(offsets.map(Ok))?;
        let (spans, active) = (self.link.log(log), self.link.source.id);
        // A journal may have brought some of them into the log.
        let kept = Some(spans.rest_from(place.first, |_| 0)).filter(|kept| {
            tail.is_none()
                && kept.cluster == active
                && place.cluster != active
                && kept.end != OPEN
                && Rule::Kept.holds()
        });
        let compared = records.compared_from(spans.open().first).min(kept.map_or(OPEN, |kept| kept.first));
        // As late as possible, because an election can remove what was searched.
        let (mut searched, premises) = self.take_search(log, &order);
        // The last pass has nobody to remember keys for.
        searched.limit_keys(if has_read_all { 0 } else { self.room_for_keys() });
        records.compare_skipped(&searched);
        let batches = term.map(|term| taken.seal(term)).unwrap_or_default();
        let mut delivery =
            Delivery { log: log.clone(), compared, records, start, order, searched, premises, batches, read };
        self.compare(&mut delivery).await?;
        if has_read_all {
            // It may wait for a hold, while other partitions take its room.
            delivery.searched = Searched::default();
        }
        let (is_last, whole) =
            (delivery.records.end() >= place.number(place.end), spans.places(place.cluster));
        // Only one pass that has read all of the tail knows that it has no hole.
        let is_intact = !has_hole && has_read_all && whole.and_then(Places::diverged) == Some(place.first);
        if is_table && tail.is_none() && place.cluster == self.link.target.id && is_last && !is_intact {
            Box::pin(self.delete_expired(log, order, start)).await?;
        }
        if let Some(history) = order.history.filter(|_| delivery.records.count() > 0) {
            self.drop_deleted(&mut delivery, history, end).await?;
        }
        Ok(delivery)
    }

    fn needs_hold(&self, Delivery { records, order, batches, .. }: &Delivery) -> bool {
        let may_be_resent = batches.is_empty()
            && self.late_term(&order.place).is_some()
            && self.link.around.recent.expects_resends(self.link.now())
            && records.may_be_resent();
        (order.is_table || may_be_resent) && records.count() > 0 && Rule::Hold.holds()
    }

    /// What earlier passes have searched, if that still holds.
    fn take_search(&mut self, log: &TopicPartition, order: &Order) -> (Searched, Premises) {
        let premises = self.premises(log, order);
        let holds = |search: &Search| search.premises == premises && search.from <= order.place.first;
        (self.searches.remove(log).filter(holds).map(|search| search.searched).unwrap_or_default(), premises)
    }

    /// What the searches of the other partitions leave.
    fn room_for_keys(&self) -> usize {
        COPY_SEARCHED_KEYS
            .saturating_sub(self.searches.values().map(|search| search.searched.key_count()).sum())
    }

    fn premises(&self, log: &TopicPartition, order: &Order) -> Premises {
        Premises {
            open: order.open,
            ids: self.link.topic_ids(&log.0),
            epoch: self.link.source.leader_epoch(log),
            is_table: order.is_table,
            tail: order.tail.map(|tail| (tail.tag, tail.first)),
        }
    }

    /// What stands for the term of a waiting topic's late batches.
    fn waiting_term(&self, log: &TopicPartition, place: &Span) -> Option<u32> {
        self.late_term(place).filter(|_| self.link.view().topics.is_waiting(&log.0))
    }

    /// What stands for the term of the late batches of a place. With a third cluster that is not certain.
    fn late_term(&self, place: &Span) -> Option<u32> {
        let (former, view) = (self.link.around.producers.as_ref()?.term.checked_sub(1)?, self.link.view());
        (view.sides.len() == 2 && place.cluster == self.link.target.id).then(|| RecentBatches::late(former))
    }

    /// Reads both logs in full: the standby's from the offset `history` on, and the active cluster's up to `end`.
    async fn drop_deleted(&mut self, delivery: &mut Delivery, history: i64, end: i64) -> Result<(), Fault> {
        let Delivery { log: key, records, start, order, .. } = delivery;
        let (log, mut deleted) = (self.link.log(key), DeletedKeys::default());
        // Values before the start of the log may have expired.
        let shared = log.rest_from(0, |_| *start).first..order.place.first;
        for place in log.places(self.link.target.id).map(|places| places.within(shared)).unwrap_or_default() {
            let offsets = place.real.max(history)..place.end;
            self.standby
                .scan(key, offsets.clone(), true, |batch| {
                    deleted.note_former(batch, &offsets, |key| records.has_key(key))
                })
                .await?;
        }
        if !deleted.is_empty() {
            // Compaction can also have preferred a hidden record.
            let offsets = *start..end;
            self.active
                .scan(key, offsets.clone(), false, |batch| deleted.note_present(batch, &offsets))
                .await?;
        }
        records.drop_keys(&deleted);
        if let count @ 1.. = records.count() {
            tracing::warn!(
                cluster = &*self.link.target.cluster.name,
                topic = &*key.0,
                partition = key.1,
                "{count} late records are older than delete.retention.ms. If Pointsman could not raise that, or the outage was longer than 30 \
                 days, one can bring back a new key that was deleted since; delete it again"
            );
        }
        Ok(())
    }

    /// Compares up to the end that the active cluster has now.
    async fn compare(&mut self, delivery: &mut Delivery) -> Result<(), Fault> {
        let (log, mut ends) = (self.link.log(&delivery.log), None);
        let mut next = delivery.compared;
        while !delivery.records.is_settled() {
            let rest = log.rest_from(next, self.link.starts(&delivery.log, delivery.start));
            if rest.cluster != self.link.source.id {
                next = self.compare_on_standby(delivery, rest).await?;
                continue;
            }
            let is_open = rest.end == OPEN && *log.open() == delivery.premises.open;
            if is_open
                && let unread = delivery.searched.next(rest.real)
                && unread > rest.real
            {
                next = rest.number(unread);
                continue;
            }
            let [stable, end] = ends.unwrap_or([OPEN; 2]);
            if rest.real >= end {
                break;
            }
            let is_decided = rest.real < stable;
            let fetched = self.active.read_on(&delivery.log, rest.real, is_decided).await?;
            let batches = fetched.batches()?;
            for batch in batches.iter().filter(|batch| batch.header.base_offset < rest.end) {
                if is_decided || !batch.header.is_transactional() {
                    delivery.records.compare(batch, &rest)?;
                } else if delivery.order.is_table && delivery.records.shares_key(batch)? {
                    return Err(self.link.source.transient("an open transaction has a key of a late record"));
                }
            }
            if batches.is_empty() && ends.is_some() {
                return Err(self.link.source.transient("its records cannot be read"));
            }
            if is_open && is_decided {
                delivery.searched.note(rest.real, &batches, |batch| delivery.records.relevance(batch));
            }
            ends.get_or_insert([fetched.stable, fetched.end]);
            next = rest.number(batches.last().map_or(rest.real, FetchedBatch::end));
            delivery.compared = if is_decided { next } else { delivery.compared };
        }
        Ok(())
    }

    /// Compares with a later span of a scattered log, and returns the number behind it.
    async fn compare_on_standby(&self, delivery: &mut Delivery, span: Span) -> Result<i64, Fault> {
        let mut holder = Brokers::new(&self.link.side(span.cluster)?);
        holder
            .scan(&delivery.log, span.real..span.end, true, |batch| delivery.records.compare(batch, &span))
            .await?;
        delivery.compared = span.number(span.end);
        Ok(delivery.compared)
    }

    async fn write_under_hold(&mut self, mut held: Vec<Delivery>) {
        if held.is_empty() {
            return;
        }
        // This keeps the hold short. A fault shows again below.
        for delivery in &mut held {
            let _ = self.compare(delivery).await;
        }
        let hold = self.hold().await;
        for delivery in held {
            let log = delivery.log.clone();
            let outcome = match &hold {
                Some(hold) => self.write_held(delivery, hold).await,
                None => Err(not_held()),
            };
            self.link.give_back(&log, outcome);
        }
    }

    async fn hold(&self) -> Option<Hold> {
        let (reply, granted) = oneshot::channel();
        (self.link.around.ask)(Request::Hold(reply));
        timeout(COPY_REQUEST, granted).await.ok().and_then(Result::ok)
    }

    async fn compare_held(&mut self, delivery: &mut Delivery, hold: &Hold) -> Result<(), Fault> {
        tokio::time::timeout_at(hold.until, self.compare(delivery)).await.map_err(|_| not_held())?
    }

    async fn write_held(&mut self, mut delivery: Delivery, hold: &Hold) -> Result<(), Fault> {
        self.compare_held(&mut delivery, hold).await?;
        self.write(delivery, Some(hold)).await
    }

    /// Returns the numbers that each batch has got.
    async fn produce(&mut self, delivery: &Delivery, hold: Option<&Hold>) -> Result<Vec<Range<i64>>, Fault> {
        let (link, Delivery { log, records, order, .. }) = (&self.link, delivery);
        if records.count() > 0 && link.log(log).can_be_cut() {
            // After a cut these records would count as the delivery of earlier ones too.
            cuts::exclude(link, log, self.active.present_epoch(log).await?)?;
        }
        let mut delivered = Vec::new();
        for batch in records.batches(order.batch_bytes)? {
            let count = BatchHeader::parse(&batch).map_or(0, |header| header.records_count);
            let (side, mut admin) = self.active.admin(link.source.leader(log)?).await?;
            let _writing = link.begin_write().await;
            if hold.is_some_and(Hold::is_closed) {
                return Err(not_held());
            } else if *link.log(log).open() != order.open {
                return Err(Fault::transient("the log has a new span"));
            } else if !has_same_topic(link, &log.0, &order.place)
                || !(link.log(log).has_diverged() || link.log(log).is_scattered())
            {
                return Err(Fault::transient("the topic was created again"));
            }
            link.source.cluster.ends.note_batch(Some((&log.0, log.1)), count.into());
            let offset = link.late_answer(
                &log.0,
                side.ask(admin.produce(&[(log.clone(), batch)], ACKS_MS)).await?.remove(log),
            )?;
            delivered.push(order.open.number(offset)..order.open.number(offset + i64::from(count)));
        }
        if let count @ 1.. = records.count() {
            tracing::info!(
                cluster = &*link.target.cluster.name,
                topic = &*log.0,
                partition = log.1,
                "{count} late records were delivered"
            );
        }
        Ok(delivered)
    }

    async fn write(&mut self, delivery: Delivery, hold: Option<&Hold>) -> Result<(), Fault> {
        let delivered = self.produce(&delivery, hold).await?;
        let (link, Delivery { log, records, order, batches, .. }) = (&self.link, &delivery);
        // Before the standby can be in sync, which producers wait for with `refuse`.
        let resendable =
            self.late_term(&order.place).filter(|_| batches.is_empty()).into_iter().flat_map(|term| {
                let fact = move |(producer, batches)| Fact::Copied((term, producer, log.clone()), batches);
                records.resendable(&delivered).into_iter().map(fact)
            });
        for fact in batches.iter().chain(&Vec::from_iter(resendable)) {
            if let Fact::Copied(source, batches) = fact {
                link.around.recent.learn(source, batches);
            }
            link.around.facts.iter().for_each(|facts| facts.note(fact.clone()));
        }
        report_discarded(link, log, &records.discarded());
        delivery.read.report(link, (log, order), &**records, &delivered);
        let (end, has_unmatched_keys) = (records.end(), records.has_unmatched_keys());
        let log_end = order.log_end.filter(|_| end >= order.place.number(order.place.end));
        let delivered = Delivered { end, log_end, has_unmatched_keys, matched_from: records.matched_from() };
        link.send(log, Event::Delivered(delivered, records.writer()));
        if end < order.place.number(order.place.end) {
            let Delivery { log, searched, premises, .. } = delivery;
            self.searches.insert(log, Search { searched, premises, from: end });
        }
        Ok(())
    }
}

impl Link {
    /// Takes the answer of the active cluster to late records.
    pub(super) fn late_answer(
        &self,
        topic: &Arc<str>,
        answer: Option<Result<i64, CallError>>,
    ) -> Result<i64, Fault> {
        if let Some(Err(CallError::Code { code, .. })) = &answer
            && self.refusals.add(topic, |refused| refused.with_late(*code), self.now()) == Some(true)
        {
            return Err(self.source.transient("the topic's settings are being adapted to its late records"));
        }
        self.source.part(answer)
    }
}

/// Whether the active cluster and that of a place still have the topic that the log refers to.
fn has_same_topic(link: &Link, topic: &str, place: &Span) -> bool {
    if place.cluster != link.source.id {
        return link.topic_ids(topic).is_some();
    }
    let topology = link.source.cluster.topology.load();
    topology.topics.contains_key(topic) && !link.view().topics.is_replaced(link.source.id, topic, &topology)
}

fn report_discarded(link: &Link, (topic, partition): &TopicPartition, offsets: &[i64]) {
    let Some((&first_offset, &last_offset)) = offsets.first().zip(offsets.last()) else { return };
    let (cluster, records) = (link.target.cluster.name.clone(), offsets.len());
    tracing::warn!(
        "{records} records of partition {partition} of topic {topic} are discarded, at the offsets {first_offset} to {last_offset} of \
         {cluster}: Pointsman has not acknowledged them with acks=all. If a producer wrote there directly, read them there"
    );
    let report = Discarded {
        cluster,
        topic: topic.clone(),
        partition: *partition,
        records,
        first_offset,
        last_offset,
    };
    link.around.discarded.send_modify(|all| {
        all.retain(|known| *known != report);
        all.insert(0, report);
        all.truncate(COPY_DISCARDS);
    });
}

fn not_held() -> Fault {
    Fault::transient("produces could not be held for its late records")
}
