//! A request as stages see it, in its two forms, and how a stage ends its way.

use crate::{
    Now, limits,
    observe::metrics::CloseReason,
    producers::openings,
    rules::{
        Context,
        request::{self, Scan, ScanError},
    },
    session::{
        Close, ExchangeId, Output,
        pipeline::exchange::{Asked, Exchange},
        split::merge::Answer,
    },
};
use bytes::{Bytes, BytesMut};
use pointsman_wire::{
    ApiKey,
    cursor::Kind,
    edit::walk_mut,
    schema::Message,
    tables::{self, produce_request as ids},
    value::{self, Struct},
};
use std::{collections::BTreeMap, mem::take, ops::Range};

/// `Acks` and `TimeoutMs` end the part of a Produce before its topics.
const ACKS_AND_TIMEOUT: usize = 6;

/// A request on its way through the stages.
pub(crate) struct Request<'a, F> {
    pub(crate) id: ExchangeId,
    pub(crate) key: ApiKey,
    pub(crate) version: i16,
    api: Apis,
    /// What it has waited for, and until when it may wait for a topology or a coordinator.
    pub(crate) hold: Hold,
    pub(crate) form: F,
    pub(crate) now: Now,
    pub(crate) out: &'a mut Output,
}

/// A complete frame.
pub(crate) struct Whole {
    pub(crate) frame: BytesMut,
    /// Where the body starts.
    pub(crate) at: usize,
    /// Where the rack stands in a Fetch that is read near its client.
    pub(crate) rack: Option<Range<usize>>,
}

/// A Produce that passes while it arrives, at the start of one partition's records.
pub(crate) struct Streamed<'a> {
    pub(crate) header: &'a [u8],
    /// The body up to its topics.
    pub(crate) prelude: &'a mut [u8],
    /// The number of the partition in the scan, where it is the last one.
    pub(crate) number: usize,
    /// The start of its records: at most the header of a batch.
    pub(crate) records: &'a [u8],
    /// Bytes of all its records.
    pub(crate) len: usize,
    /// The id under which its first batch opens the log.
    pub(crate) opening: Option<i64>,
}

/// What a stage can have of a request in both forms.
pub(crate) trait Form: Sized {
    fn whole<'r, 'a>(request: &'r mut Request<'a, Self>) -> Option<&'r mut Request<'a, Whole>>;

    /// The frame from its size on, at least to the end of the header.
    fn header(&self) -> &[u8];

    /// The body from its start. That of a Produce may end before its topics.
    fn head(&self) -> &[u8];

    /// A translated Produce from its `Acks` on, which `TimeoutMs` follows.
    fn acks(&mut self, scan: &Scan) -> &mut [u8];

    /// The number of the first partition in the scan that the stages have yet to see.
    fn first(&self) -> usize;

    /// Translates what can be translated in place, and notes in the scan what it is about.
    fn translate(&mut self, exchange: &mut Exchange, cx: &Context<'_>) -> Result<(), Close>;

    /// Visits the records of a Produce from partition [`first`](Self::first) on: the partition's number, their start, and their length.
    fn each_batch(&mut self, version: i16, visit: impl FnMut(usize, &[u8], usize));

    /// Makes opening batches with these ids, by the numbers of their partitions.
    fn open_logs(&mut self, version: i16, ids: &BTreeMap<usize, i64>);
}

pub(crate) type Verdict = Result<(), Stop>;

/// What becomes of a request that goes no further.
#[derive(Debug)]
pub(crate) enum Stop {
    /// It is answered with this.
    Answer(Struct),
    /// It gets this answer, which is already encoded.
    Encoded(Answer),
    /// The stage has answered it, or has arranged for the answer.
    Taken,
    /// It is answered at the end of a switch.
    Park,
    /// The connection ends.
    Close(Close),
}

/// A request waits, and is looked at again by `until`. No later one is read meanwhile.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Hold {
    pub(crate) asked: Asked,
    pub(crate) until: Now,
}

/// A set of APIs, with a bit for each key.
#[derive(Clone, Copy)]
pub(super) struct Apis(u128);

/// A set of APIs whose requests are always whole.
#[derive(Clone, Copy)]
pub(super) struct Collected(Apis);

