//! Share sessions (KIP-932): the client has one on this connection, and each broker behind its slot has one for the partitions that it leads.
//!
//! A broker keeps one share session for each member and counts its requests. So two connections of a member must never use the same member
//! id at one broker. A partition is served on the connection to its leader's slot; on other connections the client is redirected there. A
//! redirect is impossible with one port for all slots, and during a consumer drain, when metadata describes the other cluster. In those
//! cases each connection uses its own alias as the member id.
//!
//! ```text
//!  client: epoch 4, orders 0 and 1 ─┬─▶ broker 1: epoch 4, orders 0
//!                                   └─▶ broker 2: epoch 0, orders 1 (its leader has moved)
//! ```

use crate::{
    Now, TopicPartition, limits,
    rules::{
        Context, Partitions, Route,
        request::{PartitionRef, Scan, TopicRef},
    },
    session::{
        ExchangeId, Output, Peer, Session, complete::body_at, output::bad_request, pipeline::exchange::Part,
        refuse, split::parts,
    },
    support::error,
};
use bytes::BytesMut;
use pointsman_wire::{
    ApiKey,
    cursor::Kind,
    edit::walk,
    error::DecodeError,
    value::{Pieces, Struct, Value},
};
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

/// The epoch of the request that ends a session.
const FINAL: i32 = -1;
/// `ShareAcquireMode` of a client that takes no more records than it asks for (KIP-1206).
const RECORD_LIMIT: i64 = 1;
/// How long each of several brokers may wait for records, in milliseconds, because the slowest answer is waited for. It doubles with each
/// answer without records, up to what the client allows.
const WAIT_MS: i64 = 25;

/// The client's share session.
#[derive(Debug)]
pub(crate) struct ShareSession {
    group: Box<str>,
    member: Box<str>,
    /// The id by which brokers of other slots know the member.
    alias: Box<str>,
    /// The epoch of the client's next request.
    epoch: i32,
    /// What the client reads, and the broker that has it in its own session.
    partitions: BTreeMap<TopicPartition, Option<Seat>>,
    /// Brokers with a session.
    brokers: BTreeMap<Peer, Known>,
    /// Answers without records, in a row.
    quiet: u32,
}

/// Where a partition is, with the topic's id on the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Seat {
    leader: Peer,
    topic: Uuid,
}

/// A broker's session.
#[derive(Debug, Clone, Copy)]
struct Known {
    /// The epoch of the next request.
    epoch: i32,
    /// It knows the member by its alias.
    by_alias: bool,
}

/// The content of a request to one broker. Partitions are keyed by topic id and index.
#[derive(Debug, Default)]
struct Errand {
    /// New partitions, and those with acknowledgements, as the client names them.
    named: BTreeMap<(Uuid, i32), Struct>,
    forgotten: BTreeSet<(Uuid, i32)>,
    /// Those with acknowledgements, as indices into the scan.
    acknowledged: Vec<usize>,
}

type Errands = BTreeMap<Peer, Errand>;

impl ShareSession {
    /// A broker's session is gone: its partitions are named to their leaders anew.
    pub(crate) fn leave(&mut self, broker: Peer) {
        self.brokers.remove(&broker);
        let seats = self.partitions.values_mut();
        seats.filter(|seat| seat.is_some_and(|s| s.leader == broker)).for_each(|seat| *seat = None);
    }

    /// Acknowledgements go to the broker that gave the records, if it still leads the partition.
    fn acknowledges_to(&self, place: &TopicPartition, seat: Option<Seat>) -> Option<Seat> {
        let before = self.partitions.get(place).copied().flatten();
        seat.filter(|now| {
            self.brokers.contains_key(&now.leader) && before.is_none_or(|before| before == *now)
        })
    }

    fn forget(&mut self, place: &TopicPartition, errands: &mut Errands) {
        if let Some(Some(seat)) = self.partitions.remove(place) {
            errands.entry(seat.leader).or_default().forgotten.insert((seat.topic, place.1));
        }
    }

