//! The committed records of a partition on one cluster, by the numbers that clients see. Fillers and hidden offsets are left out.

use super::{
    super::link::Fault,
    ATTEMPTS, PAUSE,
    compare::{Digest, Records},
};
use crate::{kafka::Brokers, tasks::spawn_blocking};
use pointsman_core::{
    TopicPartition,
    log::{
        OPEN, Span,
        copy::{BadBatch, Fetched, is_filler},
    },
};
use std::{collections::VecDeque, ops::Range, slice::from_ref};
use tokio::time::sleep;

/// No further batch of a response is opened after so many records: about 5 MB.
const BUFFERED: usize = 100_000;

pub(super) struct Reader<'a> {
    brokers: &'a mut Brokers,
    log: &'a TopicPartition,
    spans: &'a [Span],
    /// What the cluster has.
    offsets: Range<i64>,
    /// The numbers that are still to be fetched.
    wanted: Range<i64>,
    buffer: VecDeque<Digest>,
}

impl<'a> Reader<'a> {
    pub(super) fn new(
        brokers: &'a mut Brokers,
        log: &'a TopicPartition,
        spans: &'a [Span],
        offsets: Range<i64>,
    ) -> Self {
        Self { brokers, log, spans, offsets, wanted: 0..0, buffer: VecDeque::new() }
    }

    /// The next part of a span that is wanted.
    fn rest(&self) -> Option<Span> {
        self.spans.iter().find_map(|span| {
            let real = span.offset(self.wanted.start).max(self.offsets.start);
            let end = span.offset(self.wanted.end).min(self.offsets.end);
            (real < end).then(|| Span { first: span.number(real), real, end, ..*span })
        })
    }

    async fn fetch(&mut self, rest: Span) -> Result<(), Fault> {
        let fetched = self.brokers.read(self.log, rest.real, usize::MAX, true).await?;
        let (side, is_undecided) = (&self.brokers.side, (fetched.stable..fetched.end).contains(&rest.real));
        // Decompression must not delay the tasks that decide.
        let (digests, next) = spawn_blocking(move || digests(&fetched, rest))
            .await
            .map_err(|_| side.transient("its records cannot be read"))?
            .map_err(|bad| Fault::from(bad).on(&side.cluster).at(self.log))?;
        self.wanted.start = match () {
            () if next > rest.real => rest.number(next),
            // No cleaner reads beyond an open transaction either.
            () if is_undecided && self.wanted.end == OPEN => OPEN,
            () if is_undecided => return Err(side.transient("a transaction is still open")),
            () => return Err(side.transient("its records cannot be read")),
        };
        self.buffer = digests;
        Ok(())
    }
}

impl Records for Reader<'_> {
    fn seek(&mut self, numbers: Range<i64>) {
        self.wanted = numbers;
        self.buffer.clear();
    }

    /// Retries by itself, so that a long log is not read again after a change of leaders.
    async fn next(&mut self) -> Result<Option<Digest>, Fault> {
        let mut failures = 0;
        while self.buffer.is_empty()
            && let Some(rest) = self.rest()
        {
            match self.fetch(rest).await {
                Ok(()) => failures = 0,
                Err(fault) if fault.is_transient() && failures < ATTEMPTS => {
                    failures += 1;
                    (self.brokers.side.look_up)(from_ref(&self.log.0));
                    // Retention may have overtaken the reader.
                    if self.refresh().await.is_err() || self.offsets.start <= rest.real {
                        sleep(PAUSE).await;
                    }
                }
                Err(fault) => return Err(fault.into_lasting()),
            }
        }
        Ok(self.buffer.pop_front())
    }

    fn start(&self) -> i64 {
        let start = self.offsets.start;
        self.spans.iter().find(|span| span.end > start).map_or(0, |span| span.number(start))
    }

    async fn refresh(&mut self) -> Result<(), Fault> {
        let offsets = self.brokers.offsets(from_ref(self.log)).await.remove(self.log);
        self.offsets = self.brokers.side.part(offsets.map(Ok))?;
        Ok(())
    }
}

/// The records of a response that lie in a span, and the offset to fetch next.
fn digests(fetched: &Fetched, span: Span) -> Result<(VecDeque<Digest>, i64), BadBatch> {
    let (mut found, mut next) = (VecDeque::new(), span.real);
    for batch in fetched.batches()? {
        if next >= span.end || found.len() >= BUFFERED {
            break;
        }
        if batch.is_committed {
            batch.each(|record| {
                if (span.real..span.end).contains(&record.offset) && !is_filler(record) {
                    found.push_back(Digest::of(span.number(record.offset), record));
                }
                Ok(())
            })?;
        }
        next = next.max(batch.end());
    }
    Ok((found, next))
}