impl<'a, F: Form> Request<'a, F> {
    #[inline]
    pub(crate) fn new(id: ExchangeId, api: (ApiKey, i16), form: F, now: Now, out: &'a mut Output) -> Self {
        let (key, version) = api;
        Self { id, key, version, api: Apis::one(key), hold: Hold::lookup(now), form, now, out }
    }

    /// Runs a stage if it concerns this request.
    #[inline(always)]
    pub(super) fn run<E>(
        &mut self,
        apis: Apis,
        stage: impl FnOnce(&mut Self) -> Result<(), E>,
    ) -> Result<(), E> {
        if apis.0 == Apis::ALL.0 || apis.0 & self.api.0 != 0 { stage(self) } else { Ok(()) }
    }

    /// Runs a stage that needs the complete frame, if it concerns this request.
    #[inline(always)]
    pub(super) fn run_whole<E>(
        &mut self,
        apis: Collected,
        stage: impl FnOnce(&mut Request<'a, Whole>) -> Result<(), E>,
    ) -> Result<(), E> {
        let Some(whole) = F::whole(self) else { return Ok(()) };
        whole.run(apis.0, stage)
    }

    /// Whether it is sent even if a leader or a coordinator is not known.
    #[inline]
    pub(crate) fn is_last_chance(&self) -> bool {
        self.now >= self.hold.until || self.hold.asked == Asked::Openings
    }
}

impl Hold {
    /// That of a request that has waited for nothing yet.
    #[inline]
    pub(crate) fn lookup(now: Now) -> Self {
        Self { asked: Asked::Nothing, until: now + limits::LOOKUP_WAIT }
    }
}

impl From<Option<Answer>> for Stop {
    /// `None`: the answer cannot be encoded.
    fn from(answer: Option<Answer>) -> Self {
        let detail = || "an answer cannot be encoded".into();
        let close = || Self::Close(Close { reason: CloseReason::BadResponse, detail: detail() });
        answer.map_or_else(close, Self::Encoded)
    }
}

impl Apis {
    pub(super) const ALL: Self = Self(u128::MAX);
    /// Higher keys share its bit, so no set can name them.
    const LAST: i16 = 127;

    pub(super) const fn of(keys: &[ApiKey]) -> Self {
        let [key, rest @ ..] = keys else { return Self(0) };
        assert!(key.0 < Self::LAST);
        Self(Self::one(*key).0 | Self::of(rest).0)
    }

    const fn one(key: ApiKey) -> Self {
        Self(1 << if key.0 < Self::LAST { key.0 } else { Self::LAST })
    }
}

impl Collected {
    pub(super) const ALL: Self = Self(Apis::ALL).without(ApiKey::PRODUCE);

    pub(super) const fn of(keys: &[ApiKey]) -> Self {
        Self(Apis(0)).and(keys)
    }

    pub(super) const fn and(self, keys: &[ApiKey]) -> Self {
        let more = Apis::of(keys).0;
        assert!(more & Apis::one(ApiKey::PRODUCE).0 == 0, "a stage for Produce must work on both forms");
        Self(Apis(self.0.0 | more))
    }

    pub(super) const fn without(self, key: ApiKey) -> Self {
        Self(Apis(self.0.0 & !Apis::one(key).0))
    }
}

impl Whole {
    #[inline]
    pub(crate) fn new(frame: BytesMut, at: usize) -> Self {
        Self { frame, at, rack: None }
    }

    pub(crate) fn body(&mut self) -> &mut [u8] {
        &mut self.frame[self.at..]
    }

    /// Visits the records of each partition of a Produce, with the partition's number.
    fn records(&mut self, version: i16, mut visit: impl FnMut(usize, &mut [u8])) {
        let mut partitions = 0;
        let walked = ApiKey::PRODUCE.request(version).and_then(|message| {
            walk_mut(message, version, self.body(), |event, bytes| match (event.field.id, event.kind) {
                (ids::TOPIC_DATA_PARTITION_DATA_INDEX, _) => partitions += 1,
                (ids::TOPIC_DATA_PARTITION_DATA_RECORDS, Kind::Chunk { .. }) => visit(partitions - 1, bytes),
                _ => {}
            })
        });
        debug_assert!(walked.is_ok(), "it was walked before");
    }
}

impl Form for Whole {
    #[inline]
    fn whole<'r, 'a>(request: &'r mut Request<'a, Self>) -> Option<&'r mut Request<'a, Whole>> {
        Some(request)
    }