    /// Names each partition to its leader, and returns those that have none here.
    fn seat(
        &mut self,
        seat_of: impl Fn(&TopicPartition) -> Option<Seat>,
        errands: &mut Errands,
    ) -> Vec<TopicPartition> {
        let mut strays = Vec::new();
        for (place, seat) in &mut self.partitions {
            let now = seat_of(place);
            if now.is_none() {
                strays.push(place.clone());
            }
            if *seat == now {
                continue;
            }
            if let Some(old) = seat.take() {
                errands.entry(old.leader).or_default().forgotten.insert((old.topic, place.1));
            }
            if let Some(new) = now {
                let named = &mut errands.entry(new.leader).or_default().named;
                named.entry((new.topic, place.1)).or_insert_with(|| {
                    Struct::new().with("PartitionIndex", place.1).with("PartitionMaxBytes", i32::MAX)
                });
            }
            *seat = now;
        }
        strays
    }

    /// Every broker that has something to read.
    fn readers(&self) -> BTreeSet<Peer> {
        self.partitions.values().flatten().map(|seat| seat.leader).collect()
    }

    /// The next request to a broker.
    fn request(&mut self, request: &Struct, broker: Peer, is_own: bool, errand: &Errand) -> Struct {
        let last = request.i32("ShareSessionEpoch") == FINAL;
        let known = self.brokers.entry(broker).or_insert(Known { epoch: 0, by_alias: !is_own });
        let (epoch, member) = (known.epoch, if known.by_alias { &self.alias } else { &self.member });
        known.epoch = next(epoch);
        let named = errand.named.iter().map(|((topic, _), partition)| (*topic, partition.clone()));
        let topics = by_topic(named).into_iter().map(|(topic, partitions)| {
            Struct::new().with("TopicId", topic.into_bytes()).with("Partitions", partitions)
        });
        let forgotten = by_topic(errand.forgotten.iter().copied()).into_iter().map(|(topic, indices)| {
            let indices = indices.into_iter().map(|index| Value::Int(index.into())).collect();
            Struct::new().with("TopicId", topic.into_bytes()).with("Partitions", Value::Array(indices))
        });
        let mut body = request.clone();
        body.set("MemberId", &**member);
        body.set("ShareSessionEpoch", if last { FINAL } else { epoch });
        body.set("Topics", topics.collect::<Vec<_>>());
        body.set("ForgottenTopicsData", forgotten.collect::<Vec<_>>());
        body
    }
}

/// Groups adjacent entries.
fn by_topic<T>(entries: impl Iterator<Item = (Uuid, T)>) -> Vec<(Uuid, Vec<T>)> {
    let mut topics: Vec<(Uuid, Vec<T>)> = Vec::new();
    for (topic, entry) in entries {
        match topics.last_mut().filter(|last| last.0 == topic) {
            Some(last) => last.1.push(entry),
            None => topics.push((topic, vec![entry])),
        }
    }
    topics
}

fn next(epoch: i32) -> i32 {
    epoch.checked_add(1).unwrap_or(1)
}

/// The partitions of a request, and whether each has acknowledgements.
fn partitions(request: &Struct) -> impl Iterator<Item = (&Struct, bool)> {
    let partitions = request.structs("Topics").flat_map(|topic| topic.structs("Partitions"));
    partitions.map(|partition| (partition, !partition.array("AcknowledgementBatches").is_empty()))
}

fn place(scan: &Scan, partition: &PartitionRef) -> Option<TopicPartition> {
    Some((scan.topics.get(partition.topic)?.name.clone()?, partition.index))
}

