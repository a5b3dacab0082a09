//! The chain that a copy reads. With one log, the spans of a topic may lie on any of its clusters.

use super::transfer::Transfer;
use crate::jobs::migration::{Run, chain_checks, job::Stop, requests::Requests};
use pointsman_core::{
    TopicPartition,
    log::{self, ClusterId, Span, copy::Fetched, migration::Extent},
    snapshot::{Chain, ChainIndex, VirtualCluster},
};
use std::{collections::BTreeMap, ops::Range};

pub(super) struct Source {
    /// As it was when the attempt began.
    chain: Chain,
    active: ClusterId,
    transfers: BTreeMap<ClusterId, Transfer>,
    standbys: Vec<(ClusterId, Requests)>,
}

/// A topic on each cluster that has it.
pub(super) type Extents = BTreeMap<ClusterId, Extent>;

/// A partition on the source.
#[derive(Debug)]
pub(super) struct Original {
    pub(super) log: log::Log,
    /// What each cluster had when the attempt began.
    pub(super) offsets: BTreeMap<ClusterId, Range<i64>>,
}

impl Source {
    pub(super) fn new(run: &Run, (of, from): (&VirtualCluster, ChainIndex), requests: &Requests) -> Self {
        let (chain, standbys) = (of.chain(from).clone(), chain_checks::standbys(run, of, from));
        let active = chain.logs().map(|logs| logs.clusters.home).unwrap_or_default();
        let all = standbys.iter().map(|(id, standby)| (*id, standby)).chain([(active, requests)]);
        let transfers = all.map(|(id, on)| (id, Transfer::new(&on.cluster, &run.all.dialer))).collect();
        Self { chain, active, transfers, standbys }
    }

    /// `active`: the topic on the active cluster.
    pub(super) async fn extents(&mut self, topic: &str, active: &Extent) -> Result<Extents, Stop> {
        let mut all = Extents::from([(self.active, active.clone())]);
        for (id, standby) in &mut self.standbys {
            all.extend(standby.extent(topic).await?.map(|found| (*id, found)));
        }
        Ok(all)
    }

    /// What a checkpoint knows a topic by. With identical offsets a failover can give an offset to another record.
    pub(super) fn identity(&self, extent: &Extent) -> String {
        let is_identical = self.chain.one_log.is_none() && self.chain.clusters.len() > 1;
        let since = self.chain.active.as_ref().filter(|_| is_identical).map_or(0, |term| term.since);
        format!("{}/{since}", extent.id.simple())
    }

    pub(super) fn original(&self, (topic, index): &TopicPartition, extents: &Extents) -> Original {
        let log = self.chain.logs().and_then(|all| all.logs.get(topic, *index)).cloned();
        let offsets = |of: &Extent| of.partitions.get(usize::try_from(*index).ok()?).cloned();
        Original {
            log: log.unwrap_or_else(|| log::Log::new(self.active)),
            offsets: extents.iter().filter_map(|(id, of)| Some((*id, offsets(of)?))).collect(),
        }
    }

    /// The chain's number for one of its clusters.
    pub(super) fn cluster(&self, name: &str) -> Option<ClusterId> {
        self.transfers.iter().find(|(_, transfer)| transfer.cluster() == name).map(|(id, _)| *id)
    }

    /// Reads the beginnings of these spans.
    pub(super) async fn fetch(
        &mut self,
        wanted: &[(TopicPartition, Span)],
        max_bytes: u64,
    ) -> Result<BTreeMap<TopicPartition, Fetched>, Stop> {
        let mut all = BTreeMap::new();
        for (id, transfer) in &mut self.transfers {
            let own = wanted.iter().filter(|(_, span)| span.cluster == *id);
            let offsets = own.map(|(log, span)| (log.clone(), span.real)).collect();
            all.extend(transfer.fetch(offsets, max_bytes).await?);
        }
        Ok(all)
    }
}

impl Original {
    /// The number at which its log starts.
    pub(super) fn earliest(&self) -> i64 {
        self.log.earliest(|cluster| self.start(cluster))
    }

    /// The same, if the active cluster's log begins at this offset by now. Before a renumbered copy serves, the former chain has the first records.
    pub(super) fn earliest_from(&self, start: i64) -> i64 {
        self.log.earliest(|cluster| match cluster {
            ClusterId::RETIRED => i64::MAX,
            _ if cluster == self.log.open().cluster => start,
            _ => self.offsets.get(&cluster).map_or(0, |offsets| offsets.start),
        })
    }

    /// The rest of the span with the first record at this number or later.
    pub(super) fn rest(&self, number: i64) -> Span {
        self.log.first_records(number, |cluster| self.start(cluster))
    }

    /// How many of these numbers are offsets of a cluster.
    pub(super) fn count(&self, numbers: Range<i64>) -> i64 {
        self.log.records(numbers, |cluster| self.start(cluster))
    }

    /// The number at which it ended when the attempt began.
    pub(super) fn end(&self) -> i64 {
        let open = self.log.open();
        open.number(self.offsets.get(&open.cluster).map_or(0, |offsets| offsets.end))
    }

    fn start(&self, cluster: ClusterId) -> i64 {
        self.offsets.get(&cluster).map_or(i64::MAX, |offsets| offsets.start)
    }
}