    fn header(&self) -> &[u8] {
        &self.frame
    }

    fn head(&self) -> &[u8] {
        &self.frame[self.at..]
    }

    fn acks(&mut self, scan: &Scan) -> &mut [u8] {
        let at = self.frame.len() - scan.acks_from_end;
        &mut self.frame[at..]
    }

    #[inline]
    fn first(&self) -> usize {
        0
    }

    fn translate(&mut self, exchange: &mut Exchange, cx: &Context<'_>) -> Result<(), Close> {
        let (rule, version) = (exchange.rule, exchange.version);
        let bad = |detail| Close { reason: CloseReason::BadRequest, detail };
        let message =
            tables::request(rule.key.0, version).ok_or_else(|| bad("the tables lack this version".into()))?;
        let refused = |error: ScanError| Close::of_request(message, version, &error);
        if let Some(edit) = rule.edit_request {
            request::check_size(rule, message, version, self.head()).map_err(refused)?;
            let frame = take(&mut self.frame);
            self.frame = edited(message, version, frame, self.at, |body| edit(body, cx)).map_err(bad)?;
        }
        request::translate(rule, message, version, self.body(), cx, &mut exchange.scan).map_err(refused)
    }

    fn each_batch(&mut self, version: i16, mut visit: impl FnMut(usize, &[u8], usize)) {
        self.records(version, |number, records| visit(number, records, records.len()));
    }

    fn open_logs(&mut self, version: i16, ids: &BTreeMap<usize, i64>) {
        self.records(version, |number, records| {
            if let Some(id) = ids.get(&number) {
                openings::patch_batch(records, *id);
            }
        });
    }
}

impl Form for Streamed<'_> {
    fn whole<'r, 'a>(_: &'r mut Request<'a, Self>) -> Option<&'r mut Request<'a, Whole>> {
        None
    }

    fn header(&self) -> &[u8] {
        self.header
    }

    fn head(&self) -> &[u8] {
        self.prelude
    }

    fn acks(&mut self, _: &Scan) -> &mut [u8] {
        let at = self.prelude.len().saturating_sub(ACKS_AND_TIMEOUT);
        &mut self.prelude[at..]
    }

    fn first(&self) -> usize {
        self.number
    }

    /// Topic ids and producer ids are translated while they pass.
    fn translate(&mut self, exchange: &mut Exchange, cx: &Context<'_>) -> Result<(), Close> {
        let scan = &mut exchange.scan;
        if scan.is_governed {
            scan.note_produced(self.len, self.records);
        }
        if let Some(partition) = scan.partitions.last_mut() {
            partition.note_batch(self.records);
            let place = scan.topics.get(partition.topic).map(|topic| (topic, partition.index));
            crate::rules::request::note_forwarded(self.records, place, cx);
        }
        Ok(())
    }

    fn each_batch(&mut self, _: i16, mut visit: impl FnMut(usize, &[u8], usize)) {
        visit(self.number, self.records, self.len);
    }

    fn open_logs(&mut self, _: i16, ids: &BTreeMap<usize, i64>) {
        self.opening = ids.get(&self.number).copied();
    }
}

/// A frame with another body.
fn edited(
    message: &'static Message,
    version: i16,
    frame: BytesMut,
    body_at: usize,
    edit: impl FnOnce(&mut Struct),
) -> Result<BytesMut, String> {
    let mut edited = frame[..body_at].to_vec();
    let mut body =
        value::decode(message, version, &frame.freeze().slice(body_at..)).map_err(|e| e.to_string())?;
    edit(&mut body);
    value::encode(message, version, &body, &mut edited).map_err(|e| e.to_string())?;
    let size = u32::try_from(edited.len() - 4).map_err(|e| e.to_string())?;
    edited[..4].copy_from_slice(&size.to_be_bytes());
    Ok(BytesMut::from(Bytes::from(edited)))
}