impl Session {
    /// Sends a translated ShareFetch or ShareAcknowledge to the brokers that it concerns.
    pub(crate) fn share(
        &mut self,
        id: ExchangeId,
        frame: &[u8],
        shape: &'static Partitions,
        cx: &Context<'_>,
        now: Now,
        out: &mut Output,
    ) {
        let Some(exchange) = self.exchange(id) else { return };
        let api = (exchange.rule.key, exchange.version);
        let (Some(request), Some((header, _))) = (exchange.decode(frame), parts::split_header(frame)) else {
            return bad_request(format!("api key {} version {} cannot be decoded", api.0, api.1), out);
        };
        let mut scan = std::mem::take(&mut exchange.scan);
        let mut share = match self.enter_share(api.0, &request, &scan, now) {
            Ok(share) => share,
            Err(code) => return self.answer(id, &Struct::new().with("ErrorCode", code), out),
        };
        let (errands, refused) = self.errands(api.0, &mut share, &request, &mut scan, cx);
        let known = (!refused.is_empty()).then(|| {
            refuse::partitions(api, shape, &scan, Some(&refused), error::NOT_LEADER_OR_FOLLOWER, Some(cx))
        });
        if let Some(exchange) = self.exchange(id) {
            exchange.scan = scan;
        }
        if !refused.is_empty() {
            self.stale_topics(id, false, out);
        }
        let is_own = |broker| self.is_own(broker, cx);
        let parts = parts(&mut share, api, &request, errands, !refused.is_empty(), is_own);
        if request.i32("ShareSessionEpoch") != FINAL {
            share.epoch = next(share.epoch);
            self.reads.share = Some(share);
        }
        match (parts, known.flatten()) {
            (parts, None) if parts.is_empty() => self.answer(id, &Struct::new(), out),
            (mut parts, None) if parts.len() == 1 => {
                let Some((part, body)) = parts.pop() else { return };
                self.send_whole(id, part.peer, BytesMut::from(parts::part_frame(header, 0, &body)), out);
            }
            (parts, known) => {
                let frames = parts.into_iter().map(|(part, body)| (part, [header, &body].concat()));
                self.send_parts(id, header, frames, known.into_iter().collect(), None, now, out);
            }
        }
    }

    /// The session that a request belongs to, or the error of one that belongs to none.
    fn enter_share(
        &mut self,
        key: ApiKey,
        request: &Struct,
        scan: &Scan,
        now: Now,
    ) -> Result<ShareSession, i16> {
        let (group, member) = (request.str("GroupId"), request.str("MemberId"));
        let epoch = request.i32("ShareSessionEpoch");
        let strange = key == ApiKey::SHARE_FETCH && scan.topics.iter().any(|topic| topic.name.is_none());
        let before = self.reads.share.as_ref().map_or(0, |own| own.partitions.len());
        if before + scan.partitions.len() > limits::SHARE_PARTITIONS {
            self.reads.share = None;
            return Err(error::SHARE_SESSION_LIMIT_REACHED);
        }
        if epoch == 0 {
            return match key {
                _ if key != ApiKey::SHARE_FETCH => Err(error::INVALID_SHARE_SESSION_EPOCH),
                _ if partitions(request).any(|(_, acknowledged)| acknowledged) => Err(error::INVALID_REQUEST),
                _ if strange => Err(error::SHARE_SESSION_NOT_FOUND),
                _ => Ok(ShareSession {
                    group: group.into(),
                    member: member.into(),
                    alias: self.alias(member, now),
                    epoch: 0,
                    partitions: BTreeMap::new(),
                    brokers: BTreeMap::new(),
                    quiet: 0,
                }),
            };
        }
        let own = self.reads.share.take_if(|own| *own.group == *group && *own.member == *member);
        match own.filter(|_| !strange) {
            None => Err(error::SHARE_SESSION_NOT_FOUND),
            Some(own) if epoch == FINAL || epoch == own.epoch => Ok(own),
            own => {
                self.reads.share = own;
                Err(error::INVALID_SHARE_SESSION_EPOCH)
            }
        }
    }

    /// An id that no other connection of the member has, even one to another process.
    fn alias(&self, member: &str, now: Now) -> Box<str> {
        let connection = format!("{member} {} {}", self.client.number, now.as_nanos());
        Uuid::new_v5(&Uuid::NAMESPACE_OID, connection.as_bytes()).to_string().into()
    }

    /// Whether no other connection of a client is to the broker's slot.
    fn is_own(&self, broker: Peer, cx: &Context<'_>) -> bool {
        let slots = cx.virtual_cluster.slots_of_chain();
        self.client.slot.map_or(slots.count < 2, |slot| cx.topology.slot_of(broker.node, slots) == slot)
    }

    /// What to send to each broker, and the partitions (indices into the scan, ascending) that have no leader behind this connection's slot.
    /// A topic that is closed for its clean copy has none.
    fn errands(
        &self,
        key: ApiKey,
        share: &mut ShareSession,
        request: &Struct,
        scan: &mut Scan,
        cx: &Context<'_>,
    ) -> (Errands, Vec<usize>) {
        let anywhere = self.client.slot.is_none() || self.is_apart();
        let closed = cx.chain.logs().map_or(&[][..], |logs| &logs.closed);
        let seat_of = |place: &TopicPartition| {
            let leader = cx.leader(&place.0, place.1).filter(|_| !closed.contains(&place.0))?;
            let topic = cx.topology.topics.get(&place.0)?.id;
            (anywhere || self.is_own(leader, cx)).then_some(Seat { leader, topic })
        };
        let (mut errands, mut refused) = (Errands::new(), BTreeSet::new());
        let mut numbers = BTreeMap::new();
        for (number, (partition, acknowledged)) in partitions(request).enumerate().take(scan.partitions.len())
        {
            let Some(place) = place(scan, &scan.partitions[number]) else {
                refused.insert(number);
                continue;
            };
            if acknowledged {
                match share.acknowledges_to(&place, seat_of(&place)) {
                    Some(seat) => {
                        let errand = errands.entry(seat.leader).or_default();
                        errand.named.insert((seat.topic, place.1), partition.clone());
                        errand.acknowledged.push(number);
                    }
                    None => _ = refused.insert(number),
                }
            }
            numbers.insert(place, number);
        }
        if key == ApiKey::SHARE_FETCH && request.i32("ShareSessionEpoch") != FINAL {
            let forgotten = forgotten(scan, request);
            forgotten.iter().for_each(|(_, place)| share.forget(place, &mut errands));
            for (place, number) in &numbers {
                // Acknowledgements of what is forgotten come in the same request.
                let topic = scan.topics[scan.partitions[*number].topic].virtual_id;
                if !forgotten.contains(&(topic, place.clone())) {
                    share.partitions.entry(place.clone()).or_default();
                }
            }
            // What is refused now is read from the next request on: one answer has one entry for each partition.
            let is_refused =
                |place: &TopicPartition| numbers.get(place).is_some_and(|number| refused.contains(number));
            let strays = share.seat(|place| seat_of(place).filter(|_| !is_refused(place)), &mut errands);
            for place in strays {
                refused.insert(numbers.get(&place).copied().unwrap_or_else(|| mention(scan, &place, cx)));
            }
            share.readers().into_iter().for_each(|broker| _ = errands.entry(broker).or_default());
        }
        (errands, refused.into_iter().collect())
    }

    /// Whether a broker answers that it has lost the share session, which then begins anew with the next request to it.
    pub(crate) fn has_lost_share(
        &mut self,
        id: ExchangeId,
        broker: Peer,
        frame: &[u8],
    ) -> Result<bool, DecodeError> {
        let Some(share) = &mut self.reads.share else { return Ok(false) };
        let Some(exchange) = self.pipeline.get(id) else { return Ok(false) };
        if !matches!(exchange.rule.route, Route::ShareSession(_)) {
            return Ok(false);
        }
        let (key, version) = (exchange.rule.key, exchange.version);
        let message = key.response(version)?;
        let (mut code, mut records) = (None, false);
        walk(message, version, &frame[body_at(key, version, frame)?..], |event, bytes| match event.kind {
            Kind::Blob { len: Some(len) } => records |= len > 0,
            Kind::Scalar if event.field.name == "ErrorCode" && code.is_none() => {
                code = bytes.try_into().ok().map(i16::from_be_bytes);
            }
            _ => {}
        })?;
        if records {
            share.quiet = 0;
        }
        let lost = matches!(
            code,
            Some(
                error::SHARE_SESSION_NOT_FOUND
                    | error::INVALID_SHARE_SESSION_EPOCH
                    | error::SHARE_SESSION_LIMIT_REACHED
            )
        );
        if lost {
            share.leave(broker);
        }
        Ok(lost)
    }
}

/// What the client reads no longer, with the topic's id as it knows it.
fn forgotten(scan: &Scan, request: &Struct) -> BTreeSet<(Uuid, TopicPartition)> {
    let topics = scan.forgotten.iter().zip(request.structs("ForgottenTopicsData"));
    let each = topics.flat_map(|(topic, reported)| {
        let indices = reported.array("Partitions").iter().filter_map(|i| i32::try_from(i.as_int()?).ok());
        indices.filter_map(|index| Some((topic.virtual_id, (topic.name.clone()?, index))))
    });
    each.collect()
}

/// Adds a partition to those that the answer is about; returns its index.
fn mention(scan: &mut Scan, (name, index): &TopicPartition, cx: &Context<'_>) -> usize {
    let real = cx.topology.topics.get(name).map_or(Uuid::nil(), |topic| topic.id);
    let virtual_id = cx.virtual_cluster.topic_ids.to_virtual(&cx.active.cluster.name, name, real);
    scan.topics.push(TopicRef { name: Some(name.clone()), virtual_id });
    scan.partitions.push(PartitionRef::new(scan.topics.len() - 1, *index));
    scan.partitions.len() - 1
}

/// A request for each broker. `hurry`: the client is to learn something at once.
fn parts(
    share: &mut ShareSession,
    (key, version): (ApiKey, i16),
    request: &Struct,
    mut errands: Errands,
    hurry: bool,
    is_own: impl Fn(Peer) -> bool,
) -> Vec<(Part, Vec<u8>)> {
    let Ok(message) = key.request(version) else { return Vec::new() };
    if request.i32("ShareSessionEpoch") == FINAL {
        share.brokers.keys().for_each(|broker| _ = errands.entry(*broker).or_default());
    }
    let count = errands.len();
    let wait = match count {
        _ if hurry => 0,
        0 | 1 => i64::MAX,
        _ => WAIT_MS << share.quiet.min(16),
    };
    let turn = usize::try_from(share.epoch).unwrap_or(0) % count.max(1);
    share.quiet = share.quiet.saturating_add(1);
    let mut parts = Vec::with_capacity(count);
    for (number, (peer, errand)) in errands.into_iter().enumerate() {
        let mut body = share.request(request, peer, is_own(peer), &errand);
        body.set("MaxWaitMs", request.int("MaxWaitMs").min(wait));
        if count > 1 {
            let bytes = request.int("MaxBytes").min(limits::SPLIT_FETCH.into());
            body.set("MaxBytes", bytes / i64::try_from(count).unwrap_or(i64::MAX));
        }
        if request.int("ShareAcquireMode") == RECORD_LIMIT && number != turn {
            ["MaxWaitMs", "MinBytes", "MaxBytes", "MaxRecords", "BatchSize"]
                .iter()
                .for_each(|f| body.set(f, 0));
        }
        if let Ok(body) = Pieces::new(message, version).whole(&body) {
            parts.push((Part { peer, chosen: errand.acknowledged }, body));
        }
    }
    parts
}
